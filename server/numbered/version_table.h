// The versions of namespaces whose rows have left the leader's cache, in 48 bytes each. As in the
// index, a keyed hash of 128 bits stands for the name. The table may forget any entry.
#pragma once

#include "proto/base/bytes.h"

struct kept_version {
    uint64_t number : 63; // at least 1
    bool has_floor : 1;   // the two fields below describe all trimmed numbers; 0 if there are none
    uint64_t floor;
    uint64_t floor_counter;
    uint64_t time_ms; // of `number`
};

struct version_table {
    struct version_bucket *buckets; // allocated for the first entry
    size_t buckets_count;
    uint64_t seed;
    unsigned replaced_count;
};

void version_table_init(struct version_table *table, size_t bytes_max, uint64_t seed);
void version_table_deinit(struct version_table *table);
size_t version_table_bytes(const struct version_table *table); // 0 before the first entry

// The name must not be in the table. Does nothing if there is no memory.
void version_table_put(struct version_table *table, struct bytes name, struct kept_version version);

// Removes the entry of the name, so that it cannot become outdated. False if there is none.
bool version_table_take(struct version_table *table, struct bytes name,
                        struct kept_version *version_out);
