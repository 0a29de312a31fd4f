// Completion scripts, made from the very tables that parse the options, so that they never lag
// behind. Names of namespaces and subscriptions they ask for as they are needed: `weir completion
// namespaces PREFIX'. These may be any text, so no shell is given them where it expands words.

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client-cli/common/command.h"
#include "client-cli/common/print_event.h"
#include "client-cli/completion_names.h"
#include "proto/text/json.h"

struct options {
    struct connection_options *connection;
    enum format format;
    const char *shell; // or whose names
    const char *prefix;
};

static const struct argp_option option_table[] = {
    {"output", OPTION_OUTPUT, "FORMAT", 0,
     "human (the script) or json (an object with the script in it) (default: human)", 0},
    {0},
};

static const struct action shells[] = {{"bash"}, {"zsh"}, {"fish"}, {0}};
static const char *const kinds[] = {
    [COMPLETION_NAMESPACES] = "namespaces", [COMPLETION_SUBSCRIPTIONS] = "subscriptions"};

static bool is_of_names(const struct options *options)
{
    return strcmp(options->shell, kinds[COMPLETION_NAMESPACES]) == 0 ||
           strcmp(options->shell, kinds[COMPLETION_SUBSCRIPTIONS]) == 0;
}

static void set_word(struct options *options, const char *text, struct argp_state *state)
{
    if (!options->shell) {
        options->shell = text;
        if (actions_find(shells, text) < 0 && !is_of_names(options)) {
            argp_error(state, "'%s' is not one of bash, zsh, fish", text);
        }
    } else if (is_of_names(options) && !options->prefix) {
        options->prefix = text;
    } else {
        argp_error(state, "unexpected argument '%s'", text);
    }
}

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct options *options = state->input;
    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = options->connection;
        return 0;
    case ARGP_KEY_ARG:
        set_word(options, argument, state);
        return 0;
    case ARGP_KEY_NO_ARGS:
        argp_error(state, "missing shell: %s", actions_names(shells).text);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static const struct argp completion_argp = {
    .options = option_table,
    .parser = parse,
    .args_doc = "bash|zsh|fish",
    .doc = "Print a completion script for a shell.\v"
           "Examples:\n"
           "  . <(weir completion bash)\n"
           "  weir completion zsh > ~/.zfunc/_weir\n"
           "  weir completion fish > ~/.config/fish/completions/weir.fish",
    .children = connection_children,
};

// The options of a parser and its children, one by one: i counts through them all.
static const struct argp_option *option_at(const struct argp *argp, size_t i)
{
    const struct argp_child *child = argp->children;
    for (const struct argp *table = argp; table; table = child ? (child++)->argp : NULL) {
        const struct argp_option *option = table->options;
        for (; option && (option->name || option->doc); option++) {
            if (option->name && !(option->flags & OPTION_HIDDEN) && i-- == 0) { // or headings
                return option;
            }
        }
    }
    return NULL;
}

// Whether it has a short form. The keys of the others are beyond what isprint may be given.
static bool has_letter(const struct argp_option *option)
{
    return option->key > 0 && option->key <= UCHAR_MAX && isprint(option->key);
}

static bool is_connection_option(const struct argp_option *option)
{
    const struct argp_option *other;
    for (size_t i = 0; (other = option_at(&connection_options_argp, i)); i++) {
        if (other == option) {
            return true;
        }
    }
    return false;
}

// The values that an option's argument can have, separated by blanks; NULL: anything. `command` is
// NULL for the options of `weir' itself, here and below.
static const char *values_of(const struct command *command, const struct argp_option *option)
{
    if (option->key == OPTION_OUTPUT) {
        return command && command->prints_events ? "human json raw data" : "human json";
    }
    if (option->key == OPTION_DATA_FORM) {
        return "text json";
    }
    return strcmp(option->name, "from") == 0 ? "beginning end"
           : strcmp(option->name, "expect") == 0
               ? (command == &command_bench ? "any" : "any none exists")
           : strcmp(option->name, "order") == 0      ? "arrival stable"
           : strcmp(option->name, "ack") == 0        ? "auto manual"
           : strcmp(option->name, "on-gone") == 0    ? "continue fail"
           : strcmp(option->name, "on-restore") == 0 ? "continue fail"
           : strcmp(option->name, "group-key") == 0  ? "none namespace attribute:"
                                                     : NULL;
}

// Whose names the argument of an option can be; NULL: nobody's.
static const char *names_of(const struct argp_option *option)
{
    return strcmp(option->name, "namespace") == 0      ? kinds[COMPLETION_NAMESPACES]
           : strcmp(option->name, "subscription") == 0 ? kinds[COMPLETION_SUBSCRIPTIONS]
                                                       : NULL;
}

// What its argument is, as zsh completes it; NULL: no file.
static const char *files_of(const struct command *command)
{
    return command->operand == OPERAND_DIRECTORY ? "directory:_files -/"
           : command->operand == OPERAND_FILE    ? "file:_files"
                                                 : NULL;
}

static void write_words(FILE *out, const struct argp *argp)
{
    const struct argp_option *option;
    for (size_t i = 0; (option = option_at(argp, i)); i++) {
        fprintf(out, " --%s", option->name);
        if (has_letter(option)) {
            fprintf(out, " -%c", option->key);
        }
    }
    fputs(" --help", out);
}

static void write_commands(FILE *out, const struct cli *cli, const char *separator)
{
    for (size_t i = 0; cli->commands[i]; i++) {
        fprintf(out, "%s%s", i > 0 ? separator : "", cli->commands[i]->name);
    }
}

static void write_arguments(FILE *out, const struct cli *cli, const struct command *command)
{
    for (size_t i = 0; command->actions && command->actions[i].name; i++) {
        fprintf(out, "%s%s", i > 0 ? " " : "", command->actions[i].name);
    }
    if (command == &command_help) {
        write_commands(out, cli, " ");
    }
}

// Bash patterns for the places where such an operand follows, separated by '|'. They are matched
// against the command and the word before the cursor.
static void write_bash_places(FILE *out, const struct cli *cli, enum operand operand)
{
    const char *separator = "";
    for (size_t i = 0; cli->commands[i]; i++) {
        const struct command *command = cli->commands[i];
        if (command->operand == operand) {
            fprintf(out, "%s'%s %s'", separator, command->name, command->name);
            separator = "|";
        }
        for (const struct action *action = command->actions; action && action->name; action++) {
            if (action->operand == operand) {
                fprintf(out, "%s'%s %s'", separator, command->name, action->name);
                separator = "|";
            }
        }
    }
}

// Of options and actions, by the word before.
static void write_bash_values(FILE *out, const struct cli *cli)
{
    fputs("    case \"$command $before\" in\n"
          "        *' -n'|*' --namespace') _weir_names namespaces \"$word\"; return ;;\n"
          "        *' --subscription'|",
          out);
    write_bash_places(out, cli, OPERAND_SUBSCRIPTION);
    fputs(")\n"
          "            _weir_names subscriptions \"$word\"; return ;;\n"
          "        *' --from') words='beginning end' ;;\n"
          "        *' --order') words='arrival stable' ;;\n"
          "        *' --ack') words='auto manual' ;;\n"
          "        *' --on-gone') words='continue fail' ;;\n"
          "        *' --on-restore') words='continue fail' ;;\n"
          "        *' --group-key') words='none namespace attribute:' ;;\n"
          "        get' --output'|consume' --output'|last' --output') words='human json raw data' "
          ";;\n"
          "        get' --data'|consume' --data'|last' --data') words='text json' ;;\n"
          "        run' --output') return ;;\n"
          "        run' --sign-key'|run' --trust'|run' --state-dir')\n"
          "            COMPREPLY=($(compgen -f -- \"$word\")); return ;;\n"
          "        *' --output') words='human json' ;;\n"
          "        *' --lines'|*' --json'|*' --cursor-file'|*' --socket'|*' --ca'|*' "
          "--token-file'|*' --data-dir')\n"
          "            COMPREPLY=($(compgen -f -- \"$word\")); return ;;\n"
          "        ",
          out);
    write_bash_places(out, cli, OPERAND_DIRECTORY);
    fputs("|*' --verify'|*' --archive')\n"
          "            [[ $word == -* ]] || { COMPREPLY=($(compgen -d -- "
          "\"$word\")); return; } ;;\n"
          "        ",
          out);
    write_bash_places(out, cli, OPERAND_FILE);
    fputs(")\n"
          "            [[ $word == -* ]] || { COMPREPLY=($(compgen -f -- "
          "\"$word\")); return; } ;;\n"
          "    esac\n",
          out);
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
          "            -H|--host|-p|--port|--socket|--ca|--token-file) node+=(\"${line[i]}\" "
          "\"${line[i+1]}\") ;;\n"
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
    write_bash_values(out, cli);
    fputs("    if [[ -z $words ]]; then\n"
          "        case \"$command\" in\n"
          "            '') words='",
          out);
    write_commands(out, cli, " ");
    write_words(out, &connection_options_argp);
    fputs(" --version' ;;\n", out);
    for (size_t i = 0; cli->commands[i]; i++) {
        const struct command *command = cli->commands[i];
        fprintf(out, "            %s) words='", command->name);
        write_arguments(out, cli, command);
        write_words(out, command->argp);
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

static bool is_file(const struct argp_option *option)
{
    return option->arg && strstr("FILE|-PATH|DIR|LOCATION", option->arg);
}

static void write_zsh_option(FILE *out, const struct command *command,
                             const struct argp_option *option, bool is_short)
{
    const char *values = values_of(command, option);
    if (is_short) {
        fprintf(out, " \\\n        '*-%c[", option->key);
    } else {
        fprintf(out, " \\\n        '*--%s%s[", option->name, option->arg ? "=" : "");
    }
    write_quoted(out, option->doc, "[]:");
    putc(']', out);
    if (option->arg) {
        putc(':', out);
        write_quoted(out, option->arg, ":");
        if (values) {
            fputs(":(", out);
            write_quoted(out, values, ":");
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
    const struct argp *argp = command ? command->argp : &connection_options_argp;
    const struct argp_option *option;
    for (size_t i = 0; (option = option_at(argp, i)); i++) {
        write_zsh_option(out, command, option, false);
        if (has_letter(option)) {
            write_zsh_option(out, command, option, true);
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
          "            -H|--host|-p|--port|--socket|--ca|--token-file) node+=(\"${words[i]}\" "
          "\"${words[i+1]}\") ;;\n"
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
          "    case \"$command\" in\n",
          out);
    for (size_t i = 0; cli->commands[i]; i++) {
        fprintf(out, "    %s) _arguments", cli->commands[i]->name);
        write_zsh_options(out, cli->commands[i]);
        if (files_of(cli->commands[i])) {
            fprintf(out, " \\\n        '*:%s' ;;\n", files_of(cli->commands[i]));
            continue;
        }
        fprintf(out, " \\\n        '*:argument:(%s ", cli->commands[i]->name);
        write_arguments(out, cli, cli->commands[i]);
        fputs(")' ;;\n", out);
    }
    fputs("    *) _arguments", out);
    write_zsh_options(out, NULL);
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

static void write_fish_option(FILE *out, const char *condition, const struct command *command,
                              const struct argp_option *option)
{
    const char *values = option->arg ? values_of(command, option) : NULL;
    fprintf(out, "complete -c weir %s -l %s", condition, option->name);
    if (has_letter(option)) {
        fprintf(out, " -s %c", option->key);
    }
    if (values) {
        fprintf(out, " -x -a '%s'", values);
    } else if (option->arg && names_of(option)) {
        fprintf(out, " -x -a '(weir completion %s -- (commandline -ct) 2> /dev/null)'",
                names_of(option));
    } else if (option->arg) {
        fputs(is_file(option) ? " -r -F" : " -x", out);
    }
    fputs(" -d '", out);
    for (const char *text = option->doc; *text; text++) {
        fputs(*text == '\'' ? "\\'" : (char[2]){*text}, out);
    }
    fputs("'\n", out);
}

static void write_fish(FILE *out, const struct cli *cli)
{
    const struct argp_option *option;
    fputs("# fish completion for weir\ncomplete -c weir -f\n", out);
    for (size_t i = 0; (option = option_at(&connection_options_argp, i)); i++) {
        write_fish_option(out, "", NULL, option);
    }
    for (size_t i = 0; cli->commands[i]; i++) {
        const struct command *command = cli->commands[i];
        char condition[96];
        fprintf(out, "complete -c weir -n __fish_use_subcommand -a %s -d '%s'\n", command->name,
                command->summary);
        snprintf(condition, sizeof condition, "-n '__fish_seen_subcommand_from %s'", command->name);
        if (command->actions || command == &command_help) {
            fprintf(out, "complete -c weir %s -a '", condition);
            write_arguments(out, cli, command);
            fputs("'\n", out);
        }
        if (files_of(command)) {
            fprintf(out, "complete -c weir %s -F\n", condition);
        }
        for (size_t j = 0; (option = option_at(command->argp, j)); j++) {
            if (!is_connection_option(option)) {
                write_fish_option(out, condition, command, option);
            }
        }
    }
}

static int print(const struct options *options, struct output *output, struct bytes script)
{
    if (options->format == FORMAT_HUMAN) {
        return buffer_append(&output->buffer, script);
    }
    int err = output_text(output, "{\"shell\":\"%s\",\"script\":", options->shell);
    err = err != 0 ? err : json_append_string(&output->buffer, script);
    return err != 0 ? err : json_append(&output->buffer, "}\n");
}

static int run(struct cli *cli, int argc, char **argv)
{
    struct options options = {.connection = &cli->connection};
    command_parse(&command_completion, argc, argv, &options, &options.format);
    if (is_of_names(&options)) {
        enum completion_kind kind = strcmp(options.shell, kinds[COMPLETION_NAMESPACES]) == 0
                                        ? COMPLETION_NAMESPACES
                                        : COMPLETION_SUBSCRIPTIONS;
        return completion_names(cli, kind, options.prefix ? options.prefix : "");
    }
    char *script = NULL;
    size_t length = 0;
    FILE *out = open_memstream(&script, &length);
    if (!out) {
        cli_say("%s", err_text(ERR_MEMORY));
        return STATUS_FAILURE;
    }
    if (strcmp(options.shell, "bash") == 0) {
        write_bash(out, cli);
    } else if (strcmp(options.shell, "zsh") == 0) {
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
    .argp = &completion_argp,
    .actions = shells,
    .run = run,
};
