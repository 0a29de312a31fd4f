// Finds the subcommand and hands over. The signals that ask a program to end set a flag and wake
// every wait through a pipe, so that a command can first write what it must; the second one ends
// it at once. A signal that was ignored when the program began (nohup, a job in the background of a
// script) stays so. Process 1 of a container has no default actions: there the handler does it.
//
// Standard files that are closed are kept shut: a socket in their place would be written to. And
// what standard output did not take is an error, be it the text of --help.

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/output.h"
#include "client-cli/connect/commands.h"
#include "client-cli/serve/serve.h"

static volatile sig_atomic_t signal_received;
static int wake_fd = -1;

static const struct command *const commands[] = {
    &command_produce,    &command_transact,      &command_timers,  &command_consume,
    &command_get,        &command_last,          &command_trace,   &command_blob,
    &command_namespaces, &command_subscriptions, &command_exec,    &command_request,
    &command_serve,      &command_run,           &command_mqtt,    &command_status,
    &command_followers,  &command_top,           &command_clients, &command_cluster,
    &command_access,     &command_retention,     &command_rm,      &command_link,
    &command_project,    &command_connect,       &command_backup,  &command_restore,
    &command_export,     &command_import,        &command_ping,    &command_bench,
    &command_completion, &command_version,       &command_help,    NULL,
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
    const struct command *command;
    int command_index; // in argv
};

static void set_command(void *input, const char *text, struct option_parser *parser)
{
    struct arguments *arguments = input;
    arguments->command = option_command(text, parser);
    arguments->command_index = parser->state->next - 1;
    parser->state->next = parser->state->argc;
}

static const struct syntax program_syntax = {
    .operand = set_command,
    .missing = "command; `weir help' lists them",
    .is_in_order = true,
    .usage = "COMMAND [OPTION...]",
    .notes = PATTERNS_HELP "\n\n`weir COMMAND -h' shows examples and the usual options, and `weir "
                           "COMMAND --help' shows all options.",
    .examples = {"weir produce -n /orders/7 -d paid", "weir consume -n '/orders/**' --follow",
                 "weir status"},
};

static const struct command program = {
    .name = "",
    .summary = "write events to a weir cluster, and read them",
    .syntax = &program_syntax,
};

int main(int argc, char **argv)
{
    struct arguments arguments = {0};
    keep_shut();
    argp_err_exit_status = STATUS_USAGE;
    if (atexit(close_output) != 0) {
        return STATUS_FAILURE;
    }
    struct cli cli = {.signal = &signal_received, .commands = commands, .program = &program};
    command_parse(&program, &cli, argc, argv, &arguments);

    int readable = -1;
    if (set_up_signals(&readable) < 0) {
        cli_say("cannot set up signals: %s", strerror(errno));
        return STATUS_FAILURE;
    }
    char name[64];
    snprintf(name, sizeof name, "weir %s", arguments.command->name);
    argv[arguments.command_index] = name;
    cli.wake_fd = readable;
    cli.only_administers = arguments.command->task == TASK_OPERATE;
    int status = arguments.command->run(&cli, argc - arguments.command_index,
                                        argv + arguments.command_index);
    for (size_t i = 0; i < CURSOR_USES_COUNT; i++) {
        buffer_deinit(&cli.cursors[i]);
    }
    close(readable);
    close(wake_fd);
    return status;
}
