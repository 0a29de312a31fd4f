// The exporter keeps no state of its own. The last file names the next file and the cursor at which
// it begins, and putting that file if it is absent is the commit. An exporter that finds the name
// taken drops its lines, and begins again after the last file. The bookmark only ever moves to the
// cursor of a file that the store has.

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/archive/archive_export_state.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/dots.h"
#include "client-cli/common/erasure_marks.h"
#include "client-cli/common/gone_notices.h"
#include "client-cli/common/link_name.h"
#include "client-cli/common/position_check.h"
#include "client-cli/common/views.h"
#include "proto/model/reading/resume_cursor.h"

#define FILE_TEXT_BYTES (64 * MIB) // a file ends with the line that reaches this size

enum { PIECE_BYTES = 64 * 1024 };

static int fail_with_client(struct exporter *exporter, int err)
{
    return archive_fail(&exporter->archive, err, "%s", weir_reason_text(exporter->weir));
}

static uint32_t current_day(void)
{
    return (uint32_t)(moment_now_ms() / ARCHIVE_DAY_MS);
}

int exporter_subscribe(const struct exporter *exporter, struct weir *weir,
                       struct weir_subscribe_options options, uint64_t *subscription_out)
{
    options.size = sizeof options;
    options.patterns = exporter->options->patterns->texts;
    options.patterns_count = exporter->options->patterns->count;
    weir_set_dots(weir, dots_to(exporter->bookmark.owner.dots));
    return weir_subscribe(weir, &options, subscription_out);
}

// --- Files -------------------------------------------------------------------------------------

static void begin_period(struct exporter *exporter)
{
    exporter->due = instant_add(clock_now(), duration_ms((int64_t)exporter->options->every_ms));
}

int exporter_begin_file(struct exporter *exporter, struct archive_name name, struct bytes cursor,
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
    exporter->has_erased = false;
    begin_period(exporter);
    buffer_clear(&exporter->lines);
    return 0;
}

static int compress_head(struct exporter *exporter)
{
    struct buffer head = {0};
    bool is_done =
        export_mark_append(&head, EXPORT_MARK_BEGIN, exporter->cluster) == 0 &&
        buffer_append(&head, buffer_bytes(&exporter->patterns)) == 0 &&
        buffer_append(&head, buffer_bytes(&exporter->reads)) == 0 &&
        export_mark_append(&head, EXPORT_MARK_ARCHIVE, exporter->bookmark.owner.id) == 0 &&
        export_mark_append(&head, EXPORT_MARK_CURSOR, exporter->cursor) == 0 &&
        buffer_append(&head, buffer_bytes(&exporter->takeovers)) == 0 &&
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

int exporter_put_file(struct exporter *exporter, const char *cursor, uint32_t next_day)
{
    if (erasures_mark_append(&exporter->lines, exporter->erasures.cursor, exporter->erased_file,
                             false) != 0 ||
        archive_file_append_end(&exporter->lines, next_day, cursor) != 0 ||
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
    bucket_set_model(exporter->archive.bucket, key);
    if (exporter->cli->connection.is_verbose) {
        progress_clear(&exporter->archive.progress);
        cli_say_verbose(exporter->cli, "%s/%s has %" PRIu64 " event%s", location_of(exporter), key,
                        exporter->events, exporter->events == 1 ? "" : "s");
    }
    if (exporter->has_erased) {
        memcpy(exporter->erased_file, key, sizeof key);
    }
    exporter->exported += exporter->events;
    const struct archive_name next = {next_day, exporter->name.number + 1};
    return exporter_begin_file(exporter, next, bytes_of_text(cursor),
                               buffer_bytes(&exporter->marks));
}

void exporter_note_bookmark(struct exporter *exporter, int err)
{
    if (err == 0) {
        reporter_attach(exporter->reporter, exporter->cluster, "");
    } else if (err == ERR_INVALID) {
        reporter_detach(exporter->reporter);
    }
}

// The archive matters more than the bookmark, so a failure is only said, and the move is repeated.
int exporter_move_bookmark(struct exporter *exporter)
{
    struct reason reason = {0};
    bool has_failed = exporter->has_move_failed;
    int err = bookmark_move(&exporter->bookmark, exporter->weir, exporter->cursor, &reason);
    exporter->has_move_failed = err != 0;
    exporter_note_bookmark(exporter, err);
    reporter_report_now(exporter->reporter);
    if (err == 0 || *exporter->cli->signal) {
        return err;
    }
    begin_period(exporter); // a time-out may have used it up, and the next try would follow at once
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
        .start = WEIR_START_CURSOR,
        .start_cursor = "@",
        .stop = WEIR_STOP_NOW,
        .limit = 1,
    };
    uint64_t subscription;
    const struct weir_notice *notice;
    int outcome = exporter_subscribe(exporter, weir, options, &subscription);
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
        outcome = exporter_put_file(exporter, cursor, day);
    }
    free(cursor);
    return outcome != 0 ? outcome : exporter_move_bookmark(exporter);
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
        outcome = exporter_put_file(exporter, (const char *)cursor.data, next_day);
    }
    buffer_deinit(&cursor);
    return outcome != 0 ? outcome : exporter_move_bookmark(exporter);
}

// An empty file is put only to begin the archive or a new day. A cursor that has merely passed
// other events is not worth a file: each move of the bookmark is such an event.
static int commit_if_needed(struct exporter *exporter)
{
    uint32_t day = exporter->name.day;
    bool has_lines = exporter->compressed > 0 || exporter->lines.length > 0;
    begin_period(exporter);
    if ((exporter->has_caught_up || exporter->name.number == 0) && current_day() > day) {
        day = current_day();
    }
    bool begins =
        exporter->has_caught_up && (exporter->name.number <= 1 || day > exporter->name.day);
    if (has_lines || begins) {
        return commit_file(exporter, NULL, day);
    }
    if (exporter->losses.is_lost && exporter->options->follows) {
        return exporter_check_overtaken(exporter); // no put would tell us of a takeover
    }
    return exporter->has_move_failed ? exporter_move_bookmark(exporter) : 0;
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

static bool is_full(const struct exporter *exporter)
{
    return exporter->compressed + exporter->lines.length >= FILE_TEXT_BYTES;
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
    return is_full(exporter) ? commit_file(exporter, NULL, exporter->name.day) : 0;
}

// Events that a faster rival has archived may be removed before we read them. That is not a loss.
int exporter_check_overtaken(struct exporter *exporter)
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
    int outcome = exporter_check_overtaken(exporter);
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
    int outcome = end->err == WEIR_ERR_GONE ? exporter_check_overtaken(exporter) : 0;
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
int exporter_match_reads(struct exporter *exporter, struct bytes marks)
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

// If not, the lines are dropped: in a file, they would make the archive wait for the last node.
static bool has_node_reached(struct exporter *exporter)
{
    const char *cursor;
    struct position_finding finding;
    struct reason ignored;
    return weir_resume_cursor(exporter->weir, exporter->subscription, &cursor) == 0 &&
           position_check(exporter->weir, cursor, &finding, &ignored) == 0 &&
           finding.verdict == POSITION_REACHED;
}

static int on_subscribed(struct exporter *exporter, const char *reads)
{
    reporter_set_failure(exporter->reporter, "");
    if (exporter->losses.is_lost) {
        progress_clear(&exporter->archive.progress);
        cli_remark(exporter->cli, "connected again");
        exporter->losses.is_lost = false;
        if (exporter->options->follows && !has_node_reached(exporter)) {
            return NODE_CHANGED;
        }
    }
    if (exporter->name.number > 0) {
        progress_clear(&exporter->archive.progress);
        erasure_reader_warn_if_denied(&exporter->erasures);
    }
    exporter->erasures.is_denied = false; // a follower asks each new node
    return exporter_check_rights(exporter, reads);
}

int exporter_check_rights(struct exporter *exporter, const char *reads)
{
    if (exporter->patterns.length > 0) {
        return 0;
    }
    struct buffer marks = {0};
    int err = check_memory(exporter, export_marks_append_reads(&marks, reads));
    if (err == 0) {
        err = exporter_match_reads(exporter, buffer_bytes(&marks));
    }
    buffer_deinit(&marks);
    return err;
}

void exporter_on_disconnected(struct exporter *exporter, const struct weir_connection *connection)
{
    reporter_set_failure(exporter->reporter, connection->text);
    progress_clear(&exporter->archive.progress);
    losses_say(&exporter->losses, exporter->cli, connection);
}

static int on_removals(struct exporter *exporter, const struct weir_notice *notice)
{
    struct erasure_reader *reader = &exporter->erasures;
    struct reason reason = {0};
    size_t length = exporter->lines.length;
    int err = erasure_reader_take(reader, exporter->weir, notice, &exporter->lines, &reason);
    if (err != 0) {
        progress_clear(&exporter->archive.progress);
        gone_say_error(reason.text);
        return err;
    }
    exporter->has_erased |= exporter->lines.length > length;
    if (exporter->subscription != 0) {
        return is_full(exporter) ? commit_file(exporter, NULL, exporter->name.day) : 0;
    }
    if (notice->kind == WEIR_NOTICE_MARK && notice->mark->kind == WEIR_MARK_CAUGHT_UP) {
        return NODE_CHANGED; // with a stop, this mark only comes from a node that holds less
    }
    return is_full(exporter) ? exporter_put_file(exporter, exporter->cursor, exporter->name.day)
                             : 0;
}

static int on_notice(struct exporter *exporter, const struct weir_notice *notice)
{
    if (notice->kind == WEIR_NOTICE_DISCONNECTED) {
        exporter_on_disconnected(exporter, notice->connection);
    }
    if (notice->subscription != 0 && notice->subscription == exporter->erasures.subscription) {
        return on_removals(exporter, notice);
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

static int subscribe_to_events(struct exporter *exporter)
{
    bool is_fresh = exporter->name.number == 0; // earlier removals do not concern a new archive
    const struct weir_subscribe_options options = {
        .start = is_fresh ? WEIR_START_BEGINNING : WEIR_START_CURSOR,
        .start_cursor = is_fresh ? NULL : exporter->cursor,
        .stop = exporter->options->follows ? WEIR_STOP_NEVER : WEIR_STOP_NOW,
    };
    return exporter_subscribe(exporter, exporter->weir, options, &exporter->subscription);
}

// The events follow the removals that the node has. A follower then reads both, but no removals
// before `_start` is put, because readers do not look at that file.
static int subscribe_if_due(struct exporter *exporter)
{
    struct erasure_reader *reader = &exporter->erasures;
    if (reader->subscription != 0) {
        return 0;
    }
    int err = 0;
    if (exporter->subscription == 0) {
        err = subscribe_to_events(exporter);
    } else if (exporter->options->follows && exporter->name.number > 0 && !reader->is_denied) {
        err = erasure_reader_subscribe(reader, exporter->weir, ERASURES_FOLLOW);
    }
    return err == 0 ? 0 : fail_with_client(exporter, err);
}

int exporter_follow_node(struct exporter *exporter)
{
    assert(exporter->subscription == 0);
    exporter->has_caught_up = false;
    int outcome =
        erasure_reader_subscribe(&exporter->erasures, exporter->weir,
                                 exporter->name.number == 0 ? ERASURES_SKIP : ERASURES_CATCH_UP);
    if (outcome != 0) {
        return fail_with_client(exporter, outcome);
    }
    while (outcome == 0 && (outcome = subscribe_if_due(exporter)) == 0) {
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
