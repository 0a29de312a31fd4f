// The exporter keeps no state of its own. The last file names the next file and the cursor at which
// it begins, and putting that file if it is absent is the commit. An exporter that finds the name
// taken drops its lines, and begins again after the last file. The bookmark only ever moves to the
// cursor of a file that the store has.

#include "client-cli/transfer/archive_export.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

#include "client-cli/archive/archive.h"
#include "client-cli/archive/gzip.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/gone_notices.h"
#include "client-cli/common/link_name.h"
#include "client-cli/common/losses.h"
#include "client-cli/common/views.h"
#include "client-cli/transfer/bookmark.h"
#include "proto/model/resume_cursor.h"
#include "proto/text/event_text.h"

#define FILE_TEXT_BYTES (64 * MIB) // a file ends with the line that reaches this size

enum { PIECE_BYTES = 64 * 1024 };

// Positive outcomes of the steps. Errors are reported where they occur.
enum {
    OVERTAKEN = ARCHIVE_END + 1, // another exporter has put our file
    FINISHED,
    NODE_BEHIND, // finished, but the node lacks events that the first node had
};

struct exporter {
    const struct cli *cli;
    const struct archive_export_options *options;
    struct archive archive;
    struct bookmark bookmark;
    char cluster[EXPORT_CLUSTER_SIZE]; // "": not known yet
    char id[ARCHIVE_ID_SIZE];
    struct buffer patterns; // the marks of the patterns
    struct buffer reads;    // the marks of the token's rights; empty: not known yet
    uint64_t exported;      // events in the files that we have put

    struct weir *weir;
    uint64_t subscription;
    bool has_caught_up;
    bool is_lost; // the connection, and that was said
    struct losses losses;
    uint64_t gone_said;

    // The file that is being filled.
    struct archive_name name;
    char *cursor;        // at which it begins
    struct buffer lines; // not compressed yet
    struct buffer marks; // its `gone` and `earlier` marks
    size_t repeated;     // bytes at their start that are from earlier files, and not in `lines`
    struct gzip_writer gzip;
    uint64_t compressed; // bytes of text in `gzip`; 0: that has not begun
    uint64_t events;
    struct event_text event_text;
    struct instant due;
};

static int check_memory(struct exporter *exporter, int err)
{
    return err == 0 ? 0 : archive_fail(&exporter->archive, err, "%s", err_text(err));
}

static int fail_with_client(struct exporter *exporter, int err)
{
    return archive_fail(&exporter->archive, err, "%s", weir_reason_text(exporter->weir));
}

static const char *location_of(const struct exporter *exporter)
{
    return bucket_location(exporter->archive.bucket);
}

static uint32_t current_day(void)
{
    return (uint32_t)(moment_now_ms() / ARCHIVE_DAY_MS);
}

// --- Files -------------------------------------------------------------------------------------

// `earlier` has the `gone` marks of the previous file, and perhaps other lines.
static int begin_file(struct exporter *exporter, struct archive_name name, struct bytes cursor,
                      struct bytes earlier)
{
    char *copy = strndup((const char *)cursor.data, cursor.length);
    struct buffer marks = {0};
    if (!copy || archive_repeat_gone(&marks, earlier, cursor) != 0) {
        free(copy);
        buffer_deinit(&marks);
        return check_memory(exporter, ERR_MEMORY);
    }
    buffer_deinit(&exporter->marks);
    exporter->marks = marks;
    exporter->repeated = marks.length;
    free(exporter->cursor);
    exporter->cursor = copy;
    exporter->name = name;
    exporter->compressed = 0;
    exporter->events = 0;
    exporter->due = instant_add(clock_now(), duration_ms((int64_t)exporter->options->every_ms));
    buffer_clear(&exporter->lines);
    return 0;
}

static int compress_head(struct exporter *exporter)
{
    struct buffer head = {0};
    bool is_done = export_mark_append(&head, EXPORT_MARK_BEGIN, exporter->cluster) == 0 &&
                   buffer_append(&head, buffer_bytes(&exporter->patterns)) == 0 &&
                   buffer_append(&head, buffer_bytes(&exporter->reads)) == 0 &&
                   export_mark_append(&head, EXPORT_MARK_ARCHIVE, exporter->id) == 0 &&
                   export_mark_append(&head, EXPORT_MARK_CURSOR, exporter->cursor) == 0 &&
                   buffer_append(&head, bytes_of(exporter->marks.data, exporter->repeated)) == 0 &&
                   gzip_writer_begin(&exporter->gzip) == 0 &&
                   gzip_writer_append(&exporter->gzip, buffer_bytes(&head)) == 0;
    exporter->compressed = head.length;
    buffer_deinit(&head);
    return is_done ? 0 : ERR_MEMORY;
}

static int compress_lines(struct exporter *exporter)
{
    if (exporter->compressed == 0 && compress_head(exporter) != 0) {
        return ERR_MEMORY;
    }
    int err = gzip_writer_append(&exporter->gzip, buffer_bytes(&exporter->lines));
    exporter->compressed += exporter->lines.length;
    buffer_clear(&exporter->lines);
    return err;
}

// Ends the file at the cursor, puts it, and begins the next. OVERTAKEN.
static int put_file(struct exporter *exporter, const char *cursor, uint32_t next_day)
{
    if (archive_file_append_end(&exporter->lines, next_day, cursor) != 0 ||
        compress_lines(exporter) != 0 || gzip_writer_finish(&exporter->gzip) != 0) {
        return check_memory(exporter, ERR_MEMORY);
    }
    char key[ARCHIVE_KEY_SIZE];
    struct reason reason = {0};
    archive_name_format(exporter->name, key);
    int outcome =
        bucket_put(exporter->archive.bucket, key, buffer_bytes(&exporter->gzip.output), &reason);
    if (outcome != 0) {
        return outcome > 0 ? OVERTAKEN : archive_fail_with(&exporter->archive, outcome, &reason);
    }
    if (exporter->cli->connection.is_verbose) {
        progress_clear(&exporter->archive.progress);
        cli_say_verbose(exporter->cli, "%s/%s has %" PRIu64 " event%s", location_of(exporter), key,
                        exporter->events, exporter->events == 1 ? "" : "s");
    }
    exporter->exported += exporter->events;
    const struct archive_name next = {next_day, exporter->name.number + 1};
    return begin_file(exporter, next, bytes_of_text(cursor), buffer_bytes(&exporter->marks));
}

// The archive matters more than the bookmark, so a failure is only said, and the move is repeated.
static int move_bookmark(struct exporter *exporter)
{
    struct reason reason = {0};
    bool has_failed = exporter->bookmark.has_failed;
    int err = bookmark_move(&exporter->bookmark, exporter->weir, exporter->cursor, &reason);
    if (err == 0 || *exporter->cli->signal) {
        return err;
    }
    bool is_final = err == ERR_INVALID;
    if (is_final || !has_failed) {
        archive_fail(&exporter->archive, err, "cannot move the bookmark %s%s: %s",
                     exporter->bookmark.name, is_final ? "" : ", but the export goes on",
                     reason.text);
    }
    return is_final ? err : 0;
}

static bool is_left_out(const struct exporter *exporter, struct weir_bytes names)
{
    return exporter->options->skips_links && link_folder_has(names.data, names.length);
}

// Appends the notices that a subscription from the empty cursor gets. They precede its first event.
static int read_earlier(struct exporter *exporter, struct weir *weir, const char *start)
{
    const struct weir_subscribe_options options = {
        .size = sizeof options,
        .patterns = exporter->options->patterns->texts,
        .patterns_count = exporter->options->patterns->count,
        .start = WEIR_START_CURSOR,
        .start_cursor = "@",
        .stop = WEIR_STOP_NOW,
        .limit = 1,
    };
    uint64_t subscription;
    const struct weir_notice *notice;
    int outcome = weir_subscribe(weir, &options, &subscription);
    while (outcome == 0 && (outcome = weir_wait_next(weir, -1, &notice)) == 0) {
        if (notice->kind == WEIR_NOTICE_END) {
            const struct weir_end *end = notice->end;
            return end->err == 0 ? 0
                                 : archive_fail(&exporter->archive, end->err, "%s",
                                                end->text ? end->text : err_text(end->err));
        }
        const struct weir_gone *gone = notice->kind == WEIR_NOTICE_MARK ? notice->mark->gone : NULL;
        if (gone && (gone->has_others || !is_left_out(exporter, gone->names)) &&
            (archive_append_earlier(&exporter->lines, gone, start) != 0 ||
             archive_append_earlier(&exporter->marks, gone, start) != 0)) {
            return check_memory(exporter, ERR_MEMORY);
        }
    }
    return outcome > 0 ? ERR_CLOSED
                       : archive_fail(&exporter->archive, outcome, "%s", weir_reason_text(weir));
}

// Notes the removals from before the archive, for readers with an older cursor. This needs another
// connection to the same node: with --on-gone fail, ours gets no notices.
static int note_earlier(struct exporter *exporter, const char *start)
{
    if (!strchr(start, RESUME_CURSOR_SEPARATOR)) {
        return 0; // the node has never removed anything
    }
    const char *address = weir_address(exporter->weir);
    struct weir_options options = {.reconnect = WEIR_RECONNECT_NEVER, .cluster = exporter->cluster};
    struct cli cli = *exporter->cli;
    struct weir *weir = NULL;
    cli.connection.fails_on_gone = false;
    if (address && address[0]) {
        options.addresses = &address;
        options.addresses_count = 1;
    }
    int err = cli_open_with(&cli, &options, &weir) == 0 ? read_earlier(exporter, weir, start)
                                                        : ERR_CONNECT;
    weir_free(weir);
    return err;
}

// `_start` waits for the day of the first event. Its cursor passes no event, but has the accounted
// removals, so an export that continues there is told of all later ones.
static int put_start(struct exporter *exporter, uint32_t day)
{
    const char *text = "";
    char *cursor;
    if (weir_resume_cursor(exporter->weir, exporter->subscription, &text) < 0 ||
        asprintf(&cursor, "@%s", strchrnul(text, RESUME_CURSOR_SEPARATOR)) < 0) {
        return check_memory(exporter, ERR_MEMORY);
    }
    int outcome = note_earlier(exporter, cursor);
    if (outcome == 0) {
        outcome = put_file(exporter, cursor, day);
    }
    free(cursor);
    return outcome != 0 ? outcome : move_bookmark(exporter);
}

// Writes the subscription's cursor with a NUL. If `held` is not NULL, the cursor ends before this
// event, which was handed out last. WEIR_NOTHING: no node has answered yet.
static int format_cursor(struct exporter *exporter, const struct weir_event *held,
                         struct buffer *out)
{
    const char *text;
    int outcome = weir_resume_cursor(exporter->weir, exporter->subscription, &text);
    if (outcome != 0) {
        return outcome;
    }
    struct version_vector cursor = {0};
    struct buffer accounted = {0};
    struct reason reason;
    bool is_done =
        resume_cursor_parse(bytes_of_text(text), &cursor, &accounted, &reason) == 0 &&
        (!held || version_vector_set(&cursor, held->id.actor, held->id.counter - 1) == 0) &&
        resume_cursor_format(&cursor, buffer_bytes(&accounted), out) == 0 &&
        buffer_append(out, bytes_of("", 1)) == 0;
    version_vector_deinit(&cursor);
    buffer_deinit(&accounted);
    return is_done ? 0 : ERR_MEMORY;
}

static int commit_file(struct exporter *exporter, const struct weir_event *held, uint32_t next_day)
{
    struct buffer cursor = {0};
    int outcome = format_cursor(exporter, held, &cursor);
    if (outcome != 0) {
        buffer_deinit(&cursor);
        return outcome == WEIR_NOTHING ? 0 : check_memory(exporter, outcome);
    }
    outcome = exporter->name.number == 0 ? put_start(exporter, next_day) : 0;
    if (outcome == 0) {
        outcome = put_file(exporter, (const char *)cursor.data, next_day);
    }
    buffer_deinit(&cursor);
    return outcome != 0 ? outcome : move_bookmark(exporter);
}

// An empty file is put only to begin the archive or a new day. A cursor that has merely passed
// other events is not worth a file: each move of the bookmark is such an event.
static int commit_if_needed(struct exporter *exporter)
{
    uint32_t day = exporter->name.day;
    bool has_lines = exporter->compressed > 0 || exporter->lines.length > 0;
    exporter->due = instant_add(clock_now(), duration_ms((int64_t)exporter->options->every_ms));
    if ((exporter->has_caught_up || exporter->name.number == 0) && current_day() > day) {
        day = current_day();
    }
    bool begins =
        exporter->has_caught_up && (exporter->name.number <= 1 || day > exporter->name.day);
    if (has_lines || begins) {
        return commit_file(exporter, NULL, day);
    }
    return exporter->bookmark.has_failed ? move_bookmark(exporter) : 0;
}

// --- Notices -----------------------------------------------------------------------------------

// An event must not lie in a folder before its day, unless its clock was ahead.
static int reach_day(struct exporter *exporter, const struct weir_event *event)
{
    uint64_t stamped = event->timestamp_ms / ARCHIVE_DAY_MS;
    if (exporter->name.number > 0 && stamped <= exporter->name.day) {
        return 0;
    }
    uint32_t day = current_day();
    day = stamped < day ? (uint32_t)stamped : day;
    if (exporter->name.number == 0) {
        return put_start(exporter, day);
    }
    return day > exporter->name.day ? commit_file(exporter, event, day) : 0;
}

static int append_event(struct exporter *exporter, const struct weir_event *event)
{
    const struct event fields = {
        .name = bytes_from(event->name),
        .data = bytes_from(event->data),
        .attributes = bytes_from(event->attributes),
    };
    int outcome = event_text_begin(&exporter->event_text, id_from(event->id), event->timestamp_ms,
                                   0, &fields, &exporter->lines);
    while (outcome == EVENT_TEXT_MORE) {
        outcome =
            event_text_continue(&exporter->event_text, fields.data, PIECE_BYTES, &exporter->lines);
        if (outcome >= 0 && exporter->lines.length >= PIECE_BYTES &&
            compress_lines(exporter) != 0) {
            return ERR_MEMORY;
        }
    }
    return outcome;
}

static int on_event(struct exporter *exporter, const struct weir_event *event)
{
    if (is_left_out(exporter, event->name)) {
        return 0;
    }
    int outcome = reach_day(exporter, event);
    if (outcome != 0) {
        return outcome;
    }
    int err = append_event(exporter, event);
    if (err != 0) {
        char id[WEIR_ID_TEXT_SIZE];
        weir_id_format(event->id, id);
        return archive_fail(&exporter->archive, err, "event %s: %s", id, err_text(err));
    }
    exporter->events++;
    bool is_full = exporter->compressed + exporter->lines.length >= FILE_TEXT_BYTES;
    return is_full ? commit_file(exporter, NULL, exporter->name.day) : 0;
}

// Events that a faster rival has archived may be removed before we read them. That is not a loss.
static int check_overtaken(struct exporter *exporter)
{
    char key[ARCHIVE_KEY_SIZE];
    struct buffer start = {0};
    struct reason reason = {0};
    archive_name_format(exporter->name, key);
    int outcome = bucket_get_start(exporter->archive.bucket, key, 1, &start, &reason);
    buffer_deinit(&start);
    if (outcome < 0) {
        return archive_fail_with(&exporter->archive, outcome, &reason);
    }
    return outcome == BUCKET_MISSING ? 0 : OVERTAKEN;
}

static int on_gone(struct exporter *exporter, const struct weir_gone *gone)
{
    if (!gone->has_others && is_left_out(exporter, gone->names)) {
        return 0;
    }
    int outcome = check_overtaken(exporter);
    if (outcome != 0) {
        return outcome;
    }
    progress_clear(&exporter->archive.progress);
    gone_say(gone, &exporter->gone_said);
    bool is_done = archive_append_gone(&exporter->lines, gone) == 0 &&
                   archive_append_gone(&exporter->marks, gone) == 0;
    return check_memory(exporter, is_done ? 0 : ERR_MEMORY);
}

static int on_mark(struct exporter *exporter, const struct weir_mark *mark)
{
    if (mark->kind == WEIR_MARK_GONE) {
        return on_gone(exporter, mark->gone);
    }
    if (mark->kind != WEIR_MARK_CAUGHT_UP) {
        return 0;
    }
    // With a stop, this mark only comes from a node that has taken over and holds less.
    exporter->has_caught_up = exporter->options->follows;
    int outcome = commit_if_needed(exporter);
    return outcome != 0 || exporter->options->follows ? outcome : NODE_BEHIND;
}

static int on_end(struct exporter *exporter, const struct weir_end *end)
{
    int outcome = end->err == WEIR_ERR_GONE ? check_overtaken(exporter) : 0;
    if (outcome != 0) {
        return outcome;
    }
    exporter->has_caught_up = end->reason == WEIR_END_REACHED;
    outcome = commit_if_needed(exporter);
    if (outcome != 0 || end->reason == WEIR_END_REACHED) {
        return outcome != 0 ? outcome : FINISHED;
    }
    progress_clear(&exporter->archive.progress);
    gone_say_error(end->text ? end->text : "the node has ended the subscription");
    return end->err != 0 ? end->err : ERR_CLOSED;
}

// A cursor also passes the events that the token may not read, so its rights must not change.
static int match_reads(struct exporter *exporter, struct bytes marks)
{
    if (exporter->reads.length == 0) {
        return check_memory(exporter, buffer_append(&exporter->reads, marks));
    }
    if (export_marks_equal(marks, buffer_bytes(&exporter->reads))) {
        return 0;
    }
    return archive_fail(&exporter->archive, ERR_DENIED,
                        "%s was begun with other rights to read, so continuing it would leave out "
                        "events: use a token with the rights that its files name, or another "
                        "location",
                        location_of(exporter));
}

static int on_subscribed(struct exporter *exporter, const char *reads)
{
    if (exporter->is_lost) {
        progress_clear(&exporter->archive.progress);
        cli_remark(exporter->cli, "connected again");
        exporter->is_lost = false;
    }
    if (exporter->patterns.length > 0) {
        return 0;
    }
    struct buffer marks = {0};
    int err = check_memory(exporter, export_marks_append_reads(&marks, reads));
    if (err == 0) {
        err = match_reads(exporter, buffer_bytes(&marks));
    }
    buffer_deinit(&marks);
    return err;
}

static void on_disconnected(struct exporter *exporter, const struct weir_connection *connection)
{
    progress_clear(&exporter->archive.progress);
    if (!exporter->is_lost) {
        cli_remark(exporter->cli, "%s; connecting again", connection->text);
        exporter->is_lost = true;
        exporter->losses = (struct losses){0};
    } else if (losses_is_news(&exporter->losses, connection)) {
        cli_remark(exporter->cli, "%s", connection->text);
    }
}

static int on_notice(struct exporter *exporter, const struct weir_notice *notice)
{
    if (notice->kind == WEIR_NOTICE_DISCONNECTED) {
        on_disconnected(exporter, notice->connection);
    }
    if (notice->subscription != exporter->subscription) {
        return 0; // also of a subscription that we left when we were overtaken
    }
    if (notice->kind == WEIR_NOTICE_EVENT) {
        return on_event(exporter, notice->event);
    }
    if (notice->kind == WEIR_NOTICE_MARK) {
        return on_mark(exporter, notice->mark);
    }
    if (notice->kind == WEIR_NOTICE_END) {
        return on_end(exporter, notice->end);
    }
    return notice->kind == WEIR_NOTICE_SUBSCRIBED ? on_subscribed(exporter, notice->reads) : 0;
}

// Fills and puts files. Returns a positive outcome or an error.
static int follow_node(struct exporter *exporter)
{
    const struct patterns *patterns = exporter->options->patterns;
    bool is_fresh = exporter->name.number == 0; // earlier removals do not concern a new archive
    const struct weir_subscribe_options options = {
        .size = sizeof options,
        .patterns = patterns->texts,
        .patterns_count = patterns->count,
        .start = is_fresh ? WEIR_START_BEGINNING : WEIR_START_CURSOR,
        .start_cursor = is_fresh ? NULL : exporter->cursor,
        .stop = exporter->options->follows ? WEIR_STOP_NEVER : WEIR_STOP_NOW,
    };
    exporter->has_caught_up = false;
    int outcome = weir_subscribe(exporter->weir, &options, &exporter->subscription);
    if (outcome != 0) {
        return fail_with_client(exporter, outcome);
    }
    while (outcome == 0) {
        const struct weir_notice *notice;
        outcome = weir_next(exporter->weir, &notice);
        if (outcome == WEIR_NOTHING) {
            outcome = weir_wait_next(exporter->weir, clock_timeout_ms(exporter->due), &notice);
        }
        if (*exporter->cli->signal) {
            return ERR_CLOSED;
        }
        if (outcome < 0) {
            return fail_with_client(exporter, outcome);
        }
        outcome = outcome == 0 ? on_notice(exporter, notice) : 0;
        struct instant now = clock_now();
        progress_update(&exporter->archive.progress, exporter->exported + exporter->events, now);
        if (outcome == 0 && instant_reached(exporter->due, now)) {
            outcome = commit_if_needed(exporter);
        }
    }
    return outcome;
}

// --- The start ---------------------------------------------------------------------------------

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
    snprintf(exporter->id, sizeof exporter->id, "%016" PRIx64, id);
    return begin_file(exporter, (struct archive_name){0}, bytes_of_text("@"), (struct bytes){0});
}

static int continue_last(struct exporter *exporter)
{
    struct archive *archive = &exporter->archive;
    const struct archive_file *file = &archive->file;
    if (exporter->cluster[0] && strcmp(exporter->cluster, file->cluster) != 0) {
        return archive_fail(archive, ERR_FOREIGN,
                            "%s is an archive of cluster %s: choose another location",
                            location_of(exporter), file->cluster);
    }
    memcpy(exporter->cluster, file->cluster, sizeof exporter->cluster);
    memcpy(exporter->id, file->id, sizeof exporter->id);
    if (!export_marks_equal(file->patterns, buffer_bytes(&exporter->patterns))) {
        return archive_fail(archive, ERR_INVALID,
                            "%s has other namespaces: it was begun with %s. Repeat that, or choose "
                            "another location",
                            location_of(exporter), archive_file_options(file).text);
    }
    int err = match_reads(exporter, file->reads);
    if (err != 0) {
        return err;
    }
    const struct archive_name next = {file->next_day, archive->name.number + 1};
    return begin_file(exporter, next, file->last_text, file->body);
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

static int catch_up_with_rival(struct exporter *exporter)
{
    uint64_t number = exporter->name.number;
    if (exporter->subscription != 0 &&
        weir_unsubscribe(exporter->weir, exporter->subscription) != 0) {
        return check_memory(exporter, ERR_MEMORY);
    }
    gzip_writer_deinit(&exporter->gzip);
    int err = find_place(exporter);
    if (err != 0) {
        return err;
    }
    if (exporter->name.number <= number) {
        return archive_fail(&exporter->archive, ERR_CORRUPT,
                            "%s has file %" PRIu64 ", but does not list it: an archive needs a "
                            "store whose lists are consistent",
                            location_of(exporter), number);
    }
    progress_clear(&exporter->archive.progress);
    cli_say_verbose(exporter->cli,
                    "another export has written file %" PRIu64 "; continuing after it", number);
    return move_bookmark(exporter);
}

static int open_client(struct exporter *exporter, const struct cli *cli,
                       enum weir_reconnect reconnect)
{
    struct weir_options options = {.reconnect = reconnect,
                                   .cluster = exporter->cluster[0] ? exporter->cluster : NULL};
    int status = cli_open_with(cli, &options, &exporter->weir);
    if (status == STATUS_FAILURE && exporter->cluster[0]) {
        cli_say("%s is an archive of cluster %s; another cluster, also a restored one, needs "
                "another location",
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

// A new archive belongs to the cluster of the node. Returns the exit status.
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
    return 0;
}

// A new archive creates its bookmark only after `_start`, and does not begin if the name is taken.
// But a rival may have put `_start` and created the bookmark since we found the location empty.
static int check_new_bookmark(struct exporter *exporter)
{
    struct reason reason = {0};
    if (bookmark_check(&exporter->bookmark, exporter->weir, &reason) != ERR_INVALID) {
        return 0; // the first move reports other errors
    }
    int outcome = check_overtaken(exporter);
    if (outcome != 0) {
        return outcome == OVERTAKEN ? catch_up_with_rival(exporter) : outcome;
    }
    return archive_fail(&exporter->archive, ERR_INVALID, "cannot use the bookmark %s: %s",
                        exporter->bookmark.name, reason.text);
}

static int export_events(struct exporter *exporter)
{
    bool continues = exporter->name.number > 1;
    progress_init(&exporter->archive.progress, exporter->cli->connection.is_quiet, clock_now());
    int outcome =
        exporter->name.number == 0 ? check_new_bookmark(exporter) : move_bookmark(exporter);
    bool is_new = exporter->name.number == 0;
    while (outcome == 0 && (outcome = follow_node(exporter)) == OVERTAKEN) {
        is_new = false;
        outcome = catch_up_with_rival(exporter);
    }
    progress_clear(&exporter->archive.progress);
    if (outcome == FINISHED || exporter->exported > 0) {
        cli_remark(exporter->cli, "%" PRIu64 "%s event%s exported%s", exporter->exported,
                   continues ? " new" : "", exporter->exported == 1 ? "" : "s",
                   outcome == FINISHED ? "" : "; the same command continues");
    }
    if (outcome == FINISHED && is_new && exporter->exported == 0 && exporter->patterns.length > 0) {
        cli_remark(exporter->cli,
                   "no event matches -n yet. If that is a mistake, delete %s: an archive keeps its "
                   "patterns",
                   location_of(exporter));
    }
    if (outcome == FINISHED && exporter->bookmark.has_failed) {
        cli_say(
            "the archive is complete, but its bookmark has not moved: run the same command again");
        return STATUS_FAILURE;
    }
    if (outcome == NODE_BEHIND) {
        cli_say("the export is not complete: the connection was lost, and the next node is behind. "
                "Run the same command again");
        return STATUS_NOT_CURRENT;
    }
    return archive_status(&exporter->archive, outcome == FINISHED ? 0 : outcome);
}

static int open_archive(struct exporter *exporter, const struct bucket_options *bucket)
{
    const struct archive_export_options *options = exporter->options;
    int err = archive_open(&exporter->archive, exporter->cli, options->location, bucket);
    for (size_t i = 0; err == 0 && i < options->patterns->count; i++) {
        err = check_memory(exporter, export_mark_append(&exporter->patterns, EXPORT_MARK_PATTERN,
                                                        options->patterns->texts[i]));
    }
    return err != 0 ? err : find_place(exporter);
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
        .bookmark = {.name = options->bookmark, .patterns = options->patterns},
    };
    exporter.bookmark.archive_id = exporter.id;
    int err = open_archive(&exporter, &bucket);
    int status =
        err != 0 ? archive_status(&exporter.archive, err) : choose_node(&exporter, freshness);
    if (status == 0 && !exporter.cluster[0]) {
        status = ask_for_cluster(&exporter);
    }
    if (status == 0) {
        status = export_events(&exporter);
    }
    weir_free(exporter.weir);
    archive_close(&exporter.archive);
    gzip_writer_deinit(&exporter.gzip);
    buffer_deinit(&exporter.patterns);
    buffer_deinit(&exporter.reads);
    buffer_deinit(&exporter.lines);
    buffer_deinit(&exporter.marks);
    free(exporter.cursor);
    return status;
}
