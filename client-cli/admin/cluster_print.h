// What a node says of its cluster, for people and as JSON.
#pragma once

#include "client-cli/common/cluster_table.h"
#include "client-cli/common/output.h"

// The whole status. ERR_MEMORY; ERR_INVALID when a text is not UTF-8 (JSON).
int cluster_print_status(struct output *output, const struct cluster_table *table) MUST_CHECK;
int cluster_print_status_json(struct output *output, const struct cluster_table *table) MUST_CHECK;

// A line for each member that counts: all that are not retired, and whoever has diverged. Errors
// as above.
int cluster_print_verdicts(struct output *output, const struct cluster_table *table) MUST_CHECK;
int cluster_print_verdicts_json(struct output *output,
                                const struct cluster_table *table) MUST_CHECK;

// Whether all of those are equal, and no alarm says that a configured peer is outside the cluster.
bool cluster_are_equal(const struct cluster_table *table);
