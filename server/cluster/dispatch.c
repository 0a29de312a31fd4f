// Routes the letters that reach the first loop: requests about the cluster and about access stay
// here, everything else is for the durable subscriptions. After the cluster has shut down, requests
// are refused, but consumers must still be able to leave.

#include "server/cluster/cluster_state.h"
#include "server/durable/attachments.h"
#include "server/retention/retention.h"

enum {
    LETTERS_PER_TURN_MAX = 4096,
    STATUS_COST = 64, // an answer about the cluster looks at all members: it counts as so many more
};

static void refuse_request(struct cluster *cluster, struct letter *letter)
{
    letter->error = WIRE_SHUTTING_DOWN;
    reason_set(&letter->reason, 0, TEXT_NODE_STOPPING);
    letter->kind = LETTER_ANSWERED;
    letter_reply(cluster->node, letter);
}

// Takes over the letter. Returns its cost, in letters.
static int route(struct cluster *cluster, struct letter *letter)
{
    if (letter->kind != LETTER_ASK) {
        attachments_take_letter(cluster->attachments, letter);
    } else if (cluster->is_over) {
        refuse_request(cluster, letter);
    } else if (letter->awaited != AWAITED_NOTHING) {
        member_waits_take_letter(&cluster->member_waits, letter);
    } else if (letter->request.kind == REQUEST_ACCESS) {
        cluster_access_take_request(cluster, letter);
    } else if (letter->request.kind == REQUEST_REMOVE || letter->request.kind == REQUEST_ERASE ||
               letter->request.kind == REQUEST_RETENTION) {
        retention_take_request(cluster->retention, letter);
    } else if (letter->request.kind == REQUEST_CLUSTER) {
        cluster_take_request(cluster, letter);
        return 1 + STATUS_COST;
    } else {
        attachments_take_ask(cluster->attachments, letter);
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
