// `weir consume --output json', into a file that says itself how far it goes: what was interrupted,
// or has new events since, goes on behind the last cursor in it. What stands behind that one is
// dropped, and comes again.

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client-cli/archive/archive.h"
#include "client-cli/archive/archive_export.h"
#include "client-cli/common/command.h"
#include "client-cli/common/dots.h"
#include "client-cli/common/erasure_marks.h"
#include "client-cli/common/erasure_reader.h"
#include "client-cli/common/export_marks.h"
#include "client-cli/common/gone_notices.h"
#include "client-cli/common/link_name.h"
#include "client-cli/common/option_values.h"
#include "client-cli/common/position_check.h"
#include "client-cli/common/whole_file.h"
#include "client-cli/consume/consumer.h"
#include "client-cli/consume/waiting_timers.h"
#include "client-cli/follow/freshness.h"
#include "proto/os/file_owner.h"

enum { EVERY_MS_DEFAULT = 60000, EVERY_MS_MIN = 10 };

struct options {
    const char *location;
    struct patterns patterns;
    struct archive_export_options archive;
};

// What is there of the file, and where it goes on.
struct place {
    char cluster[EXPORT_CLUSTER_SIZE];        // "": it is empty
    char *cursor;                             // NULL: from the beginning
    char former_cluster[WEIR_UUID_TEXT_SIZE]; // that a mark has yet to name; or empty
    const struct patterns *wanted;
    struct buffer patterns;     // the marks of those that choose its namespaces
    struct buffer reads;        // the marks of the token's rights; empty: not known yet
    bool has_other_rights;      // the export was refused for that
    size_t kept;                // bytes of the file that earlier runs have written
    struct freshness freshness; // of the node that is read
    struct waiting_timers timers;
    const struct cli *cli;
    bool is_file;
    struct erasure_reader erasures;
    struct weir *weir; // from the start until the erasures are recorded; otherwise NULL
};

static const struct option_group archive_group = {"Archives"};
static const struct option_group recovery_group = {"After a restore"};

static void check_archive(void *input, struct option_parser *parser)
{
    const struct options *options = input;
    const struct archive_export_options *archive = &options->archive;
    const char *used = archive->follows                      ? "--follow"
                       : archive->every_ms > 0               ? "--every"
                       : archive->bookmark                   ? "--bookmark"
                       : archive->resets                     ? "--reset"
                       : archive->takes_over                 ? "--take-over"
                       : archive->bucket.is_only_writer      ? "--only-writer"
                       : archive->bucket.credentials_command ? "--credentials-command"
                                                             : NULL;
    if (used && !archive_is_location(options->location)) {
        option_refuse(parser,
                      "%s needs an archive: s3://BUCKET/PREFIX, or a directory with a slash at "
                      "its end",
                      used);
    }
    if (archive->resets && archive->follows) {
        option_refuse(parser, "--reset is for a single run: leave out --follow");
    }
    if (archive->takes_over && (archive->follows || archive->resets)) {
        option_refuse(parser, "--take-over is a step of its own: leave out --follow and --reset");
    }
    if (archive->allows_duplicates && !archive->takes_over) {
        option_refuse(parser, "--allow-duplicates needs --take-over");
    }
    if (archive->bookmark && options->patterns.count == 0) {
        option_refuse(parser,
                      "--bookmark needs -n: give the pattern of the policy, or '**' for all");
    }
}

// The prefix selects the alert, and keeps a slip from resetting the subscription of a consumer.
static void check_bookmark(void *input, const char *name, struct option_parser *parser)
{
    size_t length = strlen(ARCHIVE_BOOKMARK_PREFIX);
    if (strncmp(name, ARCHIVE_BOOKMARK_PREFIX, length) != 0 || !link_name_is_valid(name + length)) {
        option_refuse(parser,
                      "--bookmark: '%s' is not " ARCHIVE_BOOKMARK_PREFIX
                      "NAME; for NAME " LINK_NAME_RULE,
                      name);
    }
}

static void set_location(void *input, const char *text, struct option_parser *parser)
{
    struct options *options = input;
    options->location =
        option_destination(text,
                           "use `weir export FILE' to write, `weir consume --archive LOCATION' to "
                           "read an archive, or `weir followers' to list archives",
                           parser);
}

static const struct option_row rows[] = {
    {"namespace", 'n', "PATTERN", NULL, "Only events whose namespace matches; repeatable",
     AS_PATTERNS(struct options, patterns), .is_usual = true},
    {"follow", 0, NULL, &archive_group,
     "Keep adding new events to the archive; it continues through outages of nodes and of the "
     "store",
     AS_FLAG(struct options, archive.follows), .is_usual = true},
    {"every", 0, "DURATION", &archive_group,
     "Add a file to the archive this often. That happens only while there are new events, and also "
     "after each 64 MiB of lines (default: 1m)",
     AS_DURATION(struct options, archive.every_ms, EVERY_MS_MIN, INT32_MAX), .is_usual = true},
    {"bookmark", 0, "NAME", &archive_group,
     "Move this durable subscription to the end of the archive, for `weir retention set --done-by' "
     "and for alerts. NAME begins with '" ARCHIVE_BOOKMARK_PREFIX "'. Needs -n",
     AS_TEXT(struct options, archive.bookmark), .set = check_bookmark},
    {"reset", 0, NULL, &recovery_group,
     "Continue an archive that was stopped because it was ahead of a clone of this cluster",
     AS_FLAG(struct options, archive.resets)},
    {"take-over", 0, NULL, &recovery_group,
     "Stop the old cluster's exports to the archive, and continue it after a mark",
     AS_FLAG(struct options, archive.takes_over)},
    {"allow-duplicates", 0, NULL, &recovery_group,
     "With --take-over: accept that the archive has events which the restore has lost, and gets "
     "them twice if they are stored again",
     AS_FLAG(struct options, archive.allows_duplicates)},
    {"yes", 'y', NULL, &recovery_group,
     "With --reset or --take-over: do not ask; needed without a terminal",
     AS_FLAG(struct options, archive.is_sure)},
    {0},
};

static const struct syntax export_syntax = {
    .options = {rows, check_archive},
    .uses = {{&gone_option_set},
             {&bucket_writer_option_set, offsetof(struct options, archive.bucket)}},
    .operand = set_location,
    .missing = "file: FILE, or - for standard output",
    .surplus = "; to choose namespaces use -n",
    .complete = COMPLETE_FILE,
    .usage = "FILE|-|DIRECTORY/|s3://BUCKET/PREFIX",
    .description = "Copy the events of a cluster to a file or an archive.",
    .notes =
        "Each event is a line of JSON with its id, time, parent and attributes. If FILE exists, "
        "the export continues where the last one ended or was interrupted, with the same -n. "
        "It also records what `weir rm' has erased, which `weir import' then skips. "
        "Without -n, it has what the token may read, and continues only with the same rights. The "
        "positions of links in " LINK_FOLDER
        " are left out, unless a pattern begins with that folder. Waiting timers are only counted. "
        "Exit status 9: the events of the "
        "node are exported, but another member cannot be reached or is ahead, so newer events may "
        "be missing.\n\n"
        "A bucket, or a directory with a slash at its end, gets an archive: compressed exports in "
        "a folder for each day, for `weir import', `weir consume --archive' and SQL engines. It "
        "has each event once, also if several exports write to it at the same time.",
    .examples = {"weir export events.json", "weir export orders.json -n '/orders/**'",
                 "weir export - | zstd > events.json.zst",
                 "weir export s3://acme/clicks --follow -n '/clicks/**' --bookmark export.clicks"},
};

static int say_errno(const char *what, const char *path)
{
    cli_say("cannot %s %s: %s", what, path, strerror(errno));
    return STATUS_FAILURE;
}

// The saved output of `weir export -' promises that no erasure follows. Linux appends each write to
// a file with O_APPEND, so that flag is lifted for a moment.
static bool revoke_promise(off_t at)
{
    const size_t length = strlen(ERASURES_PROMISE_REVOKED);
    int flags = fcntl(STDOUT_FILENO, F_GETFL);
    return flags >= 0 && fcntl(STDOUT_FILENO, F_SETFL, flags & ~O_APPEND) == 0 &&
           pwrite(STDOUT_FILENO, ERASURES_PROMISE_REVOKED, length, at) == (ssize_t)length &&
           fcntl(STDOUT_FILENO, F_SETFL, flags) == 0;
}

// A file without the mark has recorded no erasure yet.
static int find_erasures(const char *path, struct bytes text, struct place *place)
{
    struct erasures_mark mark = {0};
    struct bytes line = erasures_mark_find(text, &mark);
    if (mark.is_promise) {
        const uint8_t *promise =
            memmem(line.data, line.length, ERASURES_PROMISE, strlen(ERASURES_PROMISE));
        if (!revoke_promise(promise - text.data)) {
            return say_errno("write", path);
        }
    }
    return erasure_reader_seek(&place->erasures, mark.cursor) == 0 ? 0 : cli_fail(ERR_MEMORY, NULL);
}

static int mark_patterns(struct place *place, enum dot_rule dots)
{
    return export_marks_append_patterns(&place->patterns, place->wanted->texts,
                                        place->wanted->count, dots);
}

// Reads what is there, and drops what the next run brings again.
static int find_place(const char *path, struct bytes text, struct place *place)
{
    struct bytes value;
    const uint8_t *end = memchr(text.data, '\n', text.length);
    size_t length = end ? (size_t)(end - text.data) : 0;
    if (export_mark_read(bytes_of(text.data, length), &value) != EXPORT_MARK_BEGIN ||
        value.length >= sizeof place->cluster) {
        cli_say("%s is there already, and is not an export; choose another name", path);
        return STATUS_FAILURE;
    }
    memcpy(place->cluster, value.data, value.length);
    struct bytes rest = bytes_of(text.data + length + 1, text.length - length - 1);
    struct bytes patterns = bytes_of(rest.data, export_marks_patterns(rest));
    if (mark_patterns(place, export_marks_dots(patterns)) != 0) {
        return cli_fail(ERR_MEMORY, NULL);
    }
    if (!bytes_equal(patterns, buffer_bytes(&place->patterns))) {
        cli_say("%s has other namespaces: repeat the -n options that began it, or choose another "
                "name",
                path);
        return STATUS_FAILURE;
    }
    size_t kept = export_mark_last(text, &value);
    if (kept > 0) {
        place->cursor = strndup((const char *)value.data, value.length);
        struct bytes reads = bytes_of(rest.data, export_marks_reads(rest));
        if (!place->cursor || buffer_append(&place->reads, reads) != 0) {
            return cli_fail(ERR_MEMORY, NULL);
        }
    }
    kept = kept > 0 ? kept : length + 1 + patterns.length;
    place->kept = kept;
    if (ftruncate(STDOUT_FILENO, (off_t)kept) < 0) {
        return say_errno("write", path);
    }
    return find_erasures(path, bytes_of(text.data, kept), place);
}

// Makes the file standard output, where events go.
static int open_file(const char *path, struct place *place)
{
    struct stat file;
    WRITE_AS(file_owner_of_file(path));
    int fd = open(path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (fd < 0 && errno == EISDIR) {
        cli_say("cannot write %s: %s; name a file, or add a slash for an archive", path,
                strerror(errno));
        return STATUS_FAILURE;
    }
    if (fd < 0 || dup2(fd, STDOUT_FILENO) < 0 || fstat(fd, &file) < 0) {
        return say_errno("write", path);
    }
    close(fd);
    output_name = path;
    if (!S_ISREG(file.st_mode)) {
        cli_say("%s is not a file: for pipes and devices, write to standard output (weir export -)",
                path);
        return STATUS_FAILURE;
    }
    if (flock(STDOUT_FILENO, LOCK_EX | LOCK_NB) < 0) {
        if (errno != EWOULDBLOCK) {
            cli_say("cannot lock %s: %s; choose a file system with locks, or write to standard "
                    "output (weir export -)",
                    path, strerror(errno));
            return STATUS_FAILURE;
        }
        cli_say("another export writes %s", path);
        return STATUS_FAILURE;
    }
    if (file.st_size == 0) {
        return sync_parent(path) ? 0 : say_errno("create", path);
    }
    if (!sync_if_supported(STDOUT_FILENO)) {
        cli_say("an earlier export did not reach the disk: %s: %s; export to a new file", path,
                strerror(errno));
        return STATUS_FAILURE;
    }
    size_t length = (size_t)file.st_size;
    void *text = mmap(NULL, length, PROT_READ, MAP_PRIVATE, STDOUT_FILENO, 0);
    if (text == MAP_FAILED) {
        return say_errno("read", path);
    }
    int status = find_place(path, bytes_of(text, length), place);
    munmap(text, length);
    return status;
}

// After a failed sync the page cache has lines that the disk lacks: the next run must not continue
// after them.
static int sync_file(const char *path, const struct place *place)
{
    if (sync_if_supported(STDOUT_FILENO)) {
        return 0;
    }
    int status = say_errno("write", path);
    if (ftruncate(STDOUT_FILENO, (off_t)place->kept) < 0) {
        cli_say("%s may be damaged: do not continue it, export to a new file", path);
    }
    return status;
}

// At a node that only lags, the export goes on, and the comparison of the members reports the lag.
static int check_position(const struct cli *cli, struct weir *weir, const char *cursor)
{
    struct position_finding finding;
    struct reason reason = {0};
    int outcome = position_check(weir, cursor, &finding, &reason);
    if (outcome != 0) {
        return cli_end_wait(cli, outcome, reason.text);
    }
    if (finding.verdict == POSITION_AHEAD) {
        cli_say("the file is ahead of this cluster, so it would skip new events: %s. It comes from "
                "a clone of this cluster, or the node was reverted: export to a new file",
                finding.cause.text);
        return STATUS_FAILURE;
    }
    return 0;
}

// Writes the `erased` marks. Returns the exit status.
static int read_erasures(struct place *place, enum erasure_reading reading)
{
    struct erasure_reader *reader = &place->erasures;
    struct output output;
    output_init(&output, place->cli->signal);
    int err = erasure_reader_subscribe(reader, place->weir, reading);
    int status = err == 0 ? 0 : cli_failed(place->weir, err);
    while (status == 0 && reader->subscription != 0) {
        const struct weir_notice *notice;
        struct reason reason = {0};
        int outcome = weir_wait_next(place->weir, -1, &notice);
        if (outcome != 0) {
            status = cli_waited(place->cli, place->weir, outcome);
        } else if (notice->subscription == reader->subscription &&
                   (err = erasure_reader_take(reader, place->weir, notice, &output.buffer,
                                              &reason)) != 0) {
            gone_say_error(reason.text);
            status = cli_status(err);
        } else if (output_is_full(&output) || reader->subscription == 0) {
            status = output_end_strictly(&output, 0);
        }
    }
    output_deinit(&output);
    return status;
}

// A new export begins with the cluster that its ids belong to.
static int begin_export(const struct cli *cli, const struct patterns *patterns, struct place *place,
                        uint64_t *events_out)
{
    struct weir *weir;
    struct output output;
    uint64_t ticket = 0;
    const struct weir_result *result;
    struct weir_options options = {.reconnect = WEIR_RECONNECT_NEVER,
                                   .cluster = place->cluster[0] ? place->cluster : NULL};
    struct cli_peer peer = {0};
    int status = cli_open_peer(cli, &options, -1, &weir, &peer);
    if (status != 0) {
        if (status == STATUS_FAILURE && place->cluster[0]) {
            cli_say("the file is an export of cluster %s; choose another name for other clusters",
                    place->cluster);
        }
        return status;
    }
    if (!place->cursor) {
        memcpy(place->former_cluster, peer.former_cluster, sizeof place->former_cluster);
    }
    status = freshness_check(&place->freshness, cli, false, &weir);
    if (status == 0 && place->cursor) {
        status = check_position(cli, weir, place->cursor);
    }
    if (status != 0) {
        weir_free(weir);
        return status;
    }
    int err = weir_status(weir, NULL, &ticket);
    status = cli_result(cli, weir, err, ticket, &result);
    if (status == 0 && !place->cluster[0]) {
        snprintf(place->cluster, sizeof place->cluster, "%s", result->status->cluster);
        output_init(&output, cli->signal);
        err = export_mark_append(&output.buffer, EXPORT_MARK_BEGIN, place->cluster);
        err = err != 0 ? err : mark_patterns(place, dots_of_client(weir));
        err = err != 0 ? err : buffer_append(&output.buffer, buffer_bytes(&place->patterns));
        status = output_end_strictly(&output, err);
        output_deinit(&output);
    }
    *events_out = status == 0 ? result->status->events : 0;
    if (status == 0) {
        place->timers = waiting_timers_count(weir, patterns);
    }
    place->weir = weir;
    return status != 0 || place->cursor ? status : read_erasures(place, ERASURES_SKIP);
}

// A cursor also passes the events that the token may not read. With more rights, the export would
// lack the older events of the new namespaces; with fewer, the newer events of the others.
static int check_reads(struct place *place, const char *reads, struct buffer *output)
{
    struct buffer marks = {0};
    bool is_first = place->reads.length == 0;
    if (export_marks_append_reads(&marks, reads) != 0 ||
        (is_first && buffer_append(&place->reads, buffer_bytes(&marks)) != 0) ||
        (is_first && !place->cursor && buffer_append(output, buffer_bytes(&marks)) != 0)) {
        buffer_deinit(&marks);
        return cli_fail(ERR_MEMORY, NULL);
    }
    place->has_other_rights =
        !export_marks_equal(buffer_bytes(&marks), buffer_bytes(&place->reads));
    buffer_deinit(&marks);
    if (place->has_other_rights) {
        cli_say("the export was begun with other rights to read, so continuing it would leave out "
                "events: use a token with the rights that its first lines name, or export to a "
                "new file");
        return STATUS_FAILURE;
    }
    return 0;
}

// This waits until the rights are checked, so that a refused run leaves the file as it is.
static int record_erasures(struct place *place, struct buffer *output)
{
    int status = place->cursor ? read_erasures(place, ERASURES_CATCH_UP) : 0;
    weir_free(place->weir);
    place->weir = NULL;
    if (status != 0) {
        return status;
    }
    if (place->cursor) {
        erasure_reader_warn_if_denied(&place->erasures);
    }
    int err = erasures_mark_append(output, place->erasures.cursor, NULL, !place->is_file);
    return err == 0 ? 0 : cli_fail(err, NULL);
}

// The marks of the rights come first, because older programs expect them right after line 1.
static int begin_events(void *context, const char *reads, struct buffer *output)
{
    struct place *place = context;
    int status = place->patterns.length == 0 ? check_reads(place, reads, output) : 0;
    if (status != 0 || !place->weir) {
        return status;
    }
    if (place->former_cluster[0] &&
        export_mark_append(output, EXPORT_MARK_RESTORED, place->former_cluster) != 0) {
        return cli_fail(ERR_MEMORY, NULL);
    }
    return record_erasures(place, output);
}

static int check_complete(const struct freshness *freshness)
{
    int status = freshness_status(freshness, "export");
    if (!freshness->report.hides_events) {
        return status;
    }
    cli_say("the export lacks events of a retired member that this node has not stored again yet: "
            "run the same command again when the alarm hidden_events has ended");
    return STATUS_NOT_CURRENT;
}

// Positions mean nothing in another cluster, and `import` refuses their trimmed namespaces.
static bool names_link_folder(const struct patterns *patterns)
{
    for (size_t i = 0; i < patterns->count; i++) {
        if (link_folder_has(patterns->texts[i], strlen(patterns->texts[i]))) {
            return true;
        }
    }
    return false;
}

static int export_events(const struct cli *cli, const struct options *options, struct place *place)
{
    uint64_t events = 0;
    uint64_t printed = 0;
    bool is_file = strcmp(options->location, "-") != 0;
    struct reason reason = {0};
    bool skips_links = !names_link_folder(&options->patterns);
    int err = erasure_reader_init(&place->erasures, &options->patterns, skips_links, &reason);
    if (err != 0) {
        return cli_fail(err, reason.text);
    }
    place->is_file = is_file;
    int status = is_file ? open_file(options->location, place) : 0;
    status = status != 0 ? status : begin_export(cli, &options->patterns, place, &events);
    if (status != 0) {
        return status;
    }
    export_marks_warn_of_dots(buffer_bytes(&place->patterns), options->patterns.texts,
                              options->patterns.count, place->weir);
    const struct consumer_options consume = {
        .subscribe =
            {
                .patterns = options->patterns.texts,
                .patterns_count = options->patterns.count,
                .start = place->cursor ? WEIR_START_CURSOR : WEIR_START_BEGINNING,
                .start_cursor = place->cursor,
                .stop = WEIR_STOP_NOW,
            },
        .dots = dots_to(export_marks_dots(buffer_bytes(&place->patterns))),
        .format = FORMAT_JSON,
        .reconnects = true,
        .cluster = place->cluster,
        .expected = options->patterns.count == 0 && !place->cursor ? events : 0,
        .is_export = true,
        .skips_links = skips_links,
        .printed_out = &printed,
        .check_reads = begin_events,
        .context = place,
    };
    status = consumer_run(&place->freshness.cli, &consume);
    if (is_file && sync_file(options->location, place) != 0) {
        status = STATUS_FAILURE;
    }
    if (status == 0) {
        cli_remark(cli, "%" PRIu64 "%s event%s exported", printed, place->cursor ? " new" : "",
                   printed == 1 ? "" : "s");
        waiting_timers_warn(cli, place->timers);
        status = check_complete(&place->freshness);
    } else if (is_file && !place->has_other_rights) {
        cli_remark(cli, "the export is not complete: the same command continues it");
    }
    return status;
}

static int export_to_archive(const struct cli *cli, struct options *options, struct place *place)
{
    struct archive_export_options *archive = &options->archive;
    archive->location = options->location;
    archive->patterns = &options->patterns;
    archive->skips_links = !names_link_folder(&options->patterns);
    archive->every_ms = archive->every_ms > 0 ? archive->every_ms : EVERY_MS_DEFAULT;
    int status = archive_export_run(cli, archive, &place->freshness);
    struct weir *weir;
    if (status == 0 && !archive->follows && !archive->resets && !archive->takes_over &&
        !cli->connection.is_quiet && cli_open(cli, WEIR_RECONNECT_NEVER, 0, &weir) == 0) {
        waiting_timers_warn(cli, waiting_timers_count(weir, &options->patterns));
        weir_free(weir);
    }
    return status != 0 ? status : check_complete(&place->freshness);
}

static int run(struct cli *cli, int argc, char **argv)
{
    struct options options = {0};
    struct place place = {.cli = cli, .wanted = &options.patterns};
    command_parse(&command_export, cli, argc, argv, &options);
    int status = archive_is_location(options.location) ? export_to_archive(cli, &options, &place)
                                                       : export_events(cli, &options, &place);
    weir_free(place.weir);
    erasure_reader_deinit(&place.erasures);
    free(place.cursor);
    buffer_deinit(&place.patterns);
    buffer_deinit(&place.reads);
    return status;
}

const struct command command_export = {
    .name = "export",
    .summary = "copy events to a file, or to an archive in a bucket",
    .task = TASK_COPY,
    .syntax = &export_syntax,
    .run = run,
};
