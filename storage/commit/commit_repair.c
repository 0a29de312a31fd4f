// Mending strands: a chunk takes the place of its damaged self, or a range of which no copy is left
// becomes hollow.
//
// A chunk is only taken if it can be no other than the one that was there: the strand's record has
// its first and last counter, its `prev` and `prev_hash` are those of the chunk before, and the
// chunk behind it (or the head) names its hash. That hash covers the header, which covers the body.
//
// A repair never brings a removed event back: the chunk loses the events that the strand's record
// or the copy lacks. Damaged chunks without events are rebuilt as an empty range, from the hashes
// of their neighbours. Several in a row become one range, as the hashes between them are lost.
#include <assert.h>

#include "proto/base/limits.h"
#include "proto/base/planted.h"
#include "proto/model/events/thin_chunk.h"
#include "storage/change_copies.h"
#include "storage/commit/commit.h"
#include "storage/indexer/indexer.h"
#include "storage/removal/sweep.h"
#include "storage/removal/ttl_list.h"

enum { HOLLOW_CHUNKS_MAX = 4096, DAMAGED_IN_ROW_MAX = 8192 };

// ERR_CORRUPT: it does not even say what it follows.
static int header_read(struct store *store, const struct chunk_place *place,
                       struct chunk_header *header_out)
{
    struct buffer chunk = {0};
    uint8_t key[EVENT_ID_KEY_LENGTH];
    event_id_encode_key((struct event_id){.counter = place->first, .actor = place->actor}, key);
    int result = disk_get(store->log, LOG_CHUNKS, bytes_of(key, sizeof key), &chunk);
    if (result == DISK_NOT_FOUND ||
        (result == 0 && (chunk_header_parse(buffer_bytes(&chunk), header_out) != 0 ||
                         header_out->actor != place->actor || header_out->first != place->first))) {
        result = ERR_CORRUPT;
    }
    buffer_deinit(&chunk);
    return result;
}

// Each chunk is vouched for by the one behind it, so of damaged ones in a row the last comes first.
// Returns where that begins.
static uint64_t list_last_in_row(struct store *store, struct disk_iterator *strands,
                                 struct chunk_place place)
{
    struct chunk_place next = place;
    struct chunk_header ignored;
    for (unsigned i = 0; i < DAMAGED_IN_ROW_MAX; i++) {
        disk_iterator_next(strands);
        if (strand_at(strands, place.actor, &next) != 0 || next.record.is_hollow ||
            header_read(store, &next, &ignored) != ERR_CORRUPT) {
            break;
        }
        place = next;
    }
    store_repair_first(store, place.actor, place.first);
    return place.first;
}

// The hash that the strand expects of the chunk that ends at `last`. 0, STORE_GAP (what is behind
// it cannot be read either: `first_out` must be repaired first, if it is not 0), ERR_*.
static int repair_expects(struct store *store, struct disk_iterator *strands, uint16_t actor,
                          uint64_t last, struct hash128 *hash_out, uint64_t *first_out)
{
    const struct head *head = heads_get(&store->commit->heads, actor);
    struct chunk_place next;
    struct chunk_header header;
    *first_out = 0;
    if (head == NULL) {
        return ERR_MEMORY;
    }
    if (head->last == last) {
        *hash_out = head->hash;
        return IS_PLANTED(PLANTED_DAMAGED_END_STAYS) ? STORE_GAP : 0;
    }
    int result = strand_find_from(strands, actor, last + 1, &next);
    if (result != 0 || next.record.is_hollow) {
        return result < 0 ? result : STORE_GAP;
    }
    result = header_read(store, &next, &header);
    if (result == ERR_CORRUPT) {
        *first_out = list_last_in_row(store, strands, next);
        result = STORE_GAP;
    }
    if (result == 0 && header.prev != last) {
        result = STORE_GAP;
    }
    if (result == 0) {
        *hash_out = header.prev_hash;
    }
    return result;
}

// Whether the chunk's `prev` and `prev_hash` are those of the chunk before it. What cannot be read
// there is vouched for by the chain: the hash of this chunk covers both.
static int repair_follows(struct store *store, struct disk_iterator *strands,
                          const struct chunk_header *header)
{
    struct chunk_place before;
    struct hash128 hash;
    int result = header->first > 1 ? strand_find(strands, header->actor, header->first - 1, &before)
                                   : STRAND_NONE;
    if (result < 0) {
        return result;
    }
    uint64_t last = result == STRAND_NONE ? 0 : before.record.last;
    if (header->prev != last) {
        return STORE_FORK;
    }
    if (last == 0) {
        return 0;
    }
    result = strand_chunk_hash(store, header->actor, before.first, &before, &hash);
    if (result == 0) {
        return hash128_equal(&hash, &header->prev_hash) ? 0 : STORE_FORK;
    }
    if (result == ERR_CORRUPT) {
        store_repair_first(store, header->actor, before.first); // it is next
        return 0;
    }
    return result;
}

// An empty range is rebuilt from the hash of the chunk before it. So if it is damaged, that chunk
// must be repaired first, although nothing vouches for it.
static bool precedes_damaged_range(struct store *store, struct disk_iterator *strands,
                                   const struct chunk_header *header)
{
    struct chunk_place next;
    struct chunk_header ignored;
    return strand_find_from(strands, header->actor, chunk_last(header) + 1, &next) == 0 &&
           next.record.is_empty && header_read(store, &next, &ignored) == ERR_CORRUPT;
}

// 0: it fits; STORE_*, ERR_* otherwise.
static int repair_check(struct store *store, const struct chunk_header *header, struct bytes chunk,
                        uint64_t *first_out)
{
    struct disk_iterator *strands;
    struct chunk_place place;
    struct hash128 hash = chunk_hash(chunk.data);
    struct hash128 expected = hash;
    if (IS_PLANTED(PLANTED_REPAIR_UNCHECKED)) {
        return 0;
    }
    int result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands);
    if (result != 0) {
        return result;
    }
    result = strand_find(strands, header->actor, header->first, &place);
    bool is_place = result == 0 && !place.record.is_hollow && place.first == header->first &&
                    place.record.last == chunk_last(header);
    if (result >= 0 && !is_place) {
        result = ERR_INVALID;
    }
    if (result == 0 && !precedes_damaged_range(store, strands, header)) {
        result =
            repair_expects(store, strands, header->actor, chunk_last(header), &expected, first_out);
    }
    if (result == 0 && !hash128_equal(&hash, &expected)) {
        result = STORE_FORK;
    }
    if (result == 0) {
        result = repair_follows(store, strands, header);
    }
    disk_iterator_close(strands);
    return result;
}

// Whether what is there is whole: then there is nothing to repair, and nothing lost. 0: it is not;
// STORE_DUPLICATE, ERR_*: who knows.
static int chunk_whole(struct store *store, uint16_t actor, uint64_t first)
{
    struct buffer held = {0};
    struct chunk_header ignored;
    uint8_t key[EVENT_ID_KEY_LENGTH];
    event_id_encode_key((struct event_id){.counter = first, .actor = actor}, key);
    int result = disk_get(store->log, LOG_CHUNKS, bytes_of(key, sizeof key), &held);
    if (result == 0 && chunk_is_sound(actor, first, buffer_bytes(&held), &ignored)) {
        result = STORE_DUPLICATE;
    } else if (result == DISK_NOT_FOUND || result == ERR_CORRUPT) {
        result = 0;
    }
    buffer_deinit(&held);
    return result;
}

// The published vector does not hide a change of old chunks. A read that had looked for removals
// and losses before this commit is published would pass the missing events without a notice.
static void exclude_readers(struct store *store)
{
    assert(store->commit->is_reading);
    if (!store->commit->is_repairing) {
        pthread_rwlock_wrlock(&store->repair_lock);
        store->commit->is_repairing = true;
    }
}

// Puts a thin chunk into this record's place, and lists it for the sweep like one from a peer.
static void put_thin_chunk(struct store *store, struct bytes chunk,
                           const struct strand_record *record)
{
    struct chunk_header header;
    exclude_readers(store);
    chunk_header_load(chunk.data, &header);
    strand_put_chunk(store->commit->batch, &header, chunk, record->timestamp_ms_max,
                     record->ordinal);
    sweep_note_chunk(store, store->commit->batch, &header, false);
    store->commit->has_thin_chunk = true;
}

static int list_due_events(struct store *store, const struct chunk_header *header,
                           struct bytes chunk)
{
    int err = ttl_list_add(store->ttl, store->commit->batch, header, chunk);
    return err ? err : sweep_list_timers(store, store->commit->batch, header, chunk, NULL);
}

// Writes the copy without the events that the record lacks. ERR_MEMORY.
static int put_thin_copy(struct store *store, const struct append *append,
                         const struct chunk_header *copy, const struct chunk_place *place)
{
    struct thin_scratch scratch = {0};
    struct buffer chunk = {0};
    struct chunk_header header;
    int err = thin_chunk_append_stubs(&chunk, copy, append->bytes, place->record.gone, &scratch);
    thin_scratch_deinit(&scratch);
    if (err) {
        return err;
    }
    chunk_header_load(chunk.data, &header);
    if (chunk_is_empty(&header)) {
        strand_unlist_system_chunk(store->commit->batch, place);
        removal_chunks_forget(store->commit->batch,
                              (struct event_id){.counter = place->first, .actor = place->actor});
    }
    put_thin_chunk(store, buffer_bytes(&chunk), &place->record);
    err = list_due_events(store, &header, buffer_bytes(&chunk));
    buffer_deinit(&chunk);
    if (err) {
        return err;
    }
    const struct done_range range = {place->actor, place->first, place->record.last};
    return (copy->gone & ~place->record.gone) != 0 ? commit_add_hole(store, append, range) : 0;
}

// Sets the result of the append. An error fails the whole commit.
static int repair_with_copy(struct store *store, struct append *append,
                            const struct chunk_header *copy, const struct chunk_place *place)
{
    append->result = repair_check(store, copy, append->bytes, &append->first);
    if (append->result == 0) {
        append->result = chunk_whole(store, copy->actor, copy->first);
    }
    if (append->result != 0 && append->result != STORE_DUPLICATE) {
        return 0;
    }
    append->first = copy->first;
    append->last = chunk_last(copy);
    if (append->result == STORE_DUPLICATE) {
        return 0;
    }
    store->commit->must_write = true;
    if (change_copies_add(store->commit->batch, copy, append->bytes)) {
        return ERR_MEMORY;
    }
    if ((copy->gone | place->record.gone) != 0 && !IS_PLANTED(PLANTED_REPAIR_IGNORES_MASK)) {
        return put_thin_copy(store, append, copy, place);
    }
    uint8_t key[EVENT_ID_KEY_LENGTH];
    event_id_encode_key((struct event_id){.counter = copy->first, .actor = copy->actor}, key);
    disk_batch_put(store->commit->batch, LOG_CHUNKS, bytes_of(key, sizeof key), append->bytes);
    return list_due_events(store, copy, append->bytes);
}

// --- Empty ranges --------------------------------------------------------------------------------

// Neighbouring damaged chunks that have no events left.
struct rebuild {
    struct store *store;
    struct disk_iterator *strands;
    struct empty_range copy;   // of a peer; without one, its `last` is 0
    struct chunk_place before; // zero at the start of the strand
    struct chunk_place first;
    struct chunk_place last;
    struct empty_range range; // that takes their place
    uint64_t repair_first;    // with STORE_GAP: the chunk that must be repaired before, or 0
};

static bool has_no_events(const struct rebuild *rebuild, const struct chunk_place *place)
{
    bool is_in_copy = place->first > rebuild->copy.prev && place->record.last <= rebuild->copy.last;
    return !place->record.is_hollow && (place->record.is_empty || is_in_copy);
}

static bool joins_rebuild(const struct rebuild *rebuild, const struct chunk_place *place)
{
    struct chunk_header ignored;
    return has_no_events(rebuild, place) &&
           header_read(rebuild->store, place, &ignored) == ERR_CORRUPT;
}

// Extends the range downwards, and finds the hash before it. 0, STORE_GAP, STORE_FORK, ERR_*.
static int rebuild_find_start(struct rebuild *rebuild)
{
    struct empty_range *range = &rebuild->range;
    struct chunk_place before;
    int result = strand_find(rebuild->strands, range->actor, rebuild->first.first - 1, &before);
    while (result == 0 && joins_rebuild(rebuild, &before)) {
        rebuild->first = before;
        disk_iterator_previous(rebuild->strands);
        result = strand_at(rebuild->strands, range->actor, &before);
    }
    range->first = rebuild->first.first;
    range->timestamp_ms = rebuild->first.record.timestamp_ms_max;
    if (result != 0) {
        return result == STRAND_NONE ? 0 : result;
    }
    rebuild->before = before;
    range->prev = before.record.last;
    bool has_copy = rebuild->copy.prev == range->prev;
    result =
        strand_chunk_hash(rebuild->store, range->actor, before.first, &before, &range->prev_hash);
    if (result == ERR_CORRUPT && has_copy) {
        range->prev_hash = rebuild->copy.prev_hash;
        return 0;
    }
    if (result == ERR_CORRUPT) {
        store_repair_first(rebuild->store, range->actor, before.first);
        rebuild->repair_first = before.first;
        return STORE_GAP;
    }
    bool differs = has_copy && !hash128_equal(&range->prev_hash, &rebuild->copy.prev_hash);
    return result == 0 && differs ? STORE_FORK : result;
}

// Keeps the range open if the produce of the chunk before it goes on after it. Otherwise a peer
// would get the first events of that produce without the rest. 0, ERR_*.
static int rebuild_find_open(struct rebuild *rebuild)
{
    struct empty_range *range = &rebuild->range;
    struct chunk_header before;
    int result =
        range->prev > 0 ? header_read(rebuild->store, &rebuild->before, &before) : ERR_CORRUPT;
    if (result == 0 && range->prev + before.open > range->last) {
        range->open = (uint32_t)(range->prev + before.open - range->last);
    }
    return result == ERR_CORRUPT ? 0 : result;
}

// Extends the range upwards, and finds its hash. 0, STORE_GAP, STORE_FORK, ERR_*.
static int rebuild_find_end(struct rebuild *rebuild)
{
    struct empty_range *range = &rebuild->range;
    struct chunk_place next;
    int result =
        strand_find_from(rebuild->strands, range->actor, rebuild->last.record.last + 1, &next);
    while (result == 0 && joins_rebuild(rebuild, &next)) {
        rebuild->last = next;
        disk_iterator_next(rebuild->strands);
        result = strand_at(rebuild->strands, range->actor, &next);
    }
    if (result < 0) {
        return result;
    }
    range->last = rebuild->last.record.last;
    result = repair_expects(rebuild->store, rebuild->strands, range->actor, range->last,
                            &range->hash, &rebuild->repair_first);
    if (result < 0 || rebuild->copy.last != range->last) {
        return result == 0 ? rebuild_find_open(rebuild) : result;
    }
    if (result == 0 && !hash128_equal(&range->hash, &rebuild->copy.hash)) {
        return STORE_FORK;
    }
    range->hash = rebuild->copy.hash;
    range->open = rebuild->copy.open;
    return 0;
}

// Replaces the records with the range. An error fails the whole commit.
static int rebuild_put(struct rebuild *rebuild, const struct append *append)
{
    struct store *store = rebuild->store;
    const struct empty_range *range = &rebuild->range;
    struct chunk_place place;
    bool had_events = false;
    int result = strand_find_from(rebuild->strands, range->actor, range->first, &place);
    while (result == 0 && place.first <= range->last) {
        had_events |= !place.record.is_empty;
        strand_delete_chunk(store->commit->batch, &place);
        strand_unlist_system_chunk(store->commit->batch, &place);
        removal_chunks_forget(store->commit->batch,
                              (struct event_id){.counter = place.first, .actor = place.actor});
        disk_iterator_next(rebuild->strands);
        result = strand_at(rebuild->strands, range->actor, &place);
    }
    struct buffer chunk = {0};
    int err = result < 0 ? result : empty_range_append(&chunk, range);
    if (err) {
        return err;
    }
    put_thin_chunk(store, buffer_bytes(&chunk), &rebuild->last.record);
    buffer_deinit(&chunk);
    store->commit->must_write = true;
    const struct done_range holes = {range->actor, range->first, range->last};
    return had_events ? commit_add_hole(store, append, holes) : 0;
}

// The two would not see each other's changes of the records.
static bool commit_gives_up(const struct store *store)
{
    for (const struct append *append = store->commit->appends.first; append;
         append = append->next) {
        if (append->kind == APPEND_HOLLOW) {
            return true;
        }
    }
    return false;
}

// 0, STORE_DUPLICATE, STORE_GAP, STORE_FORK, ERR_*.
static int rebuild_find(struct rebuild *rebuild)
{
    struct store *store = rebuild->store;
    int result = chunk_whole(store, rebuild->first.actor, rebuild->first.first);
    if (result != 0) {
        return result;
    }
    if (commit_gives_up(store)) {
        return STORE_GAP;
    }
    result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &rebuild->strands);
    if (result != 0) {
        return result;
    }
    result = rebuild_find_start(rebuild);
    return result != 0 ? result : rebuild_find_end(rebuild);
}

// Sets the result of the append. `copy` is an empty range, or NULL. An error fails the commit.
static int repair_as_range(struct store *store, struct append *append,
                           const struct chunk_header *copy, const struct chunk_place *place)
{
    struct rebuild rebuild = {
        .store = store, .first = *place, .last = *place, .range = {.actor = place->actor}};
    if (copy) {
        rebuild.copy = empty_range_of(copy, append->bytes);
    }
    append->result = has_no_events(&rebuild, place) ? rebuild_find(&rebuild) : ERR_INVALID;
    append->first = append->result == STORE_GAP ? rebuild.repair_first : rebuild.first.first;
    append->last = rebuild.last.record.last;
    int err = append->result == 0 ? rebuild_put(&rebuild, append) : 0;
    if (rebuild.strands) {
        disk_iterator_close(rebuild.strands);
    }
    return err;
}

// Checks the copy, if the append has one, and finds the damaged chunk. 0, STORE_NOT_FOUND, ERR_*.
static int repair_find_place(struct store *store, struct append *append,
                             struct chunk_header *copy_out, struct chunk_place *place_out)
{
    struct bytes rest = append->bytes;
    struct bytes chunk;
    bool has_copy = rest.length > 0;
    if (has_copy) {
        int err = chunk_next(&rest, copy_out, &chunk);
        if (err || rest.length > 0 || chunk_verify(copy_out, chunk) != 0) {
            return err ? err : ERR_CORRUPT;
        }
        append->actor = copy_out->actor;
        append->first = chunk_is_empty(copy_out) ? append->first : copy_out->first;
    }
    int result = strand_place_of(store, append->actor, append->first, place_out);
    if (result < 0) {
        return result;
    }
    if (!has_copy) {
        return result == 0 && place_out->record.is_empty ? 0 : STORE_NOT_FOUND;
    }
    return result == 0 ? 0 : ERR_INVALID;
}

int builder_add_repair(struct builder *builder, struct append *append)
{
    struct store *store = builder->store;
    struct chunk_header copy = {0};
    struct chunk_place place;
    commit_begin_reading(store);
    append->result = repair_find_place(store, append, &copy, &place);
    if (append->result != 0) {
        return 0;
    }
    bool is_copy_empty = append->bytes.length > 0 && chunk_is_empty(&copy);
    if (is_copy_empty || place.record.is_empty) {
        return repair_as_range(store, append, is_copy_empty ? &copy : NULL, &place);
    }
    return repair_with_copy(store, append, &copy, &place);
}

// --- Hollow ranges -------------------------------------------------------------------------------

static void hollow_put(struct store *store, const struct append *append, const uint8_t *hash,
                       uint64_t timestamp_ms_max)
{
    uint8_t key[STRAND_KEY_LENGTH];
    uint8_t value[STRAND_HOLLOW_LENGTH];
    struct strand_record record = {.last = append->last, .timestamp_ms_max = timestamp_ms_max};
    strand_key_encode(append->actor, append->first, key);
    strand_record_encode(&record, value);
    memcpy(value + STRAND_VALUE_LENGTH, hash, sizeof(struct hash128));
    disk_batch_put(store->commit->batch, LOG_STRANDS, bytes_of(key, sizeof key),
                   bytes_of(value, sizeof value));
    // A hollow range has no arrival record from which a start could recover the ordinal.
    uint8_t ordinal[ARRIVAL_KEY_LENGTH];
    store_be64(ordinal, store->commit->ordinal);
    disk_batch_put(store->commit->batch, LOG_META, bytes_of_text(META_ORDINAL),
                   bytes_of(ordinal, sizeof ordinal));
    store->commit->must_write = true;
}

// Walks the records of a range that is held, to check that all of it is damaged here, and then to
// take it out. 0, STORE_DUPLICATE (it is not), STORE_FORK (its bounds are not those of chunks),
// ERR_*.
static int hollow_walk(struct store *store, struct disk_iterator *strands,
                       const struct append *append, bool takes_out, uint64_t *timestamp_ms_max_out)
{
    struct chunk_place place;
    int found = strand_find(strands, append->actor, append->first - 1, &place);
    if (found == 0 && place.record.last >= append->first) {
        return STORE_FORK;
    }
    found = found < 0 ? found : strand_find_from(strands, append->actor, append->first, &place);
    for (unsigned i = 0; found == 0; i++) {
        if (takes_out) {
            strand_delete_chunk(store->commit->batch, &place);
        } else if (place.record.last > append->last) {
            return STORE_FORK;
        } else if (i == HOLLOW_CHUNKS_MAX) {
            return ERR_LIMIT;
        } else {
            int whole = place.record.is_hollow ? 0 : chunk_whole(store, place.actor, place.first);
            if (whole != 0) {
                return whole;
            }
        }
        *timestamp_ms_max_out = place.record.timestamp_ms_max;
        if (place.record.last == append->last) {
            return 0;
        }
        disk_iterator_next(strands);
        found = strand_at(strands, append->actor, &place);
    }
    return found == STRAND_NONE ? STORE_FORK : found;
}

// 0, STRAND_NONE, ERR_*.
static int find_hollow(struct disk_iterator *strands, const struct append *append)
{
    struct chunk_place place;
    int result = strand_find(strands, append->actor, append->first, &place);
    bool is_hollow = result == 0 && place.record.is_hollow && place.record.last >= append->last;
    return result < 0 || is_hollow ? result : STRAND_NONE;
}

// Nobody knows any more which hash the first chunk of a hollow range named: what is lost in front
// of it becomes one range with it.
static int join_hollow(struct disk_iterator *strands, struct append *range)
{
    struct chunk_place next;
    int result = strand_find_from(strands, range->actor, range->last + 1, &next);
    while (result == 0 && next.record.is_hollow) {
        range->last = next.record.last;
        result = strand_find_from(strands, range->actor, range->last + 1, &next);
    }
    return result == STRAND_NONE ? 0 : result;
}

// A range that is held, but damaged: its records give way to one.
static int hollow_inside(struct store *store, const struct append *append)
{
    struct append range = *append;
    struct disk_iterator *strands;
    struct hash128 expected = {{0}};
    uint64_t timestamp_ms_max = 0;
    uint64_t ignored;
    int result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands);
    if (result != 0) {
        return result;
    }
    result = find_hollow(strands, append);
    if (result != STRAND_NONE) { // it was given up before
        disk_iterator_close(strands);
        return result;
    }
    result = join_hollow(strands, &range);
    if (result == 0) {
        result = repair_expects(store, strands, range.actor, range.last, &expected, &ignored);
    }
    if (result == 0 && append->bytes.length > 0 &&
        memcmp(expected.bytes, append->bytes.data, sizeof expected.bytes) != 0) {
        result = STORE_FORK;
    }
    if (result == 0) {
        result = hollow_walk(store, strands, &range, false, &timestamp_ms_max);
    }
    if (result == 0) {
        result = hollow_walk(store, strands, &range, true, &timestamp_ms_max);
    }
    disk_iterator_close(strands);
    if (result == 0) {
        exclude_readers(store);
        hollow_put(store, &range, expected.bytes, timestamp_ms_max);
        disk_batch_put(store->commit->batch, LOG_META, bytes_of_text(META_GIVEN_UP),
                       bytes_of_text("1"));
        store->commit->has_given_up = true;
    }
    return result;
}

// A range behind the head.
static int hollow_at_head(struct builder *builder, const struct append *append)
{
    struct store *store = builder->store;
    struct head *head = head_touch(store, append->actor);
    if (head == NULL) {
        return ERR_MEMORY;
    }
    head->last = append->last;
    memcpy(head->hash.bytes, append->bytes.data, sizeof head->hash.bytes);
    store->commit->ordinal++; // so that whoever follows the order of arrival sees that it moved
    builder->block = NULL;    // ordinals in a block follow by one
    hollow_put(store, append, append->bytes.data, head->timestamp_ms_max);
    if (head->last > store->commit->clock) {
        store->commit->clock = head->last;
    }
    const struct chunk_header range = {.actor = append->actor,
                                       .first = append->first,
                                       .count = 1,
                                       .gone = 1,
                                       .extent = append->last - append->first};
    if (holdback_add(&store->commit->holdback, &range, store->commit->ordinal, 0)) {
        return ERR_MEMORY;
    }
    return commit_skip_lost(store, (struct done_range){append->actor, append->first, append->last});
}

int builder_add_hollow(struct builder *builder, struct append *append)
{
    struct store *store = builder->store;
    commit_begin_reading(store);
    int result = builder_close_chunk(builder, 0);
    const struct head *held = result == 0 ? heads_get(&store->commit->heads, append->actor) : NULL;
    if (held == NULL) {
        return ERR_MEMORY;
    }
    bool is_inside = append->last <= held->last;
    bool is_valid = append->actor != 0 && append->first != 0 && append->last >= append->first &&
                    append->last <= COUNTER_MAX &&
                    (append->bytes.length == sizeof held->hash.bytes ||
                     (append->bytes.length == 0 && is_inside));
    if (!is_valid) {
        append->result = ERR_INVALID;
    } else if (is_inside) {
        append->result = hollow_inside(store, append);
    } else if (append->first - 1 != held->last) {
        append->result = append->first - 1 > held->last ? STORE_GAP : STORE_FORK;
    } else if (append->last > store->commit->clock &&
               append->last - store->commit->clock > COUNTER_JUMP_MAX) {
        append->result = ERR_LIMIT;
    }
    if (append->result != 0) {
        return 0;
    }
    result = is_inside ? 0 : hollow_at_head(builder, append);
    const struct done_range range = {append->actor, append->first, append->last};
    return result != 0 ? result : commit_add_lost(store, range);
}

bool commit_note_repairs(struct store *store)
{
    bool has_repaired = false;
    if (store->commit->has_given_up) {
        // The new index would otherwise get the lost chunks from the cache.
        recent_drop_up_to(&store->recent, UINT64_MAX);
        store_lose_index(store, INDEX_KNOWS_LOST);
        store->commit->has_given_up = false;
    }
    for (const struct append *append = store->commit->appends.first; append != NULL;
         append = append->next) {
        if (append->kind != APPEND_REPAIR && append->kind != APPEND_HOLLOW) {
            continue;
        }
        struct damaged_chunk chunk = {
            .actor = append->actor, .first = append->first, .last = append->last};
        bool is_repair = append->kind == APPEND_REPAIR;
        if (append->result == 0 || (is_repair && append->result == STORE_DUPLICATE)) {
            bool counts = is_repair && append->result == 0;
            has_repaired |= damage_ended(&store->damage, chunk, counts);
        }
    }
    return has_repaired;
}
