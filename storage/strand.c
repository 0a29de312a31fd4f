// Finding chunks: the place of a counter in its actor's strand, and the chunk at a place, checked
// as it enters memory.
#include <string.h>

#include "proto/base/limits.h"
#include "proto/model/events/chunk.h"
#include "proto/model/events/namespace.h"
#include "proto/model/events/slice.h"
#include "storage/read/steps.h"
#include "storage/store_state.h"

static int place_decode(struct bytes key, struct bytes value, uint16_t actor,
                        struct chunk_place *place_out)
{
    bool is_hollow = value.length == STRAND_HOLLOW_LENGTH;
    bool is_thin = value.length == STRAND_THIN_LENGTH;
    if (key.length != STRAND_KEY_LENGTH ||
        (value.length != STRAND_VALUE_LENGTH && !is_hollow && !is_thin)) {
        return ERR_CORRUPT;
    }
    struct chunk_place place = {.record = strand_record_decode(value.data)};
    if (is_thin) {
        place.record.gone = load_be64(value.data + STRAND_VALUE_LENGTH);
        place.record.is_empty = value.data[STRAND_THIN_LENGTH - 1] != 0;
    }
    if (is_hollow) {
        place.record.is_hollow = true;
        memcpy(place.record.hash.bytes, value.data + STRAND_VALUE_LENGTH,
               sizeof place.record.hash.bytes);
    }
    strand_key_decode(key.data, &place.actor, &place.first);
    if (place.actor != actor) {
        return STRAND_NONE;
    }
    *place_out = place;
    return 0;
}

int strand_at(const struct disk_iterator *strands, uint16_t actor, struct chunk_place *place_out)
{
    if (!disk_iterator_is_valid(strands)) {
        int result = disk_iterator_status(strands);
        return result != 0 ? result : STRAND_NONE;
    }
    return place_decode(disk_iterator_key(strands), disk_iterator_value(strands), actor, place_out);
}

int strand_get(struct disk *log, struct event_id first, struct chunk_place *place_out)
{
    uint8_t key[STRAND_KEY_LENGTH];
    struct buffer value = {0};
    strand_key_encode(first.actor, first.counter, key);
    int result = disk_get(log, LOG_STRANDS, bytes_of(key, sizeof key), &value);
    if (result == 0) {
        result =
            place_decode(bytes_of(key, sizeof key), buffer_bytes(&value), first.actor, place_out);
    } else if (result == DISK_NOT_FOUND) {
        result = STRAND_NONE;
    }
    buffer_deinit(&value);
    return result;
}

void strand_put_unlisted_chunk(struct disk_batch *batch, const struct chunk_header *header,
                               struct bytes chunk, uint64_t timestamp_ms_max, uint64_t ordinal)
{
    const struct event_id first = {.counter = header->first, .actor = header->actor};
    uint8_t chunk_key[EVENT_ID_KEY_LENGTH];
    uint8_t strand_key[STRAND_KEY_LENGTH];
    uint8_t strand_value[STRAND_THIN_LENGTH];
    uint8_t arrival_key[ARRIVAL_KEY_LENGTH];
    uint8_t arrival_value[ARRIVAL_VALUE_LENGTH];
    const struct arrival arrival = {
        .actor = header->actor, .first = header->first, .count = header->count};
    const struct strand_record record = {
        .last = chunk_last(header), .timestamp_ms_max = timestamp_ms_max, .ordinal = ordinal};
    event_id_encode_key(first, chunk_key);
    strand_key_encode(header->actor, header->first, strand_key);
    strand_record_encode(&record, strand_value);
    store_be64(strand_value + STRAND_VALUE_LENGTH, header->gone);
    strand_value[STRAND_THIN_LENGTH - 1] = chunk_is_empty(header);
    store_be64(arrival_key, ordinal);
    arrival_encode(&arrival, arrival_value);
    disk_batch_put(batch, LOG_CHUNKS, bytes_of(chunk_key, EVENT_ID_KEY_LENGTH), chunk);
    disk_batch_put(batch, LOG_STRANDS, bytes_of(strand_key, sizeof strand_key),
                   bytes_of(strand_value, header->gone ? STRAND_THIN_LENGTH : STRAND_VALUE_LENGTH));
    disk_batch_put(batch, LOG_ARRIVALS, bytes_of(arrival_key, sizeof arrival_key),
                   bytes_of(arrival_value, sizeof arrival_value));
}

void strand_put_chunk(struct disk_batch *batch, const struct chunk_header *header,
                      struct bytes chunk, uint64_t timestamp_ms_max, uint64_t ordinal)
{
    strand_put_unlisted_chunk(batch, header, chunk, timestamp_ms_max, ordinal);
    if (header->flags & CHUNK_HAS_SYSTEM) {
        strand_list_system_chunk(batch, (struct event_id){header->first, header->actor});
    }
}

void strand_list_system_chunk(struct disk_batch *batch, struct event_id first)
{
    uint8_t key[SYSTEM_PREFIX_LENGTH + EVENT_ID_KEY_LENGTH] = META_SYSTEM;
    event_id_encode_key(first, key + SYSTEM_PREFIX_LENGTH);
    disk_batch_put(batch, LOG_META, bytes_of(key, sizeof key), bytes_of_text(SYSTEM_CHUNK_COPIED));
}

void strand_unlist_system_chunk(struct disk_batch *batch, const struct chunk_place *place)
{
    uint8_t key[SYSTEM_PREFIX_LENGTH + EVENT_ID_KEY_LENGTH] = META_SYSTEM;
    event_id_encode_key((struct event_id){.counter = place->first, .actor = place->actor},
                        key + SYSTEM_PREFIX_LENGTH);
    disk_batch_delete(batch, LOG_META, bytes_of(key, sizeof key));
}

void strand_delete_place(struct disk_batch *batch, const struct chunk_place *place)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    uint8_t strand_key[STRAND_KEY_LENGTH];
    event_id_encode_key((struct event_id){.counter = place->first, .actor = place->actor}, key);
    strand_key_encode(place->actor, place->first, strand_key);
    disk_batch_delete(batch, LOG_CHUNKS, bytes_of(key, sizeof key));
    disk_batch_delete(batch, LOG_STRANDS, bytes_of(strand_key, sizeof strand_key));
}

void strand_delete_arrival(struct disk_batch *batch, uint64_t ordinal)
{
    uint8_t key[ARRIVAL_KEY_LENGTH];
    store_be64(key, ordinal);
    disk_batch_delete(batch, LOG_ARRIVALS, bytes_of(key, sizeof key));
}

void strand_delete_chunk(struct disk_batch *batch, const struct chunk_place *place)
{
    strand_delete_place(batch, place);
    strand_delete_arrival(batch, place->record.ordinal);
}

int strand_find(struct disk_iterator *strands, uint16_t actor, uint64_t counter,
                struct chunk_place *place_out)
{
    uint8_t key[STRAND_KEY_LENGTH];
    strand_key_encode(actor, counter, key);
    disk_iterator_seek_for_prev(strands, bytes_of(key, sizeof key));
    return strand_at(strands, actor, place_out);
}

int strand_find_next(struct disk_iterator *strands, uint16_t actor, uint64_t counter,
                     struct chunk_place *place_out)
{
    int result = strand_find(strands, actor, counter, place_out);
    bool is_behind = result == 0 && place_out->record.last < counter;
    return result == STRAND_NONE || is_behind ? strand_find_from(strands, actor, counter, place_out)
                                              : result;
}

int strand_find_from(struct disk_iterator *strands, uint16_t actor, uint64_t counter,
                     struct chunk_place *place_out)
{
    uint8_t key[STRAND_KEY_LENGTH];
    strand_key_encode(actor, counter, key);
    disk_iterator_seek(strands, bytes_of(key, sizeof key));
    return strand_at(strands, actor, place_out);
}

static bool place_has(const struct chunk_place *place, struct event_id id)
{
    return place->actor == id.actor && place->first <= id.counter &&
           id.counter <= place->record.last;
}

// A name may have events in thousands of ranges, and the next name in the same ones.
enum { KNOWN_RANGES_MAX = 4096 };

struct known_range {
    struct chunk_place place;
    uint64_t closes_count; // of the finder, when `place` was read
};

static struct known_range *known_ranges(const struct strand_finder *finder)
{
    return (struct known_range *)(void *)finder->ranges.data;
}

// Returns the number of known ranges that do not begin after the id.
static size_t count_ranges_up_to(const struct strand_finder *finder, struct event_id id)
{
    size_t low = 0;
    for (size_t high = finder->ranges.length / sizeof(struct known_range); low < high;) {
        const size_t middle = low + (high - low) / 2;
        const struct chunk_place *place = &known_ranges(finder)[middle].place;
        if (place->actor < id.actor || (place->actor == id.actor && place->first <= id.counter)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

// Since the last close, the sweep may have extended the range, or joined it to the one before it.
// Returns false if no empty range begins there any more.
static bool renew_range(const struct strand_finder *finder, struct disk *log,
                        struct known_range *range)
{
    if (range->closes_count == finder->closes_count) {
        return true;
    }
    const struct event_id first = {.counter = range->place.first, .actor = range->place.actor};
    range->closes_count = finder->closes_count;
    return strand_get(log, first, &range->place) == 0 && range->place.record.is_empty;
}

static const struct chunk_place *find_known_range(struct strand_finder *finder, struct disk *log,
                                                  struct event_id id)
{
    for (size_t count = count_ranges_up_to(finder, id); count > 0; count--) {
        struct known_range *range = &known_ranges(finder)[count - 1];
        if (range->place.actor != id.actor) {
            return NULL;
        }
        if (renew_range(finder, log, range)) {
            return place_has(&range->place, id) ? &range->place : NULL;
        }
        memmove(range, range + 1, finder->ranges.length - count * sizeof *range);
        finder->ranges.length -= sizeof *range;
    }
    return NULL;
}

// Without memory, the range only costs another seek.
static void add_known_range(struct strand_finder *finder, const struct chunk_place *place)
{
    if (finder->ranges.length == KNOWN_RANGES_MAX * sizeof(struct known_range)) {
        buffer_clear(&finder->ranges);
    }
    if (buffer_reserve(&finder->ranges, sizeof(struct known_range))) {
        return;
    }
    const struct event_id first = {.counter = place->first, .actor = place->actor};
    const size_t at = count_ranges_up_to(finder, first);
    struct known_range *range = &known_ranges(finder)[at];
    memmove(range + 1, range, finder->ranges.length - at * sizeof *range);
    *range = (struct known_range){.place = *place, .closes_count = finder->closes_count};
    finder->ranges.length += sizeof *range;
}

const struct chunk_place *strand_finder_find(struct strand_finder *finder, struct disk *log,
                                             struct event_id id)
{
    struct chunk_place *place = &finder->place;
    if (place_has(place, id)) {
        return place;
    }
    const struct chunk_place *range = find_known_range(finder, log, id);
    if (range) {
        return range;
    }
    if (!finder->strands &&
        disk_iterator_open(log, LOG_STRANDS, DISK_READ_POINT, &finder->strands) != 0) {
        return NULL;
    }
    if (strand_find(finder->strands, id.actor, id.counter, place) != 0 || !place_has(place, id)) {
        *place = (struct chunk_place){0};
        return NULL;
    }
    if (place->record.is_empty) {
        add_known_range(finder, place);
    }
    return place;
}

void strand_finder_close(struct strand_finder *finder)
{
    disk_iterator_close(finder->strands);
    finder->strands = NULL;
    finder->place = (struct chunk_place){0};
    finder->closes_count++;
}

void strand_finder_deinit(struct strand_finder *finder)
{
    strand_finder_close(finder);
    buffer_deinit(&finder->ranges);
}

int strand_place_of(struct store *store, uint16_t actor, uint64_t counter,
                    struct chunk_place *place_out)
{
    struct disk_iterator *strands;
    int result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands);
    if (result != 0) {
        return result;
    }
    result = strand_find(strands, actor, counter, place_out);
    disk_iterator_close(strands);
    return result == 0 && place_out->record.last < counter ? STRAND_NONE : result;
}

static int strand_exact(struct store *store, uint16_t actor, uint64_t first,
                        struct chunk_place *place_out)
{
    int result = strand_place_of(store, actor, first, place_out);
    return result == 0 && place_out->first != first && !place_out->record.is_hollow ? STRAND_NONE
                                                                                    : result;
}

// Where the strand ends in front of a place.
static uint64_t strand_end_before(struct store *store, const struct chunk_place *place)
{
    struct disk_iterator *strands;
    struct chunk_place before;
    if (disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands) != 0) {
        return place->first - 1;
    }
    int result = strand_find(strands, place->actor, place->first - 1, &before);
    disk_iterator_close(strands);
    return result == 0 ? before.record.last : result == STRAND_NONE ? 0 : place->first - 1;
}

int strand_chunk_hash(struct store *store, uint16_t actor, uint64_t first,
                      struct chunk_place *place_out, struct hash128 *hash_out)
{
    struct buffer chunk = {0};
    struct chunk_header header;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    int result = strand_exact(store, actor, first, place_out);
    if (result != 0) {
        return result;
    }
    if (place_out->record.is_hollow) {
        *hash_out = place_out->record.hash;
        return place_out->first == first ? 0 : ERR_CORRUPT;
    }
    event_id_encode_key((struct event_id){.counter = first, .actor = actor}, key);
    result = disk_get(store->log, LOG_CHUNKS, bytes_of(key, sizeof key), &chunk);
    result = result == DISK_NOT_FOUND ? ERR_CORRUPT : result;
    if (result == 0) {
        bool is_it = chunk_header_parse(buffer_bytes(&chunk), &header) == 0 &&
                     header.actor == actor && header.first == first &&
                     chunk_last(&header) == place_out->record.last;
        result = is_it ? 0 : ERR_CORRUPT;
    }
    if (result == 0) {
        *hash_out = chunk_hash(chunk.data);
    }
    buffer_deinit(&chunk);
    return result;
}

static void list_damage(struct store *store, uint16_t actor, uint64_t first, bool is_urgent,
                        struct reason *reason)
{
    struct reason text;
    char id[EVENT_ID_SHORT_LENGTH_MAX + 1];
    event_id_format_short((struct event_id){.counter = first, .actor = actor}, id);
    reason_set(&text, ERR_CORRUPT,
               "the chunk that starts with event %s is damaged or missing on this node's disk: "
               "restore the data directory, or read from another node",
               id);
    struct chunk_place place;
    struct damaged_chunk chunk = {.actor = actor, .first = first, .before = first - 1};
    bool is_given_up = false;
    if (strand_exact(store, actor, first, &place) == 0) {
        chunk.last = place.record.last;
        chunk.before = strand_end_before(store, &place);
        is_given_up = place.record.is_hollow;
    }
    if (!is_given_up) {
        damage_found(&store->damage, chunk, is_urgent, &text);
    }
    *reason = text;
}

int store_corrupt(struct store *store, uint16_t actor, uint64_t first, struct reason *reason)
{
    list_damage(store, actor, first, false, reason);
    return ERR_CORRUPT;
}

void store_repair_first(struct store *store, uint16_t actor, uint64_t first)
{
    struct reason ignored;
    list_damage(store, actor, first, true, &ignored);
}

bool chunk_fits_header(uint16_t actor, uint64_t first, struct bytes bytes,
                       const struct chunk_header *header)
{
    return bytes.length == CHUNK_HEADER_LENGTH + (size_t)header->encoded_length &&
           header->actor == actor && header->first == first && chunk_verify(header, bytes) == 0;
}

bool chunk_is_sound(uint16_t actor, uint64_t first, struct bytes bytes,
                    struct chunk_header *header_out)
{
    struct chunk_header header;
    if (chunk_header_parse(bytes, &header) != 0 ||
        !chunk_fits_header(actor, first, bytes, &header)) {
        return false;
    }
    *header_out = header;
    return true;
}

int chunk_check(struct store *store, uint16_t actor, uint64_t first, struct bytes bytes,
                struct chunk_header *header_out, struct reason *reason)
{
    return chunk_is_sound(actor, first, bytes, header_out)
               ? 0
               : store_corrupt(store, actor, first, reason);
}

// Returns DISK_NOT_FOUND for a missing chunk, and does not list it as damage.
static int chunk_get(struct store *store, uint16_t actor, uint64_t first, struct buffer *out,
                     struct chunk_header *header_out, struct reason *reason)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    size_t before = out->length;
    event_id_encode_key((struct event_id){.counter = first, .actor = actor}, key);
    int result = disk_get(store->log, LOG_CHUNKS, bytes_of(key, sizeof key), out);
    if (result == ERR_CORRUPT) {
        return store_corrupt(store, actor, first, reason);
    }
    if (result != 0) {
        return result;
    }
    return chunk_check(store, actor, first, bytes_of(out->data + before, out->length - before),
                       header_out, reason);
}

int chunk_load(struct store *store, uint16_t actor, uint64_t first, struct buffer *out,
               struct chunk_header *header_out, struct reason *reason)
{
    int result = chunk_get(store, actor, first, out, header_out, reason);
    return result == DISK_NOT_FOUND ? store_corrupt(store, actor, first, reason) : result;
}

// Steps to a chunk that follows closely, and returns whether it was found. Between two small chunks
// of one actor lie a few of each other actor, and a seek costs as much as many steps. A step over
// a full chunk may load a block of the disk, so only one is tried across that many counters.
static bool step_to(struct disk_iterator *chunks, struct event_id first)
{
    enum { STEPS_MAX = 16, NEAR_COUNTERS = CHUNK_EVENTS_MAX / 2 };
    for (unsigned steps = 0; disk_iterator_is_valid(chunks); steps++) {
        struct bytes key = disk_iterator_key(chunks);
        if (key.length != EVENT_ID_KEY_LENGTH) {
            return false;
        }
        struct event_id at = event_id_decode_key(key.data);
        int order = event_id_compare(at, first);
        unsigned steps_max = first.counter - at.counter <= NEAR_COUNTERS ? STEPS_MAX : 1;
        if (order >= 0 || steps >= steps_max) {
            return order == 0;
        }
        disk_iterator_next(chunks);
    }
    return false;
}

static bool seek_to(struct disk_iterator *chunks, struct event_id first)
{
    uint8_t bytes[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(first, bytes);
    const struct bytes key = bytes_of(bytes, sizeof bytes);
    disk_iterator_seek(chunks, key);
    return disk_iterator_is_valid(chunks) && bytes_equal(disk_iterator_key(chunks), key);
}

int chunk_load_near(struct store *store, struct disk_iterator *chunks, struct event_id first,
                    struct buffer *out, struct chunk_header *header_out, struct reason *reason)
{
    if (step_to(chunks, first) || seek_to(chunks, first)) {
        struct bytes chunk = disk_iterator_value(chunks);
        if (chunk_is_sound(first.actor, first.counter, chunk, header_out)) {
            return buffer_append(out, chunk);
        }
    }
    // The chunk may have been repaired since the iterator was opened.
    return chunk_load(store, first.actor, first.counter, out, header_out, reason);
}

int chunk_load_hit(struct store *store, uint16_t actor, uint64_t first, struct buffer *out,
                   struct chunk_header *header_out, struct reason *reason)
{
    struct disk_iterator *strands;
    struct chunk_place place;
    int result = chunk_get(store, actor, first, out, header_out, reason);
    if (result != DISK_NOT_FOUND) {
        return result;
    }
    result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands);
    if (result != 0) {
        return result;
    }
    result = strand_find(strands, actor, first, &place);
    disk_iterator_close(strands);
    if (result == 0 && place.record.is_empty && place.record.last >= first) {
        return chunk_load(store, actor, place.first, out, header_out, reason);
    }
    return result < 0 ? result : store_corrupt(store, actor, first, reason);
}

int block_of_event(const struct chunk_header *header, struct bytes chunk, uint64_t positions,
                   struct block **block_out)
{
    struct buffer scratch = {0};
    struct buffer slices = {0};
    struct bytes body;
    int result = chunk_body(header, chunk, &scratch, &body);
    if (result == 0) {
        result = slices_append(&slices, header, body, positions);
    }
    struct block *block = result == 0 ? block_new(BLOCK_SLICES, slices.length) : NULL;
    if (block != NULL) {
        memcpy(block->data, slices.data, slices.length);
        block->length = slices.length;
        block->events = (uint32_t)__builtin_popcountll(positions);
        *block_out = block;
    } else if (result == 0) {
        result = ERR_MEMORY;
    }
    buffer_deinit(&scratch);
    buffer_deinit(&slices);
    return result;
}
