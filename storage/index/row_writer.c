// A row follows from its chunk alone, so rows need no part. Runs and keys are gathered in the tail,
// which takes an eighth of the indexer's memory, and are written many to a value. The rows of named
// producers and timers are written at once. All reach the disk before the state that covers their
// chunk. A crash can leave rows above the state: readers skip those until the chunk is added again.
//
// Such rows would be wrong if the log had lost their chunk. So the newest chunk with rows is noted
// before its rows, and a start compares that note with the log.

#include "storage/index/internal.h"

#include <assert.h>

#include "proto/base/planted.h"
#include "storage/index/calendar.h"
#include "storage/index/row_tail.h"
#include "storage/numbered_names.h"
#include "storage/timer_key.h"

static const struct bytes NEWEST_ROW_KEY = {.data = (const uint8_t *)"newest row", .length = 10};

int index_rows_load(struct index *index)
{
    struct buffer value = {0};
    struct row row = {0};
    int result = disk_get(index->disk, INDEX_META, NEWEST_ROW_KEY, &value);
    if (result == 0) {
        result = row_decode(NEWEST_ROW_KEY, buffer_bytes(&value), &row);
    }
    buffer_deinit(&value);
    index->rows.newest = row.id;
    index->rows.is_newest_noted = true;
    if (result == 0) {
        atomic_store(&index->rows.has_any, true);
    }
    return result == DISK_NOT_FOUND ? 0 : result;
}

void index_report_names(struct index *index, struct numbered_names *names)
{
    index->rows.names = names;
}

void index_report_doubled_keys(struct index *index, struct buffer *doubled)
{
    index->rows.doubled = doubled;
}

int index_list_numbered(struct index *index, struct buffer *next, size_t count_max)
{
    assert(index->rows.names);
    struct disk_iterator *rows;
    int err = disk_iterator_open(index->disk, INDEX_ROWS, DISK_READ_POINT, &rows);
    if (err) {
        return err;
    }
    disk_iterator_seek(rows, next->length > 0 ? buffer_bytes(next) : bytes_of_text("n"));
    buffer_clear(next);
    for (size_t count = 0; disk_iterator_is_valid(rows); count++) {
        struct bytes name = row_key_numbered_name(disk_iterator_key(rows));
        if (name.length == 0) {
            break;
        }
        if (count == count_max) {
            err = buffer_append(next, disk_iterator_key(rows));
            break;
        }
        numbered_names_add(index->rows.names, name);
        disk_iterator_next(rows);
    }
    err = err ? err : disk_iterator_status(rows);
    disk_iterator_close(rows);
    return err;
}

static int put(struct index *index, unsigned family, struct bytes key, const struct row *row)
{
    uint8_t value[ROW_VALUE_BYTES_MAX];
    return index_batch_put(index, family, key, row_encode(key, row, value));
}

static int note_newest(struct index *index)
{
    if (index->rows.is_newest_noted || event_id_is_none(index->rows.newest)) {
        return 0;
    }
    index->rows.is_newest_noted = true;
    return put(index, INDEX_META, NEWEST_ROW_KEY, &(struct row){.id = index->rows.newest});
}

// --- The tail ----------------------------------------------------------------------------------

// The caller holds the index's lock.
static void show_tail(struct index_rows *rows)
{
    if (rows->shown_tail != rows->tail) {
        row_tail_unref(rows->shown_tail);
        rows->shown_tail = row_tail_ref(rows->tail);
    }
}

static int put_block(void *index, struct bytes name, const struct run_block *block)
{
    struct row_key key;
    uint8_t value[RUN_BLOCK_BYTES_MAX];
    row_key_of_block(&key, name, block->runs[0].number, block->runs[0].id.actor);
    return index_batch_put(index, INDEX_ROWS, row_key_bytes(&key),
                           run_block_encode(row_key_bytes(&key), block, value));
}

int index_rows_write(struct index *index)
{
    struct row_tail *tail = index->rows.tail;
    if (!tail) {
        return 0;
    }
    int err = note_newest(index);
    if (!err) {
        err = key_table_put(index, tail);
    }
    if (!err) {
        err = row_tail_each_block(tail, put_block, index);
    }
    if (!err) {
        err = index_batch_write(index);
    }
    if (err) {
        return err;
    }
    index->rows.tail = NULL;
    pthread_mutex_lock(&index->lock);
    show_tail(&index->rows);
    pthread_mutex_unlock(&index->lock);
    row_tail_unref(tail);
    return 0;
}

static int add_to_tail(struct row_tail *tail, const struct key_row *added)
{
    return added->key ? row_tail_add_key(tail, added)
                      : row_tail_add_run(tail, added->name, &added->row);
}

// Adds a key, or without one a run.
static int gather_key(struct index *index, const struct key_row *added)
{
    struct index_rows *rows = &index->rows;
    if (rows->tail && add_to_tail(rows->tail, added) == 0) {
        return 0;
    }
    int result = index_rows_write(index);
    if (result != 0) {
        return result;
    }
    // The simulator's tail is tiny, so that its short runs write rows.
    size_t bytes_max = IS_CHECKED ? 0 : index->memory_bytes_max / 8;
    rows->tail = row_tail_new(bytes_max, added->row.id.actor, index->seed);
    if (!rows->tail) {
        return ERR_MEMORY;
    }
    result = add_to_tail(rows->tail, added);
    assert(result == 0);
    return 0;
}

// --- The rows of a chunk -----------------------------------------------------------------------

// A log loses the chunks that have arrived last, whatever their ids.
static void note_chunk(struct index *index, const struct chunk_header *header)
{
    struct index_rows *rows = &index->rows;
    struct event_id last = {.counter = chunk_last(header), .actor = header->actor};
    if (event_id_compare(last, rows->newest) > 0 ||
        (last.actor != rows->newest.actor && !version_vector_covers(&index->added.vector, last))) {
        rows->newest = last;
        rows->is_newest_noted = false;
        atomic_store(&rows->has_any, true);
    }
    rows->has_new = true;
}

// The reader sees the chunks before this one, also those whose rows are not shown yet.
static int report_doubled_key(struct index *index, struct key_row key)
{
    const struct event_id id = key.row.id;
    const struct row_reader reader = {
        .index = index, .tail = index->rows.tail, .watermark.vector = index->added.vector};
    int result = index->rows.doubled ? key_table_find(&reader, &key) : KEY_NOT_FOUND;
    if (result == 0 && key.row.id.actor != id.actor) {
        const struct doubled_key pair = {.earlier = key.row.id, .later = id};
        return buffer_append(index->rows.doubled, bytes_of(&pair, sizeof pair));
    }
    return result < 0 ? result : 0;
}

static int add_request(struct index *index, struct bytes name, const struct event_origin *origin,
                       struct row row)
{
    row.count = origin->count;
    if (origin->kind == PRODUCER_KEY) {
        assert(origin->producer.length == KEY_HASH_LENGTH);
        struct key_row key = {.name = name, .key = origin->producer.data, .row = row};
        key.hash = key_row_hash(&index->rows.keys, name, key.key);
        index->rows.keys.loads_due++;
        int err = row.id.actor < SERIES_ACTOR_MIN ? report_doubled_key(index, key) : 0;
        return err ? err : gather_key(index, &key);
    }
    int err = note_newest(index);
    if (err) {
        return err;
    }
    row.epoch = origin->epoch;
    row.sequence = origin->sequence;
    struct row_key key;
    row_key_of_producer(&key, name, origin->producer, row.id);
    return put(index, INDEX_ROWS, row_key_bytes(&key), &row);
}

// Neighbouring events of one namespace with consecutive numbers and the same time.
struct number_run {
    struct bytes name;
    struct row last; // its count is the run's; 0: there is no run
};

static int run_end(struct index *index, const struct chunk_header *header, struct number_run *run)
{
    if (run->last.count == 0) {
        return 0;
    }
    note_chunk(index, header);
    int err = gather_key(index, &(struct key_row){.name = run->name, .row = run->last});
    run->last.count = 0;
    return err;
}

static int add_event(struct index *index, const struct chunk_header *header, struct event_id id,
                     const struct event *event, struct number_run *run)
{
    struct event_number number = {0};
    bool has_number = event_number_of(event, &number);
    struct row row = {.id = id, .number = number.number, .time_ms = number.time_ms};
    bool continues_run = has_number && row.number == run->last.number + 1 &&
                         row.time_ms == run->last.time_ms && bytes_equal(event->name, run->name);
    int err = continues_run ? 0 : run_end(index, header, run);
    if (err) {
        return err;
    }
    if (has_number) {
        row.count = run->last.count + 1;
        *run = (struct number_run){.name = event->name, .last = row};
    }
    struct event_origin origin;
    if (!event_origin_of(event, &origin)) {
        return 0;
    }
    note_chunk(index, header);
    return add_request(index, event->name, &origin, row);
}

// A timer's key counts in its target. The stub of a SET has only that key.
static int add_system_event(struct index *index, const struct chunk_header *header,
                            struct event_id id, const struct event *event)
{
    const struct bytes target = timer_target_of(event->name);
    struct timer_note note;
    bool is_note = timer_note_decode(event, &note);
    if (!is_note && target.length == 0) {
        return 0;
    }
    note_chunk(index, header);
    index->added.timer_records++;
    int err = note_newest(index);
    if (err || is_note) {
        return err ? err : calendar_put_note(index, &note, id);
    }
    struct timer_row timer;
    if (timer_set_decode(event, id, &timer)) {
        err = calendar_put_set(index, &timer, header->first, (uint32_t)event->encoded.length);
    }
    struct event_origin origin;
    if (err == 0 && event_origin_of(event, &origin)) {
        err = add_request(index, target, &origin, timer_key_row(id));
    }
    return err;
}

int index_rows_add(struct index *index, const struct chunk_header *header, struct bytes body,
                   bool may_have_local_keys)
{
    bool is_series = header->actor >= SERIES_ACTOR_MIN;
    index->rows.is_inside_slot = is_series && header->open > 0;
    if (!is_series && (!may_have_local_keys || (header->flags & CHUNK_HAS_SYSTEM))) {
        return 0;
    }
    struct number_run run = {0};
    for (uint16_t i = 0; i < header->count; i++) {
        struct event_id id = {.counter = header->first + i, .actor = header->actor};
        struct event event;
        event_next_trusted(&body, &event);
        int err = header->flags & CHUNK_HAS_SYSTEM ? add_system_event(index, header, id, &event)
                                                   : add_event(index, header, id, &event, &run);
        if (err) {
            return err;
        }
    }
    return run_end(index, header, &run);
}

// --- The watermark -----------------------------------------------------------------------------

static int publish(struct index *index, bool is_usable)
{
    struct row_watermark *shown = &index->rows.shown;
    pthread_mutex_lock(&index->lock);
    int err = version_vector_copy(&shown->vector, &index->added.vector);
    if (!err) {
        show_tail(&index->rows);
        shown->ordinal = index->added.ordinal;
        shown->names = index->names_next;
        shown->numbering = index->numbering;
        shown->is_usable = is_usable;
        index->rows.has_new = !is_usable;
    }
    pthread_mutex_unlock(&index->lock);
    return err;
}

// A part may have ended inside a slot.
int index_rows_begin(struct index *index)
{
    row_tail_unref(index->rows.tail);
    index->rows.tail = NULL;
    index->rows.is_inside_slot = !event_id_is_none(index->rows.newest);
    return publish(index, !index->rows.is_inside_slot);
}

void index_rows_deinit(struct index_rows *rows)
{
    row_tail_unref(rows->tail);
    row_tail_unref(rows->shown_tail);
    key_table_close(&rows->keys);
    version_vector_deinit(&rows->shown.vector);
}

int index_show_rows(struct index *index)
{
    if (index->failed == 0) {
        index->failed = index_numbers_write(index);
    }
    if (index->failed == 0) {
        index->failed = publish(index, true);
    }
    if (index->failed == 0) {
        index->failed = key_table_load_filter(index);
    }
    return index->failed;
}

bool index_has_new_rows(const struct index *index)
{
    return index->rows.has_new;
}

bool index_is_inside_slot(const struct index *index)
{
    return index->rows.is_inside_slot;
}

struct event_id index_newest_row(const struct index *index)
{
    return index->rows.newest;
}

uint32_t index_numbering(struct index *index)
{
    pthread_mutex_lock(&index->lock);
    uint32_t numbering = index->rows.shown.numbering;
    pthread_mutex_unlock(&index->lock);
    return numbering;
}

bool index_rows_cover(struct index *index, uint64_t ordinal)
{
    pthread_mutex_lock(&index->lock);
    bool is_covered = index->rows.shown.is_usable && index->rows.shown.ordinal >= ordinal;
    pthread_mutex_unlock(&index->lock);
    return is_covered;
}
