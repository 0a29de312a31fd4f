// One pass over the tail puts the postings of each chain together, because walking the chains would
// miss the processor's cache at each step. Then each chain is sorted, and written into its bucket.

#include "storage/index/attribute_segment.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "storage/disk/disk.h"
#include "storage/index/row_format.h"
#include "storage/store.h"

enum { KIND_SEGMENT, KIND_BUCKET, KIND_LIST };

enum {
    KEY_PREFIX = 'a',
    KEY_BEGIN_LENGTH = 7,
    KEY_LENGTH_MAX = KEY_BEGIN_LENGTH + 5,
    NEIGHBOUR_SEGMENTS = 16,
    DESCRIPTION_LENGTH = 27,
    BUCKET_HITS_MAX = 32, // of one hash
    POSITION_CONTINUES = 64,
    POSITION_MASK = 128,
    HIT_BYTES_MAX = 2 * VARINT_LENGTH_MAX + 9,
    DIGIT_BITS = 7,
    BATCH_BYTES_MAX = 256 * 1024,
};

static const uint8_t HEAD_KEY[] = {KEY_PREFIX, 0};
const struct bytes ATTRIBUTE_HEAD_KEY = {.data = HEAD_KEY, .length = sizeof HEAD_KEY};

bool attribute_index_has_key(struct bytes key)
{
    return key.length > 0 && key.data[0] == KEY_PREFIX;
}

// Returns the place after the kind.
static uint8_t *key_begin(uint8_t key[KEY_LENGTH_MAX], uint8_t kind, uint32_t number)
{
    key[0] = KEY_PREFIX;
    key[1] = 1;
    store_be32(key + 2, ~(number / NEIGHBOUR_SEGMENTS));
    key[6] = kind;
    return key + KEY_BEGIN_LENGTH;
}

static struct bytes description_key(uint8_t key[KEY_LENGTH_MAX], uint32_t number)
{
    *key_begin(key, KIND_SEGMENT, number) = number % NEIGHBOUR_SEGMENTS;
    return bytes_of(key, KEY_BEGIN_LENGTH + 1);
}

static uint32_t bucket_first_hash(const struct attribute_segment *segment, uint32_t bucket)
{
    return (uint32_t)((uint64_t)bucket << (32 - segment->bucket_bits));
}

static struct bytes bucket_key(uint8_t key[KEY_LENGTH_MAX], uint32_t number, uint32_t first_hash)
{
    uint8_t *at = key_begin(key, KIND_BUCKET, number);
    store_be16(at, (uint16_t)(first_hash >> 16));
    at[2] = number % NEIGHBOUR_SEGMENTS;
    return bytes_of(key, KEY_BEGIN_LENGTH + 3);
}

static struct bytes list_key(uint8_t key[KEY_LENGTH_MAX], uint32_t number, uint32_t hash)
{
    uint8_t *at = key_begin(key, KIND_LIST, number);
    at[0] = number % NEIGHBOUR_SEGMENTS;
    store_be32(at + 1, hash);
    return bytes_of(key, KEY_BEGIN_LENGTH + 5);
}

int attribute_value_put(struct disk_batch *batch, struct bytes key, struct buffer *value)
{
    if (buffer_reserve(value, ROW_CHECK_LENGTH)) {
        return ERR_MEMORY;
    }
    disk_batch_put(batch, INDEX_POSTINGS, key,
                   row_value_finish(key, value->data, value->data + value->length));
    return 0;
}

int attribute_value_get(struct disk *disk, struct bytes key, struct buffer *room,
                        struct bytes *value_out)
{
    buffer_clear(room);
    int result = disk_get(disk, INDEX_POSTINGS, key, room);
    if (result != 0) {
        return result == DISK_NOT_FOUND ? ERR_CORRUPT : result;
    }
    *value_out = buffer_bytes(room);
    return row_value_verify(key, value_out);
}

unsigned attribute_segment_bits(uint32_t postings)
{
    unsigned bits = 0;
    while (bits < SEGMENT_BUCKET_BITS_MAX && postings >> bits >= SEGMENT_BUCKET_POSTINGS * 3 / 2) {
        bits++;
    }
    return bits;
}

// --- Writing -------------------------------------------------------------------------------------

struct segment_writer {
    struct disk *disk;
    struct disk_batch *batch;
    const struct attribute_tail *tail;
    const struct attribute_segment *segment;
    uint64_t *postings;  // chain after chain, each hash << 32 | event
    size_t written;      // of them
    struct buffer spare; // room for one chain
    struct buffer bucket;
    struct buffer list;
    uint32_t hash; // of the bucket's last entry
};

static void sort_by_digit(const uint64_t *from, uint64_t *to, size_t count, unsigned shift)
{
    enum { DIGITS = 1 << DIGIT_BITS };
    uint32_t ends[DIGITS] = {0};
    for (size_t i = 0; i < count; i++) {
        ends[from[i] >> shift & (DIGITS - 1)]++;
    }
    for (uint32_t i = 0, begin = 0; i < DIGITS; i++) {
        const uint32_t length = ends[i];
        ends[i] = begin;
        begin += length;
    }
    for (size_t i = 0; i < count; i++) {
        to[ends[from[i] >> shift & (DIGITS - 1)]++] = from[i];
    }
}

static uint64_t *group_by_chain(const struct attribute_tail *tail)
{
    uint32_t *ends = malloc(sizeof *ends << tail->chain_bits);
    uint64_t *grouped = ends ? malloc(tail->postings_count * sizeof *grouped) : NULL;
    for (uint32_t i = 0, begin = 0; grouped && i < 1U << tail->chain_bits; i++) {
        ends[i] = begin;
        begin += tail->chains[i].length;
    }
    for (uint32_t i = 0; grouped && i < tail->postings_count; i++) {
        const struct tail_posting *posting = &tail->postings[i];
        grouped[ends[hash_prefix(posting->hash, tail->chain_bits)]++] =
            (uint64_t)posting->hash << 32 | posting->event;
    }
    free(ends);
    return grouped;
}

// Returns the postings of a chain, sorted by hash and then by arrival, in one of the two arrays.
static const uint64_t *sort_chain(const struct attribute_tail *tail, uint64_t *room,
                                  uint64_t *other, size_t count)
{
    for (unsigned shift = 32; shift < 64 - tail->chain_bits; shift += DIGIT_BITS) {
        sort_by_digit(room, other, count, shift);
        uint64_t *sorted = other;
        other = room;
        room = sorted;
    }
    return room;
}

static uint8_t *positions_put(uint8_t *out, uint64_t positions)
{
    if ((positions & (positions - 1)) != 0 && __builtin_popcountll(positions) > 8) {
        *out = POSITION_MASK;
        store_be64(out + 1, positions);
        return out + 9;
    }
    while (positions != 0) {
        const unsigned position = (unsigned)__builtin_ctzll(positions);
        positions &= positions - 1;
        *out++ = (uint8_t)(position | (positions != 0 ? POSITION_CONTINUES : 0));
    }
    return out;
}

// Appends the hits of the postings of one hash.
static int hits_append(const struct segment_writer *writer, const uint64_t *postings, size_t count,
                       struct buffer *out)
{
    uint64_t previous = writer->segment->first_min;
    for (size_t i = 0; i < count;) {
        const uint64_t hash_and_chunk = postings[i] >> 6;
        const struct event_id chunk = writer->tail->chunks[(uint32_t)postings[i] >> 6];
        uint64_t positions = 0;
        for (; i < count && postings[i] >> 6 == hash_and_chunk; i++) {
            positions |= (uint64_t)1 << (postings[i] & 63);
        }
        if (buffer_reserve(out, HIT_BYTES_MAX)) {
            return ERR_MEMORY;
        }
        uint8_t *at =
            varint_put(out->data + out->length, zigzag((int64_t)(chunk.counter - previous)));
        at = writer->segment->actor == 0 ? varint_put(at, chunk.actor) : at;
        out->length = (size_t)(positions_put(at, positions) - out->data);
        previous = chunk.counter;
    }
    return 0;
}

static int entry_write(struct segment_writer *writer, const uint64_t *postings, size_t count,
                       uint64_t hits)
{
    struct buffer *bucket = &writer->bucket;
    const uint32_t hash = (uint32_t)(postings[0] >> 32);
    if (buffer_reserve(bucket, (size_t)2 * VARINT_LENGTH_MAX)) {
        return ERR_MEMORY;
    }
    uint8_t *at = varint_put(bucket->data + bucket->length,
                             (uint64_t)(hash - writer->hash) << 1 | (hits == 1));
    bucket->length = (size_t)((hits == 1 ? at : varint_put(at, hits)) - bucket->data);
    writer->hash = hash;
    if (hits <= BUCKET_HITS_MAX) {
        return hits_append(writer, postings, count, bucket);
    }
    uint8_t key[KEY_LENGTH_MAX];
    buffer_clear(&writer->list);
    int err = hits_append(writer, postings, count, &writer->list);
    return err ? err
               : attribute_value_put(writer->batch, list_key(key, writer->segment->number, hash),
                                     &writer->list);
}

static int chain_write(struct segment_writer *writer, const struct tail_chain *chain)
{
    const size_t count = chain->length;
    if (count == 0) {
        return 0;
    }
    if (buffer_reserve(&writer->spare, count * sizeof(uint64_t))) {
        return ERR_MEMORY;
    }
    const uint64_t *postings = sort_chain(writer->tail, writer->postings + writer->written,
                                          (void *)writer->spare.data, count);
    writer->written += count;
    int err = 0;
    for (size_t begin = 0, end = 1; !err && begin < count; begin = end++) {
        uint64_t hits = 1;
        for (; end < count && postings[end] >> 32 == postings[begin] >> 32; end++) {
            hits += postings[end] >> 6 != postings[end - 1] >> 6;
        }
        err = entry_write(writer, postings + begin, end - begin, hits);
    }
    return err;
}

static int bucket_write(struct segment_writer *writer, uint32_t bucket)
{
    const struct attribute_segment *segment = writer->segment;
    const uint32_t chains = 1U << (writer->tail->chain_bits - segment->bucket_bits);
    uint8_t bytes[KEY_LENGTH_MAX];
    writer->hash = bucket_first_hash(segment, bucket);
    const struct bytes key = bucket_key(bytes, segment->number, writer->hash);
    buffer_clear(&writer->bucket);
    for (uint32_t i = bucket * chains; i < (bucket + 1) * chains; i++) {
        int err = chain_write(writer, &writer->tail->chains[i]);
        if (err) {
            return err;
        }
    }
    int err = attribute_value_put(writer->batch, key, &writer->bucket);
    if (!err && disk_batch_bytes(writer->batch) >= BATCH_BYTES_MAX) {
        err = disk_write(writer->disk, writer->batch);
        disk_batch_clear(writer->batch);
    }
    return err;
}

static void describe_tail(const struct attribute_tail *tail, struct attribute_segment *segment)
{
    const unsigned bits = attribute_segment_bits(tail->postings_count);
    segment->bucket_bits = (uint8_t)(bits < tail->chain_bits ? bits : tail->chain_bits);
    segment->first_min = UINT64_MAX;
    segment->first_max = 0;
    segment->actor = tail->chunks[0].actor;
    for (uint32_t i = 0; i < tail->chunks_count; i++) {
        const struct event_id chunk = tail->chunks[i];
        segment->first_min = MIN(segment->first_min, chunk.counter);
        segment->first_max = MAX(segment->first_max, chunk.counter);
        segment->actor = chunk.actor == segment->actor ? chunk.actor : 0;
    }
}

static void description_put(struct disk_batch *batch, const struct attribute_segment *segment)
{
    uint8_t bytes[KEY_LENGTH_MAX];
    uint8_t value[DESCRIPTION_LENGTH + ROW_CHECK_LENGTH];
    const struct bytes key = description_key(bytes, segment->number);
    store_be64(value, segment->first_min);
    store_be64(value + 8, segment->first_max);
    store_be64(value + 16, segment->events);
    store_be16(value + 24, segment->actor);
    value[26] = segment->bucket_bits;
    disk_batch_put(batch, INDEX_POSTINGS, key,
                   row_value_finish(key, value, value + DESCRIPTION_LENGTH));
}

int attribute_segment_write(struct disk *disk, const struct attribute_tail *tail,
                            struct attribute_segment *segment)
{
    assert(tail->postings_count > 0);
    struct segment_writer writer = {
        .disk = disk, .batch = disk_batch_new(disk), .tail = tail, .segment = segment};
    if (!writer.batch) {
        return ERR_MEMORY;
    }
    describe_tail(tail, segment);
    writer.postings = group_by_chain(tail);
    int err = writer.postings ? 0 : ERR_MEMORY;
    for (uint32_t bucket = 0; !err && bucket < 1U << segment->bucket_bits; bucket++) {
        err = bucket_write(&writer, bucket);
    }
    if (!err) {
        description_put(writer.batch, segment);
        err = disk_write(disk, writer.batch);
    }
    disk_batch_free(writer.batch);
    free(writer.postings);
    buffer_deinit(&writer.spare);
    buffer_deinit(&writer.bucket);
    buffer_deinit(&writer.list);
    return err;
}

// --- Reading -------------------------------------------------------------------------------------

int attribute_segment_load(struct disk *disk, uint32_t number, struct buffer *room,
                           struct attribute_segment *segment_out)
{
    uint8_t key[KEY_LENGTH_MAX];
    struct bytes value;
    int err = attribute_value_get(disk, description_key(key, number), room, &value);
    if (err) {
        return err;
    }
    if (value.length != DESCRIPTION_LENGTH || value.data[26] > SEGMENT_BUCKET_BITS_MAX) {
        return ERR_CORRUPT;
    }
    *segment_out = (struct attribute_segment){
        .first_min = load_be64(value.data),
        .first_max = load_be64(value.data + 8),
        .events = load_be64(value.data + 16),
        .number = number,
        .actor = load_be16(value.data + 24),
        .bucket_bits = value.data[26],
    };
    return 0;
}

static bool positions_take(struct hit_list *list, uint64_t *positions_out)
{
    if (list->end - list->at > 8 && *list->at == POSITION_MASK) {
        *positions_out = load_be64(list->at + 1);
        list->at += 9;
        return true;
    }
    *positions_out = 0;
    while (list->at < list->end) {
        const uint8_t byte = *list->at++;
        *positions_out |= (uint64_t)1 << (byte & 63);
        if (byte < POSITION_CONTINUES) {
            return true;
        }
    }
    return false;
}

int hit_list_next(struct hit_list *list, struct index_hit *hit_out)
{
    if (list->count == 0) {
        return INDEX_END;
    }
    uint64_t difference;
    uint64_t actor = list->actor;
    if (!varint_take(&list->at, list->end, &difference) ||
        (actor == 0 && !varint_take(&list->at, list->end, &actor)) ||
        !positions_take(list, &hit_out->positions)) {
        return ERR_CORRUPT;
    }
    list->count--;
    list->previous += (uint64_t)zigzag_inverse(difference);
    hit_out->first = list->previous;
    hit_out->actor = (uint16_t)actor;
    return 0;
}

void hash_lookup_rest(struct hash_lookup *lookup)
{
    disk_iterator_close(lookup->buckets);
    lookup->buckets = NULL;
}

static bool stands_at(const struct disk_iterator *iterator, struct bytes key)
{
    return disk_iterator_is_valid(iterator) && bytes_equal(disk_iterator_key(iterator), key);
}

// The bucket of the neighbouring segment is usually the neighbouring key, and a step costs much
// less than a seek or a get.
static int read_bucket(struct hash_lookup *lookup, uint32_t number, struct bytes key,
                       struct bytes *value_out)
{
    if (!lookup->buckets) {
        int err =
            disk_iterator_open(lookup->disk, INDEX_POSTINGS, DISK_READ_POINT, &lookup->buckets);
        if (err) {
            return err;
        }
    } else if (number / NEIGHBOUR_SEGMENTS == lookup->number / NEIGHBOUR_SEGMENTS) {
        if (number == lookup->number + 1) {
            disk_iterator_next(lookup->buckets);
        } else if (number + 1 == lookup->number) {
            disk_iterator_previous(lookup->buckets);
        }
    }
    lookup->number = number;
    if (!stands_at(lookup->buckets, key)) {
        disk_iterator_seek(lookup->buckets, key);
    }
    if (!stands_at(lookup->buckets, key)) {
        int err = disk_iterator_status(lookup->buckets);
        hash_lookup_rest(lookup);
        return err ? err : ERR_CORRUPT;
    }
    *value_out = disk_iterator_value(lookup->buckets);
    return row_value_verify(key, value_out);
}

// Sets the count of the hash's hits, and their place if they are in the bucket.
static int find_entry(struct hash_lookup *lookup, const struct attribute_segment *segment,
                      struct hit_list *list)
{
    const uint32_t hash = lookup->hash;
    uint8_t key[KEY_LENGTH_MAX];
    struct bytes value;
    uint64_t found = bucket_first_hash(segment, hash_prefix(hash, segment->bucket_bits));
    int err = read_bucket(lookup, segment->number,
                          bucket_key(key, segment->number, (uint32_t)found), &value);
    if (err) {
        return err;
    }
    *list = (struct hit_list){
        .at = value.data, .end = value.data + value.length, .actor = segment->actor};
    while (!err && list->at < list->end && found <= hash) {
        uint64_t head;
        list->count = 1;
        if (!varint_take(&list->at, list->end, &head) ||
            (!(head & 1) && !varint_take(&list->at, list->end, &list->count))) {
            return ERR_CORRUPT;
        }
        found += head >> 1;
        if (found == hash) {
            list->previous = segment->first_min;
            return 0;
        }
        for (struct index_hit hit; !err && list->count > 0 && list->count <= BUCKET_HITS_MAX;) {
            err = hit_list_next(list, &hit);
        }
    }
    list->count = 0;
    return err;
}

int hash_lookup_count(struct hash_lookup *lookup, const struct attribute_segment *segment,
                      uint64_t *hits)
{
    struct hit_list list;
    int err = find_entry(lookup, segment, &list);
    *hits += err ? 0 : list.count;
    return err;
}

int hash_lookup_find(struct hash_lookup *lookup, const struct attribute_segment *segment,
                     struct buffer *room, struct hit_list *list_out)
{
    int err = find_entry(lookup, segment, list_out);
    if (err || list_out->count <= BUCKET_HITS_MAX) {
        return err;
    }
    uint8_t key[KEY_LENGTH_MAX];
    struct bytes value;
    err = attribute_value_get(lookup->disk, list_key(key, segment->number, lookup->hash), room,
                              &value);
    if (!err) {
        list_out->at = value.data;
        list_out->end = value.data + value.length;
    }
    return err;
}
