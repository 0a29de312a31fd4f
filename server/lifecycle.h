// Stores an event when the node has started and when it stops: the setting lifecycle_events.
#pragma once

#include <stdbool.h>

#include "proto/base/err.h"

struct config;
struct lifecycle;
struct node;
struct node_storage;

// ERR_INVALID: clients could not produce to the configured namespace.
int lifecycle_check(const struct config *config, struct reason *reason) MUST_CHECK;

// Stores `started` in the background, as soon as the node accepts events. Call it after the store's
// threads have started, and before the loops do. The arguments must outlive the result, which is
// NULL if the setting is empty or the node is read-only. The other functions accept NULL.
// ERR_MEMORY, ERR_IO.
int lifecycle_open(const struct config *config, const struct node_storage *storage,
                   struct node *node, struct lifecycle **lifecycle_out,
                   struct reason *reason) MUST_CHECK;

// Makes one attempt to store `stopping`, in the background. A failure is logged.
void lifecycle_stop(struct lifecycle *lifecycle);

// After lifecycle_stop: whether the event is still on its way to the disk or to another member.
bool lifecycle_is_busy(const struct lifecycle *lifecycle);

// Waits for a write that has begun, so the store's threads must still run.
void lifecycle_close(struct lifecycle *lifecycle);
