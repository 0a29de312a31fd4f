// One durable subscription at its coordinator: who has what, what comes next, what is done
// (docs/internals/groups.md, "Handing out events"). Pure: no clock, no I/O, no randomness; every
// call carries the time. What is to be done comes out of group_next_action; between calls nothing
// happens.
//
// Not thread-safe: it belongs to one loop.
#pragma once

#include "proto/base/instant.h"
#include "proto/base/limits.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/subscriptions/farewell.h"
#include "proto/model/subscriptions/position.h"
#include "proto/model/subscriptions/subscription_event.h"

struct group;

typedef uint64_t consumer_id; // the driver's; never 0

struct group_config {
    const struct subscription_definition *definition; // copied, as far as it concerns the group
    const struct position *done;                      // copied: what is not to be handed out
    struct instant paced_at; // group_paced_at of an earlier group of the subscription, or zero
};

int group_new(const struct group_config *config, struct group **group_out) MUST_CHECK;
void group_free(struct group *group);

// Takes the options that can change in place (tuning.h). All consumers stay. A longer ack wait
// applies at once, also to the events in flight. A shorter one applies only to later consumers,
// because the present ones time their extensions by the old value.
void group_tune(struct group *group, const struct subscription_definition *definition,
                struct instant now);

// Returns how far the rate limit is used up, so that a reopened group does not start afresh.
struct instant group_paced_at(const struct group *group);

// Returns for how long the consumers have lately left the rate limit unused, less the time that
// they have used since. So it stays small while they take at least half of the rate. Before the
// first delivery, it is INT64_MAX.
struct duration group_rate_shortfall(const struct group *group, struct instant now);

// Another coordinator, or an earlier run of this node, may have delivered until that time. A group
// with a rate limit then waits, so that both together keep it. Zero changes nothing.
void group_follow_rival(struct group *group, struct instant stopped_at);

// These events were handed to the consumer, but will not be sent. They no longer count towards the
// rate limit, unless the group has handed out others since.
void group_refund(struct group *group, consumer_id id, const struct done_range *range);

// A group keeps the memory of finished events for later ones, until group_shrink frees it.
bool group_can_shrink(const struct group *group);
void group_shrink(struct group *group);

// --- Consumers ---------------------------------------------------------------------------------

struct group_consumer {
    consumer_id id;
    uint32_t in_flight_max; // events; 1 .. GROUP_IN_FLIGHT_MAX
    uint32_t per_key_max;   // of these, with one group key; 0: no limit
    uint64_t client;        // those with the same number share a connection; 0: with nobody
    bool is_holder;   // it lives for one batch of events, so its leaving asks for no checkpoint
    bool is_restored; // the holder of an inherited lease joins also beyond `concurrency`
    bool is_passive;  // it only gets events by group_move, and does not count towards `concurrency`
    bool may_claim;   // reserved events may be its own, so its first delivery waits for its claims
};

// ERR_BUSY: `concurrency` consumers are attached. ERR_MEMORY.
int group_join(struct group *group, const struct group_consumer *consumer,
               struct instant now) MUST_CHECK;

// Bytes of credit that came; group_join begins with none. What is handed out costs its bytes; any
// credit above zero allows one delivery. It never rises above SUBSCRIPTION_CREDIT_BYTES_MAX.
void group_credit(struct group *group, consumer_id id, uint64_t bytes);
// What was handed out took so many bytes more than its run said.
void group_spend(struct group *group, consumer_id id, uint64_t bytes);

// What it had in flight comes again. One that has left already changes nothing.
void group_leave(struct group *group, consumer_id id, enum group_farewell how, struct instant now);

// Call it before group_leave for an attached consumer that may attach again, here or at another
// coordinator. Delays the events that it may be working on, until it extends, acknowledges or
// refuses them, or has had the time to. `is_cut_off`: its node may have crashed.
void group_reserve(struct group *group, consumer_id id, bool is_cut_off, struct instant now);

// Whether all places are taken while events are reserved. Their consumer can then claim them as a
// visitor: a passive consumer that is not a holder.
bool group_admits_visitors(const struct group *group);
bool group_has_visitors(const struct group *group);

// This consumer is about to leave, and gets nothing more. Of what it has in flight it has read
// these ranges, which ascend (done_range_append), and nothing else: that is given back. Without
// memory it may stay in flight.
void group_read_only(struct group *group, consumer_id id, struct bytes read, struct instant now);

// --- Events ------------------------------------------------------------------------------------

// A run of events with consecutive counters that the reader brought and that match. With a key each
// run has one key: the driver cuts them so (group_key_hash).
struct group_run {
    uint16_t actor;
    uint64_t first;
    uint32_t count;
    uint64_t key;   // hash; ignored without a key
    uint64_t bytes; // of all its events as they are sent
    uint64_t timestamp_ms;
    bool is_joined; // to be handed out: it may be of several that were offered
    // Of the first event, or zero. The others have the same time, and the numbers that follow.
    struct event_number id;
};

// Keeps at most `count` events of the run, with their share of its bytes.
static inline void group_run_shorten(struct group_run *run, uint64_t count)
{
    if (count < run->count) {
        run->bytes = run->bytes * count / run->count;
        run->count = (uint32_t)count;
    }
}

// Whether more events may be offered now: otherwise the reader is given no credit.
bool group_wants(const struct group *group);

// How many events of a run that has so many may be offered now. Without a key a run is not divided
// while something waits: it goes out as it stands when there is room for all of it.
uint32_t group_room(const struct group *group, uint32_t count);

// What the reader brought, in its order; what is done already is passed over. ERR_MEMORY: a part
// was taken; offer all of it again, before anything else.
int group_offer(struct group *group, const struct group_run *run) MUST_CHECK;

// All that the reader's cursor covers has been offered, or did not match. A cursor below the last
// one (of a reader that began again) changes nothing. ERR_MEMORY: a part was taken; say it again.
int group_passed(struct group *group, const struct version_vector *cursor) MUST_CHECK;

// Whether one of these events waits to be handed out for the first time: what the driver keeps of
// the others is of no use any more.
bool group_has_waiting(struct group *group, uint16_t actor, uint64_t first, uint64_t last);

// The members of a definition that choose an event's key.
struct group_key {
    enum group_key_kind kind;
    uint32_t components;
    struct bytes attribute;
};

// The key's hash of an event; 0 without a key. `attributes` as in event.h.
uint64_t group_key_hash(struct group_key key, struct bytes space, struct bytes attributes);

// --- Retries -----------------------------------------------------------------------------------

// Opens one event that the reader never brings, even if the group's position has it as done.
// group_merge does not finish it. An event that is not wanted is parked at once. It must not be
// open already. ERR_MEMORY changes nothing.
int group_offer_retry(struct group *group, const struct group_run *run, bool is_wanted) MUST_CHECK;

bool group_has_retry_room(const struct group *group);
bool group_is_retry(struct group *group, struct event_id event); // and is not done
uint32_t group_open_retries(const struct group *group);

// --- What consumers say ------------------------------------------------------------------------

enum group_ack_result {
    GROUP_ACKED = 0,
    GROUP_NOT_IN_FLIGHT = 1, // of no event here, or done already
    GROUP_NO_MEMORY = 2,     // nothing was changed: to be said again
};

// One range of one actor. Counts what is not done, whether it is in flight at this consumer (which
// may have left) or another, or waits (see the document), and what is above the reader's cursor and
// was not offered: the driver checks that the log has it. That is passed over when it comes, as
// long as there are not more than GROUP_OPEN_MAX ranges of it. `counted_out` gets how many events
// are done by it. NOT_IN_FLIGHT: none.
enum group_ack_result group_ack(struct group *group, consumer_id id, const struct done_range *range,
                                struct instant now, uint64_t *counted_out);

// The same for events that were removed: they are done, but do not count as acknowledged.
void group_pass_removed(struct group *group, const struct done_range *range, struct instant now);

// Everything that was handed out to this consumer up to that event, in the order in which it was.
// NOT_IN_FLIGHT: that event is not in flight there; nothing is done.
enum group_ack_result group_ack_up_to(struct group *group, consumer_id id, struct event_id event,
                                      struct instant now, uint64_t *counted_out);

// What is in flight at this consumer comes again after the delay. NOT_IN_FLIGHT: nothing in the
// range is. `reason` is kept for parking (GROUP_REASON_BYTES_MAX, cut). It looks at everything in
// the range that is not done, whoever has it: the driver refuses messages whose ranges overlap.
// The delay 0 stands for the subscription's backoff; see also NACK_AT_ONCE_MS.
enum group_ack_result group_nack(struct group *group, consumer_id id,
                                 const struct done_range *range, struct duration delay,
                                 struct bytes reason, struct instant now);

// The same, but the events are parked at once, whatever attempts they have left.
enum group_ack_result group_give_up(struct group *group, consumer_id id,
                                    const struct done_range *range, struct bytes reason,
                                    struct instant now);

// This consumer works on these events: those in flight there have the whole ack wait again. What
// waits, or is to come again, and was handed to nobody else meanwhile, is in flight there from now
// on: so its last end was none, and does not count. `counted_out` gets how many. Otherwise as
// group_ack.
enum group_ack_result group_extend(struct group *group, consumer_id id,
                                   const struct done_range *range, struct instant now,
                                   uint64_t *counted_out);

// This consumer is being sent to, over a slow connection: if it has but one event it is not silent,
// for that may be on its way.
void group_sending(struct group *group, consumer_id id, struct instant now);

// What is in flight at this consumer, in this attempt (0: in any), has not come to its client, nor
// will it: it comes again after the delay, as if it had not been handed out this time. False: there
// is no memory, and it stays in flight.
bool group_give_back(struct group *group, consumer_id id, const struct done_range *range,
                     uint32_t attempt, struct duration delay, struct instant now);

// The same of the last events that this consumer was handed: so many, with those that are no longer
// in flight. Without memory one may stay in flight.
void group_give_back_last(struct group *group, consumer_id id, uint64_t count, struct instant now);

// The parked copy is durable (GROUP_PARK): it is done. False: it could not be written; it is asked
// for again after a second.
void group_parked(struct group *group, struct event_id event, bool is_durable, struct instant now);

// --- Holders of leases -------------------------------------------------------------------------

// The holder gets no further events. It keeps those that it has.
void group_stop_delivering(struct group *group, consumer_id id);

// Returns how many events are in flight at the consumer.
uint32_t group_in_flight(struct group *group, consumer_id id);

// Makes group_take_changed return the attached consumer once, after it has got or lost an event.
void group_watch(struct group *group, consumer_id id);
consumer_id group_take_changed(struct group *group); // 0 if no watched consumer has changed

// Returns when the first ack wait of an attached consumer ends, or INSTANT_NEVER.
struct instant group_first_due(struct group *group, consumer_id id);

// Fills in at most `max` deliveries with the events that an attached consumer has in flight, in the
// order in which it got them, or in the reader's if it inherited some. Returns their number.
struct group_action;
uint32_t group_list_in_flight(struct group *group, consumer_id id, struct group_action *out,
                              uint32_t max);

// Finds the first run that is not done and has one of these events. Its consumer is 0 unless it is
// in flight.
bool group_find_open(struct group *group, struct done_range range, struct group_action *found_out);

enum group_lease {
    GROUP_LEASE_HELD,    // in flight at this consumer
    GROUP_LEASE_OTHER,   // in flight at another consumer
    GROUP_LEASE_FREE,    // nobody has the event, and group_extend can claim it
    GROUP_LEASE_REFUSED, // nobody has the event: it was refused, or is being parked
    GROUP_LEASE_DONE,
    GROUP_LEASE_UNREAD,    // the reader has not brought the event
    GROUP_LEASE_INHERITED, // at another holder by a record alone, and group_extend can claim it
};

// Returns the state of the range's first event, and shortens the range to events that share it.
// `id` is 0 for a holder that is not attached.
enum group_lease group_lease(struct group *group, consumer_id id, struct done_range *range);

// --- Pending events ----------------------------------------------------------------------------

// These functions know the events that were offered with an `id` and are not done. Such an event is
// pending while it is in flight at a passive consumer. Ids are zero if there is no such event.

struct group_numbered {
    struct group_run run;
    uint32_t attempts;
    consumer_id holder;   // 0: the events are not pending
    struct instant since; // of pending events: their last move
};

// Finds one event, pending or not.
bool group_find_numbered(struct group *group, struct event_number id,
                         struct group_numbered *found_out);

// Finds the first run of pending events at or after `from`.
bool group_next_pending(struct group *group, struct event_number from,
                        struct group_numbered *found_out);

// The same among the events of one passive consumer. It takes at most as many steps as that
// consumer has runs.
bool group_next_pending_at(struct group *group, consumer_id id, struct event_number from,
                           struct group_numbered *found_out);

struct event_number group_last_pending(struct group *group);
struct event_number group_last_moved(const struct group *group); // the highest that was pending
struct event_number group_next_to_deliver(const struct group *group);

// Moves a pending run that was just found, or a part of it, to a passive consumer, and restarts its
// ack wait. `is_delivery` counts an attempt. ERR_MEMORY changes nothing.
int group_move(struct group *group, const struct group_run *run, consumer_id to, bool is_delivery,
               struct instant now) MUST_CHECK;

// Moves all events that are in flight at `from` in the same way, without counting an attempt.
void group_move_all(struct group *group, consumer_id from, consumer_id to, struct instant now);

// --- What is to be done ------------------------------------------------------------------------

enum group_action_kind {
    GROUP_DELIVER,    // hand the run to the consumer; it is in flight from now on
    GROUP_PARK,       // write the event to the namespace of parked ones, then group_parked; at most
                      // 16 are asked for at a time
    GROUP_CHECKPOINT, // write group_position, then group_checkpointed
};

struct group_action {
    enum group_action_kind kind;
    consumer_id consumer; // DELIVER
    struct group_run run; // DELIVER, PARK (count 1)
    uint32_t attempt;     // DELIVER: 1 for the first time; PARK: how many have failed
    struct bytes reason;  // PARK: valid until the next call
};

// The next one; false: nothing is due now. The driver goes on until there is none.
bool group_next_action(struct group *group, struct instant now, struct group_action *action_out);

// When group_next_action may have something although nothing else happens.
struct instant group_deadline(const struct group *group);

// --- Position ----------------------------------------------------------------------------------

// What is done now. `position` must be empty.
int group_position(const struct group *group, struct position *position) MUST_CHECK;

// The same, but the events that the reader has passed also count as done if they lie outside the
// spans of `within`. So the cost does not depend on their number.
int group_position_within(struct group *group, const struct position *within,
                          struct position *position) MUST_CHECK;

// Sets the empty `cursor` to the vector of that position. Its cost does not depend on the number of
// open events. ERR_MEMORY.
int group_cursor(struct group *group, struct version_vector *cursor) MUST_CHECK;

// A checkpoint of the position as it was when GROUP_CHECKPOINT came out is durable, or failed: then
// it comes out again after `checkpoint_after`, or group_flush.
void group_checkpointed(struct group *group, bool is_durable, struct instant now);

// Asks for a checkpoint now, if anything was done since the last, or the reader has come far (the
// driver lets the group go).
void group_flush(struct group *group);

// Asks for a checkpoint now, even if nothing was done since the last.
void group_repeat_checkpoint(struct group *group, struct instant now);

// Whether all that was done and all records are in a checkpoint, or in one that is being written.
bool group_is_saved(const struct group *group);
// The same, and the reader has not come far since, or the group is paused.
bool group_is_covered(const struct group *group);

// Another coordinator's checkpoint has come: what is done there is not handed out here any more.
// Such events that are in flight stay so until they end, and are not delivered again; leases
// end at once. After ERR_MEMORY only a part is merged, so call it again.
int group_merge(struct group *group, const struct position *done, struct instant now) MUST_CHECK;

// Aborts unless what is always true of a group is so. For tests: it looks at every segment.
void group_check(const struct group *group);

// --- Hand-over ---------------------------------------------------------------------------------

// The state of events that are not done, as the next coordinator needs it.
struct group_record {
    struct event_id first;
    uint32_t count;
    uint32_t attempts;
    uint32_t failures;
    uint8_t ending;     // enum tail_ending
    bool is_retry;      // see group_offer_retry
    bool is_pending;    // inherited: at a named holder, so it does not wait without that holder
    bool is_altered;    // inherited: it differs from its tail, so it must be written again
    consumer_id holder; // 0: the events are not leased
    struct instant due; // the end of the lease or delay
    // Inherited: the time that was left when it was recorded. The holder's ack wait becomes at
    // least as long, because the lease may be older than a tuning.
    uint32_t wait_ms;
};

// Visits the records for a checkpoint, which count as written from then on. A result other than 0
// ends the visits, and is returned if it is negative.
typedef int group_record_visit(void *context, const struct group_record *record);
int group_record_all(struct group *group, struct instant now, group_record_visit *visit,
                     void *context) MUST_CHECK;

// Asks for a checkpoint if failures or leases have lasted for a second. Call it when it is due.
void group_look_at_records(struct group *group, struct instant now);
struct instant group_records_due(const struct group *group);

// Whether a lease or a failure may be in no checkpoint yet.
bool group_has_unrecorded(const struct group *group);

// Takes another coordinator's record, now or when its events are offered, unless they have got
// further here. If its holder has left by then, they wait until `due`. ERR_MEMORY: say it again.
int group_inherit(struct group *group, const struct group_record *run) MUST_CHECK;

// Whether inherited records wait for the reader.
bool group_has_inherited(const struct group *group);

// Forgets the inherited records of retries. Call it when all copies have been offered.
void group_forget_retries(struct group *group);

// A paused group delivers nothing and ends no lease or delay. Its checkpoints have all leases.
void group_pause(struct group *group, bool is_paused);

// The group delivers nothing before `until`, so that no event overtakes those that are due then.
void group_hold_back(struct group *group, struct instant until);
bool group_is_holding_back(const struct group *group);

// --- For status --------------------------------------------------------------------------------

struct group_counts {
    uint64_t delivered;   // redelivered ones included
    uint64_t redelivered; //
    uint64_t acked;
    uint64_t parked;
    uint64_t waiting;   // now: to be handed out for the first time
    uint64_t in_flight; // now
    uint64_t again;     // now: was handed out and is to be again, or to be parked
};
struct group_counts group_counts(const struct group *group);

// Returns how many events wait for the end of a retry delay.
uint64_t group_delayed_count(const struct group *group);

// The failures since the last acknowledgement. An event counts only at its first failure, unless it
// holds back later events of its key. A refusal with a delay of its own and no reason is not a
// failure here, because it only postpones the event, unless it parks it.
struct group_failures {
    uint64_t count;
    uint64_t inherited_count; // further events, which an earlier group may have counted too
    struct instant first_at;  // of the first counted failure
    struct instant last_at;   // of the last failure, counted or not
    struct bytes reason;      // likewise; empty if there was none; valid until the group changes
};
struct group_failures group_failures(const struct group *group);

// Whether a consumer other than a holder has joined, and has not gone silent.
bool group_has_responsive_consumer(const struct group *group);

// Up to where everything was offered, or passed. Valid until the group changes.
const struct version_vector *group_read(const struct group *group);

// The timestamp of the oldest event that was offered and is not done, as far as actors write theirs
// in the order of time; 0: there is none. For status: it costs a search for each actor.
uint64_t group_oldest_ms(struct group *group);

// Returns the earliest time, since 1970, from which an open event could be delivered, or
// UINT64_MAX. That is its timestamp, or the end of the delay that a nack gave to it or to its key.
// `now_ms` is the wall clock at `now`. It also costs a step for each segment with such a delay.
uint64_t group_ready_ms(struct group *group, struct instant now, uint64_t now_ms);

struct group_consumer_counts {
    consumer_id id;
    uint32_t in_flight;
    uint64_t delivered;
    uint64_t acked;
};
// Returns how many there are; fills at most `max`.
uint32_t group_consumers(const struct group *group, struct group_consumer_counts *out,
                         uint32_t max);
