// A node is little more than its configuration. The counters are how loops tell each other what
// status needs: plain stores by their owner, sums by whoever asks.

#include "server/session/node.h"

#include <assert.h>
#include <stdlib.h>

#include "server/session/access/access.h"
#include "server/session/access/token_usage.h"
#include "server/session/reply_guard.h"
#include "server/session/service.h"
#include "storage/store.h"

#define READER_BYTES_DEFAULT (64 * MIB)

int node_new(const struct node_config *config, struct node **node_out)
{
    assert(config->services_max > 0);
    struct node *node =
        calloc(1, sizeof *node + config->services_max * sizeof(struct node_counters));
    if (!node) {
        return ERR_MEMORY;
    }
    node->store = config->store;
    node->services = calloc(config->services_max, sizeof(struct service *));
    node->tokenless = token_usage_new();
    node->reply_guard = reply_guard_new(config->seed);
    if (!node->services || !node->tokenless || !node->reply_guard ||
        node_become(node, config->identity)) {
        reply_guard_free(node->reply_guard);
        token_usage_unref(node->tokenless);
        free(node->services);
        free(node);
        return ERR_MEMORY;
    }
    node->data_bytes_max = config->data_bytes_max;
    node->compress = config->compress;
    node->has_one_replica = config->has_one_replica;
    pthread_mutex_init(&node->claims.lock, NULL);
    node->connections_max = config->connections_max;
    node->append_bytes_max = config->append_bytes_max > 0 ? config->append_bytes_max : UINT64_MAX;
    node->step_budget.bytes_max =
        config->reader_bytes_max > 0 ? config->reader_bytes_max : READER_BYTES_DEFAULT;
    node->window_budget.bytes_max = node->step_budget.bytes_max;
    node->after_timeout_ms = config->after_timeout_ms;
    node->cluster_timeout_ms = config->cluster_timeout_ms;
    node->follower_timeout_ms = config->follower_timeout_ms;
    node->seed = config->seed;
    node->started = config->started;
    node->services_max = config->services_max;
    node->resident_bytes = config->resident_bytes;
    pthread_mutex_init(&node->why_lock, NULL);
    missing_causes_init(&node->causes, node->store, config->started);
    reported_end_init(&node->reported_end);
    atomic_init(&node->view.may_produce, true);
    atomic_init(&node->view.refusal_summary, "does not accept new events");
    atomic_init(&node->view.frontier, COUNTER_MAX);
    atomic_init(&node->view.members, 1);
    *node_out = node;
    return 0;
}

void node_free(struct node *node)
{
    if (!node) {
        return;
    }
    struct node_identity *identity = atomic_load(&node->identity);
    while (identity) {
        struct node_identity *previous = identity->previous;
        buffer_deinit(&identity->seals);
        free(identity);
        identity = previous;
    }
    pthread_mutex_destroy(&node->why_lock);
    pthread_mutex_destroy(&node->claims.lock);
    missing_causes_deinit(&node->causes, node->store);
    reported_end_deinit(&node->reported_end);
    buffer_deinit(&node->cluster_alarms);
    buffer_deinit(&node->guarded_clock.misdatings);
    access_unref(node->access);
    filter_unref(node->transient.kept);
    reply_guard_free(node->reply_guard);
    token_usage_unref(node->tokenless);
    free(node->services);
    free(node);
}

int node_become(struct node *node, const struct identity *identity)
{
    struct node_identity *fresh = malloc(sizeof *fresh);
    if (!fresh) {
        return ERR_MEMORY;
    }
    fresh->identity = *identity;
    fresh->seals = (struct buffer){0};
    fresh->previous = atomic_load(&node->identity);
    fresh->formers = fresh->previous ? fresh->previous->formers : (struct former_clusters){0};
    atomic_store_explicit(&node->identity, fresh, memory_order_release);
    return 0;
}

static int publish_formers(struct node *node, const struct former_clusters *formers,
                           struct bytes seals)
{
    struct node_identity *fresh = calloc(1, sizeof *fresh);
    if (!fresh || buffer_append(&fresh->seals, seals)) {
        free(fresh);
        return ERR_MEMORY;
    }
    fresh->previous = atomic_load(&node->identity);
    fresh->identity = fresh->previous->identity;
    fresh->formers = *formers;
    atomic_store_explicit(&node->identity, fresh, memory_order_release);
    return 0;
}

int node_add_former(struct node *node, const struct uuid *cluster, uint64_t counter)
{
    struct former_clusters formers = node_lineage(node)->formers;
    bool has_changed = former_clusters_add(&formers, cluster, counter);
    return has_changed ? publish_formers(node, &formers, (struct bytes){0}) : 0;
}

int node_set_seals(struct node *node, struct bytes seals)
{
    return publish_formers(node, &node_lineage(node)->formers, seals);
}

void node_add_service(struct node *node, struct service *service)
{
    for (uint32_t i = 0; i < node->services_max; i++) {
        if (!node->services[i]) {
            node->services[i] = service;
            return;
        }
    }
    assert(false);
}

void node_remove_service(struct node *node, const struct service *service)
{
    for (uint32_t i = 0; i < node->services_max; i++) {
        if (node->services[i] == service) {
            node->services[i] = NULL;
        }
    }
}

void cluster_why_not(struct node *node, struct reason *why_out)
{
    pthread_mutex_lock(&node->why_lock);
    *why_out = node->why_not;
    pthread_mutex_unlock(&node->why_lock);
}

void cluster_set_why_not(struct node *node, const char *why)
{
    pthread_mutex_lock(&node->why_lock);
    reason_set(&node->why_not, 0, "%s", why);
    pthread_mutex_unlock(&node->why_lock);
    atomic_store(&node->view.may_produce, why[0] == '\0');
}

struct node_counters *node_take_counters(struct node *node)
{
    for (uint32_t i = 0; i < node->services_max; i++) {
        if (!node->counters[i].is_used) {
            node->counters[i].is_used = true;
            return &node->counters[i];
        }
    }
    return NULL;
}

void node_return_counters(struct node_counters *counters)
{
    for (unsigned i = 0; i < PROTOCOLS_COUNT; i++) {
        atomic_store(&counters->metrics.traffic[i].connections, 0);
    }
    atomic_store(&counters->subscriptions, 0);
    counters->is_used = false;
}

uint64_t node_connections(const struct node *node)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < node->services_max; i++) {
        const struct loop_metrics *metrics = &node->counters[i].metrics;
        for (unsigned protocol = 0; protocol < PROTOCOLS_COUNT; protocol++) {
            if (protocol != PROTOCOL_PEER) {
                sum += counter_read(&metrics->traffic[protocol].connections);
            }
        }
    }
    return sum;
}

uint64_t node_subscriptions(const struct node *node)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < node->services_max; i++) {
        sum += atomic_load_explicit(&node->counters[i].subscriptions, memory_order_relaxed);
    }
    return sum;
}

uint64_t node_requests_under_way(const struct node *node)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < node->services_max; i++) {
        sum += atomic_load_explicit(&node->counters[i].requests, memory_order_relaxed);
    }
    return sum;
}
