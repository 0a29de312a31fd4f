// An entry has the newest event of the whole log. So it answers a read whose bound includes that
// event, and no read while the event is held back or hidden. Only a search of the whole log makes
// an entry. It gets the serial from before the search, so a removal during the search drops it.

#include "storage/read/read_newest.h"

#include <assert.h>

#include "proto/model/events/namespace.h"
#include "proto/model/events/slice.h"
#include "storage/read/latest.h"
#include "storage/read/steps.h"

// Whether an entry can have the results of this kind of lookup.
static bool is_plain_lookup(const struct row_lookup *lookup)
{
    if (lookup->kind != ROW_VERSION) {
        return lookup->kind == ROW_NUMBER || lookup->kind == ROW_FROM_TIME;
    }
    return !lookup->runs && !lookup->window && !lookup->absent &&
           (!lookup->trimmed || lookup->counts_removals);
}

static bool key_of_rows(const struct read_rows *rows, struct newest_key *key_out)
{
    if (!rows->may_be_cached || rows->timers || rows->is_local || rows->lookups_count == 0 ||
        rows->lookups[0].kind != ROW_VERSION) {
        return false;
    }
    *key_out = (struct newest_key){rows->lookups[0].name, NEWEST_NUMBER};
    for (uint32_t i = 0; i < rows->lookups_count; i++) {
        if (!is_plain_lookup(&rows->lookups[i]) ||
            !bytes_equal(rows->lookups[i].name, key_out->name)) {
            return false;
        }
    }
    return true;
}

static bool key_of_events(const struct read *read, struct newest_key *key_out)
{
    const bool is_canonical = read->kind == READ_CANONICAL && read->canonical.safe.events_min == 0;
    const bool is_search =
        read->kind == READ_LATEST || (read->kind == READ_LAST && read->last.count == 1);
    if ((!is_canonical && !is_search) || !read->filter ||
        !filter_only_name(read->filter, &key_out->name)) {
        return false;
    }
    uint64_t min;
    uint64_t max;
    key_out->kind = filter_has_conditions(read->filter) ? NEWEST_NUMBER : NEWEST_EVENT;
    return key_out->kind == NEWEST_EVENT ||
           (is_canonical && filter_only_numbers(read->filter, &min, &max));
}

// The sweep drops some events of the system without a removal.
static bool key_of(const struct read *read, struct newest_key *key_out)
{
    return (read->kind == READ_ROWS ? key_of_rows(&read->rows, key_out)
                                    : key_of_events(read, key_out)) &&
           !namespace_is_system(key_out->name);
}

bool read_may_be_newest(const struct store *store, const struct read *read)
{
    struct newest_key key;
    return store->config.quick_load_bytes_max > 0 && key_of(read, &key);
}

// --- Lookups of rows ---------------------------------------------------------------------------

static bool is_before(const struct row *row, struct event_number bound)
{
    const struct event_number number = {.number = row->number, .time_ms = row->time_ms};
    return event_number_compare(number, bound) < 0;
}

// Returns the lookup's row, which has the none id if it finds nothing, or NULL if it is unknown.
static const struct row *find_row(const struct newest_facts *facts, const struct row_lookup *lookup)
{
    static const struct row NONE = {0};
    const struct row *last = &facts->last;
    if (lookup->kind == ROW_VERSION) {
        return !lookup->trimmed || facts->has_length ? last : NULL;
    }
    if (event_id_is_none(last->id)) {
        return &NONE;
    }
    if (lookup->kind == ROW_NUMBER) {
        return lookup->number > last->number ? &NONE : lookup->number == last->number ? last : NULL;
    }
    if (is_before(last, lookup->from)) {
        return &NONE;
    }
    return facts->has_first && !is_before(&facts->first, lookup->from) ? &facts->first : NULL;
}

static bool knows_rows(const struct newest_facts *facts, const struct read_rows *rows)
{
    for (uint32_t i = 0; i < rows->lookups_count; i++) {
        if (!find_row(facts, &rows->lookups[i])) {
            return false;
        }
    }
    return true;
}

static int answer_rows(struct read *read, const struct newest *newest)
{
    const struct newest_facts *facts = &newest->facts;
    for (uint32_t i = 0; i < read->rows.lookups_count; i++) {
        struct row_lookup *lookup = &read->rows.lookups[i];
        lookup->row = *find_row(facts, lookup);
        lookup->is_found = !event_id_is_none(lookup->row.id);
        lookup->is_known = lookup->is_found;
        if (lookup->kind != ROW_VERSION || !lookup->trimmed) {
            continue;
        }
        trimmed_deinit(lookup->trimmed);
        *lookup->trimmed = facts->trimmed;
        lookup->trim_id = facts->trim_id;
        lookup->trim_serial = facts->trim_serial;
        if (newest->gaps.length > 0 && buffer_append(&lookup->trimmed->gaps, newest->gaps)) {
            return ERR_MEMORY;
        }
    }
    read->rows.ordinal = newest->moment.ordinal;
    return 0;
}

// Whether a name has only plain events depends on more than its newest event, and so do the rows of
// a log that hides the end of a series.
static void note_rows(struct store *store, const struct read *read, struct newest_key key,
                      uint64_t serial)
{
    const struct row_lookup *version = &read->rows.lookups[0];
    struct newest newest = {.moment = {read->rows.ordinal, serial}, .facts.last = version->row};
    struct newest_facts *facts = &newest.facts;
    if (version->trimmed) {
        facts->has_length = true;
        facts->trimmed = *version->trimmed;
        facts->trimmed.gaps = (struct buffer){0};
        facts->trim_id = version->trim_id;
        facts->trim_serial = version->trim_serial;
        newest.gaps = buffer_bytes(&version->trimmed->gaps);
    }
    for (uint32_t i = 1; i < read->rows.lookups_count; i++) {
        const struct row_lookup *lookup = &read->rows.lookups[i];
        if (lookup->kind == ROW_FROM_TIME && lookup->from.time_ms == 0 &&
            lookup->from.number <= 1) {
            facts->has_first = lookup->is_found;
            facts->first = lookup->row;
        }
    }
    struct sealed_tails tails = {0};
    if (version->is_known == version->is_found && facts->trimmed.version <= version->row.number &&
        knows_rows(facts, &read->rows) && sealed_tails_find(store, &tails) == 0 &&
        tails.firsts.count == 0) {
        newest_put(store, key, &newest);
    }
    sealed_tails_deinit(&tails);
}

// --- Reads of events ---------------------------------------------------------------------------

// Whether the read has no event to go before the id, or with `is_alone` after it either.
static bool begins_at(const struct read *read, struct event_id id, bool is_alone)
{
    for (uint32_t i = 0; i < read->upper.count; i++) {
        const struct version_entry end = read->upper.entries[i];
        const struct event_id next = {.counter = version_vector_get(&read->lower, end.actor) + 1,
                                      .actor = end.actor};
        const int order = event_id_compare(next, id);
        if (next.counter <= end.counter &&
            (order < 0 || (is_alone && (order > 0 || end.counter > id.counter)))) {
            return false;
        }
    }
    return true;
}

static bool wants_event(const struct read *read, struct event_id id)
{
    return !event_id_is_none(id) && !version_vector_covers(&read->lower, id);
}

// A read by number reports the plain events that it passes, so its bounds must have only the event.
static bool knows_numbered(const struct newest *newest, const struct read *read)
{
    const struct row *last = &newest->facts.last;
    uint64_t min;
    uint64_t max;
    return newest->slice.length > 0 && filter_only_numbers(read->filter, &min, &max) &&
           min <= last->number && last->number <= max && wants_event(read, last->id) &&
           begins_at(read, last->id, true);
}

static bool knows_events(const struct newest *newest, const struct read *read,
                         enum newest_kind kind)
{
    const struct event_id id = newest->facts.last.id;
    if (!event_id_is_none(id) && !version_vector_covers(&read->upper, id)) {
        return false;
    }
    if (kind == NEWEST_NUMBER) {
        return knows_numbered(newest, read);
    }
    if (read->kind == READ_LAST) {
        return true;
    }
    return (!wants_event(read, id) || newest->slice.length > 0) &&
           (read->kind == READ_LATEST || begins_at(read, id, false));
}

bool read_find_newest(struct store *store, const struct read *read, struct log_moment moment,
                      struct newest *newest_out)
{
    struct newest_key key;
    struct newest newest;
    const bool has_begun =
        read->state || (read->kind == READ_LATEST && read->latest.table->phase != LATEST_NEW);
    if (has_begun || !key_of(read, &key) || !newest_get_at(store, key, moment, &newest)) {
        return false;
    }
    if (read->kind == READ_ROWS ? !knows_rows(&newest.facts, &read->rows)
                                : !knows_events(&newest, read, key.kind)) {
        newest_deinit(&newest);
        return false;
    }
    *newest_out = newest;
    return true;
}

static int deliver_event(struct read *read, const struct newest *newest)
{
    const struct event_id id = newest->facts.last.id;
    bool is_limited = false;
    assert(!read->block);
    if (wants_event(read, id)) {
        read->block = block_new(BLOCK_SLICES, newest->slice.length);
        if (!read->block) {
            return ERR_MEMORY;
        }
        memcpy(read->block->data, newest->slice.data, newest->slice.length);
        read->block->length = newest->slice.length;
        read->block->events = 1;
        is_limited = read->kind == READ_CANONICAL && read->canonical.events_max > 0 &&
                     --read->canonical.events_max == 0;
    }
    if (is_limited ? version_vector_raise(&read->lower, id.actor, id.counter)
                   : version_vector_merge(&read->lower, &read->upper)) {
        return ERR_MEMORY;
    }
    return version_vector_copy(&read->vector, &read->lower);
}

// Leaves the table as a search would, because a tail or a repeated step may follow.
static bool fill_table(struct read *read, struct event_id id)
{
    struct latest *table = read->latest.table;
    struct bytes name;
    bool has_name = filter_only_name(read->filter, &name);
    assert(has_name);
    if ((!event_id_is_none(id) && latest_raise(table, name, id) < 0) || latest_sort(table)) {
        latest_restart(table);
        return false;
    }
    table->phase = LATEST_FOUND;
    return true;
}

int read_step_newest(struct read *read, const struct newest *newest)
{
    const struct event_id id = newest->facts.last.id;
    if (read->kind == READ_LATEST && !fill_table(read, id)) {
        return STREAM_NEEDS_READER;
    }
    read->done = true;
    if (read->kind == READ_LAST) {
        read->last.first = id;
        return 0;
    }
    return read->kind == READ_ROWS ? answer_rows(read, newest) : deliver_event(read, newest);
}

// --- Filling the cache -------------------------------------------------------------------------

// Returns a block with the slice of the block's only event, or NULL.
static struct block *slice_of_block(struct block *block)
{
    if (block->kind == BLOCK_SLICES) {
        return block_ref(block);
    }
    struct chunk_header header;
    struct block *slices = NULL;
    chunk_header_load(block->data, &header);
    return block_of_event(&header, block_bytes(block), 1, &slices) == 0 ? slices : NULL;
}

// Adds the step's only event to an entry that has its id.
static void note_event(struct store *store, const struct read *read, struct newest_key key)
{
    struct newest newest;
    if (!read->block || read->block->events != 1 ||
        read->block->length > store->config.quick_load_bytes_max ||
        !newest_get(store, key, &newest)) {
        return;
    }
    const struct event_id id = newest.facts.last.id;
    const bool is_wanted =
        newest.slice.length == 0 && read->view.hides_by >= newest.moment.gone_serial;
    struct block *block = is_wanted ? slice_of_block(read->block) : NULL;
    struct bytes rest = block ? block_bytes(block) : (struct bytes){0};
    struct slice slice;
    if (block && slice_next(&rest, &slice) == 0 && slice.actor == id.actor &&
        slice.first == id.counter) {
        newest.slice = block_bytes(block);
        newest_put(store, key, &newest);
    }
    block_unref(block);
    newest_deinit(&newest);
}

static struct event_id found_id(const struct read *read)
{
    if (read->kind == READ_LAST) {
        return read->last.first;
    }
    const struct latest *table = read->latest.table;
    assert(table->phase == LATEST_FOUND && table->ids_count <= 1);
    return table->ids_count > 0 ? table->ids[0] : (struct event_id){0};
}

void read_note_newest(struct store *store, const struct read *read)
{
    const struct gone_view *view = &read->view;
    const uint64_t serial =
        view->began_serial < view->hides_by ? view->began_serial : view->hides_by;
    struct newest_key key;
    if (!key_of(read, &key)) {
        return;
    }
    if (read->kind == READ_ROWS) {
        note_rows(store, read, key, serial);
        return;
    }
    if (read->kind != READ_CANONICAL && read->done && read->upper_ordinal > 0) {
        const struct newest newest = {.moment = {read->upper_ordinal, serial},
                                      .facts.last.id = found_id(read)};
        newest_put(store, key, &newest);
    }
    note_event(store, read, key);
}
