// Namespaces that were probably meant to be others.
#pragma once

#include "client/weir.h"
#include "proto/base/bytes.h"
#include "proto/base/limits.h"

// Zero-initialised is empty.
struct name_slips {
    struct buffer told; // names, each with its NUL
};

void name_slips_deinit(struct name_slips *slips);

// Whether to warn about producing to this namespace: its name looks like a mistake, and it has no
// events yet (or the node does not tell within a second). Call it before producing. True at most
// once for each name; then `text_out` has the warning.
bool name_slips_find(struct name_slips *slips, struct weir *weir, const char *name,
                     struct reason *text_out);
