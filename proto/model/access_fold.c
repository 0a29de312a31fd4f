// Each event is about one thing: a token or an ON, whose id is that of the event that has made it.
// Of what is said of it the event with the largest id counts, and its end counts more than any.

#include "proto/model/access_fold.h"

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
    *fold = (struct access_fold){0};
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

static int grow_entries(struct access_fold *fold)
{
    uint32_t capacity = fold->capacity > 0 ? 2 * fold->capacity : 4;
    struct access_entry *entries = realloc(fold->entries, capacity * sizeof *entries);
    if (!entries) {
        return ERR_MEMORY;
    }
    fold->entries = entries;
    fold->capacity = capacity;
    return 0;
}

static int entry_init(struct access_entry *entry, const struct access_event *event)
{
    *entry = (struct access_entry){
        .id = event->about,
        .latest = event->id,
        .is_over = event->kind == ACCESS_ENDED,
        .kind = event->kind,
        .expires_ms = event->expires_ms,
        .name_hash = hash64(event->name),
    };
    int err = entry->is_over ? 0 : access_event_encode(event, &entry->data);
    if (err) {
        buffer_deinit(&entry->data);
    }
    return err;
}

// Takes another entry with the same id, and keeps the one that counts.
static void entry_take(struct access_entry *entry, struct access_entry other)
{
    bool is_final = entry->is_over != other.is_over && !IS_PLANTED(PLANTED_REMOVAL_LOSES);
    if (is_final ? entry->is_over : event_id_compare(other.latest, entry->latest) <= 0) {
        buffer_deinit(&other.data);
        return;
    }
    buffer_deinit(&entry->data);
    *entry = other;
}

int access_fold_add(struct access_fold *fold, const struct access_event *event)
{
    assert(fold->gathered == 0);
    struct access_entry entry;
    struct access_entry *known = find(fold, &event->about);
    if ((!known && fold->count == fold->capacity && grow_entries(fold)) ||
        entry_init(&entry, event)) {
        return ERR_MEMORY;
    }
    if (known) {
        entry_take(known, entry);
        return 0;
    }
    uint32_t place = place_of(fold, &entry.id);
    memmove(fold->entries + place + 1, fold->entries + place, (fold->count - place) * sizeof entry);
    fold->entries[place] = entry;
    fold->count++;
    return 0;
}

// It sorts before it grows, so that the memory depends on the tokens and not on their changes.
int access_fold_gather(struct access_fold *fold, const struct access_event *event)
{
    if (fold->count + fold->gathered == fold->capacity) {
        access_fold_sort(fold);
        if (fold->count >= fold->capacity / 2 && grow_entries(fold)) {
            return ERR_MEMORY;
        }
    }
    if (entry_init(&fold->entries[fold->count + fold->gathered], event)) {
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
    fold->count = 1;
    fold->gathered = 0;
    for (uint32_t i = 1; i < total; i++) {
        if (uuid_equal(&entries[i].id, &entries[fold->count - 1].id)) {
            entry_take(&entries[fold->count - 1], entries[i]);
        } else {
            entries[fold->count++] = entries[i];
        }
    }
}

bool access_fold_knows(const struct access_fold *fold, const struct uuid *id)
{
    return uuid_is_zero(id) || find(fold, id);
}

static bool decode_entry(const struct access_entry *entry, struct access_event *event_out)
{
    if (entry->is_over || access_event_decode(buffer_bytes(&entry->data), event_out) != 0) {
        return false;
    }
    event_out->id = entry->latest;
    return true;
}

bool access_fold_next(const struct access_fold *fold, enum access_event_kind kind, uint32_t *next,
                      struct access_event *event_out)
{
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
    uint64_t hash = hash64(name);
    while (*next < fold->count) {
        const struct access_entry *entry = &fold->entries[(*next)++];
        if (entry->name_hash == hash && entry->kind == ACCESS_GRANTED &&
            decode_entry(entry, event_out) && bytes_equal(event_out->name, name)) {
            return true;
        }
    }
    return false;
}
