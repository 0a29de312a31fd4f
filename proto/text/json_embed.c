// The text is copied, not parsed and printed, so numbers keep their digits and members their order.

#include "proto/text/json_embed.h"

#include "proto/text/json.h"
#include "proto/text/json_scan.h"
#include "proto/text/json_string.h"

bool json_embed_begin(struct json_embed *embed_out, struct bytes utf8)
{
    struct bytes value;
    struct json_traits traits;
    if (!json_take_value_with_traits(&utf8, &value, &traits) || utf8.length > 0 ||
        value.data[0] == '"' || value.data[0] == 'n' || traits.has_lone_surrogate ||
        traits.depth > JSON_EMBED_DEPTH_MAX) {
        return false;
    }
    *embed_out = (struct json_embed){.is_compact = !traits.has_blanks};
    return true;
}

bool json_can_embed(struct bytes utf8)
{
    struct json_embed ignored;
    return json_embed_begin(&ignored, utf8);
}

// Copies the blocks at the front of a compact text in which no line break can begin. Returns the
// number of bytes.
static size_t copy_blocks(uint8_t *to, struct bytes text)
{
    size_t at = 0;
    for (json_block block; text.length - at >= sizeof block; at += sizeof block) {
        memcpy(&block, text.data + at, sizeof block);
        memcpy(to + at, &block, sizeof block);
        size_t plain = json_block_first((json_block)((block | 0x20) == 0xe2)); // 0xc2 and 0xe2
        if (plain < sizeof block) {
            return at + plain;
        }
    }
    return at;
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
        size_t copied =
            state.is_compact ? copy_blocks(to, bytes_of(piece.data + i, piece.length - i)) : 0;
        if (copied > 0) {
            to += copied;
            i += copied;
            continue;
        }
        uint8_t byte = piece.data[i];
        size_t taken =
            byte >= 0x80 ? json_put_line_break(&to, bytes_of(piece.data + i, piece.length - i)) : 0;
        if (taken == 0 && (state.is_compact || state.is_in_string || byte > ' ')) {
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
