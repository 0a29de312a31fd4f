// The limit `last`. The table keeps one event more of each namespace than the limit, and a removal
// takes that event and all before it.

#include "server/retention/enforcement.h"
#include "server/retention/mqtt_folders.h"
#include "server/retention/retention_state.h"

enum {
    TABLES_BYTES_MAX =
        32 * MIB, // of all policies together, of each dry run and of each built-in one
    REMOVALS_PER_LIMIT = 100,
};

void last_limit_init(struct enforcement *enforcement)
{
    uint32_t limit = (uint32_t)enforcement->policy.last;
    uint32_t share = limit / REMOVALS_PER_LIMIT;
    uint64_t seed = enforcement->retention->service->node->seed;
    enforcement->last = (struct last_limit){0};
    if (enforcement->is_dry_run) {
        newest_events_init(&enforcement->last.table, limit, UINT32_MAX, seed);
    } else {
        newest_events_init(&enforcement->last.table, limit + 1, share > 0 ? share - 1 : 0, seed);
    }
}

void last_limit_deinit(struct last_limit *last)
{
    newest_wave_deinit(&last->wave);
    newest_events_deinit(&last->table);
    version_vector_deinit(&last->followed);
    version_vector_deinit(&last->reloaded);
}

static bool shrink_table(struct enforcement *enforcement)
{
    size_t tables = 0;
    LIST_FOR_EACH(&enforcement->retention->enforcements, link)
    {
        const struct enforcement *other = container_of(link, struct enforcement, link);
        tables += other->policy.last != 0 && !other->is_built_in;
    }
    tables = enforcement->is_built_in ? 1 : tables;
    assert(tables > 0);
    return newest_events_shrink(&enforcement->last.table, TABLES_BYTES_MAX / tables);
}

// While it follows the log, the scan stops as soon as the due namespaces alone fill the table.
static int add_scanned(struct enforcement *enforcement)
{
    struct tally_scan *scan = &enforcement->scan;
    struct tally tally;
    struct bytes name;
    int result;
    if (!shrink_table(enforcement) && enforcement->last.stage == LAST_FOLLOWING) {
        tally_scan_stop(scan);
    }
    while ((result = tally_scan_next(scan, &tally, &name)) == 0) {
        if (newest_events_add(&enforcement->last.table, &tally, name)) {
            return ERR_MEMORY;
        }
    }
    return result == SCAN_END ? 0 : result;
}

static struct filter_entry names_of(const struct newest_entry *entry)
{
    return (struct filter_entry){bytes_of(entry->name, entry->name_length), .is_exact = true};
}

// Sets `out` to all followed events up to the cut, whatever their names. ERR_MEMORY.
static int cut_followed(const struct last_limit *last, struct event_id cut,
                        struct version_vector *out)
{
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < last->followed.count; i++) {
        const struct version_entry *held = &last->followed.entries[i];
        uint64_t counter = cut.counter - (held->actor > cut.actor);
        err =
            version_vector_set(out, held->actor, counter < held->counter ? counter : held->counter);
    }
    return err;
}

// The position ends at events of the namespace, so that only a consumer who lacks one of them is
// told. Where the table has forgotten events, it takes everything up to the cut.
static int fill_removal(const struct last_limit *last, struct newest_entry *entry,
                        struct removal *removal, struct buffer *details)
{
    struct version_vector *position = &removal->position.vector;
    struct event_id cut = newest_entry_oldest(entry);
    if (cut_followed(last, cut, position)) {
        return ERR_MEMORY;
    }
    if (!version_vector_includes(position, &entry->left)) { // an older event has arrived late
        version_vector_clear(&entry->left);
        entry->has_unknown_excess = true;
    }
    bool is_complete = !entry->has_unknown_excess;
    entry->has_unknown_excess = false;
    if (version_vector_raise(&entry->left, cut.actor, cut.counter) ||
        (is_complete && version_vector_copy(position, &entry->left)) ||
        details_begin(details, is_complete ? DETAILS_COMPLETE : 0) ||
        details_add_vector(details, DETAIL_TAKEN, &entry->left)) {
        return ERR_MEMORY;
    }
    removal->details = buffer_bytes(details);
    return 0;
}

static int add_removal(const struct last_limit *last, struct newest_entry *entry,
                       struct event_writer *writer)
{
    struct removal removal = {.names = names_of(entry)};
    struct buffer details = {0};
    int err = fill_removal(last, entry, &removal, &details);
    if (err == 0) {
        err = event_writer_add_removal(writer, &removal);
    }
    buffer_deinit(&details);
    removal_deinit(&removal);
    return err;
}

// The entry stays first in the wave while its events are read again.
static int begin_reload(struct enforcement *enforcement, struct newest_entry *entry)
{
    struct last_limit *last = &enforcement->last;
    const struct filter_entry names = names_of(entry);
    newest_entry_clear(entry);
    version_vector_clear(&last->reloaded);
    return tally_scan_begin(&enforcement->scan, &names, true, &last->reloaded, &last->followed);
}

static bool is_to_cut(const struct enforcement *enforcement, const struct newest_entry *entry)
{
    return newest_entry_is_over(&enforcement->last.table, entry) &&
           (!enforcement->is_built_in ||
            mqtt_folders_may_trim(enforcement->retention, newest_entry_newest(entry)));
}

static int remove_due(struct enforcement *enforcement, struct event_writer *writer)
{
    struct last_limit *last = &enforcement->last;
    struct instant now = enforcement->retention->service->now;
    for (;;) {
        int result = enforcement->scan.state == SCAN_IDLE ? 0 : add_scanned(enforcement);
        if (result != 0 || last->wave.count == 0 || instant_reached(last->pass_end, now)) {
            return result;
        }
        if (event_writer_is_full(writer)) {
            return ENFORCEMENT_AGAIN;
        }
        struct newest_entry *entry = last->wave.entries[0];
        if (entry->is_partial) {
            result = begin_reload(enforcement, entry);
        } else {
            result = is_to_cut(enforcement, entry) ? add_removal(last, entry, writer) : 0;
            last_wave_advance(enforcement);
        }
        if (result != 0) {
            return result;
        }
    }
}

// An event that is held back must not replace the last visible event of its namespace.
static int begin_scan(struct enforcement *enforcement, struct version_vector *lower)
{
    int err = enforcement_begin_scan(enforcement, true, lower);
    if (err == 0) {
        version_vector_cut(&enforcement->scan.reading.read.upper,
                           store_port_shown(enforcement->retention->service->port));
    }
    return err;
}

int last_limit_step(struct enforcement *enforcement, struct event_writer *writer)
{
    struct last_limit *last = &enforcement->last;
    if (last->stage == LAST_BEGINNING) {
        if (begin_scan(enforcement, &last->followed)) {
            return ERR_MEMORY;
        }
        last->stage = LAST_FOLLOWING;
    }
    if (last->stage == LAST_FOLLOWING) {
        int result = add_scanned(enforcement);
        if (result != 0) {
            return result;
        }
        last->stage = LAST_REMOVING;
        if (last_wave_plan(enforcement)) {
            return ERR_MEMORY;
        }
    }
    int result = remove_due(enforcement, writer);
    if (result == 0) {
        last->stage = LAST_BEGINNING;
        enforcement->is_behind |= last->table.due_count > 0;
    }
    return result;
}

int last_limit_count(struct enforcement *enforcement)
{
    struct last_limit *last = &enforcement->last;
    struct removal_count *count = &enforcement->count;
    struct tally tally;
    struct bytes name;
    int result = 0;
    if (enforcement->scan.state == SCAN_IDLE) {
        result = begin_scan(enforcement, &enforcement->counted);
    }
    if (result == 0 && !newest_events_shrink(&last->table, TABLES_BYTES_MAX)) {
        tally_scan_stop(&enforcement->scan);
        count->is_at_least = true;
    }
    while (result == 0 && (result = tally_scan_next(&enforcement->scan, &tally, &name)) == 0) {
        struct event_id id = {.counter = tally.first, .actor = tally.actor};
        if (position_is_done(&enforcement->taken, id)) {
            count->events++;
            count->bytes += tally.bytes;
        } else {
            result = newest_events_add(&last->table, &tally, name);
        }
    }
    if (result != SCAN_END) {
        return result;
    }
    count->events += last->table.dropped.events;
    count->bytes += last->table.dropped.bytes;
    count->is_at_least |= last->table.forgotten_counter != 0;
    return 0;
}
