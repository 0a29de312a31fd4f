// The queue of reads that wait for a reader thread. Any thread may use it.
#pragma once

#include "storage/store_state.h"

struct readers {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct read_list waiting;
    bool interrupted;
    _Atomic uint64_t latest_bytes; // of all `struct latest`
};

struct readers *readers_new(void); // NULL: no memory
void readers_free(struct readers *readers);

void readers_add(struct readers *readers, struct read *read);
struct read *readers_take(struct readers *readers); // NULL: no read waits
// Ends store_wait_read.
void readers_interrupt(struct readers *readers);
