// Lists the numbered namespaces that match a pattern and that the client may read, page by page.
#pragma once

#include "proto/model/reading/namespace_row.h"
#include "server/frontend/resp/resp.h"

// Zero-initialised, it begins with the first name.
struct stream_list {
    struct buffer after_name;
    uint32_t page_max; // 0: NAMESPACES_PAGE_MAX
};

enum { STREAM_LIST_READY = 16 }; // differs from the results of a handler

// Returns 0 to go on, STREAM_LIST_READY to stop, or a negative error.
typedef int stream_list_visit(struct resp_call *call, const struct namespace_row *row,
                              uint64_t version);

// Requests the next page. An empty pattern matches every name. Returns as resp_submit.
int stream_list_submit(const struct stream_list *list, struct resp_call *call,
                       const char *pattern) MUST_CHECK;

// Visits the namespaces of a page. Returns STREAM_LIST_READY at the end of the list. Any other
// result is the handler's; after a page with a successor, it is the result of the handler's `run`.
int stream_list_take(struct stream_list *list, struct resp_call *call,
                     const struct session_item *item, stream_list_visit *visit) MUST_CHECK;

// Asks for the node's running count of the keys, or with a pattern of the streams and their events.
// Returns as resp_submit.
int stream_count_submit(struct resp_call *call, const char *pattern) MUST_CHECK;

struct stream_count {
    uint64_t streams;
    uint64_t events;
};

// Returns false if the node has no such count for this client, which must then list the streams.
bool stream_count_read(const struct session_item *item, struct stream_count *count_out);

void stream_list_deinit(struct stream_list *list);
