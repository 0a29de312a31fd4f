// A step is, big-endian: u8 kind, u8 flags, u16 length of the name, u64 count, u64 number, u64
// time, the name. A result is: u8 outcome, u64 number, u64 time.

#include "proto/model/numbered/step.h"

#include <assert.h>

#include "proto/base/limits.h"

enum {
    HEAD_LENGTH = 28,
    FLAG_NEEDS_EVENTS = 1 << 0,
    FLAG_APPROXIMATE = 1 << 1,
    EXPECT_SHIFT = 2, // two bits of the flags are an enum expect_kind
    FLAGS_END = 1 << 4,
};

int step_append(struct buffer *out, const struct step *step)
{
    assert(step->name.length <= NAMESPACE_BYTES_MAX && step->expect <= EXPECT_VERSION);
    uint8_t head[HEAD_LENGTH] = {
        (uint8_t)step->kind,
        (uint8_t)((step->needs_events ? FLAG_NEEDS_EVENTS : 0) |
                  (step->is_approximate ? FLAG_APPROXIMATE : 0) |
                  (int)step->expect << EXPECT_SHIFT),
    };
    store_be16(head + 2, (uint16_t)step->name.length);
    store_be64(head + 4, step->count);
    store_be64(head + 12, step->number);
    store_be64(head + 20, step->time_ms);
    size_t before = out->length;
    if (buffer_append(out, bytes_of(head, sizeof head)) || buffer_append(out, step->name)) {
        out->length = before;
        return ERR_MEMORY;
    }
    return 0;
}

int step_next(struct bytes *rest, struct step *step_out)
{
    const uint8_t *head = rest->data;
    if (rest->length < HEAD_LENGTH || load_be16(head + 2) > rest->length - HEAD_LENGTH ||
        head[0] > PART_FIRE || head[1] >= (head[0] < PART_APPEND ? 1 << EXPECT_SHIFT : FLAGS_END)) {
        return ERR_INVALID;
    }
    *step_out = (struct step){
        .kind = (enum step_kind)head[0],
        .expect = (enum expect_kind)(head[1] >> EXPECT_SHIFT),
        .name = bytes_of(head + HEAD_LENGTH, load_be16(head + 2)),
        .needs_events = head[1] & FLAG_NEEDS_EVENTS,
        .is_approximate = head[1] & FLAG_APPROXIMATE,
        .count = load_be64(head + 4),
        .number = load_be64(head + 12),
        .time_ms = load_be64(head + 20),
    };
    size_t length = HEAD_LENGTH + step_out->name.length;
    *rest = bytes_of(head + length, rest->length - length);
    return 0;
}

void step_result_encode(const struct step_result *result, uint8_t out[STEP_RESULT_LENGTH])
{
    out[0] = (uint8_t)result->outcome;
    store_be64(out + 1, result->number);
    store_be64(out + 9, result->time_ms);
}

struct step_result step_result_at(struct bytes results, size_t index)
{
    assert(index < results.length / STEP_RESULT_LENGTH);
    const uint8_t *at = results.data + index * STEP_RESULT_LENGTH;
    return (struct step_result){
        .outcome = (enum step_outcome)at[0],
        .number = load_be64(at + 1),
        .time_ms = load_be64(at + 9),
    };
}
