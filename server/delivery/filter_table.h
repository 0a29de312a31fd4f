// A table of filters in which each event of a chunk is looked up, so that the cost of matching
// depends on the filters that nearly match, and not on the number of all filters.
#pragma once

#include "proto/base/list.h"
#include "proto/model/events/event.h"
#include "proto/model/reading/filter.h"

// The part of an event that leads to a pattern.
enum lookup_kind {
    LOOKUP_NAME,            // the whole name
    LOOKUP_FOLDER,          // the name up to a slash; its size is the number of slashes
    LOOKUP_COMPONENT,       // one component, at any depth
    LOOKUP_COMPONENT_START, // its size is the number of bytes
    LOOKUP_COMPONENT_END,   // likewise
    LOOKUP_COMPONENT_INNER, // likewise; bytes at any place of a component
    LOOKUP_ATTRIBUTE,       // a name with its value
    LOOKUP_ALWAYS,          // for patterns without a usable literal
    LOOKUP_KINDS,
};

enum { LOOKUP_SIZES = 64 };

// The caller embeds this for each filter in the table.
struct table_filter {
    struct filter *filter;          // the caller's reference
    struct table_pattern *patterns; // one for each glob of the filter
    uint64_t positions;             // of its matches in the current chunk
    struct list_node matched_link;
};

struct filter_table {
    uint64_t seed;
    struct lookup_key **buckets;
    size_t buckets_count;
    size_t keys_count;
    uint32_t size_counts[LOOKUP_KINDS][LOOKUP_SIZES]; // of keys
    uint64_t sizes[LOOKUP_KINDS];                     // a bit for each count that is not 0

    // the current chunk
    const struct event *events;
    uint64_t timestamp_ms;
    struct list_node found;   // keys whose patterns are not all confirmed yet
    struct list_node matched; // filters
};

void filter_table_init(struct filter_table *table, uint64_t seed);
void filter_table_deinit(struct filter_table *table); // it must be empty

static inline bool filter_table_is_empty(const struct filter_table *table)
{
    return table->keys_count == 0;
}

// The filter is matched from the next filter_table_look_up on. ERR_MEMORY.
int filter_table_add(struct filter_table *table, struct table_filter *entry,
                     struct filter *filter) MUST_CHECK;
void filter_table_remove(struct filter_table *table, struct table_filter *entry);

// Matching a chunk takes the three calls below. Filters may be added and removed between them.
// `work` is a budget that they lower, by about one for each event and each simple pattern tried.

// The events must stay valid until filter_table_confirm has returned true.
void filter_table_look_up(struct filter_table *table, const struct event *events, unsigned count,
                          uint64_t timestamp_ms, int64_t *work);

// Returns false if the budget has run out first. The next call then continues.
bool filter_table_confirm(struct filter_table *table, int64_t *work);

// Returns the next filter with matches, or NULL. Bit i of the positions stands for event i.
struct table_filter *filter_table_take_match(struct filter_table *table, uint64_t *positions_out);
