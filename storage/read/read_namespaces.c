// A page of namespaces. The index counts removed events until it is rebuilt, so each row that a
// removal may have touched is marked, and is left out if the log has no event of it any more. The
// same holds for the hidden events after a seal.

#include <stdlib.h>

#include "proto/model/namespace_row.h"
#include "storage/indexer/indexer.h"
#include "storage/read/remaining.h"
#include "storage/read/steps.h"
#include "storage/removal/gone_records.h"
#include "storage/store_state.h"

enum { CHUNKS_PER_ROW_MAX = 256 }; // a row that needs more is kept

struct checked_row {
    struct namespace_row row;
    bool is_touched;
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
    if (removal->is_behind_seals || !may_touch(&removal->position, &checked->row) ||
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

// The lists of pending removals need no search, because their patterns count.
static int find_expired(struct store *store, struct checked_page *page)
{
    struct record_reader reader = {0};
    int err = 0;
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

static int find_removals(struct store *store, struct checked_page *page)
{
    const struct filter_entry patterns = {0};
    int err = gone_each_settled(store->log, &patterns, false, check_rows, page);
    if (err == 0) {
        err = gone_each_pending(store->gone, patterns.text, check_rows, page);
    }
    for (size_t i = 0; err == 0 && i < page->count; i++) {
        const struct filter_entry name = {.text = page->rows[i].row.name, .is_exact = true};
        err = gone_each_settled(store->log, &name, true, check_row, &page->rows[i]);
        if (err == 0) {
            err = gone_each_pending(store->gone, name.text, check_row, &page->rows[i]);
        }
    }
    return err ? err : find_expired(store, page);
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

// True only if the search ends without an event. Damage and long searches leave that open.
static bool is_empty(struct store *store, const struct read *read,
                     const struct checked_row *checked)
{
    struct remaining remaining = {.store = store, .hides_by = read->hides_by};
    bool lacks_events = remaining_lacks_name(&remaining, checked->row.name, &checked->removed,
                                             &read->upper, CHUNKS_PER_ROW_MAX);
    remaining_deinit(&remaining);
    return lacks_events;
}

// Replaces the read's rows with those that have events left, and sets their flags.
static int apply_removals(struct store *store, struct read *read, const struct sealed_tails *tails)
{
    struct checked_page page = {.rows = calloc(read->page_max, sizeof *page.rows)};
    struct buffer kept = {0};
    int err = page.rows ? 0 : ERR_MEMORY;
    for (struct bytes rest = buffer_bytes(&read->names); err == 0 && rest.length > 0;) {
        assert(page.count < read->page_max);
        err = namespace_row_next(&rest, &page.rows[page.count++].row);
    }
    if (err == 0) {
        err = find_removals(store, &page);
    }
    for (size_t i = 0; i < page.count; i++) {
        struct checked_row *checked = &page.rows[i];
        checked->is_touched |= may_have_hidden(tails, &checked->row);
        const uint8_t flags = checked->is_touched ? NAMESPACE_AT_MOST : 0;
        if (err == 0 && !(checked->is_touched && is_empty(store, read, checked)) &&
            (namespace_row_append(&kept, &checked->row) ||
             buffer_append(&read->flags, bytes_of(&flags, sizeof flags)))) {
            err = ERR_MEMORY;
        }
        version_vector_deinit(&checked->removed);
    }
    free(page.rows);
    buffer_deinit(&read->names);
    read->names = kept;
    return err;
}

int read_step_namespaces(struct store *store, struct read *read)
{
    bool more = false;
    struct buffer next_name = {0};
    if (indexer_is_broken(store)) {
        return read_fail_without_index(store, read);
    }
    if (index_ordinal(store->index) < read->ordinal_end) {
        return READ_AGAIN; // the index was replaced after this read had waited for it
    }
    buffer_clear(&read->names);
    buffer_clear(&read->flags);
    int result = index_names_page(store->index, read->filter, buffer_bytes(&read->after_name),
                                  read->page_max, &read->names, &more, &next_name);
    if (result != 0 && result != ERR_MEMORY) {
        store_lose_index(store, result);
    }
    struct sealed_tails tails = {0};
    if (result == 0) {
        result = sealed_tails_find(store, &tails);
    }
    if (result == 0 && (read->hides_by > 0 || tails.firsts.count > 0)) {
        result = apply_removals(store, read, &tails);
    }
    sealed_tails_deinit(&tails);
    if (result == 0 && read->tells_versions) {
        result = read_step_rows(store, read);
    }
    if (result == 0) {
        buffer_clear(&read->after_name);
        result = buffer_append(&read->after_name, buffer_bytes(&next_name));
        read->done = !more;
    }
    buffer_deinit(&next_name);
    return result;
}
