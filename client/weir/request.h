// Requests: questions to a node, and actions on its cluster.
//
// Each request goes to the node that is connected and has one result, which is a notice
// (WEIR_NOTICE_RESULT) unless it is waited for. Results arrive in any order. No connection is
// needed yet, and if one is lost, requests that only read are sent to the next node. An action on
// the cluster is meant for the connected node, and is never repeated.
//
// After a change of node, the first read or subscription waits until that node has this client's
// last write. After a quarter of the node's `cluster_timeout`, it is served without that write.
#pragma once

#include "client.h"
#include "outcomes.h"
#include "values.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct weir_request_options {
    size_t size;
    const char *const *patterns; // last, neighbor: only events that match any of these
    size_t patterns_count;       // or have one of the names; both together at most 64;
    const char *const *names;    // none: all events but those of weir
    size_t names_count;
    const char *after; // cursor that the node must have reached; NULL: none. Ignored by cluster,
                       // status and ping
    uint32_t after_timeout_ms; // if it takes longer, the result is WEIR_ERR_TIMEOUT; 0: the
                               // default of the node (1 s)
    void *context;             // passed back with the result
    bool never_moves; // if the node is not ready for the request, fail instead of leaving the node
};

// For all requests: `options` may be NULL; *ticket_out (may be NULL) identifies the result and is
// never 0. Arguments are copied. WEIR_ERR_INVALID (a pattern, name or cursor is not valid, see
// weir_reason_text), WEIR_ERR_LIMIT; WEIR_ERR_BUSY: 1,024 requests have no result yet, or one that
// was not taken; WEIR_ERR_UNSUPPORTED, WEIR_ERR_MEMORY; or the error with which this client ended.

// Checks that the node answers.
WEIR_API int weir_ping(struct weir *weir, const struct weir_request_options *options,
                       uint64_t *ticket_out) WEIR_MUST_CHECK;

// Gets the event with this id, if it exists. WEIR_ERR_INVALID: the id is zeros.
WEIR_API int weir_get(struct weir *weir, struct weir_id id,
                      const struct weir_request_options *options,
                      uint64_t *ticket_out) WEIR_MUST_CHECK;

// Gets the last matching events, at most `events_max` (1 to 65,536), in canonical order.
WEIR_API int weir_last(struct weir *weir, uint32_t events_max,
                       const struct weir_request_options *options,
                       uint64_t *ticket_out) WEIR_MUST_CHECK;

// Gets the numbered events of a namespace with the last `events_max` (1 to 65,536) numbers up to
// `last`, lowest first. `last` 0, or above the version, means the version. Of more than 16 MiB the
// lowest numbers are left out. To read backwards, ask again up to the number before the first.
WEIR_API int weir_page(struct weir *weir, const char *name, uint64_t last, uint32_t events_max,
                       const struct weir_request_options *options,
                       uint64_t *ticket_out) WEIR_MUST_CHECK;

enum weir_neighbor {
    WEIR_NEIGHBOR_FIRST = 0, // of all events; the id is ignored
    WEIR_NEIGHBOR_NEXT = 1,
    WEIR_NEIGHBOR_PREVIOUS = 2,
};

// Gets the matching event next to this id, if there is one. The id itself need not exist.
WEIR_API int weir_neighbor(struct weir *weir, enum weir_neighbor which, struct weir_id id,
                           const struct weir_request_options *options,
                           uint64_t *ticket_out) WEIR_MUST_CHECK;

// Lists a page of the namespaces that match `pattern` (NULL: all), in byte order, starting after
// `after_name` (empty: at the first), with at most `rows_max` rows (0: the node decides). If the
// result has more, ask again with its last name.
WEIR_API int weir_namespaces(struct weir *weir, const char *pattern, struct weir_bytes after_name,
                             uint32_t rows_max, const struct weir_request_options *options,
                             uint64_t *ticket_out) WEIR_MUST_CHECK;

// Waits for a round of the cluster's leader, and stores nothing. The node then has every numbered
// event that was acknowledged before this call, so reads are linearizable. Pass weir_result_cursor
// as their `after`, in case the client moves to another node. The result is WEIR_ERR_BUSY if no
// node has a leader, and WEIR_ERR_UNSUPPORTED if the node or the cluster needs an upgrade.
WEIR_API int weir_barrier(struct weir *weir, const struct weir_request_options *options,
                          uint64_t *ticket_out) WEIR_MUST_CHECK;

// Asks for the version of a namespace, and for the state of a producer in it (NULL: none). The node
// answers from its own log, which may lag: see weir_barrier.
WEIR_API int weir_namespace_version(struct weir *weir, const char *name, const char *producer,
                                    const struct weir_request_options *options,
                                    uint64_t *ticket_out) WEIR_MUST_CHECK;

// Asks for the state of the node and how much it stores.
WEIR_API int weir_status(struct weir *weir, const struct weir_request_options *options,
                         uint64_t *ticket_out) WEIR_MUST_CHECK;

enum weir_cluster_kind {
    WEIR_CLUSTER_STATUS = 0,  // what the node knows about its cluster
    WEIR_CLUSTER_VERIFY = 1,  // the same, and whether all members have the same events
    WEIR_CLUSTER_RETIRE = 2,  // `actor` is gone for good: nobody waits for it any more
    WEIR_CLUSTER_LEAVE = 3,   // this node leaves its cluster in an orderly way
    WEIR_CLUSTER_RESCUE = 4,  // this node, which is fenced, forked or copied, gets a new actor
    WEIR_CLUSTER_LOST = 5,    // there is no copy left of `actor`'s events `first` to `last`
    WEIR_CLUSTER_FORGIVE = 6, // accept `actor` again, although its counter came from nowhere
    WEIR_CLUSTER_UPGRADE = 7, // to the newest format, for good; safe to repeat
};

struct weir_cluster_action {
    size_t size;
    enum weir_cluster_kind kind;
    uint16_t actor;
    uint64_t first;
    uint64_t last;
    bool is_forced; // RETIRE, RESCUE: even if some members cannot be asked
};

// Asks about the cluster, or tells the connected node to do something, which may take as long as
// other nodes need; see docs/operations.md. STATUS and VERIFY only read. The others are not
// repeated and need a connection (without one: WEIR_ERR_CLOSED). Their result is WEIR_ERR_CLOSED
// if the connection was lost before the action was sent, WEIR_ERR_UNKNOWN if it was lost before the
// answer, and WEIR_ERR_DENIED if the node refuses.
WEIR_API int weir_cluster(struct weir *weir, const struct weir_cluster_action *action,
                          const struct weir_request_options *options,
                          uint64_t *ticket_out) WEIR_MUST_CHECK;

// Gets events of an actor as nodes store them, about 1 MiB at a time: chunks, which
// docs/protocol.md describes. `after`: the last counter of the chunk after which to start, or 0 for
// the actor's first chunk. Ask again with the last counter of what came, until nothing comes. Only
// for administrators, as weir_access. WEIR_ERR_NOT_FOUND: the node has no chunk that ends with
// `after`.
WEIR_API int weir_strand(struct weir *weir, uint16_t actor, uint64_t after,
                         const struct weir_request_options *options,
                         uint64_t *ticket_out) WEIR_MUST_CHECK;

enum weir_result_kind {
    WEIR_RESULT_PONG = 1,
    WEIR_RESULT_EVENTS = 2, // get, last, page, neighbor: weir_result_event
    WEIR_RESULT_NAMESPACES = 3,
    WEIR_RESULT_STATUS = 4,
    WEIR_RESULT_CLUSTER = 5,
    WEIR_RESULT_SUBSCRIPTIONS = 6, // weir_result_subscription
    WEIR_RESULT_ACCESS = 7,        // weir_result_token
    WEIR_RESULT_STRAND = 8,
    WEIR_RESULT_BARRIER = 9,
    WEIR_RESULT_VERSION = 10,
    WEIR_RESULT_REMOVED = 11,   // weir_result_unreached
    WEIR_RESULT_RETENTION = 12, // weir_result_policy
    WEIR_RESULT_TIMERS = 13,    // weir_result_timer
};

struct weir_node_status {
    struct weir_bytes version; // "2.0.0"
    uint64_t uptime_ms;
    struct weir_bytes cluster_name;
    const char *cluster; // uuid
    const char *node;    // uuid
    uint16_t actor;      // 0: none yet
    uint64_t events;
    uint64_t bytes; // size of these events, uncompressed
    uint64_t namespaces;
    uint64_t connections;
    uint64_t subscriptions;
    uint64_t memory_bytes; // of the log's caches and buffers
    uint64_t disk_used_bytes;
    uint64_t disk_free_bytes;
    uint64_t index_behind;     // events that are not in the index of namespaces yet
    uint32_t format;           // of its cluster; `weir cluster upgrade` raises it
    uint64_t log_bytes;        // size of the log's files
    uint64_t removals_pending; // removals that wait to be swept
    uint64_t compaction_bytes; // swept, and waiting to leave the files
    bool has_user_counts;      // false: the token may not see them
    uint64_t user_events;      // `events` and `namespaces` without weir's own
    uint64_t user_namespaces;
    // Usually empty. Otherwise the node lacks removed events, and the removals that took them: this
    // cursor covers those removals.
    struct weir_bytes missing_removals;
    uint64_t resident_bytes;  // of the whole process
    bool has_traffic;         // false if the token may not see the next two
    uint64_t events_received; // since the start of the node, from clients and members
    uint64_t events_sent;
    uint64_t devices; // the connections of MQTT, among `connections`
};

struct weir_cluster_status {
    struct weir_bytes cluster_name;
    const char *cluster; // uuid
    const char *node;    // uuid
    uint16_t actor;      // 0: none yet
    struct weir_bytes phase;
    bool may_produce;
    struct weir_bytes why_not; // why it cannot accept events; empty: it can
    uint64_t frontier;
    uint16_t waits_for;        // the member that holds back the frontier; 0: none
    uint64_t events_applied;   // from other nodes
    uint64_t events_duplicate; // received more than once
    uint64_t damaged_chunks;
    uint64_t repaired_chunks;
    uint64_t scrub_checked; // out of scrub_total chunks
    uint64_t scrub_total;
    struct weir_bytes text; // for people: what an action did, or what VERIFY found
    uint32_t format;        // 1, or 2 with numbered events
    uint16_t leader;        // the actor that numbers events; 0: this node knows none
    const uint16_t *voters; // their actors; none until they are chosen
    size_t voters_count;
    uint64_t checksum; // VERIFY: equal on nodes with equal logs
    // Why numbered produces and linearizable reads fail at this node. Empty: they have a leader or
    // will get one.
    struct weir_bytes why_no_leader;
};

struct weir_access_answer; // see weir/access.h
struct weir_removed;       // see weir/retention.h

// Valid as long as its notice, or until the next call of weir_wait_result.
struct weir_result {
    uint64_t ticket;
    enum weir_result_kind kind; // what was asked for, even if it failed
    int err; // 0: answered. TIMEOUT: the node did not reach `after` in time; BUSY, CORRUPT, IO,
             // UNSUPPORTED, INVALID, ...; see weir_cluster
    const char *text; // why, for people; NULL if err is 0
    void *context;    // as passed in
    bool has_more;    // NAMESPACES, SUBSCRIPTIONS: there are more after the last of these
    const struct weir_node_status *status;     // STATUS
    const struct weir_cluster_status *cluster; // CLUSTER
    const char *remark; // SUBSCRIPTIONS: what was done, for people; NULL: nothing to mention
    const struct weir_access_answer *access; // ACCESS
    struct weir_bytes chunks; // STRAND: whole chunks, one after the other; empty: there are no more
    uint64_t version;         // VERSION: the namespace's last number, or 0
    bool has_sequence;        // VERSION: the producer has stored events in the namespace
    uint64_t epoch;           // its last epoch,
    uint64_t sequence;        // and the last sequence stored in that epoch
    const struct weir_removed *removed; // REMOVED, RETENTION
    enum weir_detail detail;            // of `err`
};

// These functions take the contents of a result, one item at a time. What an item points to is
// valid as long as the result; the struct itself, until the next call of the same function with
// this result. WEIR_NOTHING: no more, or none of this kind; WEIR_ERR_CORRUPT: the node sent
// something invalid; WEIR_ERR_MEMORY.
WEIR_API int weir_result_event(const struct weir_result *result,
                               const struct weir_event **event_out) WEIR_MUST_CHECK;

struct weir_namespace {
    struct weir_bytes name;
    uint64_t events;
    uint64_t bytes; // size of these events, uncompressed
    struct weir_id first;
    struct weir_id last;
    uint64_t first_timestamp_ms;
    uint64_t last_timestamp_ms;
    uint64_t version; // the number of its last numbered event; 0: it has none
    bool is_at_most;  // the counts and ids may still include removed events
};
WEIR_API int weir_result_namespace(const struct weir_result *result,
                                   const struct weir_namespace **row_out) WEIR_MUST_CHECK;

enum weir_member_state {
    WEIR_MEMBER_ACTIVE = 0,
    WEIR_MEMBER_JOINING = 1,
    WEIR_MEMBER_RETIRING = 2,
    WEIR_MEMBER_RETIRED = 3,
};

// The events of a member compared with those of the node.
enum weir_verdict {
    WEIR_VERDICT_UNKNOWN = 0,
    WEIR_VERDICT_EQUAL = 1,
    WEIR_VERDICT_BEHIND = 2,
    WEIR_VERDICT_AHEAD = 3,
    WEIR_VERDICT_DIVERGED = 4,
};

enum { WEIR_UUID_TEXT_SIZE = 37 };

struct weir_member {
    char node[WEIR_UUID_TEXT_SIZE]; // uuid
    uint16_t actor;
    enum weir_member_state state;
    enum weir_verdict verdict;
    bool is_self;
    bool is_connected;
    bool is_source_direct; // its events come directly from itself
    uint16_t source;       // the member from which its events are fetched; 0: none
    uint64_t run;
    uint64_t held;           // counter of its last event that the node has
    uint64_t claimed;        // counter of its last event that any node has announced
    uint64_t lag_ms;         // how long the node has been behind; 0: it is not
    uint64_t promised;       // it will not produce below this counter
    uint64_t seal;           // RETIRED: its last counter
    uint16_t diverged_actor; // DIVERGED: its events differ from diverged_since on
    uint64_t diverged_since;
    struct weir_bytes address;
    struct weir_bytes version;
    bool is_encrypted;   // the connection between the node and this member
    bool is_lag_unknown; // lag_ms is 0, but the node may lack events of this member
    bool knows_alarms;   // false: the member has no link, or has not told them yet
    bool is_copy; // the link leads to a node that runs from a copy of the member's data directory
    struct weir_bytes alarms; // of this member: "code: text", separated by line feeds
};

// CLUSTER: takes the next member. The node itself is one of them.
WEIR_API int weir_result_member(const struct weir_result *result,
                                const struct weir_member **row_out) WEIR_MUST_CHECK;

struct weir_alarm {
    struct weir_bytes line; // "code: text", for people
    struct weir_bytes code; // see docs/alarms.md
    struct weir_bytes text;
};

// STATUS and CLUSTER: takes the next alarm.
WEIR_API int weir_result_alarm(const struct weir_result *result,
                               const struct weir_alarm **alarm_out) WEIR_MUST_CHECK;

// The position up to which the node had every event when it answered, as a cursor. WEIR_NOTHING: it
// did not say; WEIR_ERR_CORRUPT, WEIR_ERR_MEMORY.
WEIR_API int weir_result_cursor(const struct weir_result *result,
                                const char **cursor_out) WEIR_MUST_CHECK;

#ifdef __cplusplus
}
#endif
