// Reads the words of a command as Redis does.
#pragma once

#include "proto/base/bytes.h"

// Compares with a keyword in lower case, ignoring the argument's case.
bool resp_argument_is(struct bytes argument, const char *keyword);

// Accepts only the shortest decimal form: no plus sign, blanks or leading zeros.
bool resp_argument_integer(struct bytes argument, int64_t *value_out);

// For "%.*s" in an error: the argument's first 128 bytes.
#define RESP_SHOWN(argument)                                                                       \
    (int)((argument).length < 128 ? (argument).length : 128), (const char *)(argument).data
