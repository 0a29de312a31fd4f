// Why a lost connection does not come back: said once for each address, and again when it changes.
#pragma once

#include "client-cli/common/command.h"

struct losses {
    bool is_lost; // and that was said; the caller clears it when the connection is back
    struct {
        uint64_t address; // hashes
        uint64_t text;
    } said[CONNECTION_ADDRESSES_MAX];
    size_t count;
};

// Whether this failed attempt has another reason than the last one at its address.
bool losses_is_news(struct losses *losses, const struct weir_connection *failed);

// Announces the loss, and then each new reason.
void losses_say(struct losses *losses, const struct cli *cli, const struct weir_connection *failed);
