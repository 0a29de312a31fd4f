// Gets the rows that the judge needs, and keeps the cache and the index consistent.
//
// Two reads can be under way. One looks up the rows that the cache lacks, while a round is open.
// The other has no lookups: it returns once the index has caught up, and then rows are unpinned.
// Every lookup waits for the coverage that the cache relies on. That is at least the log as it was
// when the term began, and the index can fall behind it again when it is rebuilt.

#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/base/planted.h"
#include "proto/model/events/event.h"
#include "proto/model/numbered/step.h"
#include "server/numbered/leader_state.h"
#include "storage/timer_key.h"

enum {
    CATCH_UP_CHUNKS_MAX = 1024,       // the indexer needs milliseconds for so many
    PINNED_BYTES_WANTED = 256 * 1024, // more rows would not stay in the processor's cache
};

void leader_rows_reset(struct leader *leader)
{
    assert(!leader->is_looking_up && !leader->is_covering && !leader->is_fetching);
    const struct leader_env *env = &leader->config.env;
    row_cache_clear(&leader->cache);
    leader->covered = (struct coverage){
        .ordinal = IS_PLANTED(PLANTED_JUDGE_BEFORE_INDEX) ? 0 : env->ordinal(env->context),
    };
    leader->cover_period = row_cache_period(env->slot_time_ms(env->context));
    leader->stored_events = 0;
    leader->confirmed_events = 0;
    leader_firing_reset(leader);
}

// --- The rows of a request ---------------------------------------------------------------------

static struct cached_key producer_key_of(const struct leader_request *request)
{
    enum producer_kind kind = request->conditions.producer_kind;
    return (struct cached_key){
        .kind = CACHED_PRODUCER,
        .producer_kind = kind,
        .name = request->name,
        .producer = kind == PRODUCER_KEY ? bytes_of(request->key_hash, KEY_HASH_LENGTH)
                                         : request->conditions.producer,
    };
}

void leader_rows_announce(struct leader *leader, struct leader_request *request)
{
    if (request->is_barrier || request->conditions.producer_kind != PRODUCER_KEY) {
        return;
    }
    key_hash(request->conditions.producer, request->key_hash);
    const struct cached_key key = producer_key_of(request);
    row_cache_prefetch(&leader->cache, &key);
    row_cache_prefetch(&leader->cache, &(struct cached_key){.name = request->name});
}

static int hold_rows(struct leader *leader, struct leader_request *request, uint32_t period)
{
    const struct produce_conditions *conditions = &request->conditions;
    if (!leader->batch && (leader->batch = malloc(sizeof *leader->batch)) == NULL) {
        return ERR_MEMORY;
    }
    struct cached_key key = {.kind = CACHED_VERSION, .name = request->name};
    if (request->steps_count > 0) {
        if (leader_steps_hold(leader, request)) {
            return ERR_MEMORY;
        }
    } else if (conditions->expect != EXPECT_NO_NUMBER &&
               (request->version_row = row_cache_get(&leader->cache, &key)) == NULL) {
        return ERR_MEMORY;
    }
    if (conditions->producer_kind == PRODUCER_NONE) {
        return 0;
    }
    key = producer_key_of(request);
    request->producer_row = row_cache_get(&leader->cache, &key);
    if (!request->producer_row) {
        return ERR_MEMORY;
    }
    row_cache_refresh(&leader->cache, request->producer_row, period);
    return 0;
}

// Waiting requests get at most half of the cache, so that the other half can take their changes.
static bool has_room(const struct row_cache *cache)
{
    return !row_cache_is_full(cache) && cache->held_bytes <= cache->bytes_max / 2;
}

// The uncached keys of some prepared requests.
struct wanted_keys {
    uint32_t count;
    struct key_probe probes[PREPARED_TOGETHER];
    struct cached_row *rows[PREPARED_TOGETHER];
};

// Nearly all keys are new, and the index can usually tell that without a read.
static void settle_new_keys(struct leader *leader, struct wanted_keys *keys)
{
    const struct leader_env *env = &leader->config.env;
    if (keys->count == 0) {
        return;
    }
    env->probe_keys(env->context, leader->covered.ordinal, keys->probes, keys->count);
    for (uint32_t i = 0; i < keys->count; i++) {
        if (keys->probes[i].is_new) {
            row_cache_set_absent(keys->rows[i]);
        }
    }
    keys->count = 0;
}

static void add_wanted_key(struct leader *leader, struct wanted_keys *keys, struct cached_row *row)
{
    if (!row || row->state != CACHED_WANTED || row->key.producer_kind != PRODUCER_KEY) {
        return;
    }
    keys->rows[keys->count] = row;
    keys->probes[keys->count++] =
        (struct key_probe){.name = row->key.name, .key = row->key.producer.data};
    if (keys->count == PREPARED_TOGETHER) {
        settle_new_keys(leader, keys);
    }
}

void leader_rows_prepare(struct leader *leader)
{
    if (list_is_empty(&leader->submitted)) {
        return;
    }
    const struct leader_env *env = &leader->config.env;
    const uint32_t period = row_cache_period(env->slot_time_ms(env->context));
    struct wanted_keys keys;
    keys.count = 0;
    LIST_FOR_EACH(&leader->submitted, link)
    {
        struct leader_request *request = container_of(link, struct leader_request, link);
        if (!has_room(&leader->cache) && !list_is_empty(&leader->prepared)) {
            break;
        }
        if (!request->is_barrier && hold_rows(leader, request, period) != 0) {
            request_fail_for_memory(leader, request);
            continue;
        }
        list_remove(link);
        list_append(&leader->prepared, link);
        add_wanted_key(leader, &keys, request->producer_row);
    }
    settle_new_keys(leader, &keys);
}

static struct cached_row *get_sequence(struct leader *leader, const struct cached_row *producer,
                                       uint64_t epoch, uint64_t sequence)
{
    struct cached_key key = producer->key;
    key.kind = CACHED_SEQUENCE;
    key.epoch = epoch;
    key.sequence = sequence;
    return row_cache_get(&leader->cache, &key);
}

static bool lacks_timer_of_key(const struct leader_request *request)
{
    return request->producer_row->stored.is_timer && !request->older_row &&
           !leader_timers_are_set_by(request);
}

// Takes the rows that describe the first attempt of a repeated request: that of its sequence, or
// those of its timers. A request that sets no timer takes the row of the timer that holds its key.
// Fails the request if there is no memory.
static void hold_older_row(struct leader *leader, struct leader_request *request)
{
    if (lacks_timer_of_key(request)) {
        request->older_row =
            leader_timers_get_row(leader, request->name, request->producer_row->stored.first);
        if (!request->older_row) {
            request_fail_for_memory(leader, request);
            return;
        }
        if (!request->has_timers) {
            return;
        }
    }
    if (request->has_timers) {
        if (leader_timers_hold_repeated(leader, request) != 0) {
            request_fail_for_memory(leader, request);
        }
        return;
    }
    request->older_row = get_sequence(leader, request->producer_row, request->conditions.epoch,
                                      request->conditions.sequence);
    if (!request->older_row) {
        request_fail_for_memory(leader, request);
    }
}

static bool lacks_older(const struct leader_request *request)
{
    const struct cached_row *row = request->producer_row;
    if (!row || row->state != CACHED_KNOWN) {
        return false;
    }
    if (lacks_timer_of_key(request)) {
        return true;
    }
    return request->has_timers
               ? !request->seeks_timers && !event_id_is_none(row->stored.first)
               : !request->older_row && judge_needs_older(&request->conditions, &row->stored);
}

// A client repeats its whole pipeline, so one read fetches the rows of all its requests.
static void hold_older_rows(struct leader *leader)
{
    LIST_FOR_EACH(&leader->prepared, link)
    {
        struct leader_request *request = container_of(link, struct leader_request, link);
        if (!has_room(&leader->cache)) {
            return;
        }
        if (lacks_older(request)) {
            hold_older_row(leader, request);
        }
    }
}

static bool is_pending(const struct cached_row *row)
{
    return row && row->state != CACHED_KNOWN;
}

bool leader_rows_are_known(struct leader *leader, struct leader_request *request)
{
    if (lacks_older(request)) {
        hold_older_row(leader, request);
        if (is_pending(request->older_row) || leader_steps_have_row_in(request, CACHED_WANTED)) {
            hold_older_rows(leader);
        }
    }
    return request->error == 0 && !is_pending(request->version_row) &&
           !is_pending(request->producer_row) && !is_pending(request->older_row) &&
           !leader_steps_have_row_in(request, CACHED_WANTED) &&
           !leader_steps_have_row_in(request, CACHED_LOADING);
}

// --- Changing rows -----------------------------------------------------------------------------

static uint64_t lag_events(const struct leader *leader)
{
    return leader->stored_events - leader->covered.events;
}

bool leader_rows_are_behind(const struct leader *leader)
{
    return (row_cache_is_full(&leader->cache) && leader->cache.pinned_bytes > 0) ||
           lag_events(leader) > leader->config.lag_events_max;
}

// A retry may ask for the producer's previous request before the index has it.
static int keep_previous(struct leader *leader, const struct cached_row *producer, uint64_t counter)
{
    const struct stored_request *previous = &producer->stored;
    struct cached_row *row = get_sequence(leader, producer, previous->epoch, previous->sequence);
    if (!row) {
        return ERR_MEMORY;
    }
    row->stored = *previous;
    row_cache_pin(&leader->cache, row, counter);
    row_cache_unref(&leader->cache, row);
    return 0;
}

int leader_rows_store(struct leader *leader, struct leader_request *request)
{
    const struct produce_verdict *verdict = &request->verdict;
    uint64_t counter = verdict->first.counter + verdict->count - 1;
    struct cached_row *producer = request->producer_row;
    if (producer && producer->pinned_at != 0 && verdict->sequence > 0) {
        int err = keep_previous(leader, producer, counter);
        if (err) {
            return err;
        }
    }
    if (producer) {
        producer->stored = (struct stored_request){
            .first = verdict->first,
            .count = verdict->count,
            .number = verdict->number,
            .time_ms = verdict->time_ms,
            .epoch = verdict->epoch,
            .sequence = verdict->sequence,
        };
        row_cache_pin(&leader->cache, producer, counter);
    }
    if (request->version_row) {
        row_cache_store_numbers(&leader->cache, request->version_row,
                                (struct event_number){verdict->number, verdict->time_ms},
                                verdict->first, verdict->count);
    }
    request->stored_events = verdict->count;
    leader->stored_events += verdict->count;
    return 0;
}

// --- Plain events ------------------------------------------------------------------------------

static uint64_t *plain_ordinal_of(struct leader *leader, struct bytes name)
{
    return &leader->plain_ordinals[hash64_keyed(name, leader->config.seed) % PLAIN_BUCKETS];
}

static bool has_plain_events(const struct leader_request *request)
{
    if (request->steps_count == 0) {
        return request->conditions.expect == EXPECT_NO_NUMBER;
    }
    struct bytes steps = request->steps;
    while (steps.length > 0) {
        struct step step;
        int err = step_next(&steps, &step);
        assert(err == 0);
        if (step.kind == PART_PLAIN ||
            (step.kind == PART_FIRE && step.count > 0 && step.expect == EXPECT_NO_NUMBER)) {
            return true;
        }
    }
    return false;
}

// The request's numbered events are noted too, which at worst makes a lookup wait for the indexer.
void leader_rows_note_plain(struct leader *leader, const struct leader_request *request)
{
    if (request->stored_events == 0 || !has_plain_events(request)) {
        return;
    }
    uint64_t ordinal = leader->config.env.ordinal(leader->config.env.context);
    if (request->steps_count == 0) {
        *plain_ordinal_of(leader, request->name) = ordinal;
        return;
    }
    struct bytes events = request->events;
    while (events.length > 0) {
        struct event event;
        event_next_trusted(&events, &event);
        *plain_ordinal_of(leader, event.name) = ordinal;
    }
}

// Returns an ordinal that covers the plain events of the namespaces that are being looked up. Most
// of the leader's own chunks have none, so they count only for the namespaces that were noted.
static uint64_t plain_ordinal_of_lookup(struct leader *leader)
{
    const struct leader_env *env = &leader->config.env;
    uint64_t ordinal = env->foreign_ordinal(env->context, leader->series.actor);
    for (uint32_t i = 0; i < leader->lookup.rows.lookups_count; i++) {
        const struct row_lookup *lookup = &leader->lookup.rows.lookups[i];
        uint64_t own = lookup->tells_plain ? *plain_ordinal_of(leader, lookup->name) : 0;
        ordinal = own > ordinal ? own : ordinal;
    }
    return ordinal;
}

// --- Reads -------------------------------------------------------------------------------------

// Nothing is pinned for a new timer, so its lookup waits for the log. Returns the ordinal.
static uint64_t seek_timer(const struct leader *leader, struct cached_row *row)
{
    const struct leader_env *env = &leader->config.env;
    const struct event_id id = event_id_decode_key(row->key.producer.data);
    row->timer.sought_to = leader_log_counter(leader);
    bool is_covered = id.actor != leader->series.actor || id.counter <= leader->covered.counter;
    return is_covered ? leader->covered.ordinal : env->ordinal(env->context);
}

static void begin_lookups(struct leader *leader)
{
    static const enum row_kind KINDS[] = {[CACHED_VERSION] = ROW_VERSION,
                                          [CACHED_PRODUCER] = ROW_PRODUCER,
                                          [CACHED_SEQUENCE] = ROW_PRODUCER,
                                          [CACHED_TIMER] = ROW_TIMER};
    const struct leader_env *env = &leader->config.env;
    struct lookup_batch *batch = leader->batch;
    uint32_t count = 0;
    uint64_t ordinal_min = leader->covered.ordinal;
    struct cached_row *row;
    while (count < LOOKUPS_MAX && (row = row_cache_take_wanted(&leader->cache)) != NULL) {
        batch->rows[count] = row;
        uint64_t ordinal = row->key.kind == CACHED_TIMER ? seek_timer(leader, row) : 0;
        ordinal_min = ordinal > ordinal_min ? ordinal : ordinal_min;
        bool reads_runs = row->trimming && row->trimming->demand != RUNS_SELDOM;
        if (reads_runs) {
            row->trimming->runs.count_max = row_cache_runs_max(&leader->cache);
        }
        bool is_capped = reads_runs && row->trimming->demand == RUNS_ONCE_TRIMMED;
        bool reads_absent = is_capped && env->holes_serial(env->context, row->key.name) > 0;
        batch->lookups[count++] = (struct row_lookup){
            .kind = KINDS[row->key.kind],
            .name = row->key.name,
            .producer_kind = row->key.producer_kind,
            .producer = row->key.producer,
            .epoch = row->key.epoch,
            // No sequence is above the highest, so the index does not search for an older row.
            .sequence = row->key.kind == CACHED_PRODUCER ? SEQUENCE_MAX : row->key.sequence,
            .trimmed = row->trimming ? &row->trimming->trimmed : NULL,
            .tells_plain = row->key.kind == CACHED_VERSION,
            .runs = reads_runs ? &row->trimming->runs : NULL,
            .are_runs_optional = is_capped,
            .absent = reads_absent ? &row->trimming->absent : NULL,
        };
    }
    read_init(&leader->lookup, READ_ROWS);
    leader->lookup.rows.lookups = batch->lookups;
    leader->lookup.rows.lookups_count = count;
    leader->lookup.rows.ordinal_min = ordinal_min;
    leader->is_looking_up = true;
    leader->lookup_ordinal = plain_ordinal_of_lookup(leader);
    env->read(env->context, &leader->lookup);
}

// The read begins long before the limits are reached, so requests seldom wait for it.
static bool wants_cover(const struct leader *leader)
{
    return leader->confirmed_events > leader->covered.events &&
           (leader_rows_are_behind(leader) || leader->cache.pinned_bytes > PINNED_BYTES_WANTED ||
            leader->cache.pinned_bytes > leader->cache.bytes_max / 4 ||
            lag_events(leader) > leader->config.lag_events_max / 4);
}

// A quiet leader unpins its rows too, or it would remember keys that the log has forgotten.
static bool is_cover_due(const struct leader *leader)
{
    const struct leader_env *env = &leader->config.env;
    return leader->confirmed_events > leader->covered.events &&
           row_cache_period(env->slot_time_ms(env->context)) != leader->cover_period;
}

static void begin_cover(struct leader *leader)
{
    const struct leader_env *env = &leader->config.env;
    leader->covering = (struct coverage){
        .ordinal = env->ordinal(env->context),
        .counter = leader->series.confirmed_head,
        .events = leader->confirmed_events,
    };
    read_init(&leader->cover, READ_ROWS);
    leader->cover.rows.ordinal_min = leader->covering.ordinal;
    leader->is_covering = true;
    leader->cover_period = row_cache_period(env->slot_time_ms(env->context));
    env->read(env->context, &leader->cover);
}

void leader_rows_read(struct leader *leader)
{
    if (!leader->is_looking_up && !list_is_empty(&leader->cache.wanted)) {
        begin_lookups(leader);
    }
    // Only requests and a new period cause the read, so a broken index is not asked in a loop.
    bool has_requests = !list_is_empty(&leader->prepared) || !list_is_empty(&leader->judged);
    if (!leader->is_covering && ((has_requests && wants_cover(leader)) || is_cover_due(leader))) {
        begin_cover(leader);
    }
}

static struct stored_request stored_of(const struct row *row)
{
    return (struct stored_request){
        .first = {.counter = row->id.counter - (row->count - 1), .actor = row->id.actor},
        .count = row->count,
        .is_timer = row_is_timer_key(row),
        .number = row->number > 0 ? row->number - (row->count - 1) : 0,
        .time_ms = row->number > 0 ? row->time_ms : 0,
        .epoch = row->epoch,
        .sequence = row->sequence,
    };
}

static void fill_row(struct row_cache *cache, struct cached_row *row,
                     const struct row_lookup *lookup)
{
    const struct row *newest = &lookup->row;
    row->state = CACHED_KNOWN;
    if (lookup->trimmed) {
        row->trimming->is_loaded = true;
        row_cache_weigh(cache, row);
    }
    if (row->key.kind == CACHED_TIMER) {
        row->timer.is_found = lookup->is_found;
        row->timer.is_misnamed = lookup->is_known && !lookup->is_found;
        row->timer.is_cancelled = lookup->is_found && lookup->is_cancelled;
        row->timer.due_ms = newest->time_ms;
    } else if (!lookup->is_found) {
        if (row->key.kind == CACHED_VERSION) {
            row->last.has_plain_events = lookup->is_known;
        }
    } else if (row->key.kind == CACHED_VERSION) {
        row->last = (struct last_number){.number = newest->number, .time_ms = newest->time_ms};
    } else if (row->key.kind == CACHED_PRODUCER ||
               (newest->epoch == row->key.epoch && newest->sequence == row->key.sequence)) {
        row->stored = stored_of(newest);
    } else if (lookup->has_older) {
        row->stored = stored_of(&lookup->older);
    }
}

static bool is_loading(const struct cached_row *row)
{
    return row && row->state == CACHED_LOADING;
}

// Fails the requests that wait for this read. A failed lookup leaves its rows without references,
// so they are freed and the next request looks them up again.
static void fail_waiting(struct leader *leader, const struct read *read)
{
    bool are_all_waiting = read == &leader->cover && leader_rows_are_behind(leader);
    LIST_FOR_EACH(&leader->prepared, link)
    {
        struct leader_request *request = container_of(link, struct leader_request, link);
        bool needs_lookup = is_loading(request->version_row) || is_loading(request->producer_row) ||
                            is_loading(request->older_row) ||
                            leader_steps_have_row_in(request, CACHED_LOADING);
        if (read == &leader->lookup ? needs_lookup : are_all_waiting && !request->is_barrier) {
            request_fail_for_read(leader, request, read);
        }
    }
}

// The indexer leaves small commits for later, so a namespace that seems new may just have got plain
// events. Numbers in such a namespace do no harm, so nobody waits for an indexer that is far
// behind.
static bool must_ask_again(const struct leader *leader, const struct read *read)
{
    if (leader->term != TERM_SERVING || read->result != 0 ||
        read->rows.ordinal >= leader->lookup_ordinal ||
        leader->lookup_ordinal - read->rows.ordinal > CATCH_UP_CHUNKS_MAX) {
        return false;
    }
    for (uint32_t i = 0; i < read->rows.lookups_count; i++) {
        if (read->rows.lookups[i].kind == ROW_VERSION && !read->rows.lookups[i].is_known) {
            return true;
        }
    }
    return false;
}

void leader_read(struct leader *leader, struct read *read)
{
    assert(read->kind == READ_ROWS);
    if (read == &leader->fetch.read) {
        leader_fetch_end(leader);
        return;
    }
    if (read == &leader->firing.read) {
        leader_firing_read(leader);
        return;
    }
    if (must_ask_again(leader, read)) {
        read->rows.ordinal_min = leader->lookup_ordinal;
        leader->config.env.read(leader->config.env.context, read);
        return;
    }
    // A new term is not served before the reads of the previous one are back, and it empties the
    // cache, so their results do no harm.
    if (read->result != 0) {
        fail_waiting(leader, read);
    }
    if (read == &leader->cover) {
        leader->is_covering = false;
        if (read->result == 0) {
            leader->covered = leader->covering;
            row_cache_unpin(&leader->cache, leader->covered.counter);
        }
    } else {
        assert(read == &leader->lookup);
        leader->is_looking_up = false;
        for (uint32_t i = 0; i < read->rows.lookups_count; i++) {
            if (read->result == 0) {
                fill_row(&leader->cache, leader->batch->rows[i], &read->rows.lookups[i]);
            }
            row_cache_unref(&leader->cache, leader->batch->rows[i]);
        }
    }
    read_deinit(read);
}
