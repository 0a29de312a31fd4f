// Which requests are administrative acts, and how the audit log describes them.
#pragma once

#include "proto/model/requests/reply.h"
#include "proto/model/requests/request.h"
#include "server/session/access/audit_line.h"

// Returns the name of the request's act, or NULL if it is not an act.
const char *audit_act_of(const struct request *request);

// Begins the line of an act with its name and object. The request need not be valid.
void audit_act_describe(const struct request *request, struct audit_line *line_out);

// Adds the result of a removal to its line.
void audit_act_add_removed(const struct reply_removed *removed, struct audit_line *line);
