// A request is in one of four places: it waits for a leader, it is handed to a leader, it waits for
// the head that the leader has named, or it is finished. It goes back to its place among the
// waiting requests only if it is certain that no leader has stored it, or ever will. A waiting
// request fails as "not stored"; once it has left this node, a failure of the router's own is
// "unknown".
//
// This node's leader service is reached through a link with the id 0, so that both ways share the
// limits and the timeouts. A link does not copy requests: the network takes them when it can send.

#include "server/numbered/router.h"

#include <assert.h>

#include "proto/base/prefetch.h"
#include "proto/model/numbered/transaction.h"
#include "server/numbered/jobs.h"
#include "server/numbered/request_list.h"
#include "server/numbered/router_state.h"
#include "server/session/node.h"
#include "server/session/produce/numbered.h"
#include "server/session/produce/numbered_request.h"
#include "server/session/produce/produce_check.h"
#include "server/session/produce/transaction_check.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

enum { ROUTER_TICK_MS = 100 }; // timeouts are checked at least so often
enum { STEPS_PER_SECOND_MIN = 1000 };

#define NO_TOKEN UINT64_MAX

// A request that was handed to a leader, until its result comes.
struct handed {
    struct numbered_request *request; // NULL: it has timed out
    struct instant started_at;        // see timeout_start
    struct duration waited; // for a leader; results for other connections do not give it back
    uint32_t bytes;
    uint32_t steps_count;
    bool is_used;
};

struct router_link {
    struct list_node link; // of the router's
    struct router *router;
    uint64_t id;
    struct jobs *jobs; // the other node's requests

    // This node's requests.
    struct handed *handed; // JOBS_MAX, indexed by token; allocated at the first use
    uint64_t token_next;
    uint64_t token_oldest;  // no request before it is live
    uint64_t token_unsent;  // tokens from here to token_next have not left this node
    uint64_t token_chain;   // begins the current chain
    uint64_t token_refused; // the leader judges no chained request after it; or NO_TOKEN
    uint32_t count;         // of used entries
    uint32_t live_count;    // of those that have not timed out
    size_t bytes;
    size_t steps_count;
    // Why the chain broke, or 0. Nothing is handed over until all results have come.
    enum wire_error chain_error;
    struct reason chain_text;
    struct instant progress_at;
    struct numbered_request *taken; // keeps the views of the last message valid
};

// --- Requests at a leader ----------------------------------------------------------------------

static struct handed *handed_at(const struct router_link *link, uint64_t token)
{
    return &link->handed[token % JOBS_MAX];
}

static void handed_release(struct router_link *link, struct handed *handed)
{
    link->count--;
    link->live_count -= handed->request != NULL;
    link->bytes -= handed->bytes;
    link->steps_count -= handed->steps_count;
    if (link->count == 0) {
        link->chain_error = 0;
        link->token_refused = NO_TOKEN;
    }
    *handed = (struct handed){0};
}

// The link must have a request that has not timed out.
static uint64_t oldest_live(struct router_link *link)
{
    assert(link->live_count > 0);
    if (link->token_next - link->token_oldest > JOBS_MAX) {
        link->token_oldest = link->token_next - JOBS_MAX;
    }
    while (!handed_at(link, link->token_oldest)->request) {
        link->token_oldest++;
    }
    return link->token_oldest;
}

// The entry of a sent request stays in use, because the leader still counts it.
static void abandon_request(struct router_link *link, uint64_t token, bool repeats_barrier,
                            const char *cause)
{
    struct handed *handed = handed_at(link, token);
    struct numbered_request *request = handed->request;
    if (token >= link->token_unsent) {
        assert(token == link->token_unsent);
        link->token_unsent++;
        handed_release(link, handed);
        router_put_back(link->router, request);
        return;
    }
    handed->request = NULL;
    link->live_count--;
    if ((request->is_barrier && repeats_barrier) ||
        (request->pipeline && token > link->token_refused)) {
        router_put_back(link->router, request);
        return;
    }
    if (request->pipeline) {
        request->pipeline->is_given_up = true;
    }
    router_fail_because(link->router, request, WIRE_UNKNOWN_OUTCOME, cause);
}

static void abandon_requests(struct router_link *link, const char *cause)
{
    while (link->live_count > 0) {
        abandon_request(link, oldest_live(link), true, cause);
    }
}

// The first refusal names the cause, and the following ones only the chain.
static void pause_term(struct router *router, struct ballot ballot, struct bytes text)
{
    if (ballot_equal(router->refusing, ballot) &&
        !instant_reached(router->refusing_until, router->service->now)) {
        return;
    }
    router->refusing = ballot;
    router->refusing_until = instant_add(router->service->now, duration_ms(ROUTER_PAUSE_MS));
    reason_set(&router->refusal, 0, "%.*s", (int)text.length,
               text.length > 0 ? (const char *)text.data : "");
}

// `cause` is the error that broke the chain.
static void take_error(struct router_link *link, struct numbered_request *request,
                       const struct peer_judged *judged, enum wire_error cause)
{
    struct router *router = link->router;
    if (judged->error != WIRE_NO_LEADER) {
        router_fail_request(router, request, (enum wire_error)judged->error, judged->text);
        return;
    }
    if (request->pipeline && link->count > 0 && judged->token < link->token_refused) {
        link->token_refused = judged->token;
    }
    // A native produce goes to the leader again, because it may be a repeat, which needs no space.
    if (cause == WIRE_DISK_FULL && request->fails_alone) {
        router_fail_request(router, request, WIRE_DISK_FULL, bytes_of_text(link->chain_text.text));
        return;
    }
    // Other causes concern one request, and the term goes on.
    if (cause == WIRE_NO_LEADER || cause == WIRE_UNKNOWN_OUTCOME) {
        pause_term(router, request->ballot, judged->text);
    }
    router_put_back(router, request);
}

static struct event_id held_of(const struct router *router, const struct numbered_request *request)
{
    const struct version_vector *vector = store_port_vector(router->service->port);
    return (struct event_id){.counter = version_vector_get(vector, request->head.actor),
                             .actor = request->head.actor};
}

// The time that the request has spent so far counts, unless other requests were answered meanwhile.
static void begin_wait_for_head(struct router *router, const struct numbered_request *request)
{
    struct instant start = instant_reached(router->answered_at, request->waiting_since)
                               ? request->waiting_since
                               : router->answered_at;
    router->held = held_of(router, request);
    router->held_at =
        instant_earlier(router->service->now,
                        instant_add(start, node_timeout(router->service->node, ROUTER_GRACE_MS)));
}

static void take_verdict(struct router *router, struct numbered_request *request,
                         const struct peer_judged *judged)
{
    if (numbered_request_stops_others(request) && request->pipeline->is_given_up) {
        router_fail_because(router, request, WIRE_UNKNOWN_OUTCOME,
                            "an earlier produce on this connection has timed out");
        return;
    }
    request->verdict = judged->verdict;
    request->head = judged->head;
    if (request->steps_count > 0) {
        memcpy(request->results, judged->results.data, judged->results.length);
    }
    if (list_is_empty(&router->judged)) {
        begin_wait_for_head(router, request);
    }
    router->judged_bytes += request->events.length;
    list_append(&router->judged, &request->queued.link);
}

// Whether an older request still waits. The verdict of `request` does not move that one up.
static bool has_overtaken(struct router *router, const struct numbered_request *request)
{
    struct list_node *waiting = list_first(&router->waiting);
    struct list_node *returned = list_first(&router->put_back);
    return (waiting && numbered_request_of(waiting)->serial < request->serial) ||
           (returned && numbered_request_of(returned)->serial < request->serial);
}

static void note_result(struct router_link *link, const struct numbered_request *request,
                        const struct peer_judged *judged)
{
    struct router *router = link->router;
    link->progress_at = router->service->now;
    if (!numbered_error_breaks((enum wire_error)judged->error)) {
        if (!request || !has_overtaken(router, request)) {
            router->verdict_at = router->service->now;
            reason_clear(&router->refusal);
        }
    } else if (link->chain_error == 0) {
        link->chain_error = (enum wire_error)judged->error;
        reason_set(&link->chain_text, 0, "%.*s", (int)judged->text.length,
                   judged->text.length > 0 ? (const char *)judged->text.data : "");
    }
}

// Each step must have a result, and the conflict of a transaction must name a part.
static bool has_sound_results(const struct numbered_request *request,
                              const struct peer_judged *judged)
{
    return judged->results.length == numbered_results_length(request) &&
           (judged->verdict.outcome != OUTCOME_CONFLICT || !steps_are_transaction(request->steps) ||
            transaction_failed_part(judged->results) < request->steps_count);
}

static int take_result(struct router_link *link, const struct peer_judged *judged)
{
    struct router *router = link->router;
    uint64_t token = judged->token;
    if (token >= link->token_unsent || link->token_next - token > JOBS_MAX ||
        !handed_at(link, token)->is_used) {
        return ERR_INVALID;
    }
    struct numbered_request *request = handed_at(link, token)->request;
    if (request && !judged->error && !has_sound_results(request, judged)) {
        return ERR_INVALID;
    }
    note_result(link, request, judged);
    enum wire_error cause = link->chain_error; // the last release clears it
    handed_release(link, handed_at(link, token));
    if (request && judged->error) {
        take_error(link, request, judged, cause);
    } else if (request) {
        take_verdict(router, request, judged);
    }
    return 0;
}

static void take_local_results(struct router *router)
{
    struct peer_judged judged;
    while (jobs_take_result(router->local->jobs, &judged)) {
        int err = take_result(router->local, &judged);
        assert(err == 0);
    }
}

static struct peer_numbered message_of(const struct router_link *link, uint64_t token)
{
    const struct numbered_request *request = handed_at(link, token)->request;
    return (struct peer_numbered){
        .token = token,
        .flags = (request->is_barrier ? NUMBERED_BARRIER : 0u) |
                 (request->pipeline ? NUMBERED_CHAINED : 0u) |
                 (token == link->token_chain ? NUMBERED_NEW_CHAIN : 0u),
        .ballot = request->ballot,
        .clock = request->clock,
        .conditions = request->conditions,
        .events_count = request->events_count,
        .events = request->events,
        .steps = request->steps,
    };
}

// --- Handing over ------------------------------------------------------------------------------

static struct router_link *leader_link(const struct router *router, const struct router_view *view)
{
    if (view->series->phase == SERIES_LEADING) {
        return router->local;
    }
    return view->series->phase == SERIES_FOLLOWING ? view->link : NULL;
}

static bool has_room(const struct router_link *link, const struct numbered_request *request)
{
    return link->chain_error == 0 && !handed_at(link, link->token_next)->is_used &&
           jobs_have_room(link->count, link->bytes, request->events.length + request->steps.length);
}

// Whether earlier requests of its connection are under way in another term or over another link.
// They may still fail, so the request waits for their results.
static bool is_held_back(const struct numbered_request *request, const struct router_link *link,
                         struct ballot ballot)
{
    const struct numbered_pipeline *pipeline = request->pipeline;
    return pipeline && pipeline->handed_count > 0 &&
           (pipeline->link != link->id || !ballot_equal(pipeline->ballot, ballot));
}

// The wait for a leader counts towards the timeout of a request, unless verdicts came meanwhile.
static struct instant timeout_start(const struct router *router,
                                    const struct numbered_request *request)
{
    struct instant start = router->service->now;
    start.ns -= node_timeout(router->service->node, ROUTER_TIMEOUT_MS - ROUTER_GRACE_MS).ns;
    start = instant_reached(start, request->waiting_since) ? request->waiting_since : start;
    return instant_reached(start, router->verdict_at) ? router->verdict_at : start;
}

static void hand_over(struct router_link *link, struct numbered_request *request)
{
    struct router *router = link->router;
    uint64_t token = link->token_next++;
    struct handed *handed = handed_at(link, token);
    *handed = (struct handed){
        .request = request,
        .started_at = timeout_start(router, request),
        .bytes = (uint32_t)(request->events.length + request->steps.length),
        .steps_count = request->steps_count,
        .is_used = true,
    };
    if (!request->pipeline || request->pipeline->handed_count == 0) {
        handed->waited.ns = router->service->now.ns - handed->started_at.ns;
    }
    if (link->count++ == 0) {
        link->token_chain = token;
    }
    if (link->live_count++ == 0) {
        link->progress_at = handed->started_at;
    }
    link->bytes += handed->bytes;
    link->steps_count += handed->steps_count;
    list_remove(&request->queued.link);
    request->is_handed = true;
    if (request->pipeline) {
        request->pipeline->handed_count++;
        request->pipeline->ballot = request->ballot;
        request->pipeline->link = link->id;
    }
    if (link != router->local) {
        return;
    }
    struct peer_numbered numbered = message_of(link, token);
    link->token_unsent = link->token_next;
    const struct produce_draft draft = {.name = request->name, .steps_count = request->steps_count};
    if (jobs_submit(link->jobs, &numbered, &draft, request, NULL)) {
        handed_release(link, handed);
        router_fail_because(router, request, WIRE_BUSY, TEXT_NO_MEMORY);
    }
}

bool router_collect(struct router *router)
{
    struct service *service = router->service;
    struct list_node requests;
    list_init(&requests);
    mailbox_take_numbered(service->node, &requests);
    list_append_all(&requests, &service->numbered_outbox);
    LIST_FOR_EACH(&requests, link)
    {
        struct numbered_request *request = numbered_request_of(link);
        request->waiting_since.ns = service->now.ns - request->queued.causes_waited.ns;
        request->serial = ++router->serial;
        if (request->queued.causes_waited.ns > 0) {
            router->backdated_serial = request->serial;
        }
        router->requests_count++;
        (void)router_fail_if_broken(router, request);
    }
    router_gate_take_sample(router);
    list_append_all(&router->waiting, &requests);
    request_list_merge(&router->waiting, &router->put_back);
    return !list_is_empty(&router->waiting);
}

bool router_is_idle(const struct router *router)
{
    return router->requests_count == 0 && !jobs_have_results(router->local->jobs);
}

void router_pause(struct router *router)
{
    router->is_paused = true;
}

bool router_has_open_requests(const struct router *router)
{
    LIST_FOR_EACH(&router->links, node)
    {
        const struct router_link *link = container_of(node, struct router_link, link);
        if (link->live_count > 0 || !jobs_are_idle(link->jobs)) {
            return true;
        }
    }
    return !list_is_empty(&router->judged);
}

static bool is_refusing(const struct router *router, const struct router_view *view)
{
    return ballot_equal(router->refusing, view->series->ballot) &&
           !instant_reached(router->refusing_until, router->service->now);
}

void router_hand_over(struct router *router, const struct router_view *view)
{
    struct router_link *link = leader_link(router, view);
    if (!link || list_is_empty(&router->waiting) || router->is_paused ||
        is_refusing(router, view)) {
        return;
    }
    if (link != router->local) {
        router_refuse_if_full(router);
    }
    if (!link->handed && !(link->handed = calloc(JOBS_MAX, sizeof *link->handed))) {
        router_fail_waiting(router, WIRE_BUSY, TEXT_NO_MEMORY);
        return;
    }
    router_gate_open(router, &view->backlog, true);
    uint64_t clock = router_highest_counter(router->service);
    LIST_FOR_EACH(&router->waiting, node)
    {
        struct numbered_request *request = numbered_request_of(node);
        prefetch_ahead(node, node->next, sizeof *request);
        if (router_fail_if_broken(router, request) ||
            is_held_back(request, link, view->series->ballot) ||
            router_gate_stops(router, request, &view->backlog, link->bytes == 0)) {
            continue;
        }
        if (!has_room(link, request)) {
            break;
        }
        request->ballot = view->series->ballot;
        request->clock = clock;
        hand_over(link, request);
    }
}

// --- Heads and timeouts ------------------------------------------------------------------------

// The extra time for a working leader, which may still be busy with `bytes` of events.
static int64_t allowance_ms(const struct router *router, const struct router_view *view,
                            size_t bytes)
{
    int64_t slow_ms = node_timeout_ms(router->service->node, ROUTER_SLOW_VOTERS_MS);
    return (int64_t)(bytes * ROUTER_MS_PER_MIB / MIB) +
           (view->series->has_slow_voters ? slow_ms : 0);
}

static bool is_late(const struct router *router, struct instant progress_at, int64_t extra_ms)
{
    int64_t timeout_ms = node_timeout_ms(router->service->node, ROUTER_TIMEOUT_MS);
    struct instant deadline = instant_add(progress_at, duration_ms(timeout_ms + extra_ms));
    return instant_reached(deadline, router->service->now);
}

static void finish_held(struct router *router)
{
    LIST_FOR_EACH(&router->judged, link)
    {
        struct numbered_request *request = numbered_request_of(link);
        struct event_id held = held_of(router, request);
        if (held.counter >= request->head.counter &&
            !version_vector_covers(store_port_shown(router->service->port), request->head)) {
            return; // it waits for its causes, so later slots are no progress
        }
        if (held.counter != router->held.counter || held.actor != router->held.actor) {
            router->held = held;
            router->held_at = router->service->now;
        }
        if (held.counter < request->head.counter) {
            return;
        }
        enum trims_wait wait = router_await_trims(router, request, held);
        if (wait == TRIMS_WAIT_FIRST) {
            return;
        }
        if (wait == TRIMS_WAIT_LAST) {
            continue;
        }
        router->judged_bytes -= request->events.length;
        router->answered_at = router->service->now;
        router_finish_request(router, request);
    }
}

// A follower that cannot store will not get the head, so its barriers need not wait for the
// timeout.
static void fail_barriers_if_full(struct router *router, const struct router_view *view)
{
    struct list_node *first = list_first(&router->judged);
    struct reason cause;
    if (!first || !numbered_request_of(first)->is_barrier ||
        view->series->phase != SERIES_FOLLOWING || router_find_refusal(router, &cause) == 0) {
        return;
    }
    LIST_FOR_EACH(&router->judged, link)
    {
        struct numbered_request *request = numbered_request_of(link);
        if (request->is_barrier && held_of(router, request).counter < request->head.counter) {
            router_fail_because(router, request, WIRE_NO_LEADER, cause.text);
        }
    }
}

// A reply with a cursor promises that this node holds the events. Redis replies have no cursor, and
// their clients cannot repeat a write safely, so they get the verdict.
static void give_up_on_heads(struct router *router, const char *cause)
{
    LIST_FOR_EACH(&router->judged, link)
    {
        struct numbered_request *request = numbered_request_of(link);
        if (request->fails_alone) {
            missing_causes_note_relayed(router->service, request->head);
            router_finish_request(router, request);
            continue;
        }
        if (request->pipeline) {
            request->pipeline->is_given_up = true;
        }
        router_fail_because(router, request, WIRE_UNKNOWN_OUTCOME, cause);
    }
    router->judged_bytes = 0;
}

// Requests that wait behind others at the leader depend on the timeout of those.
static void expire_waiting(struct router *router, const struct router_view *view)
{
    const struct router_link *current = leader_link(router, view);
    if ((current && current->live_count > 0) || !is_late(router, router->verdict_at, 0)) {
        return;
    }
    const char *cause = current ? "the leader has not answered earlier requests; see `weir cluster "
                                  "status`"
                                : view->why_not->text;
    bool is_refused = current && router->refusal.text[0] != '\0' &&
                      ballot_equal(router->refusing, view->series->ballot);
    LIST_FOR_EACH(&router->waiting, link)
    {
        struct numbered_request *request = numbered_request_of(link);
        if (!is_late(router, request->waiting_since, 0)) {
            if (request->serial < router->backdated_serial) {
                continue;
            }
            return;
        }
        if (is_refused) {
            router_fail_request(router, request, WIRE_NO_LEADER,
                                bytes_of_text(router->refusal.text));
        } else {
            router_fail_because(router, request, WIRE_NO_LEADER, cause);
        }
    }
}

// Each request has its own time, which every result on the link restarts.
static void expire_handed(struct router_link *link, const struct router_view *view)
{
    static const char LATE[] = "the leader has not answered in time";
    struct router *router = link->router;
    bool is_current = link == leader_link(router, view);
    // A step has few bytes, but the leader may have to read its rows from the disk.
    int64_t steps_ms = (int64_t)(link->steps_count / STEPS_PER_SECOND_MIN) * 1000;
    int64_t extra_ms = is_current ? allowance_ms(router, view, link->bytes) + steps_ms : 0;
    struct instant grace_end =
        instant_add(link->progress_at, node_timeout(router->service->node, ROUTER_GRACE_MS));
    if (link->live_count == 0 || !instant_reached(grace_end, router->service->now)) {
        return;
    }
    for (uint64_t token = oldest_live(link); token < link->token_unsent; token++) {
        const struct handed *handed = handed_at(link, token);
        struct instant restart = {link->progress_at.ns - handed->waited.ns};
        if (handed->request && is_late(router, handed->started_at, extra_ms) &&
            is_late(router, restart, extra_ms)) {
            abandon_request(link, token, !is_current, LATE);
        }
    }
    // Requests that have not left go back together, so that none overtakes another.
    if (link->live_count > 0 && oldest_live(link) >= link->token_unsent &&
        is_late(router, handed_at(link, link->token_oldest)->started_at, extra_ms) &&
        is_late(router, link->progress_at, extra_ms)) {
        abandon_requests(link, LATE);
    }
}

static void apply_timeouts(struct router *router, const struct router_view *view)
{
    int64_t extra_ms =
        leader_link(router, view) ? allowance_ms(router, view, router->judged_bytes) : 0;
    if (!list_is_empty(&router->judged) && is_late(router, router->held_at, extra_ms)) {
        give_up_on_heads(router,
                         "the leader has answered, but this node has not received the newest "
                         "numbered events, or their causes");
    }
    LIST_FOR_EACH(&router->links, node)
    {
        expire_handed(container_of(node, struct router_link, link), view);
    }
    request_list_merge(&router->waiting, &router->put_back);
    expire_waiting(router, view);
}

static void timer_expired(struct timer *timer)
{
    service_wake(container_of(timer, struct router, timer)->service);
}

void router_finish(struct router *router, const struct router_view *view)
{
    struct service *service = router->service;
    take_local_results(router);
    bool has_put_back = !list_is_empty(&router->put_back);
    finish_held(router);
    fail_barriers_if_full(router, view);
    apply_timeouts(router, view);
    if (router->has_broken_pipeline) {
        LIST_FOR_EACH(&router->waiting, link)
        {
            (void)router_fail_if_broken(router, numbered_request_of(link));
        }
        router->has_broken_pipeline = false;
    }
    if ((has_put_back || !list_is_empty(&router->finished)) && !list_is_empty(&router->waiting)) {
        service_wake(service); // there may be room for them now
    }
    router_return_finished(router);
    if (router->requests_count > 0 && !timer_is_set(&router->timer) &&
        timer_set(&service->timers, &router->timer,
                  instant_add(service->now, duration_ms(ROUTER_TICK_MS)))) {
        service_wake(service);
    }
}

// --- Links -------------------------------------------------------------------------------------

struct router_link *router_link_new(struct router *router, uint64_t id)
{
    struct router_link *link = calloc(1, sizeof *link);
    if (!link || !(link->jobs = jobs_new(router->leader))) {
        free(link);
        return NULL;
    }
    link->router = router;
    link->id = id;
    link->token_refused = NO_TOKEN;
    list_init(&link->link);
    list_append(&router->links, &link->link);
    return link;
}

void router_link_close(struct router_link *link)
{
    if (!link) {
        return;
    }
    abandon_requests(link, "the link to the leader has ended");
    jobs_close(link->jobs);
    numbered_request_unref(link->taken);
    list_remove(&link->link);
    free(link->handed);
    free(link);
}

// Members may differ in their limit for the data of an event, so only the ceiling is checked here.
static int receive_request(struct router_link *link, const struct peer_numbered *numbered,
                           const char *refusal, struct reason *reason)
{
    const struct produce_input input = {
        .events = numbered->events,
        .count = numbered->events_count,
        .steps = numbered->steps,
        .data_bytes_max = EVENT_DATA_BYTES_CEILING,
    };
    struct produce_draft draft = {0};
    struct service *service = link->router->service;
    if (!(numbered->flags & NUMBERED_BARRIER) &&
        (steps_are_transaction(input.steps)
             ? transaction_check(service, &input, &numbered->conditions, &draft, reason)
             : produce_check_numbered(service, &input, &numbered->conditions, &draft, reason))) {
        return ERR_INVALID;
    }
    int err = jobs_submit(link->jobs, numbered, &draft, NULL, refusal);
    if (err == ERR_LIMIT) {
        return reason_set(reason, ERR_INVALID, "too many numbered produces are under way");
    }
    return err;
}

int router_link_receive(struct router_link *link, const struct peer_message *message,
                        const char *refusal, struct reason *reason)
{
    assert(message->kind == PEER_NUMBERED || message->kind == PEER_JUDGED);
    if (message->kind == PEER_NUMBERED) {
        return receive_request(link, &message->numbered, refusal, reason);
    }
    if (take_result(link, &message->judged)) {
        return reason_set(reason, ERR_INVALID,
                          "a verdict came for a request that is not open, or has other steps");
    }
    return 0;
}

bool router_link_has_message(const struct router_link *link)
{
    return link->token_unsent < link->token_next || jobs_have_results(link->jobs);
}

bool router_link_take_message(struct router_link *link, struct peer_message *message_out)
{
    numbered_request_unref(link->taken);
    link->taken = NULL;
    if (jobs_take_result(link->jobs, &message_out->judged)) {
        message_out->kind = PEER_JUDGED;
        return true;
    }
    if (link->token_unsent == link->token_next) {
        return false;
    }
    uint64_t token = link->token_unsent++;
    link->taken = numbered_request_ref(handed_at(link, token)->request);
    message_out->kind = PEER_NUMBERED;
    message_out->numbered = message_of(link, token);
    return true;
}

// --- Life --------------------------------------------------------------------------------------

int router_new(struct service *service, struct leader *leader, struct router **router_out)
{
    struct router *router = calloc(1, sizeof *router);
    if (!router) {
        return ERR_MEMORY;
    }
    router->service = service;
    router->leader = leader;
    router->timer.expired = timer_expired;
    router->verdict_at = service->now;
    router->answered_at = service->now;
    list_init(&router->links);
    list_init(&router->put_back);
    list_init(&router->waiting);
    list_init(&router->judged);
    list_init(&router->finished);
    router->local = router_link_new(router, 0);
    if (!router->local) {
        free(router);
        return ERR_MEMORY;
    }
    *router_out = router;
    return 0;
}

void router_shut_down(struct router *router)
{
    static const char STOPPING[] = "this node is stopping; use another one";
    (void)router_collect(router);
    take_local_results(router);
    finish_held(router);
    give_up_on_heads(router, STOPPING);
    LIST_FOR_EACH(&router->links, node)
    {
        abandon_requests(container_of(node, struct router_link, link), STOPPING);
    }
    request_list_merge(&router->waiting, &router->put_back);
    router_fail_waiting(router, WIRE_SHUTTING_DOWN, STOPPING);
    router_return_finished(router);
    timer_clear(&router->service->timers, &router->timer);
}

void router_free(struct router *router)
{
    if (!router) {
        return;
    }
    router_link_close(router->local);
    assert(router->requests_count == 0 && list_is_empty(&router->links));
    timer_clear(&router->service->timers, &router->timer);
    router_gate_deinit(&router->gate);
    free(router);
}
