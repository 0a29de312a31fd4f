// The server writes the data directory, as only it knows how: it reads the backup from a pipe, and
// this program checks every byte on the way there. The one that notices a fault reports it.

#include "client-cli/transfer/restore.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/format_options.h"
#include "client-cli/common/progress.h"
#include "client-cli/transfer/backup_walk.h"

enum { OPTION_DATA_DIR = 0x200, OPTION_JOIN };

struct options {
    struct format_options common;
    char *data_dir;
    bool joins;
};

static const struct argp_option option_table[] = {
    {"data-dir", OPTION_DATA_DIR, "DIR", 0,
     "the new data directory, which must be empty or missing", 0},
    {"join", OPTION_JOIN, NULL, 0,
     "make a new member of the cluster that the backup is from, and not a new cluster", 0},
    {0},
};

static error_t parse_option(int key, char *argument, struct argp_state *state)
{
    struct options *options = state->input;
    switch (key) {
    case OPTION_DATA_DIR:
        options->data_dir = argument;
        return 0;
    case OPTION_JOIN:
        options->joins = true;
        return 0;
    case ARGP_KEY_END:
        if (options->common.argument && !options->data_dir) {
            argp_error(state, "missing new data directory: --data-dir DIR");
        }
        return 0;
    default:
        return format_options_parse(key, argument, state);
    }
}

static const struct argp restore_argp = {
    .options = option_table,
    .parser = parse_option,
    .args_doc = "DIRECTORY --data-dir DIR",
    .doc = "Make the data directory of a new node from a backup.\v"
           "Run this on the machine of the new node, as root or as the node's user, then start "
           "the node.\n\n"
           "Examples:\n"
           "  weir backup --verify /backup/weir\n"
           "  weir restore /backup/weir --data-dir /var/lib/weir/weir-data\n"
           "  weir restore /backup/weir --data-dir /tmp/trial",
    .children = connection_children,
};

// --- The server --------------------------------------------------------------------------------

#define SERVER "weir-server"

// The one beside this program, or else the one in PATH.
static const char *find_server(char beside[PATH_MAX])
{
    ssize_t length = readlink("/proc/self/exe", beside, PATH_MAX - sizeof "/" SERVER);
    beside[length > 0 ? length : 0] = '\0';
    char *slash = strrchr(beside, '/');
    if (slash) {
        memcpy(slash + 1, SERVER, sizeof SERVER);
    }
    return slash && access(beside, X_OK) == 0 ? beside : SERVER;
}

// Starts it with a pipe as its standard input. 0 or an errno.
static int start_server(const struct options *options, pid_t *pid_out, int *input_out)
{
    char path[PATH_MAX];
    char receive[] = "--receive-backup";
    char join[] = "--join";
    char name[] = SERVER;
    char *words[] = {name, receive, options->data_dir, options->joins ? join : NULL, NULL};
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t signals;
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) < 0) {
        return errno;
    }
    sigemptyset(&signals);
    sigaddset(&signals, SIGPIPE); // these are ignored here
    sigaddset(&signals, SIGXFSZ);
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, ends[0], STDIN_FILENO);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigdefault(&attributes, &signals);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGDEF);
    int error = posix_spawnp(pid_out, find_server(path), &actions, &attributes, words, environ);
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&actions);
    close(ends[0]);
    if (error) {
        close(ends[1]);
    } else {
        *input_out = ends[1];
    }
    return error;
}

// --- Sending -----------------------------------------------------------------------------------

struct sending {
    const struct cli *cli;
    struct progress progress;
    int fd;
    uint64_t events;
};

// ERR_CLOSED: the server has gone, or a signal has come.
static int send_bytes(const struct sending *sending, struct bytes bytes)
{
    while (bytes.length > 0) {
        ssize_t count = write(sending->fd, bytes.data, bytes.length);
        if (*sending->cli->signal || (count < 0 && errno != EINTR)) {
            return ERR_CLOSED;
        }
        if (count > 0) {
            bytes = bytes_of(bytes.data + count, bytes.length - (size_t)count);
        }
    }
    return 0;
}

static int send_chunks(void *context, struct bytes chunks, uint64_t events)
{
    struct sending *sending = context;
    sending->events += events;
    progress_update(&sending->progress, sending->events, clock_now());
    return send_bytes(sending, chunks);
}

static int send_list(const struct sending *sending, const struct backup_list *list)
{
    struct buffer text = {0};
    int err = backup_list_format(list, &text);
    err = err ? err : buffer_append(&text, bytes_of_text("\n"));
    err = err ? err : send_bytes(sending, buffer_bytes(&text));
    buffer_deinit(&text);
    return err;
}

// Returns the exit status.
static int restore_all(const struct cli *cli, const struct options *options,
                       const struct backup_dir *dir, const struct backup_list *list)
{
    struct sending sending = {.cli = cli};
    struct reason reason = {0};
    pid_t pid;
    int wait_status = -1; // no normal exit
    int error = start_server(options, &pid, &sending.fd);
    if (error) {
        cli_say("cannot start " SERVER ", which writes the data: %s%s", strerror(error),
                error == ENOENT ? ". Install the server on this machine" : "");
        return STATUS_FAILURE;
    }
    progress_init(&sending.progress, false, clock_now());
    int err = send_list(&sending, list);
    err = err ? err : backup_walk_all(dir, list, send_chunks, &sending, &reason);
    progress_clear(&sending.progress);
    if (err && (err != ERR_CLOSED || *cli->signal)) {
        kill(pid, SIGTERM); // before the end of the pipe, which it would take for the end of all
    }
    close(sending.fd);
    while (waitpid(pid, &wait_status, 0) < 0 && errno == EINTR) {
    }
    if (*cli->signal) {
        return cli_status_of_signal(cli);
    }
    if (err && err != ERR_CLOSED) {
        cli_say("%s", reason.text[0] ? reason.text : err_text(err));
        return cli_status(err);
    }
    if (err || !WIFEXITED(wait_status) || WEXITSTATUS(wait_status) != 0) {
        cli_say("nothing was restored"); // the server has said why
        return STATUS_FAILURE;
    }
    cli_remark(cli, "restored %" PRIu64 " events. Start the node with this data directory: %s",
               sending.events, options->data_dir);
    return STATUS_OK;
}

static int restore_from(const struct cli *cli, const struct options *options)
{
    struct backup_dir dir;
    struct backup_list list = {0};
    struct reason reason = {0};
    int err = backup_dir_open_to_read(&dir, options->common.argument, &reason);
    err = err ? err : backup_dir_read_complete(&dir, &list, &reason);
    int status = cli_status(err);
    if (err) {
        cli_say("%s", reason.text);
    } else {
        status = restore_all(cli, options, &dir, &list);
    }
    backup_list_deinit(&list);
    backup_dir_close(&dir);
    return status;
}

int restore_backup(const struct cli *cli, char *path, char *data_dir)
{
    return restore_from(cli, &(struct options){.common.argument = path, .data_dir = data_dir});
}

static int run_restore(struct cli *cli, int argc, char **argv)
{
    struct options options = {.common = {.connection = &cli->connection,
                                         .missing = "directory of the backup",
                                         .only = ": restore takes one backup"}};
    argp_parse(&restore_argp, argc, argv, 0, NULL, &options);
    return restore_from(cli, &options);
}

const struct command command_restore = {
    .name = "restore",
    .summary = "make the data of a new node from a backup",
    .argp = &restore_argp,
    .operand = OPERAND_DIRECTORY,
    .run = run_restore,
};
