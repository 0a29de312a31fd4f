// A list of spare items of one size. An operation that must not fail half-way reserves its items
// first. Each item is its own allocation, so that a few items in use do not pin the others.
#pragma once

#include <stddef.h>

#include "proto/base/err.h"

struct pool_item;

struct pool {
    size_t item_bytes; // at least the size of a pointer
    struct pool_item *free;
    size_t free_count;
    size_t used_count;
};

void pool_init(struct pool *pool, size_t item_bytes);
void pool_deinit(struct pool *pool); // all items must have been given back

// The slow path of pool_reserve.
int pool_grow(struct pool *pool, size_t count) MUST_CHECK;

// The next `count` calls of pool_take succeed. ERR_MEMORY.
static inline MUST_CHECK int pool_reserve(struct pool *pool, size_t count)
{
    return count <= pool->free_count ? 0 : pool_grow(pool, count);
}

// Returns a reserved item. Its bytes are unspecified.
void *pool_take(struct pool *pool);
void pool_give(struct pool *pool, void *item);

// Frees the spare items, which ends any reservation.
void pool_shrink(struct pool *pool);
