// `weir help consume` is `weir consume --help`: people know it from git.

#include "client-cli/common/command.h"
#include "client-cli/common/command_help.h"

#include "client-cli/common/option_values.h"

struct options {
    const struct command *command;
    int action;
};

static void add_word(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    if (parser->operands_count == 0) {
        options->command = option_command(text, parser);
    } else if (parser->operands_count == 1 && options->command->syntax->actions) {
        options->action = option_action(options->command->syntax->actions, text, parser);
    } else {
        option_refuse(parser, "unexpected argument '%s': help takes one command", text);
    }
}

static const struct syntax help_syntax = {
    .operand = add_word,
    .is_offline = true,
    .usage = "[COMMAND [ACTION]]",
    .description = "Explain a command, or list all of them.",
    .examples = {"weir help", "weir help consume", "weir help subscriptions retry"},
};

static int run(struct cli *cli, int argc, char **argv)
{
    struct options options = {.command = cli->program, .action = -1};
    command_parse(&command_help, cli, argc, argv, &options);
    command_help_full(cli, options.command, options.action);
    return STATUS_OK;
}

const struct command command_help = {
    .name = "help",
    .summary = "explain a command",
    .task = TASK_OTHER,
    .syntax = &help_syntax,
    .run = run,
};

static const struct syntax version_syntax = {.is_offline = true, .examples = {"weir version"}};

static int run_version(struct cli *cli, int argc, char **argv)
{
    command_parse(&command_version, cli, argc, argv, &(struct options){0});
    command_help_version();
    return STATUS_OK;
}

const struct command command_version = {
    .name = "version",
    .summary = "print the version of this program",
    .task = TASK_OTHER,
    .syntax = &version_syntax,
    .run = run_version,
};
