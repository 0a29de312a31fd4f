// At a start, ends the strands that have a hole, or whose end the cluster has given up.
#pragma once

#include "storage/commit/commit.h"

#define META_UNCOUNTED "uncounted" // the totals may include chunks that a start has lost or cut off

static inline void batch_put_u64(struct disk_batch *batch, const char *name, uint64_t number)
{
    uint8_t value[8];
    store_be64(value, number);
    disk_batch_put(batch, LOG_META, bytes_of_text(name), bytes_of(value, sizeof value));
}

// Checks each strand from its head back. ERR_CORRUPT with a reason if a loss is not accepted.
int recover_walk(struct store *store, struct store_recovery *recovery, bool *lost_out,
                 struct reason *reason) MUST_CHECK;

struct cuts {
    bool has_any;
    bool has_own;
};

// Obeys the records of proto/model/cluster/cut_record.h.
int recover_cuts(struct store *store, struct cuts *cuts) MUST_CHECK;
