// Causes belong to a strand. Its writer names the events that it shows. Every other node keeps that
// vector, and passes it on with the chunks, adding nothing. So an event never waits for a backlog
// that only its relay has seen. The series has the causes of its requests, which the gate has let
// pass (router_gate.c), and never those that its leader shows.
//
// CAUSES precedes a message with events, and has the entries that its pull or its link has not had.
// A member without PEER_CAUSES_BY_STRAND adds all of them up, and expects the same of this node.

#include "proto/base/code_probe.h"
#include "proto/model/events/slice.h"
#include "server/cluster/cluster_state.h"
#include "server/numbered/router.h"
#include "storage/causal/recorded_causes.h"

#include <assert.h>

// --- The node's own knowledge ------------------------------------------------------------------

// The causes of a new event of this node. Those that it has given up stay with their effects.
static int add_own_causes(const struct cluster *cluster, struct version_vector *causes)
{
    if (version_vector_merge(causes, store_port_served(cluster->service->port))) {
        return ERR_MEMORY;
    }
    return missing_causes_add_overtaken(cluster->service, causes);
}

// The causes of a visible event are visible or given up, and have lower counters.
static int add_causes_of_visible(const struct cluster *cluster, uint64_t counter,
                                 struct version_vector *causes)
{
    const struct store_port *port = cluster->service->port;
    if (version_vector_merge_up_to(causes, store_port_served(port), counter)) {
        return ERR_MEMORY;
    }
    return version_vector_merge_up_to(causes, &store_port_causal(port)->skipped, counter);
}

int cluster_restore_causes(struct cluster *cluster)
{
    const struct recorded_causes *recorded = store_recorded_causes(cluster->node->store);
    const struct store_port *port = cluster->service->port;
    const struct version_vector *stored = store_port_vector(port);
    const struct event_id slot_end = replica_vote_end(cluster->replica);
    struct version_vector *slots = &cluster->series.causes;
    if (version_vector_copy(&cluster->causes.earlier, stored) ||
        version_vector_merge(slots, &recorded->slots)) {
        return ERR_MEMORY;
    }
    if (recorded->slots.count == 0 && !version_vector_covers(stored, slot_end) &&
        (add_causes_of_visible(cluster, slot_end.counter, slots) ||
         version_vector_merge(slots, &store_port_causal(port)->known))) {
        return ERR_MEMORY;
    }
    for (uint32_t i = 0; i < stored->count; i++) {
        uint16_t actor = stored->entries[i].actor;
        if (strand_causes_raise(&cluster->causes.by_strand, actor,
                                strand_causes_of(&recorded->held, actor))) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

int cluster_keep_own_causes(struct cluster *cluster)
{
    __attribute__((cleanup(version_vector_deinit))) struct version_vector causes = {0};
    uint16_t actor = node_actor(cluster->node);
    if (actor == 0) {
        return 0;
    }
    if (add_own_causes(cluster, &causes) ||
        strand_causes_raise(&cluster->causes.by_strand, actor, &causes)) {
        return ERR_MEMORY;
    }
    return 0;
}

// A series continues the numbers of the earlier ones, so it comes after all of their events.
int cluster_update_series_causes(struct cluster *cluster)
{
    struct store_port *port = cluster->service->port;
    const struct version_vector *stored = store_port_vector(port);
    struct version_vector *causes = &cluster->series.causes;
    struct series_status series;
    replica_series(cluster->replica, &series);
    if (version_vector_merge(causes, router_causes(cluster->router))) {
        return ERR_MEMORY;
    }
    for (uint32_t i = stored->count; i > 0 && stored->entries[i - 1].actor >= SERIES_ACTOR_MIN;
         i--) {
        const struct version_entry head = stored->entries[i - 1];
        if (head.actor != series.actor && version_vector_raise(causes, head.actor, head.counter)) {
            return ERR_MEMORY;
        }
    }
    store_port_cut_at_seals(port, causes);
    return series.actor != 0 ? version_vector_set(causes, series.actor, 0) : 0;
}

// --- Sending -----------------------------------------------------------------------------------

static int collect_chunk_causes(struct cluster *cluster, const struct peer_item *item,
                                struct version_vector *causes)
{
    const uint16_t strand = item->head.chunks.actor;
    const struct version_vector *named = strand_causes_of(&cluster->causes.by_strand, strand);
    const uint64_t earlier = version_vector_get(&cluster->causes.earlier, strand);
    struct chunk_header header;
    chunk_header_load(item->block->data + item->offset, &header);
    int err = version_vector_copy(causes, named);
    if (err == 0 && strand == node_actor(cluster->node)) {
        err = add_own_causes(cluster, causes);
    } else if (err == 0 && header.first <= earlier) {
        err = add_causes_of_visible(cluster, earlier, causes); // their own vectors are forgotten
    } else {
        assert(err || version_vector_equal(causes, named));
    }
    if (err == 0 && strand >= SERIES_ACTOR_MIN) { // a voter got the chunks as slots
        err = version_vector_merge(causes, &cluster->series.causes);
    }
    return err ? err : version_vector_set(causes, strand, 0);
}

static int collect_causes(struct cluster *cluster, const struct peer_item *item,
                          struct version_vector *causes)
{
    if (item->head.kind == PEER_CHUNKS) {
        return collect_chunk_causes(cluster, item, causes);
    }
    int err = cluster_update_series_causes(cluster);
    return err ? err : version_vector_copy(causes, &cluster->series.causes);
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
    struct version_vector *told = item->head.kind == PEER_CHUNKS && peer_has_causes_by_strand(peer)
                                      ? peer_told_causes(peer, item->head.chunks.actor)
                                      : &out->told;
    if (collect_causes(peer->cluster, item, &out->news)) {
        return ERR_MEMORY;
    }
    if (told) {
        version_vector_drop_covered(&out->news, told);
    }
    if (out->news.count == 0) {
        return 0;
    }
    buffer_clear(&out->encoded);
    if (version_vector_encode(&out->news, &out->encoded) ||
        (told && version_vector_merge(told, &out->news))) {
        return ERR_MEMORY;
    }
    out->postponed = *item;
    out->has_postponed = true;
    *item =
        (struct peer_item){.head = {.kind = PEER_CAUSES, .vector = buffer_bytes(&out->encoded)}};
    return 0;
}

// --- Receiving ---------------------------------------------------------------------------------

static int note_series_causes(struct peer *peer, const struct peer_message *message)
{
    struct version_vector *series = &peer->cluster->series.causes;
    struct version_vector *unheld = &peer->in.unheld_causes;
    // The link names each cause only once, so a slot may need those of a refused request.
    if (version_vector_merge(unheld, &peer->in.causes)) {
        return ERR_MEMORY;
    }
    if (message->kind == PEER_NUMBERED && !peer_has_held_causes(peer, unheld)) {
        CODE_PROBE(true, "the leader refuses the request of a member with too few links");
        return 0;
    }
    int err = version_vector_merge(series, unheld);
    version_vector_clear(unheld);
    return err;
}

int peer_note_causes(struct peer *peer, const struct peer_message *message)
{
    struct cluster *cluster = peer->cluster;
    bool is_numbered = has_numbered_events(message);
    if (peer->state != PEER_LINKED || (message->kind != PEER_CHUNKS && !is_numbered)) {
        return 0;
    }
    int err = is_numbered ? note_series_causes(peer, message)
                          : strand_causes_raise(&cluster->causes.by_strand, message->chunks.actor,
                                                &peer->in.causes);
    if (peer_has_causes_by_strand(peer)) {
        version_vector_clear(&peer->in.causes);
    }
    return err;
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

// Links may share a slow line, so any cause may be waiting behind this message.
void peer_note_slow_message(struct peer *peer)
{
    struct cluster *cluster = peer->cluster;
    cluster->causes.has_met_slow_message = true;
    cause_watch_note_transit(&cluster->cause_watch);
    for (uint32_t i = 0; i < replica_members_count(cluster->replica); i++) {
        struct replica_member member;
        replica_member_at(cluster->replica, i, &member);
        if (member.source == peer->id && member.claimed > member.held) {
            backlog_watch_note_transit(&cluster->backlog_watch, cluster->service->now);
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
    version_vector_deinit(&peer->shown_with_job);
    version_vector_deinit(&peer->in.causes);
    version_vector_deinit(&peer->in.unheld_causes);
}
