// What is always true of the connection to a member, between turns.

#include <assert.h>

#include "server/cluster/cluster_state.h"

static void check_life(const struct peer *peer)
{
    // The replica learns of it when it is accepted, and that it is down once it has ended.
    assert(peer->is_up || peer->state != PEER_LINKED);
    assert(peer->state == PEER_ENDED || (!peer->is_closed && !peer->is_told));
    // Without a connection it stays only for what is in flight.
    assert(!peer->is_closed || !peer->is_told || peer->in_flight > 0);
    assert(!peer->is_closed || list_is_empty(&peer->parcels));
    assert(peer->in_flight >= (uint32_t)peer->out.is_reading + peer->out.is_chunk_reading);
}

static void check_pulls(const struct peer *peer)
{
    const struct peer_out *out = &peer->out;
    uint32_t live = 0;
    uint32_t waits = 0;
    bool is_read_wanted = false;
    for (uint32_t i = 0; i < out->count; i++) {
        const struct pull *pull = &out->pulls[i];
        assert(i == 0 || out->pulls[i - 1].actor < pull->actor);
        assert(pull->is_checked || pull->state != PULL_LIVE);
        live += pull->state == PULL_LIVE;
        waits += pull->state == PULL_WAITS;
        is_read_wanted |= out->is_read_open && pull->actor == out->read.strand.position.actor;
    }
    assert(live == out->live_count && waits == out->waits_count);
    // Only a member that is linked is sent chunks, and only of strands that it pulls.
    assert(peer->state == PEER_LINKED || (out->count == 0 && !out->block));
    assert(!out->read_block || (is_read_wanted && out->is_read_open && !out->is_reading));
    assert(!out->is_reading || out->is_read_open);
}

void cluster_check(const struct service *service)
{
    if (!service->cluster || service->cluster->is_over) {
        return;
    }
    LIST_FOR_EACH(&service->cluster->peers, link)
    {
        const struct peer *peer = container_of(link, struct peer, link);
        check_life(peer);
        check_pulls(peer);
        // What the other side may send, and what it is to be told that it may, is what it was
        // given.
        assert(peer->in.allowance + (int64_t)peer->in.credit_due <= (int64_t)PEER_CREDIT_BYTES);
    }
}
