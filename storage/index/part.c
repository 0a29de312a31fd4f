// A part is everything accumulated, place by place, sorted by number: one pass over it builds
// the blocks. A namespace with many events in a place gets a block of its own, so that reading one
// with few events does not read past those with many; the others of a group share one, which names
// those, and is there even if nothing else is in it.
//
// Thinly filled windows share a place, so that a read costs no more when the counters jump. A
// cursor must read all the places that overlap its position, so they must be few. Therefore a place
// crosses a gap only where one of its actors does: the parts divide each actor's counters among
// them, so no more places reach across a window than there are actors. Otherwise each part would
// reach from a backlog to the newest events.
//
// Order of writing: rows, intent, names, blocks, sheets of places, state. A crash can leave a
// prefix of that. The next run puts the same chunks into a part with a new number.

#include "storage/index/internal.h"

#include <assert.h>
#include <stdlib.h>

enum { OWN_BLOCK_EVENTS_MIN = 32 };

// One place of the part that is written.
struct part_place {
    struct index *index;
    struct window_span windows;
    const struct chunk_record *chunks;
    size_t chunks_count;
    uint64_t timestamp_base_ms;
    uint16_t actor; // 0: several
};

static int scratch_reserve(struct part_scratch *scratch, size_t events)
{
    if (events <= scratch->events_capacity) {
        return 0;
    }
    size_t capacity = events + events / 4;
    scratch->events_capacity = 0;
    for (int i = 0; i < 2; i++) {
        free(scratch->events[i]);
        scratch->events[i] = malloc(capacity * sizeof *scratch->events[i]);
    }
    if (!scratch->events[0] || !scratch->events[1]) {
        return ERR_MEMORY;
    }
    scratch->events_capacity = capacity;
    return 0;
}

static int touches_reserve(struct part_scratch *scratch, size_t count)
{
    if (count <= scratch->touches_capacity) {
        return 0;
    }
    size_t capacity = count + count / 2 + 64;
    struct posting_touch *touches = realloc(scratch->touches, capacity * sizeof *touches);
    if (!touches) {
        return ERR_MEMORY;
    }
    scratch->touches = touches;
    scratch->touches_capacity = capacity;
    return 0;
}

static int block_put(const struct part_place *place, const struct posting_builder *builder,
                     uint32_t group, uint16_t slot)
{
    struct index *index = place->index;
    struct posting_key key = {
        .group = group,
        .slot = slot,
        .window = place->windows.first,
        .part = index->state.parts,
    };
    uint8_t key_bytes[POSTING_KEY_LENGTH];
    posting_key_encode(&key, key_bytes);
    int err = posting_builder_finish(builder, &index->scratch.value);
    if (err) {
        return err;
    }
    return index_batch_put(index, INDEX_POSTINGS, bytes_of(key_bytes, sizeof key_bytes),
                           buffer_bytes(&index->scratch.value));
}

// The events of one number into one block's next section.
static int section_add(const struct part_place *place, struct posting_builder *builder,
                       const struct event_record *events, size_t count)
{
    struct part_scratch *scratch = &place->index->scratch;
    int err = touches_reserve(scratch, count);
    if (err) {
        return err;
    }
    size_t touches_count = 0;
    uint64_t bytes = 0;
    uint32_t chunk_before = UINT32_MAX;
    for (size_t i = 0; i < count; i++) {
        uint32_t chunk_at = events[i].place >> 6;
        if (chunk_at != chunk_before) {
            const struct chunk_record *chunk = &place->chunks[chunk_at];
            scratch->touches[touches_count++] = (struct posting_touch){
                .hit = {.first = chunk->first, .actor = chunk->actor},
                .timestamp_ms = chunk->timestamp_ms,
            };
            chunk_before = chunk_at;
        }
        scratch->touches[touches_count - 1].hit.positions |= (uint64_t)1 << (events[i].place & 63);
        bytes += events[i].bytes;
    }
    uint8_t member = (uint8_t)(events[0].number % GROUP_MEMBERS);
    return posting_builder_add(builder, member, scratch->touches, touches_count, bytes);
}

static int own_block_write(const struct part_place *place, const struct event_record *events,
                           size_t count)
{
    posting_builder_add_own(&place->index->scratch.shared,
                            (uint8_t)(events[0].number % GROUP_MEMBERS));
    struct posting_builder *own = &place->index->scratch.own;
    uint32_t group = events[0].number / GROUP_MEMBERS;
    uint16_t slot = (uint16_t)(POSTING_SLOT_OWN + events[0].number % GROUP_MEMBERS);
    posting_builder_begin(own, place->windows, place->timestamp_base_ms, place->actor);
    int err = section_add(place, own, events, count);
    return err ? err : block_put(place, own, group, slot);
}

static int shared_block_end(const struct part_place *place, uint32_t group)
{
    struct posting_builder *shared = &place->index->scratch.shared;
    struct sheet *sheet = place->index->scratch.sheet;
    int err = 0;
    if (shared->members_count + shared->own_count > 0) {
        sheet->blocks[group] |= (uint64_t)1 << (sheet->places_count - 1);
        err = block_put(place, shared, group, POSTING_SLOT_SHARED);
    }
    posting_builder_begin(shared, place->windows, place->timestamp_base_ms, place->actor);
    return err;
}

static int blocks_write(const struct part_place *place, const struct event_record *events,
                        size_t count)
{
    struct posting_builder *shared = &place->index->scratch.shared;
    uint32_t group = 0;
    posting_builder_begin(shared, place->windows, place->timestamp_base_ms, place->actor);
    size_t i = 0;
    while (i < count) {
        uint32_t number = events[i].number;
        size_t end = i + 1;
        while (end < count && events[end].number == number) {
            end++;
        }
        int err = 0;
        if (number / GROUP_MEMBERS != group) {
            err = shared_block_end(place, group);
            group = number / GROUP_MEMBERS;
        }
        if (!err) {
            err = end - i >= OWN_BLOCK_EVENTS_MIN ? own_block_write(place, events + i, end - i)
                                                  : section_add(place, shared, events + i, end - i);
        }
        if (err) {
            return err;
        }
        i = end;
    }
    return shared_block_end(place, group);
}

static int place_write(struct index *index, struct window_span windows,
                       const struct chunk_record *chunks, size_t count)
{
    struct part_place place = {
        .index = index,
        .windows = windows,
        .chunks = chunks,
        .chunks_count = count,
        .timestamp_base_ms = UINT64_MAX,
        .actor = chunks[0].actor,
    };
    size_t events = 0;
    for (size_t i = 0; i < count; i++) {
        events += chunks[i].count;
        if (chunks[i].timestamp_ms < place.timestamp_base_ms) {
            place.timestamp_base_ms = chunks[i].timestamp_ms;
        }
        if (chunks[i].actor != place.actor) {
            place.actor = 0;
        }
    }
    struct part_scratch *scratch = &index->scratch;
    int err = scratch_reserve(scratch, events);
    if (err) {
        return err;
    }
    struct event_record *sorted = event_records_sort(index->added.events, chunks, count,
                                                     scratch->events[0], scratch->events[1]);
    return blocks_write(&place, sorted, events);
}

// Begins a place in the last sheet, or in a new one.
static int place_begin(struct index *index, struct index_state *state, struct window_span windows)
{
    struct block_place place = {.windows = windows, .part = index->state.parts};
    struct sheet *sheet = index->scratch.sheet;
    if (sheet->places_count == SHEET_PLACES) {
        int err = index_sheet_put(index, state->sheets_count, sheet);
        err = err ? err : index_state_add_sheet(state, &sheet->bounds);
        index->scratch.sheet = err ? NULL : sheet_new(NULL, sheet->bounds.groups);
        sheet_unref(sheet);
        if (!index->scratch.sheet) {
            return err ? err : ERR_MEMORY;
        }
    }
    sheet_add(index->scratch.sheet, &place);
    state->has_wide_places |= windows.last > windows.first;
    return 0;
}

static uint64_t window_of(const struct chunk_record *chunk)
{
    return chunk->first >> POSTING_WINDOW_BITS;
}

// The counter up to which the chunk's actor goes on in this part. A chunk that was passed over in
// an earlier part stands alone.
static uint64_t reach_of(const struct index *index, const struct chunk_record *chunk)
{
    bool is_late = chunk->first <= version_vector_get(&index->state.vector, chunk->actor);
    return is_late ? chunk->first : version_vector_get(&index->added.vector, chunk->actor);
}

// How many of these sorted chunks the next place takes: one or more whole windows.
static size_t place_length(const struct index *index, const struct chunk_record *chunks,
                           size_t count)
{
    size_t length = 0;
    size_t events = 0;
    uint64_t reach = chunks[0].first;
    while (length < count && chunks[length].first <= reach) {
        size_t end = length;
        for (; end < count && window_of(&chunks[end]) == window_of(&chunks[length]); end++) {
            uint64_t own = reach_of(index, &chunks[end]);
            reach = own > reach ? own : reach;
            events += chunks[end].count;
        }
        if (length > 0 && events > index->place_events_max) {
            break;
        }
        length = end;
    }
    assert(length > 0);
    return length;
}

static int places_write(struct index *index, struct index_state *state)
{
    struct chunk_record *chunks = index->added.chunks;
    size_t count = index->added.chunks_count;
    chunk_records_sort(chunks, count);
    while (count > 0) {
        size_t length = place_length(index, chunks, count);
        struct window_span windows = {window_of(&chunks[0]), window_of(&chunks[length - 1])};
        int err = place_begin(index, state, windows);
        err = err ? err : place_write(index, windows, chunks, length);
        if (err) {
            return err;
        }
        chunks += length;
        count -= length;
    }
    return 0;
}

static int intent_put(struct index *index)
{
    buffer_clear(&index->scratch.value);
    int err = index_intent_encode(index->state.parts, &index->scratch.value);
    return err ? err
               : index_batch_put(index, INDEX_META, INDEX_INTENT_KEY,
                                 buffer_bytes(&index->scratch.value));
}

static int state_put(struct index *index, struct index_state *state)
{
    const struct accumulator *added = &index->added;
    state->ordinal = added->ordinal;
    state->parts++;
    state->names = index->names_next;
    state->events += added->events_count;
    state->chunks += added->chunks_count;
    state->places_count = index->scratch.sheet->places_count;
    int err = version_vector_copy(&state->vector, &added->vector);
    buffer_clear(&index->scratch.value);
    err = err ? err : index_state_encode(state, &index->scratch.value);
    err = err ? err : index_batch_write(index); // the state and the note are one batch
    if (err) {
        return err;
    }
    struct disk_batch *batch = index->scratch.batch;
    disk_batch_put(batch, INDEX_META, INDEX_STATE_KEY, buffer_bytes(&index->scratch.value));
    if (index->scratch.note != NULL) {
        disk_batch_put(batch, INDEX_META, INDEX_NOTE_KEY, *index->scratch.note);
    }
    err = disk_write(index->disk, batch);
    disk_batch_clear(batch);
    return err;
}

// Writes the part; *state becomes what it leaves.
static int part_put(struct index *index, struct index_state *state)
{
    assert(index->state.parts < UINT32_MAX);
    struct part_scratch *scratch = &index->scratch;
    int err = index_rows_write(index);
    if (err) {
        return err;
    }
    err = index_state_copy(state, &index->state);
    scratch->sheet = err ? NULL : sheet_new(index->sheet, groups_of_names(index->names_next));
    err = err || scratch->sheet ? err : ERR_MEMORY;
    err = err ? err : intent_put(index);
    err = err ? err : index_numbers_put(index);
    err = err ? err : places_write(index, state);
    err = err ? err : index_sheet_put(index, state->sheets_count, scratch->sheet);
    return err ? err : state_put(index, state);
}

int index_part_write(struct index *index)
{
    struct index_state state = {0};
    struct index_view *view = NULL;
    index_revive_names(index);
    int err = part_put(index, &state);
    err = err ? err : index_numbers_settle(index);
    if (!err) {
        struct index_state before = index->state;
        index->state = state;
        state = before;
        struct sheet *sheet = index->sheet;
        index->sheet = index->scratch.sheet;
        index->scratch.sheet = sheet;
        accumulator_clear(&index->added);
        err = index_view_new(index, NULL, 0, &view);
    }
    index_state_deinit(&state);
    sheet_unref(index->scratch.sheet);
    index->scratch.sheet = NULL;
    if (!err) {
        index_view_publish(index, view);
        err = index_fold(index);
    }
    index->failed = err;
    return err;
}
