// `weir subscriptions retry` and `discard`.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/common/print_event.h"

struct unpark_options {
    const char *name;
    bool is_discard;
    struct bytes ids; // struct weir_id, back to back; empty means all parked events
    enum format format;
    struct weir_request_options request;
};

// Returns the exit status.
int unpark_run(const struct cli *cli, const struct unpark_options *options);
