#include "server/frontend/resp/large_entries.h"

#include <assert.h>
#include <stdlib.h>

static struct large_entry **bucket_of(struct large_entries *table, struct event_id id)
{
    return &table->buckets[id.counter % LARGE_ENTRIES_BUCKETS];
}

struct large_entry *large_entries_find(struct large_entries *table, struct event_id id)
{
    pthread_mutex_lock(&table->lock);
    struct large_entry *entry = *bucket_of(table, id);
    while (entry != NULL && event_id_compare(entry->id, id) != 0) {
        entry = entry->next;
    }
    if (entry != NULL) {
        entry->references++;
    }
    pthread_mutex_unlock(&table->lock);
    return entry;
}

struct large_entry *large_entries_add(struct large_entries *table, struct event_id id,
                                      struct buffer fields)
{
    struct large_entry *entry = malloc(sizeof *entry);
    if (entry == NULL) {
        buffer_deinit(&fields);
        return NULL;
    }
    *entry = (struct large_entry){.table = table, .id = id, .fields = fields, .references = 1};
    pthread_mutex_lock(&table->lock);
    entry->next = *bucket_of(table, id);
    *bucket_of(table, id) = entry;
    pthread_mutex_unlock(&table->lock);
    return entry;
}

void large_entry_unref(struct large_entry *entry)
{
    struct large_entries *table = entry->table;
    pthread_mutex_lock(&table->lock);
    assert(entry->references > 0);
    if (--entry->references > 0) {
        pthread_mutex_unlock(&table->lock);
        return;
    }
    struct large_entry **link = bucket_of(table, entry->id);
    while (*link != entry) {
        link = &(*link)->next;
    }
    *link = entry->next;
    pthread_mutex_unlock(&table->lock);
    buffer_deinit(&entry->fields);
    free(entry);
}
