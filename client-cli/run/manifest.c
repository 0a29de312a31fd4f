// A manifest is a header line, and then one line "KEY VALUE" for each field. The header keeps a
// signature that the same key made for another purpose from being taken for a program's. A manifest
// with an unknown key is refused: ignoring an option would run the program in a way nobody signed.
//
// The header is "weir program 1". The version is the signer's time in milliseconds, or one above
// the highest version of the same signing key. A removal is a signed version without a program.

#include "client-cli/run/manifest.h"

#include <assert.h>
#include <stdio.h>

#include "client-cli/common/views.h"
#include "proto/base/base64.h"
#include "proto/text/parse.h"

#define HEADER "weir program 1\n"

enum { SIGNATURE_TEXT_LENGTH = (SIGNATURE_LENGTH + 2) / 3 * 4 };

static const char *const KEYS[MANIFEST_FIELDS_COUNT] = {
    [MANIFEST_CLUSTER] = "cluster",
    [MANIFEST_NAME] = "name",
    [MANIFEST_VERSION] = "version",
    [MANIFEST_SHA256] = "sha256",
    [MANIFEST_ON] = "on",
    [MANIFEST_REPLY] = "reply",
    [MANIFEST_REPLY_TO] = "reply-to",
    [MANIFEST_REPLY_ERRORS] = "reply-errors",
    [MANIFEST_REPLY_TYPE] = "reply-type",
    [MANIFEST_JOBS] = "jobs",
    [MANIFEST_TIMEOUT] = "timeout",
    [MANIFEST_INPUT] = "input",
    [MANIFEST_OUTPUT] = "output",
    [MANIFEST_FROM] = "from",
    [MANIFEST_SINCE] = "since",
    [MANIFEST_GROUP_KEY] = "group-key",
    [MANIFEST_FALLBACK] = "fallback",
};

int program_version_compare(const struct program_version *a, const struct program_version *b)
{
    if (a->number != b->number) {
        return a->number < b->number ? -1 : 1;
    }
    return strcmp(a->digest, b->digest);
}

bool program_name_is_valid(const char *name)
{
    size_t length =
        strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-");
    return length > 0 && length <= PROGRAM_NAME_LENGTH_MAX && name[length] == '\0' &&
           name[0] != '-';
}

int digest_format(struct bytes bytes, char out[DIGEST_TEXT_SIZE])
{
    uint8_t digest[HMAC_LENGTH];
    int err = sha256(bytes, digest);
    for (size_t i = 0; err == 0 && i < sizeof digest; i++) {
        snprintf(out + 2 * i, 3, "%02x", digest[i]);
    }
    return err;
}

const char *manifest_get(const struct manifest *manifest, enum manifest_field field)
{
    assert(field < MANIFEST_FIELDS_COUNT);
    return manifest->values[field][0] ? manifest->values[field] : NULL;
}

bool manifest_set(struct manifest *manifest, enum manifest_field field, struct bytes value)
{
    assert(field < MANIFEST_FIELDS_COUNT);
    if (value.length == 0 || value.length >= sizeof manifest->values[field]) {
        return false;
    }
    for (size_t i = 0; i < value.length; i++) {
        if (value.data[i] < ' ') {
            return false;
        }
    }
    memcpy(manifest->values[field], value.data, value.length);
    manifest->values[field][value.length] = '\0';
    return true;
}

int manifest_append(const struct manifest *manifest, struct buffer *out)
{
    int err = buffer_append(out, bytes_of_text(HEADER));
    for (size_t i = 0; err == 0 && i < MANIFEST_FIELDS_COUNT; i++) {
        if (manifest->values[i][0]) {
            char line[sizeof manifest->values[i] + 32];
            snprintf(line, sizeof line, "%s %.*s\n", KEYS[i], PATTERN_BYTES_MAX,
                     manifest->values[i]);
            err = buffer_append(out, bytes_of_text(line));
        }
    }
    return err;
}

// Fields come in the order of their enum, each at most once.
static bool parse_manifest(struct bytes text, struct manifest *manifest, uint64_t *number_out)
{
    memset(manifest, 0, sizeof *manifest);
    if (!bytes_skip_prefix(&text, HEADER)) {
        return false;
    }
    for (enum manifest_field field = 0; field < MANIFEST_FIELDS_COUNT; field++) {
        struct bytes rest = text;
        if (!bytes_skip_prefix(&rest, KEYS[field]) || !bytes_skip_prefix(&rest, " ")) {
            continue;
        }
        const uint8_t *end = memchr(rest.data, '\n', rest.length);
        if (!end) {
            return false;
        }
        size_t length = (size_t)(end - rest.data);
        if (!manifest_set(manifest, field, bytes_of(rest.data, length))) {
            return false;
        }
        text = bytes_of(end + 1, rest.length - length - 1);
    }
    const char *fallback = manifest_get(manifest, MANIFEST_FALLBACK);
    return text.length == 0 && (!fallback || strcmp(fallback, FALLBACK_UNRUNNABLE) == 0) &&
           parse_number(manifest->values[MANIFEST_VERSION], 1, WEIR_NUMBER_MAX, number_out);
}

// Returns an empty view if the event does not have the attribute.
static struct bytes find_attribute(const struct weir_event *event, const char *key)
{
    struct weir_attribute attribute;
    return weir_event_find(event, key, &attribute) == 0 ? bytes_from(attribute.value)
                                                        : bytes_of_text("");
}

uint64_t manifest_claimed_version(const struct weir_event *event)
{
    struct manifest manifest;
    uint64_t number;
    bool is_valid = parse_manifest(find_attribute(event, MANIFEST_ATTRIBUTE), &manifest, &number);
    return is_valid ? number : 0;
}

static int check_signature(struct bytes text, struct bytes encoded,
                           const struct trusted_keys *trusted, struct reason *reason)
{
    if (text.length == 0 || encoded.length == 0) {
        return reason_set(reason, ERR_DENIED, "it is not signed");
    }
    uint8_t signature[SIGNATURE_TEXT_LENGTH];
    size_t length = 0;
    if (encoded.length != SIGNATURE_TEXT_LENGTH ||
        base64_take(BASE64_STANDARD, encoded, signature, &length) != 0 ||
        length != SIGNATURE_LENGTH || !trusted_keys_have_signed(trusted, text, signature)) {
        return reason_set(reason, ERR_DENIED, "it is not signed by a trusted key");
    }
    return 0;
}

struct signed_parts signed_parts_of_event(const struct weir_event *event)
{
    return (struct signed_parts){
        .signature = find_attribute(event, SIGNATURE_ATTRIBUTE),
        .manifest = find_attribute(event, MANIFEST_ATTRIBUTE),
        .file = bytes_from(event->data),
    };
}

int manifest_verify(struct signed_parts parts, const struct manifest_policy *policy,
                    struct manifest *manifest_out, struct program_version *version_out,
                    struct reason *reason)
{
    assert(policy->cluster[0] && policy->name[0]);
    struct bytes text = parts.manifest;
    int err = check_signature(text, parts.signature, policy->trusted, reason);
    if (err != 0) {
        return err;
    }
    if (!parse_manifest(text, manifest_out, &version_out->number)) {
        return reason_set(reason, ERR_DENIED,
                          "this weir cannot read its manifest, which may be from a newer release");
    }
    const char *cluster = manifest_out->values[MANIFEST_CLUSTER];
    if (strcmp(cluster, policy->cluster) != 0) {
        return reason_set(reason, ERR_DENIED, "it was signed for another cluster, %s", cluster);
    }
    const char *name = manifest_out->values[MANIFEST_NAME];
    if (strcmp(name, policy->name) != 0) {
        return reason_set(reason, ERR_DENIED, "it was signed for another program, %s", name);
    }
    char digest[DIGEST_TEXT_SIZE];
    if (digest_format(parts.file, digest) != 0 || digest_format(text, version_out->digest) != 0) {
        return reason_set(reason, ERR_MEMORY, "%s", err_text(ERR_MEMORY));
    }
    const char *signed_digest = manifest_get(manifest_out, MANIFEST_SHA256);
    if (signed_digest ? strcmp(digest, signed_digest) != 0 : parts.file.length > 0) {
        return reason_set(reason, ERR_DENIED, "its data is not the file that was signed");
    }
    return 0;
}
