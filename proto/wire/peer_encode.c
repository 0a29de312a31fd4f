// Messages between members to bytes, in the order of docs/internals/peer-protocol.md. What a sender
// must keep to (lengths, counts) is asserted: everything it passes on was bounded when it came in.

#include <assert.h>

#include "proto/base/hmac.h"
#include "proto/base/limits.h"
#include "proto/wire/envelope.h"
#include "proto/wire/numbered_fields.h"
#include "proto/wire/peer_wire.h"
#include "proto/wire/produce_tail.h"

static void pack_uuid(struct pack *pack, const struct uuid *uuid)
{
    pack_bin(pack, bytes_of(uuid->bytes, sizeof uuid->bytes));
}

static void pack_hash(struct pack *pack, const struct hash128 *hash)
{
    pack_bin(pack, bytes_of(hash->bytes, sizeof hash->bytes));
}

static void pack_text_within(struct pack *pack, struct bytes text, size_t length_max)
{
    assert(text.length <= length_max);
    pack_text(pack, text);
}

// The format follows the element about access, so it needs that element too.
static uint32_t hello_tail_elements(const struct peer_hello *hello)
{
    return hello->format != 0 ? 2 : !uuid_is_zero(&hello->access_on);
}

static void pack_hello(struct pack *pack, const struct peer_hello *hello)
{
    assert(hello->runs_count >= 1 && hello->runs_count <= RUNS_REMEMBERED_MAX);
    pack_uint(pack, hello->version_min);
    pack_uint(pack, hello->version_max);
    pack_uint(pack, hello->abilities);
    pack_text_within(pack, hello->server_version, NAME_BYTES_MAX);
    pack_text_within(pack, hello->cluster_name, NAME_BYTES_MAX);
    pack_uuid(pack, &hello->cluster);
    pack_uuid(pack, &hello->node);
    pack_uint(pack, hello->actor);
    pack_uint(pack, hello->wanted);
    pack_bool(pack, hello->is_founder);
    pack_uint(pack, hello->run_number);
    pack_array(pack, hello->runs_count);
    for (uint32_t i = 0; i < hello->runs_count; i++) {
        pack_uint(pack, hello->runs[i]);
    }
    pack_text_within(pack, hello->address, PEER_ADDRESS_BYTES_MAX);
    pack_bin(pack, bytes_of(hello->nonce, sizeof hello->nonce));
    if (hello_tail_elements(hello) > 0) {
        pack_array(pack, 2);
        pack_uuid(pack, &hello->access_on);
        pack_bin(pack, hello->access_held);
    }
    if (hello->format != 0) {
        pack_uint(pack, hello->format);
    }
}

static void pack_note(struct pack *pack, const struct peer_note *note)
{
    assert(note->count <= PEER_ENTRIES_MAX);
    pack_uint(pack, note->flags);
    pack_array(pack, note->count);
    for (uint32_t i = 0; i < note->count; i++) {
        const struct note_entry *entry = &note->entries[i];
        pack_array(pack, 3);
        pack_uint(pack, entry->actor);
        pack_uint(pack, entry->counter);
        pack_hash(pack, &entry->hash);
    }
}

static void pack_promises(struct pack *pack, const struct peer_promises *promises)
{
    assert(promises->count <= PEER_ENTRIES_MAX);
    pack_array(pack, promises->count);
    for (uint32_t i = 0; i < promises->count; i++) {
        const struct promise *promise = &promises->entries[i];
        pack_array(pack, 3);
        pack_uint(pack, promise->actor);
        pack_uint(pack, promise->counter);
        pack_uint(pack, promise->head);
    }
}

static void pack_members(struct pack *pack, const struct peer_members *members)
{
    assert(members->count <= PEER_ENTRIES_MAX);
    pack_array(pack, members->count);
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member_note *member = &members->entries[i];
        pack_array(pack, 6 + member->sends_late);
        pack_uuid(pack, &member->node);
        pack_uint(pack, member->actor);
        pack_uint(pack, member->run.number);
        pack_uint(pack, member->run.random);
        pack_bool(pack, member->is_reachable);
        pack_text_within(pack, member->address, PEER_ADDRESS_BYTES_MAX);
        if (member->sends_late) {
            pack_bool(pack, true);
        }
    }
}

static void pack_ask(struct pack *pack, const struct peer_ask *ask)
{
    pack_uint(pack, ask->kind);
    pack_uint(pack, ask->actor);
    pack_uint(pack, ask->counter);
    pack_uuid(pack, &ask->node);
    pack_text_within(pack, ask->address, PEER_ADDRESS_BYTES_MAX);
}

static uint32_t answer_tail_elements(const struct peer_answer *answer)
{
    return answer->is_ticking ? 2 : answer->swept_first != 0;
}

static void pack_answer(struct pack *pack, const struct peer_answer *answer)
{
    pack_uint(pack, answer->result);
    pack_uint(pack, answer->actor);
    pack_uint(pack, answer->counter);
    pack_hash(pack, &answer->hash);
    pack_uint(pack, answer->promised);
    pack_uuid(pack, &answer->cluster);
    pack_text_within(pack, answer->text, PEER_TEXT_BYTES_MAX);
    pack_bin(pack, answer->chunk);
    if (answer_tail_elements(answer) > 0) {
        pack_uint(pack, answer->swept_first);
    }
    if (answer->is_ticking) {
        pack_bool(pack, true);
    }
}

static void pack_voting(struct pack *pack, const struct peer_voting *voting)
{
    pack_uint(pack, voting->step);
    pack_uint(pack, voting->series);
    pack_uint(pack, voting->flags);
    pack_uint(pack, voting->incarnation);
    pack_uint(pack, voting->ballot.round);
    pack_uint(pack, voting->ballot.random);
    pack_uint(pack, voting->serial);
    pack_uint(pack, voting->head);
    pack_hash(pack, &voting->hash);
    pack_uint(pack, voting->other.round);
    pack_uint(pack, voting->other.random);
    pack_bin(pack, voting->slot);
}

static void pack_forward_end(struct pack *pack, const struct peer_forward_end *end)
{
    pack_bool(pack, end->is_senders);
    pack_bin(pack, end->untaken);
    pack_uint(pack, end->farewell);
    pack_uint(pack, end->received);
}

static void pack_chunks(struct pack *pack, const struct peer_chunks *chunks)
{
    pack_uint(pack, chunks->actor);
    pack_bin(pack, chunks->chunks);
}

static void pack_lost(struct pack *pack, const struct peer_lost *lost)
{
    pack_uint(pack, lost->actor);
    pack_uint(pack, lost->first);
    pack_uint(pack, lost->last);
    pack_hash(pack, &lost->hash);
}

static void pack_numbered(struct pack *pack, const struct peer_numbered *numbered)
{
    pack_uint(pack, numbered->flags);
    pack_uint(pack, numbered->ballot.round);
    pack_uint(pack, numbered->ballot.random);
    pack_uint(pack, numbered->clock);
    pack_conditions(pack, &numbered->conditions);
    pack_uint(pack, numbered->events_count);
    pack_bin(pack, numbered->events);
    if (numbered->steps.length > 0) {
        pack_bin(pack, numbered->steps);
    }
}

static void pack_judged(struct pack *pack, const struct peer_judged *judged)
{
    pack_uint(pack, judged->error);
    pack_text_within(pack, judged->text, PEER_TEXT_BYTES_MAX);
    pack_uint(pack, judged->head.actor);
    pack_uint(pack, judged->head.counter);
    pack_verdict(pack, &judged->verdict);
    if (judged->results.length > 0) {
        pack_bin(pack, judged->results);
    }
}

static void pack_pull(struct pack *pack, const struct peer_pull *pull)
{
    pack_uint(pack, pull->actor);
    pack_uint(pack, pull->from);
    pack_hash(pack, &pull->hash);
}

static void pack_credit(struct pack *pack, const struct peer_credit *credit)
{
    pack_uint(pack, credit->bytes);
    pack_uint(pack, credit->actor);
    pack_uint(pack, credit->counter);
}

static void pack_proof(struct pack *pack, const struct peer_proof *proof)
{
    assert(proof->mac.length == 0 || proof->mac.length == HMAC_LENGTH);
    pack_bin(pack, proof->mac);
}

static void pack_policies(struct pack *pack, const struct peer_policies *policies)
{
    pack_uint(pack, policies->serial);
    pack_uint(pack, policies->receipt);
    pack_bin(pack, policies->changes);
}

static uint32_t heartbeat_elements(const struct peer_heartbeat *heartbeat)
{
    if (heartbeat->has_alarms) {
        return heartbeat->is_low_on_space ? 5 : heartbeat->pace != 0 ? 4 : 3;
    }
    return !uuid_is_zero(&heartbeat->access_on) ? 2 : heartbeat->wall_ms != 0;
}

static void pack_heartbeat(struct pack *pack, const struct peer_heartbeat *heartbeat)
{
    uint32_t elements = heartbeat_elements(heartbeat);
    if (elements > 0) {
        pack_uint(pack, heartbeat->wall_ms);
    }
    if (elements > 1) {
        pack_array(pack, 2);
        pack_uuid(pack, &heartbeat->access_on);
        pack_bin(pack, heartbeat->access_held);
    }
    if (elements > 2) {
        pack_text_within(pack, heartbeat->alarms, PEER_ALARMS_BYTES_MAX);
    }
    if (elements > 3) {
        pack_uint(pack, heartbeat->pace);
    }
    if (elements > 4) {
        pack_bool(pack, heartbeat->is_low_on_space);
    }
}

static void pack_refuse(struct pack *pack, const struct peer_refuse *refuse)
{
    pack_uint(pack, refuse->code);
    pack_text_within(pack, refuse->text, PEER_TEXT_BYTES_MAX);
}

static void pack_of_series(struct pack *pack, const struct peer_message *message)
{
    if (message->kind == PEER_VOTING) {
        pack_voting(pack, &message->voting);
    } else if (message->kind == PEER_NUMBERED) {
        pack_numbered(pack, &message->numbered);
    } else {
        pack_judged(pack, &message->judged);
    }
}

static void pack_of_tags(struct pack *pack, const struct peer_message *message)
{
    if (message->kind == PEER_TAG_ANSWER) {
        pack_uint(pack, message->tag_answer.verdict);
        pack_uint(pack, message->tag_answer.first.actor);
        pack_uint(pack, message->tag_answer.first.counter);
        pack_uint(pack, message->tag_answer.count);
        return;
    }
    uint8_t attempt[LANE_ATTEMPT_LENGTH];
    lane_attempt_encode(&message->tag.attempt, attempt);
    pack_bin(pack, bytes_of(attempt, sizeof attempt));
    pack_uint(pack, message->tag.age_ms);
    pack_uint(pack, message->tag.digest);
}

static void pack_of_forwards(struct pack *pack, const struct peer_message *message)
{
    if (message->kind == PEER_FORWARD_END) {
        pack_forward_end(pack, &message->forward_end);
    } else {
        pack_bin(pack, message->forward.message);
    }
}

static void pack_shown(struct pack *pack, const struct peer_shown *shown)
{
    pack_bool(pack, shown->asks);
    pack_bin(pack, shown->vectors);
}

static void pack_elements(struct pack *pack, const struct peer_message *message)
{
    switch (message->kind) {
    case PEER_HELLO:
        pack_hello(pack, &message->hello);
        return;
    case PEER_PROOF:
        pack_proof(pack, &message->proof);
        return;
    case PEER_NOTE:
        pack_note(pack, &message->note);
        return;
    case PEER_PROMISES:
        pack_promises(pack, &message->promises);
        return;
    case PEER_MEMBERS:
        pack_members(pack, &message->members);
        return;
    case PEER_PULL:
        pack_pull(pack, &message->pull);
        return;
    case PEER_UNPULL:
        pack_uint(pack, message->unpull.actor);
        return;
    case PEER_CREDIT:
        pack_credit(pack, &message->credit);
        return;
    case PEER_CHUNKS:
        pack_chunks(pack, &message->chunks);
        return;
    case PEER_HEARTBEAT:
        pack_heartbeat(pack, &message->heartbeat);
        return;
    case PEER_ASK:
        pack_ask(pack, &message->ask);
        return;
    case PEER_ANSWER:
        pack_answer(pack, &message->answer);
        return;
    case PEER_REFUSE:
        pack_refuse(pack, &message->refuse);
        return;
    case PEER_FORWARD:
    case PEER_FORWARDED:
    case PEER_FORWARD_END:
        pack_of_forwards(pack, message);
        return;
    case PEER_LOST:
        pack_lost(pack, &message->lost);
        return;
    case PEER_VOTING:
    case PEER_NUMBERED:
    case PEER_JUDGED:
        pack_of_series(pack, message);
        return;
    case PEER_TAG:
    case PEER_TAG_ANSWER:
        pack_of_tags(pack, message);
        return;
    case PEER_POLICIES:
        pack_policies(pack, &message->policies);
        return;
    case PEER_SHOWN:
        pack_shown(pack, &message->shown);
        return;
    case PEER_CAUSES:
    case PEER_REMOVALS:
        pack_bin(pack, message->vector);
        return;
    }
}

// How many elements there are behind kind and id.
static uint32_t elements_of(enum peer_message_kind kind)
{
    switch (kind) {
    case PEER_HELLO:
        return 14;
    case PEER_PROOF:
    case PEER_PROMISES:
    case PEER_MEMBERS:
    case PEER_UNPULL:
    case PEER_FORWARD:
    case PEER_FORWARDED:
    case PEER_CAUSES:
    case PEER_REMOVALS:
        return 1;
    case PEER_POLICIES:
        return 3;
    case PEER_NOTE:
    case PEER_CHUNKS:
    case PEER_REFUSE:
    case PEER_SHOWN:
        return 2;
    case PEER_PULL:
    case PEER_CREDIT:
    case PEER_TAG:
        return 3;
    case PEER_TAG_ANSWER:
    case PEER_FORWARD_END:
    case PEER_LOST:
        return 4;
    case PEER_HEARTBEAT:
        return 0;
    case PEER_ASK:
        return 5;
    case PEER_ANSWER:
        return 8;
    case PEER_VOTING:
        return 12;
    case PEER_NUMBERED:
        return 6 + CONDITIONS_ELEMENTS;
    case PEER_JUDGED:
        return 4 + VERDICT_ELEMENTS;
    }
    assert(!"a kind of message between members");
    return 0;
}

// What stands in place of the id.
static uint64_t id_of(const struct peer_message *message)
{
    switch (message->kind) {
    case PEER_ASK:
        return message->ask.token;
    case PEER_ANSWER:
        return message->answer.token;
    case PEER_FORWARD:
    case PEER_FORWARDED:
        return message->forward.channel;
    case PEER_FORWARD_END:
        return message->forward_end.channel;
    case PEER_NUMBERED:
        return message->numbered.token;
    case PEER_JUDGED:
        return message->judged.token;
    case PEER_TAG:
        return message->tag.token;
    case PEER_TAG_ANSWER:
        return message->tag_answer.token;
    case PEER_HELLO:
    case PEER_PROOF:
    case PEER_NOTE:
    case PEER_PROMISES:
    case PEER_MEMBERS:
    case PEER_PULL:
    case PEER_UNPULL:
    case PEER_CREDIT:
    case PEER_CHUNKS:
    case PEER_HEARTBEAT:
    case PEER_REFUSE:
    case PEER_LOST:
    case PEER_VOTING:
    case PEER_CAUSES:
    case PEER_REMOVALS:
    case PEER_POLICIES:
    case PEER_SHOWN:
        break;
    }
    return 0;
}

int peer_encode(const struct peer_message *message, struct buffer *out)
{
    struct pack pack;
    uint32_t elements = elements_of(message->kind);
    elements += message->kind == PEER_HELLO ? hello_tail_elements(&message->hello) : 0;
    elements += message->kind == PEER_HEARTBEAT ? heartbeat_elements(&message->heartbeat) : 0;
    elements += message->kind == PEER_ANSWER ? answer_tail_elements(&message->answer) : 0;
    elements += message->kind == PEER_NUMBERED && message->numbered.steps.length > 0;
    elements += message->kind == PEER_JUDGED && message->judged.results.length > 0;
    envelope_pack(&pack, out, 2 + elements, message->kind, id_of(message));
    pack_elements(&pack, message);
    return envelope_finish(&pack, 0);
}

int peer_encode_chunks_head(const struct peer_message *message, size_t chunks_length,
                            struct buffer *out)
{
    assert(message->kind == PEER_CHUNKS);
    struct pack pack;
    envelope_pack(&pack, out, 2 + elements_of(PEER_CHUNKS), PEER_CHUNKS, 0);
    pack_uint(&pack, message->chunks.actor);
    pack_bin_head(&pack, chunks_length);
    return envelope_finish(&pack, chunks_length);
}

int peer_encode_forward_head(const struct peer_message *message, size_t message_length,
                             struct buffer *out)
{
    assert(message->kind == PEER_FORWARD || message->kind == PEER_FORWARDED);
    struct pack pack;
    envelope_pack(&pack, out, 2 + elements_of(message->kind), message->kind, id_of(message));
    pack_bin_head(&pack, message_length);
    return envelope_finish(&pack, message_length);
}
