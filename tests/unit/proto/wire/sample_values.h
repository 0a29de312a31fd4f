// Random values for the fields of sample messages.
#pragma once

#include <check.h>

#include "tests/unit/proto/wire/sample_message.h"

static inline uint64_t number(struct sample *sample, unsigned bits)
{
    uint64_t length = random_below(&sample->random, bits + 1);
    return length == 0 ? 0 : random_u64(&sample->random) >> (64 - length);
}

static inline uint32_t number32(struct sample *sample)
{
    return (uint32_t)number(sample, 32);
}

static inline bool toss(struct sample *sample)
{
    return random_below(&sample->random, 2) == 1;
}

static inline struct bytes keep(struct sample *sample, size_t length)
{
    ck_assert_uint_le(length, SAMPLE_ARENA_BYTES - sample->used);
    struct bytes bytes = bytes_of(sample->arena + sample->used, length);
    random_bytes(&sample->random, sample->arena + sample->used, length);
    sample->used += length;
    return bytes;
}

static inline struct bytes bytes_up_to(struct sample *sample, size_t length_max)
{
    static const size_t LENGTHS[] = {0, 1, 31, 32, 255, 256, 65535, 65536};
    size_t length = LENGTHS[random_below(&sample->random, sizeof LENGTHS / sizeof LENGTHS[0])];
    if (length > length_max || toss(sample)) {
        size_t usual = length_max < 64 ? length_max : 64;
        length = random_below(&sample->random, usual + 1);
    }
    return keep(sample, length);
}

static inline struct event_id event_id(struct sample *sample)
{
    return (struct event_id){.counter = number(sample, 64), .actor = (uint16_t)number(sample, 16)};
}

static inline struct bytes cursor(struct sample *sample)
{
    struct version_vector vector = {0};
    for (uint64_t left = random_below(&sample->random, 20); left > 0; left--) {
        uint16_t actor = (uint16_t)(1 + number(sample, 16) % ACTORS_MAX);
        ck_assert_int_eq(version_vector_set(&vector, actor, number(sample, 63)), 0);
    }
    struct buffer encoded = {0};
    ck_assert_int_eq(version_vector_encode(&vector, &encoded), 0);
    ck_assert_uint_le(encoded.length, SAMPLE_ARENA_BYTES - sample->used);
    struct bytes kept = bytes_of(sample->arena + sample->used, encoded.length);
    memcpy(sample->arena + sample->used, encoded.data, encoded.length);
    sample->used += encoded.length;
    buffer_deinit(&encoded);
    version_vector_deinit(&vector);
    return kept;
}

static inline struct event_number pending_id(struct sample *sample)
{
    struct event_number id = {.number = number(sample, 64)};
    id.time_ms = number(sample, 64);
    return id;
}
