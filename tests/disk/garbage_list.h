// Copies of the values that the memory disk has replaced or deleted, and not compacted yet.
#pragma once

#include "proto/base/bytes.h"

struct garbage {
    struct garbage *next;
    uint64_t number;  // of the batch that replaced it
    struct bytes key; // both point into `bytes`
    struct bytes value;
    uint8_t bytes[];
};

// Of one family. Zero-initialised is empty.
struct garbage_list {
    struct garbage *newest;
    uint64_t used_bytes;
};

// The allocation must not fail.
void garbage_add(struct garbage_list *list, uint64_t number, struct bytes key, struct bytes value);

// Frees the values that batches after `number` have replaced.
void garbage_go_back(struct garbage_list *list, uint64_t number);

// Frees the values from `first` to `last` that batches up to `number` have replaced.
void garbage_compact(struct garbage_list *list, uint64_t number, struct bytes first,
                     struct bytes last);
