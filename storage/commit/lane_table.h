// The latest lanes of this node's clients (produce_tag.h), in memory and as pages for the disk.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/hash.h"
#include "proto/model/events/event_id.h"

enum {
    LANES_MAX = 65536,                  // of each kind: with and without a repeat
    REPEATED_LANE_KEPT_MS = 10 * 60000, // so long can it shut out a delayed attempt
    LANE_PAGE_SLOTS = 8,
    LANE_LENGTH = 63,
    LANE_PAGE_BYTES_MAX = LANE_PAGE_SLOTS * LANE_LENGTH,
};

struct lane_entry {
    struct hash128 name;
    uint64_t seen;      // the highest attempt
    uint64_t stored;    // the first attempt of the last produce that was stored; 0: none
    uint64_t digest;    // of that produce
    struct event_id id; // its first event
    uint64_t time_ms;   // of the last attempt; not 0
    uint32_t count;     // of its events, or of those that have its local key
    bool has_repeat;
};

struct lane_table;

// `dropped_ms` is the first result of lane_table_dropped_ms. NULL: no memory.
struct lane_table *lane_table_new(uint32_t lanes_max, uint64_t seed, uint64_t dropped_ms);
void lane_table_free(struct lane_table *table); // NULL is fine

// Adds the next stored page to a new table. After the last, call lane_table_end_loading.
// ERR_CORRUPT, ERR_MEMORY.
int lane_table_load_page(struct lane_table *table, uint32_t number, struct bytes page) MUST_CHECK;
int lane_table_end_loading(struct lane_table *table) MUST_CHECK; // ERR_MEMORY

// NULL: the table lacks it. The lane is valid until the next change.
const struct lane_entry *lane_table_find(const struct lane_table *table,
                                         const struct hash128 *name);

// Whether one more lane may get `has_repeat`.
bool lane_table_has_room_for_repeat(const struct lane_table *table, uint64_t now_ms);

// Makes sure that the next lane_table_put needs no memory. ERR_MEMORY.
int lane_table_reserve(struct lane_table *table) MUST_CHECK;

// Replaces or adds the lane, which may drop the oldest lane of its kind.
void lane_table_put(struct lane_table *table, const struct lane_entry *lane);

// The table has every lane that was used after this time. 0: it has all.
uint64_t lane_table_dropped_ms(const struct lane_table *table);

uint64_t lane_table_newest_ms(const struct lane_table *table); // of all its times

// Encodes a page that has changed since it was last taken. Returns its length, or 0 if none has.
size_t lane_table_take_changed(struct lane_table *table, uint32_t *number_out,
                               uint8_t out[LANE_PAGE_BYTES_MAX]);
