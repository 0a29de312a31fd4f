// The events after the seals of retired actors that a log has and hides (store_hide_tail).
#pragma once

#include "proto/model/events/version_vector.h"

struct store;

// A snapshot of the hidden events. A zero-initialised struct hides nothing.
struct sealed_tails {
    struct version_vector firsts; // the first hidden counter of each actor that has hidden events
    struct version_vector served; // the visible events without them; empty if `firsts` is
    uint64_t counters;            // changes when a tail grows, or is no longer held back
};

void sealed_tails_deinit(struct sealed_tails *tails);

// Lowers the vector so that it includes no hidden event.
void sealed_tails_cut(const struct sealed_tails *tails, struct version_vector *vector);

// Fills zero-initialised tails as of the published state. The caller deinitialises them, also after
// ERR_MEMORY. The first function needs published.lock, and the second takes it.
int sealed_tails_find_locked(const struct store *store, struct sealed_tails *tails) MUST_CHECK;
int sealed_tails_find(struct store *store, struct sealed_tails *tails) MUST_CHECK;
