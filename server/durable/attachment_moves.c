// Consumers that leave, or move. One that has begun is moved without a word but a mark; what is
// refused on the way is tried again for a while, since others may not have seen yet what this node
// has (a link that is dead, a subscription that is new).

#include <assert.h>

#include "proto/base/planted.h"
#include "server/durable/attachments_state.h"

// --- Leaving -----------------------------------------------------------------------------------

void attachment_give_back(struct attachment *attachment, enum block_kind kind, struct bytes events)
{
    while (events.length > 0) {
        struct block_run run;
        block_run_next(kind, &events, &run);
        const struct done_range range = {
            .actor = run.actor,
            .first = run.first,
            .last = run.first + run.count - 1,
        };
        if (attachment->place == PLACE_HERE) {
            groups_give_back(&attachment->recipient, &range);
        } else if (attachment->place == PLACE_FORWARDED) {
            forward_give_back(attachment, &range);
        }
    }
}

static void attachment_unplace(struct attachment *attachment)
{
    if (attachment->place == PLACE_HERE) {
        groups_detach(&attachment->recipient, attachment->farewell);
        attachment->place = PLACE_NOWHERE;
    } else if (attachment->place == PLACE_FORWARDED) {
        forward_end(attachment);
        attachment->place = PLACE_NOWHERE;
    }
    if (!attachment->recipient.consumer && attachment->peer) {
        guest_forget(attachment);
    }
}

void attachment_leave(struct attachment *attachment)
{
    if (attachment->place == PLACE_CREATING) {
        attachment->is_leaving = true; // it goes when its subscription is created
        return;
    }
    attachment_unplace(attachment);
    attachment_refuse_acks(attachment);
    attachment_free(attachment);
}

// --- Moving ------------------------------------------------------------------------------------

static void attachment_look(struct attachment *attachment)
{
    bool is_fixed = !attachment->recipient.consumer || attachment->is_leaving ||
                    attachment->place == PLACE_CREATING || attachment->place == PLACE_OVER;
    if (is_fixed) {
        return;
    }
    const struct peer *peer =
        attachments_coordinator(attachment->attachments, attachment_name(attachment));
    if ((attachment->place == PLACE_HERE && !peer) ||
        (attachment->place == PLACE_FORWARDED && peer == attachment->peer)) {
        return;
    }
    timer_clear(&attachment->attachments->cluster->service->timers, &attachment->retry);
    attachment->farewell = GROUP_MOVED;
    attachment_unplace(attachment);
    attachment->farewell = GROUP_LOST;
    attachment_place(attachment);
}

void attachment_look_soon(struct attachment *attachment)
{
    if (list_is_empty(&attachment->look_link)) {
        list_append(&attachment->attachments->to_look, &attachment->look_link);
        service_wake(attachment->attachments->cluster->service);
    }
}

static bool update_coordinators(struct attachments *attachments)
{
    const struct cluster *cluster = attachments->cluster;
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(cluster->replica, links);
    return coordinators_update(&attachments->coordinators, &node_identity(cluster->node)->node,
                               links, count, store_port_vector(cluster->service->port),
                               cluster->service->now);
}

void attachments_turn(struct attachments *attachments)
{
    LIST_FOR_EACH(&attachments->cluster->peers, peer_link)
    {
        struct peer *peer = container_of(peer_link, struct peer, link);
        if (peer->state == PEER_ENDED) {
            attachments_peer_ended(peer);
        }
    }
    if (update_coordinators(attachments)) {
        LIST_FOR_EACH(&attachments->all, link)
        {
            attachment_look_soon(container_of(link, struct attachment, link));
        }
    }
    struct list_node *link;
    for (int i = 0; (link = list_first(&attachments->to_look)) != NULL; i++) {
        if (i == ATTACHMENTS_LOOKED_AT_PER_TURN_MAX) {
            service_wake(attachments->cluster->service);
            return;
        }
        list_remove(link);
        attachment_look(container_of(link, struct attachment, look_link));
    }
}

// --- Again -------------------------------------------------------------------------------------

// What the log says of its subscription, if this node has heard of it; `is_deleted`: that it was.
static bool is_known(const struct attachment *attachment, bool is_deleted)
{
    const struct durable *durable =
        durable_find(attachment->attachments->cluster->groups, attachment_name(attachment));
    return durable && event_id_is_none(subscription_fold_generation(durable->fold)) == is_deleted;
}

// Whether it may be another answer soon.
static bool is_passing(const struct attachment *attachment, enum wire_error error)
{
    if (!attachment->recipient.consumer || attachment->attachments->is_closed) {
        return false;
    }
    return error == WIRE_SHUTTING_DOWN ||
           (error == WIRE_NOT_FOUND && (attachment->has_begun || is_known(attachment, false))) ||
           (error == WIRE_BUSY && attachment->has_begun);
}

static void retry_later(struct attachment *attachment)
{
    struct service *service = attachment->attachments->cluster->service;
    struct instant due = instant_add(service->now, duration_ms(ATTACHMENT_RETRY_MS));
    if (IS_PLANTED(PLANTED_SEAT_FORGOTTEN)) {
        return;
    }
    if (timer_set(&service->timers, &attachment->retry, due)) {
        attachment_look_soon(attachment); // without memory: at once
    }
}

void attachment_refused(struct attachment *attachment, enum wire_error error, const char *text)
{
    struct attachments *attachments = attachment->attachments;
    struct instant now = attachments->cluster->service->now;
    assert(attachment->place == PLACE_NOWHERE);
    if (attachment->retry_until.ns == INSTANT_NEVER.ns) {
        attachment->retry_until = instant_add(now, duration_ms(ATTACHMENT_RETRIES_MS));
    }
    if (attachment->is_leaving) {
        attachment_leave(attachment);
    } else if (error == WIRE_NOT_FOUND && attachment->has_begun && is_known(attachment, true)) {
        attachment_end(attachment, END_DELETED, 0, "");
    } else if (is_passing(attachment, error) && !instant_reached(attachment->retry_until, now)) {
        retry_later(attachment);
    } else {
        attachment_end(attachment, 0, error, text);
    }
}

// --- The end -----------------------------------------------------------------------------------

void attachments_close(struct attachments *attachments)
{
    struct list_node *link;
    if (attachments->is_closed) {
        return;
    }
    attachments->is_closed = true;
    attachments_hear_groups(attachments);
    mailbox_close(attachments->cluster->node);
    attachments_take_letters(attachments);
    LIST_FOR_EACH(&attachments->cluster->peers, peer_link)
    {
        attachments_peer_ended(container_of(peer_link, struct peer, link));
    }
    while ((link = list_first(&attachments->all)) != NULL) {
        struct attachment *attachment = container_of(link, struct attachment, link);
        assert(!attachment->recipient.hosting &&
               attachment->place != PLACE_CREATING); // the groups have ended them
        if (attachment->place != PLACE_OVER) {
            attachment_end(attachment, END_SHUTDOWN, 0, "");
        }
        attachment_free(attachment);
    }
}

// --- Links -------------------------------------------------------------------------------------

void attachments_peer_open(struct peer *peer)
{
    list_init(&peer->forwards.ready);
    list_init(&peer->forwards.asks);
    list_init(&peer->forwards.asked);
    list_init(&peer->forwards.outbox);
}

void attachments_peer_ended(struct peer *peer)
{
    guests_close(peer);
    forwards_close(peer);
}

void attachments_peer_free(struct peer *peer)
{
    attachments_peer_ended(peer);
    channel_table_deinit(&peer->forwards.own);
    channel_table_deinit(&peer->forwards.guests);
    letter_free(peer->forwards.taken);
    peer->forwards.taken = NULL;
}

bool attachments_peer_next(struct peer *peer, struct peer_item *item_out)
{
    return forwards_next(peer, item_out) || guests_next(peer, item_out);
}

void attachments_peer_end(struct peer *peer, const struct peer_forward_end *end)
{
    if (end->is_senders) {
        guests_take_end(peer, end);
    } else {
        forwards_take_end(peer, end->channel);
    }
}
