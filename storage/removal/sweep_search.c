// Finds the chunks that a group of removals may touch: first the hits of the index, then the
// strands' records above its watermark. Unlike a consumer's source, the search goes on after a
// damaged chunk. It keeps no iterator between steps, because that would keep old tables on the
// disk.

#include "storage/index/calendar.h"
#include "storage/indexer/indexer.h"
#include "storage/read/index_choice.h"
#include "storage/removal/sweep_state.h"

enum {
    HITS_PER_STEP = 4096, // those that lead to no chunk included
    EDIT_CHUNK_NS = 8000, // the scan looks each chunk up and loads it, as for a hit
    CHUNKS_PER_NAME = 8,  // a scan passes about so many chunks while the index looks up one name
    CHUNKS_PER_HIT = 4,   // and so many while the sweep finds and rewrites the chunk of one hit
};

void sweep_search_deinit(struct sweep_search *search)
{
    filter_unref(search->filter);
    version_vector_deinit(&search->lower);
    version_vector_deinit(&search->upper);
    version_vector_deinit(&search->indexed);
    *search = (struct sweep_search){0};
}

// Finds the first range of the round's wanted counters from `counter` on.
static bool find_wanted(const struct store *store, uint64_t counter, struct done_range *range_out)
{
    const struct position *wanted = &store->sweep->round.wanted;
    if (store->sweep->round.search.wants_all) {
        *range_out = (struct done_range){SWEEP_ANY_ACTOR, counter, COUNTER_MAX};
        return true;
    }
    uint32_t at =
        version_vector_get(&wanted->vector, SWEEP_ANY_ACTOR) >= counter && wanted->vector.count > 0
            ? 0
            : wanted->vector.count + position_range_from(wanted, SWEEP_ANY_ACTOR, counter);
    if (at == position_spans_count(wanted)) {
        return false;
    }
    *range_out = position_span(wanted, at);
    range_out->first = range_out->first > counter ? range_out->first : counter;
    return true;
}

// --- Costs ---------------------------------------------------------------------------------------

uint64_t sweep_search_index_budget(struct store *store, const struct sweep_search *search,
                                   size_t names)
{
    const uint64_t lookups = (uint64_t)names * CHUNKS_PER_NAME;
    uint64_t chunks = version_vector_distance(&search->lower, &search->upper);
    pthread_mutex_lock(&store->published.lock);
    uint64_t stored = store->published.totals.chunks - store->sweep->ledger.swept.chunks;
    pthread_mutex_unlock(&store->published.lock);
    struct disk_iterator *strands;
    if (chunks > lookups && stored > lookups &&
        disk_iterator_open(store->log, LOG_STRANDS, DISK_READ_POINT, &strands) == 0) {
        chunks = 0;
        for (uint32_t i = 0; i < search->upper.count; i++) {
            const struct version_entry upper = search->upper.entries[i];
            uint64_t lower = version_vector_get(&search->lower, upper.actor);
            chunks += index_chunks_between(strands, lower, upper);
        }
        disk_iterator_close(strands);
    }
    chunks = stored < chunks ? stored : chunks;
    return chunks > lookups ? chunks - lookups : 0;
}

static void charge_hits(struct sweep_round *round, size_t hits)
{
    uint64_t cost = (uint64_t)hits * CHUNKS_PER_HIT;
    round->index_budget -= cost < round->index_budget ? cost : round->index_budget;
}

// --- The index -----------------------------------------------------------------------------------

// Returns 0, INDEX_SCAN (also if the index has passed over a damaged chunk), or ERR_MEMORY.
static int cursor_open(struct store *store, const struct filter *filter, struct index_scan scan,
                       struct index_cursor **cursor_out, struct version_vector *watermark_out)
{
    struct buffer passed = {0};
    if (filter_is_every_name(filter)) {
        return INDEX_SCAN;
    }
    int result = index_open_with_passed(store, filter, scan, cursor_out, watermark_out, &passed);
    if (result == 0 && passed.length > 0) {
        index_cursor_close(*cursor_out);
        result = INDEX_SCAN;
    }
    buffer_deinit(&passed);
    return result;
}

static void leave_index(struct sweep_search *search)
{
    filter_unref(search->filter);
    search->filter = NULL;
}

static int filter_of_indexed_names(const struct filter_entry *names, size_t count,
                                   struct filter **filter_out)
{
    struct filter_entry indexed[PATTERNS_MAX];
    struct shared_name shared[PATTERNS_MAX];
    struct reason ignored;
    assert(count <= PATTERNS_MAX);
    for (size_t i = 0; i < count; i++) {
        indexed[i] = names[i];
        indexed[i].text = calendar_indexed_name(names[i].text, &shared[i]);
    }
    return filter_new(indexed, count, filter_out, &ignored);
}

int sweep_search_use_index(struct store *store, struct sweep_search *search,
                           const struct filter_entry *names, size_t count)
{
    struct index_cursor *cursor;
    int result = filter_of_indexed_names(names, count, &search->filter);
    if (result == 0) {
        const struct index_scan scan = {
            .counters = index_events_between(store, &search->lower, &search->upper),
            .chunk_ns = EDIT_CHUNK_NS,
            .step_hits = SWEEP_STEP_CHUNKS,
        };
        result = cursor_open(store, search->filter, scan, &cursor, &search->indexed);
    }
    if (result != 0) {
        leave_index(search);
        return result == ERR_MEMORY ? result : 0;
    }
    index_cursor_close(cursor);
    uint64_t lowest = UINT64_MAX;
    for (uint32_t i = 0; i < search->upper.count; i++) {
        uint64_t lower = version_vector_get(&search->lower, search->upper.entries[i].actor);
        lowest = lower < lowest ? lower : lowest;
    }
    search->hit.counter = lowest > CHUNK_EVENTS_MAX ? lowest - CHUNK_EVENTS_MAX : 0;
    return 0;
}

static uint64_t highest_counter(const struct version_vector *vector)
{
    uint64_t highest = 0;
    for (uint32_t i = 0; i < vector->count; i++) {
        highest = vector->entries[i].counter > highest ? vector->entries[i].counter : highest;
    }
    return highest;
}

// The index still names swept events. The strand's record tells them apart without the chunk.
static int add_hit(struct store *store, const struct sweep_search *search,
                   const struct index_hit *hit, struct sweep_targets *targets)
{
    struct event_id id = {.counter = hit->first, .actor = hit->actor};
    struct chunk_place place;
    if (!version_vector_covers(&search->upper, id) ||
        hit->first + CHUNK_EVENTS_MAX <= version_vector_get(&search->lower, hit->actor)) {
        return 0;
    }
    int result = sweep_edit_look_up(store, id, &place);
    if (result == STRAND_NONE) {
        return sweep_note_damage(&store->sweep->edit.damaged, id);
    }
    if (result == 0 && !place.record.is_empty && (hit->positions & ~place.record.gone) != 0) {
        sweep_targets_add(targets, id, false);
    }
    return result;
}

// Takes the hits after *last. Returns 0, INDEX_END, INDEX_SCAN if the index fails, or ERR_*.
static int take_hits(struct store *store, const struct sweep_search *search,
                     struct index_cursor *cursor, struct event_id *last,
                     struct sweep_targets *targets)
{
    uint64_t highest = highest_counter(&search->upper);
    struct done_range wanted;
    if (!find_wanted(store, last->counter, &wanted)) {
        return INDEX_END;
    }
    if (wanted.first > last->counter + CHUNK_EVENTS_MAX) {
        *last = (struct event_id){.counter = wanted.first - CHUNK_EVENTS_MAX};
    }
    int result = index_cursor_seek(cursor, last->counter);
    for (unsigned i = 0; result == 0 && i < HITS_PER_STEP && targets->count < SWEEP_STEP_CHUNKS;
         i++) {
        struct index_hit hit;
        result = index_cursor_next(cursor, &hit);
        if (result != 0 || hit.first > highest) {
            result = result == 0 ? INDEX_END : result;
            break;
        }
        struct event_id id = {.counter = hit.first, .actor = hit.actor};
        if (event_id_compare(id, *last) <= 0) {
            continue;
        }
        int err = add_hit(store, search, &hit, targets);
        if (err) {
            return err;
        }
        *last = id;
        if (hit.first > wanted.last) {
            break;
        }
    }
    if (result < 0 && result != ERR_MEMORY) {
        store_lose_index(store, result);
        return INDEX_SCAN;
    }
    return result;
}

// The same results. An index that is being built again may know less than it did at first.
static int find_hits(struct store *store, const struct sweep_search *search, struct event_id *last,
                     struct sweep_targets *targets)
{
    struct index_cursor *cursor;
    struct version_vector watermark = {0};
    const struct index_scan never = {.is_ruled_out = true};
    int result = cursor_open(store, search->filter, never, &cursor, &watermark);
    if (result == 0) {
        result = version_vector_includes(&watermark, &search->indexed)
                     ? take_hits(store, search, cursor, last, targets)
                     : INDEX_SCAN;
        index_cursor_close(cursor);
    }
    version_vector_deinit(&watermark);
    return result;
}

// --- The strands ---------------------------------------------------------------------------------

// Takes the chunks of one strand that follow *last, which is raised. A missing record makes the
// next chunk name a `prev` that was not met, or the strand end too early.
static int find_in_strand(struct sweep_edit *edit, struct event_id *last, uint64_t upper,
                          struct sweep_targets *targets)
{
    struct event_id next = {.counter = last->counter + 1, .actor = last->actor};
    struct chunk_place place;
    int result = sweep_edit_find(edit, next, &place);
    if (result == STRAND_NONE) {
        result = strand_find_from(edit->strands, next.actor, next.counter, &place);
    }
    while (result == 0) {
        struct event_id id = {.counter = place.first, .actor = place.actor};
        sweep_targets_add(targets, id, false);
        targets->items[targets->count - 1].met = last->counter + 1;
        last->counter = place.record.last;
        if (last->counter >= upper || targets->count == SWEEP_STEP_CHUNKS) {
            return 0;
        }
        disk_iterator_next(edit->strands);
        result = strand_at(edit->strands, id.actor, &place);
    }
    if (result != STRAND_NONE && result != ERR_CORRUPT) {
        return result;
    }
    next.counter = last->counter + 1;
    last->counter = upper;
    return sweep_note_damage(&edit->damaged, next);
}

// --- Steps ---------------------------------------------------------------------------------------

static int write_edit(struct store *store, struct version_vector *damaged)
{
    const struct version_vector *met = &store->sweep->edit.damaged;
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < met->count; i++) {
        struct event_id id = {.counter = met->entries[i].counter, .actor = met->entries[i].actor};
        err = sweep_note_damage(damaged, id);
    }
    return err ? err : sweep_edit_write(store);
}

static int sweep_and_write(struct store *store, struct sweep_targets *targets,
                           struct version_vector *damaged)
{
    int err = sweep_edit_chunks(store, targets);
    return err ? err : write_edit(store, damaged);
}

static int step_due(struct store *store, struct sweep_search *search,
                    struct version_vector *damaged)
{
    struct due_entry last = search->listed;
    int result = sweep_edit_due(store, search->due_ms, &last);
    if (result == 0) {
        result = write_edit(store, damaged);
    }
    if (result == 0) {
        search->listed = last;
    }
    return result;
}

static int step_hits(struct store *store, struct sweep_search *search,
                     struct version_vector *damaged)
{
    struct sweep_targets targets = {0};
    struct event_id last = search->hit;
    int found = find_hits(store, search, &last, &targets);
    int result = found < 0 ? found : sweep_and_write(store, &targets, damaged);
    if (result != 0) {
        return result;
    }
    search->hit = last;
    charge_hits(&store->sweep->round, targets.count);
    if (found != 0) {
        leave_index(search);
    }
    return found == INDEX_END ? version_vector_merge(&search->lower, &search->indexed) : 0;
}

static int step_scan(struct store *store, struct sweep_search *search,
                     struct version_vector *damaged)
{
    for (uint32_t i = 0; i < search->upper.count; i++) {
        const struct version_entry *upper = &search->upper.entries[i];
        struct event_id last = {.counter = version_vector_get(&search->lower, upper->actor),
                                .actor = upper->actor};
        struct done_range wanted;
        if (!find_wanted(store, last.counter + 1, &wanted) || wanted.first > upper->counter) {
            continue;
        }
        last.counter = wanted.first - 1;
        wanted.last = wanted.last < upper->counter ? wanted.last : upper->counter;
        struct sweep_targets targets = {0};
        int result = find_in_strand(&store->sweep->edit, &last, wanted.last, &targets);
        if (result == 0) {
            result = sweep_and_write(store, &targets, damaged);
        }
        return result != 0 ? result : version_vector_set(&search->lower, last.actor, last.counter);
    }
    return SWEEP_IDLE;
}

int sweep_search_step(struct store *store, struct sweep_search *search,
                      struct version_vector *damaged)
{
    int result = sweep_edit_begin(store);
    if (result == 0 && search->due_ms != 0) {
        result = step_due(store, search, damaged);
    } else if (result == 0) {
        result =
            search->filter ? step_hits(store, search, damaged) : step_scan(store, search, damaged);
    }
    sweep_edit_end(store);
    return result;
}
