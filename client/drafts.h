// Encodes the drafts of a call of weir_produce as the events of a batch.
#pragma once

#include "client/produces.h"

// Adds all drafts, or none. BATCH_FULL; ERR_INVALID, ERR_LIMIT and ERR_UNSUPPORTED with a reason;
// ERR_MEMORY.
int drafts_add(struct batch *batch, const struct produces_call *call,
               struct reason *reason) MUST_CHECK;
