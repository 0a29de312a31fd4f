// Which of HISTORY_NAMES a name or a pattern selects. This shares no code with the server's
// matcher.
#pragma once

#include "proto/model/reading/filter.h"

// Returns a bit for each name. Parked copies have the bit NAME_SYSTEM.
uint32_t names_matching(const struct filter_entry *entry);

// Whether a reader's rule for dots matters to the entry, also for names that the history lacks.
bool entry_depends_on_dots(const struct filter_entry *entry);

// Returns the bits for the pattern of a notice, which does not state its rule and so may mean
// either.
uint32_t names_of_notice(struct bytes pattern);

// The same for a namespace and all below it.
uint32_t names_of_tree(struct bytes root);
