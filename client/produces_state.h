// The helpers that produces.c and produces_results.c share.
#pragma once

#include "client/produces.h"

static inline struct ticket *ticket_at(const struct produces *produces, uint64_t ticket)
{
    return &produces->ring[ticket & (produces->ring_capacity - 1)];
}

// A transaction without events counts as one pending event, so that the waits wait for it.
static inline uint32_t pending_of(const struct ticket *ticket)
{
    return ticket->count > 0 ? ticket->count : 1;
}

static inline struct outgoing *outgoing_of(struct list_node *node)
{
    return node ? container_of(node, struct outgoing, node) : NULL;
}

// Takes the batch out of the list, and frees it.
void outgoing_free(struct produces *produces, struct outgoing *outgoing);
