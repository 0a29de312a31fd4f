// The definition of a durable subscription that is there, against the one that was asked for.
#pragma once

#include "client-cli/common/command.h"
#include "client/weir.h"

typedef void definition_found(void *context, const struct weir_definition *definition);

// Looks the subscription up and calls `found` with its definition, if there is one. 0 or the exit
// status, after saying why.
int definition_find(const struct cli *cli, struct weir *weir, const char *name,
                    definition_found *found, void *context);

// The first option whose value is not what the subscription has; NULL: none. Where it starts was
// decided when it was created, and options that were not given ask for nothing.
const char *definition_difference(const struct weir_definition *asked,
                                  const struct weir_definition *actual);
