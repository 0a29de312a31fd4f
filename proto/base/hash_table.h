// A hash table whose nodes are members of the caller's entries. The table knows only hashes: the
// caller compares the keys of the nodes that a lookup returns, so any type of key works, and
// several entries may have the same key. If clients choose the keys, hash them with `hash64_keyed`.
#pragma once

#include <stddef.h>
#include <stdint.h>

struct hash_node {
    struct hash_node *next;
    uint64_t hash;
};

// Zero-initialised is empty. The struct may be moved. Lookups and walks do not write to it.
struct hash_table {
    struct hash_node **buckets;
    size_t buckets_count;         // 0 or a power of two
    struct hash_node *only_chain; // holds all nodes until buckets are allocated
    size_t count;
};

// Passes each node to `free_node`, unless that is NULL, and leaves the table empty and usable.
void hash_table_deinit(struct hash_table *table, void (*free_node)(struct hash_node *node));

// Cannot fail: without memory for more buckets, lookups only get slower.
void hash_table_insert(struct hash_table *table, struct hash_node *node, uint64_t hash);
// The node must be in the table. The buckets do not shrink.
void hash_table_remove(struct hash_table *table, struct hash_node *node);

// Return the first and the next node with the same hash, or NULL after the last.
struct hash_node *hash_table_find(const struct hash_table *table, uint64_t hash);
struct hash_node *hash_table_find_next(const struct hash_node *node);

// Returns the node after `node` in an arbitrary order, the first node if `node` is NULL, and NULL
// after the last. An insertion changes the order; a removal does not.
struct hash_node *hash_table_walk(const struct hash_table *table, const struct hash_node *node);
