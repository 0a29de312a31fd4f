// A cursor over the hits of a filter's most selective condition on attributes: one value, or the
// alternatives of one key. Its callers are between index_read_begin and index_read_end.
#pragma once

#include "storage/index/internal.h"

struct attribute_cursor;

// What a read with the cursor would have to do between its bounds.
struct attribute_estimate {
    uint64_t lookups;
    uint64_t hits;
    bool begins_empty; // the oldest of several segments has no hit
};

// Sets *cursor_out to NULL if no condition is indexed. `lower` may be NULL. ERR_*.
int attribute_cursor_open(struct index *index, const struct filter *filter, struct index_scan scan,
                          struct attribute_cursor **cursor_out,
                          struct attribute_estimate *estimate_out) MUST_CHECK;
void attribute_cursor_close(struct attribute_cursor *cursor); // NULL is fine

// Exactly the events that the cursor can see.
const struct version_vector *attribute_cursor_watermark(const struct attribute_cursor *cursor);

// These work like the functions of index_cursor. A cursor must be placed before it is moved.
int attribute_cursor_seek(struct attribute_cursor *cursor, uint64_t first,
                          enum index_direction direction) MUST_CHECK;
int attribute_cursor_take(struct attribute_cursor *cursor, struct index_hit *hit_out) MUST_CHECK;
void attribute_cursor_continue(struct attribute_cursor *cursor);
