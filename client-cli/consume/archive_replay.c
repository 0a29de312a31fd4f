// One position covers every event that was passed, in the archive or at the cluster, and both are
// read only after it. So the replay can change between them at any point. It returns to the archive
// when the cluster has removed events that a newer file may have.
//
// JSON output is the archive's own line. Other lines are only parsed if their event is wanted.

#include "client-cli/consume/archive_replay.h"

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/archive/archive.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/link_name.h"
#include "client-cli/common/views.h"
#include "client-cli/consume/cursor_file.h"
#include "client-cli/consume/globs.h"
#include "proto/model/attribute_match.h"
#include "proto/model/glob.h"
#include "proto/model/numbered.h"
#include "proto/model/resume_cursor.h"
#include "proto/model/ttl.h"
#include "proto/text/calendar.h"
#include "proto/text/event_json.h"
#include "proto/text/parse.h"

enum {
    CURSOR_FILE_PERIOD_MS = 100,
    HEARTBEAT_MS = 15000, // keeps the position near the node's while no event matches
    CURSOR_PERIOD_EVENTS = 4096,
};

// A positive outcome of the steps: the limit is reached, or the reader of the output has gone.
enum { FINISHED = ARCHIVE_END + 1 };

struct replay {
    const struct cli *cli;
    struct consumer_options options; // completed for the cluster
    struct archive archive;
    char cluster[EXPORT_CLUSTER_SIZE];
    struct globs archived; // none: all namespaces
    struct globs wanted;   // none: all that are archived
    struct attribute_match matches[ATTRIBUTE_MATCHES_MAX];
    char time_min[TIMESTAMP_TEXT_LENGTH + 1]; // such texts sort like their times

    bool has_position;   // otherwise the first file that is read gives it
    bool is_from_cursor; // which the user gave, and no file was printed yet
    struct version_vector position;
    struct buffer accounted; // the removals that the position has accounted for
    struct buffer cursor;    // both as text, with a NUL that does not count
    struct cursor_file cursor_file;

    struct output output;
    uint64_t printed;
    uint64_t observed; // notices of the cluster
    int err;           // of the observer
    struct event_json json;
    struct buffer attributes;
    struct buffer numbered;
};

static int check_memory(struct replay *replay, int err)
{
    return err == 0 ? 0 : archive_fail(&replay->archive, err, "%s", err_text(err));
}

static const char *location_of(const struct replay *replay)
{
    return bucket_location(replay->archive.bucket);
}

// --- The position ------------------------------------------------------------------------------

static int advance_to(struct replay *replay, struct bytes cursor)
{
    struct version_vector vector = {0};
    struct reason reason;
    buffer_clear(&replay->accounted);
    int err = resume_cursor_parse(cursor, &vector, &replay->accounted, &reason);
    if (err == 0) {
        err = version_vector_merge(&replay->position, &vector);
    }
    version_vector_deinit(&vector);
    replay->has_position = true;
    return check_memory(replay, err);
}

static int format_cursor(struct replay *replay)
{
    struct buffer *cursor = &replay->cursor;
    buffer_clear(cursor);
    if (resume_cursor_format(&replay->position, buffer_bytes(&replay->accounted), cursor) != 0 ||
        buffer_append(cursor, bytes_of("", 1)) != 0) {
        return check_memory(replay, ERR_MEMORY);
    }
    cursor->length--;
    return 0;
}

// Call it only when everything before the position has left the output.
static int save_position(struct replay *replay)
{
    struct cursor_file *file = &replay->cursor_file;
    struct reason reason = {0};
    int err = format_cursor(replay);
    if (err != 0 || !file->path) {
        return err;
    }
    err = cursor_file_belongs(file, replay->cluster, &reason);
    if (err == 0) {
        err = cursor_file_write(file, buffer_bytes(&replay->cursor), clock_now(), &reason);
    }
    return err == 0 ? 0 : archive_fail(&replay->archive, err, "%s", reason.text);
}

// Opens the cursor file, and takes the position from it if `starts_there` and it has one.
static int open_cursor_file(struct replay *replay, bool starts_there)
{
    struct cursor_file *file = &replay->cursor_file;
    struct reason reason = {0};
    cursor_file_close(file);
    buffer_clear(&replay->cursor);
    int outcome = cursor_file_open(file, replay->options.cursor_file, &replay->cursor, &reason);
    if (outcome < 0) {
        return archive_fail(&replay->archive, outcome, "%s", reason.text);
    }
    if (file->cluster[0] && strcmp(file->cluster, replay->cluster) != 0) {
        return archive_fail(&replay->archive, ERR_FOREIGN,
                            "the cursor in %s belongs to cluster %s, and the archive to %s; to "
                            "start over, delete the file",
                            file->path, file->cluster, replay->cluster);
    }
    bool takes = starts_there && replay->cursor.length > 0;
    return takes ? advance_to(replay, buffer_bytes(&replay->cursor)) : 0;
}

// --- The archive's lines -----------------------------------------------------------------------

static int flush_output(struct replay *replay)
{
    int outcome = output_flush(&replay->output);
    if (outcome != 0) {
        return outcome == OUTPUT_CLOSED ? FINISHED : outcome < 0 ? outcome : ERR_CLOSED;
    }
    struct instant now = clock_now();
    struct instant due =
        instant_add(replay->cursor_file.changed, duration_ms(CURSOR_FILE_PERIOD_MS));
    progress_update(&replay->archive.progress, replay->printed, now);
    bool saves = replay->cursor_file.path && replay->printed > 0 && instant_reached(due, now);
    return saves ? save_position(replay) : 0;
}

static bool is_at_limit(const struct replay *replay)
{
    return replay->options.subscribe.limit > 0 &&
           replay->printed >= replay->options.subscribe.limit;
}

// Says a notice after the events before it. WEIR_ERR_GONE with --on-gone fail.
static int tell_gone(struct replay *replay, const char *text, const char *remedy)
{
    int outcome = flush_output(replay);
    if (outcome != 0) {
        return outcome;
    }
    bool fails = replay->cli->connection.fails_on_gone;
    return archive_fail(&replay->archive, fails ? WEIR_ERR_GONE : 0, "%s/%s: %s%s%s",
                        location_of(replay), replay->archive.key, text, remedy,
                        fails ? "; to go on without them, use --on-gone continue" : "");
}

static int on_mark(struct replay *replay, struct bytes line)
{
    struct archive_mark mark;
    bool concerns_us = archive_is_new_gone(&replay->archive, line, &mark) &&
                       globs_may_select(&replay->wanted, mark.pattern) &&
                       !archive_mark_is_passed(&mark, &replay->position);
    return concerns_us ? tell_gone(replay, mark.detail, " (before they were archived)") : 0;
}

// A new archive is not told of earlier removals, but a reader with an older cursor has missed them.
static int tell_earlier(struct replay *replay)
{
    int outcome = 0;
    for (struct bytes lines = replay->archive.file.body; outcome == 0 && lines.length > 0;) {
        struct archive_mark mark;
        if (archive_mark_read(archive_take_line(&lines), &mark) && mark.is_earlier &&
            globs_may_select(&replay->wanted, mark.pattern) &&
            !archive_mark_is_passed(&mark, &replay->position) &&
            !archive_mark_is_accounted(&mark, buffer_bytes(&replay->accounted))) {
            outcome =
                tell_gone(replay, mark.detail,
                          " (before the archive began; this reader may have been told already)");
        }
    }
    return outcome;
}

static int fail_at_line(struct replay *replay, struct bytes line, const char *text)
{
    uint64_t number = 1;
    for (const uint8_t *at = replay->archive.text.data; at < line.data; at++) {
        number += *at == '\n';
    }
    return archive_fail(&replay->archive, ERR_CORRUPT,
                        "%s/%s is damaged: line %" PRIu64 ": %s. Put back a sound copy of the "
                        "file, or remove that line",
                        location_of(replay), replay->archive.key, number, text);
}

// Reads the line into replay->json. EVENT_JSON_NONE.
static int parse_line(struct replay *replay, struct bytes line, uint64_t *timestamp_ms_out)
{
    struct event_json *json = &replay->json;
    struct reason reason = {0};
    int outcome = event_json_read(json, line, (struct event_id){0}, NULL, 0, &reason);
    if (outcome != 0) {
        return outcome > 0 ? outcome : fail_at_line(replay, line, reason.text);
    }
    if (event_id_is_none(json->id) || !json->name.data || !json->timestamp.data) {
        return fail_at_line(replay, line, "an event needs an id, a namespace and a timestamp");
    }
    if (timestamp_parse(json->timestamp, timestamp_ms_out)) {
        return 0;
    }
    char text[64]; // a script may have written it in another form
    snprintf(text, sizeof text, "%.*s", (int)json->timestamp.length,
             (const char *)json->timestamp.data);
    return parse_timestamp_ms(text, timestamp_ms_out)
               ? 0
               : fail_at_line(replay, line, "the timestamp is not RFC 3339 with a zone");
}

// Encodes the attributes as a node has them. Only JSON output reads the number from there.
static int encode_attributes(struct replay *replay, struct weir_event *event)
{
    const struct event_json *json = &replay->json;
    buffer_clear(&replay->attributes);
    int err = attributes_append_ttl(&replay->attributes, json->attributes, json->attributes_count,
                                    json->parent, json->ttl_ms);
    event->attributes = bytes_to(buffer_bytes(&replay->attributes));
    if (err != 0 || json->number == 0 || !format_is_json(replay->options.format)) {
        return err;
    }
    struct event bare = {.name = json->name, .attributes = buffer_bytes(&replay->attributes)};
    const struct event_number number = {json->number, event->timestamp_ms};
    buffer_clear(&replay->numbered);
    err = event_append_numbered(&replay->numbered, &bare, &number, NULL);
    struct bytes encoded = buffer_bytes(&replay->numbered);
    if (err == 0) {
        err = event_next(&encoded, &bare);
        event->attributes = bytes_to(bare.attributes);
    }
    return err;
}

// Prints the event in replay->json, if it has the wanted attributes.
static int print_parsed(struct replay *replay, uint64_t timestamp_ms)
{
    const struct event_json *json = &replay->json;
    uint32_t matches_count = (uint32_t)replay->options.subscribe.attributes_count;
    struct weir_event event = {
        .id = id_to(json->id),
        .parent = id_to(json->parent),
        .timestamp_ms = timestamp_ms,
        .name = bytes_to(json->name),
        .data = bytes_to(json->data),
        .number = json->number,
    };
    int err = encode_attributes(replay, &event);
    if (err != 0 ||
        !attribute_matches_all(replay->matches, matches_count, bytes_from(event.attributes))) {
        return err;
    }
    replay->printed++;
    return print_event(&replay->output, replay->options.format, &event);
}

static bool copies_lines(const struct replay *replay)
{
    return replay->options.format == FORMAT_JSON && !replay->output.is_terminal &&
           replay->options.subscribe.attributes_count == 0;
}

static int on_line(struct replay *replay, struct bytes line)
{
    struct archive_line head;
    uint64_t timestamp_ms = 0;
    bool is_usual = archive_line_read(line, &head);
    if (!is_usual) {
        int outcome = parse_line(replay, line, &timestamp_ms);
        if (outcome != 0) {
            return outcome == EVENT_JSON_NONE ? on_mark(replay, line) : outcome;
        }
        head = (struct archive_line){replay->json.id, replay->json.name, replay->json.timestamp};
    }
    if (version_vector_covers(&replay->position, head.id)) {
        return 0;
    }
    int err = 0;
    bool prints =
        globs_select(&replay->wanted, head.name) &&
        (is_usual ? memcmp(head.timestamp.data, replay->time_min, TIMESTAMP_TEXT_LENGTH) >= 0
                  : timestamp_ms >= replay->options.subscribe.time_min_ms);
    if (prints && is_usual && copies_lines(replay)) {
        replay->printed++;
        err = buffer_append(&replay->output.buffer, bytes_of(line.data, line.length + 1));
    } else if (prints) {
        err = is_usual ? parse_line(replay, line, &timestamp_ms) : 0;
        if (err != 0) {
            return err;
        }
        err = print_parsed(replay, timestamp_ms);
    }
    if (err == 0) {
        err = version_vector_raise(&replay->position, head.id.actor, head.id.counter);
    }
    return check_memory(replay, err);
}

// A replay without a position does not miss the oldest files, only those between others.
static int tell_missing_files(struct replay *replay)
{
    bool are_missing = !version_vector_includes(&replay->position, &replay->archive.file.first);
    int err = replay->has_position ? 0 : archive_follows_gap(&replay->archive, &are_missing);
    if (err != 0 || !are_missing) {
        return err;
    }
    return tell_gone(replay, "the files before it are missing",
                     ", so events may be gone: they have expired or were deleted");
}

static int print_file(struct replay *replay)
{
    const struct archive_file *file = &replay->archive.file;
    if (strcmp(file->cluster, replay->cluster) != 0) {
        return archive_fail(&replay->archive, ERR_FOREIGN,
                            "%s/%s is from another cluster than the last file: move it away",
                            location_of(replay), replay->archive.key);
    }
    int outcome = tell_missing_files(replay);
    if (outcome == 0 && replay->is_from_cursor) {
        outcome = tell_earlier(replay);
        replay->is_from_cursor = false;
    }
    if (outcome == 0) {
        outcome = replay->has_position
                      ? check_memory(replay, version_vector_merge(&replay->position, &file->first))
                      : advance_to(replay, file->first_text);
    }
    for (struct bytes lines = file->body; outcome == 0 && lines.length > 0;) {
        outcome = on_line(replay, archive_take_line(&lines));
        if (outcome == 0 && output_is_full(&replay->output)) {
            outcome = flush_output(replay);
        }
        if (outcome == 0 && (is_at_limit(replay) || *replay->cli->signal)) {
            return is_at_limit(replay) ? FINISHED : ERR_CLOSED;
        }
    }
    if (outcome == 0) {
        outcome = advance_to(replay, file->last_text);
    }
    return outcome != 0 ? outcome : flush_output(replay);
}

// Prints the files after the position, and saves it. 0, FINISHED or an error.
static int print_files(struct replay *replay)
{
    int outcome =
        replay->has_position ? archive_seek_cursor(&replay->archive, &replay->position) : 0;
    while (outcome == 0 && (outcome = archive_read_next(&replay->archive)) == 0) {
        outcome = print_file(replay);
    }
    outcome = outcome == ARCHIVE_END ? 0 : outcome;
    if (outcome == ERR_IO && replay->output.buffer.length > 0) {
        return outcome; // of the output, and reported
    }
    int flushed = flush_output(replay);
    if (flushed == 0 && replay->printed > 0) {
        flushed = save_position(replay);
    }
    progress_clear(&replay->archive.progress);
    return outcome < 0 || flushed == 0 ? outcome : flushed;
}

// --- The cluster -------------------------------------------------------------------------------

static bool is_gone(const struct replay *replay, const struct weir_notice *notice)
{
    if (notice->kind == WEIR_NOTICE_END) {
        return notice->end->err == WEIR_ERR_GONE;
    }
    const struct weir_gone *gone = notice->kind == WEIR_NOTICE_MARK ? notice->mark->gone : NULL;
    return gone && (gone->has_others || !replay->options.skips_links ||
                    !link_folder_has(gone->names.data, gone->names.length));
}

// The cursor of a notice has passed the removed events, so the position takes it only if the
// notice is told.
static bool observe_notice(void *context, struct weir *weir, const struct weir_notice *notice)
{
    struct replay *replay = context;
    const char *cursor;
    if (is_gone(replay, notice)) {
        replay->err = archive_read_existing(&replay->archive);
        if (replay->err != 0 ||
            !version_vector_includes(&replay->position, &replay->archive.file.last)) {
            return false;
        }
    }
    if (notice->kind == WEIR_NOTICE_EVENT) {
        struct weir_id id = notice->event->id;
        int err = version_vector_raise(&replay->position, id.actor, id.counter);
        replay->err = check_memory(replay, err);
    }
    bool takes_cursor =
        notice->kind == WEIR_NOTICE_MARK || ++replay->observed % CURSOR_PERIOD_EVENTS == 0;
    if (replay->err == 0 && takes_cursor &&
        weir_resume_cursor(weir, notice->subscription, &cursor) == 0) {
        replay->err = advance_to(replay, bytes_of_text(cursor));
    }
    return replay->err == 0;
}

// Returns the exit status, or CONSUMER_LEFT to return to the archive.
static int print_live(struct replay *replay)
{
    int err = save_position(replay);
    if (err != 0) {
        return archive_status(&replay->archive, err);
    }
    buffer_deinit(&replay->archive.text);
    uint64_t printed = 0;
    struct consumer_options options = replay->options;
    options.subscribe.start = WEIR_START_CURSOR;
    options.subscribe.start_cursor = (const char *)replay->cursor.data;
    options.subscribe.limit -= options.subscribe.limit > 0 ? replay->printed : 0;
    if (options.subscribe.heartbeat_ms == 0) {
        options.subscribe.heartbeat_ms = HEARTBEAT_MS;
    }
    options.cluster = replay->cluster;
    options.printed_out = &printed;
    options.has_printed = replay->printed > 0;
    options.observe = observe_notice;
    options.context = replay;
    cli_say_verbose(replay->cli, "continuing at the cluster after %s",
                    options.subscribe.start_cursor);
    int status = consumer_run(replay->cli, &options);
    replay->printed += printed;
    if (status != CONSUMER_LEFT) {
        return status;
    }
    err = replay->err != 0 ? replay->err : open_cursor_file(replay, false);
    if (err != 0 || is_at_limit(replay)) {
        return archive_status(&replay->archive, err);
    }
    cli_say_verbose(replay->cli, "the cluster has removed events; returning to the archive");
    return CONSUMER_LEFT;
}

// --- The start ---------------------------------------------------------------------------------

static int read_archived(struct replay *replay)
{
    const struct archive_file *file = &replay->archive.file;
    struct bytes lines = file->patterns.length > 0 ? file->patterns : file->reads;
    replay->options.skips_links = true;
    while (lines.length > 0) {
        struct archive_mark mark;
        struct bytes value;
        struct reason reason = {"it is not a mark"};
        struct bytes line = archive_take_line(&lines);
        if (export_mark_read(line, &value) == EXPORT_MARK_READS_ALL) {
            continue;
        }
        if (!archive_mark_read(line, &mark) ||
            globs_add(&replay->archived, mark.pattern, &reason) != 0) {
            return fail_at_line(replay, line, reason.text);
        }
        if (file->patterns.length > 0 && link_folder_has(mark.pattern, strlen(mark.pattern))) {
            replay->options.skips_links = false;
        }
    }
    return 0;
}

static bool is_archived(const struct replay *replay, const char *text, const struct glob *glob)
{
    if (replay->options.skips_links && link_folder_has(text, strlen(text))) {
        return false;
    }
    for (size_t i = 0; i < replay->archived.count; i++) {
        if (strcmp(replay->archived.texts[i], text) == 0 ||
            glob_covers(replay->archived.list[i], glob)) {
            return true;
        }
    }
    return replay->archived.count == 0 && strncmp(text, "/$", 2) != 0;
}

// The archive's cursors also pass the events that it did not select, so a replay that continues at
// the cluster must not want those. Returns the exit status.
static int choose_patterns(struct replay *replay, bool is_alone)
{
    struct weir_subscribe_options *subscribe = &replay->options.subscribe;
    const struct globs *archived = &replay->archived;
    for (size_t i = 0; i < subscribe->patterns_count; i++) {
        const char *text = subscribe->patterns[i];
        struct reason reason = {0};
        if (globs_add(&replay->wanted, text, &reason) != 0) {
            cli_say("%s", reason.text);
            return STATUS_FAILURE;
        }
        if (!is_alone && !is_archived(replay, text, replay->wanted.list[i])) {
            cli_say("%s may lack events of '%s', because it has only '%s'%s: use the archive's "
                    "patterns or ones below them, or add --archive-only",
                    location_of(replay), text, archived->count > 0 ? archived->texts[0] : "**",
                    archived->count > 1 ? " and others" : "");
            return STATUS_USAGE;
        }
    }
    if (subscribe->patterns_count == 0) {
        subscribe->patterns = archived->pointers;
        subscribe->patterns_count = archived->count;
    }
    return 0;
}

// The last file was read. It gives the position if no file is as new as --since.
static int choose_start(struct replay *replay, struct buffer *last_out)
{
    struct weir_subscribe_options *subscribe = &replay->options.subscribe;
    int err = check_memory(replay, buffer_append(last_out, replay->archive.file.last_text));
    if (err == 0) {
        err = open_cursor_file(replay, true);
    }
    if (err == 0 && !replay->has_position && subscribe->start == WEIR_START_CURSOR) {
        err = advance_to(replay, bytes_of_text(subscribe->start_cursor));
    }
    replay->is_from_cursor = replay->has_position;
    if (!replay->has_position && subscribe->start == WEIR_START_TIME &&
        subscribe->start_time_ms > subscribe->time_min_ms) {
        subscribe->time_min_ms = subscribe->start_time_ms;
    }
    timestamp_format(subscribe->time_min_ms, replay->time_min);
    // An event lies in the folder of its day or a later one, less a day for a clock that was ahead.
    uint32_t day = (uint32_t)(subscribe->time_min_ms / ARCHIVE_DAY_MS);
    archive_seek_day(&replay->archive, day > 0 ? day - 1 : 0);
    for (size_t i = 0; i < subscribe->attributes_count; i++) {
        const struct weir_attribute *attribute = &subscribe->attributes[i];
        replay->matches[i] =
            (struct attribute_match){bytes_from(attribute->key), bytes_from(attribute->value)};
    }
    return err;
}

// Finds a wrong cluster before hours of reading. Returns the exit status.
static int check_cluster(struct replay *replay)
{
    struct weir *weir = NULL;
    struct weir_options options = {.reconnect = WEIR_RECONNECT_NEVER, .cluster = replay->cluster};
    int status = cli_open_with(replay->cli, &options, &weir);
    weir_free(weir);
    if (status == STATUS_FAILURE) {
        cli_say("%s is an archive of cluster %s; to read it without that cluster, add "
                "--archive-only",
                location_of(replay), replay->cluster);
    }
    return status;
}

static int print_all(struct replay *replay, struct bytes last, bool is_alone)
{
    int status = is_alone ? 0 : check_cluster(replay);
    bool is_unreachable =
        status == STATUS_CANNOT_CONNECT && replay->options.subscribe.stop != WEIR_STOP_NEVER;
    if (status != 0 && !is_unreachable) {
        return status;
    }
    do {
        int outcome = print_files(replay);
        if (outcome == 0 && !replay->has_position) {
            outcome = advance_to(replay, last);
        }
        if (outcome != 0 || is_alone) {
            return archive_status(&replay->archive, outcome == FINISHED ? 0 : outcome);
        }
        if (is_unreachable) {
            cli_say("no node has answered, so the events after the archive's last file are "
                    "missing; --archive-only reads only the archive");
            return STATUS_NOT_CURRENT;
        }
        status = print_live(replay);
    } while (status == CONSUMER_LEFT);
    return status;
}

static int open_and_print(struct replay *replay, const struct archive_replay_options *options)
{
    struct archive *archive = &replay->archive;
    struct bucket_options bucket = options->bucket;
    bucket.follows = replay->options.subscribe.stop == WEIR_STOP_NEVER;
    int err = archive_open(archive, replay->cli, options->location, &bucket);
    if (err == 0) {
        err = archive_read_existing(archive);
    }
    if (err == 0) {
        err = read_archived(replay);
    }
    int status =
        err != 0 ? archive_status(archive, err) : choose_patterns(replay, options->is_alone);
    if (status != 0) {
        return status;
    }
    memcpy(replay->cluster, archive->file.cluster, sizeof replay->cluster);
    progress_init(&archive->progress,
                  replay->cli->connection.is_quiet || replay->output.is_terminal, clock_now());
    struct buffer last = {0};
    err = choose_start(replay, &last);
    status = err != 0 ? archive_status(archive, err)
                      : print_all(replay, buffer_bytes(&last), options->is_alone);
    buffer_deinit(&last);
    return status;
}

int archive_replay_run(const struct cli *cli, const struct archive_replay_options *options,
                       const struct consumer_options *consumer)
{
    struct replay replay = {.cli = cli, .options = *consumer};
    output_init(&replay.output, cli->signal);
    int status = open_and_print(&replay, options);
    archive_close(&replay.archive);
    globs_deinit(&replay.archived);
    globs_deinit(&replay.wanted);
    version_vector_deinit(&replay.position);
    buffer_deinit(&replay.accounted);
    buffer_deinit(&replay.cursor);
    cursor_file_close(&replay.cursor_file);
    output_deinit(&replay.output);
    event_json_deinit(&replay.json);
    buffer_deinit(&replay.attributes);
    buffer_deinit(&replay.numbered);
    return status;
}
