// What time brings: silence, the end of a delay, parking, checkpoints.

#include "proto/base/planted.h"
#include "server/durable/core/group_state.h"

static struct segment *delayed_first(const struct group *group)
{
    struct tree_node *first = group->delayed.first;
    return first ? container_of(first, struct segment, place) : NULL;
}

// It has let an event go silent, which it still has.
static void consumer_went_silent(struct consumer *consumer, struct instant now)
{
    uint32_t doublings = consumer->silences;
    doublings -= consumer->client->is_excused && doublings > 0;
    doublings = doublings < TRIAL_DOUBLINGS_MAX ? doublings : TRIAL_DOUBLINGS_MAX;
    consumer->silences = doublings + 1;
    consumer->trial_at =
        instant_add(now, (struct duration){.ns = consumer->ack_wait.ns << doublings});
    consumer->client->is_excused = consumer->client->in_flight > 1;
    consumer->is_silent = true;
}

static struct segment *in_flight_first(const struct group *group)
{
    bool is_empty = list_is_empty(&group->in_flight);
    return is_empty ? NULL : container_of(group->in_flight.next, struct segment, by_time);
}

// Events in flight are in no tree by their `place`, so that node is free for sorting them.
static void sort_in_flight(struct group *group)
{
    struct tree sorted = {0};
    uint64_t serial = 0;
    LIST_FOR_EACH(&group->in_flight, link)
    {
        struct segment *segment = container_of(link, struct segment, by_time);
        segment->place = (struct tree_node){.high = instant_number(segment->due), .low = serial++};
        tree_insert(&sorted, &segment->place);
    }
    for (struct tree_node *node = sorted.first; node; node = node->next) {
        struct segment *segment = container_of(node, struct segment, place);
        list_remove(&segment->by_time);
        list_append(&group->in_flight, &segment->by_time);
    }
    group->is_in_flight_unsorted = false;
}

// The place is the end of the list, unless the ack wait was shortened.
void due_await(struct group *group, struct segment *segment, struct instant now)
{
    struct list_node *next = &group->in_flight;
    segment->due = instant_add(now, segment->consumer->ack_wait);
    while (!group->is_in_flight_unsorted && next->previous != &group->in_flight &&
           container_of(next->previous, struct segment, by_time)->due.ns > segment->due.ns) {
        next = next->previous;
    }
    list_insert_before(next, &segment->by_time);
}

bool claims_await(struct group *group, struct consumer *consumer, struct instant now)
{
    bool waits = consumer->may_claim && group->reserved_count > 0;
    consumer->may_claim = false;
    if (waits) {
        consumer->claiming_until = instant_add(now, duration_ms(CLAIM_WAIT_MS));
        list_append(&group->claiming, &consumer->claiming);
        consumer_changed(group, consumer);
    }
    return waits;
}

struct instant claims_deadline(const struct group *group)
{
    if (list_is_empty(&group->claiming)) {
        return INSTANT_NEVER;
    }
    const struct consumer *first = container_of(group->claiming.next, struct consumer, claiming);
    return group->reserved_count > 0 ? first->claiming_until : BEFORE_ALL;
}

static void claims_look(struct group *group, struct instant now)
{
    while (instant_reached(claims_deadline(group), now)) {
        struct consumer *consumer = container_of(group->claiming.next, struct consumer, claiming);
        list_remove(&consumer->claiming);
        consumer_changed(group, consumer);
    }
}

void due_look(struct group *group, struct instant now)
{
    struct segment *segment;
    if (group->is_paused) {
        return;
    }
    if (group->is_in_flight_unsorted) {
        sort_in_flight(group);
    }
    clients_look(group, now);
    while ((segment = in_flight_first(group)) != NULL && instant_reached(segment->due, now)) {
        struct consumer *consumer = segment->consumer;
        bool is_passed_over = segment->turn < consumer->answered; // it answers, but not this
        struct ending ending = consumer_ending(group, segment, ENDED_SILENT, is_passed_over, now);
        if (!is_passed_over && !IS_PLANTED(PLANTED_SILENT_GETS_MORE)) {
            consumer_went_silent(consumer, now);
        }
        segment_again(group, segment, &ending, now);
    }
    while ((segment = delayed_first(group)) != NULL && instant_reached(segment->due, now)) {
        segment_leave_state(group, segment);
        segment_return(group, segment);
    }
    claims_look(group, now);
}

bool due_divide(struct group *group, struct segment *segment, uint64_t count, struct instant now)
{
    if (group->is_short && !instant_reached(group->divide_after, now)) {
        return false;
    }
    group->is_short = pool_reserve(&group->segments_pool, 1) != 0;
    if (group->is_short) {
        group->divide_after = instant_add(now, duration_ms(MEMORY_RETRY_MS));
        return false;
    }
    segment_divide(group, segment, count);
    return true;
}

// --- Parking -----------------------------------------------------------------------------------

static bool may_park(const struct group *group)
{
    return !list_is_empty(&group->to_park) && group->parkings < PARKINGS_AT_ONCE;
}

bool due_park(struct group *group, struct instant now, struct group_action *action_out)
{
    if (!may_park(group) || !instant_reached(group->park_after, now)) {
        return false;
    }
    struct segment *segment = container_of(group->to_park.next, struct segment, list);
    if (segment->count > 1 && !due_divide(group, segment, 1, now)) {
        return false;
    }
    segment_leave_state(group, segment);
    segment_write(group, segment);
    *action_out = (struct group_action){
        .kind = GROUP_PARK,
        .run = segment_run(segment),
        .attempt = segment->failures,
        .reason = segment_reason(segment),
    };
    return true;
}

// --- Checkpoints -------------------------------------------------------------------------------

void due_done(struct group *group, uint64_t count, struct instant now)
{
    if (group->uncovered == 0) {
        group->uncovered_since = now;
    }
    group->uncovered += count;
}

// Whether a failover would read much again of which nothing, or little, matched. A paused group
// leaves that to the coordinator, whose newer tail its checkpoint could outrank.
static bool has_passed_far(const struct group *group)
{
    return group->is_flushing ? group->passed >= PASSED_LET_GO_MAX
                              : group->passed >= PASSED_MAX && !group->is_paused;
}

// Each checkpoint repeats a range for every pending entry of a Redis group, and such entries may
// pile up for long. So the group finishes several entries for each of them before it writes again.
static bool has_finished_many(const struct group *group)
{
    uint64_t pending = group->passive_count > 0 && group->numbered.first
                           ? group->open_events - group->first_waiting
                           : 0;
    return group->uncovered >= group->checkpoint_every &&
           group->uncovered / FINISHED_PER_PENDING >= pending;
}

// When one is due; never, while one is being written or nothing was done.
static struct instant checkpoint_due(const struct group *group)
{
    bool is_far = has_passed_far(group);
    if (group->is_covering || (group->uncovered == 0 && !is_far && !group->has_stale_records)) {
        return INSTANT_NEVER;
    }
    struct instant due = instant_add(group->uncovered_since, group->checkpoint_after);
    struct instant not_before = group->checkpoint_not_before;
    if (group->is_flushing || is_far) {
        return not_before;
    }
    if (has_finished_many(group)) {
        due = instant_earlier(due, group->many_not_before);
    }
    due = group->has_stale_records ? BEFORE_ALL : due;
    due = due.ns > group->records_not_before.ns ? due : group->records_not_before;
    return due.ns > not_before.ns ? due : not_before;
}

bool due_checkpoint(struct group *group, struct instant now)
{
    if (!instant_reached(checkpoint_due(group), now)) {
        return false;
    }
    group->is_covering = true;
    group->is_flushing = false;
    group->many_not_before = instant_add(now, duration_ms(CHECKPOINTS_APART_MS));
    group->covering = group->uncovered;
    group->is_covering_records = group_has_unrecorded(group);
    group->has_stale_records = false;
    group->records_due = INSTANT_NEVER;
    group->covering_passed = group->passed;
    group->uncovered = 0;
    group->passed = 0;
    return true;
}

void group_checkpointed(struct group *group, bool is_durable, struct instant now)
{
    assert(group->is_covering);
    group->is_covering = false;
    if (IS_PLANTED(PLANTED_DONE_MEANWHILE_COVERED)) {
        group->uncovered = 0;
    }
    if (!is_durable) {
        group->uncovered += group->covering;
        group->passed += group->covering_passed;
        group->has_stale_records |= group->is_covering_records;
        group->is_flushing = true;
        group->checkpoint_not_before = instant_add(now, group->checkpoint_after);
    }
    group->covering = 0;
    group->covering_passed = 0;
}

bool group_has_unrecorded(const struct group *group)
{
    return group->has_stale_records || group->records_due.ns != INSTANT_NEVER.ns;
}

bool group_is_saved(const struct group *group)
{
    return group->uncovered == 0 && !group_has_unrecorded(group);
}

bool group_is_covered(const struct group *group)
{
    return group_is_saved(group) && (group->passed < PASSED_LET_GO_MAX || group->is_paused);
}

void due_flush(struct group *group)
{
    group->is_flushing =
        group->uncovered > 0 || group->has_stale_records || group->passed >= PASSED_LET_GO_MAX;
}

void group_flush(struct group *group)
{
    due_flush(group);
    group->checkpoint_not_before = (struct instant){.ns = INT64_MIN};
}

void group_repeat_checkpoint(struct group *group, struct instant now)
{
    due_done(group, 1, now);
    group_flush(group);
}

struct instant group_deadline(const struct group *group)
{
    struct instant due = instant_earlier(checkpoint_due(group), group->held_until);
    const struct segment *silent = in_flight_first(group);
    const struct segment *delayed = delayed_first(group);
    due = instant_earlier(due, pace_deadline(group));
    if (silent && !group->is_paused) {
        due = group->is_in_flight_unsorted ? BEFORE_ALL : instant_earlier(due, silent->due);
    }
    if (delayed && !group->is_paused) {
        due = instant_earlier(due, delayed->due);
    }
    if (may_park(group)) {
        due = instant_earlier(due, group->park_after);
    }
    if (group->is_short) {
        due = instant_earlier(due, group->divide_after);
    }
    return due;
}
