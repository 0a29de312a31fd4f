// The replica answers a LOST as soon as its event is stored, but the log may still decline. So
// cluster_hollow.c marks the commands for a range that it submits, and they are answered here.

#include "server/cluster/lost_commands.h"

#include "server/cluster/cluster_state.h"

void lost_commands_answer(struct cluster *cluster, const struct append *append)
{
    if (append->bytes.length > 0) {
        return; // it has a hash, so it fills a range that was not held
    }
    struct reason text;
    if (append->result == 0) {
        reason_set(&text, 0, "actor %u: every member is told", append->actor);
    } else {
        reason_set(&text, 0, "the members are told, but this node has not given up the events: %s",
                   lost_refusal_text(append->result));
    }
    LIST_FOR_EACH(&cluster->commands, link)
    {
        struct call *call = call_of_link(link);
        if (call->token == LOST_TOKEN_WAITING &&
            lost_command_is_for(call, append->actor, append->first, append->last)) {
            call->token = ++cluster->token_next;
            cluster_answer(cluster, call->token, append->result, text.text);
        }
    }
}
