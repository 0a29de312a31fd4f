// The only C code that looks into weir's own error texts. Programs decide by an error's code and
// detail. docs/protocol.md lists the words that released clients search for, which must stay.
#pragma once

#include "proto/base/err.h"
#include "proto/model/requests/reply.h"

#define TEXT_NOTHING_STORED "nothing was stored"

// These functions only reword a text for people, and leave an unexpected text as it is.

// Whether the text says that nothing was stored.
bool error_text_tells_outcome(const char *text);

// Whether the text says that the node does not know the client's token.
bool error_text_tells_unknown_token(const char *text);

// Returns the text after a leading "nothing was stored: ".
const char *error_text_without_outcome(const char *text);

// Returns the text after a leading "part 2 of 3 (/name): " and "event 1 of 5: ".
const char *error_text_without_numbers(const char *text);

enum { ERROR_TEXT_SIZE = REASON_LENGTH_MAX + 1 + sizeof "--" };

// Copies the text, with the advice on-gone=continue spelled as the option of the command line.
void error_text_for_command(const char *text, char out[ERROR_TEXT_SIZE]);
