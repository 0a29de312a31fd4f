// The sweep's work on trims and stored gaps (proto/model/numbered/trimmed.h). Each trim repeats
// much of the previous one, so only its new part is searched for events, and for stored gaps that
// it covers.

#include "storage/removal/gone_records.h"
#include "storage/removal/sweep_state.h"

enum { GAPS_PER_RANGE_MAX = 256 }; // the events of further stored gaps are searched again

static bool is_trim(const struct pending_removal *removal)
{
    return removal->removal.trimmed.length > 0;
}

// A merge would copy the whole sum for each of very many small trims.
static int merge_if_trim(void *context, const struct pending_removal *removal)
{
    const struct position *position = &removal->removal.position;
    int err = 0;
    for (uint32_t i = 0; err == 0 && is_trim(removal) && i < position_spans_count(position); i++) {
        const struct done_range span = position_span(position, i);
        err = position_add(context, span.actor, span.first, span.last);
    }
    return err;
}

static int read_settled_trims(struct record_reader *reader, struct disk *log,
                              const struct pending_removal *member, struct position *settled)
{
    int err = record_reader_seek_name(reader, log, &member->removal.names, true);
    return err ? err : record_reader_visit(reader, merge_if_trim, settled);
}

// A gap that was stored after a settled trim had it may still end at the same counter.
enum known_ends { WITHOUT_ENDS, WITH_ENDS };

static int add_missing(struct position *counters, struct done_range range,
                       const struct position *known, enum known_ends ends)
{
    while (range.first <= range.last) {
        bool is_known;
        uint64_t run = position_run(known, range.actor, range.first, range.last, &is_known);
        uint64_t last = range.first + run - 1;
        if ((!is_known || ends == WITH_ENDS) &&
            position_add(counters, SWEEP_ANY_ACTOR, is_known ? last : range.first, last)) {
            return ERR_MEMORY;
        }
        range.first = last + 1;
    }
    return 0;
}

// Sets `counters` to those of the events that lie in `position` and not in `known`.
static int find_new_counters(const struct position *position, const struct position *known,
                             enum known_ends ends, struct position *counters)
{
    int err = 0;
    position_clear(counters);
    for (uint32_t i = 0; err == 0 && i < position_spans_count(position); i++) {
        err = add_missing(counters, position_span(position, i), known, ends);
    }
    return err;
}

// Returns 0 and the next stored gap if it ends at or below this counter, RECORDS_END, or an error.
static int next_gap_up_to(struct record_reader *reader, uint64_t counter,
                          struct pending_removal **stored_out, struct gap *gap_out)
{
    int result = record_reader_next(reader, stored_out);
    if (result != 0) {
        return result;
    }
    bool is_gap = pending_removal_gap(*stored_out, gap_out);
    if (is_gap && gap_out->last_counter <= counter) {
        return 0;
    }
    pending_removal_free(*stored_out);
    return is_gap ? RECORDS_END : ERR_CORRUPT;
}

// --- Searching -----------------------------------------------------------------------------------

static int merge_stored_gaps(struct record_reader *reader, struct disk *log, struct bytes name,
                             struct done_range counters, struct position *settled)
{
    int result = record_reader_seek_gaps(reader, log, name, counters.first);
    for (unsigned i = 0; result == 0 && i < GAPS_PER_RANGE_MAX; i++) {
        struct pending_removal *stored;
        struct gap gap;
        result = next_gap_up_to(reader, counters.last, &stored, &gap);
        if (result == 0) {
            result = merge_if_trim(settled, stored);
            pending_removal_free(stored);
        }
    }
    return result == RECORDS_END ? 0 : result;
}

static bool knows_stored_gaps(const struct pending_removal *removal)
{
    return trimmed_is_stored_gap(removal->removal.trimmed) ||
           trimmed_has_stored_gaps(removal->removal.trimmed);
}

int sweep_trims_find_new(struct store *store, struct pending_removal *const *members, size_t count,
                         struct position *counters)
{
    struct record_reader reader = {.has_limit = true};
    struct position taken = {0};
    struct position settled = {0};
    bool has_stored_gaps = false;
    int err = read_settled_trims(&reader, store->log, members[0], &settled);
    for (size_t i = 0; err == 0 && i < count; i++) {
        err = merge_if_trim(&taken, members[i]);
        has_stored_gaps |= knows_stored_gaps(members[i]);
    }
    if (err == 0) {
        err = find_new_counters(&taken, &settled, WITHOUT_ENDS, counters);
    }
    for (uint32_t i = 0; err == 0 && has_stored_gaps && i < position_spans_count(counters); i++) {
        err = merge_stored_gaps(&reader, store->log, members[0]->removal.names.text,
                                position_span(counters, i), &settled);
    }
    if (err == 0 && has_stored_gaps) {
        err = find_new_counters(&taken, &settled, WITHOUT_ENDS, counters);
    }
    record_reader_deinit(&reader);
    position_deinit(&taken);
    position_deinit(&settled);
    return err;
}

// --- Settling ------------------------------------------------------------------------------------

static bool is_replaced_by(const struct pending_removal *stored,
                           const struct pending_removal *later)
{
    return stored->id.counter < later->id.counter &&
           removal_covers(&later->removal, &stored->removal);
}

// The event of an earlier series stays, because its hole would have no successor in its strand. Its
// record must go all the same: readers rely on settled gaps not to overlap.
static int drop_gaps_in(struct disk *log, struct sweep_settling *settling,
                        struct done_range counters)
{
    const struct pending_removal *member = settling->pending;
    struct pending_removal *stored;
    struct gap gap;
    uint64_t from = counters.first > settling->gaps_from ? counters.first : settling->gaps_from;
    int result = from > counters.last ? RECORDS_END
                                      : record_reader_seek_gaps(&settling->gaps, log,
                                                                member->removal.names.text, from);
    while (result == 0 &&
           (result = next_gap_up_to(&settling->gaps, counters.last, &stored, &gap)) == 0) {
        if (sweep_targets_are_full(&settling->targets)) {
            settling->gaps_from = gap.last_counter;
            pending_removal_free(stored);
            return SWEEP_AGAIN;
        }
        if (is_replaced_by(stored, member)) {
            gone_delete_settled(settling->batch, stored);
            sweep_targets_add(&settling->targets, stored->id, stored->id.actor == member->id.actor);
        }
        pending_removal_free(stored);
    }
    return result < 0 ? result : 0;
}

// Reads do not see the batch, so a removal waits for the next one if it may cover a gap in it.
static bool meets_batch(const struct sweep_settling *settling, const struct position *counters)
{
    const struct pending_removal *put = settling->gap_put;
    if (!put || !bytes_equal(put->removal.names.text, settling->pending->removal.names.text)) {
        return false;
    }
    bool is_inside;
    const struct done_range *range = &settling->gaps_put;
    return position_run(counters, SWEEP_ANY_ACTOR, range->first, range->last, &is_inside) <=
               range->last - range->first ||
           is_inside;
}

int sweep_trims_drop_gaps(struct store *store, struct sweep_settling *settling)
{
    const struct pending_removal *member = settling->pending;
    if (!knows_stored_gaps(member) || member->id.actor < SERIES_ACTOR_MIN) {
        return 0;
    }
    struct position counters = {0};
    int result = 0;
    if (!bytes_equal(settling->trims_name, member->removal.names.text)) {
        settling->trims_name = member->removal.names.text;
        position_clear(&settling->trims);
        result = read_settled_trims(&settling->gaps, store->log, member, &settling->trims);
    }
    if (result == 0) {
        result =
            find_new_counters(&member->removal.position, &settling->trims, WITH_ENDS, &counters);
    }
    if (result == 0 && meets_batch(settling, &counters)) {
        result = SWEEP_AGAIN;
    }
    for (uint32_t i = 0; result == 0 && i < position_spans_count(&counters); i++) {
        result = drop_gaps_in(store->log, settling, position_span(&counters, i));
    }
    position_deinit(&counters);
    return result;
}

static void note_put(struct sweep_settling *settling, const struct gap *gap)
{
    const struct pending_removal *put = settling->gap_put;
    struct done_range *range = &settling->gaps_put;
    if (!put || !bytes_equal(put->removal.names.text, settling->pending->removal.names.text)) {
        *range = (struct done_range){SWEEP_ANY_ACTOR, gap->last_counter, gap->last_counter};
    }
    range->first = gap->last_counter < range->first ? gap->last_counter : range->first;
    range->last = gap->last_counter > range->last ? gap->last_counter : range->last;
    settling->gap_put = settling->pending;
}

// A gap that had met damage may be settled after the larger gap that has replaced it.
int sweep_trims_settle_gap(struct store *store, struct sweep_settling *settling,
                           const struct gap *gap)
{
    const struct pending_removal *member = settling->pending;
    struct pending_removal *next;
    int result = record_reader_seek_gaps(&settling->gaps, store->log, member->removal.names.text,
                                         gap->last_counter);
    if (result == 0) {
        result = record_reader_next(&settling->gaps, &next);
    }
    if (result < 0) {
        return result;
    }
    bool is_replaced = result == 0 && is_replaced_by(member, next);
    if (result == 0) {
        pending_removal_free(next);
    }
    if (is_replaced) {
        gone_delete_pending(settling->batch, member);
        return 0;
    }
    note_put(settling, gap);
    return gone_put_settled(settling->batch, member);
}
