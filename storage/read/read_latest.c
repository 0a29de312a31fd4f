// Reads the event with the highest id of each namespace: first a search for the ids, then the
// events in canonical order.
//
// The index knows each namespace's last id, so only the log above its watermark is scanned. If that
// id is outside the read's bound, the name's hits give an earlier one. If some ids turn out to be
// removed, a second pass over the names searches their hits for events that remain. The search
// scans all matching events instead if that takes too long, or if the filter has conditions.
//
// All progress is kept in `struct latest`, and in the read's `lower` and waypoint. No iterator
// outlives a step, so a removal, a sweep or a pause between steps needs no care.

#include <assert.h>

#include "proto/base/limits.h"
#include "proto/base/planted.h"
#include "proto/model/events/slice.h"
#include "storage/indexer/indexer.h"
#include "storage/read/first_hit.h"
#include "storage/read/latest.h"
#include "storage/read/source.h"
#include "storage/read/steps.h"
#include "storage/read/swept_prefix.h"
#include "storage/removal/hidden.h"
#include "storage/store_state.h"

enum {
    CHUNKS_PER_STEP_MAX = 4096,
    CHUNK_BYTES_PER_STEP_MAX = 32 * MIB,
    LOADED_CHUNKS_MAX = 16, // the ids of several actors alternate
    SEARCHES_PER_STEP_MAX = IS_CHECKED ? 4 : 1024,
    CHUNKS_PER_SEARCH_MAX = IS_CHECKED ? 8 : 1024, // a search cannot continue in the next step
    FIRST_PAGE_ROWS = 256, // a page clears memory for all its rows, and most patterns match few
    NEAR_COUNTERS = 8,
    SEARCHES_FREE = 64,      // so many are allowed however small the log is
    EVENTS_PER_SEARCH = 128, // a scan of so many costs as much as the search for one name
};

enum { NAMES_SCAN_ALL = 1, NAMES_PAUSE = 2 }; // positive outcomes

struct kept_chunk {
    struct chunk_header header; // `count` is 0 if no chunk is loaded
    uint64_t hidden;
    struct buffer chunk;
    struct buffer plain;
    struct bytes body; // empty until it is needed
};

struct latest_step {
    struct store *store;
    struct read *read;
    struct latest *latest;
    unsigned chunks;
    uint64_t chunk_bytes;
    uint64_t work; // see chunk_work
    struct disk_iterator *strands;
    struct disk_iterator *chunks_near; // NULL until two ids are near each other
    struct kept_chunk loaded[LOADED_CHUNKS_MAX];
    struct buffer scratch;
    struct buffer slices;
    uint32_t events;
};

static void step_deinit(struct latest_step *step)
{
    disk_iterator_close(step->strands);
    disk_iterator_close(step->chunks_near);
    for (size_t i = 0; i < LOADED_CHUNKS_MAX; i++) {
        buffer_deinit(&step->loaded[i].chunk);
        buffer_deinit(&step->loaded[i].plain);
    }
    buffer_deinit(&step->scratch);
    buffer_deinit(&step->slices);
}

static void step_count(struct latest_step *step, struct bytes chunk)
{
    step->chunks++;
    step->chunk_bytes += chunk.length;
}

static bool step_is_full(const struct latest_step *step)
{
    return step->chunks >= CHUNKS_PER_STEP_MAX || step->chunk_bytes >= CHUNK_BYTES_PER_STEP_MAX ||
           step->work >= STEP_WORK_MAX || step->slices.length >= step->read->bytes_max;
}

// Raises `vector` to all events of `upper` that come before `id`. ERR_MEMORY.
static int pass_before(struct version_vector *vector, const struct version_vector *upper,
                       struct event_id id)
{
    int err = 0;
    for (uint32_t i = 0; err == 0 && id.counter > 0 && i < upper->count; i++) {
        struct version_entry entry = upper->entries[i];
        uint64_t counter = id.counter - (entry.actor >= id.actor);
        err = version_vector_raise(vector, entry.actor,
                                   counter < entry.counter ? counter : entry.counter);
    }
    return err;
}

// --- Events by their ids -------------------------------------------------------------------------

static bool chunk_holds(const struct kept_chunk *loaded, struct event_id id)
{
    const struct chunk_header *header = &loaded->header;
    return header->actor == id.actor && id.counter >= header->first &&
           id.counter - header->first < header->count;
}

static uint64_t position_of(const struct kept_chunk *loaded, struct event_id id)
{
    return (uint64_t)1 << (id.counter - loaded->header.first);
}

// Small produces give each event a chunk of its own, and steps cost far less than a seek for each.
// Returns whether the strands' iterator has reached the id's chunk in that way.
static bool step_to_place(struct latest_step *step, struct event_id id, struct chunk_place *place)
{
    while (disk_iterator_is_valid(step->strands) &&
           strand_at(step->strands, id.actor, place) == 0 && place->first <= id.counter) {
        if (id.counter <= place->record.last) {
            return true;
        }
        if (id.counter - place->record.last > NEAR_COUNTERS) {
            return false;
        }
        disk_iterator_next(step->strands);
    }
    return false;
}

// Returns 0, STORE_NOT_FOUND if no chunk holds the event, or ERR_*.
static int load_chunk(struct latest_step *step, struct event_id id, struct kept_chunk *loaded)
{
    struct read *read = step->read;
    struct chunk_place place;
    bool is_near = step_to_place(step, id, &place);
    int result = is_near ? 0 : strand_find(step->strands, id.actor, id.counter, &place);
    if (is_near && !step->chunks_near) {
        result =
            disk_iterator_open(step->store->log, LOG_CHUNKS, DISK_READ_POINT, &step->chunks_near);
    }
    if (result < 0) {
        return result;
    }
    if (result == STRAND_NONE || place.record.last < id.counter || place.record.is_hollow ||
        place.record.is_empty) {
        step->chunks++;
        return STORE_NOT_FOUND;
    }
    buffer_clear(&loaded->chunk);
    loaded->body = (struct bytes){0};
    const struct event_id first = {.counter = place.first, .actor = id.actor};
    int err = is_near ? chunk_load_near(step->store, step->chunks_near, first, &loaded->chunk,
                                        &loaded->header, &read->reason)
                      : chunk_load(step->store, id.actor, place.first, &loaded->chunk,
                                   &loaded->header, &read->reason);
    if (err) {
        return err;
    }
    step_count(step, buffer_bytes(&loaded->chunk));
    return chunk_hidden(step->store, read->view.hides_by, &loaded->header,
                        buffer_bytes(&loaded->chunk), &step->scratch, &loaded->hidden,
                        &read->reason);
}

// Finds the chunk of an event. STORE_NOT_FOUND: the event is removed or lost. ERR_*.
static int find_chunk(struct latest_step *step, struct event_id id, struct kept_chunk **loaded_out)
{
    struct kept_chunk *loaded = &step->loaded[id.actor % LOADED_CHUNKS_MAX];
    int result = chunk_holds(loaded, id) ? 0 : load_chunk(step, id, loaded);
    if (result != 0) {
        return result;
    }
    *loaded_out = loaded;
    return chunk_holds(loaded, id) && !(loaded->hidden & position_of(loaded, id)) ? 0
                                                                                  : STORE_NOT_FOUND;
}

static int decode_body(struct latest_step *step, const struct chunk_header *header,
                       struct bytes chunk, struct buffer *plain, struct bytes *body_out)
{
    buffer_clear(plain);
    int err = chunk_body(header, chunk, plain, body_out);
    return err == ERR_CORRUPT
               ? store_corrupt(step->store, header->actor, header->first, &step->read->reason)
               : err;
}

// --- The search ----------------------------------------------------------------------------------

static void scan_all(struct latest *latest)
{
    latest_restart(latest);
    latest->phase = LATEST_SCAN;
}

static int begin_search(struct latest_step *step)
{
    struct store *store = step->store;
    struct latest *latest = step->latest;
    if (store->index == NULL || !store_has_index(store) ||
        filter_has_conditions(step->read->filter)) {
        scan_all(latest);
        return 0;
    }
    int err = index_watermark(store->index, &latest->scanned, &latest->index_ordinal);
    if (err) {
        return err;
    }
    uint64_t changes;
    err = damage_unindexed(&store->damage, &step->scratch, &changes);
    latest->phase = LATEST_NAMES;
    if (step->scratch.length > 0) {
        scan_all(latest); // the index has passed over damaged chunks
    }
    return err;
}

// Counts a search. Returns false once the searches have cost as much as a scan of the log.
static bool afford_search(struct latest_step *step)
{
    pthread_mutex_lock(&step->store->published.lock);
    uint64_t events = step->store->published.totals.events;
    pthread_mutex_unlock(&step->store->published.lock);
    return ++step->latest->searches_count <= SEARCHES_FREE + events / EVENTS_PER_SEARCH;
}

// Clears the positions of removed events. 0, ERR_MEMORY, or NAMES_SCAN_ALL if the chunk is damaged
// or the search has become too expensive.
static int mask_removed(struct latest_step *step, struct index_hit *hit)
{
    struct buffer chunk = {0};
    struct buffer plain = {0};
    struct chunk_header header;
    struct reason ignored;
    uint64_t hidden = UINT64_MAX;
    int err = chunk_load_hit(step->store, hit->actor, hit->first, &chunk, &header, &ignored);
    if (err == 0 && !chunk_is_empty(&header)) {
        err = chunk_hidden(step->store, step->read->view.hides_by, &header, buffer_bytes(&chunk),
                           &plain, &hidden, &ignored);
    }
    step_count(step, buffer_bytes(&chunk));
    buffer_deinit(&chunk);
    buffer_deinit(&plain);
    if (err) {
        return err == ERR_MEMORY ? err : NAMES_SCAN_ALL;
    }
    hit->positions &= ~hidden;
    return hit->positions != 0 || afford_search(step) ? 0 : NAMES_SCAN_ALL;
}

// Returns a counter before which no hit of the name has events left, or UINT64_MAX if none has.
static uint64_t first_unswept(struct latest_step *step, const struct filter *name)
{
    struct version_vector prefix = {0};
    uint64_t first =
        swept_prefix_raise(step->store, name, &prefix)
            ? first_hit_counter(step->store, step->strands, &prefix, &step->read->upper)
            : 0;
    version_vector_deinit(&prefix);
    return first;
}

// Finds the highest id inside `upper` among the hits from `first_min` on, or the none id. The
// second pass leaves out removed events. 0, NAMES_SCAN_ALL, ERR_MEMORY, errors of the index.
static int find_last_hit(struct latest_step *step, struct index_cursor *cursor, uint64_t first_min,
                         struct event_id *id_out)
{
    const struct version_vector *upper = &step->read->upper;
    const unsigned chunks_end = step->chunks + CHUNKS_PER_SEARCH_MAX;
    const uint64_t bytes_end = step->chunk_bytes + CHUNK_BYTES_PER_STEP_MAX;
    struct event_id found = {0};
    struct index_hit hit;
    int result = index_cursor_seek_backward(cursor, version_vector_highest(upper));
    while (result == 0 && (result = index_cursor_previous(cursor, &hit)) == 0 &&
           hit.first + CHUNK_EVENTS_MAX > found.counter && hit.first >= first_min) {
        if (step->latest->is_second_pass && hit.first <= version_vector_get(upper, hit.actor)) {
            bool may_load = step->chunks < chunks_end && step->chunk_bytes < bytes_end;
            int outcome = may_load ? mask_removed(step, &hit) : NAMES_SCAN_ALL;
            if (outcome != 0) {
                return outcome;
            }
        }
        for (uint64_t left = hit.positions; left != 0; left &= left - 1) {
            const struct event_id id = {.counter = hit.first + (unsigned)__builtin_ctzll(left),
                                        .actor = hit.actor};
            if (version_vector_covers(upper, id) && event_id_compare(id, found) > 0) {
                found = id;
            }
        }
    }
    *id_out = found;
    return result < 0 ? result : 0;
}

// Finds the name's last id inside the read's bound, or the none id. 0, NAMES_SCAN_ALL, ERR_MEMORY.
static int search_name(struct latest_step *step, struct bytes name, struct event_id *id_out)
{
    const struct filter_entry entry = {.text = name, .is_exact = true};
    const struct index_scan never = {.is_ruled_out = true};
    struct filter *filter;
    struct index_cursor *cursor = NULL;
    struct version_vector watermark = {0};
    struct reason ignored;
    int result = filter_new(&entry, 1, &filter, &ignored);
    if (result != 0) {
        return result == ERR_MEMORY ? result : NAMES_SCAN_ALL;
    }
    result = index_cursor_open(step->store->index, filter, never, &cursor, &watermark);
    if (result == 0) {
        uint64_t first_min = step->latest->is_second_pass ? first_unswept(step, filter) : 0;
        result = version_vector_includes(&watermark, &step->latest->scanned)
                     ? find_last_hit(step, cursor, first_min, id_out)
                     : INDEX_SCAN;
    }
    index_cursor_close(cursor);
    version_vector_deinit(&watermark);
    filter_unref(filter);
    if (result < 0 && result != ERR_MEMORY) {
        store_lose_index(step->store, result);
    }
    return result == 0 || result == ERR_MEMORY ? result : NAMES_SCAN_ALL;
}

// Returns 0, NAMES_SCAN_ALL, ERR_*, or NAMES_PAUSE after it has set the name to continue after.
static int take_rows(struct latest_step *step, struct bytes rows)
{
    struct latest *latest = step->latest;
    for (unsigned searches = 0; rows.length > 0;) {
        struct namespace_row row;
        int result = namespace_row_next(&rows, &row);
        if (result < 0) {
            return result;
        }
        bool needs_search = !version_vector_covers(&step->read->upper, row.last) ||
                            latest_is_removed(latest, row.last);
        if (row.events == 0 || (needs_search && !afford_search(step))) {
            return NAMES_SCAN_ALL;
        }
        struct event_id last = row.last;
        result = needs_search ? search_name(step, row.name, &last) : 0;
        if (result != 0) {
            return result;
        }
        result = event_id_is_none(last) ? 0 : latest_raise(latest, row.name, last);
        if (result < 0) {
            return result;
        }
        if (needs_search && (++searches == SEARCHES_PER_STEP_MAX || step_is_full(step))) {
            buffer_clear(&latest->after_name);
            return buffer_append(&latest->after_name, row.name) ? ERR_MEMORY : NAMES_PAUSE;
        }
    }
    return 0;
}

// False if the index was emptied after the search had begun.
static bool is_same_index(const struct latest_step *step)
{
    return store_has_index(step->store) &&
           index_ordinal(step->store->index) >= step->latest->index_ordinal;
}

static int search_names(struct latest_step *step)
{
    struct latest *latest = step->latest;
    struct buffer next_name = {0};
    bool has_more = false;
    uint32_t rows_max = latest->after_name.length == 0 ? FIRST_PAGE_ROWS : INDEX_PAGE_ROWS_MAX;
    int result = is_same_index(step) ? index_names_page(step->store->index, step->read->filter,
                                                        buffer_bytes(&latest->after_name), rows_max,
                                                        &step->scratch, &has_more, &next_name)
                                     : ERR_CLOSED;
    buffer_deinit(&latest->after_name);
    latest->after_name = next_name;
    if (result == ERR_MEMORY) {
        return result;
    }
    if (result != 0) {
        store_lose_index(step->store, result);
    }
    result = result != 0 || !is_same_index(step) ? NAMES_SCAN_ALL
                                                 : take_rows(step, buffer_bytes(&step->scratch));
    if (result == NAMES_SCAN_ALL) {
        scan_all(latest);
        return 0;
    }
    if (result != 0 || has_more) {
        return result < 0 ? result : 0;
    }
    bool may_be_removed = step->read->view.hides_by > 0 && !IS_PLANTED(PLANTED_LATEST_TRUSTS_INDEX);
    latest->phase = may_be_removed ? LATEST_VERIFY : LATEST_SCAN;
    return may_be_removed ? latest_sort(latest) : 0;
}

static int verify_ids(struct latest_step *step)
{
    struct latest *latest = step->latest;
    for (; latest->verified < latest->ids_count; latest->verified++) {
        if (step_is_full(step)) {
            return 0;
        }
        struct kept_chunk *loaded;
        int result = find_chunk(step, latest->ids[latest->verified], &loaded);
        if (result < 0) {
            return result;
        }
        if (result == STORE_NOT_FOUND && (latest->is_second_pass || !afford_search(step))) {
            scan_all(latest);
            return 0;
        }
        if (result == STORE_NOT_FOUND) {
            latest->ids[latest->removed_count++] = latest->ids[latest->verified];
        }
    }
    if (latest->removed_count == 0) {
        latest->phase = LATEST_SCAN;
        return 0;
    }
    // The table has only hashes, so the index must name the namespaces of the removed ids.
    latest_clear_names(latest);
    buffer_clear(&latest->after_name);
    latest->verified = 0;
    latest->is_second_pass = true;
    latest->phase = LATEST_NAMES;
    return 0;
}

static int scan_chunk(struct latest_step *step, struct filter_cache *cache,
                      const struct source_chunk *chunk)
{
    const struct chunk_header *header = &chunk->header;
    if (chunk->positions == 0 || filter_excludes_time(step->read->filter, header->timestamp_ms)) {
        return 0;
    }
    step->work += chunk->is_exact_match ? 0 : chunk_work(header);
    struct bytes body;
    int result = decode_body(step, header, chunk->chunk, &step->scratch, &body);
    if (result != 0) {
        return result;
    }
    uint64_t positions = chunk->positions & filter_positions(cache, body, header->count);
    struct event_id id = {.counter = header->first, .actor = header->actor};
    for (; result >= 0 && positions != 0; positions >>= 1, id.counter++) {
        struct event event;
        if (event_next(&body, &event) != 0) {
            return store_corrupt(step->store, header->actor, header->first, &step->read->reason);
        }
        result = positions & 1 ? latest_raise(step->latest, event.name, id) : 0;
    }
    return result < 0 ? result : 0;
}

// 0 if the step is full, SOURCE_END, ERR_*.
static int scan_chunks(struct latest_step *step, struct chunk_source *source,
                       struct filter_cache *cache)
{
    struct version_vector *scanned = &step->latest->scanned;
    while (!step_is_full(step)) {
        struct source_chunk chunk;
        int result = source_current(source, &chunk, &step->read->reason);
        if (result == SOURCE_PAUSE) {
            continue; // the next step's source would pass the same chunks again
        }
        if (result == 0) {
            result = scan_chunk(step, cache, &chunk);
        }
        if (result == 0) {
            result = version_vector_raise(scanned, chunk.header.actor, chunk_last(&chunk.header));
        }
        if (result != 0) {
            return result;
        }
        step_count(step, chunk.chunk);
        source_next(source);
    }
    int err = source_verify(source, &step->read->reason);
    if (err) {
        return err;
    }
    const struct event_id reached = {.counter = source_reached(source)};
    return pass_before(scanned, &step->read->upper, reached);
}

static int scan_log(struct latest_step *step)
{
    struct read *read = step->read;
    struct chunk_source *source = NULL;
    struct filter_cache *cache = filter_cache_new(read->filter, step->store->config.seed);
    if (cache == NULL) {
        return ERR_MEMORY;
    }
    int result = source_open_read(step->store, read, &step->latest->scanned, false, &source);
    if (result == 0) {
        result = scan_chunks(step, source, cache);
    }
    source_close(source);
    filter_cache_free(cache);
    if (result != SOURCE_END) {
        return result == SOURCE_PAUSE ? 0 : result;
    }
    step->latest->phase = LATEST_FOUND;
    return latest_sort(step->latest);
}

// --- The events ----------------------------------------------------------------------------------

// Returns the place of the first id above the lowest entry of `lower`. Earlier ids are all done.
static size_t first_open_place(const struct latest_step *step)
{
    const struct read *read = step->read;
    uint64_t done = UINT64_MAX;
    for (uint32_t i = 0; i < read->upper.count; i++) {
        uint64_t lower = version_vector_get(&read->lower, read->upper.entries[i].actor);
        done = lower < read->upper.entries[i].counter && lower < done ? lower : done;
    }
    size_t low = 0;
    for (size_t high = step->latest->ids_count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (step->latest->ids[middle].counter <= done) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

// Appends the event at *place and those after it in the same chunk, and advances *place.
static int append_run(struct latest_step *step, size_t *place)
{
    const struct latest *latest = step->latest;
    struct event_id id = latest->ids[*place];
    struct kept_chunk *loaded;
    int result = version_vector_covers(&step->read->lower, id) ? STORE_NOT_FOUND
                                                               : find_chunk(step, id, &loaded);
    if (result == STORE_NOT_FOUND) {
        ++*place; // an event that was removed after the search has been reported as gone
        return 0;
    }
    if (result == 0 && loaded->body.length == 0) {
        result = decode_body(step, &loaded->header, buffer_bytes(&loaded->chunk), &loaded->plain,
                             &loaded->body);
    }
    if (result != 0) {
        return result;
    }
    uint64_t positions = 0;
    for (; *place < latest->ids_count && chunk_holds(loaded, latest->ids[*place]); ++*place) {
        positions |= position_of(loaded, latest->ids[*place]);
    }
    positions &= ~loaded->hidden;
    step->events += (uint32_t)__builtin_popcountll(positions);
    return slices_append(&step->slices, &loaded->header, loaded->body, positions);
}

static int read_events(struct latest_step *step)
{
    const struct latest *latest = step->latest;
    struct read *read = step->read;
    size_t place = first_open_place(step);
    while (place < latest->ids_count && !step_is_full(step)) {
        int err = append_run(step, &place);
        if (err) {
            return err;
        }
    }
    read->done = place == latest->ids_count;
    int err = read->done ? version_vector_merge(&read->lower, &read->upper)
                         : pass_before(&read->lower, &read->upper, latest->ids[place]);
    if (err || step->events == 0) {
        return err;
    }
    read->block = block_new(BLOCK_SLICES, step->slices.length);
    if (read->block == NULL) {
        return ERR_MEMORY;
    }
    memcpy(read->block->data, step->slices.data, step->slices.length);
    read->block->length = step->slices.length;
    read->block->events = step->events;
    return 0;
}

static int run_phase(struct latest_step *step)
{
    switch (step->latest->phase) {
    case LATEST_NEW:
        return begin_search(step);
    case LATEST_WAITING:
        return latest_reserve(step->latest);
    case LATEST_NAMES:
        return search_names(step);
    case LATEST_VERIFY:
        return verify_ids(step);
    case LATEST_SCAN:
        return scan_log(step);
    case LATEST_FOUND:
        return read_events(step);
    }
    return ERR_INVALID;
}

int read_step_latest(struct store *store, struct read *read)
{
    assert(read->kind == READ_LATEST);
    assert(read->latest.table != NULL && read->filter != NULL);
    assert(read->block == NULL && read->bytes_max > 0);
    struct latest_step step = {.store = store, .read = read, .latest = read->latest.table};
    read->done = false;
    int err = disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &step.strands);
    if (err) {
        return err;
    }
    err = run_phase(&step);
    step_deinit(&step);
    int result = err == ERR_BUSY ? latest_wait(read->latest.table) : err;
    if (result == ERR_BUSY) {
        return reason_set(&read->reason, result, TEXT_LATEST_FULL);
    }
    if (err == ERR_BUSY && result == ERR_LIMIT) {
        return reason_set(&read->reason, result, TEXT_LATEST_TOO_MANY);
    }
    if (result < 0) {
        return result;
    }
    return version_vector_copy(&read->vector, &read->lower) ? ERR_MEMORY : result;
}
