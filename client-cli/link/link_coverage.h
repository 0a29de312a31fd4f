// A set of the source's events that a link is done with: for each pattern, those up to a cursor.
#pragma once

#include "client/weir.h"
#include "proto/model/events/version_vector.h"
#include "proto/model/reading/glob.h"

enum { LINK_COVERAGE_ENTRIES_MAX = 256 }; // a further pattern replaces the oldest

struct link_coverage_entry {
    char *pattern;
    struct glob *glob;
    struct version_vector cursor;
};

// Zero-initialised is empty.
struct link_coverage {
    struct link_coverage_entry *entries;
    size_t count;
    enum dot_rule dots; // of all patterns, also those in questions; link_coverage_deinit keeps it
};

void link_coverage_deinit(struct link_coverage *coverage);

// Adds the events of the patterns up to the cursor. Each pattern ends with a line feed or with the
// end of `patterns`. ERR_INVALID or ERR_LIMIT with a reason, which may be NULL; ERR_MEMORY.
int link_coverage_add(struct link_coverage *coverage, struct bytes patterns, struct bytes cursor,
                      struct reason *reason) MUST_CHECK;
void link_coverage_remove(struct link_coverage *coverage, size_t index);

// Lowers each entry to the cursor. ERR_MEMORY.
int link_coverage_cut(struct link_coverage *coverage, const char *cursor) MUST_CHECK;

bool link_coverage_has(const struct link_coverage *coverage, struct weir_bytes name,
                       struct weir_id id);

// Whether it is certain that the set has all events of the pattern up to the cursor.
bool link_coverage_includes(const struct link_coverage *coverage, struct weir_bytes pattern,
                            const char *cursor);

// Raises `cursor` as far as it is certain that the set has the events of the pattern. ERR_MEMORY.
int link_coverage_find(const struct link_coverage *coverage, const char *pattern,
                       struct version_vector *cursor) MUST_CHECK;

// False if it is certain that no namespace matches both the entry and one of the patterns.
bool link_coverage_may_overlap(const struct link_coverage_entry *entry, const char *const *patterns,
                               size_t count, enum dot_rule dots);

// Raises the cursor to all entries, and returns it as a text that the caller frees. That is NULL if
// no entry is above the cursor. ERR_MEMORY.
int link_coverage_raise(const struct link_coverage *coverage, const char *cursor,
                        char **raised_out) MUST_CHECK;

// Returns the text of a vector, which the caller frees, or NULL without memory.
char *link_coverage_format_cursor(const struct version_vector *cursor);
