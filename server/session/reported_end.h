// The end of the log as the connected members have reported it. A node that returns with a backlog
// has not got these events yet, but they are older than any request, so they are not new.
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "proto/model/events/version_vector.h"

struct service;

// The cluster's driver writes it, and all loops read it.
struct reported_end {
    atomic_bool is_awaited; // the node has just started, and no member has reported yet
    pthread_mutex_t lock;
    struct version_vector vector; // under the lock; without this node's own strand
};

void reported_end_init(struct reported_end *end);
void reported_end_deinit(struct reported_end *end);

// Replaces the vector, and gives the caller the previous one.
void reported_end_swap(struct reported_end *end, struct version_vector *vector);

// Returns the highest counter of the actor that a connected member has reported.
uint64_t reported_end_get(struct reported_end *end, uint16_t actor);

// Sets `out` to the events that this loop serves or that a connected member holds. ERR_MEMORY.
int reported_end_copy(const struct service *service, struct version_vector *out) MUST_CHECK;
