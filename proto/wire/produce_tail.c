// A sender stops after the last element that it needs, so each element may be the last.

#include "proto/wire/produce_tail.h"

#include <assert.h>

void pack_last_id(struct pack *pack, const struct last_id *last_id)
{
    uint8_t encoded[LAST_ID_LENGTH];
    event_id_encode_key(last_id->id, encoded);
    memcpy(encoded + EVENT_ID_KEY_LENGTH, last_id->cluster.bytes, sizeof last_id->cluster.bytes);
    pack_bin(pack, bytes_of(encoded, sizeof encoded));
}

struct last_id unpack_last_id(struct unpack *unpack)
{
    struct last_id last_id = {0};
    const uint8_t *encoded = unpack_bin_exact(unpack, LAST_ID_LENGTH, "the last id");
    if (encoded) {
        last_id.id = event_id_decode_key(encoded);
        memcpy(last_id.cluster.bytes, encoded + EVENT_ID_KEY_LENGTH, sizeof last_id.cluster.bytes);
    }
    return event_id_is_none(last_id.id) ? (struct last_id){0} : last_id;
}

// --- Tags --------------------------------------------------------------------------------------

enum { REPEAT_LENGTH_MIN = LANE_ATTEMPT_LENGTH + sizeof(uint32_t) };

void lane_attempt_encode(const struct lane_attempt *attempt, uint8_t out[LANE_ATTEMPT_LENGTH])
{
    memcpy(out, attempt->lane.bytes, sizeof attempt->lane.bytes);
    store_be64(out + 16, attempt->first);
    store_be64(out + 24, attempt->number);
}

struct lane_attempt lane_attempt_decode(struct unpack *unpack, const uint8_t *encoded)
{
    struct lane_attempt attempt = {.first = load_be64(encoded + 16),
                                   .number = load_be64(encoded + 24)};
    memcpy(attempt.lane.bytes, encoded, sizeof attempt.lane.bytes);
    if (attempt.first == 0 || attempt.number < attempt.first) {
        unpack_fail(unpack, ERR_INVALID, "the first attempt", "is 0 or above this attempt");
    }
    return attempt;
}

static size_t tag_length(const struct produce_tag *tag)
{
    if (lane_attempt_is_repeat(&tag->attempt)) {
        return REPEAT_LENGTH_MIN + tag->nodes_count * sizeof *tag->nodes;
    }
    return tag->attempt.first != 0 ? LANE_ATTEMPT_LENGTH : 0;
}

static void pack_tag(struct pack *pack, const struct produce_tag *tag)
{
    uint8_t encoded[REPEAT_LENGTH_MIN + sizeof tag->nodes];
    lane_attempt_encode(&tag->attempt, encoded);
    store_be32(encoded + LANE_ATTEMPT_LENGTH, tag->age_ms);
    memcpy(encoded + REPEAT_LENGTH_MIN, tag->nodes, sizeof tag->nodes);
    pack_bin(pack, bytes_of(encoded, tag_length(tag)));
}

static void unpack_tag(struct unpack *unpack, struct produce_tag *tag)
{
    struct bytes encoded = unpack_bin(unpack, "the tag");
    if (encoded.length >= LANE_ATTEMPT_LENGTH) {
        tag->attempt = lane_attempt_decode(unpack, encoded.data);
    }
    if (encoded.length >= REPEAT_LENGTH_MIN &&
        encoded.length <= REPEAT_LENGTH_MIN + sizeof tag->nodes) {
        tag->age_ms = load_be32(encoded.data + LANE_ATTEMPT_LENGTH);
        tag->nodes_count = (uint32_t)((encoded.length - REPEAT_LENGTH_MIN) / sizeof *tag->nodes);
        memcpy(tag->nodes, encoded.data + REPEAT_LENGTH_MIN, encoded.length - REPEAT_LENGTH_MIN);
    }
    if (encoded.length != tag_length(tag)) {
        unpack_fail(unpack, ERR_INVALID, "the tag", "has the wrong length");
    }
}

// --- PRODUCE -----------------------------------------------------------------------------------

uint32_t produce_tail_elements(const struct request_produce *produce)
{
    if (produce->local_key.length > 0 || produce->tag.attempt.first != 0) {
        return produce->local_key.length > 0 ? 6 : 5;
    }
    if (produce->is_separate || !event_id_is_none(produce->last_id.id)) {
        return produce->is_separate ? 4 : 3;
    }
    if (produce->replicas_timeout_ms > 0) {
        return 2;
    }
    return produce->replicas > 0 ? 1 : 0;
}

// An integer's length in the shortest form of msgpack, for numbers below 2^32.
static size_t number_length(uint32_t number)
{
    if (number < 0x80) {
        return 1;
    }
    return number <= UINT8_MAX ? 2 : number <= UINT16_MAX ? 3 : 5;
}

size_t produce_tail_length(const struct request_produce *produce)
{
    assert(produce->local_key.length <= UINT8_MAX);
    uint32_t elements = produce_tail_elements(produce);
    return (elements >= 1 ? number_length(produce->replicas) : 0) +
           (elements >= 2 ? number_length(produce->replicas_timeout_ms) : 0) +
           (elements >= 3 ? 2 + LAST_ID_LENGTH : 0) + (elements >= 4) +
           (elements >= 5 ? 2 + tag_length(&produce->tag) : 0) +
           (elements >= 6 ? 2 + produce->local_key.length : 0);
}

void pack_produce_tail(struct pack *pack, const struct request_produce *produce)
{
    uint32_t elements = produce_tail_elements(produce);
    if (elements >= 1) {
        pack_uint(pack, produce->replicas);
    }
    if (elements >= 2) {
        pack_uint(pack, produce->replicas_timeout_ms);
    }
    if (elements >= 3) {
        pack_last_id(pack, &produce->last_id);
    }
    if (elements >= 4) {
        pack_bool(pack, produce->is_separate);
    }
    if (elements >= 5) {
        pack_tag(pack, &produce->tag);
    }
    if (elements >= 6) {
        pack_bin(pack, produce->local_key);
    }
}

uint32_t unpack_produce_tail(struct unpack *unpack, uint32_t more, struct request_produce *produce)
{
    assert(more >= 1);
    produce->replicas = (uint32_t)unpack_uint(unpack, UINT32_MAX, "replicas");
    if (more >= 2) {
        produce->replicas_timeout_ms =
            (uint32_t)unpack_uint(unpack, UINT32_MAX, "the replicas' timeout");
    }
    if (more >= 3) {
        produce->last_id = unpack_last_id(unpack);
    }
    if (more >= 4) {
        produce->is_separate = unpack_bool(unpack, "separate");
    }
    if (more >= 5) {
        unpack_tag(unpack, &produce->tag);
    }
    if (more >= 6) {
        produce->local_key = unpack_bin(unpack, "the local key");
    }
    return more < 6 ? more : 6;
}

// --- NUMBERED ----------------------------------------------------------------------------------

uint32_t unpack_numbered_tail(struct unpack *unpack, uint32_t more,
                              struct request_numbered *numbered)
{
    assert(more >= 1);
    numbered->steps = unpack_bin(unpack, "steps");
    if (more >= 2) {
        numbered->last_id = unpack_last_id(unpack);
    }
    return more < 2 ? more : 2;
}
