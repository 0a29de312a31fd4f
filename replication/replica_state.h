// The inside of a replica, shared by the files of this folder and nobody else. replica.c takes an
// event apart and calls the files in turn; each looks at what concerns it and pushes actions.
//
// Who writes what: a file's own struct is written by that file; the others read it. Everything is
// bounded; tables grow by the number of actors, members, links.
#pragma once

#include "proto/base/cluster_timeout.h"
#include "proto/base/planted.h"
#include "proto/base/random.h"
#include "replication/fitness.h"
#include "replication/forking_state.h"
#include "replication/joining_state.h"
#include "replication/link_pace.h"
#include "replication/links_state.h"
#include "replication/membership.h"
#include "replication/retiring_state.h"
#include "replication/series_state.h"
#include "replication/starting_state.h"
#include "replication/strand_limits.h"
#include "replication/ticks.h"

enum {
    TICK_MS = 50,          // the pace of notes
    NOTE_WHOLE_MS = 30000, //
    HEARTBEAT_MS = 500,    //
    LINK_DEAD_MS = CLUSTER_TIMEOUT_MS_DEFAULT,
    LINK_REPLACED_MS = 1000, // an old connection of the same run gives way after this silence
    DIAL_MS = 1000,          // the pace of dials at random members in a large cluster
    DIAL_BACKOFF_MAX_MS = 1000,
    SOURCE_STALLED_MS = 500, //
    PROMISE_STABLE_MS = 20,  //
    PROMISE_MS = 1000,       //
    ASK_MS = 1000,           // a question that is not answered is asked again
    LINK_WHY_BYTES_MAX = 95,
    ASKS_MAX = 64, // open questions of this node, all links
};

// What one peer's link is, from LINK_UP to LINK_DOWN.
enum link_reach { REACHES_NOT, REACHES, REACHES_LATE_SENDER };

struct link {
    link_id id;
    uint64_t dial;
    struct uuid node;
    uint16_t actor;      // 0: a newcomer
    struct uuid cluster; // as its hello said; zero: none yet
    uint16_t wanted;     // the same: the actor that a new node was told to become, 0: any
    struct run run;
    bool is_ended;     // dropped in this step: nothing goes out or comes in any more
    bool is_refused;   // with a reason: not dialled again at once
    bool is_announced; // the log says that it is up
    char why_ended[LINK_WHY_BYTES_MAX + 1];
    bool is_newcomer;   // not a member (yet): only ADMIT and JOINED are taken from it
    bool is_copy;       // see starting.c: nothing of its own actor is taken from it
    bool wants_actor;   // it has asked to be admitted, which a copy does only in a rescue
    bool is_witness;    // see ticks.c
    bool is_reverted;   // a copy whose run does not follow the remembered run
    bool is_extra;      // above LINKS_WANTED: goes when both sides gain nothing from it
    bool stable_wanted; // the other side's note says so
    uint32_t abilities;
    struct instant contested_until; // a newer run of its node waits so long to take its place
    char address[PEER_ADDRESS_BYTES_MAX + 1]; // as its hello said; for people
    char server_version[NAME_BYTES_MAX + 1];
    struct instant since;
    struct instant heard;       // when its last message or chunk came
    struct instant whole_heard; // the same, without messages that are still in transit
    struct instant said;        // when the last message other than a heartbeat was sent
    struct instant heartbeat;   // when the last heartbeat was sent
    struct instant noted;       // when the last whole note was sent
    struct instant note_heard;  // when its last note came
    struct version_vector held; // what its notes say it holds
    struct hash128 *hashes;     // of held.entries, one by one
    uint32_t hashes_capacity;
    struct version_vector told;       // what our notes have told it
    struct version_vector reaches;    // an enum link_reach for each member, by its gossip
    struct version_vector first_held; // by its first note, until this node holds as much
    uint32_t told_flags;              // the flags of the last note to it
    uint32_t note_flags;              // the flags of the last note from it
    bool is_noted;                    // its whole note has come
    bool has_news;                    // its first promises were new to us: we believed it away
    struct event_id knows_us;         // a newcomer's: the admission of ours that its notes cover
    uint64_t knew_us_at;              // its own strand's head then
    struct instant credited;          // when it last said that chunks of ours are durable there
    bool holds_our_branch;            // what it holds of this node's own strand is what we hold
    enum likeness given_up;           // its copy of the strand that a rescue gives up
    uint64_t given_up_end;            // the counter at which they were compared
    uint64_t own_looked_up;           // token of the look-up that is to say so; 0: none
    uint64_t own_asked;               // token of the question that is, where it holds more; 0: none
    struct note_entry own_noted;      // and what it had noted, or what we held
    struct version_vector promised;   // the promises that it was told, by actor
    uint64_t promises_version;        // of promises_state, when it was told
    struct instant promises_said;
    uint64_t members_version; // of links_state, when it was told
    struct instant members_said;
    struct version_vector asked; // actors that were pulled over it, in its life; to 1
    struct version_vector lost;  // by actor: where the last range begins that it says is lost
    struct version_vector pulls; // 1 for each strand that it pulls from this node
    struct link_pace pace;
    struct instant chunks_heard; // when chunks came last, of any actor
    struct series_comparison comparison;
    struct voter_status voter; // its last STATUS
    uint64_t status_version;   // of series_state, when it was told
};

// Where one actor's strand comes from.
struct source {
    uint16_t actor;
    link_id link;           // 0: from nowhere
    struct instant asked;   //
    struct instant arrived; // when something came last
    struct instant behind_since;
    uint64_t claimed; // the highest anybody has said
    // While the strand is behind: the rate of the last link that it has left for a faster one, and
    // whether it has brought many bytes and is still late.
    struct late_period late;
    uint64_t left_rate;
    uint64_t behind_bytes;
    bool is_bulk;
    struct instant moved_at;     // when a chunk came from any link, or a frame was arriving
    struct instant detour_until; // it does not return to its direct link before
    struct instant retry_at;     // nothing is asked before
    link_id avoided;             // brought nothing; 0: none
    struct instant avoided_until;
    uint8_t stalls;  // pulls in a row that brought nothing
    bool is_pending; // to be thought about
};

struct actor_promise {
    uint16_t actor;
    struct promise told;    // the highest that was heard
    struct promise waiting; // an older one whose head comes first; counter 0: none
    struct promise counted; // the highest whose head is held
    struct instant raised;  // when a higher one was heard
};

// A question that this node has asked and whose answer has not come.
struct ask {
    uint64_t token; // 0: free
    link_id link;
    enum peer_ask_kind kind;
    uint16_t actor;
};

// Memory for what the actions of a step point to.
struct arena_block {
    struct arena_block *next;
    size_t length;
    size_t capacity;
    _Alignas(16) uint8_t bytes[];
};

// --- The state of each file: written by that file, read by all
// ------------------------------------

struct notes_state {
    struct instant due;         // the next changes; NEVER: nothing has changed
    struct instant ahead_since; // somebody holds more of this node's strand; NEVER: nobody
    bool is_cut;                // a note was too long: the rest follows at once
};

struct fitness_state {
    struct instant look_at;
    struct instant recovered_at; // until then the node says that it is behind
    uint32_t note_flags;         // how its notes say its fitness
    struct indirect_members indirect;
    struct instant indirect_since; // when the first of them was found
    uint64_t links_version;        // of links_state, when they were searched
};

struct sources_state {
    struct source *entries; // sorted by actor
    uint32_t count;
    uint32_t capacity;
    uint32_t pending_count;
    uint32_t bulk_count;
    uint32_t behind_count;
    struct instant check_at;   // the next look at those that are behind
    struct instant aged_at;    // the last look at what the links hold
    bool has_detours;          // a strand may come over another link than its direct one
    struct instant detours_at; // if so, the next look at such strands
};

struct promises_state {
    struct actor_promise *entries; // sorted by actor
    uint32_t count;
    uint32_t capacity;
    uint64_t version;       // rises with every promise that is told on
    bool is_changed;        // something happened since the last promise of this node was asked for
    struct instant make_at; // not before
    bool is_unsaved;        // counted promises that are not in the record
    bool is_saving;         // the last record is not durable yet
    struct instant save_at; // not before
    uint64_t frontier;      // as computed last
    uint16_t waits_for;     // the actor that has the lowest counted promise; 0: none
    bool is_frontier_current;
};

struct counters_state {
    uint64_t known; // the highest that was believed
    uint64_t asked; // the highest that the clock was to be raised to
};

struct leftovers_state {
    uint16_t actor; // whose are being issued again: no other reissue can begin; 0: nobody's
    uint64_t seal;
    struct round round;       // open from the first question until the events are stored
    uint64_t members_version; // when they were looked for
    struct instant due;
};

struct verify {
    uint64_t command; // 0: free
    struct instant until;
};

// A command that is answered when its event is seen.
struct pending {
    uint64_t command; // 0: free
    enum member_event_kind kind;
    uint16_t actor;
    uint64_t first;
    uint64_t last;
};

struct verifying_state {
    struct verify verifies[COMMANDS_MAX];
    struct round round; // for all of them: the newest asks everybody again
    struct pending pendings[COMMANDS_MAX];
    struct instant due;
};

struct replica {
    struct replica_config config; // peers are copied
    struct replica_address peers[PEER_ADDRESSES_MAX];
    struct instant now; // of this step
    struct random random;
    struct replica_actions *actions; // of this step; NULL between steps
    struct arena_block *arena;
    bool has_started; // REPLICA_START came
    // How far a strand may be taken, or from whom, has changed: sources.c looks at them all.
    bool limits_changed;
    bool is_given_up;   // its actor, by a rescue: joining.c asks for another
    bool is_unfinished; // something is left to do at once
    uint64_t raise_to;  // the clock, at the end of this step; 0: not

    // who this node is now
    struct uuid cluster;
    char cluster_name[NAME_BYTES_MAX + 1];
    uint16_t actor;
    uint64_t clock; // highest counter known to be issued, stored or leased here

    struct membership members;
    struct version_vector held; // the heads: what this node holds, durably
    struct hash128 *hashes;     // of held.entries
    uint32_t hashes_capacity;

    struct link links[LINKS_MAX];
    uint32_t links_count;
    struct ask asks[ASKS_MAX];
    uint64_t token_next;
    struct alarm_set alarms; // news is logged at the end of this step, or of the next
    struct replica_counts counts;
    struct replica_wants wants;

    struct strand_limits limits;
    struct links_state links_state;
    struct notes_state notes;
    struct fitness_state fitness;
    struct sources_state sources;
    struct promises_state promises;
    struct counters_state counters;
    struct ticks_state ticks;
    struct joining_state joining;
    struct starting_state starting;
    struct retiring_state retiring;
    struct forking_state forking;
    struct leftovers_state leftovers;
    struct verifying_state verifying;
    struct series_state series;
};

// A wait for a member, scaled by the setting cluster_timeout.
static inline int64_t replica_timeout_ms(const struct replica *replica, int64_t default_ms)
{
    return cluster_timeout_scale_ms(replica->config.cluster_timeout_ms, default_ms);
}

static inline struct duration replica_timeout(const struct replica *replica, int64_t default_ms)
{
    return duration_ms(replica_timeout_ms(replica, default_ms));
}

// --- replica.c: for all ------------------------------------------------------------------------

// The next free action, zeroed. Never NULL: when the list is full, replica.c has stopped calling
// before (each call of a file's function may push at most ACTIONS_PER_CALL; files remember where
// they stopped and go on at the next tick, for which they set their deadline to now).
enum { ACTIONS_PER_CALL = 24, ACTIONS_RESERVED = 16 };
struct replica_action *push(struct replica *replica, enum replica_action_kind kind);
bool has_room(const struct replica *replica); // for ACTIONS_PER_CALL more

void push_send(struct replica *replica, struct link *link, const struct peer_message *message);
void push_drop(struct replica *replica, link_id link, enum peer_refusal refusal, const char *format,
               ...) PRINTF_LIKE(4, 5);
// Keeps a copy of the value under this name, of one actor unless that is 0; without a value the
// record goes. False: no memory.
bool push_record(struct replica *replica, const char *name, uint16_t actor, const void *value,
                 size_t length);
// Asks the driver for the chunk that ends at or below the counter. The token of its answer.
uint64_t forking_look_up(struct replica *replica, uint16_t actor, uint64_t counter);
// Whose record of that name this is the key of; 0: it is another key.
uint16_t record_actor(struct bytes key, const char *name);
void push_report(struct replica *replica, enum replica_severity severity, const char *format, ...)
    PRINTF_LIKE(3, 4);
void push_answer(struct replica *replica, uint64_t token, int result, const char *format, ...)
    PRINTF_LIKE(4, 5);
#define SUPERSEDED "a newer request replaced this one"

// Memory for what a message or record points to: lives until the next step. NULL: none.
void *step_alloc(struct replica *replica, size_t length);

void arena_reset(struct replica *replica);
void arena_free(struct replica *replica);

// Sets an entry of a vector and the hash beside it; counter 0 removes both. ERR_MEMORY leaves them.
int strands_set(struct version_vector *vector, struct hash128 **hashes, uint32_t *hashes_capacity,
                uint16_t actor, uint64_t counter, const struct hash128 *hash) MUST_CHECK;
// Of the entry of `actor`; zero when there is none.
struct hash128 strands_hash(const struct version_vector *vector, const struct hash128 *hashes,
                            uint16_t actor);

// A link's last word on what it holds against what is held here: sets verified, diverged_*.
void link_verify(const struct replica *replica, const struct link *link,
                 struct replica_member *out);

struct link *link_find(const struct replica *replica, link_id id); // NULL: none
struct link *link_of_node(const struct replica *replica, const struct uuid *node);
struct link *link_of_actor(const struct replica *replica, uint16_t actor);
// Whether what the other side has of that strand counts: it is a member, and no copy of the actor.
bool link_speaks_for(const struct link *link, uint16_t actor);

// The hash at the head of `actor` here; zero when nothing is held.
struct hash128 head_hash(const struct replica *replica, uint16_t actor);

// Whether the member still counts for the frontier: active, or retired and not held to its seal.
bool holds_frontier(const struct replica *replica, const struct member *member);

// Sends a question and returns its token; 0: too many are open.
uint64_t ask_send(struct replica *replica, struct link *link, struct peer_ask *question);
// Asks a member to retire one of this node's actors; 0: no member could be asked.
uint64_t ask_for_retirement(struct replica *replica, uint16_t actor);
// NULL: it was answered, or its link has ended.
struct ask *ask_find(const struct replica *replica, uint64_t token);
void ask_free(struct ask *ask);
void answer_send(struct replica *replica, struct link *link, const struct peer_answer *answer);
void answer_text(struct replica *replica, struct link *link, uint64_t token,
                 enum peer_answer_result result, const char *text);

// --- The files: each is told everything that may concern it, in this order -----------------------
// Every one has a tick and a deadline, and what it wants of the others below.

void link_deinit(struct link *link);
void links_start(struct replica *replica);
void links_tick(struct replica *replica);
struct instant links_deadline(const struct replica *replica);
// Forgets a link that has ended; replica.c has told the others.
void links_remove(struct replica *replica, struct link *link);
// Decides whether the link is taken; adds it to replica->links. NULL: it was dropped.
struct link *links_up(struct replica *replica, const struct replica_link_up *up);
// After starting_link_up: drops older links to the same node.
void links_accepted(struct replica *replica, struct link *link);
void links_down(struct replica *replica, const struct replica_link_down *down);
void links_members(struct replica *replica, struct link *link, const struct peer_members *members);
void links_membership_changed(struct replica *replica);
// What a member without a link held when it was asked (verified, diverged_*): kept for VERDICT_MS.
void links_judged(struct replica *replica, const struct uuid *node,
                  const struct replica_member *verdict);
// Also `abilities`, which do not pass.
void links_verdict(const struct replica *replica, const struct uuid *node,
                   struct replica_member *verdict_out);
// Whether nothing has come over the link since its node did not answer (VERIFIED_UNKNOWN).
bool links_is_silent(const struct replica *replica, const struct link *link);
// For questions to members without a link: members that could not be dialled may be dialled again;
// dials some that a round awaits, while there is room; whether a member cannot be reached.
void links_try_again(struct replica *replica);
void links_dial_awaited(struct replica *replica, const struct round *round);
bool links_gave_up(const struct replica *replica, const struct uuid *node);

// links_peers.c: the configured peers
void peers_init(struct replica *replica);
void peers_resolved(struct replica *replica, const struct replica_resolved *resolved);
bool peers_name_others(const struct replica *replica); // whether one differs from `advertise`
// The configured address at which the node has answered, or "".
const char *peers_address_of(const struct replica *replica, const struct uuid *node);
enum peers_test {
    PEERS_ARE_THIS_NODE,
    PEERS_ARE_NEWCOMERS, // or this node
    PEERS_HAVE_NOTED,    // or are this node
};
// Whether every peer but `advertise` has answered in that way. `why_not` may be NULL.
bool peers_have_answered(const struct replica *replica, enum peers_test test,
                         struct reason *why_not);
// Whether all peers lead to this node, and their names have had time to get more addresses.
bool peers_are_this_node(const struct replica *replica, struct reason *why_not);
bool peers_allow_start(const struct replica *replica, struct reason *why_not); // replica_may_begin

void notes_tick(struct replica *replica);
struct instant notes_deadline(const struct replica *replica);
void notes_received(struct replica *replica, struct link *link, const struct peer_note *note);
void notes_credit(struct replica *replica, struct link *link, const struct peer_credit *credit);
void notes_committed(struct replica *replica);
void notes_send_whole(struct replica *replica, struct link *link);

void fitness_step(struct replica *replica); // fitness.c
struct instant fitness_deadline(const struct replica *replica);

void sources_tick(struct replica *replica);
struct instant sources_deadline(const struct replica *replica);
void sources_noted(struct replica *replica, struct link *link); // its note has changed
void sources_claimed(struct replica *replica, uint16_t actor, uint64_t counter); // by some link
void sources_committed(struct replica *replica, const struct replica_committed *committed);
bool sources_uses(const struct replica *replica, link_id link); // some strand is pulled over it
const struct source *sources_of(const struct replica *replica, uint16_t actor); // NULL: none
void sources_link_down(struct replica *replica, link_id link); // still in replica->links
// Up to where this node takes more of the strand now, also of its own.
uint64_t sources_open_up_to(const struct replica *replica, uint16_t actor);
void sources_in_transit(struct replica *replica, link_id link);
void sources_applied(struct replica *replica, const struct replica_applied *applied);
void sources_lost(struct replica *replica, struct link *link, const struct peer_lost *lost);

void promises_tick(struct replica *replica);
struct instant promises_deadline(const struct replica *replica);
void promises_restore(struct replica *replica, const struct promise *promise); // of the record
void ticks_tick(struct replica *replica);
struct instant ticks_deadline(const struct replica *replica);
void ticks_note_contact(struct replica *replica); // also before a link is removed
void ticks_record(struct replica *replica, struct bytes key, struct bytes value);
void ticks_find_witness(struct replica *replica); // among the members of the start's round
// The counter that absent members may have reached before this node's start has ended, or 0.
uint64_t ticks_counter_at_start(const struct replica *replica);
void promises_record_tick(struct replica *replica);
struct instant promises_record_deadline(const struct replica *replica);
void promises_record(struct replica *replica, struct bytes key, struct bytes value);
void promises_saved(struct replica *replica, struct bytes key);
void promises_link_up(struct replica *replica, struct link *link);
void promises_received(struct replica *replica, struct link *link,
                       const struct peer_promises *promises);
void promises_made(struct replica *replica, const struct promise *promise);
void promises_committed(struct replica *replica, const struct replica_committed *committed);
void promises_clock_raised(struct replica *replica);
uint64_t promises_counted(const struct replica *replica, uint16_t actor);
// Whether a chunk that begins there was promised never to come. One at or below the promise's head
// was there when it was made: a node may have lost it since.
bool promises_forbid(const struct replica *replica, uint16_t actor, uint64_t first);
uint64_t promises_heard(const struct replica *replica, uint16_t actor); // counted or not
void promises_membership_changed(struct replica *replica);
void promises_forget(struct replica *replica); // this node changes its cluster: of other actors
uint64_t promises_frontier(const struct replica *replica, uint16_t *waits_for_out);

// Whether a counter may be believed; if not: the alarm is raised and the link is to be refused.
// Raises the clock (REPLICA_RAISE_CLOCK, coalesced per step by replica.c) when `raises`.
bool counters_believe(struct replica *replica, struct link *link, uint16_t actor, uint64_t counter,
                      bool raises);
void counters_raise_clock(struct replica *replica, uint64_t counter);
void counters_forgive(struct replica *replica, uint16_t actor);

void joining_start(struct replica *replica);
void joining_tick(struct replica *replica);
struct instant joining_deadline(const struct replica *replica);
void joining_record(struct replica *replica, struct bytes key, struct bytes value);
void joining_link_up(struct replica *replica, struct link *link, const struct peer_hello *hello);
void joining_link_down(struct replica *replica);
void joining_answer(struct replica *replica, struct link *link, const struct ask *ask,
                    const struct peer_answer *answer);
void joining_member_event(struct replica *replica, const struct member_event *event);
// Takes the actor that a member has granted, or that this node has chosen (rejoining.c).
void joining_admitted(struct replica *replica, const struct peer_answer *answer);
// A member asks for another actor. Unless it is a rescue, the node keeps its actor if it has issued
// events under it. False: it is asking already.
bool joining_ask_again(struct replica *replica, bool is_rescue);
// A member that has got no other actor yet stops asking for one.
void joining_withdraw(struct replica *replica);
void joining_became(struct replica *replica);
void joining_kept(struct replica *replica);
bool joining_may_produce(const struct replica *replica, struct reason *why);
bool joining_is_member(const struct replica *replica); // admitted, and everybody who must know does
// Whether the table is as large as it ever was; if not, its members are not all there are.
bool joining_knows_members(const struct replica *replica);
void joining_forget_known(struct replica *replica);
// Whether this node never had company: no other member, and no consent for one.
bool joining_was_always_alone(const struct replica *replica);
// Whether this node has founded its cluster from a backup, and has admitted no node since.
bool joining_is_alone_since_restore(const struct replica *replica);
// Admitted, but it may not know yet who else is a member.
bool joining_is_settling(const struct replica *replica);
// Whether an actor's strand may be pulled from that actor itself: not by a newcomer, see joining.c.
bool joining_may_pull_from(const struct replica *replica, uint16_t actor);
// Whether this node is founding a cluster over the events of another one. It has no links then.
bool joining_is_anew(const struct replica *replica);
// Whether this node leaves the cluster that it founded for another. Until it is somebody there it
// takes nothing from it: the strand of its present actor is another's there, and if it started
// again now, it would find members of two clusters on its disk.
bool joining_gives_way(const struct replica *replica);
// Whether what others hold of this node's actor is, or may be, its own: not if the actor was given
// to another, or may have been, as long as its admission is no event.
bool joining_owns_strand(const struct replica *replica);
void joining_check(const struct replica *replica); // see replica_check

void starting_start(struct replica *replica);
void starting_tick(struct replica *replica);
struct instant starting_deadline(const struct replica *replica);
void starting_record(struct replica *replica, struct bytes key, struct bytes value);
// Looks at the run in a hello: sets link->is_copy; false: the link is dropped.
bool starting_link_up(struct replica *replica, struct link *link, const struct peer_hello *hello);
void starting_link_down(struct replica *replica, const struct link *link);
void starting_members(struct replica *replica, struct link *link,
                      const struct peer_members *members);
void starting_ask(struct replica *replica, struct link *link, const struct peer_ask *question);
void starting_answer(struct replica *replica, struct link *link, const struct ask *ask,
                     const struct peer_answer *answer);
void starting_committed(struct replica *replica);
struct run starting_run_of(const struct replica *replica, const struct uuid *node);
bool starting_may_produce(const struct replica *replica, struct reason *why);
// Whether chunks of this node's own actor may be pulled back: only until it has compared heads, and
// on a copy, which issues nothing any more.
bool starting_pulls_own(const struct replica *replica);
bool starting_is_copy(const struct replica *replica); // this node is one
// What this disk has lost of its own strand is held by nobody that it has a link to.
bool starting_is_stuck(const struct replica *replica);
void starting_became(struct replica *replica, uint16_t former_actor); // nothing to compare
void starting_raised(struct replica *replica);                        // the clock

void retiring_start(struct replica *replica);
void retiring_tick(struct replica *replica);
struct instant retiring_deadline(const struct replica *replica);
void retiring_record(struct replica *replica, struct bytes key, struct bytes value);
// Begins to retire a series, unless a retirement is under way.
void retiring_seal_series(struct replica *replica, uint16_t actor);
void retiring_ask_fence(struct replica *replica, struct link *link,
                        const struct peer_ask *question);
void retiring_ask_retire(struct replica *replica, struct link *link,
                         const struct peer_ask *question);
void retiring_answer(struct replica *replica, const struct ask *ask,
                     const struct peer_answer *answer);
void retiring_saved(struct replica *replica, struct bytes key);
void retiring_member_event(struct replica *replica, const struct member_event *event);
void retiring_committed(struct replica *replica);
void retiring_promised(struct replica *replica); // the commit has made one
void retiring_became(struct replica *replica, uint16_t former_actor);
bool retiring_may_produce(const struct replica *replica, struct reason *why);

void forking_tick(struct replica *replica);
struct instant forking_deadline(const struct replica *replica);
void forking_record(struct replica *replica, struct bytes key, struct bytes value);
void forking_applied(struct replica *replica, const struct replica_applied *applied); // FORK
// A peer says of `actor` what cannot be true of the same strand: its chunk that ends at `counter`
// has another hash, or it holds more of this node's own strand than this node ever issued.
void forking_suspect(struct replica *replica, struct link *link, uint16_t actor, uint64_t counter);
// What this link's other side holds of our own strand, as its note says.
void forking_noted_own(struct replica *replica, struct link *link, const struct note_entry *entry);
void forking_ask(struct replica *replica, struct link *link, const struct peer_ask *question);
void forking_answer(struct replica *replica, struct link *link, const struct ask *ask,
                    const struct peer_answer *answer);
void forking_found(struct replica *replica, const struct replica_found *found);
// Whether the result of a look-up, here or at a peer, fits the end of a strand. Inside an empty
// range there is no hash, so any end fits.
bool forking_fits_end(const struct note_entry *end, uint64_t counter, const struct hash128 *hash);
void forking_member_event(struct replica *replica, const struct member_event *event);
void forking_became(struct replica *replica);
void forking_reissued(struct replica *replica);
// Whether this node was that actor before it was rescued.
bool forking_was_ours(const struct replica *replica, uint16_t actor);
// Whether others may hold events of this node's own strand that it lacks: nothing that it promised
// of itself counts.
bool forking_doubts_own(const struct replica *replica);
bool forking_may_produce(const struct replica *replica, struct reason *why);
// Whether nothing suggests that another history uses the ids of this node's actor.
bool rescuing_is_sound(const struct replica *replica);
void rescuing_command(struct replica *replica, const struct replica_command *command);
// Whether this node has a branch or leftovers of that actor, which go: see LIMIT_GIVEN_UP.
bool forking_gave_up(const struct replica *replica, uint16_t actor);
// Whether the actor was this node's, and a rescue decides about its events beyond a seal.
bool rescuing_keeps_strand(const struct replica *replica, uint16_t actor);
// Whether a linked member is missing from the table. A forgotten part of this node's strand may
// have admitted it.
bool rescuing_sees_unknown_member(const struct replica *replica);
// Returns an earlier actor of this node that is still active, or 0. The given-up one comes last,
// because its retirement ends the rescue. Others stem from rescues that this disk has forgotten.
uint16_t rescuing_next_to_retire(const struct replica *replica);

void leftovers_tick(struct replica *replica);
struct instant leftovers_deadline(const struct replica *replica);
void leftovers_reissued(struct replica *replica);
void leftovers_committed(struct replica *replica, const struct replica_committed *committed);
// ASK_NOTE with an actor: the asker wants to store that actor's events again.
void leftovers_ask(struct replica *replica, struct link *link, const struct peer_ask *question);
void leftovers_answer(struct replica *replica, const struct link *link, const struct ask *ask,
                      const struct peer_answer *answer);

void verifying_tick(struct replica *replica);
struct instant verifying_deadline(const struct replica *replica);
void verifying_verify(struct replica *replica, const struct replica_command *command);
void verifying_lose(struct replica *replica, const struct replica_command *command);
void verifying_forgive(struct replica *replica, const struct replica_command *command);
void verifying_answer(struct replica *replica, struct link *link, const struct ask *ask);
void verifying_member_event(struct replica *replica, const struct member_event *event);
