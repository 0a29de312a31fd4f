// The inside of a node: what its services share. Constant once the loops run, but for the counters,
// of which each is written by one loop alone.
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "proto/base/bytes.h"
#include "proto/base/cluster_timeout.h"
#include "proto/base/instant.h"
#include "proto/model/cluster/alarm.h"
#include "server/delivery/step_budget.h"
#include "server/delivery/window_budget.h"
#include "server/session/access/audit.h"
#include "server/session/access/token_log.h"
#include "server/session/cluster_view.h"
#include "server/session/former_clusters.h"
#include "server/session/guarded_clock.h"
#include "server/session/member_clocks.h"
#include "server/session/metrics.h"
#include "server/session/produce/local_key.h"
#include "server/session/produce/missing_causes.h"
#include "server/session/produce/produce_pace.h"
#include "server/session/produce/refusals.h"
#include "server/session/produce/transient.h"
#include "server/session/reported_end.h"
#include "storage/identity.h"

struct access;
struct fetched_keys;
struct mailbox;
struct reply_guard;
struct service;
struct store;
struct token_usage;

struct node_counters {
    struct loop_metrics metrics;
    atomic_uint subscriptions;
    atomic_uint requests; // see readiness_count_request
    bool is_used;
    uint8_t padding[64]; // two loops never write to one cache line
};

// Who the node is, as of some moment. Never changed once it is published.
struct node_identity {
    struct identity identity;
    struct former_clusters formers;
    struct buffer seals;            // of `formers`, see former_seals_encode; empty: not known yet
    struct node_identity *previous; // freed with the node: a loop may still read it
};

struct node {
    _Atomic(struct node_identity *) identity;
    struct store *store;
    uint64_t data_bytes_max;
    uint64_t append_bytes_max;
    bool compress;
    uint64_t connections_max;      // as in node_config
    struct token_usage *tokenless; // of the clients without a valid token
    // Of produces of all sessions that are not answered. Those that may wait for a cursor or for
    // other nodes, [true], have a budget of their own, so that they hold up no others.
    atomic_uint_fast64_t append_bytes[2];
    struct produce_pace pace;
    struct missing_causes causes;
    struct key_claims claims;
    struct reply_guard *reply_guard;
    bool has_one_replica; // as in node_config
    struct reported_end reported_end;
    struct step_budget step_budget;
    struct window_budget window_budget;
    atomic_size_t client_subscriptions; // and attached consumers; see subscription_limit.h
    uint32_t after_timeout_ms;
    uint32_t cluster_timeout_ms;
    uint32_t follower_timeout_ms;
    uint64_t seed;
    struct instant started;
    uint64_t (*resident_bytes)(void); // as in node_config
    struct cluster_view view;
    struct member_clocks clocks;
    struct guarded_clock guarded_clock;
    struct transient_rules transient;
    atomic_bool is_draining;     // told to stop: not ready any more, but still serving
    atomic_bool stops_residents; // see resident.h
    atomic_uint resident_alerts; // likewise
    pthread_mutex_t why_lock;
    struct reason why_not;            // under why_lock
    struct alarm_set alarms;          // under why_lock: raised by threads other than the loops
    struct buffer cluster_alarms;     // under why_lock: lines, without the last newline
    struct token_log token_log;       // under why_lock
    struct token_log excess_log;      // under why_lock: connections beyond a token's limit
    struct token_log audit_of_tokens; // under why_lock: refused acts of clients with a valid token
    struct token_log audit_of_others; // under why_lock
    struct audit_backups audit_backups; // under why_lock
    struct refusals refusals;           // under why_lock
    struct access *access;              // under why_lock; NULL: off, without tokens
    struct fetched_keys *fetched_keys;  // see fetched_keys.h; NULL: this node fetches none
    atomic_uint access_version;         // counts changes of it
    atomic_bool is_stable_told;         // what the driver knows of view.stable_readers
    struct mailbox *mailbox;            // NULL: no cluster
    struct service **services;          // services_max, some may be NULL
    uint32_t services_max;
    struct node_counters counters[];
};

// Any thread. Stays valid until node_free.
static inline const struct identity *node_identity(const struct node *node)
{
    return &atomic_load_explicit(&node->identity, memory_order_acquire)->identity;
}

static inline uint16_t node_actor(const struct node *node)
{
    return node_identity(node)->actor;
}

// Whether the cluster's format allows them.
static inline bool node_has_local_keys(const struct node *node)
{
    return identity_format(node_identity(node)) >= FORMAT_LOCAL_KEYS;
}

// Whether stored patterns may match leading dots.
static inline bool node_has_dots(const struct node *node)
{
    return identity_format(node_identity(node)) >= FORMAT_DOTS;
}

// Whether removals may take only transient events.
static inline bool node_has_transient(const struct node *node)
{
    return identity_format(node_identity(node)) >= FORMAT_MQTT;
}

// A wait for a member, scaled by the setting cluster_timeout.
static inline int64_t node_timeout_ms(const struct node *node, int64_t default_ms)
{
    return cluster_timeout_scale_ms(node->cluster_timeout_ms, default_ms);
}

static inline struct duration node_timeout(const struct node *node, int64_t default_ms)
{
    return duration_ms(node_timeout_ms(node, default_ms));
}

// Whether the node as a whole has as much of produces in memory as it may: those of all sessions.
static inline bool node_is_loaded(const struct node *node, bool is_waiting, size_t more)
{
    uint64_t bytes = atomic_load_explicit(&node->append_bytes[is_waiting], memory_order_relaxed);
    return bytes > 0 && bytes + more > node->append_bytes_max;
}

// The node is somebody else from now on. The first loop's thread. ERR_MEMORY.
int node_become(struct node *node, const struct identity *identity) MUST_CHECK;

// Any thread. Stays valid until node_free.
static inline const struct node_identity *node_lineage(const struct node *node)
{
    return atomic_load_explicit(&node->identity, memory_order_acquire);
}

// See former_clusters_add; a zero uuid is ignored. The first loop's thread. ERR_MEMORY.
int node_add_former(struct node *node, const struct uuid *cluster, uint64_t counter) MUST_CHECK;

// Publishes a copy of the former clusters' seals. They count until the node's identity or its
// former clusters change. The first loop's thread. ERR_MEMORY.
int node_set_seals(struct node *node, struct bytes seals) MUST_CHECK;

// A service is there, or goes; while no loop runs.
void node_add_service(struct node *node, struct service *service);
void node_remove_service(struct node *node, const struct service *service);

// The counters of a new service, or NULL when there are as many as the node was made for.
struct node_counters *node_take_counters(struct node *node);
void node_return_counters(struct node_counters *counters);

uint64_t node_connections(const struct node *node); // of clients
uint64_t node_subscriptions(const struct node *node);
uint64_t node_requests_under_way(const struct node *node);
