// Asks a cluster for the pages of `weir top`. It prints nothing after it is open.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/common/output.h"

struct top_sampler;

// Connects to a node. `cli` must outlive the sampler, and its `wake_fd` ends all waits. Returns 0,
// or prints an error and returns the exit status.
int top_sampler_open(const struct cli *cli, struct top_sampler **sampler_out);
void top_sampler_close(struct top_sampler *sampler);

// Replaces the contents of `page` with the nodes and the followers. Rates cover the time since the
// previous call. The page itself explains a member or a table that is missing. Returns 0,
// WEIR_WOKEN, or an error with a reason if no node answers; the next call then connects again.
int top_sampler_take(struct top_sampler *sampler, struct output *page,
                     struct reason *reason) MUST_CHECK;
