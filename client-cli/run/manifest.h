// The signed text that describes one version of a program: its cluster, name, hash and options.
#pragma once

#include "client-cli/common/program_namespace.h"
#include "client-cli/run/signature.h"
#include "client/weir.h"
#include "proto/base/hmac.h"
#include "proto/base/limits.h"

// A version is an event whose data is the program, and which has these attributes.
#define MANIFEST_ATTRIBUTE "manifest"
#define SIGNATURE_ATTRIBUTE "signature" // of the manifest, in base64

#define FALLBACK_UNRUNNABLE "unrunnable"

enum {
    PROGRAM_NAME_LENGTH_MAX = 64,
    PROGRAM_NAMESPACE_SIZE = 96, // with the prefix and "/state"
    DIGEST_TEXT_SIZE = 2 * HMAC_LENGTH + 1,
};

enum manifest_field {
    MANIFEST_CLUSTER,
    MANIFEST_NAME,
    MANIFEST_VERSION,
    MANIFEST_SHA256, // of the program; a removal does not have this field
    MANIFEST_ON,
    MANIFEST_REPLY,
    MANIFEST_REPLY_TO,
    MANIFEST_REPLY_ERRORS,
    MANIFEST_REPLY_TYPE,
    MANIFEST_JOBS,
    MANIFEST_TIMEOUT,
    MANIFEST_INPUT,
    MANIFEST_OUTPUT,
    MANIFEST_FROM,
    MANIFEST_SINCE, // in UTC, so that it means the same on every machine and every day
    MANIFEST_GROUP_KEY,
    MANIFEST_FALLBACK, // FALLBACK_UNRUNNABLE; the default is not written
    MANIFEST_FIELDS_COUNT,
};

// Zero-initialised has no fields.
struct manifest {
    char values[MANIFEST_FIELDS_COUNT][PATTERN_BYTES_MAX + 1];
};

// Orders the manifests of a program. The digest decides between equal numbers, so that all
// machines choose the same manifest. Zero-initialised is below every version.
struct program_version {
    uint64_t number;
    char digest[DIGEST_TEXT_SIZE]; // of the manifest's text
};

// Returns <0, 0 or >0.
int program_version_compare(const struct program_version *a, const struct program_version *b);

// Whether the name is safe as a file name, and as a part of a namespace.
bool program_name_is_valid(const char *name);

// Writes the SHA-256 of the bytes in hexadecimal. ERR_MEMORY.
int digest_format(struct bytes bytes, char out[DIGEST_TEXT_SIZE]) MUST_CHECK;

// Returns the value of the field, or NULL if it is not set.
const char *manifest_get(const struct manifest *manifest, enum manifest_field field);

// Returns false, and changes nothing, if the value is empty, too long or has control characters.
bool manifest_set(struct manifest *manifest, enum manifest_field field, struct bytes value);

// Appends the text that is signed. ERR_MEMORY.
int manifest_append(const struct manifest *manifest, struct buffer *out) MUST_CHECK;

// Returns the version number that the event claims, without any check, or 0 if it claims none.
uint64_t manifest_claimed_version(const struct weir_event *event);

// The conditions under which an event counts as a version of a program.
struct manifest_policy {
    const struct trusted_keys *trusted;
    const char *cluster; // uuid
    const char *name;
};

// Views of the parts of a version. A missing part is empty.
struct signed_parts {
    struct bytes signature;
    struct bytes manifest;
    struct bytes file;
};

struct signed_parts signed_parts_of_event(const struct weir_event *event);

// Checks the signature, cluster, name and file. ERR_DENIED or ERR_MEMORY with a reason; the
// outputs are then undefined.
int manifest_verify(struct signed_parts parts, const struct manifest_policy *policy,
                    struct manifest *manifest_out, struct program_version *version_out,
                    struct reason *reason) MUST_CHECK;
