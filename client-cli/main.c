// Finds the subcommand and hands over. The signals that ask a program to end set a flag and wake
// every wait through a pipe, so that a command can first write what it must; the second one ends
// it at once. A signal that was ignored when the program began (nohup, a job in the background of a
// script) stays so. Process 1 of a container has no default actions: there the handler does it.
//
// Standard files that are closed are kept shut: a socket in their place would be written to. And
// what standard output did not take is an error, be it the text of --help.

#include <argp.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/output.h"

static volatile sig_atomic_t signal_received;
static int wake_fd = -1;

const char *argp_program_version = "weir " WEIR_VERSION;

static const struct command *const commands[] = {
    &command_produce,
    &command_transact,
    &command_consume,
    &command_get,
    &command_last,
    &command_trace,
    &command_blob,
    &command_namespaces,
    &command_subscriptions,
    &command_exec,
    &command_request,
    &command_run,
    &command_rm,
    &command_retention,
    &command_status,
    &command_followers,
    &command_top,
    &command_cluster,
    &command_access,
    &command_link,
    &command_backup,
    &command_restore,
    &command_export,
    &command_import,
    &command_ping,
    &command_bench,
    &command_completion,
    &command_help,
    NULL,
};

static void on_signal(int number)
{
    int before = errno;
    if (signal_received && getpid() == 1) { // which no default action ends
        _exit(STATUS_SIGNAL + number);
    }
    signal_received = number;
    (void)!write(wake_fd, "", 1);
    errno = before;
}

static int handle(int number)
{
    struct sigaction before;
    struct sigaction action = {
        .sa_handler = on_signal,
        .sa_flags = getpid() == 1 ? 0 : (int)SA_RESETHAND,
    };
    if (sigaction(number, NULL, &before) < 0) {
        return -1;
    }
    return before.sa_handler == SIG_IGN ? 0 : sigaction(number, &action, NULL);
}

static int set_up_signals(int *readable_out)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) < 0) {
        return -1;
    }
    wake_fd = ends[1];
    *readable_out = ends[0];
    (void)signal(SIGCHLD, SIG_DFL); // if it is inherited as ignored, waitpid gets no exit status
    struct sigaction ignore = {.sa_handler = SIG_IGN};
    return handle(SIGINT) < 0 || handle(SIGTERM) < 0 || handle(SIGHUP) < 0 ||
                   sigaction(SIGPIPE, &ignore, NULL) < 0 || sigaction(SIGXFSZ, &ignore, NULL) < 0
               ? -1
               : 0;
}

// Each that is closed becomes /dev/null, opened so that using it fails as if it were closed; what
// is said on standard error is for nobody then.
static void keep_shut(void)
{
    static const int modes[] = {
        [STDIN_FILENO] = O_WRONLY, [STDOUT_FILENO] = O_RDONLY, [STDERR_FILENO] = O_RDWR};
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if (fcntl(fd, F_GETFD) < 0 && open("/dev/null", modes[fd]) != fd) { // the lowest is free
            _exit(STATUS_FAILURE);
        }
    }
}

// At the end, however it came: some file systems say only now that a disk is full.
static void close_output(void)
{
    bool is_lost = fflush(stdout) != 0 || ferror(stdout);
    int error = errno;
    if (!is_lost && close(STDOUT_FILENO) < 0) {
        error = errno;
        is_lost = true;
    }
    if (is_lost && error != EPIPE) {
        cli_say("cannot write to %s: %s", output_name, strerror(error));
        _exit(STATUS_FAILURE);
    }
}

struct arguments {
    struct connection_options connection;
    const struct command *command;
    int command_index; // in argv
};

static error_t parse(int key, char *argument, struct argp_state *state)
{
    struct arguments *arguments = state->input;
    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = &arguments->connection;
        return 0;
    case ARGP_KEY_ARG:
        for (size_t i = 0; commands[i]; i++) {
            if (strcmp(commands[i]->name, argument) == 0) {
                arguments->command = commands[i];
            }
        }
        if (!arguments->command) {
            argp_error(state, "'%s' is not a weir command; `weir help' lists them", argument);
        }
        arguments->command_index = state->next - 1;
        state->next = state->argc;
        return 0;
    case ARGP_KEY_NO_ARGS:
        argp_error(state, "missing command; `weir help' lists them");
        return EINVAL;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

// The list of commands in --help.
static char *filter_help(int key, const char *text, void *input)
{
    if (key != ARGP_KEY_HELP_POST_DOC) {
        return (char *)text;
    }
    char *help = NULL;
    size_t length;
    FILE *out = open_memstream(&help, &length);
    if (!out) {
        return (char *)text;
    }
    fputs("Commands:\n", out);
    for (size_t i = 0; commands[i]; i++) {
        fprintf(out, "  weir %-13s %s\n", commands[i]->name, commands[i]->summary);
    }
    fputs("\n" PATTERNS_HELP "\n", out);
    fputs("\n`weir COMMAND --help' shows its options and examples.\n", out);
    fclose(out);
    return help;
}

static const struct argp main_argp = {
    .parser = parse,
    .args_doc = "COMMAND [OPTION...]",
    .doc = "Write events to a weir cluster, and read them.\v",
    .children = connection_children,
    .help_filter = filter_help,
};

static int help(void)
{
    struct arguments arguments = {0};
    char name[] = "weir";
    char option[] = "--help";
    char *words[] = {name, option, NULL};
    return argp_parse(&main_argp, 2, words, 0, NULL, &arguments); // ends the program
}

int main(int argc, char **argv)
{
    struct arguments arguments = {0};
    keep_shut();
    argp_err_exit_status = STATUS_USAGE;
    if (atexit(close_output) != 0) {
        return STATUS_FAILURE;
    }
    argp_parse(&main_argp, argc, argv, ARGP_IN_ORDER, NULL, &arguments);

    int readable = -1;
    if (set_up_signals(&readable) < 0) {
        cli_say("cannot set up signals: %s", strerror(errno));
        return STATUS_FAILURE;
    }
    char name[64];
    snprintf(name, sizeof name, "weir %s", arguments.command->name);
    argv[arguments.command_index] = name;
    struct cli cli = {
        .connection = arguments.connection,
        .signal = &signal_received,
        .wake_fd = readable,
        .commands = commands,
        .help = help,
    };
    int status = arguments.command->run(&cli, argc - arguments.command_index,
                                        argv + arguments.command_index);
    close(readable);
    close(wake_fd);
    return status;
}
