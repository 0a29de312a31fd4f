// One attachment for each consumer that attaches, in the first loop: attached to the group here, or
// over the link to the node that coordinates it. What it says comes as letters, and what is said to
// it goes back the same way.
//
// Acknowledgements are answered at once where the group is here. Those for another node are kept
// until it has answered, so that they can be said again to the next one: what they name is done
// there, too, if that node holds it. What is kept is bounded for all consumers together.

#include <assert.h>
#include <stdlib.h>

#include "server/durable/attachments_state.h"
#include "server/durable/filter_difference.h"
#include "server/durable/handover.h"

int attachments_new(struct service *service, struct groups *groups,
                    struct attachments **attachments_out)
{
    struct attachments *attachments = calloc(1, sizeof *attachments);
    if (!attachments) {
        return ERR_MEMORY;
    }
    attachments->service = service;
    attachments->node = service->node;
    attachments->groups = groups;
    groups->coordinators = &attachments->coordinators;
    list_init(&attachments->peers);
    list_init(&attachments->all);
    list_init(&attachments->to_look);
    list_init(&attachments->ended);
    list_init(&attachments->early);
    list_init(&attachments->shown);
    list_init(&attachments->calls_in_order);
    list_init(&attachments->finished_jobs);
    *attachments_out = attachments;
    return 0;
}

void attachments_free(struct attachments *attachments)
{
    if (attachments) {
        assert(list_is_empty(&attachments->all) && attachments->kept_bytes == 0);
        assert(list_is_empty(&attachments->shown) && list_is_empty(&attachments->peers));
        assert(list_is_empty(&attachments->calls_in_order));
        coordinators_deinit(&attachments->coordinators);
        free(attachments);
    }
}

// --- One attachment ----------------------------------------------------------------------------

static void retry_expired(struct timer *timer)
{
    attachment_look_soon(container_of(timer, struct attachment, retry));
}

struct attachment *attachment_new(struct attachments *attachments, struct call *attach,
                                  struct peer_forwards *peer, uint64_t channel)
{
    const struct request_attach *request = &attach->request.attach;
    uint32_t in_flight = request->in_flight > 0 ? request->in_flight : ATTACH_IN_FLIGHT_DEFAULT;
    struct attachment *attachment = calloc(1, sizeof *attachment);
    if (!attachment) {
        return NULL;
    }
    *attachment = (struct attachment){
        .attachments = attachments,
        .recipient =
            {
                .ops = &ATTACHMENT_OPS,
                .consumer = attach->letter.consumer,
                .service = attach->letter.service,
                .client = request->client,
                .rights = request->rights,
                .in_flight_max = in_flight < GROUP_IN_FLIGHT_MAX ? in_flight : GROUP_IN_FLIGHT_MAX,
                .takes_chunks = attach->takes_chunks,
                .leaves_early = peer != NULL || request->rights.length > 0,
            },
        .has_url_token = rights_are_for_url(request->rights),
        .answer = letter_new(LETTER_ENDED),
        .gone = letter_new(LETTER_GONE),
        .retry = {.expired = retry_expired},
        .retry_until = INSTANT_NEVER,
        .peer = peer,
        .channel = channel,
    };
    list_init(&attachment->link);
    list_init(&attachment->look_link);
    list_init(&attachment->ready_link);
    list_init(&attachment->ended_link);
    list_init(&attachment->early_link);
    list_init(&attachment->unsent);
    list_init(&attachment->unanswered);
    if (!attachment->answer || !attachment->gone) {
        letter_free(attachment->answer);
        letter_free(attachment->gone);
        free(attachment);
        return NULL;
    }
    attachment->request = attach;
    list_append(&attachments->all, &attachment->link);
    uint64_t credit =
        request->credit_bytes > 0 ? request->credit_bytes : SUBSCRIPTION_CREDIT_BYTES_DEFAULT;
    if (peer) {
        guest_add_credit(attachment, credit);
    } else {
        groups_credit(&attachment->recipient, credit);
        consumer_set_attachment(attachment->recipient.consumer, attachment);
    }
    return attachment;
}

void attachment_free(struct attachment *attachment)
{
    assert(!attachment->recipient.hosting && !attachment->peer);
    assert(list_is_empty(&attachment->unsent) && list_is_empty(&attachment->unanswered));
    timer_clear(&attachment->attachments->service->timers, &attachment->retry);
    list_remove(&attachment->link);
    list_remove(&attachment->look_link);
    list_remove(&attachment->ready_link);
    list_remove(&attachment->ended_link);
    list_remove(&attachment->early_link);
    if (attachment->recipient.consumer) {
        consumer_set_attachment(attachment->recipient.consumer, NULL);
    }
    recipient_say(&attachment->recipient, attachment->gone, LETTER_GONE);
    letter_free(&attachment->request->letter);
    letter_free(attachment->answer);
    free(attachment);
}

// --- What is said to it ------------------------------------------------------------------------

// The one that was made ahead, or another one. NULL: no memory.
static struct letter *take_answer(struct attachment *attachment)
{
    struct letter *letter = attachment->answer;
    attachment->answer = NULL;
    return letter ? letter : letter_new(LETTER_ENDED);
}

void attachment_say_attached(struct attachment *attachment, struct event_id generation,
                             struct bytes cursor, const struct uuid *node, const char *remark)
{
    struct letter *letter = take_answer(attachment);
    attachment->recipient.was_moved |= attachment->has_begun;
    if (!letter) {
        return; // only one that was attached before comes here without
    }
    letter->generation = generation;
    letter->coordinator = *node;
    letter->is_created = attachment->is_created;
    (void)!buffer_append(&letter->cursor, cursor); // without memory it is left out
    reason_set(&letter->reason, 0, "%s", remark);
    recipient_say(&attachment->recipient, letter,
                  attachment->has_begun ? LETTER_MOVED : LETTER_ATTACHED);
    attachment->has_begun = true;
    attachment->answer = letter_new(LETTER_ENDED);
}

void attachment_say_mark(struct attachment *attachment, enum letter_kind kind)
{
    struct letter *letter = letter_new(kind);
    attachment->recipient.was_moved |=
        kind == LETTER_MOVED; // also when there is no memory to say so
    if (letter) {
        recipient_say(&attachment->recipient, letter, kind);
    }
}

void attachment_end(struct attachment *attachment, uint32_t reason, enum wire_error error,
                    const char *text)
{
    attachment_end_with(attachment, reason, (struct denial){error, text});
}

void attachment_end_with(struct attachment *attachment, uint32_t reason, struct denial error)
{
    assert(!attachment->recipient.hosting && attachment->place != PLACE_OVER);
    struct letter *letter = take_answer(attachment);
    attachment->place = PLACE_OVER;
    attachment_refuse_acks(attachment);
    timer_clear(&attachment->attachments->service->timers, &attachment->retry);
    if (letter) { // else the client hears of it when it says something
        letter->end_reason = reason;
        letter->error = error.code;
        letter->detail = error.detail;
        reason_set(&letter->reason, 0, "%s", error.text);
        recipient_say(&attachment->recipient, letter, LETTER_ENDED);
    }
}

// Whether the ranges ascend: each costs as much as there is in it that is not done.
static bool do_ascend(struct bytes rest)
{
    struct done_range before = {0};
    struct done_range range;
    while (rest.length > 0 && done_range_next(&rest, &range) == 0) {
        if (range.actor < before.actor ||
            (range.actor == before.actor && range.first <= before.last)) {
            return false;
        }
        before = range;
    }
    return true;
}

static struct bytes ranges_of(const struct request *request)
{
    return request->kind == REQUEST_ACK    ? request->ack.ranges
           : request->kind == REQUEST_NACK ? request->nack.ranges
                                           : request->extend.ranges;
}

static void refuse_ack(struct attachments *attachments, struct attachment *attachment,
                       struct call *call, enum wire_error error, const char *text)
{
    call_set_error(call, error, text);
    if (attachment) {
        recipient_say(&attachment->recipient, &call->letter, LETTER_CALL);
    } else {
        call_answer(attachments->node, call);
    }
}

// --- Acknowledgements that are kept ------------------------------------------------------------

static const char ENDED[] =
    "this consumer has ended: its unacknowledged events will be delivered again";

static void keep(struct attachment *attachment, struct call *call)
{
    struct attachments *attachments = attachment->attachments;
    if (attachments->kept_bytes + call->size > FORWARD_KEPT_BYTES_MAX) {
        refuse_ack(attachments, attachment, call, WIRE_BUSY,
                   "too many acknowledgements are waiting for other nodes: send it again later");
        return;
    }
    attachments->kept_bytes += call->size;
    list_append(&attachment->unsent, &call->letter.link);
    if (attachment->place == PLACE_FORWARDED) {
        forward_ready(attachment);
    } else if (attachment->place == PLACE_HERE && list_is_empty(&attachment->early_link)) {
        list_append(&attachments->early, &attachment->early_link);
    }
}

// The first of the list, no longer kept. NULL: none.
static struct call *take_kept(struct attachment *attachment, struct list_node *list)
{
    struct list_node *link = list_first(list);
    if (!link) {
        return NULL;
    }
    struct call *call = call_of_link(link);
    list_remove(link);
    attachment->attachments->kept_bytes -= call->size;
    return call;
}

void attachment_ack_answer(struct attachment *attachment, struct call *call)
{
    list_remove(&call->letter.link);
    attachment->attachments->kept_bytes -= call->size;
    recipient_say(&attachment->recipient, &call->letter, LETTER_CALL);
}

void attachment_keep_unanswered(struct attachment *attachment)
{
    struct list_node *place = list_first(&attachment->unsent);
    struct list_node *link;
    while ((link = list_first(&attachment->unanswered)) != NULL) {
        list_remove(link);
        list_insert_before(place ? place : &attachment->unsent, link);
    }
}

void attachment_refuse_acks(struct attachment *attachment)
{
    struct call *call;
    // After SHUTTING_DOWN, the client repeats an acknowledgement at its next node.
    bool is_stopping = attachment->attachments->is_closed;
    attachment_keep_unanswered(attachment);
    while ((call = take_kept(attachment, &attachment->unsent)) != NULL) {
        refuse_ack(attachment->attachments, attachment, call,
                   is_stopping ? WIRE_SHUTTING_DOWN : WIRE_NOT_IN_FLIGHT,
                   is_stopping ? TEXT_NODE_STOPPING : ENDED);
    }
}

// --- Acknowledgements --------------------------------------------------------------------------

void attachment_ack_alone(struct call *call)
{
    struct request_ack *ack = &call->request.ack;
    if (call->request.kind != REQUEST_ACK || event_id_is_none(ack->up_to)) {
        return;
    }
    if (ack->ranges.length == 0) { // a done_range, as it is encoded
        store_be16(call->alone, ack->up_to.actor);
        store_be64(call->alone + 2, ack->up_to.counter);
        store_be64(call->alone + 10, ack->up_to.counter);
        ack->ranges = bytes_of(call->alone, sizeof call->alone);
    }
    ack->up_to = (struct event_id){0};
}

void attachment_take_ack(struct attachments *attachments, struct attachment *attachment,
                         struct call *call)
{
    const struct request *request = &call->request;
    bool is_leaving = request->kind == REQUEST_EXTEND && request->extend.is_leaving;
    if (!do_ascend(ranges_of(request))) {
        refuse_ack(attachments, attachment, call, WIRE_INVALID_ARGUMENT,
                   "the ranges of ids must be in ascending order and must not overlap");
        return;
    }
    if (!attachment || attachment->place == PLACE_OVER) {
        refuse_ack(attachments, attachment, call, WIRE_NOT_IN_FLIGHT, ENDED);
        return;
    }
    struct reason why;
    struct bytes rights =
        attachment->has_url_token ? attachment->recipient.rights : (struct bytes){0};
    enum wire_error wrong =
        is_leaving ? 0 : check_consumer(attachments, attachment_name(attachment), rights, &why);
    if (wrong) {
        refuse_ack(attachments, attachment, call, wrong, why.text);
        return;
    }
    // An ACK counts at any time. A NACK or EXTEND may have to wait until the group knows its
    // events.
    bool may_wait = request->kind != REQUEST_ACK;
    if (attachment->place != PLACE_HERE || (may_wait && !list_is_empty(&attachment->unsent))) {
        keep(attachment, call);
        return;
    }
    if (attachment->recipient.was_moved) {
        attachment_ack_alone(call);
    }
    if (groups_ack(&attachment->recipient, request, ranges_of(request), &call->reply.acked.count)) {
        refuse_ack(attachments, attachment, call, WIRE_BUSY,
                   "the node is out of memory: send it again");
    } else if (call->reply.acked.count > 0 || is_leaving) {
        recipient_say(&attachment->recipient, &call->letter, LETTER_CALL);
    } else if (may_wait && handover_is_under_way(attachment->recipient.hosting)) {
        keep(attachment, call);
    } else {
        refuse_ack(attachments, attachment, call, WIRE_NOT_IN_FLIGHT,
                   "already done, or delivered again and perhaps processed twice");
    }
}

// What was kept for another node, now that it is attached here.
static void take_kept_acks(struct attachment *attachment)
{
    struct call *call;
    struct list_node kept; // some calls may be kept again
    list_init(&kept);
    list_append_all(&kept, &attachment->unsent);
    while ((call = take_kept(attachment, &kept)) != NULL) {
        attachment_take_ack(attachment->attachments, attachment, call);
    }
}

// --- Attaching ---------------------------------------------------------------------------------

// A consumer that names another filter than its subscription has would finish the jobs of other
// workers, or wait for events that never come.
static enum wire_error check_filter(const struct attachment *attachment, struct reason *reason)
{
    const struct request_attach *attach = &attachment->request->request.attach;
    const struct durable *durable = durable_find(attachment->attachments->groups, attach->name);
    if (!attach->create || attachment->has_begun || attachment->is_created || !durable ||
        event_id_is_none(subscription_fold_generation(durable->fold))) {
        return 0;
    }
    struct subscription_definition actual;
    subscription_fold_definition(durable->fold, &actual);
    const char *part = filter_difference(&attach->definition, &actual);
    if (!part) {
        return 0;
    }
    reason_set(reason, 0,
               "subscription %.*s already exists with other %s: choose another name, or give the "
               "filter that `weir subscriptions show' shows, or none",
               (int)attach->name.length, (const char *)attach->name.data, part);
    return WIRE_INVALID_ARGUMENT;
}

// Of the position, for a client that is told for the first time. Empty without memory.
static struct buffer position_cursor(const struct attachment *attachment)
{
    struct group_row row = {0};
    struct buffer cursor = {0};
    if (!attachment->has_begun && groups_look(attachment->attachments->groups,
                                              attachment_name(attachment), false, &row) == 0) {
        (void)!version_vector_encode(&row.cursor, &cursor);
    }
    version_vector_deinit(&row.cursor);
    return cursor;
}

// Attaches to the group on this node. The subscription may not exist.
static void attach_here(struct attachment *attachment)
{
    const struct attachments *attachments = attachment->attachments;
    const struct request_attach *attach = &attachment->request->request.attach;
    struct recipient *recipient = &attachment->recipient;
    struct reason reason = {0};
    enum wire_error denied =
        check_request(attachment->attachments, attach->name, attach->rights, NULL, &reason);
    if (!denied) {
        denied = check_filter(attachment, &reason);
    }
    if (denied) {
        attachment_refused(attachment, (struct denial){denied, reason.text});
        return;
    }
    if (!attachment->peer && attachments_await_peers(attachments)) {
        cluster_why_not(attachments->node, &reason);
        attachment_refused(attachment, (struct denial){WIRE_REFUSED, reason.text});
        return;
    }
    recipient->actor = attachment->peer ? attachment->peer->actor : node_actor(attachments->node);
    int err = groups_attach(attachments->groups, attach->name, recipient, &reason);
    if (err) {
        attachment_refused(attachment,
                           (struct denial){change_error(err), reason.text, recipient->full_detail});
        return;
    }
    attachment->place = PLACE_HERE;
    attachment->retry_until = INSTANT_NEVER;
    if (attachment->peer) {
        guest_add_credit(attachment, 0);
    }
    struct buffer cursor = position_cursor(attachment);
    attachment_say_attached(attachment, recipient->hosting->generation, buffer_bytes(&cursor),
                            &node_identity(attachments->node)->node,
                            attach->create && !attachment->is_created ? TEXT_SUBSCRIPTION_EXISTS
                                                                      : "");
    buffer_deinit(&cursor);
    take_kept_acks(attachment);
}

// The group has ended it, or its subscription is created, or cannot be.
static void attachment_ended(struct attachment *attachment)
{
    bool was_creating = attachment->place == PLACE_CREATING;
    attachment->place = PLACE_NOWHERE;
    if (was_creating && attachment->is_leaving) {
        attachment_leave(attachment);
    } else if (was_creating && attachment->end_error == 0 && !attachment->attachments->is_closed) {
        attachment->is_created |=
            attachment->end_text.text[0] == '\0'; // else it says that it was there
        attach_here(attachment);
        if (attachment->place == PLACE_HERE) { // after a refusal, its timer decides
            attachment_look_soon(attachment);
        }
    } else if (attachment->end_reason == 0 && attachment->end_error == 0) {
        // another node coordinates it, or it has begun anew
        attachment_refused(attachment,
                           (struct denial){WIRE_SHUTTING_DOWN,
                                           "the subscription moved to another node, or was reset"});
    } else {
        const struct denial error = {attachment->end_error, attachment->end_text.text,
                                     attachment->recipient.full_detail};
        attachment_end_with(attachment, attachment->end_reason, error);
    }
}

void attachment_place(struct attachment *attachment)
{
    const struct request_attach *attach = &attachment->request->request.attach;
    bool creates = attach->create && !attachment->has_begun;
    struct reason reason = {0};
    enum wire_error wrong = check_request(attachment->attachments, attach->name, attach->rights,
                                          creates ? &attach->definition : NULL, &reason);
    if (!wrong) {
        wrong = check_consumer(attachment->attachments, attach->name, attach->rights, &reason);
    }
    if (!wrong) {
        wrong = check_filter(attachment, &reason);
    }
    struct peer_forwards *peer =
        attachment->recipient.consumer
            ? attachments_coordinator(attachment->attachments, attach->name)
            : NULL;
    assert(attachment->place == PLACE_NOWHERE);
    if (wrong) {
        attachment_end(attachment, 0, wrong, reason.text);
    } else if (peer) {
        forward_begin(attachment, peer);
    } else if (creates) {
        attachment->place = PLACE_CREATING;
        groups_change(attachment->attachments->groups, SUBSCRIPTION_CREATED, attach->name,
                      &attach->definition, &attach->start, attachment_hear_created, attachment);
    } else {
        attach_here(attachment);
    }
}

static void take_attach(struct attachments *attachments, struct call *call)
{
    struct attachment *attachment = attachment_new(attachments, call, NULL, 0);
    if (!attachment) {
        call_refuse(attachments->node, call, WIRE_BUSY, "the node is out of memory");
        return; // DETACH comes from one that has no attachment: see take_detach
    }
    if (attachments->is_closed) {
        attachment_end(attachment, 0, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
    } else {
        attachment_place(attachment);
    }
}

// --- What it says ------------------------------------------------------------------------------

static void take_credit(struct letter *letter)
{
    struct attachment *attachment = consumer_attachment(letter->consumer);
    uint64_t bytes = letter->count;
    if (attachment) {
        groups_credit(&attachment->recipient, bytes);
        attachment->is_sending |= bytes == 0 && attachment->place == PLACE_FORWARDED;
    }
    if (attachment && attachment->place == PLACE_HERE && bytes == 0) {
        groups_sending(&attachment->recipient);
    } else if (attachment && attachment->place == PLACE_FORWARDED && attachment->is_attach_sent) {
        uint64_t room = SUBSCRIPTION_CREDIT_BYTES_MAX - attachment->credit_due;
        attachment->credit_due += bytes < room ? bytes : room;
        forward_ready(attachment);
    }
    letter_free(letter);
}

static void take_untaken(struct letter *letter)
{
    struct attachment *attachment = consumer_attachment(letter->consumer);
    if (attachment) {
        attachment_give_back(attachment, letter->block->kind,
                             bytes_of(letter->block->data + letter->offset, letter->length));
    }
    letter_free(letter);
}

// The letter itself comes back as the last one.
static void take_detach(struct attachments *attachments, struct letter *letter)
{
    struct attachment *attachment = consumer_attachment(letter->consumer);
    if (!attachment) {
        letter->kind = LETTER_GONE;
        letter_reply(attachments->node, letter);
        return;
    }
    attachment->farewell = letter->farewell;
    letter_free(letter);
    bool waits = attachment->place == PLACE_FORWARDED &&
                 !(list_is_empty(&attachment->unsent) && list_is_empty(&attachment->unanswered));
    if (waits) {
        attachment->is_leaving = true;
    } else {
        attachment_leave(attachment);
    }
}

// --- Letters -----------------------------------------------------------------------------------

static void take_call(struct attachments *attachments, struct call *call)
{
    if (call->request.kind == REQUEST_ATTACH) {
        take_attach(attachments, call); // also after the stop, because GONE must follow
    } else if (attachments->is_closed) {
        call_refuse(attachments->node, call, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
    } else {
        attachment_take_ack(attachments, consumer_attachment(call->letter.consumer), call);
    }
}

static void take_early_calls(struct attachments *attachments)
{
    LIST_FOR_EACH(&attachments->early, link)
    {
        struct attachment *attachment = container_of(link, struct attachment, early_link);
        if (attachment->place != PLACE_HERE) {
            list_remove(link);
        } else if (!handover_is_under_way(attachment->recipient.hosting)) {
            list_remove(link);
            take_kept_acks(attachment);
        }
    }
}

void attachments_hear_groups(struct attachments *attachments)
{
    struct list_node *link;
    while ((link = list_first(&attachments->ended)) != NULL) {
        list_remove(link);
        attachment_ended(container_of(link, struct attachment, ended_link));
    }
    while ((link = list_first(&attachments->shown)) != NULL) {
        list_remove(link);
        attachments_answer_show(attachments, call_of_link(link));
    }
    take_early_calls(attachments);
    lease_calls_hear_groups(attachments);
}

void attachments_take_letter(struct attachments *attachments, struct letter *letter)
{
    if (letter->kind == LETTER_CALL) {
        take_call(attachments, letter_call(letter));
    } else if (letter->kind == LETTER_CANCEL) {
        lease_calls_cancel_takes(attachments, letter);
        letter_free(letter);
    } else if (letter->kind == LETTER_DETACH) {
        take_detach(attachments, letter);
    } else if (attachments->is_closed) {
        letter_free(letter);
    } else if (letter->kind == LETTER_CREDIT) {
        take_credit(letter);
    } else {
        assert(letter->kind == LETTER_UNTAKEN);
        take_untaken(letter);
    }
}
