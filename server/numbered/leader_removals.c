// Ends a slot with one trim for each namespace that its requests have trimmed, after the removals
// of the gaps that leave that trim. Also fetches the trimmed numbers and the runs that a request
// lacks.

#include "proto/model/removal/removal.h"
#include "server/numbered/leader_state.h"

// --- Removals ----------------------------------------------------------------------------------

// The sweep settles about 10,000 removals a second. Trims never stop altogether, because it may
// be blocked for long, and other requests wait behind them.
enum { BACKLOG_REMOVALS = 32768, PACE_PERIOD_MS = 100, PACE_REMOVALS = 400 };

bool leader_removals_admit(struct leader *leader, uint32_t count)
{
    const struct leader_env *env = &leader->config.env;
    if (count == 0 || env->removals_pending(env->context) < BACKLOG_REMOVALS) {
        return true;
    }
    uint64_t period = leader->slot.place.timestamp_ms / PACE_PERIOD_MS;
    if (period != leader->pace_period) {
        leader->pace_period = period;
        leader->paced_removals = 0;
    }
    if (leader->paced_removals >= PACE_REMOVALS) {
        return false;
    }
    leader->paced_removals += count;
    return true;
}

struct removal_scratch {
    struct series_spans spans;
    struct position position;
    struct buffer trimmed;
    struct buffer data;
    struct buffer event;
};

// A node may have an actor in the range of the series too. Its start keeps it out of the positions.
static int list_heads(const struct leader *leader, struct version_vector *heads)
{
    const struct version_vector *log = leader->config.env.vector(leader->config.env.context);
    for (uint32_t i = 0; i < log->count; i++) {
        const struct version_entry *entry = &log->entries[i];
        if (entry->actor >= SERIES_ACTOR_MIN &&
            version_vector_raise(heads, entry->actor, entry->counter)) {
            return ERR_MEMORY;
        }
    }
    return version_vector_raise(heads, leader->series.actor, COUNTER_MAX);
}

static int list_spans(const struct leader *leader, struct series_spans *spans)
{
    const struct leader_env *env = &leader->config.env;
    int err = list_heads(leader, &spans->heads);
    for (uint32_t i = 0; err == 0 && spans->heads.count > 1 && i < spans->heads.count; i++) {
        uint16_t actor = spans->heads.entries[i].actor;
        err = version_vector_set(&spans->starts, actor, env->series_start(env->context, actor));
    }
    return err;
}

// Adds a removal with the position and the numbers that `scratch` holds, and clears both.
static int add_removal(struct leader *leader, struct cached_row *row,
                       struct removal_scratch *scratch)
{
    const struct removal removal = {.names = {.text = row->key.name, .is_exact = true},
                                    .position = scratch->position,
                                    .trimmed = buffer_bytes(&scratch->trimmed)};
    buffer_clear(&scratch->data);
    buffer_clear(&scratch->event);
    int err = removal_encode(&removal, &scratch->data);
    if (err) {
        return err;
    }
    position_clear(&scratch->position);
    buffer_clear(&scratch->trimmed);
    err = event_append_plain(&scratch->event, bytes_of_text(REMOVALS_NAMESPACE),
                             buffer_bytes(&scratch->data));
    if (err) {
        return err;
    }
    row_cache_pin(&leader->cache, row, slot_next_id(&leader->slot).counter);
    return slot_add_system(&leader->slot, buffer_bytes(&scratch->event));
}

static int store_gaps(struct leader *leader, struct cached_row *row,
                      struct removal_scratch *scratch)
{
    struct trimmed *trimmed = &row->trimming->trimmed;
    size_t count = trimming_count_gaps_to_store(row->trimming);
    for (size_t i = 0; i < count; i++) {
        const struct gap *gap = &gaps_items(&trimmed->gaps)[i];
        uint8_t encoded[GAP_LENGTH];
        gap_encode(gap, encoded);
        if (buffer_append(&scratch->trimmed, bytes_of(encoded, sizeof encoded)) ||
            trimmed_gap_position(gap, &scratch->spans, &scratch->position)) {
            return ERR_MEMORY;
        }
        int err = add_removal(leader, row, scratch);
        if (err) {
            return err;
        }
    }
    trimmed_note_stored(trimmed, count);
    return 0;
}

static int add_trim(struct leader *leader, struct cached_row *row, struct removal_scratch *scratch)
{
    struct trimmed *trimmed = &row->trimming->trimmed;
    int err = row->trimming->has_deletes ? store_gaps(leader, row, scratch) : 0;
    if (err) {
        return err;
    }
    trimmed->version = row->last.number;
    trimmed->time_ms = row->last.time_ms;
    if (trimmed_encode(trimmed, &scratch->trimmed) ||
        trimmed_position(trimmed, &scratch->spans, &scratch->position)) {
        return ERR_MEMORY;
    }
    return add_removal(leader, row, scratch);
}

int leader_removals_add(struct leader *leader)
{
    if (!leader->changed) {
        return 0;
    }
    struct removal_scratch scratch = {0};
    int err = list_spans(leader, &scratch.spans);
    while (leader->changed) {
        struct cached_row *row = leader->changed;
        leader->changed = row->trimming->next_changed;
        if (err == 0) {
            err = add_trim(leader, row, &scratch);
        }
        row->trimming->is_changed = false;
        row->trimming->has_deletes = false;
        trimming_drop_runs(row->trimming);
        row_cache_weigh(&leader->cache, row);
        row_cache_unref(&leader->cache, row);
    }
    version_vector_deinit(&scratch.spans.starts);
    version_vector_deinit(&scratch.spans.heads);
    position_deinit(&scratch.position);
    buffer_deinit(&scratch.trimmed);
    buffer_deinit(&scratch.data);
    buffer_deinit(&scratch.event);
    return err;
}

// --- Fetching ----------------------------------------------------------------------------------

// Returns the number that lies `back` before the question's, but above the floor.
static uint64_t window_start(const struct runs_question *question, uint64_t back)
{
    uint64_t floor = question->row->trimming->trimmed.floor;
    back = question->looks_back ? back : 0;
    return question->number > floor + back ? question->number - back : floor + 1;
}

// Workers delete out of order, so their windows begin a little earlier. A window that is full still
// reaches past the question's number, because at most every second number begins a gap.
static void prepare_lookup(struct runs_fetch *fetch, uint32_t i, uint32_t runs_max)
{
    struct runs_question *question = &fetch->questions[i];
    struct trimming *trimming = question->row->trimming;
    bool needs_absent = trimming->absent.serial < trimming->absent_wanted;
    if (needs_absent) {
        fetch->absent[i] = trimming->absent; // no step is planned during the fetch
        trimming->absent = (struct absent_numbers){0};
    }
    fetch->runs[i] = (struct number_runs){
        .has_bound = question->has_bound, .bound = question->bound, .count_max = runs_max};
    fetch->windows[i] = (struct gaps_window){.first = window_start(question, WINDOW_GAPS_MAX)};
    bool needs_gaps =
        question->number > 0 && fetch->windows[i].first <= trimming->trimmed.stored_last;
    fetch->lookups[i] = (struct row_lookup){
        .kind = ROW_VERSION,
        .name = question->row->key.name,
        .number = window_start(question, runs_max / 4),
        .trimmed = trimming->is_loaded && !needs_gaps && !needs_absent ? NULL : &fetch->trimmed[i],
        .window = needs_gaps ? &fetch->windows[i] : NULL,
        .gaps_max = WINDOW_GAPS_MAX,
        .runs = &fetch->runs[i],
        .absent = needs_absent ? &fetch->absent[i] : NULL,
        .absent_version = question->row->last.number,
    };
    question->row->references++;
}

// The first attempt does not wait for the index, because it usually has the wanted runs.
void leader_fetch_begin(struct leader *leader)
{
    struct runs_fetch *fetch = &leader->fetch;
    assert(!leader->is_fetching && leader->slot.events == 0 && !leader->changed &&
           fetch->count > 0);
    const struct leader_env *env = &leader->config.env;
    for (uint32_t i = 0; i < fetch->count; i++) {
        prepare_lookup(fetch, i, row_cache_runs_max(&leader->cache));
    }
    fetch->newest_ordinal = env->ordinal(env->context);
    read_init(&fetch->read, READ_ROWS);
    fetch->read.rows.lookups = fetch->lookups;
    fetch->read.rows.lookups_count = fetch->count;
    fetch->read.rows.ordinal_min = leader->covered.ordinal;
    leader->is_fetching = true;
    env->read(env->context, &fetch->read);
}

static bool is_answered(const struct runs_fetch *fetch)
{
    for (uint32_t i = 0; i < fetch->count; i++) {
        const struct runs_question *question = &fetch->questions[i];
        const struct row *row = &fetch->lookups[i].row;
        const struct event_number last = {row->number, row->time_ms};
        if (fetch->lookups[i].is_absent_stale) {
            return false;
        }
        if (question->has_bound ? event_number_compare(last, question->bound) < 0
                                : last.number < question->number) {
            return false;
        }
    }
    return true;
}

static void keep_answer(struct leader *leader, struct runs_fetch *fetch, uint32_t i)
{
    struct cached_row *row = fetch->questions[i].row;
    struct trimming *trimming = row->trimming;
    if (!trimming->is_loaded) {
        trimming->is_loaded = true;
        trimming->trimmed = fetch->trimmed[i];
        fetch->trimmed[i] = (struct trimmed){0};
    }
    buffer_deinit(&trimming->runs.rows);
    trimming->runs = fetch->runs[i];
    fetch->runs[i] = (struct number_runs){0};
    if (fetch->lookups[i].window) {
        buffer_deinit(&trimming->window.gaps);
        trimming->window = fetch->windows[i];
        fetch->windows[i] = (struct gaps_window){0};
    }
    if (fetch->lookups[i].absent) {
        trimming->absent = fetch->absent[i];
        fetch->absent[i] = (struct absent_numbers){0};
    }
    row_cache_weigh(&leader->cache, row);
}

void leader_fetch_end(struct leader *leader)
{
    struct runs_fetch *fetch = &leader->fetch;
    struct read *read = &fetch->read;
    bool is_short = read->result == 0 && !is_answered(fetch);
    if (is_short && read->rows.ordinal_min < fetch->newest_ordinal &&
        leader->term == TERM_SERVING) {
        read->rows.ordinal_min = fetch->newest_ordinal;
        leader->config.env.read(leader->config.env.context, read);
        return;
    }
    if (is_short) {
        read->result = reason_set(&read->reason, ERR_CORRUPT, "it lacks stored numbers");
    }
    // Unless it has failed meanwhile, the first prepared request is the one that asked.
    struct leader_request *request = request_first(&leader->prepared);
    if (read->result != 0 && request && request->plan) {
        request_fail_for_read(leader, request, read);
    }
    for (uint32_t i = 0; i < fetch->count; i++) {
        if (read->result == 0) {
            keep_answer(leader, fetch, i);
        }
        row_cache_unref(&leader->cache, fetch->questions[i].row);
        trimmed_deinit(&fetch->trimmed[i]);
        buffer_deinit(&fetch->runs[i].rows);
        buffer_deinit(&fetch->windows[i].gaps);
        buffer_deinit(&fetch->absent[i].gaps);
    }
    leader->is_fetching = false;
    read_deinit(read);
}
