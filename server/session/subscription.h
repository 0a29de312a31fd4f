// A subscription: from its start through the replay to live events, to its end. subscription.c
// holds its life, subscription_start.c how its start is found, subscription_replay.c what is read
// from the store, subscription_live.c what is not.
#pragma once

#include "proto/base/list.h"
#include "proto/model/event_id.h"
#include "proto/model/kept_notice.h"
#include "proto/model/reply.h"
#include "proto/model/request.h"
#include "server/session/number_lookup.h"
#include "server/session/service_state.h"
#include "server/session/subscription_numbers.h"
#include "server/session/waiter.h"

struct session;
struct session_item;

enum { PROGRESS_EVENTS = 65536 }; // a mark is sent after so many events without a match

enum subscription_state {
    SUBSCRIPTION_WAITING,  // for `after`, or for the id of its start
    SUBSCRIPTION_STARTING, // the store looks for the start
    SUBSCRIPTION_REPLAY,   // canonical order, up to what was here at the start
    SUBSCRIPTION_LIVE,     // order of arrival
    SUBSCRIPTION_BOUNDING, // stable order: the store looks how far the next round goes
    SUBSCRIPTION_AWAITING, // stable order: for the frontier
    SUBSCRIPTION_OVER,     // its last message is due
};

// What one step of a read brought, until it is taken.
struct subscription_step {
    struct block *block;          // NULL if there is none; may be empty after a notice
    struct version_vector passed; // the cursor rises by it
    uint64_t ordinal_next;        // LIVE
    uint64_t gone_serial;         // the block has no event that a removal up to this serial takes
    struct instant since;         // when it came
};

struct subscription {
    struct session *session;
    uint64_t id;
    enum subscription_state state;
    struct list_node ready_link; // of the session's that have an item
    struct list_node wait_link;  // of those that wait for a place to read, or for the next chunk
    struct sleeper sleeper;      // wake it before you use its position
    struct waiter waiter;
    struct waiter holes_waiter;      // for removals that are on their way
    uint64_t holes_lag;              // behind them, at the last look
    struct instant holes_until;      // the wait ends then, unless the lag shrinks
    struct instant successors_until; // no further wait begins after this; 0 in the first wait
    uint64_t successors_lag;         // at the start of that first wait

    // what is wanted
    struct shared_filter *filter;
    bool is_everything;
    bool names_nothing; // the request: it gets all that its session may read
    bool slices_only;
    enum start_kind start;
    struct event_id start_id;
    uint64_t start_time_ms;
    uint64_t start_last;
    uint64_t number_min;              // 0: plain events too
    bool skips_numbers;               // conditions, or `latest`, leave some numbered events out
    struct number_lookup *start_rows; // NULL except while the start is looked up
    enum end_kind end;
    struct version_vector end_cursor;
    struct event_id before_id; // none: no bound
    struct latest *latest;     // NULL unless it skips superseded events
    uint64_t limit;            // 0: none
    bool is_stable;
    bool wants_marks; // of the frontier

    // where it is
    struct version_vector cursor; // all in it is delivered, did not match, or is before the start
    struct version_vector upper;  // REPLAY, and LIVE where it reads: up to here
    struct version_vector ahead;  // a start beyond what is here: what it covers is not delivered
    uint64_t ordinal_next;        // LIVE
    uint64_t tails_version;       // the service's, when `upper` and `ordinal_next` were set
    uint64_t gone_serial;         // removals and losses up to this serial need no notice
    uint64_t began_serial;        // the newest one when the subscription began
    struct accounted accounted;   // neither do these; the client gets them with its cursor
    struct position finished;     // nor do these events, which a group has done already
    uint32_t searches_repeated;   // for the start, because of removals
    uint64_t setbacks;            // reports and stale steps since the last delivery
    bool had_setbacks;            // before the last delivery
    uint64_t delivered;
    uint64_t passed;
    uint64_t passed_told;
    int64_t credit;
    struct subscription_numbers numbers;

    // the frontier (subscription_stable.c)
    struct list_node frontier_link; // of the service's that read it
    struct version_vector goal;     // stable: what was here at the start
    bool has_caught_up;
    bool has_round;
    uint64_t round_version;
    uint64_t round_frontier;
    uint64_t frontier_told;
    struct known_seals seals; // that the cursor may have passed
    uint32_t seals_told;      // the digest that the client has
    bool lacks_seals;         // the node may not know them, so no event is stable
    uint16_t waits_told;
    struct timer patience;

    // reading
    struct read read;
    bool is_reading;        // a step is in the store
    bool is_read_done;      // no further step
    bool must_replay_again; // before it goes live, because the sealed tails have changed
    bool is_catching_up;    // LIVE: chunks that are not cached any more are read
    bool holds_place;       // of the session's places to read
    uint32_t place_steps;
    struct subscription_step step;
    bool is_rewound;   // what was read and not taken was dropped, to be read again
    struct timer idle; // drops it when nobody takes

    // due
    bool is_subscribed_due;
    bool is_caught_up_due;
    bool is_gone_due; // the notice is in `read.gone`, and nothing is read until it is taken
    bool is_heartbeat_due;
    bool is_progress_due;
    bool is_round_due; // a mark with the end of the round must precede its events
    bool is_frontier_due;
    bool is_waiting_due;
    bool is_live_due;          // the next chunk may hold something
    bool is_recent_missing;    // it is not cached: to be read
    struct kept_notice notice; // the last MARK_GONE points into it
    struct duration heartbeat_every;
    struct timer heartbeat;
    struct instant last_sent;

    // OVER
    bool is_closed;      // freed when its read comes back
    uint32_t end_reason; // enum end_reason; 0: an error
    enum wire_error error;
    struct reason error_text;
};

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

// The events of `block`, from byte `offset` on, that go to it, when it must cut or the block holds
// events of the system. NULL: none. `filter`: NULL if the block is filtered already.
// False: it has failed.
bool subscription_cut(struct subscription *subscription, const struct block *block, size_t offset,
                      struct shared_filter *filter, struct block **block_out);

// Fills the item with a delivery and counts it. `block` is taken over; `events` are in it from
// `offset` on. The cursor is the caller's to raise.
void subscription_deliver(struct subscription *subscription, struct block *block, size_t offset,
                          uint32_t events, struct session_item *item_out);

// Raises the cursor by the events of a block of slices alone: when a limit cut it off.
void subscription_pass_slices(struct subscription *subscription, const struct block *block);

static inline bool subscription_has_end(const struct subscription *subscription)
{
    return subscription->end == END_CURSOR &&
           version_vector_includes(&subscription->cursor, &subscription->end_cursor);
}

// items
void subscription_fill_subscribed(struct subscription *subscription, struct session_item *item_out);
void subscription_fill_mark(struct subscription *subscription, enum mark_kind kind,
                            struct session_item *item_out);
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
void subscription_begin(struct subscription *subscription);   // once `after` is covered
void subscription_started(struct subscription *subscription); // a read of the start is back

// removed events
// Returns true if it has launched a check that must come back before the replay begins.
bool subscription_check_gone_first(struct subscription *subscription);
// Takes the report of a read that is back. Returns true if the caller must not go on: a mark is
// due in place of the step, the subscription has failed, or its numbers are being checked.
bool subscription_note_gone(struct subscription *subscription);
// Sets the removals that the start has accounted for. ERR_MEMORY.
int subscription_account_start(struct subscription *subscription, bool is_fresh) MUST_CHECK;
// Makes the read report the removals that the subscription has not accounted for. ERR_MEMORY.
int subscription_watch_gone(struct subscription *subscription) MUST_CHECK;
// Returns true if the read that is back must wait for removals. It then goes on by itself.
bool subscription_await_removals(struct subscription *subscription);
void subscription_holes_resolved(struct waiter *waiter, int result);
// Whether a removal that came after the waiting step was read may take one of its events.
bool subscription_step_is_stale(struct subscription *subscription);
// Whether the replay, or the search for the start, can be repeated instead of failing on a report.
bool subscription_may_begin_again(const struct subscription *subscription);
bool subscription_may_search_again(const struct subscription *subscription);
// Makes the read go on past its reports if removals keep the subscription from delivering.
void subscription_avoid_starving(struct subscription *subscription);
// Takes the seals and the open tail from the accounted bytes of the start. ERR_MEMORY.
int subscription_take_remarks(struct subscription *subscription, struct bytes accounted) MUST_CHECK;

// events after a seal
// Takes the node's seals for the cursor, unless the node may lack some that the cursor names.
void subscription_adopt_seals(struct subscription *subscription);
// Returns true if it has ended the wait for the cursor's seals. A new round is then due.
bool subscription_give_up_seals(struct subscription *subscription);
// Whether the client needs a mark with the seals before further events.
bool subscription_must_tell_seals(const struct subscription *subscription);
// Drops the events that were read and goes on from the cursor, as soon as no step is in the store.
void subscription_adopt_tails(struct subscription *subscription);
// Prepares a replay from the cursor up to the newest event. Failing ends the subscription.
void subscription_replay_again(struct subscription *subscription);

// replay
void subscription_begin_replay(struct subscription *subscription);
void subscription_replay(struct subscription *subscription); // what REPLAY can do now
void subscription_read_next(struct subscription *subscription);
void subscription_read_completed(struct read *read);
// Drops what was read and not taken. The next step begins again where the cursor is.
void subscription_rewind(struct subscription *subscription);
void subscription_launch(struct subscription *subscription);
// If the waiting step is stale, cuts the trimmed events out of it or drops it. Call it before an
// item is taken, because a notice may become due.
void subscription_update_step(struct subscription *subscription);
bool subscription_take_step(struct subscription *subscription, struct session_item *item_out);
void subscription_drop_step(struct subscription *subscription);
void subscription_return_place(struct subscription *subscription);
void subscription_idle_expired(struct timer *timer);

// Lowers `upper` to where the subscription ends. ERR_MEMORY.
int subscription_bound_upper(struct subscription *subscription) MUST_CHECK;
int subscription_prepare_replay(struct subscription *subscription) MUST_CHECK;

// stable order and marks of the frontier
void subscription_read_frontier(struct subscription *subscription); // from now on, if it wants to
void subscription_leave_frontier(struct subscription *subscription);
void subscription_await_frontier(struct subscription *subscription); // what AWAITING can do now
void subscription_bounded(struct subscription *subscription);        // BOUNDING's read is back
void subscription_round_done(struct subscription *subscription);
void subscription_note_frontier(struct subscription *subscription); // all that is here is passed
void subscription_reached(struct subscription *subscription, uint64_t frontier);
void subscription_patience_expired(struct timer *timer);

// live
void subscription_begin_live(struct subscription *subscription);
void subscription_live(struct subscription *subscription); // what LIVE can do now
bool subscription_take_live(struct subscription *subscription, struct session_item *item_out);
