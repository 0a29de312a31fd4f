// The table uses linear probing and keeps 112 bits of each name's keyed hash instead of the name.
// All tables of a store share one budget of memory.

#include "storage/read/latest.h"

#include <assert.h>
#include <stdlib.h>

#include "storage/read/readers.h"
#include "storage/store_state.h"

enum { SLOTS_MIN = 64 };

struct latest_slot {
    uint64_t counter; // 0: the slot is free
    uint16_t actor;
    uint8_t hash[14];
};

static void budget_refund(struct store *store, size_t bytes)
{
    atomic_fetch_sub(&store->readers->latest_bytes, bytes);
}

// Allocates zeroed memory from the budget. ERR_LIMIT, ERR_MEMORY.
static int budget_allocate(struct store *store, size_t bytes, void **memory_out)
{
    uint64_t budget = readers_bytes_max(store);
    bool fits = atomic_fetch_add(&store->readers->latest_bytes, bytes) + bytes <= budget;
    void *memory = fits ? calloc(1, bytes) : NULL;
    if (memory == NULL) {
        budget_refund(store, bytes);
        return fits ? ERR_MEMORY : ERR_LIMIT;
    }
    readers_fit_streams(store);
    *memory_out = memory;
    return 0;
}

static void free_slots(struct latest *latest)
{
    budget_refund(latest->store, latest->slots_count * sizeof *latest->slots);
    free(latest->slots);
}

struct latest *latest_new(struct store *store)
{
    struct latest *latest = calloc(1, sizeof *latest);
    if (latest != NULL) {
        latest->store = store;
    }
    return latest;
}

void latest_end_reading(struct latest *latest)
{
    budget_refund(latest->store, latest->ids_count * sizeof *latest->ids);
    free(latest->ids);
    latest->ids = NULL;
    latest->ids_count = 0;
    latest->removed_count = 0;
}

void latest_reset(struct latest *latest)
{
    latest_end_reading(latest);
    free_slots(latest);
    buffer_deinit(&latest->after_name);
    version_vector_deinit(&latest->scanned);
    *latest = (struct latest){.store = latest->store};
}

void latest_free(struct latest *latest)
{
    if (latest != NULL) {
        latest_reset(latest);
        free(latest);
    }
}

// Returns the slot that has this hash, or the free slot where it belongs.
static struct latest_slot *find_slot(struct latest_slot *slots, size_t count, const uint8_t *hash)
{
    size_t at = load_be64(hash) & (count - 1);
    while (slots[at].counter != 0 && memcmp(slots[at].hash, hash, sizeof slots->hash) != 0) {
        at = (at + 1) & (count - 1);
    }
    return &slots[at];
}

static int grow_table(struct latest *latest)
{
    size_t count = latest->slots_count > 0 ? 2 * latest->slots_count : SLOTS_MIN;
    void *slots;
    int err = budget_allocate(latest->store, count * sizeof *latest->slots, &slots);
    if (err) {
        return err;
    }
    for (size_t i = 0; i < latest->slots_count; i++) {
        if (latest->slots[i].counter != 0) {
            *find_slot(slots, count, latest->slots[i].hash) = latest->slots[i];
        }
    }
    free_slots(latest);
    latest->slots = slots;
    latest->slots_count = count;
    return 0;
}

static struct event_id id_of(const struct latest_slot *slot)
{
    return (struct event_id){.counter = slot->counter, .actor = slot->actor};
}

int latest_raise(struct latest *latest, struct bytes name, struct event_id id)
{
    assert(id.counter > 0);
    int err = latest->names_count >= latest->slots_count / 5 * 4 ? grow_table(latest) : 0;
    if (err) {
        return err;
    }
    struct hash128 hash = hash128_keyed(name, latest->store->config.seed);
    struct latest_slot *slot = find_slot(latest->slots, latest->slots_count, hash.bytes);
    if (event_id_compare(id, id_of(slot)) <= 0) {
        return LATEST_SUPERSEDED;
    }
    latest->names_count += slot->counter == 0;
    slot->counter = id.counter;
    slot->actor = id.actor;
    memcpy(slot->hash, hash.bytes, sizeof slot->hash);
    return 0;
}

static int compare_ids(const void *a, const void *b)
{
    return event_id_compare(*(const struct event_id *)a, *(const struct event_id *)b);
}

void latest_clear_names(struct latest *latest)
{
    for (size_t i = 0; i < latest->slots_count; i++) {
        latest->slots[i] = (struct latest_slot){0};
    }
    latest->names_count = 0;
}

bool latest_is_removed(const struct latest *latest, struct event_id id)
{
    assert(latest->removed_count <= latest->ids_count);
    return latest->removed_count > 0 &&
           bsearch(&id, latest->ids, latest->removed_count, sizeof id, compare_ids) != NULL;
}

int latest_sort(struct latest *latest)
{
    latest_end_reading(latest);
    if (latest->names_count == 0) {
        return 0;
    }
    void *ids;
    int err = budget_allocate(latest->store, latest->names_count * sizeof *latest->ids, &ids);
    if (err) {
        return err;
    }
    latest->ids = ids;
    for (size_t i = 0; i < latest->slots_count; i++) {
        if (latest->slots[i].counter != 0) {
            latest->ids[latest->ids_count++] = id_of(&latest->slots[i]);
        }
    }
    assert(latest->ids_count == latest->names_count);
    qsort(latest->ids, latest->ids_count, sizeof *latest->ids, compare_ids);
    return 0;
}
