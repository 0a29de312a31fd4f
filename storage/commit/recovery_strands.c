// RocksDB's write-ahead log can come back with a hole in its middle (docs/internals/decisions): an
// older file cut short opens without an error. So each strand is walked back from its head and
// every link of the chain is checked: the chunk is there, whole, and its hash is what its successor
// (or the head) says. Below a hole the strand ends; that is an error unless the operator accepts
// the loss.
#include "storage/commit/recovery_strands.h"

#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/base/planted.h"
#include "proto/model/cluster/cut_record.h"
#include "proto/model/events/chunk.h"
#include "proto/model/numbered/series_event.h"
#include "storage/removal/gone_records.h"
#include "storage/removal/sweep_state.h"

// --- The walk ------------------------------------------------------------------------------------

enum { WALK_DAMAGED = 2 };

struct walk {
    struct store *store;
    struct disk_iterator *strands;
    struct disk_iterator *chunk_iterator;
    bool is_placed; // the strands' iterator stands at the last chunk that was checked
    struct buffer chunk;
    uint64_t walked_bytes;
    uint64_t chunks;
    struct head expected; // the chunk that must come next, going down
    bool is_hash_known;   // of that; else the chunk behind it is damaged or lost
    struct head sound;    // where the strand ends if there is a hole below: see walk_strand
    bool has_hole;
    uint64_t hole_last; // the last counter that is missing
};

// The place of the chunk that ends at expected.last. Walking down, it is the one before the last.
static int walk_place(struct walk *walk, struct chunk_place *place_out)
{
    if (walk->is_placed) {
        disk_iterator_previous(walk->strands);
        return strand_at(walk->strands, walk->expected.actor, place_out);
    }
    walk->is_placed = true;
    return strand_find(walk->strands, walk->expected.actor, walk->expected.last, place_out);
}

// A chunk is written together with its strand record and its arrival. If only the chunk is missing,
// the disk has lost it, and not a part of the write-ahead log. A member then fetches it, and keeps
// the later chunks, of which it may have the only copy. WALK_DAMAGED, STRAND_NONE, ERR_*.
static int walk_missing(struct walk *walk, const struct chunk_place *place)
{
    const struct store_config *config = &walk->store->config;
    if (!config->has_peers || config->has_lost_log || config->accept_loss) {
        return STRAND_NONE;
    }
    uint8_t key[ARRIVAL_KEY_LENGTH];
    store_be64(key, place->record.ordinal);
    int result = disk_get(walk->store->log, LOG_ARRIVALS, bytes_of(key, sizeof key), &walk->chunk);
    if (result == DISK_NOT_FOUND) {
        return STRAND_NONE;
    }
    return result == 0 || result == ERR_CORRUPT ? WALK_DAMAGED : result;
}

// The bytes under a key: mostly those before the last ones. A get is only for what the iterator
// does not find there, and says whether it is missing or damaged. 0, STRAND_NONE, WALK_DAMAGED,
// ERR_*.
static int walk_bytes(struct walk *walk, const struct chunk_place *place, struct bytes *chunk_out)
{
    uint8_t bytes[EVENT_ID_KEY_LENGTH];
    event_id_encode_key((struct event_id){.counter = place->first, .actor = place->actor}, bytes);
    struct bytes key = bytes_of(bytes, sizeof bytes);
    if (disk_iterator_is_valid(walk->chunk_iterator)) {
        disk_iterator_previous(walk->chunk_iterator);
    }
    if (!disk_iterator_is_valid(walk->chunk_iterator) ||
        !bytes_equal(disk_iterator_key(walk->chunk_iterator), key)) {
        disk_iterator_seek_for_prev(walk->chunk_iterator, key);
    }
    if (disk_iterator_is_valid(walk->chunk_iterator) &&
        bytes_equal(disk_iterator_key(walk->chunk_iterator), key)) {
        *chunk_out = disk_iterator_value(walk->chunk_iterator);
        return 0;
    }
    buffer_clear(&walk->chunk);
    int result = disk_get(walk->store->log, LOG_CHUNKS, key, &walk->chunk);
    *chunk_out = buffer_bytes(&walk->chunk);
    if (result == DISK_NOT_FOUND) {
        return walk_missing(walk, place);
    }
    return result == ERR_CORRUPT ? WALK_DAMAGED : result;
}

static bool is_expected(const struct walk *walk, const struct hash128 *hash)
{
    return !walk->is_hash_known || hash128_equal(hash, &walk->expected.hash);
}

// A hollow place is what its record says; the strand goes on with what is below it.
static int walk_hollow(struct walk *walk, const struct chunk_place *place,
                       struct chunk_header *header_out)
{
    struct chunk_place before;
    if (!is_expected(walk, &place->record.hash)) {
        return STRAND_NONE;
    }
    int result = strand_find(walk->strands, place->actor, place->first - 1, &before);
    walk->is_placed = false;
    *header_out = (struct chunk_header){.prev = result == 0 ? before.record.last : 0};
    return result < 0 ? result : 0;
}

// Checks the chunk that ends at expected.last with that hash; 0, STRAND_NONE (not there),
// WALK_DAMAGED, ERR_*.
static int walk_chunk(struct walk *walk, struct chunk_header *header_out)
{
    struct chunk_place place;
    struct bytes chunk;
    int result = walk_place(walk, &place);
    if (result != 0) {
        return result;
    }
    if (place.record.last != walk->expected.last) {
        return STRAND_NONE;
    }
    if (place.record.is_hollow) {
        return walk_hollow(walk, &place, header_out);
    }
    result = walk_bytes(walk, &place, &chunk);
    if (result != 0) {
        return result;
    }
    if (!chunk_is_sound(place.actor, place.first, chunk, header_out)) {
        // Members mend it: what stands behind it may be here alone, and stays.
        return walk->store->config.has_peers ? WALK_DAMAGED : STRAND_NONE;
    }
    struct hash128 hash = chunk_hash(chunk.data);
    walk->walked_bytes += chunk.length;
    return is_expected(walk, &hash) ? 0 : STRAND_NONE;
}

// The chunk that ends at expected.last is in a table that is damaged. No log of writes that lost
// its end does that, so this is no hole: the strand goes on below it, and the chunk is reported.
static int walk_past(struct walk *walk)
{
    struct chunk_place place;
    struct reason ignored;
    uint16_t actor = walk->expected.actor;
    int result = strand_find(walk->strands, actor, walk->expected.last, &place);
    if (result == 0) {
        (void)store_corrupt(walk->store, actor, place.first, &ignored);
        result = strand_find(walk->strands, actor, place.first - 1, &place);
    }
    walk->is_placed = false;
    walk->is_hash_known = false;
    walk->expected.last = result == 0 ? place.record.last : 0;
    return result == STRAND_NONE ? 0 : result;
}

// Walks one strand down from its head over walk_bytes. On a hole: the newest chunk below it whose
// own chain is sound becomes walk->sound.
static int walk_strand(struct walk *walk, const struct head *head)
{
    walk->expected = *head;
    walk->sound = *head;
    walk->walked_bytes = 0;
    walk->is_placed = false;
    walk->is_hash_known = true;
    walk->has_hole = false;
    while (walk->expected.last != 0 &&
           (walk->walked_bytes < walk->store->config.walk_bytes || walk->sound.last == 0)) {
        struct chunk_header header;
        int result = walk_chunk(walk, &header);
        bool has_end = walk->sound.last != 0; // else it is looked for below a hole
        if (result == WALK_DAMAGED && has_end && (result = walk_past(walk)) == 0) {
            continue;
        }
        if (result < 0) {
            return result;
        }
        if (result == 0) {
            walk->chunks++;
            walk->expected.last = header.prev;
            walk->expected.hash = header.prev_hash;
            walk->is_hash_known = header.count > 0; // a hollow range knows none
            continue;
        }
        // A hole: go on below it from what the strand itself has there.
        struct chunk_place place;
        walk->is_placed = false;
        walk->is_hash_known = true;
        walk->has_hole = true;
        walk->hole_last = walk->expected.last;
        uint64_t below = walk->expected.last;
        result = strand_find(walk->strands, head->actor, below - 1, &place);
        if (result == 0 && place.record.last >= below) {
            result = strand_find(walk->strands, head->actor, place.first - 1, &place);
        }
        if (result < 0) {
            return result;
        }
        walk->sound = (struct head){.actor = head->actor};
        if (result == STRAND_NONE) {
            return 0;
        }
        struct reason ignored;
        buffer_clear(&walk->chunk);
        result = chunk_load(walk->store, place.actor, place.first, &walk->chunk, &header, &ignored);
        bool is_half = result == 0 && header.open != 0; // a produce whose rest is gone
        if (result == ERR_CORRUPT || is_half) {
            walk->expected = (struct head){.actor = head->actor, .last = place.record.last};
            continue;
        }
        if (result != 0) {
            return result;
        }
        walk->sound.last = chunk_last(&header);
        walk->sound.hash = chunk_hash(walk->chunk.data);
        walk->sound.timestamp_ms_max = place.record.timestamp_ms_max;
        walk->expected = walk->sound;
    }
    return 0;
}

// Chunks above the new end of their strand that the strand does not name: the table that holds them
// was written, their records were in the part of the write-ahead log that is missing.
static int strand_cut_chunks(struct store *store, const struct head *end)
{
    struct disk_iterator *chunks;
    uint8_t bytes[EVENT_ID_KEY_LENGTH];
    int result = disk_iterator_open(store->log, LOG_CHUNKS, DISK_READ_SCAN, &chunks);
    if (result != 0) {
        return result;
    }
    event_id_encode_key((struct event_id){.counter = end->last + 1}, bytes);
    for (disk_iterator_seek(chunks, bytes_of(bytes, sizeof bytes)); disk_iterator_is_valid(chunks);
         disk_iterator_next(chunks)) {
        struct bytes key = disk_iterator_key(chunks);
        if (key.length == EVENT_ID_KEY_LENGTH &&
            event_id_decode_key(key.data).actor == end->actor) {
            disk_batch_delete(store->commit->batch, LOG_CHUNKS, key);
        }
    }
    result = disk_iterator_status(chunks);
    disk_iterator_close(chunks);
    return result;
}

// Removes what stands above the new end of a strand: it can no longer be reached by its chain.
static int strand_cut(struct store *store, struct disk_iterator *strands, const struct head *end)
{
    struct chunk_place place;
    uint64_t from = end->last + 1;
    int result;
    struct disk_batch *batch = store->commit->batch;
    while ((result = strand_find_from(strands, end->actor, from, &place)) == 0) {
        uint8_t key[EVENT_ID_KEY_LENGTH];
        uint8_t strand_key[STRAND_KEY_LENGTH];
        uint8_t ordinal[ARRIVAL_KEY_LENGTH];
        event_id_encode_key((struct event_id){.counter = place.first, .actor = place.actor}, key);
        strand_key_encode(place.actor, place.first, strand_key);
        store_be64(ordinal, place.record.ordinal);
        disk_batch_delete(batch, LOG_CHUNKS, bytes_of(key, sizeof key));
        disk_batch_delete(batch, LOG_STRANDS, bytes_of(strand_key, sizeof strand_key));
        strand_unlist_system_chunk(batch, &place);
        removal_chunks_forget(batch, event_id_decode_key(key));
        if (place.record.ordinal > 0) {
            disk_batch_delete(batch, LOG_ARRIVALS, bytes_of(ordinal, sizeof ordinal));
        }
        from = place.record.last + 1;
    }
    return result == STRAND_NONE ? 0 : result;
}

static int strand_end(struct store *store, struct disk_iterator *strands, struct head *head,
                      const struct head *end)
{
    int result = gone_unsettle_all(store);
    if (result == 0) {
        result = sweep_ledger_mark_cut(store->log, strands, end->actor, end->last + 1);
    }
    if (result == 0) {
        result = strand_cut(store, strands, end);
    }
    if (result != 0) {
        return result;
    }
    if (head->last > store->commit->lease) {
        store->commit->lease = head->last; // the lease may be among what is missing
    }
    *head = *end;
    uint8_t key[HEAD_KEY_LENGTH];
    uint8_t value[HEAD_VALUE_LENGTH];
    head_key_encode(head->actor, key);
    head_encode(head, value);
    batch_put_u64(store->commit->batch, META_UNCOUNTED, 1);
    disk_batch_put(store->commit->batch, LOG_META, bytes_of(key, sizeof key),
                   bytes_of(value, sizeof value));
    return 0;
}

static int recover_hole(struct walk *walk, struct head *head, struct store_recovery *recovery,
                        struct reason *reason)
{
    struct store *store = walk->store;
    struct reason loss;
    reason_set(&loss, ERR_CORRUPT,
               "events of actor %u above counter %llu up to %llu are missing or damaged, which "
               "cuts off all later ones, up to %llu",
               head->actor, (unsigned long long)walk->sound.last,
               (unsigned long long)walk->hole_last, (unsigned long long)head->last);
    bool is_first = recovery->loss.text[0] == '\0';
    struct reason before = recovery->loss;
    reason_set(&recovery->loss, ERR_CORRUPT, "%s%s%s", before.text, is_first ? "" : "; ",
               loss.text);
    if (!store->config.accept_loss && !store->config.has_peers) {
        return reason_set(reason, ERR_CORRUPT,
                          "%s: restore the data directory, or start once with --accept-loss to "
                          "continue without them",
                          recovery->loss.text);
    }
    // The node may have voted for the lost events, so it must become another voter. The record goes
    // in the same write as the cut, because a later start finds no hole.
    disk_batch_delete(store->commit->batch, LOG_META, bytes_of_text(META_RECORD VOTE_RECORD_KEY));
    int result = strand_cut_chunks(store, &walk->sound);
    return result ? result : strand_end(store, walk->strands, head, &walk->sound);
}

int recover_walk(struct store *store, struct store_recovery *recovery, bool *lost_out,
                 struct reason *reason)
{
    struct walk walk = {.store = store};
    struct reason damaged;
    int result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &walk.strands);
    if (result != 0) {
        return result;
    }
    result = disk_iterator_open(store->log, LOG_CHUNKS, DISK_READ_POINT, &walk.chunk_iterator);
    if (result != 0) {
        disk_iterator_close(walk.strands);
        return result;
    }
    for (size_t i = 0; i < store->commit->heads.count && result == 0; i++) {
        struct head *head = &store->commit->heads.entries[i];
        result = walk_strand(&walk, head);
        if (result == ERR_CORRUPT && !walk.has_hole && disk_is_damaged(store->log, &damaged)) {
            result = 0; // a table of the strands: as after a clean stop, reads will say it
        }
        if (result == 0 && walk.has_hole) {
            *lost_out = true;
            result = recover_hole(&walk, head, recovery, reason);
        }
    }
    recovery->chunks_walked = walk.chunks;
    disk_iterator_close(walk.strands);
    disk_iterator_close(walk.chunk_iterator);
    buffer_deinit(&walk.chunk);
    return result;
}

// --- Branches that were given up -----------------------------------------------------------------

// The chunk of a strand that ends at or below a counter, as a head.
static int head_below(struct store *store, struct disk_iterator *strands, uint64_t counter,
                      struct head *end)
{
    struct chunk_place place;
    int result = counter > 0 ? strand_find(strands, end->actor, counter, &place) : STRAND_NONE;
    if (result == 0 && place.record.last > counter) {
        result = strand_find(strands, end->actor, place.first - 1, &place);
    }
    if (result != 0) {
        return result == STRAND_NONE ? 0 : result;
    }
    end->last = place.record.last;
    end->timestamp_ms_max = place.record.timestamp_ms_max;
    return strand_chunk_hash(store, end->actor, place.first, &place, &end->hash);
}

// A strand whose end the cluster does not want here any more: see proto/model/cluster/cut_record.h.
// One that cannot be cut stays as it is.
static int recover_cut(struct store *store, struct disk_iterator *strands, uint16_t actor,
                       struct cuts *cuts)
{
    uint8_t bytes[RECORD_PREFIX_LENGTH + CUT_RECORD_KEY_BYTES] = META_RECORD CUT_RECORD_KEY;
    struct bytes key = bytes_of(bytes, sizeof bytes);
    struct buffer value = {0};
    struct head *head = heads_get(&store->commit->heads, actor);
    struct head end = {.actor = actor};
    store_be16(bytes + sizeof bytes - 2, actor);
    int result = head == NULL ? ERR_MEMORY : disk_get(store->log, LOG_META, key, &value);
    uint64_t counter = value.length == CUT_RECORD_VALUE_BYTES ? load_be64(value.data) : UINT64_MAX;
    buffer_deinit(&value);
    if (result != 0) {
        return result == DISK_NOT_FOUND ? 0 : result;
    }
    struct disk_batch *batch = store->commit->batch;
    if (head->last > counter) {
        result = head_below(store, strands, counter, &end);
        // A damaged table may end that scan early, but the strand names its own chunks.
        int scanned = result ? 0 : strand_cut_chunks(store, &end);
        result = scanned && scanned != ERR_CORRUPT ? scanned : result;
        result = result ? result : strand_end(store, strands, head, &end);
        if (result == 0) {
            // They are stored again. On a branch, the old ones name ids of the other history.
            result = gone_delete_after(store, (struct event_id){counter, actor});
        }
        cuts->has_any |= result == 0;
        cuts->has_own |= result == 0 && actor == store->config.actor;
        disk_batch_put(batch, LOG_META, bytes_of_text(META_GIVEN_UP), bytes_of_text("1"));
    }
    if (result == 0) {
        disk_batch_delete(batch, LOG_META, key);
        result = disk_write(store->log, batch);
    }
    disk_batch_clear(batch);
    return result == ERR_CORRUPT ? 0 : result;
}

int recover_cuts(struct store *store, struct cuts *cuts)
{
    struct disk_iterator *strands;
    int result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands);
    if (result != 0) {
        return result;
    }
    for (size_t i = 0; i < store->commit->heads.count && result == 0; i++) {
        result = recover_cut(store, strands, store->commit->heads.entries[i].actor, cuts);
    }
    disk_iterator_close(strands);
    return result;
}
