// The marks use only the keys that `weir import` has accepted in marks since 0.2.0, so that any
// version imports a single file.

#include "client-cli/archive/archive_file.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/dots.h"
#include "client-cli/common/gone_notices.h"
#include "client-cli/common/views.h"
#include "proto/model/reading/resume_cursor.h"
#include "proto/model/removal/accounted.h"
#include "proto/text/calendar.h"
#include "proto/text/json_members.h"
#include "proto/text/json_writer.h"

#define GONE_HEAD "{\"mark\":\"gone\""
#define EARLIER_HEAD "{\"mark\":\"earlier\""
#define TAKEOVER_HEAD "{\"mark\":\"takeover\""
#define KEEP_MARKS " (an edit must keep the marks byte for byte)"
#define REPEATED_HEAD GONE_HEAD ",\"type\":\"repeated\""

enum { DATE_LENGTH = 10, FOLDER_LENGTH = sizeof ARCHIVE_FOLDER_PREFIX - 1 + DATE_LENGTH };

static void format_folder(uint32_t day, char out[FOLDER_LENGTH + 1])
{
    char timestamp[TIMESTAMP_TEXT_LENGTH + 1];
    timestamp_format(day * ARCHIVE_DAY_MS, timestamp);
    snprintf(out, FOLDER_LENGTH + 1, ARCHIVE_FOLDER_PREFIX "%.*s", DATE_LENGTH, timestamp);
}

static bool parse_folder(struct bytes text, uint32_t *day_out)
{
    char timestamp[] = "0000-00-00T00:00:00.000Z";
    uint64_t ms;
    if (!bytes_skip_prefix(&text, ARCHIVE_FOLDER_PREFIX) || text.length != DATE_LENGTH) {
        return false;
    }
    memcpy(timestamp, text.data, DATE_LENGTH);
    if (!timestamp_parse(bytes_of(timestamp, TIMESTAMP_TEXT_LENGTH), &ms)) {
        return false;
    }
    *day_out = (uint32_t)(ms / ARCHIVE_DAY_MS);
    return true;
}

void archive_name_format(struct archive_name name, char key_out[ARCHIVE_KEY_SIZE])
{
    char folder[FOLDER_LENGTH + 1];
    if (name.number == 0) {
        snprintf(key_out, ARCHIVE_KEY_SIZE, "_start");
        return;
    }
    format_folder(name.day, folder);
    snprintf(key_out, ARCHIVE_KEY_SIZE, "%s/%010" PRIu64 ".json.gz", folder, name.number);
}

bool archive_name_parse(const char *key, struct archive_name *name_out)
{
    char again[ARCHIVE_KEY_SIZE];
    if (strlen(key) != FOLDER_LENGTH + strlen("/0000000123.json.gz") ||
        !parse_folder(bytes_of(key, FOLDER_LENGTH), &name_out->day)) {
        return false;
    }
    name_out->number = strtoull(key + FOLDER_LENGTH + 1, NULL, 10);
    archive_name_format(*name_out, again);
    return strcmp(key, again) == 0;
}

void archive_file_deinit(struct archive_file *file)
{
    version_vector_deinit(&file->first);
    version_vector_deinit(&file->last);
    version_vector_deinit(&file->takeover.seals);
}

struct bytes archive_take_line(struct bytes *lines)
{
    if (lines->length == 0) {
        return *lines;
    }
    const uint8_t *end = memchr(lines->data, '\n', lines->length);
    assert(end);
    struct bytes line = bytes_of(lines->data, (size_t)(end - lines->data));
    *lines = bytes_of(end + 1, lines->length - line.length - 1);
    return line;
}

static void skip_blank_lines(struct bytes *lines)
{
    for (struct bytes rest = *lines;
         rest.length > 0 && export_line_is_blank(archive_take_line(&rest));) {
        *lines = rest;
    }
}

// Takes the first line that is not blank, and the blank lines around it.
static struct bytes take_first_mark(struct bytes *lines)
{
    skip_blank_lines(lines);
    struct bytes line = archive_take_line(lines);
    skip_blank_lines(lines);
    return line;
}

static struct bytes take_last_line(struct bytes *lines)
{
    if (lines->length == 0) {
        return *lines;
    }
    const uint8_t *before = memrchr(lines->data, '\n', lines->length - 1);
    size_t start = before ? (size_t)(before - lines->data) + 1 : 0;
    struct bytes line = bytes_of(lines->data + start, lines->length - 1 - start);
    lines->length = start;
    return line;
}

static struct bytes take_last_mark(struct bytes *lines)
{
    struct bytes line;
    do {
        line = take_last_line(lines);
    } while (lines->length > 0 && export_line_is_blank(line));
    return line;
}

static struct bytes take_bytes(struct bytes *rest, size_t length)
{
    struct bytes taken = bytes_of(rest->data, length);
    *rest = bytes_of(rest->data + length, rest->length - length);
    return taken;
}

static int parse_cursor(struct bytes text, struct version_vector *out, struct reason *reason)
{
    struct reason why = {0};
    version_vector_clear(out);
    int err = resume_cursor_parse(text, out, NULL, &why);
    if (err == ERR_MEMORY) {
        return reason_set(reason, err, "%s", err_text(err));
    }
    return err == 0 ? 0 : reason_set(reason, ERR_CORRUPT, "a cursor is not valid: %s", why.text);
}

static void copy_text(char *to, size_t size, struct bytes text)
{
    size_t length = text.length < size ? text.length : 0;
    memcpy(to, text.data, length);
    to[length] = '\0';
}

static int take_takeover_member(void *context, struct bytes name, struct bytes value)
{
    struct archive_takeover *takeover = context;
    if (bytes_equal(name, bytes_of_text("cluster"))) {
        copy_text(takeover->cluster, sizeof takeover->cluster, value);
    } else if (bytes_equal(name, bytes_of_text("at"))) {
        copy_text(takeover->key, sizeof takeover->key, value);
    } else if (bytes_equal(name, bytes_of_text("cursor"))) {
        version_vector_clear(&takeover->seals);
        return version_vector_parse(value, &takeover->seals, NULL);
    }
    return 0;
}

static void clear_takeover(struct archive_takeover *takeover)
{
    takeover->cluster[0] = takeover->key[0] = '\0';
    version_vector_clear(&takeover->seals);
}

int archive_takeover_read(struct bytes line, struct archive_takeover *takeover)
{
    struct archive_name name;
    struct reason ignored;
    clear_takeover(takeover);
    int err = json_members_read(line, take_takeover_member, takeover, &ignored);
    if (err == ERR_MEMORY) {
        return err;
    }
    bool is_whole = err == 0 && strlen(takeover->cluster) == sizeof takeover->cluster - 1 &&
                    archive_name_parse(takeover->key, &name);
    return is_whole ? 0 : ERR_CORRUPT;
}

int archive_append_takeover(struct buffer *out, const char *cluster, const char *seals,
                            struct archive_name name)
{
    char key[ARCHIVE_KEY_SIZE];
    struct json_writer to = {.out = out};
    archive_name_format(name, key);
    json_write_field(&to, TAKEOVER_HEAD ",\"cluster\":", bytes_of_text(cluster));
    json_write_field(&to, ",\"cursor\":", bytes_of_text(seals));
    json_write_field(&to, ",\"at\":", bytes_of_text(key));
    json_write(&to, "}\n");
    return to.err;
}

// Takes these marks off the front of the body, and checks all of them.
static int parse_takeovers(struct archive_file *file, struct reason *reason)
{
    struct bytes rest = file->body;
    while (bytes_skip_prefix(&rest, TAKEOVER_HEAD)) {
        (void)archive_take_line(&rest);
    }
    file->takeovers = take_bytes(&file->body, file->body.length - rest.length);
    clear_takeover(&file->takeover);
    for (struct bytes lines = file->takeovers; lines.length > 0;) {
        int err = archive_takeover_read(take_last_line(&lines), &file->takeover);
        if (err != 0) {
            return reason_set(reason, err, "%s",
                              err == ERR_MEMORY ? err_text(err)
                                                : "a takeover mark is not valid" KEEP_MARKS);
        }
    }
    return 0;
}

int archive_file_parse(struct archive_file *file, struct bytes text, struct reason *reason)
{
    struct bytes cluster;
    struct bytes id;
    struct bytes folder;
    if (text.length == 0 || text.data[text.length - 1] != '\n' ||
        export_mark_read(take_first_mark(&text), &cluster) != EXPORT_MARK_BEGIN ||
        cluster.length != sizeof file->cluster - 1) {
        return reason_set(reason, ERR_CORRUPT,
                          "it does not begin with the mark of an export" KEEP_MARKS);
    }
    memcpy(file->cluster, cluster.data, cluster.length);
    file->cluster[cluster.length] = '\0';
    file->patterns = take_bytes(&text, export_marks_patterns(text));
    file->reads = take_bytes(&text, export_marks_reads(text));
    if ((file->patterns.length == 0) == (file->reads.length == 0) ||
        export_mark_read(take_first_mark(&text), &id) != EXPORT_MARK_ARCHIVE ||
        id.length != sizeof file->id - 1 ||
        export_mark_read(take_first_mark(&text), &file->first_text) != EXPORT_MARK_CURSOR) {
        return reason_set(reason, ERR_CORRUPT, "a mark at its start is missing" KEEP_MARKS);
    }
    if (export_mark_read(take_last_mark(&text), &file->last_text) != EXPORT_MARK_END ||
        export_mark_read(take_last_mark(&text), &folder) != EXPORT_MARK_NEXT ||
        !parse_folder(folder, &file->next_day)) {
        return reason_set(reason, ERR_CORRUPT, "a mark at its end is missing" KEEP_MARKS);
    }
    memcpy(file->id, id.data, id.length);
    file->id[id.length] = '\0';
    file->body = text;
    int err = parse_takeovers(file, reason);
    if (err != 0) {
        return err;
    }
    err = parse_cursor(file->first_text, &file->first, reason);
    return err != 0 ? err : parse_cursor(file->last_text, &file->last, reason);
}

struct archive_options archive_file_options(const struct archive_file *file)
{
    struct archive_options options = {"no -n"};
    size_t length = 0;
    for (struct bytes lines = file->patterns; lines.length > 0 && length < sizeof options.text;) {
        struct archive_mark mark;
        if (archive_mark_read(archive_take_line(&lines), &mark) &&
            strcmp(mark.pattern, DOTS_MATCHED_MARK) != 0) {
            length += (size_t)snprintf(options.text + length, sizeof options.text - length,
                                       "%s-n '%s'", length > 0 ? " " : "", mark.pattern);
        }
    }
    return options;
}

int archive_file_append_end(struct buffer *out, uint32_t next_day, const char *cursor)
{
    char folder[FOLDER_LENGTH + 1];
    format_folder(next_day, folder);
    int err = export_mark_append(out, EXPORT_MARK_NEXT, folder);
    return err != 0 ? err : export_mark_append(out, EXPORT_MARK_END, cursor);
}

static int append_notice(struct buffer *out, const struct weir_gone *gone, const char *start)
{
    struct buffer detail = {0};
    struct json_writer to = {.out = out, .err = gone_append_text(&detail, gone)};
    json_write(&to, start ? EARLIER_HEAD : GONE_HEAD);
    if (start) {
        json_write_field(&to, ",\"cursor\":", bytes_of_text(start));
    }
    if (!gone->has_others) {
        json_write_field(&to, ",\"pattern\":", bytes_from(gone->names));
    }
    json_write_field(&to, ",\"at\":", bytes_of_text(gone->up_to));
    json_write_field(&to, ",\"detail\":", buffer_bytes(&detail));
    json_write(&to, "}\n");
    buffer_deinit(&detail);
    return to.err;
}

int archive_append_gone(struct buffer *out, const struct weir_gone *gone)
{
    return append_notice(out, gone, NULL);
}

int archive_append_earlier(struct buffer *out, const struct weir_gone *gone, const char *start)
{
    assert(start);
    return append_notice(out, gone, start);
}

static int take_member(void *context, struct bytes name, struct bytes value)
{
    struct archive_mark *mark = context;
    if (bytes_equal(name, bytes_of_text("mark"))) {
        mark->is_gone = bytes_equal(value, bytes_of_text("gone"));
        mark->is_earlier = bytes_equal(value, bytes_of_text("earlier"));
    } else if (bytes_equal(name, bytes_of_text("cursor"))) {
        copy_text(mark->cursor, sizeof mark->cursor, value);
    } else if (bytes_equal(name, bytes_of_text("type"))) {
        mark->is_repeated = bytes_equal(value, bytes_of_text("repeated"));
    } else if (bytes_equal(name, bytes_of_text("pattern"))) {
        copy_text(mark->pattern, sizeof mark->pattern, value);
    } else if (bytes_equal(name, bytes_of_text("at"))) {
        copy_text(mark->at, sizeof mark->at, value);
    } else if (bytes_equal(name, bytes_of_text("detail"))) {
        copy_text(mark->detail, sizeof mark->detail, value);
    }
    return 0;
}

bool archive_mark_read(struct bytes line, struct archive_mark *mark_out)
{
    struct bytes rest = line;
    struct reason reason;
    if (!bytes_skip_prefix(&rest, "{\"mark\":")) {
        return false;
    }
    *mark_out = (struct archive_mark){0};
    return json_members_read(line, take_member, mark_out, &reason) == 0;
}

static void cut_text(char *text, size_t size, const struct version_vector *seals)
{
    struct buffer bound = {0};
    struct buffer cut = {0};
    bool was_covered;
    if (version_vector_format(seals, &bound) == 0 &&
        resume_cursor_cut(bytes_of_text(text), buffer_bytes(&bound), &cut, &was_covered) == 0) {
        copy_text(text, size, buffer_bytes(&cut));
    }
    buffer_deinit(&bound);
    buffer_deinit(&cut);
}

bool archive_mark_cut(struct archive_mark *mark, const struct version_vector *seals)
{
    bool names_events = strlen(mark->at) > strlen("@");
    cut_text(mark->at, sizeof mark->at, seals);
    cut_text(mark->cursor, sizeof mark->cursor, seals);
    return !names_events || strlen(mark->at) > strlen("@");
}

bool archive_mark_is_passed(const struct archive_mark *mark, const struct version_vector *cursor)
{
    struct version_vector up_to = {0};
    struct reason reason;
    bool is_passed = version_vector_parse(bytes_of_text(mark->at), &up_to, &reason) == 0 &&
                     up_to.count > 0 && version_vector_includes(cursor, &up_to);
    version_vector_deinit(&up_to);
    return is_passed;
}

bool archive_mark_is_accounted(const struct archive_mark *mark, struct bytes accounted)
{
    struct version_vector start = {0};
    struct buffer removals = {0};
    struct reason reason;
    bool is_accounted =
        resume_cursor_parse(bytes_of_text(mark->cursor), &start, &removals, &reason) == 0 &&
        accounted_includes(accounted, buffer_bytes(&removals));
    version_vector_deinit(&start);
    buffer_deinit(&removals);
    return is_accounted;
}

int archive_repeat_gone(struct buffer *out, struct bytes lines, struct bytes cursor)
{
    struct version_vector vector = {0};
    struct reason reason;
    int err = parse_cursor(cursor, &vector, &reason);
    while (err == 0 && lines.length > 0) {
        struct archive_mark mark;
        struct bytes line = archive_take_line(&lines);
        struct bytes rest = bytes_of(line.data, line.length + 1);
        if ((bytes_skip_prefix(&rest, REPEATED_HEAD) || bytes_skip_prefix(&rest, GONE_HEAD) ||
             bytes_skip_prefix(&rest, EARLIER_HEAD)) &&
            archive_mark_read(line, &mark) && strlen(mark.at) > strlen("@") &&
            !archive_mark_is_passed(&mark, &vector)) {
            err = buffer_append(out, bytes_of_text(mark.is_earlier ? EARLIER_HEAD : REPEATED_HEAD));
            err = err != 0 ? err : buffer_append(out, rest);
        }
    }
    version_vector_deinit(&vector);
    return err;
}

int archive_cut_gone(struct buffer *out, struct bytes lines, const struct version_vector *seals)
{
    struct json_writer to = {.out = out};
    while (lines.length > 0) {
        struct archive_mark mark;
        if (!archive_mark_read(archive_take_line(&lines), &mark) ||
            !archive_mark_cut(&mark, seals)) {
            continue;
        }
        json_write(&to, mark.is_earlier ? EARLIER_HEAD : REPEATED_HEAD);
        if (mark.is_earlier) {
            json_write_field(&to, ",\"cursor\":", bytes_of_text(mark.cursor));
        }
        if (mark.pattern[0]) {
            json_write_field(&to, ",\"pattern\":", bytes_of_text(mark.pattern));
        }
        json_write_field(&to, ",\"at\":", bytes_of_text(mark.at));
        json_write_field(&to, ",\"detail\":", bytes_of_text(mark.detail));
        json_write(&to, "}\n");
    }
    return to.err;
}

bool archive_line_read(struct bytes line, struct archive_line *line_out)
{
    if (!bytes_skip_prefix(&line, "{\"id\":\"") || line.length < EVENT_ID_TEXT_LENGTH ||
        event_id_parse(take_bytes(&line, EVENT_ID_TEXT_LENGTH), &line_out->id, NULL) != 0 ||
        !bytes_skip_prefix(&line, "\",\"namespace\":\"")) {
        return false;
    }
    const uint8_t *quote = memchr(line.data, '"', line.length);
    if (!quote) {
        return false;
    }
    line_out->name = take_bytes(&line, (size_t)(quote - line.data));
    if (memchr(line_out->name.data, '\\', line_out->name.length) ||
        !bytes_skip_prefix(&line, "\",\"timestamp\":\"") || line.length < TIMESTAMP_TEXT_LENGTH) {
        return false;
    }
    line_out->timestamp = take_bytes(&line, TIMESTAMP_TEXT_LENGTH);
    const uint8_t *time = line_out->timestamp.data; // other forms do not sort like their times
    return time[DATE_LENGTH] == 'T' && time[TIMESTAMP_TEXT_LENGTH - 1] == 'Z' &&
           bytes_skip_prefix(&line, "\",");
}
