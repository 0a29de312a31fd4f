// Compares the filter that a consumer names with that of its subscription.
#pragma once

#include "proto/model/subscriptions/subscription_definition.h"

// Returns "patterns" or "attributes" if `asked` has some, and `actual` has others. Otherwise NULL.
// Their order does not count.
const char *filter_difference(const struct subscription_definition *asked,
                              const struct subscription_definition *actual);
