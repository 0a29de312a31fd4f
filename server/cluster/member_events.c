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
    event_out->id = id;
    return err ? err : node_add_former(cluster->node, &event_out->former, id.counter);
}
