// Connects the backlog watch to the log, the links, the router's gate and the forwarding of jobs.

#include "replication/fitness.h"
#include "server/cluster/cluster_state.h"
#include "server/numbered/router.h"

#include <sys/param.h>

static uint64_t sent_up_to(const void *context, link_id link, uint16_t actor)
{
    const struct peer *peer = cluster_peer(context, link);
    return peer ? peer_sent_up_to(peer, actor) : 0;
}

void cluster_watch_backlogs(struct cluster *cluster)
{
    const struct store_port *port = cluster->service->port;
    struct cluster_view *view = &cluster->node->view;
    const struct backlog_facts facts = {
        .replica = cluster->replica,
        .now = cluster->service->now,
        .actor = node_actor(cluster->node),
        .members_count = atomic_load(&view->members),
        .has_new_reports = cluster->has_new_reports,
        .stored = store_port_vector(port),
        .shown = store_port_served(port),
        .missing = &store_port_causal(port)->missing,
        .sent_up_to = sent_up_to,
        .context = cluster,
    };
    backlog_watch_turn(&cluster->backlog_watch, &facts);
    atomic_store_explicit(&view->steps_back,
                          backlog_watch_should_step_back(&cluster->backlog_watch),
                          memory_order_relaxed);
}

// A majority may hold a skipped event, and yet lack its causes. This node learns them only with it.
static bool lacks_relayed(const struct cluster *cluster)
{
    return atomic_load(&cluster->node->causes.has_overtaken) &&
           (missing_causes_are_held_back(cluster->service) ||
            replica_fetches_slowly(cluster->replica));
}

struct router_backlog cluster_backlog_for_router(const struct cluster *cluster)
{
    const struct backlog_watch *watch = &cluster->backlog_watch;
    return (struct router_backlog){
        .watch = watch,
        .lacks_relayed = lacks_relayed(cluster),
        .is_fetching = backlog_watch_is_fetching(watch),
        .is_fetching_long = backlog_watch_is_fetching_long(watch),
    };
}

// --- Jobs, and the requests of other members ----------------------------------------------------

// A job need not wait for the acknowledgement of this node's own event, once that is on its way to
// a majority, and precedes the job on its link.
static bool is_held_or_sent(const struct peer *receiver, struct event_id id)
{
    const struct cluster *cluster = receiver->cluster;
    if (backlog_watch_is_held(&cluster->backlog_watch, id)) {
        return true;
    }
    if (id.actor != node_actor(cluster->node) || peer_sent_up_to(receiver, id.actor) < id.counter) {
        return false;
    }
    uint32_t count = 0;
    LIST_FOR_EACH(&cluster->peers, link)
    {
        count += peer_sent_up_to(container_of(link, struct peer, link), id.actor) >= id.counter;
    }
    return count >= cluster->backlog_watch.half;
}

bool peer_has_held_causes(const struct peer *peer, const struct version_vector *causes)
{
    uint32_t links_count = replica_links_count_of(peer->cluster->replica, peer->id);
    for (uint32_t i = 0; links_count < peer->cluster->backlog_watch.half && i < causes->count;
         i++) {
        const struct event_id cause = {causes->entries[i].counter, causes->entries[i].actor};
        if (!is_held_or_sent(peer, cause)) {
            return false;
        }
    }
    return true;
}

static bool can_others_show(const struct peer *receiver, struct event_id job)
{
    const struct cluster *cluster = receiver->cluster;
    const struct version_vector *causes =
        job.actor == node_actor(cluster->node)
            ? store_port_served(cluster->service->port)
            : strand_causes_of(&cluster->causes.by_strand, job.actor);
    for (uint32_t i = 0; i < causes->count; i++) {
        const struct version_entry cause = causes->entries[i];
        // The job was visible then, so this node had given up any cause beyond these events.
        uint64_t shown = version_vector_get(&receiver->shown_with_job, cause.actor);
        const struct event_id id = {MIN(MIN(cause.counter, job.counter), shown), cause.actor};
        if (id.actor != job.actor && !is_held_or_sent(receiver, id)) {
            return false;
        }
    }
    return is_held_or_sent(receiver, job);
}

// The consumer's node waits until it shows the job, and so do all readers of its later produces.
static bool lets_job_pass(void *context, struct event_id job)
{
    struct peer *peer = context;
    struct cluster *cluster = peer->cluster;
    // A job must not wait for later events, of which a majority may always lack some.
    if (!version_vector_covers(&peer->shown_with_job, job) &&
        version_vector_copy(&peer->shown_with_job, store_port_shown(cluster->service->port))) {
        return false;
    }
    if (!can_others_show(peer, job)) {
        return false;
    }
    struct version_entry entry = {.counter = job.counter, .actor = job.actor};
    const struct version_vector jobs = {.entries = &entry, .count = 1, .capacity = 1};
    return strand_causes_raise(&cluster->causes.forwarded, peer->hello->message.hello.actor,
                               &jobs) == 0;
}

struct forward_gate peer_forward_gate(struct peer *peer)
{
    return (struct forward_gate){.lets_pass = lets_job_pass, .context = peer};
}
