// What a node answers and delivers. Views point into the bytes they were decoded from or into
// memory of the sender that stays until it is sent.
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/events/event_id.h"
#include "proto/model/events/version_vector.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/numbered/series_event.h"
#include "proto/model/removal/gone_notice.h"

enum reply_kind {
    REPLY_HELLO = 65,
    REPLY_PONG = 66,
    REPLY_PRODUCED = 67,
    REPLY_SUBSCRIBED = 68,
    REPLY_EVENTS = 69, // to GET, LAST, NEIGHBOR and PAGE: slices
    REPLY_NAMESPACES = 70,
    REPLY_STATUS = 71,
    REPLY_ERROR = 72, // to any request; ends a subscription
    REPLY_CLUSTER = 73,
    REPLY_ATTACHED = 74,
    REPLY_ACKED = 75, // to ACK and NACK
    REPLY_SUBSCRIPTIONS = 76,
    REPLY_ACCESS = 77,
    REPLY_STRAND = 78, // whole chunks back to back
    REPLY_NUMBERED = 79,
    DELIVERY_CHUNKS = 80,          // of a subscription: whole chunks back to back
    DELIVERY_SLICES = 81,          // of a subscription: slices back to back
    DELIVERY_MARK = 82,            // of a subscription: see mark_kind
    DELIVERY_END = 83,             // the subscription's last message
    DELIVERY_ASSIGNED = 84,        // to a consumer of a durable subscription: slices
    DELIVERY_ASSIGNED_CHUNKS = 85, // the same: whole chunks back to back
    REPLY_BARRIER = 86,            // has only the cursor
    REPLY_VERSION = 87,
    REPLY_REMOVED = 88,
    REPLY_RETENTION = 89,
    REPLY_TAKEN = 90, // slices
    REPLY_SETTLED = 91,
    REPLY_PENDING = 92, // slices
    REPLY_TIMERS = 93,
};

// Errors on the wire: frozen numbers, never reused (docs/protocol.md).
enum wire_error {
    WIRE_MALFORMED = 1, // not a message of this protocol: the connection ends
    WIRE_UNKNOWN_MESSAGE = 2,
    WIRE_VERSION = 3,         // no common protocol version: the connection ends
    WIRE_NO_HELLO = 4,        // the first message must be hello: the connection ends
    WIRE_FRAME_TOO_LARGE = 5, // the connection ends
    WIRE_DUPLICATE_ID = 6,    // the request's id is in use
    WIRE_NEEDS_TLS = 7,       // plain text is not accepted there: the connection ends
    WIRE_INVALID_NAMESPACE = 16,
    WIRE_INVALID_GLOB = 17,
    WIRE_INVALID_ID = 18,
    WIRE_INVALID_CURSOR = 19,
    WIRE_INVALID_EVENT = 20,
    WIRE_INVALID_ARGUMENT = 21,
    WIRE_TOO_LARGE = 22, // an event or a produce beyond a limit
    WIRE_NOT_FOUND = 32,
    WIRE_TIMEOUT = 33, // `after` was not reached in time
    WIRE_DISK_FULL = 34,
    WIRE_UNKNOWN_OUTCOME = 35, // the events may or may not have been stored
    WIRE_CORRUPT = 36,         // the named chunk is damaged on this node
    WIRE_SHUTTING_DOWN = 37,
    WIRE_BUSY = 38, // a limit of this connection or node is reached
    WIRE_UNSUPPORTED = 39,
    WIRE_INTERNAL = 40,
    WIRE_NOT_MEMBER = 41,    // this node may not produce (now): the text says why
    WIRE_REFUSED = 42,       // a cluster command cannot be done: the text says why
    WIRE_NOT_IN_FLIGHT = 43, // none of these events is in flight at this consumer
    WIRE_EXISTS = 44,        // there is a durable subscription, or a token, of that name
    WIRE_DENIED = 45,        // the client has no right to it: the text says what to do
    WIRE_NO_LEADER = 46,     // nothing was stored: the client may try again, here or elsewhere
    WIRE_NEEDS_UPGRADE = 47, // the cluster's format is too old: `weir cluster upgrade`
    WIRE_GONE = 48, // events that were asked for are removed; a cursor, if any, is past them
    // Both answer a repeat: this attempt has stored nothing, but an earlier attempt may have.
    WIRE_OUT_OF_REACH = 49, // a later repeat may find out
    WIRE_UNSETTLED = 50,    // no repeat will
};
const char *wire_error_name(enum wire_error error); // "invalid_glob"; never NULL

// Tells apart the cases of one error code. The numbers are frozen too.
enum error_detail {
    DETAIL_NONE = 0,
    DETAIL_NEEDS_TOKEN = 1,         // DENIED: the client has no token
    DETAIL_UNKNOWN_TOKEN = 2,       // DENIED: the node does not know the client's token
    DETAIL_MAYBE_GONE = 3,          // GONE: the node cannot tell whether the reader lost an event
    DETAIL_CONCURRENCY_CHANGED = 4, // BUSY: the subscription is full, and its limit was changed
    DETAIL_FETCHING_KEYS = 5,       // BUSY: the node is asking the issuer for the key of the JWT
};
// Returns a name such as "needs_token", or NULL for DETAIL_NONE and for an unknown number.
const char *error_detail_name(enum error_detail detail);

struct reply_hello {
    uint32_t version;
    struct bytes server_version; // "weir 1.3.0"
    uint32_t features;
    uint16_t actor;
    struct bytes cluster_name;
    struct bytes cluster; // uuid, 16 bytes
    struct bytes node;    // uuid, 16 bytes
    uint64_t data_bytes_max;
    struct bytes formers;     // uuids of the clusters that it was restored from, newest first
    bool may_lack_formers;    // a new member that is catching up cannot tell; `formers` is empty
    uint64_t restore_counter; // the strands of the latest backup end below it; 0: unknown
    bool tells_seals;         // only with `formers`; false without access
    struct bytes seals;       // an encoded cursor for each of `formers`; empty: not known yet
    struct bytes lane_seed;   // with FEATURE_ONCE: 16 random bytes; otherwise empty
};

// What a node says if it is cut off: it reaches no majority of the members. Otherwise both are 0.
struct reach {
    uint32_t reached; // members, itself included; 0 while it cannot serve readers
    uint32_t members;
};

// Bits of reply_produced.remarks. The END of a subscription may have REMARK_MIXED.
enum produce_remark {
    REMARK_NOT_AFTER_PARENT = 1 << 0, // the parent was not here in time
    REMARK_REPLICAS_LATE = 1 << 1,    // fewer nodes than asked for hold it; nothing is undone
    REMARK_MIXED = 1 << 2,            // plain events in a numbered namespace: stored, or skipped
    REMARK_ONE_COPY = 1 << 3,         // no nearby member has confirmed the default second copy
    REMARK_REPEATED = 1 << 4,         // an earlier attempt or request has stored the events
};

struct reply_produced {
    struct event_id first; // the others follow, counter by counter
    uint32_t count;
    uint32_t nodes_durable; // on how many nodes the events are known to be durable
    uint32_t remarks;
};

struct reply_numbered {
    struct produce_verdict verdict;
    uint32_t remarks;     // enum produce_remark
    struct bytes results; // of a request with steps (step_result_at)
};

struct reply_version {
    uint64_t version;  // the namespace's last number, or 0
    bool has_producer; // the named producer has stored events in the namespace
    uint64_t epoch;    // its last epoch
    uint64_t sequence; // the last sequence stored in that epoch
    // These five are 0 unless the request has `tells_length`.
    uint64_t length;  // numbered events that remain; it still counts those of `rm ID` and of a TTL
    uint64_t first;   // the lowest number that `length` counts, or 0
    uint64_t time_ms; // of the last number
    uint64_t deleted_number; // the highest that STEP_DELETE has removed, or 0
    uint64_t deleted_time_ms;
    // The native protocol does not carry the following fields.
    bool is_plain;         // the namespace has events, and none was ever numbered
    uint64_t from_number;  // has_range: the first number at or after `from`, or the version + 1
    uint64_t until_number; // the same for `until`
    uint64_t last_number;  // has_range: no event of the range has a higher number
    uint64_t gone_serial;  // the lookup knew the removals up to this serial
};

enum mark_kind {
    MARK_CAUGHT_UP = 1, // everything the node held when the subscription started is delivered
    MARK_HEARTBEAT = 2,
    MARK_PROGRESS = 3, // a long stretch without a match was passed
    MARK_FRONTIER = 4, // everything up to the mark's id is delivered, nothing can come in between
    MARK_WAITING = 5,  // stable order waits; the mark's id names the member by its actor
    MARK_MOVED = 6,    // another node coordinates: what is in flight may come again
    MARK_GONE = 7,     // events that the subscription has not delivered may be removed or lost
    MARK_SAFE = 8,     // the subscription is not inside any produce or slot
};

enum end_reason {
    END_REACHED = 1,  // the end position or the limit
    END_STOPPED = 2,  // the client asked
    END_SHUTDOWN = 3, // the node stops; resume elsewhere, or here later
    END_DELETED = 4,  // the durable subscription was deleted
};

struct reply_status {
    struct bytes version;
    uint64_t uptime_ms;
    struct bytes cluster_name;
    struct bytes cluster;
    struct bytes node;
    uint16_t actor;
    uint64_t events;
    uint64_t bytes;
    uint64_t namespaces;
    uint64_t connections;
    uint64_t subscriptions;
    uint64_t memory_bytes;
    uint64_t disk_used_bytes;
    uint64_t disk_free_bytes;
    uint64_t index_behind;
    struct bytes alarms;       // "code: text" lines (alarm.h)
    uint32_t format;           // of the cluster (format.h); 0: not said
    uint64_t log_bytes;        // the log's files; 0: this and the rest are not said
    uint64_t removals_pending; // removals that wait to be swept
    uint64_t compaction_bytes; // swept, and waiting to leave the files
    bool has_user_counts;      // false: the token may not see them
    uint64_t user_events;      // `events` and `namespaces` without weir's own
    uint64_t user_namespaces;
    struct bytes missing_removals; // a cursor as text, or empty; only with `has_user_counts`
    uint64_t resident_bytes;       // of the process; 0: unknown. Only with `has_user_counts`
    bool has_traffic;              // only with `has_user_counts`
    uint64_t events_received;      // since the start, over all protocols
    uint64_t events_sent;
    uint64_t devices; // the connections of MQTT; only with `has_traffic`
};

struct reply_cluster {
    struct bytes cluster_name;
    struct bytes cluster; // uuid
    struct bytes node;    // uuid
    uint16_t actor;       // 0: none yet
    struct bytes phase;   // "member"
    bool may_produce;
    struct bytes why_not; // empty: it may
    uint64_t frontier;
    uint16_t waits_for; // the member that holds the frontier back; 0: none
    uint64_t events_applied;
    uint64_t events_duplicate;
    uint64_t damaged_chunks;
    uint64_t repaired_chunks;
    uint64_t scrub_checked;
    uint64_t scrub_total;
    struct bytes text;    // what a command did; VERIFY: the verdict
    struct bytes members; // cluster rows (cluster_row.h)
    struct bytes alarms;  // "code: text" lines
    uint32_t format;      // format.h; 0: this and the rest are not said
    uint16_t leader;      // of numbered produces; 0: the node knows none
    uint16_t voters[VOTERS_MAX];
    uint32_t voters_count;
    uint64_t checksum;          // VERIFY: of the node's log; 0: none
    struct bytes member_alarms; // see cluster_alarms_find
    struct bytes why_no_leader; // empty: there is a leader, or one is chosen when it is needed
};

struct reply_attached {
    struct event_id generation; // of the event that made the subscription what it is
    bool is_created;            // by this request
    struct bytes remark;        // for people; "it exists already: ..."
    struct bytes coordinator;   // uuid of the node that hands out the events
};

struct reply_access {
    struct bytes text;  // for people: what was done, and which members know it; SOCKET: its path
    struct bytes token; // ADD: the new one, TOKEN_LENGTH bytes, shown only once; else empty
    bool is_on;
    bool has_unreached; // some members lack the change so far; not on the wire
    struct bytes rows;  // LIST: back to back, each with its length before it (4 bytes, big-endian):
                        // an event that grants the token (access_event.h), without the hash
                        // CLIENTS: see client_row.h; SESSIONS: session_row.h
};

// The events that a removal or a policy takes, counted before it takes them.
struct removal_count {
    uint64_t events;
    uint64_t bytes;   // uncompressed
    bool is_at_least; // the count was cut short
};

struct reply_removed {
    struct removal_count count;
    struct bytes text;      // for people; may be empty
    struct bytes unreached; // actors of members that may lack the removal, 2 bytes each, big-endian
    struct event_id id;     // of the removal's own event; none after a dry run
    uint64_t timers;        // waiting timers of the namespace, which go with it
};

struct reply_retention {
    struct removal_count count; // SET
    struct bytes text;          // for people; may be empty
    struct bytes rows;          // LIST: policies back to back (policy_next)
    struct bytes unreached;     // as in reply_removed: they may follow the replaced policy
    bool has_unreached;         // as in reply_access
};

// The lease of an event is {generation, holder, the event's id}.
struct reply_taken {
    struct event_id generation;
    uint64_t holder;
    uint32_t ack_wait_ms;    // the time until the first of these leases ends
    uint32_t retry_delay_ms; // of the subscription; not on the wire
    struct bytes attempts;   // for each slice 4 bytes, big-endian: the attempt of its events
    struct gone_notice gone; // the names are empty if there is no notice
    struct bytes slices;     // a session's item has them in its block, which is NULL without events
};

// Unused fields are zero. An id is also zero if no such event exists.
struct reply_pending {
    // SUMMARY: the pending events. ACK, DELETE_HOLDER: the events that are done by the request.
    // ADD_HOLDER: 1 if the holder is new.
    uint64_t count;
    struct event_number first; // SUMMARY: the lowest and the highest pending event
    struct event_number last;
    struct event_number delivered; // SUMMARY: the highest event that this coordinator handed out
    // SUMMARY: the event that a TAKE would get. With a range: the pending event at which a limit
    // has ended the search.
    struct event_number next;
    struct bytes rows;   // pending_row_next; the holders, or the listed or claimed events
    struct bytes slices; // RESEND, CLAIM, CLAIM_RANGE: as in reply_taken, instead of rows
};

struct reply {
    uint32_t kind;       // enum reply_kind
    uint64_t id;         // of the request or subscription
    struct bytes cursor; // the node's, or the subscription's (MARK, END, SUBSCRIBED, ATTACHED),
                         // encoded; empty on deliveries of events
    // SUBSCRIBED, MARK, END: belongs to the cursor, and to all later ones (accounted.h). It is
    // empty if the cursor needs none. An error WIRE_GONE has it too, but not on the wire.
    struct bytes accounted;
    union {
        struct reply_hello hello;
        struct reach reach; // PONG
        struct reply_produced produced;
        struct reply_numbered numbered;
        struct reply_version version;
        struct bytes events; // EVENTS, STRAND, CHUNKS, SLICES
        struct {
            struct bytes rows;     // namespace rows (namespace_row.h)
            struct bytes versions; // of these rows (namespace_version_next); empty: all are 0
            struct bytes flags;    // of these rows (namespace_flags_next); empty: all are 0
            bool more;
        } namespaces;
        struct reply_status status;
        struct reply_cluster cluster_status;
        struct reply_attached attached;
        struct reply_access access;
        struct reply_removed removed;
        struct reply_retention retention;
        struct reply_taken taken;
        struct reply_pending pending;
        struct {
            struct bytes rows; // timer_row_next
            struct bytes next; // LIST: `from` of the next page; empty after the last
        } timers;
        struct {
            struct bytes outcomes; // for each lease one byte: enum lease_outcome
        } settled;
        struct {
            struct bytes entries; // the request named none: what its token may read, one a line;
                                  // empty: everything
            // A cursor, encoded, or empty. These events come in canonical order, so a client that
            // gets an event has passed all of them with a lower counter.
            struct bytes replayed;
        } subscribed;
        struct {
            uint64_t count; // events that are done by it, or will come again
        } acked;
        struct {
            struct bytes text; // for people: what was done
            bool more;
            struct bytes rows;       // subscription rows (subscription_row.h)
            struct bytes consumers;  // SHOW: of the one that is shown; empty: none, or not known
            struct gone_notice gone; // SHOW: its last notice; the names are empty if it had none
        } subscriptions;
        struct {
            uint32_t attempt;    // 1: they come for the first time
            struct bytes slices; // ASSIGNED_CHUNKS: chunks
        } assigned;
        struct {
            uint32_t code; // enum wire_error
            struct bytes text;
            uint32_t detail;             // enum error_detail
            struct number_range numbers; // GONE: as in gone_notice; not on the wire
            bool has_part;               // the error concerns one part of a transaction,
            uint32_t part;               // which has this index
            // WIRE_GONE: with `accounted`, it is past the removed events. It may be empty, and the
            // native protocol does not carry it.
            struct bytes resume_cursor;
        } error;
        struct {
            uint32_t kind;           // enum mark_kind
            uint64_t passed;         // events looked at so far, for progress
            struct event_id at;      // FRONTIER, WAITING
            struct gone_notice gone; // GONE
            // Stable order: a cursor, encoded, or empty. A client that gets an event has passed all
            // events of this cursor that precede it.
            struct bytes round;
        } mark;
        struct {
            uint32_t reason;    // enum end_reason
            uint64_t delivered; // events
            uint32_t remarks;
        } end;
    };
};

// Returns the events of a TAKEN or PENDING, and nothing for another reply.
static inline struct bytes reply_leased_slices(const struct reply *reply)
{
    if (reply->kind == REPLY_PENDING) {
        return reply->pending.slices;
    }
    return reply->kind == REPLY_TAKEN ? reply->taken.slices : bytes_of(NULL, 0);
}
