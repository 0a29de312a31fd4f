// A hash table by name. An array grows up to a quarter more than the depth, and is moved to its
// front when it reaches its end, so that a new event costs a few moves at any depth.

#include "server/retention/newest_events.h"

#include <assert.h>
#include <stdlib.h>

enum { ENTRY_OVERHEAD_BYTES = 112 }; // of the allocator, the entry's bucket, and `left`

void newest_events_init(struct newest_events *table, uint32_t depth, uint32_t due_excess,
                        uint64_t seed)
{
    *table = (struct newest_events){.depth = depth, .due_excess = due_excess, .seed = seed};
    list_init(&table->due);
    list_init(&table->idle);
}

static struct newest_entry *entry_of(struct hash_node *node)
{
    return container_of(node, struct newest_entry, node);
}

static void entry_free(struct hash_node *node)
{
    struct newest_entry *entry = entry_of(node);
    version_vector_deinit(&entry->left);
    free(entry->events);
    free(entry);
}

void newest_events_deinit(struct newest_events *table)
{
    hash_table_deinit(&table->by_name, entry_free);
}

// --- Entries -------------------------------------------------------------------------------------

static struct bytes name_of(const struct newest_entry *entry)
{
    return bytes_of(entry->name, entry->name_length);
}

static struct event_id id_of(const struct newest_event *event)
{
    return (struct event_id){.counter = event->counter, .actor = event->actor};
}

static size_t memory_of(const struct newest_entry *entry)
{
    return sizeof *entry + entry->name_length + entry->capacity * sizeof *entry->events +
           ENTRY_OVERHEAD_BYTES;
}

static struct newest_entry *find_entry(const struct newest_events *table, struct bytes name)
{
    struct hash_node *node = hash_table_find(&table->by_name, hash64_keyed(name, table->seed));
    while (node && !bytes_equal(name_of(entry_of(node)), name)) {
        node = hash_table_find_next(node);
    }
    return node ? entry_of(node) : NULL;
}

// Returns NULL if there is no memory.
static struct newest_entry *find_or_add(struct newest_events *table, struct bytes name)
{
    struct newest_entry *entry = find_entry(table, name);
    if (entry) {
        return entry;
    }
    entry = malloc(sizeof *entry + name.length);
    if (!entry) {
        return NULL;
    }
    *entry = (struct newest_entry){.is_partial = table->forgotten_counter != 0,
                                   .name_length = (uint16_t)name.length};
    memcpy(entry->name, name.data, name.length);
    list_init(&entry->link);
    table->memory_bytes += memory_of(entry);
    hash_table_insert(&table->by_name, &entry->node, hash64_keyed(name, table->seed));
    return entry;
}

void newest_entry_set_idle(struct newest_events *table, struct newest_entry *entry)
{
    table->due_count -= entry->is_due;
    entry->is_due = false;
    list_remove(&entry->link);
    list_append(&table->idle, &entry->link);
}

static void set_due(struct newest_events *table, struct newest_entry *entry)
{
    if (!entry->is_due) {
        entry->is_due = true;
        table->due_count++;
        list_remove(&entry->link);
        list_append(&table->due, &entry->link);
    }
}

void newest_entry_clear(struct newest_entry *entry)
{
    entry->start = 0;
    entry->count = 0;
    entry->excess = 0;
    entry->is_partial = false;
    entry->has_unknown_excess = false;
    version_vector_clear(&entry->left);
}

bool newest_entry_is_over(const struct newest_events *table, const struct newest_entry *entry)
{
    return entry->count == table->depth && entry->excess >= table->due_excess;
}

struct event_id newest_entry_oldest(const struct newest_entry *entry)
{
    assert(entry->count > 0);
    return id_of(&entry->events[entry->start]);
}

struct event_id newest_entry_newest(const struct newest_entry *entry)
{
    assert(entry->count > 0);
    return id_of(&entry->events[entry->start + entry->count - 1]);
}

// --- Adding --------------------------------------------------------------------------------------

static int make_room(struct newest_events *table, struct newest_entry *entry)
{
    uint32_t capacity_max = table->depth + table->depth / 4 + 1;
    if (entry->start + entry->count < entry->capacity) {
        return 0;
    }
    if (entry->start > 0 && (entry->capacity == capacity_max || entry->start > entry->count / 4)) {
        memmove(entry->events, entry->events + entry->start, entry->count * sizeof *entry->events);
        entry->start = 0;
        return 0;
    }
    uint32_t capacity = 2 * entry->capacity + 1;
    capacity = capacity < capacity_max ? capacity : capacity_max;
    struct newest_event *events = realloc(entry->events, capacity * sizeof *events);
    if (!events) {
        return ERR_MEMORY;
    }
    table->memory_bytes += (capacity - entry->capacity) * sizeof *events;
    entry->events = events;
    entry->capacity = capacity;
    return 0;
}

static void insert_event(struct newest_events *table, struct newest_entry *entry,
                         struct newest_event event)
{
    struct newest_event *events = entry->events + entry->start;
    uint32_t at = entry->count;
    for (; at > 0 && event_id_compare(id_of(&events[at - 1]), id_of(&event)) > 0; at--) {
        events[at] = events[at - 1];
    }
    events[at] = event;
    if (entry->count < table->depth) {
        entry->count++;
        return;
    }
    table->dropped.events++;
    table->dropped.bytes += events[0].bytes;
    entry->has_unknown_excess |=
        version_vector_raise(&entry->left, events[0].actor, events[0].counter) != 0;
    entry->start++;
    entry->excess += entry->excess < UINT32_MAX;
}

int newest_events_add(struct newest_events *table, const struct tally *tally, struct bytes name)
{
    struct newest_entry *entry = find_or_add(table, name);
    if (!entry || make_room(table, entry)) {
        return ERR_MEMORY;
    }
    insert_event(table, entry,
                 (struct newest_event){.counter = tally->first,
                                       .bytes = tally->bytes,
                                       .actor = tally->actor,
                                       .has_ttl = tally->has_ttl});
    if (newest_entry_is_over(table, entry) &&
        newest_entry_oldest(entry).counter > table->forgotten_counter) {
        entry->has_unknown_excess |= entry->is_partial;
        entry->is_partial = false; // all events that it lacks are older
    }
    if (entry->is_partial || newest_entry_is_over(table, entry)) {
        set_due(table, entry);
    } else if (!entry->is_due) {
        newest_entry_set_idle(table, entry);
    }
    return 0;
}

// --- Dropping ------------------------------------------------------------------------------------

static void drop_removed(struct newest_events *table, struct newest_entry *entry,
                         const struct removal *removal)
{
    if (entry->count == 0) {
        return;
    }
    struct newest_event *events = entry->events + entry->start;
    const struct position *position = &removal->position;
    // A time to live may go on, and a trim leaves the events without a number.
    bool may_leave_events = removal->due_ms != 0 || removal->trimmed.length > 0;
    bool is_prefix = !may_leave_events && position->ranges_count == 0 &&
                     position_is_done(position, id_of(&events[0]));
    uint32_t kept = 0;
    for (uint32_t i = 0; i < entry->count; i++) {
        if ((removal->due_ms != 0 && !events[i].has_ttl) ||
            !position_is_done(position, id_of(&events[i]))) {
            events[kept++] = events[i];
        }
    }
    if (kept == entry->count) {
        return;
    }
    entry->count = kept;
    if (is_prefix) {
        entry->excess = 0;
    } else if (entry->excess > 0 || may_leave_events) {
        // Older events move up, or an event was dropped although it may still exist.
        entry->is_partial = true;
        set_due(table, entry);
    }
}

static void drop_removed_of(struct newest_events *table, struct bytes name,
                            const struct removal *removal)
{
    struct newest_entry *entry = find_entry(table, name);
    if (entry) {
        drop_removed(table, entry, removal);
    }
}

void newest_events_note_removal(struct newest_events *table, const struct removal *removal,
                                const struct glob *glob)
{
    if (!glob) {
        drop_removed_of(table, removal->names.text, removal);
        return;
    }
    if (removal_has_list(removal) && details_have_flag(removal->details, DETAILS_COMPLETE)) {
        struct detail detail;
        for (struct bytes rest = details_entries(removal->details); details_next(&rest, &detail);) {
            drop_removed_of(table, detail.name, removal);
        }
        return;
    }
    for (struct hash_node *node = NULL; (node = hash_table_walk(&table->by_name, node));) {
        if (glob_matches(glob, name_of(entry_of(node)))) {
            drop_removed(table, entry_of(node), removal);
        }
    }
}

bool newest_events_shrink(struct newest_events *table, size_t bytes_max)
{
    LIST_FOR_EACH(&table->idle, link)
    {
        if (table->memory_bytes <= bytes_max) {
            break;
        }
        struct newest_entry *entry = container_of(link, struct newest_entry, link);
        uint64_t newest =
            entry->count > 0 ? entry->events[entry->start + entry->count - 1].counter : 0;
        if (newest > table->forgotten_counter) {
            table->forgotten_counter = newest;
        }
        hash_table_remove(&table->by_name, &entry->node);
        list_remove(&entry->link);
        table->memory_bytes -= memory_of(entry);
        entry_free(&entry->node);
    }
    return table->memory_bytes <= bytes_max;
}

// --- Waves ---------------------------------------------------------------------------------------

static bool is_before(const struct newest_entry *a, const struct newest_entry *b)
{
    return bytes_compare(name_of(a), name_of(b)) < 0;
}

static void sift_down(struct newest_wave *wave, uint32_t at)
{
    struct newest_entry **entries = wave->entries;
    struct newest_entry *entry = entries[at];
    for (uint32_t child = 2 * at + 1; child < wave->count; child = 2 * at + 1) {
        child += child + 1 < wave->count && is_before(entries[child + 1], entries[child]);
        if (!is_before(entries[child], entry)) {
            break;
        }
        entries[at] = entries[child];
        at = child;
    }
    entries[at] = entry;
}

// A heap spreads the cost of sorting over many turns of the loop.
int newest_wave_begin(struct newest_wave *wave, const struct newest_events *table, uint32_t count)
{
    assert(wave->count == 0 && count > 0 && count <= table->due_count);
    wave->entries = malloc(count * sizeof(struct newest_entry *));
    if (!wave->entries) {
        return ERR_MEMORY;
    }
    for (struct list_node *link = table->due.next; wave->count < count; link = link->next) {
        wave->entries[wave->count++] = container_of(link, struct newest_entry, link);
    }
    for (uint32_t at = count / 2; at > 0; at--) {
        sift_down(wave, at - 1);
    }
    return 0;
}

void newest_wave_advance(struct newest_wave *wave, struct newest_events *table)
{
    assert(wave->count > 0);
    newest_entry_set_idle(table, wave->entries[0]);
    wave->entries[0] = wave->entries[--wave->count];
    if (wave->count > 0) {
        sift_down(wave, 0);
    } else {
        newest_wave_deinit(wave);
    }
}

void newest_wave_deinit(struct newest_wave *wave)
{
    free(wave->entries);
    *wave = (struct newest_wave){0};
}
