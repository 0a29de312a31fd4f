// Finishes the router's requests, or puts them back among the waiting ones.

#include <assert.h>

#include "server/numbered/request_list.h"
#include "server/numbered/router_state.h"
#include "server/session/node.h"
#include "server/session/produce/numbered.h"
#include "server/session/session.h"

enum { TRIMS_PATIENCE_MS = 1000 }; // for which a barrier waits even if its node does not gain

void router_finish_request(struct router *router, struct numbered_request *request)
{
    if (request->pipeline && request->is_handed) {
        request->pipeline->handed_count--;
    }
    list_remove(&request->queued.link);
    list_append(&router->finished, &request->queued.link);
}

void router_fail_request(struct router *router, struct numbered_request *request,
                         enum wire_error error, struct bytes text)
{
    // A barrier stores nothing, so it can always be repeated.
    request->error = request->is_barrier && error == WIRE_UNKNOWN_OUTCOME ? WIRE_NO_LEADER : error;
    request->text = strndup(text.length > 0 ? (const char *)text.data : "", text.length);
    if (numbered_request_stops_others(request) && numbered_error_breaks(error)) {
        request->pipeline->is_broken = true;
        router->has_broken_pipeline = true;
    }
    router_finish_request(router, request);
}

void router_fail_because(struct router *router, struct numbered_request *request,
                         enum wire_error error, const char *cause)
{
    struct reason text;
    if (request->is_barrier) {
        reason_set(&text, 0, "a linearizable read is not possible now: %s", cause);
    } else if (error == WIRE_UNKNOWN_OUTCOME) {
        reason_set(&text, 0,
                   "the events may or may not be stored: %s. Repeat the produce with the same key "
                   "or sequence to find out",
                   cause);
    } else {
        reason_set(&text, 0, "nothing was stored: %s", cause);
    }
    router_fail_request(router, request, error, bytes_of_text(text.text));
}

void router_fail_waiting(struct router *router, enum wire_error error, const char *cause)
{
    LIST_FOR_EACH(&router->waiting, link)
    {
        router_fail_because(router, numbered_request_of(link), error, cause);
    }
}

bool router_fail_if_broken(struct router *router, struct numbered_request *request)
{
    if (!numbered_request_stops_others(request) || !request->pipeline->is_broken) {
        return false;
    }
    request->error = WIRE_NO_LEADER;
    request->text = strdup(TEXT_PIPELINE_BROKEN);
    router_finish_request(router, request);
    return true;
}

// The first loop's port holds every head already, so its own sessions are answered at once.
void router_return_finished(struct router *router)
{
    struct service *service = router->service;
    struct list_node own;
    list_init(&own);
    LIST_FOR_EACH(&router->finished, link)
    {
        router->requests_count--;
        if (numbered_request_of(link)->queued.session->service == service) {
            list_remove(link);
            list_append(&own, link);
        }
    }
    if (!list_is_empty(&router->finished)) {
        mailbox_return_numbered(service->node, &router->finished);
    }
    numbered_answer_all(&own);
}

// The chain at the leader has stopped the later requests of its connection, and is_held_back keeps
// it here until they are back too.
void router_put_back(struct router *router, struct numbered_request *request)
{
    assert(request->is_handed);
    request->is_handed = false;
    if (request->pipeline) {
        request->pipeline->handed_count--;
        router->has_broken_pipeline |= request->pipeline->is_broken;
    }
    request_list_insert(&router->put_back, request);
}

// Whether the answer promises that this node no longer shows the events of the trims up to the
// head.
static bool needs_trims(const struct numbered_request *request)
{
    struct bytes rest = request->steps;
    struct step step;
    while (rest.length > 0 && step_next(&rest, &step) == 0) {
        if (step.kind == STEP_TRIM_LENGTH || step.kind == STEP_TRIM_BEFORE ||
            step.kind == STEP_DELETE || part_kind_is_trim(step.kind)) {
            return true;
        }
    }
    return request->is_barrier;
}

// A node that does not gain on the trims may never get ahead of them, so each further wait must be
// less than half as long as the last. Returns whether the request waits.
static bool raise_head(struct numbered_request *request, struct event_id held, uint64_t trim)
{
    uint64_t lag = trim > held.counter ? trim - held.counter : 0;
    if (lag == 0 || (request->trims_lag != 0 && lag >= request->trims_lag / 2) ||
        !needs_trims(request)) {
        return false;
    }
    request->trims_lag = lag;
    request->head.counter = trim;
    return true;
}

// A barrier stores nothing, so it can fail instead of showing trimmed events. Under constant trims
// a healthy node is often a few of them behind, and cannot halve that lag, so it gets some time.
static void wait_or_fail(struct router *router, struct numbered_request *barrier,
                         struct event_id held, uint64_t trim)
{
    if (!instant_reached(instant_add(barrier->waiting_since, duration_ms(TRIMS_PATIENCE_MS)),
                         router->service->now)) {
        barrier->trims_lag = 0;
    }
    if (raise_head(barrier, held, trim)) {
        list_remove(&barrier->queued.link);
        list_append(&router->judged, &barrier->queued.link);
    } else {
        router_fail_because(
            router, barrier, WIRE_NO_LEADER,
            "this node lags, and does not catch up with the trims; use another one");
    }
}

// A trim below the head may have arrived as a hole, so its events are visible until the trim that
// replaced it is here. That one may be replaced too.
enum trims_wait router_await_trims(struct router *router, struct numbered_request *request,
                                   struct event_id held)
{
    struct version_entry head = {.actor = held.actor, .counter = held.counter};
    const struct version_vector series = {.entries = &head, .count = 1};
    if ((!request->is_barrier && request->steps_count == 0) ||
        !store_port_may_lack_successors(router->service->port, &series)) {
        return TRIMS_NO_WAIT;
    }
    struct version_vector missing = {0};
    int err = store_missing_removals(router->service->node->store, &missing);
    uint64_t trim = version_vector_get(&missing, held.actor);
    version_vector_deinit(&missing);
    if (err) {
        return TRIMS_WAIT_FIRST; // the next turn tries again
    }
    if (request->is_barrier && trim > held.counter) {
        wait_or_fail(router, request, held, trim);
        return TRIMS_WAIT_LAST;
    }
    if (!raise_head(request, held, trim)) {
        return TRIMS_NO_WAIT;
    }
    // The answers to produces keep their order. The later requests begin their waits now too, or
    // each of them would add the whole lag.
    LIST_FOR_EACH(&router->judged, link)
    {
        struct numbered_request *later = numbered_request_of(link);
        if (later->head.actor == held.actor && later->head.counter <= held.counter) {
            (void)raise_head(later, held, trim);
        }
    }
    return TRIMS_WAIT_FIRST;
}

// The protocol promises NO_LEADER to a native client without FEATURE_ACCOUNTED.
static enum wire_error full_error(const struct numbered_request *request)
{
    bool is_plain_client = numbered_request_stops_others(request) &&
                           !(request->queued.session->features & FEATURE_ACCOUNTED);
    return is_plain_client ? WIRE_NO_LEADER : WIRE_DISK_FULL;
}

int router_find_refusal(const struct router *router, struct reason *cause_out)
{
    struct reason why;
    int refusal = store_refusal(router->service->node->store, &why);
    if (refusal != 0) {
        reason_set(cause_out, 0, "at this node, %s. Use another node", why.text);
    }
    return refusal;
}

void router_refuse_if_full(struct router *router)
{
    struct reason cause;
    int refusal = router_find_refusal(router, &cause);
    if (refusal == 0) {
        return;
    }
    LIST_FOR_EACH(&router->waiting, link)
    {
        struct numbered_request *request = numbered_request_of(link);
        if (!request->is_barrier) {
            router_fail_because(router, request,
                                refusal == ERR_FULL ? full_error(request) : WIRE_NO_LEADER,
                                cause.text);
        }
    }
}

uint64_t router_highest_counter(const struct service *service)
{
    uint64_t held = version_vector_highest(store_port_vector(service->port));
    uint64_t skipped = atomic_load(&service->node->causes.skipped);
    return held > skipped ? held : skipped;
}
