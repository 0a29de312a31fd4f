#include "server/session/query/namespaces_read.h"

#include "server/session/access/access.h"
#include "storage/store.h"

int namespaces_read_prepare(struct read *read, struct filter **filter_out,
                            const struct session *session, const struct request_namespaces *request,
                            struct reason *reason)
{
    const struct filter_entry pattern = {.text = request->pattern, .dots = request->dots};
    bool has_pattern = pattern.text.length > 0;
    read_init(read, READ_NAMESPACES);
    read->namespaces.page_max = request->page_max > 0 && request->page_max < NAMESPACES_PAGE_MAX
                                    ? request->page_max
                                    : NAMESPACES_PAGE_MAX;
    read->namespaces.lists_keys = request->lists_keys;
    read->namespaces.counts_keys = request->counts_keys;
    if (buffer_append(&read->namespaces.after_name, request->after_name) ||
        buffer_append(&read->namespaces.last_name, request->last_name)) {
        return ERR_MEMORY;
    }
    int err = access_filter(session, &pattern, has_pattern, NULL, filter_out, reason);
    if (err == 0 && read->namespaces.counts_keys && !has_pattern &&
        !filter_is_every_name(*filter_out)) {
        return reason_set(reason, ERR_DENIED, "this token may not read all keys");
    }
    return err;
}
