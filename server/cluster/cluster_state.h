// The inside of the cluster's driver, shared by cluster*.c, dispatch.c and peer*.c and nobody else.
// All of it belongs to the first loop's thread.
//
// How it hangs together. Whatever happens (a message, an append that is done, a timer) is told to
// the replica by cluster_tell. The actions it gives back go through one queue, in order
// (cluster_replica.c). What an action brings about is not told from inside: it is noted, and told
// when the actions are done.
#pragma once

#include "proto/model/cluster/strand_causes.h"
#include "proto/model/events/chunk.h"
#include "proto/model/removal/misdating.h"
#include "proto/model/removal/policy.h"
#include "replication/backlog_watch.h"
#include "server/cluster/access.h"
#include "server/cluster/cause_watch.h"
#include "server/cluster/cluster.h"
#include "server/cluster/former_seals.h"
#include "server/cluster/inquiries.h"
#include "server/cluster/lost_changes.h"
#include "server/cluster/member_waits.h"
#include "server/cluster/peer_state.h"
#include "server/cluster/step_watch.h"
#include "server/durable/start_judge.h"
#include "server/session/call.h"
#include "server/session/node.h"
#include "server/session/service_state.h"

enum {
    DIALS_FAILED_MAX = 256,   // between two steps: as many as one may begin
    DEFERRED_MAX = 16384,     // actions behind a slow disk: links end rather than pile up more
    RECORDS_PER_APPEND = 64,  //
    CLUSTER_RETRY_MS = 1000,  // what the disk refused is tried again
    REPAIR_PAUSE_MS = 1000,   // between looks for damage
    REPAIR_BEHIND_MS = 50,    // until the chunk behind is tried, which must be repaired first
    REPAIR_ANSWER_MS = 5000,  // a member that does not answer: the next one is asked
    MEMBERS_COUNTED_MS = 250, // members, alarms: looked at again
    HOLLOWS_MAX = 64,
    COMPLAINTS_MAX = 16,
    COMPLAINT_MS = 60000,
    STEPS_PER_TURN_MAX = 64, // of those that are due at once
};

struct timer_watch;

// Tokens of questions that the driver asks, not the replica.
#define TOKEN_OF_DRIVER ((uint64_t)1 << 63)

// Where the news of the log are looked through for events of members.
struct member_scan {
    uint64_t ordinal;           // everything up to it was seen
    struct version_vector seen; // the same
    struct read read;           // of what the cache has lost already
    bool is_reading;
    bool is_looking_ahead;  // `read` seeks only LOST events, after a damaged chunk
    uint64_t ahead_ordinal; // they were sought up to here
    struct buffer body;     // scratch
};

// The policies and subscriptions without the events after a seal.
struct refold {
    struct version_vector newest; // of the events about them, also the skipped ones
    struct version_vector ends;   // the seals of retired actors, plus one
    struct read read;
    struct instant next_at;
    bool is_wanted;
    bool is_reading;
    bool reads_deletions; // and nothing else
};

struct reissued_event {
    uint64_t counter; // of the old id; 0 for a whole chunk that a receipt names
    uint64_t hash;    // of name and data, or of that chunk
};

// A retained value of MQTT that the log held before any event was stored again.
struct retained_value {
    uint64_t name_hash;
    struct event_id id; // the first that it had
};

struct reissue {
    bool is_running;
    bool is_looking; // for what was issued again before; then the strand is read
    bool is_reading;
    bool is_shared;          // the strand has not forked, and other nodes may hold the same events
    bool is_piece_due;       // the log did not take it
    struct instant retry_at; // INSTANT_NEVER: nothing failed
    uint8_t looks_count;
    uint16_t actor;
    uint64_t above;
    struct reissued_event *before; // sorted once all are there
    size_t before_count;
    size_t before_capacity;
    struct buffer retained; // struct retained_value; sorted with `before`
    struct position copied; // the old ids of the events that were stored again, now or before
    struct read read;
    struct append append;
    struct block *block;          // what the last read brought; NULL: nothing
    size_t offset;                // so much of it is built
    size_t piece_start;           // where the piece that was built last begins
    size_t piece_end;             // and ends
    bool is_system;               // that piece is of events of access, or of removals
    uint64_t now_ms;              // when that piece is built
    struct misdatings misdatings; // valid while it is built
    struct buffer events;
    struct buffer attributes;
    struct buffer chunk_hashes; // the data of that piece's receipt
    struct buffer receipt;      // the encoded event; empty if the piece needs none
    struct append_run *runs;
    uint32_t runs_count;
    uint32_t runs_capacity;
    uint64_t events_count; // so far

    // Records of timers are not stored again. The counts add up until the node restarts.
    uint64_t timers_dropped;
    uint64_t cancels_dropped;
    struct event_id counted; // the last such record, because a piece may be built twice
};

struct repair {
    bool is_open; // a chunk is asked for or being put in place
    bool is_appending;
    struct damaged_chunk damage;
    struct damaged_chunk mended; // the last one, just now; actor 0: none
    uint64_t token;
    link_id asked;          // who was asked last
    struct instant next_at; // when to look again, or to ask the next one
    struct append append;
    struct buffer chunk;            // the copy; empty while the store tries without one
    struct version_vector removals; // that explain the holes in it
};

struct compared_member {
    link_id link; // 0 once it has answered
    uint16_t actor;
    uint16_t differs_in; // the actor of a strand with another count, or 0
};

struct comparison {
    enum { COMPARISON_NOT, COMPARISON_COUNTING, COMPARISON_ASKING } phase;
    struct read read; // this node's counts
    struct instant until;
    uint64_t token;
    struct compared_member members[LINKS_MAX];
    uint32_t members_count;
    uint32_t compared_count;
};

struct series_driver {
    struct append append; // of a vote
    struct append_record record;
    struct version_vector causes;      // of all requests and slots that this node has received
    struct version_vector vote_causes; // a copy for `append`
    bool has_proposal;                 // of the leader's service; the replica was not told yet
    struct block *proposal;            // may be NULL
    bool is_written;                   // and the replica was not told yet
    struct instant want_at;            // the replica is told again that a series is wanted
    struct instant check_at;           // the replica is told again about the state of the log
    struct replica_log_state log;      // as the replica was told last
    struct instant refusal_due;        // see store_may_skip_refusal

    // cluster_resign.c
    bool is_log_worse;           // the replica was not told yet, because it might resign
    bool is_finishing;           // the leader's service only finishes its slots
    struct instant finish_by;    // and has time until then
    bool awaits_successor;       // this node has resigned because it stops, and another can lead
    struct instant linger_until; // until then, requests for the ended term may still arrive
};

struct cluster_causes {
    // peer_causes.c
    struct strand_causes by_strand; // as their writers have named them
    struct version_vector earlier;  // the events from before this run

    bool is_showing; // an append of peer_shown.c is in the store

    struct strand_causes forwarded; // the jobs of this run, by the actor of the node that got them

    // cluster_reports.c: the jobs that a crash has made this node forget.
    struct version_vector unheard;         // 1 for each member that has not said what it forwarded
    struct version_vector surely_relayed;  // the jobs that the others know to have forwarded
    struct version_vector relayed_earlier; // the same, and those of their earlier runs
    struct version_vector reported;        // all that members held before this node took events
    struct instant awaited_since;          // produces have waited for those events
    bool awaits_guess;                     // that wait may still prove to be for a backlog
    bool has_met_slow_message;             // in this run
    bool knows_relayed; // the last run stopped cleanly, or all members have said it
};

struct cluster {
    struct service *service;
    struct node *node;
    struct groups *groups;
    struct event_id handover_head; // the own strand's when a stopping node had handed them over
    struct attachments *attachments;
    struct leader *leader;
    struct {
        uint64_t counters_sum;
        uint64_t ordinal;
    } foreign; // see foreign_ordinal in cluster_leader.c
    struct router *router;
    struct timer_watch *timer_watch;
    struct retention *retention;
    struct member_waits member_waits;
    struct cause_watch cause_watch;
    struct backlog_watch backlog_watch;
    struct step_watch step_watch;
    struct inquiries inquiries;
    struct cluster_causes causes;
    uint64_t caught_up_counter; // the log's highest when a new node had fetched all events, or 0
    struct former_seals former_seals;
    struct instant majority_until; // see cluster_publish_majority
    struct cluster_config config;  // the secrets point into `secret`, peers to nowhere
    struct buffer secret;
    struct replica *replica;
    struct instant due;              // of the replica, since its last step
    struct replica_actions *actions; // of the last step
    struct timer timer;
    bool is_stepping; // in the replica, or doing what it decided
    bool is_settling; // telling what actions have brought about
    bool is_running;  // the first turn has come: the world may be touched
    bool is_over;     // shutting down, or failed
    struct reason failure;
    bool has_new_reports; // a note has come or a link has ended since cluster_publish_reports
    bool has_had_report;
    bool has_accepted_events;        // view.may_produce has been true since the start
    struct version_vector spare_end; // memory for the next reported end
    bool has_own_directory;          // that was told
    uint32_t next_format; // of an identity that is saved but not yet published, otherwise 0

    struct peer_names { // see cluster_names.c
        struct replica_address peers[PEER_ADDRESSES_MAX];
        uint32_t all;       // bit i: peers[i] is a host name
        uint32_t pending;   // those of which the replica has not been told yet
        uint32_t unpolled;  // in this poll
        bool is_refreshing; // this poll asks the name servers
        struct replica_address found[NAME_ADDRESSES_MAX];
        struct instant due;
        struct instant refreshed; // INSTANT_NEVER: not yet
    } names;

    struct list_node peers;
    uint32_t peers_count;
    link_id link_next;

    // what to tell the replica once the actions are done
    uint64_t raised; // 0: nothing
    uint64_t dials_failed[DIALS_FAILED_MAX];
    uint32_t dials_failed_count;

    // actions that wait their turn, see cluster_replica.c
    struct list_node deferred;
    uint32_t deferred_count;
    bool is_waiting;         // the first one is in the store
    struct instant retry_at; // the first one failed; INSTANT_NEVER: it did not
    struct append durable;
    struct append_record records[RECORDS_PER_APPEND];
    uint32_t records_count;
    struct append_run run;
    struct {
        struct event_id above;              // as the replica has decided last; no actor: deleted
        uint8_t value[EVENT_ID_KEY_LENGTH]; // for `records`
        uint32_t appends_count;             // the early appends that are under way
    } spare;

    struct append promise;
    bool is_promising;
    bool is_promise_wanted;

    // what the replica was told last
    struct strand_end *ends;
    uint32_t ends_count;
    uint32_t ends_capacity;
    struct strand_head *moved; // scratch, as many as ends
    uint64_t ends_ordinal;
    uint32_t spread_seals_digest; // of the seals that all members were seen to hold
    bool are_ends_stale;
    bool is_stable_wanted;

    struct cluster_access access;
    struct member_scan scan;
    struct refold refold;
    struct lost_changes lost_changes;
    struct reissue reissue;
    struct repair repair;
    struct comparison comparison;
    struct series_driver series;
    struct damaged_chunk hollows[HOLLOWS_MAX]; // ranges that are lost everywhere
    uint32_t hollows_next;
    bool cannot_give_up;       // what leads to a lost range is damaged here, too
    struct list_node commands; // calls that the replica has
    uint64_t token_next;
    struct instant
        upgrade_until; // UPGRADE waits for the members until then; INSTANT_NEVER: none does
    struct {
        uint64_t hash;
        struct instant at;
    } complaints[COMPLAINTS_MAX];
    uint32_t complaints_next;
    uint32_t members_counted;
    struct instant members_due;
    struct buffer alarms; // scratch
    struct {
        struct buffer alarms; // all of this node, as they are told to the members
        bool is_low_on_space; // it is told with them
        uint64_t version;     // rises when they change; 0: they were not collected yet
    } health;
};

// --- cluster.c ---------------------------------------------------------------------------------

// Tells the replica, and does what it decides. ERR_MEMORY: nothing was decided.
int cluster_tell(struct cluster *cluster, struct replica_event *event) MUST_CHECK;

// As cluster_tell where there is nothing to fall back to: without memory the cluster fails.
void cluster_tell_surely(struct cluster *cluster, struct replica_event *event);

// Something that must not be lost is lost: ends all links, refuses produce until a restart.
void cluster_fail(struct cluster *cluster, const char *what);

// --- cluster_complaints.c ----------------------------------------------------------------------

// A warning about a peer that may come again and again: logged once a minute per host and text.
void cluster_complain(struct cluster *cluster, const char *name, const char *text);

// --- cluster_names.c ---------------------------------------------------------------------------

void cluster_names_init(struct cluster *cluster, const struct cluster_config *config);
// Gives the addresses of the next name that is due, valid until the next call. False: none is due.
bool cluster_names_next(struct cluster *cluster, struct replica_resolved *resolved_out);

// --- dispatch.c --------------------------------------------------------------------------------

// Routes the letters that have reached the first loop; also after the cluster has shut down.
void cluster_dispatch(struct cluster *cluster);

// --- cluster_backlogs.c ------------------------------------------------------------------------

// Each turn, after the replica has heard of the log's new heads.
void cluster_watch_backlogs(struct cluster *cluster);
struct router_backlog cluster_backlog_for_router(const struct cluster *cluster);
struct forward_gate peer_forward_gate(struct peer *peer);

// --- format_gate.c -----------------------------------------------------------------------------

// The highest format that this node reads, and the abilities that it announces on every link.
uint32_t format_gate_newest(const struct cluster *cluster);
uint32_t format_gate_abilities(const struct cluster *cluster);
// Makes a higher format durable, and publishes it. The caller must then end all links. ERR_BUSY:
// this node is changing its identity; ERR_MEMORY, or an error of the disk.
int format_gate_raise(struct cluster *cluster, uint32_t format) MUST_CHECK;
// False if a proven peer is too old, or would be in this node's cluster and cannot read its format.
bool format_gate_accepts(const struct peer *peer, struct reason *why_not);
enum format_outcome {
    FORMAT_FITS,
    FORMAT_CHANGES,   // all links must end
    FORMAT_UNKNOWN,   // this link must end, see `why`
    FORMAT_NOT_SAVED, // likewise
};
// Adopts a higher format of a linked peer. To be called before each of its messages.
enum format_outcome format_gate_follow(const struct peer *peer, bool brings_chunks,
                                       struct reason *why) MUST_CHECK;
// The format that this node has after it has founded or joined that cluster.
uint32_t format_gate_choose(const struct cluster *cluster, const struct replica_become *become);

// --- cluster_replica.c -------------------------------------------------------------------------

void cluster_do(struct cluster *cluster, const struct replica_actions *actions);
// Stores a record of the driver's own, after the actions that wait. ERR_MEMORY.
int cluster_defer_record(struct cluster *cluster, struct replica_record record) MUST_CHECK;
void cluster_drain(struct cluster *cluster); // goes on where it stopped
void cluster_actions_clear(struct cluster *cluster);

// --- cluster_news.c ----------------------------------------------------------------------------

// Reports what a chunk that was damaged at the start says of members; the same twice does no harm.
int cluster_tell_chunk(struct cluster *cluster, struct bytes chunk) MUST_CHECK;
// Tells what the log has brought since the last time: events of members and subscriptions.
void cluster_scan(struct cluster *cluster);
// Likewise: which strands have grown.
void cluster_take_heads(struct cluster *cluster);
void cluster_news_deinit(struct cluster *cluster);
// Reads what the log holds of earlier runs; at the start.
int cluster_read_log(struct cluster *cluster, struct reason *reason) MUST_CHECK;

// --- cluster_refold.c --------------------------------------------------------------------------

// Passes an event of the system to retention and to the groups, unless it changes a policy or a
// subscription after its actor's seal. ERR_MEMORY.
int cluster_fold_event(struct cluster *cluster, struct bytes name, struct event_id id,
                       struct bytes data) MUST_CHECK;
// The same for a change of a policy whose event the log lacks. ERR_LIMIT if it is not taken.
int cluster_fold_unlogged_policy(struct cluster *cluster, struct event_id id,
                                 const struct policy *policy) MUST_CHECK;
// Call it again and again for each retired actor, because it does nothing without memory.
void cluster_refold_note_seal(struct cluster *cluster, uint16_t actor, uint64_t seal);
void cluster_refold_turn(struct cluster *cluster);
struct instant cluster_refold_deadline(const struct cluster *cluster);
void cluster_refold_deinit(struct cluster *cluster);

// --- peer_policies.c ---------------------------------------------------------------------------

// Sends this node's policies if they have changed, and a receipt that is due.
void peer_tell_policies(struct peer *peer);
// ERR_MEMORY has ended the link.
int peer_take_policies(struct peer *peer, const struct peer_message *message) MUST_CHECK;
// Folds the policies that members have told. Call it in every turn, before that of retention.
void cluster_learn_policies(struct cluster *cluster);
// Folds the value of UNLOGGED_POLICIES_RECORD, before the log is read. ERR_MEMORY.
int cluster_take_saved_policies(struct cluster *cluster, struct bytes changes) MUST_CHECK;

// --- cluster_series.c --------------------------------------------------------------------------

void cluster_write_vote(struct cluster *cluster, const struct replica_vote *vote);
void cluster_tell_vote(struct cluster *cluster);    // if it is written; after the heads
void cluster_check_series(struct cluster *cluster); // tells the state of the log, if that is due
void cluster_run_leader(struct cluster *cluster);   // its turn, and the rounds that it begins
void cluster_send_voting(struct peer *peer, const struct peer_message *message);

// Reads the state of the log; `actor` is that of the open series.
struct replica_log_state cluster_log_state(struct cluster *cluster, uint16_t actor);
void cluster_tell_log_state(struct cluster *cluster, struct replica_log_state log);

// --- cluster_resign.c --------------------------------------------------------------------------

// Before cluster_run_leader: ends this node's term if that is due and its slots are finished.
void cluster_resign_if_due(struct cluster *cluster);

// --- cluster_groups.c --------------------------------------------------------------------------

// Gives the attachments the links and their fitness.
void cluster_move_consumers(struct cluster *cluster);

// After groups_turn: hands the groups of a stopping node over, and publishes whether it must wait.
void cluster_resign_groups(struct cluster *cluster);

// --- cluster_router.c --------------------------------------------------------------------------

// Before the leader's turn: hands this node's numbered produces and barriers to the leader.
void cluster_router_hand_over(struct cluster *cluster);
// After it: returns finished requests to their sessions, and lets the links send.
void cluster_router_finish(struct cluster *cluster);

// --- cluster_reissue.c -------------------------------------------------------------------------

// Of events above that counter. `is_shared`: other nodes may have issued them again, too.
void cluster_reissue(struct cluster *cluster, uint16_t actor, uint64_t above, bool is_shared);
void cluster_reissue_retry(struct cluster *cluster); // if that is due
void cluster_reissue_deinit(struct cluster *cluster);

// --- reissued_events.c -------------------------------------------------------------------------

#define ATTRIBUTE_WAS "was" // the id that an event had
enum { REISSUED_WAS_BYTES_MAX = 5 + sizeof ATTRIBUTE_WAS + 5 + EVENT_ID_KEY_LENGTH }; // encoded

// Builds the next append: as many produces of the block as may be one, and at least one.
int reissue_build_piece(struct reissue *reissue) MUST_CHECK;
void reissue_prepare_append(struct reissue *reissue); // of that piece, which is then no longer due
void reissue_pieces_deinit(struct reissue *reissue);  // frees the memory that building has used

// --- reissued_before.c -------------------------------------------------------------------------

struct event;
enum { REISSUE_READ_BYTES = 256 * 1024, REISSUED_BEFORE_DONE = 1 };
// Prepares the next read that finds the users' events, retained values and receipts. 0, ERR_MEMORY,
// or REISSUED_BEFORE_DONE if no further read is needed.
int reissued_before_prepare_read(struct reissue *reissue, struct service *service,
                                 struct event_id own_end) MUST_CHECK;
int reissued_before_note(struct reissue *reissue, struct bytes slices,
                         uint16_t own_actor) MUST_CHECK;
bool reissued_before_has_chunk(const struct reissue *reissue, struct bytes chunk);
// Adds a chunk to the receipt of the piece. 0 or ERR_MEMORY.
int reissued_receipt_add(struct reissue *reissue, struct bytes chunk) MUST_CHECK;
// Encodes the receipt, if it names a chunk. 0 or ERR_MEMORY.
int reissued_receipt_finish(struct reissue *reissue) MUST_CHECK;
void reissued_before_sort(struct reissue *reissue);
bool reissued_before_has(const struct reissue *reissue, uint64_t counter,
                         const struct event *event);
// Whether the event is a retained value, and the log has a newer one of its topic.
bool reissued_before_has_newer(const struct reissue *reissue, struct event_id id,
                               const struct event *event);

// --- cluster_repair.c --------------------------------------------------------------------------

void cluster_repair(struct cluster *cluster); // looks whether something is due
void cluster_repair_answer(struct cluster *cluster, struct peer *peer,
                           const struct peer_answer *answer);
struct instant cluster_repair_deadline(const struct cluster *cluster);

// --- cluster_leader.c --------------------------------------------------------------------------

int cluster_make_leader(struct cluster *cluster) MUST_CHECK; // ERR_MEMORY

// --- cluster_counts.c --------------------------------------------------------------------------

// Starts to compare counts of events, unless that is running. False if there is no need.
bool cluster_counts_begin(struct cluster *cluster);
void peer_ask_counts(struct peer *peer, const struct peer_ask *ask);
void cluster_counts_answer(struct cluster *cluster, const struct peer *peer,
                           const struct peer_answer *answer); // ignores other answers
bool cluster_counts_are_ready(const struct cluster *cluster);
// Returns the actor of a strand of which that member has another count, or 0.
uint16_t cluster_counts_differ_in(const struct cluster *cluster, uint16_t member);
void cluster_counts_end(struct cluster *cluster);

// --- replica_setup.c ---------------------------------------------------------------------------

int cluster_make_replica(struct cluster *cluster, const struct cluster_config *from) MUST_CHECK;

// --- cluster_look_up.c -------------------------------------------------------------------------

void cluster_look_up(struct cluster *cluster, uint64_t token, struct event_id at);

// --- cluster_health.c --------------------------------------------------------------------------

void cluster_publish_alarms(struct cluster *cluster); // in the node, for alarms_list
// Whether the replica has raised this alarm about the actor.
bool cluster_has_alarm(const struct cluster *cluster, enum alarm_kind kind, uint16_t actor);
void cluster_publish_may_lack_events(struct cluster *cluster); // each turn
// Tells the loops which seals the node knows. The store must have got them before.
void cluster_publish_known_seals(struct cluster *cluster);
void cluster_publish_seal_spread(struct cluster *cluster); // before the store gets a new seal
bool cluster_is_stuck(const struct cluster *cluster);      // see cluster_view
// Whether this node may lack events of the member without knowing it.
bool cluster_is_lag_unknown(const struct cluster *cluster, const struct replica_member *member);
// Says why numbered produces and barriers fail for lack of a leader; else leaves `why_out` alone.
void cluster_find_why_no_leader(const struct cluster *cluster, struct reason *why_out);

// --- cluster_reports.c -------------------------------------------------------------------------

// Each turn. Returns true if the loops must be woken.
bool cluster_publish_reports(struct cluster *cluster);
// At the start: finds the members that may have forwarded jobs to this node. ERR_MEMORY.
int cluster_expect_forwarded(struct cluster *cluster) MUST_CHECK;
// A new link's member has said which jobs it has forwarded, and what it held before its start.
// ERR_MEMORY.
int cluster_note_forwarded(struct cluster *cluster, uint16_t actor,
                           const struct version_vector *jobs,
                           const struct version_vector *earlier) MUST_CHECK;
// Before this node first accepts events.
void cluster_await_relayed(struct cluster *cluster);
start_judge cluster_judge_start; // its context is the cluster

// --- cluster_spare.c ---------------------------------------------------------------------------

// Both ignore all records but that of spare_record.h. The first appends it ahead of the actions
// that wait. The second gives it the newest value when its turn has come.
void cluster_spare_decided(struct cluster *cluster, const struct replica_record *record);
void cluster_spare_update(struct cluster *cluster, struct append_record *record);

// --- cluster_hollow.c --------------------------------------------------------------------------

void cluster_hollow(struct cluster *cluster, uint16_t actor, uint64_t first, uint64_t last);
// The strand goes on behind this range with what comes next.
void cluster_skip(struct cluster *cluster, const struct peer_lost *lost);
// A chunk is about to be appended: makes the range in front of it hollow, if that is lost.
void cluster_fill_hollow(struct cluster *cluster, const struct chunk_header *next);
// Makes ranges hollow that end at the seal of a retired actor. Each turn.
void cluster_fill_sealed(struct cluster *cluster);

// --- peer_health.c -----------------------------------------------------------------------------

// Tells the members this node's alarms if they have changed; after cluster_publish_alarms.
void cluster_share_alarms(struct cluster *cluster);
// Appends `own` and the alarms of each linked member that has told them (cluster_alarms_append).
int cluster_list_member_alarms(const struct cluster *cluster, struct bytes own,
                               struct buffer *out) MUST_CHECK;
// Raises an alarm if this node's clock differs from those of most linked members.
void cluster_check_clock(const struct cluster *cluster, struct alarm_set *set);

// --- member_events.c ---------------------------------------------------------------------------

enum { MEMBER_EVENT_IGNORED = 1 }; // a newer version wrote it; a warning is logged
// Decodes an event of MEMBERS_NAMESPACE, and notes the former cluster that it names. ERR_MEMORY.
int cluster_read_member_event(struct cluster *cluster, struct event_id id, struct bytes data,
                              struct member_event *event_out) MUST_CHECK;

// Gives the node the seals of its former clusters, as soon as they are complete. Each turn.
void cluster_publish_former_seals(struct cluster *cluster);

// --- member_names.c ----------------------------------------------------------------------------

// Zero-initialised is empty. The caller frees the text.
struct member_names {
    struct buffer text; // "actor 2 (db2:3000), actor 3"; cut short without memory
    uint32_t count;     // of the members in the text
    uint32_t members;   // of the nodes that member_names_next has returned
    uint32_t next;
};

// Walks over the nodes that are not retired, and counts them. False after the last.
bool member_names_next(struct member_names *names, const struct cluster *cluster,
                       struct replica_member *member_out);
// `remark` follows the name.
void member_names_add(struct member_names *names, const struct replica_member *member,
                      const char *remark);
// Names the members that do not read the format or cannot be reached, each with the remedy.
void member_names_add_unable(struct member_names *names, const struct cluster *cluster,
                             uint32_t format);

// --- cluster_upgrade.c -------------------------------------------------------------------------

// Raises the format, unless it is the newest. *has_risen_out: the caller must end all links.
enum wire_error cluster_upgrade_begin(struct cluster *cluster, bool *has_risen_out,
                                      struct reason *why_not) MUST_CHECK;
// Whether the answer must still wait for members to follow.
bool cluster_upgrade_waits(const struct cluster *cluster);
void cluster_upgrade_describe(const struct cluster *cluster, struct reason *text_out);

// --- cluster_counters.c ------------------------------------------------------------------------

// Returns the state as a row of a CLUSTER answer has it.
uint8_t cluster_row_state(enum member_state state);

// Fills the answer to a forced STATUS. Its members point into `rows`. ERR_MEMORY.
int cluster_fill_counters(struct cluster *cluster, struct reply_cluster *status,
                          struct buffer *rows) MUST_CHECK;

// --- cluster_reply.c ---------------------------------------------------------------------------

// Answers a CLUSTER request, or gives it to the replica. Takes over the call.
void cluster_take_request(struct cluster *cluster, struct call *call);
void cluster_answer(struct cluster *cluster, uint64_t token, int result, const char *text);
void cluster_answer_verifies(struct cluster *cluster); // once the counts are compared
void cluster_answer_upgrades(struct cluster *cluster); // once the members have followed
void cluster_refuse_commands(struct cluster *cluster); // those that the replica has, at the end

// Where this node's copy of a strand ends, as of the port's last refresh; NULL: nothing is held.
static inline const struct strand_end *cluster_end(const struct cluster *cluster, uint16_t actor)
{
    return store_port_end(cluster->service->port, actor);
}

// NULL: it is gone.
static inline struct peer *cluster_peer(const struct cluster *cluster, link_id id)
{
    LIST_FOR_EACH(&cluster->peers, link)
    {
        struct peer *peer = container_of(link, struct peer, link);
        if (peer->id == id) {
            return peer;
        }
    }
    return NULL;
}

// Whether the replica takes this link for the link of a member.
static inline bool peer_is_member_link(const struct peer *peer)
{
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(peer->cluster->replica, links);
    for (uint32_t i = 0; i < count; i++) {
        if (links[i].id == peer->id) {
            return true;
        }
    }
    return false;
}

// It has something to send.
static inline void peer_mark_ready(struct peer *peer)
{
    if (!peer->is_closed && list_is_empty(&peer->ready_link)) {
        list_append(&peer->cluster->service->peers_ready, &peer->ready_link);
        service_wake(peer->cluster->service); // net asks behind each turn
    }
}

// --- cluster_copies.c ----------------------------------------------------------------------------

void peer_send_echo(struct peer *peer); // each turn; it sends one only if that is due
void peer_take_echo(struct peer *peer, const struct peer_answer *answer); // ignores other answers
// After cluster_publish_held_by. Returns true if the waits for a second copy have ended or begun.
bool cluster_publish_step(struct cluster *cluster);
bool cluster_publish_copies(struct cluster *cluster, uint32_t members); // both; true: a change

// --- cluster_publish.c ---------------------------------------------------------------------------

void cluster_publish_seals(struct cluster *cluster);
bool cluster_publish_held_by(struct cluster *cluster, uint32_t members); // true: it has changed
void cluster_publish_majority(struct cluster *cluster);
void cluster_publish_why_not(struct cluster *cluster);
// After cluster_router_finish: publishes whether a stopping node must still wait.
void cluster_publish_leading(struct cluster *cluster);
// For a new node that has fetched the log: whether some of those events are not visible yet.
bool cluster_holds_history_back(struct cluster *cluster);
