// The functions that the files of the copier share.
#pragma once

#include "client-cli/link/copier.h"

enum { COPIER_TEXT_SIZE = 768 }; // of a message

void copier_say(const struct copier *copier, enum copier_tone tone, const char *format, ...)
    PRINTF_LIKE(3, 4);

// Says nothing if the same text was said since the link last worked. Each try would repeat it.
void copier_say_once(struct copier *copier, enum copier_tone tone, const char *format, ...)
    PRINTF_LIKE(3, 4);

// Warns, and sets the step COPIER_STOP.
void copier_stop(struct copier *copier, int status, const char *format, ...) PRINTF_LIKE(3, 4);

// The state of a cluster forbids going on. A reset stops. A link waits and looks again, because a
// restore, another node or a reset may end that state.
void copier_refuse(struct copier *copier, struct instant now, const char *format, ...)
    PRINTF_LIKE(3, 4);

// Forgets the batch, and sets the step COPIER_CONNECT.
void copier_start_over(struct copier *copier, struct instant at);

// Sets the step COPIER_CONNECT after a failure, and keeps the work that the line has carried.
void copier_carry_over(struct copier *copier, struct instant at);

// Notes a failure of the present step. Returns whether the line has made progress before it.
bool copier_carry_note_failure(struct copier *copier, struct instant now);

// Whether the kept work goes on from this position, which is as in copier_on_position. If not, it
// is forgotten.
bool copier_carry_fits(struct copier *copier, uint64_t version, const struct weir_event *newest,
                       struct instant now);

// Forgets the batch, and the place up to which the source was read.
void copier_carry_forget(struct copier *copier);

// An interval of the link: `usual_ms`, or less if the heartbeat is shorter.
struct duration copier_interval(const struct copier *copier, int64_t usual_ms);

// Replaces *text by a copy of `value`, which may be NULL. ERR_MEMORY.
int copier_set_text(char **text, const char *value) MUST_CHECK;

// Whether this is a reset with --from or --since.
static inline bool copier_review_has_new_start(const struct copier *copier)
{
    return copier->config.is_reset && copier->config.has_start;
}

// Adds the events of a position or a bookmark to `next.earlier`. ERR_MEMORY.
int copier_review_remember(struct copier *copier, const char *patterns,
                           const char *cursor) MUST_CHECK;

// Sets the step COPIER_REVIEW. `next.earlier` must have all events that are known to be copied.
// ERR_MEMORY.
int copier_review_begin(struct copier *copier) MUST_CHECK;

// Writes the problem and the remedy. `id` is the event's id at the source.
void copier_echo_describe_twins(const struct link_lineage *copy, struct weir_id id,
                                char out[LINK_STUCK_SIZE]);

// The next event of each route is then looked up at the target again.
void copier_echo_forget_routes(struct copier *copier);

// Forgets the halt, because the source is a new one, or a reset has ended it.
void copier_halt_clear(struct copier *copier);

void copier_safety_note_subscribed(struct copier *copier);
void copier_safety_note_stored(struct copier *copier);

// Makes the next subscriptions ask for dense safe points. Returns whether the present one has only
// sparse points.
bool copier_safety_want_dense(struct copier *copier);

// Whether a new subscription would be faster, because dense safe points are no longer needed.
bool copier_safety_is_too_dense(const struct copier *copier);

// Forgets all stalls, because the source is a new one.
void copier_stall_clear(struct copier *copier);
void copier_stall_note_subscribed(struct copier *copier);

// The source has delivered an event with this counter.
void copier_stall_note_passed(struct copier *copier, uint64_t counter);

// Makes the copy of an event, unless that has come from the target. The outcomes are those of
// link_copy_init. It may also set the obstacle, and then returns LINK_COPY_LEFT_OUT.
int copier_echo_make_copy(struct copier *copier, const struct weir_event *event,
                          const struct weir_event *original, uint64_t utc_ms,
                          struct link_copy *copy_out, struct reason *reason) MUST_CHECK;
