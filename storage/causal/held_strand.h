// The queue of one strand's chunks that are stored, but not visible yet.
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/events/version_vector.h"

// Chunks that become visible together: those of one produce or slot, or of produces that share a
// chunk. To save memory, several such groups may be merged into one.
struct held_group {
    uint64_t first;
    uint64_t last;
    uint64_t oldest_last;  // the last counter of the first of the merged groups
    uint64_t newest_first; // the first counter of the last of them
    uint64_t arrival;      // the ordinal of the first chunk; 0 if the group is merged
    uint32_t chunks;       // 1 if the group is merged
    uint32_t offset;       // of the first chunk in its block
    // Includes the causes of the earlier groups, with which it may be shared. NULL means none.
    struct version_vector *causes;
};

struct held_strand {
    uint16_t actor;
    struct buffer groups;
    size_t causes_bytes;
    size_t committed_count; // the later groups belong to the commit that is being built
    uint64_t forced_last;   // the groups up to this counter wait for nothing in that commit
    size_t released_count;  // so many groups become visible with that commit
};

static inline size_t held_strand_count(const struct held_strand *strand)
{
    return strand->groups.length / sizeof(struct held_group);
}

static inline struct held_group *held_strand_at(const struct held_strand *strand, size_t i)
{
    return (struct held_group *)(void *)strand->groups.data + i;
}

// Appends the group, whose `causes` must be NULL. It waits for these causes, and for those of the
// previous group that are not in `shown`. ERR_MEMORY.
int held_strand_push(struct held_strand *strand, struct held_group group,
                     const struct version_vector *causes,
                     const struct version_vector *shown) MUST_CHECK;

// Removes the groups from `begin` to before `end`, at the front or the back of the queue.
void held_strand_remove(struct held_strand *strand, size_t begin, size_t end);

// Returns the index of the first group that ends above the counter, or the number of groups.
size_t held_strand_find(const struct held_strand *strand, uint64_t counter);

// Splits a committed, merged group after a counter inside it. ERR_MEMORY.
int held_strand_split(struct held_strand *strand, size_t i, uint64_t counter) MUST_CHECK;

// Merges the groups whose first counters differ only in the lowest `bits` bits.
void held_strand_merge(struct held_strand *strand, unsigned bits);
