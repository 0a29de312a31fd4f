// Builds the answer to a query from the names that a store gives.
#pragma once

#include "client-cli/bucket/bucket.h"

// Whether bucket.h allows the key. A folder ends with a slash.
bool listing_is_key(const char *key, bool may_be_folder);

// Adds a copy of the key, if it is valid and the query selects it. The query has no NULL.
// ERR_MEMORY.
int listing_add(struct bucket_listing *listing, const struct bucket_query *query, const char *key,
                uint64_t size) MUST_CHECK;

// Sorts the entries, and keeps the first `max` (0: all).
void listing_finish(struct bucket_listing *listing, size_t max);
