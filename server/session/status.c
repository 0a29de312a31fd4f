// Status is put together when the reply is taken: nothing is kept up to date for it but counters.

#include "server/session/status.h"

#include <string.h>

#include "server/session/node.h"
#include "server/session/service.h"
#include "server/session/service_state.h"

static void alarm_add(struct buffer *alarms, const char *text)
{
    if (alarms->length > 0 && buffer_append(alarms, bytes_of("\n", 1))) {
        return;
    }
    if (buffer_append(alarms, bytes_of_text(text))) {
        return; // status without its last alarm is better than none
    }
}

static void alarms_fill(struct service *service, const struct store_status *store)
{
    struct buffer *alarms = &service->alarms;
    struct reason text;
    struct reason fatal;
    buffer_clear(alarms);
    if (service_is_fatal(service, &fatal)) {
        alarm_add(alarms, fatal.text);
    }
    if (store_refusal(service->node->store, &text) != 0) {
        alarm_add(alarms, text.text);
    }
    if (atomic_load(&service->node->view.is_catching_up)) {
        alarm_add(alarms, "this node has not joined its cluster and caught up yet, so it serves no "
                          "reads: see `weir cluster status`");
    }
    if (store->damaged_chunks > 0) {
        reason_set(&text, 0, "reads have found damaged data %u times since the start, last: %s",
                   store->corrupt_chunks, store->last_corruption.text);
        alarm_add(alarms, text.text);
    }
    if (store->damaged_file.text[0] != '\0') {
        reason_set(&text, 0,
                   "%s is damaged: new events are stored, but reads may be slower or end with an "
                   "error. Replace the data directory when convenient, or at once if they do",
                   store->damaged_file.text);
        alarm_add(alarms, text.text);
    }
    if (store_is_congested(service->node->store)) {
        reason_set(
            &text, 0,
            "the index is %llu events behind the log: produce is slowed down until it catches up",
            (unsigned long long)store->index_behind);
        alarm_add(alarms, text.text);
    }
    node_add_alarms(service->node, alarms);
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
    };
    if (!is_whole) {
        return;
    }
    struct store_status store;
    store_status(node->store, &store);
    alarms_fill(service, &store);
    status_out->events = store.events;
    status_out->bytes = store.bytes;
    status_out->namespaces = store.namespaces;
    status_out->connections = node_connections(node);
    status_out->subscriptions = node_subscriptions(node);
    status_out->memory_bytes = store.memory_bytes;
    status_out->disk_used_bytes = store.disk_used_bytes;
    status_out->disk_free_bytes = store.disk_free_bytes;
    status_out->index_behind = store.index_behind;
    status_out->alarms = buffer_bytes(&service->alarms);
}
