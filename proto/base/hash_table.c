// Separate chaining, with at most one node per bucket on average. Each node stores its hash, so the
// table grows without reading keys, and a lookup almost never returns a node with another key.

#include "proto/base/hash_table.h"

#include <assert.h>
#include <stdlib.h>

enum { BUCKETS_MIN = 16 };

static struct hash_node **chain_of(struct hash_table *table, uint64_t hash)
{
    return table->buckets ? &table->buckets[hash & (table->buckets_count - 1)] : &table->only_chain;
}

static void link_node(struct hash_table *table, struct hash_node *node)
{
    struct hash_node **chain = chain_of(table, node->hash);
    node->next = *chain;
    *chain = node;
    table->count++;
}

void hash_table_deinit(struct hash_table *table, void (*free_node)(struct hash_node *node))
{
    struct hash_node *next = free_node ? hash_table_walk(table, NULL) : NULL;
    for (struct hash_node *node = next; node; node = next) {
        next = hash_table_walk(table, node);
        free_node(node);
    }
    free(table->buckets);
    *table = (struct hash_table){0};
}

static void grow_buckets(struct hash_table *table)
{
    struct hash_table grown = {.buckets_count = BUCKETS_MIN};
    while (grown.buckets_count <= table->count) {
        grown.buckets_count *= 2;
    }
    grown.buckets = calloc(grown.buckets_count, sizeof(struct hash_node *));
    if (!grown.buckets) {
        return;
    }
    for (struct hash_node *node = hash_table_walk(table, NULL), *next; node; node = next) {
        next = hash_table_walk(table, node);
        link_node(&grown, node);
    }
    free(table->buckets);
    *table = grown;
}

void hash_table_insert(struct hash_table *table, struct hash_node *node, uint64_t hash)
{
    if (table->count >= table->buckets_count) {
        grow_buckets(table);
    }
    node->hash = hash;
    link_node(table, node);
}

void hash_table_remove(struct hash_table *table, struct hash_node *node)
{
    struct hash_node **place = chain_of(table, node->hash);
    for (; *place != node; place = &(*place)->next) {
        assert(*place);
    }
    *place = node->next;
    table->count--;
}

static struct hash_node *first_match(struct hash_node *node, uint64_t hash)
{
    while (node && node->hash != hash) {
        node = node->next;
    }
    return node;
}

struct hash_node *hash_table_find(const struct hash_table *table, uint64_t hash)
{
    return first_match(table->buckets ? table->buckets[hash & (table->buckets_count - 1)]
                                      : table->only_chain,
                       hash);
}

struct hash_node *hash_table_find_next(const struct hash_node *node)
{
    return first_match(node->next, node->hash);
}

struct hash_node *hash_table_walk(const struct hash_table *table, const struct hash_node *node)
{
    struct hash_node *next = node ? node->next : table->only_chain;
    size_t at = node ? (node->hash & (table->buckets_count - 1)) + 1 : 0;
    for (; !next && at < table->buckets_count; at++) {
        next = table->buckets[at];
    }
    return next;
}
