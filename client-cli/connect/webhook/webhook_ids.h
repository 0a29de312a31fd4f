// Finds out which message ids a webhook sends. These functions wait for the node.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/connect/message_id.h"
#include "client-cli/connect/options.h"

// A webhook creates its subscription with this queue, which leaves room for the events behind held
// ones. The odd value also tells it from those with plain ids, such as a user creates: a worker's
// token can store nothing else, and a definition has no field for a mark. So it must never change.
enum { WEBHOOK_QUEUE = 16381 };

// `definition` is that of the subscription.
bool webhook_ids_are_unique(const struct connect_options *options,
                            const struct weir_definition *definition);

// Prepares unique ids for the cluster of `worker`. With --once it gives up after `failures_max`
// attempts. Returns 0, or prints the cause and returns the exit status.
int webhook_ids_prepare(const struct cli *cli, const struct connect_options *options,
                        struct weir *worker, uint32_t failures_max, struct message_ids *ids);
