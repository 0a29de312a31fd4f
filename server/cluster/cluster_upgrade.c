// `weir cluster upgrade`: raises the format at this node once every member can read it. The other
// members follow when their links are back (format_gate.c), and the answer waits for that, so that
// the new features work at every node when the command returns.

#include "server/cluster/cluster_state.h"

enum { MEMBERS_WAIT_MS = 5000 };

static uint32_t own_format(const struct cluster *cluster)
{
    return identity_format(node_identity(cluster->node));
}

static bool has_format(const struct peer *peer, uint32_t format)
{
    return peer && peer->state == PEER_LINKED && peer->hello->message.hello.format >= format;
}

static void name_lacking(struct member_names *names, const struct cluster *cluster)
{
    struct replica_member member;
    while (member_names_next(names, cluster, &member)) {
        if (!member.is_self &&
            !has_format(cluster_peer(cluster, member.link), own_format(cluster))) {
            member_names_add(names, &member, "");
        }
    }
}

// A node of a large cluster has links to only some members, so it waits only for those.
static bool is_large(const struct cluster *cluster)
{
    return replica_active_count(cluster->replica) > LINKS_FULL_MESH;
}

void cluster_upgrade_describe(const struct cluster *cluster, struct reason *text_out)
{
    struct member_names lacking = {0};
    struct reason head;
    name_lacking(&lacking, cluster);
    reason_set(&head, 0, "the cluster %s has format %u",
               cluster->upgrade_until.ns == INSTANT_NEVER.ns ? "already" : "now",
               own_format(cluster));
    *text_out = head;
    if (lacking.count > 0 && is_large(cluster)) {
        reason_set(text_out, 0,
                   "%s; %u of %u members have confirmed it, and pass it on to the others",
                   head.text, lacking.members - lacking.count, lacking.members);
    } else if (lacking.count > 0) {
        reason_set(text_out, 0, "%s; these members adopt it when they are connected: %.*s",
                   head.text, (int)lacking.text.length, (const char *)lacking.text.data);
    } else if (lacking.members > 1) {
        reason_set(text_out, 0, "%s; all %u members know it", head.text, lacking.members);
    }
    buffer_deinit(&lacking.text);
}

static bool all_can_read(const struct cluster *cluster, uint32_t format, struct reason *why_not)
{
    struct member_names unable = {0};
    member_names_add_unable(&unable, cluster, format);
    if (unable.count > 0) {
        reason_set(why_not, 0, "not all members can change to format %u now: %.*s", format,
                   (int)unable.text.length, (const char *)unable.text.data);
    }
    buffer_deinit(&unable.text);
    return unable.count == 0;
}

static enum wire_error raise_format(struct cluster *cluster, struct reason *why_not)
{
    if (!replica_may_produce(cluster->replica, why_not)) {
        return WIRE_NOT_MEMBER;
    }
    uint32_t format = format_gate_newest(cluster);
    if (!all_can_read(cluster, format, why_not)) {
        return WIRE_REFUSED;
    }
    int err = format_gate_raise(cluster, format);
    if (err) {
        reason_set(why_not, 0,
                   "cannot write the new format to the file identity (%s): check this node's disk, "
                   "and try again",
                   err_text(err));
        return WIRE_REFUSED;
    }
    return 0;
}

enum wire_error cluster_upgrade_begin(struct cluster *cluster, bool *has_risen_out,
                                      struct reason *why_not)
{
    const struct identity *identity = node_identity(cluster->node);
    *has_risen_out = false;
    if (identity->actor != 0 && identity_format(identity) == format_gate_newest(cluster)) {
        return 0;
    }
    enum wire_error error = raise_format(cluster, why_not);
    if (error) {
        return error;
    }
    *has_risen_out = true;
    cluster->upgrade_until =
        instant_add(cluster->service->now, node_timeout(cluster->node, MEMBERS_WAIT_MS));
    return 0;
}

bool cluster_upgrade_waits(const struct cluster *cluster)
{
    if (cluster->upgrade_until.ns == INSTANT_NEVER.ns ||
        instant_reached(cluster->upgrade_until, cluster->service->now)) {
        return false;
    }
    struct member_names lacking = {0};
    name_lacking(&lacking, cluster);
    buffer_deinit(&lacking.text);
    return is_large(cluster) ? lacking.members - lacking.count <= LINKS_WANTED : lacking.count > 0;
}
