// A read whose completion goes to a function of this folder.
#pragma once

#include "storage/store.h"

struct retention;

struct retention_read {
    struct read read;
    void (*done)(struct retention_read *read);
};

// Submits the next step of the read.
void retention_read_step(struct retention *retention, struct retention_read *read);
