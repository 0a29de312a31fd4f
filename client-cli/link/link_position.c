// Any holder of the link's token can write a position, so every member is checked when it is read.

#include "client-cli/link/link_position.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base/utf8.h"
#include "proto/text/json_members.h"

struct position_reader {
    struct link_position *position;
    struct buffer patterns;
    struct reason *reason;
};

void link_position_deinit(struct link_position *position)
{
    free(position->cursor);
    free(position->patterns);
    *position = (struct link_position){0};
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

static int read_member(void *context, struct bytes name, struct bytes value)
{
    struct position_reader *reader = context;
    struct link_position *position = reader->position;
    if (bytes_equal(name, bytes_of_text("cursor"))) {
        free(position->cursor);
        position->cursor = strndup((const char *)value.data, value.length);
        return position->cursor ? 0 : ERR_MEMORY;
    }
    if (bytes_equal(name, bytes_of_text("patterns"))) {
        return append_line(&reader->patterns, value);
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
    return 0;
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
    int err = json_members_read(data, read_member, &reader, reason);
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

void link_position_write(const struct link_position *position, struct json_writer *to)
{
    json_write_field(to, "\"source\":", bytes_of_text(position->source));
    json_write_field(to, ",\"cursor\":", bytes_of_text(position->cursor));
    json_write(to, ",\"patterns\":[");
    for (const char *line = position->patterns; *line;) {
        size_t length = strcspn(line, "\n");
        json_write_field(to, line == position->patterns ? "" : ",", bytes_of(line, length));
        line += length + 1;
    }
    json_write(to, "]");
    json_write_field(to, ",\"into\":", bytes_of_text(position->into));
    json_write_field(to, ",\"run\":", bytes_of_text(position->run));
    if (position->stuck[0]) {
        json_write_field(to, ",\"stuck\":", bytes_of_text(position->stuck));
    }
    if (position->partial[0]) {
        json_write_field(to, ",\"partial\":", bytes_of_text(position->partial));
    }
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
