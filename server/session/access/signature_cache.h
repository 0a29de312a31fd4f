// The tokens whose signatures a loop has verified. That costs more than serving a small request,
// and tokens come back on other connections, as they do through a proxy.
#pragma once

#include "proto/base/hmac.h"

struct service;

struct signature_entry {
    uint8_t hash[HMAC_LENGTH];
    uint8_t *slot; // NULL: the cache has no memory
};

// Returns whether the token was verified with the keys that `keys` identifies. If not, pass the
// entry to signature_cache_add once it is.
bool signature_cache_find(struct service *service, const uint8_t keys[HMAC_LENGTH],
                          struct bytes token, struct signature_entry *entry_out);
void signature_cache_add(const struct signature_entry *entry);
