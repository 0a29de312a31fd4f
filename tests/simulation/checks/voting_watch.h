// Follows the messages between voters: notes rare situations, has promises checked, and tells the
// ambush when its moment has come.
#pragma once

#include "proto/model/numbered/series_event.h"
#include "tests/simulation/harness/network.h"

struct machine;
struct operation;
struct world;

enum { WATCHED_SLOTS = 8 };

struct watched_slot {
    uint16_t series;
    uint64_t head;
    struct hash128 hash; // of its first chunk
    struct ballot ballot;
    uint32_t format; // of the leader, when it proposed the slot
};

// The highest ballot that a machine has voted for.
struct watched_vote {
    uint16_t series;
    uint64_t incarnation;
    struct ballot ballot;
};

// The latest round that a machine has begun as a leader.
struct watched_round {
    struct ballot ballot;
    uint64_t serial;
    bool has_vote_of[HOSTS_WITH_PATHS_MAX]; // by machine
};

struct voting_watch {
    struct world *world;
    struct watched_slot slots[WATCHED_SLOTS]; // a ring of the last that were proposed
    uint32_t slots_count;
    struct instant voted_at[HOSTS_WITH_PATHS_MAX]; // by machine
    struct instant answered_at[HOSTS_WITH_PATHS_MAX];
    struct watched_vote votes[HOSTS_WITH_PATHS_MAX];
    struct watched_round rounds[HOSTS_WITH_PATHS_MAX];
    // When a verdict last reached the machine. A leader's own verdicts are on no link, so the new
    // votes and the writes that end its rounds stand for them.
    struct instant verdict_at[HOSTS_WITH_PATHS_MAX];
};

// A machine is about to send this message of the kind VOTING or PROMISES.
void voting_watch_message(struct voting_watch *watch, unsigned from, unsigned to,
                          struct bytes message);
// A machine has read this message of the kind VOTING or JUDGED.
void voting_watch_arrival(struct voting_watch *watch, unsigned from, unsigned to,
                          struct bytes message);
// A machine has written a chunk of a series.
void voting_watch_write(struct voting_watch *watch, const struct machine *machine);
// Returns the lowest format with which a leader has proposed the slot that begins with the chunk of
// this hash, or UINT32_MAX if no recent slot does.
uint32_t voting_watch_format(const struct voting_watch *watch, const struct hash128 *hash);
// A client has got the leader's verdict.
void voting_watch_answer(struct voting_watch *watch, const struct operation *operation);
void voting_watch_crash(struct voting_watch *watch, unsigned machine);
void voting_watch_lose_disk(struct voting_watch *watch, unsigned machine);
// The incarnation in the record of a machine that is up; 0: none.
uint64_t voting_watch_incarnation(const struct machine *machine);
// Checks that a voter that has started still knows the ballots that it has voted for.
void voting_watch_start(struct voting_watch *watch, const struct machine *machine);

// Requests move up with each verdict that their node gets or passes to its client, which starts
// their time again. Only a few can be ahead of one.
bool voting_watch_has_moved_up(const struct machine *machine, struct instant since, int ms);
