// The tokens that have expired last, so that the log can name a token that a client still uses.
#pragma once

#include "proto/base/hmac.h"
#include "proto/model/access/access_event.h"

enum { EXPIRED_TOKENS_MAX = 256 };

struct expired_token {
    struct uuid id;
    uint8_t hash[HMAC_LENGTH];
    uint64_t expires_ms;
    char name[ACCESS_NAME_BYTES_MAX + 1];
};

// Zeros are the empty list.
struct expired_tokens {
    uint32_t count;
    struct expired_token items[EXPIRED_TOKENS_MAX];
};

// A full list loses the token that has expired first.
void expired_tokens_add(struct expired_tokens *list, const struct uuid *id,
                        const uint8_t hash[HMAC_LENGTH], struct bytes name, uint64_t expires_ms);
void expired_tokens_remove(struct expired_tokens *list, const struct uuid *id);

// Returns the token that has this hash, or NULL.
const struct expired_token *expired_tokens_find(const struct expired_tokens *list,
                                                const uint8_t hash[HMAC_LENGTH]);
