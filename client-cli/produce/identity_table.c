// An import adds every event of its target, and each would miss the processor's cache in a hash
// table. But events mostly come in the order of their first ids, and so do the copies of one
// source. Those are appended to sorted lists. The others go into a table with open addressing and
// linear probing, which is at most three quarters full.

#include "client-cli/produce/identity_table.h"

#include <assert.h>

#include "client-cli/common/scratch_map.h"
#include "proto/base/hash.h"

#define ORDER_MAX ((UINT64_C(1) << 46) - 1)
static_assert(sizeof(struct identity_entry) == 32, "the limit of memory assumes this");

enum {
    CAPACITY_MIN = 1024,
    EQUAL_ORDERS_MAX = 16, // in a list, because they are searched one by one
};

void identity_table_deinit(struct identity_table *table)
{
    for (size_t i = 0; i < 2; i++) {
        scratch_map_close(table->lists[i].entries, table->lists[i].capacity * sizeof *table->slots);
    }
    scratch_map_close(table->slots, table->capacity * sizeof *table->slots);
    *table = (struct identity_table){0};
}

static uint64_t key_of(const struct event_identity *identity)
{
    const uint64_t words[] = {identity->content, identity->id.counter, identity->id.actor};
    return hash64(bytes_of(words, sizeof words));
}

struct search {
    uint64_t key;
    uint64_t time_ms;
    struct identity_entry *found;
};

// Returns true for an entry with the same time, which ends the search.
static bool try_entry(struct search *search, struct identity_entry *entry)
{
    if (entry->key != search->key) {
        return false;
    }
    if (entry->time_ms == search->time_ms || entry->time_ms == 0 || search->time_ms == 0) {
        search->found = entry;
    }
    return entry->time_ms == search->time_ms;
}

static bool search_list(struct search *search, const struct identity_list *list, uint64_t counter)
{
    uint64_t order = counter - list->base;
    if (list->count == 0 || order > list->entries[list->count - 1].order) {
        return false;
    }
    size_t low = 0;
    for (size_t high = list->count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (list->entries[middle].order < order) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    for (; low < list->count && list->entries[low].order == order; low++) {
        if (try_entry(search, &list->entries[low])) {
            return true;
        }
    }
    return false;
}

struct identity_entry *identity_table_find(const struct identity_table *table,
                                           const struct event_identity *identity)
{
    struct search search = {.key = key_of(identity), .time_ms = identity->time_ms};
    bool is_over = search_list(&search, &table->lists[0], identity->id.counter) ||
                   search_list(&search, &table->lists[1], identity->id.counter);
    size_t mask = table->capacity - 1;
    for (size_t i = search.key & mask; !is_over && table->slots && table->slots[i].actor != 0;
         i = (i + 1) & mask) {
        is_over = try_entry(&search, &table->slots[i]);
    }
    return search.found;
}

static bool list_takes(const struct identity_list *list, uint64_t counter)
{
    uint64_t order = counter - list->base;
    return list->count == 0 ||
           (order <= ORDER_MAX && order >= list->entries[list->count - 1].order &&
            (list->count < EQUAL_ORDERS_MAX ||
             order > list->entries[list->count - EQUAL_ORDERS_MAX].order));
}

static int list_add(struct identity_list *list, struct identity_entry entry, uint64_t counter,
                    struct reason *reason)
{
    if (list->count == list->capacity) {
        size_t capacity = list->entries ? 2 * list->capacity : CAPACITY_MIN;
        void *entries;
        int err = scratch_map_open(capacity * sizeof entry, &entries, reason);
        if (err != 0) {
            return err;
        }
        if (list->entries) {
            memcpy(entries, list->entries, list->count * sizeof entry);
        }
        scratch_map_close(list->entries, list->capacity * sizeof entry);
        list->entries = entries;
        list->capacity = capacity;
    }
    list->base = list->count == 0 ? counter : list->base;
    entry.order = (counter - list->base) & ORDER_MAX;
    list->entries[list->count++] = entry;
    return 0;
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
    scratch_map_close(table->slots, table->capacity * sizeof *table->slots);
    table->slots = grown.slots;
    table->capacity = grown.capacity;
    return 0;
}

int identity_table_add(struct identity_table *table, const struct event_identity *identity,
                       struct weir_id id, bool is_stored, struct reason *reason)
{
    assert(id.actor != 0);
    const struct identity_entry entry = {.key = key_of(identity),
                                         .time_ms = identity->time_ms,
                                         .counter = id.counter,
                                         .actor = id.actor,
                                         .is_stored = is_stored,
                                         .is_sent = !is_stored};
    bool has_first_id = is_stored && id.counter == identity->id.counter;
    struct identity_list *list = &table->lists[has_first_id ? 0 : 1];
    if (list_takes(list, identity->id.counter)) {
        return list_add(list, entry, identity->id.counter, reason);
    }
    int err = table->count >= table->capacity / 4 * 3 ? grow_table(table, reason) : 0;
    if (err == 0) {
        put_entry(table, &entry);
    }
    return err;
}
