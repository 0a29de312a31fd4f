// The inside of group.h, shared by the .c files of this folder and nobody else.
//
// group.c: what comes in, who attaches, and who gets what comes next; group_open.c: what is not
// done, by id; group_keys.c: lanes, in which order is kept; group_clients.c: which consumers fail
// together; group_acks.c: what consumers say; group_due.c: what time brings; group_position.c: what
// is done; group_leases.c: holders; group_pending.c: events by time and number;
// group_records.c: what the next coordinator inherits; group_pace.c: when it may deliver.
#pragma once

#include <assert.h>

#include "proto/base/limits.h"
#include "proto/base/list.h"
#include "proto/base/planted.h"
#include "proto/base/tree.h"
#include "server/durable/core/group.h"
#include "server/durable/core/pool.h"

enum {
    PARKINGS_AT_ONCE = 16,
    CHECKPOINTS_APART_MS = 20, // those that are written because so many are done
    FINISHED_PER_PENDING = 8,  // between two of those, in a group with named holders
    PASSED_MAX = 1000000,      // events that the reader may come on without a checkpoint
    PASSED_LET_GO_MAX = 65536, // the same when the group goes, or has nobody any more
    PARK_RETRY_MS = 1000,      // after one could not be written
    MEMORY_RETRY_MS = 100,     // after a segment could not be divided
    PAUSE_FIRST_MS = 1000,     // after a failure without a word; twice as long after each other one
    PAUSE_MAX_MS = 60000,
    ALONE_MS = 1000,                // at least: see group_clients.c
    WORKS_ALONE_MAX_MS = 86400000,  // the same, of what a client says it works on
    TRIAL_DOUBLINGS_MAX = 6,        // of the ack wait, before a silent consumer is tried again
    RECORD_AFTER_MS = 1000,         // then a failure or a lease goes into a checkpoint
    RESERVED_MS_MAX = 3000,         // for an event that its consumer may never have got
    RESERVED_WORKED_MS_MAX = 60000, // for an event that its consumer has extended
    RESERVED_CUT_OFF_MS_MAX = 1000, // without a key, if the consumer may have died with its node
    CLAIM_WAIT_MS = 500,            // for a new consumer's claims, before its first delivery
    SPARE_ITEMS_MAX = 8,            // segments and lanes that an idle group may keep
    SEGMENTS_PER_RANGE = 3,         // that may have to be taken for one range that is done
    // Runs that follow one another are joined to one segment up to so much: a segment costs as much
    // as many events. Its bytes are shared out evenly where it is divided, and its age is that of
    // its first event: so it stays small.
    JOINED_RUN_MAX = 16, // events of a run that is: a larger one is better handed out as it stands
    JOINED_EVENTS_MAX = 256,
    JOINED_BYTES_MAX = 16384,
    JOINED_MS_MAX = 100,
};

#define BEFORE_ALL ((struct instant){.ns = INT64_MIN})

// Why an event was handed out last and is not done: kept once for all that share it.
struct group_reason {
    uint32_t references;
    uint32_t length;
    uint8_t text[GROUP_REASON_BYTES_MAX];
};

// From where a segment goes on; what may follow is beside it.
enum segment_state {
    SEGMENT_WAITING,   // for the first time: IN_FLIGHT
    SEGMENT_IN_FLIGHT, // RETURNED, DELAYED, TO_PARK
    SEGMENT_DELAYED,   // RETURNED
    SEGMENT_RETURNED,  // waits to be handed out again: IN_FLIGHT
    SEGMENT_TO_PARK,   // PARKING
    SEGMENT_PARKING,   // one event that is being written: TO_PARK
    SEGMENT_DONE,      // above the reader's cursor, until that covers it; from everywhere
};

enum segment_end {
    ENDED_REFUSED, // with `reason`, or without words
    ENDED_SILENT,
    ENDED_GONE, // its consumer has left
};

// How it was that events in flight have ended and are not done.
struct ending {
    enum segment_end ended;
    bool is_failure;             // it counts
    bool is_backoff;             // the group chose `due`, not the consumer
    bool is_suspect;             // they come again alone
    bool is_hopeless;            // they are parked at once
    bool had_failed;             // the end before this one counts, and can still be taken back
    struct group_reason *reason; // a reference that is taken over; NULL: none
    struct instant due;          // they come again then
};

// Events of one actor with consecutive counters that share a fate. Segments do not overlap;
// together they are everything that the reader has brought and is not done, and what is done above
// its cursor.
struct segment {
    struct tree_node by_id;     // of group.segments: the actor, the first counter
    struct tree_node by_number; // of group.numbered: the time, the first number; else zero
    struct tree_node place;     // DELAYED: of group.delayed; RETURNED: of lane.returned
    struct list_node list;      // of lane.waiting, lane.delayed, consumer.in_flight, group.to_park
    struct list_node by_time;   // IN_FLIGHT: of group.in_flight
    uint64_t count;
    uint64_t bytes;
    uint64_t timestamp_ms;
    uint64_t sequence;         // of its first event, in the order in which the reader brought them
    uint64_t turn;             // when it was handed out last
    uint64_t handed;           // IN_FLIGHT: events that its consumer had been handed before it
    struct lane *lane;         // DONE: NULL
    struct consumer *consumer; // IN_FLIGHT
    struct instant due;        // IN_FLIGHT: when it is silence
    struct instant delay_end;  // of its last nack with a delay; zero: it had none
    struct instant backoff_from; // DELAYED: INSTANT_NEVER unless this group chose the pause
    struct group_reason *reason; // REFUSED; NULL: none was given
    uint32_t attempts;           // how often it was handed out
    uint32_t failures;           // how often that failed: so often at most as there are attempts
    enum segment_state state;
    enum segment_end ended; // how it was last, when it has come again
    bool is_done_elsewhere; // IN_FLIGHT: does not come again
    bool is_given_up;       // IN_FLIGHT: another consumer has refused it since its last extension
    bool is_suspect;        // ended without a word: it is handed out alone
    bool has_failed;        // its last end counts among its failures
    bool is_counted;        // this group has counted it in group_failures
    bool may_be_counted;    // an earlier group may have done so
    bool is_worked;         // IN_FLIGHT: its consumer has said that it works on it
    bool is_claimed;        // IN_FLIGHT: it had it from somewhere else, and never from here
    bool is_joined;         // of several runs
    bool is_retry;          // see group_offer_retry; it has one event, and is not done
    bool is_unwanted;       // a retry that is only to be parked
    bool is_hopeless;       // its consumer has given it up, so it is to be parked
    bool is_recorded;       // some checkpoint has a record of it, so all later ones need one
    bool is_changed;        // since the last checkpoint
    bool is_inherited;      // its state is that of a record, and another record may replace it
};

// Events between which order is kept: those of one key. Without a key there is one lane, and no
// order. Gone when nothing in it is not done.
struct lane {
    struct tree_node by_key;
    struct list_node waiting;   // segments
    struct tree returned;       // segments, in the reader's order
    struct list_node delayed;   // the same
    struct list_node ready;     // of `ready_in`
    struct list_node *ready_in; // group.lanes, group.suspects, consumer.lanes, or NULL: nothing
                                // can be taken
    struct consumer *owner;     // who has events of it in flight
    uint64_t in_flight;         // events
    uint64_t segments;          // in any state
    struct instant delay_end;   // the latest of its segments; only with a key
};

// The consumers of one connection. They are one process: what kills or stops it ends the work of
// all of them, whichever event it was.
struct group_client {
    struct tree_node by_number; // of group.clients
    struct list_node by_turn;   // of group.clients_by_turn: who got something last is the last
    struct list_node consumers;
    struct tree_node alone;  // of group.alone: gets something else at alone_until
    uint64_t in_flight;      // events
    uint32_t ready_count;    // consumers in group.ready
    bool is_excused;         // has events that were there when others ended without a word
    bool is_alone;           // with an event that ended without a word before: it gets nothing else
    bool is_limited;         // is in group.alone
    bool has_extended;       // it says what it works on
    struct instant spoke_at; // when it acknowledged or refused something last
    uint64_t answered;       // the highest of its consumers
    struct instant alone_at; // since then it is alone
    struct instant alone_until;
};

struct consumer {
    struct tree_node by_id;
    struct group_client *client;
    struct list_node of_client; // of client.consumers
    struct tree_node ready;     // of group.ready: may take something: in flight, turn
    struct tree_node bound;     // of group.bound: besides, a lane of its own has something
    struct tree_node silent;    // of group.silent: may take one event besides those, at trial_at
    struct list_node in_flight; // segments, in the order in which they were handed out
    struct list_node lanes;     // its own, that have something
    struct list_node changed;   // of group.changed
    struct list_node claiming;  // of group.claiming
    struct instant claiming_until;
    consumer_id id;
    uint64_t turn; // when it got something last: the lower, the longer it has waited
    int64_t credit;
    struct duration ack_wait; // the group's longest since the consumer joined, or an inherited one
    uint32_t in_flight_max;
    uint32_t per_key_max;
    uint32_t in_flight_count; // events
    uint32_t worked_count;    // of them, those that it says it works on
    uint64_t delivered;
    uint64_t acked;
    uint64_t answered; // the turn of the last event that it has acknowledged or refused
    bool is_ready;     // is in group.ready
    bool is_holder;
    bool is_passive;
    bool is_unsorted; // it has inherited or claimed events, which come in any order
    bool may_claim;   // as in group_consumer, until it is first chosen for a delivery
    bool is_watched;  // see group_watch
    bool is_bound;
    bool is_tried;           // is in group.silent
    bool is_silent;          // let an event go silent, and has said nothing since
    uint32_t silences;       // since it said something; of events that were there together: one
    struct instant trial_at; // then a silent one gets an event, also while others are there
    bool is_leaving;         // and has said what it has read
    bool is_able;            // is counted in group.able_count
};

enum { PACE_SLOTS = 100 };

// The deliveries of the last period, in a ring. Deliveries that are close in time share a slot, and
// all count until a period after the last of them.
struct pace_window {
    struct duration period;
    uint32_t limit;
    uint32_t total; // of the events in all slots
    uint32_t first; // the oldest slot
    uint32_t slots_count;
    struct instant last_at[PACE_SLOTS];
    uint32_t events[PACE_SLOTS];
};

// The pause and the rate limit of the subscription.
struct pace {
    bool is_stopped;             // the subscription is paused; group.is_paused is the hand-over's
    bool is_throttled;           // the limit allowed no event when the group last looked
    struct duration interval;    // between two events; 0: no limit
    struct duration slack;       // unused time accumulates up to this
    struct duration shortfall;   // see group_rate_shortfall; as of the last delivery
    struct instant last_at;      // the time that the last event has used up; zero: there was none
    struct instant inherited_at; // the same for an earlier group at this node
    struct instant rival_at;     // see group_follow_rival; zero: there was none
    struct instant full_until;   // of the window, with the margin for a worker that waits
    struct pace_window *window;  // NULL unless the period is short
    struct done_range unsure;    // of the last delivery: the events that can still be refunded
    consumer_id unsure_to;
};

struct group {
    // what is wanted
    bool has_key;
    bool is_redis_group;
    uint32_t concurrency;
    uint32_t attempts;
    uint32_t checkpoint_every;
    uint32_t queue;
    struct retry_backoff backoff; // as stored: its default applies only to a NACK
    struct duration ack_wait;
    struct duration checkpoint_after;
    struct pace pace;

    struct version_vector cursor; // the reader's: what is covered and in no segment is done
    struct tree segments;
    struct tree numbered; // the segments that have numbers and are not done
    struct event_number last_moved;
    struct pool segments_pool;
    uint64_t done_segments; // how many of them are DONE
    uint64_t open_events;   // in the others
    uint32_t open_retries;
    uint64_t sequence; // of the next event that the reader brings

    struct lane plain;         // without a key
    struct lane plain_suspect; // the same, of what is to be handed out alone
    struct tree lanes_by_key;
    struct pool lanes_pool;
    struct list_node lanes;    // of nobody, that have something
    struct list_node suspects; // of nobody, whose next is to be handed out alone
    uint64_t takeable;         // events that wait or have returned

    struct tree clients;
    struct list_node clients_by_turn;
    struct tree consumers;
    uint32_t consumers_count;
    uint32_t passive_count;    // of the consumers
    uint32_t visitors_count;   // of the passive ones
    struct list_node changed;  // consumers for group_take_changed
    struct list_node claiming; // consumers that get nothing yet, by claiming_until
    struct tree ready;
    uint64_t ready_count;
    uint64_t ready_in_flight; // events that those have
    struct tree bound;
    struct tree silent; // by trial_at
    struct tree alone;
    uint32_t able_count; // consumers that are not silent, and have something, or could take it
    struct instant alone_late; // then a suspect does not wait any more until somebody has nothing
    bool is_suspect_next;      // where suspects and other events take turns
    uint64_t turn;

    uint64_t first_waiting; // events that wait for the first time
    uint64_t first_waiting_bytes;
    struct list_node in_flight; // segments, by when they are due
    struct tree delayed;        // segments, by when they are due
    uint64_t reserved_count;    // events of the delayed segments; see group_reserve
    uint64_t delayed_count;     // the same, reserved or not
    struct list_node to_park;
    uint32_t parkings;           // that are being written
    struct instant held_until;   // see group_hold_back; INSTANT_NEVER if it delivers
    struct instant park_after;   // nothing is parked before
    struct instant divide_after; // only while is_short: for want of memory
    bool is_short;
    struct group_reason *last_reason; // the same again shares it

    uint64_t uncovered; // done since the last checkpoint
    uint64_t passed;    // events that the cursor has come on since
    struct instant uncovered_since;
    uint64_t covering; // by the checkpoint that is being written
    uint64_t covering_passed;
    bool is_covering;
    bool is_covering_records;
    bool is_flushing;
    struct instant checkpoint_not_before;
    struct instant many_not_before; // no checkpoint because so many are done

    bool is_paused;
    bool is_in_flight_unsorted;        // inherited leases end at any time
    struct instant records_due;        // then the changed segments are looked at
    bool has_stale_records;            // they need a checkpoint
    struct instant records_not_before; // no checkpoint but a flush, because the last was large
    struct tree inherited;             // records of events that were not offered yet
    uint32_t inherited_count;
    uint32_t inherited_retries; // of them

    struct group_failures failures; // its reason points to `failure_text`
    uint64_t acked_at_failure;      // a higher count of acknowledgements makes `failures` void
    uint8_t failure_text[GROUP_REASON_BYTES_MAX];

    struct group_counts counts; // but what is of now
};

// In order as numbers, also before the origin of time.
static inline uint64_t instant_number(struct instant at)
{
    return (uint64_t)at.ns ^ (uint64_t)1 << 63;
}

// --- group_open.c ------------------------------------------------------------------------------

static inline struct segment *segment_of(struct tree_node *by_id)
{
    return by_id ? container_of(by_id, struct segment, by_id) : NULL;
}

static inline uint16_t segment_actor(const struct segment *segment)
{
    return (uint16_t)segment->by_id.high;
}

static inline uint64_t segment_first(const struct segment *segment)
{
    return segment->by_id.low;
}

static inline uint64_t segment_last(const struct segment *segment)
{
    return segment->by_id.low + (segment->count - 1);
}

static inline struct segment *segment_next(const struct segment *segment)
{
    return segment_of(segment->by_id.next);
}

static inline struct event_number segment_number(const struct segment *segment)
{
    return (struct event_number){.time_ms = segment->by_number.high,
                                 .number = segment->by_number.low};
}

static inline struct group_run segment_run(const struct segment *segment)
{
    return (struct group_run){
        .actor = segment_actor(segment),
        .first = segment_first(segment),
        .count = (uint32_t)segment->count,
        .key = segment->lane->by_key.low,
        .bytes = segment->bytes,
        .is_joined = segment->is_joined && segment->count > 1,
        .id = segment_number(segment),
    };
}

// Such a lease may have ended, or have gone to another worker, after its record was written.
static inline bool segment_is_inherited_lease(const struct segment *segment)
{
    return segment->state == SEGMENT_IN_FLIGHT && segment->is_inherited &&
           segment->consumer->is_holder;
}

// Whether it waits for its consumer to come back; see group_reserve.
static inline bool segment_is_reserved(const struct segment *segment)
{
    return segment->state == SEGMENT_DELAYED && segment->ended == ENDED_GONE &&
           !segment->has_failed;
}

// With one place and no key, later events must not overtake those of the previous consumer.
static inline bool group_awaits_previous_consumer(const struct group *group)
{
    return !group->has_key && group->concurrency == 1 &&
           (group->reserved_count > 0 || group->visitors_count > 0);
}

static inline void segment_note_change(struct group *group, struct segment *segment,
                                       struct instant now)
{
    segment->is_changed = true;
    segment->is_inherited = false;
    group->records_due =
        instant_earlier(group->records_due, instant_add(now, duration_ms(RECORD_AFTER_MS)));
}

// The first segment that holds one of these events; NULL: none does. segment_in: the one after it.
struct segment *segment_find(struct group *group, uint16_t actor, uint64_t first, uint64_t last);
static inline struct segment *segment_in(struct segment *segment, uint16_t actor, uint64_t last)
{
    bool is_in = segment && segment_actor(segment) == actor && segment_first(segment) <= last;
    return is_in ? segment : NULL;
}

// Divides what reaches beyond the range, at most two segments: for both, one must be reserved.
// Returns the part inside.
struct segment *segment_cut(struct group *group, struct segment *segment, uint64_t first,
                            uint64_t last);
// Divides behind the first `count` events; the second part must be reserved.
void segment_divide(struct group *group, struct segment *segment, uint64_t count);

// Takes it out of its state: it must be given another, or be done.
void segment_leave_state(struct group *group, struct segment *segment);
// All of it is done, however it stands. The segment may be gone.
void segment_done(struct group *group, struct segment *segment);
// It was in flight and is not done: it comes again, is parked when there were enough failures, or
// was done elsewhere meanwhile.
void segment_again(struct group *group, struct segment *segment, const struct ending *ending,
                   struct instant now);

// Ends the pause of a delayed segment earlier. The caller must then raise its lane's `delay_end`.
void segment_shorten_delay(struct group *group, struct segment *segment, struct instant due,
                           struct instant now);

// It waits, or is to come again or to be parked: the consumer has it after all.
void segment_claim(struct group *group, struct segment *segment, struct consumer *consumer,
                   struct instant now);

// Gives it the state of the record. `holder` is NULL if the record has none, or it has left.
void segment_restore(struct group *group, struct segment *segment,
                     const struct group_record *record, struct consumer *holder);

// Waits now: as a new one, or as the end of the last that waits. The segment must be reserved.
void segment_offer(struct group *group, struct lane *lane, const struct group_run *run);
// The same for a retry, which gets a segment of its own.
struct segment *segment_offer_retry(struct group *group, struct lane *lane,
                                    const struct group_run *run);

// Into the states, from none.
void segment_hand_out(struct group *group, struct segment *segment, struct consumer *consumer,
                      struct instant now);
void segment_return(struct group *group, struct segment *segment); // TO_PARK after the last failure
void segment_park(struct group *group, struct segment *segment);   // TO_PARK
void segment_write(struct group *group, struct segment *segment);  // PARKING

// Remembers as done what is above the reader's cursor and in no segment; `count_out` gets how many.
// One segment must be reserved for each gap between others; where only DONE ones are, one in all.
// Beyond GROUP_OPEN_MAX nothing more is remembered. ERR_MEMORY: a part.
int segments_fill_done(struct group *group, uint16_t actor, uint64_t first, uint64_t last,
                       uint64_t *count_out) MUST_CHECK;

// The cursor has come from `first` - 1 to `last`: what is done there is forgotten.
void segments_cover(struct group *group, uint16_t actor, uint64_t first, uint64_t last);

void reason_unref(struct group_reason *reason);

// --- group_keys.c ------------------------------------------------------------------------------

// The lane of a key. ERR_MEMORY.
int lane_get(struct group *group, uint64_t key, struct lane **lane_out) MUST_CHECK;
void lane_init(struct lane *lane);
// Something in it has changed: it may be ready for somebody else, or gone.
void lane_changed(struct group *group, struct lane *lane);
struct segment *lane_head(const struct group *group,
                          const struct lane *lane); // what comes next; NULL: nothing may

// --- group.c -----------------------------------------------------------------------------------

struct consumer *consumer_find(struct group *group, consumer_id id); // NULL: it is gone
void consumer_changed(struct group *group, struct consumer *consumer);
void consumer_place(struct group *group, struct consumer *consumer); // in the trees of who is next
// It has acknowledged or refused something: it is not silent any more. NULL: nothing.
void consumer_spoke(struct group *group, struct consumer *consumer, struct instant now);
// What ends now without a word from its consumer. `is_passed_over`: who has answered later events.
struct ending consumer_ending(const struct group *group, const struct segment *segment,
                              enum segment_end ended, bool is_passed_over, struct instant now);

// When group_next_action has something to hand out although nothing else happens.
struct instant consumers_deadline(const struct group *group);

// --- group_acks.c ------------------------------------------------------------------------------

// Returns the pause after a NACK that names no delay.
struct duration pause_after_nack(const struct group *group, uint32_t earlier_failures);

// --- group_clients.c ---------------------------------------------------------------------------

// The consumer is one of this client (group_consumer.client). ERR_MEMORY.
int client_add(struct group *group, uint64_t number, struct consumer *consumer) MUST_CHECK;
void client_remove(struct group *group, struct consumer *consumer);
void clients_free(struct group *group);
// It was handed something: a suspect, and has nothing else; or anything.
void client_was_given(struct group *group, struct consumer *consumer, const struct segment *suspect,
                      struct instant now);
// Works on that event, which it has.
void client_works(struct group *group, struct group_client *client, const struct segment *segment);
void client_ends_alone(struct group *group, struct group_client *client);
// Those that have been alone for long enough.
void clients_look(struct group *group, struct instant now);
struct instant clients_deadline(const struct group *group);
// Of those who have a consumer that may take something, the one with the fewest events; of equals
// the one that has waited longest. NULL: no client may take anything.
struct group_client *client_with_fewest(const struct group *group);

// --- group_records.c ---------------------------------------------------------------------------

// Applies the inherited records of events that were just offered. ERR_MEMORY: a part.
int records_apply(struct group *group, uint16_t actor, uint64_t first, uint64_t last) MUST_CHECK;
// Forgets the inherited records of events that the reader has passed, but not those of retries.
void records_drop(struct group *group, uint16_t actor, uint64_t first, uint64_t last);
void records_free(struct group *group);

// --- group_due.c -------------------------------------------------------------------------------

// Divides a segment that is to be handed out or parked. False: not now, for want of memory.
bool due_divide(struct group *group, struct segment *segment, uint64_t count, struct instant now);

// Call it for a consumer that is chosen for a delivery. True: it must first have time to claim its
// reserved events, which count towards its limit. It cannot be chosen meanwhile.
bool claims_await(struct group *group, struct consumer *consumer, struct instant now);
struct instant claims_deadline(const struct group *group);

// Starts the ack wait of a segment that has a consumer, and puts it into group.in_flight.
void due_await(struct group *group, struct segment *segment, struct instant now);

// So many events are done by what consumers said, or parked.
void due_done(struct group *group, uint64_t count, struct instant now);
// What was delayed comes back, what was silent ends.
void due_look(struct group *group, struct instant now);
bool due_park(struct group *group, struct instant now, struct group_action *action_out);
bool due_checkpoint(struct group *group, struct instant now);
void due_flush(struct group *group); // a checkpoint soon, if there is anything to say

// --- group_pace.c ------------------------------------------------------------------------------

void pace_configure(struct pace *pace, const struct subscription_definition *definition);
void pace_deinit(struct pace *pace);
// For a consumer that joins. One that only polls would lose a whole round by the margin.
void pace_end_margin(struct pace *pace);
bool pace_may_deliver(struct group *group, struct instant now);
// Returns how many events the consumer may get, at least one. pace_may_deliver must have agreed.
uint64_t pace_room(const struct pace *pace, const struct consumer *consumer, struct instant now);
// Counts delivered events, at most as many as pace_room has allowed at that time.
void pace_spend(struct pace *pace, const struct consumer *consumer, uint32_t count,
                struct instant now);
// When group_next_action may have an event to deliver, although nothing else happens.
struct instant pace_deadline(const struct group *group);

// --- group_health.c ----------------------------------------------------------------------------

// Says why the last attempt of the segment has ended.
struct bytes segment_reason(const struct segment *segment);

// Call it for a failed attempt, when the segment has its ending.
void failures_add(struct group *group, struct segment *segment, struct instant now);
