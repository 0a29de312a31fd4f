// Maps the newest delivery ordinals to arrival ordinals, under which the chunks are cached.
// Any thread may use it.
#pragma once

#include "proto/base/bytes.h"

#include <pthread.h>

// Chunks that are consecutive in both orders.
struct delivery_run {
    uint64_t ordinal; // of the first chunk, in the order of delivery
    uint64_t arrival; // of the first chunk; 0 if the chunks are not known
    uint64_t count;
    size_t offset; // of the first chunk in its block
};

struct delivery_map {
    pthread_mutex_t lock;
    struct buffer runs; // ascending
};

void delivery_map_init(struct delivery_map *map);
void delivery_map_deinit(struct delivery_map *map);

// Appends runs, and forgets old ones. Without memory, new runs are forgotten too.
void delivery_map_add(struct delivery_map *map, const struct delivery_run *runs, size_t count);

// Finds the run that includes the ordinal. Returns false if its chunks are not known.
bool delivery_map_find(struct delivery_map *map, uint64_t ordinal, struct delivery_run *run_out);
