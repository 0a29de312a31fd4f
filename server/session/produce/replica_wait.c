// A produce that names its replicas waits for them, or for its timer. Any other waits for a second
// copy only while a nearby member keeps up, which the first loop judges (step_watch.h).

#include "server/session/produce/replica_wait.h"

#include <stdlib.h>
#include <sys/param.h>

#include "server/session/node.h"
#include "server/session/produce/inquiry.h"
#include "server/session/produce/produce_state.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

enum { REPLICAS_TIMEOUT_MS = 5000 };

static struct event_id last_id_of(const struct produce *produce)
{
    return (struct event_id){.counter = produce->append.first + produce->append.events - 1,
                             .actor = produce->append.actor};
}

// A repeat may find the events of another node. And a rescue gives this node another actor.
static bool is_in_own_strand(const struct produce *produce)
{
    return node_identity(produce->queued.session->service->node)->actor == produce->append.actor;
}

// How many nodes are known to hold it.
static uint32_t nodes_durable(const struct produce *produce)
{
    const struct service *service = produce->queued.session->service;
    const struct cluster_view *view = &service->node->view;
    const struct event_id last = last_id_of(produce);
    uint32_t nodes = 1;
    while (nodes < REPLICAS_MAX && atomic_load(&view->held_by[nodes + 1]) >= last.counter) {
        nodes++;
    }
    if (atomic_load(&view->held_actor) == last.actor) {
        return nodes;
    }
    bool is_copy = produce->append.kind == APPEND_FOUND && !is_in_own_strand(produce) &&
                   atomic_load(&view->members) > 1 &&
                   version_vector_covers(store_port_vector(service->port), last);
    return 1 + is_copy;
}

static uint32_t remarks_of(const struct produce *produce, uint32_t nodes)
{
    return produce->queued.remarks | (nodes < produce->replicas ? REMARK_REPLICAS_LATE : 0) |
           (nodes == 1 && produce->queued.wants_second_copy ? REMARK_ONE_COPY : 0) |
           (produce->append.result == STORE_REPEATED ? REMARK_REPEATED : 0);
}

static void produce_end(struct produce *produce)
{
    produce_discharge(&produce->queued);
    free(produce);
}

static void answer_and_end(struct produce *produce, uint32_t nodes)
{
    struct session *session = produce->queued.session;
    struct loop_metrics *metrics = &session->service->counters->metrics;
    struct answer answer = {
        .id = produce->queued.id,
        .kind = REPLY_PRODUCED,
        .code = produce->is_import_record ? 1 : produce->append.events,
        .remarks = remarks_of(produce, nodes),
        .nodes = nodes,
        .first = {.counter = produce->append.first, .actor = produce->append.actor},
    };
    bool is_repeat = answer.remarks & REMARK_REPEATED;
    if (produce->queued.wants_second_copy && nodes > 1) {
        atomic_fetch_add(&session->service->node->view.copies.confirmed_bytes,
                         produce->queued.memory_bytes);
    }
    counter_add(&metrics->single_copies, (answer.remarks & REMARK_ONE_COPY) != 0);
    counter_add(&metrics->repeats_found, is_repeat);
    metrics_count_produce(&produce->queued, is_repeat ? 0 : produce->append.events);
    session_answer(session, &answer);
    produce_end(produce);
}

static void stop_waiting(struct produce *produce)
{
    struct service *service = produce->queued.session->service;
    list_remove(&produce->queued.link);
    timer_clear(&service->timers, &produce->replica_timer);
    inquiry_abandon(produce->holders);
    if (!list_is_empty(&produce->replica_link)) {
        list_remove(&produce->replica_link);
        atomic_fetch_sub(&service->node->view.replica_waiters, 1);
    }
}

static void replicas_late(struct timer *timer)
{
    struct produce *produce = container_of(timer, struct produce, replica_timer);
    stop_waiting(produce);
    answer_and_end(produce, nodes_durable(produce));
}

static void holders_counted(void *owner, const struct inquiry *inquiry)
{
    struct produce *produce = owner;
    produce->holders = NULL;
    stop_waiting(produce);
    answer_and_end(produce, MAX(inquiry->nodes, nodes_durable(produce)));
}

static struct instant deadline_of(const struct produce *produce)
{
    uint32_t timeout_ms =
        produce->replicas_timeout_ms > 0 ? produce->replicas_timeout_ms : REPLICAS_TIMEOUT_MS;
    return instant_add(produce->queued.session->service->now, duration_ms(timeout_ms));
}

static bool is_wait_over(const struct produce *produce, uint32_t nodes)
{
    const struct service *service = produce->queued.session->service;
    if (!produce->queued.wants_second_copy) {
        return nodes >= produce->replicas || service->is_shutting_down;
    }
    return nodes > 1 || service->is_shutting_down || !step_period_is_good(produce->step_period) ||
           atomic_load(&service->node->view.copies.step_period) != produce->step_period;
}

// Returns false if the produce need not or cannot wait.
static bool await_own_strand(struct produce *produce)
{
    struct service *service = produce->queued.session->service;
    // Announced before it looks: what comes in between wakes this service.
    atomic_fetch_add(&service->node->view.replica_waiters, 1);
    list_append(&service->replica_waits, &produce->replica_link);
    produce->step_period = atomic_load(&service->node->view.copies.step_period);
    produce->replica_timer.expired = replicas_late;
    return is_in_own_strand(produce) && !is_wait_over(produce, nodes_durable(produce)) &&
           (produce->queued.wants_second_copy ||
            timer_set(&service->timers, &produce->replica_timer, deadline_of(produce)) == 0);
}

// The same for events that another node has stored.
static bool await_holders(struct produce *produce)
{
    if (nodes_durable(produce) >= produce->replicas) {
        return false;
    }
    const struct inquiry wanted = {
        .id = last_id_of(produce), .replicas = produce->replicas, .until = deadline_of(produce)};
    produce->holders = inquiry_send(produce->queued.session, &wanted, holders_counted, produce);
    return produce->holders != NULL;
}

// Members confirm only whole produces, so a large one also delays the produces after it.
static void note_stored(const struct produce *produce)
{
    struct second_copies *copies = &produce->queued.session->service->node->view.copies;
    uint_fast64_t bytes = produce->queued.memory_bytes;
    uint_fast64_t largest = atomic_load(&copies->largest_bytes);
    while (bytes > largest &&
           !atomic_compare_exchange_weak(&copies->largest_bytes, &largest, bytes)) {
    }
    if (!produce->queued.needs_replicas) {
        atomic_fetch_add(&copies->unpaced_bytes, bytes);
    }
}

void replica_wait_begin(struct produce *produce)
{
    struct session *session = produce->queued.session;
    if (produce->append.result == 0) {
        note_stored(produce);
    }
    bool is_foreign = produce->append.kind == APPEND_FOUND && !is_in_own_strand(produce);
    if (produce->queued.needs_replicas && !session->is_closed &&
        (is_foreign ? await_holders(produce) : await_own_strand(produce))) {
        list_append(&session->produces_held, &produce->queued.link);
        return;
    }
    stop_waiting(produce);
    answer_and_end(produce, nodes_durable(produce));
}

void replica_waits_check(struct service *service)
{
    LIST_FOR_EACH(&service->replica_waits, link)
    {
        struct produce *produce = container_of(link, struct produce, replica_link);
        uint32_t nodes = nodes_durable(produce);
        if (is_wait_over(produce, nodes)) {
            stop_waiting(produce);
            answer_and_end(produce, nodes);
        }
    }
}

void replica_waits_drop(struct session *session)
{
    struct list_node *link;
    while ((link = list_first(&session->produces_held)) != NULL) {
        struct produce *produce = container_of(link, struct produce, queued.link);
        stop_waiting(produce);
        produce_end(produce);
    }
}
