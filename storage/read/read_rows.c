// Reads of rows: READ_ROWS, and the versions of a page of namespaces. The leader decides by these
// answers, so a read fails whenever a row could be missing. Rows of removed events are checked
// against the log, so that no decision depends on when the index was rebuilt.
#include <assert.h>

#include "storage/index/rows.h"
#include "storage/indexer/indexer.h"
#include "storage/read/read_timers.h"
#include "storage/read/read_trimmed.h"
#include "storage/read/remaining.h"
#include "storage/read/steps.h"
#include "storage/removal/gone.h"
#include "storage/store_state.h"

static int check_passed_chunks(struct store *store, bool is_local, struct reason *reason)
{
    struct buffer passed = {0};
    uint64_t changes;
    int result = damage_unindexed(&store->damage, &passed, &changes);
    for (size_t at = 0; result == 0 && at < passed.length; at += sizeof(struct damaged_chunk)) {
        struct damaged_chunk chunk;
        memcpy(&chunk, passed.data + at, sizeof chunk);
        if ((chunk.actor < SERIES_ACTOR_MIN) == is_local) {
            result = reason_set(reason, ERR_CORRUPT,
                                "versions and keys are unknown on this node until the damaged "
                                "chunk %llu.%u is repaired: use another node, or restore the data "
                                "directory",
                                (unsigned long long)chunk.first, chunk.actor);
        }
    }
    buffer_deinit(&passed);
    return result;
}

static bool rows_cover(const struct store *store, const struct row_reader *reader, uint64_t ordinal)
{
    return store_has_index(store) && reader->watermark.is_usable &&
           reader->watermark.ordinal >= ordinal;
}

// Chunks that were passed over are looked for after the watermark is taken: a chunk that is no
// longer listed then has its rows on the disk.
static int check_coverage(struct store *store, const struct row_reader *reader, struct read *read)
{
    uint64_t ordinal =
        read->kind == READ_ROWS ? read->rows.ordinal_min : read->namespaces.ordinal_min;
    if (rows_cover(store, reader, ordinal)) {
        return check_passed_chunks(store, read->kind == READ_ROWS && read->rows.is_local,
                                   &read->reason);
    }
    return indexer_is_broken(store) ? read_fail_without_index(store, read) : READ_AGAIN;
}

// Sets the reason only for errors that are not the index's.
static int answer_lookup(struct remaining *remaining, struct row_reader *reader,
                         struct row_lookup *lookup, struct reason *reason)
{
    int err = row_reader_find(reader, lookup);
    if (err == 0 && lookup->trimmed) {
        err = lookup_read_trimmed(reader, remaining, lookup, reason);
    }
    return err == 0 && lookup->runs ? lookup_read_runs(reader, lookup) : err;
}

// A trim hides events before its slot is published. Rows without that slot would show a reader that
// the old events are gone, and not the events that replaced them. The read waits only once, because
// there may always be a newer trim.
static bool must_wait_for_trim(const struct row_reader *reader, const struct row_lookup *lookup)
{
    return lookup->trimmed && lookup->counts_removals && !lookup->has_waited &&
           lookup->trimmed->version > lookup->row.number &&
           !version_vector_covers(&reader->watermark.vector, lookup->trim_id);
}

// Returns the ordinal of the log once the trim's slot is published. Returns 0 if the log lacks that
// slot: a start that cuts a strand off keeps its removals, and no commit need ever follow.
static uint64_t await_slot(struct store *store, struct event_id trim)
{
    pthread_mutex_lock(&store->publishing);
    pthread_mutex_unlock(&store->publishing);
    pthread_mutex_lock(&store->published.lock);
    bool is_held = version_vector_covers(&store->published.vector, trim);
    uint64_t ordinal = is_held ? store->published.ordinal : 0;
    pthread_mutex_unlock(&store->published.lock);
    return ordinal;
}

static bool has_rows(void *context, struct event_id id)
{
    return remaining_has_rows(context, id);
}

static int answer_lookups(struct remaining *remaining, struct row_reader *reader, struct read *read)
{
    reader->has_rows = remaining->hides_by > 0 ? has_rows : NULL;
    reader->context = remaining;
    read->view.hides_by = gone_serial(remaining->store->gone);
    for (uint32_t i = 0; i < read->rows.lookups_count; i++) {
        struct row_lookup *lookup = &read->rows.lookups[i];
        int err = lookup->kind == ROW_TIMER
                      ? read_timer_lookup(remaining->store, reader, read, lookup)
                      : answer_lookup(remaining, reader, lookup, &read->reason);
        if (err) {
            return err;
        }
        if (lookup->trimmed && lookup->trim_serial > read->view.hides_by) {
            read->view.hides_by = lookup->trim_serial;
        }
        uint64_t ordinal =
            must_wait_for_trim(reader, lookup) ? await_slot(remaining->store, lookup->trim_id) : 0;
        if (ordinal > reader->watermark.ordinal) {
            lookup->has_waited = true;
            read->rows.ordinal_min = ordinal;
            return READ_AGAIN;
        }
    }
    int err = read->rows.timers ? read_timers(remaining->store, reader, read) : 0;
    if (err) {
        return err;
    }
    read->rows.ordinal = reader->watermark.ordinal;
    read->done = true;
    return 0;
}

static int answer_versions(struct row_reader *reader, struct read *read)
{
    const uint8_t zero[sizeof(uint64_t)] = {0};
    struct buffer list = {0};
    int err = 0;
    buffer_clear(&read->namespaces.versions);
    for (struct bytes rest = buffer_bytes(&read->namespaces.rows); err == 0 && rest.length > 0;) {
        struct namespace_row row;
        err = namespace_row_next(&rest, &row);
        assert(err == 0);
        const struct name_version name = {.name = row.name,
                                          .place = read->namespaces.versions.length};
        if (buffer_append(&list, bytes_of(&name, sizeof name)) ||
            buffer_append(&read->namespaces.versions, bytes_of(zero, sizeof zero))) {
            err = ERR_MEMORY;
        }
    }
    struct name_version *names = (void *)list.data;
    size_t count = list.length / sizeof *names;
    if (err == 0 && count > 0) {
        err = row_reader_versions(reader, names, count);
    }
    for (size_t i = 0; err == 0 && i < count; i++) {
        store_be64(read->namespaces.versions.data + names[i].place, names[i].version);
    }
    buffer_deinit(&list);
    return err;
}

// A namespace whose plain events are all gone is like a new namespace.
static void check_plain_names(struct remaining *remaining, struct read *read,
                              const struct version_vector *indexed)
{
    const struct version_vector none = {0};
    for (uint32_t i = 0; i < read->rows.lookups_count; i++) {
        struct row_lookup *lookup = &read->rows.lookups[i];
        if (lookup->tells_plain && lookup->is_known && !lookup->is_found) {
            lookup->is_known =
                !remaining_lacks_name(remaining, lookup->name, &none, indexed, UINT64_MAX);
        }
    }
}

int read_step_rows(struct store *store, struct read *read)
{
    assert(read->kind == READ_ROWS || read->kind == READ_NAMESPACES);
    struct remaining remaining = {.store = store, .hides_by = read->view.hides_by};
    struct sealed_tails tails = {0};
    struct row_reader reader;
    int result = row_reader_open(&reader, store->index);
    if (result == 0) {
        result = sealed_tails_find(store, &tails);
        reader.hidden_from = &tails.firsts;
    }
    if (result == 0) {
        result = check_coverage(store, &reader, read);
    }
    if (result == 0) {
        read->reason.text[0] = '\0';
        result = read->kind == READ_ROWS ? answer_lookups(&remaining, &reader, read)
                                         : answer_versions(&reader, read);
        if (result != 0 && result != READ_AGAIN && result != ERR_MEMORY &&
            read->reason.text[0] == '\0') {
            store_lose_index(store, result);
            result = READ_AGAIN;
        }
    }
    struct version_vector indexed = reader.watermark.vector;
    reader.watermark.vector = (struct version_vector){0};
    row_reader_close(&reader);
    sealed_tails_deinit(&tails);
    if (result == 0 && read->kind == READ_ROWS && remaining.hides_by > 0) {
        check_plain_names(&remaining, read, &indexed);
    }
    version_vector_deinit(&indexed);
    remaining_deinit(&remaining);
    return result;
}

static void probe_keys(struct store *store, uint64_t ordinal, bool is_local,
                       struct key_probe *probes, uint32_t count)
{
    struct row_reader reader;
    if (!row_reader_open_for_probes(&reader, store->index)) {
        return;
    }
    if (rows_cover(store, &reader, ordinal) && check_passed_chunks(store, is_local, NULL) == 0) {
        row_reader_probe_keys(&reader, probes, count);
    }
    row_reader_close(&reader);
}

void store_probe_keys(struct store *store, uint64_t ordinal, struct key_probe *probes,
                      uint32_t count)
{
    probe_keys(store, ordinal, false, probes, count);
}

void store_probe_local_key(struct store *store, uint64_t ordinal, struct key_probe *probe)
{
    probe_keys(store, ordinal, true, probe, 1);
}

static bool find_later_ids(struct row_reader *reader, struct bytes name, uint64_t number,
                           struct later_events *later)
{
    struct row_lookup last = {.kind = ROW_VERSION, .name = name};
    struct row_lookup first = {.kind = ROW_NUMBER, .name = name, .number = number + 1};
    if (row_reader_find(reader, &last) != 0) {
        return false;
    }
    later->indexed = version_vector_get(&reader->watermark.vector, later->actor);
    if (last.row.number <= number) {
        return last.row.number == number || later->indexed < later->after;
    }
    // A gap in the numbers may be a block of rows that the disk has lost.
    if (row_reader_find(reader, &first) != 0 || first.row.number != number + 1) {
        return false;
    }
    later->first = first.row.id.counter;
    later->last = last.row.id.counter;
    later->are_adjacent = later->last - later->first == last.row.number - first.row.number;
    return first.row.id.actor == later->actor && last.row.id.actor == later->actor;
}

// The rows leave out the hidden end of a sealed series, but the caller may still be reading it.
bool rows_find_later(struct store *store, struct bytes name, uint64_t number,
                     struct later_events *later)
{
    struct sealed_tails tails = {0};
    struct row_reader reader;
    bool is_known = row_reader_open(&reader, store->index) == 0 &&
                    sealed_tails_find(store, &tails) == 0 && rows_cover(store, &reader, 0) &&
                    check_passed_chunks(store, false, NULL) == 0 &&
                    version_vector_get(&tails.firsts, later->actor) == 0;
    reader.hidden_from = &tails.firsts;
    is_known = is_known && find_later_ids(&reader, name, number, later);
    row_reader_close(&reader);
    sealed_tails_deinit(&tails);
    return is_known;
}
