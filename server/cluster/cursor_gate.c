// HTTP cursors carry the removals that their reader has accounted for. Version 0.3.0 refuses such a
// cursor, so a node gives them out only once all members read them. A record remembers that,
// because a node that restarts may not hear from every member.

#include "server/cluster/cluster_state.h"

#define RECORD_KEY "members read accounted"

void cursor_gate_take_record(struct cluster *cluster, struct bytes key)
{
    cluster->has_cursor_record |= bytes_equal(key, bytes_of_text(RECORD_KEY));
}

static void write_record(struct cluster *cluster, bool is_open)
{
    const struct replica_record record = {
        .key = bytes_of_text(RECORD_KEY),
        .value = bytes_of_text(is_open ? "1" : ""),
    };
    if (cluster_defer_record(cluster, record) == 0) {
        cluster->has_cursor_record = is_open;
    }
}

void cursor_gate_look(struct cluster *cluster)
{
    struct member_names names = {0};
    struct replica_member member;
    bool has_old = false;
    bool has_unheard = false;
    while (member_names_next(&names, cluster, &member)) {
        if (!member.is_self) {
            has_unheard |= member.abilities == 0;
            has_old |= member.abilities != 0 && !(member.abilities & PEER_READS_ACCOUNTED);
        }
    }
    bool is_open = !has_old && (!has_unheard || cluster->has_cursor_record);
    atomic_store(&cluster->node->view.reads_accounted, is_open);
    if (is_open != cluster->has_cursor_record && names.members > 1) {
        write_record(cluster, is_open);
    }
}
