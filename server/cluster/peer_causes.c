// CAUSES precedes every message with events, unless the link has had all of its entries. It names
// the events that this node shows, which include the causes of each of them. Only a message with
// events that are not visible here also needs the causes that this node is waiting for.

#include "server/cluster/cluster_state.h"

// Sets `causes` to those of the message's events. ERR_MEMORY.
static int collect_causes(const struct peer *peer, const struct peer_message *message,
                          struct version_vector *causes)
{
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
    if (version_vector_copy(causes, store_port_served(port)) ||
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
    if ((item->head.kind != PEER_CHUNKS && !has_numbered_events(&item->head)) ||
        !(peer->hello->message.hello.abilities & PEER_TELLS_CAUSES)) {
        return 0;
    }
    if (collect_causes(peer, &item->head, &out->news)) {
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

int peer_note_slot_causes(struct peer *peer, const struct peer_message *message)
{
    if (!has_numbered_events(message)) {
        return 0;
    }
    return version_vector_merge(&peer->cluster->series.causes, &peer->in.causes);
}

void peer_note_slow_message(struct peer *peer)
{
    struct cluster *cluster = peer->cluster;
    for (uint32_t i = 0; i < replica_members_count(cluster->replica); i++) {
        struct replica_member member;
        replica_member_at(cluster->replica, i, &member);
        if (member.source == peer->id && member.claimed > member.held) {
            cause_watch_note_transit(&cluster->cause_watch, member.actor);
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
