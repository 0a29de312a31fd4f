#include "server/frontend/resp/group_request.h"

#include <stdlib.h>

#include "server/frontend/resp/argument.h"
#include "server/frontend/resp/entry.h"
#include "server/frontend/resp/group_name.h"

static struct bytes *name_in(struct request *request)
{
    if (request->kind == REQUEST_TAKE) {
        return &request->take.name;
    }
    if (request->kind == REQUEST_PENDING) {
        return &request->pending.name;
    }
    assert(request->kind == REQUEST_SUBSCRIPTIONS);
    return &request->subscriptions.name;
}

int group_submit(struct resp_call *call, uint32_t tag, struct bytes key, struct bytes group,
                 struct request *request)
{
    struct group_name name;
    if (!group_name_encode(key, group, &name)) {
        return resp_fail(call,
                         "ERR a group's name and its key may have %d bytes together, and each /, @ "
                         "or %% counts as three: choose shorter names",
                         SUBSCRIPTION_NAME_BYTES_MAX - 1);
    }
    *name_in(request) = group_name_bytes(&name);
    int outcome = resp_submit(call, tag, request);
    *name_in(request) = (struct bytes){0};
    return outcome;
}

int group_submit_pending(struct resp_call *call, const struct request_pending *pending)
{
    struct request request = {.kind = REQUEST_PENDING, .pending = *pending};
    return group_submit(call, 0, call->args[1], call->args[2], &request);
}

int group_fail_with(struct resp_call *call, const struct reply *error)
{
    if (!group_is_missing(error)) {
        return resp_fail_with(call, error);
    }
    call->has_missed_group = true;
    return resp_fail(call, "NOGROUP No such key '%.*s' or consumer group '%.*s'",
                     RESP_SHOWN(call->args[1]), RESP_SHOWN(call->args[2]));
}

int group_fail_missing(struct resp_call *call, struct bytes key, struct bytes group)
{
    return resp_fail(call, "NOGROUP No such consumer group '%.*s' for key name '%.*s'",
                     RESP_SHOWN(group), RESP_SHOWN(key));
}

uint64_t group_write_entries(struct resp_reply *reply, const struct session_item *item)
{
    size_t offset = reply->buffer.length;
    uint64_t count = 0;
    struct entry entry;
    for (struct entry_walk walk = entry_walk_of(item); entry_next(&walk, &entry); count++) {
        entry_write(reply, &entry);
    }
    resp_insert_array(reply, offset, count);
    return count;
}

static int compare_holders(const void *a, const void *b)
{
    const struct pending_row *first = a;
    const struct pending_row *second = b;
    return bytes_compare(first->holder, second->holder);
}

int group_sort_holders(const struct reply_pending *summary, struct pending_row **rows_out,
                       size_t *count_out)
{
    struct buffer rows = {0};
    for (struct bytes rest = summary->rows; rest.length > 0;) {
        struct pending_row row;
        int err = pending_row_next(&rest, &row);
        if (err == 0) {
            err = buffer_append(&rows, bytes_of(&row, sizeof row));
        }
        if (err) {
            buffer_deinit(&rows);
            return err;
        }
    }
    *rows_out = (void *)rows.data;
    *count_out = rows.length / sizeof **rows_out;
    if (*count_out > 1) {
        qsort(*rows_out, *count_out, sizeof **rows_out, compare_holders);
    }
    return 0;
}
