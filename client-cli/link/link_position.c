// Any holder of the link's token can write a position, so every member is checked when it is read.
//
// Version 1.0.0 ignores the members that it does not know, so it would copy the events in `earlier`
// again. While the link is catching up, the position therefore has an extra pattern, at which that
// version stops. Its `cursor` is then the former one, and `older_cursor` has the real one.

#include "client-cli/link/link_position.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client-cli/common/dots.h"
#include "proto/base/link_folder.h"
#include "proto/base/message.h"
#include "proto/base/utf8.h"
#include "proto/text/json_members.h"
#include "proto/text/parse.h"

#define CATCHING_UP_PATTERN "(older events, which need a newer weir)"

struct position_reader {
    struct link_position *position;
    struct buffer patterns;
    struct reason *reason;
};

void link_position_deinit(struct link_position *position)
{
    free(position->cursor);
    free(position->patterns);
    link_coverage_deinit(&position->earlier);
    link_history_deinit(&position->history);
    *position = (struct link_position){0};
}

void link_position_set_dots(struct link_position *position, enum dot_rule dots)
{
    position->dots = position->earlier.dots = dots;
}

bool link_position_skips_dots(const struct link_position *position)
{
    for (const char *line = position->patterns; *line;) {
        size_t length = strcspn(line, "\n");
        if (glob_pattern_skips_dots(bytes_of(line, length), position->dots)) {
            return true;
        }
        line += length + 1;
    }
    return false;
}

static int append_line(struct buffer *lines, struct bytes text)
{
    int err = buffer_append(lines, text);
    return err != 0 ? err : buffer_append(lines, bytes_of_text("\n"));
}

static int read_text(struct bytes value, char *out, size_t size, struct reason *reason)
{
    if (value.length >= size) {
        return reason_set(reason, ERR_INVALID, "one of its texts is too long");
    }
    memcpy(out, value.data, value.length);
    out[value.length] = '\0';
    return 0;
}

static int read_number(struct bytes value, uint64_t *out, struct reason *reason)
{
    char text[sizeof "18446744073709551615"];
    bool is_valid =
        read_text(value, text, sizeof text, NULL) == 0 && parse_number(text, 0, UINT64_MAX, out);
    return is_valid ? 0 : reason_set(reason, ERR_INVALID, "one of its numbers is not valid");
}

// The value is a cursor, a space and a pattern.
static int read_earlier(struct bytes value, struct link_coverage *earlier, struct reason *reason)
{
    const uint8_t *space = value.length > 0 ? memchr(value.data, ' ', value.length) : NULL;
    if (!space) {
        return reason_set(reason, ERR_INVALID, "an earlier cursor lacks its pattern");
    }
    size_t length = (size_t)(space - value.data);
    return link_coverage_add(earlier, bytes_of(space + 1, value.length - length - 1),
                             bytes_of(value.data, length), reason);
}

static int read_report_member(struct link_report *report, struct bytes name, struct bytes value,
                              struct reason *reason)
{
    struct link_renumbering *renumbering = &report->renumbering;
    if (bytes_equal(name, bytes_of_text("skipped"))) {
        return read_number(value, &report->skipped, reason);
    }
    if (bytes_equal(name, bytes_of_text("missed"))) {
        return read_number(value, &report->missed, reason);
    }
    if (bytes_equal(name, bytes_of_text("splits"))) {
        return read_number(value, &report->splits, reason);
    }
    if (bytes_equal(name, bytes_of_text("renumbered"))) {
        return read_text(value, renumbering->name, sizeof renumbering->name, reason);
    }
    if (bytes_equal(name, bytes_of_text("renumbered_from"))) {
        return read_number(value, &renumbering->from, reason);
    }
    if (bytes_equal(name, bytes_of_text("renumbered_to"))) {
        return read_number(value, &renumbering->to, reason);
    }
    if (bytes_equal(name, bytes_of_text("unmatched"))) {
        report->is_unmatched = bytes_equal(value, bytes_of_text("true"));
    }
    return 0;
}

// The rule is read first, because `earlier` needs it.
static int read_dots(void *context, struct bytes name, struct bytes value)
{
    if (bytes_equal(name, bytes_of_text("patterns")) &&
        bytes_equal(value, bytes_of_text(DOTS_MATCHED_MARK))) {
        link_position_set_dots(context, DOTS_MATCHED);
    }
    return 0;
}

static int read_member(void *context, struct bytes name, struct bytes value)
{
    struct position_reader *reader = context;
    struct link_position *position = reader->position;
    bool is_older = bytes_equal(name, bytes_of_text("older_cursor"));
    if (is_older || (bytes_equal(name, bytes_of_text("cursor")) && !position->is_catching_up)) {
        position->is_catching_up = is_older;
        free(position->cursor);
        position->cursor = strndup((const char *)value.data, value.length);
        return position->cursor ? 0 : ERR_MEMORY;
    }
    if (bytes_equal(name, bytes_of_text("patterns"))) {
        bool is_real = !bytes_equal(value, bytes_of_text(CATCHING_UP_PATTERN)) &&
                       !bytes_equal(value, bytes_of_text(DOTS_MATCHED_MARK));
        return is_real ? append_line(&reader->patterns, value) : 0;
    }
    if (bytes_equal(name, bytes_of_text("earlier"))) {
        return read_earlier(value, &position->earlier, reader->reason);
    }
    if (bytes_equal(name, bytes_of_text("former_sources"))) {
        return link_history_read(&position->history, value, reader->reason);
    }
    if (bytes_equal(name, bytes_of_text("source"))) {
        return read_text(value, position->source, sizeof position->source, reader->reason);
    }
    if (bytes_equal(name, bytes_of_text("into"))) {
        return read_text(value, position->into, sizeof position->into, reader->reason);
    }
    if (bytes_equal(name, bytes_of_text("run"))) {
        return read_text(value, position->run, sizeof position->run, reader->reason);
    }
    if (bytes_equal(name, bytes_of_text("stuck"))) {
        return read_text(value, position->stuck, sizeof position->stuck, reader->reason);
    }
    if (bytes_equal(name, bytes_of_text("partial"))) {
        return read_text(value, position->partial, sizeof position->partial, reader->reason);
    }
    if (bytes_equal(name, bytes_of_text("heartbeat_ms"))) {
        return read_number(value, &position->heartbeat_ms, reader->reason);
    }
    if (bytes_equal(name, bytes_of_text("skipped_in_row"))) {
        return read_number(value, &position->skipped_in_row, reader->reason);
    }
    if (bytes_equal(name, bytes_of_text("skipping_ms"))) {
        return read_number(value, &position->skipping_ms, reader->reason);
    }
    if (bytes_equal(name, bytes_of_text("skip_reason"))) {
        return read_text(value, position->skip_reason, sizeof position->skip_reason,
                         reader->reason);
    }
    return read_report_member(&position->report, name, value, reader->reason);
}

// Turns the buffer into a C string. NULL without memory.
static char *steal_text(struct buffer *buffer)
{
    if (buffer_append(buffer, bytes_of("", 1)) != 0) {
        buffer_deinit(buffer);
        return NULL;
    }
    return (char *)buffer->data;
}

int link_position_parse(struct bytes data, struct link_position *position, struct reason *reason)
{
    assert(!position->cursor && !position->patterns);
    struct position_reader reader = {.position = position, .reason = reason};
    position->heartbeat_ms = LINK_HEARTBEAT_MS_DEFAULT;
    int err = json_members_read(data, read_dots, position, reason);
    if (err == 0) {
        err = json_members_read(data, read_member, &reader, reason);
    }
    position->patterns = steal_text(&reader.patterns);
    if (err != 0 || !position->patterns) {
        return err != 0 ? err : ERR_MEMORY;
    }
    if (!position->source[0] || !position->cursor || !position->patterns[0]) {
        return reason_set(reason, ERR_INVALID, "it lacks the source, the cursor or the patterns");
    }
    struct weir_reason why = {0};
    err = weir_cursor_check(position->cursor, &why);
    return err == 0 ? 0 : reason_set(reason, err, "its cursor is not valid: %s", why.text);
}

static void write_report(const struct link_report *report, struct json_writer *to)
{
    const struct link_renumbering *renumbering = &report->renumbering;
    json_write_format(to, ",\"skipped\":%" PRIu64 ",\"missed\":%" PRIu64, report->skipped,
                      report->missed);
    if (report->splits > 0) {
        json_write_format(to, ",\"splits\":%" PRIu64, report->splits);
    }
    if (report->is_unmatched) {
        json_write(to, ",\"unmatched\":true");
    }
    if (renumbering->name[0]) {
        json_write_field(to, ",\"renumbered\":", bytes_of_text(renumbering->name));
        json_write_format(to, ",\"renumbered_from\":%" PRIu64 ",\"renumbered_to\":%" PRIu64,
                          renumbering->from, renumbering->to);
    }
}

static void write_members(const struct link_position *position, const char *former_cursor,
                          bool marks_dots, struct json_writer *to)
{
    json_write_field(to, "\"source\":", bytes_of_text(position->source));
    json_write_field(
        to, ",\"cursor\":", bytes_of_text(former_cursor ? former_cursor : position->cursor));
    json_write(to,
               former_cursor ? ",\"patterns\":[\"" CATCHING_UP_PATTERN "\"," : ",\"patterns\":[");
    for (const char *line = position->patterns; *line;) {
        size_t length = strcspn(line, "\n");
        json_write_field(to, line == position->patterns ? "" : ",", bytes_of(line, length));
        line += length + 1;
    }
    json_write(to, marks_dots ? ",\"" DOTS_MATCHED_MARK "\"]" : "]");
    json_write_field(to, ",\"into\":", bytes_of_text(position->into));
    json_write_field(to, ",\"run\":", bytes_of_text(position->run));
    if (position->stuck[0]) {
        json_write_field(to, ",\"stuck\":", bytes_of_text(position->stuck));
    }
    if (position->partial[0]) {
        json_write_field(to, ",\"partial\":", bytes_of_text(position->partial));
    }
    write_report(&position->report, to);
    if (position->skipped_in_row > 0) {
        json_write_format(to, ",\"skipped_in_row\":%" PRIu64 ",\"skipping_ms\":%" PRIu64,
                          position->skipped_in_row, position->skipping_ms);
        json_write_field(to, ",\"skip_reason\":", bytes_of_text(position->skip_reason));
    }
}

static void write_earlier(const struct link_coverage *earlier, struct json_writer *to)
{
    struct buffer text = {0};
    for (size_t i = 0; to->err == 0 && i < earlier->count; i++) {
        buffer_clear(&text);
        if (version_vector_format(&earlier->entries[i].cursor, &text) != 0 ||
            buffer_append(&text, bytes_of_text(" ")) != 0 ||
            buffer_append(&text, bytes_of_text(earlier->entries[i].pattern)) != 0) {
            to->err = ERR_MEMORY;
        }
        json_write_field(to, i == 0 ? ",\"earlier\":[" : ",", buffer_bytes(&text));
    }
    json_write(to, earlier->count > 0 ? "]" : "");
    buffer_deinit(&text);
}

void link_position_write(const struct link_position *position, struct json_writer *to)
{
    char *former_cursor = NULL;
    if (link_coverage_raise(&position->earlier, position->cursor, &former_cursor) != 0) {
        to->err = ERR_MEMORY;
    }
    json_write(to, "{");
    write_members(position, former_cursor, position->dots != DOTS_SKIPPED, to);
    if (former_cursor) {
        json_write_field(to, ",\"older_cursor\":", bytes_of_text(position->cursor));
    }
    if (position->heartbeat_ms > 0 && position->heartbeat_ms != LINK_HEARTBEAT_MS_DEFAULT) {
        json_write_format(to, ",\"heartbeat_ms\":%" PRIu64, position->heartbeat_ms);
    }
    write_earlier(&position->earlier, to);
    link_history_write(&position->history, to);
    json_write(to, "}");
    free(former_cursor);
}

void link_position_write_row(const struct link_position *position, struct json_writer *to)
{
    write_members(position, NULL, false, to);
    json_write(to, link_position_skips_dots(position) ? ",\"skips_leading_dots\":true" : "");
    json_write(to, position->is_catching_up ? ",\"catching_up\":true" : "");
}

bool link_position_has_pattern(const struct link_position *position, const char *pattern)
{
    for (const char *line = position->patterns; *line;) {
        size_t length = strcspn(line, "\n");
        if (bytes_equal(bytes_of(line, length), bytes_of_text(pattern))) {
            return true;
        }
        line += length + 1;
    }
    return false;
}

bool link_report_equals(const struct link_report *a, const struct link_report *b)
{
    return a->skipped == b->skipped && a->missed == b->missed && a->splits == b->splits &&
           a->is_unmatched == b->is_unmatched && a->renumbering.from == b->renumbering.from;
}

void link_renumbering_describe(const struct link_renumbering *renumbering,
                               char out[LINK_STUCK_SIZE])
{
    char number[sizeof "number 18446744073709551615"] = "no number";
    if (renumbering->to > 0) {
        snprintf(number, sizeof number, "number %" PRIu64, renumbering->to);
    }
    message_format(out, LINK_STUCK_SIZE,
                   "numbers differ from the source's, first in %s: the copy of number %" PRIu64
                   " has %s",
                   renumbering->name, renumbering->from, number);
}

static int compare_texts(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

char *link_position_join_patterns(const char *const *patterns, size_t count)
{
    assert(count > 0 && count <= PATTERNS_MAX);
    const char *sorted[PATTERNS_MAX];
    memcpy(sorted, patterns, count * sizeof *sorted);
    qsort(sorted, count, sizeof *sorted, compare_texts);
    struct buffer lines = {0};
    for (size_t i = 0; i < count; i++) {
        bool is_repeat = i > 0 && strcmp(sorted[i], sorted[i - 1]) == 0;
        if (!is_repeat && append_line(&lines, bytes_of_text(sorted[i])) != 0) {
            buffer_deinit(&lines);
            return NULL;
        }
    }
    return steal_text(&lines);
}

void link_position_show_patterns(const char *patterns, char out[LINK_PATTERNS_SHOWN_SIZE])
{
    size_t used = 0;
    out[0] = '\0';
    for (const char *line = patterns; *line;) {
        size_t length = strcspn(line, "\n");
        if (used + length + sizeof " '' ..." > LINK_PATTERNS_SHOWN_SIZE) {
            memcpy(out + used, " ...", sizeof " ...");
            break;
        }
        used += (size_t)snprintf(out + used, LINK_PATTERNS_SHOWN_SIZE - used, "%s'%.*s'",
                                 used > 0 ? " " : "", (int)length, line);
        line += length + 1;
    }
    utf8_clean(out);
}
