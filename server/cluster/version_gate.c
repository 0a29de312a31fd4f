// Refuses the policies and tokens that a member of version 1.0.0 would understand only in part.
// Their encodings make such a member keep more events and allow less, so the gate is not needed for
// safety. It tells the administrator, who would otherwise see the members behave differently.

#include "proto/model/rights.h"
#include "server/cluster/cluster_state.h"

static bool grants_read(const struct request *request)
{
    struct bytes encoded = request->access.rights;
    struct rights rights;
    return (request->access.which == ACCESS_ADD || request->access.which == ACCESS_CHANGE) &&
           rights_decode(&encoded, &rights) == 0 && rights.read.count > 0;
}

bool version_gate_refuses(const struct cluster *cluster, const struct request *request,
                          struct reason *why)
{
    bool is_policy =
        request->kind == REQUEST_RETENTION && request->retention.policy.keep_after_done_ms != 0;
    if (!is_policy && !(request->kind == REQUEST_ACCESS && grants_read(request))) {
        return false;
    }
    // An absent member follows the earlier policy, but must not keep anybody from making a token.
    struct member_names unable = {0};
    struct replica_member member;
    while (member_names_next(&unable, cluster, &member)) {
        if (member.is_self || (member.abilities & PEER_KNOWS_SAFEGUARDS)) {
            continue;
        }
        if (member.abilities != 0) {
            member_names_add(&unable, &member, ": upgrade it");
        } else if (is_policy) {
            member_names_add(&unable, &member, ": its version is unknown, so start or retire it");
        }
    }
    if (unable.count > 0) {
        reason_set(why, 0, "nothing was changed: %s needs all members to be newer than 1.0.0: %.*s",
                   is_policy ? "--keep-after-done" : "--read", (int)unable.text.length,
                   (const char *)unable.text.data);
    }
    buffer_deinit(&unable.text);
    return unable.count > 0;
}
