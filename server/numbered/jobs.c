// The leader does not know the sender's connections, so all pipelined requests of a sender share
// one chain. After a failure the sender waits for all its results, and then begins a new chain.

#include "server/numbered/jobs.h"

#include <assert.h>

#include "proto/base/prefetch.h"
#include "proto/base/slab.h"
#include "proto/model/numbered/step.h"
#include "server/numbered/leader.h"
#include "server/session/produce/numbered_request.h"
#include "server/session/produce/produce_check.h"

struct jobs {
    struct leader *leader;
    struct leader_chain chain;
    const char *chain_refusal; // the sender was not a member when a request of this chain came
    bool is_closed;
    uint32_t count; // at the leader, or in `results`
    size_t bytes;
    struct list_node results;
    struct slab_source slabs;
    struct reason text;    // of the result that was taken last
    uint8_t *step_results; // of that result
};

struct job {
    struct list_node link; // of the results
    struct jobs *jobs;
    uint64_t token;
    struct numbered_request *owner; // NULL: the request's views point into `data`
    struct leader_request request;
    uint8_t data[];
};

struct jobs *jobs_new(struct leader *leader)
{
    struct jobs *jobs = calloc(1, sizeof *jobs);
    if (jobs) {
        jobs->leader = leader;
        list_init(&jobs->results);
    }
    return jobs;
}

static void job_free(struct job *job)
{
    job->jobs->count--;
    job->jobs->bytes -= job->request.events.length + job->request.steps.length;
    list_remove(&job->link);
    numbered_request_unref(job->owner);
    free(job->request.results);
    slab_free(job);
}

void jobs_close(struct jobs *jobs)
{
    if (!jobs) {
        return;
    }
    jobs->is_closed = true;
    LIST_FOR_EACH(&jobs->results, link)
    {
        job_free(container_of(link, struct job, link));
    }
    if (jobs->count == 0) {
        slab_source_release(&jobs->slabs);
        free(jobs->step_results);
        free(jobs);
    }
}

static void job_done(struct leader_request *request)
{
    struct job *job = container_of(request, struct job, request);
    struct jobs *jobs = job->jobs;
    list_append(&jobs->results, &job->link);
    if (jobs->is_closed) {
        jobs_close(jobs);
    }
}

static void copy_views(struct job *job)
{
    struct leader_request *request = &job->request;
    struct bytes events = request->events;
    struct bytes *producer = &request->conditions.producer;
    uint8_t *at = job->data + events.length;
    if (events.length > 0) {
        request->events.data = memcpy(job->data, events.data, events.length);
    }
    if (request->name.length > 0) {
        request->name.data = job->data + (request->name.data - events.data);
    }
    if (producer->length > 0) {
        producer->data = memcpy(at, producer->data, producer->length);
    }
    if (request->steps_count > 0) {
        request->steps.data =
            memcpy(at + producer->length, request->steps.data, request->steps.length);
    }
}

// Leaves the results alone: zeroing their text would double the memory that a request touches.
static void fill_request(struct leader_request *request, const struct peer_numbered *numbered,
                         const struct produce_draft *draft)
{
    request->ballot = numbered->ballot;
    request->clock = numbered->clock;
    request->is_barrier = (numbered->flags & NUMBERED_BARRIER) != 0;
    request->name = draft->name;
    request->events = numbered->events;
    request->events_count = numbered->events_count;
    request->conditions = numbered->conditions;
    request->steps = numbered->steps;
    request->steps_count = draft->steps_count;
    request->finished = job_done;
}

int jobs_submit(struct jobs *jobs, const struct peer_numbered *numbered,
                const struct produce_draft *draft, struct numbered_request *owner,
                const char *refusal)
{
    assert(!jobs->is_closed);
    size_t bytes = numbered->events.length + numbered->steps.length;
    if (!jobs_have_room(jobs->count, jobs->bytes, bytes)) {
        return ERR_LIMIT;
    }
    size_t length = owner ? 0 : bytes + numbered->conditions.producer.length;
    struct job *job = slab_alloc(jobs->count > 0 ? &jobs->slabs : NULL, sizeof *job + length);
    uint8_t *results =
        draft->steps_count > 0 ? calloc(draft->steps_count, STEP_RESULT_LENGTH) : NULL;
    if (!job || (draft->steps_count > 0 && !results)) {
        slab_free(job);
        free(results);
        return ERR_MEMORY;
    }
    if ((numbered->flags & NUMBERED_NEW_CHAIN) && jobs->count == 0) {
        jobs->chain = (struct leader_chain){0};
        jobs->chain_refusal = NULL;
    }
    fill_request(&job->request, numbered, draft);
    job->request.results = results;
    job->request.chain = (numbered->flags & NUMBERED_CHAINED) ? &jobs->chain : NULL;
    list_init(&job->link);
    job->jobs = jobs;
    job->token = numbered->token;
    job->owner = owner ? numbered_request_ref(owner) : NULL;
    jobs->count++;
    jobs->bytes += bytes;
    jobs->chain_refusal = refusal ? refusal : jobs->chain_refusal;
    if (jobs->chain_refusal) {
        job->request.error = WIRE_NO_LEADER;
        reason_set(&job->request.reason, 0, "nothing was stored: %s", jobs->chain_refusal);
        list_append(&jobs->results, &job->link);
        return 0;
    }
    if (!owner && !job->request.is_barrier) {
        copy_views(job);
    }
    leader_submit(jobs->leader, &job->request);
    return 0;
}

bool jobs_are_idle(const struct jobs *jobs)
{
    return jobs->count == 0;
}

bool jobs_have_results(const struct jobs *jobs)
{
    return !list_is_empty(&jobs->results);
}

bool jobs_take_result(struct jobs *jobs, struct peer_judged *judged_out)
{
    struct list_node *link = list_first(&jobs->results);
    if (!link) {
        return false;
    }
    struct job *job = container_of(link, struct job, link);
    if (job->owner && link->next != &jobs->results) {
        const struct job *next = container_of(link->next, struct job, link);
        prefetch_ahead(job, next, offsetof(struct job, request.link));
        prefetch_ahead(job->owner, next->owner, sizeof *job->owner);
    }
    *judged_out = (struct peer_judged){.token = job->token, .error = job->request.error};
    if (job->request.error) {
        jobs->text = job->request.reason;
        judged_out->text = bytes_of_text(jobs->text.text);
    } else {
        judged_out->head = job->request.head;
        judged_out->verdict = job->request.verdict;
        free(jobs->step_results);
        jobs->step_results = job->request.results;
        job->request.results = NULL;
        judged_out->results =
            bytes_of(jobs->step_results, (size_t)job->request.steps_count * STEP_RESULT_LENGTH);
    }
    job_free(job);
    return true;
}
