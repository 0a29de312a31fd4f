// Work per event happens here, once: each is walked, checked, and counted into a run that will be
// one chunk; then all bytes are copied in one piece into the object that goes to the store, and
// nobody looks at single events again until they are read.
//
// Produces of one session are stored in the order in which they were sent. One that must wait for
// its parent or for `after` therefore holds up those behind it: they are in the session's list, of
// which only the first is a waiter.

#include "server/session/produce.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/model/chunk.h"
#include "proto/model/event.h"
#include "proto/model/namespace.h"
#include "proto/model/rights.h"
#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/session.h"
#include "server/session/waiter.h"

enum {
    PARENT_ACTORS_MAX = 64, // of how many actors one produce can await parents
    REPLICAS_TIMEOUT_MS = 5000,
    CONGESTION_POLL_MS = 10,
    REFUSES_MS = 1000,
    NAME_SHOWN_MAX = 100,
};

// What a produce must come after; only for those that wait.
struct produce_wait {
    struct waiter waiter; // needs `after` and the parents
    struct version_vector after;
    struct produce *produce;
};

struct produce {
    struct append append;
    struct session *session;
    struct list_node link; // of the session's that are not in the store, or of those that wait
                           // for other nodes
    struct list_node replica_link; // of the service's that wait for other nodes
    struct timer replica_timer;
    uint32_t replicas;
    uint32_t replicas_timeout_ms;
    struct produce_wait *wait;
    uint64_t id;
    size_t memory_bytes; // what its session and the node are charged
    bool may_wait;       // which of node->append_bytes it is charged to
    uint32_t remarks;
};

// What validation found.
struct produce_draft {
    uint32_t runs_count;
    bool has_parents; // some that are not here; in service->parents
    bool has_orphans; // parents that cannot be awaited
};

static void produces_advance(struct session *session);

// --- Validation --------------------------------------------------------------------------------

static bool lacks_parent(const struct service *service, const struct event *event)
{
    struct event_id parent = event_parent(event);
    return !event_id_is_none(parent) &&
           !version_vector_covers(store_port_vector(service->port), parent);
}

static void note_parent(struct service *service, const struct event *event,
                        struct produce_draft *draft)
{
    if (!lacks_parent(service, event)) {
        return;
    }
    struct event_id parent = event_parent(event);
    struct version_vector *parents = &service->parents;
    bool is_new = version_vector_get(parents, parent.actor) == 0;
    if ((is_new && parents->count >= PARENT_ACTORS_MAX) ||
        version_vector_raise(parents, parent.actor, parent.counter)) {
        draft->has_orphans = true;
    } else {
        draft->has_parents = true;
    }
}

// Which error of the protocol it is when an event is refused.
static enum wire_error refusal(const struct event *event, int err)
{
    struct reason ignored;
    if (namespace_validate(event->name, &ignored) || namespace_is_system(event->name)) {
        return WIRE_INVALID_NAMESPACE;
    }
    return err == ERR_LIMIT ? WIRE_TOO_LARGE : WIRE_INVALID_EVENT;
}

static void refuse_name(struct session *session, uint64_t id, uint32_t number, uint32_t count,
                        struct bytes name)
{
    int length = name.length < NAME_SHOWN_MAX ? (int)name.length : NAME_SHOWN_MAX;
    session_answer_error(session, id, WIRE_DENIED,
                         "event %u of %u: this token has no right to produce to %.*s; nothing was "
                         "stored. Ask an administrator for it",
                         number, count, length, (const char *)name.data);
}

// Walks all events and cuts them into service->runs. Answers the request when one is refused.
// Inlined twice, so that it costs nothing to have all rights: `rights` is NULL then.
static inline __attribute__((always_inline)) bool events_walk(struct session *session,
                                                              const struct request *request,
                                                              struct produce_draft *draft,
                                                              const struct rights *rights)
{
    struct bytes allowed = {0}; // the last name that was looked for among them
    struct service *service = session->service;
    uint64_t data_bytes_max = service->node->data_bytes_max;
    uint32_t count = request->produce.events_count;
    struct bytes rest = request->produce.events;
    struct append_run run = {0};
    uint32_t runs_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct event event;
        struct reason reason;
        if (event_next(&rest, &event)) {
            session_answer_error(session, request->id, WIRE_INVALID_EVENT,
                                 "event %u of %u is malformed or cut off: nothing was stored",
                                 i + 1, count);
            return false;
        }
        int err = event_validate(&event, data_bytes_max, false, &reason);
        if (err) {
            session_answer_error(session, request->id, refusal(&event, err),
                                 "event %u of %u: %s; nothing was stored", i + 1, count,
                                 reason.text);
            return false;
        }
        if (rights && !bytes_equal(event.name, allowed)) {
            if (!rights_cover_name(&rights->produce, event.name)) {
                refuse_name(session, request->id, i + 1, count, event.name);
                return false;
            }
            allowed = event.name;
        }
        if (event.attributes.length > 0) {
            note_parent(service, &event, draft);
        }
        size_t length = event.encoded.length;
        if (run.count == CHUNK_EVENTS_MAX ||
            (run.count > 0 && run.length + length > CHUNK_BODY_BYTES_CLOSE)) {
            assert(runs_count < RUNS_MAX - 1);
            service->runs[runs_count++] = run;
            run = (struct append_run){0};
        }
        run.count++;
        run.length += (uint32_t)length;
    }
    if (rest.length > 0) {
        session_answer_error(session, request->id, WIRE_INVALID_EVENT,
                             "%zu unexpected bytes after the %u events: nothing was stored",
                             rest.length, count);
        return false;
    }
    service->runs[runs_count++] = run;
    draft->runs_count = runs_count;
    return true;
}

static bool events_validate(struct session *session, const struct request *request,
                            struct produce_draft *draft)
{
    return session->rights ? events_walk(session, request, draft, session->rights)
                           : events_walk(session, request, draft, NULL);
}

// A refusal that may have passed by the time the next request is looked at. What the client had
// sent behind it before it knew must not be stored without it, so the session goes on refusing for
// longer than an answer is on its way.
void produces_refuse_next(struct session *session)
{
    struct instant now = session->service->now;
    if (!session->is_unpipelined && instant_reached(session->refuses_until, now)) {
        session->refuses_until = instant_add(now, duration_ms(REFUSES_MS));
    }
}

// Whether this node may produce, and has not just refused what came before; if not, the request is
// answered.
static bool node_may_produce(struct session *session, uint64_t id)
{
    const struct cluster_view *view = &session->service->node->view;
    if (!atomic_load_explicit(&view->may_produce, memory_order_relaxed)) {
        struct reason why = {0};
        cluster_why_not(session->service->node, &why);
        bool is_for_good = store_refusal(session->service->node->store, NULL) == ERR_DENIED;
        session_answer_error(session, id, is_for_good ? WIRE_REFUSED : WIRE_NOT_MEMBER, "%s",
                             why.text);
        produces_refuse_next(session);
        return false;
    }
    if (!instant_reached(session->refuses_until, session->service->now)) {
        session_answer_error(session, id, WIRE_NOT_MEMBER,
                             "nothing was stored: an earlier produce on this connection was just "
                             "refused; send them all again, in order");
        return false;
    }
    return true;
}

// The same, and whether as many nodes as are asked for exist.
static bool cluster_allows(struct session *session, const struct request *request)
{
    const struct cluster_view *view = &session->service->node->view;
    if (!node_may_produce(session, request->id)) {
        return false;
    }
    uint32_t members = atomic_load_explicit(&view->members, memory_order_relaxed);
    uint32_t replicas = request->produce.replicas;
    if (replicas > REPLICAS_MAX || (replicas > 1 && replicas > members)) {
        session_answer_error(session, request->id, WIRE_INVALID_ARGUMENT,
                             "%u replicas were requested, but the cluster has %u member%s and the "
                             "limit is %u: nothing was stored",
                             replicas, members, members == 1 ? "" : "s", REPLICAS_MAX);
        return false;
    }
    return true;
}

static bool limits_validate(struct session *session, const struct request *request)
{
    uint32_t count = request->produce.events_count;
    size_t length = request->produce.events.length;
    if (count == 0) {
        session_answer_error(session, request->id, WIRE_INVALID_ARGUMENT,
                             "a produce needs at least one event");
        return false;
    }
    if (count > PRODUCE_EVENTS_MAX || (count > 1 && length > PRODUCE_BYTES_MAX)) {
        session_answer_error(session, request->id, WIRE_TOO_LARGE,
                             "%u events of %zu bytes are too much for one produce: send at most %u "
                             "events and %llu bytes at once, or a single larger event",
                             count, length, PRODUCE_EVENTS_MAX,
                             (unsigned long long)PRODUCE_BYTES_MAX);
        return false;
    }
    return true;
}

// --- The object that goes to the store ---------------------------------------------------------

static void produce_free(struct produce *produce)
{
    if (produce->wait) {
        waiter_deinit(&produce->wait->waiter);
        version_vector_deinit(&produce->wait->after);
        free(produce->wait);
    }
    free(produce);
}

// Copies the events run by run. A run that will be a chunk of its own is compressed instead, here,
// because the commit is one thread for all loops. Returns how many bytes they take.
static size_t copy_runs(struct service *service, struct append_run *runs, uint32_t count,
                        const uint8_t *events, uint8_t *out)
{
    bool may_compress = service->compress_state &&
                        atomic_load_explicit(&service->node->view.compress, memory_order_relaxed);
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

static bool may_wait(const struct session *session, const struct request *request)
{
    return request->produce.after.cursor.length > 0 || request->produce.replicas > 1 ||
           !list_is_empty(&session->produces);
}

// One allocation: the object, its runs, its bytes.
static struct produce *produce_new(struct session *session, const struct request *request,
                                   const struct produce_draft *draft)
{
    uint32_t runs_count = draft->runs_count;
    struct service *service = session->service;
    struct bytes events = request->produce.events;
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
                .kind = APPEND_PRODUCE,
                .bytes = bytes_of(bytes, length),
                .runs = (const struct append_run *)(const void *)runs,
                .runs_count = runs_count,
                .events = request->produce.events_count,
                .owner = APPEND_OF_PRODUCE,
            },
        .session = session,
        .id = request->id,
        .memory_bytes = events.length,
        .may_wait = may_wait(session, request) || draft->has_parents,
        .replicas = request->produce.replicas,
        .replicas_timeout_ms = request->produce.replicas_timeout_ms,
    };
    list_init(&produce->link);
    list_init(&produce->replica_link);
    return produce;
}

// Ends a produce that is not, or no more, in the store.
static void produce_end(struct produce *produce)
{
    struct session *session = produce->session;
    session->append_bytes -= produce->memory_bytes;
    atomic_fetch_sub_explicit(&session->service->node->append_bytes[produce->may_wait],
                              produce->memory_bytes, memory_order_relaxed);
    list_remove(&produce->link);
    produce_free(produce);
    session_relieve(session);
}

static void produce_refuse(struct produce *produce, enum wire_error code, const char *text)
{
    session_answer_error(produce->session, produce->id, code, "%s", text);
    produce_end(produce);
}

static void produce_launch(struct produce *produce)
{
    struct service *service = produce->session->service;
    list_remove(&produce->link);
    session_launched(produce->session);
    service->in_flight++;
    store_append(service->port, &produce->append);
}

// While it waited the node may have been retired, or have become another.
static void produce_launch_late(struct produce *produce)
{
    if (node_may_produce(produce->session, produce->id)) {
        produce_launch(produce);
    } else {
        produce_end(produce);
    }
}

// How many nodes are known to hold it, this one included.
static uint32_t nodes_durable(const struct produce *produce)
{
    const struct cluster_view *view = &produce->session->service->node->view;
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
    struct session *session = produce->session;
    struct answer answer = {
        .id = produce->id,
        .kind = REPLY_PRODUCED,
        .code = produce->append.events,
        .remarks = produce->remarks | (nodes < produce->replicas ? REMARK_REPLICAS_LATE : 0),
        .nodes = nodes,
        .first = {.counter = produce->append.first, .actor = produce->append.actor},
    };
    session_answer(session, &answer);
}

// --- Waiting for other nodes -------------------------------------------------------------------

static void replica_wait_end(struct produce *produce)
{
    struct service *service = produce->session->service;
    list_remove(&produce->link);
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
    struct session *session = produce->session;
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
    list_append(&session->produces_held, &produce->link);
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
    int err = store_refusal(produce->session->service->node->store, &why);
    produces_refuse_next(produce->session);
    session_answer_error(produce->session, produce->id,
                         err == 0 || err == ERR_FULL ? WIRE_DISK_FULL : WIRE_NOT_MEMBER,
                         "nothing was stored: %s",
                         err == 0 ? "the disk does not have enough space for them" : why.text);
}

void produce_completed(struct append *append)
{
    struct produce *produce = container_of(append, struct produce, append);
    struct session *session = produce->session;
    if (append->result == 0) {
        if (replica_wait_begin(produce)) {
            session_landed(session);
            return;
        }
        produce_answer(produce, nodes_durable(produce));
    } else if (append->result == ERR_FULL) {
        answer_refused(produce);
    } else if (append->result == ERR_UNKNOWN) {
        session_answer_error(session, produce->id, WIRE_UNKNOWN_OUTCOME,
                             "the log failed while storing these events: they may or may not be "
                             "there after the restart");
    } else if (append->result == ERR_INVALID) {
        session_answer_error(
            session, produce->id, WIRE_NOT_MEMBER,
            "nothing was stored: this node is joining a cluster; produce on another node, or wait");
    } else {
        session_answer_error(session, produce->id, wire_error_of(append->result),
                             "nothing was stored: %s", err_text(append->result));
    }
    produce_end(produce);
    session_landed(session);
}

// --- Waiting -----------------------------------------------------------------------------------

// A wait is over: result as for waiter.resolve. False: the produce was refused.
static bool wait_is_settled(struct produce *produce, int result)
{
    struct produce_wait *wait = produce->wait;
    const struct version_vector *here = store_port_vector(produce->session->service->port);
    if (result == ERR_CLOSED) {
        produce_refuse(produce, WIRE_SHUTTING_DOWN, "nothing was stored: " TEXT_NODE_STOPPING);
        return false;
    }
    if (result == ERR_TIMEOUT && !version_vector_includes(here, &wait->after)) {
        produce_refuse(produce, WIRE_TIMEOUT, "nothing was stored: " TEXT_AFTER_LATE);
        return false;
    }
    if (result == ERR_TIMEOUT) {
        produce->remarks |= REMARK_NOT_AFTER_PARENT;
    }
    waiter_deinit(&wait->waiter);
    version_vector_deinit(&wait->after);
    free(wait);
    produce->wait = NULL;
    return true;
}

static void produce_resolved(struct waiter *waiter, int result)
{
    struct produce_wait *wait = container_of(waiter, struct produce_wait, waiter);
    struct produce *produce = wait->produce;
    struct session *session = produce->session;
    if (wait_is_settled(produce, result)) {
        produce_launch_late(produce);
    }
    produces_advance(session);
}

// Sends to the store what may go, in order. The first that must wait becomes a waiter.
static void produces_advance(struct session *session)
{
    const struct service *service = session->service;
    struct list_node *link;
    while ((link = list_first(&session->produces)) != NULL) {
        struct produce *produce = container_of(link, struct produce, link);
        if (produce->wait) {
            struct waiter *waiter = &produce->wait->waiter;
            bool is_covered = waiter_is_covered(waiter);
            bool is_late = instant_reached(waiter->deadline, service->now);
            if (!is_covered && !is_late && !service->is_shutting_down) {
                if (waiter_is_waiting(waiter) || waiter_begin(waiter) == 0) {
                    return;
                }
                produce_refuse(produce, WIRE_BUSY, "out of memory: nothing was stored");
                continue;
            }
            waiter_stop(waiter);
            int result = is_covered ? 0 : is_late ? ERR_TIMEOUT : ERR_CLOSED;
            if (!wait_is_settled(produce, result)) {
                continue;
            }
        }
        produce_launch_late(produce);
    }
}

// Gives the produce what it must wait for, if anything. ERR_INVALID: `after` is no cursor.
static int produce_add_wait(struct produce *produce, const struct request *request,
                            const struct produce_draft *draft)
{
    struct service *service = produce->session->service;
    if (request->produce.after.cursor.length == 0 && !draft->has_parents) {
        return 0;
    }
    struct produce_wait *wait = calloc(1, sizeof *wait);
    if (!wait) {
        return ERR_MEMORY;
    }
    waiter_init(&wait->waiter, produce->session, produce_resolved);
    wait->produce = produce;
    produce->wait = wait; // from here on produce_free frees it
    int err = waiter_take_after(&wait->waiter, &request->produce.after);
    if (err == 0) {
        err = version_vector_copy(&wait->after, &wait->waiter.need);
    }
    if (err == 0 && draft->has_parents) {
        err = version_vector_merge(&wait->waiter.need, &service->parents);
    }
    return err;
}

// --- Requests ----------------------------------------------------------------------------------

// Whether the node as a whole has as much of produces in memory as it may: those of all sessions.
static bool node_is_loaded(const struct node *node, bool is_waiting, size_t more)
{
    uint64_t bytes = atomic_load_explicit(&node->append_bytes[is_waiting], memory_order_relaxed);
    return bytes > 0 && bytes + more > node->append_bytes_max;
}

static void congestion_expired(struct timer *timer)
{
    struct service *service = container_of(timer, struct service, congestion);
    bool is_congested = store_is_congested(service->node->store);
    // Without a timer nobody would ask again, so then all sessions go on.
    bool asks_again = timer_set(&service->timers, timer,
                                instant_add(service->now, duration_ms(CONGESTION_POLL_MS))) == 0;
    LIST_FOR_EACH(&service->congested, link)
    {
        struct session *session = container_of(link, struct session, congested_link);
        if (!asks_again ||
            (!is_congested && !node_is_loaded(service->node, session->congested_may_wait,
                                              session->congested_bytes))) {
            list_remove(link);
            session_relieve(session);
        }
    }
    if (list_is_empty(&service->congested)) {
        timer_clear(&service->timers, timer);
    }
}

// Whether the indexer is too far behind, or memory for produces is used up: asked again by a timer.
static bool waits_for_node(struct session *session, bool is_waiting, size_t length)
{
    struct service *service = session->service;
    if (!store_is_congested(service->node->store) &&
        !node_is_loaded(service->node, is_waiting, length)) {
        return false;
    }
    if (!timer_is_set(&service->congestion)) {
        service->congestion.expired = congestion_expired;
        struct instant at = instant_add(service->now, duration_ms(CONGESTION_POLL_MS));
        if (timer_set(&service->timers, &service->congestion, at)) {
            return false;
        }
    }
    session->congested_may_wait = is_waiting;
    session->congested_bytes = length;
    if (list_is_empty(&session->congested_link)) {
        list_append(&service->congested, &session->congested_link);
    }
    return true;
}

// The events are not validated yet.
static bool lacks_any_parent(const struct service *service, struct bytes events)
{
    struct event event;
    struct reason ignored;
    while (events.length > 0 && event_next(&events, &event) == 0) {
        if (event.attributes.length > 0 &&
            event_validate(&event, service->node->data_bytes_max, false, &ignored) == 0 &&
            lacks_parent(service, &event)) {
            return true;
        }
    }
    return false;
}

bool produce_must_wait(struct session *session, const struct request *request)
{
    size_t length = request->produce.events.length;
    if (session->append_bytes > 0 && session->append_bytes + length > SESSION_APPEND_BYTES_MAX) {
        return true;
    }
    // Parents are looked for in advance only when there is no room to wait for them.
    const struct service *service = session->service;
    bool is_waiting =
        may_wait(session, request) || (node_is_loaded(service->node, true, length) &&
                                       lacks_any_parent(service, request->produce.events));
    return waits_for_node(session, is_waiting, length);
}

bool session_waits_for_cluster(const struct session *session)
{
    if (!list_is_empty(&session->congested_link)) {
        return session->congested_may_wait;
    }
    return !list_is_empty(&session->produces) || !list_is_empty(&session->produces_held);
}

void produce_submit(struct session *session, const struct request *request)
{
    struct service *service = session->service;
    struct produce_draft draft = {0};
    version_vector_clear(&service->parents);
    if (!cluster_allows(session, request) || !limits_validate(session, request) ||
        !events_validate(session, request, &draft)) {
        return;
    }
    struct produce *produce = produce_new(session, request, &draft);
    if (!produce) {
        session_answer_error(session, request->id, WIRE_BUSY, "out of memory: nothing was stored");
        return;
    }
    session->append_bytes += produce->memory_bytes;
    atomic_fetch_add_explicit(&service->node->append_bytes[produce->may_wait],
                              produce->memory_bytes, memory_order_relaxed);
    produce->remarks = draft.has_orphans ? REMARK_NOT_AFTER_PARENT : 0;
    int err = produce_add_wait(produce, request, &draft);
    if (err == ERR_INVALID) {
        produce_refuse(produce, WIRE_INVALID_CURSOR, TEXT_AFTER_INVALID);
    } else if (err) {
        produce_refuse(produce, wire_error_of(err), "out of memory: nothing was stored");
    } else if (!produce->wait && list_is_empty(&session->produces)) {
        produce_launch(produce);
    } else {
        list_append(&session->produces, &produce->link);
        produces_advance(session);
    }
}

// BUSY is what clients send again after.
void produces_deny(struct session *session)
{
    enum wire_error error = session->denied ? session->denied->code : WIRE_BUSY;
    struct list_node *link;
    while ((link = list_first(&session->produces)) != NULL) {
        produce_refuse(container_of(link, struct produce, link), error,
                       "nothing was stored: what this token may do has changed; send it again");
        produces_refuse_next(session);
    }
}

void produces_close(struct session *session)
{
    struct list_node *link;
    while ((link = list_first(&session->produces)) != NULL) {
        produce_end(container_of(link, struct produce, link));
    }
    while ((link = list_first(&session->produces_held)) != NULL) {
        struct produce *produce = container_of(link, struct produce, link);
        replica_wait_end(produce);
        produce_end(produce);
    }
}
