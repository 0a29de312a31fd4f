// Each event is about one thing: a token or an ON, whose id is that of the event that has made it.
// Of what is said of it the event with the largest id counts, and its end counts more than any.

#include "proto/model/access/access_fold.h"

#include <assert.h>
#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/base/planted.h"

void access_fold_deinit(struct access_fold *fold)
{
    for (uint32_t i = 0; i < fold->count + fold->gathered; i++) {
        buffer_deinit(&fold->entries[i].data);
    }
    free(fold->entries);
    free(fold->names);
    free(fold->ended);
    buffer_deinit(&fold->changed_ids);
    version_vector_deinit(&fold->ends);
    *fold = (struct access_fold){0};
}

// Returns the slot with this id, or the free slot for it.
static struct access_end *slot_of(struct access_end *slots, size_t count, const struct uuid *id)
{
    for (uint64_t at = hash64(bytes_of(id->bytes, sizeof id->bytes));; at++) {
        struct access_end *slot = &slots[at & (count - 1)];
        if (uuid_is_zero(&slot->id) || uuid_equal(&slot->id, id)) {
            return slot;
        }
    }
}

static bool has_ended(const struct access_fold *fold, const struct uuid *id)
{
    return fold->ended_count > 0 && !uuid_is_zero(&slot_of(fold->ended, fold->ended_slots, id)->id);
}

static int grow_ended(struct access_fold *fold)
{
    size_t count = fold->ended_slots > 0 ? 2 * fold->ended_slots : 4;
    struct access_end *slots = calloc(count, sizeof *slots);
    if (!slots) {
        return ERR_MEMORY;
    }
    for (size_t i = 0; i < fold->ended_slots; i++) {
        if (!uuid_is_zero(&fold->ended[i].id)) {
            *slot_of(slots, count, &fold->ended[i].id) = fold->ended[i];
        }
    }
    free(fold->ended);
    fold->ended = slots;
    fold->ended_slots = count;
    return 0;
}

// Members must not wait for a replaced end: a rescue may have cut it off.
static void lower_ends(struct access_fold *fold, uint16_t actor)
{
    uint64_t highest = 0;
    for (size_t i = 0; i < fold->ended_slots; i++) {
        struct event_id latest = fold->ended[i].latest;
        highest = latest.actor == actor && latest.counter > highest ? latest.counter : highest;
    }
    int err = version_vector_set(&fold->ends, actor, highest);
    assert(err == 0); // the entry exists
}

// The caller must drop the entry with that id.
static int note_end(struct access_fold *fold, const struct access_event *event)
{
    assert(!uuid_is_zero(&event->about));
    if (2 * fold->ended_count >= fold->ended_slots && grow_ended(fold)) {
        return ERR_MEMORY;
    }
    struct access_end *slot = slot_of(fold->ended, fold->ended_slots, &event->about);
    const struct access_end before = *slot;
    bool is_new = uuid_is_zero(&before.id);
    if (!is_new && event_id_compare(event->id, before.latest) <= 0) {
        return 0;
    }
    if (version_vector_raise(&fold->ends, event->id.actor, event->id.counter)) {
        return ERR_MEMORY;
    }
    *slot = (struct access_end){.id = event->about, .latest = event->id};
    fold->ended_count += is_new;
    if (!is_new && before.latest.counter == version_vector_get(&fold->ends, before.latest.actor)) {
        lower_ends(fold, before.latest.actor);
    }
    return 0;
}

// Where it is, or belongs.
static uint32_t place_of(const struct access_fold *fold, const struct uuid *id)
{
    uint32_t low = 0;
    uint32_t high = fold->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (uuid_compare(&fold->entries[middle].id, id) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct access_entry *find(const struct access_fold *fold, const struct uuid *id)
{
    uint32_t place = place_of(fold, id);
    bool is_there = place < fold->count && uuid_equal(&fold->entries[place].id, id);
    return is_there ? &fold->entries[place] : NULL;
}

static uint64_t hash_name(struct bytes name)
{
    return hash64(name) | 1;
}

static int compare_names(const void *left, const void *right)
{
    const struct access_name *a = left;
    const struct access_name *b = right;
    return a->hash != b->hash ? (a->hash > b->hash) - (a->hash < b->hash)
                              : uuid_compare(&a->id, &b->id);
}

// A block and a set of keys have their source's name, and must not be found by it.
static uint64_t name_hash_of(const struct access_event *event)
{
    if (event->kind == ACCESS_SWITCHED_ON) {
        return 0;
    }
    return event->kind == ACCESS_BLOCKED || event->kind == ACCESS_KEYS ? 2 : hash_name(event->name);
}

// Returns the index of the first name that is not below `name`.
static uint32_t place_of_name(const struct access_fold *fold, const struct access_name *name)
{
    uint32_t low = 0;
    uint32_t high = fold->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (compare_names(&fold->names[middle], name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

// The fold must have room for the entry.
static void insert_entry(struct access_fold *fold, struct access_entry entry)
{
    const struct access_name name = {entry.name_hash, entry.id};
    uint32_t place = place_of(fold, &entry.id);
    memmove(fold->entries + place + 1, fold->entries + place, (fold->count - place) * sizeof entry);
    fold->entries[place] = entry;
    place = place_of_name(fold, &name);
    memmove(fold->names + place + 1, fold->names + place, (fold->count - place) * sizeof name);
    fold->names[place] = name;
    fold->count++;
}

static void remove_entry(struct access_fold *fold, struct access_entry *entry)
{
    const struct access_name name = {entry->name_hash, entry->id};
    uint32_t place = place_of_name(fold, &name);
    assert(place < fold->count && compare_names(&fold->names[place], &name) == 0);
    buffer_deinit(&entry->data);
    fold->logins_version += access_kind_is_of_logins(entry->kind);
    fold->count--;
    memmove(entry, entry + 1, (size_t)(fold->entries + fold->count - entry) * sizeof *entry);
    memmove(fold->names + place, fold->names + place + 1, (fold->count - place) * sizeof name);
}

static int grow_entries(struct access_fold *fold)
{
    uint32_t capacity = fold->capacity > 0 ? 2 * fold->capacity : 4;
    struct access_entry *entries = realloc(fold->entries, capacity * sizeof *entries);
    if (!entries) {
        return ERR_MEMORY;
    }
    fold->entries = entries;
    struct access_name *names = realloc(fold->names, capacity * sizeof *names);
    if (!names) {
        return ERR_MEMORY;
    }
    fold->names = names;
    fold->capacity = capacity;
    return 0;
}

static int entry_init(struct access_entry *entry, const struct access_event *event)
{
    *entry = (struct access_entry){
        .id = event->about,
        .latest = event->id,
        .kind = event->kind,
        .expires_ms = event->expires_ms,
        .name_hash = name_hash_of(event),
    };
    int err = access_event_encode(event, &entry->data);
    if (err) {
        buffer_deinit(&entry->data);
    }
    return err;
}

// Takes another entry with the same id, and keeps the one that counts.
static void entry_take(struct access_entry *entry, struct access_entry other)
{
    if (event_id_compare(other.latest, entry->latest) <= 0) {
        buffer_deinit(&other.data);
        return;
    }
    buffer_deinit(&entry->data);
    *entry = other;
}

static int add_end(struct access_fold *fold, const struct access_event *event)
{
    if (note_end(fold, event)) {
        return ERR_MEMORY;
    }
    struct access_entry *entry = find(fold, &event->about);
    if (entry) {
        remove_entry(fold, entry);
    }
    return 0;
}

int access_fold_add(struct access_fold *fold, const struct access_event *event)
{
    assert(fold->gathered == 0);
    if (fold->knows_changes &&
        buffer_append(&fold->changed_ids, bytes_of(&event->about, sizeof event->about))) {
        return ERR_MEMORY;
    }
    if (event->kind == ACCESS_ENDED) {
        return add_end(fold, event);
    }
    if (has_ended(fold, &event->about) && !IS_PLANTED(PLANTED_REMOVAL_LOSES)) {
        return 0;
    }
    struct access_entry entry;
    struct access_entry *known = find(fold, &event->about);
    if ((!known && fold->count == fold->capacity && grow_entries(fold)) ||
        entry_init(&entry, event)) {
        return ERR_MEMORY;
    }
    fold->logins_version +=
        access_kind_is_of_logins(entry.kind) || (known && access_kind_is_of_logins(known->kind));
    if (known && (known->name_hash == entry.name_hash ||
                  event_id_compare(entry.latest, known->latest) <= 0)) {
        entry_take(known, entry);
        return 0;
    }
    if (known) {
        remove_entry(fold, known);
    }
    insert_entry(fold, entry);
    return 0;
}

// It sorts before it grows, so that the memory depends on the tokens and not on their changes.
int access_fold_gather(struct access_fold *fold, const struct access_event *event)
{
    fold->knows_changes = false;
    if (fold->count + fold->gathered == fold->capacity) {
        access_fold_sort(fold);
        if (fold->count >= fold->capacity / 2 && grow_entries(fold)) {
            return ERR_MEMORY;
        }
    }
    struct access_entry *entry = &fold->entries[fold->count + fold->gathered];
    *entry = (struct access_entry){.id = event->about}; // for an end: the sort drops it
    if (event->kind == ACCESS_ENDED ? note_end(fold, event) : entry_init(entry, event)) {
        return ERR_MEMORY;
    }
    fold->gathered++;
    return 0;
}

static int compare_entries(const void *a, const void *b)
{
    return uuid_compare(&((const struct access_entry *)a)->id,
                        &((const struct access_entry *)b)->id);
}

void access_fold_sort(struct access_fold *fold)
{
    if (fold->gathered == 0) {
        return;
    }
    struct access_entry *entries = fold->entries;
    uint32_t total = fold->count + fold->gathered;
    qsort(entries, total, sizeof *entries, compare_entries);
    fold->count = 0;
    fold->gathered = 0;
    fold->logins_version++;
    for (uint32_t i = 0; i < total; i++) {
        if (has_ended(fold, &entries[i].id)) {
            buffer_deinit(&entries[i].data);
        } else if (fold->count > 0 && uuid_equal(&entries[i].id, &entries[fold->count - 1].id)) {
            entry_take(&entries[fold->count - 1], entries[i]);
        } else {
            entries[fold->count++] = entries[i];
        }
    }
    for (uint32_t i = 0; i < fold->count; i++) {
        fold->names[i] = (struct access_name){entries[i].name_hash, entries[i].id};
    }
    qsort(fold->names, fold->count, sizeof *fold->names, compare_names);
}

void access_fold_forget_changes(struct access_fold *fold)
{
    assert(fold->gathered == 0);
    buffer_deinit(&fold->changed_ids);
    fold->knows_changes = true;
}

const struct access_entry *access_fold_find(const struct access_fold *fold, const struct uuid *id)
{
    return find(fold, id);
}

bool access_fold_knows(const struct access_fold *fold, const struct uuid *id)
{
    return uuid_is_zero(id) || find(fold, id) || has_ended(fold, id);
}

struct event_id access_fold_latest(const struct access_fold *fold, const struct uuid *id)
{
    if (has_ended(fold, id)) {
        return slot_of(fold->ended, fold->ended_slots, id)->latest;
    }
    const struct access_entry *entry = find(fold, id);
    return entry ? entry->latest : (struct event_id){0};
}

int access_fold_append_held(const struct access_fold *fold, struct buffer *out)
{
    struct version_vector held = {0};
    int err = version_vector_copy(&held, &fold->ends);
    for (uint32_t i = 0; i < fold->count && err == 0; i++) {
        struct event_id id = fold->entries[i].latest;
        if (fold->entries[i].kind != ACCESS_KEYS) {
            err = version_vector_raise(&held, id.actor, id.counter);
        }
    }
    err = err ? err : version_vector_encode(&held, out);
    version_vector_deinit(&held);
    return err;
}

static bool decode_entry(const struct access_entry *entry, struct access_event *event_out)
{
    if (access_event_decode(buffer_bytes(&entry->data), event_out) != 0) {
        return false;
    }
    event_out->id = entry->latest;
    return true;
}

// Passes the entries with this hash in the order of their ids.
static bool next_with_hash(const struct access_fold *fold, uint64_t hash, uint32_t *next,
                           struct access_event *event_out)
{
    uint32_t first = place_of_name(fold, &(struct access_name){.hash = hash});
    while (first + *next < fold->count && fold->names[first + *next].hash == hash) {
        const struct access_entry *entry = find(fold, &fold->names[first + (*next)++].id);
        assert(entry);
        if (decode_entry(entry, event_out)) {
            return true;
        }
    }
    return false;
}

bool access_fold_next(const struct access_fold *fold, enum access_event_kind kind, uint32_t *next,
                      struct access_event *event_out)
{
    if (kind == ACCESS_SWITCHED_ON) {
        return next_with_hash(fold, 0, next, event_out);
    }
    while (*next < fold->count) {
        const struct access_entry *entry = &fold->entries[(*next)++];
        if (entry->kind == kind && decode_entry(entry, event_out)) {
            return true;
        }
    }
    return false;
}

bool access_fold_next_named(const struct access_fold *fold, struct bytes name, uint32_t *next,
                            struct access_event *event_out)
{
    while (next_with_hash(fold, hash_name(name), next, event_out)) {
        if (bytes_equal(event_out->name, name)) {
            return true;
        }
    }
    return false;
}
