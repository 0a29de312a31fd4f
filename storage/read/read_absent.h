// Finds the numbers of a namespace whose events are gone, whichever removal has taken them.
#pragma once

#include "storage/index/rows.h"

struct remaining;
struct trim_reader;

// Updates `gaps` and `after` of `lookup->absent`. `trims` must be open. The result is an error of
// row_reader_find, or ERR_MEMORY.
int lookup_read_absent(struct row_reader *reader, struct remaining *remaining,
                       struct trim_reader *trims, struct row_lookup *lookup) MUST_CHECK;
