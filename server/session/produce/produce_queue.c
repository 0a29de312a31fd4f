// Produces of one session are stored in the order in which they were sent. A produce that must wait
// for its parent or for `after` therefore holds up the later ones: they are in the session's queue,
// of which only the first is a waiter. Plain produces go to the store and numbered ones to the
// leader, so a produce also waits until no produce of the other kind is under way.

#include "server/session/produce/produce_queue.h"

#include <stdlib.h>

#include "proto/base/code_probe.h"
#include "server/session/node.h"
#include "server/session/produce/cause_wait.h"
#include "server/session/produce/earlier_copy.h"
#include "server/session/produce/numbered_request.h"
#include "server/session/produce/produce_check.h"
#include "server/session/produce/produce_room.h"
#include "server/session/produce/refusals.h"
#include "server/session/service_state.h"
#include "server/session/session.h"
#include "server/session/waiter.h"

enum {
    CONGESTION_POLL_MS = 10,
    REFUSES_MS = 1000,
};

// The events that a produce must come after; only for those that wait.
struct produce_wait {
    struct waiter waiter; // needs `after` and the parents
    struct version_vector after;
    struct queued_produce *queued;
};

// --- Refusing ----------------------------------------------------------------------------------

static void wait_free(struct produce_wait *wait)
{
    if (wait) {
        waiter_deinit(&wait->waiter);
        version_vector_deinit(&wait->after);
        free(wait);
    }
}

void produce_discharge(struct queued_produce *queued)
{
    struct session *session = queued->session;
    session->append_bytes -= queued->memory_bytes;
    atomic_fetch_sub_explicit(&session->service->node->append_bytes[queued->may_wait],
                              queued->memory_bytes, memory_order_relaxed);
    if (queued->needs_replicas) {
        atomic_fetch_sub(&session->service->node->view.replica_produces, 1);
    }
    if (queued->is_in_window) {
        atomic_fetch_sub(&session->service->node->view.copies.waiting_bytes, queued->memory_bytes);
    }
    session_relieve(session);
}

// Ends a produce that was not launched.
static void produce_discard(struct queued_produce *queued)
{
    list_remove(&queued->link);
    wait_free(queued->wait);
    cause_wait_remove(queued);
    earlier_copy_end(queued);
    produce_discharge(queued);
    if (queued->append) {
        free(queued);
    } else {
        numbered_request_unref(numbered_request_of(&queued->link));
    }
}

// A numbered produce stops the later ones, unless the request itself is invalid.
static void produce_refuse(struct queued_produce *queued, enum wire_error code, const char *text)
{
    if (!queued->append && code != WIRE_INVALID_CURSOR) {
        produces_break_pipeline(queued->session);
    } else if (queued->append) {
        produces_note_refusal(queued->session, &queued->append->tag.attempt, code);
    }
    session_refuse_produce(queued->session, queued->id, code, "%s", text);
    produce_discard(queued);
}

void produces_note_attempt(struct session *session, uint64_t number)
{
    session->is_run_refused &= number == session->last_attempt + 1;
    session->last_attempt = session->is_unpipelined ? 0 : number;
}

// A refusal that may have passed by the time the next request is looked at. What the client had
// sent behind it before it knew must not be stored without it, so the session goes on refusing for
// longer than an answer is on its way.
void produces_refuse_next(struct session *session)
{
    struct instant now = session->service->now;
    session->is_run_refused = session->last_attempt != 0;
    if (!session->is_unpipelined && instant_reached(session->refuses_until, now)) {
        session->refuses_until = instant_add(now, duration_ms(REFUSES_MS));
    }
}

void produces_refuse_rest(struct session *session)
{
    session->has_unsettled = !session->is_unpipelined;
}

void produces_break_pipeline(struct session *session)
{
    session->has_numbered_failed = !session->is_unpipelined;
    produces_refuse_next(session);
}

void produces_note_refusal(struct session *session, const struct lane_attempt *attempt,
                           enum wire_error code)
{
    if (code == WIRE_BUSY || lane_attempt_is_repeat(attempt)) {
        produces_refuse_next(session);
    }
}

static bool is_refused_for_good(const struct session *session)
{
    return store_refusal(session->service->node->store, NULL) == ERR_DENIED;
}

static bool is_session_allowed(struct session *session, uint64_t id)
{
    const struct cluster_view *view = &session->service->node->view;
    // Pairs with cluster_set_why_not: a node that has just joined has set its format before.
    if (!atomic_load_explicit(&view->may_produce, memory_order_acquire)) {
        struct reason why = {0};
        cluster_why_not(session->service->node, &why);
        enum wire_error error = is_refused_for_good(session) ? WIRE_REFUSED : WIRE_NOT_MEMBER;
        session_refuse_produce(session, id, error, "%s", why.text);
        produces_refuse_next(session);
        return false;
    }
    if (session->has_unsettled || !instant_reached(session->refuses_until, session->service->now)) {
        session_refuse_produce(session, id, WIRE_NOT_MEMBER, TEXT_EARLIER_REFUSED);
        return false;
    }
    return true;
}

bool produce_is_allowed(struct session *session, uint64_t id)
{
    if (!is_session_allowed(session, id)) {
        session->is_run_refused = session->last_attempt != 0;
        return false;
    }
    if (session->is_run_refused) {
        session_refuse_produce(session, id, WIRE_NOT_MEMBER, TEXT_EARLIER_REFUSED);
    }
    return !session->is_run_refused;
}

bool produce_is_allowed_numbered(struct session *session, uint64_t id)
{
    if (session->has_numbered_failed) {
        session_refuse_produce(session, id, WIRE_NO_LEADER, TEXT_PIPELINE_BROKEN);
        return false;
    }
    if (is_session_allowed(session, id)) {
        return true;
    }
    if (!is_refused_for_good(session)) {
        CODE_PROBE(true, "the node itself refuses a numbered produce, and so the later ones");
        produces_break_pipeline(session);
    }
    return false;
}

// BUSY is what clients send again after.
void produces_deny(struct session *session)
{
    enum wire_error error = session->denied ? session->denied->code : WIRE_BUSY;
    struct list_node *link;
    while ((link = list_first(&session->produces)) != NULL) {
        struct queued_produce *queued = container_of(link, struct queued_produce, link);
        produce_refuse(queued, error,
                       "nothing was stored: the token's rights have changed; send it again");
        produces_refuse_next(session);
    }
}

void produces_drop(struct session *session)
{
    struct list_node *link;
    while ((link = list_first(&session->produces)) != NULL) {
        produce_discard(container_of(link, struct queued_produce, link));
    }
}

// --- Waiting -----------------------------------------------------------------------------------

static bool waits_for_other_kind(const struct queued_produce *queued)
{
    const struct session *session = queued->session;
    return (queued->append ? session->numbered_launched : session->plain_launched) > 0;
}

static void launch_produce(struct queued_produce *queued)
{
    struct session *session = queued->session;
    struct service *service = session->service;
    session_launched(session);
    if (queued->wants_second_copy) {
        queued->is_in_window = true;
        atomic_fetch_add(&service->node->view.copies.waiting_bytes, queued->memory_bytes);
    }
    if (queued->append) {
        session->plain_launched++;
        service->in_flight++;
        queued->append->uptime_ms = service_uptime_ms(service);
        store_append(service->port, queued->append);
    } else {
        session->numbered_launched++;
        service->numbered_count++;
        list_append(&service->numbered_outbox, &queued->link);
    }
}

// While it waited the node may have been retired, or have become another.
static void launch_late(struct queued_produce *queued)
{
    bool is_allowed = queued->append ? produce_is_allowed(queued->session, queued->id)
                                     : produce_is_allowed_numbered(queued->session, queued->id);
    if (!is_allowed) {
        produce_discard(queued);
        return;
    }
    list_remove(&queued->link);
    if (!queued->append) {
        service_wake(queued->session->service); // the router may have had its turn already
    }
    launch_produce(queued);
}

// A wait is over: result as for waiter.resolve. False: the produce was refused.
static bool wait_is_settled(struct queued_produce *queued, int result)
{
    struct produce_wait *wait = queued->wait;
    const struct version_vector *here = store_port_shown(queued->session->service->port);
    if (result == ERR_CLOSED) {
        produce_refuse(queued, WIRE_SHUTTING_DOWN, "nothing was stored: " TEXT_NODE_STOPPING);
        return false;
    }
    if (result == ERR_TIMEOUT && !version_vector_includes(here, &wait->after)) {
        produce_refuse(queued, WIRE_TIMEOUT,
                       session_late_text(queued->session, "nothing was stored: " TEXT_AFTER_LATE));
        return false;
    }
    if (result == ERR_TIMEOUT) {
        queued->remarks |= REMARK_NOT_AFTER_PARENT;
    }
    wait_free(wait);
    queued->wait = NULL;
    return true;
}

static void produce_resolved(struct waiter *waiter, int result)
{
    struct produce_wait *wait = container_of(waiter, struct produce_wait, waiter);
    struct queued_produce *queued = wait->queued;
    struct session *session = queued->session;
    (void)wait_is_settled(queued, result);
    produces_advance(session);
}

static void causes_resolved(struct waiter *waiter, int result)
{
    (void)result;
    produces_advance(waiter->session);
}

// Clients of numbered events try their next address after WIRE_NO_LEADER.
static void refuse_for_space(struct queued_produce *queued)
{
    struct reason why;
    struct reason text;
    bool is_full = store_refusal(queued->session->service->node->store, &why) == ERR_FULL;
    reason_set(&text, 0, "nothing was stored: %s",
               is_full ? why.text
                       : "the disk of this node was full, and it still lacks events that must come "
                         "first; try again, or use another node");
    enum wire_error code = is_full ? WIRE_DISK_FULL : WIRE_BUSY;
    produces_refuse_next(queued->session);
    produce_refuse(queued, queued->append ? code : WIRE_NO_LEADER, text.text);
}

// The outcomes are those of cause_wait_advance. After an error, the produce is refused.
static int await_causes(struct queued_produce *queued)
{
    int result = cause_wait_advance(queued);
    if (result == 0) {
        cause_wait_remove(queued);
    } else if (result == ERR_CLOSED) {
        produces_refuse_next(queued->session);
        produce_refuse(queued, WIRE_SHUTTING_DOWN, "nothing was stored: " TEXT_NODE_STOPPING);
    } else if (result == ERR_FULL) {
        refuse_for_space(queued);
    } else if (result == ERR_TIMEOUT) {
        produce_refuse(queued, WIRE_NO_LEADER,
                       "nothing was stored: this client's previous write has not reached this node "
                       "yet; try again, or see `weir cluster status`");
    } else if (result < 0) {
        produce_refuse(queued, WIRE_BUSY, "out of memory: nothing was stored");
    }
    return result;
}

// The outcome of a step of the queue's first produce.
enum passage { PASSAGE_OPEN, PASSAGE_WAITING, PASSAGE_REFUSED };

// A produce that another member has stored needs no cursor. But the client's later produces must
// come after its events, like those after a last id.
static enum passage await_members(struct queued_produce *queued)
{
    if (earlier_copy_await_members(queued) == EARLIER_COPY_WAITING) {
        return PASSAGE_WAITING;
    }
    const struct append *append = queued->append;
    if (append->kind != APPEND_FOUND) {
        return PASSAGE_OPEN;
    }
    const struct node *node = queued->session->service->node;
    const struct last_id found = {node_identity(node)->cluster,
                                  {append->first + append->events - 1, append->actor}};
    store_clock_raise(node->store, found.id.counter);
    earlier_copy_end(queued);
    wait_free(queued->wait);
    queued->wait = NULL;
    cause_wait_remove(queued);
    if (cause_wait_add(queued, &found, causes_resolved)) {
        cause_wait_remove(queued);
    }
    return PASSAGE_OPEN;
}

static enum passage await_events(struct queued_produce *queued)
{
    const struct service *service = queued->session->service;
    struct waiter *waiter = &queued->wait->waiter;
    bool is_covered = waiter_is_covered(waiter);
    bool is_late = instant_reached(waiter->deadline, service->now);
    if (!is_covered && !is_late && !service->is_shutting_down) {
        if (waiter_is_waiting(waiter) || waiter_begin(waiter) == 0) {
            return PASSAGE_WAITING;
        }
        produce_refuse(queued, WIRE_BUSY, "out of memory: nothing was stored");
        return PASSAGE_REFUSED;
    }
    waiter_stop(waiter);
    int result = is_covered ? 0 : is_late ? ERR_TIMEOUT : ERR_CLOSED;
    return wait_is_settled(queued, result) ? PASSAGE_OPEN : PASSAGE_REFUSED;
}

static enum passage settle_earlier_copy(struct queued_produce *queued)
{
    enum wire_error error;
    struct reason reason;
    enum earlier_copy_outcome outcome = earlier_copy_settle(queued, &error, &reason);
    if (outcome != EARLIER_COPY_REFUSED) {
        return outcome == EARLIER_COPY_DONE ? PASSAGE_OPEN : PASSAGE_WAITING;
    }
    if (error == WIRE_OUT_OF_REACH || error == WIRE_UNSETTLED) {
        produces_refuse_rest(queued->session);
    } else {
        produces_refuse_next(queued->session);
    }
    produce_refuse(queued, error, reason.text);
    return PASSAGE_REFUSED;
}

static enum passage pass_first(struct queued_produce *queued)
{
    const struct session *session = queued->session;
    if (!instant_reached(session->refuses_until, session->service->now)) {
        return PASSAGE_OPEN; // to be refused now: it must not outwait the refusal before it
    }
    bool is_stopped = !queued->append && session->has_numbered_failed;
    enum passage passage = queued->earlier_copy ? await_members(queued) : PASSAGE_OPEN;
    if (passage == PASSAGE_OPEN && queued->wait && !is_stopped) {
        passage = await_events(queued);
    }
    if (passage != PASSAGE_OPEN) {
        return passage;
    }
    int outcome = queued->causes && !is_stopped ? await_causes(queued) : 0;
    if (outcome < 0) {
        return PASSAGE_REFUSED;
    }
    if (outcome == CAUSE_WAITING || waits_for_other_kind(queued)) {
        return PASSAGE_WAITING;
    }
    return queued->earlier_copy ? settle_earlier_copy(queued) : PASSAGE_OPEN;
}

// The first produce that must wait for events becomes a waiter.
void produces_advance(struct session *session)
{
    struct list_node *link;
    while ((link = list_first(&session->produces)) != NULL) {
        struct queued_produce *queued = container_of(link, struct queued_produce, link);
        enum passage passage = pass_first(queued);
        if (passage == PASSAGE_WAITING) {
            return;
        }
        if (passage == PASSAGE_OPEN) {
            launch_late(queued);
        }
    }
}

// Makes the produce wait for `after` and its parents. ERR_INVALID: `after` is not a cursor.
static int add_wait(struct queued_produce *queued, const struct request_after *after,
                    const struct produce_draft *draft)
{
    struct service *service = queued->session->service;
    struct produce_wait *wait = calloc(1, sizeof *wait);
    if (!wait) {
        return ERR_MEMORY;
    }
    waiter_init(&wait->waiter, queued->session);
    wait->waiter.resolve = produce_resolved;
    wait->queued = queued;
    queued->wait = wait; // from here on produce_discard frees it
    int err = waiter_take_after(&wait->waiter, after);
    if (err == 0) {
        err = version_vector_copy(&wait->after, &wait->waiter.need);
    }
    if (err == 0 && draft->has_parents) {
        err = version_vector_merge(&wait->waiter.need, &service->parents);
    }
    return err;
}

// Returns false if the node has begun to refuse produces since it admitted this one. It counts
// first, so that a stopping node either sees the count or refuses the produce.
static bool count_replica_produce(struct cluster_view *view)
{
    atomic_fetch_add(&view->replica_produces, 1);
    return !atomic_load(&view->refuses_produces);
}

void produce_enqueue(struct queued_produce *queued, const struct request_after *after,
                     const struct last_id *last_id, const struct produce_draft *draft)
{
    struct session *session = queued->session;
    list_init(&queued->link);
    queued->arrived = session->service->now;
    queued->remarks |= draft->has_orphans ? REMARK_NOT_AFTER_PARENT : 0;
    int err = cause_wait_add(queued, last_id, causes_resolved);
    session->append_bytes += queued->memory_bytes;
    atomic_fetch_add_explicit(&session->service->node->append_bytes[queued->may_wait],
                              queued->memory_bytes, memory_order_relaxed);
    if (queued->needs_replicas && !count_replica_produce(&session->service->node->view)) {
        produce_refuse(queued, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
        return;
    }
    bool awaits_events = after->cursor.length > 0 || draft->has_parents;
    if (!err && !awaits_events && !queued->causes && !queued->earlier_copy &&
        list_is_empty(&session->produces) && !waits_for_other_kind(queued)) {
        launch_produce(queued);
        return;
    }
    if (!err && awaits_events) {
        err = add_wait(queued, after, draft);
    }
    if (err == ERR_INVALID) {
        produce_refuse(queued, WIRE_INVALID_CURSOR, TEXT_AFTER_INVALID);
    } else if (err) {
        produces_refuse_next(session);
        produce_refuse(queued, wire_error_of(err), "out of memory: nothing was stored");
    } else {
        list_append(&session->produces, &queued->link);
        produces_advance(session);
    }
}

// --- Memory ------------------------------------------------------------------------------------

// A session takes no more of the budget than it leaves free, so a deep pipeline cannot keep other
// connections out. It is asked again when its own produces are answered.
static bool has_its_share(const struct session *session)
{
    return session->append_bytes > 0 &&
           node_is_loaded(session->service->node, true, session->append_bytes);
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
            (!is_congested &&
             !node_is_loaded(service->node, session->congested_may_wait,
                             session->congested_bytes) &&
             produce_pace_is_due(&service->node->pace, &session->pace_ticket, service->now))) {
            list_remove(link);
            session_relieve(session);
        }
    }
    if (list_is_empty(&service->congested)) {
        timer_clear(&service->timers, timer);
    }
}

// Lists the session for the timer. Returns false if there is no memory for the timer.
static bool add_congested(struct session *session, bool is_waiting, size_t length)
{
    struct service *service = session->service;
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

// Whether the indexer is too far behind, or memory for produces is used up: asked again by a timer.
static bool waits_for_node(struct session *session, bool is_waiting, size_t length)
{
    const struct node *node = session->service->node;
    return (store_is_congested(node->store) || node_is_loaded(node, is_waiting, length)) &&
           add_congested(session, is_waiting, length);
}

bool produce_may_wait(const struct session *session, const struct request *request)
{
    return request->kind == REQUEST_NUMBERED || request->produce.after.cursor.length > 0 ||
           request->produce.replicas > 1 || !list_is_empty(&session->produces) ||
           session->numbered_launched > 0 || earlier_copy_is_possible(session, &request->produce);
}

bool produce_wants_second_copy(const struct service *service, const struct request *request)
{
    return request->kind == REQUEST_PRODUCE && request->produce.replicas == 0 &&
           !service->node->has_one_replica &&
           atomic_load_explicit(&service->node->view.members, memory_order_relaxed) > 1;
}

// The node bounds the queue of a burst, so that no produce waits long for its second copy. The
// session is asked again when its own produces are answered.
static bool fills_window(const struct session *session, const struct request *request,
                         size_t length)
{
    const struct second_copies *copies = &session->service->node->view.copies;
    return session->append_bytes > 0 && produce_wants_second_copy(session->service, request) &&
           step_period_is_good(atomic_load(&copies->step_period)) &&
           atomic_load(&copies->waiting_bytes) + length > atomic_load(&copies->window_bytes);
}

bool produce_must_wait(struct session *session, const struct request *request)
{
    struct bytes events =
        request->kind == REQUEST_NUMBERED ? request->numbered.events : request->produce.events;
    size_t length =
        events.length + (request->kind == REQUEST_NUMBERED ? request->numbered.steps.length : 0);
    if (session->append_bytes > 0 && session->append_bytes + length > SESSION_APPEND_BYTES_MAX) {
        return true;
    }
    if (request->kind == REQUEST_NUMBERED ? has_its_share(session)
                                          : fills_window(session, request, length)) {
        return true;
    }
    // Parents are looked for in advance only when there is no room to wait for them.
    const struct service *service = session->service;
    bool is_waiting =
        produce_may_wait(session, request) ||
        (node_is_loaded(service->node, true, length) && produce_lacks_parent(service, events));
    return waits_for_node(session, is_waiting, length) ||
           (events.length > 0 && !service->is_shutting_down &&
            produce_pace_delays(&service->node->pace, &session->pace_ticket, events.length,
                                service->now) &&
            add_congested(session, false, 0));
}

int produce_room_check(struct session *session, const struct request *request, size_t length)
{
    if (!waits_for_node(session, produce_may_wait(session, request), length)) {
        return 0;
    }
    session->is_saturated = true;
    return SESSION_SATURATED;
}

bool session_waits_for_cluster(const struct session *session)
{
    if (!list_is_empty(&session->congested_link)) {
        return session->congested_may_wait;
    }
    return !list_is_empty(&session->produces) || !list_is_empty(&session->produces_held) ||
           session->numbered_launched > 0;
}
