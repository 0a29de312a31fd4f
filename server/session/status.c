// Status is put together when the reply is taken: nothing is kept up to date for it but counters.

#include "server/session/status.h"

#include <string.h>

#include "server/session/alarms.h"
#include "server/session/node.h"
#include "server/session/service.h"
#include "server/session/service_state.h"

// Without memory, the text is no cursor, so that a backup fails instead of assuming none.
static struct bytes format_missing_removals(struct service *service)
{
    struct version_vector missing = {0};
    buffer_clear(&service->missing_removals);
    int err = store_missing_removals(service->node->store, &missing);
    if (err == 0 && missing.count > 0) {
        err = version_vector_format(&missing, &service->missing_removals);
    }
    version_vector_deinit(&missing);
    return err ? bytes_of_text(err_text(err)) : buffer_bytes(&service->missing_removals);
}

static void add_traffic(const struct node *node, struct reply_status *status)
{
    status->has_traffic = true;
    for (uint32_t i = 0; i < node->services_max; i++) {
        const struct loop_metrics *loop = &node->counters[i].metrics;
        status->devices += counter_read(&loop->traffic[PROTOCOL_MQTT].connections);
        for (unsigned protocol = 0; protocol < PROTOCOLS_COUNT; protocol++) {
            status->events_received += counter_read(&loop->traffic[protocol].events_received);
            status->events_sent += counter_read(&loop->traffic[protocol].events_sent);
        }
    }
}

void status_fill(struct service *service, bool is_whole, struct reply_status *status_out)
{
    const struct node *node = service->node;
    const struct identity *identity = node_identity(node);
    int64_t uptime_ns = service->now.ns - node->started.ns;
    *status_out = (struct reply_status){
        .version = bytes_of_text(WEIR_VERSION),
        .uptime_ms = uptime_ns > 0 ? (uint64_t)uptime_ns / 1000000 : 0,
        .cluster_name = bytes_of_text(identity->cluster_name),
        .cluster = bytes_of(identity->cluster.bytes, sizeof identity->cluster.bytes),
        .node = bytes_of(identity->node.bytes, sizeof identity->node.bytes),
        .actor = identity->actor,
        .format = identity_format(identity),
    };
    if (!is_whole) {
        return;
    }
    struct store_status store;
    store_status(node->store, &store);
    if (alarms_list(service, &service->alarms) != 0) {
        // Out of memory: a status without its last alarms is better than no status.
    }
    status_out->events = store.events;
    status_out->bytes = store.bytes;
    status_out->namespaces = store.namespaces;
    status_out->has_user_counts = true;
    status_out->user_events = store.user_events;
    status_out->user_namespaces = store.user_namespaces;
    status_out->missing_removals = format_missing_removals(service);
    status_out->connections = node_connections(node);
    status_out->subscriptions = node_subscriptions(node);
    struct store_usage usage = store_measure_usage(node->store);
    status_out->memory_bytes = usage.memory_bytes;
    status_out->resident_bytes = node->resident_bytes ? node->resident_bytes() : 0;
    status_out->disk_used_bytes = usage.log_bytes + usage.index_bytes;
    status_out->log_bytes = usage.log_bytes;
    status_out->removals_pending = store.removals_waiting;
    status_out->compaction_bytes = store.uncompacted_bytes;
    status_out->disk_free_bytes = store.disk_free_bytes;
    status_out->index_behind = store.index_behind;
    status_out->alarms = buffer_bytes(&service->alarms);
    add_traffic(node, status_out);
}
