// A transaction is a numbered request whose steps are parts (step.h). This is what its senders and
// the nodes share: the rules for a part, the reading of results, and the words that name a part.
#pragma once

#include "proto/model/numbered/step.h"

// Checks the namespace, the expectation and the numbers of a part, and that the fields which its
// kind does not use are zero. Refuses PART_FIRE. ERR_INVALID or ERR_LIMIT, with a reason.
int part_check(const struct step *part, struct reason *reason) MUST_CHECK;

// Whether the part is a trim whose bound lies beyond the version, and reads as a date from 2010 to
// 2099. It would remove all events, so the leader refuses it.
bool part_takes_time_for_number(const struct step *part, uint64_t version);

// Sets the reason to "part 2 of 4 (/a): " and the text. `index` counts from 0; the name may be
// empty, and is left out if it is not a valid namespace. Returns `err`.
int part_reason(struct reason *reason, int err, uint32_t index, uint32_t count, struct bytes name,
                const char *format, ...) PRINTF_LIKE(6, 7);

// Counts the parts, up to and including the first malformed one.
uint32_t transaction_count_parts(struct bytes steps);

// Returns the part with this index, which the well-formed `steps` must hold.
struct step transaction_part_at(struct bytes steps, uint32_t index);

// Returns the index of the first result that is not STEP_DONE, or else the number of results.
uint32_t transaction_failed_part(struct bytes results);

// Says which part has failed, and why. `results` must have a failed part, and match `steps`.
void transaction_explain_conflict(struct bytes steps, struct bytes results, struct reason *reason);

// Returns the bits of enum timer_remark that any part has. Each of the well-formed `steps` has a
// result.
uint64_t transaction_timer_remarks(struct bytes steps, struct bytes results);

// Returns a constant ASCII text with the cause and the remedy if these remarks mean that timers
// will be late, or else NULL.
const char *timer_remarks_warning(uint64_t remarks);

// The effect of a part of a stored transaction. The fields that do not apply are zero. A repeat has
// only `part`, `count`, `is_cancelled`, and the `first` of a timer that the leader has found.
struct part_result {
    struct step part;
    struct event_id first; // of its events
    uint32_t count;
    uint64_t number;   // PART_APPEND: of its first event
    uint64_t version;  // PART_APPEND, PART_CHECK: of its namespace, after the part
    uint64_t removed;  // trims
    uint64_t due_ms;   // PART_TIMER, whose `first` is the id of its first timer
    bool is_cancelled; // PART_CANCEL; in a repeat also the first timer of a PART_TIMER
};

struct part_walk {
    struct bytes steps;
    struct bytes results;
    struct event_id next;
    bool is_repeat; // the caller sets it; the results must then have TIMER_REMARK_CHECKED
};

// `steps` are well-formed, and have a result each. `first` is that of the verdict.
static inline struct part_walk part_walk_begin(struct bytes steps, struct bytes results,
                                               struct event_id first)
{
    return (struct part_walk){.steps = steps, .results = results, .next = first};
}

// Returns false after the last part.
bool part_walk_next(struct part_walk *walk, struct part_result *result_out);
