// The server writes the data directory, as only it knows how: it reads the backup from a pipe, and
// this program checks every byte on the way there. The one that notices a fault reports it.

#include "client-cli/backup/restore.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client-cli/backup/backup_position.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/command.h"
#include "client-cli/common/environment.h"
#include "client-cli/common/option_values.h"
#include "proto/model/reading/opaque_cursor.h"
#include "proto/text/moment.h"

struct options {
    const char *location;
    const char *data_dir;
    bool joins;
    const char *until;   // as it was given; NULL: the last point
    bool is_until_exact; // it has milliseconds, like the times of points that weir prints
    uint64_t until_ms;
    struct bucket_options bucket;
};

static void set_location(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->location = text;
}

static void set_until(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->until = text;
    options->is_until_exact = strchr(text, ':') && strchr(text, '.');
}

static void check_options(void *input, struct option_parser *parser)
{
    struct options *options = input;
    if (options->joins && options->until) {
        option_refuse(parser, "--until cannot be used with --join: the other members would send "
                              "everything later again, also the removals");
    }
    if (!options->data_dir) {
        option_refuse(parser, "missing new data directory: --data-dir DIR");
    }
}

static const struct option_row rows[] = {
    {"data-dir", 0, "DIR", NULL, "The new data directory; it must be empty or missing",
     AS_TEXT(struct options, data_dir), .complete = COMPLETE_DIRECTORY, .is_usual = true},
    {"join", 0, NULL, NULL,
     "Make a new member of the backup's cluster; without this, the node begins a new cluster",
     AS_FLAG(struct options, joins), .is_usual = true},
    {"until", 0, "TIME", NULL,
     "Restore the last point up to this time. Everything later is undone. TIME is 10m (ago), "
     "'2026-11-21 10:00' (local time) or 2026-11-21T10:00:00Z",
     AS_MOMENT(struct options, until_ms), .set = set_until, .is_usual = true},
    {0},
};

static const struct syntax restore_syntax = {
    .options = {rows, check_options},
    .uses = {{&bucket_reader_option_set, offsetof(struct options, bucket)}},
    .operand = set_location,
    .missing = "directory of the backup",
    .surplus = ": restore takes one backup",
    .complete = COMPLETE_DIRECTORY,
    .usage = "LOCATION --data-dir DIR",
    .description = "Make the data directory of a new node from a backup.",
    .notes = "LOCATION is a directory or s3://BUCKET/PREFIX. Run this on the machine of the new "
             "node, as root or as the node's user, then start the node. Without --join, restore on "
             "one machine only: "
             "the other members start empty, and fetch the events.",
    .examples = {"weir backup --verify /backup/weir",
                 "weir restore /backup/weir --data-dir /var/lib/weir/weir-data",
                 "weir restore /backup/weir --data-dir /tmp/trial",
                 "weir restore s3://acme/weir --until '2026-11-21 09:00' --data-dir new"},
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

// In a build directory, weir is in client-cli/ and the server in server/. Elsewhere it returns
// false, because a neighbouring folder may belong to another user.
static bool find_built_server(char path[PATH_MAX])
{
    static const char OWN[] = "/client-cli/weir";
    static const char BUILT[] = "/server/" SERVER;
    ssize_t start =
        readlink("/proc/self/exe", path, PATH_MAX - sizeof BUILT) - (ssize_t)strlen(OWN);
    if (start < 0 || memcmp(path + start, OWN, strlen(OWN)) != 0) {
        return false;
    }
    memcpy(path + start, BUILT, sizeof BUILT);
    return access(path, X_OK) == 0;
}

// Starts it with a pipe as its standard input. 0 or an errno.
static int start_server(const struct options *options, pid_t *pid_out, int *input_out)
{
    char path[PATH_MAX];
    char receive[] = "--receive-backup";
    char join[] = "--join";
    char name[] = SERVER;
    char *words[] = {name, receive, (char *)options->data_dir, options->joins ? join : NULL, NULL};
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
    char **variables = environment_without((const char *[]){"AWS_", "WEIR_TOKEN=", NULL});
    int error = variables ? posix_spawnp(pid_out, find_server(path), &actions, &attributes, words,
                                         variables)
                          : ENOMEM;
    // EACCES: the PATH has a folder that this user cannot search.
    if ((error == ENOENT || error == EACCES) && find_built_server(path)) {
        error = posix_spawn(pid_out, path, &actions, &attributes, words, variables);
    }
    free(variables);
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

// The files of a directory, or the objects up to a point.
struct source {
    struct backup_list list;
    const struct backup_dir *dir; // NULL: objects
    struct bucket *bucket;
    struct backup_head point;
};

static void remark_next_steps(const struct cli *cli, const struct backup_list *list)
{
    struct buffer bare = {0};
    struct buffer cursor = {0};
    cli_remark(cli, "if the new cluster replaces the old one, run `weir backup' and each `weir "
                    "export' to an archive once with --take-over. After a trial, do not");
    if (backup_position_format(list, &bare) == 0 &&
        cursor_to_opaque((const char *)bare.data, backup_cluster(&list->cluster).text, &cursor) ==
            0) {
        cli_remark(cli, "a link copies the old cluster's later events with --from %s",
                   (const char *)cursor.data);
    }
    buffer_deinit(&bare);
    buffer_deinit(&cursor);
}

// Returns the exit status.
static int restore_all(const struct cli *cli, const struct options *options,
                       const struct source *source)
{
    struct backup_head intact = {0};
    struct sending sending = {.cli = cli};
    struct reason reason = {0};
    pid_t pid;
    int wait_status = -1; // no normal exit
    int error = start_server(options, &pid, &sending.fd);
    if (error) {
        cli_say("cannot start " SERVER ", which writes the data: %s%s", strerror(error),
                error == ENOENT ? ". Put it beside weir or in the PATH" : "");
        return STATUS_FAILURE;
    }
    progress_init(&sending.progress, false, clock_now());
    sending.progress.expected = source->point.events;
    int err = send_list(&sending, &source->list);
    if (!err && source->dir) {
        err = backup_walk_all(source->dir, &source->list, send_chunks, &sending, &reason);
    } else if (!err) {
        err = backup_objects_walk(source->bucket, source->point.generation, source->point.number,
                                  send_chunks, &sending, &intact, &reason);
    }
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
    if (err && err != ERR_CLOSED && !source->dir) {
        return backup_objects_failed(cli, err, &reason, &intact);
    }
    if (err && err != ERR_CLOSED) {
        return cli_fail(err, reason.text);
    }
    if (err || !WIFEXITED(wait_status) || WEXITSTATUS(wait_status) != 0) {
        cli_say("nothing was restored"); // the server has said why
        return STATUS_FAILURE;
    }
    cli_remark(cli, "restored %" PRIu64 " event%s. Start the node with this data directory: %s",
               sending.events, sending.events == 1 ? "" : "s", options->data_dir);
    if (!options->joins) {
        cli_remark(cli, "restore on one machine only, because this node founds a new cluster. "
                        "Start the other members with empty data directories");
        remark_next_steps(cli, &source->list);
    }
    return STATUS_OK;
}

static int restore_files(const struct cli *cli, const struct options *options)
{
    struct backup_dir dir;
    struct source source = {.dir = &dir};
    struct reason reason = {0};
    int err = backup_dir_open_to_read(&dir, options->location, &reason);
    err = err ? err : backup_dir_read_complete(&dir, &source.list, &reason);
    int status = cli_status(err);
    if (err) {
        cli_say("%s", reason.text);
    } else if (options->until) {
        cli_say("%s has no points, only the state of the run that began at %s: restore that "
                "without --until. `weir backup --follow' makes points",
                dir.path, backup_time(source.list.time_ms).text);
        status = STATUS_FAILURE;
    } else {
        status = restore_all(cli, options, &source);
    }
    backup_list_deinit(&source.list);
    backup_dir_close(&dir);
    return status;
}

static int restore_point(const struct cli *cli, const struct options *options,
                         const struct source *source)
{
    const struct backup_head *point = &source->point;
    cli_remark(cli, "restoring the point of %s from generation %" PRIu64 ", of cluster %s",
               backup_time(point->time_ms).text, point->generation,
               backup_cluster(&source->list.cluster).text);
    int status = restore_all(cli, options, source);
    if (status == 0 && point->is_partial) {
        cli_say("warning: this point lacks events that were damaged on the node, and the later "
                "events of their actors");
    }
    if (status == 0 && options->until) {
        cli_say("warning: everything after %s is undone: removed tokens work again, erased events "
                "are back, and later numbers will be issued again",
                backup_time(point->time_ms).text);
        cli_say("warning: retention policies and times to live act by today's clock as soon as the "
                "node starts. `weir-server --read-only' removes nothing");
    }
    return status;
}

// Prefers the same generation. The result's `point` is 0 if there is none.
static struct backup_head previous_point(struct bucket *bucket, const struct backup_head *point)
{
    struct reason ignored = {0};
    struct backup_head head = {0};
    if (point->point > 1 &&
        backup_head_read(bucket, point->generation, point->point - 1, &head, &ignored) == 0 &&
        head.point != 0) {
        return head;
    }
    int outcome = backup_point_find(bucket, point->point_ms - 1, false, &head, &ignored);
    return outcome == 0 || outcome == ERR_CORRUPT ? head : (struct backup_head){0};
}

// Either mistake can restore a point after the event that was to be undone.
static void warn_of_time(const struct options *options)
{
    uint64_t now_ms = moment_now_ms();
    uint64_t readings_ms[2];
    if (options->until_ms > now_ms) {
        cli_say("warning: --until '%s' is %s, which is in the future, so it may undo nothing: "
                "check the date and the time zone",
                options->until, backup_time(options->until_ms).text);
    }
    if (moment_is_ambiguous(options->until, now_ms, readings_ms)) {
        cli_say("warning: the clocks were changed around '%s', so it can mean %s or %s. Using %s; "
                "for the other, give that time to --until",
                options->until, backup_time(readings_ms[0]).text, backup_time(readings_ms[1]).text,
                backup_time(options->until_ms).text);
    }
}

static int restore_objects(const struct cli *cli, const struct options *options)
{
    struct source source = {0};
    struct backup_head found = {0};
    struct reason reason = {0};
    uint64_t until_ms = options->until ? options->until_ms : UINT64_MAX;
    if (options->until) {
        warn_of_time(options);
    }
    int err = bucket_open(cli, options->location, &options->bucket, &source.bucket, &reason);
    err =
        err ? err
            : backup_point_find(source.bucket, until_ms, options->is_until_exact, &found, &reason);
    if (!err) {
        err = backup_object_read(source.bucket, found.generation, found.point, &source.point,
                                 &source.list, &reason);
        if (err == ERR_CORRUPT) { // its head is good, so the search has not noticed
            found = previous_point(source.bucket, &found);
        }
    }
    int status = err ? backup_objects_failed(cli, err, &reason, &found)
                     : restore_point(cli, options, &source);
    backup_list_deinit(&source.list);
    bucket_close(source.bucket);
    return status;
}

int restore_backup(const struct cli *cli, char *path, const char *data_dir)
{
    return restore_files(cli, &(struct options){.location = path, .data_dir = data_dir});
}

static int run_restore(struct cli *cli, int argc, char **argv)
{
    struct options options = {0};
    command_parse(&command_restore, cli, argc, argv, &options);
    return backup_has_objects(options.location) ? restore_objects(cli, &options)
                                                : restore_files(cli, &options);
}

const struct command command_restore = {
    .name = "restore",
    .summary = "make the data of a new node from a backup",
    .task = TASK_COPY,
    .syntax = &restore_syntax,
    .run = run_restore,
};
