// Which stored events clients may see, and which causes the others wait for.
#pragma once

#include "proto/model/events/version_vector.h"

// A zero-initialised struct is valid, but shows nothing.
struct causal_view {
    uint64_t version; // rises with every change
    // The visible events. The vector includes the causes of each, except skipped ones, and does not
    // end inside a produce or slot.
    struct version_vector shown;
    uint64_t ordinal;    // of the newest visible chunk, in the order of delivery
    uint64_t held_first; // no held-back event has a lower counter; 0 if none is held back
    // These three have only entries that are above `shown`.
    struct version_vector known;   // the causes of all stored chunks and accepted slots
    struct version_vector missing; // the causes that are awaited, and not stored
    struct version_vector skipped; // the causes that were given up
};

void causal_view_deinit(struct causal_view *view);

// After ERR_MEMORY, `to` may be partly changed.
int causal_view_copy(struct causal_view *to, const struct causal_view *from) MUST_CHECK;
