// Lists the tokens that use this node most, for `weir clients` and the metrics.
#pragma once

#include "proto/model/access/client_row.h"
#include "proto/model/requests/request.h"

struct service;
struct session;

// Only tokens that were used, sorted by connections and then by bytes.
struct client_list {
    struct client_row *rows; // the names are valid until the service adopts another access
    size_t count;
    size_t count_max;
    uint64_t omitted;
};

// ERR_MEMORY leaves nothing to release.
int client_list_init(struct client_list *list, const struct service *service,
                     size_t count_max) MUST_CHECK;
void client_list_deinit(struct client_list *list);

// Answers an admitted ACCESS_CLIENTS. It needs no other loop.
void client_list_answer(struct session *session, const struct request *request);
