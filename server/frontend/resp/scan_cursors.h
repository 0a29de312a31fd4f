// The names at which the newest steps of SCAN have ended. A cursor is a hash of that name, so all
// nodes agree on it. All loops share one table, because a client may continue on any connection.
#pragma once

#include <pthread.h>

#include "proto/base/bytes.h"
#include "proto/base/limits.h"

enum { SCAN_CURSORS_MAX = 256 };

// Zero-initialised is empty.
struct scan_cursors {
    pthread_mutex_t lock;
    uint64_t puts;
    struct scan_cursor {
        uint64_t cursor;
        uint64_t rank; // the slot with the lowest rank is replaced next
        size_t name_length;
    } slots[SCAN_CURSORS_MAX];
    uint8_t names[SCAN_CURSORS_MAX][NAMESPACE_BYTES_MAX];
};

// Returns a number from 1 to 2^53 - 1, which JavaScript can hold.
uint64_t scan_cursor_of(struct bytes name);

// Remembers a name. It replaces a cursor that was used already, if there is one.
void scan_cursors_put(struct scan_cursors *cursors, struct bytes name);

// Appends the cursor's name. ERR_NOT_FOUND, ERR_MEMORY.
int scan_cursors_use(struct scan_cursors *cursors, uint64_t cursor,
                     struct buffer *name_out) MUST_CHECK;
