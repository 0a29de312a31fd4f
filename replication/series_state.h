// The state of the files that run the series, and the functions that they share. series.c gets the
// events and calls the others: voting.c (this node as a voter), leading.c (as a candidate and
// leader), series_admitting.c and series_sealing.c. series_view.c only answers questions.
#pragma once

#include "replication/proposal.h"
#include "replication/round.h"
#include "replication/series_status.h"

struct member;

// Each election adds one round, so only a faulty node sends a higher round than this.
#define BALLOT_ROUND_MAX ((uint64_t)1 << 48)
// Serials from here on belong to probes, and never to a round. See leading_requests.c.
#define PROBE_SERIAL_MIN ((uint64_t)1 << 62)

enum {
    LEADER_SILENT_MS = 1000, // two heartbeats of the link
    VOTER_SILENT_MS = 1500,
    VOTER_PULL_MS = 1000, // a voter that was behind pulls the series for so long
    VOTER_SLOW_MS = 500,  // a voter whose write takes so long says that its disk is slow
    SERIES_POLL_MS = 100, // while the series waits for a condition that no event reports
    NO_LEADER_ALARM_MS = 60000,
};

// The last STATUS of a node.
struct voter_status {
    uint16_t series;
    uint32_t flags; // enum voting_flag
    uint64_t incarnation;
    struct ballot ballot;
};

// The comparison of the series with the other side of a link.
struct series_comparison {
    struct note_entry lower;      // the lower of the two heads, at the last look
    uint64_t asked;               // token of the question about it, if it is this node's
    uint64_t looked_up;           // token of the look-up, if it is the other node's; 0: none
    struct version_vector common; // by series: both sides have this head
    struct event_id diverged;     // a head that only one side has; none: no fork is known
};

// The durable state of a voter.
struct vote_record {
    uint64_t incarnation; // 0: none was drawn yet
    uint16_t series;      // the rest is about this series
    struct ballot promised;
    struct ballot accepted; // of `slot`
    struct proposal slot;
    uint64_t head; // the log held the series up to here when this was written
};

// A PREPARE or ACCEPT that this node has not answered yet.
struct vote_request {
    bool is_open;
    link_id link;               // 0: it comes from this node
    struct peer_voting message; // without its slot
    struct proposal slot;
    struct proposal chosen;  // from this node only: the slot that ends at the message's head
    struct proposal skipped; // the slots of the requests that this one replaced, up to its head
};

struct voting_state {
    struct vote_record saved;
    bool is_drawn;   // the incarnation is from this run
    bool is_drawing; // the record with a new incarnation is not durable yet

    struct vote_request waiting; // for the disk, or for the log to catch up; only the newest
    struct vote_request writing;
    struct vote_record next; // replaces `saved` when the write ends
    struct proposal appended;
    struct buffer value; // `next`, encoded
    struct instant write_began;
    int64_t written_ms; // the duration of the last write that has ended
    bool is_erasing;    // `writing` answers no request: it only drops the slot from the record

    bool has_own_vote; // for this node's own request; series.c passes it to leading.c
    struct peer_voting own_vote;
    struct instant lags_until; // an ACCEPT was ahead of the log: the series is pulled until then
};

enum leading_phase {
    LEADING_NOT,
    LEADING_PREPARING, // collects promises
    LEADING_OPENING,   // proposes the slot that it found, then its own TERM
    LEADING_SERVING,
};

// The last time that the request of the current round was sent to one voter.
struct request_delivery {
    link_id link;          // 0: it was not sent
    uint64_t probe_serial; // of the probes that follow it
};

struct leading_state {
    enum leading_phase phase;
    uint16_t series;
    struct ballot ballot;
    struct voters voters;
    uint64_t round_seen;         // the highest round of any ballot
    struct instant stand_at;     // INSTANT_NEVER: not drawn yet
    uint32_t candidacies;        // of this node, since it last knew a leader
    struct instant defers_since; // it does not stand because of its backlog; or INSTANT_NEVER
    struct instant needed_until; // no other voter has won, so it leads even with a backlog

    // The current round; PREPARE counts as one.
    uint64_t serial;
    bool is_round_open;
    struct instant round_began;
    uint32_t granted; // a bit for each voter
    bool has_asked_self;
    struct request_delivery deliveries[VOTERS_MAX];
    uint64_t deliveries_count; // in all rounds
    struct instant resend_at;
    uint64_t head; // the end of the last chosen slot
    struct hash128 hash;
    struct proposal chosen; // ends at `head`; not in the log yet
    struct proposal slot;   // proposed; PREPARING: the accepted slot with the highest ballot
    struct ballot found;    // PREPARING: that ballot
    uint64_t confirmed_round;
    uint64_t confirmed_head;

    uint64_t term_counter;       // of the last TERM that this node proposed in this term; 0: none
    uint64_t promised;           // the highest promise that this node made for the series
    struct instant renew_at;     // of a lease that the frontier does not need
    struct instant term_began;   // of the TERM under way; zero once it is stored
    struct instant serves_until; // it does not renew the lease before
    struct instant review_at;
    uint64_t reviewed_head; // a member that holds this much has caught up
};

struct series_admission {
    struct instant wanted_until;
    struct instant retry_at;
    struct instant choose_at; // the next attempt without a client, if `attempts` is not 0
    uint32_t attempts;        // since all members are connected, including the next one
    struct round round;       // open: this node is admitting a series
    bool is_written;
    uint64_t members_version;
    struct voters voters;
    uint16_t refused_actor; // the highest that a member called taken
    struct reason refusal;
};

struct series_state {
    struct term_event term; // the newest of the newest series; counter 0: from its admission
    uint16_t open;          // the newest series, if it is not sealed; else 0
    uint16_t stray;         // an unsealed series that must not be used; 0: none
    bool has_all_news;      // every TERM in the log was reported
    uint64_t wall_ms;
    struct replica_log_state log;

    bool is_able;                    // this node may vote, as of this step
    struct voter_status status;      // this node's
    uint64_t status_version;         // 0: there was never anything to tell
    link_id leader_link;             // 0: no other node is known to lead
    bool is_pushed;                  // slots arrive by ACCEPT, so the series is not pulled
    struct instant doomed_since;     // a series needs a seal; INSTANT_NEVER: none does
    struct instant leaderless_since; // INSTANT_NEVER: no leader is missed
    bool is_awaited;                 // a client has waited for a leader since then
    struct instant compare_at;       // not before; heartbeats bring the steps
    struct instant due;
    struct proposal sent; // the slot that the actions of the last step point into

    struct voting_state voting;
    struct leading_state leading;
    struct series_admission admission;
    struct instant expected_until; // this node has consented to a series, which may have a leader
};

// --- series.c: for replica.c -------------------------------------------------------------------

void series_init(struct replica *replica);
void series_deinit(struct replica *replica);
void series_member_event(struct replica *replica, const struct member_event *event);
void series_take(struct replica *replica, const struct replica_event *event); // first in each step
void series_message(struct replica *replica, struct link *link, const struct peer_voting *message);
// Runs in every step, after the event: nearly every event can change who may vote or lead.
void series_step(struct replica *replica);
void series_check(const struct replica *replica); // see replica_check; in series_check.c

// --- series_view.c -----------------------------------------------------------------------------

uint64_t series_head(const struct replica *replica); // of the open series, in this node's log
// Whether this node has events of a series beyond its seal. Their numbers may be issued again.
bool series_has_leftovers(const struct replica *replica);
// Whether the open series is the only unsealed one, and the log has all earlier ones.
bool series_is_usable(const struct replica *replica);
// Whether the members chose the open series by themselves, and this node's log has only TERMs of
// it.
bool series_is_unused(const struct replica *replica);
// Returns the link to that member, or NULL if it is not linked or has sent no status.
struct link *series_link(const struct replica *replica, uint16_t actor);
// Whether a link's node has been heard lately, and can vote in the open series.
bool series_link_is_able(const struct replica *replica, const struct link *link);
uint32_t series_own_flags(const struct replica *replica); // for this node's STATUS
// Counts the voters that can vote now, including this node. Leaves out those whose STATUS has any
// of `unwanted_flags`.
uint32_t series_voters_available(const struct replica *replica, const struct voters *voters,
                                 uint32_t unwanted_flags);
bool series_lacks_space(const struct replica *replica); // see struct series_status
bool series_is_voter(const struct replica *replica, const struct voters *voters); // this node
// Whether both this node and that actor vote, so that they must keep a link.
bool series_shares_votes(const struct replica *replica, uint16_t actor);
// The node that gets new chunks of a strand first: its own actor, or the leader of a series.
uint16_t series_origin(const struct replica *replica, uint16_t actor);

// --- voting.c ----------------------------------------------------------------------------------

void voting_deinit(struct voting_state *state);
void voting_record(struct replica *replica, struct bytes key, struct bytes value);
void voting_start(struct replica *replica);
// Replaces an incarnation from an earlier run, because the disk may have lost votes. Call it only
// before this node may produce.
void voting_forget(struct replica *replica);
void voting_saved(struct replica *replica, struct bytes key);
// Draws an incarnation unless there is one. It is durable before later actions. False: no memory.
bool voting_draw_incarnation(struct replica *replica);
bool voting_is_ready(const struct replica *replica); // the record is durable and fits the log
// Appends the accepted slot if no other slot can have been chosen. Returns true until that is done.
bool voting_keep_slot(struct replica *replica);
// Takes over the request and its proposals.
void voting_take(struct replica *replica, struct vote_request *request);
void voting_refuse(struct replica *replica, link_id link, const struct peer_voting *message,
                   struct ballot higher);
void voting_advance(struct replica *replica); // decides the waiting request, if it can
void voting_written(struct replica *replica, int result);
// The duration of the last write, or of the current one if that has already taken longer.
int64_t voting_write_ms(const struct replica *replica);

// --- leading.c, leading_requests.c, leading_terms.c --------------------------------------------

// Ends the term or candidacy, if there is one; logs the reason for a term.
void leading_end(struct replica *replica, const char *why);
void leading_note_ballot(struct replica *replica, struct ballot ballot);
void leading_yield(struct replica *replica); // another candidate goes first
void leading_vote(struct replica *replica, uint16_t actor, const struct peer_voting *vote);
void leading_propose(struct replica *replica, struct block *slot);
bool leading_may_propose(const struct replica *replica);
uint64_t leading_counter(const struct replica *replica); // new ids lie above it
// Makes the series' promise to go with this node's own. Returns false if it cannot promise now.
bool leading_promise(struct replica *replica, uint64_t clock, struct promise *promise_out);
// Whether this node has a backlog, and the voters without one can serve instead.
bool leading_has_successor(const struct replica *replica);
void leading_step(struct replica *replica);
struct instant leading_deadline(const struct replica *replica);

struct peer_voting leading_request(const struct leading_state *state); // without its slot
// Asks the other voters that have not granted the open round, and sets `resend_at`.
void leading_ask_others(struct replica *replica);
// The voter with this index has granted a probe, but not the open round.
void leading_probe_granted(struct replica *replica, uint32_t index);

// Fills in the next TERM, but for its id and lease. False: no TERM is needed now.
bool leading_needs_term(struct replica *replica, struct term_event *term_out);

// --- series_comparing.c ------------------------------------------------------------------------

void series_comparing_step(struct replica *replica);
void series_comparing_answer(struct replica *replica, struct link *link, const struct ask *ask,
                             const struct peer_answer *answer);
void series_comparing_found(struct replica *replica, const struct replica_found *found);
// Returns the actor of a linked member that has another history of this series, or 0.
uint16_t series_diverged_member(const struct replica *replica, uint16_t series);

// --- series_admitting.c, series_sealing.c ------------------------------------------------------

void series_want(struct replica *replica);
void series_ask_consent(struct replica *replica, struct link *link,
                        const struct peer_ask *question);
void series_consent_answered(struct replica *replica, const struct link *link,
                             const struct ask *ask, const struct peer_answer *answer);
void series_admitting_step(struct replica *replica);
void series_admitted(struct replica *replica, const struct member_event *event);

void series_sealing_step(struct replica *replica);
