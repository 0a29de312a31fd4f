// Judges tags and local keys. All attempts of a tagged produce are one produce of the history, so
// the other checkers demand that it is stored once, and that its answers name the stored id.
#pragma once

#include "proto/model/requests/produce_tag.h"
#include "proto/model/requests/reply.h"

struct history_produce;
struct machine;
struct world;

// An attempt of this produce is being sent to the machine.
void once_note_attempt(struct world *world, uint32_t number, unsigned machine,
                       const struct produce_tag *tag);

// The machine has stored the first event of a produce with attempts. From now on, the produce
// counts as sent to that machine.
void once_note_stored(struct world *world, uint32_t number, const struct machine *writer);

// A machine stores the produce a second time. Fails the run, or ends it with an exception.
void once_judge_double(struct world *world, uint32_t number, const struct machine *writer);

// Judges the answer "repeated" to a produce with a local key. Returns the produce that it names,
// or UINT32_MAX after a violation.
uint32_t once_check_key_answer(struct world *world, uint32_t number,
                               const struct reply_produced *told);

// Call it when a produce with `pipeline` is acknowledged.
void once_check_order(struct world *world, uint32_t number);

struct refused_attempt {
    uint32_t produce;
    unsigned machine;
    int64_t sent_ns;
    const struct produce_tag *tag;
    bool is_duplicated; // the network has delivered this attempt twice, or will
    const struct reply *reply;
};

// Judges WIRE_OUT_OF_REACH and WIRE_UNSETTLED, and accepts any other error.
void once_check_refusal(struct world *world, const struct refused_attempt *refused);

// The client has repeated the produce for REPEAT_PATIENCE_MS in vain, last at this machine.
void once_check_given_up(struct world *world, uint32_t number, unsigned machine);
