// Alarms about the store are raised in a new set for each request, so nothing has to clear them.
// The cluster driver and the certificate watch run in other threads, and publish their alarms in
// the node.

#include "server/session/alarms.h"

#include <assert.h>

#include "server/session/node.h"
#include "server/session/service.h"
#include "server/session/service_state.h"

static void check_writes(const struct service *service, struct alarm_set *set)
{
    struct reason why;
    if (service_is_fatal(service, &why)) {
        alarm_raise(set, ALARM_LOG_FAILED, 0, "%s", why.text);
    }
    int refusal = store_refusal(service->node->store, &why);
    if (refusal == ERR_DENIED) {
        alarm_raise(set, ALARM_READ_ONLY, 0, "%s", why.text);
    } else if (refusal == ERR_NOT_FOUND) {
        alarm_raise(set, ALARM_DATA_DIR_REMOVED, 0, "%s", why.text);
    } else if (refusal != 0) {
        assert(refusal == ERR_FULL);
        alarm_raise(set, ALARM_DISK_FULL, 0, "%s", why.text);
    }
    if (produce_pace_is_felt(&service->node->pace, service->now)) {
        alarm_raise(set, ALARM_PRODUCERS_SLOWED, 0,
                    "events arrive faster than member %u can free the space of removed ones, so "
                    "producers are slowed: produce less, or give that member a faster disk or a "
                    "larger disk_reserve_mb",
                    atomic_load(&service->node->pace.actor));
    }
    if (store_is_disk_slow(service->node->store)) {
        alarm_raise(set, ALARM_DISK_SLOW, 0,
                    "the disk takes over half a second for each sync, or has stalled, and every "
                    "produce at this node waits for it: find the other load on the disk, or "
                    "replace it");
    }
}

static void check_reads(const struct node *node, struct alarm_set *set)
{
    struct store_status store;
    store_status(node->store, &store);
    if (atomic_load(&node->view.is_catching_up)) {
        alarm_raise(set, ALARM_CATCHING_UP, 0,
                    "this node has not joined its cluster and caught up yet, so it serves no "
                    "reads: see `weir cluster status`");
    }
    if (store.damaged_chunks > 0) {
        alarm_raise(set, ALARM_DAMAGE_FOUND, 0,
                    "reads have found damaged data %u times since the start, last: %s",
                    store.corrupt_chunks, store.last_corruption.text);
    }
    if (store.damaged_file.text[0] != '\0') {
        alarm_raise(set, ALARM_DAMAGED_FILE, 0,
                    "%s is damaged: new events are stored, but reads may be slower or end with an "
                    "error. Replace the data directory when convenient, or at once if they do",
                    store.damaged_file.text);
    }
    if (store_is_congested(node->store)) {
        alarm_raise(
            set, ALARM_INDEX_BEHIND, 0,
            "the index is %llu events behind the log: produce is slowed down until it catches up",
            (unsigned long long)store.index_behind);
    }
}

// Silent connections give way to new clients, so they do not count. The text has no current count,
// because members tell each other every change of an alarm.
static void check_connections(const struct node *node, struct alarm_set *set)
{
    uint64_t max = node->connections_max;
    if (max > 0 && node_connections(node) >= max - max / 10) {
        alarm_raise(set, ALARM_CONNECTIONS, 0,
                    "clients hold at least 90%% of this node's %llu connections: find their tokens "
                    "with `weir clients`, and limit those with `weir access change NAME "
                    "--connections N`, or raise connections_max",
                    (unsigned long long)max);
    }
}

// The caller holds why_lock.
static int append_published(const struct node *node, struct buffer *out)
{
    int err = alarm_append_lines(&node->alarms, out);
    if (err != 0 || node->cluster_alarms.length == 0) {
        return err;
    }
    if (out->length > 0 && buffer_append(out, bytes_of_text("\n")) != 0) {
        return ERR_MEMORY;
    }
    return buffer_append(out, buffer_bytes(&node->cluster_alarms));
}

int alarms_list(const struct service *service, struct buffer *out)
{
    struct node *node = service->node;
    struct alarm_set set = {0};
    check_writes(service, &set);
    check_reads(node, &set);
    check_connections(node, &set);
    buffer_clear(out);
    int err = alarm_append_lines(&set, out);
    if (err != 0) {
        return err;
    }
    pthread_mutex_lock(&node->why_lock);
    err = append_published(node, out);
    pthread_mutex_unlock(&node->why_lock);
    return err;
}
