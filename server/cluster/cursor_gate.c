// HTTP cursors carry the removals that their reader has accounted for. Version 0.3.0 refuses such a
// cursor, so a node gives them out only once all members read them. A record remembers that,
// because a node that restarts may not hear from every member. A founder writes it before it admits
// the second member, which it might not hear from again after a crash.
//
// A node of a large cluster may never hear from some members. But version 0.3.0 cannot be a member
// from FORMAT_COMPACT on.

#include "server/cluster/cluster_state.h"
#include "server/cluster/peer_state.h"

#define RECORD_KEY "members read accounted"

void cursor_gate_take_record(struct cluster *cluster, struct bytes key)
{
    cluster->has_cursor_record |= bytes_equal(key, bytes_of_text(RECORD_KEY));
}

// Counts the linked nodes that have an actor in this cluster, and are about to be admitted.
static uint32_t count_joining(const struct cluster *cluster, bool *has_old)
{
    uint32_t count = 0;
    LIST_FOR_EACH(&cluster->peers, link)
    {
        const struct peer *peer = container_of(link, struct peer, link);
        const struct peer_hello *hello = peer->is_up ? &peer->hello->message.hello : NULL;
        if (hello && uuid_equal(&hello->cluster, &node_identity(cluster->node)->cluster)) {
            *has_old |= !(hello->abilities & PEER_READS_ACCOUNTED);
            count++;
        }
    }
    return count;
}

bool cursor_gate_look(struct cluster *cluster, struct replica_record *record_out)
{
    struct member_names names = {0};
    struct replica_member member;
    bool has_old = false;
    bool has_unheard = false;
    bool has_self = false;
    while (member_names_next(&names, cluster, &member)) {
        has_self |= member.is_self;
        if (!member.is_self) {
            has_unheard |= member.abilities == 0;
            has_old |= member.abilities != 0 && !(member.abilities & PEER_READS_ACCOUNTED);
        }
    }
    if (has_self && names.members == 1) {
        names.members += count_joining(cluster, &has_old);
    }
    bool is_open = identity_format(node_identity(cluster->node)) >= FORMAT_COMPACT ||
                   (!has_old && (!has_unheard || cluster->has_cursor_record));
    atomic_store(&cluster->node->view.reads_accounted, is_open);
    if (is_open == cluster->has_cursor_record || names.members <= 1) {
        return false;
    }
    *record_out = (struct replica_record){
        .key = bytes_of_text(RECORD_KEY),
        .value = bytes_of_text(is_open ? "1" : ""),
    };
    return true;
}
