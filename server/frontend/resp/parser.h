// Finds commands in the bytes of a Redis client. A command is an array of bulk strings. The parser
// remembers how far it has come, so a command that arrives in many pieces is scanned only once.
#pragma once

#include "proto/base/bytes.h"

enum { RESP_WORDS_MAX = 128 * 1024, RESP_INCOMPLETE = 1 };

// Zero it before each command.
struct resp_parser {
    size_t scanned;       // up to the end of the last complete word
    uint32_t words_count; // of the command
    uint32_t words_left;
};

// Scans the command at the front of `bytes`, which must begin at the same place in every call.
// Returns 0 if it is complete; it is then parser->scanned bytes long. Empty lines and empty arrays
// are commands without words. RESP_INCOMPLETE: the command has at least *wanted_out bytes.
// ERR_INVALID, or ERR_LIMIT beyond `length_max`, with a reason.
int resp_parse(struct resp_parser *parser, struct bytes bytes, size_t length_max,
               size_t *wanted_out, struct reason *reason) MUST_CHECK;

// Returns the name of a command with words that resp_parse has accepted.
struct bytes resp_first_word(struct bytes command);

// Fills `words_out` with views of the words of a command that resp_parse has accepted.
void resp_split(struct bytes command, struct bytes *words_out, uint32_t count);
