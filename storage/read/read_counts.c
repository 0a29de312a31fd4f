// Counts the users' events of each strand, for `weir cluster verify`. It reads only the strands'
// records and the lists of system chunks. The system's events are left out, because each node drops
// superseded ones at its own time.
#include "storage/read/steps.h"
#include "storage/removal/gone.h"
#include "storage/store_state.h"

enum { RECORDS_PER_STEP_MAX = 16384 };

struct chunk_list {
    const char *prefix;
    struct disk_iterator *iterator; // stands on the first key at or after the last one looked for
    bool is_placed;
};

struct counting {
    struct disk_iterator *strands;
    struct chunk_list system;
    struct chunk_list removals;
};

static bool stands_before(struct disk_iterator *iterator, struct bytes key)
{
    return disk_iterator_is_valid(iterator) && bytes_compare(disk_iterator_key(iterator), key) < 0;
}

// 1 if the chunk is listed, else 0; ERR_*.
static int is_listed(struct chunk_list *list, const struct chunk_place *place)
{
    uint8_t bytes[SYSTEM_PREFIX_LENGTH + EVENT_ID_KEY_LENGTH];
    struct disk_iterator *iterator = list->iterator;
    memcpy(bytes, list->prefix, SYSTEM_PREFIX_LENGTH);
    event_id_encode_key((struct event_id){.counter = place->first, .actor = place->actor},
                        bytes + SYSTEM_PREFIX_LENGTH);
    struct bytes key = bytes_of(bytes, sizeof bytes);
    // Timers list many chunks, and each seek may decompress a large neighbour, such as a vote.
    if (list->is_placed && stands_before(iterator, key)) {
        disk_iterator_next(iterator);
    }
    if (!list->is_placed || stands_before(iterator, key)) {
        disk_iterator_seek(iterator, key);
        list->is_placed = true;
    }
    return disk_iterator_is_valid(iterator) ? bytes_equal(disk_iterator_key(iterator), key)
                                            : disk_iterator_status(iterator);
}

// The same results. While a read runs, chunks move only from the first list to the second, so the
// iterator of the second must be opened later.
static int is_system_chunk(struct counting *counting, const struct chunk_place *place)
{
    int result = is_listed(&counting->system, place);
    return result != 0 ? result : is_listed(&counting->removals, place);
}

// Counts some records of the actor at the read's position, and advances that.
static int count_records(struct counting *counting, struct read *read, uint64_t upper)
{
    uint16_t actor = read->counts.position.actor;
    uint64_t count =
        read->counts.position.counter == 0 ? 1 : version_vector_get(&read->counts.events, actor);
    struct chunk_place place;
    int result =
        strand_find_from(counting->strands, actor, read->counts.position.counter + 1, &place);
    for (unsigned i = 0; result == 0 && i < RECORDS_PER_STEP_MAX; i++) {
        if (place.record.is_hollow) {
            read->counts.position.counter = upper;
            return version_vector_set(&read->counts.events, actor, 0);
        }
        int is_skipped = place.record.is_empty ? 1 : is_system_chunk(counting, &place);
        if (is_skipped < 0) {
            return is_skipped;
        }
        if (!is_skipped) {
            count += place.record.last - place.first + 1 -
                     (unsigned)__builtin_popcountll(place.record.gone);
        }
        read->counts.position.counter = place.record.last;
        if (place.record.last >= upper) {
            break;
        }
        disk_iterator_next(counting->strands);
        result = strand_at(counting->strands, actor, &place);
    }
    if (result != 0) {
        return result == STRAND_NONE ? STORE_NOT_FOUND : result;
    }
    return version_vector_set(&read->counts.events, actor, count);
}

// Moves the position to a strand that is not counted yet. Returns its bound, or 0 at the end.
static uint64_t find_uncounted(struct read *read)
{
    for (uint32_t i = 0; i < read->upper.count; i++) {
        const struct version_entry *entry = &read->upper.entries[i];
        if (entry->actor > read->counts.position.actor) {
            read->counts.position = (struct event_id){.actor = entry->actor};
        }
        if (entry->actor == read->counts.position.actor &&
            read->counts.position.counter < entry->counter) {
            return entry->counter;
        }
    }
    return 0;
}

int read_step_counts(struct store *store, struct read *read)
{
    assert(read->kind == READ_COUNTS);
    struct counting counting = {.system.prefix = META_SYSTEM,
                                .removals.prefix = META_REMOVAL_CHUNKS};
    if (!gone_is_swept(store->gone, read->view.began_serial)) {
        return STORE_NOT_FOUND;
    }
    uint64_t upper = find_uncounted(read);
    read->done = upper == 0;
    if (read->done) {
        return 0;
    }
    int result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_SCAN, &counting.strands);
    if (result != 0) {
        return result;
    }
    result = disk_iterator_open(store->log, LOG_META, DISK_READ_POINT, &counting.system.iterator);
    if (result == 0) {
        result =
            disk_iterator_open(store->log, LOG_META, DISK_READ_POINT, &counting.removals.iterator);
    }
    if (result == 0) {
        result = count_records(&counting, read, upper);
    }
    disk_iterator_close(counting.removals.iterator);
    disk_iterator_close(counting.system.iterator);
    disk_iterator_close(counting.strands);
    return result;
}
