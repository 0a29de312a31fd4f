// The keys that sign requests to S3. No reason quotes them, or the command that prints them.
#pragma once

#include "proto/base/bytes.h"

struct credentials {
    char access_key[256];
    char secret_key[256];
    char token[8192];    // empty: none
    uint64_t expires_ms; // UTC; 0: never
};

// Each of these leaves `out` as it was if it fails, and gives a reason.

// Reads AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN. ERR_INVALID.
int credentials_from_environment(struct credentials *out, struct reason *reason) MUST_CHECK;

// Reads the JSON that AWS defines for a credential_process or a container's agent. ERR_INVALID.
int credentials_parse(struct bytes json, struct credentials *out, struct reason *reason) MUST_CHECK;

// Runs a shell command that prints such JSON. ERR_IO, ERR_INVALID; ERR_CLOSED, without a reason, if
// `wake_fd` (-1: none) becomes readable.
int credentials_from_command(const char *command, int wake_fd, struct credentials *out,
                             struct reason *reason) MUST_CHECK;

// Reads an answer of STS. ERR_INVALID, without a reason.
int credentials_parse_xml(struct bytes xml, struct credentials *out) MUST_CHECK;

// Whether the text contains the start of the secret, or of one of the keys.
bool credentials_secret_appears_in(const char *secret, const char *text);
bool credentials_appear_in(const struct credentials *credentials, const char *text);
