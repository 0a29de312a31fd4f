// The helpers that the files produces*.c share.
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

// Gives the request its result. After an unanswered attempt, any error becomes ERR_UNKNOWN.
void produces_settle(struct produces *produces, struct outgoing *outgoing, int err);

// Nothing after the request may be stored without it.
void produces_fail_behind(struct produces *produces, struct outgoing *failed);

// Stops repeating the queued produces that are in doubt: they end as unknown, or become new ones.
void produces_give_up_doubts(struct produces *produces);

// When the doubts are given up, unless they are settled before.
static inline struct instant produces_doubts_deadline(const struct produces *produces)
{
    const struct doubts *doubts = &produces->doubts;
    bool is_limited = doubts->count > 0 && (!produces->limits.repeats || doubts->is_out_of_reach);
    return is_limited ? doubts->until : INSTANT_NEVER;
}
