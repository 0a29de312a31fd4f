// The replica: what a node decides as a member of a cluster. Pure: events in, actions out; no
// clock, no socket, no file, no thread, no randomness of its own. docs/internals/replication.md
// says what it decides and why; proto/model/cluster/peer_message.h what is said on links.
//
// Who does what. The replica decides: whom to dial, which link stays, from whom each actor is
// pulled, what notes and promises say, who is a member, whether this node may produce, the
// frontier, alarms. Its driver (server/cluster/cluster.c) does: connections, proofs, reading and
// appending chunks, credit, records on the disk, answers to clients.
//
// Rules of the driver:
// - Everything that an action asks for is done in the order of the actions.
// - REPLICA_RECORD and REPLICA_SYSTEM_EVENT are durable before anything behind them in the same or
//   a later list of actions is sent; the driver reports them by REPLICA_SAVED and
//   REPLICA_COMMITTED.
// - When REPLICA_BECOME is done or refused, all links end: what this node said of itself in its
//   hellos is no longer so.
// - Chunks of a link are offered to replica_may_apply before they are appended, and what became of
//   them is reported by REPLICA_APPLIED.
// - Every event of MEMBERS_NAMESPACE that is committed here, whoever made it, is reported by
//   REPLICA_MEMBER_EVENT, at a start those that are in the log first, in any order per actor's
//   order. So is every event of TERMS_NAMESPACE, by REPLICA_TERM_EVENT.
// - REPLICA_VOTE and messages of the kind VOTING do not wait for earlier records. REPLICA_VOTED is
//   reported after the heads that the write has moved.
#pragma once

#include "proto/base/instant.h"
#include "proto/model/cluster/alarm.h"
#include "proto/model/cluster/member_event.h"
#include "proto/model/cluster/peer_message.h"
#include "proto/model/events/version_vector.h"
#include "proto/model/subscriptions/position.h"

struct block;
struct replica;

struct strand_head {
    uint16_t actor;
    uint64_t last;
    struct hash128 hash;
};

struct replica_address {
    char text[PEER_ADDRESS_BYTES_MAX + 1]; // "host:port"
};

struct replica_config {
    struct instant now;
    uint64_t seed;
    struct uuid node;
    struct uuid cluster; // zero: none yet
    char cluster_name[NAME_BYTES_MAX + 1];
    uint16_t actor;     // 0: none yet
    struct uuid home;   // without an actor: the only cluster to join (the log's); zero: any
    struct uuid former; // of the backup over which it founds or has founded a cluster; or zero
    uint16_t wanted;    // the actor that the operator named, 0: any; only without an actor
    struct run run;
    uint64_t run_randoms[RUNS_REMEMBERED_MAX]; // as in peer_hello
    uint32_t run_randoms_count;
    bool bootstrap; // found a cluster without asking anybody
    bool is_named;  // the cluster name is not the default
    bool was_clean; // the last stop
    struct duration start_wait;
    uint32_t cluster_timeout_ms;      // 0: the default
    struct replica_address advertise; // empty: nowhere
    const struct replica_address *peers;
    uint32_t peers_count;
    uint32_t peer_names; // bit i: peers[i] is a host name, whose addresses REPLICA_RESOLVED brings

    // What the log holds.
    const struct strand_head *heads;
    uint32_t heads_count;
    struct version_vector missing_removals; // see store_missing_removals; the replica copies it
    uint64_t clock; // highest counter issued or stored; after an unclean stop, what was leased

    // The directory may be older than what this node has issued.
    uint64_t clock_unheard;   // above all that it can have issued until now; 0: nothing
    uint64_t clock_of_oldest; // the same for the oldest log that can exist
    bool is_restored;         // it was put there since the last run
    bool is_last;             // the operator says that no other member is left
    bool has_lost;            // this start found that the log lacks data that was durable
};

// ERR_MEMORY. The first step is REPLICA_START, behind the records and member events of the log.
int replica_new(const struct replica_config *config, struct replica **replica_out) MUST_CHECK;
void replica_free(struct replica *replica); // NULL is fine

// --- Events ------------------------------------------------------------------------------------

typedef uint64_t link_id; // the driver's number of a connection; never reused; 0: none

enum replica_event_kind {
    REPLICA_RECORD_FOUND, // a record of an earlier run: `record`
    REPLICA_MEMBER_EVENT, // `member`
    REPLICA_START,        // everything that the log holds was reported
    REPLICA_TICK,         // replica_deadline was reached; any time is fine
    REPLICA_LINK_UP,      // hellos and proofs are exchanged: `link`
    REPLICA_LINK_DOWN,    // `link`, whoever ended it; also a dial that failed (link.dial)
    REPLICA_MESSAGE,      // `message` of a link: NOTE, PROMISES, MEMBERS, PULL, ASK, ANSWER
    REPLICA_APPLIED,      // chunks of a link: `applied`
    REPLICA_TRANSIT,      // a large message is arriving over the link `transit`
    REPLICA_COMMITTED,    // heads moved, this node's or others': `committed`
    REPLICA_PROMISED,     // the commit has made a promise: `promised`
    REPLICA_SAVED,        // the record with `saved.key` is durable
    REPLICA_BECAME,       // REPLICA_BECOME is done: identity on the disk, the store has the actor
    REPLICA_KEPT,         // REPLICA_BECOME was refused: something was issued under the old actor
    REPLICA_RAISED,       // REPLICA_RAISE_CLOCK or REPLICA_JUMP is done for at least this counter
    REPLICA_REISSUED,     // REPLICA_REISSUE is done
    REPLICA_FOUND,        // what REPLICA_LOOK_UP asked for: `found`
    REPLICA_COMMAND,      // an operator's: `command`
    REPLICA_WANTS,        // what this node's clients want has changed: `wants`
    REPLICA_TERM_EVENT,   // `term`
    REPLICA_VOTED,        // REPLICA_VOTE is done: `result`, 0 or an error
    REPLICA_PROPOSE,      // the leader begins a round: `slot`, or NULL (series_status.h)
    REPLICA_WANT_SERIES,  // a client waits for a series, or for its leader
    REPLICA_MAKE_WAY,     // the leader has no open request; see series_status.should_make_way
    REPLICA_LOG_STATE,    // `log`; repeated while a series is open
    REPLICA_RESOLVED,     // `resolved`; repeated, also if nothing has changed
};

struct replica_record { // owned by the replica's formats: opaque to the driver
    struct bytes key;   // short, unique
    struct bytes value; // empty: removed
};

struct replica_link_up {
    link_id id;
    uint64_t dial; // of REPLICA_CONNECT; 0: it was accepted
    const struct peer_hello *hello;
};

struct replica_link_down {
    link_id id;       // 0: the dial failed before there was a link
    uint64_t dial;    // as above
    uint32_t refusal; // enum peer_refusal that the other side, or we, gave; 0: none
};

struct replica_resolved {
    uint32_t peer;                           // its place in the configuration
    const struct replica_address *addresses; // numeric, each once
    uint32_t count;                          // at most NAME_ADDRESSES_MAX; 0: none is known
};

enum applied_outcome {
    APPLIED,           // durable here
    APPLIED_DUPLICATE, // was held
    APPLIED_GAP,       // does not follow what is held: something is missing
    APPLIED_FORK,      // contradicts what is held
    APPLIED_FAILED,    // not stored for a reason of this node (disk full, no memory)
    APPLIED_INVALID,   // not a chunk, or damaged
};

struct replica_applied {
    link_id link;
    uint16_t actor;
    uint64_t first; // of what came
    uint64_t last;
    enum applied_outcome outcome;
    uint32_t bytes;
    uint32_t events;
};

struct replica_found {
    uint64_t token;       // of the action
    uint64_t counter;     // where that chunk ends, or 0 if no chunk was found
    struct hash128 hash;  // of it; zero if the counter lies inside an empty range
    uint64_t swept_first; // the first counter of that range; otherwise 0
    bool is_unknown;      // it could not be read: nothing can be said
};

struct replica_committed {
    const struct strand_head *heads; // those that moved, as they are now
    uint32_t count;
    uint64_t clock;
};

enum cluster_command_kind {
    COMMAND_VERIFY = 1,
    COMMAND_RETIRE = 2,
    COMMAND_LEAVE = 3,
    COMMAND_RESCUE = 4,
    COMMAND_LOST = 5,
    COMMAND_FORGIVE = 6,
    COMMAND_HANDED_OVER = 7, // from the driver, see replica_awaits_handover; it has no token
};

struct replica_command {
    uint64_t token; // answered by REPLICA_ANSWER
    enum cluster_command_kind kind;
    uint16_t actor;
    uint64_t first;
    uint64_t last;
    bool is_forced;
};

struct replica_wants {
    bool stable; // some client reads in stable order
};

// See "Backlogs" in docs/internals/replication.md.
enum backlog_level {
    BACKLOG_NONE,
    BACKLOG_BRIEF,   // the node should not lead
    BACKLOG_LASTING, // it should not coordinate either
};

struct replica_log_state {
    bool is_full;    // it refuses new events
    bool lacks_rows; // its index is unusable or a series is damaged, so it cannot judge requests
    bool is_slow;    // its syncs have been slow for seconds, or one hangs
    bool is_series_damaged; // a chunk of the open series cannot be read
    bool is_stopping;       // it still votes, but does not lead any more
    enum backlog_level to_send;
    enum backlog_level to_fetch;
    bool is_far_behind; // it has lacked events of other members for long
};

static inline bool log_has_backlog(const struct replica_log_state *log)
{
    return log->to_send != BACKLOG_NONE || log->to_fetch != BACKLOG_NONE;
}

struct replica_event {
    enum replica_event_kind kind;
    struct instant now;
    uint64_t wall_ms;  // UTC, for the timestamp of a TERM
    bool has_all_news; // all events of members and terms that the log holds were reported
    union {
        struct replica_record record;
        struct member_event member;
        struct replica_link_up link_up;
        struct replica_link_down link_down;
        struct {
            link_id link;
            const struct peer_message *message;
        } message;
        struct replica_applied applied;
        link_id transit;
        struct replica_committed committed;
        struct promise promised;
        struct {
            struct bytes key;
        } saved;
        uint64_t raised;
        struct replica_found found;
        struct replica_command command;
        struct replica_wants wants;
        struct term_event term;
        int result;
        struct block *slot;
        struct replica_log_state log;
        struct replica_resolved resolved;
    };
};

// --- Actions -----------------------------------------------------------------------------------

enum replica_action_kind {
    REPLICA_CONNECT,      // dial `connect.address`; ends in LINK_UP or LINK_DOWN with the number
    REPLICA_DROP,         // `drop`: end this link, with that refusal if it is not 0
    REPLICA_SEND,         // `send`: this message over that link
    REPLICA_RECORD,       // keep `record`
    REPLICA_SYSTEM_EVENT, // commit `member` as an event of this node
    REPLICA_BECOME,       // `become`: this is who this node is from now on
    REPLICA_RAISE_CLOCK,  // to `counter`
    REPLICA_JUMP,         // the same, however far it is; what follows waits for it
    REPLICA_PROMISE,      // let the commit make a promise; reported by REPLICA_PROMISED
    REPLICA_REPORT,       // a line for the log: `report`
    REPLICA_ANSWER,       // to a command: `answer`
    REPLICA_REISSUE,      // `reissue`: store the events of a branch again under this node's ids
    REPLICA_HOLLOW,       // `hollow`: this range is lost for good; what is intact of it stays
    REPLICA_SKIP,         // `lost`: the strand goes on behind this range, which nobody has
    REPLICA_LOOK_UP,      // `look_up`: the last chunk of this strand here that ends at or below
    REPLICA_VOTE,         // `vote`: write this in one commit; reported by REPLICA_VOTED
};

// The bytes stay valid until REPLICA_VOTED.
struct replica_vote {
    struct bytes chunks; // of the series, to be appended; may be empty
    struct bytes record; // the new value of VOTE_RECORD_KEY; empty: it stays
    bool needs_space;    // a full disk refuses it
    bool lacks_ttl;      // as in struct block, for the chunks
};

enum replica_severity { SEVERITY_INFO, SEVERITY_WARNING, SEVERITY_ERROR };

struct replica_become {
    struct uuid cluster;
    char cluster_name[NAME_BYTES_MAX + 1];
    uint16_t actor;
    uint64_t clock; // ids go on above it
    // Only if nothing was issued under the actor that this node has, in what the driver has taken
    // from clients neither: from before the identity is written none of that may be any more.
    bool must_be_idle;
    bool is_founding; // the cluster is new
};

struct replica_action {
    enum replica_action_kind kind;
    union {
        struct {
            uint64_t dial;
            struct replica_address address;
        } connect;
        struct {
            link_id link;
            enum peer_refusal refusal; // 0: just close
            struct reason text;
        } drop;
        struct {
            link_id link;
            struct peer_message message; // views are the replica's, valid until the next step
        } send;
        struct replica_record record; // as above
        struct member_event member;   // as above
        struct replica_become become;
        uint64_t counter;
        struct {
            enum replica_severity severity;
            struct reason text;
        } report;
        struct {
            uint64_t token;
            int result;         // 0, or an error
            struct reason text; // what was done, or why not and what to do
        } answer;
        struct {
            uint16_t actor; // of the old strand
            uint64_t above; // events above this counter
            bool is_shared; // other nodes may have stored them again, too
        } reissue;
        struct {
            uint16_t actor;
            uint64_t first;
            uint64_t last;
        } hollow;
        struct peer_lost lost;
        struct replica_vote vote;
        struct {
            uint64_t token; // reported by REPLICA_FOUND
            uint16_t actor;
            uint64_t counter;
        } look_up;
    };
};

// A step gives at most so many; what is left is due at once (replica_deadline is then in the past).
enum { REPLICA_ACTIONS_MAX = 256 };

struct replica_actions {
    struct replica_action items[REPLICA_ACTIONS_MAX];
    uint32_t count;
};

// ERR_MEMORY: nothing was decided, the same event may be given again. `actions` is written anew.
int replica_step(struct replica *replica, const struct replica_event *event,
                 struct replica_actions *actions) MUST_CHECK;

struct instant replica_deadline(const struct replica *replica);

// Aborts unless what is always true between steps is so. For tests.
void replica_check(const struct replica *replica);

// Before REPLICA_START, behind the member events: whether this node can be what it was told to; if
// not, why and what to do. Afterwards it becomes false if a new node finds that its `advertise`
// belongs to another node. The node then joins no cluster, and should stop.
bool replica_may_begin(const struct replica *replica, struct reason *why);

// --- State, between steps ----------------------------------------------------------------------

// Whether chunks of `actor` up to `last`, from that link, may be appended now: the sender is an
// accepted member, was asked for them, the counters come from somewhere, the actor is neither
// fenced nor quarantined, nothing is below its promise. The reason is for the refusal. May raise an
// alarm.
enum replica_verdict {
    VERDICT_APPLY,
    VERDICT_DROP,   // no longer asked for: not an error
    VERDICT_REFUSE, // the link ends with *refusal_out
};
enum replica_verdict replica_may_apply(struct replica *replica, link_id link, uint16_t actor,
                                       uint64_t first, uint64_t last,
                                       enum peer_refusal *refusal_out, struct reason *reason);

// Whether a job from that link may be passed to a client. If its counter is impossible, the alarm
// is raised as for a chunk, and the link must end with REFUSAL_COUNTER.
bool replica_may_relay(struct replica *replica, link_id link, struct event_id job);

// Whether the first chunk of a series, with this TERM, may be appended: numbers must arrive in
// order.
bool replica_may_begin_series(const struct replica *replica, const struct term_event *first);

// Up to which counter chunks of this actor may be sent to others (a strand that forked: its last
// common chunk); UINT64_MAX: all.
uint64_t replica_send_limit(const struct replica *replica, uint16_t actor);

// Whether no member can have got this event from this node. A copy that ends there is of another
// history, even if an empty range leaves no hash to compare.
bool replica_is_unsent(const struct replica *replica, uint16_t actor, uint64_t counter);

// Returns the hash of the chunk that ends at `counter` if the actor is sealed there, else zero.
struct hash128 replica_seal_hash(const struct replica *replica, uint16_t actor, uint64_t counter);

// Whether this node founded its cluster, and nothing has happened there yet: it may give way to the
// cluster of this hello. `other` is NULL before the other node has said hello. A node that was
// given a cluster name and no peers gives way only to a cluster of that name.
bool replica_is_founder(const struct replica *replica, const struct peer_hello *other);

// Whether the sender of this hello is such a founder, and would give way to this node's cluster.
bool replica_takes_founder(const struct replica *replica, const struct peer_hello *hello);

// Whether this node's cluster has or had a member at the address of this dial.
bool replica_expects_member(struct replica *replica, uint64_t dial);

// Whether this node is the leader, and leaves once the driver has finished the requests that it has
// judged. The driver says so with COMMAND_HANDED_OVER.
bool replica_awaits_handover(const struct replica *replica);

// Whether this node may accept produce; if not, why and what to do.
bool replica_may_produce(const struct replica *replica, struct reason *why);

// Why it may not, as a constant text without addresses that follows "this node".
const char *replica_refusal_summary(const struct replica *replica);

// Whether this node has founded its cluster, or has joined it and fetched the events from before.
bool replica_has_caught_up(const struct replica *replica);

// Whether this node has just started and still waits for the other members to answer.
bool replica_is_comparing(const struct replica *replica);

// Whether this node founds a cluster over a backup, and has yet to retire members of that backup.
bool replica_is_restoring(const struct replica *replica);

// Returns a checksum of the heads of all strands, which is never 0. A head's hash covers its chain,
// so nodes with equal logs have equal checksums, whatever each has swept.
uint64_t replica_checksum(const struct replica *replica);

// Everything up to here, in canonical order, is held and nothing can come in between.
uint64_t replica_frontier(const struct replica *replica);

// The member that holds the frontier back, 0: none; for `consume -v` and status.
uint16_t replica_frontier_waits_for(const struct replica *replica);

// The highest counter of this node's own strand that at least one node, two nodes and so on hold,
// itself included.
void replica_held_by(const struct replica *replica, uint64_t held_out[REPLICAS_MAX]);

enum member_state {
    MEMBER_ACTIVE,
    MEMBER_JOINING,  // consents are asked, not yet an event
    MEMBER_RETIRING, // fenced
    MEMBER_GONE,     // retired
};

// Lines of status. Texts are the replica's, valid until the next step.
struct replica_member {
    struct uuid node;
    uint16_t actor;
    enum member_state state;
    const char *address;
    bool is_series; // it has no node
    bool is_self;
    bool is_connected;
    bool is_missing;             // it has no link, and in a large cluster dials to it fail
    link_id link;                // 0: none
    uint64_t run;                // 0: not known
    uint64_t held;               // of its strand, here
    uint64_t claimed;            // the highest anybody has said of its strand
    struct instant behind_since; // held < claimed since then; INSTANT_NEVER: is not
    uint64_t promised;           // counted promise
    link_id source;              // its strand is pulled over this link; 0: from nowhere
    uint64_t seal;               // GONE
    struct hash128 seal_hash;    // of the chunk that ends there
    uint64_t sealed_at;          // the counter of the first event with this seal; 0: none
    uint16_t sealed_by;          // the actor of that event
    bool is_forced;              // a member was left out of its retirement
    bool is_sealed_here;         // this node's own strand has an event that sealed it
    bool spares_events;          // it is linked, and applies no removal to its newest events yet
    bool is_tail_hidden;         // clients must not see its events after the seal
    enum {
        VERIFIED_UNKNOWN,
        VERIFIED_EQUAL,
        VERIFIED_BEHIND,
        VERIFIED_AHEAD,
        VERIFIED_DIVERGED
    } verified;              // its last note against what is held here
    uint64_t diverged_since; // counter; of diverged_actor
    uint16_t diverged_actor;
    const char *server_version; // "" when not known
    uint32_t abilities;         // enum peer_ability, as its last hello said; 0: none came
    // What it holds, by its notes; NULL: it is not connected, or has not said yet.
    const struct version_vector *holds;
};
uint32_t replica_active_count(const struct replica *replica); // nodes that are not gone
uint32_t replica_members_count(const struct replica *replica);
void replica_member_at(const struct replica *replica, uint32_t index,
                       struct replica_member *member_out);

// Members that this node has a link to, each once; newcomers and copies of a node are none.
struct replica_link {
    link_id id;
    struct uuid node;
    uint16_t actor;
    bool is_extra;                     // on trial in a large cluster, and likely to end soon
    bool lags;                         // it says that it is slow to take new events, or takes none
    bool is_full;                      // it says that it takes none
    bool sends_late;                   // it says that its new events wait behind a backlog
    const struct version_vector *held; // what its notes say it holds, valid until the next step;
                                       // NULL: it has not said yet
};
// Returns how many.
uint32_t replica_links(const struct replica *replica, struct replica_link links_out[LINKS_MAX]);

// Whether this node is fetching a backlog over a slow line, which delays other strands too.
bool replica_fetches_slowly(const struct replica *replica);

// Whether it or a linked member is. Requests for events, and their relays, may share that line.
bool replica_sees_slow_line(const struct replica *replica);

// How far events of that actor are taken from others, as some never come; UINT64_MAX: all.
uint64_t replica_takes_up_to(const struct replica *replica, uint16_t actor);

// Whether `held` includes `wanted`, apart from events that never come, such as those behind a seal.
static inline bool replica_vector_includes(const struct replica *replica,
                                           const struct version_vector *held,
                                           const struct version_vector *wanted)
{
    for (uint32_t i = 0; i < wanted->count; i++) {
        const struct version_entry *entry = &wanted->entries[i];
        uint64_t has = version_vector_get(held, entry->actor);
        if (has < entry->counter && has < replica_takes_up_to(replica, entry->actor)) {
            return false;
        }
    }
    return true;
}

// Whether the voter's record still has a copy of events that are in the log. The next write of the
// record drops it, and an erasure must wait for that.
bool replica_vote_copies_log(const struct replica *replica);

// Returns the last id of the slot in the voter's record, or the actor 0 if it has none.
struct event_id replica_vote_end(const struct replica *replica);

// Whether the voter's record has an event of the position, which the log may still lack.
bool replica_vote_has_events(const struct replica *replica, const struct position *position);

// The alarms that stand; the next step may change them.
const struct alarm_set *replica_alarms(const struct replica *replica);

struct replica_counts {
    uint64_t events_applied;
    uint64_t events_duplicate; // came although held
    uint64_t source_changes;
    uint64_t dials;
};
struct replica_counts replica_counts(const struct replica *replica);

// The phase of this node as a member, in words for status: "waiting for 127.0.0.1:3001 to
// answer", "member".
const char *replica_phase(const struct replica *replica);
