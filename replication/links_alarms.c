// What an operator must know of links: an alarm for a member that stays unreachable, one line when
// the link to a member has come up, and one when it has gone.

#include <stdio.h>

#include "proto/base/hash.h"
#include "replication/replica_state.h"

enum {
    ANNOUNCED_MS = 250,
    WATCH_MS = 1000,
    UNREACHABLE_MS = 60000,
    BROKEN_MS = 10000,
    UNREACHABLE_DIALS = 2, // in a large cluster, so many dials in a row must have failed
};

// --- Unreachable members -----------------------------------------------------------------------

static uint64_t subject_of_node(const struct target *target)
{
    return hash64(bytes_of(target->node.bytes, sizeof target->node.bytes));
}

static void forget_missing(struct replica *replica, struct target *target)
{
    if (target->is_missing) {
        target->is_missing = false;
        alarm_clear(&replica->alarms, ALARM_MEMBER_UNREACHABLE, subject_of_node(target));
    }
}

void target_reached(struct replica *replica, struct target *target)
{
    target->failures_unlinked = 0;
    forget_missing(replica, target);
}

static bool is_active(const struct member *member)
{
    return member && member_is_active_node(member);
}

static void watch_member(struct replica *replica, struct target *target, uint16_t actor)
{
    if (!target->is_missing) {
        target->is_missing = true;
        target->missing_since = replica->now;
    }
    replica->links_state.has_missing = true;
    const struct fitness_state *fitness = &replica->fitness;
    const char *address = target->address[0] != '\0' ? target->address : "an unknown address";
    if (indirect_members_has(&fitness->indirect, actor) &&
        instant_reached(instant_add(fitness->indirect_since, replica_timeout(replica, BROKEN_MS)),
                        replica->now)) {
        alarm_raise(&replica->alarms, ALARM_MEMBER_UNREACHABLE, subject_of_node(target),
                    "the connection between actors %u and %u (at %s) is broken, although another "
                    "member reaches both: repair the network between them",
                    (unsigned)replica->actor, (unsigned)actor, address);
    } else if (instant_reached(instant_add(target->missing_since, duration_ms(UNREACHABLE_MS)),
                               replica->now)) {
        alarm_raise(&replica->alarms, ALARM_MEMBER_UNREACHABLE, subject_of_node(target),
                    "actor %u at %s has been unreachable for over a minute: start that node, or "
                    "repair the network. If it is gone for good: weir cluster retire %u",
                    (unsigned)actor, address, (unsigned)actor);
    } else {
        alarm_clear(&replica->alarms, ALARM_MEMBER_UNREACHABLE, subject_of_node(target));
    }
}

// In a large cluster a node has no link to most members, so only failed dials count there.
void links_watch(struct replica *replica)
{
    struct links_state *state = &replica->links_state;
    if (!instant_reached(state->watch_next, replica->now)) {
        return;
    }
    state->watch_next = instant_add(replica->now, duration_ms(WATCH_MS));
    state->has_missing = false;
    if (state->expected_until.ns != 0 && instant_reached(state->expected_until, replica->now)) {
        state->expected_until = (struct instant){0};
        alarm_clear(&replica->alarms, ALARM_ANOTHER_CLUSTER, 0);
    }
    bool is_member = is_active(membership_of_node(&replica->members, &replica->config.node));
    uint32_t failures_min = is_large(replica) ? UNREACHABLE_DIALS : 0;
    for (uint32_t i = 0; i < state->members_count; i++) {
        struct target *target = &state->members[i];
        const struct member *member = membership_of_node(&replica->members, &target->node);
        if (is_member && is_active(member) && !target->is_self &&
            target->failures_unlinked >= failures_min && !link_of_node(replica, &target->node)) {
            watch_member(replica, target, member->actor);
        } else {
            forget_missing(replica, target);
        }
    }
}

bool links_is_missing(const struct replica *replica, const struct uuid *node)
{
    const struct links_state *state = &replica->links_state;
    for (uint32_t i = 0; state->has_missing && i < state->members_count; i++) {
        if (state->members[i].is_missing && uuid_equal(&state->members[i].node, node)) {
            return true;
        }
    }
    return false;
}

// While no member is missing, the ticks for heartbeats and dials are frequent enough.
struct instant links_watch_deadline(const struct replica *replica)
{
    const struct links_state *state = &replica->links_state;
    return state->has_missing || state->expected_until.ns != 0 ? state->watch_next : INSTANT_NEVER;
}

// --- Lines for the log -------------------------------------------------------------------------

static const char *address_of(struct replica *replica, const struct link *link)
{
    const struct target *target = target_of_node(replica, &link->node);
    const char *known = target ? target->address : "";
    return link->address[0] != '\0' ? link->address
           : known[0] != '\0'       ? known
                                    : "an unknown address";
}

// Not at once: two nodes that dial each other have two connections for a moment.
struct instant link_announced_at(const struct replica *replica, const struct link *link)
{
    bool is_member = link->actor != 0 && !link->is_newcomer && replica->actor != 0;
    return link->is_announced || !is_member ? INSTANT_NEVER
                                            : instant_add(link->since, duration_ms(ANNOUNCED_MS));
}

void link_announce(struct replica *replica, struct link *link)
{
    if (link->is_ended || !instant_reached(link_announced_at(replica, link), replica->now)) {
        return;
    }
    link->is_announced = true;
    push_report(replica, SEVERITY_INFO, "linked to actor %u at %s", (unsigned)link->actor,
                address_of(replica, link));
}

// One connection that takes the place of another of the same run is the same link for people.
void link_announce_end(struct replica *replica, const struct link *link)
{
    if (!link->is_announced) {
        return;
    }
    for (uint32_t i = 0; i < replica->links_count; i++) {
        struct link *other = &replica->links[i];
        if (other != link && !other->is_ended && uuid_equal(&other->node, &link->node) &&
            other->run.random == link->run.random) {
            other->is_announced = true;
            return;
        }
    }
    push_report(replica, SEVERITY_INFO, "the link to actor %u at %s has ended%s%s",
                (unsigned)link->actor, address_of(replica, link),
                link->why_ended[0] != '\0' ? ": " : "", link->why_ended);
}
