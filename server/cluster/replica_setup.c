// Makes the replica from the node's configuration, its identity and the state of its log.

#include <stdlib.h>
#include <string.h>

#include "server/cluster/cluster_state.h"
#include "server/cluster/counter_bound.h"

static void fill_replica_config(const struct cluster *cluster, const struct cluster_config *from,
                                struct replica_config *config_out)
{
    const struct node_env *env = &cluster->service->env;
    const struct identity *identity = &from->identity;
    uint64_t now_ms = env->wall_ms(env->context);
    *config_out = (struct replica_config){
        .now = cluster->service->now,
        .seed = cluster->node->seed,
        .node = identity->node,
        .cluster = identity->cluster,
        .actor = identity->actor,
        .home = from->home,
        .former = from->former,
        .wanted = from->wanted_actor,
        .run = {.number = identity->run, .random = identity->run_randoms[0]},
        .run_randoms_count = identity->run_randoms_count,
        .bootstrap = from->bootstrap,
        .is_named = from->is_named,
        .was_clean = from->was_clean,
        .is_restored = from->is_restored,
        .is_last = from->is_last,
        .has_lost = from->has_lost,
        .start_wait = duration_ms(from->start_wait_ms),
        .cluster_timeout_ms = cluster->node->cluster_timeout_ms,
        .advertise = from->advertise,
        .peers = from->peers,
        .peers_count = from->peers_count,
        .peer_names = cluster->names.all,
        .clock = store_clock(cluster->node->store),
        .clock_unheard = counter_bound(store_counters_origin(cluster->node->store), now_ms),
        .clock_of_oldest = counter_bound(OLDEST_LOG_MS, now_ms),
    };
    memcpy(config_out->run_randoms, identity->run_randoms, sizeof config_out->run_randoms);
    memcpy(config_out->cluster_name, identity->cluster_name, sizeof config_out->cluster_name);
    if (env->random) {
        env->random(env->context, (uint8_t *)&config_out->seed, sizeof config_out->seed);
    }
}

int cluster_make_replica(struct cluster *cluster, const struct cluster_config *from)
{
    struct replica_config config;
    uint32_t count;
    const struct strand_end *ends = store_port_ends(cluster->service->port, &count);
    struct strand_head *heads = calloc(count + 1, sizeof *heads);
    if (!heads) {
        return ERR_MEMORY;
    }
    for (uint32_t i = 0; i < count; i++) {
        heads[i] = (struct strand_head){
            .actor = ends[i].actor, .last = ends[i].last, .hash = ends[i].hash};
    }
    fill_replica_config(cluster, from, &config);
    config.heads = heads;
    config.heads_count = count;
    // The founder must name the former cluster even before it has stored the events that do.
    int err = node_add_former(cluster->node, &from->former, UINT64_MAX);
    err = err ? err : store_missing_removals(cluster->node->store, &config.missing_removals);
    err = err ? err : replica_new(&config, &cluster->replica);
    version_vector_deinit(&config.missing_removals);
    free(heads);
    return err;
}
