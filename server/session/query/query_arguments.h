// Checks the ids, counts and lengths in a query's request. Names are checked with its filter.
#pragma once

#include "proto/model/requests/reply.h"
#include "proto/model/requests/request.h"

// Returns the text of the error and sets its code, or returns NULL if the arguments are valid.
const char *query_check_arguments(const struct request *request, enum wire_error *code_out);
