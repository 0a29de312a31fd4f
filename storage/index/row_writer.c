// A row follows from its chunk alone, so rows are written while the chunk is added and need no
// part. They reach the disk before the state that covers their chunk. A crash can leave rows above
// the state: readers skip those until the chunk is added again, which writes the same bytes.
//
// Such rows would be wrong if the log had lost their chunk. So the newest chunk with rows is noted
// before its rows, and a start compares that note with the log.

#include "storage/index/internal.h"

#include "storage/index/row_format.h"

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
    if (result == 0) {
        atomic_store(&index->rows.has_any, true);
    }
    return result == DISK_NOT_FOUND ? 0 : result;
}

static int put(struct index *index, unsigned family, struct bytes key, const struct row *row)
{
    uint8_t value[ROW_VALUE_BYTES_MAX];
    return index_batch_put(index, family, key, row_encode(key, row, value));
}

static int row_put(struct index *index, const struct chunk_header *header,
                   const struct row_key *key, const struct row *row)
{
    struct event_id last = {.counter = chunk_last(header), .actor = header->actor};
    if (event_id_compare(last, index->rows.newest) > 0) {
        int err = put(index, INDEX_META, NEWEST_ROW_KEY, &(struct row){.id = last});
        if (err) {
            return err;
        }
        index->rows.newest = last;
        atomic_store(&index->rows.has_any, true);
    }
    index->rows.has_new = true;
    return put(index, INDEX_ROWS, row_key_bytes(key), row);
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
    struct row_key key;
    row_key_of_number(&key, run->name, run->last.number);
    int err = row_put(index, header, &key, &run->last);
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
    row.epoch = origin.epoch;
    row.sequence = origin.sequence;
    row.count = origin.count;
    struct row_key key;
    row_key_of_producer(&key, event->name, origin.kind, origin.producer, id);
    return row_put(index, header, &key, &row);
}

int index_rows_add(struct index *index, const struct chunk_header *header, struct bytes body)
{
    bool may_have_rows = header->actor >= SERIES_ACTOR_MIN && !(header->flags & CHUNK_HAS_SYSTEM);
    index->rows.is_inside_slot = may_have_rows && header->open > 0;
    if (!may_have_rows) {
        return 0;
    }
    struct number_run run = {0};
    for (uint16_t i = 0; i < header->count; i++) {
        struct event_id id = {.counter = header->first + i, .actor = header->actor};
        struct event event;
        event_next_trusted(&body, &event);
        int err = add_event(index, header, id, &event, &run);
        if (err) {
            return err;
        }
    }
    return run_end(index, header, &run);
}

static int publish(struct index *index, bool is_usable)
{
    struct row_watermark *shown = &index->rows.shown;
    pthread_mutex_lock(&index->lock);
    int err = version_vector_copy(&shown->vector, &index->added.vector);
    if (!err) {
        shown->ordinal = index->added.ordinal;
        shown->names = index->names_next;
        shown->is_usable = is_usable;
        index->rows.has_new = !is_usable;
    }
    pthread_mutex_unlock(&index->lock);
    return err;
}

// A part may have ended inside a slot.
int index_rows_begin(struct index *index)
{
    index->rows.is_inside_slot = !event_id_is_none(index->rows.newest);
    return publish(index, !index->rows.is_inside_slot);
}

int index_show_rows(struct index *index)
{
    if (index->failed == 0) {
        index->failed = index_numbers_write(index);
    }
    if (index->failed == 0) {
        index->failed = publish(index, true);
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

bool index_rows_cover(struct index *index, uint64_t ordinal)
{
    pthread_mutex_lock(&index->lock);
    bool is_covered = index->rows.shown.is_usable && index->rows.shown.ordinal >= ordinal;
    pthread_mutex_unlock(&index->lock);
    return is_covered;
}
