// One question of a reader, and all that an observer knows of its answer: what was produced, and
// what the node that is asked holds for certain.
//
// question.c: what is asked; question_answer.c: answers of one message; question_stream.c: what
// subscriptions are given.
#pragma once

#include "proto/base/random.h"
#include "proto/model/requests/reply.h"
#include "proto/model/requests/request.h"
#include "tests/simulation/checks/stream.h"

struct machine;

struct question {
    struct world *world;
    struct machine *machine;
    uint32_t life;          // of the machine
    uint64_t id;            // of the request; 0: nothing is asked
    char who[160];          // and what, for complaints
    struct request request; // its views point into the question
    struct wanted wanted;
    struct instant asked_at;
    bool was_catching_up;          // the node, when it was asked
    uint16_t actor;                // under which the node served then; 0 if it had none
    struct version_vector settled; // it had held this for a moment when it was asked
    struct version_vector floor;   // it serves all of this when it answers
    struct version_vector after;   // and this, or refuses after so long
    uint32_t after_ms;
    struct buffer after_encoded;
    const char *after_name; // NAMESPACES

    // SUBSCRIBE
    struct stream stream;
    struct version_vector start; // AT_CURSOR
    struct version_vector end;   // CURSOR; NOW: it held no more when it began
    struct buffer start_encoded;
    struct buffer end_encoded;
    struct event_id last; // in the replay
    uint64_t received;
    bool takes_notices; // of removed events; otherwise an error comes in their place
    bool is_slow;       // it grants credit late, so that removals come in the middle of its replay
    uint64_t credit_owed;
    bool has_begun;
    bool is_live; // what it held at the start has come
    bool is_stopped;
};

// What the machine holds now, as its commits were seen.
void machine_holding(const struct machine *machine, struct version_vector *out);

// The most that the node can have held when it answered. An answer may arrive after a restart in
// which the node has lost its last chunks.
void question_most_held(const struct question *question, struct version_vector *out);

// Zero-initialised is none. `floor` is what the machine has held for a moment.
void question_choose(struct question *question, struct world *world, struct machine *machine,
                     uint64_t id, const struct version_vector *floor, struct random *random);
void question_end(struct question *question);

// Returns whether it is over.
bool question_take(struct question *question, const struct reply *reply);

// Checks that an event of the answer does not lie after a seal that the node had before.
void question_check_seal(const struct question *question, struct event_id id);

// A sound node answers in time.
void question_check_patience(const struct question *question);

// --- question_answer.c

// GET, LAST, NEIGHBOR, NAMESPACES. `reply` is what was asked for, or NOT_FOUND.
void question_judge_answer(struct question *question, const struct reply *reply);

// --- question_stream.c

// Checks an error WIRE_GONE.
void question_judge_gone(struct question *question, const struct reply *reply);

// Returns whether it is over.
bool question_judge_stream(struct question *question, const struct reply *reply);
