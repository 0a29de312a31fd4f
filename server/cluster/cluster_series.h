// The driver's part of the series, for the code that serves numbered produces. First loop only, and
// never from inside a step of the replica.
#pragma once

#include "replication/series_status.h"

struct cluster;

// The current state. After the cluster has shut down, there is no leader.
void cluster_series(const struct cluster *cluster, struct series_status *status_out);

// Why there is no leader now, and the remedy.
void cluster_series_why_not(const struct cluster *cluster, struct reason *why_out);

// A request waits while the phase is ABSENT. This node then tries for some seconds to admit a
// series. May be called in every turn.
void cluster_want_series(struct cluster *cluster);
