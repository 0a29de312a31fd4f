// A call is a request for the first loop, together with its reply. It travels there and back as a
// letter. Its row in the table of requests (request_type.h) says how it is copied and routed.
#pragma once

#include "proto/model/requests/request.h"
#include "proto/model/subscriptions/skipped_jobs.h"
#include "server/session/letter.h"

struct attachments;

struct call {
    // Its `reason`, `gone` and `block` hold the text, the notice and the events of the reply.
    struct letter letter;
    struct instant until; // the end of the wait for `after`
    bool takes_chunks;    // ATTACH
    bool wants_backlogs;  // see session_ask_backlogs
    enum awaited awaited; // see session_await_members

    // These belong to the part of the first loop that serves the call.
    uint64_t token; // CLUSTER: of the replica's command; SHOW: the link of the node that asks, or 0
    struct attachments *attachments; // SHOW and changes: while the groups have the call
    bool is_start_unchecked;         // see struct change_order
    struct skipped_jobs skipped;     // of a change of a subscription
    bool is_routine;                 // a change that the audit log leaves out
    uint8_t alone[18];               // ACK: a range of one event (attachment_ack_alone)

    struct reply reply;    // without a cursor; its views must stay valid as long as the call
    struct buffer rows;    // for the views of the reply
    struct buffer details; // for a second view that grows beside the rows

    size_t size;            // of the allocation
    struct request request; // its views point into `data`
    uint8_t data[];
};

static inline struct call *letter_call(struct letter *letter)
{
    assert(letter->kind == LETTER_CALL);
    return container_of(letter, struct call, letter);
}

static inline struct call *call_of_link(struct list_node *link)
{
    return letter_call(container_of(link, struct letter, link));
}

// Returns a call with a copy of the request and an empty reply of the right kind, or NULL without
// memory. letter_free frees it.
struct call *call_from(const struct request *request);

// Makes the reply empty again. It must have no events.
void call_clear_reply(struct call *call);

// Copies the text into the call, and returns a view for its reply. Replaces the previous text.
struct bytes call_keep_text(struct call *call, const char *text);

// Replaces the reply with an error, which is not 0. The text is copied.
void call_set_error(struct call *call, enum wire_error error, const char *text);

// Returns the reply's error, or 0.
static inline enum wire_error call_error(const struct call *call)
{
    return call->reply.kind == REPLY_ERROR ? (enum wire_error)call->reply.error.code : 0;
}

// --- mailbox.c ---------------------------------------------------------------------------------

// Takes over a call of a session, and sends it with the loop's other calls at the end of the
// turn. It comes back exactly once. The node must have a mailbox.
void call_send(struct service *service, struct call *call);

// The first loop: takes over the call, and returns it to its loop. A call that no loop waits for
// (its letter has no service) is freed.
void call_answer(struct node *node, struct call *call);
void call_refuse(struct node *node, struct call *call, enum wire_error error, const char *text);

// If the reply is a TAKEN that still has its events, drops them and asks the first loop to give
// them back. `service` is the caller's own. Without memory they come again after their ack wait.
void call_return_events(struct service *service, struct call *call);
