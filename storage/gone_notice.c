// Holes have no names, so a consumer learns of them from the removals. A removal concerns a read if
// its names may overlap the filter, and its position exceeds `lower`. The notice may be needless:
// nobody knows any more whether a matching event was there.
//
// A removal that begins beyond `upper` causes no notice yet. The read's `gone_serial` then stays
// below it, so that the consumer's next read looks at it again.
//
// New removals are usually still in memory. Settled ones are found by serial if the read is not far
// behind, and otherwise by the names of its filter.

#include "storage/gone_notice.h"

#include <assert.h>

#include "proto/model/gone_notice.h"
#include "storage/gone_records.h"
#include "storage/store_state.h"

enum {
    BY_SERIAL_MAX = 4096, // a read that is more serials behind searches by name
    MERGED_MAX = 64,      // after so many removals, a notice of several names covers all the rest
    SEARCH_OVER = 1,
};

struct search {
    const struct filter *filter; // NULL means everything
    const struct version_vector *lower;
    const struct version_vector *upper;
    uint64_t after;             // serials above this one are searched
    uint64_t newest;            // up to this one
    struct gone_report *report; // NULL if only `is_due` is wanted
    bool is_due;                // a removal reaches inside `upper`
    bool is_complete;           // no record on the disk can add anything
    uint64_t lowest;            // serial of the oldest removal that was found
    uint64_t found_count;
    struct version_vector covered; // up to here, every event that the filter matches is gone
};

// A removal, a lost range, or the holes whose removals have not arrived.
struct loss {
    uint64_t serial;
    const struct position *position;
    struct bytes names;
    uint32_t flags;
    bool covers_filter; // as far as the position's vector goes
};

// --- Names ---------------------------------------------------------------------------------------

static bool names_may_overlap(const struct filter *filter, const struct pending_removal *removal)
{
    struct bytes names = removal->removal.names.text;
    if (!filter) {
        return !namespace_is_system(names);
    }
    if (!removal->glob) {
        return filter_matches(filter, names);
    }
    for (size_t i = 0; i < filter_globs_count(filter); i++) {
        if (glob_may_overlap(filter_glob(filter, i), removal->glob)) {
            return true;
        }
    }
    return false;
}

static bool names_cover(const struct filter *filter, const struct pending_removal *removal)
{
    struct bytes only;
    if (!removal->glob) {
        return filter && filter_only_name(filter, &only);
    }
    if (!filter) {
        return glob_is_everything(removal->glob);
    }
    for (size_t i = 0; i < filter_globs_count(filter); i++) {
        if (!glob_covers(removal->glob, filter_glob(filter, i))) {
            return false;
        }
    }
    return true;
}

// --- Positions -----------------------------------------------------------------------------------

enum reach { REACH_NONE, REACH_LATER, REACH_NOW };

static enum reach range_reach(const struct search *search, struct done_range range)
{
    uint64_t lower = version_vector_get(search->lower, range.actor);
    uint64_t upper = version_vector_get(search->upper, range.actor);
    if (range.last <= lower) {
        return REACH_NONE;
    }
    return range.first <= upper && lower < upper ? REACH_NOW : REACH_LATER;
}

static enum reach position_reach(const struct search *search, const struct position *position)
{
    const struct version_vector *vector = &position->vector;
    enum reach highest = REACH_NONE;
    for (uint32_t i = 0; i < vector->count; i++) {
        const struct version_entry *entry = &vector->entries[i];
        enum reach reach =
            range_reach(search, (struct done_range){entry->actor, 1, entry->counter});
        highest = reach > highest ? reach : highest;
    }
    // Of each actor, the first range above `lower` decides. A trim may have thousands of ranges.
    for (uint32_t i = 0; i < position->ranges_count;) {
        uint16_t actor = position->ranges[i].actor;
        i = position_range_from(position, actor, version_vector_get(search->lower, actor) + 1);
        if (i < position->ranges_count && position->ranges[i].actor == actor) {
            enum reach reach = range_reach(search, position->ranges[i]);
            highest = reach > highest ? reach : highest;
            i = position_range_from(position, actor, UINT64_MAX);
        }
    }
    return highest;
}

// --- The report ----------------------------------------------------------------------------------

static void report_clear(struct gone_report *report)
{
    buffer_clear(&report->names);
    version_vector_clear(&report->up_to);
    report->flags = 0;
    report->covers_filter = false;
}

static int report_add(struct gone_report *report, const struct loss *loss)
{
    if (report->names.length == 0) {
        if (buffer_append(&report->names, loss->names)) {
            return ERR_MEMORY;
        }
    } else if (!bytes_equal(buffer_bytes(&report->names), loss->names)) {
        report->flags |= GONE_SEVERAL | GONE_PARTLY;
    }
    report->flags |= loss->flags;
    const struct removal view = {.position = *loss->position};
    return removal_raise_bound(&view, &report->up_to);
}

// Returns 0, SEARCH_OVER or ERR_MEMORY.
static int search_add(struct search *search, const struct loss *loss)
{
    if (loss->serial <= search->after || loss->serial > search->newest) {
        return 0;
    }
    enum reach reach = position_reach(search, loss->position);
    if (reach == REACH_NONE) {
        return 0;
    }
    search->is_due |= reach == REACH_NOW;
    if (!search->report) {
        return search->is_due ? SEARCH_OVER : 0;
    }
    bool is_lowest = search->found_count++ == 0 || loss->serial < search->lowest;
    search->lowest = is_lowest ? loss->serial : search->lowest;
    int err = report_add(search->report, loss);
    if (err == 0 && loss->covers_filter) {
        err = version_vector_merge(&search->covered, &loss->position->vector);
    }
    if (err) {
        return err;
    }
    bool is_enough = search->found_count >= MERGED_MAX && (search->report->flags & GONE_SEVERAL);
    return search->is_due && is_enough ? SEARCH_OVER : 0;
}

static int search_removal(void *context, const struct pending_removal *found)
{
    struct search *search = context;
    const struct removal *removal = &found->removal;
    // Events behind a seal are not part of the cluster's log, so no cursor has to pass them.
    if (removal->is_behind_seals || !names_may_overlap(search->filter, found)) {
        return 0;
    }
    bool is_partly = removal->due_ms != 0 || removal->position.ranges_count > 0;
    const struct loss loss = {
        .serial = found->serial,
        .position = &removal->position,
        .names = removal->names.text,
        .flags = is_partly ? GONE_PARTLY : 0,
        .covers_filter = removal->due_ms == 0 && removal->trimmed.length == 0 &&
                         names_cover(search->filter, found),
    };
    return search_add(search, &loss);
}

static int lost_found(void *context, uint64_t serial, struct done_range range)
{
    const struct position position = {.ranges = &range, .ranges_count = 1};
    const struct loss loss = {
        .serial = serial,
        .position = &position,
        .names = bytes_of_text("**"),
        .flags = GONE_LOST | GONE_PARTLY,
    };
    return search_add(context, &loss);
}

// --- Searching -----------------------------------------------------------------------------------

static int search_memory_locked(struct search *search, struct gone *gone)
{
    const struct gone_state *state = &gone->state;
    const struct position bound = {.vector = state->bound};
    search->newest = state->serial;
    search->is_complete =
        state->serial <= search->after || position_reach(search, &bound) == REACH_NONE;
    if (search->is_complete) {
        return 0;
    }
    const struct position holes = {.vector = state->unexplained};
    const struct loss unexplained = {
        .serial = state->unexplained_serial,
        .position = &holes,
        .names = bytes_of_text("**"),
        .flags = GONE_PARTLY,
    };
    int result = search_add(search, &unexplained);
    uint64_t count = 0;
    for (struct list_node *link = gone->pending.previous; link != &gone->pending && result == 0;
         link = link->previous) {
        const struct pending_removal *pending = container_of(link, struct pending_removal, link);
        if (pending->serial <= search->after) {
            break;
        }
        count++;
        result = search_removal(search, pending);
    }
    search->is_complete = count == search->newest - search->after;
    return result;
}

static int search_by_name(struct search *search, struct store *store)
{
    struct filter_entry names = {.text = bytes_of_text("")};
    int result = gone_each_settled(store->log, &names, false, search_removal, search);
    size_t count = search->filter ? filter_globs_count(search->filter) : 1;
    names.is_exact = true;
    for (size_t i = 0; i < count && result == 0; i++) {
        bool is_whole_name = false;
        if (search->filter) {
            names.text = glob_prefix(filter_glob(search->filter, i), &is_whole_name);
        }
        result = gone_each_settled(store->log, &names, is_whole_name, search_removal, search);
    }
    return result;
}

// Memory comes first, because the sweep writes a settled record before it frees the pending one.
static int search_all(struct search *search, struct store *store)
{
    pthread_rwlock_rdlock(&store->gone.lock);
    int result = search_memory_locked(search, &store->gone);
    pthread_rwlock_unlock(&store->gone.lock);
    if (result != 0 || search->is_complete) {
        return result;
    }
    result = gone_each_lost(store, lost_found, search);
    if (result != 0) {
        return result;
    }
    if (search->newest - search->after > BY_SERIAL_MAX) {
        return search_by_name(search, store);
    }
    struct record_reader reader = {0};
    result = record_reader_seek_serial(&reader, store->log, search->after);
    if (result == 0) {
        result = record_reader_visit(&reader, search_removal, search);
    }
    record_reader_deinit(&reader);
    return result;
}

// The search was cut short, so the notice must include every event that is gone.
static int report_all_the_rest(struct gone_report *report, struct gone *gone)
{
    pthread_rwlock_rdlock(&gone->lock);
    int err = version_vector_merge(&report->up_to, &gone->state.bound);
    pthread_rwlock_unlock(&gone->lock);
    return err;
}

int gone_notice_find(struct store *store, struct read *read)
{
    assert(read->tells_gone && (read->kind == READ_CANONICAL || read->kind == READ_ARRIVAL ||
                                read->kind == READ_LATEST));
    bool is_some_put_off = read->gone_checked > read->gone_serial;
    struct search search = {
        .filter = read->filter,
        .lower = &read->lower,
        .upper = &read->upper,
        .after = is_some_put_off ? read->gone_checked : read->gone_serial,
        .report = &read->gone,
    };
    report_clear(&read->gone);
    int result = search_all(&search, store);
    if (result == SEARCH_OVER) {
        result = report_all_the_rest(&read->gone, &store->gone);
    }
    read->gone.covers_filter = version_vector_includes(&search.covered, &read->gone.up_to);
    version_vector_deinit(&search.covered);
    if (result != 0 || !search.is_due) {
        report_clear(&read->gone);
    }
    if (result != 0) {
        return result;
    }
    read->gone_checked = search.newest;
    if (!is_some_put_off) {
        bool is_put_off = !search.is_due && search.found_count > 0;
        read->gone_serial = is_put_off ? search.lowest - 1 : search.newest;
    }
    return 0;
}

bool store_port_may_be_gone(struct store_port *port, const struct filter *filter,
                            const struct version_vector *lower, const struct version_vector *upper,
                            uint64_t *serial)
{
    struct gone *gone = &port->store->gone;
    struct search search = {.filter = filter, .lower = lower, .upper = upper, .after = *serial};
    pthread_rwlock_rdlock(&gone->lock);
    bool may_be_gone = search_memory_locked(&search, gone) != 0;
    if (!may_be_gone && !search.is_complete) {
        const struct position bound = {.vector = gone->state.bound};
        may_be_gone = position_reach(&search, &bound) == REACH_NOW;
    }
    pthread_rwlock_unlock(&gone->lock);
    *serial = search.newest;
    return may_be_gone;
}

uint64_t store_port_gone_before(struct store_port *port, uint64_t counter)
{
    struct gone *gone = &port->store->gone;
    pthread_rwlock_rdlock(&gone->lock);
    uint64_t serial = gone->state.serial;
    for (uint32_t i = 0; i < gone->state.ids.count; i++) {
        serial = gone->state.ids.entries[i].counter < counter ? serial : 0;
    }
    pthread_rwlock_unlock(&gone->lock);
    return serial;
}
