// Open addressing with linear probing, at most three quarters full. A range of ids is filed under
// its namespace and actor, and merged with one that it touches. A single id is filed under its
// counter too, because one namespace may lose very many of them.

#include "client-cli/common/erased_set.h"

#include "client-cli/common/scratch_map.h"
#include "proto/base/hash.h"
#include "proto/text/calendar.h"

enum { CAPACITY_MIN = 256 };

struct erased_slot {
    uint64_t key;
    uint64_t first; // 0: the slot is empty
    uint64_t last;
    uint64_t before_ms;
    uint32_t part;
};

void erased_set_deinit(struct erased_set *set)
{
    scratch_map_close(set->slots, set->capacity * sizeof *set->slots);
    *set = (struct erased_set){0};
}

// `counter` is 0 for the key of ranges.
static uint64_t key_of(uint64_t name_hash, uint16_t actor, uint64_t counter)
{
    const uint64_t words[] = {name_hash, actor, counter};
    return hash64(bytes_of(words, sizeof words));
}

static bool can_merge(const struct erased_slot *a, const struct erased_slot *b)
{
    return a->key == b->key && a->part == b->part && a->before_ms == b->before_ms &&
           a->first - 1 <= b->last && b->first - 1 <= a->last;
}

static void put_slot(struct erased_set *set, const struct erased_slot *slot)
{
    size_t mask = set->capacity - 1;
    size_t i = slot->key & mask;
    for (; set->slots[i].first != 0; i = (i + 1) & mask) {
        struct erased_slot *other = &set->slots[i];
        if (can_merge(other, slot)) {
            other->first = slot->first < other->first ? slot->first : other->first;
            other->last = slot->last > other->last ? slot->last : other->last;
            return;
        }
    }
    set->slots[i] = *slot;
    set->count++;
}

static int grow_set(struct erased_set *set, struct reason *reason)
{
    struct erased_set grown = {.capacity = set->slots ? 2 * set->capacity : CAPACITY_MIN};
    void *slots;
    int err = scratch_map_open(grown.capacity * sizeof *grown.slots, &slots, reason);
    if (err != 0) {
        return err;
    }
    grown.slots = slots;
    for (size_t i = 0; set->slots && i < set->capacity; i++) {
        if (set->slots[i].first != 0) {
            put_slot(&grown, &set->slots[i]);
        }
    }
    erased_set_deinit(set);
    *set = grown;
    return 0;
}

int erased_set_add_line(struct erased_set *set, struct bytes line, uint32_t part,
                        struct reason *reason)
{
    if (!line_is_erased_mark(line)) {
        return 0;
    }
    struct erased_mark mark;
    int err = erased_mark_read(line, &mark, reason);
    if (err == 0 && set->count >= set->capacity / 4 * 3) {
        err = grow_set(set, reason);
    }
    if (err != 0) {
        return err;
    }
    uint64_t single = mark.ids.first == mark.ids.last ? mark.ids.first : 0;
    const struct erased_slot slot = {
        .key = key_of(hash64(bytes_of_text(mark.name)), mark.ids.actor, single),
        .first = mark.ids.first,
        .last = mark.ids.last,
        .before_ms = mark.before_ms,
        .part = part,
    };
    put_slot(set, &slot);
    return 0;
}

// An event whose time cannot be read counts as old enough.
static bool takes_event(const struct erased_slot *slot, const struct exported_event *event)
{
    uint64_t timestamp_ms;
    return slot->first <= event->id.counter && event->id.counter <= slot->last &&
           event->part <= slot->part &&
           (slot->before_ms == 0 || !timestamp_parse(event->timestamp, &timestamp_ms) ||
            timestamp_ms < slot->before_ms);
}

static bool has_under_key(const struct erased_set *set, uint64_t key,
                          const struct exported_event *event)
{
    size_t mask = set->capacity - 1;
    for (size_t i = key & mask; set->slots[i].first != 0; i = (i + 1) & mask) {
        if (set->slots[i].key == key && takes_event(&set->slots[i], event)) {
            return true;
        }
    }
    return false;
}

bool erased_set_has(const struct erased_set *set, const struct exported_event *event)
{
    if (set->count == 0) {
        return false;
    }
    uint64_t name_hash = hash64(event->name);
    return has_under_key(set, key_of(name_hash, event->id.actor, 0), event) ||
           has_under_key(set, key_of(name_hash, event->id.actor, event->id.counter), event);
}
