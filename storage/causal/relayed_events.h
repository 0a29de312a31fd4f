// Events that a node has reported to clients without having them, kept over a clean stop.
#pragma once

#include "proto/model/events/version_vector.h"

struct store;

struct relayed_events {
    struct version_vector awaited;   // new produces wait for these
    struct version_vector overtaken; // a produce has stopped waiting for these
};

// Returns the events that the last store_close wrote. The store owns the struct, and the next
// store_close writes it again. Use it only while the node starts or stops.
struct relayed_events *store_relayed_events(struct store *store);
