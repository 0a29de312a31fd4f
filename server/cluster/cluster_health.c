// The alarms of the cluster's driver, and what status says about the things that do not work or
// cannot be known.

#include <stdio.h>

#include "replication/fitness.h"
#include "replication/series_status.h"
#include "server/cluster/cluster_state.h"
#include "server/cluster/timer_watch.h"
#include "server/retention/retention.h"

// The first damage, with what follows it: a chunk is given up together with its neighbour behind,
// if that is damaged too.
static void damage_range(const struct cluster *cluster, char *out, size_t size)
{
    struct damaged_chunk next = {0};
    struct damaged_chunk range = {0};
    while (store_next_damage(cluster->node->store, next, &next) && next.last != 0 &&
           (range.actor == 0 || (next.actor == range.actor && next.before == range.last))) {
        range.first = range.actor == 0 ? next.before + 1 : range.first;
        range.actor = next.actor;
        range.last = next.last;
    }
    if (range.actor != 0) {
        (void)snprintf(out, size, "%u %llu..%llu", (unsigned)range.actor,
                       (unsigned long long)range.first, (unsigned long long)range.last);
    }
}

static void check_damage(const struct cluster *cluster, struct alarm_set *set)
{
    struct store_status status;
    if (cluster->cannot_give_up) {
        alarm_raise(set, ALARM_DAMAGED_CHUNK, 0,
                    "events on this node's disk are damaged, and so is a table that leads "
                    "to them, so they cannot be given up: replace the data directory");
        return;
    }
    store_status(cluster->node->store, &status);
    if (status.damaged_chunks == 0) {
        return;
    }
    char range[64] = "ACTOR FIRST..LAST";
    damage_range(cluster, range, sizeof range);
    alarm_raise(set, ALARM_DAMAGED_CHUNK, 0,
                "%u chunks are damaged on this node's disk (%u repaired so far): this node is "
                "asking the other members for copies. If no member has one: weir cluster lost %s",
                status.damaged_chunks, status.repaired_chunks, range);
}

static void check_dropped_timers(const struct reissue *reissue, struct alarm_set *set)
{
    if (!reissue->is_running && reissue->timers_dropped + reissue->cancels_dropped > 0) {
        alarm_raise(set, ALARM_STORED_AGAIN, 0,
                    "timers and cancels after the seal of a series are not stored again (timers: "
                    "%llu, cancels: %llu). Those timers do not fire any more, and the cancelled "
                    "ones may fire. Repeat them, with the help of `weir timers list`",
                    (unsigned long long)reissue->timers_dropped,
                    (unsigned long long)reissue->cancels_dropped);
    }
}

void cluster_publish_alarms(struct cluster *cluster)
{
    struct alarm_set set = *replica_alarms(cluster->replica);
    if (cluster->failure.text[0] != '\0') {
        alarm_raise(&set, ALARM_CLUSTER_FAILED, 0, "%s", cluster->failure.text);
    }
    cluster_access_raise_alarms(cluster, &set);
    check_damage(cluster, &set);
    check_dropped_timers(&cluster->reissue, &set);
    cluster_check_clock(cluster, &set);
    retention_raise_alarms(cluster->retention, &set);
    backlog_watch_raise_alarm(&cluster->backlog_watch, &set);
    timer_watch_raise_alarm(cluster->timer_watch, &set);
    buffer_clear(&cluster->alarms);
    if (alarm_append_lines(&set, &cluster->alarms) != 0) {
        return; // the old ones are better than half of the new
    }
    struct node *node = cluster->node;
    pthread_mutex_lock(&node->why_lock);
    if (!bytes_equal(buffer_bytes(&cluster->alarms), buffer_bytes(&node->cluster_alarms))) {
        struct buffer old = node->cluster_alarms;
        node->cluster_alarms = cluster->alarms;
        cluster->alarms = old;
    }
    pthread_mutex_unlock(&node->why_lock);
}

bool cluster_has_alarm(const struct cluster *cluster, enum alarm_kind kind, uint16_t actor)
{
    const struct alarm_set *set = replica_alarms(cluster->replica);
    for (uint32_t i = 0; i < set->count; i++) {
        if (set->alarms[i].kind == kind && set->alarms[i].subject == actor) {
            return true;
        }
    }
    return false;
}

static bool is_mesh(const struct cluster *cluster)
{
    return replica_active_count(cluster->replica) <= LINKS_FULL_MESH;
}

static bool may_lack_events(const struct cluster *cluster)
{
    if (atomic_load(&cluster->node->view.is_retired)) {
        return true;
    }
    uint32_t members_count = atomic_load(&cluster->node->view.members);
    if (members_count <= 1) {
        return false;
    }
    struct replica_link links[LINKS_MAX];
    uint32_t links_count = replica_links(cluster->replica, links);
    bool is_cut_off =
        members_count <= LINKS_FULL_MESH ? 2 * (links_count + 1) < members_count : links_count == 0;
    return is_cut_off || cluster->series.log.is_full ||
           replica_fitness(cluster->replica, 0) != FITNESS_GOOD;
}

// Members count even if only a linked member reaches them, because it passes their events on. In a
// large cluster, a node that has a few links can only assume that they lead to all members.
static uint32_t count_minority(const struct cluster *cluster)
{
    uint32_t members_count = atomic_load(&cluster->node->view.members);
    if (members_count <= 1) {
        return 0;
    }
    struct replica_link links[LINKS_MAX];
    uint32_t reached = 1 + replica_links(cluster->replica, links) +
                       replica_indirect_members(cluster->replica).count;
    return 2 * reached <= members_count && 2 * reached <= LINKS_FULL_MESH ? reached : 0;
}

void cluster_publish_may_lack_events(struct cluster *cluster)
{
    atomic_store_explicit(&cluster->node->view.minority, count_minority(cluster),
                          memory_order_relaxed);
    atomic_store_explicit(&cluster->node->view.may_lack_events, may_lack_events(cluster),
                          memory_order_relaxed);
}

// Whether the node has all its links, and knows every event about members that they announce.
static bool is_in_touch(const struct cluster *cluster)
{
    uint32_t others = 0;
    uint32_t heard = 0;
    for (uint32_t i = 0; i < replica_members_count(cluster->replica); i++) {
        struct replica_member member;
        replica_member_at(cluster->replica, i, &member);
        if (member.state != MEMBER_GONE && !member.is_series && !member.is_self) {
            others++;
            heard += member.verified == VERIFIED_EQUAL || member.verified == VERIFIED_BEHIND;
        }
    }
    return heard >= (is_mesh(cluster) ? others : LINKS_WANTED) &&
           cluster->scan.ordinal >= cluster->ends_ordinal;
}

// In a large cluster the linked members stand for all. A member cannot forget a seal, so a link
// that ends afterwards changes nothing.
void cluster_publish_seal_spread(struct cluster *cluster)
{
    struct replica_link links[LINKS_MAX];
    uint32_t links_count = replica_links(cluster->replica, links);
    struct known_seals seals = {0};
    uint32_t others = 0;
    uint32_t linked = 0;
    bool are_held = true;
    for (uint32_t i = 0; i < replica_members_count(cluster->replica); i++) {
        struct replica_member member;
        replica_member_at(cluster->replica, i, &member);
        if (member.state != MEMBER_GONE && !member.is_series && !member.is_self) {
            others++;
            linked += member.holds != NULL;
        }
        known_seals_add(&seals, member.actor, member.sealed_at);
        for (uint32_t k = 0; member.sealed_at > 0 && k < links_count; k++) {
            are_held &= links[k].held &&
                        version_vector_get(links[k].held, member.sealed_by) >= member.sealed_at;
        }
    }
    if (are_held && linked >= (is_mesh(cluster) ? others : LINKS_WANTED)) {
        cluster->spread_seals_digest = seals.digest;
    }
    store_set_seals_spreading(cluster->node->store, seals.digest != cluster->spread_seals_digest);
}

void cluster_publish_known_seals(struct cluster *cluster)
{
    struct cluster_view *view = &cluster->node->view;
    struct known_seals seals = {0};
    for (uint32_t i = 0; i < replica_members_count(cluster->replica); i++) {
        struct replica_member member;
        replica_member_at(cluster->replica, i, &member);
        known_seals_add(&seals, member.actor, member.sealed_at);
    }
    atomic_store(&view->seals_newest, seals.newest);
    atomic_store(&view->seals_digest, seals.digest);
    atomic_store(&view->is_in_touch, is_in_touch(cluster));
}

bool cluster_is_stuck(const struct cluster *cluster)
{
    enum { STUCK_MS = 1000 };
    if (!cluster->series.log.is_full) {
        return false;
    }
    for (uint32_t i = 0; i < replica_members_count(cluster->replica); i++) {
        struct replica_member member;
        replica_member_at(cluster->replica, i, &member);
        if (member.claimed > member.held && member.behind_since.ns != INSTANT_NEVER.ns &&
            instant_reached(instant_add(member.behind_since, duration_ms(STUCK_MS)),
                            cluster->service->now)) {
            return store_refusal(cluster->node->store, NULL) == ERR_FULL;
        }
    }
    return false;
}

// Only a member itself knows its newest events. In a large cluster, neighbours pass that on.
bool cluster_is_lag_unknown(const struct cluster *cluster, const struct replica_member *member)
{
    if (member->holds || member->state == MEMBER_GONE || member->claimed > member->held) {
        return false;
    }
    struct replica_link links[LINKS_MAX];
    return is_mesh(cluster) || replica_links(cluster->replica, links) == 0;
}

// A cluster has no leader before it has chosen its voters, which needs every member.
void cluster_find_why_no_leader(const struct cluster *cluster, struct reason *why_out)
{
    struct series_status series;
    replica_series(cluster->replica, &series);
    // A full node reports its own disk, and may still serve linearizable reads.
    if (series.phase == SERIES_LEADERLESS || series.is_blocked ||
        (series.lacks_space && !cluster->series.log.is_full)) {
        replica_series_why_not(cluster->replica, why_out);
    }
    if (series.phase != SERIES_ABSENT || !is_mesh(cluster)) {
        return;
    }
    struct member_names names = {0};
    struct replica_member member;
    while (member_names_next(&names, cluster, &member)) {
        if (!member.is_self && !member.is_connected) {
            reason_set(why_out, 0,
                       "choosing the voters needs every member, and actor %u cannot be reached: "
                       "start it, or retire it if it is gone for good",
                       member.actor);
            return;
        }
    }
}
