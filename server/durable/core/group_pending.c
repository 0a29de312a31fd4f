// A group of numbered events keeps its open segments in a second tree, by time and number. The
// events of such a segment share their time and have consecutive numbers, so one node finds each.

#include "proto/model/subscriptions/pending.h"
#include "server/durable/core/group_state.h"

static struct segment *numbered_of(struct tree_node *by_number)
{
    return by_number ? container_of(by_number, struct segment, by_number) : NULL;
}

static bool is_pending(const struct segment *segment)
{
    return segment->state == SEGMENT_IN_FLIGHT && segment->consumer->is_passive &&
           segment->consumer->is_holder;
}

// Returns the first open segment that does not end before `id`, or NULL.
static struct segment *segment_from(struct group *group, struct event_number id)
{
    struct tree_node *node = tree_at_or_below(&group->numbered, id.time_ms, id.number);
    if (node && node->high == id.time_ms && id.number - node->low < numbered_of(node)->count) {
        return numbered_of(node);
    }
    return numbered_of(node ? node->next : group->numbered.first);
}

// Describes the events of the segment from `id` on.
static struct group_numbered describe_from(const struct group *group, const struct segment *segment,
                                           struct event_number id)
{
    struct group_numbered found = {.run = segment_run(segment), .attempts = segment->attempts};
    if (event_number_compare(id, found.run.id) > 0) {
        uint32_t skipped = (uint32_t)(id.number - found.run.id.number);
        group_run_shorten(&found.run, found.run.count - skipped);
        found.run.first += skipped;
        found.run.id = id;
    }
    if (is_pending(segment)) {
        found.holder = segment->consumer->id;
        found.since.ns = segment->due.ns - group->ack_wait.ns;
    }
    return found;
}

bool group_find_numbered(struct group *group, struct event_number id,
                         struct group_numbered *found_out)
{
    const struct segment *segment = segment_from(group, id);
    if (!segment || event_number_compare(segment_number(segment), id) > 0) {
        return false;
    }
    *found_out = describe_from(group, segment, id);
    group_run_shorten(&found_out->run, 1);
    return true;
}

bool group_next_pending(struct group *group, struct event_number from,
                        struct group_numbered *found_out)
{
    const struct segment *segment = segment_from(group, from);
    while (segment && !is_pending(segment)) {
        segment = numbered_of(segment->by_number.next);
    }
    if (segment) {
        *found_out = describe_from(group, segment, from);
    }
    return segment != NULL;
}

static struct event_number last_number(const struct segment *segment)
{
    struct event_number id = segment_number(segment);
    id.number += segment->count - 1;
    return id;
}

// The consumer's own list is not sorted, and the sorted list has the events of all consumers. So
// this walks both, and the first walk to end has the answer.
static const struct segment *own_segment_from(struct group *group, const struct consumer *consumer,
                                              struct event_number from)
{
    const struct segment *sorted = segment_from(group, from);
    const struct segment *lowest = NULL;
    LIST_FOR_EACH(&consumer->in_flight, link)
    {
        if (!sorted || sorted->consumer == consumer) {
            return sorted;
        }
        sorted = numbered_of(sorted->by_number.next);
        const struct segment *own = container_of(link, struct segment, list);
        if (own->by_number.low != 0 && event_number_compare(last_number(own), from) >= 0 &&
            (!lowest || event_number_compare(segment_number(own), segment_number(lowest)) < 0)) {
            lowest = own;
        }
    }
    return lowest;
}

bool group_next_pending_at(struct group *group, consumer_id id, struct event_number from,
                           struct group_numbered *found_out)
{
    const struct consumer *consumer = consumer_find(group, id);
    assert(consumer && consumer->is_passive);
    const struct segment *segment = own_segment_from(group, consumer, from);
    if (segment) {
        *found_out = describe_from(group, segment, from);
    }
    return segment != NULL;
}

struct event_number group_last_pending(struct group *group)
{
    struct tree_node *node = tree_at_or_below(&group->numbered, UINT64_MAX, UINT64_MAX);
    while (node && !is_pending(numbered_of(node))) {
        node = node->previous;
    }
    return node ? last_number(numbered_of(node)) : (struct event_number){0};
}

struct event_number group_last_moved(const struct group *group)
{
    return group->last_moved;
}

struct event_number group_next_to_deliver(const struct group *group)
{
    const struct segment *segment = lane_head(group, &group->plain);
    return segment ? segment_number(segment) : (struct event_number){0};
}

// --- Moving ------------------------------------------------------------------------------------

static void move_segment(struct group *group, struct segment *segment, struct consumer *to,
                         bool is_delivery, struct instant now)
{
    assert(segment->state == SEGMENT_IN_FLIGHT && to && to->is_passive && !group->has_key);
    segment_leave_state(group, segment);
    segment_hand_out(group, segment, to, now);
    consumer_changed(group, to);
    if (is_delivery) {
        to->delivered += segment->count;
        group->counts.delivered += segment->count;
        group->counts.redelivered += segment->count;
    } else {
        segment->attempts--;
    }
    if (event_number_compare(last_number(segment), group->last_moved) > 0) {
        group->last_moved = last_number(segment);
    }
}

int group_move(struct group *group, const struct group_run *run, consumer_id to, bool is_delivery,
               struct instant now)
{
    uint64_t last = run->first + (run->count - 1);
    if (pool_reserve(&group->segments_pool, SEGMENTS_PER_RANGE)) {
        return ERR_MEMORY;
    }
    struct segment *segment = segment_find(group, run->actor, run->first, last);
    assert(segment && segment_first(segment) <= run->first && segment_last(segment) >= last);
    segment = segment_cut(group, segment, run->first, last);
    move_segment(group, segment, consumer_find(group, to), is_delivery, now);
    return 0;
}

void group_move_all(struct group *group, consumer_id from, consumer_id to, struct instant now)
{
    struct consumer *source = consumer_find(group, from);
    struct consumer *target = consumer_find(group, to);
    struct list_node *link;
    assert(source && target && source != target);
    target->delivered += source->in_flight_count;
    while ((link = list_first(&source->in_flight)) != NULL) {
        move_segment(group, container_of(link, struct segment, list), target, false, now);
    }
}
