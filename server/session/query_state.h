// The state of a query, which query_fill.c sets up and query.c runs.
#pragma once

#include "proto/model/request.h"
#include "server/session/last_read.h"
#include "server/session/page_read.h"
#include "server/session/version_lookup.h"
#include "server/session/waiter.h"

struct query {
    struct session *session;
    struct list_node link;       // of the session's queries
    struct list_node queue_link; // of those not started
    uint64_t id;
    enum request_kind kind;
    uint32_t weight;
    bool is_running;
    struct waiter waiter;
    struct read read;
    struct filter *filter; // NULL for GET, STRAND and VERSION
    uint64_t gone_serial;  // when the bounds were set
    uint32_t restarts;     // LAST, PAGE, NEIGHBOR
    uint64_t as_of_serial; // the same; see gone_view_pin
    union {
        struct version_lookup version;
        struct page_read page;
        struct last_read last;
        struct event_id neighbor; // where the search begins
    };
};

// Sets the filter and the first read for the request. ERR_INVALID, ERR_LIMIT and ERR_DENIED come
// with a reason; ERR_MEMORY.
int query_fill(struct query *query, const struct request *request,
               struct reason *reason) MUST_CHECK;
