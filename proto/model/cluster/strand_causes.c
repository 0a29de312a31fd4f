#include "proto/model/cluster/strand_causes.h"

#include "proto/base/limits.h"

#include <string.h>

struct strand_entry {
    uint16_t actor;
    struct version_vector causes;
};

static size_t entries_count(const struct strand_causes *table)
{
    return table->entries.length / sizeof(struct strand_entry);
}

static struct strand_entry *entry_at(const struct strand_causes *table, size_t i)
{
    return (struct strand_entry *)(void *)table->entries.data + i;
}

// Returns the index of the first entry whose actor is not lower.
static size_t entry_index(const struct strand_causes *table, uint16_t actor)
{
    size_t low = 0;
    size_t high = entries_count(table);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (entry_at(table, middle)->actor < actor) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

void strand_causes_deinit(struct strand_causes *table)
{
    for (size_t i = 0; i < entries_count(table); i++) {
        version_vector_deinit(&entry_at(table, i)->causes);
    }
    buffer_deinit(&table->entries);
}

const struct version_vector *strand_causes_of(const struct strand_causes *table, uint16_t actor)
{
    static const struct version_vector NONE;
    size_t i = entry_index(table, actor);
    bool is_there = i < entries_count(table) && entry_at(table, i)->actor == actor;
    return is_there ? &entry_at(table, i)->causes : &NONE;
}

int strand_causes_raise(struct strand_causes *table, uint16_t actor,
                        const struct version_vector *causes)
{
    if (causes->count == 0) {
        return 0;
    }
    size_t count = entries_count(table);
    size_t i = entry_index(table, actor);
    if (i == count || entry_at(table, i)->actor != actor) {
        if (count == PEER_ENTRIES_MAX) {
            return ERR_LIMIT;
        }
        if (buffer_reserve(&table->entries, sizeof(struct strand_entry))) {
            return ERR_MEMORY;
        }
        memmove(entry_at(table, i + 1), entry_at(table, i),
                (count - i) * sizeof(struct strand_entry));
        table->entries.length += sizeof(struct strand_entry);
        *entry_at(table, i) = (struct strand_entry){.actor = actor};
    }
    struct version_vector *vector = &entry_at(table, i)->causes;
    if (causes->count > PEER_ENTRIES_MAX || vector->count > PEER_ENTRIES_MAX) {
        return ERR_LIMIT;
    }
    if (version_vector_merge(vector, causes)) {
        return ERR_MEMORY;
    }
    return actor != 0 ? version_vector_set(vector, actor, 0) : 0;
}
