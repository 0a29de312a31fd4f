// The inside of forking.c (the search for the last common chunk of a strand) and rescuing.c (a new
// actor for a node whose strand forked).
#pragma once

#include "proto/model/cluster/rescue_record.h"
#include "replication/round.h"

struct link;

enum {
    SEARCHES_MAX = 64,
    FOUND_MAX = 32, // look-ups under way
    SEARCH_STEPS_MAX = 80,
};

// The search for the point where a strand forked, with a node that has the other branch.
// LIMIT_FORKED is the last chunk known to be common. No chunk that can be compared ends above it
// and up to `low`; the last common chunk ends below `high`.
struct fork_search {
    uint16_t actor;   // 0: free
    link_id link;     // 0: gone
    struct uuid node; // that showed the other history
    uint64_t low;
    uint64_t high;
    uint64_t middle;     // of the present step
    uint64_t probe;      // what is asked for: `middle`, or less after an empty range
    uint64_t token;      // of the question; 0: none is open
    uint64_t look_up;    // token of the look-up here; 0: none
    uint64_t theirs;     // what the question brought: where their chunk ends
    struct hash128 hash; //
    bool has_round;      // the round of forking_state was opened for this search
    uint32_t steps;
    struct instant asked;
};

// A look-up for somebody else.
struct look_up {
    uint64_t token; // 0: free
    link_id link;
    uint64_t asked; // token of the question
    uint16_t actor;
};

enum rescue_phase {
    RESCUE_NOT,
    RESCUE_ADMITTING, // a new actor is asked for
    RESCUE_REISSUING, // this node's branch is stored again under it
    RESCUE_RETIRING,  // the old actor
};

// How a member's copy of a strand compares with this node's, up to the end of the shorter one.
enum likeness {
    LIKENESS_UNCOMPARED,
    LIKENESS_SAME,
    LIKENESS_OTHER,
    LIKENESS_UNKNOWN, // one side no longer has the hash
};

struct rescue {
    enum rescue_phase phase;
    uint16_t actor;   // the old one: see LIMIT_GIVEN_UP
    uint64_t command; // 0: none waits
    uint64_t asked_token;
    struct instant next;
};

// The events that this node has issued since a start at which a member did not answer.
struct unconfirmed {
    struct event_id above; // the strand's end at that start; actor 0: no unconfirmed events
    bool is_confirmed;     // a member holds some of them
    bool is_spared;        // the log has the record
    bool is_sent_freely;   // it was confirmed while the offered record on the disk had no limit
    bool is_refused;       // a link that lacked them was refused, as after a broken promise
};

struct offered {
    struct event_id last; // earlier links may have sent the unconfirmed events up to this one
    uint32_t links_count; // of the members that can pull them now
};

struct forking_state {
    struct fork_search searches[SEARCHES_MAX];
    struct look_up look_ups[FOUND_MAX];
    uint64_t look_up_next;
    struct round round; // hears all members when the owner's search has lost its peer
    struct rescue rescue;
    struct unconfirmed unconfirmed;
    struct offered offered;
    uint32_t unsaved_count; // changes of the spare and offered records that are not durable yet
    struct instant due;
};

// NULL: none. Of actor 0: a free one.
struct fork_search *fork_search_of(const struct replica *replica, uint16_t actor);
void fork_forget(struct replica *replica, uint16_t actor);
// Sets link->given_up, and searches for the fork if the copies differ. False: call it again later.
bool forking_compare_given_up(struct replica *replica, struct link *link);

// --- forking_round.c ---------------------------------------------------------------------------

// Returns the member that holds the most of the strand, or NULL until all have been compared.
const struct link *forking_longest_copy(struct replica *replica, struct fork_search *search);

// --- rescuing.c --------------------------------------------------------------------------------

#define OFFERED_KEY "offered"

void rescuing_record(struct replica *replica, struct bytes value);
void rescuing_member_event(struct replica *replica, const struct member_event *event);
void rescuing_tick(struct replica *replica);

// --- rescuing_ranges.c -------------------------------------------------------------------------

// Takes the result of the comparison at link->own_noted, and sets link->given_up. `swept_first` is
// the start of the empty range around that counter, or 0.
void rescuing_compared(struct replica *replica, struct link *link, enum likeness likeness,
                       uint64_t swept_first);

// --- unconfirmed.c -----------------------------------------------------------------------------

void unconfirmed_record(struct replica *replica, struct bytes value);
void unconfirmed_start(struct replica *replica); // after the records and heads
void unconfirmed_begin(struct replica *replica); // before the first event of a run
void unconfirmed_end(struct replica *replica);   // the strand is given up, and its events are saved
bool unconfirmed_has_spared_events(const struct replica *replica);
// Whether this node may have issued that counter, and no member is known to hold any such event.
bool unconfirmed_includes(const struct replica *replica, uint64_t counter);
// Whether the link holds the ids of all unconfirmed events and more, and no fork is known yet.
bool unconfirmed_awaits(const struct replica *replica, const struct link *link);
// Notes that the link holds this node's own history up to the counter.
void unconfirmed_confirm(struct replica *replica, struct link *link, uint64_t counter);
void unconfirmed_offered_record(struct replica *replica, struct bytes value);
void unconfirmed_step(struct replica *replica);
void unconfirmed_saved(struct replica *replica, struct bytes key);
// Up to which counter the records on the disk allow the strand to be sent; UINT64_MAX: no limit.
uint64_t unconfirmed_send_limit(const struct replica *replica, uint16_t actor);
void unconfirmed_link_refused(struct replica *replica, const struct link *link);
// Call it when a note or a fork may have changed the doubt.
void unconfirmed_review(struct replica *replica);
