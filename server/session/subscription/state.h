// The parts of a subscription.
#pragma once

#include "proto/model/numbered/numbered.h"
#include "proto/model/removal/kept_notice.h"
#include "proto/model/requests/reply.h"
#include "proto/model/requests/request.h"
#include "server/delivery/feed.h"
#include "server/delivery/read_places.h"
#include "server/session/query/number_lookup.h"
#include "server/session/subscription/numbers.h"
#include "server/session/waiter.h"

enum subscription_state {
    SUBSCRIPTION_WAITING,  // for `after`, or for the id of its start
    SUBSCRIPTION_STARTING, // the store looks for the start
    SUBSCRIPTION_REPLAY,   // canonical order, up to what was here at the start
    SUBSCRIPTION_LIVE,     // in the order of the feed
    SUBSCRIPTION_BOUNDING, // stable order: the store looks how far the next round goes
    SUBSCRIPTION_AWAITING, // stable order: for the frontier, or for a match
    SUBSCRIPTION_OVER,     // its last message is due
};

// The options of the request, besides the filter, the start and the end.
struct subscription_options {
    uint64_t number_min;        // 0: plain events too
    uint64_t limit;             // 0: none
    uint32_t safe_point_events; // 0: it gets no MARK_SAFE
    bool is_everything;
    bool names_nothing; // the request: it gets all that its session may read
    bool slices_only;
    bool skips_numbers; // conditions, or `latest`, leave some numbered events out
    bool is_stable;
    bool wants_marks; // of the frontier
};

struct subscription_start {
    enum start_kind kind;
    struct event_id id;
    uint64_t time_ms;
    uint64_t last;
    uint32_t end_wait_ms;       // the longest wait for the events before the reported end
    struct number_lookup *rows; // NULL except while the start is looked up
    uint32_t searches_repeated; // because of removals
};

struct subscription_end {
    enum end_kind kind;
    struct version_vector cursor;
    struct event_id before_id; // none: no bound
    uint64_t before_time_ms;   // 0: no bound, or `cursor` has been lowered to it
};

// The result of one read step, kept until the client takes it.
struct subscription_step {
    struct block *block;          // NULL if no step waits; may be empty after a notice
    struct version_vector passed; // the cursor rises by it
    uint64_t gone_serial;         // no removal up to this serial forbids sending the block
    bool is_safe;                 // it ends at a safe point
    struct instant since;         // when it came
    struct timer idle;            // drops it when nobody takes it
};

enum reading_state {
    READING_PAUSED,   // another step may follow
    READING_DEFERRED, // the next step is read when the client has room for it
    READING_PENDING,  // a step is in the store, or waits for a place there
    READING_DONE,
};

// Only a few subscriptions of one session read at the same time.
struct session_share {
    bool is_held;
    uint32_t steps;
    struct list_node link; // of the session's subscriptions that wait for a share
};

struct subscription_reading {
    enum reading_state state;
    struct session_share share;
    struct place_ticket ticket;
};

struct subscription_replay {
    bool has_caught_up;
    bool must_repeat; // before it goes live, because the sealed tails have changed
};

enum live_state {
    LIVE_IDLE,    // it waits for a match, or for credit to read
    LIVE_READY,   // the next item can be taken from memory
    LIVE_READING, // it reads chunks that are not in memory
};

struct subscription_live {
    enum live_state state;
    struct feed_reader reader;   // stable order uses it too
    uint64_t ordinal_after_read; // READING: where the reader goes on
};

struct subscription_frontier {
    uint64_t told;

    // stable order
    struct version_vector goal;   // the events that were here at the start
    struct version_vector anchor; // the feed knows all matches that are not in this vector
    uint64_t version_min;         // of the next round's bound
    uint64_t round_counter;       // the frontier of the last round
    struct known_seals seals;     // that the cursor may have passed
    uint32_t seals_told;          // the digest that the client has
    bool lacks_seals;             // the node may not know them, so no event is stable
    uint16_t waits_told;
    struct timer patience;
};

// The wait for removals that are on their way.
struct subscription_holes {
    struct waiter waiter;
    uint64_t lag;                    // behind them, at the last look
    struct instant until;            // the wait ends then, unless the lag shrinks
    struct instant successors_until; // no further wait begins after this; 0 in the first wait
    uint64_t successors_lag;         // at the start of that first wait
    uint32_t trim_waits_count;       // see subscription_await_trims
    uint64_t awaited_first;          // the lowest held-back counter when the last such wait began
};

// Messages that are due. Several may be.
enum due_message {
    DUE_SUBSCRIBED = 1 << 0,
    DUE_CAUGHT_UP = 1 << 1,
    DUE_GONE = 1 << 2,  // the notice is in `read.gone`, and nothing is read until it is taken
    DUE_ROUND = 1 << 3, // a mark with the end of the round must precede its events
    DUE_FRONTIER = 1 << 4,
    DUE_WAITING = 1 << 5,
    DUE_PROGRESS = 1 << 6,
    DUE_HEARTBEAT = 1 << 7,
    DUE_SAFE = 1 << 8,
};

struct subscription_output {
    unsigned due; // enum due_message
    int64_t credit;
    uint64_t delivered;
    uint64_t passed;
    uint64_t passed_told;
    bool has_skipped_plain; // a read by number
    bool is_safe;           // no event has followed the last safe point
    struct instant last_sent;
    struct duration heartbeat_every;
    struct timer heartbeat;
    struct kept_notice notice; // the last MARK_GONE points into it
};

// Between two requests of a client that polls (kept.h).
struct subscription_kept {
    bool is_kept; // also after it has ended in that state
    struct event_number newest;
    struct timer expiry;
};

// The last message.
struct subscription_outcome {
    uint32_t reason; // enum end_reason; 0: an error
    enum wire_error error;
    char *text;     // of the error; NULL without memory
    bool is_closed; // the subscription is freed when its read comes back
};

struct subscription {
    struct session *session;
    uint64_t id;
    enum subscription_state state;
    struct list_node ready_link; // of the session's that have an item
    struct waiter waiter;

    struct filter *filter;
    struct latest *latest; // NULL unless it skips superseded events
    struct subscription_options options;
    struct subscription_start start;
    struct subscription_end end;

    // The cursor falls behind during a wait for a match: see subscription_update_cursor.
    struct version_vector cursor; // all in it is delivered, did not match, or is before the start
    struct version_vector upper;  // REPLAY, and LIVE where it reads: up to here
    struct version_vector ahead;  // a start beyond what is here: what it covers is not delivered
    uint64_t tails_version;       // the service's, when `upper` and the ordinal were set

    struct read read;
    struct subscription_reading reading;
    struct subscription_step step;
    struct subscription_replay replay;
    struct subscription_live live;
    struct subscription_frontier frontier;
    struct gone_view removals; // the read has a copy, because its steps run in other threads
    struct subscription_holes holes;
    struct subscription_numbers numbers;
    struct subscription_output output;
    struct subscription_kept kept;
    struct subscription_outcome outcome;
};

// Whether any of these messages is due.
static inline bool subscription_is_due(const struct subscription *subscription, unsigned messages)
{
    return (subscription->output.due & messages) != 0;
}

static inline void subscription_set_due(struct subscription *subscription, unsigned messages,
                                        bool is_due)
{
    unsigned *due = &subscription->output.due;
    *due = is_due ? *due | messages : *due & ~messages;
}

static inline bool subscription_is_reading(const struct subscription *subscription)
{
    return subscription->reading.state == READING_PENDING;
}
