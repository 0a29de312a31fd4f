// A set-associative cache: a name has one bucket, and a full bucket loses an arbitrary entry.

#include "server/numbered/version_table.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash.h"

enum { BUCKET_ENTRIES = 8 };

struct version_bucket {
    struct hash128 hashes[BUCKET_ENTRIES];
    struct kept_version versions[BUCKET_ENTRIES]; // the number 0 marks a free entry
};

void version_table_init(struct version_table *table, size_t bytes_max, uint64_t seed)
{
    *table = (struct version_table){.buckets_count = bytes_max / sizeof(struct version_bucket),
                                    .seed = seed};
}

void version_table_deinit(struct version_table *table)
{
    free(table->buckets);
    table->buckets = NULL;
}

size_t version_table_bytes(const struct version_table *table)
{
    return table->buckets ? table->buckets_count * sizeof *table->buckets : 0;
}

static struct version_bucket *bucket_for_hash(const struct version_table *table,
                                              const struct hash128 *hash)
{
    return &table->buckets[(uint64_t)load_be32(hash->bytes) * table->buckets_count >> 32];
}

void version_table_put(struct version_table *table, struct bytes name, struct kept_version version)
{
    assert(version.number > 0);
    if (!table->buckets && table->buckets_count > 0) {
        table->buckets = calloc(table->buckets_count, sizeof *table->buckets);
    }
    if (!table->buckets) {
        return;
    }
    const struct hash128 hash = hash128_keyed(name, table->seed);
    struct version_bucket *bucket = bucket_for_hash(table, &hash);
    unsigned at = 0;
    while (at < BUCKET_ENTRIES && bucket->versions[at].number != 0) {
        at++;
    }
    if (at == BUCKET_ENTRIES) {
        at = table->replaced_count++ % BUCKET_ENTRIES;
    }
    bucket->hashes[at] = hash;
    bucket->versions[at] = version;
}

bool version_table_take(struct version_table *table, struct bytes name,
                        struct kept_version *version_out)
{
    if (!table->buckets) {
        return false;
    }
    const struct hash128 hash = hash128_keyed(name, table->seed);
    struct version_bucket *bucket = bucket_for_hash(table, &hash);
    for (unsigned at = 0; at < BUCKET_ENTRIES; at++) {
        if (memcmp(&bucket->hashes[at], &hash, sizeof hash) == 0 &&
            bucket->versions[at].number != 0) {
            *version_out = bucket->versions[at];
            bucket->versions[at].number = 0;
            return true;
        }
    }
    return false;
}
