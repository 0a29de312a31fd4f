// Builds and writes one batch of the sweep.
//
// The batch is built without chunks_lock, because only the sweep and repairs change old chunks. It
// is discarded if a repair came in between. A crash keeps a prefix of all batches, and a removal is
// settled only after the batches that swept its events.
//
// Reads do not see the batch. So the targets are visited in the order of their strands, and the
// newest empty ranges stay in memory until no further chunk can join them.

#include <stdlib.h>

#include "proto/base/planted.h"
#include "storage/read/passage.h"
#include "storage/removal/gone_records.h"
#include "storage/removal/hidden.h"
#include "storage/removal/sweep_state.h"
#include "storage/removal/ttl_list.h"

enum {
    LOCK_WAIT_MS_MIN = 20,
    LOCK_WAIT_MS_MAX = 1280, // new readers wait that long, too
};

struct loaded_chunk {
    struct chunk_place place;
    struct chunk_header header;
    struct bytes bytes; // a view of edit.chunk
    bool is_unlisted;
};

// An empty range that may still grow.
struct open_range {
    struct empty_range range;  // the actor is 0 if no range is open
    struct loaded_chunk first; // as it is on the disk; only the length of its bytes is valid
    struct strand_record last; // of its last chunk
    bool is_changed;           // its first chunk is retired, so range_put must write it
};

// A range that ends inside a produce can join the one before it only when it has reached that
// produce's end. So two ranges stay open.
struct open_ranges {
    struct open_range before;
    struct open_range newest;
    struct event_id spared; // see spare_record.h
};

int sweep_edit_begin(struct store *store)
{
    struct sweep *sweep = store->sweep;
    struct sweep_edit *edit = &sweep->edit;
    if (!edit->batch) {
        edit->batch = disk_batch_new(store->log);
    }
    edit->log = store->log;
    edit->removal_events = 0;
    edit->is_empty = true;
    edit->has_changed_chunks = false;
    edit->ledger = sweep->ledger;
    edit->repairs = atomic_load(&sweep->repairs);
    edit->revisit_ms = UINT64_MAX;
    edit->dropped_record = 0;
    edit->found = sweep->ranges;
    edit->written = (struct recent_ranges){0};
    version_vector_clear(&edit->damaged);
    if (!edit->batch || passage_held(store, &edit->held)) {
        return ERR_MEMORY;
    }
    return disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &edit->strands);
}

static void close_rows(struct sweep_edit *edit)
{
    if (edit->has_rows) {
        row_reader_close(&edit->rows);
        edit->has_rows = false;
    }
}

void sweep_edit_end(struct store *store)
{
    struct sweep_edit *edit = &store->sweep->edit;
    close_rows(edit);
    disk_iterator_close(edit->strands);
    edit->strands = NULL;
    if (edit->batch) {
        disk_batch_clear(edit->batch);
    }
    buffer_deinit(&edit->chunk); // one event can be very large
    buffer_deinit(&edit->plain);
}

void sweep_edit_deinit(struct sweep_edit *edit)
{
    disk_batch_free(edit->batch);
    version_vector_deinit(&edit->held);
    version_vector_deinit(&edit->damaged);
    buffer_deinit(&edit->thin);
    thin_scratch_deinit(&edit->scratch);
}

int sweep_note_damage(struct version_vector *damaged, struct event_id id)
{
    uint64_t known = version_vector_get(damaged, id.actor);
    return known != 0 && known <= id.counter ? 0
                                             : version_vector_set(damaged, id.actor, id.counter);
}

// --- Chunks --------------------------------------------------------------------------------------

static struct event_id id_of(const struct chunk_place *place)
{
    return (struct event_id){.counter = place->first, .actor = place->actor};
}

static void recent_ranges_add(struct recent_ranges *recent, struct done_range range)
{
    struct done_range *items = recent->items;
    if (range.actor == 0) {
        return;
    }
    if (items[0].actor != range.actor || items[0].first != range.first) {
        memmove(items + 1, items, (RECENT_RANGES - 1) * sizeof *items);
    }
    items[0] = range;
}

static void remember_range(struct sweep_edit *edit, const struct chunk_place *place)
{
    if (place->record.is_empty) {
        recent_ranges_add(&edit->found,
                          (struct done_range){place->actor, place->first, place->record.last});
    }
}

// A seek backwards into a range would pass the tombstones of all its chunks.
int sweep_edit_find(struct sweep_edit *edit, struct event_id id, struct chunk_place *place_out)
{
    for (size_t i = 0; i < RECENT_RANGES; i++) {
        const struct done_range *known = &edit->found.items[i];
        if (known->actor != id.actor || id.counter < known->first || id.counter > known->last) {
            continue;
        }
        int result = strand_find_from(edit->strands, id.actor, known->first, place_out);
        if (result == 0 && place_out->first <= id.counter && id.counter <= place_out->record.last) {
            return 0;
        }
    }
    int result = strand_find(edit->strands, id.actor, id.counter, place_out);
    if (result == 0) {
        remember_range(edit, place_out);
    }
    return result == 0 && place_out->record.last < id.counter ? STRAND_NONE : result;
}

// A seek backwards passes every version of a record, and `--last` rewrites records often.
int sweep_edit_look_up(struct store *store, struct event_id id, struct chunk_place *place_out)
{
    struct sweep_edit *edit = &store->sweep->edit;
    int result = strand_get(store->log, id, place_out);
    if (result == 0) {
        remember_range(edit, place_out);
    }
    return result == STRAND_NONE ? sweep_edit_find(edit, id, place_out) : result;
}

static int load_chunk(struct store *store, const struct chunk_place *place,
                      struct loaded_chunk *chunk)
{
    struct buffer *buffer = &store->sweep->edit.chunk;
    struct reason ignored;
    buffer_clear(buffer);
    int err = chunk_load(store, place->actor, place->first, buffer, &chunk->header, &ignored);
    if (err == 0 && chunk_last(&chunk->header) != place->record.last) {
        err = store_corrupt(store, place->actor, place->first, &ignored);
    }
    chunk->place = *place;
    chunk->bytes = buffer_bytes(buffer);
    chunk->is_unlisted = false;
    if (err == 0 && (chunk->header.flags & CHUNK_HAS_SYSTEM)) {
        struct bytes body;
        err = chunk_body(&chunk->header, chunk->bytes, &store->sweep->edit.plain, &body);
        chunk->is_unlisted = err == 0 && chunk_is_unlisted(&chunk->header, body);
    }
    return err;
}

// Returns 0 if the place has a sound and published empty range, STRAND_NONE if not, or ERR_*.
static int load_range(struct store *store, const struct chunk_place *place,
                      struct loaded_chunk *chunk)
{
    const struct version_vector *held = &store->sweep->edit.held;
    if (!place->record.is_empty || place->record.last > version_vector_get(held, place->actor)) {
        return STRAND_NONE;
    }
    int err = load_chunk(store, place, chunk);
    return err == ERR_CORRUPT || (err == 0 && !chunk_is_empty(&chunk->header)) ? STRAND_NONE : err;
}

// `events_left` is the number of the chunk's events that remain.
static void count_old(struct sweep_edit *edit, const struct loaded_chunk *chunk,
                      unsigned events_left)
{
    struct sweep_ledger *ledger = &edit->ledger;
    ledger->swept.chunks++;
    ledger->swept.events += chunk_events(&chunk->header);
    ledger->swept.system_events += chunk_system_events(&chunk->header);
    ledger->swept.bytes += chunk->header.plain_length;
    ledger->garbage_bytes += chunk->bytes.length + SWEEP_KEYS_BYTES;
    sweep_ledger_mark(ledger, &chunk->place);
    if (chunk->is_unlisted) {
        edit->removal_events += removal_chunks_set_timers(
            edit->log, edit->batch, id_of(&chunk->place), (uint8_t)events_left);
    } else if (chunk->header.flags & CHUNK_HAS_SYSTEM) {
        edit->removal_events += removal_chunks_set(edit->log, edit->batch, id_of(&chunk->place), 0);
    }
    edit->is_empty = false;
    edit->has_changed_chunks = true;
}

// Puts the chunk that edit.thin holds in the place of those that count_old has counted.
static void put_thin(struct sweep_edit *edit, const struct strand_record *record, bool is_unlisted)
{
    struct chunk_header header;
    struct totals *swept = &edit->ledger.swept;
    chunk_header_load(edit->thin.data, &header);
    strand_put_unlisted_chunk(edit->batch, &header, buffer_bytes(&edit->thin),
                              record->timestamp_ms_max, record->ordinal);
    if ((header.flags & CHUNK_HAS_SYSTEM) && !is_unlisted) {
        strand_list_system_chunk(edit->batch, (struct event_id){header.first, header.actor});
    }
    swept->chunks--;
    swept->events -= chunk_events(&header);
    swept->system_events -= chunk_system_events(&header);
    swept->bytes -= header.plain_length < swept->bytes ? header.plain_length : swept->bytes;
}

// --- Empty ranges --------------------------------------------------------------------------------

// A range overwrites the keys of its first chunk and the arrival of its last one. range_join
// deletes the other keys.
static void retire_chunk(struct sweep_edit *edit, const struct loaded_chunk *chunk)
{
    count_old(edit, chunk, 0);
    edit->ledger.tombstones++;
    if ((chunk->header.flags & CHUNK_HAS_SYSTEM) && !chunk->is_unlisted) {
        strand_unlist_system_chunk(edit->batch, &chunk->place);
    }
}

// Returns the range of a chunk, and retires the chunk unless it is an empty range already.
static struct open_range range_begin(struct sweep_edit *edit, const struct loaded_chunk *chunk)
{
    struct open_range open = {.range = empty_range_of(&chunk->header, chunk->bytes),
                              .first = *chunk,
                              .last = chunk->place.record,
                              .is_changed = !chunk_is_empty(&chunk->header)};
    if (open.is_changed) {
        retire_chunk(edit, chunk);
    }
    return open;
}

static bool range_precedes(const struct open_range *open, const struct open_range *next)
{
    return open->range.actor == next->range.actor && open->range.last == next->range.prev;
}

static void range_join(struct sweep_edit *edit, struct open_range *open,
                       const struct open_range *next)
{
    if (!open->is_changed) {
        retire_chunk(edit, &open->first);
    }
    if (!next->is_changed) {
        retire_chunk(edit, &next->first);
    }
    strand_delete_arrival(edit->batch, open->last.ordinal);
    strand_delete_place(edit->batch, &next->first.place);
    empty_range_join(&open->range, &next->range);
    open->last = next->last;
    open->is_changed = true;
}

// Puts the range into the batch if it is new, and forgets it.
static int range_put(struct sweep_edit *edit, struct open_range *open)
{
    if (open->is_changed) {
        buffer_clear(&edit->thin);
        if (empty_range_append(&edit->thin, &open->range)) {
            return ERR_MEMORY;
        }
        put_thin(edit, &open->last, false);
        const struct empty_range *range = &open->range;
        recent_ranges_add(&edit->written,
                          (struct done_range){range->actor, range->first, range->last});
    }
    *open = (struct open_range){0};
    return 0;
}

// A strand may fork where its spared events begin, and the search for a fork needs the hash there.
static bool may_join(const struct open_ranges *ranges, const struct open_range *open,
                     const struct open_range *next)
{
    bool may_fork =
        open->range.actor == ranges->spared.actor && open->range.last == ranges->spared.counter;
    return !may_fork && range_precedes(open, next) &&
           empty_range_may_join(&open->range, &next->range);
}

static int ranges_push(struct sweep_edit *edit, struct open_ranges *ranges,
                       const struct open_range *next)
{
    if (!may_join(ranges, &ranges->newest, next)) {
        int err = range_put(edit, &ranges->before);
        ranges->before = ranges->newest;
        ranges->newest = *next;
        return err;
    }
    range_join(edit, &ranges->newest, next);
    if (may_join(ranges, &ranges->before, &ranges->newest)) {
        range_join(edit, &ranges->before, &ranges->newest);
        ranges->newest = ranges->before;
        ranges->before = (struct open_range){0};
    }
    return 0;
}

// Adds the chunk that follows the newest range, if the disk has an empty range there.
static int ranges_push_right(struct store *store, struct open_ranges *ranges)
{
    struct sweep_edit *edit = &store->sweep->edit;
    const struct empty_range *newest = &ranges->newest.range;
    struct chunk_place place;
    struct loaded_chunk chunk;
    int result = newest->actor == 0
                     ? STRAND_NONE
                     : strand_find_from(edit->strands, newest->actor, newest->last + 1, &place);
    if (result == 0) {
        result = load_range(store, &place, &chunk);
    }
    if (result != 0) {
        return result == STRAND_NONE ? 0 : result;
    }
    const struct open_range next = range_begin(edit, &chunk);
    return range_precedes(&ranges->newest, &next) ? ranges_push(edit, ranges, &next) : 0;
}

// Adds the empty ranges that the disk has directly before `next`. There may be two of them.
static int ranges_push_left(struct store *store, struct open_ranges *ranges,
                            const struct open_range *next)
{
    struct sweep_edit *edit = &store->sweep->edit;
    const struct empty_range *newest = &ranges->newest.range;
    struct event_id prev = {.counter = next->range.prev, .actor = next->range.actor};
    uint64_t passed = newest->actor == prev.actor ? newest->last : 0;
    struct open_range found[2];
    size_t count = 0;
    int result = 0;
    while (result == 0 && count < 2 && prev.counter > passed) {
        struct chunk_place place;
        struct loaded_chunk chunk;
        result = sweep_edit_find(edit, prev, &place);
        if (result == 0) {
            result =
                place.record.last == prev.counter ? load_range(store, &place, &chunk) : STRAND_NONE;
        }
        if (result == 0) {
            found[count++] = range_begin(edit, &chunk);
            prev.counter = chunk.header.prev;
        }
    }
    while (result >= 0 && count > 0) {
        result = ranges_push(edit, ranges, &found[--count]);
    }
    return result < 0 ? result : 0;
}

// Adds a chunk of which nothing remains.
static int ranges_add(struct store *store, struct open_ranges *ranges,
                      const struct loaded_chunk *chunk)
{
    struct sweep_edit *edit = &store->sweep->edit;
    const struct open_range next = range_begin(edit, chunk);
    int err = range_precedes(&ranges->newest, &next) ? 0 : ranges_push_right(store, ranges);
    if (err == 0) {
        err = ranges_push_left(store, ranges, &next);
    }
    return err ? err : ranges_push(edit, ranges, &next);
}

static int ranges_finish(struct store *store, struct open_ranges *ranges)
{
    int err = ranges_push_right(store, ranges);
    if (err == 0) {
        err = range_put(&store->sweep->edit, &ranges->before);
    }
    return err ? err : range_put(&store->sweep->edit, &ranges->newest);
}

// --- Targets -------------------------------------------------------------------------------------

// Returns ERR_CORRUPT only while the chunk is still unchanged.
static int edit_chunk(struct store *store, struct open_ranges *ranges,
                      const struct chunk_place *place, uint64_t dropped, uint64_t met)
{
    struct sweep_edit *edit = &store->sweep->edit;
    struct loaded_chunk chunk;
    struct reason ignored;
    uint64_t gone;
    uint64_t stubs;
    int err = load_chunk(store, place, &chunk);
    if (err == 0) {
        err = chunk_hidden(store, UINT64_MAX, &chunk.header, chunk.bytes, &edit->plain, &gone,
                           &ignored);
    }
    if (err) {
        return err;
    }
    struct event_id missing = {.counter = met, .actor = place->actor};
    if (met != 0 && chunk.header.prev >= met && sweep_note_damage(&edit->damaged, missing)) {
        return ERR_MEMORY;
    }
    if (IS_PLANTED(PLANTED_SWEEP_TAKES_NEIGHBOUR) && !(chunk.header.flags & CHUNK_HAS_SYSTEM)) {
        gone |= (gone & ~chunk.header.gone) << 1;
    }
    gone = (gone | dropped) & chunk_positions(&chunk.header);
    err =
        sweep_choose_stubs(store, &chunk.header, chunk.bytes, place->record.ordinal, gone, &stubs);
    if (err == 0 && store_next_due_ms(store) != UINT64_MAX) {
        err = ttl_list_move(edit->batch, &chunk.header, chunk.bytes, gone, &edit->plain);
    }
    if (err) {
        return err;
    }
    if (gone == chunk_positions(&chunk.header) && stubs == 0) {
        err = ranges_add(store, ranges, &chunk);
        return err == ERR_CORRUPT ? ERR_IO : err;
    }
    if (gone == chunk.header.gone && stubs == chunk.header.stubs) {
        return 0;
    }
    buffer_clear(&edit->thin);
    err = thin_chunk_append(&edit->thin, &chunk.header, chunk.bytes, gone, stubs, &edit->scratch);
    if (err == 0) {
        count_old(edit, &chunk, chunk.header.count - (unsigned)__builtin_popcountll(gone));
        put_thin(edit, &place->record, chunk.is_unlisted);
    }
    return err;
}

static int target_compare(const void *a, const void *b)
{
    struct event_id first = ((const struct sweep_target *)a)->id;
    struct event_id second = ((const struct sweep_target *)b)->id;
    return first.actor != second.actor ? first.actor - second.actor
                                       : event_id_compare(first, second);
}

// Passes the targets from *at on that lie in this chunk, and returns the events that they drop.
static uint64_t take_targets(const struct sweep_targets *targets, const struct chunk_place *place,
                             size_t *at)
{
    uint64_t dropped = 0;
    for (; *at < targets->count; (*at)++) {
        const struct sweep_target *target = &targets->items[*at];
        if (target->id.actor != place->actor || target->id.counter > place->record.last) {
            break;
        }
        uint64_t position = target->id.counter - place->first;
        if (target->drops_event && position < CHUNK_EVENTS_MAX) {
            dropped |= (uint64_t)1 << position;
        }
    }
    return dropped;
}

int sweep_edit_chunks(struct store *store, struct sweep_targets *targets)
{
    struct sweep_edit *edit = &store->sweep->edit;
    struct open_ranges ranges = {0};
    int err = targets->count > 0 ? gone_read_spared(store, &ranges.spared) : 0;
    if (err && err != ERR_CORRUPT) {
        return err;
    }
    qsort(targets->items, targets->count, sizeof targets->items[0], target_compare);
    for (size_t at = 0; at < targets->count;) {
        struct event_id id = targets->items[at].id;
        struct chunk_place place;
        int result = version_vector_covers(&edit->held, id) ? sweep_edit_look_up(store, id, &place)
                                                            : STRAND_NONE;
        if (result == STRAND_NONE) {
            at++;
            continue;
        }
        if (result != 0) {
            return result;
        }
        uint64_t met = targets->items[at].met;
        uint64_t dropped = take_targets(targets, &place, &at);
        result = place.record.is_hollow ? 0 : edit_chunk(store, &ranges, &place, dropped, met);
        if (result == ERR_CORRUPT) {
            result = sweep_note_damage(&edit->damaged, id_of(&place));
        }
        if (result != 0) {
            return result;
        }
    }
    return ranges_finish(store, &ranges);
}

// --- Writing -------------------------------------------------------------------------------------

static bool lock_chunks(struct store *store)
{
    struct sweep *sweep = store->sweep;
    unsigned wait_ms = sweep->lock_wait_ms > 0 ? sweep->lock_wait_ms : LOCK_WAIT_MS_MIN;
    struct timespec until = store_deadline(CLOCK_REALTIME, wait_ms);
    if (pthread_rwlock_timedwrlock(&store->chunks_lock, &until) != 0) {
        sweep->lock_wait_ms = wait_ms < LOCK_WAIT_MS_MAX ? 2 * wait_ms : wait_ms;
        return false;
    }
    sweep->lock_wait_ms = 0;
    return true;
}

// Readers wait for the write, but not for its sync.
static int write_chunks(struct store *store)
{
    struct sweep *sweep = store->sweep;
    if (!lock_chunks(store)) {
        return SWEEP_AGAIN;
    }
    if (atomic_load(&sweep->repairs) != sweep->edit.repairs) {
        pthread_rwlock_unlock(&store->chunks_lock);
        return SWEEP_AGAIN;
    }
    store->sweep_writes++;
    struct timespec begun = store_deadline(CLOCK_MONOTONIC, 0);
    atomic_fetch_add(&sweep->chunk_writes, 1);
    int err = disk_write_and_unlock(store->log, sweep->edit.batch, &store->chunks_lock);
    atomic_fetch_add(&sweep->chunk_writes, 1);
    struct timespec ended = store_deadline(CLOCK_MONOTONIC, 0);
    sweep->write_ms = (uint64_t)((ended.tv_sec - begun.tv_sec) * 1000 +
                                 (ended.tv_nsec - begun.tv_nsec) / 1000000);
    return err;
}

int sweep_edit_write(struct store *store)
{
    struct sweep *sweep = store->sweep;
    struct sweep_edit *edit = &sweep->edit;
    close_rows(edit); // a reader that holds chunks_lock may be waiting for the index
    if (edit->is_empty) {
        sweep->ranges = edit->found;
        return 0;
    }
    sweep_ledger_put(edit->batch, &edit->ledger);
    if (edit->removal_events != 0) {
        removal_chunks_add_count(store->log, edit->batch, edit->removal_events);
    }
    int result =
        edit->has_changed_chunks ? write_chunks(store) : disk_write(store->log, edit->batch);
    if (result == ERR_IO) {
        sweep_fail_store(store, result);
    }
    if (result != 0) {
        return result;
    }
    if (edit->has_changed_chunks) {
        sweep->changed_ms = sweep->now_ms;
        sweep->ranges = edit->found;
        for (size_t i = RECENT_RANGES; i > 0; i--) {
            recent_ranges_add(&sweep->ranges, edit->written.items[i - 1]);
        }
    }
    if (edit->ledger.needs_erasure && !sweep->ledger.needs_erasure) {
        sweep->erase_ms = sweep->now_ms + SWEEP_ERASURE_DELAY_MS;
    }
    if (edit->revisit_ms < sweep->revisit_ms) {
        sweep->revisit_ms = edit->revisit_ms;
    }
    pthread_mutex_lock(&sweep->lock);
    sweep->ledger = edit->ledger;
    pthread_mutex_unlock(&sweep->lock);
    return 0;
}
