// The part of the cluster's status that any client may see: how far the ids of each member have
// gone. Links, archives and backups check their positions against it.

#include "proto/model/cluster/cluster_row.h"
#include "server/cluster/cluster_state.h"

uint8_t cluster_row_state(enum member_state state)
{
    switch (state) {
    case MEMBER_ACTIVE:
        return CLUSTER_ACTIVE;
    case MEMBER_JOINING:
        return CLUSTER_JOINING;
    case MEMBER_RETIRING:
        return CLUSTER_RETIRING;
    case MEMBER_GONE:
        return CLUSTER_RETIRED;
    }
    return CLUSTER_ACTIVE;
}

int cluster_fill_counters(struct cluster *cluster, struct reply_cluster *status,
                          struct buffer *rows)
{
    struct reason why = {0};
    status->may_produce = replica_may_produce(cluster->replica, &why);
    for (uint32_t i = 0; i < replica_members_count(cluster->replica); i++) {
        struct replica_member member;
        replica_member_at(cluster->replica, i, &member);
        const struct cluster_row row = {
            .actor = member.actor,
            .state = cluster_row_state(member.state),
            .flags = (member.is_self ? (uint32_t)CLUSTER_ROW_SELF : 0) |
                     (member.is_connected ? (uint32_t)CLUSTER_ROW_CONNECTED : 0),
            .held = member.held,
            .claimed = member.claimed,
            .promised = member.is_self ? store_clock(cluster->node->store) : member.promised,
        };
        if (!member.is_series && cluster_row_append(rows, &row)) {
            return ERR_MEMORY;
        }
    }
    status->members = buffer_bytes(rows);
    return 0;
}
