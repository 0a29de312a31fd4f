// What is read once, at a start: the records that the cluster keeps beside the log, and the events
// of a system namespace.
#include "proto/model/events/chunk.h"
#include "storage/change_copies.h"
#include "storage/commit/commit.h"
#include "storage/commit/lifetime.h"
#include "storage/removal/hidden.h"
#include "storage/store_state.h"

int store_visit_meta(struct store *store, struct bytes prefix, store_record_found *found,
                     void *context)
{
    struct disk_iterator *iterator;
    int result = disk_iterator_open(store->log, LOG_META, DISK_READ_POINT, &iterator);
    if (result != 0) {
        return result;
    }
    disk_iterator_seek(iterator, prefix);
    while (result == 0 && disk_iterator_is_valid(iterator)) {
        struct bytes key = disk_iterator_key(iterator);
        if (key.length <= prefix.length || memcmp(key.data, prefix.data, prefix.length) != 0) {
            break;
        }
        key = bytes_of(key.data + prefix.length, key.length - prefix.length);
        result = found(context, key, disk_iterator_value(iterator));
        disk_iterator_next(iterator);
    }
    if (result == 0) {
        result = disk_iterator_status(iterator);
    }
    disk_iterator_close(iterator);
    return result;
}

int store_records(struct store *store, store_record_found *found, void *context)
{
    return store_visit_meta(store, bytes_of(META_RECORD, RECORD_PREFIX_LENGTH), found, context);
}

// Whether an event's namespace is that one, or begins with it, if it ends in a slash.
static bool is_named(struct bytes space, struct bytes name)
{
    bool is_prefix = name.length > 0 && name.data[name.length - 1] == '/';
    return is_prefix ? space.length > name.length && memcmp(space.data, name.data, name.length) == 0
                     : bytes_equal(space, name);
}

struct named_visitor {
    struct bytes name;
    store_event_found *found;
    void *context;
};

static int visit_if_named(void *context, struct bytes space, struct event_id id, struct bytes data)
{
    const struct named_visitor *visitor = context;
    return is_named(space, visitor->name) ? visitor->found(visitor->context, space, id, data) : 0;
}

// The events of that name in one system chunk.
static int chunk_visit(const struct chunk_header *header, struct bytes chunk, uint64_t hidden,
                       struct bytes name, store_event_found *found, void *context)
{
    struct buffer scratch = {0};
    struct bytes events;
    int result = chunk_body(header, chunk, &scratch, &events);
    for (unsigned i = 0; result == 0 && i < header->count; i++) {
        struct event event;
        struct event_id id = {.counter = header->first + i, .actor = header->actor};
        event_next_trusted(&events, &event);
        if ((hidden >> i & 1) == 0 && is_named(event.name, name)) {
            result = found(context, event.name, id, event.data);
        }
    }
    buffer_deinit(&scratch);
    return result;
}

// One that is damaged is noted, to be repaired, and passed over: the others tell what they can. One
// that is not held any more was cut off by a recovery.
static int system_key_visit(struct store *store, struct event_id first, struct bytes name,
                            store_event_found *found, void *context)
{
    struct chunk_header header;
    struct buffer chunk = {0};
    struct buffer scratch = {0};
    struct reason ignored;
    uint64_t hidden = 0;
    if (version_vector_get(&store->published.vector, first.actor) < first.counter) {
        return 0;
    }
    store_begin_reading(store);
    int result = chunk_load_hit(store, first.actor, first.counter, &chunk, &header, &ignored);
    if (result == 0) {
        result = chunk_hidden(store, gone_serial(store->gone), &header, buffer_bytes(&chunk),
                              &scratch, &hidden, &ignored);
    }
    store_end_reading(store);
    buffer_deinit(&scratch);
    if (result == 0) {
        result = chunk_visit(&header, buffer_bytes(&chunk), hidden, name, found, context);
    } else if (result == ERR_CORRUPT) {
        result = change_copies_visit(store, first, visit_if_named,
                                     &(struct named_visitor){name, found, context});
    }
    buffer_deinit(&chunk);
    return result;
}

// By a list of the chunks that hold such events, not by the index: that may be behind, and looking
// through the log would end at the first damaged chunk, whatever is in it.
int store_system_events(struct store *store, const char *name, store_event_found *found,
                        void *context)
{
    struct disk_iterator *iterator;
    struct bytes prefix = bytes_of(META_SYSTEM, SYSTEM_PREFIX_LENGTH);
    int result = disk_iterator_open(store->log, LOG_META, DISK_READ_POINT, &iterator);
    if (result != 0) {
        return result;
    }
    disk_iterator_seek(iterator, prefix);
    while (result == 0 && disk_iterator_is_valid(iterator)) {
        struct bytes key = disk_iterator_key(iterator);
        if (key.length != prefix.length + EVENT_ID_KEY_LENGTH ||
            memcmp(key.data, prefix.data, prefix.length) != 0) {
            break;
        }
        result = system_key_visit(store, event_id_decode_key(key.data + prefix.length),
                                  bytes_of_text(name), found, context);
        disk_iterator_next(iterator);
    }
    if (result == 0) {
        result = disk_iterator_status(iterator);
    }
    disk_iterator_close(iterator);
    return result;
}

struct system_count {
    struct disk *log;
    struct disk_iterator *strands;
    uint64_t events;
};

static int count_system_chunk(void *context, struct bytes key, struct bytes value)
{
    struct system_count *count = context;
    struct chunk_place place;
    (void)value;
    if (key.length != EVENT_ID_KEY_LENGTH) {
        return 0;
    }
    struct event_id first = event_id_decode_key(key.data);
    uint64_t counted;
    int result = removal_chunks_find(count->log, first, &counted);
    if (result != 0 || counted > 0) {
        return result;
    }
    result = strand_find_from(count->strands, first.actor, first.counter, &place);
    if (result == 0 && place.first == first.counter && !place.record.is_empty &&
        !place.record.is_hollow) {
        count->events +=
            place.record.last - place.first + 1 - (unsigned)__builtin_popcountll(place.record.gone);
    }
    return result == STRAND_NONE ? 0 : result;
}

// The count is only for the status, so damage does not fail the start.
int store_count_system_events(struct store *store)
{
    struct system_count count = {.log = store->log};
    int result = removal_chunks_count(store, &store->commit->totals, &count.events);
    if (result == 0) {
        result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &count.strands);
    }
    if (result == 0) {
        result = store_visit_meta(store, bytes_of(META_SYSTEM, SYSTEM_PREFIX_LENGTH),
                                  count_system_chunk, &count);
        disk_iterator_close(count.strands);
    }
    store->commit->totals.system_events = count.events;
    store->published.totals.system_events = count.events;
    return result == ERR_CORRUPT ? 0 : result;
}

uint64_t store_last_timestamp(const struct store *store, uint16_t actor)
{
    for (size_t i = 0; i < store->commit->heads.count; i++) {
        if (store->commit->heads.entries[i].actor == actor) {
            return store->commit->heads.entries[i].timestamp_ms_max;
        }
    }
    return 0;
}

uint64_t store_head_timestamp(struct store *store, uint16_t actor)
{
    struct disk_iterator *strands;
    struct chunk_place place;
    struct chunk_header header;
    struct buffer chunk = {0};
    uint8_t key[EVENT_ID_KEY_LENGTH];
    if (disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands) != 0) {
        return 0;
    }
    bool is_read = strand_find(strands, actor, COUNTER_MAX, &place) == 0 &&
                   !place.record.is_hollow && !place.record.is_empty;
    disk_iterator_close(strands);
    if (is_read) { // damage is left for the reads and the scrub to report
        event_id_encode_key((struct event_id){.counter = place.first, .actor = actor}, key);
        is_read = disk_get(store->log, LOG_CHUNKS, bytes_of(key, sizeof key), &chunk) == 0 &&
                  chunk_is_sound(actor, place.first, buffer_bytes(&chunk), &header);
    }
    buffer_deinit(&chunk);
    return is_read ? header.timestamp_ms : 0;
}

// Returns when the fastest counter was zero if it had this value at this time; at least 1.
static uint64_t origin_of(uint64_t counter, uint64_t timestamp_ms)
{
    uint64_t elapsed_ms = counter / COUNTERS_PER_MS_MAX;
    return timestamp_ms > elapsed_ms ? timestamp_ms - elapsed_ms : 1;
}

// Returns the origin of the strand's first chunk, or 1 if it cannot be read. A record has the
// highest timestamp so far. For an empty range that is of its last chunk, so its header is read.
static uint64_t strand_origin(struct store *store, struct disk_iterator *strands, uint16_t actor)
{
    struct chunk_place place;
    struct chunk_header header;
    struct buffer chunk = {0};
    struct reason ignored;
    if (strand_find_from(strands, actor, 1, &place) != 0) {
        return 1;
    }
    if (!place.record.is_empty) {
        return origin_of(place.first, place.record.timestamp_ms_max);
    }
    int result = chunk_load(store, actor, place.first, &chunk, &header, &ignored);
    buffer_deinit(&chunk);
    return result == 0 ? origin_of(place.first, header.timestamp_ms) : 1;
}

// Ids can be ahead of the age of the events: they jump when a node starts alone or from a backup.
static uint64_t counters_origin_locked(struct store *store)
{
    struct disk_iterator *strands;
    uint64_t first = store->born_ms;
    if (disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands) != 0) {
        return 1;
    }
    for (size_t i = 0; i < store->commit->heads.count; i++) {
        const struct head *head = &store->commit->heads.entries[i];
        if (head->last == 0) {
            continue;
        }
        uint64_t of_first = strand_origin(store, strands, head->actor);
        uint64_t of_last = origin_of(head->last, head->timestamp_ms_max);
        uint64_t origin = of_last < of_first ? of_last : of_first;
        first = first == 0 || origin < first ? origin : first;
    }
    disk_iterator_close(strands);
    return first;
}

uint64_t store_counters_origin(struct store *store)
{
    store_begin_reading(store);
    uint64_t first = counters_origin_locked(store);
    store_end_reading(store);
    return first;
}

// A damaged chunk stays marked as uncopied until a start after its repair.
static int copy_old_chunk(void *context, struct bytes key, struct bytes value)
{
    enum { BATCH_BYTES_ENOUGH = MIB };
    struct store *store = context;
    struct disk_batch *batch = store->commit->batch;
    if (key.length != EVENT_ID_KEY_LENGTH ||
        bytes_equal(value, bytes_of_text(SYSTEM_CHUNK_COPIED)) ||
        !version_vector_covers(&store->published.vector, event_id_decode_key(key.data))) {
        return 0;
    }
    const struct event_id first = event_id_decode_key(key.data);
    struct chunk_header header;
    struct buffer chunk = {0};
    struct reason ignored;
    store_begin_reading(store);
    int err = chunk_load_hit(store, first.actor, first.counter, &chunk, &header, &ignored);
    store_end_reading(store);
    if (err == 0) {
        err = change_copies_add(batch, &header, buffer_bytes(&chunk));
    }
    buffer_deinit(&chunk);
    if (err) {
        return err == ERR_CORRUPT ? 0 : err;
    }
    strand_list_system_chunk(batch, first);
    if (disk_batch_bytes(batch) >= BATCH_BYTES_ENOUGH) {
        err = disk_write(store->log, batch);
        disk_batch_clear(batch);
    }
    return err;
}

int commit_copy_old_changes(struct store *store)
{
    if (store->config.is_read_only) {
        return 0;
    }
    struct disk_batch *batch = store->commit->batch;
    size_t empty_bytes = disk_batch_bytes(batch);
    int err = store_visit_meta(store, bytes_of_text(META_SYSTEM), copy_old_chunk, store);
    if (err == 0 && disk_batch_bytes(batch) > empty_bytes) {
        err = disk_write(store->log, batch);
    }
    disk_batch_clear(batch);
    return err == ERR_CORRUPT || err == ERR_FULL ? 0 : err; // the next start tries again
}
