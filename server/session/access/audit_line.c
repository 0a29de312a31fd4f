// The logger would cut out the middle of a long line, with its quotes. So the longest values are
// shortened here until the line fits, and a long name cannot push out the token or the outcome.

#include "server/session/access/audit_line.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "proto/base/utf8.h"
#include "proto/model/access/derived_token.h"

#define TOKEN_PREFIX "weir_"

enum { SECRET_LENGTH_MIN = 40 }; // a token has 43 characters, but one may be pasted incompletely

void audit_line_init(struct audit_line *line, const char *act)
{
    line->act = act;
    line->fields_count = 0;
}

void audit_line_add_word(struct audit_line *line, const char *key, const char *word)
{
    assert(line->fields_count < AUDIT_FIELDS_MAX);
    struct audit_field *field = &line->fields[line->fields_count++];
    field->key = key;
    field->word = word;
    field->length = 0;
}

void audit_line_extend(struct audit_line *line, struct bytes more)
{
    assert(line->fields_count > 0);
    struct audit_field *field = &line->fields[line->fields_count - 1];
    size_t room = sizeof field->value - field->length;
    size_t length = more.length < room ? more.length : room;
    if (length > 0) {
        memcpy(field->value + field->length, more.data, length);
        field->length += length;
    }
}

void audit_line_add(struct audit_line *line, const char *key, struct bytes value)
{
    audit_line_add_word(line, key, NULL);
    audit_line_extend(line, value);
}

void audit_line_add_number(struct audit_line *line, const char *key, uint64_t number)
{
    char text[24];
    snprintf(text, sizeof text, "%" PRIu64, number);
    audit_line_add(line, key, bytes_of_text(text));
}

// --- Formatting --------------------------------------------------------------------------------

struct writer {
    char *out;
    size_t length; // above AUDIT_LINE_BYTES_MAX if the line does not fit
};

static void put_text(struct writer *to, const char *text)
{
    size_t length = strlen(text);
    if (to->length + length <= AUDIT_LINE_BYTES_MAX) {
        memcpy(to->out + to->length, text, length + 1);
    }
    to->length += length;
}

static bool is_base64url(uint8_t byte)
{
    return (byte >= 'a' && byte <= 'z') || (byte >= 'A' && byte <= 'Z') ||
           (byte >= '0' && byte <= '9') || byte == '-' || byte == '_';
}

// Returns the length of the token or derived token with which the text begins, or 0. If the text
// has lost its end, the start of a token counts too.
static size_t token_length(struct bytes text, bool is_cut)
{
    size_t prefix = strlen(TOKEN_PREFIX);
    if (text.length < prefix || memcmp(text.data, TOKEN_PREFIX, prefix) != 0) {
        return 0;
    }
    if (derived_token_has_prefix(text)) {
        prefix = strlen(DERIVED_TOKEN_PREFIX);
    }
    size_t end = prefix;
    while (end < text.length && is_base64url(text.data[end])) {
        end++;
    }
    return end - prefix >= SECRET_LENGTH_MIN || (is_cut && end == text.length) ? end : 0;
}

enum { PIECE_SIZE = 16 };

// Writes how the first character or token of the text is shown. Returns its length in the text.
static size_t show_next(struct bytes text, bool is_cut, char out[PIECE_SIZE])
{
    size_t length = token_length(text, is_cut);
    if (length > 0) {
        snprintf(out, PIECE_SIZE, TOKEN_PREFIX "[hidden]");
        return length;
    }
    length = utf8_sequence(text.data, text.length);
    if (length == 0 || utf8_is_hidden(text.data, length)) {
        snprintf(out, PIECE_SIZE, "\\x%02x", text.data[0]);
        return 1;
    }
    size_t escapes = text.data[0] == '"' || text.data[0] == '\\';
    out[0] = '\\';
    memcpy(out + escapes, text.data, length);
    out[escapes + length] = '\0';
    return length;
}

static void put_value(struct writer *to, const struct audit_field *field, size_t bytes_max)
{
    put_text(to, "\"");
    size_t end = to->length + bytes_max;
    size_t at = 0;
    bool is_cut = field->length > AUDIT_VALUE_BYTES_MAX;
    while (at < field->length && to->length < end) {
        char piece[PIECE_SIZE];
        at += show_next(bytes_of(field->value + at, field->length - at), is_cut, piece);
        put_text(to, piece);
    }
    put_text(to, at < field->length || is_cut ? "\\...\"" : "\"");
}

void audit_line_format(const struct audit_line *line, char out[AUDIT_LINE_BYTES_MAX + 1])
{
    for (size_t bytes_max = AUDIT_VALUE_BYTES_MAX;; bytes_max = bytes_max * 3 / 4) {
        assert(bytes_max > 0);
        struct writer to = {.out = out};
        put_text(&to, line->act);
        for (unsigned i = 0; i < line->fields_count; i++) {
            const struct audit_field *field = &line->fields[i];
            put_text(&to, " ");
            put_text(&to, field->key);
            put_text(&to, "=");
            if (field->word) {
                put_text(&to, field->word);
            } else {
                put_value(&to, field, bytes_max);
            }
        }
        if (to.length <= AUDIT_LINE_BYTES_MAX) {
            return;
        }
    }
}
