// Media types: what a body is, and what a client takes.
#pragma once

#include "server/frontend/http/parser.h"

// Whether a Content-Type is that one, whatever parameters it has.
bool http_type_is(struct bytes value, const char *type);

// Returns whether a Content-Type has the subtype json, or a subtype that ends with +json.
bool http_type_is_json(struct bytes value);

// Whether the client names the type in Accept. "*/*" names none: everybody sends that.
bool http_accepts(const struct http_head *head, const char *type);

// Appends a header's value without its quotes, inside which a backslash escapes the next character.
// `out` must have room for the whole value.
void http_append_unquoted(struct bytes value, struct buffer *out);
