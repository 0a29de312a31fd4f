// Reading backwards: where the last N matching events begin, and the event before an id.
//
// Candidates are gathered from the newest chunk down, into a heap that keeps the N highest ids.
// Chunks come by first counter, and a chunk holds ids up to 63 above it, so the search ends when
// the lowest id kept is above everything that a further chunk can hold. With the index, what lies
// above its watermark is gathered first, by scanning that short tail. Where little matches this is
// a long way: it is gone in steps, and between two the state of the search stays with the read.
//
// The index prefers a scan if much of the whole log matches, but the newest part may match little.
// A scan that finds little therefore tries the index, and returns if the hits yield little too.
#include <assert.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "storage/indexer/indexer.h"
#include "storage/read/index_choice.h"
#include "storage/read/passage.h"
#include "storage/read/source.h"
#include "storage/read/steps.h"
#include "storage/read/swept_prefix.h"
#include "storage/removal/hidden.h"

enum {
    CHUNKS_PER_STEP_MAX = 2048,
    CHUNKS_PER_HIT = IS_CHECKED ? 2 : 16,   // a scan of so many costs as much as loading one hit
    TRIAL_MISSES_MAX = IS_CHECKED ? 4 : 64, // hits, beyond one for each id that was found
};

// Positive outcomes.
enum {
    BACKWARD_PAUSE = 1,     // the step is over, the search is not
    BACKWARD_RESTARTED = 2, // the search has begun again in another phase
};

enum backward_phase {
    BACKWARD_SCAN, // without the index: the log, backwards
    BACKWARD_TAIL, // with it: what it does not know yet, forward
    BACKWARD_HITS,
    BACKWARD_PASSED, // what it passed over
    BACKWARD_DONE,
};

struct backward {
    struct read_state base;
    struct store *store;
    struct read *read;
    struct filter_cache *cache; // NULL: everything matches but the system
    bool wants_all;
    bool wants_system;
    struct event_id bound; // only ids below it
    struct buffer chunk;
    struct buffer scratch;
    struct buffer passed; // struct damaged_chunk: what the index passed over
    struct event_id *ids; // a heap, the lowest on top
    size_t ids_count;
    size_t ids_max;
    enum backward_phase phase;
    struct disk_iterator *chunks;  // SCAN
    struct disk_iterator *strands; // SCAN
    struct passage passage;        // SCAN
    struct event_id scan_from;     // SCAN: the chunks above this key were looked at
    struct chunk_source *tail;
    struct version_vector tail_passed;
    struct version_vector emptied; // HITS: the first counters of the empty ranges met last
    struct index_selection selection;
    struct index_cursor *cursor;
    struct version_vector watermark; // of the index
    size_t passed_at;                // the next of `passed` to look at
    unsigned looked_at;              // chunks in this step
    uint64_t work;                   // of this step, see chunk_work
    uint64_t misses_count;           // chunks without a matching event
    struct version_vector swept;     // no matching event is left in this prefix
    uint64_t swept_counter;          // nor up to this counter of any actor
    uint64_t restart_misses_count;   // the value of `misses_count` at the last restart
    bool may_try_index;
    bool is_trying_index;
};

static void ids_sift_down(struct backward *backward)
{
    struct event_id *ids = backward->ids;
    for (size_t at = 0;;) {
        size_t child = 2 * at + 1;
        if (child >= backward->ids_count) {
            return;
        }
        if (child + 1 < backward->ids_count && event_id_compare(ids[child + 1], ids[child]) < 0) {
            child++;
        }
        if (event_id_compare(ids[at], ids[child]) <= 0) {
            return;
        }
        struct event_id id = ids[at];
        ids[at] = ids[child];
        ids[child] = id;
        at = child;
    }
}

static void ids_add(struct backward *backward, struct event_id id)
{
    struct event_id *ids = backward->ids;
    if (backward->ids_count == backward->ids_max) {
        if (event_id_compare(id, ids[0]) > 0) {
            ids[0] = id;
            ids_sift_down(backward);
        }
        return;
    }
    size_t at = backward->ids_count++;
    while (at > 0 && event_id_compare(id, ids[(at - 1) / 2]) < 0) {
        ids[at] = ids[(at - 1) / 2];
        at = (at - 1) / 2;
    }
    ids[at] = id;
}

// Counts a chunk; true: there were enough for this step.
static bool backward_pauses(struct backward *backward)
{
    if (backward->looked_at == CHUNKS_PER_STEP_MAX || backward->work >= STEP_WORK_MAX) {
        return true;
    }
    backward->looked_at++;
    return false;
}

static bool backward_is_complete(const struct backward *backward, uint64_t first)
{
    uint64_t last = first + CHUNK_EVENTS_MAX - 1;
    return last <= backward->swept_counter ||
           (backward->ids_count == backward->ids_max && backward->ids[0].counter > last);
}

static void backward_count_miss(struct backward *backward)
{
    const struct read *read = backward->read;
    if (++backward->misses_count != SWEPT_PREFIX_MISSES ||
        !swept_prefix_raise(backward->store, read->filter, &backward->swept)) {
        return;
    }
    backward->swept_counter = UINT64_MAX;
    for (uint32_t i = 0; i < read->upper.count; i++) {
        uint64_t swept = version_vector_get(&backward->swept, read->upper.entries[i].actor);
        if (swept < read->upper.entries[i].counter && swept < backward->swept_counter) {
            backward->swept_counter = swept;
        }
    }
}

static void backward_add(struct backward *backward, uint16_t actor, uint64_t first,
                         uint64_t positions)
{
    uint64_t upper = version_vector_get(&backward->read->upper, actor);
    while (positions != 0) {
        unsigned at = 63 - (unsigned)__builtin_clzll(positions);
        struct event_id id = {.counter = first + at, .actor = actor};
        positions ^= (uint64_t)1 << at;
        if (id.counter <= upper && event_id_compare(id, backward->bound) < 0) {
            ids_add(backward, id);
        }
    }
}

// Which events of a chunk match. 0 or ERR_*.
static int backward_match(struct backward *backward, const struct chunk_header *header,
                          struct bytes chunk, uint64_t *positions_out)
{
    struct bytes body;
    bool is_system = (header->flags & CHUNK_HAS_SYSTEM) != 0;
    *positions_out = UINT64_MAX >> (64 - header->count);
    if ((is_system && !backward->wants_system) ||
        filter_excludes_time(backward->read->filter, header->timestamp_ms)) {
        *positions_out = 0;
        return 0;
    }
    if (!is_system && backward->wants_all) {
        return 0;
    }
    backward->work += chunk_work(header);
    int result = chunk_body(header, chunk, &backward->scratch, &body);
    if (result == 0) {
        *positions_out = filter_positions(backward->cache, body, header->count);
    }
    return result;
}

// Adds the matching events among `positions` that are not removed.
static int backward_add_chunk(struct backward *backward, const struct chunk_header *header,
                              struct bytes chunk, uint64_t positions)
{
    struct read *read = backward->read;
    uint64_t hidden;
    uint64_t matching;
    int result = chunk_hidden(backward->store, read->view.hides_by, header, chunk,
                              &backward->scratch, &hidden, &read->reason);
    if (result == 0) {
        result = backward_match(backward, header, chunk, &matching);
    }
    if (result != 0) {
        return result;
    }
    positions &= matching & ~hidden;
    if (positions == 0) {
        backward_count_miss(backward);
    }
    backward_add(backward, header->actor, header->first, positions);
    return 0;
}

// The same for a chunk that the index names.
static int backward_load_hit(struct backward *backward, const struct index_hit *hit)
{
    struct chunk_header header;
    buffer_clear(&backward->chunk);
    int result = chunk_load_hit(backward->store, hit->actor, hit->first, &backward->chunk, &header,
                                &backward->read->reason);
    if (result != 0) {
        return result;
    }
    if (chunk_is_empty(&header)) {
        backward_count_miss(backward);
        return version_vector_set(&backward->emptied, header.actor, header.first);
    }
    return backward_add_chunk(backward, &header, buffer_bytes(&backward->chunk), hit->positions);
}

// The chunk at the iterator.
static int backward_scan_chunk(struct backward *backward, struct event_id id)
{
    struct bytes value = disk_iterator_value(backward->chunks);
    struct chunk_header header;
    struct passed_strand *strand = passage_strand(&backward->passage, id.actor);
    struct reason *reason = &backward->read->reason;
    if (strand == NULL || id.counter > strand->upper) {
        return 0;
    }
    int result = chunk_check(backward->store, id.actor, id.counter, value, &header, reason);
    if (result == 0) {
        result = passage_meet_backward(backward->store, backward->strands, strand, &header, reason);
    }
    return result == 0 ? backward_add_chunk(backward, &header, value, UINT64_MAX) : result;
}

// Whether everything behind that id was met.
static int backward_verify(struct backward *backward, struct event_id id)
{
    return passage_verify_backward(backward->store, backward->strands, &backward->passage, id,
                                   &backward->read->reason);
}

// Returns 0, INDEX_SCAN, INDEX_PAUSE or ERR_*.
static int backward_open_index(struct backward *backward, struct index_scan scan)
{
    struct store *store = backward->store;
    const struct read *read = backward->read;
    scan.selection = &backward->selection;
    scan.upper = &read->upper;
    int result = index_open_with_passed(store, read->filter, scan, &backward->cursor,
                                        &backward->watermark, &backward->passed);
    if (result != 0) {
        return result;
    }
    int err = index_cursor_seek_backward(backward->cursor, backward->bound.counter);
    if (err == ERR_MEMORY) {
        return err;
    }
    if (err) {
        store_lose_index(store, err);
        return INDEX_SCAN;
    }
    if (version_vector_copy(&backward->tail_passed, &backward->watermark)) {
        return ERR_MEMORY;
    }
    backward->phase = BACKWARD_TAIL;
    return source_open(store, NULL, &backward->watermark, &read->upper, read->view.hides_by,
                       &backward->tail);
}

static void backward_close_scan(struct backward *backward)
{
    disk_iterator_close(backward->chunks);
    disk_iterator_close(backward->strands);
    backward->chunks = NULL;
    backward->strands = NULL;
    passage_deinit(&backward->passage);
}

static void backward_restart(struct backward *backward)
{
    backward_close_scan(backward);
    backward->ids_count = 0;
    backward->scan_from = backward->bound;
    backward->restart_misses_count = backward->misses_count;
}

// Whether the chunks without a matching event have cost more than the other way probably would.
static bool backward_is_fruitless(const struct backward *backward, uint64_t chunks_per_hit)
{
    return backward->misses_count - backward->restart_misses_count >
           (TRIAL_MISSES_MAX + backward->ids_count) * chunks_per_hit;
}

// Returns BACKWARD_RESTARTED, BACKWARD_PAUSE, 0 if the scan must go on, or ERR_*. The trial first
// reads all that the index lacks, so it waits until the scan has cost as much.
static int backward_try_index(struct backward *backward)
{
    if (atomic_load(&backward->store->index_behind) / CHUNK_EVENTS_MAX > backward->misses_count) {
        return 0;
    }
    int result = backward_open_index(backward, (struct index_scan){.is_ruled_out = true});
    if (result == INDEX_PAUSE) {
        return BACKWARD_PAUSE;
    }
    backward->may_try_index = false;
    if (result != 0) {
        return result == INDEX_SCAN ? 0 : result;
    }
    backward->is_trying_index = true;
    backward_restart(backward);
    return BACKWARD_RESTARTED;
}

static int backward_scan(struct backward *backward)
{
    while (disk_iterator_is_valid(backward->chunks)) {
        struct bytes at = disk_iterator_key(backward->chunks);
        if (at.length != EVENT_ID_KEY_LENGTH) {
            return ERR_CORRUPT;
        }
        struct event_id id = event_id_decode_key(at.data);
        if (backward_is_complete(backward, id.counter)) {
            return backward_verify(backward, id);
        }
        int result = backward_pauses(backward) ? BACKWARD_PAUSE : 0;
        if (result == 0 && backward->may_try_index &&
            backward_is_fruitless(backward, CHUNKS_PER_HIT)) {
            result = backward_try_index(backward);
        }
        if (result == BACKWARD_PAUSE) {
            backward->scan_from = id;
            result = backward_verify(backward, id);
            return result == 0 ? BACKWARD_PAUSE : result;
        }
        if (result == 0) {
            result = backward_scan_chunk(backward, id);
        }
        if (result != 0) {
            return result;
        }
        disk_iterator_previous(backward->chunks);
    }
    int result = disk_iterator_status(backward->chunks);
    return result == 0 ? backward_verify(backward, (struct event_id){0}) : result;
}

// Everything above the watermark, forward.
static int backward_scan_tail(struct backward *backward)
{
    struct source_chunk chunk;
    int result;
    while ((result = source_current(backward->tail, &chunk, &backward->read->reason)) == 0) {
        uint64_t positions;
        if (backward_pauses(backward)) {
            return BACKWARD_PAUSE;
        }
        result = backward_match(backward, &chunk.header, chunk.chunk, &positions);
        if (result == 0) {
            result = version_vector_raise(&backward->tail_passed, chunk.header.actor,
                                          chunk_last(&chunk.header));
        }
        if (result != 0) {
            return result;
        }
        backward_add(backward, chunk.header.actor, chunk.header.first, positions & chunk.positions);
        source_next(backward->tail);
    }
    return result == SOURCE_END ? 0 : result == SOURCE_PAUSE ? BACKWARD_PAUSE : result;
}

// Whether the index passed over this chunk; if it has it meanwhile, once is enough.
static bool is_passed(const struct backward *backward, const struct index_hit *hit)
{
    for (size_t at = 0; at < backward->passed.length; at += sizeof(struct damaged_chunk)) {
        struct damaged_chunk chunk;
        memcpy(&chunk, backward->passed.data + at, sizeof chunk);
        if (chunk.actor == hit->actor && chunk.first == hit->first) {
            return true;
        }
    }
    return false;
}

// Only the chunk can tell whether an event meets the conditions. The index also still names
// removed events.
static int backward_add_hit(struct backward *backward, const struct index_hit *hit)
{
    uint64_t emptied = version_vector_get(&backward->emptied, hit->actor);
    uint64_t last = hit->first + 63 - (unsigned)__builtin_clzll(hit->positions | 1);
    if (hit->first > version_vector_get(&backward->read->upper, hit->actor) ||
        last <= version_vector_get(&backward->swept, hit->actor) ||
        (emptied != 0 && hit->first >= emptied)) {
        return 0;
    }
    if (!filter_has_conditions(backward->read->filter) && backward->read->view.hides_by == 0) {
        backward_add(backward, hit->actor, hit->first, hit->positions);
        return 0;
    }
    return backward_load_hit(backward, hit);
}

// The scan covers the chunks that begin inside `upper`, and not after `scan_from`.
static int backward_open_passage(struct backward *backward)
{
    const struct version_vector *upper = &backward->read->upper;
    struct event_id bound = backward->scan_from;
    struct version_vector none = {0};
    struct version_vector last = {0};
    int result = 0;
    for (uint32_t i = 0; i < upper->count && result == 0; i++) {
        struct version_entry entry = upper->entries[i];
        uint64_t counter = bound.counter - (entry.actor > bound.actor && bound.counter > 0);
        counter = counter < entry.counter ? counter : entry.counter;
        result = version_vector_set(&last, entry.actor, counter);
    }
    if (result == 0) {
        result = passage_init(&backward->passage, &none, &last, &none);
    }
    passage_turn(&backward->passage);
    version_vector_deinit(&last);
    return result;
}

static int backward_open_scan(struct backward *backward)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    struct disk *log = backward->store->log;
    backward_close_scan(backward);
    int result = backward_open_passage(backward);
    if (result == 0) {
        result = disk_iterator_open(log, LOG_STRANDS, DISK_READ_POINT, &backward->strands);
    }
    if (result == 0) {
        result = disk_iterator_open(log, LOG_CHUNKS, DISK_READ_SCAN, &backward->chunks);
    }
    if (result == 0) {
        event_id_encode_key(backward->scan_from, key);
        disk_iterator_seek_for_prev(backward->chunks, bytes_of(key, sizeof key));
        backward->phase = BACKWARD_SCAN;
    }
    return result;
}

// Returns BACKWARD_RESTARTED or ERR_*.
static int backward_leave_index(struct backward *backward)
{
    backward_restart(backward);
    int err = backward_open_scan(backward);
    return err ? err : BACKWARD_RESTARTED;
}

static int backward_hits(struct backward *backward)
{
    struct index_hit hit;
    for (;;) {
        if (backward_pauses(backward)) {
            return BACKWARD_PAUSE;
        }
        if (backward->is_trying_index && backward_is_fruitless(backward, 1)) {
            return backward_leave_index(backward);
        }
        int result = index_cursor_previous(backward->cursor, &hit);
        if (result < 0 && result != ERR_MEMORY) {
            store_lose_index(backward->store, result);
            return backward_leave_index(backward);
        }
        if (result == INDEX_END || (result >= 0 && backward_is_complete(backward, hit.first))) {
            return 0;
        }
        if (result == INDEX_PAUSE) {
            index_cursor_continue(backward->cursor);
            return BACKWARD_PAUSE;
        }
        if (result == 0 && !is_passed(backward, &hit)) {
            result = backward_add_hit(backward, &hit);
        }
        if (result != 0) {
            return result;
        }
    }
}

// One that the index passed over, if events in it could be among those that are looked for.
static int backward_passed_chunk(struct backward *backward, const struct damaged_chunk *chunk)
{
    if (backward_is_complete(backward, chunk->first) ||
        chunk->first > version_vector_get(&backward->read->upper, chunk->actor) ||
        chunk->first > backward->bound.counter ||
        chunk->last > version_vector_get(&backward->watermark, chunk->actor)) {
        return 0;
    }
    const struct index_hit hit = {
        .first = chunk->first, .actor = chunk->actor, .positions = UINT64_MAX};
    return backward_load_hit(backward, &hit);
}

static int backward_passed(struct backward *backward)
{
    int result = 0;
    while (backward->passed_at < backward->passed.length && result == 0) {
        struct damaged_chunk chunk;
        if (backward_pauses(backward)) {
            return BACKWARD_PAUSE;
        }
        memcpy(&chunk, backward->passed.data + backward->passed_at, sizeof chunk);
        backward->passed_at += sizeof chunk;
        result = backward_passed_chunk(backward, &chunk);
    }
    return result;
}

// --- The search ----------------------------------------------------------------------------------

static void backward_free(struct read_state *state)
{
    struct backward *backward = (struct backward *)state;
    backward_close_scan(backward);
    source_close(backward->tail);
    version_vector_deinit(&backward->tail_passed);
    version_vector_deinit(&backward->emptied);
    version_vector_deinit(&backward->swept);
    index_cursor_close(backward->cursor);
    index_selection_deinit(&backward->selection);
    version_vector_deinit(&backward->watermark);
    free(backward->ids);
    filter_cache_free(backward->cache);
    buffer_deinit(&backward->chunk);
    buffer_deinit(&backward->scratch);
    buffer_deinit(&backward->passed);
    free(backward);
}

// By the index, if it is of use. If the search for the names is long, the scan has the first try.
static int backward_open_ways(struct backward *backward)
{
    if (backward->cache == NULL || backward->store->index == NULL) {
        return backward_open_scan(backward);
    }
    int result = backward_open_index(backward, (struct index_scan){0});
    if (result != INDEX_SCAN && result != INDEX_PAUSE) {
        return result;
    }
    backward->may_try_index = backward->cursor == NULL; // otherwise the index has failed
    return backward_open_scan(backward);
}

static int backward_open(struct store *store, struct read *read, struct event_id bound,
                         size_t count)
{
    struct backward *backward = calloc(1, sizeof *backward);
    if (backward == NULL) {
        return ERR_MEMORY;
    }
    read->state = &backward->base;
    backward->base.free = backward_free;
    backward->base.can_resume = true;
    backward->store = store;
    backward->read = read;
    backward->bound = bound;
    backward->scan_from = bound;
    backward->ids_max = count;
    backward->ids = malloc(count * sizeof *backward->ids);
    backward->wants_all = read->filter == NULL || filter_is_everything(read->filter);
    backward->wants_system = filter_wants_system(read->filter);
    bool is_filtered = !backward->wants_all || backward->wants_system;
    if (is_filtered) {
        backward->cache = filter_cache_new(read->filter, store->config.seed);
    }
    if (backward->ids == NULL || (is_filtered && backward->cache == NULL)) {
        return ERR_MEMORY;
    }
    return backward_open_ways(backward);
}

// The search goes on where it was. It keeps the ids that it has gathered, although their events may
// be removed by now: the answer was true while the search ran.
static int backward_reopen(struct backward *backward)
{
    backward->base.is_stale = false;
    if (backward->phase == BACKWARD_TAIL) {
        return source_reopen(&backward->tail, &backward->tail_passed, backward->read->view.hides_by,
                             0);
    }
    return backward->phase == BACKWARD_SCAN ? backward_open_scan(backward) : 0;
}

static int backward_run_phase(struct backward *backward)
{
    switch (backward->phase) {
    case BACKWARD_SCAN:
        return backward_scan(backward);
    case BACKWARD_TAIL:
        return backward_scan_tail(backward);
    case BACKWARD_HITS:
        return backward_hits(backward);
    case BACKWARD_PASSED:
        return backward_passed(backward);
    case BACKWARD_DONE:
        break;
    }
    return 0;
}

int read_step_backward(struct store *store, struct read *read, struct event_id bound, size_t count,
                       struct event_id *found_out)
{
    read->done = false;
    *found_out = (struct event_id){0};
    int result = read->state == NULL ? backward_open(store, read, bound, count) : 0;
    struct backward *backward = (struct backward *)read->state;
    if (result == 0) {
        backward->looked_at = 0;
        backward->work = 0;
        result = backward->base.is_stale ? backward_reopen(backward) : 0;
    }
    while (result == 0 && backward->phase != BACKWARD_DONE) {
        result = backward_run_phase(backward);
        if (result == 0) {
            bool is_scan = backward->phase == BACKWARD_SCAN;
            backward->phase = is_scan ? BACKWARD_DONE : backward->phase + 1;
        }
        result = result == BACKWARD_RESTARTED ? 0 : result;
    }
    if (result == BACKWARD_PAUSE) {
        return 0;
    }
    if (result == 0) {
        read->done = true;
        *found_out = backward->ids_count == count ? backward->ids[0] : (struct event_id){0};
    }
    read_park(read);
    return result;
}

int read_step_last(struct store *store, struct read *read)
{
    assert(read->kind == READ_LAST);
    struct event_id end = {.counter = 1};
    for (uint32_t i = 0; i < read->upper.count; i++) {
        uint64_t after = read->upper.entries[i].counter + 1;
        end.counter = after > end.counter ? after : end.counter;
    }
    assert(read->last.count > 0 && read->last.count <= LAST_EVENTS_MAX);
    return read_step_backward(store, read, end, read->last.count, &read->last.first);
}
