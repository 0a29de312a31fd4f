// The backlog watch says whether a node is far behind, or sends late (backlog_watch.h).
//
// Both ends of a broken connection also say that they are behind. So all members choose a
// coordinator that all of them reach, if there is one.

#include "replication/fitness.h"

#include <sys/param.h>

#include "replication/replica_state.h"

enum {
    LOOK_MS = 250,
    BROKEN_MS = 1000,    // the members notice a start or a stop at different moments
    RECOVERY_MS = 10000, // long enough to notice that the node is still far behind
};

struct event_id replica_own_branch(const struct replica *replica)
{
    uint16_t actor = replica->forking.rescue.actor;
    uint64_t common = strand_limit(replica, actor, LIMIT_FORKED | LIMIT_GIVEN_UP);
    if (version_vector_get(&replica->held, actor) > common) {
        return (struct event_id){.counter = common, .actor = actor};
    }
    const struct strand_limit *fork = strand_limit_of(replica, replica->actor, LIMIT_FORKED);
    return fork ? (struct event_id){.counter = fork->counter, .actor = fork->actor}
                : (struct event_id){0};
}

static uint64_t reach_by_others(const struct replica *replica, uint16_t actor)
{
    uint64_t reach = REACHES_NOT;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if (link_speaks_for(link, link->actor)) {
            reach = MAX(reach, version_vector_get(&link->reaches, actor));
        }
    }
    return reach;
}

static void find_indirect_members(struct replica *replica)
{
    struct fitness_state *state = &replica->fitness;
    const struct links_state *links = &replica->links_state;
    struct indirect_members found = {0};
    uint32_t count = is_large(replica) ? 0 : links->members_count;
    for (uint32_t i = 0; i < count && found.count < LINKS_FULL_MESH; i++) {
        const struct target *target = &links->members[i];
        if (target->is_self || link_of_node(replica, &target->node)) {
            continue;
        }
        const struct member *member = membership_of_node(&replica->members, &target->node);
        const bool is_active = member && member_is_active_node(member);
        const uint64_t reach = is_active ? reach_by_others(replica, member->actor) : REACHES_NOT;
        if (reach != REACHES_NOT) {
            found.send_late[found.count] = reach == REACHES_LATE_SENDER;
            found.actors[found.count++] = member->actor;
        }
    }
    if (state->indirect.count == 0) {
        state->indirect_since = replica->now;
    }
    state->indirect = found;
    state->links_version = links->version;
}

struct indirect_members replica_indirect_members(const struct replica *replica)
{
    return replica->fitness.indirect;
}

uint32_t replica_links_count_of(const struct replica *replica, uint64_t link)
{
    const struct link *other = link_find(replica, link);
    // The gossip names its sender in place of this node.
    return other && !is_large(replica) ? other->reaches.count : LINKS_MAX;
}

bool replica_has_slow_disk(const struct replica *replica, uint64_t link)
{
    const struct link *other = link_find(replica, link);
    return other && (other->voter.flags & VOTING_DISK_SLOW);
}

static struct instant broken_at(const struct replica *replica)
{
    const struct fitness_state *state = &replica->fitness;
    return state->indirect.count > 0
               ? instant_add(state->indirect_since, replica_timeout(replica, BROKEN_MS))
               : INSTANT_NEVER;
}

struct instant fitness_deadline(const struct replica *replica)
{
    bool is_said = replica->fitness.note_flags & (NOTE_BEHIND | NOTE_CANNOT_STORE);
    return is_said ? INSTANT_NEVER : broken_at(replica);
}

// An ended link is removed, and so changes the version, only after this step.
static bool have_links_changed(const struct replica *replica)
{
    for (uint32_t i = 0; i < replica->links_count; i++) {
        if (replica->links[i].is_ended) {
            return true;
        }
    }
    return replica->fitness.links_version != replica->links_state.version;
}

static bool feeds_slow_line(const struct replica *replica)
{
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if ((link->note_flags & NOTE_FETCHES_SLOWLY) && link->pulls.count > 0) {
            return true;
        }
    }
    return false;
}

void fitness_step(struct replica *replica)
{
    struct fitness_state *state = &replica->fitness;
    const struct replica_log_state *log = &replica->series.log;
    bool is_full = log->is_full;
    bool is_unfit = is_full || log->is_slow || log->to_send == BACKLOG_LASTING ||
                    log->is_far_behind || replica_own_branch(replica).actor != 0;
    if (instant_reached(state->look_at, replica->now) || have_links_changed(replica)) {
        find_indirect_members(replica);
        state->look_at = instant_add(replica->now, duration_ms(LOOK_MS));
    }
    if (is_unfit) {
        state->recovered_at = instant_add(replica->now, replica_timeout(replica, RECOVERY_MS));
    }
    uint32_t flags = instant_reached(state->recovered_at, replica->now) ? 0 : NOTE_BEHIND;
    flags |= instant_reached(broken_at(replica), replica->now) ? NOTE_BEHIND : 0;
    if (log->to_fetch != BACKLOG_NONE || log->is_slow || !replica_has_caught_up(replica)) {
        flags |= NOTE_LAGS;
    }
    if (is_full) {
        flags = NOTE_CANNOT_STORE;
    }
    flags |= log->to_send == BACKLOG_LASTING ? NOTE_SENDS_LATE : 0;
    flags |= log->is_far_behind ? NOTE_FAR_BEHIND : 0;
    flags |= !is_full && replica_fetches_slowly(replica) ? NOTE_FETCHES_SLOWLY : 0;
    flags |= feeds_slow_line(replica) ? NOTE_FEEDS_SLOW_LINE : 0;
    flags |= unconfirmed_has_spared_events(replica) ? NOTE_SPARES_EVENTS : 0;
    if (flags != state->note_flags) {
        state->note_flags = flags;
        notes_committed(replica);
    }
}

enum fitness replica_fitness(const struct replica *replica, uint64_t link)
{
    const struct link *other = link != 0 ? link_find(replica, link) : NULL;
    uint32_t flags = other ? other->note_flags : replica->fitness.note_flags;
    if (!(flags & (NOTE_BEHIND | NOTE_CANNOT_STORE))) {
        return FITNESS_GOOD;
    }
    if (flags & NOTE_CANNOT_STORE) {
        return FITNESS_CANNOT_STORE;
    }
    return flags & (NOTE_SENDS_LATE | NOTE_FAR_BEHIND) ? FITNESS_BACKLOG : FITNESS_BEHIND;
}

uint32_t replica_note_flags(const struct replica *replica, uint64_t link)
{
    const struct link *other = link_find(replica, link);
    return other ? other->told_flags : 0;
}
