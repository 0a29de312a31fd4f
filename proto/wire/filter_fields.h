// The elements that say which events a request means: its filter and its attributes. Errors stay in
// `pack` and `unpack`.
#pragma once

#include "proto/model/requests/request.h"
#include "proto/wire/pack.h"
#include "proto/wire/unpack.h"

void pack_filter(struct pack *pack, const struct filter_entry *entries, uint32_t count);

// Returns the number of entries, at most PATTERNS_TOTAL_MAX.
uint32_t unpack_filter(struct unpack *unpack, struct filter_entry *entries);

// Writes either the alternatives among the matches, or the others.
void pack_attributes(struct pack *pack, const struct attribute_match *matches, uint32_t count,
                     bool is_any);

// Adds to the `*count` matches, up to ATTRIBUTE_MATCHES_MAX.
void unpack_attributes(struct unpack *unpack, struct attribute_match *matches, uint32_t *count,
                       bool is_any);
