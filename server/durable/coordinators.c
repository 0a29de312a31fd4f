// A member whose link comes up may have been away: what it does not hold yet it would hand out
// again. So it counts once it holds what this node held when the link came up. It sees that from
// its own side in the same way: it does not count itself before it holds what the others held.
// Either ends after COORDINATOR_WAIT_MS, so that nobody is left out for good. A member that is
// still far behind then, or cannot store, says so itself, and ranks below the others.

#include "server/durable/coordinators.h"

#include "proto/base/code_probe.h"
#include "proto/base/hash.h"

enum {
    COORDINATOR_WAIT_MS = 60000,
    BRIEF_MS = 1000, // two nodes that dial each other may end both connections, and dial again
};

static void forget(struct coordinator *other)
{
    version_vector_deinit(&other->wanted);
    version_vector_deinit(&other->theirs);
}

void coordinators_deinit(struct coordinators *coordinators)
{
    for (uint32_t i = 0; i < coordinators->others_count; i++) {
        forget(&coordinators->others[i]);
    }
    coordinators->others_count = 0;
    version_vector_deinit(&coordinators->lost);
}

static uint64_t seed_of(const struct uuid *node)
{
    return hash64(bytes_of(node->bytes, sizeof node->bytes));
}

// Those whose link is gone go.
static bool remove_gone(struct coordinators *coordinators, const struct replica_link *links,
                        uint32_t count, struct instant now)
{
    bool is_changed = false;
    for (uint32_t i = 0; i < coordinators->others_count;) {
        struct coordinator *other = &coordinators->others[i];
        bool is_there = false;
        for (uint32_t k = 0; k < count && !is_there; k++) {
            is_there = links[k].id == other->link && links[k].actor == other->actor;
        }
        if (is_there) {
            i++;
            continue;
        }
        is_changed = true;
        if (instant_reached(instant_add(other->since, duration_ms(BRIEF_MS)), now)) {
            (void)!version_vector_set(&coordinators->lost, other->actor, 1); // else it is awaited
        }
        forget(other);
        *other = coordinators->others[--coordinators->others_count];
    }
    return is_changed;
}

// NULL: there is no room, or no memory; the next look tries again.
static struct coordinator *find_or_add(struct coordinators *coordinators,
                                       const struct replica_link *link,
                                       const struct version_vector *own, struct instant now)
{
    for (uint32_t i = 0; i < coordinators->others_count; i++) {
        if (coordinators->others[i].link == link->id) {
            return &coordinators->others[i];
        }
    }
    if (coordinators->others_count == LINKS_MAX) {
        return NULL;
    }
    struct coordinator *other = &coordinators->others[coordinators->others_count];
    *other = (struct coordinator){
        .link = link->id,
        .node = link->node,
        .seed = seed_of(&link->node),
        .actor = link->actor,
        .since = now,
    };
    if (version_vector_copy(&other->wanted, own)) {
        forget(other);
        return NULL;
    }
    coordinators->others_count++;
    return other;
}

// Whether the other one counts by now, and whether this node has yet to catch up with it.
static bool judge(struct coordinator *other, const struct replica *replica,
                  const struct replica_link *link, const struct version_vector *own,
                  struct instant now)
{
    bool counted = other->counts;
    bool is_late =
        instant_reached(instant_add(other->since, duration_ms(COORDINATOR_WAIT_MS)), now);
    if (link->held && !other->is_noted) {
        other->is_noted = version_vector_copy(&other->theirs, link->held) == 0;
        other->is_ahead = other->is_noted;
    }
    other->counts = counted || is_late ||
                    (link->held && replica_vector_includes(replica, link->held, &other->wanted));
    other->is_ahead =
        other->is_ahead && !is_late && !replica_vector_includes(replica, own, &other->theirs);
    if (other->counts) {
        version_vector_deinit(&other->wanted);
    }
    if (!other->is_ahead) {
        version_vector_deinit(&other->theirs);
    }
    return other->counts != counted;
}

// Whether this node was in step with a member well before that link came up. That member goes on
// choosing this node, and has missed the same events.
static bool has_stayed(const struct coordinators *coordinators, const struct coordinator *returned)
{
    for (uint32_t i = 0; i < coordinators->others_count; i++) {
        const struct coordinator *other = &coordinators->others[i];
        if (other->counts && other->is_noted && !other->is_ahead &&
            instant_reached(instant_add(other->since, duration_ms(BRIEF_MS)), returned->since)) {
            return true;
        }
    }
    return false;
}

bool coordinators_update(struct coordinators *coordinators, const struct replica *replica,
                         const struct uuid *self, const struct replica_link *links, uint32_t count,
                         const struct version_vector *own, struct instant now)
{
    bool is_changed = remove_gone(coordinators, links, count, now);
    bool own_counts = true;
    coordinators->own_seed = seed_of(self);
    coordinators->lacks_history = false;
    for (uint32_t i = 0; i < count; i++) {
        // Extra links come and go every second. Each hand-over prolongs the inherited leases, so
        // the job of a dead worker would never be delivered again.
        CODE_PROBE(links[i].is_extra, "a link on trial is left out of the ranking");
        if (links[i].is_extra) {
            continue;
        }
        struct coordinator *other = find_or_add(coordinators, &links[i], own, now);
        if (other) {
            is_changed |= judge(other, replica, &links[i], own, now);
            is_changed |= links[i].sends_late && !other->sends_late;
            other->sends_late = links[i].sends_late;
            bool is_behind = other->is_ahead && !has_stayed(coordinators, other);
            own_counts &= !is_behind || !other->counts;
            coordinators->lacks_history |= is_behind && !other->counts;
        }
    }
    is_changed |= own_counts != coordinators->own_counts;
    coordinators->own_counts = own_counts;
    return is_changed;
}

bool coordinators_set_fitness(struct coordinators *coordinators, link_id link, enum fitness fitness)
{
    enum fitness *noted = link == 0 ? &coordinators->own_fitness : NULL;
    for (uint32_t i = 0; i < coordinators->others_count && !noted; i++) {
        if (coordinators->others[i].link == link) {
            noted = &coordinators->others[i].fitness;
        }
    }
    if (!noted || *noted == fitness) {
        return false;
    }
    *noted = fitness;
    return true;
}

bool coordinators_has_member(const struct coordinators *coordinators, uint16_t actor)
{
    for (uint32_t i = 0; i < coordinators->others_count; i++) {
        if (coordinators->others[i].actor == actor) {
            return true;
        }
    }
    return false;
}

bool coordinators_sends_late(const struct coordinators *coordinators, uint16_t actor)
{
    for (uint32_t i = 0; i < coordinators->others_count; i++) {
        if (coordinators->others[i].actor == actor) {
            return coordinators->others[i].sends_late;
        }
    }
    for (uint32_t i = 0; i < coordinators->indirect.count; i++) {
        if (coordinators->indirect.actors[i] == actor) {
            return coordinators->indirect.send_late[i];
        }
    }
    return false;
}

link_id coordinators_choose(const struct coordinators *coordinators, struct bytes name)
{
    uint64_t best = 0;
    enum fitness best_fitness = FITNESS_CANNOT_STORE;
    link_id chosen = 0;
    if (coordinators->own_counts) {
        best = hash64_keyed(name, coordinators->own_seed);
        best_fitness = coordinators->own_fitness;
    }
    for (uint32_t i = 0; i < coordinators->others_count; i++) {
        const struct coordinator *other = &coordinators->others[i];
        if (!other->counts || other->fitness > best_fitness) {
            continue;
        }
        uint64_t hash = hash64_keyed(name, other->seed);
        if (other->fitness < best_fitness || hash > best) {
            best = hash;
            best_fitness = other->fitness;
            chosen = other->link;
        }
    }
    return chosen;
}
