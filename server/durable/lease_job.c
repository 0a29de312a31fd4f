// Ends the jobs of a group. Nothing here calls the group, so the group can call it when it closes.

#include "server/durable/holders.h"

void lease_job_finish(struct lease_job *job, struct groups *groups, enum wire_error error,
                      const char *text)
{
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
    while ((link = list_first(&hosting->jobs)) != NULL) {
        lease_job_finish(container_of(link, struct lease_job, link), hosting->groups,
                         WIRE_SHUTTING_DOWN, text);
    }
    holders_forget_notices(hosting);
}
