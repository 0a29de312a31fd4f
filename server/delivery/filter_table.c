// Each pattern is stored under one key: a literal that every matching event has. Of its literals it
// gets the one with the fewest patterns so far, so /shop/*/order/7 ends up under "7". An event is
// looked up under each key that it could have, but only for the kinds and sizes that are in use.
// The patterns under the keys that were found are then confirmed with their globs. Keys are
// compared by hash alone, because a collision only costs a confirmation.

#include "server/delivery/filter_table.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash.h"

enum {
    BUCKETS_FIRST = 64,
    LOOKUPS_PER_WORK = 8,
    INNER_PATTERNS_MIN = 8, // trying fewer costs less than looking up every part of every name
    STEPS_PER_WORK = 1024,  // a glob takes at most the length of its pattern times that of the name
};

struct lookup_key {
    struct lookup_key *next; // in its bucket
    uint64_t hash;
    uint64_t positions; // of the current chunk's events that have this key
    struct list_node found_link;
    struct list_node patterns;
    struct list_node unconfirmed; // patterns that have yet to be tried on `positions`
    uint32_t patterns_count;
    uint8_t kind;
    uint8_t size;
};

struct table_pattern {
    struct list_node link;
    struct lookup_key *key;
    struct table_filter *entry;
    const struct glob *glob;
};

void filter_table_init(struct filter_table *table, uint64_t seed)
{
    *table = (struct filter_table){.seed = seed};
    list_init(&table->found);
    list_init(&table->matched);
}

void filter_table_deinit(struct filter_table *table)
{
    assert(filter_table_is_empty(table));
    free(table->buckets);
}

// --- Keys --------------------------------------------------------------------------------------

static uint64_t hash_text(const struct filter_table *table, enum lookup_kind kind,
                          struct bytes text)
{
    return hash64_keyed(text, table->seed + kind);
}

static uint64_t hash_attribute(const struct filter_table *table, struct bytes name,
                               struct bytes value)
{
    return hash64_keyed(value, hash_text(table, LOOKUP_ATTRIBUTE, name));
}

static struct bytes last_bytes(struct bytes text, size_t length)
{
    return length == text.length ? text : bytes_of(text.data + text.length - length, length);
}

static struct lookup_key **bucket_of(const struct filter_table *table, uint64_t hash)
{
    return &table->buckets[hash & (table->buckets_count - 1)];
}

static struct lookup_key *find_key(const struct filter_table *table, uint64_t hash)
{
    struct lookup_key *key = table->buckets ? *bucket_of(table, hash) : NULL;
    while (key && key->hash != hash) {
        key = key->next;
    }
    return key;
}

static void insert_key(struct filter_table *table, struct lookup_key *key)
{
    struct lookup_key **bucket = bucket_of(table, key->hash);
    key->next = *bucket;
    *bucket = key;
}

// Most lookups find nothing, so three quarters of the buckets are kept empty. ERR_MEMORY.
static int reserve_key(struct filter_table *table)
{
    struct lookup_key **old = table->buckets;
    size_t old_count = table->buckets_count;
    if (table->keys_count < old_count / 4) {
        return 0;
    }
    size_t count = old ? 2 * old_count : BUCKETS_FIRST;
    struct lookup_key **buckets = calloc(count, sizeof(struct lookup_key *));
    if (!buckets) {
        return ERR_MEMORY;
    }
    table->buckets = buckets;
    table->buckets_count = count;
    for (size_t i = 0; old && i < old_count; i++) {
        while (old[i]) {
            struct lookup_key *key = old[i];
            old[i] = key->next;
            insert_key(table, key);
        }
    }
    free(old);
    return 0;
}

// A literal of a pattern that could become its key.
struct key_choice {
    enum lookup_kind kind;
    size_t size;
    uint64_t hash;
    uint32_t patterns_count; // that already have this key
};

// Returns NULL without memory.
static struct lookup_key *find_or_add_key(struct filter_table *table,
                                          const struct key_choice *choice)
{
    struct lookup_key *key = find_key(table, choice->hash);
    if (key) {
        return key;
    }
    key = reserve_key(table) ? NULL : malloc(sizeof *key);
    if (!key) {
        return NULL;
    }
    assert(choice->size < LOOKUP_SIZES);
    *key = (struct lookup_key){
        .hash = choice->hash, .kind = (uint8_t)choice->kind, .size = (uint8_t)choice->size};
    list_init(&key->found_link);
    list_init(&key->patterns);
    list_init(&key->unconfirmed);
    insert_key(table, key);
    table->keys_count++;
    table->size_counts[key->kind][key->size]++;
    table->sizes[key->kind] |= (uint64_t)1 << key->size;
    return key;
}

static void remove_key(struct filter_table *table, struct lookup_key *key)
{
    struct lookup_key **link = bucket_of(table, key->hash);
    while (*link != key) {
        link = &(*link)->next;
    }
    *link = key->next;
    table->keys_count--;
    if (--table->size_counts[key->kind][key->size] == 0) {
        table->sizes[key->kind] &= ~((uint64_t)1 << key->size);
    }
    list_remove(&key->found_link);
    free(key);
}

// --- Choosing a key ----------------------------------------------------------------------------

// Of equally rare literals the later one wins, because names usually end with their specific parts.
static void consider_key(const struct filter_table *table, enum lookup_kind kind, size_t size,
                         uint64_t hash, struct key_choice *best)
{
    const struct lookup_key *key = find_key(table, hash);
    uint32_t count = key ? key->patterns_count : 0;
    if (count <= best->patterns_count) {
        *best = (struct key_choice){kind, size, hash, count};
    }
}

static void consider_folder(const struct filter_table *table, struct bytes prefix,
                            struct key_choice *best)
{
    size_t slashes = 0;
    struct bytes folder = bytes_of(prefix.data, 0);
    for (size_t i = 0; i < prefix.length && slashes + 1 < LOOKUP_SIZES; i++) {
        if (prefix.data[i] == '/') {
            slashes++;
            folder.length = i + 1;
        }
    }
    if (folder.length > 1) {
        consider_key(table, LOOKUP_FOLDER, slashes, hash_text(table, LOOKUP_FOLDER, folder), best);
    }
}

static size_t key_size(struct bytes literal)
{
    return literal.length < LOOKUP_SIZES ? literal.length : LOOKUP_SIZES - 1;
}

static void consider_component(const struct filter_table *table,
                               const struct glob_component *component, struct key_choice *best)
{
    if (component->is_literal) {
        consider_key(table, LOOKUP_COMPONENT, 0,
                     hash_text(table, LOOKUP_COMPONENT, component->start), best);
        return;
    }
    size_t size = key_size(component->end);
    if (size > 0) {
        consider_key(table, LOOKUP_COMPONENT_END, size,
                     hash_text(table, LOOKUP_COMPONENT_END, last_bytes(component->end, size)),
                     best);
    }
    size = key_size(component->start);
    if (size > 0) {
        consider_key(
            table, LOOKUP_COMPONENT_START, size,
            hash_text(table, LOOKUP_COMPONENT_START, bytes_of(component->start.data, size)), best);
    }
}

static struct key_choice choose_key(const struct filter_table *table, const struct filter *filter,
                                    const struct glob *glob)
{
    struct key_choice best = {LOOKUP_ALWAYS, 0, table->seed, UINT32_MAX};
    bool is_exact;
    struct bytes prefix = glob_prefix(glob, &is_exact);
    if (is_exact) {
        consider_key(table, LOOKUP_NAME, 0, hash_text(table, LOOKUP_NAME, prefix), &best);
    } else {
        consider_folder(table, prefix, &best);
    }
    struct glob_component component;
    for (size_t i = 0; glob_component_after_prefix(glob, i, &component); i++) {
        consider_component(table, &component, &best);
    }
    uint32_t count;
    const struct attribute_match *attributes = filter_attributes(filter, &count);
    for (uint32_t i = 0; i < count; i++) {
        consider_key(table, LOOKUP_ATTRIBUTE, 0,
                     hash_attribute(table, attributes[i].name, attributes[i].value), &best);
    }
    for (size_t i = 0; best.patterns_count >= INNER_PATTERNS_MIN &&
                       glob_component_after_prefix(glob, i, &component);
         i++) {
        struct bytes inner = last_bytes(component.inner, key_size(component.inner));
        if (inner.length > 0) {
            consider_key(table, LOOKUP_COMPONENT_INNER, inner.length,
                         hash_text(table, LOOKUP_COMPONENT_INNER, inner), &best);
        }
    }
    return best;
}

// --- Filters -----------------------------------------------------------------------------------

int filter_table_add(struct filter_table *table, struct table_filter *entry, struct filter *filter)
{
    size_t count = filter_globs_count(filter);
    *entry = (struct table_filter){.filter = filter};
    list_init(&entry->matched_link);
    entry->patterns = calloc(count, sizeof *entry->patterns);
    if (!entry->patterns) {
        return ERR_MEMORY;
    }
    for (size_t i = 0; i < count; i++) {
        const struct glob *glob = filter_glob(filter, i);
        const struct key_choice choice = choose_key(table, filter, glob);
        struct lookup_key *key = find_or_add_key(table, &choice);
        if (!key) {
            filter_table_remove(table, entry);
            return ERR_MEMORY;
        }
        struct table_pattern *pattern = &entry->patterns[i];
        *pattern = (struct table_pattern){.key = key, .entry = entry, .glob = glob};
        list_init(&pattern->link);
        list_append(&key->patterns, &pattern->link);
        key->patterns_count++;
    }
    return 0;
}

void filter_table_remove(struct filter_table *table, struct table_filter *entry)
{
    for (size_t i = 0; i < filter_globs_count(entry->filter) && entry->patterns[i].key; i++) {
        struct table_pattern *pattern = &entry->patterns[i];
        list_remove(&pattern->link);
        if (--pattern->key->patterns_count == 0) {
            remove_key(table, pattern->key);
        }
    }
    list_remove(&entry->matched_link);
    free(entry->patterns);
    entry->patterns = NULL;
}

// --- Looking up --------------------------------------------------------------------------------

static void look_up(struct filter_table *table, uint64_t hash, uint64_t positions)
{
    struct lookup_key *key = find_key(table, hash);
    if (!key) {
        return;
    }
    if (key->positions == 0) {
        list_append(&table->found, &key->found_link);
        list_append_all(&key->unconfirmed, &key->patterns);
    }
    key->positions |= positions;
}

static uint64_t sizes_up_to(const struct filter_table *table, enum lookup_kind kind, size_t size)
{
    return table->sizes[kind] & (size < LOOKUP_SIZES - 1 ? ((uint64_t)2 << size) - 1 : UINT64_MAX);
}

static void look_up_component(struct filter_table *table, struct bytes text, uint64_t positions)
{
    if (table->sizes[LOOKUP_COMPONENT]) {
        look_up(table, hash_text(table, LOOKUP_COMPONENT, text), positions);
    }
    uint64_t sizes = sizes_up_to(table, LOOKUP_COMPONENT_START, text.length);
    for (; sizes != 0; sizes &= sizes - 1) {
        struct bytes start = bytes_of(text.data, (size_t)__builtin_ctzll(sizes));
        look_up(table, hash_text(table, LOOKUP_COMPONENT_START, start), positions);
    }
    sizes = sizes_up_to(table, LOOKUP_COMPONENT_END, text.length);
    for (; sizes != 0; sizes &= sizes - 1) {
        struct bytes end = last_bytes(text, (size_t)__builtin_ctzll(sizes));
        look_up(table, hash_text(table, LOOKUP_COMPONENT_END, end), positions);
    }
    sizes = sizes_up_to(table, LOOKUP_COMPONENT_INNER, text.length);
    for (; sizes != 0; sizes &= sizes - 1) {
        size_t size = (size_t)__builtin_ctzll(sizes);
        for (size_t at = 0; at + size <= text.length; at++) {
            look_up(table, hash_text(table, LOOKUP_COMPONENT_INNER, bytes_of(text.data + at, size)),
                    positions);
        }
    }
}

static void look_up_components(struct filter_table *table, struct bytes name, uint64_t positions)
{
    size_t start = 0;
    for (size_t end = 0; end <= name.length; end++) {
        if (end < name.length && name.data[end] != '/') {
            continue;
        }
        if (end > start) {
            look_up_component(table, bytes_of(name.data + start, end - start), positions);
        }
        start = end + 1;
    }
}

static void look_up_name(struct filter_table *table, struct bytes name, uint64_t positions)
{
    if (table->sizes[LOOKUP_NAME]) {
        look_up(table, hash_text(table, LOOKUP_NAME, name), positions);
    }
    uint64_t depths = table->sizes[LOOKUP_FOLDER] >> 1; // bit 0 stands for the next slash
    for (size_t i = 0; depths != 0 && i < name.length; i++) {
        if (name.data[i] != '/') {
            continue;
        }
        if (depths & 1) {
            look_up(table, hash_text(table, LOOKUP_FOLDER, bytes_of(name.data, i + 1)), positions);
        }
        depths >>= 1;
    }
    if (table->sizes[LOOKUP_COMPONENT] || table->sizes[LOOKUP_COMPONENT_START] ||
        table->sizes[LOOKUP_COMPONENT_END] || table->sizes[LOOKUP_COMPONENT_INNER]) {
        look_up_components(table, name, positions);
    }
}

static void look_up_attributes(struct filter_table *table, struct bytes rest, uint64_t positions)
{
    size_t count;
    if (rest.length == 0 || attributes_begin(&rest, &count) != 0) {
        return;
    }
    struct attribute attribute;
    for (; count > 0 && attributes_next(&rest, &attribute) == 0; count--) {
        look_up(table, hash_attribute(table, attribute.key, attribute.value), positions);
    }
}

void filter_table_look_up(struct filter_table *table, const struct event *events, unsigned count,
                          uint64_t timestamp_ms, int64_t *work)
{
    assert(count >= 1 && count <= CHUNK_EVENTS_MAX);
    assert(list_is_empty(&table->found) && list_is_empty(&table->matched));
    table->events = events;
    table->timestamp_ms = timestamp_ms;
    size_t lookups_per_byte = (size_t)__builtin_popcountll(table->sizes[LOOKUP_COMPONENT_INNER]);
    uint64_t same_name = 0; // neighbours often share their name, and are then looked up once
    for (unsigned i = 0; i < count; i++) {
        same_name |= (uint64_t)1 << i;
        if (i + 1 == count || !bytes_equal(events[i].name, events[i + 1].name)) {
            look_up_name(table, events[i].name, same_name);
            *work -= (int64_t)(events[i].name.length * lookups_per_byte / LOOKUPS_PER_WORK);
            same_name = 0;
        }
        if (table->sizes[LOOKUP_ATTRIBUTE]) {
            look_up_attributes(table, events[i].attributes, (uint64_t)1 << i);
        }
    }
    if (table->sizes[LOOKUP_ALWAYS]) {
        look_up(table, table->seed, UINT64_MAX >> (64 - count));
    }
    *work -= count;
}

// --- Confirming --------------------------------------------------------------------------------

static void confirm_pattern(struct filter_table *table, const struct table_pattern *pattern,
                            int64_t *work)
{
    struct table_filter *entry = pattern->entry;
    *work -= 1;
    if (filter_excludes_time(entry->filter, table->timestamp_ms)) {
        return;
    }
    size_t filter_length = filter_key(entry->filter).length / filter_globs_count(entry->filter);
    struct bytes name = {0};
    bool name_matches = false;
    for (uint64_t left = pattern->key->positions & ~entry->positions; left != 0; left &= left - 1) {
        unsigned position = (unsigned)__builtin_ctzll(left);
        const struct event *event = &table->events[position];
        if (!bytes_equal(event->name, name)) {
            name = event->name;
            name_matches = glob_matches(pattern->glob, name);
        }
        if (name_matches && filter_accepts(entry->filter, event)) {
            entry->positions |= (uint64_t)1 << position;
        }
        size_t steps = (name.length + event->attributes.length) * filter_length;
        *work -= 1 + (int64_t)(steps / STEPS_PER_WORK);
    }
    if (entry->positions != 0 && list_is_empty(&entry->matched_link)) {
        list_append(&table->matched, &entry->matched_link);
    }
}

bool filter_table_confirm(struct filter_table *table, int64_t *work)
{
    struct list_node *found;
    while ((found = list_first(&table->found)) != NULL) {
        struct lookup_key *key = container_of(found, struct lookup_key, found_link);
        struct list_node *link;
        while ((link = list_first(&key->unconfirmed)) != NULL) {
            if (*work <= 0) {
                return false;
            }
            list_remove(link);
            list_append(&key->patterns, link);
            confirm_pattern(table, container_of(link, struct table_pattern, link), work);
        }
        key->positions = 0;
        list_remove(found);
    }
    return true;
}

struct table_filter *filter_table_take_match(struct filter_table *table, uint64_t *positions_out)
{
    assert(list_is_empty(&table->found));
    struct list_node *link = list_first(&table->matched);
    if (!link) {
        return NULL;
    }
    struct table_filter *entry = container_of(link, struct table_filter, matched_link);
    list_remove(link);
    *positions_out = entry->positions;
    entry->positions = 0;
    return entry;
}
