// A chained hash table. Each row is counted in exactly one of three sums: pinned, held or idle.
// Only rows that will probably be needed again become idle; a key is seldom repeated, and is freed
// as soon as the index has it.
//
// A lookup gets slower as the index grows. So an evicted row leaves its version in a compact table,
// which takes three eighths of the memory from the first such eviction on.

#include "server/numbered/row_cache.h"

#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/base/prefetch.h"

enum {
    BUCKETS_MIN = 256,
    ROW_OVERHEAD_BYTES = 48, // the allocator's header, and four buckets
    RUNS_MIN = 4,
};

static size_t row_bytes(const struct cached_row *row)
{
    return sizeof *row + row->key.name.length + row->key.producer.length + row->trimming_bytes +
           ROW_OVERHEAD_BYTES;
}

static uint64_t hash_of(const struct row_cache *cache, const struct cached_key *key)
{
    uint64_t hash = hash64_keyed(key->name, cache->seed);
    if (key->kind == CACHED_VERSION) {
        return hash;
    }
    hash = hash64_keyed(key->producer, hash);
    if (key->kind == CACHED_PRODUCER) {
        return hash;
    }
    uint64_t numbers[] = {key->epoch, key->sequence};
    return hash64_keyed(bytes_of(numbers, sizeof numbers), hash);
}

static bool key_equal(const struct cached_key *a, const struct cached_key *b)
{
    return a->kind == b->kind && a->producer_kind == b->producer_kind && a->epoch == b->epoch &&
           a->sequence == b->sequence && bytes_equal(a->name, b->name) &&
           bytes_equal(a->producer, b->producer);
}

static struct cached_row **bucket_of(const struct row_cache *cache, uint64_t hash)
{
    return &cache->buckets[hash & (cache->buckets_count - 1)];
}

static void insert_row(struct row_cache *cache, struct cached_row *row)
{
    struct cached_row **bucket = bucket_of(cache, row->hash);
    row->next = *bucket;
    *bucket = row;
}

static void discard_row(struct row_cache *cache, struct cached_row *row)
{
    struct cached_row **place = bucket_of(cache, row->hash);
    while (*place != row) {
        place = &(*place)->next;
    }
    *place = row->next;
    list_remove(&row->link);
    cache->rows_count--;
    cache->trimmings_count -= row->trimming_bytes > 0;
    trimming_free(row->trimming);
    free(row);
}

// Without memory the table keeps its size, and its chains get longer.
static void grow_buckets(struct row_cache *cache)
{
    struct cached_row **old = cache->buckets;
    size_t old_count = cache->buckets_count;
    size_t count = old_count > 0 ? 2 * old_count : BUCKETS_MIN;
    struct cached_row **buckets = calloc(count, sizeof(struct cached_row *));
    if (!buckets) {
        return;
    }
    cache->buckets = buckets;
    cache->buckets_count = count;
    for (size_t i = 0; i < old_count; i++) {
        while (old[i]) {
            struct cached_row *row = old[i];
            old[i] = row->next;
            insert_row(cache, row);
        }
    }
    free(old);
}

// A namespace whose next step needs runs or gaps is not kept, because it needs a read anyway. A
// lookup gets them together with the version, and unlike a fetch it runs beside the open round.
static void keep_version(struct row_cache *cache, const struct cached_row *row)
{
    if (row->key.kind != CACHED_VERSION) {
        return;
    }
    const struct trimming *trimming = row->trimming;
    struct kept_version version = {.number = row->last.number & INT64_MAX,
                                   .has_floor = trimming || row->is_untrimmed,
                                   .time_ms = row->last.time_ms};
    if (trimming) {
        version.floor = trimming->trimmed.floor;
        version.floor_counter = trimming->trimmed.floor_counter;
        if (!trimming_has_only_floor(trimming) ||
            (version.floor > 0 && trimming->demand != RUNS_SELDOM)) {
            return;
        }
    }
    version_table_put(&cache->evicted, row->key.name, version);
}

static bool restore_version(struct row_cache *cache, struct cached_row *row)
{
    struct kept_version version;
    if (row->key.kind != CACHED_VERSION ||
        !version_table_take(&cache->evicted, row->key.name, &version)) {
        return false;
    }
    row->state = CACHED_KNOWN;
    row->last = (struct last_number){.number = version.number, .time_ms = version.time_ms};
    row->is_untrimmed = version.has_floor && version.floor == 0;
    // Without memory for the floor, the next trim fetches it.
    if (version.floor > 0 && row_cache_add_trimming(cache, row) == 0) {
        row->trimming->is_loaded = true;
        row->trimming->trimmed.floor = version.floor;
        row->trimming->trimmed.floor_counter = version.floor_counter;
        row_cache_weigh(cache, row);
    }
    return true;
}

static void evict_idle(struct row_cache *cache)
{
    LIST_FOR_EACH(&cache->idle, link)
    {
        size_t rows_bytes = cache->pinned_bytes + cache->held_bytes + cache->idle_bytes;
        if (rows_bytes + version_table_bytes(&cache->evicted) <= cache->bytes_max) {
            return;
        }
        struct cached_row *row = container_of(link, struct cached_row, link);
        cache->idle_bytes -= row_bytes(row);
        keep_version(cache, row);
        discard_row(cache, row);
    }
}

void row_cache_init(struct row_cache *cache, size_t bytes_max, uint64_t seed)
{
    *cache = (struct row_cache){.bytes_max = bytes_max, .seed = seed};
    list_init(&cache->wanted);
    list_init(&cache->pinned);
    list_init(&cache->idle);
    version_table_init(&cache->evicted, bytes_max / 8 * 3, seed);
}

void row_cache_clear(struct row_cache *cache)
{
    for (size_t i = 0; i < cache->buckets_count; i++) {
        while (cache->buckets[i]) {
            struct cached_row *row = cache->buckets[i];
            assert(row->references == 0);
            cache->buckets[i] = row->next;
            trimming_free(row->trimming);
            free(row);
        }
    }
    free(cache->buckets);
    version_table_deinit(&cache->evicted);
    row_cache_init(cache, cache->bytes_max, cache->seed);
}

static struct cached_row *find_row(const struct row_cache *cache, const struct cached_key *key,
                                   uint64_t hash)
{
    struct cached_row *row = cache->buckets ? *bucket_of(cache, hash) : NULL;
    while (row && (row->hash != hash || !key_equal(&row->key, key))) {
        row = row->next;
    }
    return row;
}

static struct cached_row *add_row(struct row_cache *cache, const struct cached_key *key,
                                  uint64_t hash)
{
    if (cache->rows_count >= cache->buckets_count / 2) {
        grow_buckets(cache);
    }
    size_t name_length = key->name.length;
    struct cached_row *row =
        cache->buckets ? malloc(sizeof *row + name_length + key->producer.length) : NULL;
    if (!row) {
        return NULL;
    }
    *row = (struct cached_row){.hash = hash, .references = 1, .stored = {{0}}, .key = *key};
    row->key.name.data = memcpy(row->bytes, key->name.data, name_length);
    if (key->producer.length > 0) {
        row->key.producer.data =
            memcpy(row->bytes + name_length, key->producer.data, key->producer.length);
    }
    list_init(&row->link);
    cache->held_bytes += row_bytes(row);
    if (!restore_version(cache, row)) {
        list_append(&cache->wanted, &row->link);
    }
    insert_row(cache, row);
    cache->rows_count++;
    evict_idle(cache);
    return row;
}

void row_cache_prefetch(const struct row_cache *cache, const struct cached_key *key)
{
    if (cache->buckets) {
        prefetch_bytes(bucket_of(cache, hash_of(cache, key)), 1);
    }
}

struct cached_row *row_cache_get(struct row_cache *cache, const struct cached_key *key)
{
    assert(key->name.length > 0);
    uint64_t hash = hash_of(cache, key);
    struct cached_row *row = find_row(cache, key, hash);
    if (!row) {
        return add_row(cache, key, hash);
    }
    if (row->references++ == 0 && row->pinned_at == 0) {
        list_remove(&row->link);
        cache->idle_bytes -= row_bytes(row);
        cache->held_bytes += row_bytes(row);
    }
    return row;
}

// A namespace without numbers is not kept, because it may get plain events at any time.
static bool is_worth_keeping(const struct cached_row *row)
{
    if (row->state != CACHED_KNOWN) {
        return false;
    }
    if (row->key.kind == CACHED_VERSION) {
        return row->last.number > 0;
    }
    return row->key.kind == CACHED_PRODUCER && row->key.producer_kind == PRODUCER_NAMED;
}

// The row is neither referenced nor pinned any more.
static void release_row(struct row_cache *cache, struct cached_row *row)
{
    if (!is_worth_keeping(row)) {
        discard_row(cache, row);
        return;
    }
    list_append(&cache->idle, &row->link);
    cache->idle_bytes += row_bytes(row);
    evict_idle(cache);
}

void row_cache_unref(struct row_cache *cache, struct cached_row *row)
{
    if (!row) {
        return;
    }
    assert(row->references > 0);
    if (--row->references == 0 && row->pinned_at == 0) {
        cache->held_bytes -= row_bytes(row);
        release_row(cache, row);
    }
}

void row_cache_want_again(struct row_cache *cache, struct cached_row *row)
{
    assert(row->references > 0 && row->state == CACHED_KNOWN && row->pinned_at == 0);
    row->state = CACHED_WANTED;
    row->stored = (struct stored_request){0};
    list_append(&cache->wanted, &row->link);
}

void row_cache_refresh(struct row_cache *cache, struct cached_row *row, uint32_t period)
{
    assert(row->references > 0 && row->key.kind == CACHED_PRODUCER);
    if (row->state != CACHED_KNOWN || row->pinned_at != 0) {
        row->period = period;
    } else if (row->period != period && row->references == 1) {
        row->period = period;
        row_cache_want_again(cache, row);
    }
}

struct cached_row *row_cache_take_wanted(struct row_cache *cache)
{
    struct list_node *link = list_first(&cache->wanted);
    if (!link) {
        return NULL;
    }
    struct cached_row *row = container_of(link, struct cached_row, link);
    list_remove(link);
    row->state = CACHED_LOADING;
    row->references++;
    return row;
}

void row_cache_set_absent(struct cached_row *row)
{
    assert(row->references > 0 && row->pinned_at == 0 && row->state != CACHED_LOADING);
    list_remove(&row->link);
    row->state = CACHED_KNOWN;
}

void row_cache_pin(struct row_cache *cache, struct cached_row *row, uint64_t counter)
{
    assert(row->references > 0 && row->state != CACHED_LOADING && counter > 0);
    if (row->pinned_at == 0) {
        cache->held_bytes -= row_bytes(row);
        cache->pinned_bytes += row_bytes(row);
    }
    row->state = CACHED_KNOWN;
    row->pinned_at = counter;
    list_remove(&row->link);
    list_append(&cache->pinned, &row->link);
}

void row_cache_store_numbers(struct row_cache *cache, struct cached_row *row,
                             struct event_number first, struct event_id id, uint32_t count)
{
    row->last = (struct last_number){.number = first.number + count - 1, .time_ms = first.time_ms};
    row_cache_pin(cache, row, id.counter + count - 1);
    if (row->trimming && row->trimming->is_loaded) {
        trimming_note_events(row->trimming, first, id, count, row_cache_runs_max(cache));
        row_cache_weigh(cache, row);
    }
}

int row_cache_add_trimming(struct row_cache *cache, struct cached_row *row)
{
    assert(row->key.kind == CACHED_VERSION && !row->trimming);
    row->trimming = calloc(1, sizeof *row->trimming);
    if (!row->trimming) {
        return ERR_MEMORY;
    }
    if (row->is_untrimmed) {
        row->trimming->is_loaded = true;
        row_cache_weigh(cache, row);
    }
    return 0;
}

void row_cache_weigh(struct row_cache *cache, struct cached_row *row)
{
    assert(row->references > 0);
    size_t *sum = row->pinned_at != 0 ? &cache->pinned_bytes : &cache->held_bytes;
    cache->trimmings_count += row->trimming_bytes == 0;
    *sum -= row->trimming_bytes;
    row->trimming_bytes = trimming_bytes(row->trimming);
    *sum += row->trimming_bytes;
}

// The windows get a third of the cache, because a buffer may be twice as large as its contents.
uint32_t row_cache_runs_max(const struct row_cache *cache)
{
    size_t share = cache->bytes_max / (3 * sizeof(struct row) * (cache->trimmings_count + 1));
    return share < RUNS_MIN          ? RUNS_MIN
           : share < NUMBER_RUNS_MAX ? (uint32_t)share
                                     : NUMBER_RUNS_MAX;
}

void row_cache_unpin(struct row_cache *cache, uint64_t counter)
{
    LIST_FOR_EACH(&cache->pinned, link)
    {
        struct cached_row *row = container_of(link, struct cached_row, link);
        if (row->pinned_at > counter) {
            return;
        }
        prefetch_bytes(link->next->next, sizeof *row);
        list_remove(link);
        row->pinned_at = 0;
        cache->pinned_bytes -= row_bytes(row);
        if (row->references > 0) {
            cache->held_bytes += row_bytes(row);
        } else {
            release_row(cache, row);
        }
    }
}
