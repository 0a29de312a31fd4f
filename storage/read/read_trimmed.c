// The trimmed numbers of a namespace come from the newest of the leader's removals, pending or
// settled. The index has no part in them, so they need no stubs and survive its rebuilding.

#include "storage/read/read_trimmed.h"

#include <assert.h>

#include "storage/read/remaining.h"
#include "storage/removal/gone_records.h"

struct removal_search {
    struct row_lookup *lookup;
    struct other_removals *others; // NULL if they do not matter
    struct event_id newest;        // the removal that `trimmed` is from
    struct version_vector seals;   // a copy of gone.seals
};

// The next series uses the numbers after a seal again. So a trim from after the seal, or its copy
// that a member has stored again, only removes events by their ids.
static bool tells_numbers(const struct removal_search *search, const struct pending_removal *found)
{
    uint64_t after_seal = version_vector_get(&search->seals, found->id.actor);
    return found->removal.trimmed.length > 0 && found->id.actor >= SERIES_ACTOR_MIN &&
           (after_seal == 0 || found->id.counter < after_seal);
}

static int note_removal(void *context, const struct pending_removal *found)
{
    struct removal_search *search = context;
    const struct removal *removal = &found->removal;
    if (!tells_numbers(search, found)) {
        struct other_removals *others = search->others;
        if (!others || !removal_matches_name(removal, found->glob, search->lookup->name)) {
            return 0;
        }
        others->leave_holes |= removal->due_ms != 0 || removal->position.ranges_count > 0;
        return removal->due_ms == 0
                   ? version_vector_merge(&others->prefix, &removal->position.vector)
                   : 0;
    }
    if (found->id.counter <= search->newest.counter) {
        return 0;
    }
    search->newest = found->id;
    int err = trimmed_decode(removal->trimmed, search->lookup->trimmed);
    search->lookup->trimmed->is_floor_vague =
        trimmed_is_floor_vague(removal->trimmed, &removal->position);
    return err == ERR_INVALID ? ERR_CORRUPT : err;
}

// A removal is written as settled before it stops being pending, and the newest settled trim is
// dropped in the batch that settles its successor. So this order never misses the newest trim.
static int visit_removals(struct store *store, struct filter_entry names,
                          struct removal_search *search)
{
    int err = gone_each_pending(store->gone, names.text, note_removal, search);
    return err ? err : gone_each_settled(store->log, &names, names.is_exact, note_removal, search);
}

static int find_expired(struct store *store, struct removal_search *search)
{
    struct record_reader reader = {0};
    bool is_found;
    int err = record_reader_find_expired(&reader, store->log, search->lookup->name, 1, &is_found);
    record_reader_deinit(&reader);
    search->others->leave_holes |= is_found;
    return err;
}

static int find_removals(struct store *store, struct removal_search *search)
{
    const struct filter_entry name = {.text = search->lookup->name, .is_exact = true};
    if (gone_serial(store->gone) == 0) {
        return 0;
    }
    pthread_rwlock_rdlock(&store->gone->lock);
    int err = version_vector_copy(&search->seals, &store->gone->seals);
    pthread_rwlock_unlock(&store->gone->lock);
    if (err) {
        return err;
    }
    err = visit_removals(store, name, search);
    if (err || !search->others) {
        return err;
    }
    err = visit_removals(store, (struct filter_entry){0}, search);
    return err ? err : find_expired(store, search);
}

int lookup_read_trimmed(struct store *store, struct row_lookup *lookup,
                        struct other_removals *others, struct reason *reason)
{
    struct removal_search search = {lookup, lookup->counts_removals ? others : NULL};
    struct trimmed *trimmed = lookup->trimmed;
    trimmed_deinit(trimmed);
    int err = lookup->is_found ? find_removals(store, &search) : 0;
    version_vector_deinit(&search.seals);
    if (err) {
        return reason_set(reason, err, "cannot read the removals of the namespace: %s",
                          err_text(err));
    }
    lookup->trim_id = search.newest;
    if (lookup->row.number > trimmed->version) {
        trimmed->version = lookup->row.number;
        trimmed->time_ms = lookup->row.time_ms;
    }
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

static bool has_remaining_event(void *context, const struct row *run)
{
    return remaining_has_any(context, run->id, run->count);
}

int lookup_pass_removed(struct row_reader *reader, struct remaining *remaining,
                        struct row_lookup *lookup, const struct other_removals *others)
{
    struct trimmed *trimmed = lookup->trimmed;
    uint64_t first = trimmed->floor + 1;
    bool has_events = true;
    if (others->prefix.count > 0) {
        int err = find_first_kept(reader, lookup, &others->prefix, &first);
        if (err) {
            return err;
        }
    }
    if (others->leave_holes) {
        int err = row_reader_find_run(reader, lookup->name, first - 1, has_remaining_event,
                                      remaining, &has_events);
        if (err) {
            return err;
        }
    }
    uint64_t last_gone = has_events ? first - 1 : lookup->row.number;
    uint64_t count = trimmed_count_kept(trimmed, trimmed->floor, last_gone);
    if (count > 0) {
        trimmed_raise_floor(trimmed, trimmed_skip_kept(trimmed, trimmed->floor, count), 0);
    }
    return 0;
}

int lookup_read_runs(struct row_reader *reader, struct row_lookup *lookup)
{
    struct number_runs *runs = lookup->runs;
    uint64_t floor = lookup->trimmed ? lookup->trimmed->floor : 0;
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
