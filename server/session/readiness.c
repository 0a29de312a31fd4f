// Whether a node is ready, derived from the same state that makes it refuse requests. Conditions
// that only slow a node down, such as an index that is behind, do not count: under load they would
// take all nodes out of a load balancer at once. A backlog to fetch counts only at a minority.

#include "server/session/readiness.h"

#include "proto/model/requests/request_type.h"
#include "server/session/access/access.h"
#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

static const struct denial NOT_JOINED = {
    WIRE_BUSY, "this node has not joined its cluster and caught up yet: use another node, or "
               "wait. `weir cluster status` on this node says what it is waiting for"};

static const struct denial RETIRED = {WIRE_BUSY, TEXT_NODE_RETIRED};

bool readiness_has_caught_up(const struct service *service)
{
    return !atomic_load(&service->is_catching_up) &&
           !atomic_load(&service->node->view.is_catching_up);
}

// Whether the answer would present this node's log as the cluster's. A request with `after` names
// the events that it needs, and waits for them.
static bool needs_whole_log(const struct request *request)
{
    if (request->kind == REQUEST_ACCESS &&
        (request->access.which == ACCESS_SOCKET || request->access.which == ACCESS_CLIENTS)) {
        return false;
    }
    return !request_type_of(request->kind)->is_served_early &&
           request_after_of(request).cursor.length == 0;
}

static bool waits_for_new_events(const struct request *request)
{
    return request->kind == REQUEST_ATTACH ||
           (request->kind == REQUEST_SUBSCRIBE && request->subscribe.end == END_NEVER);
}

const struct denial *readiness_refuses(const struct session *session, const struct request *request)
{
    if (session->service->is_retired && !session->is_inside && waits_for_new_events(request)) {
        return &RETIRED;
    }
    bool is_refused = !readiness_has_caught_up(session->service) && !session->is_inside &&
                      needs_whole_log(request);
    return is_refused ? &NOT_JOINED : NULL;
}

bool readiness_to_read(const struct service *service, struct reason *why_out)
{
    struct reason fatal;
    if (readiness_is_stopping(service) || service_is_fatal(service, &fatal)) {
        reason_set(why_out, 0, "stopping");
        return false;
    }
    if (atomic_load(&service->node->view.is_retired)) {
        reason_set(why_out, 0, TEXT_NODE_RETIRED);
        return false;
    }
    if (!readiness_has_caught_up(service)) {
        reason_set(why_out, 0, "%s", NOT_JOINED.text);
        return false;
    }
    if (access_is_closed(service->access)) {
        bool is_full = store_refusal(service->node->store, NULL) == ERR_FULL;
        reason_set(why_out, 0, "this node does not know all tokens yet%s",
                   is_full ? ", because its disk is full: free disk space"
                           : ": connect it to the other members");
        return false;
    }
    return true;
}

bool readiness_to_produce(const struct service *service, struct reason *why_out)
{
    const struct cluster_view *view = &service->node->view;
    if (!readiness_to_read(service, why_out)) {
        return false;
    }
    int refusal = store_refusal(service->node->store, why_out);
    if (refusal != 0) {
        return refusal == ERR_DENIED; // --read-only is what the operator asked for
    }
    if (!atomic_load(&view->may_produce)) {
        reason_set(why_out, 0, "this node %s; see `weir cluster status`",
                   atomic_load(&view->refusal_summary));
        return false;
    }
    if (atomic_load_explicit(&view->steps_back, memory_order_relaxed)) {
        reason_set(why_out, 0, "this node is still fetching events that the other members have");
        return false;
    }
    return true;
}

bool readiness_allowing_full(const struct service *service, struct reason *why_out)
{
    bool is_full = store_refusal(service->node->store, NULL) == ERR_FULL;
    return is_full ? readiness_to_read(service, why_out) : readiness_to_produce(service, why_out);
}

struct reach readiness_reach(const struct service *service)
{
    const struct cluster_view *view = &service->node->view;
    uint32_t members = atomic_load(&view->members);
    struct reason ignored;
    if (service->is_stuck || !readiness_to_read(service, &ignored)) {
        return (struct reach){.members = members > 0 ? members : 1};
    }
    uint32_t minority = atomic_load(&view->minority);
    return (struct reach){.reached = minority, .members = minority > 0 ? members : 0};
}

bool readiness_is_stopping(const struct service *service)
{
    return service->is_shutting_down || atomic_load(&service->node->is_draining);
}

bool readiness_is_shutting_down(const struct service *service)
{
    return service->is_shutting_down;
}

void readiness_count_request(struct service *service, int change)
{
    atomic_fetch_add_explicit(&service->counters->requests, (unsigned)change, memory_order_relaxed);
}
