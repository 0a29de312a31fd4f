// The messages that carry a request in pieces, so that its upload can go on over a new connection
// (docs/protocol.md). Like frames, they lie below the requests: no session sees them.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/hash.h"

enum piece_kind {
    PIECE_RESUME = 130, // client: names a request, and asks how much of it the node holds
    PIECE_HELD = 131,   // node: it holds so many bytes of that request
    PIECE_BYTES = 132,  // client: the next bytes
};

// Only the fields of its kind count.
struct piece_message {
    enum piece_kind kind;
    uint64_t id;         // that the whole request gets
    struct hash128 hash; // RESUME: of the request's message
    uint32_t length;     // RESUME: of that message; HELD: of its first part
    struct bytes bytes;  // BYTES
};

// Positive outcome: the message is of another kind.
enum { PIECE_OTHER_KIND = 1 };

// Views point into `message`. PIECE_OTHER_KIND, or ERR_INVALID with a reason.
int piece_decode(struct bytes message, struct piece_message *piece_out,
                 struct reason *reason) MUST_CHECK;

// Appends a whole frame. ERR_MEMORY leaves `out` as it was.
int piece_encode(const struct piece_message *piece, struct buffer *out) MUST_CHECK;

// Appends a valid request's message as an ordinary frame, with this id. ERR_MEMORY, likewise.
int piece_encode_whole(struct bytes message, uint64_t id, struct buffer *out) MUST_CHECK;
