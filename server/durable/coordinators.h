// Who coordinates a durable subscription, as seen from this node: of itself and the members that it
// has a link to, the fittest, and of those the one with the highest hash of the name and its uuid
// (docs/internals/groups.md).
#pragma once

#include "proto/base/limits.h"
#include "replication/fitness.h"
#include "replication/replica.h"

struct coordinator {
    link_id link;
    struct uuid node;
    uint64_t seed; // for its hashes
    uint16_t actor;
    bool counts; // it has caught up since its link came up, or has had the time to
    bool is_ahead;
    bool sends_late; // see struct replica_link
    enum fitness fitness;
    struct instant since;
    struct version_vector wanted; // what this node held then; until it counts
    struct version_vector theirs; // what it said first that it holds, until this node holds that
    bool is_noted;
};

// Zero-initialised knows nobody.
struct coordinators {
    uint64_t own_seed;
    bool own_counts;
    bool lacks_history; // of a member that does not count yet, and so cannot coordinate instead
    enum fitness own_fitness;
    struct coordinator others[LINKS_MAX];
    uint32_t others_count;
    struct indirect_members indirect; // they may still coordinate, for other members
    struct version_vector lost; // the members whose link has lasted, and then ended, in this run
};

void coordinators_deinit(struct coordinators *coordinators);

// Looks at the links as they are now; `own` is what this node holds. True: for some subscription
// it may be another one than before.
bool coordinators_update(struct coordinators *coordinators, const struct replica *replica,
                         const struct uuid *self, const struct replica_link *links, uint32_t count,
                         const struct version_vector *own, struct instant now);

// Notes the fitness of the member at `link`; 0: of this node. True: it has changed.
bool coordinators_set_fitness(struct coordinators *coordinators, link_id link,
                              enum fitness fitness);

// Whether this node has a link to the member.
bool coordinators_has_member(const struct coordinators *coordinators, uint16_t actor);

// Whether the member says, here or to a linked member, that its new events wait behind a backlog.
bool coordinators_sends_late(const struct coordinators *coordinators, uint16_t actor);

// The link to the one that coordinates; 0: this node does.
link_id coordinators_choose(const struct coordinators *coordinators, struct bytes name);
