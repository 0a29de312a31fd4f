// Shared by the routes under /subscriptions/.
#pragma once

#include "server/frontend/http/http.h"
#include "server/frontend/http/subscription_name.h"

#define TEXT_COORDINATOR_MALFORMED "the coordinator's answer is malformed: this is a bug in weir"

// Reads the parameter `after` of a list, if it is there. HTTP_ANSWERED if it is not a valid name.
int http_after_name_read(struct http *http, struct http_target *target,
                         struct bytes *after_name_out) MUST_CHECK;
