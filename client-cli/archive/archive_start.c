// An export starts after the archive's last file, and starts there again when a rival was faster or
// the node has changed. Each time, the node must have reached that file's cursor.

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include "client-cli/archive/archive_erasures.h"
#include "client-cli/archive/archive_export_state.h"
#include "client-cli/archive/archive_stop.h"
#include "client-cli/archive/archive_takeover.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/dots.h"
#include "client-cli/common/pattern_hint.h"
#include "client-cli/common/position_check.h"
#include "client-cli/follow/attempts.h"

enum { LAG_PAUSE_MS = 1000 };

// --- The place in the archive ------------------------------------------------------------------

static int mark_patterns(struct exporter *exporter, enum dot_rule dots)
{
    const struct patterns *patterns = exporter->options->patterns;
    buffer_clear(&exporter->patterns);
    int err =
        export_marks_append_patterns(&exporter->patterns, patterns->texts, patterns->count, dots);
    exporter->bookmark.owner.dots = export_marks_dots(buffer_bytes(&exporter->patterns));
    return check_memory(exporter, err);
}

// A slip in the location must not scatter files among a backup, or in a home directory.
static int check_empty(struct exporter *exporter)
{
    const struct bucket_query query = {.folds = true, .max = 100};
    struct bucket_listing listing = {0};
    struct reason reason = {0};
    int err = bucket_list(exporter->archive.bucket, &query, &listing, &reason);
    if (err != 0) {
        archive_fail_with(&exporter->archive, err, &reason);
    }
    for (size_t i = 0; err == 0 && i < listing.count; i++) {
        const char *key = listing.entries[i].key;
        if (key[0] != '_' && strcmp(key, "lost+found/") != 0 &&
            strncmp(key, ARCHIVE_FOLDER_PREFIX, strlen(ARCHIVE_FOLDER_PREFIX)) != 0) {
            err = archive_fail(&exporter->archive, ERR_FOREIGN,
                               "%s is not an archive, and has other things, such as %s: choose an "
                               "empty location",
                               location_of(exporter), key);
        }
    }
    bucket_listing_deinit(&listing);
    return err;
}

// Of rivals for a new archive, the one that puts `_start` gives it its id.
static int begin_archive(struct exporter *exporter)
{
    uint64_t id;
    if (getrandom(&id, sizeof id, 0) != sizeof id) {
        return archive_fail(&exporter->archive, ERR_IO, "the system has no random numbers");
    }
    snprintf(exporter->bookmark.owner.id, ARCHIVE_ID_SIZE, "%016" PRIx64, id);
    return exporter_begin_file(exporter, (struct archive_name){0}, bytes_of_text("@"),
                               (struct bytes){0});
}

// After a file without the mark, all erasures are recorded again, so the chain may end there.
static int continue_erasures(struct exporter *exporter)
{
    const struct archive *archive = &exporter->archive;
    struct erasures_mark mark = {0};
    (void)erasures_mark_find(archive->file.body, &mark);
    snprintf(exporter->erased_file, sizeof exporter->erased_file, "%.*s", ARCHIVE_KEY_SIZE - 1,
             archive_file_has_erased(&archive->file) ? archive->key : mark.earlier_file);
    return check_memory(exporter, erasure_reader_seek(&exporter->erasures, mark.cursor));
}

static int continue_last(struct exporter *exporter)
{
    struct archive *archive = &exporter->archive;
    const struct archive_file *file = &archive->file;
    if (exporter->cluster[0] && strcmp(exporter->cluster, file->cluster) != 0) {
        return archive_fail(archive, ERR_FOREIGN, "%s %s cluster %s: choose another location",
                            location_of(exporter),
                            file->takeover.cluster[0] ? "was taken over by" : "is an archive of",
                            file->cluster);
    }
    memcpy(exporter->cluster, file->cluster, sizeof exporter->cluster);
    memcpy(exporter->bookmark.owner.id, file->id, sizeof file->id);
    int err = mark_patterns(exporter, export_marks_dots(file->patterns));
    if (err != 0) {
        return err;
    }
    if (!export_marks_equal(file->patterns, buffer_bytes(&exporter->patterns))) {
        return archive_fail(
            archive, ERR_INVALID,
            "%s has other namespaces: it was begun with %s. Repeat that. Other patterns "
            "need another location, which gets their older events too",
            location_of(exporter), archive_file_options(file).text);
    }
    buffer_clear(&exporter->takeovers);
    if (buffer_append(&exporter->takeovers, file->takeovers) != 0) {
        return check_memory(exporter, ERR_MEMORY);
    }
    err = exporter_match_reads(exporter, file->reads);
    if (err == 0) {
        err = continue_erasures(exporter);
    }
    if (err != 0) {
        return err;
    }
    const struct archive_name next = {file->next_day, archive->name.number + 1};
    return exporter_begin_file(exporter, next, file->last_text, file->body);
}

static int find_place(struct exporter *exporter)
{
    int outcome = archive_read_last(&exporter->archive);
    if (outcome == 0) {
        outcome = continue_last(exporter);
    } else if (outcome == ARCHIVE_END && (outcome = check_empty(exporter)) == 0) {
        outcome = begin_archive(exporter);
    }
    buffer_deinit(&exporter->archive.text);
    return outcome;
}

// --- The node ----------------------------------------------------------------------------------

static int open_client(struct exporter *exporter, const struct cli *cli,
                       enum weir_reconnect reconnect)
{
    struct weir_options options = {.reconnect = reconnect,
                                   .cluster = exporter->cluster[0] ? exporter->cluster : NULL};
    int status = cli_open_with(cli, &options, &exporter->weir);
    if (status == STATUS_FAILURE && exporter->cluster[0]) {
        cli_say(
            "%s is an archive of cluster %s; another cluster needs another location. If a restored "
            "cluster replaces that one, run the export once with --take-over and without --follow",
            location_of(exporter), exporter->cluster);
    }
    return status;
}

// Connects, unless it follows to the most current node. Returns the exit status.
static int choose_node(struct exporter *exporter, struct freshness *freshness)
{
    if (exporter->options->follows) {
        return open_client(exporter, exporter->cli, WEIR_RECONNECT_LATER);
    }
    int status = open_client(exporter, exporter->cli, WEIR_RECONNECT_NEVER);
    if (status == 0) {
        status = freshness_check(freshness, exporter->cli, false, &exporter->weir);
    }
    weir_free(exporter->weir);
    exporter->weir = NULL;
    return status != 0 ? status : open_client(exporter, &freshness->cli, WEIR_RECONNECT_LATER);
}

// A new archive belongs to the cluster of the node, and takes its rule for dots. Returns the exit
// status.
static int ask_for_cluster(struct exporter *exporter)
{
    const struct weir_result *result;
    uint64_t ticket = 0;
    int err = weir_status(exporter->weir, NULL, &ticket);
    int status = cli_result(exporter->cli, exporter->weir, err, ticket, &result);
    if (status != 0) {
        return status;
    }
    if (strspn(result->status->cluster, "0-") == strlen(result->status->cluster)) {
        cli_say("the node has not founded or joined a cluster yet: try again when it has");
        return STATUS_CANNOT_CONNECT;
    }
    snprintf(exporter->cluster, sizeof exporter->cluster, "%s", result->status->cluster);
    return archive_status(&exporter->archive,
                          mark_patterns(exporter, dots_of_client(exporter->weir)));
}

// Only an actor's own node can tell whether the archive is ahead of it. Failing keeps the client.
static void change_node(struct exporter *exporter, const struct connection_addresses *addresses,
                        size_t first)
{
    struct cli cli = *exporter->cli;
    connection_addresses_rotate(addresses, first, cli.connection.hosts);
    cli.connection.hosts_count = cli.connection.addresses_count = addresses->count;
    struct weir_options options = {.reconnect = WEIR_RECONNECT_LATER, .cluster = exporter->cluster};
    struct weir *weir = NULL;
    if (cli_open_with(&cli, &options, &weir) == 0) {
        weir_free(exporter->weir);
        exporter->weir = weir;
    }
}

// Also takes the results of requests that were given up, and the rest of an old subscription.
static int pause_at_node(struct exporter *exporter, struct instant until)
{
    const struct weir_notice *notice;
    int outcome;
    while ((outcome = weir_wait_next(exporter->weir, clock_timeout_ms(until), &notice)) == 0) {
        if (notice->kind == WEIR_NOTICE_DISCONNECTED) {
            exporter_on_disconnected(exporter, notice->connection);
        }
    }
    if (outcome < 0) {
        return archive_fail(&exporter->archive, outcome, "%s", weir_reason_text(exporter->weir));
    }
    return *exporter->cli->signal ? ERR_CLOSED : 0;
}

static void report_lag(struct exporter *exporter, const struct position_finding *finding)
{
    archive_fail(&exporter->archive, 0,
                 "%s %s: %s. Name the node of actor %u with -H, or retire that actor if its "
                 "node is lost",
                 location_of(exporter),
                 exporter->options->follows ? "waits" : "cannot be continued here",
                 finding->cause.text, finding->actor);
}

static int stop_ahead(struct exporter *exporter, const char *cause)
{
    struct reason reason = {0};
    if (bookmark_take_back(&exporter->bookmark, exporter->weir, &reason) != 0) {
        archive_fail(&exporter->archive, 0,
                     "the bookmark %s may let a policy remove new events, so delete it: %s",
                     exporter->bookmark.name, reason.text);
    }
    return archive_stop_record(&exporter->archive, exporter->cursor, cause);
}

// Fails if another cluster has taken the archive over. The file that is being filled must be empty.
static int pass_new_files(struct exporter *exporter)
{
    int outcome = exporter_check_overtaken(exporter);
    return outcome == OVERTAKEN ? find_place(exporter) : outcome;
}

// Returns when the node has reached the archive's cursor. A single run does not wait: NODE_LAGS.
static int await_position(struct exporter *exporter)
{
    struct connection_addresses addresses;
    connection_options_addresses(&exporter->cli->connection, &addresses);
    size_t node = 0;
    struct attempts attempts = {
        .wake_fd = exporter->cli->wake_fd, .reporter = exporter->reporter, .node = &node};
    bool has_reported = false;
    bool lags = false; // after other failures, libweir chooses the node
    while (attempts_next(&attempts)) {
        if (lags && addresses.count > 1) {
            change_node(exporter, &addresses, node);
        }
        struct position_finding finding;
        struct reason reason = {0};
        int outcome = position_check(exporter->weir, exporter->cursor, &finding, &reason);
        if (*exporter->cli->signal) {
            return ERR_CLOSED;
        }
        if (outcome == 0 && finding.verdict == POSITION_AHEAD) {
            return stop_ahead(exporter, finding.cause.text);
        }
        if (outcome == 0 && finding.verdict == POSITION_REACHED) {
            if (has_reported) {
                cli_remark(exporter->cli, "the node has reached the archive; going on");
            }
            return 0;
        }
        lags = outcome == 0;
        if (lags && !has_reported) {
            report_lag(exporter, &finding);
            has_reported = true;
        }
        attempts_fail(&attempts, lags ? finding.cause.text : reason.text);
        if (!exporter->options->follows) {
            return lags ? NODE_LAGS : archive_fail_with(&exporter->archive, outcome, &reason);
        }
        attempts.next_at = clock_after_ms(LAG_PAUSE_MS);
        int err = pause_at_node(exporter, attempts.next_at);
        if (err != 0 || (!lags && (err = pass_new_files(exporter)) != 0)) {
            return err;
        }
        node = connection_addresses_find(&addresses, exporter->weir);
    }
    return ERR_CLOSED;
}

// --- Starting ----------------------------------------------------------------------------------

// Drops the file that is being filled.
static int return_to_last_file(struct exporter *exporter)
{
    uint64_t *subscriptions[] = {&exporter->subscription, &exporter->erasures.subscription};
    for (size_t i = 0; i < sizeof subscriptions / sizeof *subscriptions; i++) {
        if (*subscriptions[i] != 0 && weir_unsubscribe(exporter->weir, *subscriptions[i]) != 0) {
            return check_memory(exporter, ERR_MEMORY);
        }
        *subscriptions[i] = 0;
    }
    gzip_writer_deinit(&exporter->gzip);
    return find_place(exporter);
}

static int continue_at_node(struct exporter *exporter)
{
    if (exporter->name.number == 0) {
        return 0;
    }
    int outcome = await_position(exporter);
    return outcome != 0 ? outcome : exporter_move_bookmark(exporter);
}

// For a file that the store is known to have.
static int return_after_file(struct exporter *exporter, uint64_t number)
{
    int err = return_to_last_file(exporter);
    if (err != 0) {
        return err;
    }
    if (exporter->name.number <= number) {
        return archive_fail(&exporter->archive, ERR_CORRUPT,
                            "%s has file %" PRIu64 ", but does not list it: an archive needs a "
                            "store whose lists are consistent",
                            location_of(exporter), number);
    }
    return 0;
}

static int catch_up_with_rival(struct exporter *exporter)
{
    uint64_t number = exporter->name.number;
    int err = return_after_file(exporter, number);
    if (err != 0) {
        return err;
    }
    progress_clear(&exporter->archive.progress);
    cli_say_verbose(exporter->cli,
                    "another export has written file %" PRIu64 "; continuing after it", number);
    return continue_at_node(exporter);
}

static int start_again(struct exporter *exporter, int cause)
{
    if (cause == OVERTAKEN) {
        return catch_up_with_rival(exporter);
    }
    int err = return_to_last_file(exporter);
    return err != 0 ? err : continue_at_node(exporter);
}

// A new archive creates its bookmark only after `_start`, and does not begin if the name is taken.
// But a rival may have put `_start` and created the bookmark since we found the location empty.
static int check_new_bookmark(struct exporter *exporter)
{
    struct reason reason = {0};
    if (bookmark_check(&exporter->bookmark, exporter->weir, &reason) != ERR_INVALID) {
        return 0; // the first move reports other errors
    }
    int outcome = exporter_check_overtaken(exporter);
    if (outcome != 0) {
        return outcome == OVERTAKEN ? catch_up_with_rival(exporter) : outcome;
    }
    return archive_fail(&exporter->archive, ERR_INVALID, "cannot use the bookmark %s: %s",
                        exporter->bookmark.name, reason.text);
}

static int status_of(const struct exporter *exporter, int outcome)
{
    return outcome == NODE_LAGS
               ? STATUS_NOT_CURRENT
               : archive_status(&exporter->archive, outcome == FINISHED ? 0 : outcome);
}

static int export_events(struct exporter *exporter)
{
    bool continues = exporter->name.number > 1;
    progress_init(&exporter->archive.progress, exporter->cli->connection.is_quiet, clock_now());
    int outcome =
        exporter->name.number == 0 ? check_new_bookmark(exporter) : continue_at_node(exporter);
    bool is_new = exporter->name.number == 0;
    while (outcome == 0) {
        outcome = exporter_follow_node(exporter);
        if (outcome == OVERTAKEN || outcome == NODE_CHANGED) {
            is_new = false;
            outcome = start_again(exporter, outcome);
        }
    }
    progress_clear(&exporter->archive.progress);
    if (outcome == FINISHED || exporter->exported > 0) {
        cli_remark(exporter->cli, "%" PRIu64 "%s event%s exported%s", exporter->exported,
                   continues ? " new" : "", exporter->exported == 1 ? "" : "s",
                   outcome == FINISHED || outcome == ERR_FOREIGN ? ""
                                                                 : "; the same command continues");
    }
    if (outcome == FINISHED && is_new && exporter->exported == 0 && exporter->patterns.length > 0) {
        cli_remark(exporter->cli,
                   "no event matches -n yet. If that is a mistake, delete %s: an archive keeps its "
                   "patterns",
                   location_of(exporter));
        const struct patterns *patterns = exporter->options->patterns;
        pattern_hint(exporter->cli, patterns->texts, patterns->count);
    }
    if (outcome == FINISHED && exporter->has_move_failed) {
        cli_say(
            "the archive is complete, but its bookmark has not moved: run the same command again");
        return STATUS_FAILURE;
    }
    if (outcome == NODE_BEHIND) {
        cli_say("the export is not complete: the connection was lost, and the next node is behind. "
                "Run the same command again");
        return STATUS_NOT_CURRENT;
    }
    return status_of(exporter, outcome);
}

// Deals with a stop of an earlier run. Returns the exit status.
static int check_stop(struct exporter *exporter)
{
    struct archive *archive = &exporter->archive;
    struct reason ignored;
    exporter_note_bookmark(exporter, bookmark_check(&exporter->bookmark, exporter->weir, &ignored));
    if (!exporter->options->resets) {
        return status_of(exporter,
                         archive_stop_check(archive, &exporter->bookmark, exporter->weir));
    }
    int outcome = await_position(exporter);
    return outcome != 0 ? status_of(exporter, outcome)
                        : archive_stop_reset(archive, exporter->options->is_sure);
}

// The old owner may add files until our put succeeds. Returns the exit status.
static int take_over(struct exporter *exporter, struct takeover *takeover)
{
    for (;;) {
        uint64_t number = exporter->name.number;
        int status = takeover_attempt(takeover, exporter);
        if (status != 0) {
            return status;
        }
        exporter->cluster[0] = '\0'; // to take that of the last file
        int err = return_after_file(exporter, number);
        if (err != 0 || strcmp(exporter->cluster, takeover->ancestry.cluster) == 0) {
            return archive_status(&exporter->archive, err);
        }
        if (strcmp(exporter->cluster, takeover->ancestry.former) != 0) {
            cli_say("%s was taken over by cluster %s: choose another location",
                    location_of(exporter), exporter->cluster);
            return STATUS_FAILURE;
        }
        memcpy(exporter->cluster, takeover->ancestry.cluster, sizeof exporter->cluster);
    }
}

// Connects to the archive's cluster, or to the one that takes it over. Returns the exit status.
static int reach_owner(struct exporter *exporter, struct freshness *freshness)
{
    struct takeover takeover = {0};
    int status = exporter->options->takes_over ? takeover_begin(&takeover, exporter) : 0;
    if (status == 0) {
        status = choose_node(exporter, freshness);
    }
    if (status == 0 && takeover.ancestry.former[0]) {
        status = take_over(exporter, &takeover);
    }
    ancestry_deinit(&takeover.ancestry);
    return status;
}

static int open_archive(struct exporter *exporter, const struct bucket_options *bucket)
{
    const struct archive_export_options *options = exporter->options;
    struct reason reason = {0};
    int err = archive_open(&exporter->archive, exporter->cli, options->location, bucket);
    if (err == 0 && (err = erasure_reader_init(&exporter->erasures, options->patterns,
                                               options->skips_links, &reason)) != 0) {
        return archive_fail_with(&exporter->archive, err, &reason);
    }
    return err != 0 ? err : find_place(exporter);
}

static struct reporter *open_reporter(const struct exporter *exporter, struct unit_status *unit)
{
    const struct archive_export_options *options = exporter->options;
    const struct reporter_config config = {.connection = &exporter->cli->connection,
                                           .bookmark = options->bookmark,
                                           .unit = options->follows ? unit : NULL,
                                           .pace_ms = options->every_ms,
                                           .saves_at_pace = true};
    return config.bookmark || config.unit ? reporter_open(&config) : NULL;
}

static enum reporter_ending ending_of(const struct exporter *exporter, int status)
{
    if (*exporter->cli->signal) {
        return exporter->options->follows ? REPORTER_STOPPED : REPORTER_FINISHED;
    }
    return status == 0 ? REPORTER_FINISHED : REPORTER_FAILED;
}

int archive_export_run(const struct cli *cli, const struct archive_export_options *options,
                       struct freshness *freshness)
{
    struct bucket_options bucket = options->bucket;
    bucket.writes = true;
    bucket.follows = options->follows;
    struct exporter exporter = {
        .cli = cli,
        .options = options,
        .bookmark = {.name = options->bookmark,
                     .owner.kind = BOOKMARK_ARCHIVE,
                     .patterns = options->patterns->texts,
                     .patterns_count = options->patterns->count},
    };
    struct unit_status unit = UNIT_STATUS_INIT;
    bucket.reporter = exporter.reporter = open_reporter(&exporter, &unit);
    int err = open_archive(&exporter, &bucket);
    int status =
        err != 0 ? archive_status(&exporter.archive, err) : reach_owner(&exporter, freshness);
    if (status == 0 && !exporter.cluster[0]) {
        status = ask_for_cluster(&exporter);
    }
    if (status == 0 && exporter.name.number > 0) {
        status = check_stop(&exporter);
    }
    if (status == 0) {
        export_marks_warn_of_dots(buffer_bytes(&exporter.patterns), options->patterns->texts,
                                  options->patterns->count, exporter.weir);
        status = export_events(&exporter);
    }
    weir_free(exporter.weir);
    archive_close(&exporter.archive);
    reporter_close(exporter.reporter, ending_of(&exporter, status));
    erasure_reader_deinit(&exporter.erasures);
    gzip_writer_deinit(&exporter.gzip);
    buffer_deinit(&exporter.patterns);
    buffer_deinit(&exporter.reads);
    buffer_deinit(&exporter.takeovers);
    buffer_deinit(&exporter.lines);
    buffer_deinit(&exporter.marks);
    free(exporter.cursor);
    return status;
}
