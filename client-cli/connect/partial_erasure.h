// Tells the erasure of whole namespaces from a clean-up with `weir rm --before` or `weir rm ID`.
#pragma once

#include "client-cli/connect/outbound_position.h"

// Returns RUN_GONE, with the advice, if a namespace of the sink has lost events but still has
// others. It ends the current subscription.
enum run_outcome partial_erasure_check(struct outbound *out, const char *advice);
