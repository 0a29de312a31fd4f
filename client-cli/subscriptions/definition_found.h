// The definition of a durable subscription that is there, against the one that was asked for.
#pragma once

#include "client-cli/common/command.h"
#include "client/weir.h"
#include "proto/model/subscriptions/retry_backoff.h"

// Finds the subscription's definition or row, which is valid until the next call of the client, or
// NULL. Returns 0, or prints the cause and returns the exit status.
int definition_find(const struct cli *cli, struct weir *weir, const char *name,
                    const struct weir_definition **definition_out);
int definition_find_row(const struct cli *cli, struct weir *weir, const char *name,
                        const struct weir_subscription_row **row_out);

// The same, but returns NULL in silence if the connected node cannot answer now.
const struct weir_definition *definition_peek(struct weir *weir, const char *name);

// Returns the retry delays of a found definition, as they are stored.
struct retry_backoff definition_backoff(const struct weir_definition *definition);

// The first option whose value is not what the subscription has; NULL: none. Where it starts was
// decided when it was created, and options that were not given ask for nothing.
const char *definition_difference(const struct weir_definition *asked,
                                  const struct weir_definition *actual);

// Connects to the node that reaches the most members, unless only the first node knows the
// subscription `name` (may be NULL). `peer_out` (may be NULL) gets the first node. Returns 0, or
// says why not and returns the exit status.
int definition_open_node(const struct cli *cli, struct weir_options *options, const char *name,
                         struct weir **weir_out, struct cli_peer *peer_out);
