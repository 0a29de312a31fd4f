// The values of --attr and --attr-any, as the matches that proto compares.
#pragma once

#include "client/weir.h"
#include "proto/model/reading/attribute_match.h"

#define ATTR_HELP "Only events with this attribute; repeatable, then they must have all"
#define ATTR_ANY_HELP                                                                              \
    "The same, but repeat it for the values of a key, and an event needs only one of them"

// These return the number of matches, whose views are those of the argument. It must have at most
// ATTRIBUTE_MATCHES_MAX attributes.
uint32_t matches_of_read(const struct weir_subscribe_options *options,
                         struct attribute_match matches_out[ATTRIBUTE_MATCHES_MAX]);
uint32_t matches_of_definition(const struct weir_definition *definition,
                               struct attribute_match matches_out[ATTRIBUTE_MATCHES_MAX]);

// Warns on standard error if --attr gives one key two values, or --attr-any seems to have a list.
void matches_warn(const struct weir_attribute *attributes, size_t count,
                  const struct weir_attribute *any_attributes, size_t any_count);
