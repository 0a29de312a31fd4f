// Two streams of chunks, merged by key: the log scanned forward, and the hits of the index. The
// index knows everything inside its watermark, so with a cursor of the index the log is scanned
// above the watermark only, which is a short tail.
//
// Both bounds are vectors, so chunks outside them stand between those wanted. They are skipped; a
// long run of them is jumped over by asking every actor's strand for its next wanted chunk. The
// same question finds where to start.
//
// A source of one namespace raises its lower bound to the swept prefix of that name: before a long
// scan, or after some hits of swept events.
#include "storage/read/source.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/planted.h"
#include "storage/indexer/indexer.h"
#include "storage/read/first_hit.h"
#include "storage/read/index_choice.h"
#include "storage/read/readers.h"
#include "storage/read/source_state.h"
#include "storage/read/swept_prefix.h"
#include "storage/read/waypoint.h"
#include "storage/removal/hidden.h"

enum {
    SKIPS_BEFORE_SEEK = 64,
    PASSES_BEFORE_PAUSE = 4096,
    LONG_RANGE_COUNTERS = IS_CHECKED ? 8 : 512,
    LONG_SCAN_COUNTERS = IS_CHECKED ? 8 : 1024,
    LONG_TAIL_COUNTERS = 256,
};

// The bits of those events of the chunk that are above `lower` and not above `upper`.
static uint64_t positions_between(const struct chunk_header *header, uint64_t lower, uint64_t upper)
{
    uint64_t last = chunk_last(header);
    if (!is_between(header, lower, upper) || chunk_is_empty(header)) {
        return 0;
    }
    unsigned from = lower >= header->first ? (unsigned)(lower + 1 - header->first) : 0;
    unsigned to = upper >= last ? header->count : (unsigned)(upper + 1 - header->first);
    uint64_t below = to == 64 ? UINT64_MAX : ((uint64_t)1 << to) - 1;
    return below & (UINT64_MAX << from);
}

static uint64_t hit_positions(const struct chunk_source *source, const struct chunk_header *header)
{
    return positions_between(header, version_vector_get(&source->hits_lower, header->actor),
                             version_vector_get(&source->upper, header->actor));
}

// As strand_find. A seek backwards into an empty range passes a tombstone for each of its chunks,
// and many reads begin at the same place: where the index ends.
static int find_place_by_hint(struct chunk_source *source, uint16_t actor, uint64_t counter,
                              struct chunk_place *place_out)
{
    struct range_hint *hint = &source->store->readers->range_hints[actor % RANGE_HINTS];
    uint64_t first = atomic_load(&hint->first);
    if (first < counter && counter <= atomic_load(&hint->last) &&
        strand_find_from(source->strands, actor, first, place_out) == 0 &&
        place_out->first <= counter && counter <= place_out->record.last) {
        return 0;
    }
    // A short read often begins with a chunk, and a get costs much less than a seek backwards.
    int result = STRAND_NONE;
    if (source->passage.count == 1 && counter <= version_vector_get(&source->held, actor)) {
        result = strand_get(source->store->log, (struct event_id){counter, actor}, place_out);
    }
    if (result == STRAND_NONE) {
        result = strand_find(source->strands, actor, counter, place_out);
    }
    if (result == 0 && place_out->record.is_empty && place_out->first < counter) {
        atomic_store(&hint->first, place_out->first);
        atomic_store(&hint->last, place_out->record.last);
    }
    return result;
}

// The first counter of the first chunk of `actor` that ends at or above `from` and whose key is
// not below `key`. 0, STRAND_NONE, ERR_*.
static int strand_next_wanted(struct chunk_source *source, uint16_t actor, uint64_t from,
                              struct event_id key, uint64_t *first_out)
{
    struct chunk_place place;
    int result = find_place_by_hint(source, actor, from, &place);
    if (result < 0) {
        return result;
    }
    struct event_id found = {.counter = place.first, .actor = actor};
    if (result == STRAND_NONE || place.record.last < from || event_id_compare(found, key) < 0) {
        uint64_t after =
            result == STRAND_NONE || place.record.last < from ? from : place.record.last + 1;
        result = strand_find_from(source->strands, actor, after, &place);
        if (result != 0) {
            return result;
        }
    }
    *first_out = place.first;
    return 0;
}

// The lowest key from `key` on at which a wanted chunk can stand. 0, SOURCE_END, ERR_*.
static int source_lowest(struct chunk_source *source, const struct version_vector *lower,
                         struct event_id key, struct event_id *lowest_out)
{
    bool found = false;
    for (uint32_t i = 0; i < source->upper.count; i++) {
        const struct version_entry *entry = &source->upper.entries[i];
        uint64_t from = version_vector_get(lower, entry->actor) + 1;
        uint64_t first;
        if (from > entry->counter) {
            continue;
        }
        from = key.counter > from ? key.counter : from;
        int result = strand_next_wanted(source, entry->actor, from, key, &first);
        if (result < 0) {
            return result;
        }
        struct event_id id = {.counter = first, .actor = entry->actor};
        if (result == 0 && first <= entry->counter &&
            (!found || event_id_compare(id, *lowest_out) < 0)) {
            *lowest_out = id;
            found = true;
        }
    }
    return found ? 0 : SOURCE_END;
}

static int scan_seek(struct chunk_source *source, struct event_id key)
{
    struct event_id lowest;
    uint8_t bytes[EVENT_ID_KEY_LENGTH];
    int result = source_lowest(source, &source->lower, key, &lowest);
    source->skipped = 0;
    if (result != 0) {
        source->scan_ended = result == SOURCE_END;
        return result;
    }
    event_id_encode_key(lowest, bytes);
    disk_iterator_seek(source->chunks, bytes_of(bytes, sizeof bytes));
    return 0;
}

static int index_hit_order(const struct index_hit *a, const struct index_hit *b)
{
    return event_id_compare((struct event_id){.counter = a->first, .actor = a->actor},
                            (struct event_id){.counter = b->first, .actor = b->actor});
}

// The index prefers a scan, but its estimate includes swept events. 0, INDEX_SCAN, ERR_*.
static int source_reconsider_scan(struct chunk_source *source)
{
    if (source->is_resumed_scan ||
        version_vector_distance(&source->lower, &source->upper) < LONG_SCAN_COUNTERS ||
        !swept_prefix_raise(source->store, source->filter, &source->hits_lower)) {
        return INDEX_SCAN;
    }
    source->knows_prefix = true;
    int err = version_vector_copy(&source->lower, &source->hits_lower);
    if (err) {
        return err;
    }
    if (version_vector_distance(&source->lower, &source->upper) < LONG_SCAN_COUNTERS) {
        return INDEX_SCAN;
    }
    const struct index_scan never = {.is_ruled_out = true};
    int result = index_open_with_passed(source->store, source->filter, never, &source->cursor,
                                        &source->watermark, &source->passed);
    if (result == 0 && !index_has_few_hits(source->cursor, &source->hits_lower, &source->upper)) {
        index_cursor_close(source->cursor);
        return INDEX_SCAN;
    }
    return result;
}

static int source_open_iterators(struct chunk_source *source, const struct filter *filter)
{
    struct store *store = source->store;
    int result = passage_held(store, &source->held);
    if (result == 0) {
        result = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &source->strands);
    }
    if (result == 0) {
        result = disk_iterator_open(store->log, LOG_CHUNKS, DISK_READ_SCAN, &source->chunks);
    }
    if (result == 0 && index_may_serve(filter) && store->index != NULL) {
        struct index_scan scan = index_scan_between(store, &source->lower, &source->upper);
        scan.selection = source->waypoint ? &source->waypoint->selection : NULL;
        scan.lower = &source->lower;
        scan.upper = &source->upper;
        result = index_open_with_passed(store, filter, scan, &source->cursor, &source->watermark,
                                        &source->passed);
        if (result == INDEX_SCAN) {
            result = source_reconsider_scan(source);
        }
        if (result == INDEX_SCAN) {
            source->cursor = NULL;
            buffer_clear(&source->passed);
            result = 0;
        }
    }
    return result == INDEX_PAUSE ? SOURCE_PAUSE : result;
}

// The index gave an error: what it has told so far holds, and from there on the log is scanned. 0,
// ERR_*.
static int source_leave_index(struct chunk_source *source, int error)
{
    if (error == ERR_MEMORY) {
        return error;
    }
    store_lose_index(source->store, error);
    index_cursor_close(source->cursor);
    source->cursor = NULL;
    source->cursor_ready = false;
    source->hits_ended = true;
    source->scan_ready = false;
    source->scan_ended = false;
    source->is_loaded = false;
    source->must_seek = false;
    source->met = (struct event_id){0};
    passage_deinit(&source->passage);
    int result = version_vector_copy(&source->lower, &source->hits_lower);
    if (result == 0) {
        result = passage_init(&source->passage, &source->lower, &source->upper, &source->held);
    }
    if (result == 0) {
        result = passage_begin_at(source->strands, &source->passage, source->next);
    }
    result = result == 0 ? scan_seek(source, source->next) : result;
    return result == SOURCE_END ? 0 : result;
}

// Sets `hits_ended` if no event is left between the bounds.
static uint64_t find_first_hit(struct chunk_source *source)
{
    uint64_t first =
        first_hit_counter(source->store, source->strands, &source->hits_lower, &source->upper);
    source->hits_ended = first == UINT64_MAX;
    return first > source->first_min ? first : source->first_min;
}

static int source_start(struct chunk_source *source)
{
    source->hits_ended = true;
    if (source->cursor != NULL) {
        uint64_t first = find_first_hit(source);
        int result = source->hits_ended ? 0 : index_cursor_seek(source->cursor, first);
        if (result != 0) {
            return source_leave_index(source, result);
        }
        result = version_vector_merge(&source->lower, &source->watermark);
        if (result != 0) {
            return result;
        }
        // Otherwise each read would scan up to a second of the events of all other namespaces.
        if (version_vector_distance(&source->lower, &source->upper) >= LONG_TAIL_COUNTERS) {
            indexer_ask_for_flush(source->store);
        }
    }
    int result = passage_init(&source->passage, &source->lower, &source->upper, &source->held);
    if (result == 0) {
        result = scan_seek(source, (struct event_id){0});
    }
    return result == SOURCE_END ? 0 : result;
}

// `begun` has the members that are not derived from the bounds.
static int source_open_from(const struct chunk_source *begun, const struct version_vector *lower,
                            const struct version_vector *upper, struct chunk_source **source_out)
{
    struct chunk_source *source = malloc(sizeof *source);
    if (source == NULL) {
        return ERR_MEMORY;
    }
    *source = *begun;
    source->upper_highest = version_vector_highest(upper);
    int result = version_vector_copy(&source->lower, lower);
    if (result == 0) {
        result = version_vector_copy(&source->hits_lower, lower);
    }
    if (result == 0) {
        result = version_vector_copy(&source->upper, upper);
    }
    if (result == 0) {
        result = source_open_iterators(source, source->filter);
    }
    if (result == 0) {
        result = source_start(source);
    }
    if (result != 0) {
        source_close(source);
        return result;
    }
    *source_out = source;
    return 0;
}

int source_open(struct store *store, const struct filter *filter,
                const struct version_vector *lower, const struct version_vector *upper,
                uint64_t hides_by, struct chunk_source **source_out)
{
    const struct chunk_source begun = {.store = store, .filter = filter, .hides_by = hides_by};
    return source_open_from(&begun, lower, upper, source_out);
}

int source_open_read(struct store *store, struct read *read, const struct version_vector *lower,
                     bool skips_index, struct chunk_source **source_out)
{
    if (!index_may_serve(read->filter) || skips_index) {
        return source_open(store, NULL, lower, &read->upper, read->view.hides_by, source_out);
    }
    if (waypoint_prepare(read)) {
        return ERR_MEMORY;
    }
    const struct chunk_source begun = {
        .store = store,
        .filter = read->filter,
        .waypoint = read->waypoint,
        .hides_by = read->view.hides_by,
        .first_min = waypoint_reached(read->waypoint, lower),
    };
    return source_open_from(&begun, lower, &read->upper, source_out);
}

int source_reopen(struct chunk_source **source, const struct version_vector *lower,
                  uint64_t hides_by, uint64_t first_min)
{
    struct chunk_source *old = *source;
    const struct chunk_source begun = {
        .store = old->store,
        .filter = old->filter,
        .waypoint = old->waypoint,
        .hides_by = hides_by,
        .first_min = first_min,
        .is_resumed_scan = old->cursor == NULL && !old->knows_prefix,
    };
    int result = source_open_from(&begun, lower, &old->upper, source);
    if (result == 0) {
        source_close(old);
    }
    return result;
}

void source_expect(struct chunk_source *source, uint64_t events)
{
    source->queue.events_wanted = events;
}

uint64_t source_reached(const struct chunk_source *source)
{
    return source->next.counter > source->first_min ? source->next.counter : source->first_min;
}

int source_mark(struct chunk_source *source, const struct version_vector *lower, uint64_t first_min)
{
    bool can_mark = source->waypoint != NULL && source_holds_upper(source);
    return can_mark ? waypoint_move(source->waypoint, lower, first_min) : 0;
}

bool source_holds_upper(const struct chunk_source *source)
{
    return version_vector_includes(&source->held, &source->upper);
}

void source_close(struct chunk_source *source)
{
    if (source == NULL) {
        return;
    }
    index_cursor_close(source->cursor);
    if (source->chunks != NULL) {
        disk_iterator_close(source->chunks);
    }
    if (source->strands != NULL) {
        disk_iterator_close(source->strands);
    }
    version_vector_deinit(&source->lower);
    version_vector_deinit(&source->hits_lower);
    version_vector_deinit(&source->upper);
    version_vector_deinit(&source->watermark);
    version_vector_deinit(&source->held);
    passage_deinit(&source->passage);
    hit_queue_deinit(&source->queue);
    buffer_deinit(&source->hit_chunk);
    buffer_deinit(&source->scan_chunk);
    buffer_deinit(&source->passed);
    buffer_deinit(&source->scratch);
    free(source);
}

// The lowest key behind the chunk that the scan has passed.
static struct event_id scan_next_key(const struct chunk_source *source)
{
    return key_behind((struct event_id){.counter = source->scan_header.first,
                                        .actor = source->scan_header.actor});
}

// The scan stands at a chunk inside the bounds, which is whole. 0, ERR_*.
static int scan_meet(struct chunk_source *source, struct passed_strand *strand, struct bytes chunk,
                     struct reason *reason)
{
    source->skipped = 0;
    source->scan_positions = positions_between(&source->scan_header, strand->lower, strand->upper);
    int result = passage_meet(source->store, source->strands, strand, &source->scan_header, reason);
    if (result == 0) {
        result = chunk_hidden(source->store, source->hides_by, &source->scan_header, chunk,
                              &source->scratch, &source->scan_hidden, reason);
    }
    if (result == 0) {
        source->scan_ready = true;
        source->met = (struct event_id){.counter = source->scan_header.first, strand->actor};
    }
    return result;
}

// The iterator has failed, and does not say where. Where a block of the disk is damaged chunks that
// were mended since lie elsewhere too: the next wanted one is loaded by itself. 0 (ready or ended),
// ERR_*.
static int scan_failed(struct chunk_source *source, int error, struct reason *reason)
{
    struct event_id lowest = scan_next_key(source);
    struct chunk_place place = {.record.is_hollow = true};
    int result = error == ERR_CORRUPT ? 0 : error;
    while (result == 0 && place.record.is_hollow) { // there nothing is missing
        result = source_lowest(source, &source->lower, lowest, &lowest);
        if (result == 0) {
            result = strand_find(source->strands, lowest.actor, lowest.counter, &place);
        }
        lowest = result == 0 && place.record.is_hollow ? key_behind(lowest) : lowest;
    }
    if (result == SOURCE_END) {
        source->scan_ended = true;
        return 0;
    }
    if (result != 0) {
        return reason_set(reason, error, "cannot read the log: %s", err_text(error));
    }
    buffer_clear(&source->scan_chunk);
    result = chunk_load(source->store, lowest.actor, lowest.counter, &source->scan_chunk,
                        &source->scan_header, reason);
    source->is_loaded = result == 0;
    struct passed_strand *strand = passage_strand(&source->passage, lowest.actor);
    assert(strand != NULL);
    return result == 0 ? scan_meet(source, strand, buffer_bytes(&source->scan_chunk), reason)
                       : result;
}

// Moves the scan to a wanted chunk. 0 (ready or ended), SOURCE_PAUSE, ERR_*.
static int scan_settle(struct chunk_source *source, struct reason *reason)
{
    if (source->must_seek) {
        int result = scan_seek(source, scan_next_key(source));
        if (result < 0) {
            return result;
        }
        source->must_seek = false;
    }
    for (unsigned passed = 0; !source->scan_ready && !source->scan_ended; passed++) {
        if (!disk_iterator_is_valid(source->chunks)) {
            int result = disk_iterator_status(source->chunks);
            source->scan_ended = result == 0;
            return result == 0 ? 0 : scan_failed(source, result, reason);
        }
        struct bytes key = disk_iterator_key(source->chunks);
        struct bytes value = disk_iterator_value(source->chunks);
        if (key.length != EVENT_ID_KEY_LENGTH) {
            return reason_set(reason, ERR_CORRUPT, "the log contains an unknown key");
        }
        struct event_id id = event_id_decode_key(key.data);
        if (chunk_header_parse(value, &source->scan_header) != 0) {
            if (passage_is_planted_blind(source->store)) {
                disk_iterator_next(source->chunks);
                continue;
            }
            return store_corrupt(source->store, id.actor, id.counter, reason);
        }
        struct passed_strand *strand = passage_strand(&source->passage, id.actor);
        if (strand != NULL && is_between(&source->scan_header, strand->lower, strand->upper)) {
            return chunk_fits_header(id.actor, id.counter, value, &source->scan_header)
                       ? scan_meet(source, strand, value, reason)
                       : store_corrupt(source->store, id.actor, id.counter, reason);
        }
        if (id.counter > source->upper_highest) {
            source->scan_ended = true;
            return 0;
        }
        if (passed == PASSES_BEFORE_PAUSE) {
            return SOURCE_PAUSE;
        }
        if (++source->skipped >= SKIPS_BEFORE_SEEK) {
            int result = scan_seek(source, id);
            if (result < 0) {
                return result;
            }
        } else {
            disk_iterator_next(source->chunks);
        }
    }
    return 0;
}

// The next chunk inside the bounds that the index passed over. False if there is none.
static bool passed_next(struct chunk_source *source, struct damaged_chunk *chunk_out)
{
    for (; source->passed_at < source->passed.length;
         source->passed_at += sizeof(struct damaged_chunk)) {
        memcpy(chunk_out, source->passed.data + source->passed_at, sizeof *chunk_out);
        uint64_t lower = version_vector_get(&source->hits_lower, chunk_out->actor);
        uint64_t covered = version_vector_get(&source->watermark, chunk_out->actor);
        uint64_t upper = version_vector_get(&source->upper, chunk_out->actor);
        if (chunk_out->last > lower && chunk_out->first <= upper && chunk_out->last <= covered) {
            return true;
        }
    }
    return false;
}

// Moves the cursor past the swept prefix. An actor that the prefix lacks may prevent the seek, but
// the hits inside the prefix are no longer loaded. 0, ERR_*.
static int cursor_skip_swept(struct chunk_source *source)
{
    source->knows_prefix = true;
    if (!swept_prefix_raise(source->store, source->filter, &source->hits_lower)) {
        return 0;
    }
    uint64_t first = find_first_hit(source);
    if (source->hits_ended || first <= source->cursor_hit.first) {
        return 0;
    }
    hit_queue_clear(&source->queue);
    int err = index_cursor_seek(source->cursor, first);
    return err ? source_leave_index(source, err) : 0;
}

// Moves the index's cursor to its next hit inside the bounds. 0 (there is one, or they have ended),
// ERR_*, or SOURCE_PAUSE: no further hit begins below `cursor_hit`.
static int cursor_settle(struct chunk_source *source)
{
    if (source->swept_hits_count >= SWEPT_PREFIX_MISSES && !source->knows_prefix &&
        !source->cursor_ready && !source->hits_ended) {
        int err = cursor_skip_swept(source);
        if (err) {
            return err;
        }
    }
    for (unsigned passed = 0; !source->cursor_ready && !source->hits_ended; passed++) {
        int result = hit_queue_next(&source->queue, source->cursor, &source->cursor_hit);
        if (result == INDEX_END ||
            (result >= 0 && source->cursor_hit.first > source->upper_highest)) {
            source->hits_ended = true;
            return 0;
        }
        if (result == INDEX_PAUSE) {
            index_cursor_continue(source->cursor);
            return SOURCE_PAUSE;
        }
        if (result != 0) {
            return source_leave_index(source, result);
        }
        struct chunk_header bounds = {
            .actor = source->cursor_hit.actor, .first = source->cursor_hit.first, .count = 64};
        uint64_t positions = hit_positions(source, &bounds);
        source->cursor_ready = (positions & source->cursor_hit.positions) != 0;
        if (!source->cursor_ready && passed == PASSES_BEFORE_PAUSE) {
            return SOURCE_PAUSE;
        }
    }
    return 0;
}

static int hit_load(struct chunk_source *source, struct reason *reason)
{
    const struct chunk_header *header = &source->hit_header;
    const struct index_hit *hit = &source->hit;
    struct bytes *chunk = &source->hit_bytes;
    *chunk = bytes_of(NULL, 0);
    int result = source->is_passed ? 0
                                   : hit_queue_load(&source->queue, source->store->log,
                                                    source->cursor, hit, &source->upper, chunk);
    if (result == 0 && !chunk_is_sound(hit->actor, hit->first, *chunk, &source->hit_header)) {
        buffer_clear(&source->hit_chunk);
        result = chunk_load_hit(source->store, hit->actor, hit->first, &source->hit_chunk,
                                &source->hit_header, reason);
        *chunk = buffer_bytes(&source->hit_chunk);
    }
    if (result == 0 && chunk_is_empty(header)) {
        // The other hits inside the range need not be loaded.
        result = version_vector_raise(&source->hits_lower, header->actor, chunk_last(header));
    }
    if (result != 0) {
        return result;
    }
    bool is_swept = chunk_is_empty(header) || (hit->positions & ~header->gone) == 0;
    source->swept_hits_count += is_swept;
    hit_queue_note(&source->queue, source->store, hit, is_swept ? 0 : chunk->length);
    return chunk_hidden(source->store, source->hides_by, header, *chunk, &source->scratch,
                        &source->hit_hidden, reason);
}

// Takes the next hit, of the cursor or of what the index passed over, and loads its chunk. 0 (ready
// or ended), SOURCE_PAUSE, ERR_*.
static int hits_settle(struct chunk_source *source, struct reason *reason)
{
    struct damaged_chunk passed;
    if (source->hit_ready || source->cursor == NULL) {
        return 0;
    }
    int result = cursor_settle(source);
    while (result == SOURCE_PAUSE && passed_next(source, &passed)) {
        result = cursor_settle(source); // a pause would claim that no chunk is left before it
    }
    if (result != 0 || source->cursor == NULL) {
        return result;
    }
    source->hit = source->cursor_hit;
    source->is_passed = passed_next(source, &passed);
    if (source->is_passed) {
        struct index_hit hit = {
            .first = passed.first, .actor = passed.actor, .positions = UINT64_MAX};
        int order = source->cursor_ready ? index_hit_order(&hit, &source->cursor_hit) : -1;
        source->is_passed = order <= 0;
        source->hit = source->is_passed ? hit : source->hit;
        source->cursor_ready &= order != 0; // the index has it meanwhile; once is enough
    }
    if (!source->is_passed && !source->cursor_ready) {
        return 0;
    }
    result = hit_load(source, reason);
    if (result != 0) {
        return result;
    }
    source->hit_ready = true;
    source->is_hit_exact = !source->is_passed && index_cursor_matches_names(source->cursor);
    if (source->is_passed) {
        source->passed_at += sizeof(struct damaged_chunk);
    } else {
        source->cursor_ready = false;
    }
    return 0;
}

int source_verify(struct chunk_source *source, struct reason *reason)
{
    struct event_id place = source->scan_ended ? PASSAGE_END : source->met;
    return passage_verify(source->store, source->strands, &source->passage, place, reason);
}

int source_current(struct chunk_source *source, struct source_chunk *chunk_out,
                   struct reason *reason)
{
    int result = hits_settle(source, reason);
    bool hits_pause = result == SOURCE_PAUSE;
    source->has_hits_paused = false;
    if (result == 0 || hits_pause) {
        result = scan_settle(source, reason);
    }
    if (result != 0) {
        return result;
    }
    uint64_t reached = source->cursor_hit.first;
    if (hits_pause && (!source->scan_ready || source->scan_header.first >= reached)) {
        source->first_min = reached > source->first_min ? reached : source->first_min;
        source->has_hits_paused = true;
        return SOURCE_PAUSE;
    }
    if (!source->hit_ready && !source->scan_ready) {
        result = source_verify(source, reason);
        return result == 0 ? SOURCE_END : result;
    }
    struct event_id hit = {.counter = source->hit.first, .actor = source->hit.actor};
    struct event_id scan = {.counter = source->scan_header.first,
                            .actor = source->scan_header.actor};
    source->at_hit = source->hit_ready && (!source->scan_ready || event_id_compare(hit, scan) < 0);
    if (source->at_hit) {
        uint64_t positions = hit_positions(source, &source->hit_header);
        *chunk_out = (struct source_chunk){.header = source->hit_header,
                                           .chunk = source->hit_bytes,
                                           .inside = positions & source->hit.positions,
                                           .hidden = source->hit_hidden,
                                           .is_exact_match = source->is_hit_exact};
    } else {
        *chunk_out =
            (struct source_chunk){.header = source->scan_header,
                                  .chunk = source->is_loaded ? buffer_bytes(&source->scan_chunk)
                                                             : disk_iterator_value(source->chunks),
                                  .inside = source->scan_positions,
                                  .hidden = source->scan_hidden};
    }
    chunk_out->positions = chunk_out->inside & ~chunk_out->hidden;
    return 0;
}

bool source_pause_survives(const struct chunk_source *source)
{
    return source->has_hits_paused;
}

// A step would pass the tombstones of the range. With several strands a seek may be worse, because
// it lands inside their ranges.
static bool should_jump_over_range(const struct chunk_source *source)
{
    const struct chunk_header *header = &source->scan_header;
    return chunk_is_empty(header) && source->passage.count == 1 &&
           chunk_last(header) - header->first >= LONG_RANGE_COUNTERS;
}

void source_next(struct chunk_source *source)
{
    struct event_id taken = {
        .counter = source->at_hit ? source->hit.first : source->scan_header.first,
        .actor = source->at_hit ? source->hit.actor : source->scan_header.actor};
    source->next = key_behind(taken);
    if (source->at_hit) {
        assert(source->hit_ready);
        source->hit_ready = false;
    } else {
        assert(source->scan_ready);
        source->scan_ready = false;
        source->must_seek = source->is_loaded || should_jump_over_range(source);
        if (!source->must_seek) {
            disk_iterator_next(source->chunks);
        }
        source->is_loaded = false;
    }
}
