// A segment: the postings of one tail on the disk, in buckets by the first bits of their hashes.
//
// All keys of the attribute index are in the family INDEX_POSTINGS, and begin with 'a'. The blocks
// of names there begin with 0. Every value ends with the check of row_value_finish. The key of the
// head continues with 0, and the others with 1, the segment's number / 16 (4, inverted), and a
// kind:
//   0  number % 16 (1): the description of a segment
//   1  the bucket's first 16 bits (2), number % 16 (1): a bucket
//   2  number % 16 (1), hash (4): a list of hits that is too long for its bucket
// So one seek finds a bucket of 16 segments, and new segments do not overlap old tables.
//
// Every bucket is written, also if it is empty, so a missing one is damage. An entry of a bucket
// has the hash above the previous one, doubled, plus 1 if it has one hit; otherwise the count of
// hits follows. Then come the hits, unless they have a list. A hit has the difference between its
// first counter and the previous one (zigzag), its actor if the segment has several, and its
// positions: a byte each, plus 64 if another follows, or the byte 128 and a mask of 8 bytes.
#pragma once

#include "storage/index/attribute_tail.h"

struct disk;
struct disk_batch;
struct disk_iterator;

enum { SEGMENT_BUCKET_POSTINGS = 128, SEGMENT_BUCKET_BITS_MAX = 16 };

struct attribute_segment {
    uint64_t first_min; // of the first counters of its chunks
    uint64_t first_max;
    uint64_t events; // that were added with it, also those without postings
    uint32_t number;
    uint16_t actor; // 0: several
    uint8_t bucket_bits;
};

extern const struct bytes ATTRIBUTE_HEAD_KEY; // the first of all keys

// Whether a key of INDEX_POSTINGS belongs to the attribute index.
bool attribute_index_has_key(struct bytes key);

// Appends the check to `value`, and puts it into the batch. ERR_MEMORY.
int attribute_value_put(struct disk_batch *batch, struct bytes key,
                        struct buffer *value) MUST_CHECK;
// Refills `room`, and sets a view of the value without its check. A missing one is ERR_CORRUPT.
int attribute_value_get(struct disk *disk, struct bytes key, struct buffer *room,
                        struct bytes *value_out) MUST_CHECK;

// Returns the bits of the buckets for so many postings.
unsigned attribute_segment_bits(uint32_t postings);

// Writes a tail with postings as the segment whose number and events are set, and sets the other
// members. It replaces what a crash has left under that number. ERR_IO, ERR_MEMORY.
int attribute_segment_write(struct disk *disk, const struct attribute_tail *tail,
                            struct attribute_segment *segment) MUST_CHECK;

// The following functions use `room` as scratch, and fail with ERR_CORRUPT, ERR_IO or ERR_MEMORY.
int attribute_segment_load(struct disk *disk, uint32_t number, struct buffer *room,
                           struct attribute_segment *segment_out) MUST_CHECK;

// Looks one hash up in segment after segment. Set the first two members, and zero the others.
struct hash_lookup {
    struct disk *disk;
    uint32_t hash;
    uint32_t number;               // of the last segment
    struct disk_iterator *buckets; // at its bucket, or NULL
};

// Closes the iterator, which must not be open while the disk may be emptied. The lookup stays
// usable.
void hash_lookup_rest(struct hash_lookup *lookup);

// Adds the number of the hits in the segment to *hits.
int hash_lookup_count(struct hash_lookup *lookup, const struct attribute_segment *segment,
                      uint64_t *hits) MUST_CHECK;

// The hits of one hash, in the order in which they were added.
struct hit_list {
    const uint8_t *at;
    const uint8_t *end;
    uint64_t count; // that are left
    uint64_t previous;
    uint16_t actor;
};

// The list is valid until the next use of the lookup or of `room`.
int hash_lookup_find(struct hash_lookup *lookup, const struct attribute_segment *segment,
                     struct buffer *room, struct hit_list *list_out) MUST_CHECK;
// 0, INDEX_END, ERR_CORRUPT.
int hit_list_next(struct hit_list *list, struct index_hit *hit_out) MUST_CHECK;
