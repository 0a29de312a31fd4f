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

static struct last_id unpack_last_id(struct unpack *unpack)
{
    struct last_id last_id = {0};
    const uint8_t *encoded = unpack_bin_exact(unpack, LAST_ID_LENGTH, "the last id");
    if (encoded) {
        last_id.id = event_id_decode_key(encoded);
        memcpy(last_id.cluster.bytes, encoded + EVENT_ID_KEY_LENGTH, sizeof last_id.cluster.bytes);
    }
    return event_id_is_none(last_id.id) ? (struct last_id){0} : last_id;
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
    return more < 4 ? more : 4;
}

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
