// Finds out whether a read would pass events that are removed or lost.
#pragma once

#include "storage/store.h"

// Looks at the removals and losses that the read has not been checked against, and raises
// read->gone_checked to the newest serial. Fills read->gone if one of them may take a matching
// event above read->lower and inside read->upper, or if the read must wait. ERR_*.
int gone_notice_find(struct store *store, struct read *read) MUST_CHECK;
