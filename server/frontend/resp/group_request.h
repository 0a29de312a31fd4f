// Sends requests to the subscription of a consumer group, and translates their common answers.
#pragma once

#include "server/frontend/resp/resp.h"

// Names the group in a TAKE, PENDING or SUBSCRIPTIONS, and submits it. The results are those of
// resp_submit, or RESP_DONE after answering that the names are too long.
int group_submit(struct resp_call *call, uint32_t tag, struct bytes key, struct bytes group,
                 struct request *request) MUST_CHECK;

// The same for a PENDING with tag 0, if the key and the group are the command's first arguments.
int group_submit_pending(struct resp_call *call, const struct request_pending *pending) MUST_CHECK;

static inline bool group_is_missing(const struct reply *reply)
{
    return reply->kind == REPLY_ERROR && reply->error.code == WIRE_NOT_FOUND;
}

// Answers the REPLY_ERROR of group_submit_pending, with NOGROUP if the group is missing.
int group_fail_with(struct resp_call *call, const struct reply *error);

// Answers NOGROUP for a key that exists, as the subcommands of XGROUP and XINFO do.
int group_fail_missing(struct resp_call *call, struct bytes key, struct bytes group);

// Writes the item's events as an array of entries, and returns their count.
uint64_t group_write_entries(struct resp_reply *reply, const struct session_item *item);

// Sorts the holders of a summary by name. The caller frees *rows_out, whose names point into the
// summary. ERR_MEMORY, ERR_INVALID.
int group_sort_holders(const struct reply_pending *summary, struct pending_row **rows_out,
                       size_t *count_out) MUST_CHECK;
