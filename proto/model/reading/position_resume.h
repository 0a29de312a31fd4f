// Decides whether a saved position counts in a node's cluster, and where its reader goes on there.
//
// It needs no I/O. Whether the cluster has issued the ids of a position is a question for its
// members, which followers repeat while they run: see client-cli/common/position_check.h.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/err.h"
#include "proto/base/limits.h"
#include "proto/model/cluster/uuid.h"

// A cluster and its ancestors, as a node describes them in HELLO. All texts are borrowed.
struct lineage {
    const char *cluster;                      // its uuid; zero if it has not joined one
    const char *formers[FORMER_CLUSTERS_MAX]; // the clusters that it was restored from
    const char *seals[FORMER_CLUSTERS_MAX];   // cursors of their restored events; NULL: not told
    size_t formers_count;
    bool is_incomplete; // the node is catching up, and may tell more to a later connection
};

// Holds the texts of a lineage. Zero-initialised is empty, and `seals` needs buffer_deinit.
struct lineage_texts {
    char cluster[UUID_TEXT_LENGTH + 1];
    char formers[FORMER_CLUSTERS_MAX][UUID_TEXT_LENGTH + 1];
    struct buffer seals;
};

// Makes the lineage from these fields of HELLO. Seals that cannot be read count as not told.
struct lineage lineage_decode(struct bytes cluster, struct bytes formers, struct bytes seals,
                              struct lineage_texts *texts);

// Ordered: of the verdicts of several nodes, the highest counts.
enum resume_verdict {
    RESUME_FOREIGN,            // the position is of an unrelated cluster
    RESUME_WAIT,               // the node cannot tell yet: connect again, or to another node
    RESUME_UNTOLD,             // it is of an ancestor, but the client may not see the seals
    RESUME_RESTORED_WITH_LOSS, // it is ahead of the backup: its reader may have seen lost events
    RESUME_RESTORED,           // it is of an ancestor, and all events before it were restored
    RESUME_GO,                 // it is of this cluster, or names none
};

struct resumption {
    enum resume_verdict verdict;
    const char *cause;  // a constant sentence for people; NULL with RESUME_GO
    const char *former; // the position's cluster, if it is among the formers; else NULL
    const char *seals;  // of that cluster; or NULL
};

// Judges only the cluster, so the verdict is never RESUME_RESTORED_WITH_LOSS. `name` is its uuid,
// or one of its opaque cursors.
struct resumption lineage_relate(const struct lineage *node, const char *name);

struct saved_position {
    const char *cursor;  // opaque, or the text of libweir
    const char *cluster; // the uuid that was saved with the text of libweir; or NULL
};

// From RESUME_RESTORED_WITH_LOSS upwards, `next` gets the cursor to subscribe with: the text of
// libweir, and a NUL that does not count. Otherwise it is emptied. ERR_INVALID, ERR_MEMORY.
int position_resume(const struct lineage *node, struct saved_position saved, struct buffer *next,
                    struct resumption *out) MUST_CHECK;
