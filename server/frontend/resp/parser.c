#include "server/frontend/resp/parser.h"

#include <assert.h>

enum {
    DIGITS_MAX = 10,
    WORD_BYTES_MIN = 6, // "$0\r\n\r\n"
};

// Reads "123\r\n" at *at, and moves *at behind it. RESP_INCOMPLETE, ERR_INVALID.
static int read_length(struct bytes bytes, size_t *at, uint64_t *length_out)
{
    size_t end = *at;
    uint64_t length = 0;
    while (end < bytes.length && bytes.data[end] >= '0' && bytes.data[end] <= '9') {
        if (end - *at == DIGITS_MAX) {
            return ERR_INVALID;
        }
        length = 10 * length + (bytes.data[end++] - '0');
    }
    if (end == bytes.length) {
        return RESP_INCOMPLETE;
    }
    if (end == *at || bytes.data[end] != '\r') {
        return ERR_INVALID;
    }
    if (end + 1 == bytes.length) {
        return RESP_INCOMPLETE;
    }
    *at = end + 2;
    *length_out = length;
    return bytes.data[end + 1] == '\n' ? 0 : ERR_INVALID;
}

static int parse_count(struct resp_parser *parser, struct bytes bytes, struct reason *reason)
{
    if (bytes.data[0] == '\r' || bytes.data[0] == '\n') {
        parser->scanned = 1;
        return 0;
    }
    if (bytes.data[0] != '*') {
        return reason_set(reason, ERR_INVALID,
                          "inline commands are not supported: use redis-cli or a library, or send "
                          "an array of bulk strings");
    }
    size_t at = 1;
    uint64_t count = 0;
    int outcome = read_length(bytes, &at, &count);
    if (outcome == RESP_INCOMPLETE) {
        return outcome;
    }
    if (outcome != 0) {
        return reason_set(reason, ERR_INVALID, "invalid multibulk length");
    }
    if (count > RESP_WORDS_MAX) {
        return reason_set(reason, ERR_LIMIT,
                          "invalid multibulk length: a command has at most %d words",
                          RESP_WORDS_MAX);
    }
    *parser = (struct resp_parser){
        .scanned = at, .words_count = (uint32_t)count, .words_left = (uint32_t)count};
    return 0;
}

// Raises *wanted_out if it knows the length of an incomplete word.
static int parse_word(struct resp_parser *parser, struct bytes bytes, size_t *wanted_out,
                      struct reason *reason)
{
    size_t at = parser->scanned;
    if (at == bytes.length) {
        return RESP_INCOMPLETE;
    }
    if (bytes.data[at++] != '$') {
        return reason_set(reason, ERR_INVALID, "expected '$': each word must be a bulk string");
    }
    uint64_t length = 0;
    int outcome = read_length(bytes, &at, &length);
    if (outcome != 0) {
        return outcome < 0 ? reason_set(reason, outcome, "invalid bulk length") : outcome;
    }
    size_t end = at + length + 2;
    if (end > bytes.length) {
        *wanted_out = end + (size_t)(parser->words_left - 1) * WORD_BYTES_MIN;
        return RESP_INCOMPLETE;
    }
    if (bytes.data[end - 2] != '\r' || bytes.data[end - 1] != '\n') {
        return reason_set(reason, ERR_INVALID, "a bulk string is longer than its length says");
    }
    parser->scanned = end;
    parser->words_left--;
    return 0;
}

int resp_parse(struct resp_parser *parser, struct bytes bytes, size_t length_max,
               size_t *wanted_out, struct reason *reason)
{
    assert(bytes.length > 0 && parser->scanned <= bytes.length);
    *wanted_out = bytes.length + 1;
    int outcome = parser->scanned == 0 ? parse_count(parser, bytes, reason) : 0;
    while (outcome == 0 && parser->words_left > 0) {
        outcome = parse_word(parser, bytes, wanted_out, reason);
    }
    if (outcome >= 0 && (outcome == 0 ? parser->scanned : *wanted_out) > length_max) {
        return reason_set(reason, ERR_LIMIT, "invalid bulk length: a command has at most %zu bytes",
                          length_max);
    }
    return outcome;
}

// Reads the word at *at of an accepted command, and moves *at behind it.
static struct bytes next_word(struct bytes command, size_t *at)
{
    uint64_t length = 0;
    ++*at;
    int outcome = read_length(command, at, &length);
    assert(outcome == 0);
    struct bytes word = bytes_of(command.data + *at, length);
    *at += length + 2;
    return word;
}

static size_t first_word_at(struct bytes command)
{
    const uint8_t *line_end = memchr(command.data, '\n', command.length);
    assert(line_end != NULL);
    return (size_t)(line_end + 1 - command.data);
}

struct bytes resp_first_word(struct bytes command)
{
    size_t at = first_word_at(command);
    return next_word(command, &at);
}

void resp_split(struct bytes command, struct bytes *words_out, uint32_t count)
{
    size_t at = first_word_at(command);
    for (uint32_t i = 0; i < count; i++) {
        words_out[i] = next_word(command, &at);
    }
    assert(at == command.length);
}
