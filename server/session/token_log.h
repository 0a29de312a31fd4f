// Logs refused tokens, with a rate limit for the whole node. The token itself is never logged.
#pragma once

#include <stdint.h>

#include "proto/base/instant.h"

struct service;

enum { TOKEN_LOG_LINES_PER_MINUTE = 10 };

// Zeros are the initial state.
struct token_log {
    struct instant minute_end;
    uint32_t lines;      // in this minute
    uint64_t suppressed; // refusals since the last line
};

// `client` is its name and address, and `why` the fault of its token. The service's own thread.
void token_log_refusal(struct service *service, const char *client, const char *why);
