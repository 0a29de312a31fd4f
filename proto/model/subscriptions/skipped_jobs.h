// The unfinished events that a change of a durable subscription gives up. A counted change has
// them in place of its reply's rows: u64 events, u64 removed, u8 flags, big-endian.
#pragma once

#include "proto/base/bytes.h"

enum { SKIPPED_JOBS_LENGTH = 17 };
enum {
    SKIPPED_AT_LEAST = 1 << 0,
    SKIPPED_HAS_POLICY = 1 << 1,
    SKIPPED_FROM_CHECKPOINT = 1 << 2,
    SKIPPED_REPLAYS_NOTHING = 1 << 3,
};

struct skipped_jobs {
    uint64_t events;
    uint64_t removed;        // those of them that a policy's `done_by` may then remove
    bool is_at_least;        // the count ended early, or the node lacks events before the start
    bool has_policy;         // a policy removes the events that the subscription has finished
    bool is_from_checkpoint; // another node may coordinate it, and know of more finished events
    bool replays_nothing;    // a reset of a bookmark, whose owner keeps its position elsewhere
};

// ERR_MEMORY.
static inline MUST_CHECK int skipped_jobs_encode(const struct skipped_jobs *jobs,
                                                 struct buffer *out)
{
    uint8_t bytes[SKIPPED_JOBS_LENGTH];
    store_be64(bytes, jobs->events);
    store_be64(bytes + 8, jobs->removed);
    bytes[16] = (jobs->is_at_least ? SKIPPED_AT_LEAST : 0) |
                (jobs->has_policy ? SKIPPED_HAS_POLICY : 0) |
                (jobs->is_from_checkpoint ? SKIPPED_FROM_CHECKPOINT : 0) |
                (jobs->replays_nothing ? SKIPPED_REPLAYS_NOTHING : 0);
    return buffer_append(out, bytes_of(bytes, sizeof bytes));
}

// Ignores further bytes. Returns false if there are too few.
static inline bool skipped_jobs_decode(struct bytes bytes, struct skipped_jobs *jobs_out)
{
    if (bytes.length < SKIPPED_JOBS_LENGTH) {
        return false;
    }
    *jobs_out = (struct skipped_jobs){
        .events = load_be64(bytes.data),
        .removed = load_be64(bytes.data + 8),
        .is_at_least = (bytes.data[16] & SKIPPED_AT_LEAST) != 0,
        .has_policy = (bytes.data[16] & SKIPPED_HAS_POLICY) != 0,
        .is_from_checkpoint = (bytes.data[16] & SKIPPED_FROM_CHECKPOINT) != 0,
        .replays_nothing = (bytes.data[16] & SKIPPED_REPLAYS_NOTHING) != 0,
    };
    return true;
}
