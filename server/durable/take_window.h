// The window of one TAKE at one node. The answer must fit the smallest window on its way.
#pragma once

#include "server/durable/holders.h"

struct take_window {
    struct service *service; // NULL: the window was not opened
    struct lease_job *job;
    struct window window;
    struct timer end;
};

// Reserves memory for the answer, and sets the `bytes_max` of the job's TAKE. The window must be
// zeroed. It must be closed also after ERR_MEMORY.
int take_window_open(struct take_window *window, struct service *service,
                     struct lease_job *job) MUST_CHECK;

// Ends the reservation. The events of the job's answer count instead, until they are freed. A
// window that was not opened is fine.
void take_window_close(struct take_window *window);
