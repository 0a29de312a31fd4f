// The same request has another id on each connection. So its pieces hold a message with a constant
// id, and the id of their own messages replaces that.

#include "proto/wire/piece.h"

#include "proto/base/limits.h"
#include "proto/wire/envelope.h"

static uint32_t elements_of(enum piece_kind kind)
{
    return kind == PIECE_RESUME ? 2 : 1;
}

int piece_decode(struct bytes message, struct piece_message *piece_out, struct reason *reason)
{
    struct envelope envelope;
    struct unpack *unpack = &envelope.unpack;
    envelope_unpack(&envelope, message);
    if (unpack->err || envelope.kind < PIECE_RESUME || envelope.kind > PIECE_BYTES) {
        return PIECE_OTHER_KIND;
    }
    struct piece_message piece = {.kind = (enum piece_kind)envelope.kind, .id = envelope.id};
    envelope_require(&envelope, elements_of(piece.kind));
    if (piece.kind == PIECE_BYTES) {
        piece.bytes = unpack_bin(unpack, "the bytes");
    } else {
        piece.length = (uint32_t)unpack_uint(unpack, FRAME_BYTES_MAX, "the length");
    }
    const uint8_t *hash =
        piece.kind == PIECE_RESUME ? unpack_bin_exact(unpack, sizeof piece.hash, "the hash") : NULL;
    if (hash) {
        memcpy(piece.hash.bytes, hash, sizeof piece.hash);
    }
    if (envelope_close(&envelope, elements_of(piece.kind), "piece", reason) != 0) {
        return ERR_INVALID;
    }
    *piece_out = piece;
    return 0;
}

int piece_encode(const struct piece_message *piece, struct buffer *out)
{
    struct pack pack;
    envelope_pack(&pack, out, 2 + elements_of(piece->kind), piece->kind, piece->id);
    if (piece->kind == PIECE_BYTES) {
        pack_bin(&pack, piece->bytes);
    } else {
        pack_uint(&pack, piece->length);
    }
    if (piece->kind == PIECE_RESUME) {
        pack_bin(&pack, bytes_of(piece->hash.bytes, sizeof piece->hash));
    }
    return envelope_finish(&pack, 0);
}

int piece_encode_whole(struct bytes message, uint64_t id, struct buffer *out)
{
    struct envelope envelope;
    struct pack pack;
    envelope_unpack(&envelope, message);
    envelope_pack(&pack, out, 2 + envelope.elements, (uint32_t)envelope.kind, id);
    pack_raw(&pack, bytes_of(envelope.unpack.at, unpack_left(&envelope.unpack)));
    return envelope_finish(&pack, 0);
}
