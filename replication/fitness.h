// How well a member keeps up with the others. Each member judges itself and says so in its notes,
// so all come to the same view (docs/internals/groups.md, "Who coordinates").
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "proto/base/limits.h"
#include "proto/model/events/event_id.h"

struct replica;

enum fitness { // the best first
    FITNESS_GOOD,
    FITNESS_BEHIND,  // with a slow disk or a broken connection, or lately unfit
    FITNESS_BACKLOG, // its jobs would wait for a backlog
    FITNESS_CANNOT_STORE,
};

// The members to which this node has no link, although a linked member has one. A cluster that is
// too large for a full mesh has none.
struct indirect_members {
    uint16_t count;
    uint16_t actors[LINKS_FULL_MESH]; // the rest is zero
    bool send_late[LINKS_FULL_MESH];  // see struct replica_link
};

static inline bool indirect_members_has(const struct indirect_members *members, uint16_t actor)
{
    for (uint16_t i = 0; i < members->count; i++) {
        if (members->actors[i] == actor) {
            return true;
        }
    }
    return false;
}

struct indirect_members replica_indirect_members(const struct replica *replica);

// The fitness of the member at that link; 0: of this node.
enum fitness replica_fitness(const struct replica *replica, uint64_t link);

// Returns the last shared event of this node's forked strand, or the actor 0 if it has no branch.
// Until it is rescued and restarted, the node lacks the other history, and counts as behind.
struct event_id replica_own_branch(const struct replica *replica);

// The flags of the newest note for that link, without NOTE_WHOLE. The driver puts them into each
// note as it leaves, because each note replaces the flags of the one before.
uint32_t replica_note_flags(const struct replica *replica, uint64_t link);

// How many links the member of this link has, by its gossip. LINKS_MAX in a large cluster.
uint32_t replica_links_count_of(const struct replica *replica, uint64_t link);

// Whether the member of this link says that its disk is slow.
bool replica_has_slow_disk(const struct replica *replica, uint64_t link);
