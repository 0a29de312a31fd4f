// The causes that the log had recorded when the node started.
#pragma once

#include "proto/model/cluster/strand_causes.h"

struct store;

struct recorded_causes {
    struct strand_causes held; // of the chunks that were held back
    // Of the slots that this node had accepted. Empty if the record does not say them, and they are
    // then among the visible events and `known`.
    struct version_vector slots;
};

// The store owns the struct, and never changes it.
const struct recorded_causes *store_recorded_causes(const struct store *store);
