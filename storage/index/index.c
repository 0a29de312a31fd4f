// Opening reads one value, the state; everything else is found when it is wanted. An index whose
// state cannot be read, is of another format, or missing while other keys exist, is not repaired
// but emptied: the log has it all. The state is written first, so that an emptying which is cut
// goes on at the next start. Emptying takes the disk away under readers: between two of their
// calls, which is what the lock is for, and their cursors end with an error.

#include "storage/index/internal.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/planted.h"
#include "storage/index/row_tail.h"

enum {
    PART_EVENTS_MIN = 1 << (POSTING_WINDOW_BITS - 1),
    PART_EVENTS_MAX = 1 << (POSTING_WINDOW_BITS + 1),
    PLACE_EVENTS_MAX = IS_CHECKED ? 64 : 1 << 16,
};

static const struct name_table NO_TABLE;

static int put_state(struct index *index)
{
    struct buffer *value = &index->scratch.value;
    buffer_clear(value);
    int err = index_state_encode(&index->state, value);
    return err ? err : index_batch_put(index, INDEX_META, INDEX_STATE_KEY, buffer_bytes(value));
}

static int load_state(struct index *index)
{
    struct buffer value = {0};
    int result = disk_get(index->disk, INDEX_META, INDEX_STATE_KEY, &value);
    if (result == 0) {
        result = index_state_decode(buffer_bytes(&value), &index->state);
    }
    if (result == 0 && index_state_is_older(buffer_bytes(&value))) {
        result = put_state(index);
        result = result ? result : index_batch_write(index);
    }
    buffer_deinit(&value);
    return result;
}

// If a crash has cut a part, the index continues with the next part number. Readers find blocks
// only through the places of the state, so they never see the blocks of the cut part.
static int skip_cut_part(struct index *index)
{
    struct buffer value = {0};
    uint32_t part = 0;
    int result = disk_get(index->disk, INDEX_META, INDEX_INTENT_KEY, &value);
    if (result == 0) {
        result = index_intent_decode(buffer_bytes(&value), &part);
    }
    buffer_deinit(&value);
    if (result != 0 || part < index->state.parts) {
        return result == DISK_NOT_FOUND ? 0 : result;
    }
    if (part > index->state.parts) {
        return ERR_CORRUPT; // a later part was begun than the state knows of
    }
    index->state.parts++;
    result = put_state(index);
    return result ? result : index_batch_write(index);
}

static int is_disk_empty(struct index *index, bool *is_empty_out)
{
    bool is_empty = true;
    for (unsigned family = 0; family < INDEX_FAMILIES; family++) {
        struct disk_iterator *iterator;
        int err = disk_iterator_open(index->disk, family, DISK_READ_POINT, &iterator);
        if (err) {
            return err;
        }
        disk_iterator_seek(iterator, bytes_of("", 0));
        is_empty = is_empty && !disk_iterator_is_valid(iterator);
        err = disk_iterator_status(iterator);
        disk_iterator_close(iterator);
        if (err) {
            return err;
        }
    }
    *is_empty_out = is_empty;
    return 0;
}

// Begins in memory where the state ends.
static int begin_at_state(struct index *index)
{
    accumulator_clear(&index->added);
    name_table_deinit(&index->known);
    name_table_deinit(&index->fresh);
    buffer_clear(&index->fresh_names);
    index->added.ordinal = index->state.ordinal;
    index->names_next = index->state.names;
    index->numbering++;
    index->known_is_complete = index->state.names == 0;
    index->has_later_names = true;
    buffer_deinit(&index->system_names.bits);
    index->system_names = (struct system_names){.is_stale = true};
    emptied_clear(&index->emptied);
    int err = index_sheet_load(index);
    err = err ? err : version_vector_copy(&index->added.vector, &index->state.vector);
    err = err ? err : name_table_init(&index->known, index->memory_bytes_max / 2);
    err = err ? err : name_table_init(&index->fresh, 0);
    err = err ? err : index_rows_begin(index);
    struct index_view *view;
    err = err ? err : index_view_new(index, NULL, 0, &view);
    if (!err) {
        index_view_publish(index, view);
        index_account(index);
    }
    return err;
}

static int begin_anew(struct index *index)
{
    index_state_deinit(&index->state);
    index->rows.newest = (struct event_id){0};
    int err = put_state(index);
    err = err ? err : index_batch_put(index, INDEX_NAMESPACES, INDEX_NAMES_END, bytes_of("", 0));
    err = err ? err : index_batch_write(index);
    err = err ? err : key_table_open(index);
    return err ? err : begin_at_state(index);
}

// The attributes must forget the old disk even after an error. Returns the first error.
static int reload_attributes(struct index *index, int err, struct reason *reason)
{
    if (index_attributes_reload(index) != 0 && !err) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    return err;
}

int index_reset(struct index *index, struct reason *reason)
{
    pthread_rwlock_wrlock(&index->disk_lock);
    index->generation++;
    disk_batch_clear(index->scratch.batch);
    index->scratch.batch_keys = 0;
    int err = disk_empty(index->disk, reason);
    if (!err) {
        err = begin_anew(index);
        err = err ? reason_set(reason, err, "%s", err_text(err)) : 0;
    }
    err = reload_attributes(index, err, reason);
    index->failed = err;
    pthread_rwlock_unlock(&index->disk_lock);
    return err;
}

int index_replace(struct index *index, struct disk *spare, struct reason *reason)
{
    pthread_rwlock_wrlock(&index->disk_lock);
    index->generation++;
    int err = disk_take_spare(index->disk, spare, reason);
    if (!err) {
        err = key_table_open(index);
        err = err ? err : index_resume(index);
        err = err ? reason_set(reason, err, "%s", err_text(err)) : 0;
    }
    err = reload_attributes(index, err, reason);
    index->failed = err;
    pthread_rwlock_unlock(&index->disk_lock);
    return err;
}

int index_read_begin(struct index *index, uint32_t generation)
{
    pthread_rwlock_rdlock(&index->disk_lock);
    if (index->generation == generation) {
        return 0;
    }
    pthread_rwlock_unlock(&index->disk_lock);
    return ERR_CLOSED;
}

uint32_t index_read_begin_new(struct index *index)
{
    pthread_rwlock_rdlock(&index->disk_lock);
    return index->generation;
}

void index_read_end(struct index *index)
{
    pthread_rwlock_unlock(&index->disk_lock);
}

int index_resume(struct index *index)
{
    struct index_state state = {0};
    struct buffer value = {0};
    int result = disk_get(index->disk, INDEX_META, INDEX_STATE_KEY, &value);
    if (result == 0) {
        result = index_state_decode(buffer_bytes(&value), &state);
    }
    buffer_deinit(&value);
    if (result == 0) {
        struct index_state before = index->state;
        index->state = state;
        state = before;
        disk_batch_clear(index->scratch.batch);
        index->scratch.batch_keys = 0;
        result = skip_cut_part(index);
    }
    index_state_deinit(&state);
    if (result == 0) {
        result = index_rows_load(index);
    }
    if (result == 0) {
        result = begin_at_state(index);
    }
    result = result == DISK_NOT_FOUND ? ERR_CORRUPT : result;
    index->failed = result;
    return result;
}

// Readers rely on the tail of rows being newer than the disk, also after a passed chunk is added.
int index_put_note(struct index *index, struct bytes note)
{
    int err = index_rows_write(index);
    err = err ? err : index_batch_put(index, INDEX_META, INDEX_NOTE_KEY, note);
    return err ? err : index_batch_write(index);
}

int index_get_note(struct index *index, struct buffer *note_out)
{
    return disk_get(index->disk, INDEX_META, INDEX_NOTE_KEY, note_out);
}

static int recover(struct index *index)
{
    bool is_new = false;
    int result = load_state(index);
    if (result == 0) {
        result = skip_cut_part(index);
    } else if (result == DISK_NOT_FOUND) {
        result = is_disk_empty(index, &is_new);
        if (result == 0) {
            return is_new ? begin_anew(index) : ERR_CORRUPT;
        }
    }
    if (result == 0) {
        result = index_rows_load(index);
    }
    if (result == 0) {
        result = key_table_open(index);
    }
    return result ? result : begin_at_state(index);
}

// Readers go on while it is emptied, so the one who empties must not wait for them forever.
static void disk_lock_init(pthread_rwlock_t *lock)
{
    pthread_rwlockattr_t attributes;
    pthread_rwlockattr_init(&attributes);
    pthread_rwlockattr_setkind_np(&attributes, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    pthread_rwlock_init(lock, &attributes);
    pthread_rwlockattr_destroy(&attributes);
}

int index_open(struct disk *disk, uint64_t memory_bytes_max, uint64_t seed,
               struct index **index_out, struct reason *emptied_out)
{
    struct index *index = calloc(1, sizeof *index);
    if (!index) {
        return ERR_MEMORY;
    }
    reason_clear(emptied_out);
    index->disk = disk;
    index->memory_bytes_max = memory_bytes_max;
    index->seed = seed;
    index->part_events_min = PART_EVENTS_MIN;
    index->part_events_max = PART_EVENTS_MAX;
    index->place_events_max = PLACE_EVENTS_MAX;
    index->known = NO_TABLE;
    index->fresh = NO_TABLE;
    attribute_index_init(&index->attributes, memory_bytes_max);
    pthread_mutex_init(&index->lock, NULL);
    disk_lock_init(&index->disk_lock);
    index->scratch.batch = disk_batch_new(disk);
    int err = index->scratch.batch ? begin_at_state(index) : ERR_MEMORY; // something to show
    err = err ? err : recover(index);
    if (err && err != ERR_MEMORY) {
        struct reason why_not;
        reason_set(emptied_out, err, "%s", err_text(err));
        err = index_reset(index, &why_not);
        if (err && err != ERR_MEMORY) {
            *emptied_out = why_not;
            err = 0;
        }
    }
    if (err) {
        index_close(index);
        return err;
    }
    *index_out = index;
    return 0;
}

bool index_has_failed(const struct index *index)
{
    return index->failed != 0;
}

void index_close(struct index *index)
{
    if (!index) {
        return;
    }
    index_view_release(index, index->view);
    pthread_mutex_destroy(&index->lock);
    pthread_rwlock_destroy(&index->disk_lock);
    index_state_deinit(&index->state);
    sheet_unref(index->sheet);
    accumulator_deinit(&index->added);
    name_table_deinit(&index->known);
    name_table_deinit(&index->fresh);
    buffer_deinit(&index->fresh_names);
    buffer_deinit(&index->number_value);
    buffer_deinit(&index->census.next);
    index_rows_deinit(&index->rows);
    buffer_deinit(&index->system_names.bits);
    emptied_deinit(&index->emptied);
    attribute_index_deinit(&index->attributes);
    struct part_scratch *scratch = &index->scratch;
    free(scratch->events[0]);
    free(scratch->events[1]);
    free(scratch->touches);
    posting_builder_deinit(&scratch->shared);
    posting_builder_deinit(&scratch->own);
    buffer_deinit(&scratch->value);
    if (scratch->batch) {
        disk_batch_free(scratch->batch);
    }
    free(index);
}

uint64_t index_ordinal(const struct index *index)
{
    return atomic_load_explicit(&index->ordinal, memory_order_acquire);
}

uint64_t index_added_ordinal(const struct index *index)
{
    return index->added.ordinal;
}

uint64_t index_events(const struct index *index)
{
    return index->view->state.events;
}

uint64_t index_namespaces_count(const struct index *index)
{
    return atomic_load_explicit(&index->namespaces, memory_order_relaxed);
}

uint64_t index_memory_bytes(const struct index *index)
{
    return atomic_load_explicit(&index->memory_bytes, memory_order_relaxed);
}

uint64_t index_disk_memory_bytes(struct index *index)
{
    uint64_t bytes = 0;
    if (pthread_rwlock_tryrdlock(&index->disk_lock) == 0) {
        bytes = disk_memory_bytes(index->disk);
        pthread_rwlock_unlock(&index->disk_lock);
    }
    return bytes;
}

void index_account(struct index *index)
{
    const struct part_scratch *scratch = &index->scratch;
    uint64_t bytes = accumulator_bytes(&index->added) + name_table_bytes(&index->known) +
                     name_table_bytes(&index->fresh) + index->fresh_names.capacity +
                     2 * scratch->events_capacity * sizeof *scratch->events[0] +
                     scratch->touches_capacity * sizeof *scratch->touches +
                     scratch->shared.sections.capacity + scratch->own.sections.capacity +
                     scratch->value.capacity + row_tail_bytes(index->rows.tail) +
                     key_table_bytes(&index->rows.keys) + attribute_index_bytes(&index->attributes);
    for (uint32_t i = 0; i < index->view->segments_count; i++) {
        const struct tail_segment *segment = index->view->segments[i];
        bytes += segment->events_count * sizeof *segment->events +
                 segment->chunks_count * sizeof *segment->chunks;
    }
    atomic_store_explicit(&index->memory_bytes, bytes, memory_order_relaxed);
}
