// The answer to `weir cluster retire`. A retired node that still runs seals its strand at its own
// head, and members take events beyond their fences only after the seal. Until then that node has
// the only copy of this tail, so the command waits until a remaining member has fetched it.
//
// The command does not wait long for a retired node that is away: it succeeds with a warning.

#include <assert.h>

#include "replication/replica_state.h"

enum {
    STALLED_MS = 10000, // without any new event of the tail
    AWAY_MS = 2000,     // for a link to the retired node that is just coming up
};

// The highest counter of the strand that this node or a linked, remaining member holds.
static uint64_t fetched_up_to(const struct replica *replica, uint16_t actor)
{
    uint64_t highest = version_vector_get(&replica->held, actor);
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        const struct member *member = membership_of_actor(&replica->members, link->actor);
        uint64_t held = version_vector_get(&link->held, actor);
        if (link_speaks_for(link, link->actor) && member && !member->is_retired && held > highest) {
            highest = held;
        }
    }
    return highest;
}

static void answer_retired(struct replica *replica, const struct tail_wait *wait,
                           const struct member *member)
{
    const char *warning = wait->fetched >= member->seal
                              ? ""
                              : ". No linked member has its last events: start the retired node if "
                                "you can, and see the alarms of weir cluster status";
    if (wait->is_repeated) {
        push_answer(replica, wait->command, 0, "actor %u is retired already%s",
                    (unsigned)wait->actor, warning);
        return;
    }
    push_answer(replica, wait->command, 0, "actor %u is retired, sealed at %llu%s%s",
                (unsigned)wait->actor, (unsigned long long)member->seal,
                member->is_forced ? ", without asking every member" : "", warning);
}

// Returns whether the command was answered.
static bool try_answer(struct replica *replica, struct tail_wait *wait)
{
    const struct member *member = membership_of_actor(&replica->members, wait->actor);
    if (!member) {
        push_answer(replica, wait->command, ERR_BUSY, "this node has changed its cluster");
        return true;
    }
    const struct link *link = link_of_actor(replica, wait->actor);
    uint64_t fetched = fetched_up_to(replica, wait->actor);
    if (fetched > wait->fetched) {
        wait->fetched = fetched;
        wait->moved = replica->now;
    }
    wait->was_there |= link && link_speaks_for(link, wait->actor) &&
                       version_vector_get(&link->held, wait->actor) > fetched;
    struct instant until =
        instant_add(wait->moved, replica_timeout(replica, wait->was_there ? STALLED_MS : AWAY_MS));
    if (wait->fetched < member->seal && !instant_reached(until, replica->now)) {
        return false;
    }
    if (wait->fetched >= member->seal || !wait->was_there) {
        answer_retired(replica, wait, member);
        return true;
    }
    push_answer(replica, wait->command, ERR_TIMEOUT,
                "actor %u is retired, but only its node has its events after %llu, and they do not "
                "arrive. Keep that node running, see the alarms of weir cluster status, and repeat "
                "this command",
                (unsigned)wait->actor, (unsigned long long)wait->fetched);
    return true;
}

void retiring_tail_await(struct replica *replica, struct tail_wait wait)
{
    assert(wait.command != 0);
    wait.moved = replica->now;
    if (try_answer(replica, &wait)) {
        return;
    }
    for (uint32_t i = 0; i < COMMANDS_MAX; i++) {
        if (replica->retiring.tails[i].command == 0) {
            replica->retiring.tails[i] = wait;
            replica->retiring.due = replica->now;
            return;
        }
    }
    push_answer(replica, wait.command, ERR_BUSY, "too many requests at once: try again");
}

bool retiring_tail_tick(struct replica *replica)
{
    bool is_waiting = false;
    for (uint32_t i = 0; i < COMMANDS_MAX; i++) {
        struct tail_wait *wait = &replica->retiring.tails[i];
        if (wait->command != 0 && has_room(replica) && try_answer(replica, wait)) {
            wait->command = 0;
        }
        is_waiting |= wait->command != 0;
    }
    return is_waiting;
}
