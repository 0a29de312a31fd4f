// The warning that an export lacks the waiting timers.
#pragma once

#include "client-cli/common/command.h"
#include "client-cli/common/option_values.h"

struct waiting_timers {
    uint64_t count;
    bool has_more; // the count was cut short
};

// Counts the timers of the namespaces that match any of the patterns. Without patterns, it counts
// all timers. An error ends the count silently, because the cluster's format may lack timers.
struct waiting_timers waiting_timers_count(struct weir *weir, const struct patterns *patterns);

// Says nothing if there are no timers, or with --quiet.
void waiting_timers_warn(const struct cli *cli, struct waiting_timers timers);
