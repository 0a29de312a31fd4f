// A FOLLOWER request without a name asks for a page of names. Each ends with a zero byte.
#pragma once

#include <string.h>

#include "proto/model/requests/request.h"

static inline bool request_lists_followers(const struct request *request)
{
    return request->kind == REQUEST_SUBSCRIPTIONS &&
           request->subscriptions.which == SUBSCRIPTIONS_FOLLOWER &&
           request->subscriptions.name.length == 0;
}

// Takes the first name from the page. Returns NULL if no whole name is left.
static inline const char *follower_names_next(struct bytes *page)
{
    const char *name = (const char *)page->data;
    size_t length = page->length > 0 ? strnlen(name, page->length) : 0;
    if (length == 0 || length == page->length) {
        return NULL;
    }
    *page = bytes_of(name + length + 1, page->length - length - 1);
    return name;
}
