// A slot holds 31 bits of a name's hash and the mark "mixed". Other bits of the hash choose a
// bucket of eight slots, so a lookup takes one name in 250 million for another at worst. Slots fill
// from the front of a bucket, and a full bucket replaces one. A race can lose a name or a mark,
// which costs only a warning.

#include "storage/numbered_names.h"

#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/model/events/event.h"
#include "proto/model/numbered/numbered.h"

enum { BUCKET_SLOTS = 8, MIXED = 1 };

struct name_place {
    size_t bucket_at;
    uint32_t print; // never 0, and without MIXED
};

struct numbered_names *numbered_names_new(size_t bytes_max, uint64_t seed)
{
    size_t bucket_bytes = BUCKET_SLOTS * sizeof(uint32_t);
    size_t count = bytes_max / bucket_bytes + 1;
    struct numbered_names *names = calloc(1, sizeof *names + count * bucket_bytes);
    if (names) {
        names->seed = seed;
        names->buckets_count = (uint32_t)count;
    }
    return names;
}

void numbered_names_free(struct numbered_names *names)
{
    free(names);
}

static struct name_place place_of(const struct numbered_names *names, struct bytes name)
{
    uint64_t hash = hash64_keyed(name, names->seed);
    uint32_t print = (uint32_t)hash & ~(uint32_t)MIXED;
    return (struct name_place){
        .bucket_at = (size_t)((hash >> 32) * names->buckets_count >> 32) * BUCKET_SLOTS,
        .print = print != 0 ? print : 2,
    };
}

// Returns the content of the name's slot. If the name is unknown, returns 0 and a slot for it.
static uint32_t find_slot(const struct numbered_names *names, struct name_place place,
                          size_t *slot_out)
{
    for (size_t slot = place.bucket_at; slot < place.bucket_at + BUCKET_SLOTS; slot++) {
        uint32_t content = atomic_load_explicit(&names->slots[slot], memory_order_relaxed);
        if (content == 0 || (content & ~(uint32_t)MIXED) == place.print) {
            *slot_out = slot;
            return content;
        }
    }
    *slot_out = place.bucket_at + (place.print >> 1) % BUCKET_SLOTS;
    return 0;
}

static void set_prefix_bit(_Atomic uint64_t *words, uint64_t bit)
{
    // Writing a set bit again would take its cache line from the other threads.
    uint64_t mask = (uint64_t)1 << bit % 64;
    if (!(atomic_load_explicit(&words[bit / 64], memory_order_relaxed) & mask)) {
        atomic_fetch_or_explicit(&words[bit / 64], mask, memory_order_relaxed);
    }
}

void numbered_names_add(struct numbered_names *names, struct bytes name)
{
    const struct name_place place = place_of(names, name);
    size_t slot;
    set_prefix_bit(names->short_prefixes, numbered_names_short_bit(name));
    set_prefix_bit(names->long_prefixes, numbered_names_long_bit(name));
    if (find_slot(names, place, &slot) == 0) {
        atomic_store_explicit(&names->slots[slot], place.print, memory_order_relaxed);
    }
}

bool numbered_names_mark_mixed(struct numbered_names *names, struct bytes name)
{
    size_t slot;
    uint32_t content = find_slot(names, place_of(names, name), &slot);
    if (content != 0 && !(content & MIXED)) {
        atomic_store_explicit(&names->slots[slot], content | MIXED, memory_order_relaxed);
    }
    return content != 0;
}

void numbered_names_note_events(struct numbered_names *names, struct bytes events)
{
    struct bytes added = {0};
    while (events.length > 0) {
        struct event event;
        struct event_number number;
        event_next_trusted(&events, &event);
        if (!event_number_of(&event, &number)) {
            (void)numbered_names_mark_mixed(names, event.name);
        } else if (!bytes_equal(event.name, added)) {
            added = event.name;
            numbered_names_add(names, added);
        }
    }
}

bool numbered_names_note_plain(struct numbered_names *names, struct bytes events)
{
    struct bytes previous = {0};
    bool is_mixed = false;
    while (events.length > 0) {
        struct event event;
        event_next_trusted(&events, &event);
        if (numbered_names_may_have(names, event.name) && !bytes_equal(event.name, previous)) {
            previous = event.name;
            is_mixed |= numbered_names_mark_mixed(names, event.name);
        }
    }
    return is_mixed;
}

bool numbered_names_is_mixed(const struct numbered_names *names, struct bytes name)
{
    size_t slot;
    return find_slot(names, place_of(names, name), &slot) & MIXED;
}
