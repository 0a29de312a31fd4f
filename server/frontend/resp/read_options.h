// The arguments of XREAD and XREADGROUP.
#pragma once

#include "server/frontend/resp/resp.h"

struct read_options {
    uint64_t count;          // entries for each key; UINT64_MAX if the client gave no limit
    bool blocks;             // BLOCK was given, and the call may block
    struct instant deadline; // of BLOCK; INSTANT_NEVER for 0
    const struct bytes *keys;
    const struct bytes *ids; // not checked
    uint32_t keys_count;
    // XREADGROUP
    struct bytes group;
    struct bytes consumer;
    bool is_noack;
};

// Returns false after answering the call with an error.
bool read_options_parse(struct resp_call *call, bool is_group, struct read_options *options_out);
