// An absent part is nil. A present part is an array, so that later versions can add to it.

#include "proto/wire/numbered_fields.h"

#include "proto/wire/envelope.h"

static void pack_expect(struct pack *pack, const struct produce_conditions *conditions)
{
    if (conditions->expect == EXPECT_NO_NUMBER) {
        pack_nil(pack);
        return;
    }
    bool has_version = conditions->expect == EXPECT_VERSION;
    pack_array(pack, has_version ? 2 : 1);
    pack_uint(pack, conditions->expect);
    if (has_version) {
        pack_uint(pack, conditions->version);
    }
}

static void pack_producer(struct pack *pack, const struct produce_conditions *conditions)
{
    if (conditions->producer_kind == PRODUCER_NONE) {
        pack_nil(pack);
        return;
    }
    bool is_named = conditions->producer_kind == PRODUCER_NAMED;
    pack_array(pack, is_named ? 4 : 2);
    pack_uint(pack, conditions->producer_kind);
    pack_bin(pack, conditions->producer);
    if (is_named) {
        pack_uint(pack, conditions->epoch);
        pack_uint(pack, conditions->sequence);
    }
}

void pack_conditions(struct pack *pack, const struct produce_conditions *conditions)
{
    pack_expect(pack, conditions);
    pack_producer(pack, conditions);
}

void pack_verdict(struct pack *pack, const struct produce_verdict *verdict)
{
    pack_uint(pack, verdict->outcome);
    if (event_id_is_none(verdict->first)) {
        pack_nil(pack);
    } else {
        envelope_pack_event_id(pack, verdict->first);
    }
    pack_uint(pack, verdict->count);
    pack_uint(pack, verdict->number);
    pack_uint(pack, verdict->time_ms);
    pack_uint(pack, verdict->version);
    if (!verdict->has_sequence) {
        pack_nil(pack);
        return;
    }
    pack_array(pack, 2);
    pack_uint(pack, verdict->epoch);
    pack_uint(pack, verdict->sequence);
}

static void unpack_expect(struct unpack *unpack, struct produce_conditions *conditions)
{
    if (unpack_take_nil(unpack)) {
        return;
    }
    uint32_t more = unpack_array_of(unpack, 1, "expect");
    uint64_t kind = unpack_uint(unpack, UINT64_MAX, "expect's kind");
    if (kind == EXPECT_NO_NUMBER || kind > EXPECT_VERSION) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "expect's kind", "is unknown");
    }
    if (kind == EXPECT_VERSION && more == 0) {
        unpack_fail(unpack, ERR_INVALID, "expect", "has too few elements");
    }
    if (unpack->err) {
        return;
    }
    conditions->expect = (enum expect_kind)kind;
    if (kind == EXPECT_VERSION) {
        conditions->version = unpack_uint(unpack, UINT64_MAX, "the expected version");
        more--;
    }
    unpack_skip(unpack, more, "expect");
}

static void unpack_producer(struct unpack *unpack, struct produce_conditions *conditions)
{
    if (unpack_take_nil(unpack)) {
        return;
    }
    uint32_t more = unpack_array_of(unpack, 2, "producer");
    uint64_t kind = unpack_uint(unpack, UINT64_MAX, "producer's kind");
    if (kind == PRODUCER_NONE || kind > PRODUCER_NAMED) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "producer's kind", "is unknown");
    }
    if (kind == PRODUCER_NAMED && more < 2) {
        unpack_fail(unpack, ERR_INVALID, "producer", "has too few elements");
    }
    if (unpack->err) {
        return;
    }
    conditions->producer_kind = (enum producer_kind)kind;
    conditions->producer = unpack_bin(unpack, "the key or the producer's name");
    if (kind == PRODUCER_NAMED) {
        conditions->epoch = unpack_uint(unpack, UINT64_MAX, "epoch");
        conditions->sequence = unpack_uint(unpack, UINT64_MAX, "sequence");
        more -= 2;
    }
    unpack_skip(unpack, more, "producer");
}

void unpack_conditions(struct unpack *unpack, struct produce_conditions *conditions)
{
    *conditions = (struct produce_conditions){0};
    unpack_expect(unpack, conditions);
    unpack_producer(unpack, conditions);
}

void unpack_verdict(struct unpack *unpack, struct produce_verdict *verdict)
{
    *verdict = (struct produce_verdict){0};
    uint64_t outcome = unpack_uint(unpack, UINT64_MAX, "outcome");
    if (outcome > OUTCOME_SEQUENCE_GAP) {
        unpack_fail(unpack, ERR_UNSUPPORTED, "outcome", "is unknown");
        return;
    }
    verdict->outcome = (enum produce_outcome)outcome;
    if (!unpack_take_nil(unpack)) {
        verdict->first = envelope_unpack_event_id(unpack, "first id");
    }
    verdict->count = (uint32_t)unpack_uint(unpack, UINT32_MAX, "count");
    verdict->number = unpack_uint(unpack, UINT64_MAX, "number");
    verdict->time_ms = unpack_uint(unpack, UINT64_MAX, "time");
    verdict->version = unpack_uint(unpack, UINT64_MAX, "version");
    if (unpack_take_nil(unpack)) {
        return;
    }
    uint32_t more = unpack_array_of(unpack, 2, "the producer's state");
    verdict->has_sequence = true;
    verdict->epoch = unpack_uint(unpack, UINT64_MAX, "epoch");
    verdict->sequence = unpack_uint(unpack, UINT64_MAX, "sequence");
    unpack_skip(unpack, more, "the producer's state");
}
