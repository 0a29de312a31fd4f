// A SETTLE is applied in runs of leases that have one holder and consecutive events, so the usual
// acknowledgement of a whole answer costs as much as a range of a native consumer.

#include <assert.h>

#include "server/durable/holders.h"

struct lease_run {
    struct event_id generation;
    uint64_t holder;
    struct done_range range;
};

static struct lease_run take_run(struct bytes *leases)
{
    const struct lease first = lease_decode(leases->data);
    struct lease_run run = {first.generation,
                            first.holder,
                            {first.event.actor, first.event.counter, first.event.counter}};
    for (;;) {
        *leases = bytes_of(leases->data + LEASE_LENGTH, leases->length - LEASE_LENGTH);
        if (leases->length == 0) {
            return run;
        }
        const struct lease next = lease_decode(leases->data);
        if (next.holder != run.holder || next.event.actor != run.range.actor ||
            next.event.counter != run.range.last + 1 ||
            event_id_compare(next.generation, run.generation) != 0) {
            return run;
        }
        run.range.last++;
    }
}

static bool is_current(const struct hosting *hosting, const struct lease_run *run)
{
    return event_id_compare(run->generation, hosting->generation) == 0;
}

static uint64_t last_in_log(const struct hosting *hosting, uint16_t actor)
{
    return version_vector_get(store_port_vector(hosting->groups->service->port), actor);
}

// Other requests only apply to a lease that this node has made or inherited.
static bool needs_open_events(const struct lease_job *job)
{
    enum settle_kind which = job->call->request.settle.which;
    return which == SETTLE_EXTEND ||
           (which != SETTLE_ACK && group_has_inherited(job->hosting->group));
}

// A node that has just started may coordinate before it has the events that its predecessor leased.
bool settle_needs_log(const struct lease_job *job)
{
    const struct request_settle *request = &job->call->request.settle;
    struct bytes rest = request->leases;
    while ((request->which == SETTLE_ACK || needs_open_events(job)) && rest.length > 0) {
        const struct lease_run run = take_run(&rest);
        if (is_current(job->hosting, &run) &&
            run.range.last > last_in_log(job->hosting, run.range.actor)) {
            return true;
        }
    }
    return false;
}

// A checkpoint may have finished later events of the range, so its last event does not tell.
static bool has_unread(struct group *group, struct done_range left)
{
    while (left.first <= left.last) {
        struct done_range part = left;
        if (group_lease(group, 0, &part) == GROUP_LEASE_UNREAD) {
            return true;
        }
        left.first = part.last + 1;
    }
    return false;
}

bool settle_needs_reader(const struct lease_job *job)
{
    const struct request_settle *request = &job->call->request.settle;
    struct hosting *hosting = job->hosting;
    struct bytes rest = request->leases;
    while (needs_open_events(job) && rest.length > 0) {
        const struct lease_run run = take_run(&rest);
        if (is_current(hosting, &run) && run.range.last <= last_in_log(hosting, run.range.actor) &&
            has_unread(hosting->group, run.range)) {
            return true;
        }
    }
    return false;
}

// --- Events that share a state -----------------------------------------------------------------

// These functions return an enum lease_outcome, or ERR_MEMORY.

static int outcome_of(enum group_ack_result result, uint64_t counted,
                      const struct done_range *range)
{
    if (result == GROUP_NO_MEMORY) {
        return ERR_MEMORY;
    }
    return counted == range->last - range->first + 1 ? LEASE_SETTLED : LEASE_ENDED;
}

static consumer_id id_of(const struct holder *holder)
{
    return holder ? holder->recipient.id : 0;
}

// An earlier coordinator may have handed out an event that this one has not read yet.
static int ack_range(struct hosting *hosting, const struct holder *holder, enum group_lease state,
                     struct done_range *range)
{
    uint64_t counted = 0;
    if (state == GROUP_LEASE_DONE) {
        return LEASE_SETTLED;
    }
    uint64_t last = last_in_log(hosting, range->actor);
    if (range->first > last) {
        return LEASE_ENDED;
    }
    range->last = range->last < last ? range->last : last;
    enum group_ack_result result =
        group_ack(hosting->group, id_of(holder), range, hosting->groups->service->now, &counted);
    return outcome_of(result, counted, range);
}

static int nack_range(const struct lease_job *job, const struct holder *holder,
                      const struct done_range *range)
{
    const struct request_settle *request = &job->call->request.settle;
    struct group *group = job->hosting->group;
    const struct instant now = job->hosting->groups->service->now;
    enum group_ack_result result =
        request->which == SETTLE_PARK
            ? group_give_up(group, id_of(holder), range, request->reason, now)
            : group_nack(group, id_of(holder), range, duration_ms(request->delay_ms),
                         request->reason, now);
    return result == GROUP_NO_MEMORY ? ERR_MEMORY : LEASE_SETTLED;
}

// The holder may have been released, or this node may be a new coordinator: then it is made again.
static int extend_range(const struct lease_job *job, struct holder *holder, uint64_t number,
                        const struct done_range *range)
{
    struct hosting *hosting = job->hosting;
    uint64_t counted = 0;
    if (!holder) {
        int err = holder_new(job, number, 1, &holder, NULL);
        if (err) {
            return err == ERR_BUSY ? LEASE_ENDED : err;
        }
        group_stop_delivering(hosting->group, id_of(holder));
        holder->state = HOLDER_WORKING;
    }
    enum group_ack_result result =
        group_extend(hosting->group, id_of(holder), range, hosting->groups->service->now, &counted);
    return outcome_of(result, counted, range);
}

// Shortens the range to the events to which the outcome applies.
static int settle_range(const struct lease_job *job, uint64_t number, struct done_range *range)
{
    enum settle_kind which = job->call->request.settle.which;
    struct holder *holder = holder_find(job->hosting, number);
    enum group_lease state = group_lease(job->hosting->group, id_of(holder), range);
    // After a crash, the worker may have got the event later than the inherited lease says.
    if (state == GROUP_LEASE_INHERITED) {
        state =
            which == SETTLE_ACK || which == SETTLE_EXTEND ? GROUP_LEASE_FREE : GROUP_LEASE_OTHER;
    }
    if (state == GROUP_LEASE_OTHER) {
        return LEASE_TAKEN_OVER;
    }
    if (which == SETTLE_ACK) {
        return ack_range(job->hosting, holder, state, range);
    }
    if (state == GROUP_LEASE_DONE) {
        return LEASE_FINISHED;
    }
    if (which == SETTLE_EXTEND && (state == GROUP_LEASE_HELD || state == GROUP_LEASE_FREE)) {
        if (state == GROUP_LEASE_FREE) {
            job->hosting->leases_serial = 0; // the events may have been removed meanwhile
        }
        return extend_range(job, holder, number, range);
    }
    if (state != GROUP_LEASE_HELD) {
        return LEASE_ENDED;
    }
    if (which == SETTLE_NACK || which == SETTLE_PARK) {
        return nack_range(job, holder, range);
    }
    // A RETURN with a reason comes from the worker itself, which knows the events that it gives up.
    if (holder->state == HOLDER_NAMED || job->call->request.settle.reason.length > 0) {
        groups_give_back(&holder->recipient, range);
    } else if (holder->state == HOLDER_WORKING && !holder->recipient.was_repeated) {
        holder_give_back(holder);
    }
    return LEASE_SETTLED;
}

// --- All leases --------------------------------------------------------------------------------

static int settle_run(const struct lease_job *job, const struct lease_run *run,
                      struct buffer *outcomes)
{
    struct done_range left = run->range;
    while (left.first <= left.last) {
        struct done_range part = left;
        int outcome =
            is_current(job->hosting, run) ? settle_range(job, run->holder, &part) : LEASE_RESET;
        if (outcome < 0) {
            return outcome;
        }
        size_t count = part.last - part.first + 1;
        memset(outcomes->data + outcomes->length, outcome, count);
        outcomes->length += count;
        left.first = part.last + 1;
    }
    return 0;
}

int settle_apply(struct lease_job *job)
{
    struct bytes rest = job->call->request.settle.leases;
    struct buffer *outcomes = &job->call->rows;
    assert(rest.length % LEASE_LENGTH == 0);
    buffer_clear(outcomes);
    int err = buffer_reserve(outcomes, rest.length / LEASE_LENGTH);
    while (err == 0 && rest.length > 0) {
        const struct lease_run run = take_run(&rest);
        err = settle_run(job, &run, outcomes);
    }
    host_mark(job->hosting);
    return err;
}
