// How fast a link brings the chunks that its member holds, for the choice of sources.
#pragma once

#include "proto/base/instant.h"
#include "proto/model/events/version_vector.h"

#define PACE_UNKNOWN UINT64_MAX // an unmeasured link counts as the fastest

// A zero-initialised struct is a link that has never been late.
struct link_pace {
    struct version_vector aging; // what the member held at the last look
    struct version_vector due;   // and at the look before: this node should have that by now
    uint64_t bytes;              // of all chunks that the link has brought

    uint64_t rate;              // while it was last late, in bytes a second
    struct instant measured_at; // 0: never
};

// The time for which a strand's source has been late without a break. Zeros: it is not late.
struct late_period {
    struct instant since;
    uint64_t bytes; // of the link, at that time
};

void link_pace_deinit(struct link_pace *pace);

// Takes a look at what the member holds. Without memory, the link only seems late for less.
void link_pace_age(struct link_pace *pace, const struct version_vector *held);

// Whether the member has held more of the strand than `head` for a while.
static inline bool link_pace_is_ahead(const struct link_pace *pace, uint16_t actor, uint64_t head)
{
    return version_vector_get(&pace->due, actor) > head;
}

// The link is a strand's source, and is ahead. So it sends as fast as it can, which is measured.
// Returns false while the period is too short for that.
bool link_pace_measure(struct link_pace *pace, struct late_period *period, struct instant now);

// Returns bytes a second, or PACE_UNKNOWN if the link has not been measured within `memory`.
uint64_t link_pace_rate(const struct link_pace *pace, struct instant now, struct duration memory);
