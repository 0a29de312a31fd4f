// Tells a consumer that events behind its cursor may have been removed or lost.
#pragma once

#include "proto/base/bytes.h"

// Frozen numbers of the protocol; bits.
enum gone_flag {
    GONE_PARTLY = 1 << 0,  // only some events up to the cursor: single ids, or a time to live
    GONE_LOST = 1 << 1,    // given up with `weir cluster lost`
    GONE_SEVERAL = 1 << 2, // other names or patterns lost events too
};

struct gone_notice {
    struct bytes names; // a namespace or a pattern
    struct bytes up_to; // a cursor, encoded
    uint32_t flags;     // enum gone_flag
};
