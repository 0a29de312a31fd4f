// A cluster as a follower sees it through one connection.
#pragma once

#include "client/weir.h"
#include "proto/model/events/version_vector.h"
#include "proto/model/reading/glob.h"
#include "proto/model/reading/position_resume.h"

enum { LINK_FORMER_MAX = FORMER_CLUSTERS_MAX, LINK_STUCK_SIZE = 480 };

// The uuids of a cluster, and of those from whose backups it was restored.
struct link_cluster {
    char id[WEIR_UUID_TEXT_SIZE];
    char former[LINK_FORMER_MAX][WEIR_UUID_TEXT_SIZE];
    size_t former_count;
    const char *seals[LINK_FORMER_MAX]; // of `former`, while it is connected; NULL: not told
    bool may_lack_seals;
    bool may_lack_former;              // the node is catching up, and cannot tell yet
    uint64_t restore_counter;          // as in struct weir_connection
    enum dot_rule dots;                // for a follower that begins here
    const struct version_vector *held; // of a target, when its position was read; or NULL
};

// The result borrows the cluster's texts.
static inline struct lineage link_cluster_lineage(const struct link_cluster *cluster)
{
    struct lineage lineage = {.cluster = cluster->id,
                              .formers_count = cluster->former_count,
                              .is_incomplete = cluster->may_lack_seals || cluster->may_lack_former};
    for (size_t i = 0; i < cluster->former_count; i++) {
        lineage.formers[i] = cluster->former[i];
        lineage.seals[i] = cluster->seals[i];
    }
    return lineage;
}

// As lineage_relate.
static inline struct resumption link_cluster_relate(const struct link_cluster *cluster,
                                                    const char *id)
{
    const struct lineage lineage = link_cluster_lineage(cluster);
    return lineage_relate(&lineage, id);
}
