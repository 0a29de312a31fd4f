// The name of a subscription in the path of a request.
#pragma once

#include "proto/model/subscriptions/subscription_event.h"
#include "server/frontend/http/http.h"

struct http_subscription_name {
    uint8_t bytes[SUBSCRIPTION_NAME_BYTES_MAX];
    size_t length;
};

static inline struct bytes http_name_bytes(const struct http_subscription_name *name)
{
    return bytes_of(name->bytes, name->length);
}

// Decodes the name in the path. HTTP_ANSWERED if it is not valid; ERR_MEMORY.
int http_subscription_name_read(struct http *http, const struct http_request *request,
                                struct http_subscription_name *name_out) MUST_CHECK;
