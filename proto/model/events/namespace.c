// Nearly every name is plain ASCII and is judged eight bytes at a time. What fails that test is
// read again, character by character, which also finds the place for the reason.

#include "proto/model/events/namespace.h"

#include "proto/base/limits.h"
#include "proto/base/utf8.h"

static int validate_characters(struct bytes name, struct reason *reason)
{
    for (size_t at = 0; at < name.length;) {
        const uint8_t *character = name.data + at;
        size_t step = utf8_sequence(character, name.length - at);
        if (step == 0) {
            return reason_set(reason, ERR_INVALID, "the namespace is not valid UTF-8 at byte %zu",
                              at);
        }
        bool is_control = character[0] < 0x20 || character[0] == 0x7f ||
                          (character[0] == 0xc2 && character[1] < 0xa0);
        if (is_control) {
            return reason_set(reason, ERR_INVALID,
                              "the namespace has a control character (0x%02x) at byte %zu",
                              character[step - 1], at);
        }
        at += step;
    }
    return 0;
}

int namespace_validate(struct bytes name, struct reason *reason)
{
    if (name.length == 0) {
        return reason_set(reason, ERR_INVALID, "the namespace is empty");
    }
    if (name.length > NAMESPACE_BYTES_MAX) {
        return reason_set(reason, ERR_LIMIT, "the namespace has %zu bytes, the maximum is %d",
                          name.length, NAMESPACE_BYTES_MAX);
    }
    return ascii_is_printable(name.data, name.length) ? 0 : validate_characters(name, reason);
}

typedef uint8_t block __attribute__((vector_size(16)));

enum { LOOK_BEHIND = 3 }; // a byte depends on so many before it

static inline block block_at(const uint8_t *at)
{
    block bytes;
    memcpy(&bytes, at, sizeof bytes);
    return bytes;
}

static inline bool block_has_any(block bytes)
{
    uint64_t halves[2];
    memcpy(halves, &bytes, sizeof halves);
    return (halves[0] | halves[1]) != 0;
}

// Whether each of 16 bytes may follow those before it, by the rules of utf8_sequence.
static inline bool block_is_valid(const uint8_t *at)
{
    const block bytes = block_at(at);
    const block third = block_at(at - LOOK_BEHIND);
    if (!block_has_any((bytes | third) & 0x80)) {
        return true;
    }
    const block before = block_at(at - 1);
    block continues = (block)((before >= 0xc0) | (block_at(at - 2) >= 0xe0) | (third >= 0xf0));
    block wrong = continues ^ (block)((bytes & 0xc0) == 0x80);
    wrong |= (block)(((bytes | 1) == 0xc1) | (bytes > 0xf4));
    wrong |= (block)(((before == 0xe0) & (bytes < 0xa0)) | ((before == 0xed) & (bytes > 0x9f)));
    wrong |= (block)(((before == 0xf0) & (bytes < 0x90)) | ((before == 0xf4) & (bytes > 0x8f)));
    return !block_has_any(wrong);
}

// Checks whole blocks from *at on, and moves *at to the beginning of their last character.
static bool skip_blocks(struct bytes text, size_t *at)
{
    size_t next = *at;
    for (; text.length - next >= sizeof(block); next += sizeof(block)) {
        if (!block_is_valid(text.data + next)) {
            return false;
        }
    }
    do {
        next--;
    } while (utf8_is_continuation(text.data[next]));
    *at = next;
    return true;
}

bool utf8_is_valid(struct bytes text)
{
    size_t at = 0;
    while (at < text.length) {
        if (at >= LOOK_BEHIND && text.length - at >= 2 * sizeof(block) && !skip_blocks(text, &at)) {
            return false;
        }
        size_t left = text.length - at;
        if (left >= 8 && (ascii_load(text.data + at) & ASCII_WORD(0x80)) == 0) {
            at += 8;
            continue;
        }
        size_t step = utf8_sequence(text.data + at, left);
        if (step == 0) {
            return false;
        }
        at += step;
    }
    return true;
}
