// Puts events that a durable subscription has parked back where they came from: `weir subscriptions
// replay`.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/common/print_event.h"

struct replay_options {
    const char *name; // of the subscription
    uint64_t limit;   // events; 0: none
    bool is_dry;      // only says what it would do
    enum format format;
};

// The exit status.
int replay_run(const struct cli *cli, const struct replay_options *options);
