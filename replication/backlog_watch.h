// Measures how far this node and a majority are apart: the events that it shows and a majority
// lacks, and the events of a majority that it lacks (docs/internals/replication.md, "Backlogs").
#pragma once

#include "proto/base/instant.h"
#include "proto/model/events/version_vector.h"

struct alarm_set;
struct replica;
struct replica_log_state;
struct strand_flow;

// The time that events take in one direction. It follows one sample of events at a time.
struct backlog_clock {
    struct instant since;       // when the sample was taken; INSTANT_NEVER: no events are lacking
    struct duration previous;   // the time that the sample before this one took, or 0
    bool has_grown;             // `previous` is over a quarter longer than the time before it
    struct instant progress_at; // when the events last moved
    uint64_t progress;          // changes whenever they move
};

// The node as of one turn.
struct backlog_facts {
    const struct replica *replica;
    struct instant now;
    uint16_t actor;
    uint32_t members_count;
    bool has_new_reports; // a note has come, or a link has ended
    const struct version_vector *stored;
    const struct version_vector *shown;
    const struct version_vector *missing; // the causes that are awaited, and not stored
    // Returns the counter up to which a strand was sent over the link.
    uint64_t (*sent_up_to)(const void *context, uint64_t link, uint16_t actor);
    const void *context;
};

struct backlog_watch {
    uint32_t cluster_timeout_ms;
    struct instant now; // of the last turn
    uint16_t actor;
    uint32_t links_count;
    uint32_t half; // with one more member, so many are a majority

    struct backlog_clock sending; // this node's own events
    uint64_t sending_sample;
    uint64_t replicated; // a majority holds them up to here; UINT64_MAX: all
    bool is_own_stuck;   // until they move again

    struct backlog_clock spreading; // the events of other nodes that this node shows
    struct version_vector spreading_sample;
    struct strand_flow *flows; // sorted by actor; not kept for up to three members
    uint32_t flows_count;
    uint32_t flows_capacity;
    bool are_flows_stale;

    struct backlog_clock fetching;
    struct version_vector fetching_sample; // the part of it that is still lacking
    struct version_vector lacking;         // scratch
    struct version_vector stuck;           // strands that do not move, each with its head plus 1
    uint32_t reports_count;                // of the linked members that have said what they hold
    bool has_returned;                     // the sample was taken when the links came up
    bool has_been_level;                   // with the other members, since the start

    struct backlog_clock
        trailing; // the events that the other members hold, whether they move or not
    struct version_vector trailing_sample;

    struct instant look_at; // the next samples of `spreading` and `trailing`

    // The linked members that do not lag are a majority. Otherwise this node stays ready and goes
    // on coordinating, because no other node would do better.
    bool can_be_spared;
    bool has_given_way; // that has been true during its lasting backlog to send
};

void backlog_watch_init(struct backlog_watch *watch, uint32_t cluster_timeout_ms);
void backlog_watch_deinit(struct backlog_watch *watch);

// Each turn, after the replica has heard of the log's new heads.
void backlog_watch_turn(struct backlog_watch *watch, const struct backlog_facts *facts);

// When a backlog reaches its next level, and needs a turn.
struct instant backlog_watch_deadline(const struct backlog_watch *watch);

// Another node's chunks were stored. The strand did not go beyond `previous` before.
void backlog_watch_note_chunks(struct backlog_watch *watch, struct event_id last, uint64_t previous,
                               size_t bytes);

// A large message with events is arriving.
void backlog_watch_note_transit(struct backlog_watch *watch, struct instant now);

// Sets the members of `log` that are about backlogs.
void backlog_watch_fill_log_state(const struct backlog_watch *watch, struct replica_log_state *log);

// Whether a majority holds the strand up to this event. Of another node's strand, it may lack a
// small rest. A strand that cannot move counts as held, so that nothing waits for ever.
bool backlog_watch_is_held(const struct backlog_watch *watch, struct event_id id);

// Returns the actor of an entry of `events` for which that is not so, or 0.
uint16_t backlog_watch_find_unheld(const struct backlog_watch *watch,
                                   const struct version_vector *events);

// Whether a majority has lacked that actor's events for cluster_timeout, so waiting is useless.
bool backlog_watch_is_unheld_long(const struct backlog_watch *watch, uint16_t actor);

// Whether this node may lack too many events to answer a numbered produce in time.
bool backlog_watch_is_fetching(const struct backlog_watch *watch);

// Whether it has lacked them for cluster_timeout.
bool backlog_watch_is_fetching_long(const struct backlog_watch *watch);

// Whether clients should use other nodes: it has a backlog to fetch, and a majority has none.
bool backlog_watch_should_step_back(const struct backlog_watch *watch);

void backlog_watch_raise_alarm(const struct backlog_watch *watch, struct alarm_set *set);
