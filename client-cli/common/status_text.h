// Pieces of what nodes say, shared by the commands that print it.
#pragma once

#include "client/weir.h"
#include "proto/text/status_json.h"

// Text for people, in which nothing can drive a terminal, or run backwards: hidden characters, but
// for those control characters that are in `kept`, and what is not UTF-8 come out as "\x1b".
// ERR_MEMORY.
int status_append_shown(struct buffer *out, struct bytes text, const char *kept) MUST_CHECK;
// The same, and keeps none.
int status_append_plain(struct buffer *out, struct weir_bytes text) MUST_CHECK;

// `before` as it is, then the text of a node in that way. ERR_MEMORY.
int status_append_labelled(struct buffer *out, const char *before,
                           struct weir_bytes text) MUST_CHECK;
// A node's message, which may have several lines, in that way, and a newline. ERR_MEMORY.
int status_append_lines(struct buffer *out, struct weir_bytes text) MUST_CHECK;

// The value of a uuid that libweir gives as text; zero if the text is not a uuid.
struct uuid status_uuid(const char *text);

// "1.5 MiB".
enum { BYTES_TEXT_SIZE = 32 };
void bytes_format(uint64_t bytes, char out[BYTES_TEXT_SIZE]);
