// Whom to dial. Up to LINKS_FULL_MESH members: everybody to whom there is no link. Beyond that a
// random member every second, whether or not more links are wanted, so that what was parted grows
// together again; more often while links are few; and the voters of the series dial each other.
// Configured addresses are dialled until an active member answers there, and while links are few.
// A retired node dials nobody once it has left; it is dialled as long as events of its strand are
// missing here. Its configured address is dialled for ever, because an empty node that starts there
// without peers would found a second cluster.

#include <stdlib.h>

#include "replication/array.h"
#include "replication/replica_state.h"

enum {
    DIAL_FIRST_MS = 50,   // back-off after the first failure; doubles
    DIAL_NEEDED_MS = 200, // large clusters: the pace while links are few
    DIAL_WATCH_MS = 5000, // for configured addresses from which this node needs no link
    DIALS_PER_TICK = 8,
    RANDOM_TRIES = 32,
    DIALS_AWAITED = 4, // at once, of members that are asked something
    TRIES_AWAITED = 3, // and who could not be dialled so often is not awaited any more
};

bool is_large(const struct replica *replica)
{
    // Asked all the time: no more are counted than must be.
    uint32_t count = 0;
    for (uint32_t i = 0; i < replica->members.count && count <= LINKS_FULL_MESH; i++) {
        count += member_is_active_node(&replica->members.members[i]);
    }
    return count > LINKS_FULL_MESH;
}

uint32_t links_settled_count(const struct replica *replica)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        count += !link->is_ended && !link->is_extra && !link->is_newcomer;
    }
    return count;
}

// --- Targets -----------------------------------------------------------------------------------

static uint32_t target_index(const struct links_state *state, const struct uuid *node)
{
    uint32_t low = 0;
    uint32_t high = state->members_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (uuid_compare(&state->members[middle].node, node) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct target *target_of_node(const struct replica *replica, const struct uuid *node)
{
    const struct links_state *state = &replica->links_state;
    uint32_t i = target_index(state, node);
    bool is_there = i < state->members_count && uuid_equal(&state->members[i].node, node);
    return is_there ? &state->members[i] : NULL;
}

struct target *target_of_dial(struct replica *replica, uint64_t dial)
{
    struct links_state *state = &replica->links_state;
    for (uint32_t i = 0; dial != 0 && i < state->configured_count; i++) {
        if (state->configured[i].dial == dial) {
            return &state->configured[i];
        }
    }
    for (uint32_t i = 0; dial != 0 && i < state->members_count; i++) {
        if (state->members[i].dial == dial) {
            return &state->members[i];
        }
    }
    return NULL;
}

static struct target *target_add(struct replica *replica, const struct uuid *node)
{
    struct links_state *state = &replica->links_state;
    uint32_t i = target_index(state, node);
    struct target *members = array_insert(state->members, sizeof *members, &state->members_count,
                                          &state->members_capacity, i);
    if (!members) {
        return NULL;
    }
    state->members = members;
    members[i].node = *node;
    members[i].next = replica->now;
    return &members[i];
}

void targets_sync(struct replica *replica)
{
    struct links_state *state = &replica->links_state;
    state->must_sync = false;
    for (uint32_t i = 0; i < replica->members.count; i++) {
        const struct member *member = &replica->members.members[i];
        if (member->is_series || target_of_node(replica, &member->node)) {
            continue;
        }
        struct target *target = target_add(replica, &member->node);
        if (!target) {
            state->must_sync = true; // tried again at the next tick
            return;
        }
        memcpy(target->address, member->address, sizeof target->address);
        target->is_self = uuid_equal(&member->node, &replica->config.node);
        gossip_changed(replica, &member->node);
    }
}

static int64_t jittered_ms(struct replica *replica, int64_t ms)
{
    return ms / 2 + (int64_t)random_below(&replica->random, (uint64_t)(ms / 2 + 1));
}

static bool needs_configured(const struct replica *replica)
{
    return !is_large(replica) ||
           (links_settled_count(replica) < LINKS_WANTED && !IS_PLANTED(PLANTED_MANY_DIAL_NOBODY));
}

void target_failed(struct replica *replica, struct target *target, uint32_t refusal)
{
    target->dial = 0;
    target->is_self |= refusal == REFUSAL_SELF;
    int64_t ms = DIAL_FIRST_MS << (target->failures < 5 ? target->failures : 5);
    ms = ms > DIAL_BACKOFF_MAX_MS || refusal != 0 ? DIAL_BACKOFF_MAX_MS : ms;
    bool is_needless = !needs_configured(replica) || (target->is_self && replica->actor != 0);
    ms = target->is_configured && is_needless ? DIAL_WATCH_MS : ms;
    target->failures++;
    target->failures_unlinked = refusal == 0 ? target->failures_unlinked + 1 : 0;
    target->next = instant_add(replica->now, duration_ms(jittered_ms(replica, ms)));
}

static void target_due(struct replica *replica, struct target *target, bool is_refused,
                       bool is_brief)
{
    target->briefs = is_brief ? target->briefs + 1 : 0;
    uint32_t doublings = target->briefs < 2 ? 0 : target->briefs - 1;
    int64_t ms = DIAL_FIRST_MS << (doublings < 5 ? doublings : 5);
    ms = ms > DIAL_BACKOFF_MAX_MS || is_refused ? DIAL_BACKOFF_MAX_MS : ms;
    target->next = instant_add(replica->now, duration_ms(jittered_ms(replica, ms)));
}

void targets_of_node_due(struct replica *replica, const struct uuid *node, bool is_refused,
                         bool is_brief)
{
    struct links_state *state = &replica->links_state;
    for (uint32_t i = 0; i < state->configured_count; i++) {
        if (uuid_equal(&state->configured[i].node, node)) {
            target_due(replica, &state->configured[i], is_refused, is_brief);
        }
    }
    struct target *target = target_of_node(replica, node);
    if (target) {
        target_due(replica, target, is_refused, is_brief);
    }
}

// --- Dialling ----------------------------------------------------------------------------------

static bool has_left(const struct replica *replica)
{
    const struct member *self = membership_of_node(&replica->members, &replica->config.node);
    return self && self->is_retired && !replica->retiring.leaving.is_active &&
           joining_is_member(replica);
}

// Any member may answer the first dial of a configured address. If this node dialled that member
// too, each side could keep another of the two connections, and both would end.
static bool is_on_its_way(const struct replica *replica, const struct uuid *node)
{
    const struct links_state *state = &replica->links_state;
    for (uint32_t i = 0; i < state->configured_count; i++) {
        const struct target *configured = &state->configured[i];
        bool is_first = uuid_is_zero(&configured->node) && configured->failures == 0;
        if (configured->dial != 0 && (is_first || uuid_equal(&configured->node, node))) {
            return true;
        }
    }
    return state->pending_names != 0;
}

static bool has_link(const struct replica *replica, const struct uuid *node)
{
    for (uint32_t i = 0; i < replica->links_count; i++) {
        if (uuid_equal(&replica->links[i].node, node)) {
            return true;
        }
    }
    return false;
}

// Whether somebody has met the node as a member of this cluster. Those of the cluster that a backup
// is from were not: they may be alive, and are to notice nothing.
static bool was_met(const struct replica *replica, const struct member *member)
{
    return starting_run_of(replica, &member->node).number != 0;
}

bool is_met_member(const struct replica *replica, const struct uuid *node)
{
    const struct member *member = membership_of_node(&replica->members, node);
    return member && !uuid_is_zero(node) && !uuid_equal(node, &replica->config.node) &&
           was_met(replica, member);
}

bool replica_expects_member(struct replica *replica, uint64_t dial)
{
    const struct target *target = target_of_dial(replica, dial);
    if (!target) {
        return false;
    }
    bool is_expected = target->had_member || is_met_member(replica, &target->node);
    for (uint32_t i = 0; target->is_configured && !is_expected && i < replica->members.count; i++) {
        const struct member *member = &replica->members.members[i];
        // No event has the founder's address, so a restart forgets it.
        bool may_be_there = strcmp(member->address, replica->peers[target->peer].text) == 0 ||
                            strcmp(member->address, target->address) == 0 ||
                            (member->address[0] == '\0' && event_id_is_none(member->admitted) &&
                             !has_link(replica, &member->node));
        is_expected = may_be_there && is_met_member(replica, &member->node);
    }
    return is_expected;
}

bool is_only_watched(const struct replica *replica, const struct target *target)
{
    const struct member *member = membership_of_node(&replica->members, &target->node);
    return target->is_configured && member && member->is_retired && joining_is_member(replica) &&
           !holds_frontier(replica, member);
}

static bool is_wanted(const struct replica *replica, const struct target *target)
{
    if (target->dial != 0 || target->address[0] == 0 || joining_is_anew(replica) ||
        !peers_allow_start(replica, NULL)) {
        return false;
    }
    if (target->is_self) {
        return target->is_configured && peers_may_dial(replica, target);
    }
    if (IS_PLANTED(PLANTED_NEVER_REDIAL) && target->was_linked) {
        return false;
    }
    if (uuid_is_zero(&target->node)) {
        // the address of a founder is in no event: it may be that of the old cluster's
        return (!replica->joining.is_refounder || IS_PLANTED(PLANTED_TRIAL_DIALS)) &&
               (!target->is_configured || peers_may_dial(replica, target));
    }
    if (has_link(replica, &target->node) || is_on_its_way(replica, &target->node)) {
        return false;
    }
    const struct member *member = membership_of_node(&replica->members, &target->node);
    if (!member || is_only_watched(replica, target)) {
        return true;
    }
    if (target->is_configured && !needs_configured(replica)) {
        return false;
    }
    // A newcomer may know a node only by a retired actor, and lack the admission of its next one.
    if (target->was_linked && !joining_is_member(replica)) {
        return true;
    }
    // A newcomer may not know yet who is retired.
    bool is_known = target->was_linked || (joining_is_member(replica) && !member->is_retired);
    return holds_frontier(replica, member) && (is_known || was_met(replica, member));
}

static bool is_due(const struct replica *replica, const struct target *target)
{
    return instant_reached(target->next, replica->now) && is_wanted(replica, target);
}

static void target_dial(struct replica *replica, struct target *target)
{
    struct replica_action *action = push(replica, REPLICA_CONNECT);
    target->dial = ++replica->links_state.dial_last;
    action->connect.dial = target->dial;
    memcpy(action->connect.address.text, target->address, sizeof target->address);
    replica->counts.dials++;
}

static struct instant random_due(const struct replica *replica)
{
    const struct links_state *state = &replica->links_state;
    bool dials = is_large(replica) && !IS_PLANTED(PLANTED_MANY_DIAL_NOBODY);
    return dials ? state->random_next : INSTANT_NEVER;
}

static void dial_random(struct replica *replica)
{
    struct links_state *state = &replica->links_state;
    bool is_short = links_settled_count(replica) < LINKS_WANTED;
    int64_t ms = is_short ? DIAL_NEEDED_MS : DIAL_MS;
    state->random_next = instant_add(replica->now, duration_ms(jittered_ms(replica, ms) + ms / 4));
    for (uint32_t i = 0; state->members_count > 0 && i < RANDOM_TRIES; i++) {
        struct target *target =
            &state->members[random_below(&replica->random, state->members_count)];
        if (is_due(replica, target)) {
            target_dial(replica, target);
            return;
        }
    }
}

void links_try_again(struct replica *replica)
{
    struct links_state *state = &replica->links_state;
    for (uint32_t i = 0; i < state->members_count; i++) {
        state->members[i].failures = 0;
        state->members[i].next = replica->now;
    }
}

bool links_gave_up(const struct replica *replica, const struct uuid *node)
{
    const struct target *target = target_of_node(replica, node);
    bool is_tried = target && (target->failures >= TRIES_AWAITED || target->address[0] == '\0');
    return !target || (is_tried && target->dial == 0 && !has_link(replica, node));
}

void links_dial_awaited(struct replica *replica, const struct round *round)
{
    struct links_state *state = &replica->links_state;
    uint32_t taken = replica->links_count;
    for (uint32_t i = 0; i < state->members_count; i++) {
        taken += state->members[i].dial != 0;
    }
    uint32_t count = 0;
    for (uint32_t i = 0; i < state->members_count && count < DIALS_AWAITED; i++) {
        struct target *target = &state->members[i];
        if (taken + count < LINKS_MAX && round_awaits(round, &target->node) &&
            is_due(replica, target)) {
            target_dial(replica, target);
            count++;
        }
    }
}

// Dials those that are due, at most so many. Returns how many more may be dialled.
static uint32_t dial_due(struct replica *replica, struct target *targets, uint32_t count,
                         uint32_t dials_max)
{
    for (uint32_t i = 0; i < count && dials_max > 0; i++) {
        if (is_due(replica, &targets[i])) {
            target_dial(replica, &targets[i]);
            dials_max--;
        }
    }
    return dials_max;
}

// The target of the nth voter of the series, if this node is another one; else NULL.
static struct target *voter_target(const struct replica *replica, uint32_t index)
{
    uint16_t actor = replica->series.term.voters.items[index].actor;
    const struct member *member = membership_of_actor(&replica->members, actor);
    return member && series_shares_votes(replica, actor) ? target_of_node(replica, &member->node)
                                                         : NULL;
}

void links_dial(struct replica *replica)
{
    struct links_state *state = &replica->links_state;
    if (has_left(replica)) {
        return;
    }
    uint32_t dials_max =
        dial_due(replica, state->configured, state->configured_count, DIALS_PER_TICK);
    if (!is_large(replica)) {
        (void)dial_due(replica, state->members, state->members_count, dials_max);
        return;
    }
    for (uint32_t i = 0; i < replica->series.term.voters.count; i++) {
        struct target *target = voter_target(replica, i);
        dials_max = dial_due(replica, target, target ? 1 : 0, dials_max);
    }
    if (replica->forking.round.is_open) {
        links_dial_awaited(replica, &replica->forking.round);
    }
    if (instant_reached(state->random_next, replica->now)) {
        dial_random(replica);
    }
}

static struct instant next_dial(const struct replica *replica, const struct target *targets,
                                uint32_t count)
{
    struct instant next = INSTANT_NEVER;
    for (uint32_t i = 0; i < count; i++) {
        if (is_wanted(replica, &targets[i])) {
            next = instant_earlier(next, targets[i].next);
        }
    }
    return next;
}

struct instant links_dial_deadline(const struct replica *replica)
{
    const struct links_state *state = &replica->links_state;
    if (has_left(replica)) {
        return INSTANT_NEVER;
    }
    uint32_t members = is_large(replica) ? 0 : state->members_count;
    struct instant next =
        instant_earlier(next_dial(replica, state->configured, state->configured_count),
                        next_dial(replica, state->members, members));
    for (uint32_t i = 0; members == 0 && i < replica->series.term.voters.count; i++) {
        const struct target *target = voter_target(replica, i);
        next = instant_earlier(next, next_dial(replica, target, target ? 1 : 0));
    }
    return instant_earlier(next, random_due(replica));
}
