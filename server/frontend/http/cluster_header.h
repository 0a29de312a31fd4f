// The header with which a request names its cluster. Clients learn the value from Weir-Cluster.
#pragma once

#include "server/frontend/http/http.h"

#define HTTP_IF_CLUSTER "If-Weir-Cluster"

// Refuses a request that names another cluster. Returns 0 or HTTP_ANSWERED.
int http_cluster_check(struct http *http, const struct http_head *head) MUST_CHECK;
