// The tag of a produce over HTTP: Weir-Tag, ?repeat, and the node that a request expects.
#pragma once

#include "server/frontend/http/http.h"

#define HTTP_IF_NODE "If-Weir-Node"

// Leaves *tag_out unchanged if the request has no tag. HTTP_ANSWERED: the tag is malformed.
int http_tag_read(struct http *http, struct http_request *request,
                  struct produce_tag *tag_out) MUST_CHECK;

// HTTP_ANSWERED if the request expects another node.
int http_node_check(struct http *http, const struct http_request *request) MUST_CHECK;
