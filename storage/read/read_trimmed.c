// Combines the trimmed numbers of a namespace (trim_reader.h) with the rows of the index.

#include "storage/read/read_trimmed.h"

#include <assert.h>

#include "storage/read/read_absent.h"
#include "storage/read/readers.h"
#include "storage/read/remaining.h"
#include "storage/read/trim_reader.h"

// --- Gaps --------------------------------------------------------------------------------------

static int read_window(struct trim_reader *trims, uint32_t gaps_max, struct gaps_window *window)
{
    uint64_t floor = trims->trimmed->floor;
    struct gap gap;
    assert(gaps_max > 0);
    buffer_clear(&window->gaps);
    if (buffer_reserve(&window->gaps, gaps_max * sizeof gap)) {
        return ERR_MEMORY;
    }
    int result = trim_reader_seek(trims, window->first > floor ? window->first : floor + 1);
    while (result == 0 && gaps_count(&window->gaps) < gaps_max &&
           (result = trim_reader_next(trims, &gap)) == 0) {
        gaps_add(&window->gaps, gap);
        window->last = gap.last;
    }
    window->last = result == RECORDS_END ? UINT64_MAX : window->last;
    return result < 0 ? result : 0;
}

// Other removals have taken all events up to `number`.
static int raise_floor(struct trim_reader *trims, uint64_t number)
{
    struct trimmed *trimmed = trims->trimmed;
    uint64_t count;
    struct gap next;
    int result = kept_counts_get(trims->store->readers->kept_counts, trims, number, &count);
    if (result == 0) {
        result = trim_reader_seek(trims, number + 1);
    }
    if (result == 0) {
        result = trim_reader_next(trims, &next);
    }
    if (result < 0) {
        return result;
    }
    if (result == 0 && next.first <= number + 1) {
        number = next.last < trimmed->version ? next.last : trimmed->version;
    }
    trimmed_raise_floor(trimmed, number, 0, count);
    return 0;
}

// --- Rows --------------------------------------------------------------------------------------

// Moves `next` from a removed event to the first later event that lies outside `removed` or in
// another series. There is no such event from the number `end` on.
static int pass_removed_in_series(struct row_reader *reader, const struct version_vector *removed,
                                  uint64_t end, struct row_lookup *next)
{
    assert(next->is_found);
    uint16_t series = next->row.id.actor;
    uint64_t low = next->row.number + 1;
    struct row_lookup probe = *next;
    next->is_found = false;
    while (low < end) {
        probe.number = low + (end - low) / 2;
        int err = row_reader_find(reader, &probe);
        if (err) {
            return err;
        }
        if (probe.is_found && probe.row.id.actor == series &&
            version_vector_covers(removed, probe.row.id)) {
            low = probe.row.number + 1;
            continue;
        }
        *next = probe;
        end = probe.number;
    }
    return 0;
}

// Finds the first number above the floor whose event lies outside `removed`, or the version + 1.
// Each series needs its own bisection: a removal may take events of a series and leave events of an
// earlier series, for example if the earlier leader's clock was ahead.
static int find_first_kept(struct row_reader *reader, const struct row_lookup *version,
                           const struct version_vector *removed, uint64_t *number_out)
{
    uint64_t end = version->row.number + 1;
    struct row_lookup next = {
        .kind = ROW_NUMBER, .name = version->name, .number = version->trimmed->floor + 1};
    int err = row_reader_find(reader, &next);
    while (err == 0 && next.is_found && version_vector_covers(removed, next.row.id)) {
        err = pass_removed_in_series(reader, removed, end, &next);
    }
    *number_out = next.is_found ? next.row.number : end;
    return err;
}

static int fail_in_log(struct reason *reason, int err)
{
    return reason_set(reason, err, "cannot read the removals of the namespace: %s", err_text(err));
}

// A search from the newest run down for an event that no removal has taken.
struct event_search {
    struct remaining *remaining;
    struct trim_reader *trims;
    bool is_found;
    uint64_t before_gap; // the search continues at this number; 0 if it has ended
    int err;             // of the log
};

// Stops at a run that has an event, or that lies in a gap with earlier numbers.
static bool stops_search(void *context, const struct row *run)
{
    struct event_search *search = context;
    struct gap gap;
    search->is_found = remaining_has_any(search->remaining, run->id, run->count);
    if (search->is_found) {
        return true;
    }
    int result = trim_reader_seek(search->trims, run->number);
    if (result == 0) {
        result = trim_reader_next(search->trims, &gap);
    }
    if (result == 0 && gap.first <= run->number - run->count) {
        search->before_gap = gap.first - 1;
        return true;
    }
    search->err = result < 0 ? result : 0;
    return result < 0;
}

// Finds the number up to which the other removals have taken all events.
static int find_last_gone(struct row_reader *reader, struct remaining *remaining,
                          const struct row_lookup *lookup, struct trim_reader *trims,
                          struct reason *reason, uint64_t *number_out)
{
    const struct other_removals *others = trims->others;
    struct event_search search = {remaining, trims, .is_found = !others->leave_holes,
                                  .before_gap = UINT64_MAX};
    uint64_t first = lookup->trimmed->floor + 1;
    int err =
        others->prefix.count > 0 ? find_first_kept(reader, lookup, &others->prefix, &first) : 0;
    while (err == 0 && !search.is_found && search.before_gap >= first) {
        uint64_t last = search.before_gap;
        bool has_stopped;
        search.before_gap = 0;
        err = row_reader_find_run(reader, lookup->name, first - 1, last, stops_search, &search,
                                  &has_stopped);
    }
    *number_out = search.is_found ? first - 1 : lookup->row.number;
    return search.err ? fail_in_log(reason, search.err) : err;
}

static int update_absent(struct row_reader *reader, struct remaining *remaining,
                         struct row_lookup *lookup, struct trim_reader *trims)
{
    if (lookup->are_runs_optional && lookup->trimmed->floor == 0) {
        return 0;
    }
    bool needs_search = trims->others->leave_holes;
    // Without a row, the removals were not read.
    lookup->is_absent_stale =
        (needs_search || !lookup->is_found) && lookup->row.number < lookup->absent_version;
    if (lookup->is_absent_stale) {
        return 0;
    }
    int err = needs_search ? lookup_read_absent(reader, remaining, trims, lookup) : 0;
    if (err == 0) {
        lookup->absent->serial = remaining->hides_by;
    }
    return err;
}

static int read_trimmed(struct row_reader *reader, struct remaining *remaining,
                        struct row_lookup *lookup, struct trim_reader *trims, struct reason *reason)
{
    struct trimmed *trimmed = lookup->trimmed;
    int err = lookup->is_found ? trim_reader_open(trims) : 0;
    if (err == 0 && lookup->window) {
        err = read_window(trims, lookup->gaps_max, lookup->window);
    }
    if (err) {
        return fail_in_log(reason, err);
    }
    lookup->trim_id = trims->newest;
    lookup->trim_serial = trims->newest_serial;
    if (lookup->row.number > trimmed->version) {
        trimmed->version = lookup->row.number;
        trimmed->time_ms = lookup->row.time_ms;
    }
    if (!lookup->counts_removals) {
        return lookup->absent ? update_absent(reader, remaining, lookup, trims) : 0;
    }
    uint64_t last_gone = 0;
    err = find_last_gone(reader, remaining, lookup, trims, reason, &last_gone);
    if (err || last_gone <= trimmed->floor) {
        return err;
    }
    err = raise_floor(trims, last_gone);
    return err ? fail_in_log(reason, err) : 0;
}

int lookup_read_trimmed(struct row_reader *reader, struct remaining *remaining,
                        struct row_lookup *lookup, struct reason *reason)
{
    struct other_removals others = {0};
    struct trim_reader trims = {remaining->store, lookup->name, lookup->trimmed,
                                lookup->counts_removals || lookup->absent ? &others : NULL};
    trimmed_deinit(lookup->trimmed);
    int err = read_trimmed(reader, remaining, lookup, &trims, reason);
    trim_reader_close(&trims);
    version_vector_deinit(&others.prefix);
    return err;
}

int lookup_read_runs(struct row_reader *reader, struct row_lookup *lookup)
{
    struct number_runs *runs = lookup->runs;
    uint64_t floor = lookup->trimmed ? lookup->trimmed->floor : 0;
    if (lookup->are_runs_optional && lookup->is_found && floor == 0) {
        return 0;
    }
    uint64_t from = lookup->number > floor ? lookup->number : floor + 1;
    if (runs->has_bound) {
        struct row_lookup first = {
            .kind = ROW_FROM_TIME, .name = lookup->name, .from = runs->bound};
        int err = row_reader_find(reader, &first);
        if (err) {
            return err;
        }
        uint64_t number = first.is_found ? first.row.number : lookup->row.number + 1;
        from = number > from ? number - 1 : from;
    }
    buffer_clear(&runs->rows);
    runs->first = from;
    runs->last = from - 1;
    return from <= lookup->row.number ? row_reader_runs(reader, lookup->name, runs) : 0;
}
