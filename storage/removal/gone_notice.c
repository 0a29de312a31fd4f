// Holes have no names, so a consumer learns of them from the removals. A removal concerns a read if
// the reader has not accounted for it, and it takes a matching event above `lower`. The removal's
// details say which events it takes. Where they leave that open, the notice says "may be".
//
// A removal that begins beyond `upper` causes no notice yet. The view's `told_serial` then stays
// below it, so that the consumer's next read looks at it again.
//
// New removals are usually still in memory. Settled ones are found by serial if the read is not far
// behind, and otherwise by the names of its filter. That search falls back to the serials if it
// meets more old records than there are new serials.

#include "storage/removal/gone_notice.h"

#include <assert.h>

#include "proto/base/code_probe.h"
#include "proto/base/planted.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/numbered/trimmed.h"
#include "proto/model/removal/gone_notice.h"
#include "storage/removal/gone_names.h"
#include "storage/removal/gone_records.h"
#include "storage/removal/gone_report.h"
#include "storage/store_state.h"

enum {
    BY_SERIAL_MAX = 4096, // a read that is more serials behind searches by name
    BY_SERIAL_FEW = 16,   // the same for a read of one name, or one that has seen no serial
    MERGED_MAX = 64,      // after so many losses, a notice of several names covers all the rest
    SEARCH_OVER = 1,
    SEARCH_BY_SERIAL = 2,
};

struct search {
    const struct filter *filter; // NULL means everything
    const struct version_vector *lower;
    const struct version_vector *upper;
    const struct accounted *accounted;
    const struct position *finished; // may be NULL
    struct event_id generation;      // as in a view
    uint64_t after;                  // serials above this one are searched
    uint64_t newest;                 // up to this one
    uint64_t began;                  // as `began_serial` of a view
    uint64_t passed;                 // no removal up to this serial concerns the reader
    uint64_t passed_count;           // of such records that the search by name has met
    struct gone_report *report;      // NULL if only `is_due` is wanted
    struct position *listed;         // without a report: gets the positions that are due, or NULL
    uint64_t counter_from;           // no series has a removed event above `lower` and below it
    bool is_due;                     // a removal reaches inside `upper`
    bool is_complete;                // no record on the disk can add anything
    bool are_seals_spreading;
    bool skips_trims;
    bool skips_transient;
    bool skips_retained; // a follower of these copies needs only the current values
    bool has_holes;      // the report includes holes whose removals have not arrived
    bool has_new_losses; // the reader has not accounted for all ranges that were given up
    uint64_t lowest;     // serial of the oldest removal that was found
    uint64_t found_count;
    struct version_vector covered; // up to here, every event that the filter matches is gone
    struct version_vector seals;   // as in struct gone; empty without a report
    struct sealed_tails tails;     // empty without a report
    struct accounted checked;      // the removals and losses up to `newest`
    struct version_vector missing; // `checked` lacks some removals until the log holds these
};

static const struct accounted NOTHING_ACCOUNTED = {0};

// --- Positions -----------------------------------------------------------------------------------

enum reach { REACH_NONE, REACH_ELSEWHERE, REACH_LATER, REACH_NOW };

static bool is_finished(const struct search *search, uint16_t actor, uint64_t first, uint64_t last)
{
    bool is_done = false;
    return search->finished && position_spans_count(search->finished) > 0 &&
           position_run(search->finished, actor, first, last, &is_done) > last - first && is_done;
}

static enum reach range_reach(const struct search *search, struct done_range range)
{
    uint64_t lower = version_vector_get(search->lower, range.actor);
    uint64_t upper = version_vector_get(search->upper, range.actor);
    if (range.last <= lower ||
        is_finished(search, range.actor, range.first > lower ? range.first : lower + 1,
                    range.last)) {
        return REACH_NONE;
    }
    if (range.first <= upper && lower < upper) {
        return REACH_NOW;
    }
    // A writer that kept events behind a seal names them too, but a reader gets there only at a
    // node that lacks the seal.
    uint64_t after_seal = version_vector_get(&search->seals, range.actor);
    if (after_seal == 0 || upper + 1 < after_seal) {
        return REACH_LATER;
    }
    return search->are_seals_spreading ? REACH_ELSEWHERE : REACH_NONE;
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
    // Of each actor, the first range that concerns the reader decides. A trim may have thousands.
    for (uint32_t i = 0; i < position->ranges_count;) {
        const struct done_range range = position->ranges[i];
        uint64_t lower = version_vector_get(search->lower, range.actor);
        enum reach reach = range_reach(search, range);
        highest = reach > highest ? reach : highest;
        if (reach != REACH_NONE) {
            i = position_range_from(position, range.actor, UINT64_MAX);
        } else {
            i = range.last <= lower ? position_range_from(position, range.actor, lower + 1) : i + 1;
        }
    }
    return highest;
}

// A removal certainly takes only the last event of each span. If the reader has finished those, its
// unfinished events before them may have other names.
static bool may_take_only_finished(const struct search *search, const struct loss *loss)
{
    if (!search->report || loss->covers_filter || (loss->flags & GONE_LOST)) {
        return false;
    }
    for (uint32_t i = position_spans_count(loss->position); i-- > 0;) {
        const struct done_range span = position_span(loss->position, i);
        if (span.last > version_vector_get(search->lower, span.actor) &&
            !is_finished(search, span.actor, span.last, span.last)) {
            return false;
        }
    }
    return true;
}

// --- Adding to a search --------------------------------------------------------------------------

// Returns 0, SEARCH_OVER or ERR_MEMORY, as do the following functions that add to a search.
static int search_add(struct search *search, const struct loss *loss)
{
    enum reach reach = position_reach(search, loss->position);
    if (reach == REACH_NONE) {
        return 0;
    }
    search->is_due |= reach == REACH_NOW;
    if (search->listed) {
        return reach == REACH_NOW ? position_add_spans(search->listed, loss->position) : 0;
    }
    if (!search->report) {
        return search->is_due ? SEARCH_OVER : 0;
    }
    bool is_lowest = search->found_count++ == 0 || loss->serial < search->lowest;
    search->lowest = is_lowest ? loss->serial : search->lowest;
    struct loss told = *loss;
    told.flags |= reach == REACH_ELSEWHERE ? GONE_MAYBE : 0;
    int err = report_add(search->report, &told);
    if (err == 0 && loss->covers_filter) {
        err = version_vector_merge(&search->covered, &loss->position->vector);
    }
    if (err) {
        return err;
    }
    // `weir rm` takes all that the report of its name includes, so that report must be exact. And
    // GONE_ERASED promises that no other loss hides among the rest.
    struct bytes name;
    bool is_enough = search->found_count >= MERGED_MAX &&
                     (search->report->flags & (GONE_SEVERAL | GONE_ERASED)) == GONE_SEVERAL &&
                     !(search->filter && filter_only_name(search->filter, &name));
    return search->is_due && is_enough ? SEARCH_OVER : 0;
}

// Adds one range with the other fields of `loss`.
static int search_add_range(struct search *search, struct loss loss, struct done_range range)
{
    if (loss.covers_filter && search->report &&
        version_vector_get(&loss.position->vector, range.actor) >= range.last &&
        version_vector_raise(&search->covered, range.actor, range.last)) {
        return ERR_MEMORY;
    }
    const struct position position = {.ranges = &range, .ranges_count = 1};
    loss.position = &position;
    loss.flags |= may_take_only_finished(search, &loss) ? GONE_MAYBE : 0;
    loss.covers_filter = false;
    return search_add(search, &loss);
}

// --- Removals ------------------------------------------------------------------------------------

static bool is_new(const struct search *search, uint64_t serial, struct event_id removal)
{
    return serial > search->after && serial <= search->newest &&
           (event_id_is_none(removal) ||
            !version_vector_covers(&search->accounted->removals, removal));
}

static int search_expired(struct search *search, const struct expired_entry *entry)
{
    const struct detail *detail = &entry->detail;
    if (!is_new(search, entry->serial, entry->removal) ||
        range_reach(search, detail->range) == REACH_NONE) {
        return 0;
    }
    if (search->filter && !filter_matches(search->filter, detail->name) &&
        !IS_PLANTED(PLANTED_NEIGHBOUR_TOLD)) {
        return 0;
    }
    const struct loss loss = {
        .serial = entry->serial,
        .removal = entry->removal,
        .names = detail->name,
        .flags = GONE_PARTLY,
    };
    return search_add_range(search, loss, detail->range);
}

static int search_list(struct search *search, const struct pending_removal *found)
{
    struct bytes entries = details_entries(found->removal.details);
    struct expired_entry entry = {.serial = found->serial, .removal = found->id};
    int result = 0;
    while (result == 0 && details_next(&entries, &entry.detail)) {
        result = search_expired(search, &entry);
    }
    return result;
}

// `loss` has the whole position, which counts only if the details do not explain all of it.
static int search_details(struct search *search, const struct pending_removal *found,
                          struct loss loss)
{
    struct bytes details = found->removal.details;
    bool knows_sources = gone_are_sources_accounted(search->accounted, details);
    struct loss part = loss;
    part.flags |= names_are_wanted(search->filter, found) ? 0 : GONE_MAYBE;
    struct bytes entries = details_entries(details);
    struct detail detail;
    int result = 0;
    while (result == 0 && details_next(&entries, &detail)) {
        if (detail.kind == DETAIL_TAKEN || (detail.kind == DETAIL_REPEATED && !knows_sources)) {
            result = search_add_range(search, part, detail.range);
        }
    }
    if (result != 0 || (knows_sources && details_have_flag(details, DETAILS_COMPLETE))) {
        return result;
    }
    loss.flags |= GONE_MAYBE;
    return search_add(search, &loss);
}

// Without details, each range of one name's removal ends at an event. So does its vector, if it is
// for a time to live. Others are by version 0.3.0, or had too long a list.
static bool ends_at_events(const struct removal *removal)
{
    if (removal->trimmed.length > 0) {
        return !trimmed_is_floor_vague(removal->trimmed, &removal->position);
    }
    return removal->names.is_exact && (removal->position.vector.count == 0 || removal->due_ms != 0);
}

// A trim that spans several series names the earlier ones up to their seals, because the leader
// does not know where its namespace ends in them.
static bool is_cut_at_seal(const struct search *search, const struct position *position,
                           struct done_range span)
{
    uint64_t after_seal = version_vector_get(&search->seals, span.actor);
    bool reaches_seal = after_seal != 0 && span.last + 1 >= after_seal;
    for (uint32_t i = 0; reaches_seal && i < position_spans_count(position); i++) {
        const struct done_range later = position_span(position, i);
        if (later.actor != span.actor && later.last >= after_seal) {
            return range_reach(search, span) != REACH_NONE;
        }
    }
    return false;
}

static int search_trim(struct search *search, struct loss loss)
{
    uint32_t count = position_spans_count(loss.position);
    bool is_cut = false;
    for (uint32_t i = 0; search->seals.count > 0 && !is_cut && i < count; i++) {
        is_cut = is_cut_at_seal(search, loss.position, position_span(loss.position, i));
    }
    int result = is_cut ? 0 : search_add(search, &loss);
    for (uint32_t i = 0; is_cut && result == 0 && i < count; i++) {
        const struct done_range span = position_span(loss.position, i);
        struct loss part = loss;
        part.flags |= is_cut_at_seal(search, loss.position, span) ? GONE_MAYBE : 0;
        result = search_add_range(search, part, span);
    }
    return result;
}

static int search_removal(void *context, const struct pending_removal *found)
{
    struct search *search = context;
    const struct removal *removal = &found->removal;
    // Events behind a seal are not part of the cluster's log, so no cursor has to pass them.
    if (removal->is_behind_seals || !is_new(search, found->serial, found->id) ||
        (search->skips_trims && removal->trimmed.length > 0) ||
        (search->skips_transient && removal->is_transient) ||
        (search->skips_retained && namespace_is_retained(removal->names.text)) ||
        !names_may_overlap(search->filter, found) ||
        position_reach(search, &removal->position) == REACH_NONE) {
        return 0;
    }
    if (removal_has_list(removal)) {
        return search_list(search, found);
    }
    bool is_partly = removal->due_ms != 0 || removal->position.ranges_count > 0;
    struct loss loss = {
        .serial = found->serial,
        .removal = found->id,
        .position = &removal->position,
        .names = removal->names.text,
        .flags = (is_partly ? GONE_PARTLY : 0) | (removal->is_erasure ? GONE_ERASED : 0),
        .covers_filter = removal->due_ms == 0 && removal->trimmed.length == 0 &&
                         names_cover(search->filter, found),
    };
    if (removal->details.length > 0) {
        bool is_known = gone_is_original_accounted(search->accounted, removal->details) ||
                        details_are_finished_by(removal->details, search->generation);
        return is_known ? 0 : search_details(search, found, loss);
    }
    loss.flags |=
        ends_at_events(removal) && !may_take_only_finished(search, &loss) ? 0 : GONE_MAYBE;
    return removal->trimmed.length > 0 ? search_trim(search, loss) : search_add(search, &loss);
}

static int lost_found(void *context, uint64_t serial, struct done_range range)
{
    const struct loss loss = {
        .serial = serial,
        .names = bytes_of_text("**"),
        .flags = GONE_LOST | GONE_PARTLY,
    };
    return is_new(context, serial, loss.removal) ? search_add_range(context, loss, range) : 0;
}

// --- Holes whose removals have not arrived -------------------------------------------------------

static int search_add_holes(struct search *search, uint64_t serial, const struct position *holes)
{
    const struct loss loss = {serial, .position = holes, .names = bytes_of_text("**"),
                              .flags = GONE_PARTLY | GONE_MAYBE};
    return search_add(search, &loss);
}

static bool meets_holes(const struct search *search, const struct gone_state *state)
{
    const struct position holes = {.vector = state->unexplained};
    return !version_vector_includes(&search->accounted->removals, &state->needed) &&
           position_reach(search, &holes) == REACH_NOW;
}

// Sets `awaited`, or adds the holes to the report. ERR_MEMORY.
static int search_holes_locked(struct search *search, const struct gone *gone, struct read *read)
{
    const struct gone_state *state = &gone->state;
    if (read->view.holes == HOLES_IGNORED && state->repaired_serial > read->view.holes_serial) {
        read->view.holes =
            read->view.holes_before; // only a repair adds holes inside the bounds of a read
    }
    if (read->view.holes == HOLES_IGNORED) {
        return 0;
    }
    read->view.holes_serial = state->serial;
    read->view.holes_before = read->view.holes;
    if (!meets_holes(search, state)) {
        return 0;
    }
    if (read->view.holes == HOLES_AWAITED &&
        !gone_misses_only_sealed(gone, &search->tails, &state->needed)) {
        return version_vector_copy(&search->report->awaited, &state->needed);
    }
    const struct position position = {.vector = state->unexplained};
    search->has_holes = true;
    int result = search_add_holes(search, state->unexplained_serial, &position);
    return result < 0 ? result : version_vector_merge(&search->report->sources, &state->needed);
}

// Adds the holes whose removals may be lost. A running reader cannot have accounted for new ones.
static int search_doubted(struct search *search, const struct gone_state *state)
{
    if (state->doubted_serial <= search->after ||
        (state->doubted_serial <= search->began &&
         gone_are_doubts_accounted(state, search->accounted))) {
        return 0;
    }
    const struct position position = {.vector = state->doubted};
    int result = search_add_holes(search, state->doubted_serial, &position);
    if (result != 0 || !search->report || position_reach(search, &position) == REACH_NONE) {
        return result;
    }
    search->report->has_doubts = true;
    // Their sources are the removals that gone_are_doubts_accounted asks for.
    for (uint32_t i = 0; result == 0 && i < state->skipped_lasts.count; i++) {
        const struct version_entry *last = &state->skipped_lasts.entries[i];
        uint64_t newest = version_vector_get(&state->ids, last->actor);
        result = version_vector_raise(&search->report->sources, last->actor,
                                      newest < last->counter ? newest : last->counter);
    }
    return result;
}

// --- Searching -----------------------------------------------------------------------------------

static uint64_t first_removed_counter(const struct version_vector *lower,
                                      const struct version_vector *bound)
{
    uint64_t first = UINT64_MAX;
    for (uint32_t i = 0; i < bound->count; i++) {
        const struct version_entry *entry = &bound->entries[i];
        uint64_t passed = version_vector_get(lower, entry->actor);
        if (entry->actor >= SERIES_ACTOR_MIN && passed < entry->counter && passed < first) {
            first = passed + 1;
        }
    }
    return first;
}

static int search_memory_locked(struct search *search, struct gone *gone)
{
    const struct gone_state *state = &gone->state;
    const struct position bound = {.vector = state->bound};
    search->newest = state->serial;
    search->are_seals_spreading = atomic_load(&gone->are_seals_spreading);
    search->has_new_losses = state->losses != 0 && state->losses != search->accounted->losses;
    search->is_complete =
        state->serial <= search->after || position_reach(search, &bound) == REACH_NONE;
    if (search->is_complete) {
        return 0;
    }
    int result = search->report ? version_vector_copy(&search->seals, &gone->seals) : 0;
    if (result == 0) {
        result = search_doubted(search, state);
    }
    struct bytes name;
    if (!search->filter || !filter_only_name(search->filter, &name)) {
        name = bytes_of(NULL, 0);
    }
    if (result == 0) {
        result =
            gone_each_new(gone, search->after, name, search_removal, search, &search->is_complete);
    }
    search->counter_from = first_removed_counter(search->lower, &state->bound);
    return result;
}

// A name may have very many stored gaps. If there are more of them to read than serials that the
// reader has not passed, it is cheaper to search those.
static int search_gaps(struct search *search, struct record_reader *reader, struct disk *log,
                       struct bytes name, bool is_whole_name)
{
    struct pending_removal *found;
    int result = is_whole_name ? record_reader_seek_gaps(reader, log, name, search->counter_from)
                               : record_reader_seek_all_gaps(reader, log, name);
    for (uint64_t spent = 0; result == 0 && search->passed + spent < search->newest; spent++) {
        result = record_reader_next(reader, &found);
        if (result != 0) {
            return result == RECORDS_END ? 0 : result;
        }
        result = search_removal(search, found);
        pending_removal_free(found);
    }
    return result != 0 ? result : SEARCH_BY_SERIAL;
}

static bool is_wasteful(struct search *search, uint64_t serial)
{
    return serial <= search->passed && ++search->passed_count + search->passed > search->newest;
}

static int search_named(void *context, const struct pending_removal *found)
{
    return is_wasteful(context, found->serial) ? SEARCH_BY_SERIAL : search_removal(context, found);
}

// An entry's range also spans events of other names. If the reader has finished its last event,
// only the removal's position can tell whether it takes an unfinished one.
static int search_settled_entry(struct search *search, struct disk *log,
                                const struct expired_entry *entry)
{
    const struct done_range range = entry->detail.range;
    if (!is_finished(search, range.actor, range.last, range.last) ||
        range_reach(search, range) == REACH_NONE) {
        return search_expired(search, entry);
    }
    struct record_reader reader = {.has_limit = true};
    struct pending_removal *found;
    bool is_needless = false;
    if (record_reader_seek_serial(&reader, log, entry->serial - 1) == 0 &&
        record_reader_next(&reader, &found) == 0) {
        is_needless = found->serial == entry->serial &&
                      position_reach(search, &found->removal.position) == REACH_NONE;
        pending_removal_free(found);
    }
    record_reader_deinit(&reader);
    CODE_PROBE(is_needless, "expired events that are all done surround an unfinished one");
    return is_needless ? 0 : search_expired(search, entry);
}

static int search_name(struct search *search, struct record_reader *reader, struct disk *log,
                       const struct filter_entry *names, bool is_whole_name)
{
    int result = record_reader_seek_name(reader, log, names, is_whole_name);
    if (result == 0) {
        result = record_reader_visit(reader, search_named, search);
    }
    result = result != 0 ? result : search_gaps(search, reader, log, names->text, is_whole_name);
    if (result != 0) {
        return result;
    }
    struct expired_entry entry;
    int step = record_reader_seek_expired(reader, log, names->text, is_whole_name);
    while (step == 0 && result == 0 && (step = record_reader_next_expired(reader, &entry)) == 0) {
        result = is_wasteful(search, entry.serial) ? SEARCH_BY_SERIAL
                                                   : search_settled_entry(search, log, &entry);
    }
    return step < 0 ? step : result;
}

static int search_by_name(struct search *search, struct record_reader *reader, struct disk *log)
{
    struct filter_entry names = {.text = bytes_of_text(""), .is_exact = true};
    int result = record_reader_seek_patterns(reader, log, names_shared_prefix(search->filter));
    reader->skips_system = !search->filter || !filter_wants_system(search->filter);
    if (result == 0) {
        result = record_reader_visit(reader, search_named, search);
    }
    size_t count = search->filter ? filter_globs_count(search->filter) : 1;
    for (size_t i = 0; i < count && result == 0; i++) {
        bool is_whole_name = false;
        if (search->filter) {
            names.text = glob_prefix(filter_glob(search->filter, i), &is_whole_name);
        }
        result = search_name(search, reader, log, &names, is_whole_name);
    }
    return result;
}

static int search_disk(struct search *search, struct store *store)
{
    int result = search->has_new_losses ? gone_each_lost(store->log, lost_found, search) : 0;
    if (result != 0) {
        return result;
    }
    struct bytes name;
    bool is_narrow = search->filter && filter_only_name(search->filter, &name);
    uint64_t behind_max = is_narrow || search->after == 0 ? BY_SERIAL_FEW : BY_SERIAL_MAX;
    struct record_reader reader = {.has_limit = true};
    search->passed =
        gone_passed_serial(store->gone, search->after, search->lower, search->accounted);
    bool is_far = search->newest - search->after > behind_max;
    result = is_far ? search_by_name(search, &reader, store->log) : SEARCH_BY_SERIAL;
    if (result == SEARCH_BY_SERIAL &&
        (result = record_reader_seek_serial(&reader, store->log, search->passed)) == 0) {
        result = record_reader_visit(&reader, search_removal, search);
    }
    record_reader_deinit(&reader);
    return result;
}

// A hole may be a superseded removal whose successor has not arrived. So while a removal is
// missing, only the removals of actors without such holes count as checked. A removal after a seal
// is missing for good, so it holds back only its own actor. ERR_MEMORY.
static int note_checked_locked(struct search *search, const struct gone *gone)
{
    const struct gone_state *state = &gone->state;
    search->checked.losses = state->losses;
    if (state->serial <= search->after) {
        return 0;
    }
    bool are_holes_accounted =
        version_vector_includes(&search->accounted->removals, &state->needed);
    bool is_only_sealed = gone_misses_only_sealed(gone, &search->tails, &state->needed);
    bool lacks_some = false;
    for (uint32_t i = 0; i < state->ids.count; i++) {
        const struct version_entry *entry = &state->ids.entries[i];
        bool has_all =
            is_only_sealed && entry->counter >= version_vector_get(&state->needed, entry->actor);
        if (!are_holes_accounted && !has_all &&
            version_vector_get(&state->unexplained, entry->actor) > 0) {
            lacks_some = true;
        } else if (version_vector_set(&search->checked.removals, entry->actor,
                                      gone_accountable(state, *entry))) {
            return ERR_MEMORY;
        }
    }
    return lacks_some && !is_only_sealed ? version_vector_copy(&search->missing, &state->needed)
                                         : 0;
}

// Memory comes first, because the sweep writes a settled record before it frees the pending one.
static int search_all(struct search *search, struct store *store, struct read *read)
{
    struct gone *gone = store->gone;
    if (sealed_tails_find(store, &search->tails)) {
        return ERR_MEMORY;
    }
    pthread_rwlock_rdlock(&gone->lock);
    int result = search_holes_locked(search, gone, read);
    bool waits = search->report->awaited.count > 0;
    if (result == 0 && !waits) {
        result = note_checked_locked(search, gone);
    }
    if (result == 0 && !waits) {
        result = search_memory_locked(search, gone);
    }
    pthread_rwlock_unlock(&gone->lock);
    return result != 0 || waits || search->is_complete ? result : search_disk(search, store);
}

// The search was cut short, so the notice must include every event that is gone.
static int report_all_the_rest(struct gone_report *report, struct gone *gone)
{
    pthread_rwlock_rdlock(&gone->lock);
    bool has_failed = version_vector_merge(&report->up_to, &gone->state.bound) ||
                      version_vector_merge(&report->sources, &gone->state.ids);
    pthread_rwlock_unlock(&gone->lock);
    return has_failed ? ERR_MEMORY : 0;
}

// Notes what a search from read->view.told_serial on has settled. ERR_MEMORY.
static int pass_checked(struct read *read, const struct search *search, struct gone *gone)
{
    if (!search->is_due && search->found_count > 0) {
        read->view.told_serial = search->lowest - 1;
        return 0;
    }
    read->view.told_serial = search->newest;
    read->view.holes = search->has_holes ? HOLES_IGNORED : read->view.holes;
    read->view.accounted.losses = search->checked.losses;
    // A newer removal may have replaced a record before the search got to it. The reader is told
    // by that removal then, but only if it has not accounted for the source.
    if (atomic_load(&gone->replacing_serial) > search->newest) {
        return 0;
    }
    return version_vector_merge(&read->view.accounted.removals, &search->checked.removals);
}

// The next node would repeat a notice that the reader cannot account for. So the read waits for the
// missing removals instead. ERR_MEMORY.
static int await_accounting(struct read *read, struct search *search)
{
    if (!search->is_due || search->missing.count == 0 || read->view.notice_waits == 0 ||
        version_vector_includes(&search->checked.removals, &read->gone.sources)) {
        return 0;
    }
    read->view.notice_waits--;
    search->is_due = false;
    report_clear(&read->gone);
    return version_vector_copy(&read->gone.awaited, &search->missing);
}

// Looks at the serials above `after`, and sets *is_due_out if the report is filled.
static int check_serials(struct store *store, struct read *read, uint64_t after, bool *is_due_out)
{
    struct gone_report *report = &read->gone;
    struct search search = {
        .filter = read->filter,
        .lower = &read->lower,
        .upper = &read->upper,
        .accounted = &read->view.accounted,
        .finished = &read->view.finished,
        .generation = read->view.generation,
        .after = after,
        .began = read->view.began_serial,
        .report = report,
        .skips_transient = read->view.skips_transient,
        .skips_retained = read->view.skips_transient && read->kind != READ_LATEST,
    };
    report_clear(report);
    int result = search_all(&search, store, read);
    if (result == SEARCH_OVER) {
        result = report_all_the_rest(report, store->gone);
    }
    if (result == 0) {
        result = await_accounting(read, &search);
    }
    report->covers_filter = version_vector_includes(&search.covered, &report->up_to);
    *is_due_out = search.is_due;
    bool is_checked = result == 0 && report->awaited.count == 0;
    bool is_whole = after == read->view.told_serial;
    if (is_checked && (is_whole || !search.is_due)) {
        read->view.hides_by = search.newest;
    }
    if (is_checked && is_whole) {
        result = pass_checked(read, &search, store->gone);
    }
    version_vector_deinit(&search.covered);
    version_vector_deinit(&search.seals);
    version_vector_deinit(&search.missing);
    sealed_tails_deinit(&search.tails);
    accounted_deinit(&search.checked);
    return result;
}

int gone_view_advance(struct store *store, struct read *read)
{
    if (read->view.mode == VIEW_NEWEST) {
        read->view.hides_by = gone_serial(store->gone);
    }
    if (!gone_view_reports(&read->view)) {
        return 0;
    }
    assert(read->kind == READ_CANONICAL || read->kind == READ_ARRIVAL || read->kind == READ_LATEST);
    bool is_some_put_off = read->view.hides_by > read->view.told_serial;
    bool is_due;
    int err = check_serials(
        store, read, is_some_put_off ? read->view.hides_by : read->view.told_serial, &is_due);
    if (err == 0 && is_due && is_some_put_off) {
        // The notice includes the removals that were put off, so that all can be accounted for.
        err = check_serials(store, read, read->view.told_serial, &is_due);
    }
    if (err || (!is_due && read->gone.awaited.count == 0)) {
        report_clear(&read->gone);
    }
    return err;
}

bool gone_proves_intact(struct store *store, const struct filter *filter,
                        const struct version_vector *lower, const struct version_vector *upper,
                        uint64_t serial)
{
    struct gone *gone = store->gone;
    struct search search = {.filter = filter,
                            .lower = lower,
                            .upper = upper,
                            .accounted = &NOTHING_ACCOUNTED,
                            .skips_transient = filter && filter_wants_only_numbered(filter),
                            .after = serial};
    pthread_rwlock_rdlock(&gone->lock);
    bool is_intact = gone->behind_seals_serial <= serial && gone->state.repaired_serial <= serial &&
                     search_memory_locked(&search, gone) == 0;
    pthread_rwlock_unlock(&gone->lock);
    if (!is_intact || search.is_complete) {
        return is_intact;
    }
    // The sweep of a newer removal may delete a record before the search gets to it.
    return search_disk(&search, store) == 0 && atomic_load(&gone->sweeping_serial) <= search.newest;
}

// --- For ports -----------------------------------------------------------------------------------

static bool may_find_loss(struct search *search, struct gone *gone, uint64_t *serial)
{
    search->accounted = &NOTHING_ACCOUNTED;
    search->after = *serial;
    pthread_rwlock_rdlock(&gone->lock);
    const struct position bound = {.vector = gone->state.bound};
    bool may_find = search_memory_locked(search, gone) != 0 ||
                    (!search->is_complete && position_reach(search, &bound) == REACH_NOW);
    pthread_rwlock_unlock(&gone->lock);
    *serial = search->newest;
    return may_find;
}

bool store_port_may_be_gone(struct store_port *port, const struct filter *filter,
                            const struct version_vector *lower, const struct version_vector *upper,
                            uint64_t *serial)
{
    struct search search = {.filter = filter, .lower = lower, .upper = upper};
    return may_find_loss(&search, port->store->gone, serial);
}

bool store_port_may_be_withdrawn(struct store_port *port, const struct filter *filter,
                                 const struct version_vector *lower,
                                 const struct version_vector *upper, uint64_t *serial)
{
    struct search search = {.filter = filter,
                            .lower = lower,
                            .upper = upper,
                            .skips_trims = true,
                            .skips_transient = true};
    return may_find_loss(&search, port->store->gone, serial);
}

bool store_port_list_removed(struct store_port *port, const struct filter *filter,
                             const struct version_vector *upper, uint64_t serial,
                             struct position *removed)
{
    struct gone *gone = port->store->gone;
    const struct version_vector none = {0};
    struct search search = {.filter = filter,
                            .lower = &none,
                            .upper = upper,
                            .accounted = &NOTHING_ACCOUNTED,
                            .after = serial,
                            .listed = removed};
    pthread_rwlock_rdlock(&gone->lock);
    int err = search_memory_locked(&search, gone);
    pthread_rwlock_unlock(&gone->lock);
    return err == 0 && search.is_complete;
}
