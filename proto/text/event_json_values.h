// Takes the JSON values out of a line of event_json_read before jansson parses it. jansson would
// round their numbers, and needs up to 80 times their length in memory.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/limits.h"

// Zero-initialised is valid.
struct event_json_values {
    // The line, with the index of each value in place of that value. Empty if there are no values.
    struct buffer line;
    size_t count;
    struct bytes values[ATTRIBUTES_MAX + 1]; // views into the original line
};

// Takes out `data`, unless it is a string or null, and each value of an attribute, unless it is a
// string or {"base64": string}. `object` has been checked by json_take_value. ERR_LIMIT if there
// are too many values; ERR_MEMORY. The caller frees values->line, also after an error.
int event_json_values_find(struct event_json_values *values, struct bytes object) MUST_CHECK;
