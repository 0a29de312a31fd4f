// What members of a cluster say to each other. Values whose views point into the bytes they were
// decoded from, or into memory of the sender that stays until it is sent
// (docs/internals/peer-protocol.md; docs/internals/replication.md says what they are for).
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/hash.h"
#include "proto/base/limits.h"
#include "proto/model/cluster/format.h"
#include "proto/model/cluster/uuid.h"
#include "proto/model/events/event_id.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/numbered/series_event.h"
#include "proto/model/requests/produce_tag.h"

enum peer_message_kind {
    PEER_HELLO = 96,    // first, from the dialer, then from the other side
    PEER_PROOF = 97,    // second: the sender knows the cluster secret
    PEER_NOTE = 98,     // what the sender holds
    PEER_PROMISES = 99, //
    PEER_MEMBERS = 100, // who there is, where, and which run
    PEER_PULL = 101,    // send me this actor from there on
    PEER_UNPULL = 102,  // no more of it
    PEER_CREDIT = 103,  // so many bytes more; and what is durable here
    PEER_CHUNKS = 104,  // whole chunks of one actor, ending complete
    PEER_HEARTBEAT = 105,
    PEER_ASK = 106,       // a question that is answered once
    PEER_ANSWER = 107,    //
    PEER_REFUSE = 108,    // why the connection ends
    PEER_FORWARD = 109,   // a client's request, to the node that coordinates a group
    PEER_FORWARDED = 110, // what that node says to the client
    PEER_FORWARD_END = 111,
    PEER_LOST = 112, // instead of chunks: the cluster has given them up, and the sender lacks them
    PEER_VOTING = 113,   // between the voters of a series
    PEER_NUMBERED = 114, // a numbered produce or a barrier, to the leader
    PEER_JUDGED = 115,   // the leader's answer
    PEER_REMOVALS = 116, // which removals explain the holes in the chunks that follow
    PEER_POLICIES = 117, // the sender's retention policies, or a receipt for the receiver's
    PEER_CAUSES = 118,   // the possible causes of the events that follow
    PEER_SHOWN = 119,    // the events that the sender shows
    PEER_TAG = 120,      // has the receiver stored this produce? If not, it never may
    PEER_TAG_ANSWER = 121,
};

// The two versions do not differ. A later release can refuse the nodes that lack 2 by number.
enum { PEER_VERSION_MIN = 1, PEER_VERSION_MAX = 2 };

// Bits of a hello.
enum peer_ability {
    // Every node announces all of these, and requires them. The last release looks for each bit:
    // without bit 15, for example, it silently sends no causes.
    PEER_ABILITIES = 0x2fbf7,
    PEER_ENCRYPTS = 1 << 3, // the link is encrypted if both sides announce it
    // The dialer's cluster has or had a member at the dialled address.
    PEER_EXPECTS_MEMBER = 1 << 16,
    PEER_READS_NEXT_FORMAT = 1 << 18, // FORMAT_NEXT
    // CAUSES concerns only the strand of the next message, and the node knows SHOWN.
    PEER_CAUSES_BY_STRAND = 1 << 19,
    // An unused series raises no alarm at the node, and does not hinder its retirements.
    PEER_KNOWS_UNUSED_SERIES = 1 << 20,
    PEER_KNOWS_TAGS = 1 << 21, // and answers ASK_ECHO
};

// The highest format of a cluster that a node with these abilities reads.
static inline uint32_t peer_format_max(uint32_t abilities)
{
    return abilities & PEER_READS_NEXT_FORMAT ? FORMAT_NEXT : FORMAT_RELEASED;
}

// One start of a node. A run that is the successor of another names it in its history.
struct run {
    uint64_t number; // 1 for the first start
    uint64_t random;
};

struct peer_hello {
    uint32_t version_min;
    uint32_t version_max;
    uint32_t abilities;
    struct bytes server_version; // "weir 1.3.0"
    struct bytes cluster_name;
    struct uuid cluster; // zero: none yet
    struct uuid node;
    uint16_t actor;      // 0: none yet
    uint16_t wanted;     // the actor that the operator named; 0: any. Only without an actor
    bool is_founder;     // its cluster has no other member and it never issued an id
    uint64_t run_number; // see struct run
    uint64_t runs[RUNS_REMEMBERED_MAX]; // randoms: of this run, of the one before, ...
    uint32_t runs_count;                // at least 1
    struct bytes address;               // where it can be dialled: "host:port"; empty: nowhere
    uint8_t nonce[32];                  // for the other side's proof
    struct uuid access_on;              // the ON by which clients need a token; zeros: they do not
    struct bytes access_held;           // while they do: a vector of the events of access held
    uint32_t format;                    // of its cluster; 0 means FORMAT_FIRST
};

// HMAC-SHA-256 with the cluster secret over a label, the role of the sender, both hellos as they
// were on the wire (the dialer's first), and what an encrypted link is bound to. Without a secret
// it is empty.
struct peer_proof {
    struct bytes mac; // 0 or 32 bytes
};

struct note_entry {
    uint16_t actor;
    uint64_t counter;    // everything of the actor up to here is held, durably
    struct hash128 hash; // of the chunk that ends there
};

enum peer_note_flag {
    NOTE_WHOLE = 1 << 0,         // actors that are not named: nothing is held of them
    NOTE_STABLE_WANTED = 1 << 1, // someone at or behind the sender reads in stable order
    NOTE_BEHIND = 1 << 2,        // the sender's fitness; see replication/fitness.h
    NOTE_CANNOT_STORE = 1 << 3,
    NOTE_SPARES_EVENTS = 1 << 4,  // removals do not take the sender's unconfirmed events yet
    NOTE_LAGS = 1 << 5,           // it is slow to take new events, so produces need not wait for it
    NOTE_SENDS_LATE = 1 << 6,     // its new events wait behind a lasting backlog
    NOTE_FAR_BEHIND = 1 << 7,     // it has lacked the events of a majority for seconds
    NOTE_FETCHES_SLOWLY = 1 << 8, // a backlog is coming to it over a slow line
    NOTE_FEEDS_SLOW_LINE = 1 << 9, // it sends to a member that fetches slowly
};

struct peer_note {
    uint32_t flags;
    const struct note_entry *entries; // sorted by actor
    uint32_t count;
};

// "I will never again issue a counter up to `counter`, and my strand up to it ends at `head`."
struct promise {
    uint16_t actor;
    uint64_t counter;
    uint64_t head;
};

struct peer_promises {
    const struct promise *entries; // sorted by actor
    uint32_t count;
};

// Gossip about a member. It affects only links, runs and waits; events decide who is a member.
struct member_note {
    struct uuid node;
    uint16_t actor;
    struct run run;    // the newest that is known
    bool is_reachable; // the sender has a link to it
    struct bytes address;
    bool sends_late; // it has told the sender NOTE_SENDS_LATE
};

struct peer_members {
    const struct member_note *entries;
    uint32_t count;
};

struct peer_pull {
    uint16_t actor;
    uint64_t from;       // what the asking side holds of it; 0: nothing
    struct hash128 hash; // of the chunk that ends there; zero when from is 0
};

struct peer_unpull {
    uint16_t actor;
};

struct peer_credit {
    uint64_t bytes; // more to send; may be 0
    uint16_t actor; // 0: none; else everything of it up to counter is durable at the sender
    uint64_t counter;
};

struct peer_chunks {
    uint16_t actor;
    struct bytes chunks; // back to back; sent separately behind the head
};

struct peer_lost {
    uint16_t actor;
    uint64_t first;
    uint64_t last;
    struct hash128 hash; // of the chunk that ended there: the next one names it
};

struct peer_policies {
    uint64_t serial;      // of `changes`; it grows while the sender runs. 0: only a receipt
    uint64_t receipt;     // the receiver's serial whose changes the sender has saved, or 0
    struct bytes changes; // the newest of each pattern, back to back (policy_next_change)
};

enum voting_step {
    VOTING_STATUS = 0,  // to every member, when it changes: which voter this is, whether it leads
    VOTING_PREPARE = 1, // a candidate asks for a promise
    VOTING_ACCEPT = 2,  // a leader begins a round
    VOTING_VOTE = 3,    // answers PREPARE and ACCEPT
};

enum voting_flag {
    VOTING_GRANTED = 1 << 0,    // VOTE
    VOTING_ABLE = 1 << 1,       // STATUS: the sender can vote in this series now
    VOTING_DISK_FULL = 1 << 2,  // STATUS
    VOTING_LACKS_ROWS = 1 << 3, // STATUS: the sender cannot judge requests
    VOTING_DISK_SLOW = 1 << 6,  // STATUS: its latest vote took long to write
    VOTING_BACKLOG = 1 << 7,    // STATUS: it has many events to send or to fetch
};

struct peer_voting {
    enum voting_step step;
    uint16_t series;      // STATUS: 0 if the sender knows no open series
    uint32_t flags;       // enum voting_flag
    uint64_t incarnation; // STATUS, VOTE: the sender's
    struct ballot ballot; // STATUS: the ballot with which the sender leads, if it does
    uint64_t serial;      // of the round; a VOTE repeats it
    uint64_t head;        // PREPARE, ACCEPT: the slot follows this head; VOTE: the sender's head
    struct hash128 hash;  // PREPARE, ACCEPT: of the chunk that ends at the head
    struct ballot other;  // VOTE: the ballot that accepted `slot`, or the higher one that refuses
    struct bytes slot;    // ACCEPT, VOTE to a PREPARE: whole chunks; may be empty
};

enum peer_numbered_flag {
    NUMBERED_BARRIER = 1 << 0,   // it has no conditions and no events
    NUMBERED_CHAINED = 1 << 1,   // it is not judged after a chained request has failed
    NUMBERED_NEW_CHAIN = 1 << 2, // all earlier requests are answered, and their failures forgotten
};

struct peer_numbered {
    uint64_t token;       // unique on this link
    uint32_t flags;       // enum peer_numbered_flag
    struct ballot ballot; // of the term that is to judge it
    uint64_t clock;       // the new ids lie above this counter
    struct produce_conditions conditions;
    uint32_t events_count;
    struct bytes events; // not validated yet
    struct bytes steps;  // as in request_numbered
};

struct peer_judged {
    uint64_t token;
    uint32_t error;       // enum wire_error; 0: the head and the verdict hold
    struct bytes text;    // of the error
    struct event_id head; // the asking node answers once its log holds this id
    struct produce_verdict verdict;
    struct bytes results; // of the steps
};

enum peer_ask_kind {
    ASK_ADMIT = 1,   // a newcomer wants to become a member: actor (0: any), node, address
    ASK_CONSENT = 2, // may `node` become `actor`?
    ASK_JOINED = 3,  // the newcomer: my identity with `actor` is on my disk, make it an event
    ASK_HEAD = 4,    // what do you hold of `actor`, and what did it promise?
    ASK_FENCE = 5,   // apply no more of `actor`, durably, and tell its head
    ASK_CHUNK = 6,   // the chunk of `actor` that begins at `counter`, to replace a damaged one
    ASK_NOTE = 7,    // your whole note, now
    ASK_RETIRE = 8,  // a member that leaves: retire me
    ASK_HOLDS = 9,   // do you hold `actor` up to `counter`? With `node`: may it be retired?
    ASK_SERIES = 10, // may `actor` become the next series? The answer's counter is an incarnation
    ASK_COUNTS = 11, // how many users' events has each strand left?
    ASK_ECHO = 12,   // answer at once: it measures the round trip
};

struct peer_ask {
    uint64_t token; // the asking side's; unique among its open questions on this link
    enum peer_ask_kind kind;
    uint16_t actor;
    uint64_t counter;
    struct uuid node;
    struct bytes address;
};

enum peer_answer_result {
    ANSWER_OK = 0,
    ANSWER_REFUSED = 1, // text says why
    ANSWER_LATER = 2,   // cannot now: ask again
};

struct peer_answer {
    uint64_t token;
    enum peer_answer_result result;
    uint16_t actor;      // ADMIT: the one handed out
    uint64_t counter;    // HEAD, FENCE: last counter held; ADMIT: where the newcomer's clock starts
    struct hash128 hash; // HEAD, FENCE: of the chunk that ends there; zero inside an empty range
    uint64_t promised;   // HEAD: the highest promise of the actor that is remembered
    struct uuid cluster; // ADMIT
    struct bytes text;   // why it is refused; ADMIT: the cluster's name
    struct bytes chunk;  // CHUNK: it; COUNTS: two vectors, the heads and the counts
    uint64_t swept_first; // HEAD: the start of the empty range around `counter`, or 0
    bool is_ticking;      // HEAD: the sender has ended its start, so its tick is the present one
};

// One channel is one consumer, from its ATTACH on. Its number is chosen by the side that forwards
// and is unique among the channels that it has open on this link; the other side's are others.
struct peer_forward {
    uint64_t channel;
    struct bytes message; // as in a frame of a client, without the length; FORWARDED: to a client
};

struct peer_forward_end {
    uint64_t channel;
    bool is_senders; // of the side that sends this; else of the other
    // Of the sender: ranges of ids, as those of a NACK, that were assigned on it and did not go to
    // the client. They are checked where they are read.
    struct bytes untaken;
    // Of the sender: how its consumer went, as in enum group_farewell; what is unknown is 0, lost.
    uint32_t farewell;
    // Of the sender: how many events were received on it. FORWARD_RECEIVED_UNKNOWN: it did not say.
    uint64_t received;
};
#define FORWARD_RECEIVED_UNKNOWN UINT64_MAX

enum peer_refusal {
    REFUSAL_MALFORMED = 1,
    REFUSAL_VERSION = 2,   // no common protocol version
    REFUSAL_CLUSTER = 3,   // another cluster
    REFUSAL_SECRET = 4,    // failed authentication
    REFUSAL_ACTOR = 5,     // the actor belongs to another node
    REFUSAL_SELF = 6,      // it is myself
    REFUSAL_DUPLICATE = 7, // there is a connection already
    REFUSAL_RETIRED = 8,   //
    REFUSAL_COUNTER = 9,   // a counter from nowhere (docs/alarms.md)
    REFUSAL_FULL = 10,     // as many links as there may be
    REFUSAL_ADDRESS = 11,  // no secret is set, and the other side is not on this machine
    REFUSAL_SHUTDOWN = 12, //
    REFUSAL_PROTOCOL = 13, // a message that was not asked for, or out of turn
};
const char *peer_refusal_name(enum peer_refusal refusal); // "another_cluster"; never NULL

struct peer_refuse {
    uint32_t code; // enum peer_refusal
    struct bytes text;
};

struct peer_heartbeat {
    uint64_t wall_ms; // the sender's clock, since 1970; 0 if it is not told
    // Replace those of the hello, unless `access_on` is zeros.
    struct uuid access_on;
    struct bytes access_held;
    bool has_alarms;      // false: the last ones still stand
    struct bytes alarms;  // all alarms of the sender, as "code: text" lines
    uint64_t pace;        // with alarms: the bytes a second to which to slow producers, or 0
    bool is_low_on_space; // with alarms: transient events must be short-lived
};
enum { PEER_ALARMS_BYTES_MAX = 128 * 1024 }; // more than a node's sets of alarms can hold

struct peer_shown {
    bool asks; // for the receiver's SHOWN
    // Three encoded vectors: the visible events, those of their causes that may not be visible,
    // and, in a link's first SHOWN, the events that the sender may have forwarded as jobs.
    struct bytes vectors;
};

struct peer_tag {
    uint64_t token;
    struct lane_attempt attempt;
    uint32_t age_ms;
    uint64_t digest; // see produce_digest
};

struct peer_tag_answer {
    uint64_t token;
    enum tag_verdict verdict;
    struct event_id first; // FOUND
    uint32_t count;        // FOUND: of the events, at least 1
};

struct peer_message {
    enum peer_message_kind kind;
    union {
        struct peer_hello hello;
        struct peer_proof proof;
        struct peer_note note;
        struct peer_promises promises;
        struct peer_members members;
        struct peer_pull pull;
        struct peer_unpull unpull;
        struct peer_credit credit;
        struct peer_chunks chunks;
        struct peer_heartbeat heartbeat;
        struct peer_ask ask;
        struct peer_answer answer;
        struct peer_refuse refuse;
        struct peer_forward forward; // FORWARDED, too
        struct peer_forward_end forward_end;
        struct peer_lost lost;
        struct peer_voting voting;
        struct peer_numbered numbered;
        struct peer_judged judged;
        struct bytes vector; // REMOVALS, CAUSES: encoded; it raises earlier vectors
        struct peer_shown shown;
        struct peer_policies policies;
        struct peer_tag tag;
        struct peer_tag_answer tag_answer;
    };
};
