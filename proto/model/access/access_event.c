// Every node folds these events into its table of tokens, and all must come to the same table: so
// the layout is fixed, and what is refused here is refused everywhere.

#include "proto/model/access/access_event.h"

#include <assert.h>

#include "proto/model/access/rights.h"

enum {
    LAYOUT_VERSION = 1,
    ABOUT_AT = 2,
    CLUSTER_AT = ABOUT_AT + 16,
    HASH_AT = CLUSTER_AT + 16,
    EXPIRES_AT = HASH_AT + HMAC_LENGTH,
    NAME_AT = EXPIRES_AT + 8, // its length, then itself
    FIXED_LENGTH = NAME_AT + 1,
    KEY_TAG = 'k',
    KEY_PART_LENGTH = 1 + ED25519_KEY_LENGTH,
    LIMIT_TAG = 'c',
    LIMIT_PART_LENGTH = 1 + 4,
    TERMS_TAG = 'l', // they end the grant
};

static bool has_grant(enum access_event_kind kind)
{
    return kind == ACCESS_GRANTED || access_kind_is_of_logins(kind);
}

int access_event_encode(const struct access_event *event, struct buffer *out)
{
    struct bytes rest = has_grant(event->kind) ? event->rights : event->cursor;
    uint8_t at[FIXED_LENGTH + ACCESS_NAME_BYTES_MAX] = {LAYOUT_VERSION, (uint8_t)event->kind};
    assert(event->name.length <= ACCESS_NAME_BYTES_MAX);
    memcpy(at + ABOUT_AT, event->about.bytes, sizeof event->about.bytes);
    memcpy(at + CLUSTER_AT, event->cluster.bytes, sizeof event->cluster.bytes);
    memcpy(at + HASH_AT, event->hash, sizeof event->hash);
    store_be64(at + EXPIRES_AT, event->expires_ms);
    at[NAME_AT] = (uint8_t)event->name.length;
    if (event->name.length > 0) {
        memcpy(at + FIXED_LENGTH, event->name.data, event->name.length);
    }
    int err = buffer_reserve(out, sizeof at + rest.length);
    err = err ? err : buffer_append(out, bytes_of(at, FIXED_LENGTH + event->name.length));
    return err ? err : buffer_append(out, rest);
}

static bool makes_sense(const struct access_event *event)
{
    switch (event->kind) {
    case ACCESS_GRANTED:
    case ACCESS_TRUSTED:
    case ACCESS_RULED:
    case ACCESS_BLOCKED:
    case ACCESS_KEYS:
        return access_name_is_valid(event->name, NULL) && event->rights.length > 0;
    case ACCESS_SWITCHED_ON:
        return event->cursor.length > 0;
    case ACCESS_ENDED:
        return true;
    }
    return false;
}

int access_event_decode(struct bytes data, struct access_event *event_out)
{
    if (data.length == 0 || data.data[0] == 0) {
        return ERR_INVALID;
    }
    const uint8_t *at = data.data;
    if (at[0] != LAYOUT_VERSION) {
        return ERR_VERSION;
    }
    if (data.length < FIXED_LENGTH || at[NAME_AT] > ACCESS_NAME_BYTES_MAX ||
        at[NAME_AT] > data.length - FIXED_LENGTH) {
        return ERR_INVALID;
    }
    size_t rest_at = (size_t)FIXED_LENGTH + at[NAME_AT];
    struct bytes rest = bytes_of(at + rest_at, data.length - rest_at);
    struct access_event event = {
        .kind = (enum access_event_kind)at[1],
        .name = bytes_of(at + FIXED_LENGTH, at[NAME_AT]),
        .expires_ms = load_be64(at + EXPIRES_AT),
    };
    *(has_grant(event.kind) ? &event.rights : &event.cursor) = rest;
    memcpy(event.about.bytes, at + ABOUT_AT, sizeof event.about.bytes);
    memcpy(event.cluster.bytes, at + CLUSTER_AT, sizeof event.cluster.bytes);
    memcpy(event.hash, at + HASH_AT, sizeof event.hash);
    if (uuid_is_zero(&event.about) || !makes_sense(&event)) {
        return ERR_INVALID;
    }
    *event_out = event;
    return 0;
}

// --- Keys and limits ---------------------------------------------------------------------------

int access_key_append(struct buffer *rights, const uint8_t key[ED25519_KEY_LENGTH])
{
    uint8_t tagged[KEY_PART_LENGTH] = {KEY_TAG};
    memcpy(tagged + 1, key, ED25519_KEY_LENGTH);
    return buffer_append(rights, bytes_of(tagged, sizeof tagged));
}

int access_limit_append(struct buffer *rights, uint32_t connections_max)
{
    uint8_t tagged[LIMIT_PART_LENGTH] = {LIMIT_TAG};
    store_be32(tagged + 1, connections_max);
    return buffer_append(rights, bytes_of(tagged, sizeof tagged));
}

// Takes the part with this tag off the front of *rest, and returns its value, or NULL.
static const uint8_t *take_part(struct bytes *rest, uint8_t tag, size_t length)
{
    const uint8_t *at = rest->data;
    if (rest->length < length || at[0] != tag) {
        return NULL;
    }
    *rest = bytes_of(at + length, rest->length - length);
    return at + 1;
}

struct access_grant access_grant_of(struct bytes encoded)
{
    struct bytes rest = encoded;
    struct rights rights;
    bool has_rights = rights_decode(&rest, &rights) == 0;
    struct access_grant grant = {.rights = bytes_of(encoded.data, encoded.length - rest.length)};
    grant.key = has_rights ? take_part(&rest, KEY_TAG, KEY_PART_LENGTH) : NULL;
    const uint8_t *limit = take_part(&rest, LIMIT_TAG, LIMIT_PART_LENGTH);
    grant.has_limit = limit != NULL;
    grant.connections_max = limit ? load_be32(limit) : 0;
    grant.has_terms = take_part(&rest, TERMS_TAG, 1) != NULL;
    grant.terms = rest;
    return grant.has_terms || rest.length == 0 ? grant : (struct access_grant){.rights = encoded};
}

int access_grant_encode(const struct access_grant *grant, struct buffer *out)
{
    static const uint8_t TAG = TERMS_TAG;
    if (buffer_append(out, grant->rights) || (grant->key && access_key_append(out, grant->key)) ||
        (grant->has_limit && access_limit_append(out, grant->connections_max)) ||
        (grant->has_terms && buffer_append(out, bytes_of(&TAG, 1)))) {
        return ERR_MEMORY;
    }
    return buffer_append(out, grant->terms);
}

int access_terms_of(struct bytes rights, struct login_terms *terms_out)
{
    const struct access_grant grant = access_grant_of(rights);
    return grant.has_terms ? login_terms_decode(grant.terms, terms_out) : ERR_INVALID;
}

struct uuid access_keys_id(const struct uuid *source, const struct login_terms *terms)
{
    uint8_t hash[HMAC_LENGTH];
    struct sha256 state;
    sha256_begin(&state);
    sha256_add(&state, bytes_of(source, sizeof *source));
    sha256_add(&state, terms->issuer);
    sha256_add(&state, bytes_of("", 1));
    sha256_add(&state, terms->issuer_ca);
    sha256_end(&state, hash);
    struct uuid id;
    memcpy(id.bytes, hash, sizeof id.bytes);
    return id;
}

const uint8_t *access_event_key(const struct access_event *event)
{
    return access_grant_of(event->rights).key;
}

struct bytes access_event_rights(const struct access_event *event)
{
    return access_grant_of(event->rights).rights;
}

// --- Names -------------------------------------------------------------------------------------

bool access_name_is_valid(struct bytes name, struct reason *reason)
{
    static const char LETTERS[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-";
    bool is_valid = name.length > 0 && name.length <= ACCESS_NAME_BYTES_MAX;
    for (size_t i = 0; is_valid && i < name.length; i++) {
        is_valid = memchr(LETTERS, name.data[i], sizeof LETTERS - 1) != NULL;
    }
    if (!is_valid) {
        reason_set(reason, ERR_INVALID,
                   "a token's name must have 1 to %d characters of A-Z a-z 0-9 . _ -",
                   ACCESS_NAME_BYTES_MAX);
    }
    return is_valid;
}
