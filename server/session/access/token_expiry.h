// The tokens that expire next, for the metrics.
#pragma once

#include "proto/model/access/access_event.h"

struct service;

enum { TOKEN_EXPIRIES_MAX = 100 };

struct token_expiry {
    uint64_t expires_ms;
    char name[ACCESS_NAME_BYTES_MAX + 1];
};

struct token_expiries {
    uint32_t count;
    uint64_t omitted_count;                        // tokens that expire later
    struct token_expiry items[TOKEN_EXPIRIES_MAX]; // the earliest first
};

// Of several tokens with one name, the earliest counts. The service's own thread.
void token_expiries_read(const struct service *service, struct token_expiries *out);
