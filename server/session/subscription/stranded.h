// Finds the subscriptions that need events which this node will not get, because its disk is full
// or it is retired. They must end, so that their clients move to another node. Also finds
// those that start at an event which the node does not have yet.
#pragma once

#include <stdbool.h>

struct subscription;

// Whether a new subscription at a full node has nothing to deliver. It is refused, so that a client
// that keeps trying does not see it begin and end.
bool subscription_would_only_wait(const struct subscription *subscription);

// Whether it has delivered all that it can, and waits for events that the node cannot store. The
// readers of groups are left alone, because a full node gives its groups to other members.
bool subscription_waits_in_vain(const struct subscription *subscription);

// Whether the subscription needs events that this node will not get, because it is retired.
bool subscription_is_stranded(const struct subscription *subscription);

// Whether it is an HTTP tail from an id that this node has not reached.
bool subscription_starts_ahead(const struct subscription *subscription);
