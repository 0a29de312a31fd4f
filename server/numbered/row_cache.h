// The leader's cache of rows. A row that the leader has changed is pinned until the index covers
// the change, so the index has the newest value of every row that is not in the cache. A row stays
// in the cache while it is being looked up, so the result of the lookup cannot be out of date.
#pragma once

#include "proto/base/list.h"
#include "server/numbered/judge.h"
#include "server/numbered/trimming.h"
#include "server/numbered/version_table.h"

enum cached_kind {
    CACHED_VERSION,  // the last number of `name`
    CACHED_PRODUCER, // the newest request of a key or a producer
    CACHED_SEQUENCE, // an older request of a named producer
    CACHED_TIMER,    // a timer of the target `name`; `producer` is its id (event_id_encode_key)
};

struct known_timer {
    bool is_found;    // it was waiting or cancelled when it was looked up
    bool is_misnamed; // likewise, but its target is not the name in the key
    bool is_cancelled;
    uint64_t due_ms;
    uint64_t sought_to; // the lookup has seen the series up to this counter
};

// The fields that a kind does not use are zero.
struct cached_key {
    enum cached_kind kind;
    enum producer_kind producer_kind;
    struct bytes name;
    struct bytes producer; // as in struct event_origin
    uint64_t epoch;
    uint64_t sequence;
};

enum cached_state {
    CACHED_WANTED, // waits for row_cache_take_wanted
    CACHED_LOADING,
    CACHED_KNOWN,
};

struct cached_row {
    struct cached_row *next; // in its bucket
    uint64_t hash;
    struct list_node link; // of the wanted, the pinned or the idle rows, or of none
    uint32_t references;
    enum cached_state state;
    uint64_t pinned_at; // the counter that the index must cover; 0: the row is not pinned
    uint32_t period;    // CACHED_PRODUCER: of row_cache_refresh
    bool is_untrimmed;  // CACHED_VERSION without `trimming`: the namespace is known to have no trim
    union {
        struct last_number last;      // CACHED_VERSION
        struct known_timer timer;     // CACHED_TIMER
        struct stored_request stored; // the other kinds
    };
    // CACHED_VERSION
    struct trimming *trimming;     // owned; NULL until a step needs it
    size_t trimming_bytes;         // as counted in the cache's sums
    struct leader_step *last_step; // only while a request takes its rows
    struct cached_key key;         // points into `bytes`
    uint8_t bytes[];
};

struct row_cache {
    struct cached_row **buckets;
    size_t buckets_count; // 0 or a power of two
    size_t rows_count;
    size_t trimmings_count; // of the rows whose `trimming` has been weighed
    uint64_t seed;
    struct list_node wanted;
    struct list_node pinned; // by pinned_at
    struct list_node idle;   // the least recently used first
    size_t bytes_max;        // idle rows are evicted above it; the caller limits the others
    size_t pinned_bytes;
    size_t held_bytes; // of rows that are referenced and not pinned
    size_t idle_bytes;
    struct version_table evicted; // has no name that has a row
};

void row_cache_init(struct row_cache *cache, size_t bytes_max, uint64_t seed);

// Frees all rows, also the pinned ones; none may be referenced. The cache can be used again.
void row_cache_clear(struct row_cache *cache);

void row_cache_prefetch(const struct row_cache *cache, const struct cached_key *key);

// Returns the row with a reference. A row that was not cached is CACHED_WANTED. NULL: no memory.
struct cached_row *row_cache_get(struct row_cache *cache, const struct cached_key *key);
void row_cache_unref(struct row_cache *cache, struct cached_row *row); // NULL is fine

// Numbers the minutes.
static inline uint32_t row_cache_period(uint64_t now_ms)
{
    return (uint32_t)(now_ms / 60000);
}

// The log forgets a producer whose events are gone, and the cache must forget it too. So an
// unpinned row that only the caller references is looked up again in each period.
void row_cache_refresh(struct row_cache *cache, struct cached_row *row, uint32_t period);

// Has a referenced row looked up again. It must be known, and not pinned.
void row_cache_want_again(struct row_cache *cache, struct cached_row *row);

// Returns the next row to look up, now CACHED_LOADING and referenced, or NULL if no row waits.
struct cached_row *row_cache_take_wanted(struct row_cache *cache);

// The index has no row for this referenced key, so it needs no lookup. May be repeated.
void row_cache_set_absent(struct cached_row *row);

// The caller has changed a referenced row by events up to `counter`, which never decreases.
void row_cache_pin(struct row_cache *cache, struct cached_row *row, uint64_t counter);

// Raises the version of a referenced row by new events, and pins it.
void row_cache_store_numbers(struct row_cache *cache, struct cached_row *row,
                             struct event_number first, struct event_id id, uint32_t count);

// Gives a referenced row its `trimming`, which may still have to be loaded. ERR_MEMORY.
int row_cache_add_trimming(struct row_cache *cache, struct cached_row *row) MUST_CHECK;

// Counts the memory of a referenced row again, after its `trimming` has changed.
void row_cache_weigh(struct row_cache *cache, struct cached_row *row);

// Returns how many runs the window of one row may have, so that all windows fit into the cache.
uint32_t row_cache_runs_max(const struct row_cache *cache);

// The index covers the events up to `counter`.
void row_cache_unpin(struct row_cache *cache, uint64_t counter);

// Whether the rows that cannot be evicted exceed the limit.
static inline bool row_cache_is_full(const struct row_cache *cache)
{
    return cache->pinned_bytes + cache->held_bytes > cache->bytes_max;
}
