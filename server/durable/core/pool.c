// Spare items are linked through their first bytes.

#include "server/durable/core/pool.h"

#include <assert.h>
#include <stdlib.h>

struct pool_item {
    struct pool_item *next;
};

void pool_init(struct pool *pool, size_t item_bytes)
{
    assert(item_bytes >= sizeof(struct pool_item));
    *pool = (struct pool){.item_bytes = item_bytes};
}

void pool_deinit(struct pool *pool)
{
    assert(pool->used_count == 0);
    pool_shrink(pool);
}

static void add_spare(struct pool *pool, struct pool_item *item)
{
    item->next = pool->free;
    pool->free = item;
    pool->free_count++;
}

int pool_grow(struct pool *pool, size_t count)
{
    while (pool->free_count < count) {
        struct pool_item *item = malloc(pool->item_bytes);
        if (!item) {
            return ERR_MEMORY;
        }
        add_spare(pool, item);
    }
    return 0;
}

void *pool_take(struct pool *pool)
{
    struct pool_item *item = pool->free;
    assert(item);
    pool->free = item->next;
    pool->free_count--;
    pool->used_count++;
    return item;
}

void pool_give(struct pool *pool, void *item)
{
    add_spare(pool, item);
    pool->used_count--;
}

void pool_shrink(struct pool *pool)
{
    while (pool->free) {
        struct pool_item *item = pool->free;
        pool->free = item->next;
        free(item);
    }
    pool->free_count = 0;
}
