// A namespace with only plain events has version 0, and is left out.

#include "server/frontend/resp/stream_list.h"

#include <assert.h>

int stream_list_submit(const struct stream_list *list, struct resp_call *call, const char *pattern)
{
    struct request request = {
        .kind = REQUEST_NAMESPACES,
        .namespaces = {.pattern = bytes_of_text(pattern),
                       .after_name = buffer_bytes(&list->after_name),
                       .page_max = list->page_max},
    };
    return resp_submit(call, 0, &request);
}

int stream_list_take(struct stream_list *list, struct resp_call *call,
                     const struct session_item *item, stream_list_visit *visit)
{
    const struct reply *reply = &item->head;
    if (reply->kind == REPLY_ERROR) {
        return resp_fail_with(call, reply);
    }
    assert(reply->kind == REPLY_NAMESPACES);
    struct bytes rows = reply->namespaces.rows;
    struct bytes versions = reply->namespaces.versions;
    struct namespace_row row = {0};
    while (rows.length > 0) {
        int err = namespace_row_next(&rows, &row);
        assert(err == 0);
        uint64_t version = namespace_version_next(&versions);
        int result = version > 0 ? visit(call, &row, version) : 0;
        if (result != 0) {
            return result;
        }
    }
    if (!reply->namespaces.more) {
        return STREAM_LIST_READY;
    }
    assert(row.name.length > 0);
    buffer_clear(&list->after_name);
    int err = buffer_append(&list->after_name, row.name);
    return err ? err : call->command->handler->run(call);
}

int stream_count_submit(struct resp_call *call, const char *pattern)
{
    struct request request = {
        .kind = REQUEST_NAMESPACES,
        .namespaces = {.pattern = bytes_of_text(pattern), .counts_keys = true},
    };
    return resp_submit(call, 0, &request);
}

bool stream_count_read(const struct session_item *item, struct stream_count *count_out)
{
    if (item->head.kind == REPLY_ERROR) {
        return false;
    }
    struct bytes rows = item->head.namespaces.rows;
    struct namespace_row row;
    int err = namespace_row_next(&rows, &row);
    assert(err == 0);
    *count_out = (struct stream_count){.streams = row.events, .events = row.bytes};
    return true;
}

void stream_list_deinit(struct stream_list *list)
{
    buffer_deinit(&list->after_name);
}
