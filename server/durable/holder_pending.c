// A PENDING works on the group's memory alone, in one step. Only the events of its answer are read
// from the log afterwards: the job keeps their runs for that.

#include <assert.h>

#include "server/durable/holders.h"

enum { LOOKS_PER_CLAIM = 10 }; // a claim in a range looks at so many events for each that it wants

// The state of one request while it is applied.
struct pending_work {
    struct lease_job *job;
    const struct request_pending *request;
    struct reply_pending *answer;
    struct hosting *hosting;
    struct instant now;
    struct holder *holder; // of the request's name, or NULL
    uint64_t bytes;        // of job->runs
};

static uint64_t elapsed_ms(struct instant since, struct instant now)
{
    return now.ns > since.ns ? (uint64_t)(now.ns - since.ns) / 1000000 : 0;
}

static struct bytes name_of(const struct holder *holder)
{
    return bytes_of(holder->name, holder->name_length);
}

static bool is_listing(const struct request_pending *request)
{
    return request->which == PENDING_LIST || request->which == PENDING_LIST_HOLDER;
}

bool pending_needs_reader(const struct lease_job *job)
{
    const struct request_pending *request = &job->call->request.pending;
    struct group *group = job->hosting->group;
    if (request->which == PENDING_SUMMARY) {
        return group_next_to_deliver(group).number == 0;
    }
    for (size_t at = 0; request->which == PENDING_ACK && at < request->ids.length;
         at += PENDING_ID_LENGTH) {
        const struct event_number id = pending_id_decode(request->ids.data + at);
        struct group_numbered found;
        if (event_number_compare(id, group_last_moved(group)) > 0 &&
            !group_find_numbered(group, id, &found)) {
            return true;
        }
    }
    return false;
}

// --- Listing and claiming ----------------------------------------------------------------------

static int append_rows(struct pending_work *work, const struct group_numbered *found,
                       struct bytes holder)
{
    struct pending_row row = {
        .id = found->run.id,
        .idle_ms = elapsed_ms(found->since, work->now),
        .count = found->attempts,
        .holder = holder,
    };
    for (uint32_t i = 0; i < found->run.count; i++, row.id.number++) {
        if (pending_row_append(&work->job->call->rows, &row)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

static bool is_wanted(const struct pending_work *work, const struct group_numbered *found)
{
    enum pending_kind which = work->request->which;
    bool is_own = work->holder && work->holder->recipient.id == found->holder;
    if (which == PENDING_RESEND) {
        return is_own;
    }
    return found->holder != 0 && (is_own || which != PENDING_LIST_HOLDER) &&
           elapsed_ms(found->since, work->now) >= work->request->idle_min_ms;
}

static bool has_room(const struct pending_work *work, const struct group_run *run)
{
    return work->bytes == 0 || work->bytes + run->bytes <= TAKEN_BYTES_MAX;
}

// Lists the events, or moves them to the request's holder.
static int select_events(struct pending_work *work, const struct group_numbered *found)
{
    if (is_listing(work->request)) {
        struct recipient *owner = host_recipient(work->hosting, found->holder);
        return append_rows(work, found, name_of(container_of(owner, struct holder, recipient)));
    }
    bool is_delivery = !work->request->is_rows_only;
    int err = is_delivery
                  ? buffer_append(&work->job->runs, bytes_of(&found->run, sizeof found->run))
                  : append_rows(work, found, bytes_of(NULL, 0));
    if (err) {
        return err;
    }
    work->bytes += is_delivery ? found->run.bytes : 0;
    return group_move(work->hosting->group, &found->run, work->holder->recipient.id, is_delivery,
                      work->now);
}

static bool next_pending(const struct pending_work *work, struct event_number from,
                         struct group_numbered *found_out)
{
    struct group *group = work->hosting->group;
    enum pending_kind which = work->request->which;
    return which == PENDING_LIST || which == PENDING_CLAIM_RANGE
               ? group_next_pending(group, from, found_out)
               : group_next_pending_at(group, work->holder->recipient.id, from, found_out);
}

static int select_range(struct pending_work *work)
{
    const struct request_pending *request = work->request;
    uint64_t left = request->events_max;
    uint64_t looks = request->which == PENDING_CLAIM_RANGE ? left * LOOKS_PER_CLAIM : UINT64_MAX;
    struct event_number from = request->first;
    struct group_numbered found;
    while (next_pending(work, from, &found) &&
           event_number_compare(found.run.id, request->last) <= 0) {
        bool is_selected = is_wanted(work, &found);
        from = found.run.id;
        group_run_shorten(&found.run, looks);
        group_run_shorten(&found.run, is_selected ? left : UINT64_MAX);
        if (from.time_ms == request->last.time_ms) {
            group_run_shorten(&found.run, request->last.number - from.number + 1);
        }
        if (left == 0 || looks == 0 || (is_selected && !has_room(work, &found.run))) {
            work->answer->next = from;
            return 0;
        }
        if (is_selected && select_events(work, &found)) {
            return ERR_MEMORY;
        }
        left -= is_selected ? found.run.count : 0;
        looks -= found.run.count;
        from.number += found.run.count;
    }
    return 0;
}

static int claim_ids(struct pending_work *work)
{
    struct bytes ids = work->request->ids;
    for (size_t at = 0; at < ids.length; at += PENDING_ID_LENGTH) {
        struct group_numbered found;
        if (group_find_numbered(work->hosting->group, pending_id_decode(ids.data + at), &found) &&
            is_wanted(work, &found) && has_room(work, &found.run) && select_events(work, &found)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

static int fill_summary(struct pending_work *work)
{
    struct group *group = work->hosting->group;
    struct group_numbered first;
    if (group_next_pending(group, (struct event_number){0}, &first)) {
        work->answer->first = first.run.id;
        work->answer->last = group_last_pending(group);
    }
    work->answer->delivered = group_last_moved(group);
    work->answer->next = group_next_to_deliver(group);
    for (struct tree_node *node = work->hosting->holders.first; node; node = node->next) {
        const struct holder *holder = container_of(node, struct holder, by_number);
        if (holder->state != HOLDER_NAMED) {
            continue;
        }
        const struct pending_row row = {
            .idle_ms = elapsed_ms(holder->seen_at, work->now),
            .count = holder_in_flight(holder),
            .holder = name_of(holder),
        };
        work->answer->count += row.count;
        if (pending_row_append(&work->job->call->rows, &row)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// --- Finishing events --------------------------------------------------------------------------

static int ack_events(struct pending_work *work, const struct group_numbered *found)
{
    const struct group_run *run = &found->run;
    const struct done_range range = {run->actor, run->first, run->first + run->count - 1};
    uint64_t counted = 0;
    enum group_ack_result result =
        group_ack(work->hosting->group, found->holder, &range, work->now, &counted);
    work->answer->count += counted;
    return result == GROUP_NO_MEMORY ? ERR_MEMORY : 0;
}

// An event that is not pending counts too, because an earlier coordinator may have delivered it.
static int ack_ids(struct pending_work *work)
{
    struct bytes ids = work->request->ids;
    for (size_t at = 0; at < ids.length; at += PENDING_ID_LENGTH) {
        struct group_numbered found;
        if (group_find_numbered(work->hosting->group, pending_id_decode(ids.data + at), &found) &&
            ack_events(work, &found)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

static int delete_holder(struct pending_work *work)
{
    struct event_number from = {0};
    struct group_numbered found;
    while (next_pending(work, from, &found)) {
        if (ack_events(work, &found)) {
            return ERR_MEMORY;
        }
        from = found.run.id;
        from.number += found.run.count;
    }
    holder_release(work->holder);
    return 0;
}

// --- The request -------------------------------------------------------------------------------

static bool creates_holder(enum pending_kind which)
{
    return which == PENDING_RESEND || which == PENDING_CLAIM || which == PENDING_CLAIM_RANGE ||
           which == PENDING_ADD_HOLDER;
}

static int apply_kind(struct pending_work *work)
{
    switch (work->request->which) {
    case PENDING_SUMMARY:
        return fill_summary(work);
    case PENDING_LIST:
    case PENDING_CLAIM_RANGE:
        return select_range(work);
    case PENDING_LIST_HOLDER:
    case PENDING_RESEND:
        return work->holder && holder_in_flight(work->holder) > 0 ? select_range(work) : 0;
    case PENDING_CLAIM:
        return claim_ids(work);
    case PENDING_ACK:
        return ack_ids(work);
    case PENDING_DELETE_HOLDER:
        return work->holder ? delete_holder(work) : 0;
    case PENDING_ADD_HOLDER:
        break;
    }
    return 0;
}

int pending_apply(struct lease_job *job, struct reason *reason)
{
    const struct request_pending *request = &job->call->request.pending;
    struct pending_work work = {
        .job = job,
        .request = request,
        .answer = &job->call->reply.pending,
        .hosting = job->hosting,
        .now = job->hosting->groups->service->now,
        .holder = holder_find_named(job->hosting, request->holder),
    };
    assert(job->runs.length == 0 && request->ids.length % PENDING_ID_LENGTH == 0);
    *work.answer =
        (struct reply_pending){.count = request->which == PENDING_ADD_HOLDER && !work.holder};
    buffer_clear(&job->call->rows);
    if (creates_holder(request->which)) {
        int err = holder_admit_named(job, request->holder, &work.holder, reason);
        if (err) {
            return err;
        }
    }
    host_mark(job->hosting);
    return apply_kind(&work) ? reason_set(reason, ERR_MEMORY, TEXT_NO_MEMORY) : 0;
}
