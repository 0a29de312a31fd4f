// Retention and removal in the first loop: the administrators' requests, the policies, and the
// keeper that enforces them. All of these only write removals; the store hides and sweeps.
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/events/event_id.h"
#include "proto/model/removal/misdating.h"

struct alarm_set;
struct append;
struct call;
struct groups;
struct policy;
struct position;
struct read;
struct replica;
struct retention;
struct service;
struct subscription_definition;
struct version_vector;

// The caller raises `heard` to the events that it has passed to retention_take_event. That vector
// and the replica must outlive the result, and the groups its last turn. ERR_MEMORY, or an error
// of the store.
int retention_new(struct service *service, const struct replica *replica, struct groups *groups,
                  const struct version_vector *heard, struct retention **retention_out) MUST_CHECK;
void retention_free(struct retention *retention); // NULL is fine; nothing may be in the store

// Takes any event of the system that the log has brought, and ignores those that do not concern it.
// ERR_MEMORY.
int retention_take_event(struct retention *retention, struct bytes name, struct event_id id,
                         struct bytes data) MUST_CHECK;

// Forgets the actor's changes of policies after this counter. If that has ended a policy or a
// deletion, no policy is enforced until retention_end_refold. Before that, the caller must pass the
// earlier changes to retention_take_event again.
void retention_forget_policies_after(struct retention *retention, uint16_t actor, uint64_t counter);
void retention_end_refold(struct retention *retention);

// Takes the change of a policy whose event the log lacks, and saves it in the record with this key.
// At a start, the caller passes the changes in the record before the log's events. ERR_MEMORY;
// ERR_LIMIT if there are too many policies.
#define UNLOGGED_POLICIES_RECORD "unlogged policies"
int retention_take_unlogged_policy(struct retention *retention, struct event_id id,
                                   const struct policy *policy) MUST_CHECK;
// Whether all such changes are durable.
bool retention_has_saved_policies(const struct retention *retention);
// Whether every member that is not retired is linked, and this node has folded all their events.
bool retention_has_heard_members(const struct retention *retention);

// Returns a number that grows with each change of a policy, from 0 at the start.
uint64_t retention_policies_serial(const struct retention *retention);
// Appends the newest change of each pattern, with policy_encode_change. ERR_MEMORY.
int retention_append_policies(const struct retention *retention, struct buffer *out) MUST_CHECK;
// Notes that a member follows the changes that this node had at that serial.
void retention_take_receipt(struct retention *retention, uint16_t actor, uint64_t serial);

// Takes a range of events that this log has given up as lost, so that no policy counts them.
void retention_take_loss(struct retention *retention, uint16_t actor, uint64_t first,
                         uint64_t last);

// Call it once, after the replica has read the members from the log.
void retention_start(struct retention *retention);

// Takes the clock, in ms since 1970, that a HEARTBEAT has brought over a link. 0 is ignored.
// `actor` is the member at its other end, or 0.
void retention_take_clock(struct retention *retention, uint64_t link, uint16_t actor,
                          uint64_t wall_ms);

// The time in ms since 1970: this node's clock, unless a majority of this node and its linked
// members is more than a minute away from it. Then it is the nearest time of that majority.
uint64_t retention_majority_time(const struct retention *retention);

// The parts of strands that slow clocks have stamped. The view is valid until the next call here.
struct misdatings retention_misdatings(const struct retention *retention);

// The time from which a timer's delay counts: retention_majority_time, or the time that a majority
// has reached if that is later, however little.
uint64_t retention_delay_start(const struct retention *retention);

// The time that makes timers due: the lowest clock of this node and its linked members, in ms since
// 1970. It is 0 while that is unknown.
uint64_t retention_timer_time(struct retention *retention);

// Whether timers wait because this node has no linked member, and does not trust its own clock.
bool retention_doubts_timer_time(struct retention *retention);

// Whether new transient events must be short-lived for this node's sake.
bool retention_is_low_on_space(const struct retention *retention);

// The bytes a second to which this node needs all producers to be slowed, or 0.
uint64_t retention_own_pace(const struct retention *retention);

// Takes the same from a member's HEARTBEAT. It holds for a few seconds.
void retention_take_pace(struct retention *retention, uint16_t actor, uint64_t pace);

void retention_raise_alarms(const struct retention *retention, struct alarm_set *set);

// Takes over a call with REMOVE, ERASE or RETENTION, or about MQTT sessions, and answers it, now or
// later.
void retention_take_request(struct retention *retention, struct call *call);

// The same for PARKED. `definition` is NULL if there is no such subscription. `replayed` has the
// parked events that a replay has put back. Both are copied.
void retention_take_parked(struct retention *retention, struct call *call,
                           const struct subscription_definition *definition,
                           const struct position *replayed);

// Call it in every turn of the first loop, after the log's news.
// `is_repairing`: the store has a repaired chunk that this loop has not read yet.
void retention_turn(struct retention *retention, bool is_repairing);

// Answers every request that does not wait for the store, and begins nothing new.
void retention_shut_down(struct retention *retention);

// The turn of PARKED requests. Call it after retention_turn, and after retention_shut_down.
void retention_turn_parked(struct retention *retention);

// Completions of READ_OF_RETENTION and APPEND_OF_RETENTION.
void retention_read_done(struct read *read);
void retention_append_done(struct append *append);
