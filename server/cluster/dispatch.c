// Routes the letters that reach the first loop: a call by its row in the table of requests, and the
// others to the durable subscriptions. After the cluster has shut down, requests are refused, but
// consumers must still be able to leave.

#include "proto/model/requests/request_type.h"
#include "server/cluster/cluster_state.h"
#include "server/durable/attachments.h"
#include "server/durable/groups.h"
#include "server/retention/retention.h"
#include "server/session/service.h"

enum {
    LETTERS_PER_TURN_MAX = 4096,
    STATUS_COST = 64, // an answer about the cluster looks at all members: it counts as so many more
};

// Parked events belong to a subscription, but retention removes them.
static void route_parked(struct cluster *cluster, struct call *call)
{
    struct subscription_definition definition;
    struct position replayed = {0};
    int err =
        groups_look_at_parked(cluster->groups, call->request.parked.name, &definition, &replayed);
    if (err == ERR_MEMORY) {
        call_refuse(cluster->node, call, WIRE_BUSY, TEXT_NO_MEMORY);
    } else {
        retention_take_parked(cluster->retention, call, err ? NULL : &definition, &replayed);
    }
    position_deinit(&replayed);
}

// Takes over the call. Returns its cost, in letters.
static int route_call(struct cluster *cluster, struct call *call)
{
    enum request_route route = request_type_of(call->request.kind)->route;
    if (cluster->is_over && route != ROUTE_CONSUMER) {
        call_refuse(cluster->node, call, WIRE_SHUTTING_DOWN, TEXT_NODE_STOPPING);
        return 1;
    }
    if (call->awaited != AWAITED_NOTHING) {
        member_waits_take_call(&cluster->member_waits, call);
        return 1;
    }
    switch (request_is_about_mqtt(&call->request) ? ROUTE_RETENTION : route) {
    case ROUTE_CONSUMER:
        attachments_take_letter(cluster->attachments, &call->letter);
        return 1;
    case ROUTE_SUBSCRIPTIONS:
    case ROUTE_LEASES:
        attachments_take_call(cluster->attachments, call);
        return 1;
    case ROUTE_CLUSTER:
        cluster_take_request(cluster, call);
        return 1 + STATUS_COST;
    case ROUTE_ACCESS:
        cluster_access_take_request(cluster, call);
        return 1;
    case ROUTE_RETENTION:
        retention_take_request(cluster->retention, call);
        return 1;
    case ROUTE_PARKED:
        route_parked(cluster, call);
        return 1;
    case ROUTE_NONE:
        break;
    }
    assert(!"a call has a route");
    return 1;
}

static int route(struct cluster *cluster, struct letter *letter)
{
    if (letter->kind == LETTER_CALL) {
        return route_call(cluster, letter_call(letter));
    }
    if (letter->kind == LETTER_INQUIRY) {
        inquiries_take_letter(&cluster->inquiries, letter);
    } else {
        attachments_take_letter(cluster->attachments, letter);
    }
    return 1;
}

// False: the limit of one turn was reached. There is no limit after the shutdown, because the
// attachments that the remaining letters refer to are about to be freed.
static bool route_all(struct cluster *cluster)
{
    for (int64_t cost = 0; cluster->is_over || cost < LETTERS_PER_TURN_MAX;) {
        struct letter *letter = mailbox_take(cluster->node, cluster_has_all_news(cluster));
        if (!letter) {
            return true;
        }
        cost += route(cluster, letter);
    }
    return false;
}

void cluster_dispatch(struct cluster *cluster)
{
    attachments_hear_groups(cluster->attachments);
    if (!route_all(cluster)) {
        service_wake(cluster->service);
    }
    peers_flush_forwards(cluster);
}
