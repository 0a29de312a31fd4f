// Reads the events about members, for the replica and for the node's list of former clusters.

#include "server/cluster/cluster_state.h"

int cluster_read_member_event(struct cluster *cluster, struct event_id id, struct bytes data,
                              struct member_event *event_out)
{
    int err = member_event_decode(data, event_out);
    if (err == ERR_INVALID || err == ERR_VERSION) {
        char text[EVENT_ID_SHORT_LENGTH_MAX + 1];
        event_id_format_short(id, text);
        service_log(cluster->service, LOG_WARNING,
                    "ignoring event %s about a member: a newer version of weir wrote it", text);
        return MEMBER_EVENT_IGNORED;
    }
    if (err) {
        return err;
    }
    event_out->id = id;
    err = former_seals_note(&cluster->former_seals, event_out);
    return err ? err : node_add_former(cluster->node, &event_out->former, id.counter);
}

// Incomplete seals would report losses that have not happened. Without memory, the next turn tries
// again.
void cluster_publish_former_seals(struct cluster *cluster)
{
    const struct node_identity *lineage = node_lineage(cluster->node);
    if (lineage->formers.count == 0 || lineage->seals.length > 0 ||
        atomic_load(&cluster->node->view.is_catching_up) ||
        replica_is_restoring(cluster->replica)) {
        return;
    }
    struct buffer seals = {0};
    if (former_seals_encode(&cluster->former_seals, &lineage->formers, &seals) == 0) {
        (void)!node_set_seals(cluster->node, buffer_bytes(&seals));
    }
    buffer_deinit(&seals);
}
