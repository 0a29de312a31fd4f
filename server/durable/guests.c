// Consumers of other nodes, which this one coordinates because it was asked to: an attachment for
// each channel, attached to the group here. What is said to them waits in the order in which it was
// said, as letters, until the link takes it. The group gets of a guest's credit only what the
// window leaves, so that a slow link holds up its events in the log and not here; answers are as
// many as were asked for, and bounded.

#include <assert.h>

#include "proto/model/requests/request_type.h"
#include "server/durable/attachments_state.h"
#include "server/session/block_run.h"
#include "server/session/node.h"

// --- Credit ------------------------------------------------------------------------------------

// A large event overdraws the credit. The window must make up for all of that, because the client
// may give no further credit before its next event.
static void grant(struct attachment *attachment)
{
    int64_t wanted = (int64_t)FORWARD_WINDOW_BYTES - (int64_t)attachment->waiting;
    int64_t credit = attachment->recipient.credit;
    uint64_t room = wanted > 0 && wanted > credit ? (uint64_t)(wanted - credit) : 0;
    uint64_t bytes = attachment->credit_due < room ? attachment->credit_due : room;
    if (bytes > 0 && attachment->place == PLACE_HERE) {
        attachment->credit_due -= bytes;
        groups_credit(&attachment->recipient, bytes);
    }
}

void guest_add_credit(struct attachment *attachment, uint64_t bytes)
{
    uint64_t room = SUBSCRIPTION_CREDIT_BYTES_MAX - attachment->credit_due;
    attachment->credit_due += bytes < room ? bytes : room;
    grant(attachment);
}

// --- Out ---------------------------------------------------------------------------------------

static bool letter_passes(const struct letter *letter, struct forward_gate gate)
{
    struct bytes rest = letter->block
                            ? bytes_of(letter->block->data + letter->offset, letter->length)
                            : (struct bytes){0};
    while (rest.length > 0) {
        struct block_run run;
        block_run_next(letter->block->kind, &rest, &run);
        if (!gate.lets_pass(gate.context,
                            (struct event_id){run.first + run.count - 1, run.actor})) {
            return false;
        }
    }
    return true;
}

bool peer_forwards_can_resume(const struct peer_forwards *peer, struct forward_gate gate)
{
    struct list_node *link = peer->is_held_back ? list_first(&peer->outbox) : NULL;
    return link && letter_passes(container_of(link, struct letter, link), gate);
}

// A TAKE may be stopped while its answer is held back. It then moves on without those events.
static void withdraw_answer(struct peer_forwards *peer, uint64_t channel)
{
    LIST_FOR_EACH(&peer->outbox, link)
    {
        struct letter *letter = container_of(link, struct letter, link);
        if (letter->channel == channel && letter->kind == LETTER_CALL && letter->block &&
            letter_call(letter)->reply.kind == REPLY_TAKEN) {
            call_return_events(peer->attachments->service, letter_call(letter));
            call_set_error(letter_call(letter), WIRE_SHUTTING_DOWN, "the request was withdrawn");
            peer->answers_count++;
            peer_forwards_mark_ready(peer);
            return;
        }
    }
}

bool guests_next(struct peer_forwards *peer, struct forward_gate gate,
                 struct forward_item *item_out)
{
    struct list_node *link = list_first(&peer->outbox);
    letter_free(peer->taken);
    peer->taken = NULL;
    peer->is_held_back = false;
    if (!link) {
        return false;
    }
    struct letter *letter = container_of(link, struct letter, link);
    if (!letter_passes(letter, gate)) {
        peer->is_held_back = true;
        return false;
    }
    struct reply *reply = &peer->reply;
    list_remove(link);
    peer->taken = letter;
    *reply = (struct reply){.id = letter->id};
    letter_fill(letter, 0, reply);
    *item_out = (struct forward_item){.channel = letter->channel, .reply = reply};
    if (!letter->block) {
        peer->answers_count--;
        if (reply->kind != REPLY_ERROR && reply->kind != REPLY_ATTACHED) {
            reply->cursor = service_cursor(peer->attachments->service);
        }
        return true;
    }
    item_out->block = letter->block; // the reference goes with it
    item_out->offset = letter->offset;
    item_out->length = letter->length;
    letter->block = NULL;
    struct attachment *attachment = channel_find(&peer->guests, letter->channel);
    if (attachment) {
        attachment->waiting -=
            letter->length < attachment->waiting ? letter->length : attachment->waiting;
        attachment->sent += letter->count;
        grant(attachment);
    }
    return true;
}

// --- In ----------------------------------------------------------------------------------------

static void send_end(struct peer_forwards *peer, uint64_t channel)
{
    const struct peer_forward_end end = {.channel = channel, .is_senders = false};
    peer_forwards_queue_end(peer, &end, (struct buffer){0});
}

static int out_of_memory(struct peer_forwards *peer)
{
    peer_forwards_request_close(peer, 0, "out of memory for a forwarded consumer");
    return ERR_MEMORY;
}

static int attach(struct peer_forwards *peer, uint64_t channel, const struct request *request)
{
    const struct bytes client = request->attach.client;
    int length = client.length < REASON_LENGTH_MAX ? (int)client.length : REASON_LENGTH_MAX;
    struct reason name; // cut, and without control characters
    struct request named = *request;
    reason_set(&name, 0, "%.*s", length, length > 0 ? (const char *)client.data : "");
    named.attach.client = bytes_of_text(name.text);
    struct call *call = call_from(&named);
    struct attachment *attachment =
        call ? attachment_new(peer->attachments, call, peer, channel) : NULL;
    if (!attachment) {
        letter_free(call ? &call->letter : NULL);
        send_end(peer, channel); // it is tried again
        return 0;
    }
    int err = channel_add(&peer->guests, channel, attachment, FORWARD_CHANNELS_MAX);
    if (err) {
        attachment->peer = NULL;
        attachment_free(attachment);
        if (err == ERR_MEMORY) {
            send_end(peer, channel);
            return 0;
        }
        peer_forwards_request_close(peer, REFUSAL_PROTOCOL, "too many consumers on this link");
        return ERR_INVALID;
    }
    attachment_place(attachment);
    return 0;
}

static int look_up(struct peer_forwards *peer, uint64_t channel, const struct request *request)
{
    struct call *call = call_from(request);
    if (!call) {
        return out_of_memory(peer);
    }
    call->letter.channel = channel;
    if (subscriptions_is_change(request->subscriptions.which)) {
        call_set_error(call, WIRE_UNSUPPORTED, "changes to a subscription are not forwarded");
        guest_answer(peer, &call->letter);
    } else {
        attachments_show(peer->attachments, call, peer->id);
    }
    return 0;
}

static int acknowledge(struct peer_forwards *peer, struct attachment *attachment,
                       const struct request *request)
{
    struct call *call = call_from(request);
    if (!call) {
        return out_of_memory(peer);
    }
    attachment_take_ack(attachment->attachments, attachment, call);
    return 0;
}

int guests_take_request(struct peer_forwards *peer, uint64_t channel, const struct request *request)
{
    const struct request_type *type = request_type_of(request->kind);
    struct attachment *attachment = channel_find(&peer->guests, channel);
    if (peer->attachments->is_closed) {
        return 0;
    }
    if (peer->answers_count >= FORWARD_ANSWERS_MAX) {
        peer_forwards_request_close(peer, REFUSAL_PROTOCOL,
                                    "it sends requests faster than it reads the answers");
        return ERR_LIMIT;
    }
    if (request->kind == REQUEST_ATTACH) {
        return attach(peer, channel, request);
    }
    if (request->kind == REQUEST_SUBSCRIPTIONS) {
        return look_up(peer, channel, request);
    }
    if (!attachment && request->kind == REQUEST_STOP && peer->is_held_back) {
        withdraw_answer(peer, channel);
    }
    if (!attachment && (type->route == ROUTE_LEASES || request->kind == REQUEST_STOP)) {
        return lease_calls_take_request(peer, channel, request) ? out_of_memory(peer) : 0;
    }
    if (!attachment) {
        return 0; // it crossed with the end
    }
    if (type->handler == HANDLER_ACK) {
        return acknowledge(peer, attachment, request);
    }
    if (request->kind == REQUEST_CREDIT && request->credit.bytes == 0 &&
        attachment->place == PLACE_HERE) {
        groups_sending(&attachment->recipient);
        return 0;
    }
    if (request->kind == REQUEST_CREDIT) {
        guest_add_credit(attachment, request->credit.bytes);
        return 0;
    }
    return guests_refuse(peer, channel, request->id, WIRE_UNSUPPORTED,
                         "requests of this kind are not forwarded");
}

int guests_refuse(struct peer_forwards *peer, uint64_t channel, uint64_t id, enum wire_error code,
                  const char *text)
{
    struct letter *letter = letter_new(LETTER_ENDED);
    if (!letter || peer->answers_count >= FORWARD_ANSWERS_MAX) {
        letter_free(letter);
        return out_of_memory(peer);
    }
    letter->channel = channel;
    letter->id = id;
    letter->error = code;
    reason_set(&letter->reason, 0, "%s", text);
    guest_answer(peer, letter);
    return 0;
}

// --- The end -----------------------------------------------------------------------------------

// What waits to be sent to it comes again, and is no attempt.
static void give_back(struct attachment *attachment, const struct letter *letter)
{
    attachment_give_back(attachment, letter->block->kind,
                         bytes_of(letter->block->data + letter->offset, letter->length));
}

// What the other node had, and its client never got. Of ranges that overlap, which nobody should
// say, the first counts: each costs as much as there is in it.
static void give_back_untaken(struct attachment *attachment, struct bytes untaken)
{
    struct done_range before = {0};
    struct done_range range;
    while (untaken.length > 0 && done_range_next(&untaken, &range) == 0) {
        bool ascends = range.actor > before.actor ||
                       (range.actor == before.actor && range.first > before.last);
        if (ascends && attachment->place == PLACE_HERE) {
            groups_give_back(&attachment->recipient, &range);
            before = range;
        }
    }
}

// How many events wait to be sent to it, and are not any more.
static uint64_t drop_unsent(const struct attachment *attachment, struct peer_forwards *peer)
{
    uint64_t count = 0;
    if (attachment->waiting == 0) {
        return 0; // the outbox may have a letter for each other channel
    }
    LIST_FOR_EACH(&peer->outbox, link)
    {
        struct letter *letter = container_of(link, struct letter, link);
        if (letter->channel == attachment->channel && letter->block) {
            list_remove(link);
            count += letter->count;
            letter_free(letter);
        }
    }
    return count;
}

void guest_forget(struct attachment *attachment)
{
    channel_remove(&attachment->peer->guests, attachment->channel);
    attachment->peer = NULL;
}

static void leave(struct attachment *attachment)
{
    if (attachment->place == PLACE_CREATING) {
        guest_forget(attachment);
    }
    attachment_leave(attachment);
}

void guests_take_end(struct peer_forwards *peer, const struct peer_forward_end *end)
{
    struct attachment *attachment = channel_find(&peer->guests, end->channel);
    if (attachment) {
        attachment->farewell =
            end->farewell <= GROUP_MOVED ? (enum group_farewell)end->farewell : GROUP_LOST;
        give_back_untaken(attachment, end->untaken);
        uint64_t unread = drop_unsent(attachment, peer);
        unread += end->received < attachment->sent ? attachment->sent - end->received : 0;
        if (attachment->place == PLACE_HERE && unread > 0) {
            groups_give_back_last(&attachment->recipient, unread);
        }
        leave(attachment);
    }
    if (peer->is_held_back) {
        peer_forwards_mark_ready(peer); // those events may have been dropped
    }
}

void guests_close(struct peer_forwards *peer)
{
    struct channel_table *guests = &peer->guests;
    struct list_node *link;
    while ((link = list_first(&peer->outbox)) != NULL) {
        struct letter *letter = container_of(link, struct letter, link);
        struct attachment *attachment =
            letter->block ? channel_find(guests, letter->channel) : NULL;
        list_remove(link);
        if (attachment) {
            give_back(attachment, letter);
        } else if (letter->kind == LETTER_CALL) {
            call_return_events(peer->attachments->service, letter_call(letter));
        }
        letter_free(letter);
    }
    peer->answers_count = 0;
    while (guests->count > 0) {
        uint32_t count = guests->count;
        struct attachment *attachment = guests->channels[count - 1].owner;
        attachment->farewell =
            GROUP_MOVED; // the link has ended, and nobody says that the client has
        attachment->recipient.is_cut_off = !peer->is_stop_planned;
        leave(attachment);
        assert(guests->count < count);
    }
}
