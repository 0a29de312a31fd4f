// Lets a search through sorted patterns skip those that cannot match the names that it wants.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/limits.h"

struct pattern_skip {
    struct bytes prefix; // all wanted names begin with it
    bool is_whole_name;  // the prefix is the only wanted name
};

enum { PATTERN_SKIP_BYTES_MAX = PATTERN_BYTES_MAX + 1 };

// Returns an empty text if the pattern may match a wanted name. Otherwise returns a text that sorts
// after the pattern, such that no pattern between the two can match. It may lie in `scratch`.
struct bytes pattern_skip_next(const struct pattern_skip *skip, struct bytes pattern,
                               uint8_t scratch[PATTERN_SKIP_BYTES_MAX]);
