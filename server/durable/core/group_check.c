// What is always true of a group, between calls: the numbers that decisions are made by are those
// of the segments, and who has events in flight is who they are with.

#include "server/durable/core/group_state.h"

struct sums {
    uint64_t done_segments;
    uint64_t open;
    uint64_t takeable;
    uint64_t in_flight;
    uint64_t waiting;
    uint64_t waiting_bytes;
    uint64_t parkings;
    uint64_t reserved;
    uint64_t delayed;
    uint64_t numbered; // segments
};

static void add(struct sums *sums, const struct segment *segment)
{
    bool is_waiting = segment->state == SEGMENT_WAITING;
    bool is_done = segment->state == SEGMENT_DONE;
    sums->done_segments += is_done;
    sums->open += is_done ? 0 : segment->count;
    sums->takeable += is_waiting || segment->state == SEGMENT_RETURNED ? segment->count : 0;
    sums->in_flight += segment->state == SEGMENT_IN_FLIGHT ? segment->count : 0;
    sums->waiting += is_waiting ? segment->count : 0;
    sums->waiting_bytes += is_waiting ? segment->bytes : 0;
    sums->numbered += segment->by_number.low != 0;
    sums->delayed += segment->state == SEGMENT_DELAYED ? segment->count : 0;
    sums->reserved += segment_is_reserved(segment) ? segment->count : 0;
    sums->parkings += segment->state == SEGMENT_PARKING;
}

static void check_segment(const struct group *group, const struct segment *segment)
{
    const struct segment *next = segment_next(segment);
    assert(segment->count > 0);
    assert(!next || segment_actor(next) > segment_actor(segment) ||
           segment_first(next) > segment_last(segment));
    // What the reader has passed, and is in no segment, is done: no done segment is left there.
    assert(segment->state != SEGMENT_DONE ||
           segment_first(segment) > version_vector_get(&group->cursor, segment_actor(segment)));
    assert((segment->state == SEGMENT_DONE) == (segment->lane == NULL));
    assert((segment->state == SEGMENT_IN_FLIGHT) == (segment->consumer != NULL));
    // Events of one key are with one consumer at a time.
    assert(!group->has_key || !segment->consumer || segment->lane->owner == segment->consumer);
}

static void check_consumer(const struct consumer *consumer)
{
    uint64_t in_flight = 0;
    uint64_t worked = 0;
    LIST_FOR_EACH(&consumer->in_flight, link)
    {
        const struct segment *segment = container_of(link, struct segment, list);
        assert(segment->consumer == consumer);
        in_flight += segment->count;
        worked += segment->is_worked ? segment->count : 0;
    }
    assert(in_flight == consumer->in_flight_count && worked == consumer->worked_count);
}

void group_check(const struct group *group)
{
    struct sums sums = {0};
    uint32_t consumers = 0;
    for (struct tree_node *node = group->segments.first; node; node = node->next) {
        check_segment(group, segment_of(node));
        add(&sums, segment_of(node));
    }
    for (struct tree_node *node = group->consumers.first; node; node = node->next) {
        check_consumer(container_of(node, struct consumer, by_id));
        consumers++;
    }
    for (struct tree_node *node = group->numbered.first; node; node = node->next) {
        assert(container_of(node, struct segment, by_number)->state != SEGMENT_DONE);
        sums.numbered--;
    }
    assert(consumers == group->consumers_count && sums.numbered == 0);
    assert(sums.done_segments == group->done_segments && sums.open == group->open_events);
    assert(sums.takeable == group->takeable && sums.in_flight == group->counts.in_flight);
    assert(sums.waiting == group->first_waiting && sums.parkings == group->parkings);
    assert(sums.waiting_bytes == group->first_waiting_bytes);
    assert(sums.reserved == group->reserved_count);
    assert(sums.delayed == group->delayed_count);
}
