// A page of namespaces. The index counts removed events until it is rebuilt, so each row that a
// removal may have touched is marked, and is left out if the log has no event of it any more. The
// same holds for the hidden events after a seal. Marked rows are counted again if that is cheap.

#include <stdlib.h>

#include "proto/model/numbered/numbered.h"
#include "proto/model/reading/namespace_row.h"
#include "storage/indexer/indexer.h"
#include "storage/read/remaining.h"
#include "storage/read/steps.h"
#include "storage/removal/gone_records.h"
#include "storage/store_state.h"

enum { CHUNKS_PER_ROW_MAX = 256 }; // a row that needs more is kept

// In the units of remaining_recount.
enum { PAGE_COST_MAX = 4096, ROW_COST_MIN = 32 };

enum { ROW_EMPTY = -1, ROW_TOUCHED = 1 };

struct checked_row {
    struct namespace_row row;
    bool is_touched;
    int verdict;                   // its flags, or ROW_EMPTY
    struct version_vector removed; // the namespace has no event up to here
};

struct checked_page {
    struct checked_row *rows;
    size_t count;
};

// Whether the position may hold an event of the row, whose counters lie between those of its ends.
static bool may_touch(const struct position *position, const struct namespace_row *row)
{
    for (uint32_t i = 0; i < position->vector.count; i++) {
        if (position->vector.entries[i].counter >= row->first.counter) {
            return true;
        }
    }
    for (uint32_t i = 0; i < position->ranges_count; i++) {
        const struct done_range *range = &position->ranges[i];
        if (range->last >= row->first.counter && range->first <= row->last.counter) {
            return true;
        }
    }
    return false;
}

static int check_row(void *context, const struct pending_removal *found)
{
    struct checked_row *checked = context;
    const struct removal *removal = &found->removal;
    bool touches = may_touch(&removal->position, &checked->row) ||
                   trimmed_has_stored_gaps(removal->trimmed); // searches by name skip those
    if (removal->is_behind_seals || !touches ||
        !removal_matches_name(removal, found->glob, checked->row.name)) {
        return 0;
    }
    checked->is_touched = true;
    return removal->due_ms == 0 && removal->trimmed.length == 0
               ? version_vector_merge(&checked->removed, &removal->position.vector)
               : 0;
}

static int check_rows(void *context, const struct pending_removal *found)
{
    const struct checked_page *page = context;
    int err = 0;
    for (size_t i = 0; err == 0 && i < page->count; i++) {
        err = check_row(&page->rows[i], found);
    }
    return err;
}

static int check_until_touched(void *context, const struct pending_removal *found)
{
    const struct checked_row *checked = context;
    int err = check_row(context, found);
    return err == 0 && checked->is_touched ? ROW_TOUCHED : err;
}

// A name may have very many records, and the first that touches the row is enough.
static int visit_name(struct store *store, struct record_reader *reader,
                      struct checked_row *checked)
{
    const struct filter_entry name = {.text = checked->row.name, .is_exact = true};
    int result = record_reader_seek_name(reader, store->log, &name, true);
    if (result == 0) {
        result = record_reader_visit(reader, check_until_touched, checked);
    }
    return result == ROW_TOUCHED ? 0 : result;
}

static int visit_patterns(struct store *store, struct record_reader *reader,
                          struct checked_page *page)
{
    assert(page->count > 0);
    struct pattern_skip wanted = {page->rows[0].row.name, .is_whole_name = page->count == 1};
    bool has_system_name = false;
    for (size_t i = 0; i < page->count; i++) {
        const struct bytes name = page->rows[i].row.name;
        size_t shared = 0;
        while (shared < wanted.prefix.length && shared < name.length &&
               name.data[shared] == wanted.prefix.data[shared]) {
            shared++;
        }
        wanted.prefix.length = shared;
        has_system_name |= namespace_is_system(name);
    }
    int err = record_reader_seek_patterns(reader, store->log, wanted);
    reader->skips_system = !has_system_name;
    return err ? err : record_reader_visit(reader, check_rows, page);
}

// The lists of pending removals need no search, because their patterns count.
static int find_settled(struct store *store, struct checked_page *page)
{
    struct record_reader reader = {0};
    int err = visit_patterns(store, &reader, page);
    for (size_t i = 0; err == 0 && i < page->count; i++) {
        err = page->rows[i].is_touched ? 0 : visit_name(store, &reader, &page->rows[i]);
    }
    for (size_t i = 0; err == 0 && i < page->count; i++) {
        struct checked_row *checked = &page->rows[i];
        if (!checked->is_touched) {
            err = record_reader_find_expired(&reader, store->log, checked->row.name,
                                             checked->row.first.counter, &checked->is_touched);
        }
    }
    record_reader_deinit(&reader);
    return err;
}

// Pending removals come first, because the sweep writes a settled record before it frees the
// pending one.
static int find_removals(struct store *store, struct checked_page *page)
{
    int err = gone_each_pending(store->gone, bytes_of(NULL, 0), check_rows, page);
    for (size_t i = 0; err == 0 && i < page->count; i++) {
        err = gone_each_pending(store->gone, page->rows[i].row.name, check_row, &page->rows[i]);
    }
    return err ? err : find_settled(store, page);
}

static bool may_have_hidden(const struct sealed_tails *tails, const struct namespace_row *row)
{
    for (uint32_t i = 0; i < tails->firsts.count; i++) {
        if (tails->firsts.entries[i].counter <= row->last.counter) {
            return true;
        }
    }
    return false;
}

static bool is_visible(struct remaining *remaining, const struct read *read, struct event_id id)
{
    return version_vector_covers(&read->upper, id) && remaining_has_any(remaining, id, 1);
}

// True only if the search ends without an event. Damage and long searches leave that open.
static bool is_empty(struct remaining *remaining, const struct read *read,
                     struct checked_row *checked)
{
    const struct namespace_row *row = &checked->row;
    if (is_visible(remaining, read, row->last) ||
        (row->events > 1 && is_visible(remaining, read, row->first))) {
        return false;
    }
    if (row->events <= 2) {
        return true;
    }
    const struct filter_entry name = {.text = row->name, .is_exact = true};
    return gone_each_settled(remaining->store->log, &name, true, check_row, checked) == 0 &&
           remaining_lacks_name(remaining, row->name, &checked->removed, &read->upper,
                                CHUNKS_PER_ROW_MAX);
}

// Whether the sweep may have taken entries that existed when the keys were requested. The index
// need not show their successors yet, so only the length tells whether a key exists.
static bool is_overtaken(struct store *store, const struct read *read)
{
    return read->namespaces.lists_keys &&
           atomic_load(&store->gone->sweeping_serial) > read->view.began_serial;
}

// Returns the flags of a touched row, or ROW_EMPTY. A trim that came after the request may have
// replaced the last entry of a key by one beyond `upper`, and a list of keys must keep that key.
// A count takes its bounds after it has waited for the index, so any row may lack such an entry.
static int judge_row(struct remaining *remaining, const struct read *read,
                     struct checked_row *checked)
{
    const struct event_id last = checked->row.last;
    remaining->hides_by = read->view.hides_by;
    if (read->namespaces.lists_keys && last.actor >= SERIES_ACTOR_MIN) {
        if (is_visible(remaining, read, last)) {
            return NAMESPACE_AT_MOST | NAMESPACE_HAS_ENTRY;
        }
        if (read->namespaces.counts_keys || is_overtaken(remaining->store, read) ||
            !version_vector_covers(&read->upper, last)) {
            return NAMESPACE_AT_MOST;
        }
        remaining->hides_by = read->view.began_serial;
    }
    return is_empty(remaining, read, checked) ? ROW_EMPTY : NAMESPACE_AT_MOST;
}

// The marked rows get equal shares of the work, so that a large namespace cannot use up the share
// of a short queue.
static void recount_rows(struct remaining *remaining, const struct read *read,
                         struct checked_page *page)
{
    size_t marked_count = 0;
    for (size_t i = 0; i < page->count; i++) {
        marked_count += page->rows[i].verdict == NAMESPACE_AT_MOST;
    }
    const uint64_t share = marked_count > 0 ? PAGE_COST_MAX / marked_count : 0;
    for (size_t i = 0; share >= ROW_COST_MIN && i < page->count; i++) {
        struct checked_row *checked = &page->rows[i];
        if (checked->verdict == NAMESPACE_AT_MOST &&
            remaining_recount(remaining, &checked->row, &checked->removed, &read->upper, share)) {
            checked->verdict = checked->row.events > 0 ? 0 : ROW_EMPTY;
        }
    }
}

// Replaces the read's rows with those that have events left, and sets their flags.
static int apply_removals(struct store *store, struct read *read, const struct sealed_tails *tails)
{
    struct checked_page page = {.rows = calloc(read->namespaces.page_max, sizeof *page.rows)};
    struct remaining remaining = {.store = store};
    struct buffer kept = {0};
    int err = page.rows ? 0 : ERR_MEMORY;
    for (struct bytes rest = buffer_bytes(&read->namespaces.rows); err == 0 && rest.length > 0;) {
        assert(page.count < read->namespaces.page_max);
        err = namespace_row_next(&rest, &page.rows[page.count++].row);
    }
    if (err == 0 && page.count > 0) {
        err = find_removals(store, &page);
    }
    for (size_t i = 0; i < page.count; i++) {
        struct checked_row *checked = &page.rows[i];
        checked->is_touched |= may_have_hidden(tails, &checked->row);
        checked->verdict =
            err == 0 && checked->is_touched ? judge_row(&remaining, read, checked) : 0;
    }
    if (err == 0 && !read->namespaces.lists_keys) {
        recount_rows(&remaining, read, &page);
    }
    for (size_t i = 0; i < page.count; i++) {
        struct checked_row *checked = &page.rows[i];
        const uint8_t flags = (uint8_t)checked->verdict;
        if (err == 0 && checked->verdict != ROW_EMPTY &&
            (namespace_row_append(&kept, &checked->row) ||
             buffer_append(&read->namespaces.flags, bytes_of(&flags, sizeof flags)))) {
            err = ERR_MEMORY;
        }
        version_vector_deinit(&checked->removed);
    }
    remaining_deinit(&remaining);
    free(page.rows);
    buffer_deinit(&read->namespaces.rows);
    read->namespaces.rows = kept;
    return err;
}

int read_step_namespaces(struct store *store, struct read *read)
{
    assert(read->kind == READ_NAMESPACES);
    bool more = false;
    struct buffer next_name = {0};
    if (indexer_is_broken(store)) {
        return read_fail_without_index(store, read);
    }
    if (index_ordinal(store->index) < read->namespaces.ordinal_min) {
        return READ_AGAIN; // the index was replaced after this read had waited for it
    }
    buffer_clear(&read->namespaces.rows);
    buffer_clear(&read->namespaces.flags);
    const struct name_range range = {
        .after = buffer_bytes(&read->namespaces.after_name),
        .last = buffer_bytes(&read->namespaces.last_name),
        .includes_emptied = read->namespaces.lists_removed || read->namespaces.counts_keys ||
                            is_overtaken(store, read),
    };
    int result = index_names_in_range(store->index, read->filter, range, read->namespaces.page_max,
                                      &read->namespaces.rows, &more, &next_name);
    if (result != 0 && result != ERR_MEMORY) {
        store_lose_index(store, result);
    }
    struct sealed_tails tails = {0};
    if (result == 0) {
        result = sealed_tails_find(store, &tails);
    }
    if (result == 0 && !read->namespaces.lists_removed &&
        (read->view.hides_by > 0 || tails.firsts.count > 0)) {
        result = apply_removals(store, read, &tails);
    }
    sealed_tails_deinit(&tails);
    if (result == 0 && read->namespaces.tells_versions) {
        result = read_step_rows(store, read);
    }
    if (result == 0) {
        buffer_clear(&read->namespaces.after_name);
        result = buffer_append(&read->namespaces.after_name, buffer_bytes(&next_name));
        read->done = !more;
    }
    buffer_deinit(&next_name);
    return result;
}
