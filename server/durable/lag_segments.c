// A count reads a segment again if the subscription has finished a part of it, which mostly happens
// at the front. So a full list joins the two neighbours that are smallest for their distance from
// the front. The next count that reads a large segment divides it again.

#include "server/durable/lag_segments.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/planted.h"

enum { SMALL_COUNTERS_MAX = IS_CHECKED ? 4 : 2048 };

void lag_segments_deinit(struct lag_segments *segments)
{
    for (uint32_t i = 0; i < segments->count; i++) {
        version_vector_deinit(&segments->items[i].end);
    }
    free(segments->items);
    version_vector_deinit(&segments->begin);
    *segments = (struct lag_segments){0};
}

// Adds a copy of the segment. ERR_MEMORY.
static int push(struct lag_segments *segments, const struct lag_segment *segment)
{
    if (segments->count == segments->capacity) {
        uint32_t capacity = 2 * segments->capacity + 2;
        struct lag_segment *items = realloc(segments->items, capacity * sizeof *items);
        if (!items) {
            return ERR_MEMORY;
        }
        segments->items = items;
        segments->capacity = capacity;
    }
    struct lag_segment copy = *segment;
    copy.end = (struct version_vector){0};
    if (version_vector_copy(&copy.end, &segment->end)) {
        return ERR_MEMORY;
    }
    segments->items[segments->count++] = copy;
    return 0;
}

int lag_segments_copy(struct lag_segments *to, const struct lag_segments *from)
{
    assert(to->count == 0);
    to->generation = from->generation;
    to->gone_serial = from->gone_serial;
    int err = version_vector_copy(&to->begin, &from->begin);
    for (uint32_t i = 0; err == 0 && i < from->count; i++) {
        err = push(to, &from->items[i]);
    }
    return err;
}

const struct version_vector *lag_segments_bound(const struct lag_segments *segments, uint32_t i)
{
    assert(i <= segments->count);
    return i == 0 ? &segments->begin : &segments->items[i - 1].end;
}

static void join_with_next(struct lag_segments *segments, uint32_t i)
{
    struct lag_segment *first = &segments->items[i];
    struct lag_segment *second = first + 1;
    second->counters += first->counters;
    second->events += first->events;
    if (first->oldest_ms < second->oldest_ms) {
        second->oldest_ms = first->oldest_ms;
    }
    version_vector_deinit(&first->end);
    segments->count--;
    memmove(first, second, (segments->count - i) * sizeof *first);
}

static uint32_t find_smallest_pair(const struct lag_segments *segments)
{
    uint32_t best = 0;
    double best_share = 1;
    double before = 0;
    for (uint32_t i = 0; i + 1 < segments->count; i++) {
        double size = (double)segments->items[i].counters + (double)segments->items[i + 1].counters;
        double share = size / (before + size);
        if (share < best_share) {
            best = i;
            best_share = share;
        }
        before += (double)segments->items[i].counters;
    }
    return best;
}

int lag_segments_append(struct lag_segments *segments, const struct version_vector *end,
                        uint64_t events, uint64_t oldest_ms, uint32_t count_max)
{
    const struct version_vector *begin = lag_segments_bound(segments, segments->count);
    assert(count_max >= 2 && version_vector_includes(end, begin));
    const struct lag_segment segment = {
        .end = *end,
        .counters = version_vector_distance(begin, end),
        .events = events,
        .oldest_ms = oldest_ms,
    };
    if (segment.counters == 0) {
        assert(events == 0);
        return 0;
    }
    if (push(segments, &segment)) {
        return ERR_MEMORY;
    }
    if (segments->count >= 2) {
        const struct lag_segment *previous = &segments->items[segments->count - 2];
        if (previous->events + events == 0 ||
            previous->counters + segment.counters <= SMALL_COUNTERS_MAX) {
            join_with_next(segments, segments->count - 2);
        }
    }
    if (segments->count > count_max) {
        join_with_next(segments, find_smallest_pair(segments));
    }
    return 0;
}

enum segment_overlap lag_segments_overlap(const struct lag_segments *segments, uint32_t i,
                                          const struct position *position)
{
    assert(i < segments->count);
    const struct version_vector *begin = lag_segments_bound(segments, i);
    const struct version_vector *end = &segments->items[i].end;
    bool has_inside = false;
    bool has_outside = false;
    for (uint32_t k = 0; k < end->count; k++) {
        const struct version_entry last = end->entries[k];
        uint64_t before = version_vector_get(begin, last.actor);
        if (before >= last.counter) {
            continue;
        }
        bool is_inside;
        uint64_t alike = position_run(position, last.actor, before + 1, last.counter, &is_inside);
        if (alike < last.counter - before) {
            return OVERLAP_PARTIAL;
        }
        has_inside |= is_inside;
        has_outside |= !is_inside;
    }
    return !has_inside ? OVERLAP_NONE : has_outside ? OVERLAP_PARTIAL : OVERLAP_WHOLE;
}
