// Checks and changes the patterns and the order of a webhook's subscription. Functions with a
// result return 0, or print the cause and return the exit status.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/connect/options.h"

// Completes or undoes a change that an earlier run has left unfinished. Call it first.
int webhook_patterns_recover(const struct cli *cli, struct weir *weir, const char *name) MUST_CHECK;

// Refuses other patterns or another order, or with --accept-changes replaces the subscription.
int webhook_patterns_check(const struct cli *cli, struct weir *weir,
                           const struct connect_options *options,
                           const struct weir_definition *actual) MUST_CHECK;

// Call it when the subscription was deleted. Says so if that was part of a change.
void webhook_patterns_explain_end(struct weir *weir, const char *name);
