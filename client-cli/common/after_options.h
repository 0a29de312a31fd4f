// The option that makes a request wait until the node has caught up: reading what was written
// elsewhere.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "client-cli/common/option.h"
#include "client/weir.h"

// Zero-initialised: nothing was given.
struct after_options {
    const char *cursor;
    uint32_t timeout_ms;
};

// These options fill a struct after_options.
extern const struct option_set after_option_set;
extern const struct option_group after_group;

// The options of a request that waits for the cursor.
struct weir_request_options after_options_request(const struct after_options *after);
