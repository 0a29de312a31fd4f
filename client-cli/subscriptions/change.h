// `weir subscriptions create`, `reset` and `delete`.
#pragma once

#include "client-cli/common/command.h"

struct change_options {
    struct weir_change change;
    struct weir_request_options request;
    enum format format;
    bool is_sure;
    struct weir_tuning pacing; // for `set': its pause and its rate
};

// Returns the exit status.
int change_run(const struct cli *cli, const struct change_options *options);

// The same for `set', which takes only the name and the definition of the change, and `pacing`.
int change_run_set(const struct cli *cli, const struct change_options *options);

// Prints the refusal of a request about this subscription, and returns the exit status.
int change_report_refusal(const char *name, const struct weir_result *result);
