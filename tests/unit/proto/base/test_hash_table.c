// The hash table against an array of flags. The program is linked with a calloc that can fail.

#include <stdio.h>

#include "proto/base/hash.h"
#include "proto/base/hash_table.h"
#include "proto/base/list.h"
#include "proto/base/random.h"
#include "tests/unit/check_main.h"

enum { ENTRIES = 400 };

struct entry {
    struct hash_node node;
    uint64_t hash;
    bool is_in;
};

static bool is_calloc_failing;

void *__real_calloc(size_t count, size_t size);
void *__wrap_calloc(size_t count, size_t size);

void *__wrap_calloc(size_t count, size_t size)
{
    return is_calloc_failing ? NULL : __real_calloc(count, size);
}

static struct entry *entry_of(struct hash_node *node)
{
    return container_of(node, struct entry, node);
}

static void release_entry(struct hash_node *node)
{
    ck_assert(entry_of(node)->is_in);
    *entry_of(node) = (struct entry){0};
}

static void check_lookup(const struct hash_table *table, const struct entry *entries, uint64_t hash)
{
    unsigned expected = 0;
    unsigned found = 0;
    for (unsigned i = 0; i < ENTRIES; i++) {
        expected += entries[i].is_in && entries[i].hash == hash;
    }
    for (struct hash_node *node = hash_table_find(table, hash); node;
         node = hash_table_find_next(node)) {
        found += entry_of(node)->is_in && entry_of(node)->hash == hash ? 1 : ENTRIES + 1;
    }
    ck_assert_uint_eq(found, expected);
}

static void check_walk(const struct hash_table *table, const struct entry *entries)
{
    unsigned visits[ENTRIES] = {0};
    size_t count = 0;
    for (struct hash_node *node = NULL; (node = hash_table_walk(table, node)); count++) {
        visits[entry_of(node) - entries]++;
    }
    ck_assert_uint_eq(table->count, count);
    for (unsigned i = 0; i < ENTRIES; i++) {
        ck_assert_uint_eq(visits[i], entries[i].is_in);
    }
}

// The hashes include 0 and UINT64_MAX, and many entries share a hash or a bucket.
static void run_against_model(unsigned failing_percent)
{
    struct random random;
    struct hash_table table = {0};
    struct entry entries[ENTRIES] = {0};
    random_init(&random, test_seed());
    for (unsigned round = 0; round < test_rounds(4000); round++) {
        struct entry *entry = &entries[random_below(&random, ENTRIES)];
        if (entry->is_in) {
            hash_table_remove(&table, &entry->node);
        } else {
            entry->hash = (random_below(&random, 100) << 30 * random_below(&random, 2)) - 1;
            is_calloc_failing = random_below(&random, 100) < failing_percent;
            hash_table_insert(&table, &entry->node, entry->hash);
            is_calloc_failing = false;
        }
        entry->is_in = !entry->is_in;
        check_lookup(&table, entries, entry->hash);
        check_lookup(&table, entries, entries[random_below(&random, ENTRIES)].hash);
        if (round % 200 == 10) {
            check_walk(&table, entries);
        }
    }
    ck_assert(failing_percent < 100 || !table.buckets);
    hash_table_deinit(&table, release_entry);
    check_walk(&table, entries);
}

START_TEST(the_table_agrees_with_the_model)
{
    run_against_model(0);
}
END_TEST

START_TEST(failing_allocations_lose_no_node)
{
    run_against_model(95);
    run_against_model(100);
}
END_TEST

START_TEST(a_walk_may_remove_the_nodes_that_it_has_passed)
{
    struct hash_table table = {0};
    struct entry entries[ENTRIES] = {0};
    for (unsigned i = 0; i < ENTRIES; i++) {
        entries[i].is_in = i % 3 == 0;
        hash_table_insert(&table, &entries[i].node, i / 4);
    }
    for (struct hash_node *node = hash_table_walk(&table, NULL), *next; node; node = next) {
        next = hash_table_walk(&table, node);
        if (!entry_of(node)->is_in) {
            hash_table_remove(&table, node);
        }
    }
    check_walk(&table, entries);
    hash_table_deinit(&table, NULL);
}
END_TEST

// Inserts names that fall into one bucket under the seed 0, and returns the longest chain.
static unsigned longest_chain(uint64_t seed)
{
    struct hash_table table = {0};
    struct hash_node nodes[ENTRIES];
    for (unsigned i = 0; table.count < ENTRIES; i++) {
        char name[32];
        snprintf(name, sizeof name, "/orders/%u", i);
        if (hash64_keyed(bytes_of_text(name), 0) % 512 == 0) {
            hash_table_insert(&table, &nodes[table.count], hash64_keyed(bytes_of_text(name), seed));
        }
    }
    unsigned longest = 0;
    for (size_t i = 0; i < table.buckets_count; i++) {
        unsigned length = 0;
        for (const struct hash_node *node = table.buckets[i]; node; node = node->next) {
            length++;
        }
        longest = length > longest ? length : longest;
    }
    hash_table_deinit(&table, NULL);
    return longest;
}

START_TEST(names_that_collide_under_one_seed_spread_under_another)
{
    ck_assert_uint_eq(longest_chain(0), ENTRIES);
    ck_assert_uint_le(longest_chain(test_seed() | 1), 16);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("hash_table");
    suite_add(suite, the_table_agrees_with_the_model);
    suite_add(suite, failing_allocations_lose_no_node);
    suite_add(suite, a_walk_may_remove_the_nodes_that_it_has_passed);
    suite_add(suite, names_that_collide_under_one_seed_spread_under_another);
    return check_main(suite);
}
