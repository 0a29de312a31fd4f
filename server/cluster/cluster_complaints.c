// Limits how often the same warning about a peer is logged.

#include "server/cluster/cluster_state.h"

// Ports change from connection to connection.
static uint64_t complaint_hash(const char *name, const char *text)
{
    const char *port = strrchr(name, ':');
    struct bytes host = bytes_of(name, port ? (size_t)(port - name) : strlen(name));
    return hash64_keyed(bytes_of_text(text), hash64(host)) | 1;
}

void cluster_complain(struct cluster *cluster, const char *name, const char *text)
{
    struct instant now = cluster->service->now;
    uint64_t hash = complaint_hash(name, text);
    for (uint32_t i = 0; i < COMPLAINTS_MAX; i++) {
        if (cluster->complaints[i].hash != hash) {
            continue;
        }
        if (instant_reached(instant_add(cluster->complaints[i].at, duration_ms(COMPLAINT_MS)),
                            now)) {
            cluster->complaints[i].at = now;
            service_log(cluster->service, LOG_WARNING, "%s: %s", name, text);
        }
        return;
    }
    uint32_t place = cluster->complaints_next++ % COMPLAINTS_MAX;
    cluster->complaints[place].hash = hash;
    cluster->complaints[place].at = now;
    service_log(cluster->service, LOG_WARNING, "%s: %s", name, text);
}
