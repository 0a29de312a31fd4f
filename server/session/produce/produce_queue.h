// The order and the memory of a session's produces, plain and numbered.
#pragma once

#include "proto/base/instant.h"
#include "proto/base/list.h"
#include "proto/model/requests/reply.h"
#include "proto/model/requests/request.h"

struct append;
struct produce_draft;
struct service;
struct session;

#define TEXT_EARLIER_REFUSED                                                                       \
    "nothing was stored: an earlier produce on this connection was just refused; send them all "   \
    "again, in order"
#define TEXT_REPEAT_UNSETTLED "an earlier attempt may or may not have stored these events: "

// The common part of both kinds of produce. It is the first member of their allocation, which the
// queue frees if the produce is never launched.
struct queued_produce {
    struct list_node link; // of the session's queue; after the launch, its owner may use it
    struct session *session;
    struct produce_wait *wait;
    struct cause_wait *causes;
    struct earlier_copy *earlier_copy; // NULL: the commit alone can tell
    struct append *append;             // of a plain produce; NULL: it is for the leader
    uint64_t id;
    struct instant arrived;
    struct duration causes_waited; // counts towards the timeout of a numbered produce
    size_t memory_bytes;           // charged to its session and to the node
    uint32_t remarks;
    bool may_wait;          // selects the budget in node->append_bytes
    bool needs_replicas;    // counts in view.replica_produces
    bool wants_second_copy; // by default, and not because the client has named its replicas
    bool is_in_window;      // counts in view.copies.waiting_bytes
};

// Whether a PRODUCE or NUMBERED cannot be taken now: too much of this session is not stored yet, or
// the indexer or retention is too far behind (then the session is listed to be told).
bool produce_must_wait(struct session *session, const struct request *request);

// Whether the produce counts as one that may wait, even if all its parents are here.
bool produce_may_wait(const struct session *session, const struct request *request);

// Whether the request is a plain produce that gets the default second copy, if a member keeps up.
bool produce_wants_second_copy(const struct service *service, const struct request *request);

// Whether this node may produce, and has not just refused an earlier produce of the session. If
// not, the request is answered.
bool produce_is_allowed(struct session *session, uint64_t id);

// The same for a numbered produce, which is also refused after an earlier one has failed.
bool produce_is_allowed_numbered(struct session *session, uint64_t id);

// Takes a validated produce, charges its memory, and launches it now or later: hands it to the
// store, or to its loop's outbox for the router. Otherwise it answers the request with an error.
void produce_enqueue(struct queued_produce *queued, const struct request_after *after,
                     const struct last_id *last_id, const struct produce_draft *draft);

// Returns the produce's memory to the budgets. Does not free it.
void produce_discharge(struct queued_produce *queued);

// Launches the queued produces that need not wait any more, in order.
void produces_advance(struct session *session);

// Attempts with consecutive numbers are a run, which the client has pipelined. After a refusal the
// rest of the run is refused, however late it comes: the client may yet repeat the refused produce.
void produces_note_attempt(struct session *session, uint64_t number);

// A produce was refused for a reason that may pass: refuses those pipelined after it, too.
void produces_refuse_next(struct session *session);

// An attempt was refused before it reached the store. The produces after it must not overtake it if
// the client sends it again (BUSY), or if it is a repeat: an earlier attempt may still be stored.
void produces_note_refusal(struct session *session, const struct lane_attempt *attempt,
                           enum wire_error code);

// A repeat is not settled, or an attempt is obsolete. The client continues on another connection,
// so the produces that it has pipelined on this one are refused, however late they arrive.
void produces_refuse_rest(struct session *session);

// A numbered produce failed for a reason that may pass: the session accepts no more of them, and
// refuses the plain produces that were pipelined after it.
void produces_break_pipeline(struct session *session);

// The session's rights have changed: refuses the queued produces.
void produces_deny(struct session *session);

// Drops the queued produces without an answer.
void produces_drop(struct session *session);
