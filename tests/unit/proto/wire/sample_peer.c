// As sample_message.c: numbers of every length, texts of every length that is allowed, a few
// entries or many. Entries are kept in the sample's arena, at addresses that suit any type.

#include "tests/unit/proto/wire/sample_peer.h"

#include <check.h>

#include "proto/base/limits.h"

const enum peer_message_kind PEER_KINDS[] = {
    PEER_HELLO,    PEER_PROOF,      PEER_NOTE,      PEER_PROMISES,    PEER_MEMBERS, PEER_PULL,
    PEER_UNPULL,   PEER_CREDIT,     PEER_CHUNKS,    PEER_HEARTBEAT,   PEER_ASK,     PEER_ANSWER,
    PEER_REFUSE,   PEER_FORWARD,    PEER_FORWARDED, PEER_FORWARD_END, PEER_LOST,    PEER_VOTING,
    PEER_NUMBERED, PEER_JUDGED,     PEER_REMOVALS,  PEER_POLICIES,    PEER_CAUSES,  PEER_SHOWN,
    PEER_TAG,      PEER_TAG_ANSWER,
};
const size_t PEER_KINDS_COUNT = sizeof PEER_KINDS / sizeof PEER_KINDS[0];

static uint64_t number(struct sample *sample, unsigned bits)
{
    uint64_t length = random_below(&sample->random, bits + 1);
    return length == 0 ? 0 : random_u64(&sample->random) >> (64 - length);
}

static uint16_t actor(struct sample *sample)
{
    uint16_t some = (uint16_t)number(sample, 16);
    return some == 0 ? 1 : some;
}

static bool toss(struct sample *sample)
{
    return random_below(&sample->random, 2) == 1;
}

static void *keep(struct sample *sample, size_t length)
{
    sample->used = (sample->used + 15) / 16 * 16;
    ck_assert_uint_le(length, SAMPLE_ARENA_BYTES - sample->used);
    void *kept = sample->arena + sample->used;
    sample->used += length;
    return kept;
}

static struct bytes text(struct sample *sample, size_t length_max)
{
    size_t length = random_below(&sample->random, length_max + 1);
    if (toss(sample)) {
        length %= 20;
    }
    uint8_t *data = keep(sample, length);
    random_bytes(&sample->random, data, length);
    return bytes_of(data, length);
}

static struct uuid uuid(struct sample *sample)
{
    struct uuid some;
    random_bytes(&sample->random, some.bytes, sizeof some.bytes);
    some.bytes[0] |= 1;
    return some;
}

static struct hash128 hash(struct sample *sample)
{
    struct hash128 some;
    random_bytes(&sample->random, some.bytes, sizeof some.bytes);
    return some;
}

static uint32_t entries_count(struct sample *sample)
{
    bool is_full = random_below(&sample->random, 32) == 0;
    return is_full ? PEER_ENTRIES_MAX : (uint32_t)random_below(&sample->random, 20);
}

// The actor of the next of `left` entries, the last of which was `before`.
static uint16_t next_actor(struct sample *sample, uint16_t before, uint32_t left)
{
    uint64_t room = (uint64_t)ACTORS_MAX - before - left;
    return (uint16_t)(before + 1 + random_below(&sample->random, room / (left + 1) + 1));
}

static void sample_hello(struct sample *sample, struct peer_hello *hello)
{
    hello->version_min = (uint32_t)number(sample, 32);
    hello->version_max = (uint32_t)number(sample, 32);
    hello->abilities = (uint32_t)number(sample, 32);
    hello->server_version = text(sample, NAME_BYTES_MAX);
    hello->cluster_name = text(sample, NAME_BYTES_MAX);
    hello->cluster = toss(sample) ? uuid(sample) : (struct uuid){0};
    hello->node = uuid(sample);
    hello->actor = (uint16_t)number(sample, 16);
    hello->wanted = (uint16_t)number(sample, 16);
    hello->is_founder = toss(sample);
    hello->run_number = number(sample, 64);
    hello->runs_count = (uint32_t)(1 + random_below(&sample->random, RUNS_REMEMBERED_MAX));
    for (uint32_t i = 0; i < hello->runs_count; i++) {
        hello->runs[i] = number(sample, 64);
    }
    hello->address = text(sample, PEER_ADDRESS_BYTES_MAX);
    random_bytes(&sample->random, hello->nonce, sizeof hello->nonce);
    hello->access_on.bytes[0] = (uint8_t)(1 + number(sample, 7));
    hello->access_held = text(sample, NAME_BYTES_MAX);
    hello->format = (uint32_t)number(sample, 32) | 2;
}

static void sample_note(struct sample *sample, struct peer_note *note)
{
    note->flags = (uint32_t)number(sample, 32);
    note->count = entries_count(sample);
    struct note_entry *entries = keep(sample, note->count * sizeof *entries);
    uint16_t before = 0;
    for (uint32_t i = 0; i < note->count; i++) {
        before = next_actor(sample, before, note->count - i);
        entries[i] = (struct note_entry){
            .actor = before, .counter = number(sample, 63), .hash = hash(sample)};
    }
    note->entries = entries;
}

static void sample_promises(struct sample *sample, struct peer_promises *promises)
{
    promises->count = entries_count(sample);
    struct promise *entries = keep(sample, promises->count * sizeof *entries);
    uint16_t before = 0;
    for (uint32_t i = 0; i < promises->count; i++) {
        before = next_actor(sample, before, promises->count - i);
        uint64_t counter = number(sample, 63);
        entries[i] = (struct promise){.actor = before,
                                      .counter = counter,
                                      .head = random_below(&sample->random, counter + 1)};
    }
    promises->entries = entries;
}

static void sample_members(struct sample *sample, struct peer_members *members)
{
    members->count = (uint32_t)random_below(&sample->random, 20);
    struct member_note *entries = keep(sample, members->count * sizeof *entries);
    members->entries = entries;
    for (uint32_t i = 0; i < members->count; i++) {
        entries[i] = (struct member_note){
            .node = uuid(sample),
            .actor = (uint16_t)number(sample, 16),
            .run = {.number = number(sample, 64), .random = number(sample, 64)},
            .is_reachable = toss(sample),
            .address = text(sample, PEER_ADDRESS_BYTES_MAX),
            .sends_late = toss(sample),
        };
    }
}

static void sample_answer(struct sample *sample, struct peer_answer *answer)
{
    *answer = (struct peer_answer){
        .token = number(sample, 64),
        .result = (enum peer_answer_result)random_below(&sample->random, ANSWER_LATER + 1),
        .actor = (uint16_t)number(sample, 16),
        .counter = number(sample, 63),
        .hash = hash(sample),
        .promised = number(sample, 63),
        .cluster = uuid(sample),
        .text = text(sample, PEER_TEXT_BYTES_MAX),
        .chunk = text(sample, 70000),
    };
    answer->counter += answer->counter == 0;
    answer->swept_first = 1 + answer->counter / 2;
    answer->is_ticking = true; // so that the last element is there
}

static void sample_forward_end(struct sample *sample, struct peer_forward_end *end)
{
    end->channel = number(sample, 64);
    end->is_senders = toss(sample);
    end->untaken = text(sample, 3000);
    end->farewell = toss(sample) ? 0 : (uint32_t)number(sample, 32);
    end->received = number(sample, 64);
}

static void sample_voting(struct sample *sample, struct peer_voting *voting)
{
    *voting = (struct peer_voting){
        .step = (enum voting_step)number(sample, 2),
        .series = actor(sample),
        .flags = (uint32_t)number(sample, 32),
        .incarnation = number(sample, 62),
        .ballot = {.round = number(sample, 62), .random = number(sample, 64)},
        .serial = number(sample, 64),
        .head = number(sample, 62),
        .hash = hash(sample),
        .other = {.round = number(sample, 62), .random = number(sample, 64)},
        .slot = text(sample, 700),
    };
}

static void sample_lost(struct sample *sample, struct peer_lost *lost)
{
    *lost = (struct peer_lost){
        .actor = actor(sample),
        .first = 1 + number(sample, 40),
        .hash = hash(sample),
    };
    lost->last = lost->first + number(sample, 62);
}

static void sample_ask(struct sample *sample, struct peer_ask *ask)
{
    *ask = (struct peer_ask){
        .token = number(sample, 64),
        .kind = (enum peer_ask_kind)number(sample, 32),
        .actor = actor(sample),
        .counter = number(sample, 63),
        .node = uuid(sample),
        .address = text(sample, PEER_ADDRESS_BYTES_MAX),
    };
}

static void sample_numbered(struct sample *sample, struct peer_numbered *numbered)
{
    numbered->token = number(sample, 64);
    numbered->flags = (uint32_t)number(sample, 32);
    numbered->ballot.round = number(sample, 63);
    numbered->ballot.random = number(sample, 64);
    numbered->clock = number(sample, 63);
    sample_conditions(sample, &numbered->conditions);
    numbered->events_count = (uint32_t)number(sample, 32);
    numbered->events = text(sample, 70000);
    numbered->steps = bytes_of_text("steps");
}

static void sample_judged(struct sample *sample, struct peer_judged *judged)
{
    judged->token = number(sample, 64);
    judged->error = (uint32_t)number(sample, 32);
    judged->text = text(sample, PEER_TEXT_BYTES_MAX);
    judged->head.actor = (uint16_t)number(sample, 16);
    judged->head.counter = number(sample, 63);
    sample_verdict(sample, &judged->verdict);
    judged->results = bytes_of_text("results");
}

static void sample_refuse(struct sample *sample, struct peer_refuse *refuse)
{
    refuse->code = (uint32_t)number(sample, 32);
    refuse->text = text(sample, PEER_TEXT_BYTES_MAX);
}

static void sample_credit(struct sample *sample, struct peer_credit *credit)
{
    *credit = (struct peer_credit){.bytes = number(sample, 30),
                                   .actor = (uint16_t)number(sample, 16),
                                   .counter = number(sample, 63)};
}

static void sample_policies(struct sample *sample, struct peer_policies *policies)
{
    policies->serial = number(sample, 63);
    policies->receipt = number(sample, 63);
    policies->changes = text(sample, 1000);
}

static void sample_heartbeat(struct sample *sample, struct peer_heartbeat *heartbeat)
{
    heartbeat->wall_ms = 1 + number(sample, 50);
    heartbeat->access_on.bytes[0] = (uint8_t)(1 + number(sample, 7));
    heartbeat->access_held = text(sample, NAME_BYTES_MAX);
    heartbeat->has_alarms = true;
    heartbeat->alarms = text(sample, NAME_BYTES_MAX);
    heartbeat->pace = number(sample, 40);
    heartbeat->is_low_on_space = true;
}

static void sample_pull(struct sample *sample, struct peer_pull *pull)
{
    *pull = (struct peer_pull){actor(sample), .from = number(sample, 63), .hash = hash(sample)};
}

static void sample_chunks(struct sample *sample, struct peer_chunks *chunks)
{
    *chunks = (struct peer_chunks){.actor = actor(sample), .chunks = text(sample, 70000)};
}

static void sample_forward(struct sample *sample, struct peer_forward *forward)
{
    forward->channel = number(sample, 64);
    forward->message = text(sample, 70000);
}

static void sample_of_tags(struct sample *sample, struct peer_message *message_out)
{
    if (message_out->kind == PEER_TAG) {
        message_out->tag = (struct peer_tag){
            .token = number(sample, 32),
            .attempt = sample_attempt(sample),
            .age_ms = (uint32_t)number(sample, 32),
            .digest = number(sample, 64),
        };
        return;
    }
    struct peer_tag_answer *answer = &message_out->tag_answer;
    answer->token = number(sample, 32);
    answer->verdict = (enum tag_verdict)number(sample, 2);
    if (answer->verdict == TAG_FOUND) {
        answer->first.counter = 1 + number(sample, 60);
        answer->first.actor = (uint16_t)(1 + number(sample, 15));
        answer->count = (uint32_t)(1 + number(sample, 31));
    }
}

static void sample_of_writes(struct sample *sample, struct peer_message *message_out)
{
    if (message_out->kind == PEER_VOTING) {
        sample_voting(sample, &message_out->voting);
    } else if (message_out->kind == PEER_NUMBERED) {
        sample_numbered(sample, &message_out->numbered);
    } else if (message_out->kind == PEER_JUDGED) {
        sample_judged(sample, &message_out->judged);
    } else if (message_out->kind == PEER_POLICIES) {
        sample_policies(sample, &message_out->policies);
    } else {
        sample_of_tags(sample, message_out);
    }
}

void sample_peer(struct sample *sample, enum peer_message_kind kind,
                 struct peer_message *message_out)
{
    sample->used = 0;
    *message_out = (struct peer_message){.kind = kind};
    switch (kind) {
    case PEER_HEARTBEAT:
        sample_heartbeat(sample, &message_out->heartbeat);
        return;
    case PEER_HELLO:
        sample_hello(sample, &message_out->hello);
        return;
    case PEER_PROOF:
        message_out->proof.mac = bytes_of(keep(sample, 32), toss(sample) ? 32 : 0);
        return;
    case PEER_NOTE:
        sample_note(sample, &message_out->note);
        return;
    case PEER_PROMISES:
        sample_promises(sample, &message_out->promises);
        return;
    case PEER_MEMBERS:
        sample_members(sample, &message_out->members);
        return;
    case PEER_PULL:
        sample_pull(sample, &message_out->pull);
        return;
    case PEER_UNPULL:
        message_out->unpull.actor = actor(sample);
        return;
    case PEER_CREDIT:
        sample_credit(sample, &message_out->credit);
        return;
    case PEER_CHUNKS:
        sample_chunks(sample, &message_out->chunks);
        return;
    case PEER_ASK:
        sample_ask(sample, &message_out->ask);
        return;
    case PEER_ANSWER:
        sample_answer(sample, &message_out->answer);
        return;
    case PEER_REFUSE:
        sample_refuse(sample, &message_out->refuse);
        return;
    case PEER_FORWARD:
    case PEER_FORWARDED:
        sample_forward(sample, &message_out->forward);
        return;
    case PEER_FORWARD_END:
        sample_forward_end(sample, &message_out->forward_end);
        return;
    case PEER_VOTING:
    case PEER_NUMBERED:
    case PEER_JUDGED:
    case PEER_POLICIES:
    case PEER_TAG:
    case PEER_TAG_ANSWER:
        sample_of_writes(sample, message_out);
        return;
    case PEER_SHOWN:
        message_out->shown.asks = number(sample, 1) != 0;
        message_out->shown.vectors = text(sample, 1000);
        return;
    case PEER_CAUSES:
    case PEER_REMOVALS:
        message_out->vector = text(sample, 1000);
        return;
    case PEER_LOST:
        sample_lost(sample, &message_out->lost);
    }
}
