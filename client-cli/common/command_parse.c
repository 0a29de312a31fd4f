// argp splits the arguments and resolves abbreviations, and one callback serves all commands. The
// state is on the stack, because `weir run' parses a line of `weir exec' within its own parse.

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "client-cli/common/ancestry.h"
#include "client-cli/common/command.h"
#include "client-cli/common/command_help.h"
#include "client-cli/common/option_values.h"

struct parsing {
    struct option_parser parser;
    const struct command *command;
    void *input;
    struct argp_option table[ARGP_OPTIONS_MAX];
};

static void *input_of(const struct parsing *parsing, struct option_use use)
{
    if (use.set->is_for_connection) {
        return &parsing->parser.cli->connection;
    }
    return (char *)parsing->input + use.offset;
}

static error_t keep_first_operand(int key, char *text, struct argp_state *state)
{
    if (key == ARGP_KEY_ARG) {
        *(const char **)state->input = text;
        state->next = state->argc;
    }
    return 0;
}

// argp delivers the action after the options, so help has to look ahead for it.
static int peek_action(const struct parsing *parsing)
{
    const struct argp_state *state = parsing->parser.state;
    const struct argp argp = {.options = parsing->table, .parser = keep_first_operand};
    const char *word = "";
    argp_parse(&argp, state->argc, state->argv, ARGP_IN_ORDER | ARGP_SILENT, NULL, &word);
    return actions_find(parsing->command->syntax->actions, word);
}

// Other clients take -h HOST. A script with that mistake must not end with status 0.
static void refuse_host(const struct parsing *parsing)
{
    const struct argp_state *state = parsing->parser.state;
    const char *next = state->next < state->argc ? state->argv[state->next] : "-";
    bool is_joined = strncmp(next, "-h", 2) == 0 && next[2] != '\0';
    if (is_joined ||
        (next[0] != '-' && actions_find(parsing->command->syntax->actions, next) < 0)) {
        option_refuse(&parsing->parser,
                      "-h shows help and takes no value: put it last, or use -H HOST for a node");
    }
}

static _Noreturn void show_help(const struct parsing *parsing, ptrdiff_t row)
{
    const struct option_parser *parser = &parsing->parser;
    if (row == HELP_ROW_BRIEF) {
        refuse_host(parsing);
        command_help_brief(parser->cli, parsing->command, peek_action(parsing));
    } else if (row == HELP_ROW_FULL) {
        command_help_full(parser->cli, parsing->command, peek_action(parsing));
    } else if (row == HELP_ROW_USAGE) {
        command_help_usage(parsing->command, peek_action(parsing));
    } else {
        command_help_version();
    }
    exit(STATUS_OK);
}

static void take_option(struct parsing *parsing, size_t index, const char *text)
{
    struct option_parser *parser = &parsing->parser;
    const struct option_entry *entry = &parser->list.entries[index];
    const struct option_row *row = entry->row;
    if (entry->use.set == &help_option_set) {
        show_help(parsing, row - help_option_set.rows);
    }
    snprintf(parser->labels[index], OPTION_LABEL_SIZE, row->label ? "%s" : "--%s",
             row->label ? row->label : row->name);
    parser->label = parser->labels[index];
    if (row->is_once && parser->values[index]) {
        option_refuse(parser, "%s can be given only once, not twice", parser->label);
    }
    parser->values[index] = text ? text : "";
    void *input = input_of(parsing, entry->use);
    option_store(row, input, text, parser);
    if (row->set) {
        row->set(input, text, parser);
    }
}

static void take_operand(struct parsing *parsing, const char *text)
{
    struct option_parser *parser = &parsing->parser;
    const struct syntax *syntax = parsing->command->syntax;
    if (syntax->actions && parser->action < 0) {
        parser->action = option_action(syntax->actions, text, parser);
        parser->action_name = text;
        return;
    }
    if (!syntax->operand || (syntax->surplus && parser->operands_count > 0)) {
        option_refuse(parser, "unexpected argument '%s'%s", text,
                      syntax->surplus ? syntax->surplus : "");
    }
    parser->label = syntax->usage ? syntax->usage : parser->action_name;
    syntax->operand(parsing->input, text, parser);
    parser->operands_count++;
}

static void check_action(const struct option_parser *parser, const struct syntax *syntax)
{
    if (parser->action < 0) {
        option_refuse(parser, "missing %s: %s", syntax->missing ? syntax->missing : "action",
                      actions_join(syntax->actions, 0, " or ").text);
    }
    for (size_t i = 0; i < parser->list.count; i++) {
        const struct option_entry *entry = &parser->list.entries[i];
        if (parser->values[i] && !option_entry_is_for(entry, parser->action)) {
            option_refuse(parser, "%s cannot be used with %s, only with %s", parser->labels[i],
                          parser->action_name,
                          actions_join(syntax->actions, entry->actions, " or ").text);
        }
    }
}

static void check_set(struct parsing *parsing, struct option_use use)
{
    if (use.set->check) {
        use.set->check(input_of(parsing, use), &parsing->parser);
    }
}

static void check_all(struct parsing *parsing)
{
    const struct syntax *syntax = parsing->command->syntax;
    if (syntax->actions) {
        check_action(&parsing->parser, syntax);
    } else if (syntax->missing && parsing->parser.operands_count == 0) {
        option_refuse(&parsing->parser, "missing %s", syntax->missing);
    }
    for (const struct option_use *use = syntax->uses; use->set; use++) {
        check_set(parsing, *use);
    }
    // More connection options may follow the command's name, and override the environment.
    if (!syntax->is_offline && parsing->command != parsing->parser.cli->program) {
        check_set(parsing, (struct option_use){&connection_option_set});
    }
    check_set(parsing, (struct option_use){&syntax->options});
}

static error_t take_key(int key, char *text, struct argp_state *state)
{
    struct parsing *parsing = state->input;
    parsing->parser.state = state;
    if (key == ARGP_KEY_ARG) {
        take_operand(parsing, text);
        return 0;
    }
    if (key == ARGP_KEY_END) {
        check_all(parsing);
        return 0;
    }
    for (size_t i = 0; i < parsing->parser.list.count; i++) {
        if (parsing->parser.list.entries[i].key == key) {
            take_option(parsing, i, text);
            return 0;
        }
    }
    return ARGP_ERR_UNKNOWN;
}

void command_parse(const struct command *command, struct cli *cli, int argc, char **argv,
                   void *input)
{
    assert(command->syntax && cli && input);
    struct parsing parsing = {
        .parser = {.cli = cli, .action = -1}, .command = command, .input = input};
    option_list_init(&parsing.parser.list, command->syntax);
    option_list_to_argp(&parsing.parser.list, parsing.table);
    const struct argp argp = {.options = parsing.table, .parser = take_key};
    unsigned flags = command->syntax->is_in_order ? ARGP_IN_ORDER : 0;
    error_t error = argp_parse(&argp, argc, argv, flags, NULL, &parsing);
    if (error != 0) {
        cli_say("cannot read the arguments: %s", strerror(error));
        exit(STATUS_FAILURE);
    }
    for (enum cursor_use use = 0; use < CURSOR_USES_COUNT; use++) {
        int status =
            parsing.parser.cursors[use].label ? ancestry_convert_option(&parsing.parser, use) : 0;
        if (status != 0) {
            exit(status);
        }
    }
}
