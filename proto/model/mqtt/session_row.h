// The rows of an answer to ACCESS_SESSIONS (docs/protocol.md, "ACCESS").
#pragma once

#include "proto/base/bytes.h"

// An MQTT session that is connected, or that its client can resume.
struct session_row {
    struct bytes client_id;
    struct bytes token; // its name; empty: none
    struct bytes address;
    bool is_connected;
    uint16_t actor;      // of the node that has or had the connection
    uint64_t since_ms;   // when that connection began, or ended
    uint64_t expires_ms; // 0 while it is connected
    uint32_t filters_count;
};

// ERR_MEMORY leaves `out` as it was.
int session_row_append(struct buffer *out, const struct session_row *row) MUST_CHECK;

// Takes a row off the front of *rest. Its texts point into it. ERR_INVALID.
int session_row_next(struct bytes *rest, struct session_row *row_out) MUST_CHECK;
