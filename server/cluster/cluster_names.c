// Finds the addresses of the configured peers that are host names. The resolver answers
// from its cache, so this file polls it. Name servers are asked often only while links are missing.

#include <assert.h>

#include "server/cluster/cluster_state.h"

enum {
    FIRST_POLL_MS = 5,    // until each name has its first answer,
    FIRST_WAIT_MS = 1000, // or for so long, because the first dials wait for those answers
    POLL_MS = 500,
    LINKED_REFRESH_MS = 10000,
};

// "localhost" is always one machine, so the dialer can try its addresses in turn.
static bool is_host_name(const char *address)
{
    return address[0] != '[' && address[strspn(address, "0123456789.:")] != '\0' &&
           strncmp(address, "localhost:", strlen("localhost:")) != 0;
}

void cluster_names_init(struct cluster *cluster, const struct cluster_config *config)
{
    assert(config->peers_count <= PEER_ADDRESSES_MAX);
    struct peer_names *names = &cluster->names;
    for (uint32_t i = 0; cluster->service->env.resolve && i < config->peers_count; i++) {
        if (is_host_name(config->peers[i].text)) {
            names->peers[i] = config->peers[i];
            names->all |= 1u << i;
        }
    }
    names->pending = names->all;
    names->due = names->all != 0 ? cluster->service->now : INSTANT_NEVER;
    names->refreshed = INSTANT_NEVER;
}

static bool has_its_links(const struct cluster *cluster)
{
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(cluster->replica, links);
    return count > 0 &&
           (count >= LINKS_WANTED || count + 1 >= replica_active_count(cluster->replica));
}

static void begin_poll(struct cluster *cluster)
{
    struct peer_names *names = &cluster->names;
    struct instant now = cluster->service->now;
    names->is_refreshing = names->refreshed.ns == INSTANT_NEVER.ns;
    if (!names->is_refreshing && names->pending == 0) {
        struct instant stale = instant_add(names->refreshed, duration_ms(LINKED_REFRESH_MS));
        names->is_refreshing = instant_reached(stale, now) || !has_its_links(cluster);
    }
    names->refreshed = names->is_refreshing ? now : names->refreshed;
    names->unpolled = names->pending != 0 ? names->pending : names->all;
    names->due = instant_add(now, duration_ms(names->pending != 0 ? FIRST_POLL_MS : POLL_MS));
}

// False: the first answer for this name is worth waiting for.
static bool poll_name(struct cluster *cluster, uint32_t peer, struct replica_resolved *resolved_out)
{
    const struct node_env *env = &cluster->service->env;
    struct peer_names *names = &cluster->names;
    struct node_addresses found;
    bool is_answered =
        env->resolve(env->context, names->peers[peer].text, names->is_refreshing, &found);
    struct instant late = instant_add(names->refreshed, duration_ms(FIRST_WAIT_MS));
    if (!is_answered && names->pending != 0 && !instant_reached(late, cluster->service->now)) {
        return false;
    }
    for (uint32_t i = 0; i < found.count; i++) {
        memcpy(names->found[i].text, found.items[i], sizeof names->found[i].text);
    }
    names->pending &= ~(1u << peer);
    *resolved_out =
        (struct replica_resolved){.peer = peer, .addresses = names->found, .count = found.count};
    return true;
}

bool cluster_names_next(struct cluster *cluster, struct replica_resolved *resolved_out)
{
    struct peer_names *names = &cluster->names;
    if (instant_reached(names->due, cluster->service->now)) {
        begin_poll(cluster);
    }
    for (uint32_t peer = 0; names->unpolled != 0; peer++) {
        bool is_next = names->unpolled >> peer & 1;
        names->unpolled &= ~(1u << peer);
        if (is_next && poll_name(cluster, peer, resolved_out)) {
            return true;
        }
    }
    return false;
}
