// Big-endian, like the rest of the event. A node that cannot read a tail only forgets attempts, so
// a malformed tail does not void its checkpoint.

#include "proto/model/subscriptions/checkpoint_tail.h"

#include <assert.h>

#include "proto/base/limits.h"
#include "proto/model/subscriptions/lease.h"

enum {
    LAYOUT_VERSION = 1,
    HEAD_ACTIVE = 1,
    RUNS_LENGTH_OFFSET = 10,
    RUN_LENGTH = 25, // without its holder
    RUN_RETRY = 1 << 4,
    HOLDER_SHIFT = 6,
};

static_assert(LEASE_HOLDER_NAME_BYTES_MAX <= UINT8_MAX, "a name's length takes one byte");

int tail_begin(const struct tail_head *head, struct buffer *out)
{
    uint8_t encoded[TAIL_HEAD_LENGTH] = {LAYOUT_VERSION, head->is_active ? HEAD_ACTIVE : 0};
    store_be64(encoded + 2, head->written_ms);
    return buffer_append(out, bytes_of(encoded, sizeof encoded));
}

// Of the bytes after the fixed part, without a name.
static size_t holder_length(enum tail_holder kind)
{
    static const uint8_t LENGTHS[] = {[TAIL_LEASE] = 8, [TAIL_NEW_NAME] = 1, [TAIL_KNOWN_NAME] = 2};
    return LENGTHS[kind];
}

int tail_append(const struct recorded_run *run, struct buffer *out)
{
    uint8_t encoded[RUN_LENGTH + sizeof run->holder];
    assert(run->count > 0 && (run->ending & ~TAIL_ENDINGS) == 0);
    assert(run->name.length <= LEASE_HOLDER_NAME_BYTES_MAX);
    encoded[0] =
        (uint8_t)(run->ending | (run->is_retry ? RUN_RETRY : 0) | run->holder_kind << HOLDER_SHIFT);
    event_id_encode_key(run->first, encoded + 1);
    store_be16(encoded + 11, run->count);
    store_be32(encoded + 13, run->attempts);
    store_be32(encoded + 17, run->failures);
    store_be32(encoded + 21, run->wait_ms);
    if (run->holder_kind == TAIL_LEASE) {
        store_be64(encoded + RUN_LENGTH, run->holder);
    } else if (run->holder_kind == TAIL_KNOWN_NAME) {
        store_be16(encoded + RUN_LENGTH, (uint16_t)run->holder);
    } else {
        encoded[RUN_LENGTH] = (uint8_t)run->name.length;
    }
    int err = buffer_append(out, bytes_of(encoded, RUN_LENGTH + holder_length(run->holder_kind)));
    return err || run->holder_kind != TAIL_NEW_NAME ? err : buffer_append(out, run->name);
}

void tail_end(struct buffer *out, size_t offset)
{
    assert(out->length >= offset + TAIL_HEAD_LENGTH);
    store_be32(out->data + offset + RUNS_LENGTH_OFFSET,
               (uint32_t)(out->length - offset - TAIL_HEAD_LENGTH));
}

bool tail_open(struct bytes tail, struct tail_head *head_out, struct bytes *runs_out)
{
    if (tail.length < TAIL_HEAD_LENGTH || tail.data[0] != LAYOUT_VERSION ||
        load_be32(tail.data + RUNS_LENGTH_OFFSET) > tail.length - TAIL_HEAD_LENGTH) {
        return false;
    }
    head_out->is_active = (tail.data[1] & HEAD_ACTIVE) != 0;
    head_out->written_ms = load_be64(tail.data + 2);
    *runs_out = bytes_of(tail.data + TAIL_HEAD_LENGTH, load_be32(tail.data + RUNS_LENGTH_OFFSET));
    return true;
}

struct bytes tail_rest(struct bytes tail)
{
    struct tail_head head;
    struct bytes runs;
    if (!tail_open(tail, &head, &runs)) {
        return (struct bytes){0};
    }
    return bytes_of(runs.data + runs.length, tail.length - TAIL_HEAD_LENGTH - runs.length);
}

static bool is_sound(const struct recorded_run *run)
{
    return run->first.actor != 0 && run->count > 0 && run->first.counter > 0 &&
           run->first.counter <= COUNTER_MAX - (run->count - 1U) &&
           run->name.length <= LEASE_HOLDER_NAME_BYTES_MAX;
}

bool tail_next(struct bytes *runs, struct recorded_run *run_out)
{
    if (runs->length < RUN_LENGTH) {
        return false;
    }
    const uint8_t *at = runs->data;
    struct recorded_run run = {
        .first = event_id_decode_key(at + 1),
        .count = load_be16(at + 11),
        .ending = at[0] & TAIL_ENDINGS,
        .is_retry = (at[0] & RUN_RETRY) != 0,
        .attempts = load_be32(at + 13),
        .failures = load_be32(at + 17),
        .wait_ms = load_be32(at + 21),
        .holder_kind = (enum tail_holder)(at[0] >> HOLDER_SHIFT),
    };
    size_t length = RUN_LENGTH + holder_length(run.holder_kind);
    if (runs->length < length) {
        return false;
    }
    if (run.holder_kind == TAIL_LEASE) {
        run.holder = load_be64(at + RUN_LENGTH);
    } else if (run.holder_kind == TAIL_KNOWN_NAME) {
        run.holder = load_be16(at + RUN_LENGTH);
    } else if (run.holder_kind == TAIL_NEW_NAME) {
        run.name = bytes_of(at + length, at[RUN_LENGTH]);
        length += run.name.length;
    }
    if (runs->length < length || !is_sound(&run)) {
        return false;
    }
    *runs = bytes_of(at + length, runs->length - length);
    *run_out = run;
    return true;
}
