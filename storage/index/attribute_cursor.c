// The cursor reads the segments in the order of their near ends. Segments overlap if a backlog has
// arrived among newer events, so a hit is pending until no unread segment can precede it. If too
// many are pending, the cursor drops the farthest, and seeks again when it gets there.

#include "storage/index/attribute_cursor.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "proto/base/planted.h"

enum {
    SAMPLED_SEGMENTS = 8,
    LOOKUPS_PER_STEP = IS_CHECKED ? 1 : 2048,
    PENDING_KEPT = IS_CHECKED ? 4 : 4096,
};

struct condition {
    struct hash_lookup lookups[ATTRIBUTE_MATCHES_MAX]; // one for each alternative
    uint32_t count;
};

struct attribute_cursor {
    struct version_vector watermark;
    struct attribute_tail *tail;
    uint32_t tail_postings;
    uint64_t events;                    // of the tail and the segments
    struct attribute_segment *segments; // that overlap the bounds
    size_t segments_count;
    struct condition condition;
    bool may_pause;

    enum index_direction direction;
    uint64_t first; // of the last seek
    uint64_t limit; // hits beyond this counter were dropped
    bool has_limit;
    size_t next_segment;
    uint64_t lookups;      // in this step
    struct buffer pending; // struct index_hit; ascending between two calls
    size_t taken;          // of them, in the direction of the read
    bool is_unsorted;
    struct buffer room;
};

static void condition_rest(struct condition *condition)
{
    for (uint32_t i = 0; i < condition->count; i++) {
        hash_lookup_rest(&condition->lookups[i]);
    }
}

// --- Opening -------------------------------------------------------------------------------------

// Returns the lowest first counter of a chunk with events between the bounds.
static uint64_t lowest_first(struct index_scan scan)
{
    uint64_t lowest = UINT64_MAX;
    for (uint32_t i = 0; i < scan.upper->count; i++) {
        const struct version_entry upper = scan.upper->entries[i];
        const uint64_t lower = scan.lower ? version_vector_get(scan.lower, upper.actor) : 0;
        lowest = lower < upper.counter ? MIN(lowest, lower) : lowest;
    }
    return lowest - MIN(lowest, CHUNK_EVENTS_MAX);
}

// The caller holds the lock.
static int copy_state(struct attribute_cursor *cursor, const struct attribute_index *attributes,
                      struct index_scan scan)
{
    const struct attribute_segment *segments = (const void *)attributes->segments.data;
    const size_t count = attributes->segments.length / sizeof *segments;
    const uint64_t lowest = lowest_first(scan);
    const uint64_t highest = version_vector_highest(scan.upper);
    struct buffer copy = {0};
    int err = version_vector_copy(&cursor->watermark, &attributes->vector);
    for (size_t i = 0; !err && i < count; i++) {
        if (segments[i].first_max >= lowest && segments[i].first_min <= highest) {
            err = buffer_append(&copy, bytes_of(&segments[i], sizeof *segments));
            cursor->events += segments[i].events;
        }
    }
    cursor->segments = (void *)copy.data;
    cursor->segments_count = copy.length / sizeof *segments;
    cursor->tail = attribute_tail_ref(attributes->tail);
    cursor->tail_postings = attributes->tail_postings;
    cursor->events += attributes->tail_events;
    return err;
}

// Returns the number of conditions whose keys are indexed.
static uint32_t list_conditions(const struct index *index, const struct filter *filter,
                                struct condition conditions[ATTRIBUTE_MATCHES_MAX])
{
    const struct attribute_index *attributes = &index->attributes;
    uint32_t matches_count;
    const struct attribute_match *matches = filter_attribute_matches(filter, &matches_count);
    uint32_t count = 0;
    for (uint32_t i = 0; i < matches_count; i++) {
        if (attribute_keys_have(&attributes->unindexed, matches[i].name)) {
            continue;
        }
        if (count == 0 || !matches[i - 1].is_any ||
            !bytes_equal(matches[i - 1].name, matches[i].name)) {
            conditions[count++].count = 0;
        }
        struct condition *condition = &conditions[count - 1];
        condition->lookups[condition->count++] = (struct hash_lookup){
            .disk = index->disk,
            .hash = attribute_hash(attributes->seed, matches[i].name, matches[i].value),
        };
    }
    return count;
}

static int estimate_condition(const struct attribute_cursor *cursor, struct condition *condition,
                              struct attribute_estimate *estimate_out)
{
    const size_t count = cursor->segments_count;
    const size_t sampled = MIN(count, SAMPLED_SEGMENTS);
    struct attribute_estimate estimate = {.lookups = count * condition->count};
    for (size_t i = 0; i < sampled; i++) {
        const struct attribute_segment *segment = &cursor->segments[i * count / sampled];
        for (uint32_t j = 0; j < condition->count; j++) {
            int err = hash_lookup_count(&condition->lookups[j], segment, &estimate.hits);
            if (err) {
                return err;
            }
        }
        estimate.begins_empty |= estimate.hits == 0;
    }
    estimate.hits = sampled > 0 ? estimate.hits * count / sampled : 0;
    for (uint32_t j = 0; cursor->tail && j < condition->count; j++) {
        estimate.hits += attribute_tail_estimate(cursor->tail, cursor->tail_postings,
                                                 condition->lookups[j].hash);
    }
    *estimate_out = estimate;
    return 0;
}

static int choose_condition(struct attribute_cursor *cursor, struct condition *conditions,
                            uint32_t count, struct attribute_estimate *best)
{
    for (uint32_t i = 0; i < count; i++) {
        struct attribute_estimate estimate;
        int err = estimate_condition(cursor, &conditions[i], &estimate);
        condition_rest(&conditions[i]);
        if (err) {
            return err;
        }
        if (i == 0 || estimate.hits + estimate.lookups < best->hits + best->lookups) {
            *best = estimate;
            cursor->condition = conditions[i];
        }
    }
    return 0;
}

int attribute_cursor_open(struct index *index, const struct filter *filter, struct index_scan scan,
                          struct attribute_cursor **cursor_out,
                          struct attribute_estimate *estimate_out)
{
    assert(scan.upper);
    struct attribute_index *attributes = &index->attributes;
    struct condition conditions[ATTRIBUTE_MATCHES_MAX];
    const uint32_t count = list_conditions(index, filter, conditions);
    *cursor_out = NULL;
    if (count == 0) {
        return 0;
    }
    struct attribute_cursor *cursor = calloc(1, sizeof *cursor);
    if (!cursor) {
        return ERR_MEMORY;
    }
    cursor->may_pause = scan.selection != NULL;
    pthread_mutex_lock(&attributes->lock);
    int err = copy_state(cursor, attributes, scan);
    pthread_mutex_unlock(&attributes->lock);
    if (!err) {
        err = choose_condition(cursor, conditions, count, estimate_out);
    }
    if (err) {
        attribute_cursor_close(cursor);
        return err;
    }
    if (scan.counters > 0 && scan.counters < cursor->events) {
        estimate_out->hits = estimate_out->hits * (scan.counters * 1024 / cursor->events) / 1024;
    }
    *cursor_out = cursor;
    return 0;
}

void attribute_cursor_close(struct attribute_cursor *cursor)
{
    if (!cursor) {
        return;
    }
    version_vector_deinit(&cursor->watermark);
    attribute_tail_unref(cursor->tail);
    free(cursor->segments);
    buffer_deinit(&cursor->pending);
    buffer_deinit(&cursor->room);
    free(cursor);
}

const struct version_vector *attribute_cursor_watermark(const struct attribute_cursor *cursor)
{
    return &cursor->watermark;
}

// --- Moving --------------------------------------------------------------------------------------

static bool is_before(const struct attribute_cursor *cursor, uint64_t a, uint64_t b)
{
    return index_is_before(cursor->direction, a, b);
}

static size_t pending_count(const struct attribute_cursor *cursor)
{
    return cursor->pending.length / sizeof(struct index_hit);
}

// Counts in the direction of the read.
static const struct index_hit *pending_at(const struct attribute_cursor *cursor, size_t at)
{
    const struct index_hit *hits = (const void *)cursor->pending.data;
    return &hits[cursor->direction == INDEX_FORWARD ? at : pending_count(cursor) - 1 - at];
}

// Keeps the pending hits from `begin` to before `end`, counted in the direction of the read.
static void pending_keep(struct attribute_cursor *cursor, size_t begin, size_t end)
{
    const size_t lowest = cursor->direction == INDEX_FORWARD ? begin : pending_count(cursor) - end;
    cursor->pending.length = (lowest + end - begin) * sizeof(struct index_hit);
    if (lowest > 0) {
        buffer_consume(&cursor->pending, lowest * sizeof(struct index_hit));
    }
}

static void pending_shorten(struct attribute_cursor *cursor)
{
    index_hits_sort(&cursor->pending);
    size_t kept = PENDING_KEPT;
    if (pending_count(cursor) <= kept) {
        return;
    }
    cursor->limit = pending_at(cursor, kept - 1)->first;
    cursor->has_limit = true;
    while (kept < pending_count(cursor) && pending_at(cursor, kept)->first == cursor->limit) {
        kept++;
    }
    pending_keep(cursor, 0, kept);
}

static bool is_beyond_limit(const struct attribute_cursor *cursor, uint64_t first)
{
    return cursor->has_limit && is_before(cursor, cursor->limit, first);
}

static int pending_add(struct attribute_cursor *cursor, const struct index_hit *hit)
{
    if (pending_count(cursor) >= (size_t)2 * PENDING_KEPT) {
        pending_shorten(cursor);
    }
    if (is_before(cursor, hit->first, cursor->first) || is_beyond_limit(cursor, hit->first) ||
        hit->first > version_vector_get(&cursor->watermark, hit->actor)) {
        return 0;
    }
    cursor->is_unsorted = true;
    return buffer_append(&cursor->pending, bytes_of(hit, sizeof *hit));
}

static int add_tail_hits(struct attribute_cursor *cursor, uint32_t hash)
{
    struct tail_walk walk = tail_walk_begin(cursor->tail, cursor->tail_postings, hash);
    int err = 0;
    for (struct index_hit hit; !err && tail_walk_next(&walk, &hit);) {
        err = pending_add(cursor, &hit);
    }
    return err;
}

static int add_segment_hits(struct attribute_cursor *cursor,
                            const struct attribute_segment *segment, struct hash_lookup *lookup)
{
    struct hit_list list;
    struct index_hit hit;
    cursor->lookups++;
    int result = hash_lookup_find(lookup, segment, &cursor->room, &list);
    while (result == 0 && (result = hit_list_next(&list, &hit)) == 0) {
        result = pending_add(cursor, &hit);
    }
    return result == INDEX_END ? 0 : result;
}

// Adds the hits of a segment, or of the tail if it is NULL.
static int read_hits(struct attribute_cursor *cursor, const struct attribute_segment *segment)
{
    pending_keep(cursor, cursor->taken, pending_count(cursor));
    cursor->taken = 0;
    for (uint32_t i = 0; i < cursor->condition.count; i++) {
        struct hash_lookup *lookup = &cursor->condition.lookups[i];
        int err = segment ? add_segment_hits(cursor, segment, lookup)
                          : add_tail_hits(cursor, lookup->hash);
        if (err) {
            return err;
        }
    }
    if (cursor->is_unsorted) {
        index_hits_sort(&cursor->pending);
        cursor->is_unsorted = false;
    }
    return 0;
}

static int compare_forward(const void *left, const void *right)
{
    const struct attribute_segment *a = left;
    const struct attribute_segment *b = right;
    return a->first_min < b->first_min ? -1 : a->first_min > b->first_min;
}

static int compare_backward(const void *left, const void *right)
{
    const struct attribute_segment *a = left;
    const struct attribute_segment *b = right;
    return a->first_max > b->first_max ? -1 : a->first_max < b->first_max;
}

int attribute_cursor_seek(struct attribute_cursor *cursor, uint64_t first,
                          enum index_direction direction)
{
    if (cursor->segments_count > 1) {
        qsort(cursor->segments, cursor->segments_count, sizeof *cursor->segments,
              direction == INDEX_FORWARD ? compare_forward : compare_backward);
    }
    cursor->direction = direction;
    cursor->first = first;
    cursor->has_limit = false;
    cursor->next_segment = 0;
    cursor->taken = 0;
    buffer_clear(&cursor->pending);
    return cursor->tail ? read_hits(cursor, NULL) : 0;
}

// Returns the next segment that reaches beyond the seek, and sets its near end; or NULL.
static const struct attribute_segment *next_segment(struct attribute_cursor *cursor,
                                                    uint64_t *near_out)
{
    const bool is_forward = cursor->direction == INDEX_FORWARD;
    for (; cursor->next_segment < cursor->segments_count; cursor->next_segment++) {
        const struct attribute_segment *segment = &cursor->segments[cursor->next_segment];
        *near_out = is_forward ? segment->first_min : segment->first_max;
        if (!is_before(cursor, is_forward ? segment->first_max : segment->first_min,
                       cursor->first)) {
            return is_beyond_limit(cursor, *near_out) ? NULL : segment;
        }
    }
    return NULL;
}

// A caller may seek again after each pause, back to a chunk that overlaps it, and must get further.
static bool must_pause(const struct attribute_cursor *cursor, uint64_t near)
{
    return cursor->may_pause && cursor->lookups >= LOOKUPS_PER_STEP &&
           is_before(cursor, cursor->first, near) &&
           MAX(near, cursor->first) - MIN(near, cursor->first) > CHUNK_EVENTS_MAX;
}

static int take_next(struct attribute_cursor *cursor, struct index_hit *hit_out)
{
    for (int err = 0;;) {
        uint64_t near = 0;
        const struct attribute_segment *segment = next_segment(cursor, &near);
        if (cursor->taken < pending_count(cursor) &&
            (!segment || is_before(cursor, pending_at(cursor, cursor->taken)->first, near))) {
            *hit_out = *pending_at(cursor, cursor->taken++);
            return 0;
        }
        if (!segment && !cursor->has_limit) {
            return INDEX_END;
        }
        if (segment && must_pause(cursor, near)) {
            *hit_out = (struct index_hit){.first = near};
            return INDEX_PAUSE;
        }
        if (segment) {
            cursor->next_segment++;
            err = read_hits(cursor, segment);
        } else {
            const bool is_forward = cursor->direction == INDEX_FORWARD;
            err = attribute_cursor_seek(cursor, is_forward ? cursor->limit + 1 : cursor->limit - 1,
                                        cursor->direction);
        }
        if (err) {
            return err;
        }
    }
}

int attribute_cursor_take(struct attribute_cursor *cursor, struct index_hit *hit_out)
{
    int result = take_next(cursor, hit_out);
    condition_rest(&cursor->condition);
    return result;
}

void attribute_cursor_continue(struct attribute_cursor *cursor)
{
    cursor->lookups = 0;
}
