// Finds the events that `weir rm` has erased while a webhook holds them.
#pragma once

#include "client-cli/connect/webhook/webhook_queue.h"

bool webhook_erasure_may_be_retry(const struct weir_event *event);

// Call it when a place gets the notice of an erasure. Sets `is_erased` of that place's deliveries,
// and waits for the node to do so.
void webhook_erasure_check(struct webhook_queue *queue, struct weir *weir, uint64_t place);
