// A key costs one get, a time a bisection, and every other lookup one seek. Rows above the reader's
// watermark are skipped: the indexer may be in the middle of a slot, and half a request must never
// be seen.

#include "storage/index/internal.h"

#include "storage/index/row_format.h"

enum { ROW_NONE = 1 };

int row_reader_open(struct row_reader *reader, struct index *index)
{
    *reader = (struct row_reader){.index = index};
    index_read_begin_new(index);
    pthread_mutex_lock(&index->lock);
    reader->watermark = index->rows.shown;
    reader->watermark.vector = (struct version_vector){0};
    int err = version_vector_copy(&reader->watermark.vector, &index->rows.shown.vector);
    pthread_mutex_unlock(&index->lock);
    return err;
}

void row_reader_close(struct row_reader *reader)
{
    if (reader->iterator != NULL) {
        disk_iterator_close(reader->iterator);
    }
    index_read_end(reader->index);
    version_vector_deinit(&reader->watermark.vector);
    buffer_deinit(&reader->value);
}

static bool is_hidden(const struct row_reader *reader, const struct row *row)
{
    uint64_t first =
        reader->hidden_from ? version_vector_get(reader->hidden_from, row->id.actor) : 0;
    return first != 0 && row->id.counter >= first;
}

static bool is_visible(const struct row_reader *reader, const struct row *row)
{
    return version_vector_covers(&reader->watermark.vector, row->id) && !is_hidden(reader, row);
}

static int iterator_prepare(struct row_reader *reader)
{
    if (reader->iterator != NULL) {
        return 0;
    }
    return disk_iterator_open(reader->index->disk, INDEX_ROWS, DISK_READ_POINT, &reader->iterator);
}

// The row at the iterator, if it has the prefix of `key`. 0, ROW_NONE, ERR_*.
static int row_at(const struct row_reader *reader, const struct row_key *key, struct row *row_out)
{
    if (!disk_iterator_is_valid(reader->iterator)) {
        int err = disk_iterator_status(reader->iterator);
        return err ? err : ROW_NONE;
    }
    struct bytes found = disk_iterator_key(reader->iterator);
    if (found.length != key->length || memcmp(found.data, key->bytes, key->prefix_length) != 0) {
        return ROW_NONE;
    }
    return row_decode(found, disk_iterator_value(reader->iterator), row_out);
}

// The newest visible row with the prefix of `key`; the iterator stays there. 0, ROW_NONE, ERR_*.
static int find_newest(struct row_reader *reader, const struct row_key *key, struct row *row_out)
{
    int result = iterator_prepare(reader);
    if (result != 0) {
        return result;
    }
    disk_iterator_seek(reader->iterator, bytes_of(key->bytes, key->prefix_length));
    while ((result = row_at(reader, key, row_out)) == 0 && !is_visible(reader, row_out)) {
        disk_iterator_next(reader->iterator);
    }
    return result;
}

// As row_at, but moves to higher numbers past hidden rows: a later series uses their numbers again.
static int row_from(struct row_reader *reader, const struct row_key *key, struct row *row_out)
{
    int result;
    while ((result = row_at(reader, key, row_out)) == 0 && is_hidden(reader, row_out)) {
        disk_iterator_previous(reader->iterator);
    }
    return result;
}

static int find_version(struct row_reader *reader, struct bytes name, struct row *row_out)
{
    struct row_key key;
    row_key_of_number(&key, name, 0);
    return find_newest(reader, &key, row_out);
}

static int find_number(struct row_reader *reader, struct bytes name, uint64_t number,
                       struct row *row)
{
    struct row_key key;
    int result = iterator_prepare(reader);
    if (result != 0) {
        return result;
    }
    row_key_of_number(&key, name, number);
    disk_iterator_seek_for_prev(reader->iterator, row_key_bytes(&key));
    result = row_from(reader, &key, row);
    if (result != 0) {
        return result;
    }
    if (!is_visible(reader, row)) {
        return ROW_NONE;
    }
    uint64_t back = row->number - number;
    back = back < row->count ? back : row->count - 1;
    row->number -= back;
    row->id.counter -= back;
    return 0;
}

static bool is_before(const struct row *row, struct event_number bound)
{
    const struct event_number found = {.number = row->number, .time_ms = row->time_ms};
    return event_number_compare(found, bound) < 0;
}

// Clients usually name an event that exists, or the number after it. So the first two probes are
// the named number and its predecessor, which then end the search.
static int find_from_time(struct row_reader *reader, struct row_lookup *lookup)
{
    int result = find_version(reader, lookup->name, &lookup->row);
    if (result != 0) {
        return result;
    }
    if (is_before(&lookup->row, lookup->from)) {
        return ROW_NONE;
    }
    uint64_t low = 1;                   // all events below this number are before `from`
    uint64_t high = lookup->row.number; // `row` is the first event from this number on
    uint64_t named = lookup->from.number > 0 ? lookup->from.number : 1;
    for (unsigned probes = 0; low < high; probes++) {
        uint64_t number = named - probes;
        if (probes >= 2 || number < low || number > high) {
            number = low + (high - low) / 2;
        }
        struct row row;
        result = find_number(reader, lookup->name, number, &row);
        if (result != 0) {
            return result;
        }
        if (is_before(&row, lookup->from)) {
            low = row.number + 1;
        } else {
            high = number;
            lookup->row = row;
        }
    }
    return 0;
}

static int find_key(struct row_reader *reader, const struct row_key *key, struct row *row_out)
{
    buffer_clear(&reader->value);
    int result = disk_get(reader->index->disk, INDEX_ROWS, row_key_bytes(key), &reader->value);
    if (result != 0) {
        return result == DISK_NOT_FOUND ? ROW_NONE : result;
    }
    result = row_decode(row_key_bytes(key), buffer_bytes(&reader->value), row_out);
    return result == 0 && !is_visible(reader, row_out) ? ROW_NONE : result;
}

// Walks from the producer's newest row, where the iterator stands, to the wanted sequence.
static int find_older(struct row_reader *reader, const struct row_key *key,
                      struct row_lookup *lookup)
{
    struct row row = lookup->row;
    if (row.epoch != lookup->epoch || row.sequence <= lookup->sequence ||
        row.sequence - lookup->sequence > ROW_SEQUENCES_BACK_MAX) {
        return 0;
    }
    while (row.sequence > lookup->sequence) {
        uint64_t newer = row.sequence;
        disk_iterator_next(reader->iterator);
        int result = row_at(reader, key, &row);
        if (result != 0) {
            return result == ROW_NONE ? 0 : result;
        }
        if (is_hidden(reader, &row)) {
            row.sequence = newer;
            continue;
        }
        if (row.epoch != lookup->epoch || row.sequence >= newer) {
            return 0;
        }
    }
    if (row.sequence == lookup->sequence) {
        lookup->has_older = true;
        lookup->older = row;
    }
    return 0;
}

static bool is_stale(const struct row_reader *reader, const struct row *row)
{
    return is_hidden(reader, row) ||
           (reader->has_rows && !reader->has_rows(reader->context, row->id));
}

static int find_producer(struct row_reader *reader, struct row_lookup *lookup)
{
    struct row_key key;
    row_key_of_producer(&key, lookup->name, lookup->producer_kind, lookup->producer,
                        (struct event_id){0});
    if (lookup->producer_kind == PRODUCER_KEY) {
        int result = find_key(reader, &key, &lookup->row);
        return result == 0 && is_stale(reader, &lookup->row) ? ROW_NONE : result;
    }
    int result = find_newest(reader, &key, &lookup->row);
    while (result == 0 && is_stale(reader, &lookup->row)) {
        disk_iterator_next(reader->iterator);
        result = row_at(reader, &key, &lookup->row);
    }
    return result != 0 ? result : find_older(reader, &key, lookup);
}

static int find_row(struct row_reader *reader, struct row_lookup *lookup)
{
    if (!atomic_load(&reader->index->rows.has_any)) {
        return ROW_NONE;
    }
    switch (lookup->kind) {
    case ROW_VERSION:
        return find_version(reader, lookup->name, &lookup->row);
    case ROW_NUMBER:
        return find_number(reader, lookup->name, lookup->number, &lookup->row);
    case ROW_FROM_TIME:
        return find_from_time(reader, lookup);
    case ROW_PRODUCER:
        return find_producer(reader, lookup);
    }
    return ERR_INVALID;
}

static int find_name(struct row_reader *reader, struct row_lookup *lookup)
{
    uint32_t number;
    buffer_clear(&reader->value);
    int result = disk_get(reader->index->disk, INDEX_NAMESPACES, lookup->name, &reader->value);
    if (result != 0) {
        return result == DISK_NOT_FOUND ? 0 : result;
    }
    result = index_number_decode(buffer_bytes(&reader->value), &number);
    lookup->is_known = result == 0 && number < reader->watermark.names;
    return result;
}

int row_reader_find(struct row_reader *reader, struct row_lookup *lookup)
{
    lookup->has_older = false;
    lookup->older = (struct row){0};
    int result = find_row(reader, lookup);
    lookup->is_found = result == 0;
    lookup->is_known = result == 0;
    if (result != ROW_NONE) {
        return result;
    }
    lookup->row = (struct row){0};
    return lookup->kind == ROW_VERSION ? find_name(reader, lookup) : 0;
}

int row_reader_runs(struct row_reader *reader, struct bytes name, struct number_runs *runs)
{
    struct row_key key;
    struct row row;
    int result = iterator_prepare(reader);
    if (result != 0) {
        return result;
    }
    row_key_of_number(&key, name, runs->last + 1);
    disk_iterator_seek_for_prev(reader->iterator, row_key_bytes(&key));
    while (runs->rows.length < NUMBER_RUNS_MAX * sizeof row &&
           (result = row_from(reader, &key, &row)) == 0 && is_visible(reader, &row)) {
        if (buffer_append(&runs->rows, bytes_of(&row, sizeof row))) {
            return ERR_MEMORY;
        }
        runs->last = row.number;
        disk_iterator_previous(reader->iterator);
    }
    return result < 0 ? result : 0;
}

int row_reader_find_run(struct row_reader *reader, struct bytes name, uint64_t floor,
                        row_run_matches *matches, void *context, bool *is_found_out)
{
    struct row_key key;
    struct row run;
    row_key_of_number(&key, name, 0);
    int result = find_newest(reader, &key, &run);
    while (result == 0 && run.number > floor &&
           (is_hidden(reader, &run) || !matches(context, &run))) {
        disk_iterator_next(reader->iterator);
        result = row_at(reader, &key, &run);
    }
    if (result < 0) {
        return result;
    }
    *is_found_out = result == 0 && run.number > floor;
    return 0;
}

int row_reader_version(struct row_reader *reader, struct bytes name, uint64_t *version_out)
{
    struct row_lookup lookup = {.kind = ROW_VERSION, .name = name};
    int result = find_row(reader, &lookup);
    if (result < 0) {
        return result;
    }
    *version_out = result == 0 ? lookup.row.number : 0;
    return 0;
}
