// Finds out whether a read would pass events that are removed or lost.
#pragma once

#include "storage/removal/gone.h"
#include "storage/store.h"

// Looks at the removals and losses that the read has not been checked against, and raises
// read->gone_checked to the newest serial. Fills read->gone if one of them may take a matching
// event above read->lower and inside read->upper, or if the read must wait. ERR_*.
int gone_notice_find(struct store *store, struct read *read) MUST_CHECK;

// Returns true only if no removal or loss after `serial` takes a matching event above `lower` and
// inside `upper`. It may read the disk, and returns false after an error.
bool gone_proves_intact(struct store *store, const struct filter *filter,
                        const struct version_vector *lower, const struct version_vector *upper,
                        uint64_t serial);

// Whether gone_notice_find has only a few removals to look at.
static inline bool gone_notice_is_quick(struct gone *gone, const struct read *read)
{
    return gone_serial(gone) - read->gone_serial <= GONE_LINGERING_MAX;
}
