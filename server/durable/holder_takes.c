// Jobs wait in their group, in the order of their arrival. A TAKE first needs a place among the
// consumers, then events. It is answered at the end of the first turn that has given it some, so
// it gets everything that is ready, and never waits for more.

#include <assert.h>

#include "proto/base/hash.h"
#include "server/durable/holders.h"

enum { READER_POLL_MS = 2 };

static const char TEXT_MOVED[] = "the subscription moved to another node, or was reset: try again";

static void finish_job(struct lease_job *job, enum wire_error error, const char *text)
{
    lease_job_finish(job, job->hosting->groups, error, text);
}

static uint64_t holder_number(const struct lease_job *job)
{
    return hash64(job->letter->request.take.holder);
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
    struct letter *letter = job->letter;
    letter->taken = (struct reply_taken){
        .generation = hosting->generation,
        .holder = job->holder->by_number.low,
        .ack_wait_ms = lease_ms(job->holder),
    };
    kept_notice_deinit(&letter->gone);
    letter->gone = hosting->take_notice;
    hosting->take_notice = (struct kept_notice){0};
    finish_job(job, 0, "");
}

static void answer_with_events(struct lease_job *job)
{
    struct holder *holder = job->holder;
    int err = holder_fill_answer(holder, job->letter);
    if (err == 0) {
        finish_take(job);
        return;
    }
    if (err == ERR_DENIED) {
        finish_job(job, WIRE_DENIED, TEXT_PARKED_DENIED);
    } else {
        finish_job(job, WIRE_BUSY, TEXT_NO_MEMORY);
    }
    if (!holder->was_repeated) {
        groups_give_back_last(&holder->recipient, UINT32_MAX);
    }
}

// The holder's reads are back. A job that got nothing from them looks for a place again.
static void end_collecting(struct holder *holder)
{
    struct lease_job *job = holder->job;
    if (job && list_is_empty(&holder->deliveries)) {
        job->holder = NULL;
        holder->job = NULL;
    } else if (job) {
        answer_with_events(job);
    }
    holder_drop_deliveries(holder);
    holder->state = HOLDER_WORKING;
}

static void holder_turn(struct holder *holder)
{
    if (holder->recipient.is_short) {
        return; // the next turn detaches it
    }
    if (holder->state == HOLDER_WAITING &&
        (holder_in_flight(holder) > 0 || !list_is_empty(&holder->deliveries))) {
        group_stop_delivering(holder->hosting->group, holder->recipient.id);
        holder->state = HOLDER_COLLECTING;
    }
    if (holder->state == HOLDER_COLLECTING && holder->recipient.redeliveries == 0) {
        end_collecting(holder);
    }
    if (holder->state == HOLDER_WORKING && holder_in_flight(holder) == 0) {
        holder_release(holder);
    }
}

// --- Places ------------------------------------------------------------------------------------

static void seat_job(struct lease_job *job, struct holder *holder)
{
    if (holder->job) {
        finish_job(holder->job, WIRE_BUSY,
                   "a later request with the same name gets the events of this one");
    }
    holder->job = job;
    job->holder = holder;
    host_mark(job->hosting);
}

// Gives the job its holder. ERR_BUSY and ERR_MEMORY come with a reason.
static int find_place(struct lease_job *job, struct reason *reason)
{
    struct holder *holder = holder_find(job->hosting, holder_number(job));
    if (holder && holder->state == HOLDER_WORKING && holder_in_flight(holder) == 0) {
        holder_release(holder);
        holder = NULL;
    }
    if (holder && holder->state == HOLDER_WORKING && holder_resend(holder)) {
        return reason_set(reason, ERR_MEMORY, TEXT_NO_MEMORY);
    }
    if (!holder) {
        int err = holder_new(job, holder_number(job), job->letter->request.take.events_max, &holder,
                             reason);
        if (err) {
            return err;
        }
        groups_credit(&holder->recipient, TAKE_BYTES);
    }
    seat_job(job, holder);
    return 0;
}

// Returns when the job must be looked at again.
static struct instant wait_for_place(struct lease_job *job)
{
    struct hosting *hosting = job->hosting;
    bool is_late = instant_reached(job->until, hosting->groups->service->now);
    bool is_full = hosting->recipients_count >= hosting->definition.concurrency;
    if (is_full && !is_late && !holder_find(hosting, holder_number(job))) {
        return job->until;
    }
    struct reason reason;
    int err = find_place(job, &reason);
    if (err == ERR_BUSY && is_full) {
        reason_set(
            &reason, err,
            "the subscription has its maximum number of consumers (%u), and each worker with "
            "unfinished events counts: wait longer, or recreate it with a higher concurrency",
            hosting->definition.concurrency);
    }
    if (err) {
        finish_job(job, WIRE_BUSY, reason.text);
    }
    return INSTANT_NEVER;
}

// --- Waiting for the reader --------------------------------------------------------------------

// The queue is full of events that cannot be handed out, so the reader stands still.
static bool is_reader_blocked(const struct hosting *hosting)
{
    return hosting->has_left_some && !reader_has_room(hosting);
}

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
    struct duration pause = {.ns = (now.ns - job->until.ns) / 4 + duration_ms(READER_POLL_MS).ns};
    return instant_add(now, pause);
}

// Without the news, the reader may have passed a reset that the group does not know yet.
static bool has_seen_everything(const struct lease_job *job)
{
    struct hosting *hosting = job->hosting;
    reader_note(hosting);
    return hosting->groups->has_all_news && !hosting->is_short &&
           (is_reader_blocked(hosting) ||
            version_vector_includes(group_read(hosting->group), &job->need));
}

static struct instant wait_for_events(struct lease_job *job)
{
    struct holder *holder = job->holder;
    if (holder->state != HOLDER_WAITING || holder->recipient.is_short) {
        return INSTANT_NEVER;
    }
    if (!instant_reached(job->until, job->hosting->groups->service->now)) {
        return job->until;
    }
    if (has_seen_everything(job)) {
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

static struct instant try_settle(struct lease_job *job)
{
    if (settle_needs_reader(job) && !is_reader_blocked(job->hosting) && !is_out_of_patience(job)) {
        return next_poll(job);
    }
    int err = settle_apply(job);
    finish_job(job, err ? WIRE_BUSY : 0, err ? TEXT_NO_MEMORY : "");
    return INSTANT_NEVER;
}

// --- The group's side --------------------------------------------------------------------------

void holders_submit(struct groups *groups, struct lease_job *job)
{
    const struct request *request = &job->letter->request;
    struct bytes name = request->kind == REQUEST_TAKE ? request->take.name : request->settle.name;
    struct reason reason;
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
    bool is_first = list_is_empty(&hosting->jobs) ||
                    container_of(list_last(&hosting->jobs), struct lease_job, link)->holder;
    job->hosting = hosting;
    list_append(&hosting->jobs, &job->link);
    hosting->has_leased = true;
    host_keep_open(hosting);
    if (request->kind == REQUEST_SETTLE) {
        (void)try_settle(job);
    } else if (is_first) {
        (void)!find_place(job, &reason); // holders_turn tries again, and reports a failure
    }
}

void holders_cancel(struct lease_job *job)
{
    struct holder *holder = job->holder;
    assert(job->hosting);
    host_mark(job->hosting);
    list_remove(&job->link);
    job->hosting = NULL;
    job->holder = NULL;
    if (!holder) {
        return;
    }
    holder->job = NULL;
    if (!holder->was_repeated) {
        holder_give_back(holder);
    }
}

struct instant holders_turn(struct hosting *hosting)
{
    struct instant due = INSTANT_NEVER;
    struct tree_node *node = hosting->holders.first;
    while (node) {
        struct holder *holder = container_of(node, struct holder, by_number);
        node = node->next;
        holder_turn(holder);
    }
    holders_watch_gone(hosting);
    // A job can finish another one, so the jobs move back one by one.
    struct list_node jobs;
    struct list_node *link;
    list_init(&jobs);
    list_append_all(&jobs, &hosting->jobs);
    while ((link = list_first(&jobs)) != NULL) {
        struct lease_job *job = container_of(link, struct lease_job, link);
        list_remove(link);
        list_append(&hosting->jobs, link);
        if (job->letter->request.kind == REQUEST_SETTLE) {
            due = instant_earlier(due, try_settle(job));
        } else {
            due = instant_earlier(due, job->holder ? wait_for_events(job) : wait_for_place(job));
        }
    }
    return due;
}

void holders_close(struct hosting *hosting)
{
    const char *text = hosting->groups->service->is_shutting_down ? TEXT_NODE_STOPPING : TEXT_MOVED;
    struct list_node *link;
    while ((link = list_first(&hosting->jobs)) != NULL) {
        finish_job(container_of(link, struct lease_job, link), WIRE_SHUTTING_DOWN, text);
    }
    kept_notice_deinit(&hosting->take_notice);
}

void holders_give_up(struct hosting *hosting)
{
    struct tree_node *node = hosting->holders.first;
    while (node) {
        struct holder *holder = container_of(node, struct holder, by_number);
        node = node->next;
        if (!holder->job) {
            holder_release(holder);
        }
    }
    reader_note(hosting);
    group_flush(hosting->group);
    host_mark(hosting);
}
