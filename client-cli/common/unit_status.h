// The line that `systemctl status` shows for a follower: "following", or "stuck: REASON".
#pragma once

#include <pthread.h>

#include "client-cli/common/last_error.h"

enum { UNIT_STATUS_PARTS = 2 }; // the directions of a link

// Threads may share it.
struct unit_status {
    pthread_mutex_t mutex;
    char reasons[UNIT_STATUS_PARTS][LAST_ERROR_SIZE];
};

#define UNIT_STATUS_INIT ((struct unit_status){.mutex = PTHREAD_MUTEX_INITIALIZER})

// Sets the reason of one part, or "" if that part works, and sends the line to NOTIFY_SOCKET if
// that is set. `reason` is a single line. Never blocks, and ignores failures.
void unit_status_set(struct unit_status *status, size_t part, const char *reason);
