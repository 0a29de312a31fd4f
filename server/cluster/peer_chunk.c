// A peer asks for one chunk, because its own copy is damaged. It is read, and so checked, from the
// disk; one at a time per peer.

#include "server/cluster/cluster_state.h"
#include "server/cluster/peer_state.h"

static void answer(struct peer *peer, enum peer_answer_result result, struct event_id id,
                   struct bytes chunk)
{
    const struct peer_message message = {
        .kind = PEER_ANSWER,
        .answer =
            {
                .token = peer->out.chunk_token,
                .result = result,
                .actor = id.actor,
                .counter = id.counter,
                .chunk = chunk,
            },
    };
    peer_send(peer, &message);
}

void peer_ask_read(struct read *read)
{
    assert(read->kind == READ_CHUNK);
    struct peer *peer = container_of(read, struct peer, out.chunk_read);
    peer->out.is_chunk_reading = false;
    if (peer->state == PEER_LINKED) {
        peer_send_removals(peer, &read->chunk.removals);
    }
    if (peer->state == PEER_LINKED) {
        bool is_found =
            read->result == 0 && read->block &&
            !store_read_is_stale(peer->cluster->service->port, read, read->chunk.id.counter - 1);
        answer(peer, is_found ? ANSWER_OK : ANSWER_REFUSED, read->chunk.id,
               is_found ? block_bytes(read->block) : bytes_of(NULL, 0));
    }
    block_unref(read->block);
    read->block = NULL;
    read_deinit(read);
    peer_landed(peer);
}

void peer_ask_chunk(struct peer *peer, const struct peer_ask *ask)
{
    struct peer_out *out = &peer->out;
    struct event_id id = {.counter = ask->counter, .actor = ask->actor};
    const struct strand_end *end = cluster_end(peer->cluster, ask->actor);
    bool is_held = ask->counter > 0 && end && ask->counter <= end->last &&
                   ask->counter <= replica_send_limit(peer->cluster->replica, ask->actor);
    uint64_t token = out->chunk_token;
    if (out->is_chunk_reading || !is_held) {
        out->chunk_token = ask->token;
        answer(peer, is_held ? ANSWER_LATER : ANSWER_REFUSED, id, bytes_of(NULL, 0));
        out->chunk_token = out->is_chunk_reading ? token : 0;
        return;
    }
    out->chunk_token = ask->token;
    read_init(&out->chunk_read, READ_CHUNK);
    out->chunk_read.chunk.id = id;
    if (version_vector_set(&out->chunk_read.upper, id.actor, end->last)) {
        read_deinit(&out->chunk_read);
        answer(peer, ANSWER_LATER, id, bytes_of(NULL, 0));
        return;
    }
    out->is_chunk_reading = true;
    peer->in_flight++;
    service_read(peer->cluster->service, &out->chunk_read, READ_OF_PEER_ASK);
}
