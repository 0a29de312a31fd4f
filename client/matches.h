// The attributes that a read or a durable subscription asks for, from a program's two arrays.
#pragma once

#include "client/weir.h"
#include "proto/model/reading/attribute_match.h"

struct wanted_attributes {
    const struct weir_attribute *all;
    size_t all_count;
    const struct weir_attribute *any;
    size_t any_count;
};

// Of a struct weir_subscribe_options or a struct weir_definition.
#define WANTED_ATTRIBUTES(from)                                                                    \
    ((struct wanted_attributes){(from)->attributes, (from)->attributes_count,                      \
                                (from)->any_attributes, (from)->any_attributes_count})

// ERR_LIMIT, with a reason, if there are too many. Call it before the functions below.
int matches_check_count(struct wanted_attributes wanted, struct reason *reason) MUST_CHECK;

// Returns the bytes of all keys and values.
size_t matches_length(struct wanted_attributes wanted);

// Copies the keys and values to `texts`, which must have room. Returns the number of matches.
uint32_t matches_keep(struct wanted_attributes wanted, struct buffer *texts,
                      struct attribute_match matches_out[ATTRIBUTE_MATCHES_MAX]);
