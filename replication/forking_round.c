// The owner's search for a fork has lost its peer, and looks for the longest copy of its strand. A
// large cluster has no links to all members at once. So a round keeps their heads, and links_dial.c
// dials the members that it awaits.

#include "replication/replica_state.h"

const struct link *forking_longest_copy(struct replica *replica, struct fork_search *search)
{
    struct round *round = &replica->forking.round;
    if (!search->has_round) {
        search->has_round = true;
        round_open(replica, round, ASK_NOTE, 0, &replica->config.node);
    }
    if (round_tick(replica, round) != 0) {
        return NULL;
    }
    struct round_member *longest = NULL;
    for (uint32_t i = 0; i < round->count; i++) {
        struct round_member *member = &round->members[i];
        const struct link *link = link_of_node(replica, &member->node);
        if (link) {
            member->is_answered =
                link->is_noted && link->own_looked_up == 0 && !ask_find(replica, link->own_asked);
            member->head = version_vector_get(&link->held, search->actor);
        }
        if (!longest || member->head > longest->head || (link && member->head == longest->head)) {
            longest = member;
        }
    }
    const struct link *chosen = NULL;
    if (longest && round_is_complete(replica, round, false)) {
        chosen = link_of_node(replica, &longest->node);
        longest->is_answered = chosen != NULL; // otherwise it is dialled again
    }
    return chosen;
}
