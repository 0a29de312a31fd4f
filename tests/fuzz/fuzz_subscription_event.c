// Events about durable subscriptions, and positions: what is taken is written as what was read, so
// every node makes the same of it.

#include "proto/model/subscriptions/subscription_event.h"

#include <assert.h>

#include "proto/model/subscriptions/checkpoint_tail.h"
#include "proto/model/subscriptions/follower.h"
#include "tests/fuzz/fuzz_target.h"

static void check_position(struct bytes bytes)
{
    struct position position = {0};
    struct bytes rest = bytes;
    struct bytes skipped = bytes;
    int err = position_decode(&rest, &position);
    int err_skipped = position_skip(&skipped);
    assert(err == err_skipped && rest.length == skipped.length);
    if (err == 0) {
        struct buffer out = {0};
        err = position_encode(&position, &out);
        assert(err == 0);
        assert(bytes_equal(buffer_bytes(&out), bytes_of(bytes.data, bytes.length - rest.length)));
        buffer_deinit(&out);
    } else {
        assert(err == ERR_INVALID && rest.data == bytes.data);
        assert(position.vector.count == 0 && position.ranges_count == 0);
    }
    position_deinit(&position);
}

static void check_tail(struct bytes tail)
{
    struct tail_head head;
    struct bytes runs = {0};
    struct recorded_run run;
    (void)tail_open(tail, &head, &runs);
    for (struct bytes before = runs; tail_next(&runs, &run); before = runs) {
        struct buffer out = {0};
        int err = tail_append(&run, &out);
        assert(err == 0 && out.length == before.length - runs.length);
        assert(memcmp(out.data + 1, before.data + 1, out.length - 1) == 0); // after the flags
        buffer_deinit(&out);
    }
}

static void check_follower(struct bytes bytes)
{
    struct follower_note note;
    struct follower_row row;
    struct buffer out = {0};
    if (follower_note_decode(bytes, &note)) {
        int err = follower_note_encode(&note, &out);
        assert(err == 0 && out.length <= FOLLOWER_NOTE_BYTES_MAX);
        assert(memcmp(out.data, bytes.data, 14) == 0); // the reasons are not written again
        struct follower_note again;
        bool is_note = follower_note_decode(buffer_bytes(&out), &again);
        assert(is_note && bytes_equal(again.reason, note.reason));
        assert(again.skipped == note.skipped && again.failures.count == note.failures.count);
    }
    buffer_clear(&out);
    if (follower_row_decode(bytes, &row) == 0) {
        int err = follower_row_encode(&row, &out);
        assert(err == 0 && out.length <= bytes.length);
    }
    buffer_deinit(&out);
}

static void check_event(const struct subscription_event *event, struct bytes data)
{
    struct buffer out = {0};
    int err = subscription_event_encode(event, &out);
    assert(err == 0 && out.length <= data.length);
    assert(memcmp(out.data, data.data, out.length) == 0);
    buffer_deinit(&out);
    if (event->kind == SUBSCRIPTION_CHECKPOINT) {
        check_position(event->position);
        check_tail(event->tail);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t length)
{
    struct subscription_event event;
    int result = subscription_event_decode(bytes_of(data, length), &event);
    if (result == 0) {
        check_event(&event, bytes_of(data, length));
    } else {
        assert(result == ERR_INVALID || result == ERR_VERSION);
    }
    check_position(bytes_of(data, length));
    check_tail(bytes_of(data, length));
    check_follower(bytes_of(data, length));
    return 0;
}
