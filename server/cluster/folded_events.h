// The events of the system from which a start rebuilds the state of a node.
#pragma once

#include "storage/store.h"

// Visits the events of members, and then those of terms, subscriptions, retries, access and
// policies.
// Returns as store_system_events does.
int folded_events_read(struct store *store, store_event_found *found, void *context) MUST_CHECK;
