// The flags that repair a node in one start: --drop-torn-log, --accept-loss and --last-member.
#pragma once

#include <stdio.h>

#include "proto/base/err.h"

struct config;

// Adds the flags that deploy/systemd/start-once passes in the environment.
void repair_read_environment(struct config *config);

// Writes nothing. ERR_NOT_FOUND: a repair flag is set, but the data directory has no node.
int repair_check_directory(const struct config *config, struct reason *reason) MUST_CHECK;

// If the text of a failed start names a repair flag, prints a sentence that ends with the shell
// command to start this node with that flag. `arguments` is the argv of this process.
void repair_print_command(const struct config *config, char *const *arguments, const char *failure,
                          FILE *out);
