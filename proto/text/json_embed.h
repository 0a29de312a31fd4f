// Writes data that is itself JSON as a value inside a line of JSON, in pieces.
#pragma once

#include "proto/base/bytes.h"

// Common parsers, jq among them, give up on the whole input at somewhat greater depths.
enum { JSON_EMBED_DEPTH_MAX = 100 };

// Returns whether UTF-8 text is one object, array, number, true or false, with a depth of at most
// JSON_EMBED_DEPTH_MAX and no escaped half of a surrogate pair. Strings and null are excluded,
// because a reader could not tell them from plain text and from missing data.
bool json_can_embed(struct bytes utf8);

// The state between two pieces.
struct json_embed {
    bool is_compact; // the text has no whitespace between tokens, so the others are not needed
    bool is_in_string;
    bool is_after_backslash;
};

// As json_can_embed. If that is true, it sets the state for the first piece.
bool json_embed_begin(struct json_embed *embed_out, struct bytes utf8);

// Appends the next piece of a text that json_embed_begin has accepted, without the whitespace
// between tokens. The piece must end between characters. After ERR_MEMORY, nothing has changed.
int json_embed_append(struct json_embed *embed, struct bytes piece, struct buffer *out) MUST_CHECK;
