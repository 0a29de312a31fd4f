// Validates the chunks that a peer has sent, in a CHUNKS message or as a slot.

#include "proto/base/planted.h"
#include "server/cluster/cluster_state.h"

// What the chunks of one frame may hold when they are decompressed: a frame of the usual size that
// could not be smaller, and the largest event. Members send no more; checking it takes the loop's
// time.
#define FRAME_PLAIN_BYTES_MAX (256 * PEER_FRAME_BYTES + EVENT_BYTES_MAX)

int peer_validate_chunks(struct peer *peer, const struct peer_chunks *chunks,
                         struct replica_applied *out, struct chunks_traits *traits,
                         struct reason *reason)
{
    struct bytes rest = chunks->chunks;
    struct chunk_header header = {0};
    uint64_t plain_length = 0;
    if (rest.length == 0) {
        return reason_set(reason, ERR_INVALID, "a message without chunks");
    }
    while (rest.length > 0) {
        struct bytes chunk;
        int err = chunk_next(&rest, &header, &chunk);
        if (err) {
            return reason_set(reason, err, "malformed chunk");
        }
        plain_length += header.plain_length;
        if (plain_length > FRAME_PLAIN_BYTES_MAX) {
            return reason_set(reason, ERR_LIMIT, "the chunks of one frame hold too much");
        }
        err = chunk_validate_ttl(chunk, EVENT_DATA_BYTES_CEILING, &peer->in.scratch,
                                 &traits->has_ttl, reason);
        if (err) {
            return err;
        }
        if (header.actor != chunks->actor || header.first <= out->last) {
            return reason_set(reason, ERR_INVALID,
                              "the chunks are out of order or belong to another actor");
        }
        if (out->first == 0) {
            // The first counter of an empty range need not be an id, so a promise may cover it.
            out->first = chunk_is_empty(&header) ? chunk_last(&header) : header.first;
        }
        out->last = chunk_last(&header);
        out->events += chunk_events(&header);
        traits->has_holes |= header.gone != 0;
    }
    return 0;
}
