// Ends a slot with one removal for each namespace that its requests have trimmed, and fetches the
// trimmed numbers and the runs that a request lacks.

#include "proto/model/removal.h"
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
    struct buffer trimmed;
    struct buffer data;
    struct buffer event;
};

// A node may have an actor in the range of the series too. That does no harm, because the removals
// take only numbered events.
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

static int encode_removal(const struct cached_row *row, struct removal_scratch *scratch)
{
    struct trimmed *trimmed = &row->trimming->trimmed;
    trimmed->version = row->last.number;
    trimmed->time_ms = row->last.time_ms;
    buffer_clear(&scratch->trimmed);
    buffer_clear(&scratch->data);
    int err = trimmed_encode(trimmed, &scratch->trimmed);
    if (err) {
        return err;
    }
    struct removal removal = {.names = {.text = row->key.name, .is_exact = true},
                              .trimmed = buffer_bytes(&scratch->trimmed)};
    err = trimmed_position(trimmed, &scratch->spans, &removal.position);
    if (err == 0) {
        err = removal_encode(&removal, &scratch->data);
    }
    removal_deinit(&removal);
    return err;
}

static int add_removal(struct leader *leader, struct cached_row *row,
                       struct removal_scratch *scratch)
{
    int err = encode_removal(row, scratch);
    if (err) {
        return err;
    }
    buffer_clear(&scratch->event);
    err = event_append_plain(&scratch->event, bytes_of_text(REMOVALS_NAMESPACE),
                             buffer_bytes(&scratch->data));
    if (err) {
        return err;
    }
    row_cache_pin(&leader->cache, row, slot_next_id(&leader->slot).counter);
    return slot_add_system(&leader->slot, buffer_bytes(&scratch->event));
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
        row->trimming->is_changed = false;
        if (err == 0) {
            err = add_removal(leader, row, &scratch);
        }
        trimming_drop_runs(row->trimming);
        row_cache_weigh(&leader->cache, row);
        row_cache_unref(&leader->cache, row);
    }
    version_vector_deinit(&scratch.spans.starts);
    version_vector_deinit(&scratch.spans.heads);
    buffer_deinit(&scratch.trimmed);
    buffer_deinit(&scratch.data);
    buffer_deinit(&scratch.event);
    return err;
}

// --- Fetching ----------------------------------------------------------------------------------

static void prepare_lookup(struct runs_fetch *fetch, uint32_t i)
{
    const struct runs_question *question = &fetch->questions[i];
    const struct trimming *trimming = question->row->trimming;
    uint64_t floor = trimming->trimmed.floor;
    fetch->runs[i] =
        (struct number_runs){.has_bound = question->has_bound, .bound = question->bound};
    fetch->lookups[i] = (struct row_lookup){
        .kind = ROW_VERSION,
        .name = question->row->key.name,
        .number = question->from > floor ? question->from : floor + 1,
        .trimmed = trimming->is_loaded ? NULL : &fetch->trimmed[i],
        .runs = &fetch->runs[i],
    };
    question->row->references++;
}

// The first attempt does not wait for the index, because it usually has the wanted runs.
void leader_fetch_begin(struct leader *leader)
{
    struct runs_fetch *fetch = &leader->fetch;
    assert(!leader->is_fetching && leader->slot.events == 0 && fetch->count > 0);
    const struct leader_env *env = &leader->config.env;
    for (uint32_t i = 0; i < fetch->count; i++) {
        prepare_lookup(fetch, i);
    }
    fetch->newest_ordinal = env->ordinal(env->context);
    read_init(&fetch->read, READ_ROWS);
    fetch->read.lookups = fetch->lookups;
    fetch->read.lookups_count = fetch->count;
    fetch->read.ordinal_end = leader->covered.ordinal;
    leader->is_fetching = true;
    env->read(env->context, &fetch->read);
}

static bool is_answered(const struct runs_fetch *fetch)
{
    for (uint32_t i = 0; i < fetch->count; i++) {
        const struct runs_question *question = &fetch->questions[i];
        const struct row *row = &fetch->lookups[i].row;
        const struct event_number last = {row->number, row->time_ms};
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
    row_cache_weigh(&leader->cache, row);
}

void leader_fetch_end(struct leader *leader)
{
    struct runs_fetch *fetch = &leader->fetch;
    struct read *read = &fetch->read;
    bool is_short = read->result == 0 && !is_answered(fetch);
    if (is_short && read->ordinal_end < fetch->newest_ordinal && leader->term == TERM_SERVING) {
        read->ordinal_end = fetch->newest_ordinal;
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
    }
    leader->is_fetching = false;
    read_deinit(read);
}
