// Messages between members, in words.
#include <inttypes.h>
#include <stdio.h>

#include "proto/model/events/chunk.h"
#include "proto/wire/peer_wire.h"
#include "tests/simulation/harness/memory.h"
#include "tests/simulation/harness/narration.h"

static const char *const ASKS[] = {
    [ASK_ADMIT] = "admit me",
    [ASK_CONSENT] = "may it become that actor",
    [ASK_JOINED] = "I have joined",
    [ASK_HEAD] = "how much do you hold of it",
    [ASK_FENCE] = "apply no more of it",
    [ASK_CHUNK] = "that chunk, to mend mine",
    [ASK_NOTE] = "all that you hold",
    [ASK_RETIRE] = "retire me",
    [ASK_HOLDS] = "may it be retired?",
    [ASK_COUNTS] = "how many events are left?",
    [ASK_SERIES] = "may it become the series?",
    [ASK_ECHO] = "answer at once",
};
#define ASKS_COUNT (sizeof ASKS / sizeof ASKS[0])

static void say_vector(const struct peer_note *note)
{
    for (uint32_t i = 0; i < note->count; i++) {
        printf("%s%" PRIu64 ".%u", i > 0 ? ", " : "", note->entries[i].counter,
               note->entries[i].actor);
    }
}

static void say_promises(const struct peer_promises *promises)
{
    for (uint32_t i = 0; i < promises->count; i++) {
        printf("%s%" PRIu64 ".%u", i > 0 ? ", " : "", promises->entries[i].counter,
               promises->entries[i].actor);
    }
}

static void say_ask(const struct peer_ask *ask)
{
    printf("asks (%" PRIu64 "): %s; actor %u, counter %" PRIu64, ask->token,
           (unsigned)ask->kind < ASKS_COUNT && ASKS[ask->kind] ? ASKS[ask->kind] : "?", ask->actor,
           ask->counter);
}

static void say_answer(const struct peer_answer *answer)
{
    static const char *const RESULTS[] = {"yes", "no", "not now"};
    printf("answers (%" PRIu64 "): %s; actor %u, counter %" PRIu64 "%s%.*s", answer->token,
           answer->result <= ANSWER_LATER ? RESULTS[answer->result] : "?", answer->actor,
           answer->counter, answer->text.length > 0 ? ": " : "", (int)answer->text.length,
           answer->text.length > 0 ? (const char *)answer->text.data : "");
}

static void say_tag(const struct peer_tag *tag)
{
    printf("asks (%" PRIu64 ") for attempts %" PRIu64 " to %" PRIu64 " of lane %08x, %u ms old",
           tag->token, tag->attempt.first, tag->attempt.number, load_be32(tag->attempt.lane.bytes),
           tag->age_ms);
}

static void say_tag_answer(const struct peer_tag_answer *answer)
{
    static const char *const VERDICTS[] = {
        [TAG_ABSENT] = "none is stored, and none will be",
        [TAG_FOUND] = "one is stored",
        [TAG_UNSETTLED] = "it will never know",
        [TAG_LATER] = "it cannot tell now",
    };
    printf("answers (%" PRIu64 ") about attempts: %s", answer->token,
           answer->verdict <= TAG_LATER ? VERDICTS[answer->verdict] : "?");
    if (answer->verdict == TAG_FOUND) {
        printf(" as %" PRIu64 ".%u", answer->first.counter, answer->first.actor);
    }
}

static void say_other(const struct peer_message *message)
{
    static const char *const NAMES[] = {
        [PEER_HELLO - PEER_HELLO] = "says hello",
        [PEER_PROOF - PEER_HELLO] = "proves that it knows the secret",
        [PEER_MEMBERS - PEER_HELLO] = "says which members there are",
        [PEER_HEARTBEAT - PEER_HELLO] = "is alive",
        [PEER_FORWARD - PEER_HELLO] = "passes on what a client asked",
        [PEER_FORWARDED - PEER_HELLO] = "passes back what its client is to get",
        [PEER_FORWARD_END - PEER_HELLO] = "ends what it passed on for a client",
        [PEER_CAUSES - PEER_HELLO] = "names the causes of its next events",
        [PEER_SHOWN - PEER_HELLO] = "says which events it shows",
    };
    unsigned kind = message->kind - PEER_HELLO;
    bool is_named = kind < sizeof NAMES / sizeof NAMES[0] && NAMES[kind];
    printf("%s", is_named ? NAMES[kind] : "says something new");
}

static void say_message(const struct peer_message *message)
{
    if (message->kind == PEER_NOTE) {
        printf("holds ");
        say_vector(&message->note);
    } else if (message->kind == PEER_PROMISES) {
        printf("promises that nothing is issued any more up to ");
        say_promises(&message->promises);
    } else if (message->kind == PEER_PULL) {
        printf("wants actor %u from %" PRIu64 " on", message->pull.actor, message->pull.from);
    } else if (message->kind == PEER_UNPULL) {
        printf("wants no more of actor %u", message->unpull.actor);
    } else if (message->kind == PEER_LOST) {
        printf("says that %" PRIu64 " to %" PRIu64 " of actor %u are lost", message->lost.first,
               message->lost.last, message->lost.actor);
    } else if (message->kind == PEER_NUMBERED) {
        printf("passes request %" PRIu64 " to the leader of ballot %" PRIu64
               ": %u events, flags %u",
               message->numbered.token, message->numbered.ballot.round,
               message->numbered.events_count, message->numbered.flags);
    } else if (message->kind == PEER_JUDGED) {
        printf("answers request %" PRIu64 ": error %u, outcome %u, number %" PRIu64
               ", head %" PRIu64,
               message->judged.token, message->judged.error, message->judged.verdict.outcome,
               message->judged.verdict.number, message->judged.head.counter);
    } else if (message->kind == PEER_VOTING) {
        static const char *const steps[] = {"status", "prepare", "accept", "vote"};
        const struct peer_voting *voting = &message->voting;
        printf("%s of series %u: ballot %" PRIu64 ", serial %" PRIu64 ", head %" PRIu64
               ", flags %u, slot of %zu bytes",
               steps[voting->step], voting->series, voting->ballot.round, voting->serial,
               voting->head, voting->flags, voting->slot.length);
    } else if (message->kind == PEER_CREDIT) {
        printf("can take %" PRIu64 " bytes more; holds %" PRIu64 ".%u", message->credit.bytes,
               message->credit.counter, message->credit.actor);
    } else if (message->kind == PEER_ASK) {
        say_ask(&message->ask);
    } else if (message->kind == PEER_ANSWER) {
        say_answer(&message->answer);
    } else if (message->kind == PEER_TAG) {
        say_tag(&message->tag);
    } else if (message->kind == PEER_TAG_ANSWER) {
        say_tag_answer(&message->tag_answer);
    } else if (message->kind == PEER_REFUSE) {
        printf("ends the connection: %s, %.*s",
               peer_refusal_name((enum peer_refusal)message->refuse.code),
               (int)message->refuse.text.length, (const char *)message->refuse.text.data);
    } else {
        say_other(message);
    }
}

static void narrate_chunks(const struct world *world, unsigned from, unsigned to,
                           struct bytes chunks)
{
    struct chunk_header header;
    struct bytes chunk;
    while (chunks.length > 0 && chunk_next(&chunks, &header, &chunk) == 0) {
        struct event_id first = {.counter = header.first, .actor = header.actor};
        narrate_events(world, first, chunk_last(&header), "is sent by m%u to m%u", from, to);
    }
}

void narrate_message(const struct world *world, unsigned from, unsigned to, struct bytes message)
{
    struct peer_scratch scratch = {0};
    struct peer_message decoded;
    struct reason reason;
    if (peer_decode(message, &scratch, &decoded, &reason) == 0) {
        if (decoded.kind == PEER_CHUNKS) {
            narrate_chunks(world, from, to, decoded.chunks.chunks);
        } else if (decoded.kind == PEER_ANSWER && decoded.answer.chunk.length > 0) {
            narrate_chunks(world, from, to, decoded.answer.chunk);
        }
        if (world->is_traced && decoded.kind != PEER_CHUNKS) {
            printf("%12.6f    m%u to m%u: ", (double)world->schedule.now.ns / 1e9, from, to);
            say_message(&decoded);
            printf("\n");
        }
    }
    peer_scratch_deinit(&scratch);
}
