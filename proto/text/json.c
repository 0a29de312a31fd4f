// Consuming as JSON is bound by this file. Most text is plain, which is seen and copied 16 bytes at
// a time; where something is to be escaped, more will follow (JSON in JSON), so such 16 bytes are
// written one by one, without a branch, out of a table.

#include "proto/text/json.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "proto/base/utf8.h"

// What is written for a byte: all of it at once, and the next begins `length` bytes on.
struct escape {
    uint8_t text[7];
    uint8_t length;
};
static_assert(sizeof(struct escape) == JSON_TEXT_ROOM(0), "the last one is written whole");

// clang-format off
#define PLAIN(byte) {{byte}, 1}
#define LETTER(letter) {{'\\', letter}, 2}
#define DIGIT(value) ((value) < 10 ? '0' + (value) : 'a' + (value) - 10)
#define NUMBER(byte) {{'\\', 'u', '0', '0', DIGIT((byte) >> 4), DIGIT((byte) & 15)}, 6}
#define FOUR(form, byte) form(byte), form((byte) + 1), form((byte) + 2), form((byte) + 3)
#define SIXTEEN(form, byte) \
    FOUR(form, byte), FOUR(form, (byte) + 4), FOUR(form, (byte) + 8), FOUR(form, (byte) + 12)

static const struct escape escapes[256] = {
    FOUR(NUMBER, 0x00), FOUR(NUMBER, 0x04),
    LETTER('b'), LETTER('t'), LETTER('n'), NUMBER(0x0b),
    LETTER('f'), LETTER('r'), NUMBER(0x0e), NUMBER(0x0f),
    SIXTEEN(NUMBER, 0x10),
    PLAIN(0x20), PLAIN(0x21), LETTER('"'), PLAIN(0x23),
    FOUR(PLAIN, 0x24), FOUR(PLAIN, 0x28), FOUR(PLAIN, 0x2c),
    SIXTEEN(PLAIN, 0x30), SIXTEEN(PLAIN, 0x40),
    FOUR(PLAIN, 0x50), FOUR(PLAIN, 0x54), FOUR(PLAIN, 0x58),
    LETTER('\\'), PLAIN(0x5d), PLAIN(0x5e), PLAIN(0x5f),
    SIXTEEN(PLAIN, 0x60),
    FOUR(PLAIN, 0x70), FOUR(PLAIN, 0x74), FOUR(PLAIN, 0x78),
    PLAIN(0x7c), PLAIN(0x7d), PLAIN(0x7e), NUMBER(0x7f),
    SIXTEEN(PLAIN, 0x80), SIXTEEN(PLAIN, 0x90), SIXTEEN(PLAIN, 0xa0), SIXTEEN(PLAIN, 0xb0),
    SIXTEEN(PLAIN, 0xc0), SIXTEEN(PLAIN, 0xd0), SIXTEEN(PLAIN, 0xe0), SIXTEEN(PLAIN, 0xf0),
};
// clang-format on

// So much is reserved for at once: text that needs no escapes must not cost six times its length.
enum { BLOCK = 4096 };

typedef uint8_t step __attribute__((vector_size(16)));

static inline bool has_any(step found)
{
    uint64_t halves[2];
    memcpy(halves, &found, sizeof halves);
    return (halves[0] | halves[1]) != 0;
}

static inline uint8_t *put_byte(uint8_t *to, uint8_t byte)
{
    memcpy(to, &escapes[byte], sizeof escapes[byte]);
    return to + escapes[byte].length;
}

size_t json_put_line_break(uint8_t **to, struct bytes utf8)
{
    enum { ESCAPE_LENGTH = 6 };
    const uint8_t *at = utf8.data;
    bool is_next_line = utf8.length >= 2 && at[0] == 0xc2 && at[1] == 0x85;
    bool is_separator = utf8.length >= 3 && at[0] == 0xe2 && at[1] == 0x80 && (at[2] | 1) == 0xa9;
    if (!is_next_line && !is_separator) {
        return 0;
    }
    memcpy(*to, is_next_line ? "\\u0085" : at[2] == 0xa8 ? "\\u2028" : "\\u2029", ESCAPE_LENGTH);
    *to += ESCAPE_LENGTH;
    return is_next_line ? 2 : 3;
}

// Writes the first byte of the text, or a whole line break. Returns the number of bytes taken.
static inline size_t put_next(uint8_t **to, struct bytes utf8)
{
    size_t taken = (*utf8.data | 0x20) == 0xe2 ? json_put_line_break(to, utf8) : 0;
    if (taken > 0) {
        return taken;
    }
    *to = put_byte(*to, *utf8.data);
    return 1;
}

uint8_t *json_put_text(uint8_t *to, struct bytes utf8)
{
    const uint8_t *from = utf8.data;
    size_t at = 0;
    while (utf8.length - at >= sizeof(step)) {
        step text;
        memcpy(&text, from + at, sizeof text);
        step escaped = (step)((text < 0x20) | (text == '"') | (text == '\\') | (text == 0x7f));
        step break_leads = (step)((text | 0x20) == 0xe2); // 0xc2 and 0xe2
        if (!has_any(escaped | break_leads)) {
            memcpy(to, &text, sizeof text);
            to += sizeof text;
            at += sizeof text;
        } else if (!has_any(break_leads)) {
            for (size_t i = 0; i < sizeof text; i++) {
                to = put_byte(to, from[at + i]);
            }
            at += sizeof text;
        } else {
            for (size_t end = at + sizeof text; at < end;) {
                at += put_next(&to, bytes_of(from + at, utf8.length - at));
            }
        }
    }
    while (at < utf8.length) {
        at += put_next(&to, bytes_of(from + at, utf8.length - at));
    }
    return to;
}

int json_append_text(struct buffer *out, struct bytes utf8)
{
    size_t before = out->length;
    while (utf8.length > 0) {
        struct bytes block = bytes_of(utf8.data, utf8.length < BLOCK ? utf8.length : BLOCK);
        while (block.length < utf8.length && utf8_is_continuation(utf8.data[block.length])) {
            block.length++;
        }
        int err = buffer_reserve(out, JSON_TEXT_ROOM(block.length));
        if (err != 0) {
            out->length = before;
            return err;
        }
        uint8_t *end = json_put_text(out->data + out->length, block);
        out->length = (size_t)(end - out->data);
        utf8 = bytes_of(utf8.data + block.length, utf8.length - block.length);
    }
    return 0;
}

int json_append_number(struct buffer *out, uint64_t number)
{
    char text[24];
    int length = snprintf(text, sizeof text, "%" PRIu64, number);
    return buffer_append(out, bytes_of(text, (size_t)length));
}
