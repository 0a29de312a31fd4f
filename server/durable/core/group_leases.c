// A holder is an ordinary consumer, so keys, attempts and suspects need no code of their own. The
// driver only has to stop its deliveries, to list its events, and to learn who has an event before
// it acknowledges for a worker.

#include "server/durable/core/group_state.h"

void group_stop_delivering(struct group *group, consumer_id id)
{
    struct consumer *consumer = consumer_find(group, id);
    assert(consumer && consumer->is_holder);
    consumer->in_flight_max = 0;
    consumer_changed(group, consumer);
}

uint32_t group_in_flight(struct group *group, consumer_id id)
{
    const struct consumer *consumer = consumer_find(group, id);
    return consumer ? consumer->in_flight_count : 0;
}

void group_watch(struct group *group, consumer_id id)
{
    struct consumer *consumer = consumer_find(group, id);
    assert(consumer);
    consumer->is_watched = true;
}

consumer_id group_take_changed(struct group *group)
{
    struct list_node *link = list_first(&group->changed);
    if (!link) {
        return 0;
    }
    struct consumer *consumer = container_of(link, struct consumer, changed);
    list_remove(link);
    consumer->is_watched = false;
    return consumer->id;
}

struct instant group_first_due(struct group *group, consumer_id id)
{
    struct consumer *consumer = consumer_find(group, id);
    struct instant due = INSTANT_NEVER;
    assert(consumer);
    LIST_FOR_EACH(&consumer->in_flight, link)
    {
        due = instant_earlier(due, container_of(link, struct segment, list)->due);
    }
    return due;
}

// Restores the reader's order, in which causes come first. Events in flight do not use `place`.
static void sort_leases(struct consumer *holder)
{
    struct tree sorted = {0};
    uint64_t serial = 0;
    LIST_FOR_EACH(&holder->in_flight, link)
    {
        struct segment *segment = container_of(link, struct segment, list);
        segment->place = (struct tree_node){.high = segment->sequence, .low = serial++};
        tree_insert(&sorted, &segment->place);
    }
    for (struct tree_node *node = sorted.first; node; node = node->next) {
        struct segment *segment = container_of(node, struct segment, place);
        list_remove(&segment->list);
        list_append(&holder->in_flight, &segment->list);
    }
    holder->is_unsorted = false;
}

uint32_t group_list_in_flight(struct group *group, consumer_id id, struct group_action *out,
                              uint32_t max)
{
    struct consumer *consumer = consumer_find(group, id);
    uint32_t count = 0;
    assert(consumer);
    if (consumer->is_unsorted) {
        sort_leases(consumer);
    }
    LIST_FOR_EACH(&consumer->in_flight, link)
    {
        const struct segment *segment = container_of(link, struct segment, list);
        if (count == max) {
            break;
        }
        out[count++] = (struct group_action){
            .kind = GROUP_DELIVER,
            .consumer = id,
            .run = segment_run(segment),
            .attempt = segment->attempts,
        };
    }
    return count;
}

bool group_find_open(struct group *group, struct done_range range, struct group_action *found_out)
{
    struct segment *segment = segment_find(group, range.actor, range.first, range.last);
    while (segment && segment->state == SEGMENT_DONE) {
        segment = segment_in(segment_next(segment), range.actor, range.last);
    }
    if (!segment) {
        return false;
    }
    *found_out = (struct group_action){
        .consumer = segment->state == SEGMENT_IN_FLIGHT ? segment->consumer->id : 0,
        .run = segment_run(segment),
    };
    return true;
}

static enum group_lease lease_of(const struct segment *segment, consumer_id id)
{
    switch (segment->state) {
    case SEGMENT_IN_FLIGHT:
        if (segment->consumer->id == id) {
            return GROUP_LEASE_HELD;
        }
        if (segment_is_inherited_lease(segment)) {
            return GROUP_LEASE_INHERITED;
        }
        return segment->is_done_elsewhere ? GROUP_LEASE_DONE : GROUP_LEASE_OTHER;
    case SEGMENT_WAITING:
    case SEGMENT_DELAYED:
    case SEGMENT_RETURNED:
    case SEGMENT_TO_PARK:
        return segment->has_failed && segment->ended == ENDED_REFUSED ? GROUP_LEASE_REFUSED
                                                                      : GROUP_LEASE_FREE;
    case SEGMENT_PARKING:
        return GROUP_LEASE_REFUSED;
    case SEGMENT_DONE:
        break;
    }
    return GROUP_LEASE_DONE;
}

static void shorten_range(struct done_range *range, uint64_t last)
{
    range->last = last < range->last ? last : range->last;
}

enum group_lease group_lease(struct group *group, consumer_id id, struct done_range *range)
{
    assert(range->first <= range->last);
    const struct segment *segment = segment_find(group, range->actor, range->first, range->last);
    if (segment && segment_first(segment) <= range->first) {
        shorten_range(range, segment_last(segment));
        return lease_of(segment, id);
    }
    if (segment) {
        shorten_range(range, segment_first(segment) - 1);
    }
    uint64_t cursor = version_vector_get(&group->cursor, range->actor);
    if (range->first > cursor) {
        return GROUP_LEASE_UNREAD;
    }
    shorten_range(range, cursor);
    return GROUP_LEASE_DONE;
}
