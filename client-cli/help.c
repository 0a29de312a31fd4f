// `weir help consume` is `weir consume --help`: people know it from git.

#include <stdio.h>
#include <string.h>

#include "client-cli/common/command.h"

struct options {
    const struct cli *cli;
    const struct command *command; // NULL: about all of them
};

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct options *options = state->input;
    if (key != ARGP_KEY_ARG) {
        return ARGP_ERR_UNKNOWN;
    }
    if (options->command) {
        argp_error(state, "unexpected argument '%s': help takes one command", argument);
    }
    for (size_t i = 0; options->cli->commands[i]; i++) {
        if (strcmp(options->cli->commands[i]->name, argument) == 0) {
            options->command = options->cli->commands[i];
            return 0;
        }
    }
    argp_error(state, "'%s' is not a weir command; `weir help' lists them", argument);
    return 0;
}

static const struct argp help_argp = {
    .parser = parse,
    .args_doc = "[COMMAND]",
    .doc = "Explain a command, or list all of them.\v"
           "Examples:\n"
           "  weir help\n"
           "  weir help consume\n"
           "  weir consume --help",
};

static int run(struct cli *cli, int argc, char **argv)
{
    struct options options = {.cli = cli};
    argp_parse(&help_argp, argc, argv, 0, NULL, &options);
    if (!options.command) {
        return cli->help();
    }
    char name[64];
    char option[] = "--help";
    snprintf(name, sizeof name, "weir %s", options.command->name);
    char *words[] = {name, option, NULL};
    return options.command->run(cli, 2, words);
}

const struct command command_help = {
    .name = "help",
    .summary = "explain a command",
    .argp = &help_argp,
    .run = run,
};
