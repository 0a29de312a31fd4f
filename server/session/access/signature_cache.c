#include "server/session/access/signature_cache.h"

#include <stdlib.h>

#include "server/session/service_state.h"

enum { SIGNATURES_COUNT = 8192 };

// A new hash replaces the one in its slot.
struct signatures {
    uint8_t hashes[SIGNATURES_COUNT][HMAC_LENGTH];
};

bool signature_cache_find(struct service *service, const uint8_t keys[HMAC_LENGTH],
                          struct bytes token, struct signature_entry *entry_out)
{
    struct sha256 state;
    sha256_begin(&state);
    sha256_add(&state, bytes_of(keys, HMAC_LENGTH));
    sha256_add(&state, token);
    sha256_end(&state, entry_out->hash);
    if (!service->signatures) {
        service->signatures = calloc(1, sizeof *service->signatures);
    }
    struct signatures *known = service->signatures;
    entry_out->slot = known ? known->hashes[load_be64(entry_out->hash) % SIGNATURES_COUNT] : NULL;
    return entry_out->slot && hmac_equal(entry_out->slot, entry_out->hash);
}

void signature_cache_add(const struct signature_entry *entry)
{
    if (entry->slot) {
        memcpy(entry->slot, entry->hash, sizeof entry->hash);
    }
}
