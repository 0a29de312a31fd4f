// Consumers of this node that another one coordinates. Each has a channel of the link; what is to
// be said on it is made when the link asks for it: the ATTACH, then credit and acknowledgements, in
// turns of one message. Other requests take the way of lease_calls.c.

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "proto/model/events/event.h"
#include "server/durable/attachments_state.h"
#include "server/session/produce/missing_causes.h"

// What a coordinator may send beyond the credit that the client has left: one delivery may begin
// with little credit, and slices that are divided have more heads than were counted.
#define FORWARD_OVERDRAFT_BYTES_MAX ((int64_t)(FRAME_BYTES_MAX + MIB))

// --- A channel ---------------------------------------------------------------------------------

static bool has_something(const struct attachment *attachment)
{
    return !attachment->is_attach_sent ||
           (attachment->is_attached && (attachment->is_sending || attachment->credit_due > 0 ||
                                        !list_is_empty(&attachment->unsent)));
}

void forward_ready(struct attachment *attachment)
{
    if (has_something(attachment) && list_is_empty(&attachment->ready_link)) {
        list_append(&attachment->peer->ready, &attachment->ready_link);
        peer_forwards_mark_ready(attachment->peer);
    }
}

void forward_begin(struct attachment *attachment, struct peer_forwards *peer)
{
    uint64_t channel = peer->channel_last + 1;
    int err = channel_add(&peer->own, channel, attachment, FORWARD_CHANNELS_MAX);
    if (err) {
        attachment_refused(
            attachment,
            (struct denial){WIRE_BUSY, err == ERR_BUSY
                                           ? "this node already forwards as many consumers to the "
                                             "coordinator as it can: attach through another node"
                                           : "the node is out of memory"});
        return;
    }
    peer->channel_last = channel;
    attachment->place = PLACE_FORWARDED;
    attachment->peer = peer;
    attachment->channel = channel;
    attachment->is_attach_sent = false;
    attachment->is_attached = false;
    attachment->credit_due = 0;
    attachment->received = 0;
    forward_ready(attachment);
}

// The channel is no more; the attachment is nowhere.
static void forget(struct attachment *attachment)
{
    list_remove(&attachment->ready_link);
    buffer_deinit(&attachment->untaken);
    channel_remove(&attachment->peer->own, attachment->channel);
    attachment->peer = NULL;
    attachment->place = PLACE_NOWHERE;
    attachment_keep_unanswered(attachment);
}

void forward_give_back(struct attachment *attachment, const struct done_range *range)
{
    if (attachment->untaken.length < (size_t)ACK_RANGES_MAX * DONE_RANGE_LENGTH) {
        (void)!done_range_append(&attachment->untaken, range); // without memory it was an attempt
    }
}

// As they are encoded they sort as numbers do.
static int compare_ranges(const void *a, const void *b)
{
    return memcmp(a, b, DONE_RANGE_LENGTH);
}

void forward_end(struct attachment *attachment)
{
    struct peer_forwards *peer = attachment->peer;
    struct buffer untaken = attachment->untaken;
    attachment->untaken = (struct buffer){0};
    bool is_there = attachment->is_attach_sent && peer->state == FORWARDS_LINKED;
    const struct peer_forward_end end = {
        .channel = attachment->channel,
        .is_senders = true,
        .farewell = attachment->farewell,
        .received = attachment->received,
    };
    forget(attachment);
    if (!is_there) {
        buffer_deinit(&untaken);
        return;
    }
    if (untaken.length > 0) {
        qsort(untaken.data, untaken.length / DONE_RANGE_LENGTH, DONE_RANGE_LENGTH, compare_ranges);
    }
    peer_forwards_queue_end(peer, &end, untaken);
}

// --- Out ---------------------------------------------------------------------------------------

static void fill_attach(struct attachment *attachment, struct request *request)
{
    struct request_attach *attach = &request->attach;
    const struct durable *durable =
        durable_find(attachment->attachments->groups, attachment->request->request.attach.name);
    bool is_known = durable && !event_id_is_none(subscription_fold_generation(durable->fold));
    *request = attachment->request->request;
    attach->after = (struct request_after){0};
    attach->heartbeat_ms = 0; // is this node's matter
    attach->credit_bytes = attachment->recipient.credit > 0 ? (uint64_t)attachment->recipient.credit
                                                            : 1; // 0 is the default
    attach->create = attach->create && !attachment->has_begun && !is_known;
    attachment->is_attach_sent = true;
    attachment->credit_due = 0;
}

// The attachment's next message. False: it has nothing to say.
static bool fill(struct attachment *attachment, struct request *request)
{
    struct list_node *link = list_first(&attachment->unsent);
    if (!attachment->is_attach_sent) {
        fill_attach(attachment, request);
    } else if (!attachment->is_attached) {
        return false;
    } else if (attachment->is_sending || attachment->credit_due > 0) {
        *request = (struct request){.kind = REQUEST_CREDIT, .id = attachment->request->request.id};
        request->credit.bytes = attachment->is_sending ? 0 : attachment->credit_due;
        attachment->credit_due -= request->credit.bytes;
        attachment->is_sending = false;
    } else if (link) {
        list_remove(link);
        list_append(&attachment->unanswered, link);
        struct call *call = call_of_link(link);
        if (attachment->recipient.was_moved) {
            attachment_ack_alone(call);
        }
        *request = call->request;
    } else {
        return false;
    }
    return true;
}

bool forwards_next(struct peer_forwards *peer, struct forward_item *item_out)
{
    struct list_node *link;
    while ((link = list_first(&peer->ready)) != NULL) {
        struct attachment *attachment = container_of(link, struct attachment, ready_link);
        list_remove(link);
        if (fill(attachment, &peer->request)) {
            forward_ready(attachment); // behind the others
            *item_out =
                (struct forward_item){.channel = attachment->channel, .request = &peer->request};
            return true;
        }
    }
    return false;
}

// --- In ----------------------------------------------------------------------------------------

// How many events the slices have; false: they are not well formed.
static bool slices_count(struct bytes slices, uint64_t *count_out)
{
    *count_out = 0;
    while (slices.length > 0) {
        struct slice slice;
        if (slice_next(&slices, &slice)) {
            return false;
        }
        for (uint16_t i = 0; i < slice.count; i++) {
            struct event event;
            if (event_next(&slice.events, &event)) {
                return false;
            }
        }
        if (slice.events.length > 0) {
            return false;
        }
        *count_out += slice.count;
    }
    return *count_out > 0;
}

// Copies valid slices for a client. They may have overtaken replication, so produces wait for them.
static struct block *relay_slices(struct service *service, struct bytes slices, uint64_t count)
{
    struct slice slice;
    for (struct bytes rest = slices; rest.length > 0 && slice_next(&rest, &slice) == 0;) {
        const struct event_id last = {slice.first + slice.count - 1, slice.actor};
        missing_causes_note_relayed(service, last);
    }
    struct block *block = block_new(BLOCK_SLICES, slices.length);
    if (block) {
        memcpy(block->data, slices.data, slices.length);
        block->length = slices.length;
        block->events = (uint32_t)count;
    }
    return block;
}

static void end(struct attachment *attachment, uint32_t reason, enum wire_error error,
                const char *text)
{
    forward_end(attachment);
    if (attachment->is_leaving) {
        attachment_leave(attachment);
    } else {
        attachment_end(attachment, reason, error, text);
    }
}

static void take_assigned(struct attachment *attachment, const struct reply *reply, uint64_t count)
{
    struct bytes slices = reply->assigned.slices;
    attachment->received += count;
    if (attachment->is_leaving) {
        attachment_give_back(attachment, BLOCK_SLICES, slices);
        return;
    }
    struct letter *letter = letter_new(LETTER_ASSIGNED);
    attachment->recipient.credit -= (int64_t)slices.length;
    if (letter) {
        letter->block = relay_slices(attachment->attachments->service, slices, count);
    }
    if (!letter || !letter->block) {
        letter_free(letter);
        attachment->recipient.credit += (int64_t)slices.length;
        attachment_give_back(attachment, BLOCK_SLICES, slices);
        attachment->farewell = GROUP_MOVED;
        forward_end(attachment); // else the coordinator would wait for its client to say something
        attachment->farewell = GROUP_LOST;
        attachment_look_soon(attachment);
        return;
    }
    letter->length = slices.length;
    letter->attempt = reply->assigned.attempt;
    letter->count = count;
    recipient_say(&attachment->recipient, letter, LETTER_ASSIGNED);
    if (attachment->recipient.credit < -FORWARD_OVERDRAFT_BYTES_MAX) {
        end(attachment, 0, WIRE_BUSY,
            "the coordinator sent more than this consumer has credit for");
    }
}

static void set_text(struct reason *reason, struct bytes text)
{
    int length = text.length < REASON_LENGTH_MAX ? (int)text.length : REASON_LENGTH_MAX;
    reason_set(reason, 0, "%.*s", length, length > 0 ? (const char *)text.data : "");
}

// What it said is answered; one that leaves goes with its last answer.
static void take_answer(struct attachment *attachment, const struct reply *reply)
{
    LIST_FOR_EACH(&attachment->unanswered, link)
    {
        struct call *call = call_of_link(link);
        if (call->request.id == reply->id) {
            if (reply->kind == REPLY_ERROR) {
                struct reason text;
                set_text(&text, reply->error.text);
                call_set_error(call, reply->error.code != 0 ? reply->error.code : WIRE_INTERNAL,
                               text.text);
            } else {
                call->reply.acked = reply->acked;
            }
            attachment_ack_answer(attachment, call);
            break;
        }
    }
    if (attachment->is_leaving && list_is_empty(&attachment->unsent) &&
        list_is_empty(&attachment->unanswered)) {
        attachment_leave(attachment);
    }
}

static void take_attached(struct attachment *attachment, const struct reply_attached *attached,
                          struct bytes cursor)
{
    struct uuid node;
    struct reason remark;
    bool was_there = attachment->request->request.attach.create && !attached->is_created;
    if (attachment->is_attached) {
        return; // said twice
    }
    memcpy(node.bytes, attached->coordinator.data, sizeof node.bytes);
    reason_set(&remark, 0, "%s", was_there ? TEXT_SUBSCRIPTION_EXISTS : "");
    attachment->is_attached = true;
    attachment->is_created |= attached->is_created;
    attachment->retry_until = INSTANT_NEVER;
    attachment_say_attached(attachment, attached->generation, cursor, &node, remark.text);
    forward_ready(attachment);
}

// It does not attach it, or no longer.
static void take_refusal(struct attachment *attachment, enum wire_error error,
                         enum error_detail detail, struct bytes text)
{
    struct reason why;
    set_text(&why, text);
    forward_end(attachment);
    attachment_refused(attachment, (struct denial){error, why.text, detail});
}

static int take(struct peer_forwards *peer, struct attachment *attachment,
                const struct reply *reply)
{
    uint64_t count;
    bool is_its = reply->id == attachment->request->request.id; // else of an acknowledgement
    bool is_delivery = reply->kind == DELIVERY_ASSIGNED || reply->kind == DELIVERY_MARK;
    if (is_delivery && !attachment->is_attached) {
        return 0; // nobody has been told yet that there would be some
    }
    if (reply->kind == REPLY_ATTACHED) {
        take_attached(attachment, &reply->attached, reply->cursor);
    } else if (reply->kind == DELIVERY_ASSIGNED) {
        if (!slices_count(reply->assigned.slices, &count)) {
            peer_forwards_request_close(peer, REFUSAL_MALFORMED, "malformed events for a consumer");
            return ERR_INVALID;
        }
        take_assigned(attachment, reply, count);
    } else if (reply->kind == DELIVERY_MARK && reply->mark.kind == MARK_CAUGHT_UP) {
        attachment_say_mark(attachment, LETTER_CAUGHT_UP);
    } else if (reply->kind == DELIVERY_MARK && reply->mark.kind == MARK_MOVED) {
        attachment_say_mark(attachment, LETTER_MOVED);
    } else if (reply->kind == DELIVERY_MARK && reply->mark.kind == MARK_GONE) {
        recipient_tell_gone(&attachment->recipient, &reply->mark.gone);
    } else if (reply->kind == DELIVERY_END && reply->end.reason == END_DELETED) {
        end(attachment, END_DELETED, 0, "");
    } else if (reply->kind == DELIVERY_END) {
        take_refusal(attachment, WIRE_SHUTTING_DOWN, DETAIL_NONE,
                     bytes_of_text("the coordinator is stopping"));
    } else if (reply->kind == REPLY_ERROR && is_its) {
        take_refusal(attachment, reply->error.code, reply->error.detail, reply->error.text);
    } else if (reply->kind == REPLY_ACKED || reply->kind == REPLY_ERROR) {
        take_answer(attachment, reply);
    }
    return 0;
}

static int take_call_reply(struct peer_forwards *peer, struct lease_call *call,
                           const struct reply *reply)
{
    uint64_t count = 0;
    struct bytes slices = reply_leased_slices(reply);
    bool has_events = slices.length > 0;
    if (has_events && !slices_count(slices, &count)) {
        peer_forwards_request_close(peer, REFUSAL_MALFORMED, "malformed events for a worker");
        return ERR_INVALID;
    }
    struct service *service = peer->attachments->service;
    lease_call_take_reply(call, reply, has_events ? relay_slices(service, slices, count) : NULL);
    return 0;
}

int forwards_take_reply(struct peer_forwards *peer, uint64_t channel, const struct reply *reply)
{
    struct lease_call *call = channel_find(&peer->calls, channel);
    if (call) {
        return take_call_reply(peer, call, reply);
    }
    struct attachment *attachment = channel_find(&peer->own, channel);
    return attachment && attachment->is_attach_sent ? take(peer, attachment, reply)
                                                    : 0; // or it crossed with the end
}

void forwards_take_end(struct peer_forwards *peer, uint64_t channel)
{
    struct attachment *attachment = channel_find(&peer->own, channel);
    if (attachment) {
        forget(attachment);
        attachment_refused(
            attachment,
            (struct denial){WIRE_SHUTTING_DOWN, "the coordinator did not accept this consumer"});
    }
}

// --- The end -----------------------------------------------------------------------------------

void forwards_close(struct peer_forwards *peer)
{
    struct channel_table *own = &peer->own;
    while (own->count > 0) {
        struct attachment *attachment = own->channels[own->count - 1].owner;
        forget(attachment);
        if (attachment->is_leaving) {
            attachment_leave(attachment);
        } else {
            attachment_look_soon(attachment);
        }
    }
}
