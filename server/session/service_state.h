// The inside of a service, for the files that make up a node.
#pragma once

#include "proto/base/limits.h"
#include "proto/base/list.h"
#include "server/delivery/feed.h"
#include "server/delivery/read_places.h"
#include "server/delivery/selection.h"
#include "server/session/node_env.h"
#include "server/session/stable_bound.h"
#include "server/session/timer.h"
#include "storage/store.h"

struct access;
struct cluster;
struct node;
struct node_counters;
struct resident;
struct signatures;

// Runs of the largest produce: each but the last is full of events, or with its successor's first
// event above CHUNK_BODY_BYTES_CLOSE.
enum {
    RUNS_MAX = PRODUCE_EVENTS_MAX / CHUNK_EVENTS_MAX +
               2 * (PRODUCE_BYTES_MAX / CHUNK_BODY_BYTES_CLOSE) + 2,
};

struct service {
    struct node *node;
    struct node_counters *counters;
    struct node_env env;
    struct store_port *port;
    struct instant now;      // of the last call that told it
    uint64_t ordinal;        // of the newest visible chunk, in the order of delivery
    uint64_t causal_version; // of the port's view, as this turn has adopted it
    uint64_t tails_version;  // the port's, adopted together with the ordinal
    bool is_shutting_down;
    bool is_retired;               // the view's, as this loop has adopted it
    atomic_bool is_catching_up;    // the view's, read before the port was refreshed
    uint64_t in_flight;            // appends and reads in the store
    struct access *access;         // of the node, as this loop knows it; NULL: off, without tokens
    unsigned access_version;       // of the node's, when it was taken
    struct signatures *signatures; // see signature_cache.h; NULL until the first one
    struct proof_budget *proof_budget; // likewise

    struct filter *kept;   // as in the node's transient_rules,
    unsigned kept_version; // at this version

    struct buffer cursor; // the node's vector, encoded
    bool is_stuck;        // as the cluster's view said at the start of the turn
    bool awaits_report;   // a waiter has begun to wait for it, see struct reported_end
    bool is_cursor_stale;
    struct read *held_read; // see service_read_rows
    bool has_new_requests;  // submitted since the last turn

    struct timers timers;
    struct list_node waiters;
    struct list_node sessions;
    struct list_node ready;          // sessions, for service_take_ready
    struct list_node ready_inside;   // those inside the node, for groups_turn
    struct list_node ready_resident; // those of the resident
    struct resident *resident;       // may be NULL
    struct list_node patient;        // sessions, the longest waiting first
    struct list_node congested;      // sessions whose produce waits for the node
    struct list_node peers_ready;
    struct cluster *cluster;              // the first loop's, else NULL
    struct cluster_access *access_reader; // likewise, of a node that only reads
    struct list_node letters;             // under the lock of the mailbox
    struct list_node calls_outbox;        // for the first loop, at the end of the turn
    struct timer congestion;

    // numbered produces and barriers of this loop's sessions
    uint64_t numbered_count;            // launched, and not answered
    struct list_node numbered_outbox;   // for the router, at the end of the turn
    struct list_node numbered_returned; // under the lock of the mailbox

    // the frontier as of the begin of the turn, before the port was refreshed: all that it speaks
    // of is visible
    uint64_t frontier;
    struct known_seals seals; // read with it
    bool is_in_touch;         // likewise
    bool is_frontier_new;
    struct stable_bound bound;

    struct list_node replica_waits; // produces that wait for other nodes
    struct feed feed;
    bool holds_sweep; // for the feed
    bool has_unsent;  // since the feed's last turn, connections or groups were left for a later one
    struct read_places places;

    // scratch
    struct selection_scratch selection;
    struct append_run runs[RUNS_MAX];
    void *compress_state; // NULL: bodies stay plain
    struct version_vector parents;
    struct buffer alarms;
    struct buffer missing_removals;
};

// The node's vector as cursor; the view stays valid until the next turn.
struct bytes service_cursor(struct service *service);

uint64_t service_uptime_ms(const struct service *service); // as of `now`

// Asks for another turn.
static inline void service_wake(struct service *service)
{
    service->env.wake(service->env.context);
}

// The owner of a read or append, who gets its completion from service_turn (server/turn.c).
enum read_owner {
    READ_OF_QUERY,
    READ_OF_SUBSCRIPTION,
    READ_OF_FEED,
    READ_OF_STABLE_BOUND,
    READ_OF_REDELIVERY,
    READ_OF_PARKING,
    READ_OF_RETRIES,
    READ_OF_LAG_COUNT,
    READ_OF_INCOMING,
    READ_OF_GONE_CHECK,
    READ_OF_CHANGE,
    READ_OF_PEER,
    READ_OF_PEER_ASK,
    READ_OF_LOOK_UP,
    READ_OF_COUNTS,
    READ_OF_NEWS,
    READ_OF_REFOLD,
    READ_OF_REISSUE,
    READ_OF_ROWS,
    READ_OF_RETENTION,
    READ_OF_TIMERS,
    READ_OF_LOCAL_KEY,
};
enum append_owner {
    APPEND_OF_PRODUCE,
    APPEND_OF_CHECKPOINT,
    APPEND_OF_PARKING,
    APPEND_OF_RETRY_REMOVAL,
    APPEND_OF_CHANGE,
    APPEND_OF_PEER,
    APPEND_OF_PROMISE,
    APPEND_OF_DECISION,
    APPEND_OF_HOLLOW,
    APPEND_OF_LOST_CHANGES,
    APPEND_OF_REPAIR,
    APPEND_OF_REISSUE,
    APPEND_OF_ACCESS,
    APPEND_OF_VOTE,
    APPEND_OF_RETENTION,
    APPEND_OF_SPARE,
    APPEND_OF_CAUSE_WATCH,
    APPEND_OF_SHOWING,
    APPEND_OF_INQUIRY,
};
void service_read(struct service *service, struct read *read, enum read_owner owner);
// The same for a small READ_ROWS, inside a turn. An idle loop may run it itself after that turn.
void service_read_rows(struct service *service, struct read *read, enum read_owner owner);
void service_append(struct service *service, struct append *append, enum append_owner owner);
// Events of the system, encoded, as one chunk. `append`, `run` and the bytes are the caller's until
// it is done.
void service_append_events(struct service *service, struct append *append, struct append_run *run,
                           struct bytes events, uint32_t count, enum append_owner owner);

// As the cluster's part of the node.
void service_log(struct service *service, enum log_level level, const char *format, ...)
    PRINTF_LIKE(3, 4);

// The end of a wait for a member that begins now, scaled by the setting cluster_timeout.
struct instant service_timeout_at(const struct service *service, int64_t default_ms);
