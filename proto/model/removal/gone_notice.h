// Tells a consumer that events behind its cursor may have been removed or lost.
#pragma once

#include "proto/base/bytes.h"
#include "proto/model/numbered/number_range.h"

// Frozen numbers of the protocol; bits.
enum gone_flag {
    GONE_PARTLY = 1 << 0,  // only some events up to the cursor: single ids, or a time to live
    GONE_LOST = 1 << 1,    // given up with `weir cluster lost`
    GONE_SEVERAL = 1 << 2, // other names or patterns lost events too
    GONE_MAYBE = 1 << 3,   // the node cannot tell whether the reader has lost an event
    GONE_ERASED = 1 << 4,  // `weir rm` removed all of them, apart from positions in LINK_FOLDER
};

struct gone_notice {
    struct bytes names; // a namespace or a pattern
    struct bytes up_to; // a cursor, encoded
    uint32_t flags;     // enum gone_flag
    // The missing numbers of a read by number, or only some of them with GONE_PARTLY. `first` is 0
    // if the node does not know where the gap begins. Other reads have an empty range.
    struct number_range numbers;
};
