// What is said about a range meets the segments of that range, whoever has them: an acknowledgement
// counts for each event that is not done. Memory that dividing them may need is reserved first, so
// that nothing fails half-way.

#include <stdlib.h>

#include "proto/base/planted.h"
#include "server/durable/core/group_state.h"

// Ranges come from outside: cut to what can be a counter. False: nothing is left.
static bool sensible(const struct done_range *range, uint64_t *first_out, uint64_t *last_out)
{
    *first_out = range->first > 0 ? range->first : 1;
    *last_out = range->last < COUNTER_MAX ? range->last : COUNTER_MAX;
    return range->actor != 0 && *first_out <= *last_out;
}

static enum group_ack_result acked(struct group *group, struct consumer *consumer, uint64_t count,
                                   struct instant now, uint64_t *counted_out)
{
    if (count == 0) {
        return GROUP_NOT_IN_FLIGHT;
    }
    group->counts.acked += count;
    if (consumer) {
        consumer->acked += count;
    }
    due_done(group, count, now);
    *counted_out = count;
    return GROUP_ACKED;
}

// What is said of it may be meant of an earlier delivery, before which others were delivered than
// before the last.
static bool is_ambiguous(const struct segment *segment)
{
    return segment->attempts > 1 || segment->is_claimed;
}

static void note_answer(struct consumer *consumer, const struct segment *segment)
{
    if (consumer && segment->consumer == consumer && !is_ambiguous(segment) &&
        segment->turn > consumer->answered) {
        consumer->answered = segment->turn;
        if (segment->turn > consumer->client->answered) {
            consumer->client->answered = segment->turn;
        }
    }
}

// Another client is at work on it, too: with a key its next event must wait for that.
static bool is_worked_on_elsewhere(const struct group *group, const struct consumer *consumer,
                                   const struct segment *segment)
{
    return group->has_key && consumer && segment->state == SEGMENT_IN_FLIGHT &&
           segment->consumer->client != consumer->client && !segment_is_inherited_lease(segment);
}

enum group_ack_result group_ack(struct group *group, consumer_id id, const struct done_range *range,
                                struct instant now, uint64_t *counted_out)
{
    uint64_t at;
    uint64_t last;
    uint64_t count = 0;
    if (!sensible(range, &at, &last)) {
        return GROUP_NOT_IN_FLIGHT;
    }
    if (pool_reserve(&group->segments_pool, SEGMENTS_PER_RANGE)) {
        return GROUP_NO_MEMORY;
    }
    uint64_t first = at;
    struct segment *segment;
    struct consumer *consumer = consumer_find(group, id);
    consumer_spoke(group, consumer, now);
    while (at <= last && (segment = segment_find(group, range->actor, at, last)) != NULL) {
        if (segment->state != SEGMENT_DONE) {
            segment = segment_cut(group, segment, first, last);
            at = segment_last(segment) + 1;
            if (is_worked_on_elsewhere(group, consumer, segment)) {
                count += segment->is_done_elsewhere ? 0 : segment->count;
                segment->is_done_elsewhere = true;
                continue;
            }
            count += segment->count;
            note_answer(consumer, segment);
            segment_done(group, segment);
        } else {
            at = segment_last(segment) + 1;
        }
    }
    // The reserve does not cover the gaps between events that other clients work on. Without memory
    // for them, the acknowledgement counts in part and must be repeated.
    int err = segments_fill_done(group, range->actor, first, last, &count);
    enum group_ack_result result = acked(group, consumer, count, now, counted_out);
    return err ? GROUP_NO_MEMORY : result;
}

void group_pass_removed(struct group *group, const struct done_range *range, struct instant now)
{
    uint64_t counted = 0;
    (void)group_ack(group, 0, range, now, &counted);
    group->counts.acked -= counted;
}

// The next of those that were handed to the consumer; in the simulator's bug, to any.
static struct segment *next_handed_out(const struct group *group, struct list_node **link)
{
    if (IS_PLANTED(PLANTED_ACK_UP_TO_OF_ALL)) {
        return container_of(group->in_flight.next, struct segment, by_time);
    }
    struct segment *segment;
    do {
        segment = container_of(*link, struct segment, list);
        *link = (*link)->next;
    } while (segment->is_claimed);
    return segment;
}

enum group_ack_result group_ack_up_to(struct group *group, consumer_id id, struct event_id event,
                                      struct instant now, uint64_t *counted_out)
{
    struct consumer *consumer = consumer_find(group, id);
    struct segment *last = segment_find(group, event.actor, event.counter, event.counter);
    consumer_spoke(group, consumer, now);
    if (!consumer || !last || last->state != SEGMENT_IN_FLIGHT || last->consumer != consumer) {
        return GROUP_NOT_IN_FLIGHT;
    }
    if (is_ambiguous(last)) {
        struct done_range only = {event.actor, event.counter, event.counter};
        return group_ack(group, id, &only, now, counted_out);
    }
    if (pool_reserve(&group->segments_pool, SEGMENTS_PER_RANGE)) {
        return GROUP_NO_MEMORY;
    }
    last = segment_cut(group, last, segment_first(last), event.counter);
    note_answer(consumer, last);
    uint64_t count = 0;
    struct segment *segment;
    struct list_node *link = consumer->in_flight.next;
    do {
        segment = next_handed_out(group, &link);
        count += segment->count;
        segment_done(group, segment);
    } while (segment != last);
    return acked(group, consumer, count, now, counted_out);
}

// A reference; the words that were said last are kept once. NULL with *err_out 0: none were said.
static struct group_reason *keep_reason(struct group *group, struct bytes text, int *err_out)
{
    struct group_reason *reason = group->last_reason;
    text.length = text.length < GROUP_REASON_BYTES_MAX ? text.length : GROUP_REASON_BYTES_MAX;
    *err_out = 0;
    if (text.length == 0) {
        return NULL;
    }
    if (!reason || !bytes_equal(bytes_of(reason->text, reason->length), text)) {
        reason = malloc(sizeof *reason);
        if (!reason) {
            *err_out = ERR_MEMORY;
            return NULL;
        }
        reason->references = 1; // the group's
        reason->length = (uint32_t)text.length;
        memcpy(reason->text, text.data, text.length);
        reason_unref(group->last_reason);
        group->last_reason = reason;
    }
    reason->references++;
    return reason;
}

// A Redis group has no delay and parks nothing, so a job that always fails would spin for ever.
struct duration pause_after_nack(const struct group *group, uint32_t earlier_failures)
{
    enum { REDIS_FAILURES_WITHOUT_PAUSE = 10 };
    uint32_t unpaused = group->is_redis_group ? REDIS_FAILURES_WITHOUT_PAUSE : 0;
    if (earlier_failures < unpaused) {
        return duration_ms(retry_backoff_ms(group->backoff, earlier_failures));
    }
    struct retry_backoff backoff = retry_backoff_resolve(group->backoff, false);
    return duration_ms(retry_backoff_ms(backoff, earlier_failures - unpaused));
}

static struct duration nack_pause(const struct group *group, const struct segment *segment,
                                  struct duration delay)
{
    if (delay.ns == 0) {
        return pause_after_nack(group, segment->failures);
    }
    return delay.ns == duration_ms(NACK_AT_ONCE_MS).ns ? duration_ms(0) : delay;
}

static enum group_ack_result refuse_range(struct group *group, consumer_id id,
                                          const struct done_range *range, struct duration delay,
                                          bool is_hopeless, struct bytes text, struct instant now)
{
    struct consumer *consumer = consumer_find(group, id);
    uint64_t at;
    uint64_t last;
    int err;
    consumer_spoke(group, consumer, now);
    if (!consumer || !sensible(range, &at, &last)) {
        return GROUP_NOT_IN_FLIGHT;
    }
    if (pool_reserve(&group->segments_pool, SEGMENTS_PER_RANGE)) {
        return GROUP_NO_MEMORY;
    }
    struct group_reason *reason = keep_reason(group, text, &err);
    if (err) {
        return GROUP_NO_MEMORY;
    }
    enum group_ack_result result = GROUP_NOT_IN_FLIGHT;
    uint64_t first = at;
    struct segment *segment;
    while (at <= last && (segment = segment_find(group, range->actor, at, last)) != NULL) {
        at = segment_last(segment) + 1;
        if (segment_is_reserved(segment) &&
            (!segment->lane->owner || segment->lane->owner == consumer)) {
            segment = segment_cut(group, segment, first, last);
            segment_claim(group, segment, consumer, now);
        }
        if (segment->state == SEGMENT_IN_FLIGHT && segment->consumer == consumer) {
            segment = segment_cut(group, segment, first, last);
            note_answer(consumer, segment);
            if (reason) {
                reason->references++;
            }
            const struct ending ending = {
                .ended = ENDED_REFUSED,
                .is_failure = !IS_PLANTED(PLANTED_REFUSAL_FREE),
                .is_backoff = delay.ns == 0,
                .is_hopeless = is_hopeless,
                .reason = reason,
                .due = instant_add(now, nack_pause(group, segment, delay)),
            };
            segment_again(group, segment, &ending, now);
            result = GROUP_ACKED;
        } else if (segment->state == SEGMENT_IN_FLIGHT) {
            // A worker may attach again before the group learns that its old attachment has ended.
            segment->is_given_up = true;
        }
    }
    reason_unref(reason);
    return result;
}

enum group_ack_result group_nack(struct group *group, consumer_id id,
                                 const struct done_range *range, struct duration delay,
                                 struct bytes reason, struct instant now)
{
    return refuse_range(group, id, range, delay, false, reason, now);
}

enum group_ack_result group_give_up(struct group *group, consumer_id id,
                                    const struct done_range *range, struct bytes reason,
                                    struct instant now)
{
    return refuse_range(group, id, range, duration_ms(0), true, reason, now);
}

static void wait_again(struct group *group, struct segment *segment, struct instant now)
{
    if (segment->consumer->is_holder) {
        segment_note_change(group, segment, now);
    }
    list_remove(&segment->by_time);
    due_await(group, segment, now);
}

void group_sending(struct group *group, consumer_id id, struct instant now)
{
    const struct consumer *consumer = consumer_find(group, id);
    if (consumer && consumer->in_flight_count == 1) {
        wait_again(group, container_of(consumer->in_flight.next, struct segment, list), now);
    }
}

// Whether the consumer has it, now or again.
static bool extend(struct group *group, struct segment *segment, struct consumer *consumer,
                   struct instant now)
{
    const struct lane *lane = segment->lane;
    switch (segment->state) {
    case SEGMENT_IN_FLIGHT:
        if (segment->consumer != consumer) {
            bool takes_over = segment_is_inherited_lease(segment) && consumer->is_holder &&
                              (!lane->owner || lane->in_flight == segment->count);
            if (takes_over) {
                segment_claim(group, segment, consumer, now);
            }
            return takes_over;
        }
        if (IS_PLANTED(PLANTED_EXTEND_FORGOTTEN)) {
            return true;
        }
        segment->is_given_up = false;
        client_works(group, consumer->client, segment);
        wait_again(group, segment, now);
        return true;
    case SEGMENT_WAITING:
    case SEGMENT_DELAYED:
    case SEGMENT_RETURNED:
    case SEGMENT_TO_PARK:
        if (lane->owner && lane->owner != consumer) {
            return false;
        }
        segment_claim(group, segment, consumer, now);
        return true;
    case SEGMENT_PARKING:
    case SEGMENT_DONE:
        break;
    }
    return false;
}

enum group_ack_result group_extend(struct group *group, consumer_id id,
                                   const struct done_range *range, struct instant now,
                                   uint64_t *counted_out)
{
    struct consumer *consumer = consumer_find(group, id);
    uint64_t at;
    uint64_t last;
    *counted_out = 0;
    if (!consumer || !sensible(range, &at, &last)) {
        return GROUP_NOT_IN_FLIGHT;
    }
    if (pool_reserve(&group->segments_pool, SEGMENTS_PER_RANGE)) {
        return GROUP_NO_MEMORY;
    }
    group->turn++;
    consumer->client->has_extended = true;
    uint64_t first = at;
    struct segment *segment;
    while (at <= last && (segment = segment_find(group, range->actor, at, last)) != NULL) {
        at = segment_last(segment) + 1;
        if (segment->state != SEGMENT_DONE && segment->state != SEGMENT_PARKING) {
            segment = segment_cut(group, segment, first, last);
            bool is_extended = extend(group, segment, consumer, now);
            if (is_extended && !segment->is_worked) {
                segment->is_worked = true;
                consumer->worked_count += (uint32_t)segment->count;
                consumer_changed(group, consumer);
            }
            *counted_out += is_extended ? segment->count : 0;
        }
    }
    return *counted_out > 0 ? GROUP_ACKED : GROUP_NOT_IN_FLIGHT;
}

// Without a key, later events overtake a delayed one. So only events that the consumer has
// certainly begun are reserved.
void group_reserve(struct group *group, consumer_id id, bool is_cut_off, struct instant now)
{
    struct consumer *consumer = consumer_find(group, id);
    assert(consumer && !consumer->is_holder);
    int64_t worked_ms =
        is_cut_off && !group->has_key ? RESERVED_CUT_OFF_MS_MAX : RESERVED_WORKED_MS_MAX;
    LIST_FOR_EACH(&consumer->in_flight, link)
    {
        struct segment *segment = container_of(link, struct segment, list);
        if (segment->is_given_up || (!group->has_key && !segment->is_worked)) {
            continue;
        }
        struct duration most = duration_ms(segment->is_worked ? worked_ms : RESERVED_MS_MAX);
        const struct ending ending = {
            .ended = ENDED_GONE,
            .is_suspect = segment->is_suspect,
            .due = instant_add(now, consumer->ack_wait.ns < most.ns ? consumer->ack_wait : most),
        };
        segment_again(group, segment, &ending, now);
    }
}

bool group_has_visitors(const struct group *group)
{
    return group->visitors_count > 0;
}

// As it was before it was handed out.
static void give_back(struct group *group, struct segment *segment, struct instant due,
                      struct instant now)
{
    const struct ending ending = {
        .ended = segment->ended,
        .is_failure = IS_PLANTED(PLANTED_UNREAD_COUNTS),
        .is_suspect = segment->is_suspect,
        .had_failed = segment->has_failed,
        .reason = segment->reason,
        .due = due,
    };
    segment->reason = NULL;
    segment->attempts--;
    segment_again(group, segment, &ending, now);
}

bool group_give_back(struct group *group, consumer_id id, const struct done_range *range,
                     uint32_t attempt, struct duration delay, struct instant now)
{
    const struct consumer *consumer = consumer_find(group, id);
    uint64_t at;
    uint64_t last;
    if (!consumer || !sensible(range, &at, &last)) {
        return true;
    }
    if (pool_reserve(&group->segments_pool, SEGMENTS_PER_RANGE)) {
        return false;
    }
    uint64_t first = at;
    struct segment *segment;
    while (at <= last && (segment = segment_find(group, range->actor, at, last)) != NULL) {
        at = segment_last(segment) + 1;
        bool is_it = segment->state == SEGMENT_IN_FLIGHT && segment->consumer == consumer;
        if (is_it && (attempt == 0 || segment->attempts == attempt)) {
            segment = segment_cut(group, segment, first, last);
            give_back(group, segment, instant_add(now, delay), now);
        }
    }
    return true;
}

void group_give_back_last(struct group *group, consumer_id id, uint64_t count, struct instant now)
{
    struct consumer *consumer = consumer_find(group, id);
    if (!consumer) {
        return;
    }
    uint64_t first = count < consumer->delivered ? consumer->delivered - count : 0;
    struct list_node *link = consumer->in_flight.previous;
    while (link != &consumer->in_flight && !pool_reserve(&group->segments_pool, 1)) {
        struct segment *segment = container_of(link, struct segment, list);
        link = link->previous;
        if (segment->is_claimed) { // it was not handed out
            continue;
        }
        if (segment->handed + segment->count <= first) {
            return;
        }
        if (segment->handed < first) {
            segment_divide(group, segment, first - segment->handed);
            segment = segment_next(segment);
        }
        give_back(group, segment, now, now);
    }
}

// The first of the ranges that does not end before that event; of actor 0: all do.
static struct done_range range_from(struct bytes ranges, uint16_t actor, uint64_t counter)
{
    size_t low = 0;
    size_t high = ranges.length / DONE_RANGE_LENGTH;
    struct done_range found = {0};
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        struct bytes at = bytes_of(ranges.data + middle * DONE_RANGE_LENGTH, DONE_RANGE_LENGTH);
        struct done_range range;
        bool is_before = done_range_next(&at, &range) != 0 || range.actor < actor ||
                         (range.actor == actor && range.last < counter);
        low = is_before ? middle + 1 : low;
        high = is_before ? high : middle;
        found = is_before ? found : range;
    }
    return found;
}

void group_read_only(struct group *group, consumer_id id, struct bytes read, struct instant now)
{
    struct consumer *consumer = consumer_find(group, id);
    if (!consumer) {
        return;
    }
    consumer->is_leaving = true;
    consumer_changed(group, consumer);
    struct list_node *link = consumer->in_flight.next;
    while (link != &consumer->in_flight && !pool_reserve(&group->segments_pool, 1)) {
        struct segment *segment = container_of(link, struct segment, list);
        uint16_t actor = segment_actor(segment);
        uint64_t first = segment_first(segment);
        struct done_range range = range_from(read, actor, first);
        bool is_in = range.actor == actor && range.first <= segment_last(segment);
        bool is_read = is_in && range.first <= first;
        uint64_t end = !is_in ? segment_last(segment) : is_read ? range.last : range.first - 1;
        if (end < segment_last(segment)) {
            segment_divide(group, segment, end - first + 1);
        }
        link = link->next;
        if (!is_read) {
            give_back(group, segment, now, now);
        }
    }
}

void group_parked(struct group *group, struct event_id event, bool is_durable, struct instant now)
{
    struct segment *segment = segment_find(group, event.actor, event.counter, event.counter);
    if (!segment || segment->state != SEGMENT_PARKING) {
        return; // acknowledged meanwhile
    }
    if (is_durable) {
        group->counts.parked++;
        segment_done(group, segment);
        due_done(group, 1, now);
        return;
    }
    segment_leave_state(group, segment);
    segment_park(group, segment);
    group->park_after = instant_add(now, duration_ms(PARK_RETRY_MS));
}
