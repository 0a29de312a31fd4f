// Why a lost connection does not come back: said once for each address, and again when it changes.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "client-cli/common/connection_options.h"
#include "client/weir.h"

// Zeros: nothing was said since the connection was lost.
struct losses {
    struct {
        uint64_t address; // hashes
        uint64_t text;
    } said[CONNECTION_ADDRESSES_MAX];
    size_t count;
};

// Whether this failed attempt has another reason than the last one at its address.
bool losses_is_news(struct losses *losses, const struct weir_connection *failed);
