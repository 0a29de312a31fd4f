// Each loop counts in its own memory, and a scrape adds up all loops. Nothing is computed for
// metrics until somebody asks.

#include "server/session/metrics.h"

#include <assert.h>

#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/session.h"
#include "server/session/status.h"

const char *protocol_name(enum protocol protocol)
{
    static const char *const NAMES[PROTOCOLS_COUNT] = {[PROTOCOL_NATIVE] = "native",
                                                       [PROTOCOL_HTTP] = "http",
                                                       [PROTOCOL_PEER] = "peer",
                                                       [PROTOCOL_RESP] = "redis",
                                                       [PROTOCOL_MQTT] = "mqtt"};
    assert(protocol < PROTOCOLS_COUNT);
    return NAMES[protocol];
}

static void add_loop(struct node_metrics *sums, const struct loop_metrics *loop)
{
    for (unsigned i = 0; i < PROTOCOLS_COUNT; i++) {
        sums->connections[i] += counter_read(&loop->traffic[i].connections);
        sums->events_received[i] += counter_read(&loop->traffic[i].events_received);
        sums->events_sent[i] += counter_read(&loop->traffic[i].events_sent);
        sums->bytes_received[i] += counter_read(&loop->traffic[i].bytes_received);
        sums->bytes_sent[i] += counter_read(&loop->traffic[i].bytes_sent);
    }
    sums->conflicts += counter_read(&loop->conflicts);
    sums->relayed_skipped += counter_read(&loop->relayed_skipped);
    sums->single_copies += counter_read(&loop->single_copies);
    sums->repeats_found += counter_read(&loop->repeats_found);
    sums->last_ids_skipped += counter_read(&loop->last_ids_skipped);
    latency_add(&sums->plain_produces, &loop->plain_produces);
    latency_add(&sums->numbered_produces, &loop->numbered_produces);
    sums->causes_skipped += counter_read(&loop->causes_skipped);
    sums->mqtt_missed += counter_read(&loop->mqtt_missed);
    sums->mqtt_skipped += counter_read(&loop->mqtt_skipped);
    sums->mqtt_expired += counter_read(&loop->mqtt_expired);
    sums->mqtt_wills += counter_read(&loop->mqtt_wills);
    sums->mqtt_takeovers += counter_read(&loop->mqtt_takeovers);
}

void metrics_read(struct service *service, struct node_metrics *metrics_out)
{
    struct node *node = service->node;
    struct store_status store;
    store_status(node->store, &store);
    *metrics_out = (struct node_metrics){
        .connections_max = node->connections_max,
        .syncs = store.syncs,
        .commit_ms = store_commit_ms(node->store),
        .disk_reserve_bytes = store.reserve_bytes,
        .swept_events = store.swept_events,
        .swept_bytes = store.swept_bytes,
        .retention_backlog_bytes = atomic_load(&node->pace.backlog_bytes),
        .pace_bytes = atomic_load(&node->pace.bytes_per_second),
        .timers_overdue_ms = atomic_load(&node->view.timers_overdue_ms),
        .timers_set = atomic_load(&node->view.timers_set),
        .timers_cancelled = atomic_load(&node->view.timers_cancelled),
        .keys_doubled = store_keys_doubled(node->store),
        .timers_fired = atomic_load(&node->view.timers_fired),
    };
    for (uint32_t i = 0; i < node->services_max; i++) {
        add_loop(metrics_out, &node->counters[i].metrics);
    }
    pthread_mutex_lock(&node->why_lock);
    metrics_out->refusals = node->refusals.counts;
    pthread_mutex_unlock(&node->why_lock);
    status_fill(service, true, &metrics_out->status);
}

bool session_may_lack_events(const struct session *session)
{
    return atomic_load(&session->service->node->view.may_lack_events);
}
