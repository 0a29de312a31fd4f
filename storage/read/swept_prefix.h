// The part of the log from which the sweep has taken every event of one namespace. The index names
// those events until it is rebuilt, so a reader uses this prefix to skip them.
#pragma once

#include "proto/base/planted.h"
#include "proto/model/events/version_vector.h"
#include "proto/model/reading/filter.h"

struct store;

// The lookup costs a few seeks, so a reader first passes this many chunks without a wanted event.
enum { SWEPT_PREFIX_MISSES = IS_CHECKED ? 1 : 16 };

// If the filter has exactly one name, raises `prefix` to the positions of that name's settled
// removals, and to what earlier reads have found empty. The result holds only for events that the
// filter matches. Returns whether it rose. The filter may be NULL. After an error the prefix is
// merely shorter. Call it only inside a step of a read.
bool swept_prefix_raise(struct store *store, const struct filter *filter,
                        struct version_vector *prefix);
