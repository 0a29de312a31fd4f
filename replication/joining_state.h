// The inside of joining.c (how this node becomes a member) and admitting.c (how it admits others).
#pragma once

#include "replication/round.h"

enum joining_phase {
    JOINING_NOT,      // a member, or without an actor: waits for peers, to found or to join
    JOINING_ASKING,   // a member is asked to admit this node
    JOINING_BECOMING, // the identity is being written
    JOINING_TELLING,  // a member is asked to make the admission an event that everybody holds
};

// This actor is taken by that node; durable.
struct consent {
    uint16_t actor;
    struct uuid node;
};

// A newcomer that this node admits, one at a time.
struct admission {
    bool is_open;
    struct uuid node;
    uint16_t actor;
    uint16_t wanted;
    char address[PEER_ADDRESS_BYTES_MAX + 1];
    link_id link; // of its open question; 0: none
    uint64_t token;
    bool is_joined;  // the open question is ASK_JOINED: its identity is on its disk
    bool is_written; // the event is on its way
    uint32_t refused;
    struct round round;
};

// How many members, and how many of them with a seal, this node has known in its cluster; durable.
struct known_members {
    struct uuid cluster; // zero: none were known
    uint32_t members;
    uint32_t seals;
};

// See joining_home.c.
struct joining_home {
    uint16_t compared;     // strands up to this actor's are those of the cluster
    bool is_other;         // one is not
    struct note_entry end; // of the strand that is being compared
    uint64_t token;        // of the question to a member about it; 0: none
    uint64_t look_up;      // or of that to the driver
    struct instant asked;
};

// See joining_catch_up.c.
struct joining_catch_up {
    bool is_pending;  // this node is new, and lacks events from before it joined
    bool is_recorded; // the disk says so
    bool has_target;
    struct version_vector target;
};

struct joining_state {
    // becoming a member
    enum joining_phase phase;
    struct replica_become become; // BECOMING and later; actor 0: none
    bool is_founding;
    bool is_again;        // a member that needs another actor
    bool is_rescue;       // then: although something was issued under the one it has
    uint16_t alone;       // this actor has said that it was alone before this node came; 0: none
    uint64_t asked_token; // of the last question
    link_id asked_last;   // the link over which was asked last
    struct instant next;  // when the next question may go out
    struct instant due;
    char phase_text[REASON_LENGTH_MAX + 1];
    char told[REASON_LENGTH_MAX + 1]; // what the member that was asked answered, when not yes

    // see joining_known.c
    struct known_members known;  // as the record has it
    struct buffer known_entries; // of the record that the start has found
    bool is_known_again;         // the events on this disk say as much
    bool has_loss;               // something was given up for lost
    bool is_forgotten;           // nothing more is recorded in this run

    // see joining_anew.c
    bool is_refounder;  // this node has founded its cluster over a backup
    bool is_anew;       // members of the cluster that the backup is from are still to be retired
    uint32_t anew_next; // the first actor of which that was not asked

    struct joining_home home;
    struct joining_catch_up catch_up;

    // admitting others
    struct consent *consents;
    uint32_t consents_count;
    uint32_t consents_capacity;
    struct admission admission;
    struct instant admission_heard;
};

const struct consent *consent_of(const struct joining_state *state, uint16_t actor); // NULL: none

// --- joining_report.c --------------------------------------------------------------------------

// Whether an active member has no link to this node. False in a large cluster, where that is usual.
bool joining_misses_member(const struct replica *replica);
void joining_report(struct replica *replica); // sets the text of the phase, and its alarm

// --- joining_known.c ---------------------------------------------------------------------------

void known_record(struct replica *replica, struct bytes key, struct bytes value);
void known_start(struct replica *replica);
void known_member_event(struct replica *replica, const struct member_event *event);
void known_tick(struct replica *replica);

// --- joining_anew.c ----------------------------------------------------------------------------

void anew_start(struct replica *replica);
void anew_record(struct replica *replica, struct bytes key, struct bytes value);
// Returns the counter above which the ids of the new cluster begin.
uint64_t anew_clock(const struct replica *replica);
// Completes what this node is to become, the founder of a cluster. False: no memory.
bool anew_found(struct replica *replica, struct replica_become *become);
void anew_tick(struct replica *replica);

// --- joining_catch_up.c ------------------------------------------------------------------------

void catch_up_record(struct replica *replica, struct bytes key);
void catch_up_start(struct replica *replica); // after joining_start has found the phase
void catch_up_forget_target(struct replica *replica);
// Call before this node becomes a member, so that a restart does not end the wait. False: no
// memory.
bool catch_up_save(struct replica *replica);
void catch_up_tick(struct replica *replica);

// --- joining_home.c ----------------------------------------------------------------------------

// Whether the strands that this node has are those of the cluster that it may join, as far as the
// linked members can tell. If not, that is not known yet, or there is an alarm.
bool home_fits(struct replica *replica, const struct link *link); // to the member to be asked
void home_answer(struct replica *replica, const struct ask *ask, const struct peer_answer *answer);
void home_found(struct replica *replica, const struct replica_found *found);

// --- admitting.c -------------------------------------------------------------------------------

void admitting_record(struct replica *replica, struct bytes key, struct bytes value);
// The node has joined another cluster.
void admitting_gone(struct replica *replica, const struct uuid *node);
void admitting_ask(struct replica *replica, struct link *link, const struct peer_ask *question);
void admitting_ask_consent(struct replica *replica, struct link *link,
                           const struct peer_ask *question);
void admitting_answer(struct replica *replica, const struct ask *ask,
                      const struct peer_answer *answer);
void admitting_member_event(struct replica *replica, const struct member_event *event);
void admitting_tick(struct replica *replica);
