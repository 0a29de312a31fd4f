// The table uses linear probing and keeps 112 bits of each name's keyed hash instead of the name.
//
// All tables of a store share one budget of memory. A search that exceeds it gives back all that it
// has, so two searches never wait for each other. It begins again when it can reserve what it asked
// for last. That amount grows with each attempt, so the search ends or is found not to fit.

#include "storage/read/latest.h"

#include <assert.h>
#include <stdlib.h>

#include "storage/read/readers.h"
#include "storage/store_state.h"

enum { SLOTS_MIN = 8 }; // thousands of tails may each follow a single name

struct latest_slot {
    uint64_t counter; // 0: the slot is free
    uint16_t actor;
    uint8_t hash[14];
};

static uint64_t charged_bytes(struct latest_memory memory)
{
    return memory.used > memory.reserved ? memory.used : memory.reserved;
}

static uint64_t lasting_bytes(struct latest_memory memory)
{
    return memory.is_lasting ? memory.used : 0;
}

// Changes the table's share of the budget. Returns false if a larger share does not fit.
static bool budget_change(struct latest *latest, struct latest_memory memory)
{
    struct readers *readers = latest->store->readers;
    const uint64_t before = charged_bytes(latest->memory);
    const uint64_t after = charged_bytes(memory);
    uint64_t total = atomic_load(&readers->latest_bytes);
    do {
        if (after > before && total - before + after > readers_bytes_max(latest->store)) {
            return false;
        }
    } while (!atomic_compare_exchange_weak(&readers->latest_bytes, &total, total - before + after));
    atomic_fetch_add(&readers->lasting_bytes,
                     lasting_bytes(memory) - lasting_bytes(latest->memory));
    latest->memory = memory;
    if (after > before) {
        readers_fit_streams(latest->store);
    }
    return true;
}

static void budget_lower(struct latest *latest, struct latest_memory memory)
{
    assert(charged_bytes(memory) <= charged_bytes(latest->memory));
    (void)budget_change(latest, memory);
}

static void budget_refund(struct latest *latest, size_t bytes)
{
    struct latest_memory memory = latest->memory;
    assert(bytes <= memory.used);
    memory.used -= bytes;
    budget_lower(latest, memory);
}

// Allocates zeroed memory from the budget. ERR_BUSY, ERR_MEMORY.
static int budget_allocate(struct latest *latest, size_t bytes, void **memory_out)
{
    struct latest_memory memory = latest->memory;
    memory.used += bytes;
    if (!budget_change(latest, memory)) {
        latest->wanted_bytes = memory.used;
        return ERR_BUSY;
    }
    *memory_out = calloc(1, bytes);
    if (*memory_out == NULL) {
        budget_refund(latest, bytes);
        return ERR_MEMORY;
    }
    return 0;
}

static void free_slots(struct latest *latest)
{
    budget_refund(latest, latest->slots_count * sizeof *latest->slots);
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

static void free_ids(struct latest *latest)
{
    budget_refund(latest, latest->ids_count * sizeof *latest->ids);
    free(latest->ids);
    latest->ids = NULL;
    latest->ids_count = 0;
    latest->removed_count = 0;
}

void latest_end_reading(struct latest *latest)
{
    free_ids(latest);
    budget_lower(latest, (struct latest_memory){.used = latest->memory.used, .is_lasting = true});
}

void latest_restart(struct latest *latest)
{
    free_ids(latest);
    free_slots(latest);
    buffer_deinit(&latest->after_name);
    version_vector_deinit(&latest->scanned);
    *latest = (struct latest){
        .store = latest->store,
        .memory = latest->memory,
        .wanted_bytes = latest->wanted_bytes,
        .waits_count = latest->waits_count,
    };
}

void latest_reset(struct latest *latest)
{
    latest_restart(latest);
    budget_lower(latest, (struct latest_memory){0});
    *latest = (struct latest){.store = latest->store};
}

int latest_wait(struct latest *latest)
{
    latest_restart(latest);
    budget_lower(latest, (struct latest_memory){0});
    latest->phase = LATEST_WAITING;
    if (latest->wanted_bytes > readers_bytes_max(latest->store)) {
        return ERR_LIMIT;
    }
    uint64_t lasting = atomic_load(&latest->store->readers->lasting_bytes);
    bool can_fit = lasting + latest->wanted_bytes <= readers_bytes_max(latest->store);
    return can_fit && ++latest->waits_count <= LATEST_WAITS_MAX ? STORE_LATEST_WAITS : ERR_BUSY;
}

int latest_reserve(struct latest *latest)
{
    assert(latest->phase == LATEST_WAITING && latest->memory.used == 0);
    if (!budget_change(latest, (struct latest_memory){.reserved = latest->wanted_bytes})) {
        return ERR_BUSY;
    }
    latest->phase = LATEST_NEW;
    return 0;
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
    int err = budget_allocate(latest, count * sizeof *latest->slots, &slots);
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
    free_ids(latest);
    if (latest->names_count == 0) {
        return 0;
    }
    void *ids;
    int err = budget_allocate(latest, latest->names_count * sizeof *latest->ids, &ids);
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
