// The state that the disk in memory shares with its medium.
#pragma once

#include <assert.h>
#include <pthread.h>

#include "tests/disk/disk_memory.h"
#include "tests/disk/garbage_list.h"
#include "tests/disk/versioned_map.h"

struct disk_medium {
    pthread_mutex_t mutex;
    struct versioned_map families[DISK_FAMILIES_MAX];
    uint64_t written; // number of the last batch
    uint64_t synced;
    uint64_t certain; // a failed sync has lost what is above; UINT64_MAX: nothing is lost
    uint64_t free_bytes;
    struct version *removed; // by damage, perhaps still in an iterator's view
    bool keeps_garbage;
    struct garbage_list garbage[DISK_FAMILIES_MAX];
    uint64_t faults_in[DISK_FAULTS];
    bool fault_survives[DISK_FAULTS];
    struct memory_disk *disk; // open over it
};

struct memory_disk {
    struct disk disk;
    struct disk_medium *medium;
    unsigned families;
    bool has_failed; // after a failed write or sync no other is accepted, as on the real disk
    struct memory_iterator *iterators;
};

static inline void medium_lock(struct disk_medium *medium)
{
    int result = pthread_mutex_lock(&medium->mutex);
    assert(result == 0);
}

static inline void medium_unlock(struct disk_medium *medium)
{
    int result = pthread_mutex_unlock(&medium->mutex);
    assert(result == 0);
}

static inline bool medium_fails_now(struct disk_medium *medium, enum disk_fault fault)
{
    return medium->faults_in[fault] > 0 && --medium->faults_in[fault] == 0;
}

// Goes back to `number`: what is above it never happened.
void medium_go_back(struct disk_medium *medium, uint64_t number);
