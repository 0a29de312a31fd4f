// JSON output is the archive's own line. Other lines are only parsed if their event is wanted.

#include <inttypes.h>
#include <stdio.h>

#include "client-cli/archive/archive_erasures.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/views.h"
#include "client-cli/consume/replay_state.h"
#include "proto/model/numbered/numbered.h"
#include "proto/model/removal/ttl.h"
#include "proto/text/parse.h"

enum { CURSOR_FILE_PERIOD_MS = 100 };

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
    return saves ? replay_save_position(replay) : 0;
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

static bool misses_events(const struct replay *replay, struct archive_mark *mark)
{
    return globs_may_select(&replay->wanted, mark->pattern) &&
           (!replay->seals || archive_mark_cut(mark, replay->seals)) &&
           !archive_mark_is_passed(mark, &replay->position.cursor);
}

static int on_mark(struct replay *replay, struct bytes line)
{
    struct archive_mark mark;
    bool concerns_us =
        archive_is_new_gone(&replay->archive, line, &mark) && misses_events(replay, &mark);
    return concerns_us ? tell_gone(replay, mark.detail, " (before they were archived)") : 0;
}

// A new archive is not told of earlier removals, but a reader with an older cursor has missed them.
static int tell_earlier(struct replay *replay)
{
    int outcome = 0;
    for (struct bytes lines = replay->archive.file.body; outcome == 0 && lines.length > 0;) {
        struct archive_mark mark;
        if (archive_mark_read(archive_take_line(&lines), &mark) && mark.is_earlier &&
            misses_events(replay, &mark) &&
            !archive_mark_is_accounted(&mark, buffer_bytes(&replay->accounted))) {
            outcome =
                tell_gone(replay, mark.detail,
                          " (before the archive began; this reader may have been told already)");
        }
    }
    return outcome;
}

int replay_fail_at_line(struct replay *replay, struct bytes line, const char *text)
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
        return outcome > 0 ? outcome : replay_fail_at_line(replay, line, reason.text);
    }
    if (event_id_is_none(json->id) || !json->name.data || !json->timestamp.data) {
        return replay_fail_at_line(replay, line,
                                   "an event needs an id, a namespace and a timestamp");
    }
    if (timestamp_parse(json->timestamp, timestamp_ms_out)) {
        return 0;
    }
    char text[64]; // a script may have written it in another form
    snprintf(text, sizeof text, "%.*s", (int)json->timestamp.length,
             (const char *)json->timestamp.data);
    return parse_timestamp_ms(text, timestamp_ms_out)
               ? 0
               : replay_fail_at_line(replay, line, "the timestamp is not RFC 3339 with a zone");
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
    struct weir_event event = {
        .id = id_to(json->id),
        .parent = id_to(json->parent),
        .timestamp_ms = timestamp_ms,
        .name = bytes_to(json->name),
        .data = bytes_to(json->data),
        .number = json->number,
    };
    int err = encode_attributes(replay, &event);
    if (err != 0 || !attribute_matches_all(replay->matches, replay->matches_count,
                                           bytes_from(event.attributes))) {
        return err;
    }
    replay->printed++;
    return print_event(&replay->output, replay->options.format, &event);
}

static bool copies_lines(const struct replay *replay)
{
    return replay->options.format == FORMAT_JSON && !replay->output.is_terminal &&
           replay->matches_count == 0;
}

// The events are gone for this reader, so it is told as of any other loss, but only once.
static int skip_erased(struct replay *replay)
{
    if (replay->has_told_erased) {
        return 0;
    }
    replay->has_told_erased = true;
    return tell_gone(replay, "events that `weir rm' has erased are gone from this replay",
                     " (--with-removed prints them)");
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
    if (version_vector_covers(&replay->position.cursor, head.id) ||
        (replay->seals && !version_vector_covers(replay->seals, head.id))) {
        return 0;
    }
    int err = 0;
    bool prints =
        globs_select(&replay->wanted, head.name) &&
        (is_usual ? memcmp(head.timestamp.data, replay->time_min, TIMESTAMP_TEXT_LENGTH) >= 0
                  : timestamp_ms >= replay->options.subscribe.time_min_ms);
    const struct exported_event event = {head.name, head.id, head.timestamp, replay->file_part};
    if (prints && erased_set_has(&replay->erased, &event)) {
        err = skip_erased(replay);
        if (err != 0) {
            return err;
        }
    } else if (prints && is_usual && copies_lines(replay)) {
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
        err = version_vector_raise(&replay->position.cursor, head.id.actor, head.id.counter);
    }
    return check_memory(replay, err);
}

// A replay without a position does not miss the oldest files, only those between others.
static int tell_missing_files(struct replay *replay, size_t part)
{
    bool are_missing = !archive_parts_has_reached(&replay->parts, &replay->position, part,
                                                  &replay->archive.file.first);
    int err = replay->has_position ? 0 : archive_follows_gap(&replay->archive, &are_missing);
    if (err != 0 || !are_missing) {
        return err;
    }
    return tell_gone(replay, "the files before it are missing",
                     ", so events may be gone: they have expired or were deleted");
}

static const struct version_vector *seals_of(const struct replay *replay, size_t part)
{
    return part > replay->position.part ? &replay->parts.list[part].seals : NULL;
}

// Brings the position to the first cursor of the file, which counts in this part.
static int reach_file(struct replay *replay, size_t part)
{
    struct archive_file *file = &replay->archive.file;
    if (!replay->has_position) {
        replay->position.part = part;
    }
    int outcome =
        replay_enter_part(replay, part, NULL); // the file of that takeover may have expired
    replay->seals = seals_of(replay, part);
    if (outcome == 0) {
        outcome = tell_missing_files(replay, part);
    }
    if (outcome == 0 && replay->is_from_cursor) {
        outcome = tell_earlier(replay);
        replay->is_from_cursor = false;
    }
    if (outcome != 0) {
        return outcome;
    }
    if (replay->seals) {
        version_vector_cut(&file->first, replay->seals);
    }
    return replay->has_position
               ? check_memory(replay, version_vector_merge(&replay->position.cursor, &file->first))
               : replay_advance_to(replay, file->first_text);
}

static int print_file(struct replay *replay)
{
    const struct archive_file *file = &replay->archive.file;
    struct archive_place place;
    replay->file_part = archive_file_part(file);
    int outcome = archive_parts_place(&replay->parts, &place);
    if (outcome == 0) {
        outcome = reach_file(replay, place.first);
    }
    if (outcome == 0 && place.last != place.first) {
        archive_fail(&replay->archive, 0, "%s/%s: a restored cluster took the archive over here%s",
                     location_of(replay), replay->archive.key,
                     replay->seals ? "; this replay leaves out any events that the restore has lost"
                                   : "");
        outcome = replay_enter_part(replay, place.last, &file->first);
        replay->seals = seals_of(replay, place.last);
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
        outcome = replay_advance_to(replay, file->last_text);
    }
    return outcome != 0 ? outcome : flush_output(replay);
}

int replay_print_files(struct replay *replay)
{
    int outcome = replay->has_position ? archive_parts_seek(&replay->parts, &replay->position) : 0;
    if (outcome == 0 && !replay->includes_erased) {
        outcome = archive_load_erasures(&replay->archive, &replay->erased);
    }
    while (outcome == 0 && (outcome = archive_read_next(&replay->archive)) == 0) {
        outcome = print_file(replay);
        replay->seals = NULL;
    }
    outcome = outcome == ARCHIVE_END ? 0 : outcome;
    if (outcome == ERR_IO && replay->output.buffer.length > 0) {
        return outcome; // of the output, and reported
    }
    int flushed = flush_output(replay);
    if (flushed == 0 && replay->printed > 0) {
        flushed = replay_save_position(replay);
    }
    progress_clear(&replay->archive.progress);
    return outcome < 0 || flushed == 0 ? outcome : flushed;
}
