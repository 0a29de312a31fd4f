// Events of the namespace `/$weir/access`: who may do what is decided by them alone. Their data has
// a fixed layout (docs/protocol.md, "Events of access"): version 1, kind 1, about 16, cluster 16,
// hash 32, expiry 8, length of the name 1, the name; then the rights or the cursor, to the end.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/ed25519.h"
#include "proto/base/hmac.h"
#include "proto/model/access/login_terms.h"
#include "proto/model/cluster/uuid.h"
#include "proto/model/events/event_id.h"
#include "proto/model/events/namespace.h"

enum { ACCESS_NAME_BYTES_MAX = 64 };

enum access_event_kind {
    ACCESS_GRANTED = 1,     // a token, as it is from now on
    ACCESS_SWITCHED_ON = 2, // an ON: every client needs a token
    ACCESS_ENDED = 3,       // that token or ON is no more, whatever else says so
    // These have terms (login_terms.h) in `rights`, and end like tokens.
    ACCESS_TRUSTED = 4, // a source of logins
    ACCESS_RULED = 5,   // a rule, which is a token without a secret
    ACCESS_BLOCKED = 6, // a subject of the sources with this name
    ACCESS_KEYS = 7,    // of the source with this name; `about` is its access_keys_id
};

struct access_event {
    enum access_event_kind kind;
    struct event_id id;        // of the event itself; not encoded
    struct uuid about;         // the token or ON: random, as a forked strand gives one id twice
    struct uuid cluster;       // GRANTED: in which the token was made
    struct bytes name;         // all but ON and ENDED
    uint8_t hash[HMAC_LENGTH]; // GRANTED: SHA-256 of the token
    uint64_t expires_ms;       // GRANTED, RULED and BLOCKED; 0: never
    struct bytes rights;       // all but ON and ENDED: see struct access_grant
    struct bytes cursor;       // ON: what one must hold to know who may do what; encoded
};

// ERR_MEMORY leaves `out` as it was. What does not belong to the kind must be zero.
int access_event_encode(const struct access_event *event, struct buffer *out) MUST_CHECK;

// Views point into `data`. ERR_INVALID (also an unknown kind, which is passed over: a newer member
// wrote it), ERR_VERSION.
int access_event_decode(struct bytes data, struct access_event *event_out) MUST_CHECK;

// Appends the public key for derived tokens to encoded rights. Released versions ignore it there.
// ERR_MEMORY.
int access_key_append(struct buffer *rights, const uint8_t key[ED25519_KEY_LENGTH]) MUST_CHECK;

// Returns the key that follows the rights of a GRANTED event, or NULL. Only a token that was added
// with the right to delegate has a key. It keeps the key without that right.
const uint8_t *access_event_key(const struct access_event *event);

// Returns the event's rights without the key and the limit.
struct bytes access_event_rights(const struct access_event *event);

// The parts of the rights of an event or a request, in their encoded order. Each may be missing.
struct access_grant {
    struct bytes rights; // rights_encode
    const uint8_t *key;
    bool has_limit;
    uint32_t connections_max; // at each node; 0: no limit, and a request removes it
    bool has_terms;
    struct bytes terms; // login_terms_encode
};

// Appends all parts that the grant has. ERR_MEMORY.
int access_grant_encode(const struct access_grant *grant, struct buffer *out) MUST_CHECK;

// If the bytes have an unknown part, all of them count as the rights.
struct access_grant access_grant_of(struct bytes encoded);

// Appends a limit of connections, which follows the key. ERR_MEMORY.
int access_limit_append(struct buffer *rights, uint32_t connections_max) MUST_CHECK;

// Decodes the terms of an event's or a request's `rights`. ERR_INVALID: it has no valid terms.
int access_terms_of(struct bytes rights, struct login_terms *terms_out) MUST_CHECK;

// Whether the kind is a source, a rule, a block or a set of keys.
static inline bool access_kind_is_of_logins(enum access_event_kind kind)
{
    return kind >= ACCESS_TRUSTED;
}

// Returns the id under which the keys of this source are stored. It changes with the issuer and its
// CA, so that the keys of an earlier provider never count, however late they are stored.
struct uuid access_keys_id(const struct uuid *source, const struct login_terms *terms);

// Whether a token may have that name; else why not.
bool access_name_is_valid(struct bytes name, struct reason *reason);
