// Field by field, so that a failure names the field.

#include <check.h>

#include "tests/unit/proto/wire/sample_peer.h"

static void assert_same_text(struct bytes a, struct bytes b)
{
    ck_assert_uint_eq(a.length, b.length);
    ck_assert(bytes_equal(a, b));
}

static void assert_same_hello(const struct peer_hello *a, const struct peer_hello *b)
{
    ck_assert_uint_eq(a->version_min, b->version_min);
    ck_assert_uint_eq(a->version_max, b->version_max);
    ck_assert_uint_eq(a->abilities, b->abilities);
    assert_same_text(a->server_version, b->server_version);
    assert_same_text(a->cluster_name, b->cluster_name);
    ck_assert(uuid_equal(&a->cluster, &b->cluster));
    ck_assert(uuid_equal(&a->node, &b->node));
    ck_assert_uint_eq(a->actor, b->actor);
    ck_assert_uint_eq(a->wanted, b->wanted);
    ck_assert_int_eq(a->is_founder, b->is_founder);
    ck_assert_uint_eq(a->run_number, b->run_number);
    ck_assert_uint_eq(a->runs_count, b->runs_count);
    for (uint32_t i = 0; i < a->runs_count; i++) {
        ck_assert_uint_eq(a->runs[i], b->runs[i]);
    }
    assert_same_text(a->address, b->address);
    ck_assert_mem_eq(a->nonce, b->nonce, sizeof a->nonce);
    ck_assert(uuid_equal(&a->access_on, &b->access_on));
    assert_same_text(a->access_held, b->access_held);
    ck_assert_uint_eq(a->format, b->format);
}

static void assert_same_note(const struct peer_note *a, const struct peer_note *b)
{
    ck_assert_uint_eq(a->flags, b->flags);
    ck_assert_uint_eq(a->count, b->count);
    for (uint32_t i = 0; i < a->count; i++) {
        ck_assert_uint_eq(a->entries[i].actor, b->entries[i].actor);
        ck_assert_uint_eq(a->entries[i].counter, b->entries[i].counter);
        ck_assert(hash128_equal(&a->entries[i].hash, &b->entries[i].hash));
    }
}

static void assert_same_promises(const struct peer_promises *a, const struct peer_promises *b)
{
    ck_assert_uint_eq(a->count, b->count);
    for (uint32_t i = 0; i < a->count; i++) {
        ck_assert_uint_eq(a->entries[i].actor, b->entries[i].actor);
        ck_assert_uint_eq(a->entries[i].counter, b->entries[i].counter);
        ck_assert_uint_eq(a->entries[i].head, b->entries[i].head);
    }
}

static void assert_same_members(const struct peer_members *a, const struct peer_members *b)
{
    ck_assert_uint_eq(a->count, b->count);
    for (uint32_t i = 0; i < a->count; i++) {
        ck_assert(uuid_equal(&a->entries[i].node, &b->entries[i].node));
        ck_assert_uint_eq(a->entries[i].actor, b->entries[i].actor);
        ck_assert_uint_eq(a->entries[i].run.number, b->entries[i].run.number);
        ck_assert_uint_eq(a->entries[i].run.random, b->entries[i].run.random);
        ck_assert_int_eq(a->entries[i].is_reachable, b->entries[i].is_reachable);
        assert_same_text(a->entries[i].address, b->entries[i].address);
        ck_assert(a->entries[i].sends_late == b->entries[i].sends_late);
    }
}

static void assert_same_ask(const struct peer_ask *a, const struct peer_ask *b)
{
    ck_assert_uint_eq(a->token, b->token);
    ck_assert_uint_eq(a->kind, b->kind);
    ck_assert_uint_eq(a->actor, b->actor);
    ck_assert_uint_eq(a->counter, b->counter);
    ck_assert(uuid_equal(&a->node, &b->node));
    assert_same_text(a->address, b->address);
}

static void assert_same_answer(const struct peer_answer *a, const struct peer_answer *b)
{
    ck_assert_uint_eq(a->token, b->token);
    ck_assert_uint_eq(a->result, b->result);
    ck_assert_uint_eq(a->actor, b->actor);
    ck_assert_uint_eq(a->counter, b->counter);
    ck_assert(hash128_equal(&a->hash, &b->hash));
    ck_assert_uint_eq(a->promised, b->promised);
    ck_assert_uint_eq(a->swept_first, b->swept_first);
    ck_assert(a->is_ticking == b->is_ticking);
    ck_assert(uuid_equal(&a->cluster, &b->cluster));
    assert_same_text(a->text, b->text);
    assert_same_text(a->chunk, b->chunk);
}

static void assert_same_voting(const struct peer_voting *a, const struct peer_voting *b)
{
    ck_assert(a->step == b->step && a->series == b->series && a->flags == b->flags);
    ck_assert(a->incarnation == b->incarnation && a->serial == b->serial && a->head == b->head);
    ck_assert(ballot_equal(a->ballot, b->ballot) && ballot_equal(a->other, b->other));
    ck_assert(hash128_equal(&a->hash, &b->hash) && bytes_equal(a->slot, b->slot));
}

static void assert_same_forward_end(const struct peer_forward_end *a,
                                    const struct peer_forward_end *b)
{
    ck_assert_uint_eq(a->channel, b->channel);
    ck_assert_int_eq(a->is_senders, b->is_senders);
    assert_same_text(a->untaken, b->untaken);
    ck_assert_uint_eq(a->farewell, b->farewell);
}

static void assert_same_lost(const struct peer_lost *a, const struct peer_lost *b)
{
    ck_assert_uint_eq(a->actor, b->actor);
    ck_assert_uint_eq(a->first, b->first);
    ck_assert_uint_eq(a->last, b->last);
    ck_assert(hash128_equal(&a->hash, &b->hash));
}

static void assert_same_numbered(const struct peer_numbered *a, const struct peer_numbered *b)
{
    ck_assert_uint_eq(a->token, b->token);
    ck_assert_uint_eq(a->flags, b->flags);
    ck_assert(ballot_equal(a->ballot, b->ballot));
    ck_assert_uint_eq(a->clock, b->clock);
    assert_same_conditions(&a->conditions, &b->conditions);
    ck_assert_uint_eq(a->events_count, b->events_count);
    assert_same_text(a->events, b->events);
    assert_same_text(a->steps, b->steps);
}

static void assert_same_judged(const struct peer_judged *a, const struct peer_judged *b)
{
    ck_assert_uint_eq(a->token, b->token);
    ck_assert_uint_eq(a->error, b->error);
    assert_same_text(a->text, b->text);
    ck_assert_uint_eq(a->head.actor, b->head.actor);
    ck_assert_uint_eq(a->head.counter, b->head.counter);
    assert_same_verdict(&a->verdict, &b->verdict);
    assert_same_text(a->results, b->results);
}

static void assert_same_pull(const struct peer_pull *a, const struct peer_pull *b)
{
    ck_assert_uint_eq(a->actor, b->actor);
    ck_assert_uint_eq(a->from, b->from);
    ck_assert(hash128_equal(&a->hash, &b->hash));
}

static void assert_same_credit(const struct peer_credit *a, const struct peer_credit *b)
{
    ck_assert_uint_eq(a->bytes, b->bytes);
    ck_assert_uint_eq(a->actor, b->actor);
    ck_assert_uint_eq(a->counter, b->counter);
}

static void assert_same_policies(const struct peer_policies *a, const struct peer_policies *b)
{
    ck_assert_uint_eq(a->serial, b->serial);
    ck_assert_uint_eq(a->receipt, b->receipt);
    assert_same_text(a->changes, b->changes);
}

static void assert_same_heartbeat(const struct peer_heartbeat *a, const struct peer_heartbeat *b)
{
    ck_assert_uint_eq(a->wall_ms, b->wall_ms);
    ck_assert(uuid_equal(&a->access_on, &b->access_on));
    assert_same_text(a->access_held, b->access_held);
    ck_assert(a->has_alarms == b->has_alarms);
    ck_assert_uint_eq(a->pace, b->pace);
    ck_assert(a->is_low_on_space == b->is_low_on_space);
    assert_same_text(a->alarms, b->alarms);
}

static void assert_same_chunks(const struct peer_chunks *a, const struct peer_chunks *b)
{
    ck_assert_uint_eq(a->actor, b->actor);
    assert_same_text(a->chunks, b->chunks);
}

static void assert_same_refuse(const struct peer_refuse *a, const struct peer_refuse *b)
{
    ck_assert_uint_eq(a->code, b->code);
    assert_same_text(a->text, b->text);
}

static void assert_same_shown(const struct peer_shown *a, const struct peer_shown *b)
{
    ck_assert_int_eq(a->asks, b->asks);
    assert_same_text(a->vectors, b->vectors);
}

static void assert_same_of_tags(const struct peer_message *a, const struct peer_message *b)
{
    if (a->kind == PEER_TAG) {
        ck_assert_uint_eq(a->tag.token, b->tag.token);
        ck_assert_mem_eq(&a->tag.attempt, &b->tag.attempt, sizeof a->tag.attempt);
        ck_assert_uint_eq(a->tag.age_ms, b->tag.age_ms);
        ck_assert_uint_eq(a->tag.digest, b->tag.digest);
        return;
    }
    ck_assert_uint_eq(a->tag_answer.token, b->tag_answer.token);
    ck_assert_int_eq(a->tag_answer.verdict, b->tag_answer.verdict);
    ck_assert_int_eq(event_id_compare(a->tag_answer.first, b->tag_answer.first), 0);
    ck_assert_uint_eq(a->tag_answer.count, b->tag_answer.count);
}

static void assert_same_of_writes(const struct peer_message *a, const struct peer_message *b)
{
    if (a->kind == PEER_VOTING) {
        assert_same_voting(&a->voting, &b->voting);
    } else if (a->kind == PEER_NUMBERED) {
        assert_same_numbered(&a->numbered, &b->numbered);
    } else if (a->kind == PEER_JUDGED) {
        assert_same_judged(&a->judged, &b->judged);
    } else if (a->kind == PEER_POLICIES) {
        assert_same_policies(&a->policies, &b->policies);
    } else {
        assert_same_of_tags(a, b);
    }
}

void assert_same_peer(const struct peer_message *a, const struct peer_message *b)
{
    ck_assert_int_eq(a->kind, b->kind);
    switch (a->kind) {
    case PEER_HEARTBEAT:
        assert_same_heartbeat(&a->heartbeat, &b->heartbeat);
        return;
    case PEER_HELLO:
        assert_same_hello(&a->hello, &b->hello);
        return;
    case PEER_PROOF:
        assert_same_text(a->proof.mac, b->proof.mac);
        return;
    case PEER_NOTE:
        assert_same_note(&a->note, &b->note);
        return;
    case PEER_PROMISES:
        assert_same_promises(&a->promises, &b->promises);
        return;
    case PEER_MEMBERS:
        assert_same_members(&a->members, &b->members);
        return;
    case PEER_PULL:
        assert_same_pull(&a->pull, &b->pull);
        return;
    case PEER_UNPULL:
        ck_assert_uint_eq(a->unpull.actor, b->unpull.actor);
        return;
    case PEER_CREDIT:
        assert_same_credit(&a->credit, &b->credit);
        return;
    case PEER_CHUNKS:
        assert_same_chunks(&a->chunks, &b->chunks);
        return;
    case PEER_ASK:
        assert_same_ask(&a->ask, &b->ask);
        return;
    case PEER_ANSWER:
        assert_same_answer(&a->answer, &b->answer);
        return;
    case PEER_REFUSE:
        assert_same_refuse(&a->refuse, &b->refuse);
        return;
    case PEER_FORWARD:
    case PEER_FORWARDED:
        ck_assert_uint_eq(a->forward.channel, b->forward.channel);
        assert_same_text(a->forward.message, b->forward.message);
        return;
    case PEER_FORWARD_END:
        assert_same_forward_end(&a->forward_end, &b->forward_end);
        return;
    case PEER_LOST:
        assert_same_lost(&a->lost, &b->lost);
        return;
    case PEER_VOTING:
    case PEER_NUMBERED:
    case PEER_JUDGED:
    case PEER_POLICIES:
    case PEER_TAG:
    case PEER_TAG_ANSWER:
        assert_same_of_writes(a, b);
        return;
    case PEER_SHOWN:
        assert_same_shown(&a->shown, &b->shown);
        return;
    case PEER_CAUSES:
    case PEER_REMOVALS:
        assert_same_text(a->vector, b->vector);
        return;
    }
}
