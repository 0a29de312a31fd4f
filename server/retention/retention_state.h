// The state that the files of this folder share.
#pragma once

#include "replication/replica.h"
#include "replication/spread.h"
#include "server/retention/event_writer.h"
#include "server/retention/remove_tree.h"
#include "server/retention/retention.h"
#include "server/retention/retention_read.h"
#include "server/retention/slow_clock.h"
#include "server/session/call.h"
#include "server/session/node.h"
#include "server/session/service_state.h"

struct enforcement;
struct expiry_pass;
struct unfinished;

enum {
    POLICIES_MAX = 64,
    MQTT_FOLDERS_COUNT = 2,
    PACER_MARKS_MAX = 32,
    LINK_CLOCKS_MAX = 2 * LINKS_MAX,
    CLOCK_JITTER_MS = 1000, // a late heartbeat can set the keeper's time back by about this much
};

// The search for parked copies of erased events (parked_copies.c).
struct parked_copies {
    struct retention_read reading;
    struct event_writer writer;
    struct version_vector checked;   // parked events up to here are no copies of erased events
    uint64_t checked_serial;         // `checked` is valid for the erasures up to it
    struct original_names originals; // of the copies in `checked`
    struct instant due;              // of the next search; INSTANT_NEVER if none is needed
    struct timer timer;
    bool has_new_erasure; // the next search raises `searching_serial`
    bool is_running;
    uint64_t searching_serial; // of the store, when the last search after an erasure began
    uint64_t searched_serial;  // the erasures up to it have no parked copies left
    uint64_t searches_count;   // that have begun
    uint64_t failed_search;    // the number of the last search that has ended, if it failed; else 0
    int error;                 // of the last search
};

// The search for removals in ranges that were given up (lost_removals.c).
struct lost_removals {
    struct retention_read reading;
    struct event_writer writer;
    struct instant retry_at;
    struct timer timer;
    uint64_t serial;    // of the store, when `losses` was read
    uint32_t losses;    // see store_port_losses
    uint32_t searching; // `losses` when the last search began
    uint32_t searched;  // the same for the last search that succeeded
    bool is_running;
    int error; // of the last search
};

// The fold of the policies' events (policies.c).
struct policies {
    struct list_node entries; // also of deleted policies
    uint32_t entries_count;
    uint32_t count;            // of the policies in force
    struct event_id forgotten; // the newest deletion that has no entry any more
    struct event_id doubted;   // an unknown, lost change may have replaced the policies before it
    uint64_t serial;           // see retention_policies_serial
    bool has_read_log;         // no chunk that the start could not read is still damaged
    bool has_warned;           // of such a chunk
    bool is_refolding;         // an entry may have an outdated policy
};

// The changes of policies whose events the log lacks (unlogged_policies.c).
struct unlogged_policies {
    uint64_t serial;         // grows when the record must be written
    uint64_t saving_serial;  // when the last write of the record began
    uint64_t saved_serial;   // the same for the last write that succeeded
    uint64_t settled_serial; // the log had all changes then
    struct instant retry_at;
    struct buffer data;
    struct event_writer writer;
};

// When the events of the policies with `keep_after_done_ms` were finished (done_history.c).
struct done_histories {
    struct list_node list;
    struct instant save_at; // INSTANT_NEVER while the record is recent enough
    struct buffer record;
    struct event_writer writer;
};

struct keeper {
    enum { KEEPER_RESTING, KEEPER_CATCHING_UP, KEEPER_WORKING } stage;
    struct instant due; // of the next round, or of the end of catching up
    struct timer timer;
    bool is_scheduled;      // `due` is valid; false while no duty is wanted
    unsigned postponements; // of the next round
    uint64_t round;
    struct instant began;
    uint64_t round_bytes;          // see pacer_written_bytes; when the round began to work
    struct version_vector awaited; // the events that the round waits for
    uint64_t lag;
    size_t duty;
    size_t writing_duty;         // the duty that filled the writer
    struct enforcement *current; // of the policy that made the last step; may be NULL
    struct enforcement *built_in[MQTT_FOLDERS_COUNT]; // for MQTT's folders; NULL until needed
    struct event_writer writer;
    int write_error;               // of the last append
    struct unfinished *unfinished; // the count for the removals in the writer, or NULL
    bool is_counting;              // the writer waits for that count
    struct duration counting_left; // in this round
    struct instant counting_end;
};

// The removal of events whose time to live has ended (expiry.c).
struct expiry {
    struct expiry_pass *pass; // NULL between passes
    struct instant next;      // no pass begins earlier
    int error;                // of the last pass
    uint64_t resume_ms;       // where the next pass may begin in the list; 0: at its start
    uint64_t horizon_ms;      // a pass after this time begins at the start
    bool is_flooded;          // the last pass met many transient events that were due
};

// See transient_watch.c.
struct transient_watch {
    uint64_t policies_serial; // when the loops last got the patterns
    uint32_t policies_count;
    struct instant next_look;
    bool is_low;              // this node's free space
    bool is_evicting;         // a pass has evicted some since the space became low
    uint64_t evicted_at;      // pacer_written_bytes when transient events last went early
    uint64_t bytes_to_evict;  // by the next pass of the expiry, which sets it to 0
    bool is_exhausted;        // the last eviction has searched all events, and found none
    struct event_id searched; // store_last_transient when that eviction began
};

// Slows the producers while retention is behind (pacer.c). Bytes are as in pacer_written_bytes.
struct pacer {
    bool is_active;  // there is a policy or a time to live
    bool is_pressed; // this node slows the producers, so the keeper must not rest
    struct instant next_look;
    uint64_t cleared_bytes;   // the events that were excess at that point are swept
    uint64_t compacted_bytes; // the same, and compacted
    uint64_t compactions;     // as in sweep_progress, at the last look
    struct pacer_mark {
        uint64_t bytes;  // the excess at this point is taken
        uint64_t serial; // by the removals up to this one
    } marks[PACER_MARKS_MAX];
    uint32_t marks_count;
    uint64_t own_pace;    // bytes a second, or 0
    uint64_t member_pace; // the lowest that a member has asked for, or 0
    uint16_t member;
    struct instant member_until;
};

enum duty_outcome {
    DUTY_DONE,    // for this round
    DUTY_GOES_ON, // with the next step
    DUTY_WAITS,   // for a read
};

struct keeper_clock {
    struct link_clock {
        link_id link;
        struct clock_reading reading;
        uint64_t told_ms;
    } links[LINK_CLOCKS_MAX];
    struct instant started;
    bool has_had_link;            // to a member, since the start
    struct clock_reading members; // the keeper's time when it last knew a linked member's clock
    struct clock_reading trusted; // the keeper's last time before the first link
    struct clock_reading trusted_by_timers; // the same for timers, which accept longer gaps
    struct clock_reading doubted;           // the first after a jump that nobody has confirmed
    struct clock_reading low;  // a majority has this time or a later one; 0 without a majority
    struct clock_reading high; // a majority has this time or an earlier one
    enum { CLOCK_FINE, CLOCK_JUMPED, CLOCK_AHEAD, CLOCK_UNTOLD } trouble;
    bool holds_timers; // with CLOCK_JUMPED: the jump is too long for timers too
    bool has_logged_hold;
    struct instant next_look;
    uint64_t first_recent;   // see store_set_first_recent; 0 before the first look
    uint64_t marked_ordinal; // the chunks up to it are no longer recent at `mark_due`
    struct instant mark_due;
};

struct superseded {
    uint64_t events_count; // of subscriptions, that this run has read or stored
    struct instant next_look;
    struct version_vector candidate; // all members have held these events at each look
    struct instant confirmed_at;     // the store gets the candidate then
    struct event_writer writer;
    struct instant next_write;
};

struct retention {
    struct service *service;
    const struct replica *replica;
    struct groups *groups;
    const struct version_vector *heard; // retention_take_event was called for these events
    bool is_over;
    struct instant next_heir_look; // see mqtt_heir.h
    struct list_node removes;      // requests under way (remove.c)
    struct list_node trees;        // the same (remove_tree.c)
    uint32_t removes_count;        // in both lists
    struct list_node erases;       // requests under way (erase.c)
    uint32_t erases_count;
    struct list_node unparks; // requests under way (unpark.c)
    uint32_t unparks_count;
    struct list_node session_walks; // requests under way (mqtt_sessions.c)
    uint32_t session_walks_count;
    struct parked_copies parked;
    struct lost_removals lost;
    struct superseded superseded;
    struct policies policies;
    struct unlogged_policies unlogged;
    struct list_node enforcements;    // one for each policy in force, and the built-in ones
    struct list_node policy_requests; // under way
    struct done_histories done_histories;
    struct keeper keeper;
    struct pacer pacer;
    struct expiry expiry;
    struct transient_watch transient;
    struct keeper_clock clock;
    struct slow_clock slow_clock;
};

// --- retention_checks.c --------------------------------------------------------------------------

// Returns 0 if this node may write policies now, or else the error, with a reason.
enum wire_error retention_check_node(const struct retention *retention, struct reason *why_not);

// The same for removals. A rescued node writes none until its branch is cut off, because the ids of
// the branch name other events on the other nodes.
enum wire_error retention_check_removal(const struct retention *retention, struct reason *why_not);

// Refuses an id whose actor is unknown: its counter was probably not copied from an event either.
enum wire_error retention_check_bound(const struct retention *retention, struct event_id bound,
                                      struct reason *why_not);

// Refuses a relative time that may come from a fast clock. `members_ms` is 0 if it is not known.
enum wire_error retention_check_clock(uint64_t clock_ms, uint64_t members_ms,
                                      struct reason *why_not);

// Checks the arguments of a REMOVE.
enum wire_error retention_check_remove_request(const struct request_remove *request,
                                               struct reason *why_not);

// Lowers the entries of retired actors to their seals. ERR_MEMORY.
int retention_cut_at_seals(const struct retention *retention,
                           struct version_vector *vector) MUST_CHECK;

// Sets `vector` to the events that this node or a linked member holds, up to the seals. ERR_MEMORY.
int retention_find_held(const struct retention *retention,
                        struct version_vector *vector) MUST_CHECK;

bool retention_is_behind_seal(const struct retention *retention, struct event_id id);

// Answers the call with an error, and gives it back to its loop.
void retention_refuse(struct retention *retention, struct call *call, enum wire_error error,
                      const char *text);

// Adds the actors of the members that hold the event. ERR_MEMORY.
int retention_add_holders(const struct retention *retention, struct event_id id,
                          struct version_vector *actors) MUST_CHECK;

// Returns the next member, from the index *next on, that may not be reached, or 0 after the last.
uint16_t retention_next_unreached(const struct retention *retention, const struct spread *spread,
                                  uint32_t *next);

// Appends the actors of all those members, big-endian. ERR_MEMORY.
int retention_list_unreached(const struct retention *retention, const struct spread *spread,
                             struct buffer *out) MUST_CHECK;

// --- repeated_seals.c ----------------------------------------------------------------------------

// Adds the forced seals that a member may lack, and that this node's strand lacks. ERR_MEMORY.
int repeated_seals_add(const struct retention *retention, struct event_writer *writer) MUST_CHECK;

// --- superseded.c --------------------------------------------------------------------------------

void superseded_init(struct retention *retention);
void superseded_deinit(struct retention *retention);
void superseded_turn(struct retention *retention);

// --- policies.c ----------------------------------------------------------------------------------

// Both take the data of an event, and ignore it if it is malformed. ERR_MEMORY.
int policies_take_event(struct retention *retention, struct event_id id,
                        struct bytes data) MUST_CHECK;
int policies_take_removal(struct retention *retention, struct bytes data) MUST_CHECK;

// The newest change of a pattern.
struct policy_change {
    const struct list_node *link; // of its entry; NULL before the first
    struct event_id id;
    struct policy policy; // views, valid until the next change; without a limit if it is deleted
    bool is_logged;
};

// Advances *change, which must be zeroed at first. Returns false after the last one.
bool policies_next_change(const struct retention *retention, struct policy_change *change);

// Returns the id of the pattern's newest change, which may be a deletion, or the none id.
struct event_id policies_newest_change(const struct retention *retention, struct bytes glob);

// Returns the policy in force for this glob, or NULL.
const struct policy *policies_find(const struct retention *retention, struct bytes glob);
// Appends the policies in force, sorted by glob. ERR_MEMORY.
// If the request has a glob, only the policies that match it as a namespace.
int policies_list(const struct retention *retention, const struct request_retention *asked,
                  struct buffer *rows) MUST_CHECK;
// A policy_finder (progress.h), whose context is the retention.
uint32_t policies_find_naming(void *context, struct bytes name,
                              const struct subscription_definition *definition,
                              struct filter_entry patterns_out[PATTERNS_MAX]);
void policies_deinit(struct retention *retention);
void policies_turn(struct retention *retention);
void policies_raise_alarm(const struct retention *retention, struct alarm_set *set);

// Returns false while a change of a policy may be in the log and unread.
static inline bool policies_are_known(const struct retention *retention)
{
    return retention->policies.has_read_log && !retention->policies.is_refolding;
}

// Whether a change that was lost without a copy may have replaced this policy.
bool policies_is_paused(const struct retention *retention, const struct enforcement *enforcement);

// --- unlogged_policies.c -------------------------------------------------------------------------

void unlogged_policies_init(struct retention *retention);
void unlogged_policies_deinit(struct retention *retention);
void unlogged_policies_turn(struct retention *retention);

// --- done_history.c ------------------------------------------------------------------------------

// Reads the record, so it must be called at the start, before any event. Errors of store_records.
int done_histories_init(struct retention *retention) MUST_CHECK;
// Takes an event of a subscription's namespace. ERR_MEMORY.
int done_histories_take_event(struct retention *retention, struct bytes space, struct event_id id,
                              struct bytes data) MUST_CHECK;
void done_histories_turn(struct retention *retention);
void done_histories_deinit(struct retention *retention);

// --- policy_requests.c ---------------------------------------------------------------------------

void policy_requests_take(struct retention *retention, struct call *call);
void policy_requests_turn(struct retention *retention);

// --- keeper.c ------------------------------------------------------------------------------------

void keeper_init(struct retention *retention);
void keeper_deinit(struct retention *retention);
void keeper_turn(struct retention *retention);
// Schedules a round. If it is urgent, the round begins at once and not in this node's turn.
void keeper_wake(struct retention *retention, bool is_urgent);
// Drops the removals of a policy that is changed or deleted, unless they are in the store already.
void keeper_note_ended(struct retention *retention, const struct enforcement *enforcement);
bool keeper_needs_clock(const struct retention *retention);

// --- unfinished.c --------------------------------------------------------------------------------

// Prepares to count the events that the removals among `events` take, and that subscriptions have
// not finished. `known` has events that earlier removals of the policy's pattern took, and is
// copied. The count ends early at the deadline. Returns NULL without memory.
struct unfinished *unfinished_new(struct retention *retention, struct bytes events,
                                  const struct position *known, struct instant deadline);
void unfinished_free(struct unfinished *unfinished); // NULL is fine; no read may be under way

// Goes on counting. Returns false while it waits for a read.
bool unfinished_step(struct unfinished *unfinished);

// Tells the subscriptions of the result. Call it once the removals are stored.
void unfinished_report(const struct unfinished *unfinished);

// --- pacer.c -------------------------------------------------------------------------------------

// Returns about how many bytes the log has ever stored. The pacer measures progress by this count.
uint64_t pacer_written_bytes(const struct retention *retention);
// Notes that the log holds all removals that were due at that count, or that the keeper is stuck.
void pacer_note_judged(struct retention *retention, uint64_t written_bytes);
void pacer_turn(struct retention *retention);

// --- expiry.c ------------------------------------------------------------------------------------

bool expiry_is_wanted(const struct retention *retention);
enum duty_outcome expiry_step(struct retention *retention, struct event_writer *writer);
void expiry_end_pass(struct retention *retention); // no read may be under way

// --- transient_watch.c ---------------------------------------------------------------------------

void transient_watch_turn(struct retention *retention);

// --- keeper_clock.c ------------------------------------------------------------------------------

// Returns the time that the clock shows at `now` if it has kept its course.
uint64_t clock_reading_at(struct clock_reading reading, struct instant now);
// Returns 0 if the member has not told its clock.
uint64_t keeper_clock_of_member(const struct retention *retention, link_id link);

// Returns the time by which events expire, in ms since 1970, or 0 while none may expire.
uint64_t keeper_clock_now(struct retention *retention);
void keeper_clock_start(struct retention *retention);
void keeper_clock_turn(struct retention *retention);
// `is_needed`: events wait for that time.
void keeper_clock_raise_alarm(const struct retention *retention, bool is_needed,
                              struct alarm_set *set);

// --- remove.c ------------------------------------------------------------------------------------

enum { REMOVES_MAX = 256 };

// Zeros for a request that stands alone.
struct remove_role {
    struct tree_removal *part_of; // gets the call back, in place of a client
    bool is_name;                 // no pattern was meant, even if the name has a '*'
    bool is_partial;              // the node has not got all events that linked members held
    bool is_repeat;               // it takes the events that timers fired during the first removal
};

// The request has been checked. The counts are added to those that the call's reply has.
void removes_begin(struct retention *retention, struct call *call, struct remove_role role);
void removes_turn(struct retention *retention);

// --- erase.c -------------------------------------------------------------------------------------

void erases_take_request(struct retention *retention, struct call *call);
void erases_turn(struct retention *retention);

// --- mqtt_sessions.c -----------------------------------------------------------------------------

void mqtt_sessions_take_request(struct retention *retention, struct call *call);
void mqtt_sessions_turn(struct retention *retention);

// --- parked_copies.c -----------------------------------------------------------------------------

void parked_copies_init(struct retention *retention);
void parked_copies_deinit(struct retention *retention);
void parked_copies_note_erasure(struct retention *retention);
void parked_copies_note_parking(struct retention *retention);
void parked_copies_turn(struct retention *retention);

// --- lost_removals.c -----------------------------------------------------------------------------

void lost_removals_init(struct retention *retention);
void lost_removals_deinit(struct retention *retention);
void lost_removals_turn(struct retention *retention);
