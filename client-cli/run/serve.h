// `weir run serve`: follows the versions of some programs, and keeps the newest ones running.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/run/signature.h"

enum { SERVE_PROGRAMS_MAX = 64 };

struct serve_options {
    const char *names[SERVE_PROGRAMS_MAX]; // valid and distinct
    size_t names_count;
    const char *trust_paths[TRUSTED_KEYS_MAX];
    size_t trust_paths_count;
    const char *state_dir; // NULL: the default
    uint64_t warm_up_ms;
    uint64_t stop_timeout_ms;
    bool allows_root;
};

// Runs until a signal or an error, and stops the programs. Returns the exit status.
int serve_programs(const struct cli *cli, const struct serve_options *options);
