// Finds a fork of a series. The owner of any other strand compares it with what its peers hold, but
// a series has no owner, so every node does that with each link.
//
// Equal counters are compared by their hashes. If the heads differ, and the lower one stays where
// it is, the longer copy must contain it: the node that has the longer copy looks that up, and the
// other node asks it to. So both sides find a fork by themselves, and a link that is catching up
// costs nothing. forking.c then quarantines the series, which ends all voting.

#include "proto/model/numbered/numbered.h"
#include "replication/replica_state.h"

enum { COMPARE_MS = 250 };

static void conclude(struct replica *replica, struct link *link, bool is_same)
{
    struct series_comparison *comparison = &link->comparison;
    const struct note_entry *lower = &comparison->lower;
    if (!is_same) {
        comparison->diverged = (struct event_id){.counter = lower->counter, .actor = lower->actor};
        forking_suspect(replica, link, lower->actor, lower->counter);
    } else if (version_vector_set(&comparison->common, lower->actor, lower->counter)) {
        comparison->lower = (struct note_entry){0}; // no memory: it is compared again
    }
}

void series_comparing_answer(struct replica *replica, struct link *link, const struct ask *ask,
                             const struct peer_answer *answer)
{
    if (link->comparison.asked == ask->token && answer->result == ANSWER_OK) {
        conclude(replica, link,
                 forking_fits_end(&link->comparison.lower, answer->counter, &answer->hash));
    }
}

void series_comparing_found(struct replica *replica, const struct replica_found *found)
{
    for (uint32_t i = 0; i < replica->links_count; i++) {
        struct link *link = &replica->links[i];
        if (link->comparison.looked_up != found->token) {
            continue;
        }
        link->comparison.looked_up = 0;
        if (!link->is_ended && !found->is_unknown) {
            conclude(replica, link,
                     forking_fits_end(&link->comparison.lower, found->counter, &found->hash));
        }
    }
}

// Finds the lower of the two heads in the oldest series that needs a comparison. False: none does.
static bool find_lower_head(const struct replica *replica, const struct link *link,
                            struct note_entry *lower_out)
{
    for (uint32_t i = 0; i < link->held.count; i++) {
        const struct version_entry *theirs = &link->held.entries[i];
        const struct member *member = theirs->actor >= SERIES_ACTOR_MIN
                                          ? membership_of_actor(&replica->members, theirs->actor)
                                          : NULL;
        if (!member || !member->is_series) {
            continue;
        }
        uint64_t ours = version_vector_get(&replica->held, theirs->actor);
        struct hash128 our_hash = head_hash(replica, theirs->actor);
        const struct note_entry lower = {
            .actor = theirs->actor,
            .counter = ours < theirs->counter ? ours : theirs->counter,
            .hash = ours < theirs->counter ? our_hash : link->hashes[i],
        };
        bool is_equal = ours == theirs->counter && hash128_equal(&our_hash, &link->hashes[i]);
        if (!is_equal && !hash128_equal(&lower.hash, &(struct hash128){{0}}) &&
            lower.counter > version_vector_get(&link->comparison.common, lower.actor) &&
            !(member->is_sealed && lower.counter > member->seal)) {
            *lower_out = lower;
            return true;
        }
    }
    return false;
}

static void compare_link(struct replica *replica, struct link *link)
{
    struct series_comparison *comparison = &link->comparison;
    struct note_entry lower;
    if (!event_id_is_none(comparison->diverged)) {
        // The link of a search may have ended, or a seal may have lifted the quarantine.
        forking_suspect(replica, link, comparison->diverged.actor, comparison->diverged.counter);
        return;
    }
    if (comparison->looked_up != 0 || ask_find(replica, comparison->asked) ||
        !find_lower_head(replica, link, &lower)) {
        return;
    }
    if (lower.actor != comparison->lower.actor || lower.counter != comparison->lower.counter) {
        comparison->lower = lower;
        return;
    }
    if (version_vector_get(&link->held, lower.actor) == lower.counter) {
        comparison->looked_up = forking_look_up(replica, lower.actor, lower.counter);
        return;
    }
    struct peer_ask question = {
        .kind = ASK_HEAD,
        .actor = lower.actor,
        .counter = lower.counter,
        .node = replica->config.node,
    };
    comparison->asked = ask_send(replica, link, &question);
}

// A retired node may keep the history that the operator has given up.
static bool is_compared(const struct replica *replica, const struct link *link)
{
    const struct member *member = membership_of_actor(&replica->members, link->actor);
    return !link->is_ended && !link->is_newcomer && member && !member->is_retired;
}

void series_comparing_step(struct replica *replica)
{
    struct series_state *series = &replica->series;
    if (!instant_reached(series->compare_at, replica->now) || !joining_is_member(replica)) {
        return;
    }
    series->compare_at = instant_add(replica->now, duration_ms(COMPARE_MS));
    for (uint32_t i = 0; i < replica->links_count && has_room(replica); i++) {
        if (is_compared(replica, &replica->links[i])) {
            compare_link(replica, &replica->links[i]);
        }
    }
}

uint16_t series_diverged_member(const struct replica *replica, uint16_t series)
{
    for (uint32_t i = 0; i < replica->links_count; i++) {
        const struct link *link = &replica->links[i];
        if (link->comparison.diverged.actor == series && is_compared(replica, link)) {
            return link->actor;
        }
    }
    return 0;
}
