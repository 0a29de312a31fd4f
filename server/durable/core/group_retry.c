// A retry is an open segment of one event, wherever the reader's cursor is. No position finishes
// it, because every reader passes the copy as an event that does not match.

#include "server/durable/core/group_state.h"

bool group_has_retry_room(const struct group *group)
{
    return group->open_events < GROUP_OPEN_MAX;
}

// Takes the event out of the done segment that has it. Needs one reserved segment.
static void reopen_event(struct group *group, struct segment *done, uint64_t counter)
{
    uint64_t last = segment_last(done);
    uint16_t actor = segment_actor(done);
    done->count = counter - segment_first(done);
    if (done->count == 0) {
        tree_remove(&group->segments, &done->by_id);
        pool_give(&group->segments_pool, done);
        group->done_segments--;
    }
    if (counter < last) {
        struct segment *rest = pool_take(&group->segments_pool);
        *rest = (struct segment){
            .by_id = {.high = actor, .low = counter + 1},
            .count = last - counter,
            .state = SEGMENT_DONE,
        };
        tree_insert(&group->segments, &rest->by_id);
        group->done_segments++;
    }
}

int group_offer_retry(struct group *group, const struct group_run *run, bool is_wanted)
{
    assert(run->count == 1 && run->id.number == 0);
    struct segment *known = segment_find(group, run->actor, run->first, run->first);
    struct lane *lane;
    assert(!known || known->state == SEGMENT_DONE);
    if (pool_reserve(&group->segments_pool, 2 + SEGMENTS_PER_RANGE) ||
        lane_get(group, run->key, &lane)) {
        return ERR_MEMORY;
    }
    if (known) {
        reopen_event(group, known, run->first);
    }
    struct segment *segment = segment_offer_retry(group, lane, run);
    group->open_retries++;
    if (!is_wanted) {
        segment->is_unwanted = true;
        segment_leave_state(group, segment);
        segment_park(group, segment);
    }
    int err = records_apply(group, run->actor, run->first, run->first);
    assert(err == 0); // its segments are reserved
    return 0;
}

bool group_is_retry(struct group *group, struct event_id event)
{
    if (group->open_retries == 0) {
        return false;
    }
    const struct segment *segment = segment_find(group, event.actor, event.counter, event.counter);
    return segment && segment->is_retry;
}

uint32_t group_open_retries(const struct group *group)
{
    return group->open_retries;
}
