// Which of HISTORY_NAMES a name or a pattern selects. This shares no code with the server's
// matcher.
#pragma once

#include "proto/model/reading/filter.h"

enum { TEXT_LENGTH_MAX = 80 };

// A copy of a name or a pattern. Zero-initialised selects nothing.
struct names_text {
    char text[TEXT_LENGTH_MAX + 1];
    bool is_exact;
    enum dot_rule dots;
};
struct names_text names_text_of(const struct filter_entry *entry);

// Whether it selects a name that need not be one of HISTORY_NAMES. Only a pattern of the system's
// names selects such a name.
bool names_have(const struct names_text *names, const char *name);

// Returns a bit for each name. Parked copies have the bit NAME_SYSTEM.
uint32_t names_matching(const struct filter_entry *entry);

// Whether a reader's rule for dots matters to the entry, also for names that the history lacks.
bool entry_depends_on_dots(const struct filter_entry *entry);

// Returns the bits for the pattern of a notice, which does not state its rule and so may mean
// either.
uint32_t names_of_notice(struct bytes pattern);

// The same for a namespace and all below it.
uint32_t names_of_tree(struct bytes root);
