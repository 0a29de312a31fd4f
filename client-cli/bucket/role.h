// Temporary keys of the role that EKS or ECS gives to a container. No reason quotes a token.
#pragma once

#include "client-cli/bucket/credentials.h"
#include "client-cli/common/http.h"

// The texts of the environment that describe a role. NULL: unset.
struct role_settings {
    const char *identity_file;
    const char *arn;
    const char *session_name;
    const char *sts_endpoint;
    const char *region; // always set
    const char *relative_uri;
    const char *full_uri;
    const char *authorization_file;
    const char *authorization;
};

enum role_kind { ROLE_NONE, ROLE_WEB_IDENTITY, ROLE_CONTAINER };

struct role {
    enum role_kind kind;
    struct role_settings settings;
    char url[2048]; // where to ask for the keys
};

// `region` must outlive the result.
struct role_settings role_settings_from_environment(const char *region);

// Chooses the kind and the URL, without any I/O. The texts must outlive the role. ERR_INVALID.
int role_choose(const struct role_settings *settings, struct role *out,
                struct reason *reason) MUST_CHECK;

// Asks once for the keys, and leaves `out` as it was if that fails. With a reason: ERR_CONNECT if
// a later attempt may succeed, ERR_DENIED, ERR_INVALID, ERR_IO, ERR_UNSUPPORTED. Without one:
// ERR_MEMORY, and ERR_CLOSED if `wake_fd` (-1: none) becomes readable.
int role_fetch_keys(const struct role *role, struct http_settings http, int wake_fd,
                    struct credentials *out, struct reason *reason) MUST_CHECK;
