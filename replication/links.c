// Which connections are links. One per pair of nodes: of two that were dialled at once the one that
// the node with the higher uuid opened stays, on both sides alike; a silent one gives way to a new
// one; one without bytes for LINK_DEAD_MS is dead. In a large cluster a link above LINKS_WANTED is
// extra until the side that dialled it has seen, after EXTRA_MS, whether either side gains by it:
// strands or promises came over it that did not come otherwise. Without that overlays that were
// parted would not grow together; with it links do not pile up.

#include <stdio.h>
#include <stdlib.h>

#include "replication/replica_state.h"

enum {
    VERDICT_MS = 10000,    // so long what a member held when it was asked counts
    EXTRA_MS = 1000,       // in which an extra link must prove useful
    EXTRA_OTHER_MS = 3000, // after which the accepting side takes it for settled
    LINKS_SETTLED_MAX = 12,
    LINK_BRIEF_MS = 1000,
    RETIRED_MS = 10000, // how long a retired node has to learn of it
};

void link_deinit(struct link *link)
{
    version_vector_deinit(&link->held);
    free(link->hashes);
    version_vector_deinit(&link->told);
    version_vector_deinit(&link->first_held);
    version_vector_deinit(&link->reaches);
    version_vector_deinit(&link->pulls);
    link_pace_deinit(&link->pace);
    version_vector_deinit(&link->promised);
    version_vector_deinit(&link->asked);
    version_vector_deinit(&link->lost);
    version_vector_deinit(&link->comparison.common);
}

void links_start(struct replica *replica)
{
    struct links_state *state = &replica->links_state;
    targets_sync(replica);
    state->random_next = replica->now;
    for (uint32_t i = 0; i < state->configured_count; i++) {
        state->configured[i].next = replica->now;
    }
}

// --- A new one ---------------------------------------------------------------------------------

// Of two founders that issued nothing, the one with the higher uuid gives way; a founder gives way
// to a cluster.
bool replica_takes_founder(const struct replica *replica, const struct peer_hello *hello)
{
    return hello->is_founder && (!replica_is_founder(replica, hello) ||
                                 uuid_compare(&hello->node, &replica->config.node) > 0);
}

// Whether the other side's cluster and ours can be one.
static bool cluster_fits(struct replica *replica, const struct replica_link_up *up,
                         bool *is_newcomer_out)
{
    const struct peer_hello *hello = up->hello;
    *is_newcomer_out = uuid_is_zero(&hello->cluster);
    const struct uuid *cluster = replica->actor == 0 ? &replica->config.home : &replica->cluster;
    if (uuid_is_zero(&hello->cluster) || uuid_is_zero(cluster) ||
        uuid_equal(&hello->cluster, cluster)) {
        return true;
    }
    bool theirs_gives_way = replica_takes_founder(replica, hello);
    if (theirs_gives_way || replica_is_founder(replica, hello)) {
        *is_newcomer_out = theirs_gives_way;
        return true;
    }
    char ours[UUID_TEXT_LENGTH + 1];
    char theirs[UUID_TEXT_LENGTH + 1];
    uuid_format(cluster, ours);
    uuid_format(&hello->cluster, theirs);
    push_drop(replica, up->id, REFUSAL_CLUSTER,
              "this node belongs to cluster %s, that one to %s: check the configured peers; to "
              "change clusters, a node needs an empty data directory",
              ours, theirs);
    return false;
}

// The member that admitted a node may have lost its disk before it could make that an event, and
// the actor may have been given to another. Then the first node is a newcomer again, and is told
// when it asks.
static bool actor_fits(struct replica *replica, const struct replica_link_up *up,
                       bool *is_newcomer_out)
{
    const struct peer_hello *hello = up->hello;
    const struct member *member = membership_of_actor(&replica->members, hello->actor);
    if (hello->actor == 0 || !uuid_equal(&hello->cluster, &replica->cluster) || !member ||
        uuid_equal(&member->node, &hello->node)) {
        return true;
    }
    if (!membership_of_node(&replica->members, &hello->node)) {
        *is_newcomer_out = true;
        return true;
    }
    char owner[UUID_TEXT_LENGTH + 1];
    uuid_format(&member->node, owner);
    push_drop(replica, up->id, REFUSAL_ACTOR,
              "actor %u belongs to node %s permanently: this node must join again with an empty "
              "data directory and another actor",
              hello->actor, owner);
    return false;
}

// Makes room for one more; a link that is extra gives way.
static bool make_room(struct replica *replica, const struct replica_link_up *up)
{
    if (replica->links_count < LINKS_MAX) {
        return true;
    }
    for (uint32_t i = 0; i < replica->links_count; i++) {
        struct link *link = &replica->links[i];
        if (link->is_extra && !link->is_ended && !sources_uses(replica, link->id) &&
            !series_shares_votes(replica, link->actor)) {
            push_drop(replica, link->id, REFUSAL_FULL, "a more useful link took its place");
            break;
        }
    }
    // That place is free in the next step: the other side dials again.
    push_drop(replica, up->id, REFUSAL_FULL, "this node already has %d links; try another member",
              LINKS_MAX);
    return false;
}

// Of two connections with the same run of a node: whether the new one stays.
static bool link_beats(const struct replica *replica, const struct replica_link_up *up,
                       const struct link *old)
{
    struct instant silent = instant_add(old->heard, duration_ms(LINK_REPLACED_MS));
    if (instant_reached(silent, replica->now)) {
        return true;
    }
    bool is_new_ours = up->dial != 0;
    bool is_old_ours = old->dial != 0;
    if (is_new_ours == is_old_ours) {
        return false;
    }
    bool is_higher_ours = uuid_compare(&replica->config.node, &old->node) > 0;
    return is_new_ours == is_higher_ours;
}

static bool settle_duplicates(struct replica *replica, const struct replica_link_up *up)
{
    const struct peer_hello *hello = up->hello;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        struct link *old = &replica->links[i];
        if (old->is_ended || !uuid_equal(&old->node, &hello->node) ||
            old->run.number != hello->run_number || old->run.random != hello->runs[0]) {
            continue;
        }
        if (!link_beats(replica, up, old)) {
            push_drop(replica, up->id, REFUSAL_DUPLICATE, "already connected");
            return false;
        }
        push_drop(replica, old->id, REFUSAL_DUPLICATE, "a new connection took its place");
    }
    return true;
}

// Remembers which node answers at a configured address. If another node than the member answers at
// a member's address, the member was not reached: NULL, as for a connection that was accepted.
static struct target *learn_target(struct replica *replica, const struct replica_link_up *up)
{
    struct target *target = target_of_dial(replica, up->dial);
    if (!target) {
        return NULL;
    }
    target_proved(replica, target);
    if (target->is_configured) {
        target->had_member |= is_met_member(replica, &target->node);
        target->node = up->hello->node;
        target->is_self = false; // until links_up finds it again
        peers_check_advertise(replica, target, up->hello);
    } else if (!uuid_equal(&target->node, &up->hello->node)) {
        target_failed(replica, target, 0);
        return NULL;
    }
    target->dial = 0;
    target->failures = 0;
    return target;
}

static bool is_acceptable(struct replica *replica, const struct replica_link_up *up,
                          const struct target *target, bool *is_newcomer_out)
{
    const struct peer_hello *hello = up->hello;
    bool is_self = uuid_equal(&hello->node, &replica->config.node) &&
                   hello->run_number == replica->config.run.number && hello->runs_count > 0 &&
                   hello->runs[0] == replica->config.run.random;
    if (is_self) {
        push_drop(replica, up->id, REFUSAL_SELF, "the node connected to itself");
        if (target) {
            target_fits(replica, target);
        }
        return false;
    }
    if (!cluster_fits(replica, up, is_newcomer_out)) {
        if (target) {
            target_refused(replica, target, REFUSAL_CLUSTER);
        } else {
            links_expected(replica, hello);
        }
        return false;
    }
    if (target) {
        target_fits(replica, target);
    }
    return actor_fits(replica, up, is_newcomer_out) && settle_duplicates(replica, up) &&
           make_room(replica, up);
}

// Whether the dial has only found the retired member again that was at this address before. A link
// would bring it new events, and end with a warning.
static bool meets_retired_again(struct replica *replica, const struct replica_link_up *up)
{
    struct target *target = target_of_dial(replica, up->dial);
    const struct peer_hello *hello = up->hello;
    if (!target || !uuid_equal(&target->node, &hello->node) || !is_only_watched(replica, target) ||
        !uuid_equal(&hello->cluster, &replica->cluster)) {
        return false;
    }
    target_failed(replica, target, REFUSAL_RETIRED);
    push_drop(replica, up->id, 0, "that node is retired");
    return true;
}

struct link *links_up(struct replica *replica, const struct replica_link_up *up)
{
    const struct peer_hello *hello = up->hello;
    if (joining_is_anew(replica)) {
        push_drop(replica, up->id, 0, "this node is founding a cluster from a backup");
        return NULL;
    }
    if (meets_retired_again(replica, up)) {
        return NULL;
    }
    struct target *target = learn_target(replica, up);
    if (!peers_allow_start(replica, NULL)) {
        push_drop(replica, up->id, 0, "this node advertises the address of another node");
        return NULL;
    }
    bool is_newcomer = false;
    if (!is_acceptable(replica, up, target, &is_newcomer)) {
        if (target) {
            bool is_self = uuid_equal(&hello->node, &replica->config.node);
            target_failed(replica, target, is_self ? REFUSAL_SELF : REFUSAL_DUPLICATE);
        }
        return NULL;
    }
    struct link *link = &replica->links[replica->links_count++];
    *link = (struct link){
        .id = up->id,
        .dial = up->dial,
        .node = hello->node,
        .actor = is_newcomer ? 0 : hello->actor,
        .cluster = hello->cluster,
        .wanted = hello->wanted,
        .run = {.number = hello->run_number, .random = hello->runs[0]},
        .is_newcomer = is_newcomer,
        .abilities = hello->abilities,
        .since = replica->now,
        .heard = replica->now,
        .whole_heard = replica->now,
        .said = replica->now,
        .heartbeat = replica->now,
    };
    size_t length = hello->server_version.length < NAME_BYTES_MAX ? hello->server_version.length
                                                                  : NAME_BYTES_MAX;
    if (length > 0) {
        memcpy(link->server_version, hello->server_version.data, length);
    }
    if (hello->address.length > 0 && hello->address.length < sizeof link->address) {
        memcpy(link->address, hello->address.data, hello->address.length);
    }
    const struct member *member = membership_of_node(&replica->members, &hello->node);
    if (member && !member->is_retired && !uuid_is_zero(&replica->cluster)) {
        link->is_newcomer = false; // it became one since it said hello
        link->actor = member->actor;
    }
    link->is_extra = is_large(replica) && links_settled_count(replica) > LINKS_WANTED;
    struct target *known = target_of_node(replica, &hello->node);
    if (known) {
        known->address_run -= known->address_run == hello->run_number; // it knows best itself
        gossip_address(replica, &hello->node, hello->address, hello->run_number);
    }
    return link;
}

void links_accepted(struct replica *replica, struct link *link)
{
    if (uuid_equal(&link->node, &replica->config.node)) {
        push_drop(replica, link->id, REFUSAL_SELF,
                  "another node runs with a copy of this node's data directory");
        return;
    }
    for (uint32_t i = 0; i < replica->links_count && !link->is_copy; i++) {
        struct link *old = &replica->links[i];
        if (old != link && !old->is_ended && !old->is_copy && uuid_equal(&old->node, &link->node)) {
            push_drop(replica, old->id, REFUSAL_DUPLICATE, "the node has restarted");
        }
    }
    struct links_state *state = &replica->links_state;
    for (uint32_t i = 0; i < state->configured_count; i++) {
        if (uuid_equal(&state->configured[i].node, &link->node)) {
            state->configured[i].was_linked = true;
            target_fits(replica, &state->configured[i]);
        }
    }
    struct target *target = target_of_node(replica, &link->node);
    if (target) {
        target->was_linked = true;
        target->abilities = link->abilities;
        target_reached(replica, target);
        target_fits(replica, target);
        gossip_changed(replica, &link->node);
    }
}

// --- An old one --------------------------------------------------------------------------------

void links_down(struct replica *replica, const struct replica_link_down *down)
{
    struct link *link = down->id ? link_find(replica, down->id) : NULL;
    if (link) {
        link->is_ended = true;
        link->is_refused = down->refusal != 0;
        if (down->refusal == REFUSAL_PROTOCOL) {
            unconfirmed_link_refused(replica, link);
        }
        if (link->why_ended[0] == '\0') {
            (void)snprintf(link->why_ended, sizeof link->why_ended, "%s",
                           down->refusal == REFUSAL_SHUTDOWN ? "that node is stopping"
                           : down->refusal != 0              ? "it was refused"
                                                             : "the connection was closed");
        }
    }
    struct target *target = target_of_dial(replica, down->dial);
    if (!target) {
        return;
    }
    target_failed(replica, target, down->refusal);
    target_refused(replica, target, down->refusal);
}

void links_remove(struct replica *replica, struct link *link)
{
    struct uuid node = link->node;
    bool is_refused = link->is_refused;
    struct instant settled = instant_add(link->since, duration_ms(LINK_BRIEF_MS));
    bool is_brief = !instant_reached(settled, replica->now);
    link_announce_end(replica, link);
    link_deinit(link);
    uint32_t i = (uint32_t)(link - replica->links);
    replica->links_count--;
    memmove(link, link + 1, (replica->links_count - i) * sizeof *link);
    targets_of_node_due(replica, &node, is_refused, is_brief);
    gossip_changed(replica, &node);
}

// --- The table of members ----------------------------------------------------------------------

void links_membership_changed(struct replica *replica)
{
    replica->links_state.must_sync = true;
    for (uint32_t i = 0; replica->has_started && i < replica->links_count; i++) {
        struct link *link = &replica->links[i];
        const struct member *member = membership_of_node(&replica->members, &link->node);
        if (link->is_ended || !member || member->is_retired || uuid_is_zero(&replica->cluster)) {
            continue;
        }
        if (link->actor != member->actor) {
            link->knows_us = (struct event_id){0}; // `knew_us_at` is a counter of the former actor
        }
        link->actor = member->actor;
        if (link->is_newcomer) {
            link->is_newcomer = false;
            notes_send_whole(replica, link);
            sources_noted(replica, link);
        }
    }
}

void links_judged(struct replica *replica, const struct uuid *node,
                  const struct replica_member *verdict)
{
    struct target *target = target_of_node(replica, node);
    if (target) {
        target->verdict = (struct verdict){
            .verified = verdict->verified,
            .diverged_actor = verdict->diverged_actor,
            .diverged_since = verdict->diverged_since,
            .at = replica->now,
        };
    }
}

void links_verdict(const struct replica *replica, const struct uuid *node,
                   struct replica_member *verdict_out)
{
    const struct target *target = target_of_node(replica, node);
    const struct verdict *verdict = target ? &target->verdict : NULL;
    if (target) {
        verdict_out->abilities = target->abilities;
    }
    if (!verdict || verdict->at.ns == 0 ||
        instant_reached(instant_add(verdict->at, replica_timeout(replica, VERDICT_MS)),
                        replica->now)) {
        return;
    }
    verdict_out->verified = verdict->verified;
    verdict_out->diverged_actor = verdict->diverged_actor;
    verdict_out->diverged_since = verdict->diverged_since;
}

bool links_is_silent(const struct replica *replica, const struct link *link)
{
    const struct target *target = target_of_node(replica, &link->node);
    return target && target->verdict.verified == VERIFIED_UNKNOWN && target->verdict.at.ns != 0 &&
           link->heard.ns <= target->verdict.at.ns;
}

// --- Time --------------------------------------------------------------------------------------

// A node that starts waits only for its own start_wait, and must learn before then whether it is a
// copy or has lost events. So this node's cluster_timeout must not prolong a contest.
static int64_t silence_limit_ms(const struct replica *replica, const struct link *link)
{
    bool is_contested = !instant_reached(link->contested_until, link->heard);
    return is_contested ? LINK_DEAD_MS : replica_timeout_ms(replica, LINK_DEAD_MS);
}

static struct instant dead_at(const struct replica *replica, const struct link *link)
{
    return IS_PLANTED(PLANTED_HALF_OPEN_LIVES)
               ? INSTANT_NEVER
               : instant_add(link->heard, duration_ms(silence_limit_ms(replica, link)));
}

// Other messages do not replace a heartbeat: the driver may hold them back until a sync ends.
static struct instant heartbeat_at(const struct link *link)
{
    return instant_add(link->heartbeat, duration_ms(HEARTBEAT_MS));
}

// When it is decided whether an extra link stays.
static struct instant judged_at(const struct link *link)
{
    if (!link->is_extra) {
        return INSTANT_NEVER;
    }
    return instant_add(link->since, duration_ms(link->dial ? EXTRA_MS : EXTRA_OTHER_MS));
}

static void drop_oldest(struct replica *replica)
{
    struct link *oldest = NULL;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        struct link *link = &replica->links[i];
        if (!link->is_ended && !link->is_extra && !series_shares_votes(replica, link->actor) &&
            (!oldest || link->since.ns < oldest->since.ns)) {
            oldest = link;
        }
    }
    if (oldest) {
        push_drop(replica, oldest->id, 0, "newer links do its work");
    }
}

static void link_judge(struct replica *replica, struct link *link)
{
    struct instant useful = instant_add(link->credited, duration_ms(EXTRA_MS));
    bool is_useful = sources_uses(replica, link->id) || link->has_news ||
                     series_shares_votes(replica, link->actor) ||
                     (link->credited.ns != 0 && useful.ns > replica->now.ns) ||
                     links_settled_count(replica) < LINKS_WANTED;
    if (link->dial != 0 && !is_useful) {
        push_drop(replica, link->id, 0, "neither side needs this link");
        return;
    }
    link->is_extra = false;
    sources_noted(replica, link); // it may be a source now: changed before more comes, none is
                                  // sent twice
    if (links_settled_count(replica) > LINKS_SETTLED_MAX) {
        drop_oldest(replica);
    }
}

// Whether the retired node has heard of it, and has nothing that is wanted from it, of any actor:
// nobody dials it any more.
static bool may_go(const struct replica *replica, const struct link *link)
{
    bool is_quiet =
        instant_reached(instant_add(link->said, duration_ms(HEARTBEAT_MS)), replica->now);
    return is_quiet && strand_limits_include(replica, &replica->held, &link->held) &&
           (version_vector_includes(&link->held, &replica->held) ||
            instant_reached(instant_add(link->since, replica_timeout(replica, RETIRED_MS)),
                            replica->now));
}

static void link_tick(struct replica *replica, struct link *link)
{
    if (instant_reached(dead_at(replica, link), replica->now)) {
        push_drop(replica, link->id, 0, "nothing arrived for %d ms",
                  (int)silence_limit_ms(replica, link));
        return;
    }
    if (instant_reached(judged_at(link), replica->now)) {
        link_judge(replica, link);
    }
    link_announce(replica, link);
    if (!link->is_ended && instant_reached(heartbeat_at(link), replica->now)) {
        struct peer_message message = {.kind = PEER_HEARTBEAT};
        push_send(replica, link, &message);
        const struct member *member = membership_of_actor(&replica->members, link->actor);
        if (member && member->is_retired && may_go(replica, link)) {
            bool has_more = version_vector_get(&link->held, link->actor) > member->seal;
            push_drop(replica, link->id, REFUSAL_RETIRED, "actor %u is retired: %s", link->actor,
                      has_more ? "keep its data directory, which may have the only copy of events"
                               : "its data directory can be removed; to join again, it needs an "
                                 "empty one");
        }
    }
}

void links_tick(struct replica *replica)
{
    if (replica->links_state.must_sync) {
        targets_sync(replica);
    }
    for (uint32_t i = 0; i < replica->links_count; i++) {
        struct link *link = &replica->links[i];
        if (!link->is_ended && has_room(replica)) {
            link_tick(replica, link);
        }
    }
    links_gossip(replica);
    links_watch(replica);
    if (has_room(replica)) {
        links_dial(replica);
    } else {
        replica->is_unfinished = true;
    }
}

struct instant links_deadline(const struct replica *replica)
{
    struct instant due = replica->links_state.must_sync ? replica->now : INSTANT_NEVER;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if (link->is_ended) {
            continue;
        }
        due = instant_earlier(due, dead_at(replica, link));
        due = instant_earlier(due, heartbeat_at(link));
        due = instant_earlier(due, judged_at(link));
        due = instant_earlier(due, link_announced_at(replica, link));
    }
    due = instant_earlier(due, links_gossip_deadline(replica));
    due = instant_earlier(due, links_watch_deadline(replica));
    return instant_earlier(due, links_dial_deadline(replica));
}
