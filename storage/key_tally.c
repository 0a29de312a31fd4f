// A key is normally one bit, at its name number in the index. A table of keyed hashes, with linear
// probing, holds the names that need more: pinned and noted names, the subset with its lengths, and
// keys whose numbers are beyond the bitmap's limit. Entries that are no longer needed stay until
// the table is built anew. The tally stops following the changes when that costs more than a
// listing would, so a node that nobody asks for a count pays nothing.

#include "storage/key_tally.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/model/events/namespace.h"
#include "proto/model/numbered/numbered.h"
#include "storage/removal/gone.h"
#include "storage/store_state.h"

enum {
    CAPACITY_MIN = 64,
    BITS_BYTES_MIN = 64,
    NOTED_NAMES_MIN = 1024,
    KEYS_PER_NOTED_NAME = 4, // a check costs as much as listing so many keys
    NOTED_EVENTS_MIN = 1 << 22,
    NOTED_EVENTS_PER_KEY = 64,
};

struct key_entry {
    uint64_t hash; // 0: the slot is free
    uint32_t length;
    uint32_t pins : 28;
    uint32_t may_have_bit : 1; // its bit is set, or the name has yet to be checked
    uint32_t noted : 2;        // bit `parity`: the name is in that round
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
    free(tally->bits);
    free(tally->entries);
    pthread_mutex_destroy(&tally->step_lock);
    pthread_mutex_destroy(&tally->lock);
    free(tally);
}

uint64_t key_tally_memory_bytes(struct key_tally *tally)
{
    pthread_mutex_lock(&tally->lock);
    uint64_t bytes =
        tally->bits_bytes + tally->capacity * sizeof *tally->entries + tally->next.names.capacity;
    pthread_mutex_unlock(&tally->lock);
    return bytes;
}

// --- The bitmap ----------------------------------------------------------------------------------

static size_t bits_bytes_max(const struct key_tally *tally)
{
    return tally->bytes_max / 4;
}

static bool has_bit(const struct key_tally *tally, uint32_t number)
{
    return number / 8 < tally->bits_bytes && (tally->bits[number / 8] >> number % 8 & 1);
}

static int grow_bits(struct key_tally *tally, size_t bytes_min)
{
    assert(bytes_min > tally->bits_bytes && bytes_min <= bits_bytes_max(tally));
    size_t bytes = BITS_BYTES_MIN + bytes_min + bytes_min / 2;
    bytes = bytes < bits_bytes_max(tally) ? bytes : bits_bytes_max(tally);
    uint8_t *bits = realloc(tally->bits, bytes);
    if (!bits) {
        return ERR_MEMORY;
    }
    memset(bits + tally->bits_bytes, 0, bytes - tally->bits_bytes);
    tally->bits = bits;
    tally->bits_bytes = bytes;
    return 0;
}

static int set_bit(struct key_tally *tally, uint32_t number, bool is_key)
{
    if (has_bit(tally, number) == is_key) {
        return 0;
    }
    if (number / 8 >= tally->bits_bytes && grow_bits(tally, (size_t)number / 8 + 1)) {
        return ERR_MEMORY;
    }
    tally->bits[number / 8] ^= (uint8_t)(1U << number % 8);
    tally->totals.keys += is_key ? 1 : UINT64_MAX;
    return 0;
}

// --- The table -----------------------------------------------------------------------------------

static size_t table_bytes_max(const struct key_tally *tally)
{
    return tally->bytes_max - bits_bytes_max(tally);
}

static struct key_entry *slot_of(struct key_entry *entries, size_t capacity, uint64_t hash)
{
    size_t at = (size_t)((hash >> 32) * capacity >> 32);
    while (entries[at].hash != 0 && entries[at].hash != hash) {
        at = at + 1 < capacity ? at + 1 : 0;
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
    size_t capacity_max = bytes_max / sizeof *tally->entries;
    capacity = capacity < capacity_max ? capacity : capacity_max;
    if (capacity / 8 * 5 <= count) {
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
    **entry_out = (struct key_entry){.hash = hash, .may_have_bit = true};
    tally->count++;
    return 0;
}

// `sign` is 1, or UINT64_MAX to take the entry out of the totals.
static void count_entry(struct key_totals *totals, const struct key_entry *entry, uint64_t sign)
{
    totals->keys += sign * (entry->length > 0 || (entry->pins > 0 && !entry->may_have_bit));
    totals->subset_keys += sign * (entry->is_in_subset && entry->length > 0);
    totals->subset_events += sign * (entry->is_in_subset ? entry->length : 0);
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

static uint64_t folder_bit(const struct key_tally *tally, struct bytes name)
{
    return hash64_keyed(top_folder_of(name), tally->seed) % KEY_FOLDER_BITS;
}

static bool has_folder(const struct key_folders *set, uint64_t bit)
{
    return set->words[bit / 64] >> bit % 64 & 1;
}

// Adds the top folder of the name to `set`, and returns whether `other` may have it.
static bool add_folder(const struct key_tally *tally, struct bytes name, struct key_folders *set,
                       const struct key_folders *other)
{
    uint64_t bit = folder_bit(tally, name);
    set->words[bit / 64] |= UINT64_C(1) << bit % 64;
    return has_folder(other, bit);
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

// Makes the next round check the name.
static void note_name(struct key_tally *tally, struct bytes name, uint64_t hash)
{
    struct key_entry *entry = find_entry(tally, hash);
    if (!atomic_load(&tally->is_following) || (entry && (entry->noted >> tally->parity & 1))) {
        return;
    }
    struct buffer *names = &tally->next.names;
    if (++tally->noted_names > NOTED_NAMES_MIN + tally->totals.keys / KEYS_PER_NOTED_NAME ||
        names->length >= tally->bytes_max / 4 ||
        ensure_entry(tally, hash, table_bytes_max(tally), &entry) || buffer_append(names, name) ||
        buffer_append(names, bytes_of("", 1))) {
        stop_following(tally);
        return;
    }
    entry->noted = (entry->noted | 1U << tally->parity) & 3;
    (void)add_folder(tally, name, &tally->folders, &tally->removed_folders);
}

// An append changes nothing for a key that exists, unless a running round is about to record an
// older state.
static void note_append(struct key_tally *tally, struct bytes name, uint32_t number)
{
    uint64_t hash = hash_of(tally, name);
    const struct key_entry *entry = find_entry(tally, hash);
    bool exists = has_bit(tally, number) || (entry && entry->length > 0);
    if (!namespace_is_system(name) &&
        (!exists || (entry && (entry->noted != 0 || entry->is_in_subset)))) {
        note_name(tally, name, hash);
    }
}

// Likewise, a removal changes nothing for a name that is not a key. The commit does not know the
// name's number, so without an entry only the folder can rule a key out.
static void note_removed_name(struct key_tally *tally, struct bytes name)
{
    uint64_t hash = hash_of(tally, name);
    const struct key_entry *entry = find_entry(tally, hash);
    bool may_exist = entry ? entry->length > 0 || entry->may_have_bit || entry->noted != 0
                           : has_folder(&tally->folders, folder_bit(tally, name));
    if (!namespace_is_system(name) && (may_exist || tally->is_listing)) {
        note_name(tally, name, hash);
    }
}

// The number of subscriptions bounds the pins. A pin counts only if the name has no bit, so the
// first pin of a name may need a check.
void store_pin_key(struct store *store, struct bytes name, bool is_pinned)
{
    struct key_tally *tally = store->keys;
    struct key_entry *entry;
    uint64_t hash = hash_of(tally, name);
    pthread_mutex_lock(&tally->lock);
    tally->has_lost_pin |= ensure_entry(tally, hash, SIZE_MAX, &entry) != 0;
    if (!tally->has_lost_pin) {
        assert(is_pinned || entry->pins > 0);
        count_entry(&tally->totals, entry, UINT64_MAX);
        if (is_pinned) {
            entry->pins++;
        } else {
            entry->pins--;
        }
        count_entry(&tally->totals, entry, 1);
        if (is_pinned && entry->pins == 1 && entry->may_have_bit) {
            note_name(tally, name, hash);
        }
    }
    pthread_mutex_unlock(&tally->lock);
}

static void note_removal(struct key_tally *tally, const struct removal *removal)
{
    if (removal_has_list(removal) && !position_has_series(&removal->position)) {
        return; // only plain events have expired
    }
    if (removal->names.is_exact) {
        note_removed_name(tally, removal->names.text);
    } else if (removal_has_list(removal)) {
        struct detail detail;
        for (struct bytes rest = details_entries(removal->details); details_next(&rest, &detail);) {
            note_removed_name(tally, detail.name);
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
                          const struct chunk_header *header, struct bytes body,
                          const uint32_t *numbers)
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
            note_append(tally, event.name, *numbers++);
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
    free(tally->bits);
    tally->bits = NULL;
    tally->bits_bytes = 0;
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

static int set_locked(struct key_tally *tally, struct bytes name, uint32_t number, uint64_t length,
                      bool is_in_subset)
{
    uint64_t hash = hash_of(tally, name);
    struct key_entry *entry = find_entry(tally, hash);
    bool uses_bit = !is_in_subset && number != UINT32_MAX && number / 8 < bits_bytes_max(tally);
    int err = 0;
    if (uses_bit) {
        err = set_bit(tally, number, length > 0);
    } else if (length > 0) {
        err = ensure_entry(tally, hash, table_bytes_max(tally), &entry);
    }
    if (err || !entry) {
        return err;
    }
    count_entry(&tally->totals, entry, UINT64_MAX);
    entry->length = uses_bit ? 0 : length < UINT32_MAX ? (uint32_t)length : UINT32_MAX;
    entry->may_have_bit = uses_bit && length > 0;
    entry->is_in_subset = is_in_subset;
    entry->noted = entry->noted & 1U << tally->parity & 3;
    count_entry(&tally->totals, entry, 1);
    return 0;
}

int key_tally_set(struct key_tally *tally, struct bytes name, uint32_t name_number, uint64_t length)
{
    assert(length == 0 || name_number != UINT32_MAX);
    bool is_in_subset = tally->subset && filter_matches(tally->subset, name);
    pthread_mutex_lock(&tally->lock);
    if (length > 0 && add_folder(tally, name, &tally->folders, &tally->removed_folders) &&
        tally->is_listing) {
        stop_following(tally); // the length may be older than that removal
    }
    int err = set_locked(tally, name, name_number, length, is_in_subset);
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
