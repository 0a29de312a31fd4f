// Queues a link's messages, and ends and frees the link. The files that handle messages call this
// file, which calls none of them but peer_out.c and peer_causes.c.

#include <stdlib.h>

#include "replication/fitness.h"
#include "server/cluster/cluster_state.h"
#include "server/numbered/router.h"

static bool add_to_queue(struct peer *peer, const struct peer_message *message)
{
    struct peer_parcel *parcel = peer_parcel_new(message);
    if (!parcel) {
        return false;
    }
    peer->parcels_bytes += parcel->bytes - slot_length(message);
    peer->slots_bytes += slot_length(message);
    list_append(&peer->parcels, &parcel->link);
    peer_mark_ready(peer);
    return true;
}

void peer_clear_queue(struct peer *peer)
{
    struct list_node *link;
    while ((link = list_first(&peer->parcels)) != NULL) {
        list_remove(link);
        free(container_of(link, struct peer_parcel, link));
    }
    peer->parcels_bytes = 0;
    peer->slots_bytes = 0;
}

// The log spares its events until the deletion of the record is committed.
static uint32_t current_note_flags(const struct peer *peer)
{
    uint32_t kept = peer->cluster->spare.appends_count > 0 ? NOTE_SPARES_EVENTS : 0;
    return replica_note_flags(peer->cluster->replica, peer->id) | (peer->note_flags & kept);
}

void peer_send(struct peer *peer, const struct peer_message *message)
{
    const struct service *service = peer->cluster->service;
    struct peer_message heartbeat;
    struct peer_message note;
    if (peer->state == PEER_ENDED) {
        return;
    }
    if (message->kind == PEER_NOTE) { // it may have waited for the disk, or lack the flags
        peer->note_flags = current_note_flags(peer);
        note = *message;
        note.note.flags = (message->note.flags & NOTE_WHOLE) | peer->note_flags;
        message = &note;
    }
    if (message->kind == PEER_HEARTBEAT) {
        heartbeat = *message;
        heartbeat.heartbeat.wall_ms = service->env.wall_ms(service->env.context);
        message = &heartbeat;
        peer->clock_due = INSTANT_NEVER;
    }
    if (!add_to_queue(peer, message)) {
        peer_end(peer, 0, "out of memory");
    } else if (peer->parcels_bytes > PEER_QUEUE_BYTES_MAX &&
               list_first(&peer->parcels) != list_last(&peer->parcels)) {
        peer_clear_queue(peer);
        peer_end(peer, 0, "the link is too slow: too many messages are waiting");
    }
}

void peer_end(struct peer *peer, uint32_t refusal, const char *text)
{
    if (peer->state == PEER_ENDED) {
        return;
    }
    if (refusal != 0) {
        const struct peer_message message = {
            .kind = PEER_REFUSE,
            .refuse = {.code = refusal, .text = bytes_of_text(text)},
        };
        peer->refusal = refusal;
        (void)add_to_queue(peer, &message); // without memory it ends without a word
    }
    if (text && text[0] != '\0') {
        service_log(peer->cluster->service, LOG_DEBUG, "the link to %s has ended: %s", peer->name,
                    text);
    }
    peer->state = PEER_ENDED;
    router_link_close(peer->routed);
    peer->routed = NULL;
    peer_forwards_ended(&peer->forwards, peer->refusal == REFUSAL_SHUTDOWN);
    peer_out_stop(peer);
    peer_drop_postponed(peer);
    timer_clear(&peer->cluster->service->timers, &peer->timer);
    peer_mark_ready(peer);
    service_wake(peer->cluster->service); // for the turn that tells the replica
}

// Uses the peer's own text only if this node dialled it or it is authenticated. Otherwise the text
// comes from the refusal code, so that a stranger cannot flood the log with distinct messages.
struct bytes peer_refusal_text(const struct peer *peer, const struct peer_refuse *refuse)
{
    bool is_known = peer->dial != 0 || peer->state == PEER_LINKED;
    if (!is_known && refuse->code == REFUSAL_PROTOCOL) {
        return bytes_of_text("this node's greeting came late or out of order, usually because a "
                             "node or the network stalled. The peer connects again, so act only "
                             "if this repeats");
    }
    return is_known && refuse->text.length > 0
               ? refuse->text
               : bytes_of_text(peer_refusal_name((enum peer_refusal)refuse->code));
}

void peer_release(struct peer *peer)
{
    bool is_told = peer->is_told || peer->cluster->is_over;
    if (!peer->is_closed || peer->in_flight > 0 || !is_told) {
        return;
    }
    peer_forwards_deinit(&peer->forwards);
    list_remove(&peer->link);
    list_remove(&peer->ready_link);
    peer->cluster->peers_count--;
    peer_clear_queue(peer);
    peer_out_deinit(peer);
    peer_causes_deinit(peer);
    peer_shown_deinit(peer);
    buffer_deinit(&peer->in.scratch);
    version_vector_deinit(&peer->in.removals);
    buffer_deinit(&peer->alarms);
    buffer_deinit(&peer->own_hello);
    buffer_deinit(&peer->other_hello);
    free(peer->hello);
    free(peer->access_to_tell);
    free(peer->access_heard);
    free(peer->policies_heard);
    free(peer->taken);
    free(peer);
}

void peer_landed(struct peer *peer)
{
    peer->in_flight--;
    peer_release(peer);
}

void peer_tell_flags(struct peer *peer)
{
    if (peer->state == PEER_LINKED && peer->note_flags != current_note_flags(peer)) {
        peer_send(peer, &(struct peer_message){.kind = PEER_NOTE});
    }
}
