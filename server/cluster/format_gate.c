// The gate between the last release and this version: which nodes may link, and how the format of
// the cluster (proto/model/cluster/format.h) rises from FORMAT_RELEASED to FORMAT_NEXT. The format
// is part of the identity file, so the last release then refuses the directory.
//
// It spreads by hellos, because an event could arrive after the chunks that need it. A node ends
// all its links when its format rises, so the hello of a live link covers every chunk on that link.

#include <assert.h>

#include "server/cluster/cluster_state.h"

static uint32_t own_format(const struct cluster *cluster)
{
    return identity_format(node_identity(cluster->node));
}

uint32_t format_gate_newest(const struct cluster *cluster)
{
    return cluster->config.format_max ? cluster->config.format_max : FORMAT_NEWEST;
}

uint32_t format_gate_abilities(const struct cluster *cluster)
{
    bool reads_next = format_gate_newest(cluster) == FORMAT_NEXT;
    return PEER_ABILITIES | (reads_next ? PEER_READS_NEXT_FORMAT : 0);
}

int format_gate_raise(struct cluster *cluster, uint32_t format)
{
    assert(format > own_format(cluster) && format <= format_gate_newest(cluster));
    if (cluster->next_format != 0) {
        return ERR_BUSY; // the file has this node's next identity already
    }
    struct identity identity = *node_identity(cluster->node);
    identity.format = format;
    struct identity stored = identity;
    if (stored.actor == 0) {
        stored.cluster = cluster->config.home;
    }
    const struct cluster_config *config = &cluster->config;
    int err = config->save_identity ? config->save_identity(config->save_context, &stored) : 0;
    if (err) {
        return err;
    }
    err = node_become(cluster->node, &identity);
    if (err) {
        return err;
    }
    if (identity.actor != 0) {
        service_log(cluster->service, LOG_INFO, "the cluster now has format %u", format);
    }
    return 0;
}

// --- Links -------------------------------------------------------------------------------------

static bool is_of_other_cluster(const struct cluster *cluster, const struct peer_hello *hello)
{
    const struct uuid *own = &node_identity(cluster->node)->cluster;
    return !uuid_is_zero(own) && !uuid_is_zero(&hello->cluster) &&
           !uuid_equal(own, &hello->cluster);
}

bool format_gate_accepts(const struct peer *peer, struct reason *why_not)
{
    const struct cluster *cluster = peer->cluster;
    const struct peer_hello *hello = &peer->hello->message.hello;
    if ((hello->abilities & PEER_ABILITIES) != PEER_ABILITIES) {
        reason_set(why_not, 0,
                   "%.*s is too old to link with weir " WEIR_VERSION ": stop all nodes of that "
                   "version, and start them with the newer one. Their data stays",
                   (int)hello->server_version.length, (const char *)hello->server_version.data);
        return false;
    }
    if (peer_format_max(hello->abilities) >= own_format(cluster) ||
        node_actor(cluster->node) == 0) {
        return true;
    }
    // The replica refuses a node that stays in another cluster, unless this node moves there.
    if (is_of_other_cluster(cluster, hello) && !replica_takes_founder(cluster->replica, hello)) {
        return true;
    }
    reason_set(why_not, 0,
               "the cluster has format %u, which %.*s cannot read: upgrade that node to "
               "the version of the members",
               own_format(cluster), (int)hello->server_version.length,
               (const char *)hello->server_version.data);
    return false;
}

// A copy of a member, or a cluster that this node only might join, must not end the way back to an
// older version. So their format counts only when their chunks arrive.
enum format_outcome format_gate_follow(const struct peer *peer, bool brings_chunks,
                                       struct reason *why)
{
    struct cluster *cluster = peer->cluster;
    const struct peer_hello *hello = &peer->hello->message.hello;
    if (hello->format <= own_format(cluster) || peer->state != PEER_LINKED ||
        is_of_other_cluster(cluster, hello)) {
        return FORMAT_FITS;
    }
    if (!brings_chunks && (node_actor(cluster->node) == 0 || !peer_is_member_link(peer))) {
        return FORMAT_FITS;
    }
    if (hello->format > format_gate_newest(cluster)) {
        reason_set(why, 0,
                   "the cluster has format %u, which weir " WEIR_VERSION
                   " cannot read: upgrade that node",
                   hello->format);
        return FORMAT_UNKNOWN;
    }
    int err = format_gate_raise(cluster, hello->format);
    if (err && err != ERR_BUSY) {
        reason_set(why, 0, "cannot write format %u to this node's identity (%s): trying again",
                   hello->format, err_text(err));
        return FORMAT_NOT_SAVED;
    }
    return FORMAT_CHANGES; // after ERR_BUSY, by the hellos of the new identity
}

// --- A new identity ----------------------------------------------------------------------------

// The nodes that found a cluster together are all linked to the founder, and must be able to join.
static uint32_t format_to_found(const struct cluster *cluster)
{
    uint32_t format = cluster->config.tests_upgrade ? FORMAT_RELEASED : FORMAT_NEWEST;
    LIST_FOR_EACH(&cluster->peers, link)
    {
        const struct peer *peer = container_of(link, struct peer, link);
        if (peer->is_up && peer_format_max(peer->hello->message.hello.abilities) < format) {
            format = peer_format_max(peer->hello->message.hello.abilities);
        }
    }
    return format;
}

// If the link to the admitting member has just ended, the next hello raises the format.
static uint32_t format_to_join(const struct cluster *cluster, const struct uuid *joined)
{
    uint32_t format = FORMAT_RELEASED;
    LIST_FOR_EACH(&cluster->peers, link)
    {
        const struct peer *peer = container_of(link, struct peer, link);
        const struct peer_hello *hello = peer->is_up ? &peer->hello->message.hello : NULL;
        if (hello && uuid_equal(&hello->cluster, joined) && hello->format > format &&
            hello->format <= format_gate_newest(cluster)) {
            format = hello->format;
        }
    }
    return format;
}

uint32_t format_gate_choose(const struct cluster *cluster, const struct replica_become *become)
{
    uint32_t strands_count;
    (void)store_port_ends(cluster->service->port, &strands_count);
    if (uuid_equal(&become->cluster, &node_identity(cluster->node)->cluster)) {
        return own_format(cluster);
    }
    if (become->is_founding) {
        return strands_count > 0 ? own_format(cluster) : format_to_found(cluster);
    }
    // A founder that gives way has no events, and leaves its format behind with its cluster.
    uint32_t needed = strands_count > 0 ? own_format(cluster) : FORMAT_RELEASED;
    uint32_t joined = format_to_join(cluster, &become->cluster);
    return joined > needed ? joined : needed;
}
