// The text is copied, not parsed and printed, so numbers keep their digits and members their order.

#include "proto/text/json_embed.h"

#include "proto/text/json.h"
#include "proto/text/json_scan.h"

enum { UNIT_ESCAPE_LENGTH = 6 }; // a backslash, "u" and four digits

enum surrogate { SURROGATE_NONE, SURROGATE_HIGH, SURROGATE_LOW };

// `at` points into a valid string, at a character or at the backslash of an escape.
static enum surrogate surrogate_at(const uint8_t *at)
{
    if (at[0] != '\\' || at[1] != 'u' || (at[2] | 0x20) != 'd' || at[3] < '8') {
        return SURROGATE_NONE;
    }
    return (at[3] | 0x20) < 'c' ? SURROGATE_HIGH : SURROGATE_LOW;
}

// Returns the closing quote of a valid string, or NULL if the string has half of a surrogate pair.
static const uint8_t *find_string_end(const uint8_t *opening_quote)
{
    const uint8_t *at = opening_quote + 1;
    while (*at != '"') {
        enum surrogate surrogate = surrogate_at(at);
        if (surrogate == SURROGATE_NONE) {
            at += *at == '\\' ? 2 : 1;
        } else if (surrogate == SURROGATE_HIGH &&
                   surrogate_at(at + UNIT_ESCAPE_LENGTH) == SURROGATE_LOW) {
            at += UNIT_ESCAPE_LENGTH + UNIT_ESCAPE_LENGTH;
        } else {
            return NULL;
        }
    }
    return at;
}

bool json_can_embed(struct bytes utf8)
{
    struct bytes value;
    if (!json_take_value(&utf8, &value) || utf8.length > 0 || value.data[0] == '"' ||
        value.data[0] == 'n') {
        return false;
    }
    int depth = 0;
    for (const uint8_t *at = value.data; at < value.data + value.length; at++) {
        depth += (*at == '[' || *at == '{') - (*at == ']' || *at == '}');
        at = *at == '"' ? find_string_end(at) : at;
        if (at == NULL || depth > JSON_EMBED_DEPTH_MAX) {
            return false;
        }
    }
    return true;
}

int json_embed_append(struct json_embed *embed, struct bytes piece, struct buffer *out)
{
    int err = buffer_reserve(out, 3 * piece.length); // two bytes may become an escape of six
    if (err != 0) {
        return err;
    }
    struct json_embed state = *embed;
    uint8_t *to = out->data + out->length;
    for (size_t i = 0; i < piece.length;) {
        uint8_t byte = piece.data[i];
        size_t taken =
            byte >= 0x80 ? json_put_line_break(&to, bytes_of(piece.data + i, piece.length - i)) : 0;
        if (taken == 0 && (state.is_in_string || byte > ' ')) {
            *to++ = byte;
        }
        state.is_in_string ^= byte == '"' && !state.is_after_backslash;
        state.is_after_backslash = byte == '\\' && !state.is_after_backslash;
        i += taken > 0 ? taken : 1;
    }
    out->length = (size_t)(to - out->data);
    *embed = state;
    return 0;
}
