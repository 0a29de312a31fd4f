// Uses the members' notes for the starts of readers: they say where the log ends, and whether a
// position can be one of this cluster. After a crash, the first produces wait for that end too.
//
// An entry of a cursor is harmless once the actor's next id lies above it: the actor has issued
// that id, has promised to stay above it, or is retired. Only the actor's own node knows that none
// of this is true. For an actor without a node, and for a bare id, it takes all members.

#include <inttypes.h>
#include <sys/param.h>

#include "proto/base/cluster_timeout.h"
#include "proto/base/code_probe.h"
#include "replication/ticks.h"
#include "server/cluster/cluster_state.h"

// --- The end -----------------------------------------------------------------------------------

// Leaves out the events that this node would not take. Its own ids may name other events at a
// member, after a fork. ERR_MEMORY.
static int add_report(const struct cluster *cluster, const struct version_vector *held,
                      struct version_vector *end)
{
    for (uint32_t i = 0; i < held->count; i++) {
        const struct version_entry entry = held->entries[i];
        if (entry.actor == node_actor(cluster->node) ||
            entry.counter <= version_vector_get(end, entry.actor)) {
            continue;
        }
        uint64_t limit = replica_takes_up_to(cluster->replica, entry.actor);
        if (version_vector_raise(end, entry.actor, entry.counter < limit ? entry.counter : limit)) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

// Without memory, the next turn tries again.
static void update_end(struct cluster *cluster)
{
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(cluster->replica, links);
    struct version_vector *end = &cluster->spare_end;
    version_vector_clear(end);
    bool has_report = false;
    int err = 0;
    for (uint32_t i = 0; i < count && err == 0; i++) {
        has_report |= links[i].held != NULL;
        err = links[i].held ? add_report(cluster, links[i].held, end) : 0;
    }
    if (err == 0 && !cluster->config.was_clean && !cluster->has_accepted_events) {
        err = version_vector_merge(&cluster->causes.reported, end);
    }
    if (err == 0) {
        reported_end_swap(&cluster->node->reported_end, end);
        cluster->has_had_report |= has_report;
        cluster->has_new_reports = false;
    }
}

// A retired member will never say which jobs it has forwarded.
static void forget_retired(struct cluster *cluster)
{
    struct cluster_causes *causes = &cluster->causes;
    for (uint32_t i = 0; !causes->knows_relayed && cluster->has_accepted_events &&
                         i < replica_members_count(cluster->replica);
         i++) {
        struct replica_member member;
        replica_member_at(cluster->replica, i, &member);
        if (member.state == MEMBER_GONE) {
            (void)!version_vector_set(&causes->unheard, member.actor, 0);
            causes->knows_relayed = causes->unheard.count == 0;
        }
    }
}

// Members without a report may hold anything. Half of the members cannot do without the others.
static bool may_majority_hold(const struct cluster *cluster, struct event_id id)
{
    struct replica_link links[LINKS_MAX];
    uint32_t members = MIN(atomic_load(&cluster->node->view.members), LINKS_FULL_MESH);
    uint32_t lacking = 1;
    for (uint32_t i = replica_links(cluster->replica, links); i > 0; i--) {
        lacking += links[i - 1].held && !version_vector_covers(links[i - 1].held, id);
    }
    return 2 * lacking <= members;
}

// If the line is down, a backlog shows only in stored events whose causes do not come.
static bool has_found_backlog(const struct cluster *cluster, const struct version_vector *awaited)
{
    const struct service *service = cluster->service;
    struct instant due = instant_add(cluster->causes.awaited_since,
                                     node_timeout(cluster->node, CLUSTER_TIMEOUT_MS_DEFAULT / 2));
    return cluster->causes.has_met_slow_message || replica_sees_slow_line(cluster->replica) ||
           (instant_reached(due, service->now) &&
            version_vector_includes(store_port_vector(service->port), awaited));
}

static bool may_majority_hold_more(const struct cluster *cluster,
                                   const struct version_vector *wanted)
{
    const struct version_vector *stored = store_port_vector(cluster->service->port);
    for (uint32_t i = 0; i < wanted->count; i++) {
        const uint16_t actor = wanted->entries[i].actor;
        const struct event_id next = {version_vector_get(stored, actor) + 1, actor};
        if (version_vector_covers(wanted, next) && may_majority_hold(cluster, next)) {
            return true;
        }
    }
    return false;
}

// Members that are absent or have restarted cannot say which jobs they have forwarded. But in a
// backlog, they did so only when a majority held a job and its causes. So a node that has stored
// the events of every majority has those jobs too. The other reported events are that backlog, and
// produces must not wait for it. Without memory, the next turn tries again.
static void stop_awaiting_backlog(struct cluster *cluster)
{
    __attribute__((cleanup(version_vector_deinit))) struct version_vector awaited = {0};
    struct service *service = cluster->service;
    if (!cluster->causes.awaits_guess || missing_causes_copy(service, CAUSE_REPORTED, &awaited)) {
        return;
    }
    if (awaited.count > 0 &&
        (!has_found_backlog(cluster, &awaited) || may_majority_hold_more(cluster, &awaited) ||
         may_majority_hold_more(cluster, &store_port_causal(service->port)->missing))) {
        return;
    }
    CODE_PROBE(awaited.count > 0, "after a crash, produces stop waiting for a backlog");
    missing_causes_cut_reported(service, &cluster->causes.surely_relayed);
    cluster->causes.awaits_guess = false;
}

bool cluster_publish_reports(struct cluster *cluster)
{
    atomic_store_explicit(&cluster->node->causes.ticking,
                          replica_ticking_counter(cluster->replica, cluster->service->now),
                          memory_order_relaxed);
    stop_awaiting_backlog(cluster);
    if (cluster->has_new_reports) {
        forget_retired(cluster);
        update_end(cluster);
    }
    bool is_comparing = replica_is_comparing(cluster->replica);
    bool is_awaited = is_comparing && !cluster->has_had_report;
    atomic_bool *published = &cluster->node->reported_end.is_awaited;
    atomic_store_explicit(&cluster->node->view.is_comparing, is_comparing, memory_order_relaxed);
    if (is_awaited == atomic_load(published)) {
        return false;
    }
    atomic_store(published, is_awaited);
    return true;
}

// --- After a crash -----------------------------------------------------------------------------

int cluster_expect_forwarded(struct cluster *cluster)
{
    struct cluster_causes *causes = &cluster->causes;
    for (uint32_t i = 0; !cluster->config.was_clean && i < replica_members_count(cluster->replica);
         i++) {
        struct replica_member member;
        replica_member_at(cluster->replica, i, &member);
        if (!member.is_self && !member.is_series && member.state != MEMBER_GONE &&
            version_vector_set(&causes->unheard, member.actor, 1)) {
            return ERR_MEMORY;
        }
    }
    causes->knows_relayed = causes->unheard.count == 0;
    return 0;
}

int cluster_note_forwarded(struct cluster *cluster, uint16_t actor,
                           const struct version_vector *jobs, const struct version_vector *earlier)
{
    struct cluster_causes *causes = &cluster->causes;
    if (causes->knows_relayed || actor == 0) {
        return 0;
    }
    if (version_vector_merge(&causes->surely_relayed, jobs) ||
        version_vector_merge(&causes->relayed_earlier, jobs) ||
        version_vector_merge(&causes->relayed_earlier, earlier) ||
        version_vector_set(&causes->unheard, actor, 0)) {
        return ERR_MEMORY;
    }
    causes->knows_relayed = causes->unheard.count == 0;
    return 0;
}

// A crash loses the list of the jobs and Redis writes that this node had relayed without holding
// them, so the first produces wait for all that may be among them. Unless every member has said
// which jobs it has forwarded, that is any reported event, until it proves to be a backlog.
void cluster_await_relayed(struct cluster *cluster)
{
    struct cluster_causes *causes = &cluster->causes;
    for (uint32_t i = 0; i < causes->reported.count; i++) {
        struct event_id id = {causes->reported.entries[i].counter,
                              causes->reported.entries[i].actor};
        if (causes->knows_relayed && id.actor < SERIES_ACTOR_MIN) {
            id.counter = MIN(id.counter, version_vector_get(&causes->relayed_earlier, id.actor));
        }
        missing_causes_note_reported(cluster->service, id);
    }
    causes->awaits_guess |= causes->reported.count > 0;
    version_vector_deinit(&causes->reported);
    causes->awaited_since = cluster->service->now;
}

// --- Judging a start ---------------------------------------------------------------------------

static bool find_member(const struct cluster *cluster, uint16_t actor,
                        struct replica_member *member_out)
{
    for (uint32_t i = 0; i < replica_members_count(cluster->replica); i++) {
        replica_member_at(cluster->replica, i, member_out);
        if (member_out->actor == actor) {
            return true;
        }
    }
    return false;
}

static bool is_living(const struct replica_member *member)
{
    return member->state == MEMBER_ACTIVE || member->state == MEMBER_JOINING;
}

// The verdict on a start that lies beyond this member's last report.
static enum start_verdict judge_by_member(const struct cluster *cluster,
                                          const struct replica_member *member)
{
    if (member->is_self) {
        return replica_may_produce(cluster->replica, NULL) ? START_FOREIGN : START_UNCHECKED;
    }
    return member->holds ? START_UNREPORTED : START_UNCHECKED;
}

// The same for a start that any member might have reached.
static enum start_verdict judge_by_all(const struct cluster *cluster)
{
    enum start_verdict verdict = START_FOREIGN;
    for (uint32_t i = 0; i < replica_members_count(cluster->replica); i++) {
        struct replica_member member;
        replica_member_at(cluster->replica, i, &member);
        if (is_living(&member) && !member.is_series) {
            enum start_verdict own = judge_by_member(cluster, &member);
            verdict = own < verdict ? own : verdict;
        }
    }
    return verdict;
}

// Every actor of a restored cluster issues its ids above this counter, even one that only the
// former cluster has had so far. Returns 0 for a cluster that was not restored.
static uint64_t restore_counter(const struct cluster *cluster)
{
    const struct former_clusters *formers = &node_lineage(cluster->node)->formers;
    return formers->count > 0 ? formers->counters[0] : 0;
}

static enum start_verdict judge_unknown_actor(const struct cluster *cluster, uint16_t actor,
                                              struct reason *why)
{
    reason_set(why, 0, "names actor %u, which this cluster does not have", actor);
    return judge_by_all(cluster);
}

static enum start_verdict judge_entry(const struct cluster *cluster, struct version_entry entry,
                                      uint64_t known, struct reason *why)
{
    struct replica_member member;
    if (entry.counter <= known || entry.counter < restore_counter(cluster)) {
        return START_REACHED;
    }
    if (!find_member(cluster, entry.actor, &member)) {
        return known > 0 ? START_UNCHECKED : judge_unknown_actor(cluster, entry.actor, why);
    }
    if (!is_living(&member) || entry.counter <= member.held || entry.counter <= member.claimed ||
        entry.counter <= member.promised) {
        return START_REACHED;
    }
    reason_set(why, 0, "covers event %" PRIu64 ".%u, but that actor has only reached %" PRIu64,
               entry.counter, entry.actor, known);
    return member.is_series ? judge_by_all(cluster) : judge_by_member(cluster, &member);
}

static enum start_verdict judge_cursor(const struct cluster *cluster,
                                       const struct version_vector *cursor,
                                       const struct version_vector *known, struct reason *why)
{
    enum start_verdict worst = START_REACHED;
    for (uint32_t i = 0; i < cursor->count; i++) {
        const struct version_entry entry = cursor->entries[i];
        struct reason cause = {0};
        enum start_verdict verdict =
            judge_entry(cluster, entry, version_vector_get(known, entry.actor), &cause);
        if (verdict > worst) {
            worst = verdict;
            *why = cause;
        }
    }
    return worst;
}

// The id need not exist, so it is enough that any actor has reached its counter.
static enum start_verdict judge_id(const struct cluster *cluster, const struct start_claim *claim,
                                   struct reason *why)
{
    const struct event_id id = claim->id;
    struct replica_member member;
    if (id.counter < restore_counter(cluster)) {
        return START_REACHED;
    }
    if (version_vector_get(claim->known, id.actor) == 0 &&
        !find_member(cluster, id.actor, &member)) {
        return judge_unknown_actor(cluster, id.actor, why);
    }
    uint64_t highest = version_vector_highest(claim->known);
    if (id.counter - (claim->kind == START_AT_ID) <= highest) {
        return START_REACHED;
    }
    reason_set(why, 0,
               "is the id %" PRIu64 ".%u, but the highest counter in this cluster is %" PRIu64,
               id.counter, id.actor, highest);
    return judge_by_all(cluster);
}

enum start_verdict cluster_judge_start(void *context, const struct start_claim *claim,
                                       struct reason *why)
{
    const struct cluster *cluster = context;
    return claim->kind == START_AT_CURSOR ? judge_cursor(cluster, claim->cursor, claim->known, why)
                                          : judge_id(cluster, claim, why);
}
