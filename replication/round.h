// A question to every active member but this node, asked until each has answered: over links as
// they come and go, again after ASK_MS where no answer came or it was "later". A value; zeroed it
// is closed. One of a node's actors that is asked anyway (the one that is to be retired) may be
// left unanswered when there is no link to it.
#pragma once

#include "replication/replica.h"

struct ask;
struct link;

struct round_member {
    struct uuid node;
    uint16_t actor;
    bool is_answered;
    bool has_forgotten;  // see starting.c
    bool is_left_out;    // see leftovers.c
    bool cannot_issue;   // see retiring_agreement.c
    uint64_t head;       // of a strand, when it answered; see leftovers.c and forking_round.c
    uint32_t away_ms;    // for how long it has had no link; see leftovers.c
    uint64_t token;      // of the open question; 0: none
    struct instant next; // when it may be asked again
};

struct round {
    struct round_member *members;
    uint32_t count;
    uint32_t capacity;
    uint64_t members_version; // of the table that `members` follow
    bool is_open;
    struct instant since;
    struct instant due; // of the next round_tick
    enum peer_ask_kind kind;
    uint16_t actor;
    uint16_t optional; // actor; 0: none
    struct uuid node;
    uint64_t counter; // of the question; may be set after round_open
};

// Nothing is sent before round_tick.
void round_open(struct replica *replica, struct round *round, enum peer_ask_kind kind,
                uint16_t actor, const struct uuid *node);
void round_close(struct round *round); // frees
// Follows the table of members, and asks whom it can. ERR_MEMORY: the next tick tries again.
int round_tick(struct replica *replica, struct round *round) MUST_CHECK;
struct instant round_deadline(const struct round *round);
// Whether the answer is to this round; `is_final`: it is not to be asked again.
bool round_answered(struct round *round, const struct ask *ask, bool is_final);
// Whether all members have answered, as of the last tick; `is_forced`: all that have a link.
bool round_is_complete(const struct replica *replica, const struct round *round, bool is_forced);
// Whether that node is yet to answer.
bool round_awaits(const struct round *round, const struct uuid *node);
// Who has not, for people: "actor 2 (127.0.0.1:3001), actor 3".
void round_missing(const struct replica *replica, const struct round *round, struct reason *out);
