// The members and alarms that a node names in the status of its cluster.
#pragma once

#include "client/weir.h"
#include "proto/base/err.h"

// The answer with all its rows side by side: some prints walk them more than once. Valid as long as
// the result.
struct cluster_table {
    const struct weir_cluster_status *status;
    struct weir_member *members;
    size_t members_count;
    struct weir_alarm *alarms;
    size_t alarms_count;
};

// ERR_MEMORY, ERR_CORRUPT: deinit in either case.
int cluster_table_read(struct cluster_table *table, const struct weir_result *result) MUST_CHECK;
void cluster_table_deinit(struct cluster_table *table);

// NULL: the actor has no row.
const struct weir_member *cluster_table_find(const struct cluster_table *table, uint16_t actor);
