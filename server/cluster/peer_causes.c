// CAUSES precedes every message with events, unless the link has had all of its entries. It names
// the events that this node shows, which include the causes of each of them. Only a message with
// events that are not visible here also needs the causes that this node is waiting for.
//
// This node's own strand is the exception, because it may have a backlog that no other member has.
// Causes add up on a link and in the series, so naming that backlog once would stall the receiver
// until all of it has arrived. An event of another strand can depend on an own event only if a peer
// or a request of this node has named that event, so only these are named again.

#include <sys/param.h>

#include "proto/model/slice.h"
#include "server/cluster/cluster_state.h"
#include "server/numbered/router.h"

int cluster_note_earlier_events(struct cluster *cluster)
{
    struct version_vector *earlier = &cluster->causes.earlier;
    const struct event_id slot_end = replica_vote_end(cluster->replica);
    if (version_vector_copy(earlier, store_port_vector(cluster->service->port))) {
        return ERR_MEMORY;
    }
    return slot_end.actor != 0 ? version_vector_raise(earlier, slot_end.actor, slot_end.counter)
                               : 0;
}

// Returns a counter that no own cause of the item's events exceeds.
static uint64_t own_causes_bound(const struct cluster *cluster, const struct peer_item *item)
{
    uint64_t named = MAX(cluster->causes.own_named, router_own_cause(cluster->router));
    if (item->head.kind == PEER_NUMBERED) {
        return named;
    }
    struct chunk_header header;
    chunk_header_load(item->block ? item->block->data + item->offset : item->head.voting.slot.data,
                      &header);
    // The names of an earlier run are forgotten, but a cause has a lower counter than its effect.
    uint64_t earlier = version_vector_get(&cluster->causes.earlier, header.actor);
    return header.first <= earlier ? MAX(named, earlier) : named;
}

// Sets `causes` to those of the message's events. ERR_MEMORY.
static int collect_causes(const struct peer *peer, const struct peer_item *item,
                          struct version_vector *causes)
{
    const struct peer_message *message = &item->head;
    const uint16_t actor = node_actor(peer->cluster->node);
    struct store_port *port = peer->cluster->service->port;
    const struct causal_view *view = store_port_causal(port);
    const struct version_vector *awaited = &view->skipped;
    uint16_t strand = 0;
    if (message->kind == PEER_CHUNKS) {
        strand = message->chunks.actor;
        bool is_shown = peer->out.last_sent <= version_vector_get(&view->shown, strand);
        awaited = is_shown ? awaited : &view->known;
    } else if (message->kind == PEER_VOTING) {
        strand = message->voting.series;
        awaited = &peer->cluster->series.causes;
    }
    uint64_t own = MIN(version_vector_get(store_port_served(port), actor),
                       own_causes_bound(peer->cluster, item));
    if (version_vector_copy(causes, store_port_served(port)) ||
        (actor != 0 && version_vector_set(causes, actor, own)) ||
        version_vector_merge(causes, &view->skipped) || version_vector_merge(causes, awaited) ||
        missing_causes_add_overtaken(peer->cluster->service, causes)) {
        return ERR_MEMORY;
    }
    return strand != 0 ? version_vector_set(causes, strand, 0) : 0;
}

static bool has_numbered_events(const struct peer_message *message)
{
    return slot_length(message) > 0 ||
           (message->kind == PEER_NUMBERED && !(message->numbered.flags & NUMBERED_BARRIER));
}

int peer_prepend_causes(struct peer *peer, struct peer_item *item)
{
    struct peer_causes_out *out = &peer->causes_out;
    assert(!out->has_postponed);
    if (item->head.kind != PEER_CHUNKS && !has_numbered_events(&item->head)) {
        return 0;
    }
    if (collect_causes(peer, item, &out->news)) {
        return ERR_MEMORY;
    }
    version_vector_drop_covered(&out->news, &out->told);
    if (out->news.count == 0) {
        return 0;
    }
    buffer_clear(&out->encoded);
    if (version_vector_encode(&out->news, &out->encoded) ||
        version_vector_merge(&out->told, &out->news)) {
        return ERR_MEMORY;
    }
    out->postponed = *item;
    out->has_postponed = true;
    *item =
        (struct peer_item){.head = {.kind = PEER_CAUSES, .vector = buffer_bytes(&out->encoded)}};
    return 0;
}

int peer_note_causes(struct peer *peer, const struct peer_message *message)
{
    struct cluster *cluster = peer->cluster;
    bool is_numbered = has_numbered_events(message);
    if (peer->state != PEER_LINKED || (message->kind != PEER_CHUNKS && !is_numbered)) {
        return 0;
    }
    const struct version_vector *causes = &peer->in.causes;
    cluster->causes.own_named =
        MAX(cluster->causes.own_named, version_vector_get(causes, node_actor(cluster->node)));
    return is_numbered ? version_vector_merge(&cluster->series.causes, causes) : 0;
}

// A job can overtake its chunk. If this node would refuse that chunk, it cannot give the job's
// effects higher ids either. Malformed slices are left to forwards_take_reply.
bool peer_has_impossible_job(struct peer *peer, const struct reply *reply)
{
    struct bytes rest =
        reply->kind == DELIVERY_ASSIGNED ? reply->assigned.slices : reply_leased_slices(reply);
    for (struct slice slice; rest.length > 0 && slice_next(&rest, &slice) == 0;) {
        const struct event_id last = {slice.first + slice.count - 1, slice.actor};
        if (!replica_may_relay(peer->cluster->replica, peer->id, last)) {
            return true;
        }
    }
    return false;
}

void peer_note_slow_message(struct peer *peer)
{
    struct cluster *cluster = peer->cluster;
    for (uint32_t i = 0; i < replica_members_count(cluster->replica); i++) {
        struct replica_member member;
        replica_member_at(cluster->replica, i, &member);
        if (member.source == peer->id && member.claimed > member.held) {
            cause_watch_note_transit(&cluster->cause_watch, member.actor);
            backlog_watch_note_transit(cluster);
        }
    }
}

void peer_drop_postponed(struct peer *peer)
{
    if (peer->causes_out.has_postponed) {
        block_unref(peer->causes_out.postponed.block);
        peer->causes_out.has_postponed = false;
    }
}

void peer_causes_deinit(struct peer *peer)
{
    peer_drop_postponed(peer);
    version_vector_deinit(&peer->causes_out.told);
    version_vector_deinit(&peer->causes_out.news);
    buffer_deinit(&peer->causes_out.encoded);
    version_vector_deinit(&peer->in.causes);
}
