// The clusters that a restored cluster descends from: that of its backup, and that one's own.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "proto/base/limits.h"
#include "proto/model/cluster/uuid.h"

// Newest first. Zero-initialised is empty.
struct former_clusters {
    struct uuid clusters[FORMER_CLUSTERS_MAX];
    uint64_t counters[FORMER_CLUSTERS_MAX];
    uint32_t count;
};

// Adds a cluster that an event with this counter names. The ids of a restored cluster lie above
// those of its backup, so the counters give the order. When the list is full, the oldest cluster is
// dropped. UINT64_MAX stands for an event that is not stored yet. Returns whether the list has
// changed.
bool former_clusters_add(struct former_clusters *formers, const struct uuid *cluster,
                         uint64_t counter);
