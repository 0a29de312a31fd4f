// Done is what the reader's cursor covers and is in no segment, and what is in done segments. So a
// position costs as much as what is not done, however much is.

#include "proto/base/planted.h"
#include "proto/model/cluster/tick.h"
#include "server/durable/core/group_state.h"

// In the simulator's bug what was handed out counts, too.
static bool counts_as_done(const struct segment *segment)
{
    return segment->state == SEGMENT_DONE || segment->is_done_elsewhere ||
           (IS_PLANTED(PLANTED_CHECKPOINT_AHEAD) && segment->state == SEGMENT_IN_FLIGHT);
}

// What is done of one actor, from its first segment on; *segment becomes the next actor's.
static int add_actor(struct position *position, uint16_t actor, uint64_t cursor,
                     const struct segment **segment)
{
    uint64_t at = 1;
    int err = 0;
    while (*segment && segment_actor(*segment) == actor && err == 0) {
        uint64_t first = segment_first(*segment);
        uint64_t end = first - 1 < cursor ? first - 1 : cursor;
        if (at <= end) {
            err = position_add(position, actor, at, end);
        }
        at = segment_last(*segment) + 1;
        if (err == 0 && counts_as_done(*segment)) {
            err = position_add(position, actor, first, at - 1);
        }
        *segment = segment_next(*segment);
    }
    return err == 0 && at <= cursor ? position_add(position, actor, at, cursor) : err;
}

int group_position(const struct group *group, struct position *position)
{
    const struct segment *segment = segment_of(group->segments.first);
    const struct version_vector *cursor = &group->cursor;
    int err = 0;
    for (uint32_t i = 0; (i < cursor->count || segment) && err == 0;) {
        bool is_in_cursor =
            i < cursor->count && (!segment || cursor->entries[i].actor <= segment_actor(segment));
        uint16_t actor = is_in_cursor ? cursor->entries[i].actor : segment_actor(segment);
        uint64_t counter = is_in_cursor ? cursor->entries[i].counter : 0;
        err = add_actor(position, actor, counter, &segment);
        i += is_in_cursor;
    }
    return err;
}

static int add_open_segments(struct group *group, struct done_range range, struct position *open)
{
    for (struct segment *segment = segment_find(group, range.actor, range.first, range.last);
         segment; segment = segment_in(segment_next(segment), range.actor, range.last)) {
        if (!counts_as_done(segment) &&
            position_add(open, range.actor, segment_first(segment), segment_last(segment))) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

static int add_all_but_open(struct position *position, struct version_entry read,
                            const struct position *open)
{
    for (uint64_t at = 1; at <= read.counter;) {
        bool is_open;
        uint64_t count = position_run(open, read.actor, at, read.counter, &is_open);
        if (!is_open && position_add(position, read.actor, at, at + count - 1)) {
            return ERR_MEMORY;
        }
        at += count;
    }
    return 0;
}

static int add_done_above_cursor(struct group *group, struct position *position)
{
    for (struct tree_node *node = group->segments.first; node;) {
        const uint16_t actor = segment_actor(segment_of(node));
        const uint64_t first = version_vector_get(&group->cursor, actor) + 1;
        for (struct segment *segment = segment_find(group, actor, first, UINT64_MAX); segment;
             segment = segment_in(segment_next(segment), actor, UINT64_MAX)) {
            if (counts_as_done(segment) &&
                position_add(position, actor, segment_first(segment), segment_last(segment))) {
                return ERR_MEMORY;
            }
        }
        node = tree_at_or_below(&group->segments, actor, UINT64_MAX)->next;
    }
    return 0;
}

int group_position_within(struct group *group, const struct position *within,
                          struct position *position)
{
    struct position open = {0};
    int err = 0;
    for (uint32_t i = 0; i < position_spans_count(within) && err == 0; i++) {
        err = add_open_segments(group, position_span(within, i), &open);
    }
    for (uint32_t i = 0; i < group->cursor.count && err == 0; i++) {
        err = add_all_but_open(position, group->cursor.entries[i], &open);
    }
    position_deinit(&open);
    return err ? err : add_done_above_cursor(group, position);
}

// Returns the counter up to which all events of the segment's actor are done. It is the actor's
// first segment.
static uint64_t done_up_to(const struct segment *segment, uint64_t read)
{
    const uint16_t actor = segment_actor(segment);
    uint64_t done = 0;
    for (; segment && segment_actor(segment) == actor; segment = segment_next(segment)) {
        const uint64_t before = segment_first(segment) - 1;
        if (before > done && before > read) {
            break;
        }
        if (!counts_as_done(segment)) {
            return before;
        }
        done = segment_last(segment);
    }
    return done > read ? done : read;
}

int group_cursor(struct group *group, struct version_vector *cursor)
{
    assert(cursor->count == 0);
    int err = version_vector_copy(cursor, &group->cursor);
    for (struct tree_node *node = group->segments.first; node && err == 0;) {
        const struct segment *first = segment_of(node);
        const uint16_t actor = segment_actor(first);
        const uint64_t read = version_vector_get(&group->cursor, actor);
        err = version_vector_set(cursor, actor, done_up_to(first, read));
        node = tree_at_or_below(&group->segments, actor, UINT64_MAX)->next;
    }
    return err;
}

int group_passed(struct group *group, const struct version_vector *cursor)
{
    struct version_vector *held = &group->cursor;
    uint32_t at = 0;
    for (uint32_t i = 0; i < cursor->count; i++) {
        struct version_entry entry = cursor->entries[i];
        while (at < held->count && held->entries[at].actor < entry.actor) {
            at++;
        }
        bool is_there = at < held->count && held->entries[at].actor == entry.actor;
        uint64_t before = is_there ? held->entries[at].counter : 0;
        if (entry.counter <= before) {
            continue;
        }
        int err = version_vector_set(held, entry.actor, entry.counter);
        if (err) {
            return err;
        }
        group->passed += tick_events_between(before, entry.counter);
        if (group->inherited_count > 0) {
            records_drop(group, entry.actor, before + 1, entry.counter);
        }
        if (group->done_segments > 0) {
            segments_cover(group, entry.actor, before + 1, entry.counter);
        }
    }
    return 0;
}

// An event that an attached consumer holds stays in flight, so that the consumer can acknowledge
// it. A lease ends, because its worker may have acknowledged at the other coordinator. The other
// events of the range are not delivered.
static int merge_range(struct group *group, uint16_t actor, uint64_t first, uint64_t last)
{
    uint64_t count = 0;
    uint64_t at = first;
    struct segment *segment;
    while (at <= last && (segment = segment_find(group, actor, at, last)) != NULL) {
        at = segment_last(segment) + 1;
        if (segment->state == SEGMENT_DONE || segment->is_done_elsewhere || segment->is_retry) {
            continue;
        }
        int err = pool_reserve(&group->segments_pool, SEGMENTS_PER_RANGE);
        if (err) {
            return err;
        }
        segment = segment_cut(group, segment, first, last);
        if (segment->state == SEGMENT_IN_FLIGHT && !segment->consumer->is_holder) {
            segment->is_done_elsewhere = true;
        } else {
            segment_done(group, segment);
        }
    }
    return segments_fill_done(group, actor, first, last, &count);
}

int group_merge(struct group *group, const struct position *done, struct instant now)
{
    int err = 0;
    for (uint32_t i = 0; i < done->vector.count && err == 0; i++) {
        const struct version_entry *entry = &done->vector.entries[i];
        err = merge_range(group, entry->actor, 1, entry->counter);
    }
    for (uint32_t i = 0; i < done->ranges_count && err == 0; i++) {
        const struct done_range *range = &done->ranges[i];
        err = merge_range(group, range->actor, range->first, range->last);
    }
    return err;
}
