// Suspends, wakes and ends the jobs of a group. Nothing here calls the group, so the group can call
// it when it closes.

#include "server/durable/holders.h"

// Keeps the order of instants, also before the origin of time.
static uint64_t instant_key(struct instant at)
{
    return (uint64_t)at.ns ^ (uint64_t)1 << 63;
}

uint32_t lease_job_per_key_max(const struct lease_job *job)
{
    const struct request *request = &job->call->request;
    assert(request->kind == REQUEST_TAKE);
    return request->take.per_key_max > 0 ? request->take.per_key_max : 1;
}

void lease_job_sleep(struct lease_job *job)
{
    assert(job->holder && job->by_until.low == 0);
    list_remove(&job->link);
    job->by_until.high = instant_key(job->until);
    job->by_until.low = job->holder->recipient.id;
    tree_insert(&job->hosting->sleeping_jobs, &job->by_until);
}

// The job has had a place, so it goes before the jobs that still wait for their first.
void lease_job_wake(struct lease_job *job)
{
    if (job->by_until.low != 0) {
        tree_remove(&job->hosting->sleeping_jobs, &job->by_until);
        job->by_until = (struct tree_node){0};
        list_prepend(&job->hosting->jobs, &job->link);
    }
}

struct instant lease_jobs_due(const struct hosting *hosting)
{
    struct tree_node *first = hosting->sleeping_jobs.first;
    return first ? container_of(first, struct lease_job, by_until)->until : INSTANT_NEVER;
}

void lease_jobs_wake(struct hosting *hosting, struct instant until)
{
    while (hosting->sleeping_jobs.first && lease_jobs_due(hosting).ns <= until.ns) {
        lease_job_wake(container_of(hosting->sleeping_jobs.first, struct lease_job, by_until));
    }
}

void lease_job_finish(struct lease_job *job, struct groups *groups, enum wire_error error,
                      const char *text)
{
    const struct request *request = &job->call->request;
    bool only_looks =
        request->kind == REQUEST_PENDING && request->pending.which <= PENDING_LIST_HOLDER;
    if (job->hosting && !only_looks) {
        follower_hear_worker(job->hosting->durable, request->kind != REQUEST_TAKE);
    }
    lease_job_wake(job);
    if (job->holder) {
        job->holder->job = NULL;
    }
    job->holder = NULL;
    job->hosting = NULL;
    if (error) {
        call_set_error(job->call, error, text);
    }
    list_remove(&job->link);
    list_append(job->finished, &job->link);
    service_wake(groups->service);
}

void lease_jobs_close(struct hosting *hosting)
{
    const char *text = hosting->groups->service->is_shutting_down ? TEXT_NODE_STOPPING : TEXT_MOVED;
    struct list_node *link;
    lease_jobs_wake(hosting, INSTANT_NEVER);
    while ((link = list_first(&hosting->jobs)) != NULL) {
        lease_job_finish(container_of(link, struct lease_job, link), hosting->groups,
                         WIRE_SHUTTING_DOWN, text);
    }
    holders_forget_notices(hosting);
}
