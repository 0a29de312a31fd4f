// The calendar says which timers wait, and the log has their events and knows which were erased. A
// read fails if it cannot load a SET, because the leader would otherwise pass that timer for good.
//
// Due times need not follow the ids. So the places of a batch are gathered first, and its SETs are
// loaded in the order of their ids, each chunk once.

#include "storage/read/read_timers.h"

#include <stdlib.h>

#include "storage/index/calendar.h"
#include "storage/read/steps.h"
#include "storage/removal/hidden.h"
#include "storage/timers_query.h"

enum { STEP_PLACES_MAX = 16384 };

// --- Loading a SET -----------------------------------------------------------------------------

struct set_loader {
    struct store *store;
    struct read *read;
    struct chunk_header header; // of the last chunk; its actor is 0 before the first
    uint64_t hidden;
    struct bytes body;
    uint64_t work;
    struct buffer chunk;
    struct buffer scratch;
};

static void loader_deinit(struct set_loader *loader)
{
    buffer_deinit(&loader->chunk);
    buffer_deinit(&loader->scratch);
}

static int explain_log_error(struct read *read, int err)
{
    if (err < 0 && read->reason.text[0] == '\0') {
        reason_set(&read->reason, err, "cannot read a timer from the log: %s", err_text(err));
    }
    return err;
}

static int load_chunk(struct set_loader *loader, struct event_id first)
{
    struct store *store = loader->store;
    struct reason *reason = &loader->read->reason;
    struct chunk_header header;
    loader->header.actor = 0;
    buffer_clear(&loader->chunk);
    int err = chunk_load_hit(store, first.actor, first.counter, &loader->chunk, &header, reason);
    if (err) {
        return err;
    }
    const struct bytes chunk = buffer_bytes(&loader->chunk);
    err = chunk_hidden(store, loader->read->view.hides_by, &header, chunk, &loader->scratch,
                       &loader->hidden, reason);
    if (err == 0) {
        err = chunk_body(&header, chunk, &loader->scratch, &loader->body);
    }
    if (err == 0) {
        loader->header = header;
        loader->work += chunk_work(&header);
    }
    return err;
}

// Loads the SET with this id from the chunk that began at `first`. The row points into the loader.
// Returns ROW_NONE if the event is removed or is not a SET.
static int load_set(struct set_loader *loader, struct event_id id, uint64_t first,
                    struct timer_row *row_out)
{
    const struct chunk_header *header = &loader->header;
    if (header->actor != id.actor || id.counter < header->first ||
        id.counter > chunk_last(header)) {
        int err = load_chunk(loader, (struct event_id){.counter = first, .actor = id.actor});
        if (err) {
            return explain_log_error(loader->read, err);
        }
    }
    uint64_t offset = id.counter - header->first;
    if (offset >= header->count || (loader->hidden >> offset & 1)) {
        return ROW_NONE;
    }
    struct bytes rest = loader->body;
    struct event record;
    for (uint64_t i = 0; i <= offset; i++) {
        event_next_trusted(&rest, &record);
    }
    return timer_set_decode(&record, id, row_out) ? 0 : ROW_NONE;
}

// --- One timer ---------------------------------------------------------------------------------

static int find_set(struct set_loader *loader, const struct row_reader *reader, struct event_id id,
                    struct timer_row *row_out)
{
    if (id.actor < SERIES_ACTOR_MIN || id.counter > row_reader_counter_max(reader, id.actor)) {
        return ROW_NONE;
    }
    struct chunk_place place;
    int result = strand_place_of(loader->store, id.actor, id.counter, &place);
    if (result < 0) {
        return explain_log_error(loader->read, result);
    }
    if (result == STRAND_NONE || place.record.is_hollow || place.record.is_empty) {
        return ROW_NONE;
    }
    return load_set(loader, id, place.first, row_out);
}

// Finds a timer that waits or is cancelled. The sweep may have taken the SET of a cancelled timer,
// so its row never has data. 0, ROW_NONE, ERR_*.
static int find_timer(struct set_loader *loader, struct row_reader *reader, struct event_id id,
                      struct timer_row *row_out)
{
    struct timer_note cancel;
    int result = calendar_find_cancel(reader, id, &cancel);
    if (result == 0) {
        *row_out = (struct timer_row){
            .place = cancel.place, .is_cancelled = true, .event.name = cancel.target};
    }
    if (result != ROW_NONE) {
        return result;
    }
    struct timer_place position;
    result = row_reader_timer_position(reader, NULL, &position);
    if (result == 0) {
        result = find_set(loader, reader, id, row_out);
    }
    return result == 0 && timer_place_compare(row_out->place, position) <= 0 ? ROW_NONE : result;
}

int read_timer_lookup(struct store *store, struct row_reader *reader, struct read *read,
                      struct row_lookup *lookup)
{
    assert(lookup->kind == ROW_TIMER && lookup->producer.length == EVENT_ID_KEY_LENGTH);
    struct set_loader loader = {.store = store, .read = read};
    struct timer_row timer;
    int result = find_timer(&loader, reader, event_id_decode_key(lookup->producer.data), &timer);
    lookup->is_known = result == 0;
    lookup->is_found = lookup->is_known && bytes_equal(timer.event.name, lookup->name);
    lookup->is_cancelled = lookup->is_found && timer.is_cancelled;
    lookup->row = lookup->is_known
                      ? (struct row){.id = timer.place.id, .time_ms = timer.place.due_ms}
                      : (struct row){0};
    loader_deinit(&loader);
    return result == ROW_NONE ? 0 : result;
}

// --- Many timers -------------------------------------------------------------------------------

struct wanted_set {
    struct timer_place place;
    uint64_t first; // 0: the timer is cancelled, so only the log knows its chunk and target
    size_t row_at;  // in the listing's `loaded`
    size_t row_length;
};

struct timer_listing {
    struct timers_query *query;
    const struct filter *filter; // may be NULL
    uint64_t until_ms;
    struct set_loader *loader;
    struct calendar_walk walk;
    uint32_t places_count;
    uint32_t rows_count;
    struct buffer wanted; // struct wanted_set
    struct buffer loaded;
};

// The filter's conditions are the reader's rights, which need only the name.
static bool is_listed(const struct filter *filter, struct bytes target)
{
    return !filter || (filter_matches(filter, target) &&
                       filter_accepts(filter, &(struct event){.name = target}));
}

// Passes places until their timers would fill the answer. Sets `has_more` and `next_due_ms`.
static int gather_places(struct timer_listing *listing)
{
    struct timers_query *query = listing->query;
    struct calendar_entry entry;
    uint32_t count = listing->rows_count;
    size_t bytes = query->rows.length;
    int result;
    buffer_clear(&listing->wanted);
    while ((result = calendar_walk_peek(&listing->walk, &entry)) == 0 &&
           entry.place.due_ms <= listing->until_ms &&
           (count < query->rows_max || (entry.is_cancelled && query->passes_cancelled)) &&
           (count == 0 || bytes < query->bytes_max) && listing->places_count < STEP_PLACES_MAX) {
        listing->walk.passed = entry.place;
        listing->places_count++;
        if (entry.is_cancelled ? !query->lists_cancelled
                               : !is_listed(listing->filter, entry.target)) {
            continue;
        }
        const struct wanted_set set = {.place = entry.place,
                                       .first = entry.is_cancelled ? 0 : entry.first};
        if (buffer_append(&listing->wanted, bytes_of(&set, sizeof set))) {
            return ERR_MEMORY;
        }
        count++;
        bytes += entry.is_cancelled ? 0 : entry.length;
    }
    query->next_due_ms = result == 0 ? entry.place.due_ms : TIMER_NONE_DUE;
    query->has_more = result == 0 && entry.place.due_ms <= listing->until_ms;
    return result == ROW_NONE ? 0 : result;
}

static int compare_ids(const void *a, const void *b)
{
    return event_id_compare(((const struct wanted_set *)a)->place.id,
                            ((const struct wanted_set *)b)->place.id);
}

static int compare_places(const void *a, const void *b)
{
    return timer_place_compare(((const struct wanted_set *)a)->place,
                               ((const struct wanted_set *)b)->place);
}

static int load_row(struct timer_listing *listing, struct wanted_set *set)
{
    struct timer_row row;
    int result = set->first == 0
                     ? find_set(listing->loader, listing->walk.reader, set->place.id, &row)
                     : load_set(listing->loader, set->place.id, set->first, &row);
    if (result != 0 || (set->first == 0 && !is_listed(listing->filter, row.event.name))) {
        return result == ROW_NONE ? 0 : result;
    }
    if (listing->query->kind == TIMERS_PAGE && row.event.data.length > TIMER_LIST_DATA_BYTES_MAX) {
        row.event.data.length = TIMER_LIST_DATA_BYTES_MAX;
        row.is_cut = true;
    }
    set->row_at = listing->loaded.length;
    result = timer_row_append(&listing->loaded, &row);
    set->row_length = listing->loaded.length - set->row_at;
    return result;
}

// Appends the rows of the gathered timers that are not erased.
static int add_rows(struct timer_listing *listing)
{
    struct wanted_set *sets = (void *)listing->wanted.data;
    const size_t count = listing->wanted.length / sizeof *sets;
    if (count == 0) {
        return 0;
    }
    int err = 0;
    buffer_clear(&listing->loaded);
    qsort(sets, count, sizeof *sets, compare_ids);
    for (size_t i = 0; err == 0 && i < count; i++) {
        err = load_row(listing, &sets[i]);
    }
    qsort(sets, count, sizeof *sets, compare_places);
    for (size_t i = 0; err == 0 && i < count; i++) {
        if (sets[i].row_length > 0) {
            err =
                buffer_append(&listing->query->rows,
                              bytes_of(listing->loaded.data + sets[i].row_at, sets[i].row_length));
            listing->rows_count++;
        }
    }
    return err;
}

// Erased timers leave room in the answer, so another batch follows until one gathers nothing.
static int list_timers(struct timer_listing *listing, struct row_reader *reader,
                       struct bytes target, struct timer_place after)
{
    struct timers_query *query = listing->query;
    after = timer_place_compare(after, query->position) > 0 ? after : query->position;
    int err = calendar_walk_begin(&listing->walk, reader, target, after);
    for (bool goes_on = true; err == 0 && goes_on;) {
        err = gather_places(listing);
        if (err == 0) {
            err = add_rows(listing);
        }
        goes_on =
            query->has_more && listing->wanted.length > 0 && listing->loader->work < STEP_WORK_MAX;
    }
    query->passed = listing->walk.passed;
    buffer_deinit(&listing->wanted);
    buffer_deinit(&listing->loaded);
    return err;
}

static int read_page(struct set_loader *loader, struct row_reader *reader,
                     struct timers_query *query)
{
    const struct filter *filter = loader->read->filter;
    struct timer_listing listing = {
        .query = query, .filter = filter, .until_ms = UINT64_MAX, .loader = loader};
    if (query->from.length != 0 && query->from.length != TIMER_PLACE_LENGTH) {
        return reason_set(&loader->read->reason, ERR_INVALID,
                          "the start of the page is not from a list of timers: pass the value that "
                          "came with the previous page");
    }
    struct bytes target = {0};
    if (filter && filter_only_name(filter, &target) && target.length > TIMER_TARGET_BYTES_MAX) {
        buffer_clear(&query->from);
        return 0;
    }
    const struct timer_place after =
        query->from.length > 0 ? timer_place_decode(query->from.data) : (struct timer_place){0};
    int err = list_timers(&listing, reader, target, after);
    if (err) {
        return err;
    }
    uint8_t next[TIMER_PLACE_LENGTH];
    timer_place_encode(query->passed, next);
    buffer_clear(&query->from);
    return query->has_more ? buffer_append(&query->from, bytes_of(next, sizeof next)) : 0;
}

static int answer_query(struct set_loader *loader, struct row_reader *reader,
                        struct timers_query *query)
{
    if (query->kind == TIMERS_PAGE) {
        return read_page(loader, reader, query);
    }
    if (query->kind == TIMERS_DUE) {
        struct timer_listing listing = {
            .query = query, .until_ms = query->until_ms, .loader = loader};
        return list_timers(&listing, reader, (struct bytes){0}, query->after);
    }
    struct timer_row timer;
    int result = find_timer(loader, reader, query->id, &timer);
    if (result != 0) {
        return result == ROW_NONE ? 0 : result;
    }
    return timer_row_append(&query->rows, &timer);
}

int read_timers(struct store *store, struct row_reader *reader, struct read *read)
{
    struct timers_query *query = read->rows.timers;
    struct set_loader loader = {.store = store, .read = read};
    buffer_clear(&query->rows);
    query->has_more = false;
    query->next_due_ms = TIMER_NONE_DUE;
    query->hides_by = read->view.hides_by;
    int err = row_reader_timer_position(reader, query->inside, &query->position);
    if (err == 0) {
        err = answer_query(&loader, reader, query);
    }
    loader_deinit(&loader);
    return err;
}
