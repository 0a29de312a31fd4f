// The inside of a session: what one client has asked for and not yet got.
//
// A closed session lives on, detached, until the store has returned what is in flight for it.
#pragma once

#include "proto/base/hmac.h"
#include "proto/base/limits.h"
#include "proto/base/list.h"
#include "proto/model/access/access_event.h"
#include "proto/model/subscriptions/subscription_row.h"
#include "server/session/own_write.h"
#include "server/session/produce/numbered_request.h"
#include "server/session/produce/produce_pace.h"
#include "server/session/service.h"
#include "server/session/timer.h"

struct call;
struct letter;
struct derived_access;
struct rights;
struct subscription;

enum {
    SESSION_WAITERS_MAX = 256,  // requests that wait for a cursor or a parent
    SESSION_QUERIES_MAX = 1024, // single reads queued or running
    SESSION_QUERIES_WEIGHT = 8, // of those that run at once: a large one weighs this, a small one 1
    SESSION_READERS_MAX = 4,    // subscriptions that read from the disk at once
    SESSION_PATIENCE_MS = 50,   // a busy loop sends answers to acknowledgements with other things
};

// The reply to a request, until it is taken. Small, because there may be SESSION_REQUESTS_MAX.
struct answer {
    uint64_t id;
    uint32_t kind;    // enum reply_kind
    uint32_t code;    // ERROR: enum wire_error; PRODUCED: how many events; NAMESPACES: more follow
    uint32_t remarks; // PRODUCED, NUMBERED; ERROR: 1 for session_item.is_plain_only
    union {
        uint32_t nodes;       // PRODUCED: on how many it is durable
        uint32_t part_plus_1; // ERROR: names a part of a transaction, unless it is 0
    };
    union {
        uint32_t versions_length; // NAMESPACES: `rows` ends with their versions, then their flags
        uint32_t detail;          // ERROR: enum error_detail
        uint32_t next_length;     // TIMERS: `rows` ends with the continuation
    };
    uint32_t flags_length;
    union {
        struct event_id first; // PRODUCED
        char *text;            // ERROR; may be NULL
        struct {
            struct block *block;      // EVENTS, STRAND
            struct number_page *page; // EVENTS that answer a PAGE; otherwise NULL
        };
        struct buffer rows;              // NAMESPACES, TIMERS
        struct reply_version *version;   // VERSION
        struct produce_verdict *verdict; // NUMBERED; `code` bytes of results follow it
        struct call *call;               // the replies of the first loop
    };
};

struct session {
    struct service *service;
    void *owner;
    bool is_inside;                // the node's own, with which a group reads; else a front end's
    bool is_resident;              // see resident.h
    bool ignores_gaps;             // see session_ignore_gaps
    bool skips_backlog;            // see session_skip_backlog
    struct list_node link;         // of the service's sessions
    struct list_node ready_link;   // of the service's ready or ready_inside
    struct list_node patient_link; // of those that have only answers to acknowledgements
    struct instant patient_until;
    struct list_node congested_link;
    size_t congested_bytes; // the length of the produce that has no room
    struct pace_ticket pace_ticket;
    uint32_t features;
    enum protocol protocol;
    char client[CONSUMER_CLIENT_BYTES_MAX + 1];
    char address[64];      // unlike `client`, the client cannot choose it
    const char *late_text; // see session_set_late_text; may be NULL
    bool is_closed;
    bool is_saturated;
    bool is_unpipelined;
    bool fails_alone;
    bool holds_stubs;        // it has asked for a STRAND
    bool congested_may_wait; // which of node->append_bytes has no room for its produce
    bool is_handing_out;

    // what it may do (access.c)
    const struct rights *rights; // as long as the service's access; NULL: everything
    const struct denial *denied; // nothing, and this is what the client is told; NULL: something
    bool is_admin;
    bool is_from_socket;  // the node's own, and may do everything
    bool is_local;        // the client is on this machine
    bool needs_access_on; // it may do nothing while access is off
    bool has_token;
    uint8_t token_hash[HMAC_LENGTH];
    char token_name[ACCESS_NAME_BYTES_MAX + 1]; // or its maker's; kept if it ends; empty: unknown
    uint64_t token_expires_ms;                  // of the token with that name
    struct derived_access *derived;             // the client's token if it is a derived one; owned
    struct client_login *login;                 // its JWT or certificate; owned
    struct timer expiry;                        // of `derived` or `login`; set by server/turn.c
    struct token_place *place;                  // of its connection; NULL until session_take_place

    uint32_t in_flight; // appends and reads in the store

    // Replies: a ring that always has room for one per open request.
    struct answer *answers;
    uint32_t answers_capacity;
    uint32_t answers_first;
    uint32_t answers_count;
    uint32_t open_requests;  // their reply is not taken yet
    uint64_t answers_total;  // ever
    uint32_t answers_acked;  // of answers_count: to acknowledgements
    uint32_t answers_in_row; // taken since a subscription had its turn
    size_t answer_bytes;     // owned by replies that are not taken yet
    struct answer taken;     // what the last item points into
    struct buffer item_cursor;
    struct buffer item_accounted;
    struct buffer item_replayed;
    struct buffer item_text;

    struct list_node produces;      // not yet launched: see produce_queue.c
    struct list_node produces_held; // in the store, not yet on as many nodes as were asked for
    struct instant refuses_until;   // produces: see produce_is_allowed
    uint64_t last_attempt;          // the number in the last PRODUCE's tag; 0: it had none
    size_t append_bytes;            // of produces that are not answered
    struct duration held_back;      // the sum of its queries' waits for held-back events
    uint32_t waiters_count;
    uint32_t plain_launched;           // produces in the store
    int pipeline_error;                // belongs to the store while it has any of them
    uint32_t numbered_launched;        // numbered produces that the router has, or is about to get
    bool has_unsettled;                // see produces_refuse_rest
    bool has_numbered_failed;          // as "not stored" or "unknown": no further one is accepted
    bool is_run_refused;               // see produces_note_attempt
    struct event_id numbered_head;     // of the last numbered produce or barrier that succeeded
    struct numbered_pipeline pipeline; // belongs to the first loop
    struct slab_source numbered_slabs; // holds a slab only while numbered_launched > 0

    struct own_write own_write;
    struct list_node queries;        // all
    struct list_node queries_queued; // not started
    uint32_t queries_count;
    uint32_t queries_weight; // of those that run

    struct subscription **subscriptions; // sorted by id
    uint32_t subscriptions_count;
    uint32_t subscriptions_capacity;
    struct list_node subscriptions_ready; // have an item
    struct list_node readers_waiting;     // for one of the places of those that read
    uint32_t readers_count;
    uint32_t takes_open; // TAKEs that the first loop has

    struct list_node consumers;         // of durable subscriptions
    struct list_node consumers_ready;   // have an item
    struct list_node consumers_stopped; // end behind answers
    struct instant sending_at;          // they are told again that the client is being sent to
    struct list_node asks;              // about durable subscriptions, that wait for `after`
    struct letter *takes_cancel;        // for them, made ahead
};

// The session is the node's own, and may do everything.
void session_set_inside(struct session *session);

// Makes the session one that service_take_ready returns, or that groups_turn looks at.
void session_mark_ready(struct session *session);

// Something that counts towards saturation has become less.
void session_relieve(struct session *session);

// Whether a limit for open requests is reached, so that the session takes no more.
bool session_is_full(const struct session *session);

// Counts one more open request, for which session_answer will be called once. ERR_MEMORY.
int session_admit(struct session *session) MUST_CHECK;

// The reply to an open request; takes what it owns. A closed session drops it.
void session_answer(struct session *session, struct answer *answer);

void session_answer_error(struct session *session, uint64_t id, enum wire_error code,
                          const char *format, ...) PRINTF_LIKE(4, 5);

// Moves the oldest answer to `taken`, which must have been released.
void session_next_answer(struct session *session);

// Frees the answers that were not taken, and the last one that was.
void session_drop_answers(struct session *session);

// Whether the client reads chunks as they are stored.
static inline bool session_takes_chunks(const struct session *session)
{
    const uint32_t needed = FEATURE_CHUNKS | FEATURE_LZ4;
    return (session->features & needed) == needed;
}

// The text for an `after` that was not reached: the front end's, or else `usual`. Any thread.
static inline const char *session_late_text(const struct session *session, const char *usual)
{
    return session->late_text ? session->late_text : usual;
}

static inline uint64_t session_answers_taken(const struct session *session)
{
    return session->answers_total - session->answers_count;
}

// What is wrong on our side, as an error of the protocol.
enum wire_error wire_error_of(int err);

// One more append or read is in the store, or has come back; the latter may free the session.
void session_launched(struct session *session);
void session_landed(struct session *session);

// --- Subscriptions by id -----------------------------------------------------------------------

struct subscription *session_subscription(const struct session *session, uint64_t id);
int session_add_subscription(struct session *session, struct subscription *subscription) MUST_CHECK;
void session_remove_subscription(struct session *session, struct subscription *subscription);
