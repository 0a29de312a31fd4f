// A chunk: a run of events by one actor with consecutive counters first .. first + count - 1 and
// one timestamp; the unit of commit, storage, replication and unfiltered delivery. Its bytes are
// made once, by the node that accepted the events, and are the same on every disk and wire.
//
// Header, CHUNK_HEADER_LENGTH bytes, all numbers big-endian:
//    0  u8   format version (1)
//    1  u8   body encoding (enum chunk_encoding)
//    2  u16  flags (enum chunk_flag)
//    4  u16  actor
//    6  u16  count, 1..64
//    8  u64  first counter
//   16  u32  open: events of the same produce that follow in later chunks; 0 = complete
//   20  u32  body length, plain
//   24  u32  body length, as encoded
//   28  u32  header check: low 32 bits of XXH3-64 over the header with this field zero
//   32  u64  prev: last counter of this actor's previous chunk, 0 for its first
//   40  16   prev_hash: XXH3-128 of that chunk's header, zero for the first
//   56  u64  timestamp, UTC milliseconds
//   64  16   body hash: XXH3-128 of the body as encoded
//   80       body
//
// A chunk from which events were removed is *thin*, and has format 2. Its body still has `count`
// events: a removed one is CHUNK_PLACEHOLDER, or a stub with only its namespace, "$n" and "$by".
// These fields come first. The encoded length, the header check and the body hash include them:
//   80  u64  gone: the positions of removed events, stubs included
//   88  u64  stubs
//   96  u64  extent: 0, except in an empty range
//  104  16   the chain hash of the original chunk
//  120       body
// A chunk with neither events nor stubs left is an *empty range*. It has one placeholder, covers
// the counters first .. first + extent, and may stand for many neighbouring chunks.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/hash.h"
#include "proto/model/events/event.h"
#include "proto/model/events/event_id.h"

enum { CHUNK_HEADER_LENGTH = 80, CHUNK_FORMAT = 1 };
enum { CHUNK_THIN_FIELDS_LENGTH = 40, CHUNK_THIN_FORMAT = 2 };

// An event of the namespace "/$", without data.
#define CHUNK_PLACEHOLDER bytes_of("\x92\xa2/$\xc4", 6)

enum chunk_encoding {
    CHUNK_PLAIN = 0,
    CHUNK_LZ4 = 1,
};

enum chunk_flag {
    CHUNK_HAS_SYSTEM = 1 << 0, // events of the system's namespaces, and no others
};

struct chunk_header {
    uint8_t encoding;
    uint16_t flags;
    uint16_t actor;
    uint16_t count;
    uint64_t first;
    uint32_t open;
    uint32_t plain_length;
    uint32_t encoded_length;
    uint64_t prev;
    struct hash128 prev_hash;
    uint64_t timestamp_ms;
    struct hash128 body_hash;
    uint64_t gone; // not 0 if and only if the chunk is thin
    uint64_t stubs;
    uint64_t extent;
};

static inline uint64_t chunk_last(const struct chunk_header *header)
{
    return header->first + header->count - 1 + header->extent;
}

// Returns a bit for each event in the body.
static inline uint64_t chunk_positions(const struct chunk_header *header)
{
    return UINT64_MAX >> (64 - header->count);
}

// Returns a bit for each event whose counter is at most `counter`.
static inline uint64_t chunk_positions_up_to(const struct chunk_header *header, uint64_t counter)
{
    if (counter < header->first) {
        return 0;
    }
    uint64_t last = counter - header->first;
    return chunk_positions(header) & (last >= 63 ? UINT64_MAX : UINT64_MAX >> (63 - last));
}

static inline bool chunk_is_empty(const struct chunk_header *header)
{
    return header->gone == chunk_positions(header) && header->stubs == 0;
}

// Returns the number of events that are not removed.
static inline unsigned chunk_events(const struct chunk_header *header)
{
    return header->count - (header->gone ? (unsigned)__builtin_popcountll(header->gone) : 0);
}

// Returns how many bytes chunk_header_parse needs of a chunk that begins with this byte.
static inline size_t chunk_header_length(uint8_t format)
{
    return CHUNK_HEADER_LENGTH + (format == CHUNK_THIN_FORMAT ? CHUNK_THIN_FIELDS_LENGTH : 0);
}

// Reads the header at the front of `bytes`: length, format, check, and that its fields make sense
// (actor, count, counters, lengths within limits). Does not look at the body.
// ERR_CORRUPT, ERR_VERSION (a newer format, unknown encoding or flags), or ERR_LIMIT.
int chunk_header_parse(struct bytes bytes, struct chunk_header *header_out) MUST_CHECK;

// As chunk_header_parse for bytes that were checked when they entered memory: reads the fields,
// asserts that the format is right and verifies no check. The hot path.
void chunk_header_load(const uint8_t *bytes, struct chunk_header *header_out);

// Writes the header of a whole chunk with its check. body_hash must be set.
void chunk_header_encode(const struct chunk_header *header, uint8_t out[CHUNK_HEADER_LENGTH]);

// The chain hash of a chunk whose header was parsed: XXH3-128 of its encoded header. A thin chunk
// has the hash of its original.
struct hash128 chunk_hash(const uint8_t *chunk);

// Takes the next whole chunk off the front of *rest: its header and its body as encoded.
// ERR_CORRUPT when it is cut; errors of chunk_header_parse.
int chunk_next(struct bytes *rest, struct chunk_header *header_out,
               struct bytes *chunk_out) MUST_CHECK;

// Verifies the body hash of a whole chunk (header and body) whose header was parsed: ERR_CORRUPT.
int chunk_verify(const struct chunk_header *header, struct bytes chunk) MUST_CHECK;

// The body in plain: points into the chunk when it is plain already, else decodes into `scratch`
// (cleared first). ERR_CORRUPT, ERR_MEMORY.
int chunk_body(const struct chunk_header *header, struct bytes chunk, struct buffer *scratch,
               struct bytes *body_out) MUST_CHECK;

// Full validation of a chunk from outside (a peer): header, hash, exactly `count` well-formed
// events that fill the plain body, of the system's namespaces if and only if the flag says so.
// `scratch` as in chunk_body.
int chunk_validate(struct bytes chunk, uint64_t data_bytes_max, struct buffer *scratch,
                   struct reason *reason) MUST_CHECK;

// The same, and sets *has_ttl if an event has a time to live. It never clears *has_ttl.
int chunk_validate_ttl(struct bytes chunk, uint64_t data_bytes_max, struct buffer *scratch,
                       bool *has_ttl, struct reason *reason) MUST_CHECK;

// Builds one chunk at the end of `out`: fills plain_length, encoded_length, encoding and body_hash
// of *header (the rest is the caller's), compresses the body when `compress_state` is not NULL and
// that saves at least 1/8th, and appends header and body. ERR_MEMORY leaves `out` as it was.
int chunk_append(struct buffer *out, struct chunk_header *header, struct bytes plain_body,
                 void *compress_state) MUST_CHECK;

// Whether a new chunk is worth the time of compressing it. A short one saves only a few bytes, and
// the disk compresses it together with its neighbours.
static inline bool chunk_is_worth_compressing(struct bytes plain_body)
{
    return plain_body.length >= 512;
}

// Compresses a body ahead of its chunk, into out[0..plain_body.length). Returns its length, or 0
// when that does not save an eighth (`out` is then undefined).
size_t chunk_compress_body(void *compress_state, struct bytes plain_body, uint8_t *out);

// As chunk_append, for a body that chunk_compress_body made of `plain_length` bytes.
int chunk_append_compressed(struct buffer *out, struct chunk_header *header, struct bytes body,
                            size_t plain_length) MUST_CHECK;

// As chunk_append, for a thin chunk: `gone`, `stubs` and `extent` of *header must describe the
// body. thin_chunk.h builds such bodies.
int chunk_append_thin(struct buffer *out, struct chunk_header *header, const struct hash128 *hash,
                      struct bytes plain_body, void *compress_state) MUST_CHECK;
