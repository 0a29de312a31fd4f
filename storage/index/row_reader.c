// A reader takes the tail together with the watermark, and reads the disk afterwards, so it misses
// no row that moves to the disk meanwhile. Rows above its watermark are skipped: the indexer may be
// in the middle of a slot, and half a request must never be seen.

#include "storage/index/internal.h"

#include <assert.h>
#include <stdlib.h>

#include "storage/index/row_tail.h"
#include "storage/index/run_search.h"

// Leaves the watermark's vector empty. The caller holds the index's lock.
static void take_shown_rows(struct row_reader *reader, struct index *index)
{
    *reader = (struct row_reader){
        .index = index,
        .tail = row_tail_ref(index->rows.shown_tail),
        .watermark = index->rows.shown,
    };
    reader->watermark.vector = (struct version_vector){0};
}

bool row_reader_open_for_probes(struct row_reader *reader, struct index *index)
{
    if (pthread_rwlock_tryrdlock(&index->disk_lock) != 0) {
        return false;
    }
    pthread_mutex_lock(&index->lock);
    take_shown_rows(reader, index);
    pthread_mutex_unlock(&index->lock);
    return true;
}

int row_reader_open(struct row_reader *reader, struct index *index)
{
    index_read_begin_new(index);
    pthread_mutex_lock(&index->lock);
    take_shown_rows(reader, index);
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
    row_tail_unref(reader->tail);
    version_vector_deinit(&reader->watermark.vector);
    buffer_deinit(&reader->value);
}

static bool is_hidden(const struct row_reader *reader, const struct row *row)
{
    uint64_t first =
        reader->hidden_from ? version_vector_get(reader->hidden_from, row->id.actor) : 0;
    return first != 0 && row->id.counter >= first;
}

// The row at the iterator, if it has the prefix of `key`. 0, ROW_NONE, ERR_*.
static int row_at(const struct row_reader *reader, const struct row_key *key, struct row *row_out)
{
    int result = row_reader_check_prefix(reader, key);
    if (result != 0) {
        return result;
    }
    return row_decode(disk_iterator_key(reader->iterator), disk_iterator_value(reader->iterator),
                      row_out);
}

// The newest visible row with the prefix of `key`; the iterator stays there. 0, ROW_NONE, ERR_*.
static int find_newest(struct row_reader *reader, const struct row_key *key, struct row *row_out)
{
    int result = row_reader_prepare(reader);
    if (result != 0) {
        return result;
    }
    disk_iterator_seek(reader->iterator, bytes_of(key->bytes, key->prefix_length));
    while ((result = row_at(reader, key, row_out)) == 0 && !row_reader_sees(reader, row_out)) {
        disk_iterator_next(reader->iterator);
    }
    return result;
}

static int find_number(struct run_search *search, uint64_t number, struct row *row)
{
    int result = run_search_from(search, number, row);
    if (result != 0) {
        return result;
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
static int find_from_time(struct run_search *search, struct row_lookup *lookup)
{
    int result = run_search_until(search, UINT64_MAX, &lookup->row);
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
        result = find_number(search, number, &row);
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

void row_reader_probe_keys(const struct row_reader *reader, struct key_probe *probes,
                           uint32_t count)
{
    const struct key_table *keys = &reader->index->rows.keys;
    for (uint32_t i = 0; i < count; i++) {
        probes[i].hash = key_row_hash(keys, probes[i].name, probes[i].key);
        key_table_prefetch(keys, probes[i].hash);
        if (reader->tail) {
            row_tail_prefetch_key(reader->tail, probes[i].hash);
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        struct key_row key = {.name = probes[i].name, .key = probes[i].key, .hash = probes[i].hash};
        probes[i].is_new = (!reader->tail || !row_tail_find_key(reader->tail, &key, NULL)) &&
                           key_table_excludes(keys, key.hash);
    }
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

// Several nodes may have stored a local key, and only the newest of these events may be gone.
static int find_key(struct row_reader *reader, struct row_lookup *lookup)
{
    assert(lookup->producer.length == KEY_HASH_LENGTH);
    struct event_id stale[KEY_ROWS_IGNORED_MAX];
    struct key_row key = {.name = lookup->name, .key = lookup->producer.data, .ignored = stale};
    key.hash = key_row_hash(&reader->index->rows.keys, key.name, key.key);
    do {
        int result = key_table_find(reader, &key);
        if (result != 0) {
            return result == KEY_NOT_FOUND ? ROW_NONE : result;
        }
        if (!is_stale(reader, &key.row)) {
            lookup->row = key.row;
            return 0;
        }
        stale[key.ignored_count++] = key.row.id;
    } while (key.row.id.actor < SERIES_ACTOR_MIN && key.ignored_count < KEY_ROWS_IGNORED_MAX);
    return ROW_NONE;
}

static int find_producer(struct row_reader *reader, struct row_lookup *lookup)
{
    if (lookup->producer_kind == PRODUCER_KEY) {
        return find_key(reader, lookup);
    }
    struct row_key key;
    row_key_of_producer(&key, lookup->name, lookup->producer, (struct event_id){0});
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
    struct run_search search;
    run_search_init(&search, reader, lookup->name);
    switch (lookup->kind) {
    case ROW_VERSION:
        return run_search_until(&search, UINT64_MAX, &lookup->row);
    case ROW_NUMBER:
        return find_number(&search, lookup->number, &lookup->row);
    case ROW_FROM_TIME:
        return find_from_time(&search, lookup);
    case ROW_PRODUCER:
        return find_producer(reader, lookup);
    case ROW_TIMER: // needs the log
        break;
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
    struct run_search search;
    struct row row;
    int result = 0;
    run_search_init(&search, reader, name);
    size_t count_max = runs->count_max > 0 ? runs->count_max : NUMBER_RUNS_MAX;
    while (runs->rows.length < count_max * sizeof row &&
           (result = run_search_from(&search, runs->last + 1, &row)) == 0) {
        if (buffer_append(&runs->rows, bytes_of(&row, sizeof row))) {
            return ERR_MEMORY;
        }
        runs->last = row.number;
    }
    return result < 0 ? result : 0;
}

// Finds the last run that begins at or below `number`.
static int find_run_at(struct run_search *search, uint64_t number, struct row *run_out)
{
    int result = number < UINT64_MAX ? run_search_from(search, number, run_out) : ROW_NONE;
    if (result == ROW_NONE) {
        return run_search_until(search, UINT64_MAX, run_out);
    }
    if (result == 0 && run_first_number(run_out) > number) {
        return run_search_until(search, run_first_number(run_out) - 1, run_out);
    }
    return result;
}

int row_reader_find_run(struct row_reader *reader, struct bytes name, uint64_t floor, uint64_t last,
                        row_run_matches *matches, void *context, bool *is_found_out)
{
    struct run_search search;
    struct row run;
    run_search_init(&search, reader, name);
    int result = find_run_at(&search, last, &run);
    while (result == 0 && run.number > floor && !matches(context, &run)) {
        result = run_search_until(&search, run_first_number(&run) - 1, &run);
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

// The key of a row has the length of its name first.
static int compare_as_rows(const void *left, const void *right)
{
    struct bytes a = ((const struct name_version *)left)->name;
    struct bytes b = ((const struct name_version *)right)->name;
    return a.length == b.length ? bytes_compare(a, b) : a.length < b.length ? -1 : 1;
}

int row_reader_versions(struct row_reader *reader, struct name_version *names, size_t count)
{
    qsort(names, count, sizeof *names, compare_as_rows);
    reader->is_ascending = true;
    int err = 0;
    for (size_t i = 0; err == 0 && i < count; i++) {
        err = row_reader_version(reader, names[i].name, &names[i].version);
    }
    reader->is_ascending = false;
    return err;
}

static bool is_at_name(struct disk_iterator *iterator, struct bytes name)
{
    return disk_iterator_is_valid(iterator) && bytes_equal(disk_iterator_key(iterator), name);
}

int row_reader_name_numbers(struct row_reader *reader, const struct bytes *names, size_t count,
                            uint32_t *numbers_out)
{
    struct disk_iterator *iterator;
    int err = disk_iterator_open(reader->index->disk, INDEX_NAMESPACES, DISK_READ_POINT, &iterator);
    if (err) {
        return err;
    }
    for (size_t i = 0; err == 0 && i < count; i++) {
        if (i > 0 && disk_iterator_is_valid(iterator)) {
            disk_iterator_next(iterator);
        }
        if (i == 0 || !is_at_name(iterator, names[i])) {
            disk_iterator_seek(iterator, names[i]);
        }
        uint32_t number = NAME_NUMBER_NONE;
        err = is_at_name(iterator, names[i])
                  ? index_number_decode(disk_iterator_value(iterator), &number)
                  : disk_iterator_status(iterator);
        numbers_out[i] = number < reader->watermark.names ? number : NAME_NUMBER_NONE;
    }
    disk_iterator_close(iterator);
    return err;
}
