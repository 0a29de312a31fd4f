// Counts the keys (key_tally.h). All reads share the rounds, and each read takes steps until a
// round has ended that began after its own first step. By then the indexer has noted every chunk
// that the read must cover.

#include <stdlib.h>

#include "proto/model/reading/namespace_row.h"
#include "storage/index/rows.h"
#include "storage/indexer/indexer.h"
#include "storage/key_tally.h"
#include "storage/read/steps.h"
#include "storage/removal/gone.h"

enum { STEP_NAMES = 256 };

// The names of one step. Some have their lengths already, and the others are looked up together.
struct length_checks {
    uint32_t count;
    struct bytes names[STEP_NAMES];
    uint32_t numbers[STEP_NAMES]; // the index's
    uint64_t lengths[STEP_NAMES];
    uint32_t lookups_count;
    struct row_lookup lookups[STEP_NAMES];
    struct trimmed trimmed[STEP_NAMES];
    uint32_t places[STEP_NAMES]; // of the lookups, in `names`
};

static void add_known(struct length_checks *checks, struct bytes name, uint64_t length)
{
    assert(checks->count < STEP_NAMES);
    checks->names[checks->count] = name;
    checks->lengths[checks->count] = length;
    checks->count++;
}

// The newest trim tells the length also before its rows are there, so the lookup need not wait.
static void add_check(struct length_checks *checks, struct bytes name)
{
    add_known(checks, name, 0);
    checks->places[checks->lookups_count] = checks->count - 1;
    checks->lookups[checks->lookups_count] = (struct row_lookup){
        .kind = ROW_VERSION,
        .name = name,
        .trimmed = &checks->trimmed[checks->lookups_count],
        .counts_removals = true,
        .has_waited = true,
    };
    checks->lookups_count++;
}

static void init_helper(struct read *helper, const struct read *read, enum read_kind kind)
{
    read_init(helper, kind);
    helper->view.hides_by = read->view.hides_by;
}

static int find_lengths(struct store *store, struct read *read, struct length_checks *checks)
{
    struct read lookup;
    init_helper(&lookup, read, READ_ROWS);
    lookup.rows.ordinal_min = read->namespaces.ordinal_min;
    lookup.rows.lookups = checks->lookups;
    lookup.rows.lookups_count = checks->lookups_count;
    int result = checks->lookups_count > 0 ? read_step_rows(store, &lookup) : 0;
    read->reason = lookup.reason;
    read_deinit(&lookup);
    for (uint32_t i = 0; i < checks->lookups_count; i++) {
        struct trimmed *trimmed = &checks->trimmed[i];
        if (result == 0) {
            checks->lengths[checks->places[i]] = trimmed_length(trimmed, trimmed->version);
        }
        trimmed_deinit(trimmed);
    }
    return result;
}

static bool is_renumbered(const struct store *store)
{
    return index_numbering(store->index) != store->keys->numbering;
}

static int find_numbers(struct store *store, struct length_checks *checks)
{
    struct row_reader reader;
    int result = row_reader_open(&reader, store->index);
    if (result == 0) {
        result = store_has_index(store) ? row_reader_name_numbers(&reader, checks->names,
                                                                  checks->count, checks->numbers)
                                        : READ_AGAIN;
    }
    row_reader_close(&reader);
    if (is_renumbered(store)) {
        return READ_AGAIN;
    }
    if (result < 0 && result != ERR_MEMORY) {
        store_lose_index(store, result);
        return READ_AGAIN;
    }
    return result;
}

static int run_checks(struct store *store, struct read *read, struct length_checks *checks)
{
    int result = find_lengths(store, read, checks);
    if (result == 0 && checks->count > 0) {
        result = find_numbers(store, checks);
    }
    for (uint32_t i = 0; result == 0 && i < checks->count; i++) {
        // A stub gives a row but no name, and its removal may not have reached this node yet.
        uint64_t length = checks->numbers[i] != NAME_NUMBER_NONE ? checks->lengths[i] : 0;
        result = key_tally_set(store->keys, checks->names[i], checks->numbers[i], length);
    }
    return result;
}

static int check_changed(struct store *store, struct read *read, struct length_checks *checks,
                         bool *is_over_out)
{
    struct key_round *round = &store->keys->round;
    size_t at = round->checked_bytes;
    while (at < round->names.length && checks->count < STEP_NAMES) {
        struct bytes name = bytes_of_text((const char *)round->names.data + at);
        add_check(checks, name);
        at += name.length + 1;
    }
    int result = run_checks(store, read, checks);
    if (result == 0) {
        round->checked_bytes = at;
        *is_over_out = at == round->names.length;
    }
    return result;
}

// --- Listing -------------------------------------------------------------------------------------

// The page serves later reads too, so the bounds of this read would be too old.
static int copy_served(struct store *store, struct version_vector *served_out)
{
    struct sealed_tails tails = {0};
    pthread_mutex_lock(&store->published.lock);
    int err = sealed_tails_find_locked(store, &tails);
    if (err == 0) {
        err = version_vector_copy(served_out, &store->published.vector);
        sealed_tails_cut(&tails, served_out);
    }
    pthread_mutex_unlock(&store->published.lock);
    sealed_tails_deinit(&tails);
    return err;
}

static void take_rows(const struct key_tally *tally, const struct read *page,
                      struct length_checks *checks)
{
    struct bytes versions = buffer_bytes(&page->namespaces.versions);
    struct bytes all_flags = buffer_bytes(&page->namespaces.flags);
    for (struct bytes rows = buffer_bytes(&page->namespaces.rows); rows.length > 0;) {
        struct namespace_row row;
        int err = namespace_row_next(&rows, &row);
        assert(err == 0);
        uint64_t version = namespace_version_next(&versions);
        uint8_t flags = namespace_flags_next(&all_flags);
        if (version == 0) {
            continue;
        }
        bool needs_length = tally->subset && filter_matches(tally->subset, row.name);
        if ((row.events == version && !(flags & NAMESPACE_AT_MOST)) ||
            ((flags & NAMESPACE_HAS_ENTRY) && !needs_length)) {
            add_known(checks, row.name, version);
        } else {
            add_check(checks, row.name);
        }
    }
}

static int list_page(struct store *store, struct read *read, struct length_checks *checks,
                     bool *is_over_out)
{
    struct key_round *round = &store->keys->round;
    struct read page;
    init_helper(&page, read, READ_NAMESPACES);
    page.namespaces = (struct read_namespaces){
        .page_max = STEP_NAMES,
        .lists_keys = true,
        .counts_keys = true,
        .tells_versions = true,
        .ordinal_min = read->namespaces.ordinal_min,
    };
    bool has_failed = copy_served(store, &page.upper) ||
                      buffer_append(&page.namespaces.after_name, buffer_bytes(&round->names));
    int result = has_failed ? ERR_MEMORY : read_step_namespaces(store, &page);
    read->reason = page.reason;
    if (result == 0) {
        take_rows(store->keys, &page, checks);
        result = run_checks(store, read, checks);
    }
    if (result == 0) {
        struct buffer before = round->names;
        round->names = page.namespaces.after_name;
        page.namespaces.after_name = before;
        *is_over_out = page.done;
    }
    read_deinit(&page);
    return result;
}

// --- Rounds --------------------------------------------------------------------------------------

static uint64_t live_names(const struct store *store)
{
    return index_namespaces_count(store->index) - index_emptied_count(store->index);
}

static bool has_subset(const struct key_tally *tally, const struct filter *filter)
{
    return filter_is_every_name(filter) ||
           (tally->subset && bytes_equal(filter_key(tally->subset), filter_key(filter)));
}

// A running round may have another subset.
static bool has_answer(const struct key_tally *tally, const struct read *read)
{
    return tally->rounds_ended >= read->namespaces.first_round &&
           (filter_is_every_name(read->filter) ||
            (tally->rounds_ended >= tally->subset_round && has_subset(tally, read->filter)));
}

static void begin_round(struct store *store, const struct read *read)
{
    struct key_tally *tally = store->keys;
    uint64_t seals = gone_seals_count(store->gone) + atomic_load(&store->published.seals_version);
    uint32_t numbering = index_numbering(store->index);
    if (seals != tally->seals || numbering != tally->numbering) {
        tally->seals = seals;
        tally->numbering = numbering;
        key_tally_forget(tally);
    }
    if (!has_subset(tally, read->filter)) {
        filter_unref(tally->subset);
        tally->subset = filter_ref(read->filter);
        tally->subset_round = tally->rounds_begun + 1;
        key_tally_forget(tally);
    }
    key_tally_begin_round(tally);
    if (tally->round.is_listing) {
        pthread_mutex_lock(&store->published.lock);
        tally->round.ordinal = store->published.ordinal;
        pthread_mutex_unlock(&store->published.lock);
    }
}

static int step_round(struct store *store, struct read *read)
{
    struct key_tally *tally = store->keys;
    const struct key_round *round = &tally->round;
    uint64_t ordinal = read->namespaces.ordinal_min;
    if (ordinal < round->ordinal || read->view.hides_by < round->serial) {
        read->namespaces.ordinal_min = ordinal > round->ordinal ? ordinal : round->ordinal;
        return READ_AGAIN;
    }
    struct length_checks *checks = calloc(1, sizeof *checks);
    if (!checks) {
        return ERR_MEMORY;
    }
    bool is_over = false;
    int result = round->is_listing ? list_page(store, read, checks, &is_over)
                                   : check_changed(store, read, checks, &is_over);
    free(checks);
    if (result == ERR_LIMIT) {
        tally->names_too_many = live_names(store);
        tally->is_subset_too_large = tally->subset != NULL;
        filter_unref(tally->subset); // all keys may still fit without its lengths
        tally->subset = NULL;
    }
    if (is_over || result == ERR_LIMIT) {
        key_tally_end_round(tally, is_over);
    }
    return result;
}

static int append_answer(const struct key_tally *tally, struct read *read)
{
    const struct key_totals *totals = &tally->result;
    bool wants_all = filter_is_every_name(read->filter);
    const struct namespace_row row = {
        .name = bytes_of_text("*"),
        .events = wants_all ? totals->keys : totals->subset_keys,
        .bytes = wants_all ? 0 : totals->subset_events,
    };
    read->done = true;
    return namespace_row_append(&read->namespaces.rows, &row);
}

static bool is_too_large(const struct store *store, const struct read *read)
{
    const struct key_tally *tally = store->keys;
    return tally->names_too_many != 0 && live_names(store) >= tally->names_too_many / 2 &&
           !(tally->is_subset_too_large && filter_is_every_name(read->filter));
}

static int step_locked(struct store *store, struct read *read)
{
    struct key_tally *tally = store->keys;
    if (read->namespaces.first_round == 0) {
        read->namespaces.first_round = tally->rounds_begun + 1;
    }
    // A round cannot continue with other name numbers, so a listing replaces it.
    bool needs_round = tally->rounds_ended == tally->rounds_begun || is_renumbered(store);
    if (needs_round && !has_answer(tally, read)) {
        if (is_too_large(store, read)) {
            return ERR_LIMIT;
        }
        begin_round(store, read);
    }
    int result = has_answer(tally, read) ? 0 : step_round(store, read);
    if (result != 0 || !has_answer(tally, read)) {
        return result;
    }
    return tally->has_result ? append_answer(tally, read) : ERR_LIMIT;
}

int read_step_keys(struct store *store, struct read *read)
{
    assert(read->kind == READ_NAMESPACES);
    assert(read->filter && read->namespaces.tells_versions);
    pthread_mutex_lock(&store->keys->step_lock);
    int result = step_locked(store, read);
    pthread_mutex_unlock(&store->keys->step_lock);
    return result;
}
