// A subscription: from its start through the replay to live events, to its end. state.h has its
// parts, and the sections below follow the files of this folder.
#pragma once

#include "server/session/service_state.h"
#include "server/session/subscription/state.h"

struct session_item;

static inline uint64_t subscription_id(const struct subscription *subscription)
{
    return subscription->id;
}

static inline struct subscription *subscription_of_ready_link(struct list_node *link)
{
    return container_of(link, struct subscription, ready_link);
}

// --- For the session ---------------------------------------------------------------------------

// Takes an admitted request: either answers it, or opens a subscription, which answers for itself.
void subscription_submit(struct session *session, const struct request *request);

// Its session ends, or its last item was taken: frees it, now or when its read comes back.
void subscription_close(struct subscription *subscription);

void subscription_stop(struct subscription *subscription);
void subscription_credit(struct subscription *subscription, uint64_t bytes);

// Ends it if its session may not read all of it any more.
void subscription_check_rights(struct subscription *subscription);

// The next item of one that was in the list of those that are ready (and is taken out of it).
// Puts itself back if there may be more. May free the subscription.
bool subscription_take(struct subscription *subscription, struct session_item *item_out);

// Brings the cursor up to date, as far as nothing matches.
void subscription_update_cursor(struct subscription *subscription);

// --- For the turn ------------------------------------------------------------------------------

// Matches new chunks, and advances the subscriptions that they wake. If that is too much for one
// turn, it asks for another.
void subscriptions_feed(struct service *service);

// Starts the reads for which places have become free.
void subscriptions_start_reads(struct service *service);

// Aborts unless what is always true of them between turns is so. For tests.
void subscriptions_check(const struct service *service);

// --- Among its files ---------------------------------------------------------------------------

void subscription_free(struct subscription *subscription); // closed, nothing in the store

// Does what can be done now, and makes it ready when it has an item. Never frees it.
void subscription_advance(struct subscription *subscription);

// Ends it: its last message will be an END with that reason, or an error.
void subscription_finish(struct subscription *subscription, enum end_reason reason);
void subscription_fail(struct subscription *subscription, enum wire_error code, const char *text);

// Raises the cursor, up to its end. Failing ends the subscription.
void subscription_pass(struct subscription *subscription, const struct version_vector *passed);

// Whether events must be cut out one by one: a start ahead of the node, an end, a limit, or
// superseded events.
bool subscription_must_cut(const struct subscription *subscription, uint32_t events);

// Replaces the part, and its reference, by the events that go out. Its block is then NULL if there
// are none. Returns false if the subscription has failed.
bool subscription_cut(struct subscription *subscription, struct block_part *part);

// Fills the item with a delivery and counts it. Takes over the reference to the part's block. The
// cursor is the caller's to raise.
void subscription_deliver(struct subscription *subscription, const struct block_part *part,
                          struct session_item *item_out);

// Raises the cursor by the events of a block of slices alone: when a limit cut it off.
void subscription_pass_slices(struct subscription *subscription, const struct block *block);

static inline bool subscription_has_end(const struct subscription *subscription)
{
    return subscription->end.kind == END_CURSOR &&
           version_vector_includes(&subscription->cursor, &subscription->end.cursor);
}

static inline bool subscription_has_limit(const struct subscription *subscription)
{
    return subscription->options.limit > 0 &&
           subscription->output.delivered >= subscription->options.limit;
}

static inline bool subscription_awaits_safe_point(const struct subscription *subscription)
{
    return subscription->options.safe_point_events > 0 && !subscription->output.is_safe;
}

// items
void subscription_fill_subscribed(struct subscription *subscription, struct session_item *item_out);
void subscription_fill_mark(struct subscription *subscription, enum mark_kind kind,
                            struct session_item *item_out);
// Notes that the subscription is not inside any produce. A mark is then due, if the client needs
// it.
void subscription_reach_safe_point(struct subscription *subscription);
// Whether the client's cursor needs the end of this round to pass the removed events in it.
bool subscription_must_tell_round(const struct subscription *subscription);
// Fills the MARK_GONE that is due. ERR_MEMORY.
int subscription_fill_gone(struct subscription *subscription,
                           struct session_item *item_out) MUST_CHECK;
void subscription_fill_last(struct subscription *subscription, struct session_item *item_out);
// Writes the text of the error WIRE_GONE, from the report of the subscription's read.
void subscription_describe_gone(const struct subscription *subscription, struct reason *text_out);

// arguments
// These two return the reason why the arguments are invalid, or NULL.
const char *start_is_wrong(enum start_kind kind, struct event_id id);
const char *subscribe_is_wrong(const struct session *session,
                               const struct request_subscribe *subscribe,
                               enum wire_error *code_out);
// On failure, it sets the code and the reason for the client.
int subscribe_make_filter(const struct session *session, const struct request_subscribe *subscribe,
                          struct filter **filter_out, enum wire_error *code_out,
                          struct reason *reason) MUST_CHECK;

// start
bool subscription_starts_at_reported_end(const struct subscription *subscription);
void subscription_begin(struct subscription *subscription);   // once `after` is covered
void subscription_started(struct subscription *subscription); // a read of the start is back

// removed events
// Returns true if it has launched a check that must come back before the replay begins.
bool subscription_check_gone_first(struct subscription *subscription);
// Takes the report of a read that is back. Returns true if the caller must not go on: a mark is
// due in place of the step, the subscription has failed, or its numbers are being checked.
bool subscription_note_gone(struct subscription *subscription);
// Makes the read report the removals that the subscription has not accounted for. ERR_MEMORY.
int subscription_watch_gone(struct subscription *subscription) MUST_CHECK;
// Returns true if the read that is back must wait for removals. It then goes on by itself.
bool subscription_await_removals(struct subscription *subscription);
void subscription_holes_resolved(struct waiter *waiter, int result);
// Returns true if the caller must stop, because events that have replaced trimmed ones are held
// back. Unless the subscription has ended, `resolve` is called later, with the waiter of `holes`.
bool subscription_await_trims(struct subscription *subscription,
                              void (*resolve)(struct waiter *waiter, int result));
// Takes the result of that wait. Returns false if it has ended the subscription.
bool subscription_end_trim_wait(struct subscription *subscription, int result);
// Whether the replay, or the search for the start, can be repeated instead of failing on a report.
bool subscription_may_begin_again(const struct subscription *subscription);
bool subscription_may_search_again(const struct subscription *subscription);
// Takes the seals and the open tail from the accounted bytes of the start. ERR_MEMORY.
int subscription_take_remarks(struct subscription *subscription, struct bytes accounted) MUST_CHECK;

// events after a seal
// Takes the seals that the node knew at this frontier, unless it may lack some that the cursor
// names.
void subscription_adopt_seals(struct subscription *subscription, const struct known_seals *seals,
                              uint64_t frontier);
// Returns true if it has ended the wait for the cursor's seals. A new round is then due.
bool subscription_give_up_seals(struct subscription *subscription);
// Whether the client needs a mark with the seals before further events.
bool subscription_must_tell_seals(const struct subscription *subscription);
// Drops the events that were read and goes on from the cursor, as soon as no step is in the store.
void subscription_adopt_tails(struct subscription *subscription);
// Prepares a replay from the cursor up to the newest event. Failing ends the subscription.
void subscription_replay_again(struct subscription *subscription);

// launch
void subscription_launch(struct subscription *subscription); // submits the read's next step
// Parks the read and gives up its place, or its wait for one. Does nothing during a step.
void subscription_leave_place(struct subscription *subscription);

// replay
void subscription_begin_replay(struct subscription *subscription);
void subscription_replay(struct subscription *subscription); // what REPLAY can do now
void subscription_read_next(struct subscription *subscription);
void subscription_read_completed(struct read *read);
// Drops what was read and not taken. The next step begins again where the cursor is.
void subscription_rewind(struct subscription *subscription);
// Keeps a whole round, which needed no read, as the step. Takes over the block. ERR_MEMORY.
int subscription_keep_merged(struct subscription *subscription, struct block *block) MUST_CHECK;
// Passes the waiting step if it is empty, or drops it if a later removal forbids sending it. Call
// it before an item is taken.
void subscription_check_step(struct subscription *subscription);
bool subscription_take_step(struct subscription *subscription, struct session_item *item_out);
void subscription_drop_step(struct subscription *subscription);
// Parks the read, and lets other subscriptions of the session and of the loop read.
void subscription_stop_reading(struct subscription *subscription);
void subscription_idle_expired(struct timer *timer);

// Lowers `upper` to where the subscription ends. ERR_MEMORY.
int subscription_bound_upper(struct subscription *subscription) MUST_CHECK;
int subscription_prepare_replay(struct subscription *subscription) MUST_CHECK;

// stable order and marks of the frontier
void subscription_read_frontier(struct subscription *subscription); // from now on, if it wants to
void subscription_leave_frontier(struct subscription *subscription);
// The next round continues from the cursor, with a bound that is at least as new as this call.
void subscription_begin_rounds(struct subscription *subscription);
void subscription_await_round(struct subscription *subscription); // for BOUNDING and AWAITING
void subscription_round_done(struct subscription *subscription);
void subscription_note_frontier(struct subscription *subscription); // all that is here is passed
void subscription_patience_expired(struct timer *timer);

// live
void subscription_begin_live(struct subscription *subscription);
void subscription_skip(struct subscription *subscription); // past the chunks without a match
void subscription_live(struct subscription *subscription); // what LIVE can do now
bool subscription_take_live(struct subscription *subscription, struct session_item *item_out);
