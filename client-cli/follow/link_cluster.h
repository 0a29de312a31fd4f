// A cluster as a follower sees it through one connection.
#pragma once

#include "client/weir.h"
#include "proto/model/events/version_vector.h"

enum { LINK_FORMER_MAX = 16, LINK_STUCK_SIZE = 480 };

// The uuids of a cluster, and of those from whose backups it was restored.
struct link_cluster {
    char id[WEIR_UUID_TEXT_SIZE];
    char former[LINK_FORMER_MAX][WEIR_UUID_TEXT_SIZE];
    size_t former_count;
    const char *seals[LINK_FORMER_MAX]; // of `former`, while it is connected; NULL: not told
    bool may_lack_seals;
    bool may_lack_former;              // the node is catching up, and cannot tell yet
    uint64_t restore_counter;          // as in struct weir_connection
    const struct version_vector *held; // of a target, when its position was read; or NULL
};
