// Checks that no reader gets an event before one of its causes. The causes of a produce are the
// events that its node had shown or acknowledged to any client when it was sent, and their causes.
#pragma once

#include "proto/model/events/version_vector.h"

struct history_event;
struct history_produce;
struct machine;
struct world;

// Returns NULL for large clusters and dialogues. The other functions then do nothing.
struct cause_book *cause_book_new(const struct world *world);
void cause_book_free(struct cause_book *book); // accepts NULL

// --- What clients see

// The machine has shown or acknowledged the event, for a request that was sent at `asked_ns`.
void causes_note_shown(struct world *world, unsigned machine, struct event_id id, int64_t asked_ns);
// Fills in the causes of a produce that is being sent.
void causes_note_sent(struct world *world, struct history_produce *produce);
void causes_note_acknowledged(struct world *world, const struct history_produce *produce);

// --- What machines do, which matters only for the exceptions

// A coordinator has sent it a job. Its wait for that event begins even if no worker gets the job.
void causes_note_relayed(const struct machine *machine, struct event_id id);

// Call it after each turn of the machine.
void causes_observe_turn(const struct machine *machine);

// Call it before the machine's count of this actor's chunks rises.
void causes_note_chunk(const struct machine *machine, uint16_t actor, bool is_received);
// Call it after the machine has crashed, frozen or thawed.
void causes_note_pause(const struct machine *machine);
// Call it when the machine starts, before its recovered chunks are noted.
void causes_note_start(const struct machine *machine);

// --- Verdicts

// Returns the last cause in each strand. The vector is valid until the next produce.
const struct version_vector *causes_of(const struct world *world,
                                       const struct history_event *event);

// The machine has given `effect` to a reader before `cause`. Fails the run or counts an exception.
void causes_judge_reversal(struct world *world, unsigned machine, const char *who,
                           struct event_id effect, struct event_id cause);

// The last cause in one strand of all events that a reader has had.
struct passed_cause {
    uint64_t counter;
    struct event_id effect;
    int64_t at_ns; // when the effect came
};

// For readers whose next events are not known in advance. Zero-initialised is empty.
struct passed_causes {
    struct passed_cause *by_actor;
    uint32_t capacity;
};
void passed_causes_deinit(struct passed_causes *passed); // leaves it empty

// Adds the causes of an issued event. Returns NULL, or else the entry of an effect of this event
// that came earlier, which is valid until the next call.
const struct passed_cause *passed_causes_take(struct passed_causes *passed,
                                              const struct world *world, struct event_id id);

// Sets `out` to the events that the machine must show now. It may hold others back only while it
// lacks an event, and not for longer than cluster_timeout without progress.
void causes_visible(const struct machine *machine, struct version_vector *out);
