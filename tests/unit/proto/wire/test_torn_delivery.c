// A delivery that is cut at any byte keeps exactly the events that have arrived whole.

#include "proto/model/events/event.h"
#include "proto/model/events/slice.h"
#include "proto/wire/frame.h"
#include "proto/wire/message.h"
#include "proto/wire/torn_delivery.h"
#include "tests/unit/check_main.h"

enum { SLICES = 3, SLICE_EVENTS = 4, EVENTS = SLICES * SLICE_EVENTS };

// Fills `ends` with the length of the frame up to the end of each event.
static void encode_delivery(uint32_t kind, size_t data_length, struct buffer *frame,
                            size_t ends[EVENTS])
{
    static const uint8_t DATA[64];
    struct buffer run = {0};
    struct buffer slices = {0};
    for (int i = 0; i < SLICE_EVENTS; i++) {
        ck_assert_int_eq(event_append_plain(&run, bytes_of_text("/a"), bytes_of(DATA, data_length)),
                         0);
    }
    for (size_t i = 0; i < SLICES; i++) {
        const struct slice slice = {1, SLICE_EVENTS, 1 + i * SLICE_EVENTS, 7, buffer_bytes(&run)};
        ck_assert_int_eq(slice_append(&slices, &slice), 0);
    }
    const struct reply reply = {.kind = kind, .id = 300, .events = buffer_bytes(&slices)};
    ck_assert_int_eq(reply_encode(&reply, frame), 0);
    for (size_t i = 0; i < EVENTS; i++) {
        ends[i] = frame->length - slices.length + (i / SLICE_EVENTS + 1) * SLICE_HEADER_LENGTH +
                  (i + 1) * (run.length / SLICE_EVENTS);
    }
    buffer_deinit(&run);
    buffer_deinit(&slices);
}

static size_t count_events(struct bytes frame)
{
    struct bytes message;
    size_t needed;
    struct reply reply;
    struct reason reason;
    ck_assert_int_eq(frame_next(&frame, SIZE_MAX, &message, &needed), 0);
    ck_assert_uint_eq(frame.length, 0);
    ck_assert_int_eq(reply_decode(message, &reply, &reason), 0);
    size_t count = 0;
    while (reply.events.length > 0) {
        struct slice slice;
        struct event event;
        ck_assert_int_eq(slice_next(&reply.events, &slice), 0);
        ck_assert_uint_eq(slice.first, count + 1);
        for (size_t i = 0; i < slice.count; i++, count++) {
            ck_assert_int_eq(event_next(&slice.events, &event), 0);
        }
        ck_assert_uint_eq(slice.events.length, 0);
    }
    return count;
}

static void cut_everywhere(uint32_t kind, size_t data_length)
{
    struct buffer frame = {0};
    size_t ends[EVENTS];
    encode_delivery(kind, data_length, &frame, ends);
    for (size_t length = 1, whole = 0; length < frame.length; length++) {
        whole += kind == DELIVERY_SLICES && ends[whole] == length;
        struct buffer torn = {0};
        ck_assert_int_eq(buffer_append(&torn, bytes_of(frame.data, length)), 0);
        size_t mended = torn_delivery_mend(torn.data, length);
        ck_assert_uint_eq(mended > 0 ? count_events(bytes_of(torn.data, mended)) : 0, whole);
        buffer_deinit(&torn);
    }
    buffer_deinit(&frame);
}

START_TEST(whole_events_are_kept)
{
    cut_everywhere(DELIVERY_SLICES, 1);
    cut_everywhere(DELIVERY_SLICES, 64);
}
END_TEST

START_TEST(an_answer_is_never_shortened)
{
    cut_everywhere(REPLY_EVENTS, 1);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("proto/wire/torn_delivery");
    suite_add(suite, whole_events_are_kept);
    suite_add(suite, an_answer_is_never_shortened);
    return check_main(suite);
}
