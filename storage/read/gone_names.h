// Compares the name or pattern of a removal with the filter of a read. A NULL filter matches all
// events but those of the system.
#pragma once

#include "storage/removal/gone.h"

bool names_may_overlap(const struct filter *filter, const struct pending_removal *removal);

// Whether the removal's name or pattern matches every name that the filter matches.
bool names_cover(const struct filter *filter, const struct pending_removal *removal);

// Whether the filter matches every event that the removal may take.
bool names_are_wanted(const struct filter *filter, const struct pending_removal *removal);
