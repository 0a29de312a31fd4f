// One position covers every event that was passed, in the archive or at the cluster, and both are
// read only after it. So the replay can change between them at any point. It returns to the archive
// when the cluster has removed events that a newer file may have.

#include "client-cli/consume/archive_replay.h"

#include "client-cli/common/ancestry.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/dots.h"
#include "client-cli/common/link_name.h"
#include "client-cli/common/matches.h"
#include "client-cli/common/views.h"
#include "client-cli/consume/replay_state.h"
#include "proto/model/reading/glob.h"
#include "proto/model/reading/opaque_cursor.h"

enum {
    HEARTBEAT_MS = 15000, // keeps the position near the node's while no event matches
    CURSOR_PERIOD_EVENTS = 4096,
};

// --- The cluster --------------------------------------------------------------------------------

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
        struct archive_place place;
        replay->err = archive_read_existing(&replay->archive);
        if (replay->err == 0) {
            replay->err = archive_parts_place(&replay->parts, &place);
        }
        if (replay->err != 0 ||
            !archive_parts_has_reached(&replay->parts, &replay->position, place.last,
                                       &replay->archive.file.last)) {
            return false;
        }
    }
    if (notice->kind == WEIR_NOTICE_EVENT) {
        struct weir_id id = notice->event->id;
        int err = version_vector_raise(&replay->position.cursor, id.actor, id.counter);
        replay->err = check_memory(replay, err);
    }
    bool takes_cursor =
        notice->kind == WEIR_NOTICE_MARK || ++replay->observed % CURSOR_PERIOD_EVENTS == 0;
    if (replay->err == 0 && takes_cursor &&
        weir_resume_cursor(weir, notice->subscription, &cursor) == 0) {
        replay->err = replay_advance_to(replay, bytes_of_text(cursor));
    }
    return replay->err == 0;
}

// Returns the exit status, or CONSUMER_LEFT to return to the archive.
static int print_live(struct replay *replay)
{
    int err = replay_enter_part(replay, 0, NULL);
    if (err == 0) {
        err = replay_save_position(replay);
    }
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
    char cluster[EXPORT_CLUSTER_SIZE]; // the observer may move the parts
    options.cluster = memcpy(cluster, cluster_of(replay), sizeof cluster);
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
    err = replay->err != 0 ? replay->err : replay_open_cursor_file(replay);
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
    replay->archived.dots = replay->wanted.dots =
        file->patterns.length > 0 ? export_marks_dots(file->patterns) : DOTS_MATCHED;
    while (lines.length > 0) {
        struct archive_mark mark;
        struct bytes value;
        struct reason reason = {"it is not a mark"};
        struct bytes line = archive_take_line(&lines);
        if (export_mark_read(line, &value) == EXPORT_MARK_READS_ALL ||
            export_marks_dots(line) == DOTS_MATCHED) {
            continue;
        }
        if (!archive_mark_read(line, &mark) ||
            globs_add(&replay->archived, mark.pattern, &reason) != 0) {
            return replay_fail_at_line(replay, line, reason.text);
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

// A replay keeps the rule of its cursor. A new one takes the node's, unless the archive lacks dots.
static int choose_dots(struct replay *replay, const char *cursor, bool has_node)
{
    const struct weir_subscribe_options *subscribe = &replay->options.subscribe;
    const struct globs *archived = &replay->archived;
    enum cursor_dots given = cursor ? cursor_dots_of(cursor) : CURSOR_DOTS_OPEN;
    bool lacks_dots =
        archived->dots == DOTS_SKIPPED && dots_matter(archived->pointers, archived->count);
    if (given == CURSOR_DOTS_MATCHED && lacks_dots && has_node &&
        dots_matter(subscribe->patterns, subscribe->patterns_count)) {
        return archive_fail(
            &replay->archive, ERR_INVALID,
            "%s may lack events, because its wildcards skip leading dots, and those of the "
            "cursor's reader do not: to read it all the same, add --archive-only",
            location_of(replay));
    }
    const size_t count = replay->wanted.count;
    globs_deinit(&replay->wanted);
    replay->wanted.dots = given == CURSOR_DOTS_MATCHED ? DOTS_MATCHED : DOTS_SKIPPED;
    if (given == CURSOR_DOTS_OPEN && !lacks_dots) {
        replay->wanted.dots = replay->node_dots;
    }
    int err = 0;
    for (size_t i = 0; err == 0 && i < count; i++) {
        err = globs_add(&replay->wanted, subscribe->patterns[i], NULL);
    }
    return check_memory(replay, err);
}

// The last file was read. It gives the position if no file is as new as --since.
static int choose_start(struct replay *replay, bool has_node, struct buffer *last_out)
{
    struct weir_subscribe_options *subscribe = &replay->options.subscribe;
    int err = check_memory(replay, buffer_append(last_out, replay->archive.file.last_text));
    if (err == 0) {
        err = replay_open_cursor_file(replay);
    }
    const char *line = cursor_file_line(&replay->cursor_file);
    if (err == 0) {
        err = choose_dots(replay, line ? line : subscribe->start_cursor, has_node);
    }
    if (err == 0 && line) {
        consumer_warn_if_bare(replay->cursor_file.path, line);
        err = replay_start_at(replay, replay->cursor_file.path, line, has_node);
    } else if (err == 0 && subscribe->start == WEIR_START_CURSOR) {
        err =
            replay_start_at(replay, replay->options.start_label, subscribe->start_cursor, has_node);
    }
    if (err == 0 && !replay->has_position) {
        err = archive_parts_find(&replay->parts, replay->archive.file.cluster,
                                 &replay->position.part);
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
    replay->matches_count = matches_of_read(subscribe, replay->matches);
    return err;
}

// Finds a wrong cluster before hours of reading. A restored cluster continues the replay even
// before its takeover. Returns the exit status.
static int check_cluster(struct replay *replay)
{
    const struct weir_options options = {.reconnect = WEIR_RECONNECT_NEVER};
    const struct saved_position owner = {.cursor = "@", .cluster = cluster_of(replay)};
    struct ancestry ancestry = {0};
    struct weir *weir;
    int status = ancestry_open(replay->cli, &options, -1, owner, &weir, &ancestry);
    if (weir) {
        replay->node_dots = dots_of_client(weir);
    }
    weir_free(weir);
    if (status == 0 && ancestry.verdict == RESUME_RESTORED) {
        status = cli_status(
            archive_parts_add_successor(&replay->parts, ancestry.cluster, ancestry.seals));
    } else if (status == 0 && ancestry.verdict != RESUME_GO) {
        cli_say("%s", ancestry.verdict == RESUME_FOREIGN ? "the node belongs to another cluster"
                                                         : ancestry.cause);
        status = STATUS_FAILURE;
    }
    ancestry_deinit(&ancestry);
    if (status == STATUS_FAILURE) {
        cli_say("%s is an archive of cluster %s; to read it without that cluster, add "
                "--archive-only",
                location_of(replay), cluster_of(replay));
    }
    return status;
}

static int print_all(struct replay *replay, struct buffer *last, bool is_alone)
{
    int status = is_alone ? 0 : check_cluster(replay);
    bool is_unreachable =
        status == STATUS_CANNOT_CONNECT && replay->options.subscribe.stop != WEIR_STOP_NEVER;
    if (status != 0 && !is_unreachable) {
        return status;
    }
    int err = choose_start(replay, !is_alone && !is_unreachable, last);
    if (err != 0) {
        return archive_status(&replay->archive, err);
    }
    do {
        int outcome = replay_print_files(replay);
        if (outcome == 0 && !replay->has_position) {
            outcome = replay_advance_to(replay, buffer_bytes(last));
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
    progress_init(&archive->progress,
                  replay->cli->connection.is_quiet || replay->output.is_terminal, clock_now());
    struct buffer last = {0};
    err = archive_parts_init(&replay->parts, archive);
    status = err != 0 ? archive_status(archive, err) : print_all(replay, &last, options->is_alone);
    buffer_deinit(&last);
    return status;
}

int archive_replay_run(const struct cli *cli, const struct archive_replay_options *options,
                       const struct consumer_options *consumer)
{
    struct replay replay = {.cli = cli,
                            .options = *consumer,
                            .includes_erased = options->includes_erased,
                            .node_dots = DOTS_MATCHED};
    output_init(&replay.output, cli->signal);
    int status = open_and_print(&replay, options);
    archive_close(&replay.archive);
    erased_set_deinit(&replay.erased);
    globs_deinit(&replay.archived);
    globs_deinit(&replay.wanted);
    archive_parts_deinit(&replay.parts);
    version_vector_deinit(&replay.position.cursor);
    buffer_deinit(&replay.accounted);
    buffer_deinit(&replay.cursor);
    cursor_file_close(&replay.cursor_file);
    output_deinit(&replay.output);
    event_json_deinit(&replay.json);
    buffer_deinit(&replay.attributes);
    buffer_deinit(&replay.numbered);
    return status;
}
