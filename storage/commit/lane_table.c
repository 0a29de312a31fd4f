// Each lane has a slot in a page, and a commit writes the pages that it has changed. Slots are used
// in order and never given back, so lanes that began together share a page, and the disk needs no
// cleaning. Lanes with a repeat have their own list, so that a flood of new lanes cannot drop them.

#include "storage/commit/lane_table.h"

#include <stdlib.h>
#include <sys/param.h>

#include "proto/base/list.h"

struct lane_slot {
    struct lane_entry lane;
    struct list_node link; // of its kind
    struct lane_slot *next_in_bucket;
    struct lane_page *page;
};

struct lane_page {
    struct list_node changed_link;
    struct lane_page *previous;
    uint32_t number;
    uint32_t count;
    struct lane_slot slots[LANE_PAGE_SLOTS];
};

struct lane_table {
    uint64_t seed;
    uint32_t lanes_max;
    uint64_t dropped_ms;
    uint64_t newest_ms;
    struct list_node by_age[2]; // by has_repeat; the oldest first
    uint32_t counts[2];
    struct list_node changed;
    struct lane_page *last_page;
    struct lane_slot *buckets[];
};

struct lane_table *lane_table_new(uint32_t lanes_max, uint64_t seed, uint64_t dropped_ms)
{
    assert(lanes_max > 0);
    struct lane_table *table = calloc(1, sizeof *table + lanes_max * sizeof(struct lane_slot *));
    if (!table) {
        return NULL;
    }
    table->seed = seed;
    table->lanes_max = lanes_max;
    table->dropped_ms = dropped_ms;
    table->newest_ms = dropped_ms;
    list_init(&table->by_age[false]);
    list_init(&table->by_age[true]);
    list_init(&table->changed);
    return table;
}

void lane_table_free(struct lane_table *table)
{
    while (table && table->last_page) {
        struct lane_page *page = table->last_page;
        table->last_page = page->previous;
        free(page);
    }
    free(table);
}

// --- Slots -------------------------------------------------------------------------------------

static uint32_t bucket_of(const struct lane_table *table, const struct hash128 *name)
{
    uint64_t hash = hash64_keyed(bytes_of(name->bytes, sizeof name->bytes), table->seed);
    return (uint32_t)((hash >> 32) * table->lanes_max >> 32);
}

static struct lane_slot *find_slot(const struct lane_table *table, const struct hash128 *name)
{
    struct lane_slot *slot = table->buckets[bucket_of(table, name)];
    while (slot && !hash128_equal(&slot->lane.name, name)) {
        slot = slot->next_in_bucket;
    }
    return slot;
}

const struct lane_entry *lane_table_find(const struct lane_table *table, const struct hash128 *name)
{
    const struct lane_slot *slot = find_slot(table, name);
    return slot ? &slot->lane : NULL;
}

static struct lane_slot *oldest_slot(const struct lane_table *table, bool has_repeat)
{
    assert(table->counts[has_repeat] > 0);
    return container_of(table->by_age[has_repeat].next, struct lane_slot, link);
}

bool lane_table_has_room_for_repeat(const struct lane_table *table, uint64_t now_ms)
{
    return table->counts[true] < table->lanes_max ||
           oldest_slot(table, true)->lane.time_ms + REPEATED_LANE_KEPT_MS <= now_ms;
}

int lane_table_reserve(struct lane_table *table)
{
    struct lane_page *last = table->last_page;
    if (last && last->count < LANE_PAGE_SLOTS) {
        return 0;
    }
    struct lane_page *page = malloc(sizeof *page);
    if (!page) {
        return ERR_MEMORY;
    }
    *page = (struct lane_page){.previous = last, .number = last ? last->number + 1 : 0};
    list_init(&page->changed_link);
    table->last_page = page;
    return 0;
}

static struct lane_slot *take_new_slot(struct lane_table *table)
{
    struct lane_page *page = table->last_page;
    assert(page->count < LANE_PAGE_SLOTS);
    struct lane_slot *slot = &page->slots[page->count++];
    slot->page = page;
    list_init(&slot->link);
    return slot;
}

static void leave_list(struct lane_table *table, struct lane_slot *slot)
{
    list_remove(&slot->link);
    table->counts[slot->lane.has_repeat]--;
}

static void join_list(struct lane_table *table, struct lane_slot *slot)
{
    list_append(&table->by_age[slot->lane.has_repeat], &slot->link);
    table->counts[slot->lane.has_repeat]++;
    table->newest_ms = MAX(table->newest_ms, slot->lane.time_ms);
}

static void join_bucket(struct lane_table *table, struct lane_slot *slot)
{
    struct lane_slot **bucket = &table->buckets[bucket_of(table, &slot->lane.name)];
    slot->next_in_bucket = *bucket;
    *bucket = slot;
}

static struct lane_slot *drop_oldest(struct lane_table *table, bool has_repeat)
{
    struct lane_slot *slot = oldest_slot(table, has_repeat);
    struct lane_slot **at = &table->buckets[bucket_of(table, &slot->lane.name)];
    while (*at != slot) {
        at = &(*at)->next_in_bucket;
    }
    *at = slot->next_in_bucket;
    leave_list(table, slot);
    table->dropped_ms = MAX(table->dropped_ms, slot->lane.time_ms);
    return slot;
}

// A lane that gets its first repeat may overfill that list. Its oldest lane is old enough to go
// then, and joins the other list, where new lanes replace it.
static void make_room_for_repeat(struct lane_table *table)
{
    struct lane_slot *slot = oldest_slot(table, true);
    leave_list(table, slot);
    slot->lane.has_repeat = false;
    list_prepend(&table->by_age[false], &slot->link);
    table->counts[false]++;
}

void lane_table_put(struct lane_table *table, const struct lane_entry *lane)
{
    assert(lane->time_ms != 0);
    struct lane_slot *slot = find_slot(table, &lane->name);
    bool is_new = !slot;
    if (slot) {
        leave_list(table, slot);
    }
    if (lane->has_repeat && table->counts[true] >= table->lanes_max) {
        make_room_for_repeat(table);
    }
    if (is_new) {
        bool is_full = table->counts[false] >= table->lanes_max + lane->has_repeat;
        slot = is_full ? drop_oldest(table, false) : take_new_slot(table);
    }
    slot->lane = *lane;
    if (is_new) {
        join_bucket(table, slot);
    }
    join_list(table, slot);
    if (list_is_empty(&slot->page->changed_link)) {
        list_append(&table->changed, &slot->page->changed_link);
    }
}

uint64_t lane_table_dropped_ms(const struct lane_table *table)
{
    return table->dropped_ms;
}

uint64_t lane_table_newest_ms(const struct lane_table *table)
{
    return table->newest_ms;
}

// --- Pages -------------------------------------------------------------------------------------

enum { ID_AT = 52, REPEAT_AT = ID_AT + EVENT_ID_KEY_LENGTH };
static_assert(REPEAT_AT + 1 == LANE_LENGTH, "the flag is the last byte");

static void lane_encode(const struct lane_entry *lane, uint8_t out[LANE_LENGTH])
{
    memcpy(out, lane->name.bytes, sizeof lane->name.bytes);
    store_be64(out + 16, lane->seen);
    store_be64(out + 24, lane->stored);
    store_be64(out + 32, lane->digest);
    store_be64(out + 40, lane->time_ms);
    store_be32(out + 48, lane->count);
    event_id_encode_key(lane->id, out + ID_AT);
    out[REPEAT_AT] = lane->has_repeat;
}

static struct lane_entry lane_decode(const uint8_t *encoded)
{
    struct lane_entry lane = {
        .seen = load_be64(encoded + 16),
        .stored = load_be64(encoded + 24),
        .digest = load_be64(encoded + 32),
        .time_ms = load_be64(encoded + 40),
        .count = load_be32(encoded + 48),
        .id = event_id_decode_key(encoded + ID_AT),
        .has_repeat = encoded[REPEAT_AT] != 0,
    };
    memcpy(lane.name.bytes, encoded, sizeof lane.name.bytes);
    return lane;
}

size_t lane_table_take_changed(struct lane_table *table, uint32_t *number_out,
                               uint8_t out[LANE_PAGE_BYTES_MAX])
{
    struct list_node *link = list_first(&table->changed);
    if (!link) {
        return 0;
    }
    list_remove(link);
    const struct lane_page *page = container_of(link, struct lane_page, changed_link);
    for (size_t i = 0; i < page->count; i++) {
        lane_encode(&page->slots[i].lane, out + i * LANE_LENGTH);
    }
    *number_out = page->number;
    return (size_t)page->count * LANE_LENGTH;
}

int lane_table_load_page(struct lane_table *table, uint32_t number, struct bytes page)
{
    if (lane_table_reserve(table)) {
        return ERR_MEMORY;
    }
    if (number != table->last_page->number || table->last_page->count > 0 ||
        page.length % LANE_LENGTH != 0 || page.length > LANE_PAGE_BYTES_MAX) {
        return ERR_CORRUPT;
    }
    for (size_t at = 0; at < page.length; at += LANE_LENGTH) {
        struct lane_slot *slot = take_new_slot(table);
        slot->lane = lane_decode(page.data + at);
        join_bucket(table, slot);
        join_list(table, slot);
    }
    return 0;
}

static int compare_ages(const void *left, const void *right)
{
    uint64_t a = (*(const struct lane_slot *const *)left)->lane.time_ms;
    uint64_t b = (*(const struct lane_slot *const *)right)->lane.time_ms;
    return a < b ? -1 : a > b;
}

int lane_table_end_loading(struct lane_table *table)
{
    size_t count = (size_t)table->counts[false] + table->counts[true];
    struct lane_slot **slots = malloc((count + 1) * sizeof(struct lane_slot *));
    if (!slots) {
        return ERR_MEMORY;
    }
    for (size_t i = 0; i < count; i++) {
        slots[i] = oldest_slot(table, table->counts[false] == 0);
        leave_list(table, slots[i]);
    }
    qsort(slots, count, sizeof(struct lane_slot *), compare_ages);
    for (size_t i = 0; i < count; i++) {
        join_list(table, slots[i]);
    }
    free(slots);
    return 0;
}
