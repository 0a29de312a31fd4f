// The inside of groups.h, shared by groups.c and group_*.c and nobody else.
//
// groups.c: which subscriptions there are, and changes to them; group_host.c: the life of a group
// that is coordinated here, its turns and consumers; group_reader.c: what is read for it;
// group_deliver.c: what goes out; group_writer.c: checkpoints and parked events; group_lag.c: how
// far it is behind; group_gone.c: removed and lost events; group_turns.c: which groups have a turn.
// group_deleted.c: the names of deleted subscriptions, and the limit. group_refold.c: folding the
// log again. group_trims.c: trims of a numbered group. holders.h has the consumers without a
// connection, and handover.h the change of the coordinator.
#pragma once

#include "proto/base/list.h"
#include "proto/base/tree.h"
#include "proto/model/events/event.h"
#include "proto/model/events/slice.h"
#include "proto/model/subscriptions/subscription_fold.h"
#include "proto/model/subscriptions/subscription_row.h"
#include "server/durable/followers.h"
#include "server/durable/groups.h"
#include "server/durable/incoming_links.h"
#include "server/durable/lag_segments.h"
#include "server/durable/progress.h"
#include "server/durable/start_judge.h"
#include "server/session/block_run.h"
#include "server/session/node.h"
#include "server/session/reply_guard.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

enum {
    REDELIVERIES_MAX = 64, // reads of one group for what comes again, at once
    PARKINGS_MAX = 16,     // events of one group that are being parked, at once
    HOST_IDLE_MS = 10000,  // a group without consumers is let go after that
    HOST_SHRINK_MS = 1000, // a group keeps its spare memory so long
    HOST_RETRY_MS = 1000,  // after the log or the reader failed
    // Groups that go on in one turn; the others in the next ones. As with connections that are
    // flushed, a round of all is as long, but what each finds to do meanwhile costs it once.
    // The loop sends to more connections per turn (SENDS_MAX in net/loop.c), so that deliveries do
    // not queue up behind each other after they are made.
    HOSTS_PER_TURN_MAX = 24,
    HOST_PARTS_PER_TURN_MAX = 64,  // deliveries of the reader that are taken at once
    HOST_ROUNDS_PER_TURN_MAX = 16, // times that the queue is filled and handed out in one turn
    HELD_BYTES_MAX = 2 * GROUP_WAITING_BYTES_MAX,
    HELD_SWEEP_BYTES = 64 * 1024, // held at least, before it is looked what of it still waits
};

enum { PREFIX_BYTES_MAX = 64 }; // a longer prefix is cut (progress.c)
enum { RETRY_SLOTS = 1024 };

enum { DELETED_NAMES_KEPT = 4096 }; // the table has up to twice as many

// The names in the table whose folds keep only a deletion (group_deleted.c).
struct deleted_names {
    uint32_t count;
    uint64_t serial;      // of the last name that became one of them
    uint64_t pass_serial; // that serial when names were last forgotten
    struct event_id newest_forgotten;
    bool are_wanted; // see groups_wants_deletions
};

struct groups_refold {
    bool is_running;
    struct event_id replayed; // the last event
    // Since the last refold began:
    bool lacks_events;    // an event found no room in the table
    bool is_worth_trying; // a new event found no room, or made room
};

// The numbers of one subscription for metrics (group_backlog.c).
struct durable_metrics {
    struct list_node link;      // of the survey's queue
    struct event_id generation; // for which the lag was counted
    uint64_t lag_events;
    uint64_t oldest_ms; // as in struct lag_bounds
    uint64_t ready_ms;  // likewise
    bool is_exact;
    bool is_far_behind;      // it is reported although it is not among the first by name
    bool was_stalled;        // at the time of the last count
    uint64_t counted_lag_ms; // at the time of the last count
    uint64_t acked;          // this and the following: of the groups that this node has closed
    uint64_t redelivered;
    uint64_t parked;
    uint64_t parked_waiting;   // in its namespace of parked events
    uint64_t parked_version;   // see parked_version in group_backlog.c; 0 before the first count
    uint64_t removed_unlogged; // see groups_note_removed
    struct instant removed_log_at;
};

// The open events that removals may have taken (group_recheck.c).
struct recheck {
    struct position doubted; // for the next round
    struct position round;   // empty between rounds
    uint32_t span;           // of `round`
    struct done_range left;  // of that span
    struct instant began;
    struct instant next; // no round begins earlier
    bool is_put_off;     // the group needs a turn then
};

enum { LAG_STEP_BYTES = 32 * 1024 }; // a step that brings more counts as several

// Limits a count of the lag, and receives its details.
struct lag_bounds {
    uint32_t steps_max;
    uint32_t steps;
    uint64_t oldest_ms; // lowered to the timestamp of each event that the count reads
    uint64_t ready_ms;  // durable_count_lag: as group_ready_ms, for the events that it reads
};

// Counts the lags for metrics, one subscription at a time (group_backlog.c).
struct survey {
    const struct coordinators *coordinators;
    struct list_node queue;
    struct durable *current; // NULL if no survey is running
    struct event_id generation;
    struct lag_bounds bounds;
    uint64_t
        parked_versions[2]; // when the count of parked events began: without any, and with some
    uint32_t steps_left;
    uint32_t turn; // the index in `durables` at which the next turn of unreported ones begins
    bool is_advancing;
    struct call *call; // the scrape that waits until `timer` expires, or NULL
    struct timer timer;
    struct instant begun;
    struct instant next; // no survey begins earlier
};

#define TEXT_PARKED_DENIED                                                                         \
    "the next parked event comes from a namespace that this token may not read: ask an "           \
    "administrator to remove it, or to reset the subscription past it"

// One name.
struct durable {
    struct groups *groups;
    struct subscription_fold *fold;
    struct subscription_fold *next_fold; // while the events are folded again
    struct hosting *hosting;             // NULL: not coordinated here
    struct kept_notice gone;             // the last notice of removed events
    uint64_t told_serial;                // removals up to this serial need no further notice
    struct durable_metrics metrics;
    struct lag_segments lag_segments; // of the last count of its lag
    struct follower follower;
    struct guarded_filter guarded;
    struct event_id passed_mark; // an active checkpoint of another node that is not waited for
    struct instant paced_at;     // see group_paced_at
    struct instant rate_set_at;  // zero: before the node started, or never
    struct instant foreign_at;   // when it was first coordinated here against the current ranking
    uint64_t waited_ranking;     // the groups' ranking in which a hand-over did not come in time
    uint64_t deletion_serial;    // 0 unless it is one of the deleted_names
    bool is_only_replayed;       // a refold has added it, and its live fold is empty
    bool has_pinned_key;
    bool has_prefix; // it is in groups.by_prefix
    uint8_t prefix_length;
    uint8_t prefix[PREFIX_BYTES_MAX]; // of all namespaces that it wants
    uint32_t name_length;
    char name[];
};

// A block that the reader has brought, while its events wait.
struct held {
    struct list_node link;
    struct block *block;
    size_t offset; // nothing before it waits any more
    size_t end;
    size_t bytes;  // memory that it is counted with
    bool is_stale; // it may have removed events, so its events are read again when they go out
    // of what was offered of it, the lowest and the highest counter of any actor
    uint64_t first;
    uint64_t last;
};

// One chunk or slice of it.
struct held_run {
    struct block *block;
    size_t offset; // of its header
    struct block_run run;
    uint32_t cut_events; // the last cut ended after so many events,
    uint32_t cut_bytes;  // which have so many plain bytes
};

// Slices or chunks, from `offset` in the block on, that are handed out together.
struct piece {
    struct block *block;
    size_t offset;
    size_t length;
    uint64_t events;
    uint32_t attempt;
};

enum handover_state {
    HANDOVER_NEW,          // before the group's first turn
    HANDOVER_AWAITING,     // for the last checkpoint of the previous coordinator
    HANDOVER_COORDINATING, // only in this state the group delivers
    HANDOVER_YIELDED,      // to the next coordinator, so it refuses requests
};

// The part of a hosting (handover.c).
struct handover {
    enum handover_state state;
    struct instant until;            // the end of AWAITING and YIELDED
    struct instant requested_at;     // of the last TAKE, SETTLE or PENDING
    uint64_t ranking;                // the groups', when `is_foreign` was set
    bool is_foreign;                 // another node ranks highest
    bool is_active;                  // the mark for the next checkpoint
    bool is_announced;               // the last durable checkpoint has that mark
    bool has_asked;                  // for a checkpoint that changes the mark
    bool has_met_rival;              // it has waited for another coordinator
    bool has_news;                   // the fold may have tails that are not inherited
    struct version_vector inherited; // the ids of the checkpoints whose tails are
    struct instant inherited_at;
    uint64_t tails_count; // that this group has written
};

// The members of a definition that a group uses often. A whole definition takes 2 KB.
struct short_definition {
    bool is_transient;
    bool is_numbered;
    bool takes_retries; // see subscription_takes_retries
    uint32_t concurrency;
    uint32_t ack_wait_ms;
    uint32_t retry_delay_ms;
    enum group_key_kind key;
    uint32_t key_components;
    struct bytes key_attribute;
};

struct hosting {
    struct list_node link;       // of the groups'
    struct list_node ready_link; // of those that have something to do in this turn
    struct groups *groups;
    struct durable *durable; // NULL: closed; freed when nothing is in flight
    struct event_id generation;
    struct short_definition definition;
    struct buffer definition_text; // the whole definition, encoded; `definition` points into it
    struct filter *filter;         // the definition's names, without its conditions
    struct group *group;
    struct list_node recipients;
    struct tree recipients_by_id;
    uint32_t recipients_count;
    uint32_t untold_count; // of them: not told yet that the group has caught up
    uint32_t in_flight;    // reads and appends
    struct timer timer;
    struct instant idle_since; // INSTANT_NEVER: somebody is attached
    struct instant shrink_at;  // INSTANT_NEVER: the group has little spare memory
    struct handover handover;
    struct buffer inherited_note; // the worker's, from the newest inherited tail; may be empty

    // reading
    struct session *session; // NULL: to be opened
    uint64_t tails_version;  // the service's, when the held blocks were last distrusted for it
    uint64_t gone_serial;    // the events that were read are checked against removals up to it
    struct instant open_at;  // not before
    uint64_t reader_at_ms;   // timestamp of what it brought last; 0: nothing
    bool has_caught_up;      // the reader; what it brought may wait yet
    bool has_left_some;      // the reader, for the group had no room
    bool is_short;           // one of the recipients is short
    struct list_node held;
    size_t held_bytes;
    struct list_node holding_link; // of groups.holding
    size_t sweep_bytes;            // when so much is held it is looked what still waits
    struct held *find_held;        // where the last run was found; NULL: nowhere
    struct held_run found;
    struct { // what the reader brought last, until the group has had room for all of it
        struct held *held; // NULL: nothing
        size_t offset;     // of the next run
        uint32_t count;    // of its events that were offered
        uint32_t left;     // that were not
        uint64_t spent;    // credit, of all of it
    } offering;

    // going out: pieces that follow each other in one block
    struct recipient *piece_to; // NULL: none
    struct piece piece;

    struct list_node redeliveries;
    uint32_t redeliveries_reading;
    struct list_node parkings;

    struct retries *retries;       // group_retries.c; NULL until it looks for retry copies
    struct filter *retry_filter;   // of their namespace; NULL likewise
    uint32_t retry_removals_count; // being written, also for earlier generations

    // leases (holders.h)
    bool has_leased;       // a TAKE, SETTLE or PENDING has come
    bool has_lower_limits; // since its last turn
    struct tree holders;   // by number
    uint32_t holders_count;
    uint32_t passive_count;         // of the holders
    uint32_t named_count;           // of the passive holders
    struct list_node awake_holders; // the holders that the next turn visits
    struct list_node named;         // the named holders, by their last request
    struct list_node overdue; // the same after NAMED_HOLDER_IDLE_MS, while they still have events
    struct list_node jobs; // that are awake: woken jobs, then the others in their order of arrival
    struct tree sleeping_jobs;      // by the end of their wait; each has a holder, a recipient
    struct kept_notice take_notice; // of removed events, for the next answer to a TAKE
    struct tree told;               // such notices that were sent, by holder (holder_notices.c)
    struct list_node told_queue;    // the same, in the order in which they may be forgotten
    uint32_t told_count;
    uint64_t leases_serial;     // leased events are checked against removals up to it
    uint64_t leases_checked;    // the highest leases_serial whose reads are back
    uint32_t checks_count;      // reads of deliver_check that are not back
    uint32_t failed_checks;     // each may have missed a removal
    bool is_searching_removals; // see host_search_removals
    bool are_leases_doubted;    // that search has found a removal
    bool is_trim_untold;        // a trim has taken an open event, and no notice has said so yet

    struct tree_node by_name;  // `low` is 0 while it is not in the tree
    uint64_t concerned_serial; // the removals above it, up to groups.gone_serial, do not concern it
    struct version_vector trim_floor; // trims have taken all of the group's events inside it
    struct recheck recheck;
    struct position failed_ranges;  // whose checks have failed
    struct instant failed_retry_at; // then they are checked again

    struct checkpoint *checkpoint;   // that is being written; NULL: none
    struct event_id last_checkpoint; // that this group has written
};

struct groups {
    struct service *service;
    struct durable **durables;  // sorted by name
    struct durable **by_key;    // the same, in the order of group_keys.c
    struct durable **by_prefix; // some of them, in the order of progress.c
    uint32_t by_prefix_count;
    uint32_t durables_count;
    uint32_t durables_capacity;
    struct deleted_names deleted;
    struct groups_refold refold;
    uint32_t only_replayed_count; // of durables
    struct list_node hostings;
    struct list_node ready;
    struct list_node holding;    // hostings that may have blocks to drop, the longest idle first
    size_t held_bytes;           // of all hostings, without the blocks that are being offered
    struct tree changes;         // being written: by the hash of the name, then by arrival
    uint64_t changes_serial;     // of the last one
    struct list_node lag_counts; // group_lag.c
    struct tree by_name;         // the hostings that have a group (group_removals.c)
    uint32_t by_name_count;
    uint64_t watches;       // insertions into that tree so far
    uint64_t gone_serial;   // of the last removal whose groups were looked for
    uint32_t holders_count; // of all hostings
    bool has_all_news;      // see groups_turn
    struct event_id branch; // likewise
    const struct coordinators *coordinators;
    uint64_t ranking;  // counts their changes, from 1
    bool is_resigning; // see groups_resign
    struct survey survey;
    struct followers followers;
    struct incoming_links incoming;
    uint64_t parkings_heard;     // parked events that the log has brought in this run
    uint64_t removed_unfinished; // see groups_note_removed
    policy_finder *find_policies;
    timestamp_corrector *correct_timestamp; // may be NULL; it has the same context
    void *policies_context;
    start_judge *judge_start;
    void *judge_context;
    consumer_id consumer_last;
    bool has_retries;                     // a retry copy has arrived
    uint64_t retry_arrivals[RETRY_SLOTS]; // how many, by a hash of the subscription's name
    struct instant started_at;
    struct instant ranked_at; // the last change of the ranking in a cluster, or else the start
    uint64_t start_ordinal;   // of the log when the node started
    uint64_t start_counter;   // the highest counter of its events then
    bool is_over;
};

// --- group_change.c ----------------------------------------------------------------------------

// Writes a checkpoint with the stored position and a copy of this tail. The subscription must
// exist, and have no hosting.
void durable_write_tail(struct durable *durable, struct bytes tail, groups_done *done,
                        void *context);

// Answers all changes with ERR_CLOSED. Call it before lag_counts_close.
void changes_close(struct groups *groups);

// --- groups.c ----------------------------------------------------------------------------------

// Updates all that depends on the definition. Call it after the generation has changed.
void durable_note_generation(struct durable *durable);

// --- group_keys.c ------------------------------------------------------------------------------

// Call it before durables_count includes the new subscription.
void groups_add_by_key(struct groups *groups, struct durable *durable);

// A key with a group counts for DBSIZE. Call it after the generation has changed.
void durable_pin_key(struct durable *durable);

// --- group_deleted.c ---------------------------------------------------------------------------

// Whether the limit lets a name be in use. `durable` is NULL if the table does not have the name.
bool groups_has_room(const struct groups *groups, const struct durable *durable);
// Whether a refold may add another name.
bool groups_has_room_to_replay(const struct groups *groups);

// Call the first after the fold was replaced, and the second after it has taken an event.
void durable_note_deletion(struct durable *durable);
void durable_note_event(struct durable *durable, const struct subscription_event *event);

// May free subscriptions that were deleted long ago.
void groups_forget_deleted(struct groups *groups);
void durable_free(struct durable *durable);

// --- group_names.c -----------------------------------------------------------------------------

// Returns the place of the first name that is not below this one.
uint32_t groups_place_of(const struct groups *groups, struct bytes name);
struct durable *durable_find(struct groups *groups, struct bytes name); // NULL: none
static inline struct bytes durable_name(const struct durable *durable)
{
    return bytes_of(durable->name, durable->name_length);
}

// Returns 0 if there is no such subscription.
uint32_t groups_retry_delay_ms(struct groups *groups, struct bytes name);

// The subscription must exist.
bool durable_is_numbered(const struct durable *durable);

// --- group_host.c ------------------------------------------------------------------------------

// Opens the group of a subscription that there is. ERR_MEMORY.
int host_open(struct durable *durable) MUST_CHECK;

// Decodes the group's definition, without later tunings. It is valid until the generation changes.
void host_definition(const struct hosting *hosting, struct subscription_definition *definition_out);

static inline uint64_t host_key_hash(const struct hosting *hosting, const struct event *event)
{
    const struct short_definition *definition = &hosting->definition;
    const struct group_key key = {definition->key, definition->key_components,
                                  definition->key_attribute};
    return group_key_hash(key, event->name, event->attributes);
}

// The subscription's state has changed: another generation, or none; a tuning; or what another
// coordinator has done: `done`, else NULL.
void host_changed(struct hosting *hosting, const struct position *done);

// A request has come for the group: it reads again, and its idle time starts anew.
void host_keep_open(struct hosting *hosting);

// Something is to be looked at in this turn, or in one soon.
void host_mark(struct hosting *hosting);
// Reads and delivers. Returns false if the group was idle and is closed now.
bool host_turn(struct hosting *hosting);
// Sets the timer for the group's next turn, which comes at `jobs_due` at the latest.
void host_arm(struct hosting *hosting, struct instant jobs_due);
// Whether the reader is still to bring events that have inherited records.
bool host_awaits_inherited(const struct hosting *hosting);
// Detaches the attached consumers and reserves their events. Their nodes attach them again.
void host_dismiss_attached(struct hosting *hosting);
// Without a generation any more, or with its last checkpoint on the way.
void host_close(struct hosting *hosting, uint32_t reason, enum wire_error error, const char *text);
void host_landed(struct hosting *hosting); // a read or append is back; may free it

struct recipient *host_recipient(struct hosting *hosting, consumer_id id); // NULL: it is gone

// --- group_reader.c ----------------------------------------------------------------------------

void reader_run(struct hosting *hosting); // takes what there is, as far as the group wants it
bool reader_has_room(const struct hosting *hosting); // again, for what it had to leave

// The queue is full of events that cannot be handed out, so the reader stands still.
static inline bool reader_is_blocked(const struct hosting *hosting)
{
    return hosting->has_left_some && !reader_has_room(hosting);
}

void reader_close(struct hosting *hosting);
void reader_note(struct hosting *hosting); // how far it has come, for whoever asks now
// These events are done, so their removal needs no notice. Without memory there may be one.
void reader_note_done(struct hosting *hosting, const struct position *done);
// Returns a vector that includes every event that the reader has brought.
const struct version_vector *reader_reach(const struct hosting *hosting);
// Makes events go out from the log, and not from the blocks that are held now. That applies at
// least to the events of all actors with counters from `first` to `last`.
void reader_distrust_held(struct hosting *hosting, uint64_t first, uint64_t last);
// Lets go of blocks of which nothing waits any more.
void reader_drop_held(struct hosting *hosting);

// The chunk or slice in which an event waits, until the next call; NULL: it is held no more.
struct held_run *reader_find(struct hosting *hosting, struct event_id event);

// --- group_deliver.c ---------------------------------------------------------------------------

void deliver_run(struct hosting *hosting, const struct group_action *action);
// Reads the run from the log, and then delivers it.
void deliver_from_log(struct hosting *hosting, struct recipient *recipient,
                      const struct group_action *action);
// Reads the run from the log only to count its removed events as done. A failure is retried.
void deliver_check(struct hosting *hosting, const struct group_run *run);
// The right to read a parked event depends on its original namespace, which the definition does not
// show. Returns ERR_DENIED unless the `encoded` rights cover these runs, or an error of decoding.
int deliver_check_rights(const struct hosting *hosting, struct bytes encoded, enum block_kind kind,
                         struct bytes rest) MUST_CHECK;
void deliver_flush(struct hosting *hosting);
// What is still being read for a consumer that leaves was no attempt. Returns how many events.
uint64_t deliver_give_back(struct hosting *hosting, const struct recipient *recipient);
void deliver_close(struct hosting *hosting);

// --- group_writer.c ----------------------------------------------------------------------------

void writer_checkpoint(struct hosting *hosting);
// What no checkpoint covers yet, before the group goes: nobody waits for it.
void writer_last_checkpoint(struct hosting *hosting);
void writer_park(struct hosting *hosting, const struct group_action *action);
void writer_close(struct hosting *hosting);

// One event of a system namespace in `out` (cleared). ERR_MEMORY.
int writer_event(struct buffer *out, const char *prefix, struct bytes name, struct bytes data,
                 struct bytes attributes) MUST_CHECK;
bool writer_may_write(const struct groups *groups);

// --- group_retries.c ---------------------------------------------------------------------------

// Reads new copies and removes finished ones. Returns when it needs its next turn.
struct instant retries_turn(struct hosting *hosting);

// --- group_retry_copies.c ----------------------------------------------------------------------

// 0 if the subscription surely has no retry copies.
uint64_t durable_retry_arrivals(const struct durable *durable);

// Whether the group will soon get copies that it has not read yet.
bool retries_are_awaited(const struct hosting *hosting);
// Whether all finished copies are removed.
bool retries_are_settled(const struct hosting *hosting);
// Lowers the cursor to before the unread copies, for a client that waits until all is done.
void retries_hold_back(const struct hosting *hosting, struct version_vector *cursor);
// Sets `out` to the vector up to which the copies are read. `hosting` may be NULL. ERR_MEMORY.
int retries_copy_cursor(const struct hosting *hosting, struct version_vector *out) MUST_CHECK;
// Removes the finished copies, if it can. Call it before the group is freed.
void retries_close(struct hosting *hosting);

// Replaces a block with one retry copy by a block with its original, under the copy's id.
// ERR_MEMORY, or ERR_DENIED if the subscription does not want that event.
int retry_unwrap(const struct hosting *hosting, struct block **block) MUST_CHECK;

// --- group_tail.c ------------------------------------------------------------------------------

// Appends the tail to the data of a checkpoint, if there is anything to say. ERR_MEMORY.
int host_append_tail(struct hosting *hosting, struct buffer *data) MUST_CHECK;

// Counts the events whose retry delay has not ended, according to the checkpoints. ERR_MEMORY.
int durable_count_delayed(const struct durable *durable, uint64_t *count_out) MUST_CHECK;

// --- group_gone.c ------------------------------------------------------------------------------

// Looks whether new removals may take events that were read and are not done. Call it before any
// of them goes out.
void host_watch_gone(struct hosting *hosting);

// Visits the ranges of events that the removals above `serial` may take, until `visit` returns
// true. Returns whether it did, or whether the ranges are not known.
typedef bool removed_range_visit(struct hosting *hosting, struct done_range range);
bool host_visit_removed(struct hosting *hosting, uint64_t serial, removed_range_visit *visit);

// Searches the disk for removals above `leases_serial` that take an open event. In the end it
// raises that serial, or sets `are_leases_doubted`. Returns false without memory.
bool host_search_removals(struct hosting *hosting);

// A read that hid by the removals up to `serial` did not find these events. They count as done.
void host_pass_gone(struct hosting *hosting, struct done_range range, uint64_t serial);

// Whether a removal with a serial above `serial` may take one of these events.
bool host_may_be_gone(const struct hosting *hosting, struct done_range range, uint64_t serial);

// Keeps the notice for `subscriptions show`, and sends it to the attached consumers.
void host_tell_gone(struct hosting *hosting, const struct gone_notice *notice);

// Tells of the open events that trims have taken. Call it before later events go out.
void host_tell_trims(struct hosting *hosting);

// Forgets the notices of the generation before. Call it when the generation has changed.
void durable_reset_gone(struct durable *durable);

// Starts a view that accounts for nothing yet, so that it reports only the removals of which the
// subscription needs a notice. ERR_MEMORY.
int durable_begin_view(const struct durable *durable, struct gone_view *view) MUST_CHECK;

// Keeps a read's report for `subscriptions show`. Without memory the older notice stays.
void durable_keep_report(struct durable *durable, const struct gone_report *report);

// --- group_recheck.c ---------------------------------------------------------------------------

// The removals above `serial` may have taken open events.
void recheck_note_removals(struct hosting *hosting, uint64_t serial);
// Checks the leased events of the range at once. Returns false, as a removed_range_visit.
bool recheck_leases_in(struct hosting *hosting, struct done_range range);
void recheck_turn(struct hosting *hosting);
void recheck_close(struct hosting *hosting);

// --- group_trims.c -----------------------------------------------------------------------------

// Raises the floor by the trims above `serial`, and finishes the waiting events inside it.
void trims_raise_floor(struct hosting *hosting, uint64_t serial);
// Returns the part of the range above the floor. An empty result has `first` > `last`.
struct done_range trims_above_floor(const struct hosting *hosting, struct done_range range);
// Finishes the events inside the floor of a run that was just offered to the group.
void trims_finish_offered(struct hosting *hosting, const struct group_run *run);
// Keeps the reader from dropping its next block if the floor covers all events that were removed
// from that block since its read. `reader` may be NULL.
void trims_keep_step(struct hosting *hosting, struct subscription *reader);
// Returns false if no notice is due. Without memory the notice stays due.
bool trims_take_notice(struct hosting *hosting, struct kept_notice *notice_out);

// --- progress.c --------------------------------------------------------------------------------

// Call the first after the generation has changed, and the second before the name is freed.
void durable_sort_by_prefix(struct durable *durable);

// Calls the policy_finder.
uint32_t groups_find_policies(const struct groups *groups, struct bytes name,
                              const struct subscription_definition *definition,
                              struct filter_entry patterns_out[PATTERNS_MAX]);
void durable_drop_prefix(struct durable *durable);

// --- group_removals.c --------------------------------------------------------------------------

// Call them when the hosting has got a new group and filter, and when it loses that group.
void host_watch_removals(struct hosting *hosting);
void host_unwatch_removals(struct hosting *hosting);

// Marks the groups with holders or open events that new removals may concern.
void groups_take_removals(struct groups *groups);

// Raises the group's serials past the removals of other namespaces.
void host_skip_removals(struct hosting *hosting);

// --- group_backlog.c ---------------------------------------------------------------------------

// Answers a waiting scrape if the survey and the read of the incoming links have both ended.
void survey_answer_if_ready(struct groups *groups);

// --- group_lag.c -------------------------------------------------------------------------------

// As groups_count_lag. With `bounds`, which must stay until the count is answered, it may end early
// with ERR_LIMIT, and does not look for removed events.
void durable_count_lag(struct durable *durable, struct lag_bounds *bounds, groups_counted *counted,
                       void *context);
// Counts the events in its namespace of parked events that are not in `skipped`, in the same way.
void durable_count_parked(struct durable *durable, const struct position *skipped,
                          struct lag_bounds *bounds, groups_counted *counted, void *context);
struct unfinished_query {
    struct bytes name;                   // if no subscription has it, no event is finished
    const struct filter_entry *patterns; // replace the subscription's filter, if there are any
    uint32_t patterns_count;
    const struct version_vector *upper; // NULL: all events that the node holds
};

// As durable_count_lag, but only up to a bound, and without retry copies. The result is ERR_LIMIT
// if there may be more events.
void groups_count_unfinished(struct groups *groups, const struct unfinished_query *query,
                             struct lag_bounds *bounds, groups_counted *counted, void *context);

void lag_counts_close(struct groups *groups); // answers all
