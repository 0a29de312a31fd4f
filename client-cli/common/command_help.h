// Prints the help of a command on standard output. `action` is an index, or -1 for all actions.
#pragma once

#include "client-cli/common/command.h"

// -h: one screen, with examples and the usual options.
void command_help_brief(const struct cli *cli, const struct command *command, int action);

// --help: all options, in groups. docs/man/make-page makes the manual page from this text.
void command_help_full(const struct cli *cli, const struct command *command, int action);

// --usage: the names of the options.
void command_help_usage(const struct command *command, int action);

void command_help_version(void);
