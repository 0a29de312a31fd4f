// Turns a request for namespaces into a read of the store.
#pragma once

#include "proto/model/requests/request.h"

struct filter;
struct read;
struct session;

// Initialises the read, and makes the filter of the names that the session asks for and may read.
// The caller releases both, also after a failure. Errors of access_filter.
int namespaces_read_prepare(struct read *read, struct filter **filter_out,
                            const struct session *session, const struct request_namespaces *request,
                            struct reason *reason) MUST_CHECK;
