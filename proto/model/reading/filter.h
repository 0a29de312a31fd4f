// A filter: what a subscription wants, several patterns or exact names, and conditions that events
// with such names must meet. Immutable once made, so it is shared by reference (counted,
// thread-safe) between subscriptions, loops and readers.
#pragma once

#include "proto/model/reading/attribute_match.h"
#include "proto/model/reading/glob.h"

struct event;
struct filter;
struct rights_list;

struct filter_entry {
    struct bytes text;
    bool is_exact;      // a name, not a pattern
    enum dot_rule dots; // of a pattern; a name ignores it
};

// Compiles a name, or a pattern with its rule. Errors as glob_compile_with and glob_of_name.
int filter_entry_compile(const struct filter_entry *entry, struct glob **glob_out,
                         struct reason *reason) MUST_CHECK;

// Orders by text, then by kind and rule. Returns 0 only for entries that match the same names.
int filter_entry_compare(const struct filter_entry *a, const struct filter_entry *b);

// Gives this rule to the patterns among the entries.
void filter_entries_set_dots(struct filter_entry *entries, size_t count, enum dot_rule dots);

// Whether the rule makes a difference to a read of these entries, whichever rule they have now.
bool filter_entries_depend_on_dots(const struct filter_entry *entries, size_t count);

struct filter_conditions {
    const struct attribute_match *attributes; // see attribute_matches_all
    uint32_t attributes_count;
    uint64_t timestamp_min_ms; // events before it do not match; 0: no bound
    uint64_t number_min; // only numbered events match, from this number on; 0: no such condition
    uint64_t number_max; // with number_min: up to this number; 0: no bound
    const struct rights_list *within; // only events match that it covers; NULL: all
};

// count 0 means everything. At most PATTERNS_MAX entries. Errors as glob_compile.
// A subtree ("/files/**") that is given both as a pattern and as a name also matches names with
// leading dots. Stored subscriptions use this form, because released nodes can read it.
int filter_new(const struct filter_entry *entries, size_t count, struct filter **filter_out,
               struct reason *reason) MUST_CHECK;

// The same with conditions, which must be sound (attribute_matches_check).
int filter_new_with(const struct filter_entry *entries, size_t count,
                    const struct filter_conditions *conditions, struct filter **filter_out,
                    struct reason *reason) MUST_CHECK;

struct filter *filter_ref(struct filter *filter);
void filter_unref(struct filter *filter);

// The name alone, whatever the conditions.
bool filter_matches(const struct filter *filter, struct bytes name);

// Whether the event meets the conditions, except for the time. Its name is not matched.
bool filter_accepts(const struct filter *filter, const struct event *event);

// Returns the attributes that every matching event has, so none of the alternatives. They live as
// long as the filter.
const struct attribute_match *filter_attributes(const struct filter *filter, uint32_t *count_out);

// Returns those attributes, followed by the alternatives, which are sorted by name.
const struct attribute_match *filter_attribute_matches(const struct filter *filter,
                                                       uint32_t *count_out);

// Whether every name (but the system's) matches.
bool filter_is_every_name(const struct filter *filter);

// Whether it has a pattern that would match other names under DOTS_SKIPPED. NULL has none.
bool filter_depends_on_dots(const struct filter *filter);

// Whether exactly one name matches. The name lives as long as the filter.
bool filter_only_name(const struct filter *filter, struct bytes *name_out);

bool filter_has_conditions(const struct filter *filter);
bool filter_wants_only_numbered(const struct filter *filter);

// Whether its only condition is a range of numbers. An open range ends at UINT64_MAX.
bool filter_only_numbers(const struct filter *filter, uint64_t *min_out, uint64_t *max_out);

// Whether every event matches: every name, without conditions. System events are not part of
// "everything", so a chunk may be delivered whole only if it holds none: see filter_positions.
bool filter_is_everything(const struct filter *filter);

// Whether it has an entry for the system's names. NULL (everything) has none.
bool filter_wants_system(const struct filter *filter);

// Whether no event of a chunk with this timestamp matches: it need not be decoded. NULL: false.
bool filter_excludes_time(const struct filter *filter, uint64_t timestamp_ms);

// The entries' globs, for reading through the index. glob_prefix tells what to seek.
size_t filter_globs_count(const struct filter *filter);
const struct glob *filter_glob(const struct filter *filter, size_t i);

// What it was made with; NULL: nothing. As long as the filter.
const struct rights_list *filter_within(const struct filter *filter);

// Two filters with equal keys match the same events (the sorted entries as text, the conditions).
struct bytes filter_key(const struct filter *filter);

// A hash of its names, patterns and rights, and of whether it takes only numbered events. It is
// the same on every node and in every version, because cursors contain it.
uint32_t filter_names_hash(const struct filter *filter);

// A memory of verdicts for one filter and one thread: names seen before cost a hash and a compare.
// Bounded (a few hundred KiB), allocated after some hundred events.
struct filter_cache;
struct filter_cache *filter_cache_new(struct filter *filter, uint64_t seed); // NULL: no memory
void filter_cache_free(struct filter_cache *cache);

// Bit i set: event i of the plain body matches, but for its time. `count` is the chunk's.
uint64_t filter_positions(struct filter_cache *cache, struct bytes plain_body, uint16_t count);

// The same, but only the names count. filter_narrow does the rest.
uint64_t filter_name_positions(struct filter_cache *cache, struct bytes plain_body, uint16_t count);

// Those of `positions`, whose names match, that match, but for their time.
uint64_t filter_narrow(const struct filter *filter, struct bytes plain_body, uint16_t count,
                       uint64_t positions);
