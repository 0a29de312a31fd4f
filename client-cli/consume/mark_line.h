// A subscription's mark as a line of JSON, in the form of the HTTP interface: `--all-marks`.
#pragma once

#include "client-cli/common/command.h"

// Appends "caught-up", "heartbeat" or "gone" with the subscription's cursor, and nothing for other
// marks. ERR_MEMORY.
int mark_line_append(struct buffer *out, struct weir *weir, uint64_t subscription,
                     const char *cluster, const struct weir_mark *mark) MUST_CHECK;
