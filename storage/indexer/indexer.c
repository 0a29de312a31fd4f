// The indexer: follows the published log by arrival ordinal and feeds the index. It reads recent
// blocks from the cache, and what has left it from the disk. A chunk that is damaged there is
// passed over and remembered, so that readers do not take the index's silence for its absence, and
// is added when it is repaired. A full window is flushed at once; what is less than a window is
// flushed when a reader waits or asks for it, or after a second, so that single events do not cost
// a flush each. The rows of numbered events need no flush: readers get them after each step.
//
// It believes no list to be whole. Every chunk names the one before it, and the published vector
// the last of each actor: what is missing between is looked for in the strands, and until it is
// found the watermark stays where it is.
#include <assert.h>
#include <time.h>

#include "proto/base/limits.h"
#include "storage/index/rows.h"
#include "storage/indexer/indexer_state.h"
#include "storage/key_tally.h"
#include "storage/read/readers.h"
#include "storage/removal/gone.h"
#include "storage/store_state.h"

enum { FLUSH_AFTER_MS = 1000, CHUNKS_PER_STEP = 256, ROWS_PER_STEP = 4096 };

// Positive outcomes of adding chunks.
enum {
    INDEXER_HAS_GAP = 1, // chunks of the same actor before it were not seen
    INDEXER_PAUSES = 2,  // there is more to do than one step does
    INDEXER_WAITS = 3,   // the log cannot be read there: tried again
};

// --- What the index passes over ------------------------------------------------------------------

enum { NOTE_ENTRY_LENGTH = 18 };

// What is passed over, but for one chunk.
static int passed_encode(struct store *store, struct damaged_chunk without, struct buffer *note)
{
    struct buffer chunks = {0};
    uint64_t changes;
    int result = damage_unindexed(&store->damage, &chunks, &changes);
    for (size_t at = 0; result == 0 && at < chunks.length; at += sizeof(struct damaged_chunk)) {
        struct damaged_chunk chunk;
        uint8_t entry[NOTE_ENTRY_LENGTH];
        memcpy(&chunk, chunks.data + at, sizeof chunk);
        if (chunk.actor == without.actor && chunk.first == without.first) {
            continue;
        }
        store_be16(entry, chunk.actor);
        store_be64(entry + 2, chunk.first);
        store_be64(entry + 10, chunk.last);
        result = buffer_append(note, bytes_of(entry, sizeof entry));
    }
    buffer_deinit(&chunks);
    return result;
}

// Writes down what is passed over, before the part that covers it.
static int passed_write(struct store *store)
{
    struct buffer note = {0};
    int result = passed_encode(store, (struct damaged_chunk){0}, &note);
    if (result == 0) {
        result = index_put_note(store->index, buffer_bytes(&note));
    }
    buffer_deinit(&note);
    return result;
}

int indexer_load_passed(struct store *store)
{
    struct buffer note = {0};
    int result = index_get_note(store->index, &note);
    if (result == 0 && note.length % NOTE_ENTRY_LENGTH != 0) {
        result = ERR_CORRUPT;
    }
    for (size_t at = 0; result == 0 && at < note.length; at += NOTE_ENTRY_LENGTH) {
        uint64_t first = load_be64(note.data + at + 2);
        struct damaged_chunk chunk = {.actor = load_be16(note.data + at),
                                      .first = first,
                                      .last = load_be64(note.data + at + 10),
                                      .before = first - 1};
        result = damage_pass_over(&store->damage, chunk);
    }
    buffer_deinit(&note);
    return result == DISK_NOT_FOUND ? 0 : result;
}

static int indexer_pass_over(struct store *store, uint64_t ordinal, const struct arrival *arrival)
{
    struct chunk_place place = {0};
    struct hash128 ignored;
    if (strand_chunk_hash(store, arrival->actor, arrival->first, &place, &ignored) == ERR_MEMORY) {
        return ERR_MEMORY;
    }
    if (place.record.is_empty) { // readers miss nothing
        return index_pass(store->index, ordinal, place.actor, place.record.last);
    }
    struct damaged_chunk chunk = {.actor = arrival->actor,
                                  .first = arrival->first,
                                  .last = arrival->first + arrival->count - 1,
                                  .before = arrival->first - 1};
    bool is_new = !damage_is_unindexed(&store->damage, chunk.actor, chunk.first);
    int result = damage_pass_over(&store->damage, chunk);
    if (result == ERR_LIMIT) {
        return INDEXER_WAITS; // so much is damaged that it cannot be remembered
    }
    if (result == 0 && is_new) {
        result = index_change_order(store->index);
    }
    if (result == 0) {
        result = passed_write(store);
    }
    return result == 0 ? index_pass(store->index, ordinal, chunk.actor, chunk.last) : result;
}

// The log no longer has it.
static int indexer_forget_passed(struct store *store, struct damaged_chunk chunk)
{
    damage_indexed(&store->damage, chunk);
    return passed_write(store);
}

// Adds a chunk that was passed over and can be read now. 0; ERR_CORRUPT: it cannot; ERR_*.
static int indexer_add_late(struct store *store, struct damaged_chunk chunk)
{
    struct chunk_header header;
    struct reason reason;
    struct bytes body;
    struct buffer *bytes = &store->indexer->chunk;
    buffer_clear(bytes);
    struct chunk_place place = {0};
    struct hash128 ignored;
    int result = strand_chunk_hash(store, chunk.actor, chunk.first, &place, &ignored);
    bool is_gone = result == STRAND_NONE || ((result == 0 || result == ERR_CORRUPT) &&
                                             (place.record.is_hollow || place.record.is_empty));
    if (is_gone) {
        return indexer_forget_passed(store, chunk);
    }
    if (result == 0 || result == ERR_CORRUPT) {
        result = chunk_load(store, chunk.actor, chunk.first, bytes, &header, &reason);
    }
    if (result == ERR_CORRUPT) {
        return 0; // known to be damaged from now on
    }
    if ((result != 0 && result != ERR_MEMORY) || store_sync_sweep(store) != 0) {
        return INDEXER_WAITS;
    }
    if (result == 0) {
        result = chunk_body(&header, buffer_bytes(bytes), &store->indexer->scratch, &body);
    }
    struct buffer note = {0};
    if (result == 0) {
        result = passed_encode(store, chunk, &note);
    }
    if (result == 0) {
        result = index_add_late(store->index, &header, body, buffer_bytes(&note));
        indexer_report_doubled_keys(store);
    }
    if (result == 0) {
        key_tally_forget(store->keys);
        damage_indexed(&store->damage, chunk);
    }
    buffer_deinit(&note);
    return result;
}

// --- Chunks in order of arrival ------------------------------------------------------------------

// A chunk that was passed over is passed over again, though it can be read by now: numbers of
// namespaces follow from the order. It is added later. An index that was emptied has lost the note.
static int indexer_pass_again(struct store *store, uint64_t ordinal,
                              const struct chunk_header *header)
{
    int err = passed_write(store);
    return err ? err : index_pass(store->index, ordinal, header->actor, chunk_last(header));
}

static int indexer_add_chunk(struct store *store, uint64_t ordinal,
                             const struct chunk_header *header, struct bytes chunk)
{
    struct bytes body;
    if (index_has_reached(store->index, header->actor, chunk_last(header))) {
        return index_pass(store->index, ordinal, 0, 0); // it came from its strand
    }
    if (!index_has_reached(store->index, header->actor, header->prev)) {
        return INDEXER_HAS_GAP;
    }
    if (damage_is_unindexed(&store->damage, header->actor, header->first)) {
        return indexer_pass_again(store, ordinal, header);
    }
    int result = chunk_body(header, chunk, &store->indexer->scratch, &body);
    if (result == 0) {
        result = index_add(store->index, ordinal, header, body);
        indexer_report_doubled_keys(store);
    }
    if (result == 0) {
        uint32_t numbers[CHUNK_EVENTS_MAX];
        index_last_numbers(store->index, chunk_events(header), numbers);
        key_tally_note_chunk(store->keys, ordinal, header, body, numbers);
        store->indexer->unflushed_events += chunk_events(header);
    }
    return result;
}

static int indexer_load_chunk(struct store *store, uint64_t ordinal, const struct arrival *arrival)
{
    struct chunk_header header;
    struct reason reason;
    struct buffer *chunk = &store->indexer->chunk;
    buffer_clear(chunk);
    int result = chunk_load(store, arrival->actor, arrival->first, chunk, &header, &reason);
    if (result == ERR_CORRUPT) {
        return indexer_pass_over(store, ordinal, arrival);
    }
    if (result != 0) {
        return result == ERR_MEMORY ? result : INDEXER_WAITS;
    }
    return indexer_add_chunk(store, ordinal, &header, buffer_bytes(chunk));
}

// Adds what the actor's strand has up to `last` and the index has not.
static int indexer_fill(struct store *store, uint16_t actor, uint64_t last)
{
    struct disk_iterator *strands;
    struct chunk_place place;
    uint64_t ordinal = index_added_ordinal(store->index); // where it stays
    int result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands);
    for (unsigned i = 0; result == 0 && !index_has_reached(store->index, actor, last); i++) {
        uint64_t from = index_reached(store->index, actor) + 1;
        result =
            i == CHUNKS_PER_STEP ? INDEXER_PAUSES : strand_find_next(strands, actor, from, &place);
        if (result == STRAND_NONE || result == ERR_CORRUPT || result == ERR_IO) {
            result = INDEXER_WAITS;
        } else if (result == 0 && (place.record.is_hollow || place.record.is_empty)) {
            result = index_pass(store->index, ordinal, actor, place.record.last);
        } else if (result == 0) {
            struct arrival arrival = {.actor = actor,
                                      .first = place.first,
                                      .count = (uint16_t)(place.record.last - place.first + 1)};
            result = indexer_load_chunk(store, ordinal, &arrival);
            result = result == INDEXER_HAS_GAP ? INDEXER_WAITS : result;
        }
    }
    if (strands != NULL) {
        disk_iterator_close(strands);
    }
    return result;
}

// Adds a recent block from `from` on.
static int indexer_add_block(struct store *store, const struct block *block, uint64_t from)
{
    struct bytes rest = block_bytes(block);
    int result = 0;
    for (uint64_t ordinal = block->ordinal_first; result == 0 && rest.length > 0; ordinal++) {
        struct chunk_header header;
        struct bytes chunk;
        result = chunk_next(&rest, &header, &chunk);
        assert(result == 0);
        if (ordinal >= from) {
            result = indexer_add_chunk(store, ordinal, &header, chunk);
        }
        if (result == INDEXER_HAS_GAP) {
            result = indexer_fill(store, header.actor, header.prev);
            return result == 0 ? INDEXER_PAUSES : result;
        }
    }
    return result;
}

// The list of arrivals has ended: whether that is all, the vector says.
static int indexer_reach(struct store *store, uint64_t end)
{
    const struct version_vector *vector = &store->indexer->vector;
    int result = 0;
    for (uint32_t i = 0; result == 0 && i < vector->count; i++) {
        result = indexer_fill(store, vector->entries[i].actor, vector->entries[i].counter);
    }
    return result == 0 ? index_pass(store->index, end, 0, 0) : result;
}

static int indexer_add_arrival(struct store *store, struct disk_iterator *arrivals)
{
    struct bytes value = disk_iterator_value(arrivals);
    if (value.length != ARRIVAL_VALUE_LENGTH) {
        return INDEXER_WAITS;
    }
    struct arrival arrival = arrival_decode(value.data);
    int result = indexer_load_chunk(store, load_be64(disk_iterator_key(arrivals).data), &arrival);
    struct chunk_header header;
    if (result == INDEXER_HAS_GAP &&
        chunk_header_parse(buffer_bytes(&store->indexer->chunk), &header) == 0) {
        result = indexer_fill(store, header.actor, header.prev);
        result = result == 0 ? INDEXER_PAUSES : result;
    }
    return result;
}

// What has left the recent blocks.
static int indexer_add_arrivals(struct store *store, uint64_t from)
{
    struct disk_iterator *arrivals;
    uint8_t bytes[ARRIVAL_KEY_LENGTH];
    pthread_mutex_lock(&store->published.lock);
    uint64_t end = store->published.ordinal;
    int result = version_vector_copy(&store->indexer->vector, &store->published.vector);
    pthread_mutex_unlock(&store->published.lock);
    if (result == 0) {
        result = disk_iterator_open(store->log, LOG_ARRIVALS, DISK_READ_POINT, &arrivals);
    }
    if (result != 0) {
        return result == ERR_MEMORY ? result : INDEXER_WAITS;
    }
    store_be64(bytes, from);
    disk_iterator_seek(arrivals, bytes_of(bytes, sizeof bytes));
    bool is_over = false;
    for (unsigned i = 0; result == 0 && !is_over && i < CHUNKS_PER_STEP; i++) {
        struct bytes key =
            disk_iterator_is_valid(arrivals) ? disk_iterator_key(arrivals) : bytes_of(NULL, 0);
        is_over = key.length != ARRIVAL_KEY_LENGTH || load_be64(key.data) > end;
        if (!is_over) {
            result = indexer_add_arrival(store, arrivals);
            disk_iterator_next(arrivals);
        }
    }
    disk_iterator_close(arrivals);
    if (result == 0 && is_over && index_added_ordinal(store->index) < end) {
        result = indexer_reach(store, end);
    }
    return result;
}

// --- Flushing ------------------------------------------------------------------------------------

static bool indexer_covers(const struct store *store, const struct read *read)
{
    if (read->kind == READ_ROWS) {
        return index_rows_cover(store->index, read->rows.ordinal_min);
    }
    assert(read->kind == READ_NAMESPACES);
    const struct read_namespaces *page = &read->namespaces;
    return (!page->tells_versions || index_rows_cover(store->index, page->ordinal_min)) &&
           index_ordinal(store->index) >= page->ordinal_min;
}

bool indexer_holds_read(struct store *store, struct read *read)
{
    bool waits = false;
    if (read->kind != READ_NAMESPACES && read->kind != READ_ROWS) {
        return false;
    }
    pthread_mutex_lock(&store->indexer->lock);
    waits = !atomic_load(&store->indexer->is_broken) &&
            (!store_has_index(store) || !indexer_covers(store, read));
    if (waits) {
        store->indexer->is_wanted = true;
        store->indexer->is_flush_wanted |= read->kind == READ_NAMESPACES;
        read_list_add(&store->indexer->waiting, read);
        pthread_cond_signal(&store->indexer->changed);
    }
    pthread_mutex_unlock(&store->indexer->lock);
    return waits;
}

void indexer_flushed(struct store *store)
{
    struct read_list ready;
    struct read *read;
    bool is_broken = atomic_load(&store->indexer->is_broken);
    read_list_init(&ready);
    pthread_mutex_lock(&store->indexer->lock);
    struct read_list waiting = {0};
    read_list_init(&waiting);
    while ((read = read_list_take(&store->indexer->waiting)) != NULL) {
        bool is_ready = is_broken || indexer_covers(store, read);
        read_list_add(is_ready ? &ready : &waiting, read);
    }
    store->indexer->is_flush_wanted = false;
    while ((read = read_list_take(&waiting)) != NULL) {
        store->indexer->is_flush_wanted |= read->kind == READ_NAMESPACES;
        read_list_add(&store->indexer->waiting, read);
    }
    store->indexer->is_wanted = store->indexer->waiting.first != NULL;
    pthread_mutex_unlock(&store->indexer->lock);
    while ((read = read_list_take(&ready)) != NULL) {
        readers_add(store->readers, read);
    }
}

// --- Steps ---------------------------------------------------------------------------------------

static void index_behind_lower(struct store *store, uint64_t events)
{
    uint64_t behind = atomic_load(&store->index_behind);
    while (!atomic_compare_exchange_weak(&store->index_behind, &behind,
                                         behind > events ? behind - events : 0)) {
    }
    if (atomic_load(&store->index_behind) <= INDEX_BEHIND_EVENTS_MAX) {
        atomic_store(&store->indexer->is_catching_up, false);
    }
}

// Without memory the index begins again at what is on the disk, a little later; after anything else
// from nothing.
static void indexer_fail(struct store *store, int error)
{
    if (error != ERR_MEMORY || index_resume(store->index) != 0) {
        store_lose_index(store, error);
        return;
    }
    store->indexer->unflushed_events = 0;
    store->indexer->must_retry = true;
}

// Moves the watermark of rows, unless that would show a part of a slot. A slot that is still open
// at the end of the log has lost its rest.
static int indexer_show_rows(struct store *store)
{
    uint64_t added = index_added_ordinal(store->index);
    if (index_rows_cover(store->index, added) && !index_has_new_rows(store->index)) {
        return 0;
    }
    if (index_is_inside_slot(store->index) && added < store_ordinal(store)) {
        return 0;
    }
    return index_show_rows(store->index);
}

// The count is only for the status: after a failure, the next step tries again.
static void indexer_count_system_names(struct store *store)
{
    uint64_t count;
    if (store_has_index(store) && index_count_system_names(store->index, &count) == 0) {
        atomic_store(&store->indexer->system_names, count);
    }
}

// A flush of less than a part stays in memory, so a full disk does not prevent it.
static bool indexer_flush(struct store *store)
{
    atomic_store(&store->indexer->is_flush_asked, false);
    store->indexer->is_flush_due = false;
    store->indexer->flush_due = (struct timespec){0};
    bool writes_part = index_wants_flush(store->index);
    bool lacks_room = writes_part && !indexer_has_room_for_part(store);
    atomic_store(&store->indexer->lacks_room, lacks_room);
    if (lacks_room || (writes_part && store_sync_sweep(store) != 0)) {
        store->indexer->must_retry = true;
        atomic_store(&store->indexer->is_broken, true); // nobody waits until there is room
        indexer_flushed(store);
        return false;
    }
    int result = index_flush(store->index, false);
    if (result == 0) {
        result = indexer_show_rows(store);
    }
    if (result != 0) {
        indexer_fail(store, result);
        return true;
    }
    indexer_count_system_names(store); // before the readers wake up
    // Events that were swept before their turn are never added, so the count alone could stay high.
    uint64_t behind = atomic_load(&store->index_behind);
    bool has_all = index_ordinal(store->index) >= store_ordinal(store);
    index_behind_lower(store, has_all ? behind : store->indexer->unflushed_events);
    store->indexer->unflushed_events = 0;
    atomic_store(&store->indexer->is_broken, false);
    indexer_flushed(store);
    return true;
}

// Adds the next chunks, from memory if they are still there. An emptied index reads the earlier
// chunks from the disk, because the recent blocks still have those that were given up as lost.
static int indexer_add_next(struct store *store, uint64_t next)
{
    struct block *block =
        next > store->indexer->emptied_ordinal ? recent_find(&store->recent, next) : NULL;
    if (block == NULL) {
        return indexer_add_arrivals(store, next);
    }
    int result = indexer_add_block(store, block, next);
    block_unref(block);
    return result;
}

// Adds the mended chunk if there is one, else the next chunks. An earlier run may have numbered
// names in an order that the sweep has changed since, so the numbers that it left are dropped.
static int indexer_add(struct store *store, const struct damaged_chunk *mended, uint64_t next)
{
    store_begin_reading(store);
    int result = gone_serial(store->gone) > 0 ? index_change_order(store->index) : 0;
    if (result == 0) {
        result = mended ? indexer_add_late(store, *mended) : indexer_add_next(store, next);
    }
    store_end_reading(store);
    return result;
}

// Makes new rows visible, and wakes the reads that waited only for them.
static int indexer_serve_rows(struct store *store, bool is_wanted)
{
    if (!is_wanted && !index_has_new_rows(store->index)) {
        return 0;
    }
    int result = indexer_show_rows(store);
    if (result == 0 && is_wanted) {
        indexer_flushed(store);
    }
    return result;
}

// A step when everything published has been added.
static bool indexer_step_idle(struct store *store, bool is_wanted, bool is_flush_wanted)
{
    bool is_unflushed = index_added_ordinal(store->index) > index_ordinal(store->index);
    if (is_unflushed && (is_flush_wanted || store->indexer->is_flush_due ||
                         atomic_load(&store->indexer->is_flush_asked))) {
        return indexer_flush(store);
    }
    int result = indexer_serve_rows(store, is_wanted);
    if (result != 0) {
        indexer_fail(store, result);
    }
    return result != 0 || is_wanted;
}

static bool indexer_step(struct store *store)
{
    pthread_mutex_lock(&store->indexer->lock);
    bool is_wanted = store->indexer->is_wanted;
    bool is_flush_wanted = store->indexer->is_flush_wanted;
    store->indexer->has_news = false;
    store->indexer->unseen_bytes = 0;
    pthread_mutex_unlock(&store->indexer->lock);
    if (!store_has_index(store)) {
        return indexer_renew(store);
    }
    store->indexer->must_retry = false;
    if (index_wants_flush(store->index)) { // there was no room
        return indexer_flush(store);
    }
    uint64_t next = index_added_ordinal(store->index) + 1;
    uint64_t end = store_ordinal(store);
    struct damaged_chunk mended;
    bool is_mended = damage_mended(&store->damage, &mended);
    bool is_reached = is_mended && index_has_reached(store->index, mended.actor, mended.last);
    int result = 0;
    if (is_reached) {
        result = indexer_add(store, &mended, next);
    } else if (next <= end) {
        result = indexer_add(store, NULL, next);
    } else if (is_mended) {
        result = indexer_forget_passed(store, mended);
    } else {
        return indexer_step_idle(store, is_wanted, is_flush_wanted);
    }
    if (result == 0 || result == INDEXER_PAUSES) {
        result = indexer_serve_rows(store, is_wanted);
    }
    if (result < 0) {
        indexer_fail(store, result);
        return true;
    }
    bool stands_still = result == INDEXER_WAITS;
    if (atomic_exchange(&store->indexer->is_broken, stands_still) != stands_still) {
        indexer_flushed(store); // who waits would wait too long
    }
    if (stands_still) {
        store->indexer->must_retry = true;
        store->indexer->flush_due = (struct timespec){0}; // a while from now, not at once
        return false;
    }
    return !index_wants_flush(store->index) || indexer_flush(store);
}

// Fills the table of numbered names with those of earlier runs, and returns whether more remain.
// Only warnings depend on the table, so an error ends the listing.
static bool indexer_list_numbered(struct store *store)
{
    struct numbered_listing *listing = &store->indexer->listing;
    if (listing->is_done || !store_has_index(store)) {
        return false;
    }
    listing->is_done = event_id_is_none(index_newest_row(store->index)) ||
                       index_list_numbered(store->index, &listing->next, ROWS_PER_STEP) ||
                       listing->next.length == 0;
    return !listing->is_done;
}

// Requests wait for names and rows, so old chunks are fetched only while those have nothing to do.
static bool indexer_step_attributes(struct store *store, bool has_added)
{
    const bool may_fetch = !has_added || index_added_ordinal(store->index) >= store_ordinal(store);
    bool has_worked = false;
    int err = store_has_index(store)
                  ? attribute_follower_step(store, store->index, may_fetch, &has_worked)
                  : 0;
    if (err == ERR_MEMORY) {
        store->indexer->must_retry = true;
        return false;
    }
    if (err) {
        store_lose_index(store, err);
    }
    return has_worked;
}

bool store_step_index(struct store *store)
{
    bool is_listing = indexer_list_numbered(store);
    bool has_rebuilt = index_rebuild_step(store);
    if (has_rebuilt && !store->indexer->rebuild.index && store_has_index(store)) {
        (void)indexer_flush(store); // the second index shows events that the first had not flushed
    }
    bool has_worked = indexer_step(store);
    has_worked |= indexer_step_attributes(store, has_worked);
    bool has_surveyed = index_survey_step(store);
    if (!has_surveyed) {
        indexer_count_system_names(store);
    }
    return has_worked || has_rebuilt || has_surveyed || is_listing;
}

static bool is_due(const struct timespec *due)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec > due->tv_sec || (now.tv_sec == due->tv_sec && now.tv_nsec >= due->tv_nsec);
}

// Whether something waits to be flushed, or to be tried again; from its first event on it waits
// FLUSH_AFTER_MS at most.
static bool flush_is_pending(struct store *store)
{
    struct timespec *due = &store->indexer->flush_due;
    if (index_added_ordinal(store->index) == index_ordinal(store->index) &&
        !store->indexer->must_retry) {
        return false;
    }
    if (due->tv_sec == 0) {
        clock_gettime(CLOCK_MONOTONIC, due);
        due->tv_sec += FLUSH_AFTER_MS / 1000;
    }
    return true;
}

void store_wait_index(struct store *store)
{
    bool is_pending = flush_is_pending(store);
    bool is_resting = store->indexer->rest_s > 0;
    struct timespec due = store->indexer->flush_due;
    int result = 0;
    if (is_resting) {
        clock_gettime(CLOCK_MONOTONIC, &due);
        due.tv_sec += store->indexer->rest_s;
    }
    pthread_mutex_lock(&store->indexer->lock);
    store->indexer->wakes_by_itself = is_pending;
    while ((is_resting || (!store->indexer->has_news && !store->indexer->is_wanted)) &&
           !store->indexer->interrupted && result == 0) {
        result = is_pending || is_resting
                     ? pthread_cond_timedwait(&store->indexer->changed, &store->indexer->lock, &due)
                     : pthread_cond_wait(&store->indexer->changed, &store->indexer->lock);
    }
    store->indexer->wakes_by_itself = false;
    pthread_mutex_unlock(&store->indexer->lock);
    store->indexer->rest_s = 0;
    store->indexer->is_flush_due = is_pending && is_due(&store->indexer->flush_due);
}
