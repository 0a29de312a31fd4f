// Judges requests and builds the slot at the moment when a round may begin: only then are the ids
// known. The rows were fetched during the previous round. A request that must wait for a row or for
// room ends the batch, because the requests after it may depend on it.
//
// Every verdict, also a conflict or a repeat, waits for the round that begins after it. That round
// shows that no other leader had taken over, and it confirms the events that the verdict relied on.

#include "proto/base/planted.h"
#include "proto/model/cluster/format.h"
#include "server/numbered/leader_state.h"

enum {
    NAME_SHOWN_MAX = 80, // enough for the name of a blob
    MUST_WAIT = 1,
};

struct round_draft {
    struct list_node requests;
    bool has_asked_store;
    int refusal; // see store_refusal
    struct reason why_refused;
};

static void begin_slot(struct leader *leader)
{
    const struct leader_env *env = &leader->config.env;
    const struct series_status *series = &leader->series;
    uint64_t above = env->clock(env->context);
    above = above > series->counter ? above : series->counter;
    above = above > leader->clock ? above : leader->clock;
    struct slot_place place = {
        .actor = series->actor,
        .first = above + 1,
        .prev = series->head,
        .prev_hash = series->hash,
        .timestamp_ms = env->slot_time_ms(env->context),
    };
    slot_begin(&leader->slot, &place, env->compress_state(env->context));
}

// Fails the request if the store accepts no events, and returns whether it did.
static bool fail_if_refused(struct leader *leader, struct round_draft *round,
                            struct leader_request *request)
{
    if (!round->has_asked_store) {
        const struct leader_env *env = &leader->config.env;
        round->has_asked_store = true;
        round->refusal = env->refusal(env->context, &round->why_refused);
    }
    if (round->refusal != 0) {
        // If another voter takes over, now or after its return, the request is sent there.
        bool is_final = round->refusal == ERR_FULL && !leader->series.can_be_replaced &&
                        !leader->series.awaits_voters;
        request_fail(leader, request, is_final ? WIRE_DISK_FULL : WIRE_NO_LEADER,
                     "nothing was stored: at the leader, node %u, %s", leader->series.leader,
                     round->why_refused.text);
        return true;
    }
    if (request->verdict.first.counter >
        COUNTER_MAX - request->events_count - request->steps_count - leader->slot.owed.events) {
        request_fail(leader, request, WIRE_INTERNAL,
                     "nothing was stored: the cluster has used up its counters");
        return true;
    }
    return false;
}

// Returns 0, MUST_WAIT or ERR_MEMORY.
static int store_events(struct leader *leader, struct leader_request *request)
{
    if (leader_rows_are_behind(leader)) {
        return MUST_WAIT;
    }
    int err = slot_reserve(&leader->slot, request->events.length, request->events_count);
    if (err) {
        return err == SLOT_FULL ? MUST_WAIT : err;
    }
    err = leader_rows_store(leader, request);
    if (err) {
        return err;
    }
    const struct produce_verdict *verdict = &request->verdict;
    const struct cached_row *producer = request->producer_row;
    struct event_number number = {.number = verdict->number, .time_ms = verdict->time_ms};
    struct event_origin origin = {
        .kind = request->conditions.producer_kind,
        .producer = producer ? producer->key.producer : bytes_of(NULL, 0),
        .epoch = verdict->epoch,
        .sequence = verdict->sequence,
        .count = verdict->count,
    };
    slot_add(&leader->slot, request->events, request->events_count,
             verdict->number > 0 ? &number : NULL, producer ? &origin : NULL);
    return 0;
}

static struct judge_rows rows_of(const struct leader *leader, const struct leader_request *request)
{
    static const struct stored_request none = {{0}};
    const struct cached_row *producer = request->producer_row;
    struct judge_rows rows = {
        .last = request->version_row ? &request->version_row->last : NULL,
        .newest = producer ? &producer->stored : NULL,
        .older = request->older_row ? &request->older_row->stored : NULL,
    };
    if (IS_PLANTED(PLANTED_RETRY_IN_BATCH_MISSED) && producer &&
        producer->key.producer_kind == PRODUCER_KEY && producer->pinned_at > leader->series.head) {
        rows.newest = &none;
    }
    return rows;
}

static void refuse_plain_only(struct leader_request *request)
{
    struct bytes name = request->name;
    size_t length = name.length < NAME_SHOWN_MAX ? name.length : NAME_SHOWN_MAX;
    while (length < name.length && (name.data[length] & 0xc0) == 0x80) { // inside a character
        length--;
    }
    request->error = WIRE_REFUSED;
    request->verdict = (struct produce_verdict){0};
    reason_set(&request->reason, 0,
               "nothing was stored: %.*s%s " TEXT_HAS_PLAIN_ONLY "; use a new namespace, "
               "produce without an expected version, or remove its events with `weir rm`",
               (int)length, (const char *)name.data, length < name.length ? "..." : "");
}

// Returns 0, MUST_WAIT or ERR_MEMORY.
static int store_steps(struct leader *leader, struct leader_request *request,
                       const struct steps_plan *plan, size_t length)
{
    if (plan->events + plan->changes == 0) {
        return leader_steps_apply(leader, request);
    }
    if (leader_rows_are_behind(leader) ||
        !leader_removals_admit(leader, plan->removals.events + plan->new_gaps)) {
        return MUST_WAIT;
    }
    int err = slot_reserve(&leader->slot, length, plan->events + plan->changes + plan->stored_gaps);
    if (err) {
        return err == SLOT_FULL ? MUST_WAIT : err;
    }
    err = leader_steps_apply(leader, request);
    if (err) {
        return err;
    }
    leader->slot.owed.bytes += plan->removals.bytes;
    leader->slot.owed.events += plan->removals.events + plan->stored_gaps;
    request->stored_events = plan->events + plan->changes;
    leader->stored_events += request->stored_events;
    return 0;
}

// As judge_request. Runs and gaps are read only between slots, when the log has them all. A slot
// with deletes has no event until it ends.
static int judge_steps(struct leader *leader, struct round_draft *round,
                       struct leader_request *request)
{
    struct steps_plan plan;
    if (leader->is_fetching) {
        return MUST_WAIT;
    }
    if (!leader_steps_plan(leader, request, &plan)) {
        if (leader->slot.events == 0 && !leader->changed && leader_log_has_head(leader)) {
            leader_steps_look_ahead(leader);
            leader_fetch_begin(leader);
        }
        return MUST_WAIT;
    }
    size_t length = request->events.length + plan.removals.bytes +
                    (request->has_timers ? leader_timers_room(request) : 0);
    if (length > NUMBERED_BYTES_MAX ||
        plan.events + plan.changes + plan.stored_gaps > PRODUCE_EVENTS_MAX) {
        request_fail(leader, request, WIRE_TOO_LARGE,
                     "nothing was stored: the events and the %s are too much for one request; "
                     "split it",
                     request->has_timers ? "timers" : "trims");
        return 0;
    }
    request->verdict =
        (struct produce_verdict){.first = slot_next_id(&leader->slot), .count = plan.events};
    if (plan.events + plan.changes > 0 && fail_if_refused(leader, round, request)) {
        return 0;
    }
    int err = store_steps(leader, request, &plan, length);
    if (err == MUST_WAIT) {
        return MUST_WAIT;
    }
    if (err) {
        request_fail_for_memory(leader, request);
        return 0;
    }
    request->verdict.first = plan.events > 0 ? request->verdict.first : (struct event_id){0};
    request_move(leader, request, &round->requests);
    return 0;
}

// As judge_request. The key comes first, because a repeat would conflict with its own events. A
// transaction that must wait is judged again, so nothing here may change the cache.
static int judge_transaction(struct leader *leader, struct round_draft *round,
                             struct leader_request *request)
{
    if (request->has_timers && !leader_timers_judge(leader, request)) {
        return MUST_WAIT;
    }
    bool has_failed =
        IS_PLANTED(PLANTED_KEY_AFTER_CONDITIONS) && !leader_parts_judge(leader, request);
    if (!has_failed && judge_is_repeat(rows_of(leader, request).newest, &request->verdict)) {
        if (request->seeks_timers) {
            leader_timers_refuse_reused_key(request);
        }
    } else if (!has_failed &&
               !(request->has_timers && leader_timers_refuse_misnamed(leader, request)) &&
               leader_parts_judge(leader, request)) {
        return judge_steps(leader, round, request);
    }
    request_move(leader, request, &round->requests);
    return 0;
}

static void prefetch_next_prepared(const struct leader *leader,
                                   const struct leader_request *request)
{
    const struct leader_request *next = request_prefetch(&leader->prepared, request);
    if (!next || next->is_barrier) {
        return;
    }
    prefetch_ahead(request->events.data, next->events.data, 3 * (size_t)CACHE_LINE_BYTES);
    if (next->version_row) {
        prefetch_bytes(next->version_row, offsetof(struct cached_row, trimming_bytes));
    }
    if (next->producer_row) {
        prefetch_bytes(next->producer_row, sizeof(struct cached_row) + CACHE_LINE_BYTES);
    }
}

// Takes the first prepared request out of its list, unless it must wait. Returns 0 or MUST_WAIT.
static int judge_request(struct leader *leader, struct round_draft *round,
                         struct leader_request *request)
{
    if (request_fail_if_chain_broken(leader, request)) {
        return 0;
    }
    if (request->is_barrier) {
        request_move(leader, request, &round->requests);
        return 0;
    }
    prefetch_next_prepared(leader, request);
    if (!leader_rows_are_known(leader, request)) {
        return request->error != 0 ? 0 : MUST_WAIT;
    }
    if (request->older_row && request->older_row->key.kind == CACHED_TIMER) {
        if (!leader_timers_judge_key(leader, request)) {
            return MUST_WAIT;
        }
        if (request->error != 0) {
            request_move(leader, request, &round->requests);
            return 0;
        }
    }
    if (request->steps_count > 0) {
        return steps_are_transaction(request->steps) ? judge_transaction(leader, round, request)
                                                     : judge_steps(leader, round, request);
    }
    struct judge_rows rows = rows_of(leader, request);
    if (judge(&request->conditions, &rows, slot_next_id(&leader->slot), request->events_count,
              leader->slot.place.timestamp_ms, &request->verdict) == JUDGE_PLAIN_ONLY) {
        refuse_plain_only(request);
    } else if (request->verdict.outcome == OUTCOME_STORED) {
        if (fail_if_refused(leader, round, request)) {
            return 0;
        }
        int err = store_events(leader, request);
        if (err == MUST_WAIT) {
            return MUST_WAIT;
        }
        if (err) {
            request_fail_for_memory(leader, request);
            return 0;
        }
    } else if (IS_PLANTED(PLANTED_CONFLICT_AT_ONCE)) {
        request_move(leader, request, &leader->finished);
        return 0;
    }
    request_move(leader, request, &round->requests);
    return 0;
}

int leader_round_begin(struct leader *leader)
{
    const struct series_status *series = &leader->series;
    assert(leader->term == TERM_SERVING && series->may_propose);
    struct round_draft round = {0};
    list_init(&round.requests);
    begin_slot(leader);
    struct leader_request *request;
    do {
        request = request_first(&leader->prepared);
    } while (request && !leader->is_holding && judge_request(leader, &round, request) == 0);
    int err = leader_removals_add(leader);
    if (err) {
        block_unref(slot_steal(&leader->slot));
        while ((request = request_first(&round.requests)) != NULL) {
            request_fail_for_memory(leader, request);
        }
        return err;
    }

    struct event_id head = {.counter = series->head, .actor = series->actor};
    if (leader->slot.events > 0) {
        head.counter = slot_next_id(&leader->slot).counter - 1;
    }
    struct block *slot = slot_steal(&leader->slot);
    if (list_is_empty(&round.requests) && !series->must_propose) {
        return ROUND_NOT_NEEDED;
    }
    while ((request = request_first(&round.requests)) != NULL) {
        (void)request_prefetch(&round.requests, request);
        request->round = series->round + 1;
        request->head = head;
        request_move(leader, request, &leader->judged);
    }
    leader->config.env.propose(leader->config.env.context, slot);
    block_unref(slot);
    return 0;
}

void leader_round_confirm(struct leader *leader)
{
    const struct series_status *series = &leader->series;
    LIST_FOR_EACH(&leader->judged, link)
    {
        struct leader_request *request = container_of(link, struct leader_request, link);
        if (request->round > series->confirmed_round ||
            (request->head.counter > series->confirmed_head &&
             !IS_PLANTED(PLANTED_ANSWER_WHEN_CHOSEN))) {
            return;
        }
        (void)request_prefetch(&leader->judged, request);
        leader->confirmed_events += request->stored_events;
        leader_rows_note_plain(leader, request);
        list_remove(link);
        list_append(&leader->finished, link);
    }
}
