// Notes take up to 100 ms, so a gate that waited for them would slow down every numbered produce.
// It may let a small rest pass instead. That rest is measured in bytes, because a fast neighbour
// gets a whole import within any time that could be allowed. All roundings overstate it.
//
// A slow line brings a large frame now and then. So the lower gain of two windows counts.

#include "replication/strand_flow.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

enum { MARK_BYTES = 16 * 1024, MARKS_MAX = 256 };

static size_t marks_count(const struct strand_flow *flow)
{
    return flow->marks.length / sizeof(struct flow_mark);
}

static struct flow_mark *mark_at(const struct strand_flow *flow, size_t i)
{
    return (struct flow_mark *)(void *)flow->marks.data + i;
}

void strand_flow_init(struct strand_flow *flow, uint16_t actor, uint64_t head, struct instant now)
{
    *flow = (struct strand_flow){
        .actor = actor,
        .moved_at = now,
        .changed_at = now,
        .oldest.counter = head,
        .newest.counter = head,
        .window_at = now,
    };
}

void strand_flow_deinit(struct strand_flow *flow)
{
    buffer_deinit(&flow->marks);
}

void strand_flow_add(struct strand_flow *flow, uint64_t last, size_t bytes)
{
    if (last <= flow->newest.counter) {
        return;
    }
    size_t count = marks_count(flow);
    const struct flow_mark *previous = count > 0 ? mark_at(flow, count - 1) : &flow->oldest;
    if (flow->newest.counter > previous->counter && count < MARKS_MAX &&
        flow->newest.bytes + bytes - previous->bytes > MARK_BYTES) {
        (void)!buffer_append(&flow->marks, bytes_of(&flow->newest, sizeof flow->newest));
    }
    flow->newest = (struct flow_mark){.counter = last, .bytes = flow->newest.bytes + bytes};
}

static void drop_confirmed_marks(struct strand_flow *flow)
{
    if (flow->newest.counter <= flow->confirmed) {
        flow->oldest = flow->newest;
        buffer_clear(&flow->marks);
        return;
    }
    size_t count = marks_count(flow);
    size_t dropped = 0;
    while (dropped < count && mark_at(flow, dropped)->counter <= flow->confirmed) {
        flow->oldest = *mark_at(flow, dropped++);
    }
    if (dropped > 0) {
        flow->marks.length = (count - dropped) * sizeof(struct flow_mark);
        memmove(mark_at(flow, 0), mark_at(flow, dropped), flow->marks.length);
    }
}

static bool have_windows_passed(const struct strand_flow *flow, int count, struct instant now)
{
    return instant_reached(instant_add(flow->window_at, duration_ms(count * FLOW_WINDOW_MS)), now);
}

void strand_flow_confirm(struct strand_flow *flow, uint64_t confirmed, uint64_t head,
                         struct instant now)
{
    if (confirmed != flow->confirmed || confirmed >= head) {
        flow->moved_at = now;
        flow->is_stuck = false;
    }
    flow->changed_at = confirmed != flow->confirmed ? now : flow->changed_at;
    bool has_fallen = confirmed < MIN(flow->confirmed, flow->oldest.counter);
    flow->confirmed = confirmed;
    drop_confirmed_marks(flow);
    assert(flow->oldest.bytes >= flow->window_bytes);
    if (has_fallen || have_windows_passed(flow, 1, now)) {
        bool is_measured = !has_fallen && !have_windows_passed(flow, 2, now);
        flow->gains[1] = flow->gains[0];
        flow->gains[0] = is_measured ? flow->oldest.bytes - flow->window_bytes : 0;
        flow->window_bytes = flow->oldest.bytes;
        flow->window_at = now;
    }
}

bool strand_flow_is_nearly_confirmed(const struct strand_flow *flow, uint64_t counter,
                                     struct instant now)
{
    if (counter <= flow->confirmed) {
        return true;
    }
    if (flow->confirmed < flow->oldest.counter || counter > flow->newest.counter) {
        return false;
    }
    uint64_t gain = have_windows_passed(flow, 2, now) ? 0 : MIN(flow->gains[0], flow->gains[1]);
    uint64_t limit = flow->oldest.bytes + MAX(gain, FLOW_SLACK_BYTES_MIN);
    if (flow->newest.bytes <= limit) {
        return true;
    }
    for (size_t i = 0; i < marks_count(flow) && mark_at(flow, i)->bytes <= limit; i++) {
        if (mark_at(flow, i)->counter >= counter) {
            return true;
        }
    }
    return false;
}
