// The LOST commands that wait until this node's log has given up their range, or has declined.
#pragma once

#include "server/session/call.h"
#include "storage/store.h"

struct cluster;

// Such a command has this token, so it ignores the replica's earlier answer.
enum { LOST_TOKEN_WAITING = 0 };

static inline bool lost_command_is_for(const struct call *call, uint16_t actor, uint64_t first,
                                       uint64_t last)
{
    const struct request_cluster *request = &call->request.cluster;
    return request->which == CLUSTER_LOST && request->actor == actor && request->first == first &&
           request->last == last;
}

// Says why an APPEND_HOLLOW has this result, which is not 0.
static inline const char *lost_refusal_text(int result)
{
    if (result < 0) {
        return err_text(result);
    }
    return result == STORE_DUPLICATE ? "some of them are intact"
           : result == STORE_GAP
               ? "the events after them are damaged too: give up both as one range"
               : "the range does not start and end at chunk boundaries";
}

// Answers the commands that wait for this completed APPEND_HOLLOW.
void lost_commands_answer(struct cluster *cluster, const struct append *append);
