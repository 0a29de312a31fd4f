// Only administrators can begin a probe, and each has its own, so none waits for another's issuer.

#include "server/cluster/issuer_probes.h"

#include <stdlib.h>

#include "server/cluster/cluster_state.h"

struct issuer_probe {
    struct list_node link;
    const struct call *call;
    struct uuid origin; // stands for the issuer and its CA
    struct key_fetch *fetch;
};

static struct issuer_probe *find_probe(struct cluster *cluster, const struct call *call)
{
    LIST_FOR_EACH(&cluster->access.probes, link)
    {
        struct issuer_probe *probe = container_of(link, struct issuer_probe, link);
        if (probe->call == call) {
            return probe;
        }
    }
    return NULL;
}

static uint32_t count_probes(struct cluster *cluster)
{
    uint32_t count = 0;
    LIST_FOR_EACH(&cluster->access.probes, link)
    {
        count++;
    }
    return count;
}

static struct issuer_probe *begin_probe(struct cluster *cluster, const struct call *call,
                                        const struct login_terms *source, struct uuid origin)
{
    struct issuer_probe *probe = malloc(sizeof *probe);
    struct key_fetch *fetch = probe ? issuer_keys_begin_fetch(&cluster->access, source) : NULL;
    if (!fetch) {
        free(probe);
        return NULL;
    }
    *probe = (struct issuer_probe){.call = call, .origin = origin, .fetch = fetch};
    list_init(&probe->link);
    list_append(&cluster->access.probes, &probe->link);
    return probe;
}

int issuer_probe_ask(struct cluster *cluster, const struct call *call,
                     const struct login_terms *source, struct bytes *keys_out,
                     struct reason *reason)
{
    if (!cluster->access.keys.fetcher) {
        return reason_set(reason, ERR_UNSUPPORTED,
                          "this node cannot fetch keys: give them with --keys");
    }
    const struct uuid origin = access_keys_id(&(struct uuid){{0}}, source);
    struct issuer_probe *probe = find_probe(cluster, call);
    if (!probe || !uuid_equal(&probe->origin, &origin)) {
        issuer_probe_end(cluster, call);
        if (count_probes(cluster) >= LOGIN_SOURCES_MAX) {
            return reason_set(reason, ERR_BUSY,
                              "%d other requests are waiting for their issuers: try again",
                              LOGIN_SOURCES_MAX);
        }
        probe = begin_probe(cluster, call, source, origin);
    }
    return probe ? cluster->access.keys.fetcher->fetch_result(probe->fetch, keys_out, reason)
                 : reason_set(reason, ERR_BUSY, TEXT_FETCH_NOT_BEGUN);
}

bool issuer_probe_is_running(struct cluster *cluster, const struct call *call)
{
    const struct issuer_probe *probe = find_probe(cluster, call);
    struct bytes keys;
    return probe && cluster->access.keys.fetcher->fetch_result(probe->fetch, &keys, NULL) ==
                        KEY_FETCH_RUNNING;
}

void issuer_probe_end(struct cluster *cluster, const struct call *call)
{
    struct issuer_probe *probe = find_probe(cluster, call);
    if (probe) {
        cluster->access.keys.fetcher->end_fetch(probe->fetch);
        list_remove(&probe->link);
        free(probe);
    }
}
