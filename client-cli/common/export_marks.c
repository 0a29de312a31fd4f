// They are read as they are written, byte for byte: `jq -c' writes them so, too. Only blanks around
// a line are ignored.

#include "client-cli/common/export_marks.h"

#include <assert.h>

#include "client-cli/common/command.h"
#include "client-cli/common/dots.h"
#include "proto/text/json.h"

static const char *const heads[] = {
    [EXPORT_MARK_BEGIN] = "{\"mark\":\"export\",\"cluster\":\"",
    [EXPORT_MARK_PATTERN] = "{\"mark\":\"pattern\",\"pattern\":\"",
    [EXPORT_MARK_READS] = "{\"mark\":\"reads\",\"pattern\":\"",
    [EXPORT_MARK_READS_ALL] = "{\"mark\":\"reads\",\"type\":\"",
    [EXPORT_MARK_RESTORED] = "{\"mark\":\"restored\",\"cluster\":\"",
    [EXPORT_MARK_ARCHIVE] = "{\"mark\":\"archive\",\"detail\":\"",
    [EXPORT_MARK_CURSOR] = "{\"mark\":\"cursor\",\"cursor\":\"",
    [EXPORT_MARK_NEXT] = "{\"mark\":\"next\",\"at\":\"",
    [EXPORT_MARK_END] = "{\"mark\":\"end\",\"cursor\":\"",
};

#define TAIL "\"}"

static bool is_blank(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r';
}

static struct bytes trim_blanks(struct bytes line)
{
    while (line.length > 0 && is_blank(line.data[line.length - 1])) {
        line.length--;
    }
    while (line.length > 0 && is_blank(line.data[0])) {
        line = bytes_of(line.data + 1, line.length - 1);
    }
    return line;
}

bool export_line_is_blank(struct bytes line)
{
    return trim_blanks(line).length == 0;
}

enum export_mark_kind export_mark_read(struct bytes line, struct bytes *value_out)
{
    line = trim_blanks(line);
    for (enum export_mark_kind kind = EXPORT_MARK_BEGIN; kind <= EXPORT_MARK_END; kind++) {
        size_t head = strlen(heads[kind]);
        size_t around = head + strlen(TAIL);
        if (line.length > around && memcmp(line.data, heads[kind], head) == 0 &&
            memcmp(line.data + line.length - strlen(TAIL), TAIL, strlen(TAIL)) == 0) {
            *value_out = bytes_of(line.data + head, line.length - around);
            return kind;
        }
    }
    return EXPORT_MARK_NONE;
}

int export_mark_follow(struct bytes line, const char *cluster, bool *is_whole,
                       struct reason *reason)
{
    struct bytes value;
    enum export_mark_kind kind = export_mark_read(line, &value);
    if (!export_line_is_blank(line)) {
        *is_whole = kind == EXPORT_MARK_END;
    }
    return kind == EXPORT_MARK_BEGIN && !bytes_equal(value, bytes_of_text(cluster))
               ? reason_set(reason, ERR_INVALID,
                            "the export of another cluster begins here: import it on its own")
               : 0;
}

static int append_mark(struct buffer *out, enum export_mark_kind kind, struct bytes value)
{
    int err = buffer_append(out, bytes_of_text(heads[kind]));
    err = err != 0 ? err : json_append_text(out, value);
    return err != 0 ? err : buffer_append(out, bytes_of_text(TAIL "\n"));
}

int export_mark_append(struct buffer *out, enum export_mark_kind kind, const char *value)
{
    return append_mark(out, kind, bytes_of_text(value));
}

int export_marks_append_patterns(struct buffer *out, const char *const *patterns, size_t count,
                                 enum dot_rule dots)
{
    for (size_t i = 0; i < count; i++) {
        int err = export_mark_append(out, EXPORT_MARK_PATTERN, patterns[i]);
        if (err != 0) {
            return err;
        }
    }
    return dots != DOTS_SKIPPED && dots_matter(patterns, count)
               ? export_mark_append(out, EXPORT_MARK_PATTERN, DOTS_MATCHED_MARK)
               : 0;
}

enum dot_rule export_marks_dots(struct bytes patterns)
{
    static const char END[] = "\"" DOTS_MATCHED_MARK TAIL;
    return patterns.length > 0 && memmem(patterns.data, patterns.length, END, strlen(END))
               ? DOTS_MATCHED
               : DOTS_SKIPPED;
}

void export_marks_warn_of_dots(struct bytes marks, const char *const *patterns, size_t count,
                               const struct weir *weir)
{
    if (export_marks_dots(marks) == DOTS_SKIPPED && dots_matter(patterns, count) &&
        dots_of_client(weir) == DOTS_MATCHED) {
        cli_say("this export skips leading dots, as in /files/.env, because it began before "
                "format 5 or with an older weir. To get such names, export to a new location");
    }
}

int export_marks_append_reads(struct buffer *out, const char *reads)
{
    if (!reads) {
        return export_mark_append(out, EXPORT_MARK_READS_ALL, "all");
    }
    while (*reads) {
        size_t length = strcspn(reads, "\n");
        int err = append_mark(out, EXPORT_MARK_READS, bytes_of(reads, length));
        if (err != 0) {
            return err;
        }
        reads += length + (reads[length] == '\n');
    }
    return 0;
}

static bool has_all_marks(struct bytes text, struct bytes marks)
{
    while (marks.length > 0) {
        const uint8_t *end = memchr(marks.data, '\n', marks.length);
        assert(end);
        size_t length = (size_t)(end - marks.data) + 1;
        if (text.length < length || !memmem(text.data, text.length, marks.data, length)) {
            return false;
        }
        marks = bytes_of(end + 1, marks.length - length);
    }
    return true;
}

bool export_marks_equal(struct bytes a, struct bytes b)
{
    return has_all_marks(a, b) && has_all_marks(b, a);
}

static size_t leading_length(struct bytes text, enum export_mark_kind kind)
{
    size_t length = 0;
    const uint8_t *end;
    struct bytes pattern;
    while (length < text.length && (end = memchr(text.data + length, '\n', text.length - length)) &&
           export_mark_read(bytes_of(text.data + length, (size_t)(end - text.data) - length),
                            &pattern) == kind) {
        length = (size_t)(end - text.data) + 1;
    }
    return length;
}

size_t export_marks_patterns(struct bytes text)
{
    return leading_length(text, EXPORT_MARK_PATTERN);
}

size_t export_marks_reads(struct bytes text)
{
    size_t length = leading_length(text, EXPORT_MARK_READS);
    return length > 0 ? length : leading_length(text, EXPORT_MARK_READS_ALL);
}

size_t export_mark_last(struct bytes text, struct bytes *cursor_out)
{
    const uint8_t *end = memrchr(text.data, '\n', text.length);
    while (end) {
        size_t length = (size_t)(end - text.data);
        const uint8_t *before = memrchr(text.data, '\n', length);
        size_t start = before ? (size_t)(before - text.data) + 1 : 0;
        enum export_mark_kind kind =
            export_mark_read(bytes_of(text.data + start, length - start), cursor_out);
        if (kind == EXPORT_MARK_CURSOR || kind == EXPORT_MARK_END) {
            return length + 1;
        }
        end = before;
    }
    return 0;
}
