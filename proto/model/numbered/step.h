// The steps of a numbered request that trims namespaces, deletes events, or appends to several
// namespaces. The leader applies them in order and stores their effects in one slot. Each step has
// a result. The parts of a transaction are steps too. The layouts are in docs/protocol.md.
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/numbered/numbered.h"

enum {
    STEPS_MAX = 16384,          // of one request
    STEP_RESULT_LENGTH = 17,    // encoded
    STEP_MEMORY_BYTES = 256,    // the leader's plan of a step, and its result
    STEP_APPROXIMATE_MIN = 100, // an approximate trim waits until it can remove so many events
};

// Frozen numbers of the protocol. A request that has STEP_DELETE has no other kind of step.
enum step_kind {
    STEP_APPEND = 0,      // numbers and stores the request's next `count` events
    STEP_TRIM_LENGTH = 1, // keeps the newest `number` events; 0 removes all
    STEP_TRIM_BEFORE = 2, // removes the events that sort before (`time_ms`, `number`)
    STEP_DELETE = 3,      // removes the event `number`, if its time is `time_ms`

    // The parts of a transaction, which has no other steps. If a part fails, nothing is stored.
    PART_APPEND = 4,      // if `expect` holds, numbers and stores the next `count` events
    PART_CHECK = 5,       // only `expect` must hold
    PART_PLAIN = 6,       // stores the next `count` events, of any namespaces, without numbers
    PART_TRIM_KEEP = 7,   // keeps the newest `number` events; 0 removes all
    PART_TRIM_BEFORE = 8, // removes the events whose numbers are below `number`
    // Sets a timer for each of the next `count` events, whose namespace is `name`. They are due at
    // `time_ms`, or if that is 0, after `number` ms. With EXPECT_ANY they fire as numbered events.
    PART_TIMER = 9,
    PART_CANCEL = 10, // cancels the timer part_timer_id, if it waits and its target is `name`
    PART_FIRE = 11,   // stores the event of a due timer; only the leader makes this part
};

static inline bool step_kind_is_part(enum step_kind kind)
{
    return kind >= PART_APPEND && kind <= PART_FIRE;
}

static inline bool part_kind_is_timer(enum step_kind kind)
{
    return kind >= PART_TIMER && kind <= PART_FIRE;
}

static inline bool part_kind_is_trim(enum step_kind kind)
{
    return kind == PART_TRIM_KEEP || kind == PART_TRIM_BEFORE;
}

// Whether the first of these encoded steps, if there is any, is a part.
static inline bool steps_are_transaction(struct bytes steps)
{
    return steps.length > 0 && step_kind_is_part((enum step_kind)steps.data[0]);
}

// The fields that a kind does not use are zero.
struct step {
    enum step_kind kind;
    struct bytes name;       // of the namespace; at most NAMESPACE_BYTES_MAX
    bool needs_events;       // APPEND: the step is skipped if the namespace's length is 0
    bool is_approximate;     // trims: see STEP_APPROXIMATE_MIN; a trim of all events never waits
    enum expect_kind expect; // PART_APPEND, PART_CHECK; the expected version is `number`
    uint64_t count;          // APPEND: at least 1; trims: removes at most so many, unless it is 0
    uint64_t number;
    uint64_t time_ms;
};

// Returns the id of the timer that a checked PART_CANCEL names.
static inline struct event_id part_timer_id(const struct step *part)
{
    return (struct event_id){.counter = part->number, .actor = (uint16_t)part->time_ms};
}

static inline struct step part_cancel_of(struct bytes target, struct event_id timer)
{
    return (struct step){
        .kind = PART_CANCEL, .name = target, .number = timer.counter, .time_ms = timer.actor};
}

// Frozen numbers of the protocol. Only STEP_DONE changes anything. After another outcome the other
// steps still run, unless they are parts.
enum step_outcome {
    STEP_DONE = 0,
    STEP_SKIPPED = 1,    // by `needs_events`
    STEP_PLAIN_ONLY = 2, // the namespace has only plain events
    STEP_CONFLICT = 4,   // a part's expectation does not hold. 3 must not be reused
};

// A produce without steps reports STEP_PLAIN_ONLY as WIRE_REFUSED, with these words in the text.
#define TEXT_HAS_PLAIN_ONLY "has only plain events, so it cannot get numbers"

// Frozen bits of the protocol: the number in the result of a PART_TIMER.
enum timer_remark {
    TIMER_REMARK_RAISED = 1 << 0,  // it is due over a minute late, because the position is ahead
    TIMER_REMARK_DOUBTED = 1 << 1, // timers wait, because the leader doubts its clock
    // These three are only in a repeat.
    TIMER_REMARK_CHECKED = 1 << 2,   // the leader has looked for the part's first timer
    TIMER_REMARK_FOUND = 1 << 3,     // it has the id that follows from the verdict and the parts
    TIMER_REMARK_CANCELLED = 1 << 4, // it was found, and is cancelled
};

struct step_result {
    enum step_outcome outcome;
    // Numbered appends: of the first event. PART_CHECK and STEP_CONFLICT: the namespace's version,
    // after the earlier parts. Trims and deletes: how many events they have removed.
    // PART_CANCEL: 1 if the timer never fires, and 0 if it is not waiting.
    // PART_TIMER: bits of enum timer_remark.
    uint64_t number;
    uint64_t time_ms; // numbered appends: of all their events; PART_TIMER: the due time
};

// The memory that the steps of a request take while it is under way, with their plan and results.
static inline size_t steps_memory_bytes(struct bytes steps, uint32_t count)
{
    return steps.length + (size_t)count * STEP_MEMORY_BYTES;
}

// ERR_MEMORY leaves `out` as it was.
int step_append(struct buffer *out, const struct step *step) MUST_CHECK;

// Takes a step off the front. Its name points into the bytes, and is not checked. ERR_INVALID.
int step_next(struct bytes *rest, struct step *step_out) MUST_CHECK;

void step_result_encode(const struct step_result *result, uint8_t out[STEP_RESULT_LENGTH]);

// Returns the result of the step with this index, which `results` must hold.
struct step_result step_result_at(struct bytes results, size_t index);
