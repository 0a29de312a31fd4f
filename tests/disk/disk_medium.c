// The medium outlives the disks that are opened over it. Tests crash, damage and search it.

#include "tests/disk/disk_medium.h"

#include <stdlib.h>

// --- Garbage

void disk_medium_keep_garbage(struct disk_medium *medium)
{
    medium->keeps_garbage = true;
}

bool disk_medium_search(struct disk_medium *medium, disk_value_test *test, void *context)
{
    bool is_found = false;
    medium_lock(medium);
    assert(medium->keeps_garbage);
    for (unsigned family = 0; family < DISK_FAMILIES_MAX; family++) {
        for (struct garbage *old = medium->garbage[family].newest; old; old = old->next) {
            is_found = is_found || test(context, family, old->value);
        }
        for (struct versioned_key *key = medium->families[family].head[0]; key && !is_found;
             key = key->next[0]) {
            const struct version *version = versioned_key_at(key, medium->written);
            is_found = version && test(context, family, bytes_of(version->value, version->length));
        }
    }
    medium_unlock(medium);
    return is_found;
}

// --- The medium

struct disk_medium *disk_medium_new(void)
{
    struct disk_medium *medium = calloc(1, sizeof *medium);
    if (!medium) {
        return NULL;
    }
    int result = pthread_mutex_init(&medium->mutex, NULL);
    assert(result == 0);
    medium->free_bytes = UINT64_MAX;
    medium->certain = UINT64_MAX;
    return medium;
}

void medium_go_back(struct disk_medium *medium, uint64_t number)
{
    assert(!medium->disk);
    versions_free(medium->removed);
    medium->removed = NULL;
    for (unsigned family = 0; family < DISK_FAMILIES_MAX; family++) {
        garbage_go_back(&medium->garbage[family], number);
        struct versioned_map *map = &medium->families[family];
        for (struct versioned_key *key = map->head[0]; key; key = key->next[0]) {
            versioned_map_forget_new(map, key, number);
            versioned_map_forget_old(map, key, medium->synced < number ? medium->synced : number);
        }
        versioned_map_purge(map, medium->synced < number ? medium->synced : number);
    }
    medium->written = number;
}

void disk_medium_free(struct disk_medium *medium)
{
    if (!medium) {
        return;
    }
    assert(!medium->disk);
    versions_free(medium->removed);
    for (unsigned family = 0; family < DISK_FAMILIES_MAX; family++) {
        garbage_go_back(&medium->garbage[family], 0);
        versioned_map_deinit(&medium->families[family]);
    }
    pthread_mutex_destroy(&medium->mutex);
    free(medium);
}

size_t disk_medium_unsynced(const struct disk_medium *medium)
{
    struct disk_medium *mutable = (struct disk_medium *)(uintptr_t)medium;
    medium_lock(mutable);
    size_t unsynced = medium->written - medium->synced;
    medium_unlock(mutable);
    return unsynced;
}

void disk_medium_write_back(struct disk_medium *medium)
{
    medium_lock(medium);
    if (medium->certain == UINT64_MAX) {
        medium->synced = medium->written;
    }
    medium_unlock(medium);
}

void disk_medium_crash(struct disk_medium *medium, size_t dropped)
{
    medium_lock(medium);
    assert(!medium->disk);
    assert(dropped <= medium->written - medium->synced);
    uint64_t number = medium->written - dropped;
    if (number > medium->certain) {
        number = medium->certain;
    }
    medium_go_back(medium, number);
    medium->synced = number;
    medium->certain = UINT64_MAX;
    medium_unlock(medium);
}

void disk_medium_fail(struct disk_medium *medium, enum disk_fault fault, uint64_t nth,
                      bool survives)
{
    assert((unsigned)fault < DISK_FAULTS);
    medium_lock(medium);
    medium->faults_in[fault] = nth;
    medium->fault_survives[fault] = survives;
    medium_unlock(medium);
}

// Puts a copy in the place of a version. Iterators keep the original: on the real disk they have
// read their value into memory, where damage to the file does not reach it.
static struct version *replace_by_copy(struct disk_medium *medium, struct version *version)
{
    struct version *copy = malloc(sizeof *version + version->length);
    assert(copy);
    memcpy(copy, version, sizeof *version + version->length);
    struct version **link = &version->key->newest;
    while (*link != version) {
        link = &(*link)->older;
    }
    *link = copy;
    version->older = medium->removed;
    medium->removed = version;
    return copy;
}

int disk_medium_flip(struct disk_medium *medium, unsigned family, struct bytes key, size_t bit)
{
    assert(family < DISK_FAMILIES_MAX);
    medium_lock(medium);
    struct versioned_key *found = versioned_map_find(&medium->families[family], key);
    struct version *version = found ? versioned_key_at(found, medium->written) : NULL;
    if (version) {
        assert(bit / 8 < version->length);
        version =
            medium->disk && medium->disk->iterators ? replace_by_copy(medium, version) : version;
        version->value[bit / 8] ^= (uint8_t)(1U << bit % 8);
    }
    medium_unlock(medium);
    return version ? 0 : DISK_NOT_FOUND;
}

int disk_medium_remove(struct disk_medium *medium, unsigned family, struct bytes key)
{
    assert(family < DISK_FAMILIES_MAX);
    medium_lock(medium);
    struct versioned_map *map = &medium->families[family];
    struct versioned_key *found = versioned_map_find(map, key);
    bool is_there = found && versioned_key_at(found, medium->written);
    struct version *stolen = is_there ? versioned_map_steal(map, found) : NULL;
    while (stolen) {
        struct version *older = stolen->older;
        stolen->older = medium->removed;
        medium->removed = stolen;
        stolen = older;
    }
    medium_unlock(medium);
    return is_there ? 0 : DISK_NOT_FOUND;
}

void disk_medium_set_free(struct disk_medium *medium, uint64_t bytes)
{
    medium_lock(medium);
    medium->free_bytes = bytes;
    medium_unlock(medium);
}
