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
    struct version_vector heads;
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
    err = trimmed_position(trimmed, &scratch->heads, &removal.position);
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
    int err = list_heads(leader, &scratch.heads);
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
    version_vector_deinit(&scratch.heads);
    buffer_deinit(&scratch.trimmed);
    buffer_deinit(&scratch.data);
    buffer_deinit(&scratch.event);
    return err;
}

// --- Fetching ----------------------------------------------------------------------------------

// The first attempt does not wait for the index, because it usually has the wanted runs.
void leader_fetch_begin(struct leader *leader, const struct runs_question *question)
{
    assert(!leader->is_fetching && leader->slot.events == 0);
    const struct leader_env *env = &leader->config.env;
    struct runs_fetch *fetch = &leader->fetch;
    const struct trimming *trimming = question->row->trimming;
    *fetch = (struct runs_fetch){
        .question = *question,
        .newest_ordinal = env->ordinal(env->context),
        .runs = {.has_bound = question->has_bound, .bound = question->bound},
    };
    uint64_t floor = trimming->trimmed.floor;
    fetch->lookup = (struct row_lookup){
        .kind = ROW_VERSION,
        .name = question->row->key.name,
        .number = question->from > floor ? question->from : floor + 1,
        .trimmed = trimming->is_loaded ? NULL : &fetch->trimmed,
        .runs = &fetch->runs,
    };
    question->row->references++;
    read_init(&fetch->read, READ_ROWS);
    fetch->read.lookups = &fetch->lookup;
    fetch->read.lookups_count = 1;
    fetch->read.ordinal_end = leader->covered.ordinal;
    leader->is_fetching = true;
    env->read(env->context, &fetch->read);
}

static bool is_answered(const struct runs_fetch *fetch)
{
    const struct row *last = &fetch->lookup.row;
    if (fetch->question.has_bound) {
        return event_number_compare((struct event_number){last->number, last->time_ms},
                                    fetch->question.bound) >= 0;
    }
    return last->number >= fetch->question.number;
}

static void keep_answer(struct leader *leader, struct runs_fetch *fetch)
{
    struct trimming *trimming = fetch->question.row->trimming;
    if (!trimming->is_loaded) {
        trimming->is_loaded = true;
        trimming->trimmed = fetch->trimmed;
        fetch->trimmed = (struct trimmed){0};
    }
    buffer_deinit(&trimming->runs.rows);
    trimming->runs = fetch->runs;
    fetch->runs = (struct number_runs){0};
    row_cache_weigh(&leader->cache, fetch->question.row);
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
    if (read->result == 0) {
        keep_answer(leader, fetch);
    } else if (request && request->plan) {
        request_fail_for_read(leader, request, read);
    }
    leader->is_fetching = false;
    row_cache_unref(&leader->cache, fetch->question.row);
    trimmed_deinit(&fetch->trimmed);
    buffer_deinit(&fetch->runs.rows);
    read_deinit(read);
}
