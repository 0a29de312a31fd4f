// A start reads all chunks on the list of system chunks, but needs no removal from them. So in
// format 3 the sweep moves the chunks that hold only removals to a list of their own. In `meta`:
//   "remove/", the key of a chunk -> its number of events (1)
//   "remove count"                -> the sum of these numbers (8), less the next; for the status
//   "remove timers"               -> the sum that the commit has ever added (8)
//   "remove recount"              -> exists if a repair or a recovery may have changed that sum
// A chunk that is written again is on the list of system chunks again. After a repair it is on
// both.
//
// Chunks of timers (timer_lists.h) can be millions, and moving them would leave as many tombstones
// for a start to pass. So the commit puts them here at once, and the sweep leaves them here.
// The chunks of MQTT's folders count as chunks of timers.

#include "storage/store_state.h"

#define META_COUNT "remove count"
#define META_TIMERS "remove timers"
#define META_RECOUNT "remove recount"

struct list_key {
    uint8_t bytes[SYSTEM_PREFIX_LENGTH + EVENT_ID_KEY_LENGTH];
};
static_assert(sizeof META_REMOVAL_CHUNKS == sizeof META_SYSTEM, "the keys have one length");

static struct bytes key_of(struct list_key *key, const char *prefix, struct event_id first)
{
    memcpy(key->bytes, prefix, SYSTEM_PREFIX_LENGTH);
    event_id_encode_key(first, key->bytes + SYSTEM_PREFIX_LENGTH);
    return bytes_of(key->bytes, sizeof key->bytes);
}

// A missing key counts as 0.
static int get_number(struct disk *log, struct bytes key, uint64_t *number_out)
{
    struct buffer value = {0};
    int result = disk_get(log, LOG_META, key, &value);
    *number_out = 0;
    for (size_t i = 0; result == 0 && i < value.length; i++) {
        *number_out = *number_out << 8 | value.data[i];
    }
    buffer_deinit(&value);
    return result == DISK_NOT_FOUND ? 0 : result;
}

static void put_count(struct disk_batch *batch, const char *key, uint64_t count)
{
    uint8_t value[8];
    store_be64(value, count);
    disk_batch_put(batch, LOG_META, bytes_of_text(key), bytes_of(value, sizeof value));
}

static void put_recount(struct disk_batch *batch)
{
    disk_batch_put(batch, LOG_META, bytes_of_text(META_RECOUNT), bytes_of_text("1"));
}

int removal_chunks_find(struct disk *log, struct event_id first, uint64_t *events_out)
{
    struct list_key key;
    return get_number(log, key_of(&key, META_REMOVAL_CHUNKS, first), events_out);
}

void removal_chunks_forget(struct disk_batch *batch, struct event_id first)
{
    struct list_key key;
    disk_batch_delete(batch, LOG_META, key_of(&key, META_REMOVAL_CHUNKS, first));
    put_recount(batch);
}

static int64_t set_events(struct disk *log, struct disk_batch *batch, struct event_id first,
                          uint8_t events)
{
    struct list_key key;
    uint64_t before;
    if (removal_chunks_find(log, first, &before)) {
        removal_chunks_forget(batch, first);
    }
    if (events > 0) {
        disk_batch_put(batch, LOG_META, key_of(&key, META_REMOVAL_CHUNKS, first),
                       bytes_of(&events, 1));
    } else if (before > 0) {
        disk_batch_delete(batch, LOG_META, key_of(&key, META_REMOVAL_CHUNKS, first));
    }
    return (int64_t)events - (int64_t)before;
}

int64_t removal_chunks_set(struct disk *log, struct disk_batch *batch, struct event_id first,
                           uint8_t events)
{
    struct list_key key;
    if (events > 0) {
        disk_batch_delete(batch, LOG_META, key_of(&key, META_SYSTEM, first));
    }
    return set_events(log, batch, first, events);
}

// Only a repair or a recovery puts such a chunk on the list of system chunks.
int64_t removal_chunks_set_timers(struct disk *log, struct disk_batch *batch, struct event_id first,
                                  uint8_t events)
{
    struct list_key key;
    uint64_t mark;
    if (get_number(log, key_of(&key, META_SYSTEM, first), &mark) || mark != 0) {
        disk_batch_delete(batch, LOG_META, key_of(&key, META_SYSTEM, first));
    }
    return set_events(log, batch, first, events);
}

void removal_chunks_add_timers(struct disk_batch *batch, const struct chunk_header *header,
                               struct totals *totals)
{
    const struct event_id first = {.counter = header->first, .actor = header->actor};
    const uint8_t events = (uint8_t)chunk_events(header);
    struct list_key key;
    if (events > 0) {
        totals->timer_events += events;
        disk_batch_put(batch, LOG_META, key_of(&key, META_REMOVAL_CHUNKS, first),
                       bytes_of(&events, 1));
        put_count(batch, META_TIMERS, totals->timer_events);
    }
}

void removal_chunks_add_count(struct disk *log, struct disk_batch *batch, int64_t change)
{
    uint64_t count;
    if (get_number(log, bytes_of_text(META_COUNT), &count)) {
        put_recount(batch);
    } else {
        put_count(batch, META_COUNT, count + (uint64_t)change);
    }
}

static int sum_entries(struct disk *log, uint64_t *sum)
{
    const struct bytes prefix = bytes_of_text(META_REMOVAL_CHUNKS);
    struct disk_iterator *iterator;
    int err = disk_iterator_open(log, LOG_META, DISK_READ_POINT, &iterator);
    if (err) {
        return err;
    }
    disk_iterator_seek(iterator, prefix);
    for (; disk_iterator_is_valid(iterator); disk_iterator_next(iterator)) {
        struct bytes key = disk_iterator_key(iterator);
        struct bytes value = disk_iterator_value(iterator);
        if (key.length <= prefix.length || memcmp(key.data, prefix.data, prefix.length) != 0) {
            break;
        }
        *sum += value.length == 1 ? value.data[0] : 0;
    }
    err = disk_iterator_status(iterator);
    disk_iterator_close(iterator);
    return err;
}

static int recount_events(struct store *store, uint64_t timer_events, uint64_t *events_out)
{
    *events_out = 0;
    int err = sum_entries(store->log, events_out);
    if (err || store->config.is_read_only) {
        return err;
    }
    struct disk_batch *batch = disk_batch_new(store->log);
    if (!batch) {
        return ERR_MEMORY;
    }
    put_count(batch, META_COUNT, *events_out - timer_events);
    disk_batch_delete(batch, LOG_META, bytes_of_text(META_RECOUNT));
    err = disk_write(store->log, batch);
    disk_batch_free(batch);
    return err == ERR_FULL ? 0 : err; // the next start counts again
}

// The sweep's count wraps around when it has taken timers.
int removal_chunks_count(struct store *store, struct totals *totals, uint64_t *events_out)
{
    uint64_t is_stale = 0;
    int err = get_number(store->log, bytes_of_text(META_TIMERS), &totals->timer_events);
    if (err == 0) {
        err = get_number(store->log, bytes_of_text(META_RECOUNT), &is_stale);
    }
    if (err || is_stale) {
        return err ? err : recount_events(store, totals->timer_events, events_out);
    }
    err = get_number(store->log, bytes_of_text(META_COUNT), events_out);
    *events_out += err == 0 ? totals->timer_events : 0;
    return err;
}
