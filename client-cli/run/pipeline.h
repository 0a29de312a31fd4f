// The command lines that run a program as its manifest says: `weir exec -- PROGRAM`, or
// `weir consume | PROGRAM | weir produce`.
#pragma once

#include "client-cli/common/connection_options.h"
#include "client-cli/run/manifest.h"
#include "client-cli/subscriptions/trial.h"

enum stage_role { STAGE_INPUT, STAGE_MAIN, STAGE_OUTPUT, STAGES_COUNT };
enum { STAGE_ARGUMENTS_MAX = 34 };

struct stage {
    const char *path; // of the executable; NULL: the pipeline does not have this stage
    const char *arguments[STAGE_ARGUMENTS_MAX + 1];
    size_t arguments_count;
};

// It points into itself and into the arguments of pipeline_init.
struct pipeline {
    struct stage stages[STAGES_COUNT];
    bool is_handler; // the main stage is `weir exec`
    char subscription[PROGRAM_NAMESPACE_SIZE];
    char reply_option[PATTERN_BYTES_MAX + 16];
};

// Finds out whether the input matches the output, if wildcards match leading dots. Fails as
// glob_compile does for the input.
int pipeline_reads_own_lines(const struct manifest *manifest, bool *is_loop_out,
                             struct reason *reason) MUST_CHECK;

// `program` is the path of the program's file. `trial` applies to a handler. ERR_MEMORY.
int pipeline_init(struct pipeline *pipeline, const struct manifest *manifest, const char *program,
                  enum trial trial, const struct connection_options *connection) MUST_CHECK;
