// Says in JSON how a removal was read, for the answers of `weir rm` and of HTTP.
#pragma once

#include "proto/model/requests/request.h"
#include "proto/text/json_writer.h"

// Writes the members namespace, id, before_id, before_time and now, each after a comma.
void removal_json_write(struct json_writer *to, const struct request_remove *remove);

// Writes `key`, which is given with its punctuation, and the id. The none id is null.
void removal_json_write_id(struct json_writer *to, const char *key, struct event_id id);
