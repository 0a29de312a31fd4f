// The cheap checks of a JWT come first, so that most wrong ones cost no signature and no fetch. A
// client learns only which check its own JWT has failed, and never what the cluster expects.

#include "server/session/access/login_proof.h"

#include <assert.h>
#include <stdio.h>

#include "proto/login/authority.h"
#include "proto/login/jwt.h"
#include "proto/text/calendar.h"
#include "server/session/access/signature_cache.h"

static_assert(TRUST_LIST_MAX <= 64, "a proof has a bit for each source");

enum { SHOWN_BYTES_MAX = 100 };
#define SHOWN(text)                                                                                \
    (int)((text).length < SHOWN_BYTES_MAX ? (text).length : SHOWN_BYTES_MAX),                      \
        (text).length > 0 ? (const char *)(text).data : ""

static struct bytes without_slash(struct bytes url)
{
    return bytes_of(url.data, url.length - (url.length > 0 && url.data[url.length - 1] == '/'));
}

// Returns a bit for each source with the JWT's issuer and audience.
static uint64_t find_addressees(const struct trust_list *issuers, const struct jwt *jwt,
                                struct login_refusal *refusal)
{
    uint64_t found = 0;
    const struct trusted_source *other = NULL;
    const char *hint = "";
    for (uint32_t i = 0; i < issuers->count; i++) {
        const struct trusted_source *source = issuers->items[i];
        if (bytes_equal(source->terms.issuer, jwt->issuer)) {
            found |= (uint64_t)jwt_has_audience(jwt, source->terms.audience) << i;
            other = source;
        } else if (bytes_equal(without_slash(source->terms.issuer), without_slash(jwt->issuer))) {
            hint = ", which differs from a trusted one by its last slash";
        }
    }
    if (!other) {
        reason_set(&refusal->told, 0,
                   "this cluster does not trust its issuer (iss): ask an administrator, who can "
                   "add it with weir access trust");
        reason_set(&refusal->detail, 0, "its issuer is \"%.*s\"%s", SHOWN(jwt->issuer), hint);
    } else if (found == 0) {
        reason_set(&refusal->told, 0,
                   "its audience (aud) is not this cluster's: ask its provider for an access token "
                   "for weir");
        reason_set(&refusal->detail, 0, "source %.*s needs the audience \"%.*s\"",
                   SHOWN(other->name), SHOWN(other->terms.audience));
    }
    return found;
}

static bool is_timely(const struct jwt *jwt, uint64_t now_ms, struct login_refusal *refusal)
{
    const bool has_expired = now_ms >= jwt->expires_ms + JWT_LEEWAY_MS;
    if (!has_expired && now_ms + JWT_LEEWAY_MS >= jwt->not_before_ms) {
        return true;
    }
    char now[TIMESTAMP_TEXT_LENGTH + 1];
    timestamp_format(now_ms, now);
    if (has_expired) {
        char then[TIMESTAMP_TEXT_LENGTH + 1];
        timestamp_format(jwt->expires_ms, then);
        reason_set(&refusal->told, 0,
                   "it expired at %s (exp), and this node's time is %s: get a "
                   "new one",
                   then, now);
    } else {
        reason_set(&refusal->told, 0,
                   "it is not valid yet (nbf), and this node's time is %s: check the clocks of the "
                   "provider and the node",
                   now);
    }
    return false;
}

// Outcomes as key_set_verify.
static int verify_signature(struct service *service, const struct trusted_source *source,
                            const struct jwt *jwt, struct bytes text)
{
    struct signature_entry entry;
    if (!source->keys) {
        return KEY_SET_UNKNOWN_KEY;
    }
    if (signature_cache_find(service, source->digest, text, &entry)) {
        return 0;
    }
    int outcome = jwt_verify(jwt, source->keys);
    if (outcome == 0) {
        signature_cache_add(&entry);
    }
    return outcome;
}

static void refuse_signature(const struct trusted_source *source, const struct jwt *jwt,
                             int outcome, struct login_refusal *refusal)
{
    reason_set(&refusal->told, 0, "%s",
               outcome == KEY_SET_UNKNOWN_KEY
                   ? "this node does not have its key (kid): get a new one, or try again in a "
                     "minute if the key is new"
               : outcome == KEY_SET_OTHER_ALGORITHM
                   ? "its key is for another algorithm (alg): get a new one"
                   : "its signature is wrong: it was changed or cut off, so get a new one");
    reason_set(&refusal->detail, 0, "it names the key \"%.*s\" of source %.*s", SHOWN(jwt->key_id),
               SHOWN(source->name));
}

int login_prove_jwt(struct service *service, const struct trust_list *issuers,
                    const struct jwt *jwt, struct bytes text, uint64_t now_ms,
                    struct login_proof *proof_out, struct login_refusal *refusal)
{
    struct login_proof proof = {.expires_ms = jwt->expires_ms + JWT_LEEWAY_MS};
    assert(jwt->subject.length > 0 && jwt->subject.length < sizeof proof.subject);
    memcpy(proof.subject, jwt->subject.data, jwt->subject.length);
    uint64_t candidates = find_addressees(issuers, jwt, refusal);
    if (candidates != 0 && !is_timely(jwt, now_ms, refusal)) {
        refusal->is_certain = true;
        candidates = 0;
    }
    for (uint32_t i = 0; i < issuers->count; i++) {
        const struct trusted_source *source = issuers->items[i];
        if (!(candidates >> i & 1)) {
            continue;
        }
        int outcome = verify_signature(service, source, jwt, text);
        if (outcome < 0) {
            return outcome;
        }
        if (outcome == 0) {
            proof.sources |= UINT64_C(1) << i;
            continue;
        }
        refuse_signature(source, jwt, outcome, refusal);
        if (outcome == KEY_SET_UNKNOWN_KEY && source->terms.keys.length == 0) {
            proof.lacking_key |= UINT64_C(1) << i;
        }
    }
    *proof_out = proof;
    return 0;
}

int login_prove_certificate(const struct trust_list *authorities, struct bytes chain,
                            uint64_t now_ms, struct login_proof *proof_out,
                            struct login_refusal *refusal)
{
    struct login_proof proof = {.expires_ms = UINT64_MAX};
    reason_set(&refusal->told, 0,
               "this cluster does not trust its authority: use another one or a token, or ask an "
               "administrator, who can add it with weir access trust");
    for (uint32_t i = 0; i < authorities->count; i++) {
        const struct trusted_source *source = authorities->items[i];
        struct certified_client client = {0};
        struct reason why = {0};
        if (!source->authority) {
            continue;
        }
        int outcome = authority_verify(source->authority, chain, now_ms, &client, &why);
        if (outcome < 0) {
            return outcome;
        }
        if (outcome == 0 || proof.sources == 0) {
            memcpy(proof.subject, client.name, sizeof proof.subject);
        }
        if (outcome == 0) {
            proof.sources |= UINT64_C(1) << i;
            proof.expires_ms =
                client.expires_ms < proof.expires_ms ? client.expires_ms : proof.expires_ms;
        } else if (outcome == AUTHORITY_REFUSED) {
            refusal->told = why;
            refusal->is_certain = true;
        }
    }
    *proof_out = proof;
    return 0;
}
