// Start positions as vectors: every way to say where to start becomes, per actor, the last counter
// that lies before it. The answers are always ids of their strands, so they are cursors.
#include "storage/read/steps.h"
#include "storage/store_state.h"

// The highest counter of an actor that is held, at or below `counter`, and inside `upper`.
static int entry_up_to(struct disk_iterator *strands, uint16_t actor, uint64_t counter,
                       uint64_t upper, uint64_t *entry_out)
{
    struct chunk_place place;
    *entry_out = 0;
    counter = counter < upper ? counter : upper;
    if (counter == 0) {
        return 0;
    }
    int result = strand_find(strands, actor, counter, &place);
    if (result == 0) {
        *entry_out = place.record.last < counter ? place.record.last : counter;
    }
    return result == STRAND_NONE ? 0 : result;
}

int vector_up_to(struct store *store, struct event_id id, bool exclusive,
                 const struct version_vector *upper, struct version_vector *out)
{
    struct disk_iterator *strands;
    int result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands);
    if (result != 0) {
        return result;
    }
    version_vector_clear(out);
    for (uint32_t i = 0; i < upper->count && result == 0; i++) {
        uint16_t actor = upper->entries[i].actor;
        bool includes = actor < id.actor || (actor == id.actor && !exclusive);
        uint64_t counter = includes ? id.counter : id.counter - (id.counter > 0);
        uint64_t entry;
        result = entry_up_to(strands, actor, counter, upper->entries[i].counter, &entry);
        if (result == 0) {
            result = version_vector_set(out, actor, entry);
        }
    }
    disk_iterator_close(strands);
    return result;
}

// --- Time ----------------------------------------------------------------------------------------

// The last counter of the strand before its first chunk whose highest timestamp so far reaches
// `time_ms`, by bisection: that maximum never falls along a strand.
static int entry_before_time(struct disk_iterator *strands, uint16_t actor, uint64_t time_ms,
                             uint64_t upper, uint64_t *entry_out)
{
    struct chunk_place place;
    uint64_t low = 0; // up to here everything is before
    uint64_t high = upper;
    *entry_out = 0;
    while (low < high) {
        int result = strand_find(strands, actor, low + (high - low + 1) / 2, &place);
        if (result < 0) {
            return result;
        }
        uint64_t middle = low + (high - low + 1) / 2;
        if (result == STRAND_NONE || place.record.last <= low) {
            low = middle; // a gap: nothing new up to here
            continue;
        }
        if (place.record.timestamp_ms_max < time_ms) {
            *entry_out = place.record.last < upper ? place.record.last : upper;
            low = place.record.last > middle ? place.record.last : middle;
        } else {
            high = place.first - 1;
        }
    }
    return 0;
}

// The search for a strand's last event before a time, among the chunks of a clock that was set
// back.
struct end_search {
    struct store *store;
    struct disk_iterator *strands;
    uint16_t actor;
    uint64_t time_ms;
    uint64_t upper;
};

// Finds the chunk that holds the counter, or the last before it, which must exist. A hollow or
// damaged chunk gets the strand's highest timestamp so far; reads and the scrub report the damage.
static int find_timestamp(const struct end_search *search, uint64_t counter,
                          struct chunk_place *place_out, uint64_t *timestamp_ms_out)
{
    int result = strand_find(search->strands, search->actor, counter, place_out);
    if (result != 0) {
        return result < 0 ? result : ERR_CORRUPT;
    }
    uint8_t key[EVENT_ID_KEY_LENGTH];
    struct buffer chunk = {0};
    struct chunk_header header;
    event_id_encode_key((struct event_id){place_out->first, search->actor}, key);
    result = disk_get(search->store->log, LOG_CHUNKS, bytes_of(key, sizeof key), &chunk);
    bool is_sound = result == 0 &&
                    chunk_is_sound(search->actor, place_out->first, buffer_bytes(&chunk), &header);
    *timestamp_ms_out = is_sound ? header.timestamp_ms : place_out->record.timestamp_ms_max;
    buffer_deinit(&chunk);
    return result < 0 && result != ERR_CORRUPT ? result : 0;
}

// Bisects the chunks that have the same highest timestamp as `behind`, whose own is lower. They
// begin with that highest timestamp, fall, and rise again. `low` is before a chunk.
static int search_setback(const struct end_search *search, const struct chunk_place *behind,
                          uint64_t low, uint64_t *entry_io)
{
    const uint64_t highest_ms = behind->record.timestamp_ms_max;
    uint64_t high = search->upper;
    while (low < high) {
        const uint64_t middle = low + (high - low + 1) / 2;
        struct chunk_place place;
        uint64_t timestamp_ms;
        int err = find_timestamp(search, middle, &place, &timestamp_ms);
        if (err != 0) {
            return err;
        }
        const bool is_before = timestamp_ms < search->time_ms;
        if (is_before) {
            *entry_io = place.record.last < search->upper ? place.record.last : search->upper;
        }
        bool precedes_fall =
            place.first < behind->first &&
            (timestamp_ms == highest_ms || place.record.timestamp_ms_max < highest_ms);
        if (is_before || precedes_fall) {
            low = place.record.last > middle ? place.record.last : middle;
        } else {
            high = place.first - 1;
        }
    }
    return 0;
}

// Raises the result of entry_before_time over the events that follow a clock's step back to before
// the time. No record marks such a step, so this probes the rest of the strand, from its end and at
// shrinking distances. It finds each setback that lasts for a seventh of its distance, in counters.
static int pass_setbacks(const struct end_search *search, uint64_t *entry_io)
{
    struct chunk_place place;
    const uint64_t entry = *entry_io;
    int result = strand_find_from(search->strands, search->actor, entry + 1, &place);
    if (result != 0) {
        return result == STRAND_NONE ? 0 : result;
    }
    const uint64_t first = place.first;
    for (uint64_t counter = search->upper; counter >= first && *entry_io == entry;) {
        uint64_t timestamp_ms;
        int err = find_timestamp(search, counter, &place, &timestamp_ms);
        if (err == 0 && timestamp_ms < place.record.timestamp_ms_max) {
            err = search_setback(search, &place, first - 1, entry_io);
        }
        if (err != 0) {
            return err;
        }
        counter -= (counter - first) / 8;
        counter = counter < place.first ? counter : place.first - 1;
    }
    return 0;
}

static int vector_before_time(struct store *store, const struct read_start *start,
                              const struct version_vector *upper, struct version_vector *out)
{
    const uint64_t time_ms = start->time_ms;
    struct disk_iterator *strands;
    int result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands);
    if (result != 0) {
        return result;
    }
    version_vector_clear(out);
    for (uint32_t i = 0; i < upper->count && result == 0; i++) {
        const struct version_entry *entry = &upper->entries[i];
        uint64_t counter;
        result = entry_before_time(strands, entry->actor, time_ms, entry->counter, &counter);
        if (result == 0 && start->kind == START_END_TIME) {
            const struct end_search search = {store, strands, entry->actor, time_ms,
                                              entry->counter};
            result = pass_setbacks(&search, &counter);
        }
        if (result == 0) {
            result = version_vector_set(out, entry->actor, counter);
        }
    }
    disk_iterator_close(strands);
    return result;
}

int read_step_start(struct store *store, struct read *read)
{
    assert(read->kind == READ_START);
    switch (read->start.kind) {
    case START_AFTER_ID:
        return vector_up_to(store, read->start.id, false, &read->upper, &read->vector);
    case START_FROM_ID:
        return vector_up_to(store, read->start.id, true, &read->upper, &read->vector);
    case START_TIME:
    case START_END_TIME:
        return vector_before_time(store, &read->start, &read->upper, &read->vector);
    case START_STABLE:
        return read_step_stable(store, read);
    }
    return ERR_INVALID;
}
