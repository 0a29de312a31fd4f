// The options of `weir serve`.
#pragma once

#include "client-cli/common/parse_address.h"
#include "proto/base/limits.h"
#include "proto/text/replies.h"

#include <stddef.h>
#include <stdint.h>

enum { NAME_LIST_MAX = 48 };

// Names that are compared without regard to case.
struct name_list {
    const char *names[NAME_LIST_MAX];
    size_t count;
};

struct gateway_options {
    const char *name;
    const char *reply_name;
    char default_reply_name[NAMESPACE_BYTES_MAX + sizeof REPLIES_SUFFIX];
    struct parse_address listen;
    struct name_list headers; // that become attributes
    struct name_list hosts;
    struct name_list origins;
    uint64_t timeout_ms;
    uint64_t client_timeout_ms;
    uint64_t ttl_ms;    // of requests: from --ttl or --expire
    uint64_t expire_ms; // the age at which replies go; 0: never
    const char *expire_text;
    uint32_t waiting_max;
    uint32_t buffer_mb_max;
};
