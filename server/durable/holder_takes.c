// Jobs wait in their group, in the order of their arrival. A TAKE first needs a place among the
// consumers, then events. It is answered at the end of the first turn that has given it some, so
// it gets everything that is ready, and never waits for more. A TAKE for a named holder has a
// holder of its own for that, and also waits for the events that are in the log already.
//
// A turn visits only the holders and jobs that are awake. A holder sleeps while only a change of
// its events can give it work, and the group reports that change. The job of a sleeping holder
// sleeps too, at most until the end of its wait.

#include <assert.h>

#include "proto/base/hash.h"
#include "proto/base/planted.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/requests/request_type.h"
#include "server/durable/holders.h"

#define TEXT_UNREADABLE                                                                            \
    "the coordinator cannot read the pending events: try again, and look at weir cluster status "  \
    "if this lasts"

enum {
    READER_POLL_MS = 2,
    RESTORED_WAIT_MS = 10000, // for the events of a restored holder
    BATCH_PATIENCE_MS = 1000, // then a named TAKE is answered with the events that it has
    BATCH_FRESH_MS = 100,     // see is_fresh_snapshot
};

static void finish_job(struct lease_job *job, enum wire_error error, const char *text)
{
    lease_job_finish(job, job->hosting->groups, error, text);
}

static bool is_named_take(const struct lease_job *job)
{
    return job->call->request.kind == REQUEST_TAKE && job->call->request.take.is_named;
}

static uint64_t holder_number(const struct lease_job *job)
{
    return is_named_take(job) ? holder_unused_number(job->hosting)
                              : hash64(job->call->request.take.holder);
}

// --- Waiting for the reader --------------------------------------------------------------------

static bool is_out_of_patience(const struct lease_job *job)
{
    return instant_reached(instant_add(job->until, duration_ms(READER_PATIENCE_MS)),
                           job->hosting->groups->service->now);
}

// Nothing wakes a group whose reader only passes events that do not match. So the job polls, at
// intervals that grow with its delay.
static struct instant next_poll(const struct lease_job *job)
{
    struct instant now = job->hosting->groups->service->now;
    struct instant begin = instant_reached(job->until, now) ? job->until : job->since;
    struct duration pause = {.ns = (now.ns - begin.ns) / 4 + duration_ms(READER_POLL_MS).ns};
    return instant_add(now, pause);
}

// An acknowledgement counts whatever the group inherits. Other requests need the inherited leases.
static bool awaits_handover(const struct lease_job *job)
{
    const struct request *request = &job->call->request;
    const struct hosting *hosting = job->hosting;
    if ((request->kind == REQUEST_SETTLE && request->settle.which == SETTLE_ACK) ||
        (request->kind == REQUEST_PENDING && request->pending.which == PENDING_ACK)) {
        return false;
    }
    return hosting->handover.state != HANDOVER_COORDINATING ||
           (host_awaits_inherited(hosting) && !is_out_of_patience(job));
}

// Without the news, the reader may have passed a reset that the group does not know yet.
static bool has_seen_everything(const struct lease_job *job)
{
    struct hosting *hosting = job->hosting;
    reader_note(hosting);
    return hosting->groups->has_all_news && !hosting->is_short && !retries_are_awaited(hosting) &&
           (reader_is_blocked(hosting) ||
            version_vector_includes(group_read(hosting->group), &job->need));
}

// The client of a named holder may just have deleted or trimmed events. Those removals are in the
// newest series of its node, and must be here before the job selects any event.
static bool lacks_client_writes(const struct lease_job *job)
{
    const struct request *request = &job->call->request;
    bool selects_events = is_named_take(job) || (request->kind == REQUEST_PENDING &&
                                                 request->pending.which != PENDING_ACK);
    struct event_id newest = {0};
    for (uint32_t i = 0; selects_events && i < job->need.count; i++) {
        const struct version_entry *entry = &job->need.entries[i];
        if (entry->actor >= SERIES_ACTOR_MIN && entry->counter > newest.counter) {
            newest = (struct event_id){.counter = entry->counter, .actor = entry->actor};
        }
    }
    return !event_id_is_none(newest) &&
           !version_vector_covers(store_port_vector(job->hosting->groups->service->port), newest);
}

// The client's node may lag, so the reader must also pass the events that are here. An early job
// comes from a node that is ahead, and lacks_client_writes needs that node's cursor unchanged.
static int require_own_events(struct lease_job *job)
{
    if (job->is_early || job->call->request.kind == REQUEST_SETTLE) {
        return 0;
    }
    return version_vector_merge(&job->need, store_port_served(job->hosting->groups->service->port));
}

// --- Answers -----------------------------------------------------------------------------------

static uint32_t lease_ms(const struct holder *holder)
{
    const struct hosting *hosting = holder->hosting;
    struct instant now = hosting->groups->service->now;
    struct instant due = group_first_due(hosting->group, holder->recipient.id);
    if (due.ns == INSTANT_NEVER.ns) {
        return list_is_empty(&holder->deliveries) ? hosting->definition.ack_wait_ms : 0;
    }
    return instant_reached(due, now) ? 0 : (uint32_t)((due.ns - now.ns) / 1000000);
}

static void finish_take(struct lease_job *job)
{
    struct hosting *hosting = job->hosting;
    struct call *call = job->call;
    holder_add_notice(job->holder, &call->letter.gone);
    call->reply.taken = (struct reply_taken){
        .generation = hosting->generation,
        .holder = job->holder->by_number.low,
        .ack_wait_ms = lease_ms(job->holder),
        .retry_delay_ms = hosting->definition.retry_delay_ms,
        .attempts = buffer_bytes(&call->rows),
        .gone = call->letter.gone.notice,
    };
    finish_job(job, 0, "");
}

static void finish_pending(struct lease_job *job)
{
    job->call->reply.pending.rows = buffer_bytes(&job->call->rows);
    finish_job(job, 0, "");
}

// The named holder was admitted when the job began, but may have left since.
static void answer_for_named(struct lease_job *job)
{
    struct holder *collector = job->holder;
    struct hosting *hosting = job->hosting;
    struct holder *named;
    struct reason reason = {TEXT_NO_MEMORY};
    if (holder_get_named(job, job->call->request.take.holder, &named, &reason) ||
        holder_fill_answer(collector, job->call)) {
        finish_job(job, WIRE_BUSY, reason.text);
        groups_give_back_last(&collector->recipient, UINT32_MAX);
        return;
    }
    finish_take(job);
    job->call->reply.taken.holder = named->by_number.low;
    group_move_all(hosting->group, collector->recipient.id, named->recipient.id,
                   hosting->groups->service->now);
}

static void answer_with_events(struct lease_job *job)
{
    struct holder *holder = job->holder;
    int err = holder_fill_answer(holder, job->call);
    if (err == 0 && job->call->request.kind == REQUEST_PENDING) {
        finish_pending(job);
        return;
    }
    if (err == 0) {
        finish_take(job);
        return;
    }
    if (err == ERR_DENIED) {
        finish_job(job, WIRE_DENIED, TEXT_PARKED_DENIED);
    } else {
        finish_job(job, WIRE_BUSY, TEXT_NO_MEMORY);
    }
    if (!holder->recipient.was_repeated) {
        groups_give_back_last(&holder->recipient, UINT32_MAX);
    }
}

static bool is_batch_late(const struct lease_job *job)
{
    return instant_reached(instant_add(job->since, duration_ms(BATCH_PATIENCE_MS)),
                           job->hosting->groups->service->now);
}

// Under constant trims, a removal overtakes each attempt of a group that lags. So the batch goes
// out as it was read, if all its events were in the log together a moment ago, during the TAKE.
static bool is_fresh_snapshot(struct holder *holder)
{
    return holder->is_overtaken && holder->first_run_serial == holder->last_run_serial &&
           holder_count_deliveries(holder) <= holder->events_max &&
           !instant_reached(instant_add(holder->first_run_at, duration_ms(BATCH_FRESH_MS)),
                            holder->groups->service->now);
}

// A removal ends the leases of its events, but a holder that still collects has their copies.
static bool has_stale_deliveries(struct holder *holder)
{
    return (holder_count_deliveries(holder) > holder_in_flight(holder) &&
            !is_fresh_snapshot(holder)) ||
           holder->failed_checks != holder->hosting->failed_checks;
}

// The holder's reads are back. A job that got nothing from them looks for a place again.
static void end_collecting(struct holder *holder)
{
    struct lease_job *job = holder->job;
    if (job && is_named_take(job) && is_batch_late(job) && !is_fresh_snapshot(holder)) {
        holder_drop_finished(holder); // a trim may hit every further attempt too
    }
    if (job && is_named_take(job) && has_stale_deliveries(holder)) {
        groups_give_back_last(&holder->recipient, UINT32_MAX);
        holder_drop_deliveries(holder);
    }
    bool is_incomplete = holder->recipient.has_missed;
    if (job && job->call->request.kind == REQUEST_TAKE && !is_incomplete &&
        list_is_empty(&holder->deliveries) && is_out_of_patience(job)) {
        finish_job(job, WIRE_TIMEOUT,
                   "the subscription's events were removed or unreadable before they could be "
                   "handed out: try again; if trims cause this, ask for more events at once, or "
                   "keep them longer");
    } else if (job && (is_incomplete || list_is_empty(&holder->deliveries))) {
        job->holder = NULL;
        holder->job = NULL;
        job->read_at = next_poll(job);
        if (!is_incomplete) {
            buffer_clear(&job->runs); // all were removed, so a PENDING selects other events
        }
    } else if (job && is_named_take(job)) {
        answer_for_named(job);
    } else if (job) {
        answer_with_events(job);
    }
    holder_drop_deliveries(holder);
    holder->state = HOLDER_WORKING;
}

// An overtaken holder gets no further events, so it says nothing about the rest of the queue.
static bool has_batch(const struct holder *holder)
{
    return holder_in_flight(holder) > 0 || !list_is_empty(&holder->deliveries) ||
           holder->is_overtaken;
}

// The reads must be back, because other events replace those that they find removed.
static bool is_batch_complete(const struct holder *holder)
{
    const struct lease_job *job = holder->job;
    if (!job || !is_named_take(job)) {
        return true;
    }
    return holder->recipient.redeliveries == 0 &&
           (holder->is_overtaken || holder->recipient.credit <= 0 ||
            holder_in_flight(holder) >= job->call->request.take.events_max || is_batch_late(job) ||
            has_seen_everything(job));
}

// The departure of an empty holder matters only for suspects and for silent attached consumers.
// Without those it needs no further turn: this turn still gives its place to a waiting job.
static void release_empty(struct holder *holder)
{
    struct hosting *hosting = holder->hosting;
    bool needs_turn = !holder->is_collector || !list_is_empty(&hosting->ready_link) ||
                      hosting->recipients_count > hosting->holders_count ||
                      group_counts(hosting->group).again > 0;
    holder_release(holder);
    if (!needs_turn) {
        list_remove(&hosting->ready_link);
    }
}

// Returns when the holder must be looked at again.
static struct instant holder_turn(struct holder *holder)
{
    const struct hosting *hosting = holder->hosting;
    if (holder->state == HOLDER_NAMED) {
        holder_release(holder); // it is overdue and has no events
        return INSTANT_NEVER;
    }
    if (holder->recipient.is_short) {
        return INSTANT_NEVER; // the next turn detaches it
    }
    if (holder->state == HOLDER_WAITING && has_batch(holder) && is_batch_complete(holder)) {
        group_stop_delivering(holder->hosting->group, holder->recipient.id);
        holder->state = HOLDER_COLLECTING;
        holder->gone_serial = store_port_gone_serial(holder->groups->service->port);
    }
    if (holder->state == HOLDER_COLLECTING && holder->recipient.redeliveries == 0) {
        if (holder->job && is_named_take(holder->job) && !is_fresh_snapshot(holder) &&
            holder_awaits_checks(holder)) {
            return next_poll(holder->job);
        }
        end_collecting(holder);
    }
    if (holder->state != HOLDER_WORKING || holder_in_flight(holder) > 0) {
        return INSTANT_NEVER;
    }
    struct instant until =
        instant_add(hosting->handover.inherited_at, duration_ms(RESTORED_WAIT_MS));
    if (holder->recipient.is_restored && group_has_inherited(hosting->group) &&
        !instant_reached(until, holder->groups->service->now)) {
        return until;
    }
    release_empty(holder);
    return INSTANT_NEVER;
}

// --- Places ------------------------------------------------------------------------------------

static void end_earlier_job(struct holder *holder)
{
    if (holder->job) {
        finish_job(holder->job, WIRE_BUSY,
                   "a later request with the same name gets the events of this one");
    }
}

static void seat_job(struct lease_job *job, struct holder *holder)
{
    end_earlier_job(holder);
    holder->job = job;
    holder->failed_checks = job->hosting->failed_checks;
    job->holder = holder;
    holder_wake(holder);
    host_mark(job->hosting);
}

static uint32_t batch_bytes_max(const struct lease_job *job)
{
    uint32_t bytes = job->call->request.take.bytes_max;
    assert(bytes > 0 && bytes <= TAKEN_BYTES_MAX);
    return bytes;
}

static void lower_credit(struct holder *holder, uint32_t bytes_max)
{
    if (holder->state == HOLDER_WAITING && bytes_max < holder->bytes_max) {
        group_spend(holder->hosting->group, holder->recipient.id, holder->bytes_max - bytes_max);
        holder->recipient.credit -= holder->bytes_max - bytes_max;
        holder->bytes_max = bytes_max;
    }
}

bool holders_may_have_events(const struct lease_job *job)
{
    if (!job->hosting) {
        return false;
    }
    if (!list_is_empty(&job->hosting->ready_link)) {
        return true; // a busy loop has yet to give the group its turn
    }
    if (!job->holder) {
        return job->is_early || awaits_handover(job);
    }
    return has_batch(job->holder) || !has_seen_everything(job);
}

void holders_shrink_take(struct lease_job *job, uint32_t bytes_max)
{
    assert(bytes_max > 0 && bytes_max <= batch_bytes_max(job));
    job->call->request.take.bytes_max = bytes_max;
    if (job->holder) {
        lower_credit(job->holder, bytes_max);
    }
}

// Gives the job its holder, unless that must first finish the reads for another limit. ERR_BUSY and
// ERR_MEMORY come with a reason.
static int find_place(struct lease_job *job, struct reason *reason)
{
    struct holder *holder = holder_find(job->hosting, holder_number(job));
    if (holder && holder->recipient.is_passive) {
        return reason_set(reason, ERR_BUSY, TEXT_HOLDER_IN_USE);
    }
    if (holder && holder->state == HOLDER_WORKING && holder_in_flight(holder) == 0) {
        holder_release(holder);
        holder = NULL;
    }
    uint32_t events_max = job->call->request.take.events_max;
    if (holder && holder->state != HOLDER_WORKING &&
        (holder->events_max != events_max ||
         (holder->state == HOLDER_WAITING &&
          holder->recipient.per_key_max != lease_job_per_key_max(job)))) {
        end_earlier_job(holder);
        if (holder->recipient.was_repeated) {
            return 0;
        }
        holder_give_back(holder);
        holder = NULL;
    }
    if (holder && holder->state == HOLDER_WORKING && holder_resend(holder, events_max)) {
        return reason_set(reason, ERR_MEMORY, TEXT_NO_MEMORY);
    }
    if (!holder) {
        int err = holder_new(job, holder_number(job), events_max, &holder, reason);
        if (err) {
            return err;
        }
        holder->is_collector = is_named_take(job);
        holder->bytes_max = batch_bytes_max(job);
        groups_credit(&holder->recipient, holder->bytes_max);
    }
    lower_credit(holder, batch_bytes_max(job));
    holder->events_max = events_max;
    seat_job(job, holder);
    return 0;
}

// Returns when the job must be looked at again.
static struct instant wait_for_place(struct lease_job *job)
{
    struct hosting *hosting = job->hosting;
    bool is_late = instant_reached(job->until, hosting->groups->service->now);
    bool is_full =
        hosting->recipients_count - hosting->passive_count >= hosting->definition.concurrency;
    const struct holder *holder = holder_find(hosting, holder_number(job));
    if (is_full && !is_late && !holder) {
        return job->until;
    }
    if (holder && holder->recipient.has_missed) {
        if (is_out_of_patience(job)) {
            finish_job(job, WIRE_TIMEOUT, TEXT_UNREADABLE);
            return INSTANT_NEVER;
        }
        if (!instant_reached(job->read_at, hosting->groups->service->now)) {
            return job->read_at;
        }
    }
    struct reason reason;
    int err = find_place(job, &reason);
    if (err == ERR_BUSY && is_full) {
        reason_set(
            &reason, err,
            "the subscription has its maximum number of consumers (%u), and each worker with "
            "unfinished events counts: wait longer, or raise its concurrency",
            hosting->definition.concurrency);
    }
    if (err) {
        finish_job(job, WIRE_BUSY, reason.text);
    }
    return INSTANT_NEVER;
}

// --- Waiting jobs ------------------------------------------------------------------------------

static struct instant wait_for_events(struct lease_job *job)
{
    struct holder *holder = job->holder;
    if (holder->state != HOLDER_WAITING || holder->recipient.is_short) {
        return INSTANT_NEVER;
    }
    if (is_named_take(job) && has_batch(holder)) {
        return next_poll(job);
    }
    if (is_named_take(job) && group_counts(job->hosting->group).in_flight >= GROUP_OPEN_MAX) {
        struct reason reason;
        reason_set(&reason, 0,
                   "the group has %d pending events, which is the limit: "
                   "acknowledge some of them",
                   GROUP_OPEN_MAX);
        finish_job(job, WIRE_BUSY, reason.text);
        holder_release(holder);
        return INSTANT_NEVER;
    }
    if (!instant_reached(job->until, job->hosting->groups->service->now)) {
        return job->until;
    }
    if (has_seen_everything(job) && !group_is_holding_back(job->hosting->group)) {
        finish_take(job);
    } else if (is_out_of_patience(job)) {
        finish_job(
            job, WIRE_TIMEOUT,
            "the subscription has found no event yet, but has not read all events of this node: "
            "try again, and look at weir cluster status if this lasts");
    } else {
        return next_poll(job);
    }
    holder_release(holder);
    return INSTANT_NEVER;
}

static struct instant wait_for_log(struct lease_job *job)
{
    if (is_out_of_patience(job)) {
        finish_job(job, WIRE_TIMEOUT,
                   "the coordinator lacks events that this node has: try again, and look at weir "
                   "cluster status if this lasts");
        return INSTANT_NEVER;
    }
    return next_poll(job);
}

// A retry copy that is not read yet would seem to be done.
static struct instant try_settle(struct lease_job *job)
{
    bool is_early = settle_needs_log(job) || retries_are_awaited(job->hosting) ||
                    (settle_needs_reader(job) && !reader_is_blocked(job->hosting));
    if (is_early && !is_out_of_patience(job)) {
        return next_poll(job);
    }
    int err = settle_apply(job);
    job->call->reply.settled.outcomes = buffer_bytes(&job->call->rows);
    finish_job(job, err ? WIRE_BUSY : 0, err ? TEXT_NO_MEMORY : "");
    return INSTANT_NEVER;
}

static bool is_pending_ready(const struct lease_job *job)
{
    return job->hosting->leases_checked >= job->gone_serial &&
           (!pending_needs_reader(job) || has_seen_everything(job));
}

static struct instant try_pending(struct lease_job *job)
{
    struct reason reason;
    struct holder *holder;
    if (job->holder) {
        return INSTANT_NEVER;
    }
    if (!instant_reached(job->read_at, job->hosting->groups->service->now)) {
        return job->read_at;
    }
    bool is_applied = job->runs.length > 0;
    if (is_applied && is_out_of_patience(job)) {
        finish_job(job, WIRE_TIMEOUT, TEXT_UNREADABLE);
        return INSTANT_NEVER;
    }
    if (!is_applied && !is_pending_ready(job) && !is_out_of_patience(job)) {
        return next_poll(job);
    }
    int err = is_applied ? 0 : pending_apply(job, &reason);
    if (err == 0 && job->runs.length == 0) {
        finish_pending(job);
    } else if (err || holder_new_reading(job, &holder, &reason)) {
        finish_job(job, WIRE_BUSY, reason.text);
    } else {
        seat_job(job, holder);
    }
    return INSTANT_NEVER;
}

// --- Sleeping ----------------------------------------------------------------------------------

static struct instant overdue_at(const struct holder *named)
{
    return instant_add(named->seen_at, duration_ms(NAMED_HOLDER_IDLE_MS));
}

static bool may_holder_sleep(const struct holder *holder)
{
    switch (holder->state) {
    case HOLDER_WAITING:
        return holder->recipient.redeliveries == 0 && !has_batch(holder);
    case HOLDER_WORKING:
        return holder_in_flight(holder) > 0;
    case HOLDER_NAMED:
        return !instant_reached(overdue_at(holder), holder->groups->service->now) ||
               holder_in_flight(holder) > 0;
    case HOLDER_COLLECTING:
        break;
    }
    return false;
}

static bool may_job_sleep(const struct lease_job *job)
{
    return job->holder && job->holder->state == HOLDER_WAITING &&
           list_is_empty(&job->holder->awake_link) &&
           !instant_reached(job->until, job->hosting->groups->service->now);
}

// In these states a job may have to poll or to fail, although its holder has not changed.
static bool keeps_jobs_awake(const struct hosting *hosting)
{
    return hosting->handover.state != HANDOVER_COORDINATING ||
           group_has_inherited(hosting->group) ||
           group_counts(hosting->group).in_flight >= GROUP_OPEN_MAX;
}

// Returns when the next named holder becomes overdue.
static struct instant named_due(const struct hosting *hosting)
{
    struct list_node *link = list_first(&hosting->named);
    return link ? overdue_at(container_of(link, struct holder, named_link)) : INSTANT_NEVER;
}

static void wake_holders(struct hosting *hosting)
{
    consumer_id id;
    while ((id = group_take_changed(hosting->group)) != 0) {
        holder_wake(container_of(host_recipient(hosting, id), struct holder, recipient));
    }
    while (instant_reached(named_due(hosting), hosting->groups->service->now)) {
        struct holder *holder = container_of(hosting->named.next, struct holder, named_link);
        list_remove(&holder->named_link);
        list_append(&hosting->overdue, &holder->named_link);
        holder_wake(holder);
    }
}

void holders_check(struct hosting *hosting)
{
    wake_holders(hosting);
    for (struct tree_node *node = hosting->holders.first; node; node = node->next) {
        const struct holder *holder = container_of(node, struct holder, by_number);
        assert(!list_is_empty(&holder->awake_link) || may_holder_sleep(holder));
        assert(list_is_empty(&holder->named_link) == (holder->state != HOLDER_NAMED));
    }
    for (struct tree_node *node = hosting->sleeping_jobs.first; node; node = node->next) {
        const struct lease_job *job = container_of(node, struct lease_job, by_until);
        assert(job->holder->job == job && job->holder->state == HOLDER_WAITING);
        assert(list_is_empty(&job->holder->awake_link));
    }
}

// --- The group's side --------------------------------------------------------------------------

void holders_submit(struct groups *groups, struct lease_job *job)
{
    const struct request *request = &job->call->request;
    struct bytes name = request_subscription_of(request);
    struct reason reason;
    struct holder *named;
    assert(!job->hosting && !groups->is_over);
    list_init(&job->link);
    struct durable *durable = durable_find(groups, name);
    if (!durable || event_id_is_none(subscription_fold_generation(durable->fold))) {
        reason_set(&reason, 0, "there is no subscription %.*s: create it first", (int)name.length,
                   (const char *)name.data);
        lease_job_finish(job, groups, WIRE_NOT_FOUND, reason.text);
        return;
    }
    if (!durable->hosting && host_open(durable)) {
        lease_job_finish(job, groups, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    struct hosting *hosting = durable->hosting;
    job->hosting = hosting;
    job->is_early = lacks_client_writes(job);
    if (require_own_events(job)) {
        job->hosting = NULL;
        lease_job_finish(job, groups, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    bool is_first = list_is_empty(&hosting->jobs) ||
                    container_of(list_last(&hosting->jobs), struct lease_job, link)->holder;
    job->since = job->read_at = groups->service->now;
    job->gone_serial = store_port_gone_serial(groups->service->port);
    buffer_clear(&job->runs);
    list_append(&hosting->jobs, &job->link);
    hosting->has_leased = true;
    host_keep_open(hosting);
    if (hosting->handover.state == HANDOVER_YIELDED) {
        finish_job(job, WIRE_SHUTTING_DOWN, TEXT_MOVED);
    } else if (is_named_take(job) &&
               holder_admit_named(job, request->take.holder, &named, &reason)) {
        finish_job(job, WIRE_BUSY, reason.text);
    } else if (awaits_handover(job)) {
        return;
    } else if (request->kind == REQUEST_SETTLE) {
        (void)try_settle(job);
    } else if (request->kind == REQUEST_PENDING && !job->is_early) {
        (void)try_pending(job);
    } else if (is_first && !job->is_early) {
        (void)!find_place(job, &reason); // holders_turn tries again, and reports a failure
    }
}

void holders_cancel(struct lease_job *job)
{
    struct holder *holder = job->holder;
    assert(job->hosting);
    host_mark(job->hosting);
    lease_job_wake(job);
    list_remove(&job->link);
    job->hosting = NULL;
    job->holder = NULL;
    if (!holder) {
        return;
    }
    holder->job = NULL;
    if (!holder->recipient.was_repeated) {
        holder_give_back(holder);
    }
}

static struct instant visit_holders(struct hosting *hosting)
{
    struct instant due = INSTANT_NEVER;
    LIST_FOR_EACH(&hosting->awake_holders, link)
    {
        struct holder *holder = container_of(link, struct holder, awake_link);
        if (may_holder_sleep(holder)) {
            list_remove(link);
            group_watch(hosting->group, holder->recipient.id);
        } else {
            due = instant_earlier(due, holder_turn(holder));
        }
    }
    return due;
}

struct instant holders_turn(struct hosting *hosting)
{
    holders_watch_gone(hosting);
    wake_holders(hosting);
    if (IS_CHECKED) {
        holders_check(hosting);
    }
    struct instant due = visit_holders(hosting);
    bool are_all_awake = keeps_jobs_awake(hosting);
    lease_jobs_wake(hosting, are_all_awake ? INSTANT_NEVER : hosting->groups->service->now);
    // A job can finish another one, so the jobs move back one by one.
    struct list_node jobs;
    struct list_node *link;
    list_init(&jobs);
    list_append_all(&jobs, &hosting->jobs);
    while ((link = list_first(&jobs)) != NULL) {
        struct lease_job *job = container_of(link, struct lease_job, link);
        list_remove(link);
        list_append(&hosting->jobs, link);
        if (job->is_early && !lacks_client_writes(job)) {
            job->is_early = false;
            job->gone_serial = store_port_gone_serial(hosting->groups->service->port);
        }
        if (!are_all_awake && may_job_sleep(job)) {
            lease_job_sleep(job);
        } else if (job->is_early) {
            due = instant_earlier(due, wait_for_log(job));
        } else if (awaits_handover(job)) {
            due = instant_earlier(due, next_poll(job));
        } else if (job->call->request.kind == REQUEST_SETTLE) {
            due = instant_earlier(due, try_settle(job));
        } else if (job->call->request.kind == REQUEST_PENDING) {
            due = instant_earlier(due, try_pending(job));
        } else {
            due = instant_earlier(due, job->holder ? wait_for_events(job) : wait_for_place(job));
        }
    }
    return instant_earlier(due, instant_earlier(lease_jobs_due(hosting), named_due(hosting)));
}

void holders_unseat_waiting(struct hosting *hosting)
{
    lease_jobs_wake(hosting, INSTANT_NEVER);
    LIST_FOR_EACH(&hosting->jobs, link)
    {
        struct lease_job *job = container_of(link, struct lease_job, link);
        struct holder *holder = job->holder;
        if (holder && holder->state == HOLDER_WAITING && may_holder_sleep(holder)) {
            job->holder = NULL;
            holder->job = NULL;
            holder_release(holder);
        }
    }
}

// A PENDING that reads its events has been applied already, so it is answered here.
void holders_refuse_jobs(struct hosting *hosting)
{
    lease_jobs_wake(hosting, INSTANT_NEVER);
    LIST_FOR_EACH(&hosting->jobs, link)
    {
        struct lease_job *job = container_of(link, struct lease_job, link);
        if (!job->holder || !job->holder->recipient.is_passive) {
            holders_cancel(job);
            lease_job_finish(job, hosting->groups, WIRE_SHUTTING_DOWN, TEXT_MOVED);
        }
    }
}
