// Finds out whether a read would pass events that are removed or lost.
#pragma once

#include "storage/removal/gone.h"
#include "storage/store.h"

// Moves the read's view to the newest serial, unless it is pinned. If the view reports, fills
// read->gone if a removal or loss may take a matching event above read->lower and inside
// read->upper, or if the read must wait. ERR_*.
int gone_view_advance(struct store *store, struct read *read) MUST_CHECK;

// Returns true only if no removal or loss after `serial` takes a matching event above `lower` and
// inside `upper`. It may read the disk, and returns false after an error.
bool gone_proves_intact(struct store *store, const struct filter *filter,
                        const struct version_vector *lower, const struct version_vector *upper,
                        uint64_t serial);

// Whether gone_view_advance has only a few removals to look at.
static inline bool gone_notice_is_quick(struct gone *gone, const struct read *read)
{
    return gone_serial(gone) - read->view.told_serial <= GONE_LINGERING_MAX;
}
