// Finds the values in a JSON text without building a tree. It needs no memory, and numbers keep
// their digits. It does not check that strings are UTF-8.
#pragma once

#include "proto/base/bytes.h"

enum { JSON_DEPTH_MAX = 1024 };

// Removes whitespace from the front of *rest.
void json_skip_blanks(struct bytes *rest);

// Checks the value at the front of *rest, and removes it with the whitespace on both sides.
// Returns false if the value is malformed or nested deeper than JSON_DEPTH_MAX; *rest then begins
// at the fault.
bool json_take_value(struct bytes *rest, struct bytes *value_out);

// What a check has found out about a value.
struct json_traits {
    size_t depth;            // of arrays and objects
    bool has_blanks;         // whitespace outside its strings, also around it
    bool has_lone_surrogate; // a string has half of a surrogate pair
};

// As json_take_value. The traits are set only if the value is valid.
bool json_take_value_with_traits(struct bytes *rest, struct bytes *value_out,
                                 struct json_traits *traits_out);

// The functions below take values that json_take_value has checked, or parts of such values.

// Iterates over the elements of an array or the members of an object.
struct json_items {
    struct bytes rest;
    bool has_names;
};
struct json_items json_items_begin(struct bytes array_or_object);

// Returns false after the last item. A member's name is a string with its quotes; an element's name
// is empty.
bool json_items_next(struct json_items *items, struct bytes *name_out, struct bytes *value_out);

// Appends a value without the whitespace between its tokens. ERR_MEMORY.
int json_append_compact(struct buffer *out, struct bytes value) MUST_CHECK;

// Appends the text of a string, which is given with its quotes. The text is never longer than the
// string. ERR_INVALID if it has half of a surrogate pair; ERR_MEMORY.
int json_append_unescaped(struct buffer *out, struct bytes string) MUST_CHECK;

// Appends the text of a string, or any other value as compact JSON. Results as above.
int json_append_content(struct buffer *out, struct bytes value) MUST_CHECK;
