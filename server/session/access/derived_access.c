// A session remembers whether its token's signature is right. Time and rights are checked each
// time.

#include "server/session/access/derived_access.h"

#include <assert.h>
#include <stdlib.h>

#include "server/session/access/signature_cache.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

static const struct denial WRONG_SIGNATURE = {
    WIRE_DENIED, "this derived token has a wrong signature: it was changed after it was made"};
static const struct denial EXPIRED = {
    WIRE_DENIED, "this derived token has expired, by this node's clock: get a new one"};
static const struct denial MADE_IN_FUTURE = {
    WIRE_DENIED, "this derived token was made in the future, by this node's clock: correct the "
                 "clock of its maker or of this node"};
static const struct denial EXCEEDS_MAKER = {
    WIRE_DENIED, "this derived token has a right that its maker does not have now: derive one with "
                 "fewer rights"};
static const struct denial NO_MEMORY = {WIRE_BUSY, TEXT_NO_MEMORY};

int derived_access_new(struct session *session, struct bytes bytes,
                       struct derived_access **derived_out)
{
    struct derived_access *derived = calloc(1, sizeof *derived + bytes.length);
    if (!derived) {
        return ERR_MEMORY;
    }
    derived->session = session;
    derived->bytes = bytes_of(memcpy(derived + 1, bytes.data, bytes.length), bytes.length);
    if (derived_token_decode(derived->bytes, &derived->token) != 0) {
        free(derived);
        return ERR_INVALID;
    }
    *derived_out = derived;
    return 0;
}

// As derived_token_verify.
static int verify_once(struct service *service, struct bytes token,
                       const uint8_t key[ED25519_KEY_LENGTH])
{
    static_assert((int)ED25519_KEY_LENGTH == HMAC_LENGTH, "the key identifies itself");
    struct signature_entry entry;
    if (signature_cache_find(service, key, token, &entry)) {
        return 0;
    }
    int err = derived_token_verify(token, key);
    if (err == 0) {
        signature_cache_add(&entry);
    }
    return err;
}

static uint64_t wall_now_ms(const struct derived_access *derived)
{
    const struct node_env *env = &derived->session->service->env;
    return env->wall_ms(env->context);
}

uint64_t derived_access_left_ms(const struct derived_access *derived)
{
    uint64_t now_ms = wall_now_ms(derived);
    return derived->token.expires_ms > now_ms ? derived->token.expires_ms - now_ms : 0;
}

const struct denial *derived_access_check(struct derived_access *derived,
                                          const struct rights *rights,
                                          const uint8_t key[ED25519_KEY_LENGTH])
{
    if (derived_access_left_ms(derived) == 0) {
        return &EXPIRED;
    }
    if (derived->token.made_ms > wall_now_ms(derived) + DERIVED_TOKEN_CLOCK_LEAD_MS_MAX) {
        return &MADE_IN_FUTURE;
    }
    if (!derived->is_checked || memcmp(derived->key, key, sizeof derived->key) != 0) {
        int err = verify_once(derived->session->service, derived->bytes, key);
        if (err == ERR_MEMORY) {
            return &NO_MEMORY;
        }
        derived->is_checked = true;
        derived->is_signed = err == 0;
        memcpy(derived->key, key, sizeof derived->key);
    }
    // The signature comes first, so that a forger cannot find out the maker's rights.
    if (!derived->is_signed) {
        return &WRONG_SIGNATURE;
    }
    return rights_cover_lists(rights, &derived->token.rights) ? NULL : &EXCEEDS_MAKER;
}
