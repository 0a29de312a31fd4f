// Durable subscriptions: attaching to them, acknowledging events, managing them.
//
// A durable subscription has a name, and the servers keep its position. Programs attach to it
// through any node. The programs attached at the same time form a group and share the events. Each
// event goes to one of them and is in flight there until it is acknowledged. If it is not
// acknowledged within the definition's ack_wait, if the program goes away or if it refuses the
// event, the event is delivered again, to any program of the group. After a failure, events may be
// delivered again although they were acknowledged, but none is ever skipped.
//
// Like a subscription, an attachment survives lost connections and changes of node. Events that
// were in flight when the connection was lost are delivered again. Acknowledgements that were not
// answered are sent again on the next connection.
#pragma once

#include "client.h"
#include "outcomes.h"
#include "request.h"
#include "subscribe.h"
#include "values.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

enum weir_key {
    WEIR_KEY_NONE = 0,       // any program of the group gets any event
    WEIR_KEY_NAMESPACE = 1,  // events of one namespace go to one program as long as any of them is
                             // in flight
    WEIR_KEY_COMPONENTS = 2, // the same for events that share the first key_components components
                             // of the namespace
    WEIR_KEY_ATTRIBUTE = 3,  // the same for events with the same value of key_attribute; no
                             // attribute: empty value
};

#define WEIR_ATTEMPTS_FOR_EVER UINT32_MAX
#define WEIR_NO_RETRY_DELAY UINT32_MAX
#define WEIR_NO_RATE UINT32_MAX

// The settings of a durable subscription. weir_subscriptions_set can change some of them later.
struct weir_definition {
    size_t size;
    const char *const *patterns; // as for weir_subscribe
    size_t patterns_count;
    const char *const *names;
    size_t names_count;
    const struct weir_attribute *attributes; // only events with all of these (key and value)
    size_t attributes_count;                 // at most 16
    uint64_t time_min_ms;                    // only events from this time on; UTC
    enum weir_order order;
    enum weir_key key;
    uint32_t key_components;   // 1 to 64
    const char *key_attribute; // 1 to 255 bytes
    uint32_t concurrency;      // maximum number of programs at a time; 0: 1,024, the maximum
    uint32_t attempts;         // after this many failed attempts an event is parked in
                               // /$weir/parked/NAME; 0: 10; WEIR_ATTEMPTS_FOR_EVER: never
    uint32_t ack_wait_ms;      // 0: 30 s
    uint32_t checkpoint_every; // the position is saved after this many acknowledgements; 0: 1,000
    uint32_t checkpoint_after_ms; // or this long after the first one not yet saved; 0: 1 s
    uint32_t queue;               // how many events may wait to be delivered; 0: 1,000
    enum weir_start start;        // any but LAST; resolved once, at creation
    struct weir_id start_id;
    const char *start_cursor;
    uint64_t start_time_ms; // UTC
    bool is_transient;      // the position is not saved: the subscription starts over after 10 s
                            // without consumers, or when another node takes over its coordination
    // WEIR_START_NUMBER: start at this number of the subscription's only namespace, at most its
    // version + 1. Plain events that follow it there are delivered too.
    uint64_t start_number;
    // The pause after an event's first failure, which doubles with each further one. 0: 1 s, but
    // none in a Redis group. WEIR_NO_RETRY_DELAY: none.
    uint32_t retry_delay_ms;
    uint32_t retry_delay_max_ms; // 0: 5 minutes, or retry_delay_ms if that is longer
    const struct weir_attribute *any_attributes; // as for weir_subscribe; they need format 4
    size_t any_attributes_count;
};

enum weir_ack_mode {
    WEIR_ACK_MANUAL = 0,    // with weir_ack and weir_ack_up_to
    WEIR_ACK_AUTOMATIC = 1, // an event is acknowledged when the program takes the next notice,
                            // unless it called weir_nack for it
};

struct weir_attach_options {
    size_t size;
    const char *name; // 1 to 200 bytes of UTF-8; no '/', control characters or leading dot
    // A definition with a filter (patterns, names or attributes) creates the subscription if it
    // does not exist. Without one, or with NULL, it must exist. The pattern "**" selects all
    // events.
    const struct weir_definition *definition;
    uint32_t in_flight;    // maximum number of events not yet acknowledged; 0: 100; at most 16,384
    uint64_t credit_bytes; // 0: 4 MiB; at most 1 GiB
    uint32_t heartbeat_ms; // send a mark whenever nothing was sent for this long; 0: no marks
    enum weir_ack_mode ack_mode;
    // Acknowledgements are collected, and sent once there are this many or the first is this old.
    // (The waits of the blocking layer also send them when there is nothing else to do, and after
    // 10 ms.)
    uint32_t ack_batch_max;    // 0: an eighth of in_flight, at least 1
    uint32_t ack_linger_us;    // 0: 5,000; 1: send with the next output
    bool has_ack_results;      // WEIR_NOTICE_ACKED for every request, not only for refused ones
    const char *after;         // cursor that the first node must have reached; NULL: none
    uint32_t after_timeout_ms; // if it takes longer, the attachment ends with WEIR_ERR_TIMEOUT;
                               // 0: the default of the node (1 s)
    void *context;             // passed back with its notices
};

struct weir_attached {
    bool is_created;           // this attachment created the subscription
    const char *remark;        // for people: options that were ignored because it existed; or NULL
    struct weir_id generation; // the event that created or reset the subscription
    const char *coordinator;   // uuid of the node that delivers the events
};

struct weir_id_range {
    uint16_t actor;
    uint64_t first; // counters
    uint64_t last;
};

// The result of one request with acknowledgements, or of a weir_nack or weir_park.
struct weir_acked {
    bool is_nack;
    bool is_repeated; // it was sent before, over a connection that was lost or moved: anything
                      // refused now was probably counted then
    // 0: accepted. NOT_FOUND: none of the events is in flight here: they were acknowledged before,
    // or went to others after ack_wait. UNKNOWN: the attachment ended before an answer came.
    // CLOSED, BUSY: the attachment ended and nothing was done, because the request was not sent or
    // the node was busy. Or another refusal.
    int err;
    const char *text; // why, for people; NULL if err is 0
    uint64_t events;  // in the request
    uint64_t counted; // how many the node counted, at most; if fewer than events, the others are
                      // not in flight here
    const struct weir_id_range *ranges; // the events, in ascending order
    size_t ranges_count;
};

// Attaches. No connection is needed yet. *attachment_out is a number like that of a subscription,
// never 0, but weir_cursor does not accept it. The notices of an attachment are ATTACHED, EVENT,
// MARK (CAUGHT_UP, HEARTBEAT, MOVED, GONE), ACKED and END.
//
// The attachment ends with WEIR_ERR_NOT_FOUND (the subscription does not exist, and no filter
// was given), WEIR_ERR_INVALID (it exists with another filter, or the request is wrong),
// WEIR_ERR_BUSY (it has its maximum number of programs), WEIR_ERR_DENIED (the node
// cannot create it now), WEIR_ERR_TIMEOUT or WEIR_ERR_UNSUPPORTED; with
// WEIR_END_DELETED; or with WEIR_END_STOPPED. If it was attached before and the next node refuses
// it with NOT_FOUND or BUSY, the library keeps trying for 10 s: that node may know less, or may
// still count the program's lost connection.
//
// Refused at once: WEIR_ERR_INVALID (the name, a pattern, a cursor or a key: see weir_reason_text),
// WEIR_ERR_LIMIT (a number above its maximum, or more than 1,024 attachments and subscriptions
// together), WEIR_ERR_UNSUPPORTED, WEIR_ERR_MEMORY; or the error with which this client ended.
WEIR_API int weir_attach(struct weir *weir, const struct weir_attach_options *options,
                         uint64_t *attachment_out) WEIR_MUST_CHECK;

// Leaves the subscription: delivers no more events, sends the pending acknowledgements, reports
// their results, and then WEIR_NOTICE_END. Events that were delivered but not acknowledged go to
// others; the position is kept. In automatic mode, the last event is acknowledged with the next
// notice, as always. A lost connection or a busy node also ends the attachment; WEIR_NOTICE_ACKED
// then says which acknowledgements did not count, or may not have. To be sure of all of them, call
// weir_wait_acked before weir_detach. Detaching an attachment that does not exist (any more) is not
// an error.
WEIR_API int weir_detach(struct weir *weir, uint64_t attachment) WEIR_MUST_CHECK;

// Stops deliveries: no more events are handed out, and those on their way go to others without
// counting as an attempt. Events handed out before can still be acknowledged; then call
// weir_detach.
WEIR_API int weir_finish(struct weir *weir, uint64_t attachment) WEIR_MUST_CHECK;

// Says that the program is still working on this event, which restarts the subscription's ack_wait
// for it. Call it three times within ack_wait, and again after WEIR_NOTICE_ATTACHED or
// WEIR_MARK_MOVED: the event then stays with this program, unless it was given to another one in
// the meantime. Not sent to nodes that do not support it. WEIR_NOTHING, WEIR_ERR_INVALID and
// WEIR_ERR_MEMORY as for weir_ack.
WEIR_API int weir_extend(struct weir *weir, uint64_t attachment, struct weir_id id) WEIR_MUST_CHECK;

// Says that the program has not worked on this event, or gave up for a reason that has nothing to
// do with it, and will not acknowledge it. When the program leaves, the event goes to others, and
// this does not count as an attempt. An id of zeros stands for all events that were neither
// acknowledged nor refused. WEIR_NOTHING: no such attachment.
WEIR_API int weir_unread(struct weir *weir, uint64_t attachment, struct weir_id id) WEIR_MUST_CHECK;

// Acknowledges an event. Calling it twice is not an error in itself. Returns before the node knows:
// see weir_wait_acked, and WEIR_NOTICE_ACKED, which always reports events that were not counted.
// WEIR_NOTHING: no such attachment, or it has ended; WEIR_ERR_INVALID: not an id; WEIR_ERR_BUSY:
// too many acknowledgements are waiting to be sent; WEIR_ERR_MEMORY.
WEIR_API int weir_ack(struct weir *weir, uint64_t attachment, struct weir_id id) WEIR_MUST_CHECK;

// Acknowledges this event and all events that this attachment handed out before it and that were
// neither acknowledged nor refused since. (Only the last two times in_flight are considered: older
// ones have been delivered again.) Outcomes as for weir_ack, and WEIR_ERR_NOT_FOUND: the event was
// not handed out, or that is no longer remembered.
WEIR_API int weir_ack_up_to(struct weir *weir, uint64_t attachment,
                            struct weir_id id) WEIR_MUST_CHECK;

// Refuses an event: it is delivered again after this delay, to any program of the group. `reason`
// (may be NULL; the first 200 bytes are kept) is stored with the event if it is parked. If the
// connection is lost, an unanswered refusal is repeated only if the attachment has used
// weir_extend. Otherwise the event is delivered again without this delay. Outcomes as for weir_ack.
// The delay 0 stands for the subscription's retry delay; 1 always means at once.
WEIR_API int weir_nack(struct weir *weir, uint64_t attachment, struct weir_id id, uint32_t delay_ms,
                       const char *reason) WEIR_MUST_CHECK;

// Gives an event up: it is parked at once with this reason, whatever attempts it has left.
// Otherwise like weir_nack. The cluster needs format 4. If it has not, WEIR_NOTICE_ACKED reports
// WEIR_ERR_UNSUPPORTED, and the event stays in flight until it is refused or its ack wait ends.
WEIR_API int weir_park(struct weir *weir, uint64_t attachment, struct weir_id id,
                       const char *reason) WEIR_MUST_CHECK;

// How many acknowledgements and refusals have not been answered yet, counted in events.
WEIR_API uint64_t weir_acks_pending(const struct weir *weir, uint64_t attachment);

// Requests about durable subscriptions (see weir/request.h); any node answers them. LIST and SHOW
// only read. The others are never repeated: their result is WEIR_ERR_CLOSED if the connection was
// lost before they were sent, and WEIR_ERR_UNKNOWN if it was lost before the answer.

// Lists a page of subscriptions, in byte order of their names, starting after `after_name` (empty:
// at the first). If the result has more, ask again with its last name.
WEIR_API int weir_subscriptions_list(struct weir *weir, struct weir_bytes after_name,
                                     const struct weir_request_options *options,
                                     uint64_t *ticket_out) WEIR_MUST_CHECK;

// Shows one subscription, with what its coordinating node knows. The result is WEIR_ERR_NOT_FOUND
// if it does not exist.
WEIR_API int weir_subscriptions_show(struct weir *weir, const char *name,
                                     const struct weir_request_options *options,
                                     uint64_t *ticket_out) WEIR_MUST_CHECK;

// Creates a subscription. `definition` may be NULL: all events, from the beginning. The result is
// WEIR_ERR_DENIED if it exists already, or if the node cannot produce now.
WEIR_API int weir_subscriptions_create(struct weir *weir, const char *name,
                                       const struct weir_definition *definition,
                                       const struct weir_request_options *options,
                                       uint64_t *ticket_out) WEIR_MUST_CHECK;

// Gives a subscription a new start, taken from `start` (whose other members are ignored), and
// forgets its position. The result may be WEIR_ERR_NOT_FOUND or WEIR_ERR_DENIED.
WEIR_API int weir_subscriptions_reset(struct weir *weir, const char *name,
                                      const struct weir_definition *start,
                                      const struct weir_request_options *options,
                                      uint64_t *ticket_out) WEIR_MUST_CHECK;

enum weir_pause { WEIR_PAUSE = 1, WEIR_RESUME = 2 };

// New values, as in struct weir_definition. A member that is 0 stays as it is.
struct weir_tuning {
    size_t size;
    uint32_t concurrency;
    uint32_t attempts;
    uint32_t ack_wait_ms;
    uint32_t retry_delay_ms;
    uint32_t retry_delay_max_ms;
    uint32_t reserved; // 0
    // These need a cluster of format 4: otherwise the result is WEIR_ERR_UNSUPPORTED.
    uint32_t pause;          // enum weir_pause. While it is paused, its programs get no events
    uint32_t rate_events;    // deliveries in each period: 1 to 1,000,000, or
                             // WEIR_NO_RATE
    uint32_t rate_period_ms; // with a rate: at most a day; 0: 1 s
    uint32_t reserved_2;     // 0
};

// Changes a subscription in place: its position, its consumers and the attempts of its events stay.
// An attached program keeps a longer ack wait until its next WEIR_NOTICE_ATTACHED or
// WEIR_MARK_MOVED. Returns WEIR_ERR_INVALID if no value is given. The result is WEIR_ERR_NOT_FOUND
// if the subscription does not exist, and WEIR_ERR_INVALID for a bookmark or a Redis group.
WEIR_API int weir_subscriptions_set(struct weir *weir, const char *name,
                                    const struct weir_tuning *tuning,
                                    const struct weir_request_options *options,
                                    uint64_t *ticket_out) WEIR_MUST_CHECK;

// Deletes a subscription and its position. Attached programs get WEIR_END_DELETED.
WEIR_API int weir_subscriptions_delete(struct weir *weir, const char *name,
                                       const struct weir_request_options *options,
                                       uint64_t *ticket_out) WEIR_MUST_CHECK;

enum weir_change_kind { WEIR_CHANGE_CREATE = 1, WEIR_CHANGE_RESET = 2, WEIR_CHANGE_DELETE = 3 };

struct weir_change {
    size_t size;
    enum weir_change_kind kind;
    const char *name;
    const struct weir_definition *definition; // as for the functions above; DELETE: NULL
    bool is_dry_run;                          // only count, and change nothing
    bool must_be_harmless; // WEIR_ERR_INVALID if a policy would remove unfinished events
};

// Does the same as the three functions above, and counts the unfinished events that the change
// gives up: see weir_result_skipped. The result's `remark` describes them, if there are any.
WEIR_API int weir_subscriptions_change(struct weir *weir, const struct weir_change *change,
                                       const struct weir_request_options *options,
                                       uint64_t *ticket_out) WEIR_MUST_CHECK;

struct weir_skipped {
    uint64_t events;
    uint64_t removed;        // those of them that a policy with `done_by` may then remove
    bool is_at_least;        // the count ended early, or the node lacks events before the start
    bool has_policy;         // a policy removes the events that the subscription has finished
    bool is_from_checkpoint; // the node does not coordinate it, so the counts may be too high
    bool replays_nothing;    // it resets a bookmark, whose owner keeps its position elsewhere
};

// SUBSCRIPTIONS, from weir_subscriptions_change: gives the count, which lives as long as the
// result. WEIR_NOTHING for other results.
WEIR_API int weir_result_skipped(const struct weir_result *result,
                                 const struct weir_skipped **skipped_out) WEIR_MUST_CHECK;

enum { WEIR_PARKED_IDS_MAX = 1000 };

// Gives parked events back to this subscription only, with fresh attempts. `ids` names parked
// copies or their originals; with NULL and 0, all parked events are meant. Ids that are not parked
// are ignored, so the request may be repeated. It needs an administrator. The result is REMOVED,
// and `removed->events` counts the events that are no longer parked. It may be WEIR_ERR_NOT_FOUND.
WEIR_API int weir_subscriptions_retry(struct weir *weir, const char *name,
                                      const struct weir_id *ids, size_t ids_count,
                                      const struct weir_request_options *options,
                                      uint64_t *ticket_out) WEIR_MUST_CHECK;

// The same, but the events are dropped for good.
WEIR_API int weir_subscriptions_discard(struct weir *weir, const char *name,
                                        const struct weir_id *ids, size_t ids_count,
                                        const struct weir_request_options *options,
                                        uint64_t *ticket_out) WEIR_MUST_CHECK;

struct weir_subscription_row {
    struct weir_bytes name;
    struct weir_id generation;                // the event that created or reset it
    const struct weir_definition *definition; // without the start
    const char *cursor;  // its position: all events up to it are done, and some after it may be
    uint64_t lag_events; // matching events that are not done; in a list, only those the
                         // coordinator has read
    uint64_t lag_ms;     // age of the oldest matching event that was read and is not done; if there
                         // is none and the reader is behind, age of the event it read last; 0 if no
                         // node coordinates the subscription
    uint32_t voids;      // creations that do not count, because another one came first
    struct weir_id void_last; // the highest of them; zeros: none
    bool is_coordinated;      // the members below are known; otherwise they are 0
    uint16_t coordinator;     // actor of the node that delivers the events
    uint32_t consumers;       // attached programs
    uint64_t in_flight;       // events
    uint64_t waiting;         // events waiting to be delivered
    uint64_t delivered;       // this and the members below: since this node coordinates it
    uint64_t redelivered;     // how many of these were not delivered for the first time
    uint64_t acked;
    uint64_t parked;
    const struct weir_gone *gone; // from weir_subscriptions_show: its last notice; or NULL
    bool is_lag_unknown;          // lag_events is 0, but the node that counted may lack events
    bool is_at_open_limit;        // it has 65,536 unfinished events, and delivers no further ones
    bool is_delayed_known;        // false for an idle one in a list
    uint64_t delayed;             // events that wait for the end of a retry delay
    bool is_paused;
    uint32_t rate_events; // deliveries in each period; 0: no limit
    uint32_t rate_period_ms;
    bool is_redis_group;
    bool skips_leading_dots; // it has WEIR_DOTS_SKIP, and a pattern misses names for that reason
};

// SUBSCRIPTIONS: takes the next row of a result, like weir_result_event.
WEIR_API int weir_result_subscription(const struct weir_result *result,
                                      const struct weir_subscription_row **row_out) WEIR_MUST_CHECK;

struct weir_subscription_consumer {
    struct weir_bytes client; // name from its options and its address, for people; may be empty
    uint64_t number;          // its number at the coordinating node
    uint16_t actor;           // the node it is connected to
    uint32_t in_flight;       // events
    uint64_t attached_ms;     // how long it has been attached
    uint64_t delivered;
    uint64_t acked;
};

// SUBSCRIPTIONS, from weir_subscriptions_show: takes the next attached program. Same outcomes.
WEIR_API int
weir_result_consumer(const struct weir_result *result,
                     const struct weir_subscription_consumer **consumer_out) WEIR_MUST_CHECK;

#ifdef __cplusplus
}
#endif
