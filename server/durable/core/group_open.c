// Everything is one tree of segments by actor and counter, so that a range from outside (offered,
// acknowledged, refused, merged) meets what it concerns side by side, whatever its state. Each
// state has a second place for the segment: a list or tree in which it is found when its turn
// comes. What an event costs is a segment's share: runs stay whole until somebody treats a part of
// them apart.
//
// What is done leaves no trace below the reader's cursor: there everything is done that is in no
// segment. Above it, done segments are kept until the cursor has come; those that touch become one.

#include "proto/base/planted.h"
#include "proto/model/subscriptions/checkpoint_tail.h"
#include "server/durable/core/group_state.h"

#include <stdlib.h>

// --- By id -------------------------------------------------------------------------------------

struct segment *segment_find(struct group *group, uint16_t actor, uint64_t first, uint64_t last)
{
    struct tree_node *node = tree_at_or_below(&group->segments, actor, first);
    struct segment *segment = segment_of(node);
    if (!segment || segment_actor(segment) != actor || segment_last(segment) < first) {
        segment = segment_of(node ? node->next : group->segments.first);
    }
    return segment_in(segment, actor, last);
}

static void place(struct tree *tree, struct segment *segment, uint64_t high)
{
    segment->place.high = high;
    segment->place.low = segment->sequence;
    tree_insert(tree, &segment->place);
}

// A sound log never has one id twice. If it does, only the first segment is found by this id.
static void set_number(struct group *group, struct segment *segment, struct event_number id)
{
    segment->by_number = (struct tree_node){0};
    if (id.number == 0) {
        return;
    }
    const struct tree_node *below = tree_at_or_below(&group->numbered, id.time_ms, id.number);
    if (!below || below->high != id.time_ms || below->low != id.number) {
        segment->by_number = (struct tree_node){.high = id.time_ms, .low = id.number};
        tree_insert(&group->numbered, &segment->by_number);
    }
}

// The part of the bytes of `total` events that belongs to `count` of them, as far as is known.
static uint64_t share_of(uint64_t bytes, uint64_t count, uint64_t total)
{
    return bytes / total * count + bytes % total * count / total;
}

static struct segment *segment_take(struct group *group)
{
    return pool_take(&group->segments_pool);
}

static void segment_give(struct group *group, struct segment *segment)
{
    tree_remove(&group->segments, &segment->by_id);
    pool_give(&group->segments_pool, segment);
}

// The second part stands behind the first wherever that is.
static void join_state(struct group *group, const struct segment *first, struct segment *second)
{
    list_init(&second->list);
    list_init(&second->by_time);
    switch (first->state) {
    case SEGMENT_IN_FLIGHT:
        list_insert_before(first->by_time.next, &second->by_time);
        list_insert_before(first->list.next, &second->list);
        break;
    case SEGMENT_WAITING:
    case SEGMENT_TO_PARK:
        list_insert_before(first->list.next, &second->list);
        break;
    case SEGMENT_DELAYED:
        list_insert_before(first->list.next, &second->list);
        place(&group->delayed, second, first->place.high);
        break;
    case SEGMENT_RETURNED:
        place(&second->lane->returned, second, 0);
        break;
    case SEGMENT_PARKING:
    case SEGMENT_DONE:
        assert(false); // one event; never divided
        break;
    }
}

void segment_divide(struct group *group, struct segment *segment, uint64_t count)
{
    assert(count > 0 && count < segment->count);
    struct segment *second = segment_take(group);
    *second = *segment;
    second->by_id.low += count;
    second->count -= count;
    second->sequence += count;
    second->handed += count;
    segment->bytes = share_of(segment->bytes, count, segment->count);
    segment->count = count;
    second->bytes -= segment->bytes;
    second->lane->segments++;
    if (second->reason) {
        second->reason->references++;
    }
    tree_insert(&group->segments, &second->by_id);
    struct event_number id = segment_number(segment);
    id.number += id.number > 0 ? count : 0;
    set_number(group, second, id);
    join_state(group, segment, second);
}

struct segment *segment_cut(struct group *group, struct segment *segment, uint64_t first,
                            uint64_t last)
{
    if (segment_first(segment) < first) {
        segment_divide(group, segment, first - segment_first(segment));
        segment = segment_next(segment);
    }
    if (segment_last(segment) > last) {
        segment_divide(group, segment, last - segment_first(segment) + 1);
    }
    return segment;
}

// --- States ------------------------------------------------------------------------------------

static bool is_small(const struct segment *segment)
{
    return segment->is_joined || segment->count <= JOINED_RUN_MAX;
}

static bool numbers_go_on(const struct segment *segment, const struct group_run *run)
{
    const struct event_number id = segment_number(segment);
    return run->id.number == 0 ||
           (run->id.time_ms == id.time_ms && run->id.number == id.number + segment->count);
}

// What was brought last and waits in the lane, if the run goes on from it and both are small. They
// need not be of one chunk: the driver finds out when they are handed out.
static struct segment *continued(const struct group *group, const struct lane *lane,
                                 const struct group_run *run)
{
    struct list_node *node = list_last(&lane->waiting);
    struct segment *last = node ? container_of(node, struct segment, list) : NULL;
    bool goes_on = last && !last->is_retry && segment_actor(last) == run->actor &&
                   segment_last(last) + 1 == run->first &&
                   last->sequence + last->count == group->sequence && numbers_go_on(last, run);
    bool fits = goes_on && is_small(last) && run->count <= JOINED_RUN_MAX &&
                last->count + run->count <= JOINED_EVENTS_MAX &&
                last->bytes + run->bytes <= JOINED_BYTES_MAX &&
                run->timestamp_ms >= last->timestamp_ms &&
                run->timestamp_ms - last->timestamp_ms <= JOINED_MS_MAX;
    return fits ? last : NULL;
}

static struct segment *new_segment(struct group *group, struct lane *lane,
                                   const struct group_run *run)
{
    struct segment *segment = segment_take(group);
    *segment = (struct segment){
        .by_id = {.high = run->actor, .low = run->first},
        .count = run->count,
        .bytes = run->bytes,
        .timestamp_ms = run->timestamp_ms,
        .sequence = group->sequence,
        .lane = lane,
        .state = SEGMENT_WAITING,
    };
    list_init(&segment->list);
    list_init(&segment->by_time);
    tree_insert(&group->segments, &segment->by_id);
    set_number(group, segment, run->id);
    list_append(&lane->waiting, &segment->list);
    lane->segments++;
    return segment;
}

static void count_offered(struct group *group, struct lane *lane, const struct group_run *run)
{
    group->sequence += run->count;
    group->open_events += run->count;
    group->takeable += run->count;
    group->first_waiting += run->count;
    group->first_waiting_bytes += run->bytes;
    lane_changed(group, lane);
}

void segment_offer(struct group *group, struct lane *lane, const struct group_run *run)
{
    struct segment *before = continued(group, lane, run);
    if (before) {
        before->count += run->count;
        before->bytes += run->bytes;
        before->is_joined = true;
    } else {
        new_segment(group, lane, run);
    }
    count_offered(group, lane, run);
}

struct segment *segment_offer_retry(struct group *group, struct lane *lane,
                                    const struct group_run *run)
{
    struct segment *segment = new_segment(group, lane, run);
    segment->is_retry = true;
    count_offered(group, lane, run);
    return segment;
}

static void report_change(struct group *group, struct consumer *consumer)
{
    if (consumer->is_watched && list_is_empty(&consumer->changed)) {
        list_append(&group->changed, &consumer->changed);
    }
}

static void land(struct group *group, struct segment *segment)
{
    struct consumer *consumer = segment->consumer;
    list_remove(&segment->list);
    list_remove(&segment->by_time);
    report_change(group, consumer);
    consumer->in_flight_count -= (uint32_t)segment->count;
    consumer->worked_count -= segment->is_worked ? (uint32_t)segment->count : 0;
    consumer->client->in_flight -= segment->count;
    group->counts.in_flight -= segment->count;
    segment->consumer = NULL;
    segment->lane->in_flight -= segment->count;
    if (segment->lane->in_flight == 0) {
        segment->lane->owner = NULL;
    }
    consumer_changed(group, consumer);
}

void segment_leave_state(struct group *group, struct segment *segment)
{
    switch (segment->state) {
    case SEGMENT_WAITING:
        list_remove(&segment->list);
        group->takeable -= segment->count;
        group->first_waiting -= segment->count;
        group->first_waiting_bytes -= segment->bytes;
        break;
    case SEGMENT_IN_FLIGHT:
        land(group, segment);
        break;
    case SEGMENT_DELAYED:
        group->delayed_count -= segment->count;
        group->reserved_count -= segment_is_reserved(segment) ? segment->count : 0;
        tree_remove(&group->delayed, &segment->place);
        list_remove(&segment->list);
        break;
    case SEGMENT_RETURNED:
        tree_remove(&segment->lane->returned, &segment->place);
        group->takeable -= segment->count;
        break;
    case SEGMENT_TO_PARK:
        list_remove(&segment->list);
        break;
    case SEGMENT_PARKING:
        group->parkings--;
        break;
    case SEGMENT_DONE:
        group->done_segments--;
        break;
    }
}

void segment_hand_out(struct group *group, struct segment *segment, struct consumer *consumer,
                      struct instant now)
{
    struct lane *lane = segment->lane;
    segment->state = SEGMENT_IN_FLIGHT;
    segment->consumer = consumer;
    segment->attempts++;
    segment->turn = group->turn;
    segment->is_worked = segment->is_claimed = segment->is_given_up = segment->is_hopeless = false;
    if (consumer->is_holder || segment->is_recorded) {
        segment_note_change(group, segment, now);
    }
    list_append(&consumer->in_flight, &segment->list);
    due_await(group, segment, now);
    report_change(group, consumer);
    consumer->in_flight_count += (uint32_t)segment->count;
    consumer->client->in_flight += segment->count;
    group->counts.in_flight += segment->count;
    lane->in_flight += segment->count;
    lane->owner = group->has_key ? consumer : NULL;
    lane_changed(group, lane);
}

static bool is_to_park(const struct group *group, const struct segment *segment)
{
    return segment->is_unwanted || segment->is_hopeless ||
           (group->attempts > 0 && segment->failures >= group->attempts);
}

void segment_return(struct group *group, struct segment *segment)
{
    if (is_to_park(group, segment)) {
        segment_park(group, segment);
        return;
    }
    segment->state = SEGMENT_RETURNED;
    place(&segment->lane->returned, segment, 0);
    group->takeable += IS_PLANTED(PLANTED_RETURNED_UNCOUNTED) ? 0 : segment->count;
    lane_changed(group, segment->lane);
}

static void segment_delay(struct group *group, struct segment *segment, struct instant due,
                          bool is_nacked)
{
    segment->state = SEGMENT_DELAYED;
    group->delayed_count += segment->count;
    group->reserved_count += segment_is_reserved(segment) ? segment->count : 0;
    segment->due = due;
    place(&group->delayed, segment, instant_number(due));
    struct lane *lane = segment->lane;
    if (is_nacked) {
        segment->delay_end = due;
        if (group->has_key && due.ns > lane->delay_end.ns) {
            lane->delay_end = due;
        }
    }
    struct list_node *behind = &lane->delayed;
    while (group->has_key && behind->previous != &lane->delayed &&
           container_of(behind->previous, struct segment, list)->sequence > segment->sequence) {
        behind = behind->previous;
    }
    list_insert_before(behind, &segment->list);
    lane_changed(group, lane);
}

void segment_shorten_delay(struct group *group, struct segment *segment, struct instant due,
                           struct instant now)
{
    assert(segment->state == SEGMENT_DELAYED && due.ns < segment->due.ns);
    segment->due = due;
    tree_remove(&group->delayed, &segment->place);
    place(&group->delayed, segment, instant_number(due));
    if (segment->ended == ENDED_REFUSED) {
        segment->delay_end = segment->lane->delay_end = due;
    }
    segment_note_change(group, segment, now);
}

void segment_park(struct group *group, struct segment *segment)
{
    segment->state = SEGMENT_TO_PARK;
    list_append(&group->to_park, &segment->list);
    lane_changed(group, segment->lane);
}

void segment_write(struct group *group, struct segment *segment)
{
    segment->state = SEGMENT_PARKING;
    group->parkings++;
}

// Without a key there is one lane for what is handed out alone, and one for the rest.
static void set_suspect(struct group *group, struct segment *segment, bool is_suspect)
{
    segment->is_suspect = is_suspect;
    struct lane *before = segment->lane;
    if (!group->has_key) {
        segment->lane = is_suspect ? &group->plain_suspect : &group->plain;
        segment->lane->segments++;
        before->segments--;
        lane_changed(group, before);
    }
}

void segment_claim(struct group *group, struct segment *segment, struct consumer *consumer,
                   struct instant now)
{
    bool continues_attempt = segment_is_reserved(segment) && segment->attempts > segment->failures;
    segment_leave_state(group, segment);
    set_suspect(group, segment, false);
    if (segment->ended != ENDED_REFUSED) {
        segment->failures -= segment->has_failed;
        segment->has_failed = false;
    }
    segment_hand_out(group, segment, consumer, now);
    consumer->is_unsorted = true;
    segment->attempts -= continues_attempt;
    segment->is_claimed = true;
    client_ends_alone(group, consumer->client);
    consumer_changed(group, consumer);
}

void segment_again(struct group *group, struct segment *segment, const struct ending *ending,
                   struct instant now)
{
    reason_unref(segment->reason);
    segment->reason = ending->reason;
    segment->ended = ending->ended;
    if (segment->is_done_elsewhere) {
        segment_done(group, segment);
        return;
    }
    segment_leave_state(group, segment);
    set_suspect(group, segment, ending->is_suspect);
    segment->has_failed = ending->is_failure || ending->had_failed;
    segment->failures += ending->is_failure;
    segment->is_hopeless = ending->is_hopeless;
    segment->backoff_from = ending->is_backoff && ending->is_failure ? now : INSTANT_NEVER;
    if (segment->is_recorded || segment->failures > 0 || segment->is_suspect ||
        !instant_reached(ending->due, now)) {
        segment_note_change(group, segment, now);
    }
    bool is_refused_last = ending->ended == ENDED_REFUSED && is_to_park(group, segment);
    bool is_postponed = ending->ended == ENDED_REFUSED && !ending->is_backoff && !ending->reason &&
                        !is_refused_last;
    if (ending->is_failure && !is_postponed) {
        failures_add(group, segment, now);
    }
    if (is_refused_last) {
        segment_park(group, segment);
    } else if (instant_reached(ending->due, now)) {
        segment_return(group, segment);
    } else {
        segment_delay(group, segment,
                      IS_PLANTED(PLANTED_REDELIVERY_FORGOTTEN) ? INSTANT_NEVER : ending->due,
                      ending->ended == ENDED_REFUSED && ending->is_failure);
    }
}

static void restore_lease(struct group *group, struct segment *segment, struct consumer *holder,
                          struct instant due)
{
    const struct instant records_due = group->records_due;
    group->is_in_flight_unsorted = true;
    segment_hand_out(group, segment, holder, (struct instant){.ns = due.ns - holder->ack_wait.ns});
    holder->is_unsorted = true;
    segment->is_claimed = true;
    group->records_due = records_due;
    consumer_changed(group, holder);
    if (holder->is_passive &&
        event_number_compare(segment_number(segment), group->last_moved) > 0) {
        group->last_moved = segment_number(segment);
    }
}

void segment_restore(struct group *group, struct segment *segment,
                     const struct group_record *record, struct consumer *holder)
{
    assert(segment->count == 1);
    segment_leave_state(group, segment);
    set_suspect(group, segment, (record->ending & TAIL_SUSPECT) != 0);
    segment->has_failed = (record->ending & TAIL_FAILED) && record->failures > 0;
    segment->is_hopeless = (record->ending & TAIL_HOPELESS) != 0;
    segment->ended = record->ending & TAIL_REFUSED  ? ENDED_REFUSED
                     : record->ending & TAIL_SILENT ? ENDED_SILENT
                                                    : ENDED_GONE;
    if (holder && (!segment->lane->owner || segment->lane->owner == holder)) {
        restore_lease(group, segment, holder, record->due);
    } else {
        segment_delay(group, segment, record->due,
                      (record->ending & TAIL_REFUSED) && (record->ending & TAIL_FAILED));
    }
    reason_unref(segment->reason);
    segment->reason = NULL;
    segment->attempts = record->attempts;
    segment->failures = record->failures;
    segment->may_be_counted = record->failures > 0;
    segment->backoff_from = INSTANT_NEVER; // a record does not say who chose its delay
    segment->is_recorded = segment->is_inherited = true;
    segment->is_changed = record->is_altered;
    group->has_stale_records |= record->is_altered;
}

// --- Done --------------------------------------------------------------------------------------

void reason_unref(struct group_reason *reason)
{
    if (reason && --reason->references == 0) {
        free(reason);
    }
}

// `second` becomes a part of `first` if both are done and nothing is between them.
static void unite_done(struct group *group, struct segment *first, struct segment *second)
{
    if (first && second && first->state == SEGMENT_DONE && second->state == SEGMENT_DONE &&
        segment_actor(first) == segment_actor(second) &&
        segment_last(first) + 1 == segment_first(second)) {
        first->count += second->count;
        group->done_segments--;
        segment_give(group, second);
    }
}

static void unite_neighbours(struct group *group, struct segment *segment)
{
    unite_done(group, segment, segment_next(segment));
    unite_done(group, segment_of(segment->by_id.previous), segment);
}

static void set_done(struct group *group, struct segment *segment)
{
    segment->state = SEGMENT_DONE;
    segment->lane = NULL;
    segment->reason = NULL;
    group->done_segments++;
}

// Nothing of the segment is at or below the counter; false: it is gone.
static bool keep_above(struct group *group, struct segment *segment, uint64_t counter)
{
    if (segment_last(segment) <= counter) {
        segment_give(group, segment);
        return false;
    }
    if (segment_first(segment) <= counter) {
        segment->count = segment_last(segment) - counter;
        segment->by_id.low = counter + 1;
    }
    return true;
}

void segment_done(struct group *group, struct segment *segment)
{
    struct lane *lane = segment->lane;
    assert(segment->state != SEGMENT_DONE);
    segment_leave_state(group, segment);
    reason_unref(segment->reason);
    group->open_events -= segment->count;
    group->open_retries -= segment->is_retry;
    segment->is_retry = false;
    if (segment->by_number.low != 0) {
        tree_remove(&group->numbered, &segment->by_number);
        segment->by_number = (struct tree_node){0};
    }
    uint64_t cursor = version_vector_get(&group->cursor, segment_actor(segment));
    if (keep_above(group, segment, cursor)) {
        set_done(group, segment);
        unite_neighbours(group, segment);
    }
    lane->segments--;
    lane_changed(group, lane);
}

// The gap is part of the done segment before it, or of one of its own.
static int fill_gap(struct group *group, uint16_t actor, uint64_t first, uint64_t last,
                    uint64_t *count)
{
    struct segment *before = segment_of(tree_at_or_below(&group->segments, actor, first));
    bool touches = before && before->state == SEGMENT_DONE && segment_actor(before) == actor &&
                   segment_last(before) + 1 == first;
    if (!touches && group->done_segments >= GROUP_OPEN_MAX) {
        return 0;
    }
    if (touches) {
        before->count += last - first + 1;
    } else {
        int err = pool_reserve(&group->segments_pool, 1);
        if (err) {
            return err;
        }
        before = segment_take(group);
        *before = (struct segment){
            .by_id = {.high = actor, .low = first},
            .count = last - first + 1,
        };
        set_done(group, before);
        tree_insert(&group->segments, &before->by_id);
    }
    *count += last - first + 1;
    unite_neighbours(group, before);
    return 0;
}

int segments_fill_done(struct group *group, uint16_t actor, uint64_t first, uint64_t last,
                       uint64_t *count_out)
{
    uint64_t cursor = version_vector_get(&group->cursor, actor);
    uint64_t at = first > cursor ? first : cursor + 1;
    int err = 0;
    while (at <= last && err == 0) {
        struct segment *segment = segment_find(group, actor, at, last);
        uint64_t behind = segment ? segment_first(segment) : last + 1;
        uint64_t next = segment ? segment_last(segment) + 1 : last + 1;
        if (at < behind) {
            err = fill_gap(group, actor, at, behind - 1, count_out);
        }
        at = next;
    }
    return err;
}

void segments_cover(struct group *group, uint16_t actor, uint64_t first, uint64_t last)
{
    struct segment *segment = segment_find(group, actor, first, last);
    while (segment) {
        struct segment *next = segment_next(segment);
        if (segment->state == SEGMENT_DONE && !keep_above(group, segment, last)) {
            group->done_segments--;
        }
        segment = segment_in(next, actor, last);
    }
}
