// The series as this node sees it: the strand of numbered events, which a majority of voters writes
// (docs/internals/replication.md, "The series"). The server uses this to find the leader, and on
// the leader to propose slots and to learn when it may answer.
#pragma once

#include "proto/model/numbered/series_event.h"

struct replica;

enum series_phase {
    SERIES_ABSENT,     // no series is open; REPLICA_WANT_SERIES admits a new one
    SERIES_LEADERLESS, // this node has no link to a leader
    SERIES_FOLLOWING,  // the leader is at the other end of `link`
    SERIES_OPENING,    // this node was elected, and its TERM is not in its log yet
    SERIES_LEADING,
};

struct series_status {
    enum series_phase phase;
    uint16_t actor;       // of the series; 0 if ABSENT
    uint16_t leader;      // FOLLOWING, OPENING, LEADING: the leader's actor
    uint64_t link;        // FOLLOWING
    struct ballot ballot; // FOLLOWING, OPENING, LEADING: names the term; never used twice
    struct voters voters; // as of the newest TERM here

    // The voters that can be reached have a majority only with one whose disk is slow.
    bool has_slow_voters;
    // OPENING, LEADING: the other voters have a majority that can store, and one of them can lead.
    bool can_be_replaced;
    // OPENING, LEADING: this node has a backlog, and resigns at REPLICA_MAKE_WAY.
    bool should_make_way;
    // OPENING, LEADING: the other voters lack that majority, unless absent ones return.
    bool awaits_voters;
    // The voters that can be reached have a majority only with one whose disk is full. They can
    // elect a leader, but choose no new events.
    bool lacks_space;
    // OPENING, LEADING: the open round will not end until a disk is freed or a voter returns.
    bool is_blocked;

    // The rest is for LEADING. When that phase begins, this node's log holds all earlier numbered
    // events, and until the ballot changes, only the slots that it proposes follow them.
    //
    // Slots are chosen in rounds, one round at a time. The answer to a request that was judged
    // before round R began, and that depends on events up to counter C, may leave when
    // confirmed_round >= R and confirmed_head >= C.
    uint64_t round;           // the last that began; the next REPLICA_PROPOSE begins round + 1
    uint64_t confirmed_round; // the last that a majority has voted for
    uint64_t confirmed_head;  // a majority, including this node, has the series up to here
    bool may_propose;         // no round is open
    bool must_propose;        // a chosen slot enters the logs only with the next round, even empty

    // The next slot is whole chunks of `actor`, chained by `open` like one produce and within its
    // limits. It follows `head` and `hash`, and its counters are consecutive and above `counter`.
    uint64_t head;
    struct hash128 hash;
    uint64_t counter;
};

void replica_series(const struct replica *replica, struct series_status *status_out);

// Whether this node follows a leader or reaches enough voters to have one, and enough of them can
// store. Without an open series, it is true only while another member may have opened one.
bool replica_series_has_majority(const struct replica *replica);

// Why there is no leader now, and the remedy; for ABSENT, LEADERLESS and `lacks_space`.
void replica_series_why_not(const struct replica *replica, struct reason *why_out);

// Whether this node has given up its incarnation or drawn a new one, and the disk lacks that
// change.
bool replica_is_drawing_incarnation(const struct replica *replica);
