// After validation (produce_check.c) all bytes are copied in one piece into the object that goes to
// the store, and nobody looks at single events again until they are read. produce_queue.c decides
// when that object goes.

#include "server/session/produce/produce.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/model/chunk.h"
#include "server/session/node.h"
#include "server/session/produce/import_record_check.h"
#include "server/session/produce/mixed_events.h"
#include "server/session/produce/produce_check.h"
#include "server/session/produce/produce_queue.h"
#include "server/session/produce/refusals.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

enum { REPLICAS_TIMEOUT_MS = 5000 };

struct produce {
    struct queued_produce queued; // its link is in produces_held while it waits for other nodes
    struct append append;
    struct list_node replica_link; // of the service's that wait for other nodes
    struct timer replica_timer;
    uint32_t replicas;
    uint32_t replicas_timeout_ms;
};
static_assert(offsetof(struct produce, queued) == 0, "the queue frees a produce by this member");

// --- The object that goes to the store ---------------------------------------------------------

// Copies the events run by run. A run that will be a chunk of its own is compressed instead, here,
// because the commit is one thread for all loops. Returns how many bytes they take.
static size_t copy_runs(struct service *service, struct append_run *runs, uint32_t count,
                        const uint8_t *events, uint8_t *out)
{
    bool may_compress = service->compress_state && service->node->compress;
    size_t length = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct append_run *run = &runs[i];
        struct bytes plain = bytes_of(events, run->length);
        bool is_full = run->count == CHUNK_EVENTS_MAX || i + 1 < count;
        if (is_full && may_compress) {
            run->compressed_length =
                (uint32_t)chunk_compress_body(service->compress_state, plain, out + length);
        }
        if (run->compressed_length == 0) {
            memcpy(out + length, plain.data, plain.length);
        }
        length += run->compressed_length > 0 ? run->compressed_length : run->length;
        events += run->length;
    }
    return length;
}

// One allocation: the object, its runs, its bytes.
static struct produce *produce_new(struct session *session, const struct request *request,
                                   struct bytes events, const struct produce_draft *draft)
{
    uint32_t runs_count = draft->runs_count;
    struct service *service = session->service;
    size_t runs_length = runs_count * sizeof(struct append_run);
    struct produce *produce = malloc(sizeof *produce + runs_length + events.length);
    if (!produce) {
        return NULL;
    }
    uint8_t *runs = (uint8_t *)(produce + 1);
    uint8_t *bytes = runs + runs_length;
    size_t length = copy_runs(service, service->runs, runs_count, events.data, bytes);
    memcpy(runs, service->runs, runs_length);
    *produce = (struct produce){
        .append =
            {
                .kind = draft->is_system ? APPEND_SYSTEM : APPEND_PRODUCE,
                .needs_space = true, // also an import record: the reserve is not for clients
                .bytes = bytes_of(bytes, length),
                .runs = (const struct append_run *)(const void *)runs,
                .runs_count = runs_count,
                .is_separate = request->produce.is_separate && !draft->is_system,
                .events = request->produce.events_count,
                .is_pipeline_refused =
                    session->is_unpipelined ? NULL : &session->is_pipeline_refused,
                .has_ttl = draft->has_ttl,
                .owner = APPEND_OF_PRODUCE,
            },
        .queued =
            {
                .session = session,
                .append = &produce->append,
                .id = request->id,
                .remarks = draft->may_be_mixed ? mixed_events_remark(service, events) : 0,
                .memory_bytes = events.length,
                .may_wait = produce_may_wait(session, request) || draft->has_parents,
                .needs_replicas = request->produce.replicas > 1,
            },
        .replicas = request->produce.replicas,
        .replicas_timeout_ms = request->produce.replicas_timeout_ms,
    };
    list_init(&produce->replica_link);
    return produce;
}

// Ends a produce that the store has returned.
static void produce_end(struct produce *produce)
{
    produce_discharge(&produce->queued);
    free(produce);
}

// How many nodes are known to hold it, this one included.
static uint32_t nodes_durable(const struct produce *produce)
{
    const struct cluster_view *view = &produce->queued.session->service->node->view;
    uint64_t last = produce->append.first + produce->append.events - 1;
    uint32_t nodes = 1;
    while (nodes < REPLICAS_MAX && atomic_load(&view->held_by[nodes + 1]) >= last) {
        nodes++;
    }
    // A rescue gives the node another actor: what waits then is not in the strand that is counted.
    bool is_counted = nodes == 1 || atomic_load(&view->held_actor) == produce->append.actor;
    return is_counted ? nodes : 1;
}

static void produce_answer(struct produce *produce, uint32_t nodes)
{
    struct session *session = produce->queued.session;
    struct answer answer = {
        .id = produce->queued.id,
        .kind = REPLY_PRODUCED,
        .code = produce->append.events,
        .remarks = produce->queued.remarks | (nodes < produce->replicas ? REMARK_REPLICAS_LATE : 0),
        .nodes = nodes,
        .first = {.counter = produce->append.first, .actor = produce->append.actor},
    };
    metrics_count_produce(&produce->queued, produce->append.events);
    session_answer(session, &answer);
}

// --- Waiting for other nodes -------------------------------------------------------------------

static void replica_wait_end(struct produce *produce)
{
    struct service *service = produce->queued.session->service;
    list_remove(&produce->queued.link);
    list_remove(&produce->replica_link);
    timer_clear(&service->timers, &produce->replica_timer);
    atomic_fetch_sub(&service->node->view.replica_waiters, 1);
}

static void replicas_late(struct timer *timer)
{
    struct produce *produce = container_of(timer, struct produce, replica_timer);
    replica_wait_end(produce);
    produce_answer(produce, nodes_durable(produce));
    produce_end(produce);
}

// Whether it is answered only when other nodes hold it too.
static bool replica_wait_begin(struct produce *produce)
{
    struct session *session = produce->queued.session;
    struct service *service = session->service;
    if (produce->replicas <= 1 || session->is_closed || service->is_shutting_down) {
        return false;
    }
    // Announced before it looks: what comes in between wakes this service.
    atomic_fetch_add(&service->node->view.replica_waiters, 1);
    uint32_t timeout_ms =
        produce->replicas_timeout_ms > 0 ? produce->replicas_timeout_ms : REPLICAS_TIMEOUT_MS;
    produce->replica_timer.expired = replicas_late;
    bool is_held = nodes_durable(produce) >= produce->replicas;
    if (is_held || timer_set(&service->timers, &produce->replica_timer,
                             instant_add(service->now, duration_ms(timeout_ms)))) {
        atomic_fetch_sub(&service->node->view.replica_waiters, 1);
        return false;
    }
    list_append(&session->produces_held, &produce->queued.link);
    list_append(&service->replica_waits, &produce->replica_link);
    return true;
}

void replica_waits_check(struct service *service)
{
    LIST_FOR_EACH(&service->replica_waits, link)
    {
        struct produce *produce = container_of(link, struct produce, replica_link);
        uint32_t nodes = nodes_durable(produce);
        if (nodes >= produce->replicas || service->is_shutting_down) {
            replica_wait_end(produce);
            produce_answer(produce, nodes);
            produce_end(produce);
        }
    }
}

// The reason may be gone by now.
static void answer_refused(struct produce *produce)
{
    struct reason why = {0};
    int err = store_refusal(produce->queued.session->service->node->store, &why);
    produces_refuse_next(produce->queued.session);
    session_refuse_produce(produce->queued.session, produce->queued.id,
                           err == 0 || err == ERR_FULL ? WIRE_DISK_FULL : WIRE_NOT_MEMBER,
                           "nothing was stored: %s",
                           err == 0 ? "the disk does not have enough space for them" : why.text);
}

// The store has returned a produce. May free the session.
static void produce_landed(struct session *session)
{
    if (--session->plain_launched == 0) {
        session->is_pipeline_refused = false;
        produces_advance(session);
    }
    session_landed(session);
}

void produce_completed(struct append *append)
{
    struct produce *produce = container_of(append, struct produce, append);
    struct session *session = produce->queued.session;
    if (append->result == 0) {
        if (replica_wait_begin(produce)) {
            produce_landed(session);
            return;
        }
        produce_answer(produce, nodes_durable(produce));
    } else if (append->result == ERR_FULL) {
        answer_refused(produce);
    } else if (append->result == ERR_UNKNOWN) {
        session_answer_error(session, produce->queued.id, WIRE_UNKNOWN_OUTCOME,
                             "the log failed while storing these events: they may or may not be "
                             "there after the restart");
    } else if (append->result == ERR_INVALID) {
        session_refuse_produce(
            session, produce->queued.id, WIRE_NOT_MEMBER,
            "nothing was stored: this node is joining a cluster; produce on another node, or wait");
    } else {
        session_refuse_produce(session, produce->queued.id, wire_error_of(append->result),
                               "nothing was stored: %s", err_text(append->result));
    }
    produce_end(produce);
    produce_landed(session);
}

// --- Requests ----------------------------------------------------------------------------------

// Whether this node may produce, and has enough members for the replicas. If not, it answers.
static bool cluster_allows(struct session *session, const struct request *request)
{
    const struct cluster_view *view = &session->service->node->view;
    if (!produce_is_allowed(session, request->id)) {
        return false;
    }
    uint32_t members = atomic_load_explicit(&view->members, memory_order_relaxed);
    uint32_t replicas = request->produce.replicas;
    if (replicas > REPLICAS_MAX || (replicas > 1 && replicas > members)) {
        session_refuse_produce(
            session, request->id, WIRE_INVALID_ARGUMENT,
            "%u replicas were requested, but the cluster has %u member%s and the "
            "limit is %u: nothing was stored",
            replicas, members, members == 1 ? "" : "s", REPLICAS_MAX);
        return false;
    }
    return true;
}

void produce_submit(struct session *session, const struct request *request)
{
    struct service *service = session->service;
    if (!cluster_allows(session, request)) {
        return;
    }
    const struct produce_input input = {
        .events = request->produce.events,
        .count = request->produce.events_count,
        .data_bytes_max = service->node->data_bytes_max,
        .rights = session->rights,
    };
    struct produce_draft draft;
    struct reason reason;
    struct buffer record = {0};
    enum wire_error error = produce_check(service, &input, &draft, &reason);
    if (error == WIRE_INVALID_NAMESPACE && produce_is_import_record(&input)) {
        error = import_record_check(session, &input, &record, &draft, &reason);
    }
    if (error) {
        buffer_deinit(&record);
        session_refuse_produce(session, request->id, error, "%s", reason.text);
        return;
    }
    struct bytes events = draft.is_system ? buffer_bytes(&record) : input.events;
    struct produce *produce = produce_new(session, request, events, &draft);
    buffer_deinit(&record);
    if (!produce) {
        session_refuse_produce(session, request->id, WIRE_BUSY,
                               "out of memory: nothing was stored");
        return;
    }
    produce_enqueue(&produce->queued, &request->produce.after, &request->produce.last_id, &draft);
}

void produces_close(struct session *session)
{
    struct list_node *link;
    produces_drop(session);
    while ((link = list_first(&session->produces_held)) != NULL) {
        struct produce *produce = container_of(link, struct produce, queued.link);
        replica_wait_end(produce);
        produce_end(produce);
    }
}
