// Consumers that leave, or move. One that has begun is moved without a word but a mark; what is
// refused on the way is tried again for a while, since others may not have seen yet what this node
// has (a link that is dead, a subscription that is new).

#include <assert.h>
#include <string.h>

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
    const struct peer_forwards *peer =
        attachments_coordinator(attachment->attachments, attachment_name(attachment));
    if ((attachment->place == PLACE_HERE && !peer) ||
        (attachment->place == PLACE_FORWARDED && peer == attachment->peer)) {
        return;
    }
    timer_clear(&attachment->attachments->service->timers, &attachment->retry);
    attachment->farewell = GROUP_MOVED;
    attachment_unplace(attachment);
    attachment->farewell = GROUP_LOST;
    attachment_place(attachment);
}

void attachment_look_soon(struct attachment *attachment)
{
    if (list_is_empty(&attachment->look_link)) {
        list_append(&attachment->attachments->to_look, &attachment->look_link);
        service_wake(attachment->attachments->service);
    }
}

static void release_ended_links(struct attachments *attachments)
{
    LIST_FOR_EACH(&attachments->peers, link)
    {
        struct peer_forwards *peer = container_of(link, struct peer_forwards, link);
        if (peer->state == FORWARDS_ENDED) {
            guests_close(peer);
            forwards_close(peer);
            lease_calls_close_link(peer);
        }
    }
}

void attachments_turn(struct attachments *attachments, const struct replica *replica,
                      const struct replica_link *links, const enum fitness *fitness,
                      uint32_t links_count, enum fitness own_fitness,
                      struct indirect_members indirect)
{
    const struct service *service = attachments->service;
    release_ended_links(attachments);
    struct coordinators *coordinators = &attachments->coordinators;
    bool is_changed =
        coordinators_update(coordinators, replica, &node_identity(attachments->node)->node, links,
                            links_count, store_port_vector(service->port), service->now);
    is_changed |= coordinators_set_fitness(coordinators, 0, own_fitness);
    for (uint32_t i = 0; i < links_count; i++) {
        is_changed |= coordinators_set_fitness(coordinators, links[i].id, fitness[i]);
    }
    is_changed |= memcmp(&coordinators->indirect, &indirect, sizeof indirect) != 0;
    coordinators->indirect = indirect;
    if (is_changed) {
        LIST_FOR_EACH(&attachments->all, link)
        {
            attachment_look_soon(container_of(link, struct attachment, link));
        }
        lease_calls_move(attachments);
        groups_note_ranking(attachments->groups);
    }
    struct list_node *link;
    for (int i = 0; (link = list_first(&attachments->to_look)) != NULL; i++) {
        if (i == ATTACHMENTS_LOOKED_AT_PER_TURN_MAX) {
            service_wake(attachments->service);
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
        durable_find(attachment->attachments->groups, attachment_name(attachment));
    return durable && event_id_is_none(subscription_fold_generation(durable->fold)) == is_deleted;
}

// Whether it may be another answer soon.
static bool is_passing(const struct attachment *attachment, enum wire_error error)
{
    if (!attachment->recipient.consumer || attachment->attachments->is_closed) {
        return false;
    }
    return error == WIRE_SHUTTING_DOWN ||
           (error == WIRE_REFUSED && attachments_await_peers(attachment->attachments)) ||
           (error == WIRE_NOT_FOUND && (attachment->has_begun || is_known(attachment, false))) ||
           (error == WIRE_BUSY && attachment->has_begun);
}

static void retry_later(struct attachment *attachment)
{
    struct service *service = attachment->attachments->service;
    struct instant due = instant_add(service->now, duration_ms(ATTACHMENT_RETRY_MS));
    if (IS_PLANTED(PLANTED_SEAT_FORGOTTEN)) {
        return;
    }
    if (timer_set(&service->timers, &attachment->retry, due)) {
        attachment_look_soon(attachment); // without memory: at once
    }
}

void attachment_refused(struct attachment *attachment, struct denial refusal)
{
    struct attachments *attachments = attachment->attachments;
    const enum wire_error error = refusal.code;
    struct instant now = attachments->service->now;
    assert(attachment->place == PLACE_NOWHERE);
    if (attachment->retry_until.ns == INSTANT_NEVER.ns) {
        attachment->retry_until =
            instant_add(now, node_timeout(attachments->service->node, ATTACHMENT_RETRIES_MS));
    }
    if (attachment->is_leaving) {
        attachment_leave(attachment);
    } else if (error == WIRE_NOT_FOUND && attachment->has_begun && is_known(attachment, true)) {
        attachment_end(attachment, END_DELETED, 0, "");
    } else if (is_passing(attachment, error) && !instant_reached(attachment->retry_until, now)) {
        retry_later(attachment);
    } else if (error == WIRE_NOT_FOUND && is_passing(attachment, error) &&
               is_known(attachment, false)) {
        attachment_end(attachment, 0, WIRE_BUSY, TEXT_UNKNOWN_AT_COORDINATOR);
    } else {
        attachment_end_with(attachment, 0, refusal);
    }
}

// --- The end -----------------------------------------------------------------------------------

void attachments_stop(struct attachments *attachments)
{
    attachments->is_closed = true;
    lease_calls_stop(attachments);
    attachments_hear_groups(attachments);
}

void attachments_close(struct attachments *attachments)
{
    struct list_node *link;
    assert(attachments->is_closed);
    release_ended_links(attachments);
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
