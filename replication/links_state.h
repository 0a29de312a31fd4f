// The inside of links.c and links_*.c, shared by these alone: where nodes can be
// dialled, and what others were told of members.
#pragma once

#include "replication/round.h"

// An address, and who answers there.
struct target {
    struct uuid node; // zero: not known yet
    char address[PEER_ADDRESS_BYTES_MAX + 1];
    uint64_t address_run;       // members: the run of the node that the address is known from
    uint64_t dial;              // on its way; 0: none
    struct instant next;        // not dialled before
    uint32_t failures;          // in a row
    uint32_t failures_unlinked; // since the last link, whichever side dialled it
    uint32_t briefs;            // links in a row that ended within LINK_BRIEF_MS
    uint32_t abilities;         // as its last hello said; 0: not heard
    uint64_t version;           // members: of links_state, when something of it changed last
    uint32_t peer;              // configured: its place in replica->peers
    bool is_configured;
    bool had_member; // configured: a member answered there before `node` did
    bool is_self;
    bool was_linked;
    bool is_missing; // members: see links_watch
    struct instant missing_since;
    struct verdict {
        int verified;
        uint16_t diverged_actor;
        uint64_t diverged_since;
        struct instant at; // zero: none
    } verdict;             // members: see links_judged
};

struct links_state {
    struct target configured[CONFIGURED_MAX]; // see links_peers.c
    uint32_t configured_count;
    uint32_t pending_names;                            // bit i: peer i awaits its first report
    struct instant resolved_since[PEER_ADDRESSES_MAX]; // a name's first address; zero: none yet
    enum {
        ADVERTISE_OWN,
        ADVERTISE_SHARED,  // another node answers there, and the log has said so
        ADVERTISE_REFUSED, // the same, and this node must not join
    } advertise;
    struct instant expected_until; // the end of the alarm of links_expected; zero: none
    struct target *members;        // sorted by node
    uint32_t members_count;
    uint32_t members_capacity;
    uint64_t dial_last;
    uint64_t version;           // rises with every change that is gossiped
    struct instant random_next; // large clusters: the next dial at a random member
    struct instant watch_next;  // links_watch does nothing before
    bool has_missing;           // links_watch found a member without a link
    bool must_sync;             // the table of members has changed
};

// --- links_dial.c --------------------------------------------------------------------------------

void links_dial(struct replica *replica); // what is due; as many as the list takes
struct instant links_dial_deadline(const struct replica *replica);
struct target *target_of_dial(struct replica *replica, uint64_t dial); // NULL: none
struct target *target_of_node(const struct replica *replica,
                              const struct uuid *node); // members; NULL
void target_failed(struct replica *replica, struct target *target, uint32_t refusal);
// Its link has gone; what was refused is not dialled again at once, and what ends again and again
// soon after it has come up ever later.
void targets_of_node_due(struct replica *replica, const struct uuid *node, bool is_refused,
                         bool is_brief);
void targets_sync(struct replica *replica); // with the table of members
bool is_large(const struct replica *replica);
uint32_t links_settled_count(const struct replica *replica); // that are there to stay

// Whether the node has been met as a member of this cluster, and not only found in a backup.
bool is_met_member(const struct replica *replica, const struct uuid *node);
// Whether this node dials a retired member's address only to see if another node answers there.
bool is_only_watched(const struct replica *replica, const struct target *target);

// --- links_peers.c -------------------------------------------------------------------------------

bool peers_may_dial(const struct replica *replica, const struct target *target);
// Call when a node has answered at a configured address.
void peers_check_advertise(struct replica *replica, const struct target *target,
                           const struct peer_hello *hello);

// --- links_refusals.c ----------------------------------------------------------------------------

// An alarm stands for an address that answers and is no peer; nothing for the other refusals.
void target_refused(struct replica *replica, const struct target *target, uint32_t refusal);
void target_proved(struct replica *replica,
                   const struct target *target); // who answers has the secret
void target_fits(struct replica *replica, const struct target *target); // and is of this cluster
// A node of another cluster has dialled this one, and was refused.
void links_expected(struct replica *replica, const struct peer_hello *hello);

// --- links_alarms.c ------------------------------------------------------------------------------

// Raises an alarm for each member that has been unreachable for a minute.
void links_watch(struct replica *replica);
bool links_is_missing(const struct replica *replica, const struct uuid *node); // at the last watch
struct instant links_watch_deadline(const struct replica *replica);
void target_reached(struct replica *replica, struct target *target); // clears that alarm
void link_announce(struct replica *replica, struct link *link);      // once, when it is time
struct instant link_announced_at(const struct replica *replica, const struct link *link);
void link_announce_end(struct replica *replica, const struct link *link); // if it was

// --- links_gossip.c ------------------------------------------------------------------------------

void gossip_changed(struct replica *replica, const struct uuid *node);
void gossip_address(struct replica *replica, const struct uuid *node, struct bytes address,
                    uint64_t run);
void links_gossip(struct replica *replica);
struct instant links_gossip_deadline(const struct replica *replica);
