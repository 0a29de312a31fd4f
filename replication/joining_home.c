// Joining the cluster that a backup is from. The backup may have events that the cluster has lost
// since, and whose strand went on without them. As a member, this node would show their owner
// another branch of its strand, and so stop it. So before it asks to be admitted, it compares each
// strand with the longest that a member has: the chunk that ends the shorter one must be in both.

#include <stdio.h>

#include "replication/replica_state.h"

static const struct version_entry *next_strand(const struct replica *replica)
{
    const struct version_vector *held = &replica->held;
    uint32_t i = 0;
    while (i < held->count && held->entries[i].actor <= replica->joining.home.compared) {
        i++;
    }
    return i < held->count ? &held->entries[i] : NULL;
}

// The chunk that was asked for ends there, and has that hash.
static void compare_head(struct replica *replica, uint64_t counter, const struct hash128 *hash)
{
    struct joining_home *home = &replica->joining.home;
    const struct note_entry *end = &home->end;
    home->token = home->look_up = 0;
    replica->joining.next = replica->joining.due = replica->now;
    if (forking_fits_end(end, counter, hash)) {
        home->compared = end->actor;
        return;
    }
    home->is_other = true;
    (void)snprintf(replica->joining.told, sizeof replica->joining.told,
                   "the backup has other events than the cluster");
    alarm_raise(&replica->alarms, ALARM_FORKED_STRAND, end->actor,
                "the backup has other events of actor %u than its cluster, so this node does not "
                "join. Start it with an empty data directory. To get at events that only the "
                "backup has, restore it without --join elsewhere",
                (unsigned)end->actor);
}

void home_answer(struct replica *replica, const struct ask *ask, const struct peer_answer *answer)
{
    if (ask->token == replica->joining.home.token && answer->result == ANSWER_OK) {
        compare_head(replica, answer->counter, &answer->hash);
    }
}

void home_found(struct replica *replica, const struct replica_found *found)
{
    if (found->token == replica->joining.home.look_up && !found->is_unknown) {
        compare_head(replica, found->counter, &found->hash);
    }
}

// The member that has most of the strand; NULL: nobody has any of it.
static struct link *link_with_most(struct replica *replica, uint16_t actor)
{
    struct link *best = NULL;
    uint64_t most = 0;
    for (uint32_t i = 0; i < replica->links_count; i++) {
        struct link *link = &replica->links[i];
        uint64_t theirs = version_vector_get(&link->held, actor);
        if (!link->is_ended && link->actor != 0 && theirs > most) {
            best = link;
            most = theirs;
        }
    }
    return best;
}

static void ask_about(struct replica *replica, struct link *link, const struct version_entry *ours)
{
    struct joining_home *home = &replica->joining.home;
    uint64_t theirs = version_vector_get(&link->held, ours->actor);
    home->asked = replica->now;
    home->token = home->look_up = 0;
    home->end = (struct note_entry){.actor = ours->actor};
    if (theirs < ours->counter) {
        home->end.counter = theirs;
        home->end.hash = strands_hash(&link->held, link->hashes, ours->actor);
        home->look_up = forking_look_up(replica, ours->actor, theirs);
        return;
    }
    struct peer_ask question = {
        .kind = ASK_HEAD,
        .actor = ours->actor,
        .counter = ours->counter,
        .node = replica->config.node,
    };
    home->end.counter = ours->counter;
    home->end.hash = head_hash(replica, ours->actor);
    home->token = ask_send(replica, link, &question);
}

bool home_fits(struct replica *replica, const struct link *link)
{
    struct joining_home *home = &replica->joining.home;
    const struct version_entry *ours;
    if (replica->actor != 0 || uuid_is_zero(&replica->config.home)) {
        return true;
    }
    bool is_late =
        instant_reached(instant_add(home->asked, replica_timeout(replica, ASK_MS)), replica->now);
    bool is_waiting = (home->token != 0 || home->look_up != 0) && !is_late;
    if (home->is_other || is_waiting || !link->is_noted) {
        return false;
    }
    while ((ours = next_strand(replica)) != NULL) {
        struct link *best = link_with_most(replica, ours->actor);
        if (best) {
            ask_about(replica, best, ours);
            return false;
        }
        home->compared = ours->actor;
    }
    return true;
}
