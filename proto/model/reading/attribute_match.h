// A match: what an event must have among its attributes to be wanted.
#pragma once

#include "proto/base/bytes.h"

struct attribute_match {
    struct bytes name;
    struct bytes value; // one attribute of that name has exactly this value
    bool is_any;        // the matches with this flag and one name are alternatives
};

enum { ATTRIBUTE_MATCHES_MAX = 16, ATTRIBUTE_NAME_BYTES_MAX = 255 };

// ERR_INVALID and why not: more than ATTRIBUTE_MATCHES_MAX, a name without bytes or with more than
// ATTRIBUTE_NAME_BYTES_MAX or not of UTF-8, a value of more than ATTRIBUTES_BYTES_MAX.
int attribute_matches_check(const struct attribute_match *matches, uint32_t count,
                            struct reason *reason) MUST_CHECK;

// Whether an event's encoded attributes meet each plain match, and one alternative of each name.
bool attribute_matches_all(const struct attribute_match *matches, uint32_t count,
                           struct bytes attributes);

// Returns how many of the matches are alternatives.
uint32_t attribute_matches_count_any(const struct attribute_match *matches, uint32_t count);

// Whether two plain matches ask for different values of one name, which few events have. The
// warning is one line of ASCII, and recommends `any_option`.
bool attribute_matches_conflict(const struct attribute_match *matches, uint32_t count,
                                const char *any_option, struct reason *warning);
