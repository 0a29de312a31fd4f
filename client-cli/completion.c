// Completion scripts, made from the very tables that parse the options, so that they never lag
// behind. Names of namespaces and subscriptions they ask for as they are needed: `weir completion
// namespaces PREFIX'. These may be any text, so no shell is given them where it expands words.

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/print_event.h"
#include "client-cli/completion_names.h"
#include "proto/text/json.h"

enum { ACTION_BASH, ACTION_ZSH, ACTION_FISH, ACTION_NAMESPACES, ACTION_SUBSCRIPTIONS };

struct options {
    enum format format;
    int action;
    const char *prefix;
};

static const struct action actions[] = {
    [ACTION_BASH] = {"bash", "", "print the completion script for bash"},
    [ACTION_ZSH] = {"zsh", "", "print the completion script for zsh"},
    [ACTION_FISH] = {"fish", "", "print the completion script for fish"},
    [ACTION_NAMESPACES] = {"namespaces", "[PREFIX]"},
    [ACTION_SUBSCRIPTIONS] = {"subscriptions", "[PREFIX]"},
    {0},
};

static void set_word(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    if (parser->action < ACTION_NAMESPACES || options->prefix) {
        option_refuse(parser, "unexpected argument '%s'", text);
    }
    options->prefix = text;
}

static void set_action(void *input, struct option_parser *parser)
{
    struct options *options = input;
    options->action = parser->action;
}

static const struct option_row rows[] = {
    {"output", 'o', "FORMAT", NULL,
     "human (the script) or json (an object with the script in it) (default: human)",
     AS_FORMAT(struct options, format, report_formats)},
    {0},
};

static const struct syntax completion_syntax = {
    .options = {rows, set_action},
    .actions = actions,
    .operand = set_word,
    .missing = "shell",
    .usage = "bash|zsh|fish",
    .description = "Print a completion script for a shell.",
    .examples = {". <(weir completion bash)", "weir completion zsh > ~/.zfunc/_weir",
                 "weir completion fish > ~/.config/fish/completions/weir.fish"},
};

// The options that a shell offers: those with a help text and a long name.
static void list_offered(struct option_list *list, const struct command *command)
{
    option_list_init(list, command->syntax);
    size_t count = 0;
    for (size_t i = 0; i < list->count; i++) {
        if (list->entries[i].row->help && list->entries[i].row->name[0]) {
            list->entries[count++] = list->entries[i];
        }
    }
    list->count = count;
}

// The ? of --help would be a wildcard in the scripts.
static bool has_letter(const struct option_row *option)
{
    return isalpha((unsigned char)option->letter);
}

static bool is_file(const struct option_row *option)
{
    return option->complete == COMPLETE_FILE || option->complete == COMPLETE_DIRECTORY;
}

// The action of this command that lists the option's values, or NULL.
static const char *names_of(const struct option_row *option)
{
    return option->complete == COMPLETE_NAMESPACE      ? actions[ACTION_NAMESPACES].name
           : option->complete == COMPLETE_SUBSCRIPTION ? actions[ACTION_SUBSCRIPTIONS].name
                                                       : NULL;
}

// What its argument is, as zsh completes it; NULL: no file.
static const char *files_of(const struct command *command)
{
    return command->syntax->complete == COMPLETE_DIRECTORY ? "directory:_files -/"
           : command->syntax->complete == COMPLETE_FILE    ? "file:_files"
                                                           : NULL;
}

static void write_words(FILE *out, const struct command *command)
{
    struct option_list list;
    list_offered(&list, command);
    for (size_t i = 0; i < list.count; i++) {
        const struct option_row *option = list.entries[i].row;
        fprintf(out, " --%s", option->name);
        if (has_letter(option)) {
            fprintf(out, " -%c", option->letter);
        }
    }
}

static void write_commands(FILE *out, const struct cli *cli, const char *separator)
{
    for (size_t i = 0; cli->commands[i]; i++) {
        fprintf(out, "%s%s", i > 0 ? separator : "", cli->commands[i]->name);
    }
}

static void write_arguments(FILE *out, const struct cli *cli, const struct command *command)
{
    for (size_t i = 0; command->syntax->actions && command->syntax->actions[i].summary; i++) {
        fprintf(out, "%s%s", i > 0 ? " " : "", command->syntax->actions[i].name);
    }
    if (command == &command_help) {
        write_commands(out, cli, " ");
    }
}

// Writes the case for the word that follows `dashes` and `name`.
static void write_bash_case(FILE *out, const struct command *command, const char *dashes,
                            const char *name, const struct option_row *value)
{
    if (!value->choices && value->complete == COMPLETE_NONE) {
        return;
    }
    fprintf(out, "        '%s %s%s'", command->name, dashes, name);
    if (has_letter(value)) {
        fprintf(out, "|'%s -%c'", command->name, value->letter);
    }
    if (value->choices) {
        fprintf(out, ") words='%s' ;;\n", choices_join(value->choices, " ", " ").text);
    } else if (names_of(value)) {
        fprintf(out, ") _weir_names %s \"$word\"; return ;;\n", names_of(value));
    } else {
        fprintf(out,
                ") [[ $word == -* ]] || { COMPREPLY=($(compgen -%c -- \"$word\")); return; } ;;\n",
                value->complete == COMPLETE_FILE ? 'f' : 'd');
    }
}

// The values of options and the operands, by the word before them.
static void write_bash_values(FILE *out, const struct command *command)
{
    const struct syntax *syntax = command->syntax;
    const struct option_row operand = {.complete = syntax->complete};
    write_bash_case(out, command, "", command->name, &operand);
    for (const struct action *action = syntax->actions; action && action->name; action++) {
        write_bash_case(out, command, "", action->name,
                        &(struct option_row){.complete = action->complete});
    }
    struct option_list list;
    list_offered(&list, command);
    for (size_t i = 0; i < list.count; i++) {
        const struct option_row *row = list.entries[i].row;
        write_bash_case(out, command, "--", row->name, row->argument ? row : &operand);
    }
}

static void write_bash(FILE *out, const struct cli *cli)
{
    fputs("# bash completion for weir\n"
          "_weir_names() {\n"
          "    local -a node=() line\n"
          "    local i name\n"
          "    read -ra line <<< \"$COMP_LINE\"\n"
          "    for ((i = 1; i < ${#line[@]} - 1; i++)); do\n"
          "        case \"${line[i]}\" in\n"
          "            -H|--host|-p|--port|--socket|--ca|--cert|--cert-key|--token-file) "
          "node+=(\"${line[i]}\" \"${line[i+1]}\") ;;\n"
          "            --tls|--insecure) node+=(\"${line[i]}\") ;;\n"
          "        esac\n"
          "    done\n"
          "    while IFS= read -r name; do\n"
          "        printf -v name %q \"$name\"\n"
          "        COMPREPLY+=(\"$name\")\n"
          "    done < <(weir \"${node[@]}\" completion \"$1\" -- \"${2#[\\\"\\']}\" 2> /dev/null)\n"
          "    [[ ${COMPREPLY[0]} != */ ]] || compopt -o nospace\n"
          "}\n"
          "_weir() {\n"
          "    local word=\"${COMP_WORDS[COMP_CWORD]}\" before=\"${COMP_WORDS[COMP_CWORD-1]}\"\n"
          "    local command='' words='' i\n"
          "    for ((i = 1; i < COMP_CWORD; i++)); do\n"
          "        case \"${COMP_WORDS[i]}\" in\n"
          "            ",
          out);
    write_commands(out, cli, "|");
    fputs(") command=\"${COMP_WORDS[i]}\"; break ;;\n"
          "        esac\n"
          "    done\n"
          "    COMPREPLY=()\n",
          out);
    fputs("    case \"$command $before\" in\n", out);
    write_bash_values(out, cli->program);
    for (size_t i = 0; cli->commands[i]; i++) {
        write_bash_values(out, cli->commands[i]);
    }
    fputs("    esac\n", out);
    fputs("    if [[ -z $words ]]; then\n"
          "        case \"$command\" in\n"
          "            '') words='",
          out);
    write_commands(out, cli, " ");
    write_words(out, cli->program);
    fputs("' ;;\n", out);
    for (size_t i = 0; cli->commands[i]; i++) {
        const struct command *command = cli->commands[i];
        fprintf(out, "            %s) words='", command->name);
        write_arguments(out, cli, command);
        write_words(out, command);
        fputs("' ;;\n", out);
    }
    fputs("        esac\n"
          "    fi\n"
          "    COMPREPLY=($(compgen -W \"$words\" -- \"$word\"))\n"
          "}\n"
          "complete -F _weir weir\n",
          out);
}

// For use within single quotes of zsh, where these characters have a meaning.
static void write_quoted(FILE *out, const char *text, const char *special)
{
    for (; *text; text++) {
        if (strchr(special, *text)) {
            putc('\\', out);
        }
        fputs(*text == '\'' ? "'\\''" : (char[2]){*text}, out);
    }
}

static void write_zsh_option(FILE *out, const struct option_row *option, bool is_short)
{
    if (is_short) {
        fprintf(out, " \\\n        '*-%c[", option->letter);
    } else {
        fprintf(out, " \\\n        '*--%s%s[", option->name, option->argument ? "=" : "");
    }
    write_quoted(out, option->help, "[]:");
    putc(']', out);
    if (option->argument) {
        putc(':', out);
        write_quoted(out, option->argument, ":");
        if (option->choices) {
            fputs(":(", out);
            write_quoted(out, choices_join(option->choices, " ", " ").text, ":");
            putc(')', out);
        } else if (names_of(option)) {
            fprintf(out, ":_weir_%s", names_of(option));
        } else {
            fputs(is_file(option) ? ":_files" : ": ", out);
        }
    }
    putc('\'', out);
}

static void write_zsh_options(FILE *out, const struct command *command)
{
    struct option_list list;
    list_offered(&list, command);
    for (size_t i = 0; i < list.count; i++) {
        const struct option_row *option = list.entries[i].row;
        write_zsh_option(out, option, false);
        if (has_letter(option)) {
            write_zsh_option(out, option, true);
        }
    }
}

// Writes the cases for the word that follows an action.
static void write_zsh_operands(FILE *out, const struct command *command)
{
    for (const struct action *action = command->syntax->actions; action && action->name; action++) {
        const struct option_row operand = {.complete = action->complete};
        if (names_of(&operand)) {
            fprintf(out, "    '%s %s') _weir_%s; return ;;\n", command->name, action->name,
                    names_of(&operand));
        } else if (is_file(&operand)) {
            fprintf(out, "    '%s %s') _files; return ;;\n", command->name, action->name);
        }
    }
}

static void write_zsh(FILE *out, const struct cli *cli)
{
    fputs("#compdef weir\n"
          "_weir_names() {\n"
          "    local -a names node\n"
          "    local -i i\n"
          "    for ((i = 2; i < CURRENT; i++)); do\n"
          "        case \"${words[i]}\" in\n"
          "            -H|--host|-p|--port|--socket|--ca|--cert|--cert-key|--token-file) "
          "node+=(\"${words[i]}\" \"${words[i+1]}\") ;;\n"
          "            --tls|--insecure) node+=(\"${words[i]}\") ;;\n"
          "        esac\n"
          "    done\n"
          "    names=(\"${(@f)$(weir $node completion $1 -- \"$PREFIX\" 2> /dev/null)}\")\n"
          "    compadd -S '' -a -- names\n"
          "}\n"
          "_weir_namespaces() { _weir_names namespaces }\n"
          "_weir_subscriptions() { _weir_names subscriptions }\n"
          "_weir() {\n"
          "    local -i i=2\n"
          "    local command=''\n"
          "    for ((i = 2; i < CURRENT; i++)); do\n"
          "        case \"${words[i]}\" in\n"
          "            ",
          out);
    write_commands(out, cli, "|");
    fputs(") command=\"${words[i]}\"; break ;;\n"
          "        esac\n"
          "    done\n"
          "    [[ $PREFIX == -* ]] || case \"$command ${words[CURRENT-1]}\" in\n",
          out);
    for (size_t i = 0; cli->commands[i]; i++) {
        write_zsh_operands(out, cli->commands[i]);
    }
    fputs("    esac\n    case \"$command\" in\n", out);
    for (size_t i = 0; cli->commands[i]; i++) {
        fprintf(out, "    %s) _arguments", cli->commands[i]->name);
        write_zsh_options(out, cli->commands[i]);
        if (files_of(cli->commands[i])) {
            fprintf(out, " \\\n        '*:%s' ;;\n", files_of(cli->commands[i]));
            continue;
        }
        fputs(" \\\n        '*:argument:(", out);
        write_arguments(out, cli, cli->commands[i]);
        fputs(")' ;;\n", out);
    }
    fputs("    *) _arguments", out);
    write_zsh_options(out, cli->program);
    fputs(" \\\n        '*:command:((", out);
    for (size_t i = 0; cli->commands[i]; i++) {
        fprintf(out, "%s\\:\"%s\" ", cli->commands[i]->name, cli->commands[i]->summary);
    }
    fputs("))' ;;\n"
          "    esac\n"
          "}\n"
          "if [[ $zsh_eval_context[-1] == loadautofunc ]]; then _weir \"$@\"; else\n"
          "    compdef _weir weir\n"
          "fi\n",
          out);
}

static void write_fish_option(FILE *out, const char *condition, const struct option_row *option)
{
    fprintf(out, "complete -c weir %s -l %s", condition, option->name);
    if (has_letter(option)) {
        fprintf(out, " -s %c", option->letter);
    }
    if (option->choices) {
        fprintf(out, " -x -a '%s'", choices_join(option->choices, " ", " ").text);
    } else if (option->argument && names_of(option)) {
        fprintf(out, " -x -a '(__weir_names %s)'", names_of(option));
    } else if (option->argument) {
        fputs(is_file(option) ? " -r -F" : " -x", out);
    }
    fputs(" -d '", out);
    for (const char *text = option->help; *text; text++) {
        fputs(*text == '\'' ? "\\'" : (char[2]){*text}, out);
    }
    fputs("'\n", out);
}

// fish's own conditions take the value of -H for the command, and `link run' for `run'.
static void write_fish_functions(FILE *out, const struct cli *cli)
{
    fputs("function __weir_names\n"
          "    set -l node\n"
          "    set -l words (commandline -opc)\n"
          "    while set -q words[1]\n"
          "        switch $words[1]\n"
          "            case -H --host -p --port --socket --ca --cert --cert-key --token-file\n"
          "                set -a node $words[1..2]\n"
          "            case --tls --insecure\n"
          "                set -a node $words[1]\n"
          "        end\n"
          "        set -e words[1]\n"
          "    end\n"
          "    set -l prefix (commandline -ct | string replace -r -- '^--[a-z-]+=' '')\n"
          "    weir $node completion $argv -- $prefix 2> /dev/null\n"
          "end\n"
          "function __weir_command_is\n"
          "    set -l found (commandline -opc | string match -r -- '^(?:",
          out);
    write_commands(out, cli, "|");
    fputs(")$')\n"
          "    test \"$found[1]\" = \"$argv\"\n"
          "end\n",
          out);
}

static void write_fish_operands(FILE *out, const struct command *command)
{
    for (const struct action *action = command->syntax->actions; action && action->name; action++) {
        const struct option_row operand = {.complete = action->complete};
        if (operand.complete == COMPLETE_NONE) {
            continue;
        }
        fprintf(out,
                "complete -c weir -n '__weir_command_is %s; and __fish_seen_subcommand_from %s'",
                command->name, action->name);
        if (names_of(&operand)) {
            fprintf(out, " -a '(__weir_names %s)'\n", names_of(&operand));
        } else {
            fputs(" -F\n", out);
        }
    }
}

static void write_fish(FILE *out, const struct cli *cli)
{
    struct option_list list;
    fputs("# fish completion for weir\ncomplete -c weir -f\n", out);
    write_fish_functions(out, cli);
    list_offered(&list, cli->program);
    for (size_t i = 0; i < list.count; i++) {
        const struct option_row *option = list.entries[i].row;
        write_fish_option(out, "", option);
    }
    for (size_t i = 0; cli->commands[i]; i++) {
        const struct command *command = cli->commands[i];
        char condition[96];
        fprintf(out, "complete -c weir -n __weir_command_is -a %s -d '%s'\n", command->name,
                command->summary);
        snprintf(condition, sizeof condition, "-n '__weir_command_is %s'", command->name);
        if (command->syntax->actions || command == &command_help) {
            fprintf(out, "complete -c weir %s -a '", condition);
            write_arguments(out, cli, command);
            fputs("'\n", out);
        }
        write_fish_operands(out, command);
        if (files_of(command)) {
            fprintf(out, "complete -c weir %s -F\n", condition);
        }
        list_offered(&list, command);
        for (size_t j = 0; j < list.count; j++) {
            const struct option_row *option = list.entries[j].row;
            if (list.entries[j].use.set != &connection_option_set &&
                list.entries[j].use.set != &help_option_set) {
                write_fish_option(out, condition, option);
            }
        }
    }
}

static int print(const struct options *options, struct output *output, struct bytes script)
{
    if (options->format == FORMAT_HUMAN) {
        return buffer_append(&output->buffer, script);
    }
    int err = output_text(output, "{\"shell\":\"%s\",\"script\":", actions[options->action].name);
    err = err != 0 ? err : json_append_string(&output->buffer, script);
    return err != 0 ? err : json_append(&output->buffer, "}\n");
}

static int run(struct cli *cli, int argc, char **argv)
{
    struct options options = {0};
    command_parse(&command_completion, cli, argc, argv, &options);
    if (options.action >= ACTION_NAMESPACES) {
        enum completion_kind kind =
            options.action == ACTION_NAMESPACES ? COMPLETION_NAMESPACES : COMPLETION_SUBSCRIPTIONS;
        return completion_names(cli, kind, options.prefix ? options.prefix : "");
    }
    char *script = NULL;
    size_t length = 0;
    FILE *out = open_memstream(&script, &length);
    if (!out) {
        return cli_fail(ERR_MEMORY, NULL);
    }
    if (options.action == ACTION_BASH) {
        write_bash(out, cli);
    } else if (options.action == ACTION_ZSH) {
        write_zsh(out, cli);
    } else {
        write_fish(out, cli);
    }
    fclose(out);
    struct output output;
    output_init(&output, cli->signal);
    int status = output_end(&output, print(&options, &output, bytes_of(script, length)));
    output_deinit(&output);
    free(script);
    return status;
}

const struct command command_completion = {
    .name = "completion",
    .summary = "print a completion script for bash, zsh or fish",
    .task = TASK_OTHER,
    .syntax = &completion_syntax,
    .run = run,
};
