// A round sweeps the removals that are pending at its beginning, as far as the log holds their
// positions then. It sorts them by name, and takes them in groups that share one search: a pattern
// alone, as many exact names as a filter takes, or all exact names if one scan is cheaper.
// Groups may edit the same chunks again and again, so once they have cost as much as that scan, it
// takes the remaining names. All removals with a due time form the last group.
//
// Most removals resume where a recent one of their name ended. A *wide* one begins far back, and
// would make the search pass the whole history of the other names. So exact names with a wide
// removal form groups of their own.
//
// When a search has ended, the group's removals are settled. A removal stays pending, with `swept`
// raised, if chunks of its position are damaged or have not arrived.

#include <stdlib.h>
#include <sys/param.h>

#include "proto/base/planted.h"
#include "proto/model/cluster/tick.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "storage/removal/gone_records.h"
#include "storage/removal/sweep_state.h"
#include "storage/removal/ttl_list.h"

enum {
    MEMBERS_PER_STEP = SWEEP_TARGETS_MAX,
    STEP_BYTES = 1 * MIB, // of the records that a step settles
    TRIMS_GATHER_MS = 250,
    GATHER_MS_PER_NAME = 25, // of the last round
    MANY_TRIMS_GATHER_MS_MAX = 8000,
    MANY_TRIMS_MAX = 8192,
    NEAR_COUNTERS = IS_CHECKED ? 2 : 1024, // a search skips no fewer, because that takes a step
    WIDE_COUNTERS = IS_CHECKED ? 256 : 1 << 20,
    WAVE_REMOVALS_MIN = 512,
    WAVE_PAUSE_MS = 400,
    WAVE_GATHER_MS_MAX = 4000,
    HOLD_MS_MAX = 8000,
    HELD_REMOVALS_MAX = 1024,
    // A member that lags would otherwise get only holes for these, and its readers would doubt.
    TRANSIENT_KEPT_MS = 600000,
};

static void round_end(struct sweep_round *round)
{
    free(round->members);
    round->members = NULL;
}

void sweep_round_deinit(struct sweep_round *round)
{
    round_end(round);
    sweep_search_deinit(&round->search);
    position_deinit(&round->wanted);
    version_vector_deinit(&round->held);
    version_vector_deinit(&round->damaged);
}

// --- Positions -----------------------------------------------------------------------------------

static uint32_t spans_count(const struct pending_removal *pending)
{
    return position_spans_count(&pending->removal.position);
}

// Returns the part of a span that is not swept yet. It is empty if first > last.
static struct done_range span_left(const struct pending_removal *pending, uint32_t i)
{
    struct done_range span = position_span(&pending->removal.position, i);
    uint64_t swept = version_vector_get(&pending->swept, span.actor);
    span.first = swept >= span.first ? swept + 1 : span.first;
    return span;
}

// Returns the part of a span that the log holds and that is not swept yet.
static struct done_range span_held(const struct pending_removal *pending, uint32_t i,
                                   const struct version_vector *held)
{
    struct done_range span = span_left(pending, i);
    uint64_t end = version_vector_get(held, span.actor);
    span.last = end < span.last ? end : span.last;
    return span;
}

static bool has_work(const struct pending_removal *pending, const struct version_vector *held)
{
    for (uint32_t i = 0; i < spans_count(pending); i++) {
        struct done_range span = span_held(pending, i, held);
        if (span.first <= span.last) {
            return true;
        }
    }
    return false;
}

static bool has_gaps(const struct pending_removal *pending)
{
    return pending->removal.trimmed.length > TRIMMED_HEAD_LENGTH ||
           trimmed_is_stored_gap(pending->removal.trimmed);
}

// Guesses the counters that are used in a span. Its ends tell how full its ticks are.
static uint64_t used_counters(struct done_range span)
{
    const uint64_t ticks = tick_of(span.last) - tick_of(span.first) + 1;
    const uint64_t per_tick = MAX(span.first - tick_first_counter(tick_of(span.first)),
                                  span.last - tick_first_counter(tick_of(span.last)));
    return MIN(span.last - span.first, ticks * MAX(per_tick, 1));
}

// The search for a trim with gaps skips to its new events anyway.
static bool is_wide(const struct pending_removal *pending, const struct version_vector *held)
{
    for (uint32_t i = 0; !has_gaps(pending) && i < spans_count(pending); i++) {
        struct done_range span = span_held(pending, i, held);
        if (span.first <= span.last && (span.first == 1 || used_counters(span) >= WIDE_COUNTERS)) {
            return true;
        }
    }
    return false;
}

// The counters after a seal never arrive.
static bool is_swept(const struct pending_removal *pending, const struct version_vector *held)
{
    if (pending->removal.is_behind_seals) {
        return !has_work(pending, held);
    }
    for (uint32_t i = 0; i < spans_count(pending); i++) {
        struct done_range span = span_left(pending, i);
        if (span.first <= span.last) {
            return false;
        }
    }
    return true;
}

// --- The beginning -------------------------------------------------------------------------------

enum member_kind { MEMBER_EXACT, MEMBER_PATTERN, MEMBER_DUE };

static enum member_kind kind_of(const struct pending_removal *pending)
{
    if (pending->removal.due_ms != 0 && !pending->removal.is_behind_seals) {
        return MEMBER_DUE;
    }
    return pending->removal.names.is_exact ? MEMBER_EXACT : MEMBER_PATTERN;
}

static int names_compare(const struct pending_removal *a, const struct pending_removal *b)
{
    if (kind_of(a) != kind_of(b)) {
        return kind_of(a) < kind_of(b) ? -1 : 1;
    }
    return filter_entry_compare(&a->removal.names, &b->removal.names);
}

static int member_compare(const void *a, const void *b)
{
    const struct pending_removal *first = *(struct pending_removal *const *)a;
    const struct pending_removal *second = *(struct pending_removal *const *)b;
    int order = names_compare(first, second);
    if (order != 0) {
        return order;
    }
    // The stored gaps come first, because the trims rely on them, and in the order of their series.
    bool is_gap = trimmed_is_stored_gap(first->removal.trimmed);
    if (is_gap != trimmed_is_stored_gap(second->removal.trimmed)) {
        return is_gap ? -1 : 1;
    }
    return !is_gap && first->id.actor != second->id.actor ? first->id.actor - second->id.actor
                                                          : event_id_compare(first->id, second->id);
}

static bool is_retry_due(const struct sweep *sweep)
{
    const struct sweep_round *round = &sweep->round;
    return round->is_retry_wanted || atomic_load(&sweep->repairs) != round->retried_repairs ||
           sweep->now_ms - round->retried_ms >= SWEEP_RETRY_MS;
}

// Removals that met damage are left out until a retry is due.
static int collect_members(struct store *store, bool retries)
{
    struct sweep_round *round = &store->sweep->round;
    struct gone *gone = store->gone;
    size_t idle = 0;
    round->had_trims = false;
    pthread_rwlock_rdlock(&gone->lock);
    round->members =
        calloc(atomic_load(&gone->pending_count) + 1, sizeof(struct pending_removal *));
    LIST_FOR_EACH(&gone->pending, link)
    {
        struct pending_removal *pending = container_of(link, struct pending_removal, link);
        if (!round->members || pending->serial > round->serial) {
            break;
        }
        if (!has_work(pending, &round->held) && !is_swept(pending, &round->held)) {
            idle++;
        } else if (retries || pending->serial < round->blocked_first ||
                   pending->serial > round->blocked_last) {
            round->members[round->count++] = pending;
            round->had_trims |= pending->removal.trimmed.length > 0;
        }
    }
    pthread_rwlock_unlock(&gone->lock);
    atomic_store(&store->sweep->removals_idle, idle);
    return round->members ? 0 : ERR_MEMORY;
}

static int round_begin(struct store *store)
{
    struct sweep *sweep = store->sweep;
    struct sweep_round *round = &sweep->round;
    bool retries = round->blocked_first == 0 || is_retry_due(sweep);
    unsigned repairs = atomic_load(&sweep->repairs);
    pthread_mutex_lock(&store->published.lock);
    uint64_t serial = store->published.gone_serial;
    int err = version_vector_copy(&round->held, &store->published.vector);
    pthread_mutex_unlock(&store->published.lock);
    if (err) {
        return err;
    }
    round->serial = serial;
    atomic_store(&store->gone->sweeping_serial, serial);
    round->count = 0;
    round->prepared = 0;
    round->wide_end = 0;
    round->finished = 0;
    round->group_end = 0;
    round->gaps_from = 0;
    round->names_count = 0;
    position_clear(&round->wanted);
    round->began_ms = sweep->now_ms;
    err = collect_members(store, retries);
    if (err) {
        return err;
    }
    if (retries) {
        round->blocked_first = 0;
        round->blocked_last = 0;
        round->is_retry_wanted = false;
        round->retried_ms = sweep->now_ms;
        round->retried_repairs = repairs;
    }
    qsort(round->members, round->count, sizeof(struct pending_removal *), member_compare);
    return 0;
}

static int visit_settled(struct record_reader *reader, struct disk *log,
                         const struct filter_entry *names, removal_found *found, void *context)
{
    int err = record_reader_seek_name(reader, log, names, true);
    return err ? err : record_reader_visit(reader, found, context);
}

// Members with the same name.
struct preparation {
    struct gone *gone;
    struct pending_removal *const *members;
    size_t count;
};

// Each trim repeats the gaps of the previous one, so the sweep resumes at the first new event.
static int skip_repeated(struct pending_removal *pending, const struct position *settled)
{
    for (uint32_t i = 0; i < spans_count(pending); i++) {
        struct done_range span = span_left(pending, i);
        bool is_settled = false;
        uint64_t run = position_run(settled, span.actor, span.first, span.last, &is_settled);
        if (run > 0 && is_settled &&
            version_vector_raise(&pending->swept, span.actor, span.first + run - 1)) {
            return ERR_MEMORY;
        }
        if (run > 0 && (!is_settled || span.first + run <= span.last)) {
            break;
        }
    }
    return 0;
}

static int skip_settled(struct gone *gone, struct pending_removal *pending,
                        const struct pending_removal *settled)
{
    uint64_t due_ms = settled->removal.due_ms;
    bool is_trim = settled->removal.trimmed.length > 0;
    if (settled->removal.names.dots != pending->removal.names.dots ||
        settled->removal.is_transient != pending->removal.is_transient ||
        settled->removal.is_behind_seals || (is_trim && pending->removal.trimmed.length == 0) ||
        (due_ms != 0 && (kind_of(pending) != MEMBER_DUE || pending->removal.due_ms > due_ms))) {
        return 0;
    }
    pthread_rwlock_wrlock(&gone->lock);
    int err = version_vector_merge(&pending->swept, &settled->removal.position.vector);
    if (err == 0 && is_trim) {
        err = skip_repeated(pending, &settled->removal.position);
    }
    pthread_rwlock_unlock(&gone->lock);
    return err;
}

static int prepare_name(void *context, const struct pending_removal *settled)
{
    const struct preparation *preparation = context;
    int err = 0;
    for (size_t i = 0; err == 0 && i < preparation->count; i++) {
        err = skip_settled(preparation->gone, preparation->members[i], settled);
    }
    return err;
}

static int want_range(struct sweep_round *round, struct done_range range)
{
    uint64_t last =
        range.last < COUNTER_MAX - NEAR_COUNTERS ? range.last + NEAR_COUNTERS : COUNTER_MAX;
    return range.first <= range.last
               ? position_add(&round->wanted, SWEEP_ANY_ACTOR, range.first, last)
               : 0;
}

// The new events of trims with gaps may lie far apart, such as at both ends of a queue.
static int want_members(struct store *store, struct pending_removal *const *members, size_t count)
{
    struct sweep_round *round = &store->sweep->round;
    struct position counters = {0};
    bool is_any_gapped = false;
    for (size_t at = 0; at < count; at++) {
        is_any_gapped |= has_gaps(members[at]);
    }
    int err = is_any_gapped ? sweep_trims_find_new(store, members, count, &counters) : 0;
    for (uint32_t i = 0; err == 0 && i < position_spans_count(&counters); i++) {
        err = want_range(round, position_span(&counters, i));
    }
    position_deinit(&counters);
    for (size_t at = 0; at < count; at++) {
        bool is_wanted = (is_any_gapped && members[at]->removal.trimmed.length > 0) ||
                         is_wide(members[at], &round->held);
        for (uint32_t i = 0; err == 0 && !is_wanted && i < spans_count(members[at]); i++) {
            err = want_range(round, span_held(members[at], i, &round->held));
        }
    }
    return err;
}

// An erasure of single ids supersedes nothing but its own repetition, and has few chunks to sweep.
// A name may have very many of them, so it does not look at the others. The same holds for parked
// and retry copies that are discarded or finished out of order.
static bool is_removal_of_ids(const struct removal *removal)
{
    const struct position *position = &removal->position;
    if (removal->is_behind_seals || position->vector.count > 0) {
        return false;
    }
    if (!removal->is_erasure) {
        struct bytes name = removal->names.text;
        return removal->names.is_exact && removal->due_ms == 0 && position->ranges_count > 0 &&
               (namespace_is_parked(name) || namespace_is_retry(name));
    }
    return !removal->names.is_exact ||
           (position->ranges_count == 1 && position->ranges[0].first == position->ranges[0].last);
}

// Moves the exact names with a wide member to the front. Both parts stay sorted.
static int separate_wide_names(struct sweep_round *round)
{
    struct pending_removal **narrow = calloc(round->count, sizeof(struct pending_removal *));
    struct pending_removal **members = round->members;
    size_t narrow_count = 0;
    if (!narrow) {
        return ERR_MEMORY;
    }
    for (size_t at = 0, end = 0; at < round->count && kind_of(members[at]) == MEMBER_EXACT;) {
        bool has_wide = false;
        for (; end < round->count && names_compare(members[at], members[end]) == 0; end++) {
            has_wide |= is_wide(members[end], &round->held);
        }
        for (; at < end; at++) {
            *(has_wide ? &members[round->wide_end++] : &narrow[narrow_count++]) = members[at];
        }
    }
    memcpy(members + round->wide_end, narrow, narrow_count * sizeof(struct pending_removal *));
    free(narrow);
    return 0;
}

// A removal need not look at the events that settled removals of its name have taken.
static int prepare_members(struct store *store)
{
    struct sweep_round *round = &store->sweep->round;
    struct record_reader reader = {0};
    int err = 0;
    for (unsigned i = 0; err == 0 && i < MEMBERS_PER_STEP && round->prepared < round->count; i++) {
        struct pending_removal *const *members = round->members + round->prepared;
        struct preparation preparation = {store->gone, members, 1};
        bool has_only_ids = is_removal_of_ids(&members[0]->removal);
        while (round->prepared + preparation.count < round->count &&
               names_compare(members[0], members[preparation.count]) == 0) {
            has_only_ids &= is_removal_of_ids(&members[preparation.count++]->removal);
        }
        if (!has_only_ids) {
            err = visit_settled(&reader, store->log, &members[0]->removal.names, prepare_name,
                                &preparation);
        }
        if (err == 0) {
            err = want_members(store, members, preparation.count);
        }
        round->names_count += err == 0;
        round->prepared += err == 0 ? preparation.count : 0;
    }
    record_reader_deinit(&reader);
    if (err == 0 && round->prepared == round->count) {
        (void)separate_wide_names(round); // without memory the searches are only wider
    }
    return err;
}

// --- Groups --------------------------------------------------------------------------------------

// Sets the bounds of the search to those of the members up to `end`.
static int set_bounds(struct sweep_round *round, size_t end)
{
    struct sweep_search *search = &round->search;
    sweep_search_deinit(search);
    for (size_t at = round->finished; at < end; at++) {
        search->wants_all |= is_wide(round->members[at], &round->held);
        for (uint32_t i = 0; i < spans_count(round->members[at]); i++) {
            struct done_range span = span_held(round->members[at], i, &round->held);
            if (span.first > span.last) {
                continue;
            }
            bool is_lower = version_vector_get(&search->upper, span.actor) == 0 ||
                            span.first <= version_vector_get(&search->lower, span.actor);
            if ((is_lower && version_vector_set(&search->lower, span.actor, span.first - 1)) ||
                version_vector_raise(&search->upper, span.actor, span.last)) {
                return ERR_MEMORY;
            }
        }
    }
    return 0;
}

// Returns the end of the wide or of the narrow exact names, whichever have their turn.
static size_t exact_names_end(const struct sweep_round *round)
{
    size_t end = round->finished;
    if (end < round->wide_end) {
        return round->wide_end;
    }
    while (end < round->count && kind_of(round->members[end]) == MEMBER_EXACT) {
        end++;
    }
    return end;
}

// Returns the end of the next group of at most `*count` different names, and sets their count.
static size_t list_names(const struct sweep_round *round, struct filter_entry *names, size_t *count)
{
    size_t count_max = *count;
    size_t end = round->finished;
    for (*count = 0; end < round->count; end++) {
        const struct pending_removal *pending = round->members[end];
        if (*count > 0 && names_compare(round->members[end - 1], pending) == 0) {
            continue;
        }
        if (*count == count_max ||
            (*count > 0 && (kind_of(pending) != MEMBER_EXACT || end == round->wide_end))) {
            break;
        }
        names[(*count)++] = pending->removal.names;
    }
    return end;
}

static void due_group_begin(struct store *store)
{
    struct sweep_round *round = &store->sweep->round;
    struct sweep_search *search = &round->search;
    sweep_search_deinit(search);
    search->listed = ttl_list_start(store->ttl);
    for (size_t at = round->finished; at < round->count; at++) {
        uint64_t due_ms = round->members[at]->removal.due_ms;
        search->due_ms = due_ms > search->due_ms ? due_ms : search->due_ms;
    }
    version_vector_clear(&round->damaged);
    round->group_end = round->count;
    round->is_searching = true;
}

static int group_begin(struct store *store)
{
    struct sweep_round *round = &store->sweep->round;
    struct filter_entry names[PATTERNS_MAX];
    bool is_exact = round->members[round->finished]->removal.names.is_exact;
    size_t count = is_exact ? PATTERNS_MAX : 1;
    size_t end = list_names(round, names, &count);
    int err = 0;
    if ((round->finished == 0 || round->finished == round->wide_end) && count == PATTERNS_MAX) {
        err = set_bounds(round, exact_names_end(round));
        round->index_budget = sweep_search_index_budget(store, &round->search,
                                                        exact_names_end(round) - round->finished);
    }
    bool scans = count == PATTERNS_MAX && round->index_budget == 0;
    if (err == 0 && !scans) {
        err = set_bounds(round, end);
    }
    if (err == 0 && !scans && round->search.upper.count > 0) {
        err = sweep_search_use_index(store, &round->search, names, count);
        scans = !round->search.filter;
    }
    if (err == 0 && scans && is_exact) {
        end = exact_names_end(round);
        err = set_bounds(round, end);
    }
    if (err) {
        return err;
    }
    version_vector_clear(&round->damaged);
    round->group_end = end;
    round->is_searching = true;
    return 0;
}

// --- Settling ------------------------------------------------------------------------------------

static int raise_swept(struct store *store, struct pending_removal *pending)
{
    const struct sweep_round *round = &store->sweep->round;
    int err = 0;
    pthread_rwlock_wrlock(&store->gone->lock);
    for (uint32_t i = 0; i < spans_count(pending) && err == 0; i++) {
        struct done_range span = IS_PLANTED(PLANTED_SETTLED_TOO_EARLY)
                                     ? span_left(pending, i)
                                     : span_held(pending, i, &round->held);
        uint64_t damaged = version_vector_get(&round->damaged, span.actor);
        uint64_t swept = damaged != 0 && damaged <= span.last ? damaged - 1 : span.last;
        err = version_vector_raise(&pending->swept, span.actor, swept);
    }
    pthread_rwlock_unlock(&store->gone->lock);
    return err;
}

// A node that has the earlier removal's hole gets the later one through the same strand. That also
// holds for the gaps that a later trim of a series leaves out, because they are stored before it.
static bool is_superseded(const struct pending_removal *earlier,
                          const struct pending_removal *later)
{
    if (earlier->id.actor != later->id.actor || earlier->id.counter >= later->id.counter ||
        trimmed_is_stored_gap(earlier->removal.trimmed) ||
        (later->removal.is_transient &&
         later->removal.due_ms < earlier->removal.due_ms + TRANSIENT_KEPT_MS)) {
        return false;
    }
    return (later->id.actor >= SERIES_ACTOR_MIN && earlier->removal.trimmed.length > 0 &&
            trimmed_has_stored_gaps(later->removal.trimmed)) ||
           removal_covers(&later->removal, &earlier->removal);
}

static int drop_superseded(void *context, const struct pending_removal *settled)
{
    struct sweep_settling *settling = context;
    if (!is_superseded(settled, settling->pending)) {
        return 0;
    }
    if (sweep_targets_are_full(&settling->targets)) {
        return SWEEP_AGAIN;
    }
    gone_delete_settled(settling->batch, settled);
    sweep_targets_add(&settling->targets, settled->id, true);
    return 0;
}

static void note_replacing(struct gone *gone, const struct pending_removal *pending)
{
    if (pending && pending->serial > atomic_load(&gone->replacing_serial) &&
        details_have_sources(pending->removal.details)) {
        atomic_store(&gone->replacing_serial, pending->serial);
    }
}

// A removal that lists namespaces takes only new events, so it supersedes no other. Any other
// removal of a pattern may supersede such lists.
static int drop_all_superseded(struct store *store, struct sweep_settling *settling)
{
    const struct removal *removal = &settling->pending->removal;
    struct record_reader *reader = &settling->reader;
    if (removal_has_list(removal) || is_removal_of_ids(removal)) {
        return 0;
    }
    int result = visit_settled(reader, store->log, &removal->names, drop_superseded, settling);
    if (result != 0 || removal->names.is_exact) {
        return result;
    }
    result = record_reader_seek_lists(reader, store->log, removal->names.text);
    return result != 0 ? result : record_reader_visit(reader, drop_superseded, settling);
}

// Reads do not see the batch, so the next member would not find this one's record. Returns 0,
// SWEEP_AGAIN if the batch is full, or ERR_*.
static int settle_member(struct store *store, struct sweep_settling *settling, size_t at)
{
    const struct sweep_round *round = &store->sweep->round;
    const struct pending_removal *pending = round->members[at];
    const struct pending_removal *next = at + 1 < round->group_end ? round->members[at + 1] : NULL;
    settling->pending = pending;
    note_replacing(store->gone, pending);
    note_replacing(store->gone, next);
    if (!next || names_compare(pending, next) != 0 || !is_superseded(pending, next)) {
        struct gap gap;
        int result = sweep_trims_drop_gaps(store, settling);
        if (result != 0 || pending_removal_gap(pending, &gap)) {
            return result != 0 ? result : sweep_trims_settle_gap(store, settling, &gap);
        }
        result = drop_all_superseded(store, settling);
        return result != 0 ? result : gone_put_settled(settling->batch, pending);
    }
    if (sweep_targets_are_full(&settling->targets)) {
        return SWEEP_AGAIN;
    }
    gone_delete_pending(settling->batch, pending);
    sweep_targets_add(&settling->targets, pending->id, true);
    return 0;
}

// Builds the batch for some members, and sets *end_out to the first member that is left.
static int settle_members(struct store *store, size_t *end_out, uint64_t *gaps_from_out)
{
    struct sweep_round *round = &store->sweep->round;
    struct sweep_edit *edit = &store->sweep->edit;
    struct sweep_settling settling = {
        .batch = edit->batch, .gaps.has_limit = true, .gaps_from = round->gaps_from};
    size_t at = round->finished;
    int result = 0;
    edit->is_empty = false;
    while (result == 0 && at < round->group_end && at - round->finished < MEMBERS_PER_STEP &&
           disk_batch_bytes(edit->batch) < STEP_BYTES) {
        struct pending_removal *pending = round->members[at];
        edit->ledger.needs_erasure |= pending->removal.is_erasure;
        result = raise_swept(store, pending);
        if (result == 0 && pending->removal.is_erasure) {
            result = sweep_timers_note_erasure(&store->sweep->timers, &round->held);
        }
        if (result == 0 && is_swept(pending, &round->held)) {
            result = settle_member(store, &settling, at);
        }
        at += result == 0;
        settling.gaps_from = result == 0 ? 0 : settling.gaps_from;
    }
    record_reader_deinit(&settling.gaps);
    position_deinit(&settling.trims);
    *gaps_from_out = settling.gaps_from;
    record_reader_deinit(&settling.reader);
    *end_out = at;
    store->sweep->checkpoints.removals_dropped += settling.targets.count;
    return result < 0 ? result : sweep_edit_chunks(store, &settling.targets);
}

static void note_blocked(struct store *store, const struct pending_removal *pending)
{
    struct sweep_round *round = &store->sweep->round;
    if (round->blocked_first == 0 || pending->serial < round->blocked_first) {
        round->blocked_first = pending->serial;
    }
    if (pending->serial > round->blocked_last) {
        round->blocked_last = pending->serial;
    }
    sweep_report_damage(store);
}

static int group_settle(struct store *store)
{
    struct sweep_round *round = &store->sweep->round;
    struct pending_removal *settled[MEMBERS_PER_STEP];
    size_t count = 0;
    size_t end = 0;
    uint64_t gaps_from = 0;
    int result = sweep_edit_begin(store);
    if (result == 0) {
        result = settle_members(store, &end, &gaps_from);
    }
    if (result == 0) {
        result = sweep_edit_write(store);
    }
    sweep_edit_end(store);
    if (result != 0) {
        return result;
    }
    round->gaps_from = gaps_from;
    for (; round->finished < end; round->finished++) {
        struct pending_removal *pending = round->members[round->finished];
        if (is_swept(pending, &round->held)) {
            settled[count++] = pending;
        } else if (has_work(pending, &round->held)) {
            note_blocked(store, pending);
        }
    }
    gone_drop(store->gone, settled, count);
    return 0;
}

// --- The step ------------------------------------------------------------------------------------

// Trims may come with every commit, and a round costs about as much for many of them as for one.
// If they have many names, their events share chunks, and each round thins those chunks again. The
// sweep then waits longer, but not for many trims of one name, because readers walk through those.
static bool should_gather_trims(struct store *store)
{
    const struct sweep_round *round = &store->sweep->round;
    uint64_t waited_ms = store->sweep->now_ms - round->began_ms;
    size_t count = atomic_load(&store->gone->pending_count);
    if (!round->had_trims || round->is_retry_wanted) {
        return false;
    }
    if (waited_ms < TRIMS_GATHER_MS && count < SWEEP_TRIMS_GATHERED) {
        return true;
    }
    if (atomic_load(&store->sweep->hurry_bytes) != 0) {
        return false; // producers are slowed until the sweep has passed these trims
    }
    return count == atomic_load(&store->gone->pending_trims) && count < MANY_TRIMS_MAX &&
           count < 4 * round->names_count && waited_ms < MANY_TRIMS_GATHER_MS_MAX &&
           waited_ms < round->names_count * GATHER_MS_PER_NAME;
}

// A policy with `--last` writes its removals in a wave of many commits. A round for the first of
// them would thin the chunks that the whole wave empties.
static bool should_gather_wave(struct store *store)
{
    struct sweep_round *round = &store->sweep->round;
    const struct gone *gone = store->gone;
    uint64_t now_ms = store->sweep->now_ms;
    uint64_t serial = gone_serial(store->gone);
    if (serial - round->wave_serial >= WAVE_REMOVALS_MIN &&
        atomic_load(&gone->pending_count) >=
            atomic_load(&gone->pending_trims) + WAVE_REMOVALS_MIN) {
        round->wave_began_ms = round->is_gathering ? round->wave_began_ms : now_ms;
        round->wave_grown_ms = now_ms;
        round->wave_serial = serial;
        round->is_gathering = true;
    }
    round->is_gathering &= !round->is_retry_wanted &&
                           now_ms - round->wave_grown_ms < WAVE_PAUSE_MS &&
                           now_ms - round->wave_began_ms < WAVE_GATHER_MS_MAX;
    if (!round->is_gathering) {
        round->wave_serial = serial;
    }
    return round->is_gathering;
}

// See store_hold_sweep. An erasure, a lack of space and a long backlog do not wait.
static bool should_wait_for_readers(struct store *store)
{
    struct sweep *sweep = store->sweep;
    struct sweep_round *round = &sweep->round;
    size_t count = atomic_load(&store->gone->pending_count);
    round->held_since_ms = round->is_held ? round->held_since_ms : sweep->now_ms;
    round->is_held = atomic_load(&sweep->round_holds) > 0 && count > 0 &&
                     count < HELD_REMOVALS_MAX && !round->is_retry_wanted &&
                     atomic_load(&sweep->hurry_bytes) == 0 &&
                     sweep->now_ms - round->held_since_ms < HOLD_MS_MAX;
    return round->is_held;
}

int sweep_step_round(struct store *store)
{
    struct sweep_round *round = &store->sweep->round;
    if (!round->members && (should_gather_trims(store) || should_gather_wave(store) ||
                            should_wait_for_readers(store))) {
        return SWEEP_IDLE;
    }
    if (!round->members) {
        int err = round_begin(store);
        if (err) {
            return err;
        }
    }
    if (round->finished == round->count) {
        uint64_t before = round->swept_serial;
        round->swept_serial = round->blocked_first != 0 ? round->blocked_first - 1 : round->serial;
        atomic_store(&store->sweep->passed_serial, round->serial);
        round_end(round);
        return round->count > 0 || round->swept_serial > before ? 0 : SWEEP_IDLE;
    }
    if (round->prepared < round->count) {
        return prepare_members(store);
    }
    if (round->finished == round->group_end &&
        kind_of(round->members[round->finished]) == MEMBER_DUE) {
        due_group_begin(store);
    }
    if (round->finished == round->group_end) {
        return group_begin(store);
    }
    if (round->is_searching) {
        int result = sweep_search_step(store, &round->search, &round->damaged);
        if (result != SWEEP_IDLE) {
            return result;
        }
        round->is_searching = false;
    }
    return group_settle(store);
}
