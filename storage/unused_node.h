// A data directory whose node has never stored an event and never had another member, such as the
// one that a package starts when it is installed. Nothing is lost by replacing such a node.
#pragma once

#include <stdbool.h>

#include "proto/base/err.h"

struct data_dir;

// Changes nothing. The directory must have an identity, and its log must not be open. weir's own
// events (tokens, subscriptions, members) count as use, and so does anything that cannot be read.
bool unused_node_is_in(const struct data_dir *dir);

// Removes the node for which unused_node_is_in was true: the directory is fresh again. After a
// crash it is fresh, or still has an unused node. ERR_IO.
int unused_node_remove(struct data_dir *dir, struct reason *reason) MUST_CHECK;
