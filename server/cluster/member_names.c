// Lists members in the answers to administrators: those that hold up a change, or lack it.

#include <stdio.h>

#include "server/cluster/cluster_state.h"

bool member_names_next(struct member_names *names, const struct cluster *cluster,
                       struct replica_member *member_out)
{
    while (names->next < replica_members_count(cluster->replica)) {
        replica_member_at(cluster->replica, names->next++, member_out);
        if (member_out->state != MEMBER_GONE && !member_out->is_series) {
            names->members++;
            return true;
        }
    }
    return false;
}

void member_names_add(struct member_names *names, const struct replica_member *member,
                      const char *remark)
{
    char text[2 * PEER_ADDRESS_BYTES_MAX];
    bool has_address = member->address && member->address[0] != '\0';
    (void)snprintf(text, sizeof text, "%sactor %u%s%s%s%s", names->count++ > 0 ? ", " : "",
                   member->actor, has_address ? " (" : "", has_address ? member->address : "",
                   has_address ? ")" : "", remark);
    (void)!buffer_append(&names->text, bytes_of_text(text));
}

// A node of a large cluster has no link to most members, so their last hello counts there.
void member_names_add_unable(struct member_names *names, const struct cluster *cluster,
                             uint32_t format)
{
    bool is_mesh = replica_active_count(cluster->replica) <= LINKS_FULL_MESH;
    struct replica_member member;
    while (member_names_next(names, cluster, &member)) {
        if (member.is_self) {
            continue;
        }
        if (!member.is_connected && (is_mesh || member.abilities == 0)) {
            member_names_add(names, &member, ": wait for it, start or retire it");
        } else if (peer_format_max(member.abilities) < format) {
            member_names_add(names, &member, ": upgrade it");
        }
    }
}
