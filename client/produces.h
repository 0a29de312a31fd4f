// What is to be produced, from weir_produce to its result: batches, and the calls in them.
#pragma once

#include "client/attempts.h"
#include "client/core/batch.h"
#include "client/core/core.h"
#include "client/parts.h"
#include "client/roster.h"
#include "client/weir.h"
#include "proto/base/list.h"

// How the events of a call are to be stored; those of one batch agree.
struct produce_settings {
    struct bytes after; // encoded; empty: none
    uint32_t after_timeout_ms;
    uint32_t replicas;
    uint32_t replicas_timeout_ms;
    uint32_t patience_ms; // an unanswered plain produce is repeated for so long
    bool is_separate;
    struct bytes local_key; // empty: none. A call with one has its own batch
};

enum outgoing_state {
    OUTGOING_OPEN,     // takes events
    OUTGOING_QUEUED,   // waits for a connection
    OUTGOING_SENT,     // or on its way into the socket
    OUTGOING_ANSWERED, // its results are being handed out
};

// The additional state of a request with conditions, which holds a single call.
struct conditional {
    struct produce_conditions conditions; // points to `producer`
    struct produce_verdict verdict;
    struct parts parts; // of a transaction; otherwise zeros
    uint32_t timeout_ms;
    bool is_resumable;
    bool is_unknown;        // an attempt may have been stored
    struct instant started; // the time limit starts at the first tick after the call
    struct instant until;
    uint64_t refusers;             // nodes that had no leader: a bit for each place in the roster
    struct instant refusers_until; // after that, they would not answer another attempt in time
    uint8_t producer[];
};

// One request.
struct outgoing {
    struct list_node node;
    enum outgoing_state state;
    struct batch batch;
    struct conditional *conditional; // NULL: a plain produce
    struct attempts attempts;        // of a plain produce
    struct buffer views;
    struct produce_settings settings; // its views point into that
    uint64_t ticket_first;
    uint64_t ticket_end;
    struct instant lingers_until; // while open
    uint64_t stream_end;          // sent: where it ends in the bytes of this connection
    int err;                      // answered
    struct event_id first;
    uint32_t stored_count;
    uint32_t nodes_durable;
    uint32_t remarks;
    struct refusals refusals; // by nodes that accept no events yet
    uint32_t full_count;      // consecutive attempts that were refused because a disk is full
    enum weir_detail denial;  // of the last refusal; it counts only if `err` is ERR_DENIED
    bool may_be_doubled;      // it was sent as a new produce, although an attempt was in doubt
    bool is_behind_failure;   // and therefore not sent again
    bool is_denied;           // on this connection, and queued for the next one; see `reason`
    struct reason reason;     // must come last, because only its first byte is zeroed
};

static inline bool outgoing_is_transaction(const struct outgoing *outgoing)
{
    return outgoing->conditional && outgoing->conditional->parts.count > 0;
}

struct ticket {
    weir_on_produced *on_produced;
    void *context;
    uint32_t count;
    uint32_t offset; // of its first event in the batch
    bool is_taken;   // its result was waited for
};

struct produces_limits {
    uint32_t batch_events_max;
    uint32_t batch_bytes_max;
    struct duration linger;
    uint32_t pending_events_max;
    uint64_t pending_bytes_max;
    size_t addresses_count;
    bool repeats;    // send plain produces as new ones if their repeats settle nothing
    bool retries;    // resend plain produces that a node has refused for now
    bool reconnects; // the client reconnects, and repeats unanswered requests
};

// The plain produces that are being repeated. Later produces wait for them, to keep their order.
struct doubts {
    uint32_t count;
    uint64_t last_ticket; // of the batch that was made last
    struct instant until; // then they are given up
    bool is_out_of_reach; // a node has said so; a client with `repeats` gives up only after that
    bool are_final;       // they are given up with the connection
};

enum { PRODUCES_SPARES_MAX = 8 };

struct produces {
    struct produces_limits limits;
    struct list_node batches; // struct outgoing, oldest first
    struct list_node *queued; // nothing before it waits for a connection; NULL: not known
    struct ticket *ring;
    uint64_t ring_capacity; // a power of two, or 0
    uint64_t ticket_front;  // the oldest that is kept; tickets begin with 1
    uint64_t ticket_end;
    uint64_t ticket_failed; // of a failure that nothing may be stored behind; 0: none
    uint64_t unknown;       // events that a node was not sure of, and that are sent again
    uint64_t resumed_bytes; // core_resumed_bytes of the connections that have ended
    bool has_denied;        // a batch may be marked as is_denied
    bool is_run_refused;    // so the node takes no tagged produce until all sent ones are answered
    uint64_t pending_events;
    uint64_t pending_bytes;
    uint32_t sent_count;                      // batches
    struct batch spares[PRODUCES_SPARES_MAX]; // memory without events
    uint32_t spares_count;
    struct instant check_at;   // produces_check_time has work then
    struct instant expires_at; // no time limit that has started ends earlier
    uint64_t ticket_timed;     // the time limits of the tickets before it have started
    uint64_t given_up;         // counts the requests with conditions that ended unanswered
    struct reason told;        // the text of the result that produces_take gave last
    struct weir_part_result *told_parts; // likewise; owned
    struct event_id last_id;             // the highest that a node has acknowledged
    bool is_last_id_here; // it was acknowledged on this connection, so it need not be sent
    struct lanes lanes;
    struct doubts doubts;
    bool knows_local_keys; // the node of this connection
    bool has_key_seed;
    uint8_t key_seed[WEIR_KEY_SEED_SIZE];
};

void produces_init(struct produces *produces, const struct produces_limits *limits);
void produces_deinit(struct produces *produces);

// A call. ERR_INVALID, ERR_LIMIT, ERR_BUSY, ERR_UNSUPPORTED with a reason, ERR_MEMORY: nothing was
// added. `parent` (NULL: each draft's own) counts for all drafts.
struct produces_call {
    const struct weir_draft *drafts;
    size_t count;
    const struct weir_part *parts; // of a transaction, which has no `drafts`; otherwise NULL
    size_t parts_count;
    const struct weir_id *parent;
    struct produce_settings settings;
    struct produce_conditions conditions;
    uint32_t timeout_ms; // with conditions; 0: the default
    bool is_resumable;   // with conditions
    weir_on_produced *on_produced;
    void *context;
    uint64_t data_bytes_max;
    struct instant now;
};
int produces_add(struct produces *produces, const struct produces_call *call, uint64_t *ticket_out,
                 struct reason *reason) MUST_CHECK;

// Closes the open batch.
void produces_flush(struct produces *produces);

// Closes it if its time has come; when that is, INSTANT_NEVER: there is none.
void produces_linger(struct produces *produces, struct instant now);
struct instant produces_deadline(const struct produces *produces);

// The oldest batch that waits for a connection and may be sent now, or NULL; and that it was given
// to a core, whose stream of bytes ends at `stream_end` with it.
struct outgoing *produces_queued(struct produces *produces);
void produces_sent(struct produces *produces, struct outgoing *outgoing, uint64_t stream_end);

// The node has done nothing with the request, which is queued again for the next connection.
void produces_send_again(struct produces *produces, struct outgoing *outgoing);

// Its answer. True: the node has done nothing, and it is queued again; because the node stops, or,
// if this repeats, because it cannot produce now.
bool produces_answered(struct produces *produces, struct outgoing *outgoing,
                       const struct reply *reply, struct instant now);

// The connection is lost, of whose stream `stream_sent` bytes were taken. Returns how many events
// are to be sent again that may be stored. `text` says why it was lost.
uint64_t produces_lost(struct produces *produces, uint64_t stream_sent, const char *text,
                       struct instant now);

// Ends the repeats and the requests with conditions whose time is over. True: such a request is
// still under way, and ends once its connection is lost.
bool produces_check_time(struct produces *produces, struct instant now) MUST_CHECK;

// The node at this place in the roster, connected since `ready_at`, has no leader for the request.
// If the client returns to it with too little time left for such an attempt, produces_connected
// ends the request: the time limit would cut the attempt off, and turn "not stored" into "unknown".
void produces_note_no_leader(struct outgoing *outgoing, uint32_t node, struct instant ready_at,
                             struct instant now);
void produces_connected(struct produces *produces, uint32_t node, const struct reply_hello *hello,
                        struct instant now);

// Ends a queued produce with a local key, which the connected node would ignore.
void produces_refuse_unsupported(struct produces *produces, struct outgoing *outgoing);

// The client has ended, without a connection. Ends all repeats and requests with conditions.
void produces_end(struct produces *produces, int err, const char *text);

// The next result to be handed out, in order; or that of one ticket. Views stay until the next call
// of a function that is not const. False: none is there.
bool produces_take(struct produces *produces, struct weir_produced *produced_out,
                   weir_on_produced **on_produced_out);

// WEIR_NOTHING: no such ticket, or taken; WEIR_LATE: not answered yet.
int produces_take_ticket(struct produces *produces, uint64_t ticket,
                         struct weir_produced *produced_out) MUST_CHECK;

// The node has denied this batch, which is about to be queued for a newer token or a ready node. If
// the node stores a later batch, this one fails with `text`, so that it is not stored out of order.
void produces_note_denied(struct produces *produces, struct outgoing *outgoing, struct bytes text);
