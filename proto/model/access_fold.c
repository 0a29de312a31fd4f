// Each event is about one thing: a token or an ON, whose id is that of the event that has made it.
// Of what is said of it the event with the largest id counts, and its end counts more than any.

#include "proto/model/access_fold.h"

#include <stdlib.h>

#include "proto/base/hash.h"
#include "proto/base/planted.h"

void access_fold_deinit(struct access_fold *fold)
{
    for (uint32_t i = 0; i < fold->count; i++) {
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

// NULL: no memory.
static struct access_entry *find_or_add(struct access_fold *fold, const struct uuid *id)
{
    struct access_entry *entry = find(fold, id);
    if (entry) {
        return entry;
    }
    if (fold->count == fold->capacity) {
        uint32_t capacity = fold->capacity > 0 ? 2 * fold->capacity : 4;
        struct access_entry *entries = realloc(fold->entries, capacity * sizeof *entries);
        if (!entries) {
            return NULL;
        }
        fold->entries = entries;
        fold->capacity = capacity;
    }
    entry = fold->entries + place_of(fold, id);
    size_t behind = (size_t)(fold->entries + fold->count - entry);
    memmove(entry + 1, entry, behind * sizeof *entry);
    *entry = (struct access_entry){.id = *id};
    fold->count++;
    return entry;
}

int access_fold_add(struct access_fold *fold, const struct access_event *event)
{
    bool ends = event->kind == ACCESS_ENDED;
    struct buffer data = {0};
    int err = ends ? 0 : access_event_encode(event, &data);
    struct access_entry *entry = err ? NULL : find_or_add(fold, &event->about);
    if (!entry) {
        buffer_deinit(&data);
        return ERR_MEMORY;
    }
    bool is_final = entry->is_over != ends && !IS_PLANTED(PLANTED_REMOVAL_LOSES);
    if (is_final ? entry->is_over : event_id_compare(event->id, entry->latest) <= 0) {
        buffer_deinit(&data);
        return 0;
    }
    buffer_deinit(&entry->data);
    entry->data = data;
    entry->latest = event->id;
    entry->is_over = ends;
    entry->kind = event->kind;
    entry->expires_ms = event->expires_ms;
    entry->name_hash = hash64(event->name);
    return 0;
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
