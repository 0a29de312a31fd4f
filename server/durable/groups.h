// The durable subscriptions of a node, and the groups that it coordinates
// (docs/internals/groups.md). Part of the cluster's driver: all of it belongs to the first loop's
// thread.
#pragma once

#include "proto/base/tree.h"
#include "proto/model/events/block.h"
#include "proto/model/requests/reply.h"
#include "proto/model/requests/request.h"
#include "proto/model/subscriptions/skipped_jobs.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "server/durable/core/group.h"
#include "server/session/call.h"

struct append;
struct coordinators;
struct groups;
struct hosting;
struct read;
struct service;

// With the cluster, before its log is read. ERR_MEMORY.
int groups_new(struct service *service, struct groups **groups_out) MUST_CHECK;
void groups_free(struct groups *groups); // nothing may be in flight

// Ends every recipient and writes the last checkpoints: the log closes after them.
void groups_shut_down(struct groups *groups);

// At the end of each turn of the driver. `has_all_news`: groups_take_event has had every event that
// is in the log. `branch`: see replica_own_branch.
void groups_turn(struct groups *groups, bool has_all_news, struct event_id branch);

// Call it when some subscriptions may have another coordinator than before.
void groups_note_ranking(struct groups *groups);

// Returns whether it is time to tell the followers which members are absent. If so, call
// groups_note_member for each other member, also for a retired one, and then groups_end_roll_call.
bool groups_begin_roll_call(struct groups *groups);
// A member that is absent for the first time may have been so for `unnoticed`.
void groups_note_member(struct groups *groups, uint16_t actor, bool is_absent,
                        struct duration unnoticed);
// `is_minority`: more members are absent than this node reaches.
void groups_end_roll_call(struct groups *groups, bool is_minority);

// A node that is about to stop hands all groups over, and from then on refuses their requests.
void groups_resign(struct groups *groups);
// Whether the node has no group, or has resigned and written the last checkpoint of each.
bool groups_are_handed_over(struct groups *groups);

// What the log has done for the groups. Called by service_turn alone.
void groups_redelivery_read(struct read *read);
void groups_parking_read(struct read *read);
void groups_retries_read(struct read *read);
void groups_lag_read(struct read *read);
void groups_incoming_read(struct read *read);
void groups_gone_check_read(struct read *read);
void groups_checkpoint_appended(struct append *append);
void groups_parking_appended(struct append *append);
void groups_retry_removal_appended(struct append *append);
void groups_change_read(struct read *read);
void groups_change_appended(struct append *append);

// An event of a namespace that begins with SUBSCRIPTIONS_NAMESPACE, at a start or as it comes, in
// any order. ERR_MEMORY: to be given again.
int groups_take_event(struct groups *groups, struct bytes space, struct event_id id,
                      struct bytes data) MUST_CHECK;
// The same. `is_replayed`: a refold has read the event, in canonical order.
int groups_fold_event(struct groups *groups, struct bytes space, struct event_id id,
                      struct bytes data, bool is_replayed) MUST_CHECK;

// Takes the namespace of a retry copy, at a start or as the copy comes.
void groups_note_retry(struct groups *groups, struct bytes space);

// Whether an event has come that a forgotten deletion may void. The caller then clears the flag,
// reads the log, and gives groups_take_event each event for which groups_is_deletion is true.
bool groups_wants_deletions(const struct groups *groups);
void groups_want_deletions(struct groups *groups, bool are_wanted);
// Whether the event deletes a name that the groups have.
bool groups_is_deletion(struct groups *groups, struct bytes space, struct bytes data);

// Whether events were ignored at the limit of subscriptions, and there is room for them now.
bool groups_wants_refold(const struct groups *groups);
// The end forgets every event that groups_fold_event has not had again since the beginning. Until
// then the subscriptions stay as they are. It may be begun again before its end. ERR_MEMORY.
int groups_begin_refold(struct groups *groups) MUST_CHECK;
void groups_end_refold(struct groups *groups);

// Writes this node's own checkpoint for each subscription that has one after the seal, because the
// other members do not get those, and the next start cuts them off. ERR_MEMORY.
int groups_repeat_checkpoints(struct groups *groups, struct event_id seal) MUST_CHECK;

// --- Recipients: consumers of the groups that are coordinated here -----------------------------

// A consumer of a group. Its owner keeps it and fills in the first part; the rest is the groups'.
struct recipient {
    const struct recipient_ops *ops;
    struct consumer *consumer; // whose connection is to this node; NULL: it gets letters by `say`
    struct service *service;   // of that connection
    struct bytes client;       // who it is, for people; as long as it is attached
    struct bytes rights;       // of its client, encoded; empty: deliveries are not checked
    uint32_t in_flight_max;
    uint32_t per_key_max; // see group_consumer
    uint16_t actor;       // of the node that its connection is to
    bool takes_chunks;    // deliveries may be blocks of chunks
    bool leaves_early;    // ends when the group begins anew, and may attach again: see rejoin
    bool is_holder;       // of leases (holders.h)
    bool is_passive;      // see group_consumer
    bool is_restored;     // likewise
    bool is_cut_off;      // the link to its node has ended without a planned stop
    int64_t credit;       // given and not spent; see groups_credit

    struct hosting *hosting; // NULL: not attached
    struct list_node link;   // of the hosting's
    struct tree_node by_id;  // 0, the id
    consumer_id id;
    struct instant since;
    uint64_t client_number;        // the same for all of one connection; 0: unknown
    bool is_told;                  // that the group has caught up
    bool is_short;                 // there was no memory for what goes to it: it is detached soon
    bool is_denied;                // is_short, because it may not read a parked event
    enum error_detail full_detail; // if it was refused or ended because the group is full
    bool was_repeated;     // a worker may have its events already, so none of them goes back
    bool has_missed;       // a run for the repeated answer could not be read
    bool was_moved;        // what it had in flight may be in flight again
    uint32_t redeliveries; // to it, that have not gone out: what follows waits behind them
};

// Callbacks to the owner of a recipient, which must not call the groups in turn.
struct recipient_ops {
    // Takes the letter: ASSIGNED; CAUGHT_UP; MOVED, when the group begins anew.
    void (*say)(struct recipient *recipient, struct letter *letter);
    // The last: END_DELETED, END_SHUTDOWN, an error (reason 0), or neither: it may attach again.
    void (*ended)(struct recipient *recipient, uint32_t reason, enum wire_error error,
                  const char *text);
};

// Takes over the letter, and sends it.
void recipient_say(struct recipient *recipient, struct letter *letter, enum letter_kind kind);

// ERR_NOT_FOUND: there is no such subscription; ERR_BUSY: as many consumers as it may have;
// ERR_CLOSED: the group is being handed over; ERR_MEMORY; all with a reason.
int groups_attach(struct groups *groups, struct bytes name, struct recipient *recipient,
                  struct reason *reason) MUST_CHECK;
void groups_detach(struct recipient *recipient,
                   enum group_farewell how); // `ended` is not called

// Bytes of credit, which also count if it attaches later.
void groups_credit(struct recipient *recipient, uint64_t bytes);
void groups_sending(struct recipient *recipient); // its client is being sent to

// ACK, NACK or EXTEND, whose ranges these are. Adds to *counted how many events (NACK: ranges) were
// in flight here, or are done by it; nothing: none. ERR_MEMORY: a part is done, the rest is to be
// said again.
int groups_ack(struct recipient *recipient, const struct request *request, struct bytes ranges,
               uint64_t *counted) MUST_CHECK;

// What was delivered and has not come to the client, nor will it: it comes again, and the attempt
// does not count. Before groups_detach.
void groups_give_back(struct recipient *recipient, const struct done_range *range);
void groups_give_back_last(struct recipient *recipient, uint64_t count); // of what was said to it

// --- Creating, resetting, deleting --------------------------------------------------------------

// Called once, perhaps at once. `err`: 0; ERR_BUSY (now), ERR_DENIED (this node may not write),
// ERR_INVALID (the start), ERR_NOT_FOUND, ERR_LIMIT (too many names), or what the log said; then
// `text` says why.
typedef void groups_done(void *context, int err, const char *text);

struct change_order {
    enum subscription_event_kind kind;
    struct bytes name;
    const struct subscription_definition *definition; // CREATED; a reset keeps the definition
    const struct request_start *start;                // CREATED, RESET
    const struct tuning *tuning;                      // TUNED
    enum change_mode mode;
    struct skipped_jobs *skipped; // NULL, or gets the count unless PLAIN; must stay until `done`
    bool is_start_trusted;        // its owner has checked that it is a position of this cluster
    bool *is_start_unchecked;     // NULL, or set if the node cannot tell; must stay until `done`
};

#define TEXT_START_UNCHECKED                                                                       \
    "cannot check that the start is a position of this cluster: a member is not connected"

// Creating a subscription that exists changes nothing: the result is 0, and `text` says so.
void groups_order_change(struct groups *groups, const struct change_order *order, groups_done *done,
                         void *context);

// The same for a consumer, which nobody can ask: a creation is CHANGE_HARMLESS.
void groups_change(struct groups *groups, enum subscription_event_kind kind, struct bytes name,
                   const struct subscription_definition *definition,
                   const struct request_start *start, groups_done *done, void *context);

// --- What there is -------------------------------------------------------------------------------

bool groups_has(struct groups *groups, struct bytes name);

struct group_row {
    struct bytes name;
    uint32_t tuned; // the options that were changed in place, as in struct tuning
    struct event_id generation;
    struct subscription_definition definition;
    struct version_vector cursor; // all events up to it are done; the caller frees it
    uint32_t voids;               // creations that do not hold
    struct event_id void_last;
    bool is_coordinated; // here, with consumers or just now without
    uint32_t consumers;
    struct group_counts counts;
    uint64_t open;         // events that were read and are not done; see groups_count_lag
    uint64_t lag_ms;       // how old the oldest event is that was read and is not done; 0: none is
    bool is_at_open_limit; // it reads no further until some of the open events are done
    bool is_delayed_known; // a list does not count them in the checkpoints
    uint64_t delayed;      // events that wait for the end of a retry delay
};

// The subscription of that name, or with `after` the next one behind it in byte order.
// ERR_NOT_FOUND, ERR_MEMORY. Views are valid until the next turn.
int groups_look(struct groups *groups, struct bytes name, bool after,
                struct group_row *row_out) MUST_CHECK;

// Finds the definition of a subscription, and adds the parked events that its replay has put back
// to `replayed`. ERR_NOT_FOUND, ERR_MEMORY. Views are valid until the next turn.
int groups_look_at_parked(struct groups *groups, struct bytes name,
                          struct subscription_definition *definition_out,
                          struct position *replayed) MUST_CHECK;

// Finds the next subscription GROUP@KEY after `name`, which is empty at first, whose key is in the
// range. They come in the order of their keys. The row has only the name, the generation and the
// definition. Returns false at the end. Views are valid until the next turn.
bool groups_next_by_key(const struct groups *groups, struct bytes first_key, struct bytes last_key,
                        struct bytes name, struct group_row *row_out);

// Counts the events that the subscription wants, that the node holds and that are not done. Called
// once, perhaps at once. `err`: ERR_NOT_FOUND, ERR_MEMORY, ERR_CLOSED (the node stops), or what the
// log said; then there are at least as many.
typedef void groups_counted(void *context, int err, uint64_t events);
void groups_count_lag(struct groups *groups, struct bytes name, groups_counted *counted,
                      void *context);

// Takes over the call of session_ask_backlogs, and answers it within a second. `coordinators`
// must stay until groups_shut_down.
void groups_answer_backlogs(struct groups *groups, const struct coordinators *coordinators,
                            struct call *call);

// Returns the last notice of removed events that this node has for the subscription, or NULL if
// there is no such subscription. The notice's names are empty if it has had none.
const struct gone_notice *groups_last_notice(struct groups *groups, struct bytes name);

// Sends a notice to one consumer. Without memory it is not sent.
void recipient_tell_gone(struct recipient *recipient, const struct gone_notice *notice);

// Appends the rows of the consumers of a group that is coordinated here (subscription_row.h), in
// the order in which they came; else none. ERR_MEMORY: a part of them.
int groups_append_consumers(struct groups *groups, struct bytes name,
                            struct buffer *out) MUST_CHECK;
