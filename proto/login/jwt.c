// The header only chooses among the issuer's keys, so `jku`, `x5u`, `x5c` and `jwk` are never read.
// Reasons repeat nothing of the text, which comes from a stranger and may be a secret.

#include "proto/login/jwt.h"

#include <assert.h>
#include <stdio.h>
#include <strings.h>

#include "proto/base/base64.h"
#include "proto/login/strict_json.h"
#include "proto/login/subject.h"
#include "proto/model/requests/request.h"

enum { PART_HEADER, PART_CLAIMS, PART_SIGNATURE, PARTS_COUNT };

// Removes the front of *rest up to and with the separator. Returns false, and removes all of it, if
// it has no separator.
static bool take_until(struct bytes *rest, char separator, struct bytes *front_out)
{
    const uint8_t *found = rest->length > 0 ? memchr(rest->data, separator, rest->length) : NULL;
    if (found == NULL) {
        *front_out = *rest;
        rest->length = 0;
        return false;
    }
    *front_out = bytes_of(rest->data, (size_t)(found - rest->data));
    *rest = bytes_of(found + 1, rest->length - front_out->length - 1);
    return true;
}

static int decode_part(struct bytes part, const char *what, struct buffer *out,
                       struct reason *reason)
{
    int err = base64_decode(BASE64_URL, part, out);
    if (err == ERR_INVALID) {
        return reason_set(reason, err, "%s is not base64url without padding", what);
    }
    return err == 0 ? 0 : reason_set(reason, err, "out of memory");
}

static int parse_part(struct bytes part, const char *what, json_t **object_out,
                      struct reason *reason)
{
    __attribute__((cleanup(buffer_deinit))) struct buffer text = {0};
    int err = decode_part(part, what, &text, reason);
    return err != 0 ? err : strict_json_parse(buffer_bytes(&text), what, object_out, reason);
}

static bool is_allowed_type(const json_t *type)
{
    const char *text = json_string_value(type);
    return text != NULL && (strcasecmp(text, "JWT") == 0 || strcasecmp(text, "at+jwt") == 0 ||
                            strcasecmp(text, "application/at+jwt") == 0);
}

static int read_header(struct jwt *jwt, struct bytes part, struct reason *reason)
{
    int err = parse_part(part, "its header", &jwt->header, reason);
    if (err != 0) {
        return err;
    }
    if (!jwt_algorithm_parse(strict_json_text(json_object_get(jwt->header, "alg")),
                             &jwt->algorithm)) {
        return reason_set(reason, ERR_INVALID,
                          "its algorithm (alg) must be RS256, PS256, ES256 or EdDSA");
    }
    if (json_object_get(jwt->header, "crit") != NULL) {
        return reason_set(reason, ERR_INVALID,
                          "it has critical extensions (crit), which weir does not support");
    }
    const json_t *type = json_object_get(jwt->header, "typ");
    if (type != NULL && !is_allowed_type(type)) {
        return reason_set(reason, ERR_INVALID,
                          "its type (typ) must be at+jwt, application/at+jwt or JWT: use an "
                          "access token");
    }
    const json_t *key_id = json_object_get(jwt->header, "kid");
    if (key_id != NULL && !json_is_string(key_id)) {
        return reason_set(reason, ERR_INVALID, "its key id (kid) is not a string");
    }
    jwt->key_id = strict_json_text(key_id);
    return 0;
}

// RFC 7519 allows fractions of a second.
static bool read_time(const json_t *value, uint64_t *ms_out)
{
    double ms = json_number_value(value) * 1000;
    if (!json_is_number(value) || ms < 0 || ms >= 0x1p53) {
        return false;
    }
    *ms_out = (uint64_t)ms;
    return true;
}

static int read_claims(struct jwt *jwt, struct bytes part, struct reason *reason)
{
    int err = parse_part(part, "its payload", &jwt->claims, reason);
    if (err != 0) {
        return err;
    }
    jwt->issuer = strict_json_text(json_object_get(jwt->claims, "iss"));
    if (jwt->issuer.length == 0) {
        return reason_set(reason, ERR_INVALID, "it names no issuer (iss)");
    }
    jwt->subject = strict_json_text(json_object_get(jwt->claims, "sub"));
    if (jwt->subject.length == 0) {
        return reason_set(reason, ERR_INVALID, "it names no subject (sub)");
    }
    if (!subject_is_valid(jwt->subject)) {
        return reason_set(reason, ERR_INVALID,
                          "its subject (sub) is longer than %d bytes, or has a control character",
                          LOGIN_SUBJECT_BYTES_MAX);
    }
    const json_t *expiry = json_object_get(jwt->claims, "exp");
    if (expiry == NULL) {
        return reason_set(reason, ERR_INVALID, "it has no expiry (exp)");
    }
    if (!read_time(expiry, &jwt->expires_ms)) {
        return reason_set(reason, ERR_INVALID,
                          "its expiry (exp) is not a time in seconds since 1970");
    }
    const json_t *start = json_object_get(jwt->claims, "nbf");
    if (start != NULL && !read_time(start, &jwt->not_before_ms)) {
        return reason_set(reason, ERR_INVALID,
                          "its start (nbf) is not a time in seconds since 1970");
    }
    return 0;
}

static int read_parts(struct jwt *jwt, struct bytes text, struct reason *reason)
{
    if (text.length > JWT_TEXT_LENGTH_MAX) {
        return reason_set(reason, ERR_INVALID,
                          "it is longer than %d characters: ask its issuer for fewer claims",
                          JWT_TEXT_LENGTH_MAX);
    }
    struct bytes rest = text;
    struct bytes parts[PARTS_COUNT];
    if (!take_until(&rest, '.', &parts[PART_HEADER]) ||
        !take_until(&rest, '.', &parts[PART_CLAIMS]) ||
        take_until(&rest, '.', &parts[PART_SIGNATURE])) {
        return reason_set(reason, ERR_INVALID,
                          "it does not have three parts: use a JWT that is signed, and not "
                          "encrypted");
    }
    jwt->message = bytes_of(text.data, parts[PART_HEADER].length + 1 + parts[PART_CLAIMS].length);
    int err = read_header(jwt, parts[PART_HEADER], reason);
    if (err != 0) {
        return err;
    }
    err = read_claims(jwt, parts[PART_CLAIMS], reason);
    if (err != 0) {
        return err;
    }
    if (parts[PART_SIGNATURE].length == 0) {
        return reason_set(reason, ERR_INVALID, "it has no signature");
    }
    return decode_part(parts[PART_SIGNATURE], "its signature", &jwt->signature, reason);
}

int jwt_init(struct jwt *jwt, struct bytes text, struct reason *reason)
{
    *jwt = (struct jwt){0};
    int err = read_parts(jwt, text, reason);
    if (err != 0) {
        jwt_deinit(jwt);
    }
    return err;
}

void jwt_deinit(struct jwt *jwt)
{
    json_decref(jwt->header);
    json_decref(jwt->claims);
    buffer_deinit(&jwt->signature);
    *jwt = (struct jwt){0};
}

int jwt_verify(const struct jwt *jwt, const struct key_set *keys)
{
    assert(jwt->claims != NULL);
    return key_set_verify(keys, jwt->key_id, jwt->algorithm, jwt->message,
                          buffer_bytes(&jwt->signature));
}

bool jwt_has_audience(const struct jwt *jwt, struct bytes audience)
{
    assert(jwt->claims != NULL);
    const json_t *value = json_object_get(jwt->claims, "aud");
    return strict_json_is(value, audience) || strict_json_lists(value, audience);
}

// jansson 2.13 looks up only names that end with NUL.
static json_t *member_of(json_t *object, struct bytes name)
{
    for (void *at = json_object_iter(object); at != NULL; at = json_object_iter_next(object, at)) {
        if (bytes_equal(bytes_of_text(json_object_iter_key(at)), name)) {
            return json_object_iter_value(at);
        }
    }
    return NULL;
}

static json_t *find_claim(json_t *object, struct bytes name)
{
    json_t *claim = member_of(object, name);
    struct bytes step;
    while (claim == NULL && take_until(&name, '.', &step)) {
        object = member_of(object, step);
        claim = member_of(object, name);
    }
    return claim;
}

static bool has_word(struct bytes words, struct bytes wanted)
{
    while (words.length > 0 && wanted.length > 0) {
        struct bytes word;
        take_until(&words, ' ', &word);
        if (bytes_equal(word, wanted)) {
            return true;
        }
    }
    return false;
}

static bool is_value(const json_t *value, struct bytes wanted)
{
    if (json_is_integer(value)) {
        char digits[24];
        snprintf(digits, sizeof digits, "%" JSON_INTEGER_FORMAT, json_integer_value(value));
        return bytes_equal(bytes_of_text(digits), wanted);
    }
    if (json_is_boolean(value)) {
        return bytes_equal(bytes_of_text(json_is_true(value) ? "true" : "false"), wanted);
    }
    return strict_json_is(value, wanted);
}

bool jwt_has_claim(const struct jwt *jwt, struct bytes name, struct bytes value)
{
    assert(jwt->claims != NULL);
    const json_t *claim = find_claim(jwt->claims, name);
    for (size_t i = 0; i < json_array_size(claim); i++) {
        if (is_value(json_array_get(claim, i), value)) {
            return true;
        }
    }
    return is_value(claim, value) ||
           (bytes_equal(name, bytes_of_text("scope")) && has_word(strict_json_text(claim), value));
}
