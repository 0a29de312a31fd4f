// The inside of attachments.h and peer_forwards.h, shared by attachments.c, attachment_*.c,
// peer_*.c, forwards.c and guests.c and nobody else. All of it belongs to the first loop's thread.
//
// attachments.c: letters come in, consumers are attached and acknowledge; attachment_heard.c: what
// groups say; attachment_moves.c: moving and leaving; attachment_asks.c: requests that no consumer
// makes; attachment_wishes.c: what clients may ask for; forwards.c: consumers of this node that
// another one coordinates; guests.c: consumers of others that this one does; peer_forwards.c: the
// life of a link; peer_outbox.c: what the cluster is asked to do with it; lease_calls.c: calls
// for the coordinator.
#pragma once

#include "server/durable/attachments.h"
#include "server/durable/coordinators.h"
#include "server/durable/groups_state.h"
#include "server/durable/peer_forwards.h"
#include "server/session/call.h"
#include "server/session/consumer.h"

enum {
    ATTACHMENTS_LOOKED_AT_PER_TURN_MAX = 256,
    ATTACHMENT_RETRY_MS = 100,
    ATTACHMENT_RETRIES_MS = 10000, // so long
};

#define TEXT_UNKNOWN_AT_COORDINATOR                                                                \
    "this node knows the subscription, but its coordinator does not: one of them lacks events, "   \
    "perhaps because its disk is full. See `weir cluster status`, and try again"

struct attachments {
    struct service *service;
    struct node *node;
    struct groups *groups;
    struct list_node peers; // struct peer_forwards
    struct coordinators coordinators;
    struct list_node all;
    struct list_node to_look;        // whose coordinator may be another one
    struct list_node ended;          // by groups, or created by them
    struct list_node early;          // whose NACK or EXTEND waits for a hand-over
    struct list_node shown;          // answers to SHOW
    size_t kept_bytes;               // of acknowledgements that other nodes have not answered
    struct tree calls;               // struct lease_call, by session
    struct list_node calls_in_order; // the same
    struct list_node finished_jobs;  // of calls that a group has answered
    uint64_t calls_serial;
    size_t calls_bytes;
    bool is_closed;
};

enum place {
    PLACE_NOWHERE,   // to be attached, at once or again
    PLACE_CREATING,  // its subscription is being created
    PLACE_HERE,      // at the group in this node
    PLACE_FORWARDED, // over a link
    PLACE_OVER,      // END, or an error, was said
};

// A consumer of a client of this node; or a guest: one that another node forwards.
struct attachment {
    struct list_node link;
    struct list_node look_link;
    struct list_node ready_link; // of the peer's
    struct list_node ended_link;
    struct list_node early_link;
    struct attachments *attachments;
    struct recipient recipient; // of the group in this node; without a consumer: a guest
    struct call *request;       // ATTACH
    struct letter *answer;      // made ahead for the next ATTACHED or ENDED
    struct letter *gone;        // made ahead
    enum place place;
    bool has_begun;               // ATTACHED was said
    bool is_created;              // its subscription, by its request
    bool has_url_token;           // so a later policy can forbid its acknowledgements
    bool is_leaving;              // DETACH came: goes once what it has said is answered
    enum group_farewell farewell; // how it goes
    struct timer retry;
    struct instant retry_until; // INSTANT_NEVER: nothing was refused
    uint32_t end_reason; // what the group has ended it with, or its creation: see attachment_ended
    enum wire_error end_error;
    struct reason end_text;
    struct list_node unsent;     // ACK, NACK
    struct list_node unanswered; // by the coordinator

    struct peer_forwards *peer; // FORWARDED: to whom; a guest: from whom; else NULL
    uint64_t channel;
    bool is_attach_sent;   // FORWARDED
    bool is_attached;      // FORWARDED: the coordinator has said so
    struct buffer untaken; // FORWARDED: ranges of ids, to be given back with the end
    bool is_sending;       // FORWARDED: that its client is being sent to is to be said
    uint64_t credit_due;   // FORWARDED: to be sent; a guest: not given to the group yet
    uint64_t waiting;      // a guest: bytes of events that wait to be sent
    uint64_t sent;         // a guest: events
    uint64_t received;     // FORWARDED: events
};

static inline struct bytes attachment_name(const struct attachment *attachment)
{
    return attachment->request->request.attach.name;
}

// A node that has just started does not know which jobs were finished while it was away.
static inline bool attachments_await_peers(const struct attachments *attachments)
{
    return atomic_load(&attachments->node->view.is_comparing);
}

// NULL: the link is gone.
static inline struct peer_forwards *attachments_peer(const struct attachments *attachments,
                                                     link_id id)
{
    LIST_FOR_EACH(&attachments->peers, link)
    {
        struct peer_forwards *peer = container_of(link, struct peer_forwards, link);
        if (peer->id == id) {
            return peer;
        }
    }
    return NULL;
}

// Returns the link to the coordinator, or NULL if this node coordinates.
static inline struct peer_forwards *attachments_coordinator(const struct attachments *attachments,
                                                            struct bytes name)
{
    link_id link = coordinators_choose(&attachments->coordinators, name);
    struct peer_forwards *peer = link != 0 ? attachments_peer(attachments, link) : NULL;
    return peer && peer->state == FORWARDS_LINKED ? peer : NULL;
}

// The link has something to send.
static inline void peer_forwards_mark_ready(struct peer_forwards *peer)
{
    if (peer->ready_link && list_is_empty(peer->ready_link)) {
        list_append(&peer->attachments->service->peers_ready, peer->ready_link);
        service_wake(peer->attachments->service); // net looks at that list after each turn
    }
}

// --- attachments.c -----------------------------------------------------------------------------

// An attachment with a place nowhere, for an ATTACH, which it takes over; `peer`: the node that
// forwards it, or NULL. NULL: no memory; the call is the caller's still.
struct attachment *attachment_new(struct attachments *attachments, struct call *attach,
                                  struct peer_forwards *peer, uint64_t channel);
void attachment_free(struct attachment *attachment); // with a last word to its consumer
// `cursor`: of the subscription's position.
void attachment_say_attached(struct attachment *attachment, struct event_id generation,
                             struct bytes cursor, const struct uuid *node, const char *remark);
// A mark, or nothing without memory.
void attachment_say_mark(struct attachment *attachment, enum letter_kind kind);
// The last word: a reason, or 0 and an error.
void attachment_end(struct attachment *attachment, uint32_t reason, enum wire_error error,
                    const char *text);
// The same, for an error that may have a detail.
void attachment_end_with(struct attachment *attachment, uint32_t reason, struct denial error);
void attachment_place(struct attachment *attachment); // one that is nowhere: here, or over a link

void attachment_take_ack(struct attachments *attachments, struct attachment *attachment,
                         struct call *call);
// After a move "up to" may mean the order in which another coordinator handed out: the call names
// that event alone then; or, where it names others too, these.
void attachment_ack_alone(struct call *call);
// The coordinator is gone: to be sent again.
void attachment_keep_unanswered(struct attachment *attachment);
// What is kept: nobody answers it any more.
void attachment_refuse_acks(struct attachment *attachment);
// A call is answered: it is no longer kept; takes it over.
void attachment_ack_answer(struct attachment *attachment, struct call *call);

// --- attachment_wishes.c -----------------------------------------------------------------------

// What is wrong with a request for the subscription of that name, or 0. With a definition, it is to
// be made. As far as this node knows it, it must want nothing that the client may not read.
// `rights`: the client's, encoded; empty: all, unless this node knows that tokens are needed.
enum wire_error check_request(const struct attachments *attachments, struct bytes name,
                              struct bytes rights, const struct subscription_definition *definition,
                              struct reason *reason);

// Whether the encoded rights are those of a token for URLs.
bool rights_are_for_url(struct bytes rights);

// Call it after check_request, for a request that can change which events count as finished.
// Refuses a token for URLs if a policy names the subscription.
enum wire_error check_move(const struct attachments *attachments, struct bytes name,
                           struct bytes rights, struct reason *reason);

// The same for consuming, taking and acknowledging. Also refuses a bookmark that a policy names.
enum wire_error check_consumer(const struct attachments *attachments, struct bytes name,
                               struct bytes rights, struct reason *reason);

// Refuses an invalid tuning, and any tuning of a bookmark or a Redis group.
enum wire_error check_tuning(const struct attachments *attachments, struct bytes name,
                             const struct tuning *tuning, struct reason *reason);

// DENIED unless all that the definition wants may be read.
enum wire_error check_rights(const struct attachments *attachments, struct bytes name,
                             struct bytes rights, const struct subscription_definition *definition,
                             struct reason *reason);

// --- attachment_moves.c ------------------------------------------------------------------------

// What was said to it did not go to the client, nor will it, for it leaves: no attempt.
void attachment_give_back(struct attachment *attachment, enum block_kind kind, struct bytes events);
// DETACH, and what it had said is answered: it goes.
void attachment_leave(struct attachment *attachment);
void attachment_look_soon(struct attachment *attachment); // its coordinator may be another one
// Nothing came of an attempt to attach it: it is tried again, or that is the end of it.
void attachment_refused(struct attachment *attachment, struct denial refusal);

// --- attachment_heard.c ------------------------------------------------------------------------

extern const struct recipient_ops ATTACHMENT_OPS;
// Takes over the letter: it goes over the link. NULL: that has ended.
void guest_answer(struct peer_forwards *peer, struct letter *letter);
void attachment_hear_created(void *context, int err, const char *text); // an attachment
void ask_hear_lag(void *context, int err, uint64_t events);             // a call

enum wire_error change_error(int err); // of groups_attach and groups_change

// --- attachment_asks.c -------------------------------------------------------------------------

// These functions take over a SUBSCRIPTIONS call.

// Serves a call of this node's client on this node.
void attachments_serve(struct attachments *attachments, struct call *call);
// Answers any call but a change as this node sees it, once the lag is counted: to the node that
// asks over that link, or to a client of this one (0).
void attachments_show(struct attachments *attachments, struct call *call, link_id guest);
// Answers such a call, whose rows are complete.
void attachments_answer_show(struct attachments *attachments, struct call *call);

// --- forwards.c --------------------------------------------------------------------------------

void forward_begin(struct attachment *attachment, struct peer_forwards *peer);
void forward_end(struct attachment *attachment);
// Goes with the end.
void forward_give_back(struct attachment *attachment, const struct done_range *range);
void forward_ready(struct attachment *attachment); // it has something to say
void forwards_close(struct peer_forwards *peer);   // the link has ended
bool forwards_next(struct peer_forwards *peer,
                   struct forward_item *item_out); // to be sent: FORWARD
void forwards_take_end(struct peer_forwards *peer, uint64_t channel);

// --- guests.c ----------------------------------------------------------------------------------

void guest_add_credit(struct attachment *attachment, uint64_t bytes);
void guest_forget(struct attachment *attachment); // its channel is no more
void guests_close(struct peer_forwards *peer);
bool guests_next(struct peer_forwards *peer, struct forward_gate gate,
                 struct forward_item *item_out); // to be sent: FORWARDED
void guests_take_end(struct peer_forwards *peer, const struct peer_forward_end *end);

// --- lease_calls.c -----------------------------------------------------------------------------

struct lease_call;

void lease_calls_cancel_takes(struct attachments *attachments, const struct letter *cancel);
void lease_calls_hear_groups(struct attachments *attachments);
void lease_calls_move(struct attachments *attachments); // the coordinators have changed
void lease_calls_stop(struct attachments *attachments); // answers all calls
void lease_calls_close_link(struct peer_forwards *peer);
bool lease_calls_next(struct peer_forwards *peer, struct forward_item *item_out);
// Takes a forwarded STOP, or a request with ROUTE_LEASES. ERR_MEMORY.
int lease_calls_take_request(struct peer_forwards *peer, uint64_t channel,
                             const struct request *request) MUST_CHECK;
// Takes over `events`, a checked copy of the reply's slices; NULL without slices or memory.
void lease_call_take_reply(struct lease_call *call, const struct reply *reply,
                           struct block *events);

// --- peer_outbox.c -----------------------------------------------------------------------------

// The link counts as ended from now on. `text` must be static.
void peer_forwards_request_close(struct peer_forwards *peer, uint32_t refusal, const char *text);
// Takes over `untaken`, which becomes that field of the message. Without memory the link is closed.
void peer_forwards_queue_end(struct peer_forwards *peer, const struct peer_forward_end *message,
                             struct buffer untaken);

// --- change_calls.c ----------------------------------------------------------------------------

// Takes over a call that creates, resets or deletes a subscription, and answers it.
void change_call_begin(struct attachments *attachments, struct call *call);

// --- follower_calls.c --------------------------------------------------------------------------

// Serves a FOLLOWER or REPORT whose `token` and `attachments` are set. Returns true if the call can
// be answered now. Otherwise it takes over the call, and puts it into `shown` later.
bool follower_call_begin(struct call *call);

// Whether it is a FOLLOWER that every node answers by itself.
bool is_about_incoming_link(struct groups *groups, const struct request *request);
