// Connections begin in the first loop, but finish a TLS handshake in another one. So each loop has
// its own list, and publishes the age of its oldest entry for the first loop, which accepts.
#include "server/net/silent.h"

#include <assert.h>

enum { SILENT_MS_MIN = 1000 };

static void publish_oldest(struct silent_list *list)
{
    const struct list_node *first = list_first(&list->entries);
    struct instant since =
        first != NULL ? container_of(first, struct silent_entry, link)->since : INSTANT_NEVER;
    atomic_store_explicit(&list->oldest_ns, since.ns, memory_order_relaxed);
}

void silent_list_init(struct silent_list *list)
{
    list_init(&list->entries);
    atomic_init(&list->oldest_ns, INSTANT_NEVER.ns);
    atomic_init(&list->is_place_wanted, false);
}

void silent_list_add(struct silent_list *list, struct silent_entry *entry, struct instant now)
{
    assert(list_is_empty(&entry->link));
    entry->since = now;
    list_append(&list->entries, &entry->link);
    publish_oldest(list);
}

bool silent_list_remove(struct silent_list *list, struct silent_entry *entry)
{
    if (list_is_empty(&entry->link)) {
        return false;
    }
    list_remove(&entry->link);
    publish_oldest(list);
    return true;
}

struct instant silent_list_closable_since(const struct silent_list *list, struct instant now)
{
    struct instant since = {atomic_load_explicit(&list->oldest_ns, memory_order_relaxed)};
    return since.ns <= now.ns - duration_ms(SILENT_MS_MIN).ns ? since : INSTANT_NEVER;
}
