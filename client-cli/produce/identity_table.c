// Open addressing with linear probing, at most three quarters full.

#include "client-cli/produce/identity_table.h"

#include <assert.h>

#include "client-cli/common/scratch_map.h"
#include "proto/base/hash.h"

enum { CAPACITY_MIN = 1024 };

void identity_table_deinit(struct identity_table *table)
{
    scratch_map_close(table->slots, table->capacity * sizeof *table->slots);
    *table = (struct identity_table){0};
}

static uint64_t key_of(const struct event_identity *identity)
{
    const uint64_t words[] = {identity->content, identity->id.counter, identity->id.actor};
    return hash64(bytes_of(words, sizeof words));
}

struct identity_entry *identity_table_find(const struct identity_table *table,
                                           const struct event_identity *identity)
{
    struct identity_entry *found = NULL;
    uint64_t key = key_of(identity);
    size_t mask = table->capacity - 1;
    for (size_t i = key & mask; table->slots && table->slots[i].actor != 0; i = (i + 1) & mask) {
        struct identity_entry *entry = &table->slots[i];
        if (entry->key == key && entry->time_ms == identity->time_ms) {
            return entry;
        }
        if (entry->key == key && (entry->time_ms == 0 || identity->time_ms == 0)) {
            found = entry;
        }
    }
    return found;
}

static void put_entry(struct identity_table *table, const struct identity_entry *entry)
{
    size_t mask = table->capacity - 1;
    size_t i = entry->key & mask;
    while (table->slots[i].actor != 0) {
        i = (i + 1) & mask;
    }
    table->slots[i] = *entry;
    table->count++;
}

static int grow_table(struct identity_table *table, struct reason *reason)
{
    struct identity_table grown = {.capacity = table->slots ? 2 * table->capacity : CAPACITY_MIN};
    void *slots;
    int err = scratch_map_open(grown.capacity * sizeof *grown.slots, &slots, reason);
    if (err != 0) {
        return err;
    }
    grown.slots = slots;
    for (size_t i = 0; table->slots && i < table->capacity; i++) {
        if (table->slots[i].actor != 0) {
            put_entry(&grown, &table->slots[i]);
        }
    }
    identity_table_deinit(table);
    *table = grown;
    return 0;
}

int identity_table_add(struct identity_table *table, const struct event_identity *identity,
                       struct weir_id id, bool is_stored, struct reason *reason)
{
    assert(id.actor != 0);
    int err = table->count >= table->capacity / 4 * 3 ? grow_table(table, reason) : 0;
    if (err != 0) {
        return err;
    }
    put_entry(table, &(struct identity_entry){.key = key_of(identity),
                                              .time_ms = identity->time_ms,
                                              .counter = id.counter,
                                              .actor = id.actor,
                                              .is_stored = is_stored,
                                              .is_sent = !is_stored});
    return 0;
}
