// One step of the read at the front of the readers' queue. Any number of threads may step.
#include <assert.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/base/planted.h"
#include "storage/indexer/indexer.h"
#include "storage/read/read_newest.h"
#include "storage/read/readers.h"
#include "storage/read/steps.h"
#include "storage/removal/gone.h"
#include "storage/removal/gone_notice.h"
#include "storage/store_state.h"

enum { READ_REPORTED = READ_AGAIN + 1 };

static void explain(struct store *store, struct read *read)
{
    struct reason file;
    if (read->result == ERR_CORRUPT && disk_is_damaged(store->log, &file)) {
        reason_set(&read->reason, read->result,
                   "%s is damaged: restore the data directory, or read from another node",
                   file.text);
    } else {
        reason_set(&read->reason, read->result, "%s", err_text(read->result));
    }
}

static int read_step_of_kind(struct store *store, struct read *read)
{
    switch (read->kind) {
    case READ_CANONICAL:
        return read_step_stream(store, read);
    case READ_ARRIVAL:
        return read_step_arrival(store, read);
    case READ_SHOWN:
        return read_step_shown(store, read);
    case READ_EVENT:
        return read_step_event(store, read);
    case READ_LAST:
        return read_step_last(store, read);
    case READ_LATEST:
        return read_step_latest(store, read);
    case READ_NEIGHBOR:
        return read_step_neighbor(store, read);
    case READ_START:
        return read_step_start(store, read);
    case READ_NAMESPACES:
        return read->namespaces.counts_keys ? read_step_keys(store, read)
                                            : read_step_namespaces(store, read);
    case READ_STRAND:
        return read_step_strand(store, read);
    case READ_CHUNK:
        return read_step_chunk(store, read);
    case READ_ERASED_COPIES:
        return read_step_erased_copies(store, read);
    case READ_COUNTS:
        return read_step_counts(store, read);
    case READ_LOST_REMOVALS:
        return read_step_lost_removals(store, read);
    case READ_TALLY:
        return read_step_tally(store, read);
    case READ_EXPIRED:
        return read_step_expired(store, read);
    case READ_ROWS:
        return read_step_rows(store, read);
    }
    return ERR_INVALID;
}

// Returns STREAM_NEEDS_READER if the cache has no answer. Only a port may ask it for rows.
static int step_from_newest(struct store *store, struct read *read)
{
    struct log_moment moment = {.gone_serial = read->view.hides_by};
    struct newest newest;
    if (read->kind == READ_ROWS || !readers_find_ordinal(store, &read->upper, &moment.ordinal) ||
        !read_find_newest(store, read, moment, &newest)) {
        return STREAM_NEEDS_READER;
    }
    int result = read_step_newest(read, &newest);
    newest_deinit(&newest);
    return result;
}

static int read_step(struct store *store, struct read *read)
{
    if (!read_may_be_newest(store, read)) {
        return read_step_of_kind(store, read);
    }
    int result = step_from_newest(store, read);
    if (result != STREAM_NEEDS_READER) {
        return result;
    }
    result = read_step_of_kind(store, read);
    if (result == 0) {
        read_note_newest(store, read);
    }
    return result;
}

static bool may_use_cache(const struct store *store, const struct read *read)
{
    return read_is_stream_load(read) || read_may_be_newest(store, read);
}

// Iterators and open chunks from before a removal or a sweep would show events that are gone.
static void read_outdate(struct read *read)
{
    struct read_state *state = read->state;
    if (state != NULL && state->can_resume) {
        state->is_stale = true;
    } else {
        read_park(read);
    }
}

// Returns 0 if the step may go on, READ_REPORTED if it ends with the report, or ERR_*.
static int read_check_gone(struct store *store, struct read *read)
{
    uint64_t before = read->view.hides_by;
    const bool is_first = read_is_first_check(read) && may_use_cache(store, read);
    int err = gone_view_advance(store, read);
    if (err == 0 && is_first) {
        intact_names_note(store->readers->intact_names, read);
    }
    if (read->view.hides_by != before) {
        read_outdate(read);
    }
    bool waits = read->gone.awaited.count > 0;
    bool is_check = read->view.mode == VIEW_REPORTS_ONLY;
    if (err || (read->gone.names.length == 0 && !waits && !is_check)) {
        return err;
    }
    version_vector_clear(&read->vector);
    read->done = is_check && !waits;
    return READ_REPORTED;
}

// No later check repeats the report, so a failure must not lose it. The next step meets the failure
// again.
static int read_step_past_report(struct store *store, struct read *read)
{
    if (read_step(store, read) != 0) {
        read_park(read);
        block_unref(read->block);
        read->block = NULL;
        version_vector_clear(&read->vector);
        read->done = false;
    }
    return READ_REPORTED;
}

static int read_step_locked(struct store *store, struct read *read)
{
    int result = read_check_gone(store, read);
    bool reads_past_report = result == READ_REPORTED && read->view.mode == VIEW_REPORTS_AND_READS &&
                             read->gone.awaited.count == 0;
    if (result != 0 && !reads_past_report) {
        return result;
    }
    if (read->sweep_writes != store->sweep_writes && !IS_PLANTED(PLANTED_SWEPT_IS_DAMAGE)) {
        read_outdate(read);
    }
    read->sweep_writes = store->sweep_writes;
    return reads_past_report ? read_step_past_report(store, read) : read_step(store, read);
}

// Whether the read tells a consumer or a member why events are missing.
static bool explains_holes(const struct read *read)
{
    return gone_view_reports(&read->view) || read->kind == READ_STRAND || read->kind == READ_CHUNK;
}

// The first check may read many records, so it runs before the lock holds up the sweep.
static int read_step_checked(struct store *store, struct read *read)
{
    bool checks_once =
        !gone_view_reports(&read->view) ||
        (read->view.mode == VIEW_REPORTS_AND_READS && gone_notice_is_quick(store->gone, read));
    int result = checks_once ? 0 : read_check_gone(store, read);
    if (result == 0) {
        bool excludes_repairs = explains_holes(read);
        store_begin_reading(store);
        if (excludes_repairs) {
            pthread_rwlock_rdlock(&store->repair_lock);
        }
        result = read_step_locked(store, read);
        if (excludes_repairs) {
            pthread_rwlock_unlock(&store->repair_lock);
        }
        store_end_reading(store);
    }
    return result == READ_REPORTED ? 0 : result;
}

static void end_step(struct store *store, struct read *read)
{
    if (read->result < 0) {
        read_park(read);
        block_unref(read->block);
        read->block = NULL;
        if (read->reason.text[0] == '\0') {
            explain(store, read);
        }
    }
    read->steps_count = read->done ? 0 : read->steps_count + 1;
}

static void run_step(struct store *store, struct read *read)
{
    do {
        if (indexer_holds_read(store, read)) {
            return;
        }
        read->reason.text[0] = '\0';
        read->result = read_step_checked(store, read);
    } while (read->result == READ_AGAIN);
    if (read->result < 0 && indexer_holds_read(store, read)) {
        return; // it was damaged, and is built again
    }
    end_step(store, read);
    store_complete_read(store, read);
}

bool store_step_read(struct store *store)
{
    struct read *read = readers_take(store->readers);
    if (read == NULL) {
        return false;
    }
    run_step(store, read);
    return true;
}

void store_run_read(struct store_port *port, struct read *read)
{
    assert(read->kind == READ_ROWS);
    read->port = port;
    read->result = 0;
    run_step(port->store, read);
}

// Whether the view needs no search of the removals, and the port has seen all their slots.
static bool is_view_current(const struct store_port *port, const struct gone_view *view)
{
    const uint64_t serial = gone_serial(port->store->gone);
    if (serial != port->gone_serial) {
        return false;
    }
    return view->mode == VIEW_NEWEST ||
           (view->mode == VIEW_PINNED ? view->hides_by : view->told_serial) == serial;
}

// Finds the cache's answer as of the port's last refresh. The entry may be newer, but the port must
// hold its event, or the owner would not notice that the event is held back.
static bool find_newest(struct store_port *port, const struct read *read, struct newest *newest_out)
{
    const struct log_moment moment = {port->ordinal, port->gone_serial};
    const bool is_inside =
        read->kind == READ_ROWS
            ? read->rows.ordinal_min <= port->ordinal && port->tails.firsts.count == 0
            : version_vector_includes(&port->vector, &read->upper);
    if (!is_inside || !read_may_be_newest(port->store, read) ||
        !read_find_newest(port->store, read, moment, newest_out)) {
        return false;
    }
    const struct event_id id = newest_out->facts.last.id;
    if (event_id_is_none(id) || version_vector_covers(&port->vector, id)) {
        return true;
    }
    newest_deinit(newest_out);
    return false;
}

// Runs the step with this entry, or as a load of a stream if it is NULL. Returns false if the step
// needs a reader.
static bool run_cached_step(struct store_port *port, struct read *read, const struct newest *newest)
{
    struct store *store = port->store;
    if (!is_view_current(port, &read->view)) {
        return false;
    }
    read->port = port;
    read->reason.text[0] = '\0';
    int result = read_check_gone(store, read);
    if (result == 0) {
        if (read->view.hides_by > port->gone_serial) { // a removal came meanwhile
            return false;
        }
        result = newest ? read_step_newest(read, newest) : read_step_cached_stream(store, read);
        if (result == STREAM_NEEDS_READER) {
            return false;
        }
    }
    read->result = result < 0 ? result : 0; // no later check would repeat a report
    end_step(store, read);
    return true;
}

bool store_read_at_once(struct store_port *port, struct read *read)
{
    assert(!gone_view_reports(&read->view));
    struct newest newest;
    if (!find_newest(port, read, &newest)) {
        return false;
    }
    const bool has_run = run_cached_step(port, read, &newest);
    newest_deinit(&newest);
    return has_run;
}

bool store_try_read(struct store_port *port, struct read *read)
{
    struct store *store = port->store;
    if (store->config.quick_load_bytes_max == 0 || !may_use_cache(store, read)) {
        return false;
    }
    if (port->gone_serial > 0 && read_is_first_check(read)) {
        intact_names_advance(store->readers->intact_names, read, port->gone_serial);
    }
    struct newest newest = {0};
    const bool is_newest = find_newest(port, read, &newest);
    const bool has_run = (is_newest || read_is_stream_load(read)) &&
                         run_cached_step(port, read, is_newest ? &newest : NULL);
    newest_deinit(&newest);
    if (has_run && read->view.hides_by <= port->gone_serial) {
        store_return_read(store, read);
    } else if (has_run) {
        store_complete_read(store, read);
    }
    return has_run;
}
