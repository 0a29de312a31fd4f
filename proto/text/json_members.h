// Reads a flat JSON object, such as the body of a request, as names with texts.
#pragma once

#include "proto/base/bytes.h"

enum { JSON_MEMBERS_BYTES_MAX = 256 * 1024 };

// The views hold during the call. A result other than 0 ends the reading, which returns it.
typedef int json_member_found(void *context, struct bytes name, struct bytes value);

// Calls `found` for each string, integer, true and false, also for each one in an array, and not
// for null. ERR_INVALID or ERR_LIMIT,
// with a reason; ERR_MEMORY.
int json_members_read(struct bytes text, json_member_found *found, void *context,
                      struct reason *reason) MUST_CHECK;

// The same, but also calls `found` for null and for an empty array. The value's data is NULL then.
int json_members_read_with_nulls(struct bytes text, json_member_found *found, void *context,
                                 struct reason *reason) MUST_CHECK;

// Whether a JSON text may have more than `max` values. Ask before jansson reads a long text: a
// value of 3 bytes can take 80 times as much memory.
bool json_has_more_values(struct bytes text, size_t max);
