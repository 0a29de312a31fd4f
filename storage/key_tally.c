// The table holds a keyed hash of each key, with linear probing. Entries that are no longer needed
// stay until the table is built anew. The tally stops following the changes when that costs more
// than a listing would, so a node that nobody asks for a count pays nothing.

#include "storage/key_tally.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/model/namespace.h"
#include "proto/model/numbered.h"
#include "storage/removal/gone.h"
#include "storage/store_state.h"

enum {
    CAPACITY_MIN = 64,
    NOTED_NAMES_MIN = 1024,
    KEYS_PER_NOTED_NAME = 4, // a check costs as much as listing so many keys
    NOTED_EVENTS_MIN = 1 << 22,
    NOTED_EVENTS_PER_KEY = 64,
};

struct key_entry {
    uint64_t hash; // 0: the slot is free
    uint32_t length;
    uint32_t pins : 29;
    uint32_t noted : 2; // bit `parity`: the name is in that round
    uint32_t is_in_subset : 1;
};

struct key_tally *key_tally_new(size_t bytes_max, uint64_t seed)
{
    struct key_tally *tally = calloc(1, sizeof *tally);
    if (tally) {
        pthread_mutex_init(&tally->step_lock, NULL);
        pthread_mutex_init(&tally->lock, NULL);
        tally->bytes_max = bytes_max;
        tally->seed = seed;
    }
    return tally;
}

void key_tally_free(struct key_tally *tally)
{
    if (!tally) {
        return;
    }
    filter_unref(tally->subset);
    buffer_deinit(&tally->round.names);
    buffer_deinit(&tally->next.names);
    free(tally->entries);
    pthread_mutex_destroy(&tally->step_lock);
    pthread_mutex_destroy(&tally->lock);
    free(tally);
}

uint64_t key_tally_memory_bytes(struct key_tally *tally)
{
    pthread_mutex_lock(&tally->lock);
    uint64_t bytes = tally->capacity * sizeof *tally->entries + tally->next.names.capacity;
    pthread_mutex_unlock(&tally->lock);
    return bytes;
}

// --- The table -----------------------------------------------------------------------------------

static struct key_entry *slot_of(struct key_entry *entries, size_t capacity, uint64_t hash)
{
    size_t at = (hash >> 1) & (capacity - 1);
    while (entries[at].hash != 0 && entries[at].hash != hash) {
        at = (at + 1) & (capacity - 1);
    }
    return &entries[at];
}

static uint64_t hash_of(const struct key_tally *tally, struct bytes name)
{
    return hash64_keyed(name, tally->seed) | 1;
}

static struct key_entry *find_entry(const struct key_tally *tally, uint64_t hash)
{
    struct key_entry *slot =
        tally->capacity > 0 ? slot_of(tally->entries, tally->capacity, hash) : NULL;
    return slot && slot->hash != 0 ? slot : NULL;
}

static bool is_needed(const struct key_entry *entry)
{
    return entry->length > 0 || entry->pins > 0 || entry->noted != 0;
}

// Builds the table anew, at most five eighths full. ERR_LIMIT, ERR_MEMORY.
static int rebuild_table(struct key_tally *tally, size_t bytes_max)
{
    size_t count = 0;
    for (size_t i = 0; i < tally->capacity; i++) {
        count += is_needed(&tally->entries[i]);
    }
    size_t capacity = CAPACITY_MIN;
    while (capacity / 8 * 5 <= count) {
        capacity *= 2;
    }
    if (capacity > bytes_max / sizeof *tally->entries) {
        return ERR_LIMIT;
    }
    struct key_entry *entries = calloc(capacity, sizeof *entries);
    if (!entries) {
        return ERR_MEMORY;
    }
    for (size_t i = 0; i < tally->capacity; i++) {
        if (is_needed(&tally->entries[i])) {
            *slot_of(entries, capacity, tally->entries[i].hash) = tally->entries[i];
        }
    }
    free(tally->entries);
    tally->entries = entries;
    tally->capacity = capacity;
    tally->count = count;
    return 0;
}

static int ensure_entry(struct key_tally *tally, uint64_t hash, size_t bytes_max,
                        struct key_entry **entry_out)
{
    *entry_out = find_entry(tally, hash);
    if (*entry_out) {
        return 0;
    }
    int err = tally->count >= tally->capacity / 8 * 7 ? rebuild_table(tally, bytes_max) : 0;
    if (err) {
        return err;
    }
    *entry_out = slot_of(tally->entries, tally->capacity, hash);
    (*entry_out)->hash = hash;
    tally->count++;
    return 0;
}

// `sign` is 1, or UINT64_MAX to take the entry out of the totals.
static void count_entry(struct key_totals *totals, const struct key_entry *entry, uint64_t sign)
{
    totals->keys += sign * (entry->length > 0 || entry->pins > 0);
    totals->subset_keys += sign * (entry->is_in_subset && entry->length > 0);
    totals->subset_events += sign * (entry->is_in_subset ? entry->length : 0);
}

// The number of subscriptions bounds the pins.
void store_pin_key(struct store *store, struct bytes name, bool is_pinned)
{
    struct key_tally *tally = store->keys;
    struct key_entry *entry;
    pthread_mutex_lock(&tally->lock);
    tally->has_lost_pin |= ensure_entry(tally, hash_of(tally, name), SIZE_MAX, &entry) != 0;
    if (!tally->has_lost_pin) {
        assert(is_pinned || entry->pins > 0);
        count_entry(&tally->totals, entry, UINT64_MAX);
        if (is_pinned) {
            entry->pins++;
        } else {
            entry->pins--;
        }
        count_entry(&tally->totals, entry, 1);
    }
    pthread_mutex_unlock(&tally->lock);
}

// --- Changes -------------------------------------------------------------------------------------

// A running round still gets its totals, so the table stays until the next round begins.
static void stop_following(struct key_tally *tally)
{
    atomic_store(&tally->is_following, false);
    buffer_deinit(&tally->next.names);
}

void key_tally_forget(struct key_tally *tally)
{
    pthread_mutex_lock(&tally->lock);
    stop_following(tally);
    pthread_mutex_unlock(&tally->lock);
}

// Empty if the name does not begin with a slash.
static struct bytes top_folder_of(struct bytes name)
{
    if (name.length == 0 || name.data[0] != '/') {
        return bytes_of("", 0);
    }
    const uint8_t *end = memchr(name.data + 1, '/', name.length - 1);
    return end ? bytes_of(name.data, (size_t)(end - name.data)) : name;
}

// Adds the top folder of the name to `set`, and returns whether `other` may have it.
static bool add_folder(const struct key_tally *tally, struct bytes name, struct key_folders *set,
                       const struct key_folders *other)
{
    uint64_t bit = hash64_keyed(top_folder_of(name), tally->seed) % KEY_FOLDER_BITS;
    set->words[bit / 64] |= UINT64_C(1) << bit % 64;
    return other->words[bit / 64] >> bit % 64 & 1;
}

// A policy removes by pattern every second, but mostly in a folder that has no keys.
static void note_pattern(struct key_tally *tally, struct bytes pattern)
{
    struct bytes folder = top_folder_of(pattern);
    bool is_literal = folder.length > 0;
    for (size_t i = 0; is_literal && i < folder.length; i++) {
        is_literal = strchr("*?[{\\", folder.data[i]) == NULL;
    }
    if (!is_literal || add_folder(tally, pattern, &tally->removed_folders, &tally->folders)) {
        stop_following(tally);
    }
}

// An append changes nothing for a key that exists, and a removal nothing for one that does not,
// unless a running round is about to record an older state.
static void note_name(struct key_tally *tally, struct bytes name, bool is_append)
{
    if (!atomic_load(&tally->is_following) || namespace_is_system(name)) {
        return;
    }
    uint64_t hash = hash_of(tally, name);
    struct key_entry *entry = find_entry(tally, hash);
    unsigned noted = entry ? entry->noted : 0;
    bool exists = entry && entry->length > 0;
    bool is_same = is_append ? exists && !entry->is_in_subset : !exists && !tally->is_listing;
    if ((noted >> tally->parity & 1) || (noted == 0 && is_same)) {
        return;
    }
    struct buffer *names = &tally->next.names;
    if (++tally->noted_names > NOTED_NAMES_MIN + tally->totals.keys / KEYS_PER_NOTED_NAME ||
        names->length >= tally->bytes_max / 4 ||
        ensure_entry(tally, hash, tally->bytes_max, &entry) || buffer_append(names, name) ||
        buffer_append(names, bytes_of("", 1))) {
        stop_following(tally);
        return;
    }
    entry->noted = (noted | 1U << tally->parity) & 3;
    (void)add_folder(tally, name, &tally->folders, &tally->removed_folders);
}

static void note_removal(struct key_tally *tally, const struct removal *removal)
{
    if (removal->names.is_exact) {
        note_name(tally, removal->names.text, false);
    } else if (removal_has_list(removal)) {
        struct detail detail;
        for (struct bytes rest = details_entries(removal->details); details_next(&rest, &detail);) {
            note_name(tally, detail.name, false);
        }
    } else if (!namespace_is_system(removal->names.text)) {
        note_pattern(tally, removal->names.text);
    }
}

void key_tally_note_removals(struct key_tally *tally, struct list_node *removals,
                             const struct gone_state *state)
{
    pthread_mutex_lock(&tally->lock);
    uint64_t holes = state->unexplained_serial + ((uint64_t)state->losses << 32);
    if (holes != tally->holes) {
        stop_following(tally);
    }
    tally->holes = holes;
    tally->next.serial = state->serial;
    for (struct list_node *link = removals->next;
         link != removals && atomic_load(&tally->is_following); link = link->next) {
        note_removal(tally, &container_of(link, struct pending_removal, link)->removal);
    }
    pthread_mutex_unlock(&tally->lock);
}

void key_tally_note_chunk(struct key_tally *tally, uint64_t ordinal,
                          const struct chunk_header *header, struct bytes body)
{
    if (header->actor < SERIES_ACTOR_MIN || !atomic_load(&tally->is_following)) {
        return;
    }
    pthread_mutex_lock(&tally->lock);
    tally->next.ordinal = ordinal > tally->next.ordinal ? ordinal : tally->next.ordinal;
    tally->noted_events += header->count;
    if (tally->noted_events > NOTED_EVENTS_MIN + NOTED_EVENTS_PER_KEY * tally->totals.keys) {
        stop_following(tally);
    }
    for (unsigned i = 0; i < header->count && body.length > 0; i++) {
        struct event event;
        event_next_trusted(&body, &event);
        if (!(header->gone >> i & 1)) {
            note_name(tally, event.name, true);
        }
    }
    pthread_mutex_unlock(&tally->lock);
}

// --- Rounds --------------------------------------------------------------------------------------

static void keep_only_pins(struct key_tally *tally)
{
    tally->totals = (struct key_totals){0};
    for (size_t i = 0; i < tally->capacity; i++) {
        struct key_entry *entry = &tally->entries[i];
        *entry = (struct key_entry){.hash = entry->hash, .pins = entry->pins};
        count_entry(&tally->totals, entry, 1);
    }
    if (tally->capacity > CAPACITY_MIN) {
        (void)!rebuild_table(tally, SIZE_MAX); // without memory the table keeps its size
    }
}

void key_tally_begin_round(struct key_tally *tally)
{
    buffer_deinit(&tally->round.names);
    pthread_mutex_lock(&tally->lock);
    tally->is_listing = !atomic_exchange(&tally->is_following, true);
    if (tally->is_listing) {
        keep_only_pins(tally);
        tally->folders = tally->removed_folders = (struct key_folders){0};
    }
    tally->round = tally->next;
    tally->round.is_listing = tally->is_listing;
    tally->next.names = (struct buffer){0};
    tally->parity ^= 1;
    tally->noted_events = 0;
    tally->noted_names = 0;
    pthread_mutex_unlock(&tally->lock);
    tally->rounds_begun++;
}

int key_tally_set(struct key_tally *tally, struct bytes name, uint64_t length)
{
    bool is_in_subset = tally->subset && filter_matches(tally->subset, name);
    struct key_entry *entry;
    pthread_mutex_lock(&tally->lock);
    if (length > 0 && add_folder(tally, name, &tally->folders, &tally->removed_folders) &&
        tally->is_listing) {
        stop_following(tally); // the length may be older than that removal
    }
    int err = ensure_entry(tally, hash_of(tally, name), tally->bytes_max, &entry);
    if (err == 0) {
        count_entry(&tally->totals, entry, UINT64_MAX);
        entry->length = length < UINT32_MAX ? (uint32_t)length : UINT32_MAX;
        entry->is_in_subset = is_in_subset;
        entry->noted = entry->noted & 1U << tally->parity & 3;
        count_entry(&tally->totals, entry, 1);
    }
    pthread_mutex_unlock(&tally->lock);
    return err;
}

void key_tally_end_round(struct key_tally *tally, bool is_complete)
{
    buffer_deinit(&tally->round.names);
    tally->rounds_ended = tally->rounds_begun;
    pthread_mutex_lock(&tally->lock);
    tally->is_listing = false;
    tally->result = tally->totals;
    tally->has_result = is_complete && !tally->has_lost_pin;
    if (!is_complete) {
        stop_following(tally);
        keep_only_pins(tally);
    }
    pthread_mutex_unlock(&tally->lock);
}
