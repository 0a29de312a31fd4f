// A read whose completion goes to a function of this folder.
#pragma once

#include "proto/model/events/event.h"
#include "storage/store.h"

struct retention;

struct retention_read {
    struct read read;
    void (*done)(struct retention_read *read);
};

// Submits the next step of the read.
void retention_read_step(struct retention *retention, struct retention_read *read);

// Returns the event that a READ_EVENT has found. It is valid until the next step.
struct event retention_found_event(const struct read *read);
