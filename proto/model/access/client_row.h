// The rows of an answer to ACCESS_CLIENTS (docs/protocol.md, "ACCESS"). The number of omitted rows
// precedes them.
#pragma once

#include "proto/base/bytes.h"

enum { CLIENT_ROWS_MAX = 1000 };

// The use that one token has made of a node since its start.
struct client_row {
    struct bytes token; // its name
    uint64_t connections;
    uint64_t connections_max; // 0: no limit
    uint64_t received_bytes;
    uint64_t sent_bytes;
    uint64_t refused; // connections beyond the limit
    uint64_t devices; // the connections of MQTT
};

// ERR_MEMORY.
int client_rows_encode(const struct client_row *rows, size_t count, uint64_t omitted,
                       struct buffer *out) MUST_CHECK;

// These take a part off the front of *rest. The name points into it. ERR_INVALID.
int client_rows_begin(struct bytes *rest, uint64_t *omitted_out) MUST_CHECK;
int client_row_next(struct bytes *rest, struct client_row *row_out) MUST_CHECK;
