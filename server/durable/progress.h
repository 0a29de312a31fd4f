// How far the durable subscriptions have got, as retention needs to know it.
#pragma once

#include "proto/model/subscriptions/subscription_event.h"
#include "proto/model/subscriptions/tuning.h"

struct groups;

struct progress {
    struct event_id generation;
    struct event_id origin;                    // see subscription_fold_origin
    struct subscription_definition definition; // views, valid until the next turn
    struct position done;                      // to be freed by the caller
};

// Returns false while the log is read again, because a subscription may have an outdated state.
bool groups_are_folded(const struct groups *groups);

// Whether this event is the subscription's generation, or its newest reset or deletion.
bool groups_is_decided_by(struct groups *groups, struct bytes name, struct event_id id);

// Returns the options of the subscription that this event decides, if it is a tuning.
struct tuning groups_tuned_by(struct groups *groups, struct bytes name, struct event_id id);

// Gives the start and the checkpoints in this node's log, united. ERR_NOT_FOUND and ERR_MEMORY
// leave nothing to free.
int groups_stored_progress(struct groups *groups, struct bytes name,
                           struct progress *progress_out) MUST_CHECK;

// The same, but a group that this node coordinates adds the events that no checkpoint has yet.
int groups_live_progress(struct groups *groups, struct bytes name,
                         struct progress *progress_out) MUST_CHECK;

// Visits the names of the subscriptions that may want a namespace with this prefix, or exactly this
// namespace, until `visit` returns false. Leaves out the transient ones.
typedef bool subscription_visit(void *context, struct bytes name);
void groups_visit_by_prefix(const struct groups *groups, struct bytes prefix, bool is_exact,
                            subscription_visit *visit, void *context);

// Writes the patterns of the policies whose `done_by` has this name, and returns their number. With
// a definition, it leaves out the policies that such a subscription cannot serve. The patterns are
// valid until the next turn.
typedef uint32_t policy_finder(void *context, struct bytes name,
                               const struct subscription_definition *definition,
                               struct filter_entry patterns_out[PATTERNS_MAX]);
// Returns the time from which the event's age counts, as misdatings_correct does.
typedef uint64_t timestamp_corrector(void *context, struct event_id id, uint64_t timestamp_ms);
void groups_set_policy_finder(struct groups *groups, policy_finder *find,
                              timestamp_corrector *correct, void *context);

// Counts and logs that a policy has removed events that the subscription had not finished.
void groups_note_removed(struct groups *groups, struct bytes name, struct bytes pattern,
                         uint64_t count, bool is_at_least);
