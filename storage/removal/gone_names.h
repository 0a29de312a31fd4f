// Compares the name or pattern of a removal with the filter of a read. A NULL filter matches all
// events but those of the system.
#pragma once

#include "storage/removal/gone.h"
#include "storage/removal/pattern_skip.h"

bool names_may_overlap(const struct filter *filter, const struct pending_removal *removal);

// Whether the removal's name or pattern matches every name that the filter matches.
bool names_cover(const struct filter *filter, const struct pending_removal *removal);

// Whether the filter matches every event that the removal may take.
bool names_are_wanted(const struct filter *filter, const struct pending_removal *removal);

// Returns the prefix that all names of the filter have. It lives as long as the filter.
struct pattern_skip names_shared_prefix(const struct filter *filter);
