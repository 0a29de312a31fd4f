// What a node says of itself as JSON, with the keys of the command line's `--output json`. Each
// puts one object; ERR_INVALID: a row cannot be read.
#pragma once

#include "proto/model/reading/namespace_row.h"
#include "server/frontend/http/answer.h"

// Without its end: more keys may follow.
void info_put_status(const struct http *http, const struct reply *reply, struct json_writer *to);
void info_put_cluster(const struct reply_cluster *cluster, struct json_writer *to);
void info_put_namespace(const struct namespace_row *row, uint64_t version, uint8_t flags,
                        struct json_writer *to);
