// A tag names one attempt of a plain produce, so that a client can repeat the produce, and the
// cluster stores it once (docs/protocol.md, "Tags").
#pragma once

#include "proto/base/hash.h"
#include "proto/model/cluster/uuid.h"

enum {
    REPEAT_NODES_MAX = 4,
    REPEAT_PATIENCE_MS = 10000, // our clients repeat a produce for so long
};

// A client has one lane for each produce under way. The attempts on a lane have rising numbers.
struct lane_attempt {
    struct hash128 lane; // random
    uint64_t first;      // the number of the produce's first attempt; 0: there is no tag
    uint64_t number;
};

struct produce_tag {
    struct lane_attempt attempt;
    // Only a repeat has these.
    uint32_t age_ms;      // since the first attempt was sent
    uint32_t nodes_count; // 0: any member may have got an earlier attempt
    struct uuid nodes[REPEAT_NODES_MAX];
};

static inline bool lane_attempt_is_repeat(const struct lane_attempt *attempt)
{
    return attempt->number > attempt->first;
}

static inline bool produce_tag_names(const struct produce_tag *tag, const struct uuid *node)
{
    for (uint32_t i = 0; i < tag->nodes_count; i++) {
        if (uuid_equal(&tag->nodes[i], node)) {
            return true;
        }
    }
    return false;
}

// A node's answer to the question whether it has stored a produce. The numbers are frozen.
enum tag_verdict {
    TAG_ABSENT = 0, // no, and it never will
    TAG_FOUND = 1,
    TAG_UNSETTLED = 2, // it will never know
    TAG_LATER = 3,     // it cannot tell now
};
