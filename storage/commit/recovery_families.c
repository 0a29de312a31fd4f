// Recovery after the write-ahead log was lost. The families are flushed separately, so some may
// have chunks that the heads do not know. And `chunks`, `strands` and `arrivals` may show different
// stages of the sweep, which would look like holes and cut off all later events. Empty ranges only
// grow, so the wider range is the newer one, and the other families are made to follow it.

#include "proto/base/limits.h"
#include "proto/model/events/thin_chunk.h"
#include "storage/commit/commit.h"
#include "storage/removal/gone_records.h"
#include "storage/removal/timer_lists.h"
#include "storage/removal/ttl_list.h"
#include "storage/store_state.h"

enum { BATCH_BYTES = 256 * KIB };

struct torn {
    struct disk *log;
    struct disk_batch *batch;
    struct disk_iterator *strands;
    struct buffer chunk;
    struct buffer value;
};

enum { TORN_UNREADABLE = STRAND_NONE + 1 }; // left to the walk of the strands, and to repair

static int torn_write(struct torn *torn, size_t bytes_min)
{
    if (disk_batch_bytes(torn->batch) < bytes_min) {
        return 0;
    }
    int err = disk_write(torn->log, torn->batch);
    disk_batch_clear(torn->batch);
    return err;
}

static int load_chunk(struct torn *torn, struct event_id first, struct chunk_header *header_out)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(first, key);
    buffer_clear(&torn->chunk);
    int result = disk_get(torn->log, LOG_CHUNKS, bytes_of(key, sizeof key), &torn->chunk);
    if (result != 0) {
        return result == DISK_NOT_FOUND || result == ERR_CORRUPT ? TORN_UNREADABLE : result;
    }
    bool is_sound =
        chunk_is_sound(first.actor, first.counter, buffer_bytes(&torn->chunk), header_out);
    return is_sound ? 0 : TORN_UNREADABLE;
}

// The chunk is thin or an empty range, and the records are older. Moves *place to the last of them.
static int follow_chunk(struct torn *torn, const struct chunk_header *header,
                        struct chunk_place *place)
{
    struct chunk_place last;
    int result = strand_find(torn->strands, place->actor, chunk_last(header), &last);
    if (result != 0 || last.record.last != chunk_last(header)) {
        return result < 0 ? result : TORN_UNREADABLE;
    }
    while (place->first < last.first) {
        strand_delete_chunk(torn->batch, place);
        result = strand_find_from(torn->strands, place->actor, place->first + 1, place);
        if (result != 0) {
            return result;
        }
    }
    strand_delete_chunk(torn->batch, &last);
    strand_put_chunk(torn->batch, header, buffer_bytes(&torn->chunk), last.record.timestamp_ms_max,
                     last.record.ordinal);
    return 0;
}

// Joins the actor's next chunk to the range, and deletes it.
static int join_next(struct torn *torn, struct disk_iterator *chunks, struct empty_range *range)
{
    for (; disk_iterator_is_valid(chunks); disk_iterator_next(chunks)) {
        struct chunk_header header;
        struct bytes key = disk_iterator_key(chunks);
        struct bytes chunk = disk_iterator_value(chunks);
        if (key.length != EVENT_ID_KEY_LENGTH) {
            return TORN_UNREADABLE;
        }
        struct event_id id = event_id_decode_key(key.data);
        if (id.actor != range->actor || id.counter <= range->last) {
            continue;
        }
        if (!chunk_is_sound(id.actor, id.counter, chunk, &header) || header.prev != range->last) {
            return TORN_UNREADABLE;
        }
        const struct empty_range next = empty_range_of(&header, chunk);
        empty_range_join(range, &next);
        disk_batch_delete(torn->batch, LOG_CHUNKS, key);
        return 0;
    }
    int err = disk_iterator_status(chunks);
    return err == 0 || err == ERR_CORRUPT ? TORN_UNREADABLE : err;
}

// The record is of an empty range, and the chunks are older.
static int follow_record(struct torn *torn, const struct chunk_header *header,
                         const struct chunk_place *place)
{
    struct disk_iterator *chunks;
    struct chunk_header joined;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    struct empty_range range = empty_range_of(header, buffer_bytes(&torn->chunk));
    int result = disk_iterator_open(torn->log, LOG_CHUNKS, DISK_READ_SCAN, &chunks);
    if (result != 0) {
        return result;
    }
    event_id_encode_key((struct event_id){.counter = range.last}, key);
    disk_iterator_seek(chunks, bytes_of(key, sizeof key));
    while (result == 0 && range.last < place->record.last) {
        result = join_next(torn, chunks, &range);
    }
    disk_iterator_close(chunks);
    if (result != 0 || range.last != place->record.last) {
        return result < 0 ? result : TORN_UNREADABLE;
    }
    buffer_clear(&torn->chunk);
    result = empty_range_append(&torn->chunk, &range);
    if (result == 0) {
        chunk_header_load(torn->chunk.data, &joined);
        strand_put_chunk(torn->batch, &joined, buffer_bytes(&torn->chunk),
                         place->record.timestamp_ms_max, place->record.ordinal);
    }
    return result;
}

// Sets *is_same_out if the record's ordinal leads to its chunk.
static int check_arrival(struct torn *torn, const struct chunk_place *place, bool *is_same_out)
{
    uint8_t key[ARRIVAL_KEY_LENGTH];
    store_be64(key, place->record.ordinal);
    buffer_clear(&torn->value);
    int result = disk_get(torn->log, LOG_ARRIVALS, bytes_of(key, sizeof key), &torn->value);
    *is_same_out = result == 0 && torn->value.length == ARRIVAL_VALUE_LENGTH &&
                   arrival_decode(torn->value.data).first == place->first;
    return result == DISK_NOT_FOUND || result == ERR_CORRUPT ? 0 : result;
}

static int correct_place(struct torn *torn, struct chunk_place *place)
{
    struct chunk_header header;
    bool has_arrival = false;
    int result = load_chunk(torn, (struct event_id){.counter = place->first, .actor = place->actor},
                            &header);
    if (result == 0) {
        result = check_arrival(torn, place, &has_arrival);
    }
    if (result != 0) {
        return result;
    }
    if (has_arrival && chunk_last(&header) == place->record.last &&
        header.gone == place->record.gone && chunk_is_empty(&header) == place->record.is_empty) {
        return 0;
    }
    // The batch is emptied first, so that a correction that fails halfway can be dropped.
    result = torn_write(torn, 1);
    if (result != 0) {
        return result;
    }
    bool is_record_newer = place->record.is_empty && chunk_last(&header) <= place->record.last;
    result =
        is_record_newer ? follow_record(torn, &header, place) : follow_chunk(torn, &header, place);
    if (result != 0) {
        disk_batch_clear(torn->batch);
    }
    return result;
}

static int correct_strands(struct torn *torn)
{
    uint8_t key[STRAND_KEY_LENGTH];
    disk_iterator_seek(torn->strands, bytes_of(NULL, 0));
    while (disk_iterator_is_valid(torn->strands)) {
        struct chunk_place place;
        struct bytes found = disk_iterator_key(torn->strands);
        int result = found.length == STRAND_KEY_LENGTH
                         ? strand_at(torn->strands, load_be16(found.data), &place)
                         : ERR_CORRUPT;
        if (result == 0 && !place.record.is_hollow) {
            result = correct_place(torn, &place);
        }
        if (result < 0) {
            return result;
        }
        strand_key_encode(place.actor, place.first + 1, key);
        disk_iterator_seek(torn->strands, bytes_of(key, sizeof key));
    }
    return disk_iterator_status(torn->strands);
}

// Deletes the arrivals of chunks that have become part of an empty range.
static int correct_arrivals(struct torn *torn)
{
    struct disk_iterator *arrivals;
    int result = disk_iterator_open(torn->log, LOG_ARRIVALS, DISK_READ_SCAN, &arrivals);
    if (result != 0) {
        return result;
    }
    for (disk_iterator_seek(arrivals, bytes_of(NULL, 0));
         result >= 0 && disk_iterator_is_valid(arrivals); disk_iterator_next(arrivals)) {
        struct chunk_place place;
        struct bytes key = disk_iterator_key(arrivals);
        struct bytes value = disk_iterator_value(arrivals);
        if (key.length != ARRIVAL_KEY_LENGTH || value.length != ARRIVAL_VALUE_LENGTH) {
            continue;
        }
        const struct arrival arrival = arrival_decode(value.data);
        result = strand_find(torn->strands, arrival.actor, arrival.first, &place);
        if (result == 0 && place.record.is_empty && load_be64(key.data) < place.record.ordinal) {
            disk_batch_delete(torn->batch, LOG_ARRIVALS, key);
            result = torn_write(torn, BATCH_BYTES);
        }
    }
    if (result >= 0) {
        result = disk_iterator_status(arrivals);
    }
    disk_iterator_close(arrivals);
    return result;
}

// A damaged table ends the pass. The rest of the recovery decides whether the log can be used.
static int run_pass(struct torn *torn, int (*pass)(struct torn *torn))
{
    int err = disk_iterator_open(torn->log, LOG_STRANDS, DISK_READ_POINT, &torn->strands);
    if (err) {
        return err;
    }
    err = pass(torn);
    disk_iterator_close(torn->strands);
    return err == 0 || err == ERR_CORRUPT ? torn_write(torn, 1) : err;
}

int recover_torn_sweeps(struct store *store)
{
    struct torn torn = {.log = store->log, .batch = store->commit->batch};
    int err = run_pass(&torn, correct_strands);
    if (err == 0) {
        err = run_pass(&torn, correct_arrivals);
    }
    buffer_deinit(&torn.chunk);
    buffer_deinit(&torn.value);
    return err;
}

// --- Chunks above the heads ----------------------------------------------------------------------

static bool is_above_head(struct store *store, uint16_t actor, uint64_t first)
{
    const struct heads *heads = &store->commit->heads;
    for (size_t i = 0; i < heads->count; i++) {
        if (heads->entries[i].actor == actor) {
            return first > heads->entries[i].last;
        }
    }
    return true;
}

static bool is_left_over(struct store *store, unsigned family, struct bytes key, struct bytes value)
{
    uint16_t actor;
    uint64_t first;
    if (family == LOG_CHUNKS && key.length == EVENT_ID_KEY_LENGTH) {
        struct event_id id = event_id_decode_key(key.data);
        return is_above_head(store, id.actor, id.counter);
    }
    if (family == LOG_STRANDS && key.length == STRAND_KEY_LENGTH) {
        strand_key_decode(key.data, &actor, &first);
        return is_above_head(store, actor, first);
    }
    if (family == LOG_ARRIVALS && value.length == ARRIVAL_VALUE_LENGTH) {
        struct arrival arrival = arrival_decode(value.data);
        return is_above_head(store, arrival.actor, arrival.first);
    }
    return false;
}

// `meta` may be older or newer than the chunks, so their entries in the lists of due chunks may
// be missing.
static int list_due_chunks(struct store *store)
{
    struct torn torn = {.log = store->log, .batch = disk_batch_new(store->log)};
    struct disk_iterator *chunks = NULL;
    int err = torn.batch ? disk_iterator_open(store->log, LOG_CHUNKS, DISK_READ_SCAN, &chunks)
                         : ERR_MEMORY;
    if (err) {
        disk_batch_free(torn.batch);
        return err;
    }
    for (disk_iterator_seek(chunks, bytes_of(NULL, 0)); err == 0 && disk_iterator_is_valid(chunks);
         disk_iterator_next(chunks)) {
        struct chunk_header header;
        struct bytes key = disk_iterator_key(chunks);
        struct bytes chunk = disk_iterator_value(chunks);
        if (key.length != EVENT_ID_KEY_LENGTH || is_left_over(store, LOG_CHUNKS, key, chunk)) {
            continue;
        }
        struct event_id id = event_id_decode_key(key.data);
        if (chunk_is_sound(id.actor, id.counter, chunk, &header)) {
            err = ttl_list_add(store->ttl, torn.batch, &header, chunk);
            err = err ? err : timer_lists_add(torn.batch, &header, chunk, &TIMER_TIMES_NONE, NULL);
        }
        err = err == 0 || err == ERR_CORRUPT ? torn_write(&torn, BATCH_BYTES) : err;
    }
    disk_iterator_close(chunks);
    if (err == 0) {
        err = torn_write(&torn, 1);
    }
    disk_batch_free(torn.batch);
    store->ttl->batch_ms = UINT64_MAX; // sweep_open finds the first entry
    return err;
}

// Each family has its own tables, written at moments of their own. So there may be more in some of
// them than the heads know, and new events would come to stand among it.
int recover_families(struct store *store)
{
    int result = gone_unsettle_all(store);
    if (result == 0) {
        result = list_due_chunks(store);
    }
    for (unsigned family = LOG_CHUNKS; family <= LOG_ARRIVALS && result == 0; family++) {
        struct disk_iterator *iterator;
        result = disk_iterator_open(store->log, family, DISK_READ_SCAN, &iterator);
        if (result != 0) {
            break;
        }
        for (disk_iterator_seek(iterator, bytes_of(NULL, 0)); disk_iterator_is_valid(iterator);
             disk_iterator_next(iterator)) {
            struct bytes key = disk_iterator_key(iterator);
            if (is_left_over(store, family, key, disk_iterator_value(iterator))) {
                disk_batch_delete(store->commit->batch, family, key);
            }
        }
        result = disk_iterator_status(iterator);
        disk_iterator_close(iterator);
    }
    return result;
}
