// The consumers that are forwarded over one link between members, in both directions. The cluster
// embeds this state in each of its peers, reports what happens to the link and collects what is to
// be sent. Nothing here calls the cluster. All of it belongs to the first loop's thread.
#pragma once

#include "proto/base/list.h"
#include "proto/model/cluster/peer_message.h"
#include "proto/model/events/block.h"
#include "proto/model/requests/reply.h"
#include "proto/model/requests/request.h"
#include "replication/replica.h"
#include "server/durable/channel_table.h"

struct attachments;

enum forwards_state {
    FORWARDS_GREETING, // the other side has not proved itself yet
    FORWARDS_LINKED,
    FORWARDS_ENDED,
};

// Asks the cluster to close the link.
struct close_request {
    const char *text; // static; NULL: there is no request
    uint32_t refusal; // enum peer_refusal; 0: the other side is not told why
};

// The cluster reads only `ends`, `close` and `is_held_back`.
struct peer_forwards {
    struct list_node link; // in the list of the attachments
    struct attachments *attachments;
    link_id id;
    uint16_t actor; // of the other side, once it is linked
    enum forwards_state state;
    bool is_stop_planned;         // the link has ended because either node stops
    struct list_node *ready_link; // the peer's, for service->peers_ready; NULL: no connection

    struct list_node ends; // outbox of struct channel_end, in order
    struct close_request close;

    struct channel_table own;         // attachments of this node's consumers
    struct channel_table guests;      // attachments of the other side's
    uint64_t channel_last;            // of this side
    struct list_node ready;           // attachments of `own` that have something to say
    struct channel_table calls;       // lease calls of this node's clients
    struct channel_table guest_calls; // those of the other side's clients
    struct list_node calls_ready;     // those of `calls` that have a message to send
    struct list_node outbox;          // letters to the other side's consumers
    uint32_t answers_count;           // of them without events
    bool is_held_back;                // the first of them waits for the forward_gate
    struct letter *taken;
    struct request request; // what was given out last
    struct reply reply;
};

// --- The life of the link ----------------------------------------------------------------------

// `ready_link` is put into service->peers_ready whenever there is something to collect.
void peer_forwards_init(struct peer_forwards *peer, struct attachments *attachments, link_id id,
                        struct list_node *ready_link);
// The other side has proved itself.
void peer_forwards_linked(struct peer_forwards *peer, uint16_t actor);
// The link has ended; its consumers move in the next attachments_turn. May be called repeatedly.
void peer_forwards_ended(struct peer_forwards *peer, bool is_stop_planned);
// After the end: the connection is gone, so `ready_link` is no longer used.
void peer_forwards_disconnected(struct peer_forwards *peer);
// After the end: releases the consumers that remain.
void peer_forwards_deinit(struct peer_forwards *peer);

// --- What is to be sent ------------------------------------------------------------------------

// A FORWARD_END. It must be sent before any later forward_item, which may attach the same consumer
// again.
struct channel_end {
    struct list_node link;
    struct peer_forward_end message; // its view points into `untaken`
    struct buffer untaken;
};

// The cluster empties `ends`, and then carries out `close`, after each call that passes in a
// letter, a request or a reply, and after attachments_turn.
static inline bool peer_forwards_needs_flush(const struct peer_forwards *peer)
{
    return !list_is_empty(&peer->ends) || peer->close.text != NULL;
}

struct channel_end *peer_forwards_steal_end(struct peer_forwards *peer); // NULL: none is left
void channel_end_free(struct channel_end *end);

// A FORWARD with `request`, or a FORWARDED with `reply`. Views stay valid until the next item is
// taken. `block` holds the events of a reply, with a reference for the caller; NULL: none.
struct forward_item {
    uint64_t channel;
    const struct request *request;
    const struct reply *reply;
    struct block *block;
    size_t offset;
    size_t length;
};

// Decides whether the events of a strand up to `last` may go to a consumer at another node.
struct forward_gate {
    bool (*lets_pass)(void *context, struct event_id last);
    void *context;
};

// Call when the link has room. False: there is nothing to send. Events that the gate stops are held
// back, and so are the answers after them.
bool peer_forwards_next(struct peer_forwards *peer, struct forward_gate gate,
                        struct forward_item *item_out);

// Whether the events that were held back may go now.
bool peer_forwards_can_resume(const struct peer_forwards *peer, struct forward_gate gate);

// --- What has come -----------------------------------------------------------------------------

// A negative result comes with a request to close the link.
int guests_take_request(struct peer_forwards *peer, uint64_t channel,
                        const struct request *request) MUST_CHECK;
int forwards_take_reply(struct peer_forwards *peer, uint64_t channel,
                        const struct reply *reply) MUST_CHECK;
int guests_refuse(struct peer_forwards *peer, uint64_t channel, uint64_t id, enum wire_error code,
                  const char *text) MUST_CHECK;
void peer_forwards_take_end(struct peer_forwards *peer, const struct peer_forward_end *end);
