// JSON objects from strangers: the parts of a JWT, and key sets.
#pragma once

#include <jansson.h>

#include "proto/base/bytes.h"

enum { STRICT_JSON_DEPTH_MAX = 32 };

// Reads one object. Its strings are UTF-8 without NUL, and its names are unique at every depth.
// ERR_INVALID with a reason that begins with `what`, and repeats nothing of the text. ERR_MEMORY.
int strict_json_parse(struct bytes text, const char *what, json_t **object_out,
                      struct reason *reason) MUST_CHECK;

// Returns the text of a string. It is empty for NULL and for other values.
struct bytes strict_json_text(const json_t *value);

// Whether the value is this string. It may be NULL.
bool strict_json_is(const json_t *value, struct bytes text);

// Whether the value is a list with this string. It may be NULL.
bool strict_json_lists(const json_t *value, struct bytes text);
