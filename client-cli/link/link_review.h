// Gathers the facts for COPIER_REVIEW: what a new start or new patterns would skip or double.
#pragma once

#include "client-cli/follow/link_end.h"
#include "client-cli/link/copier.h"

// `start` has the order, and the start that the user has chosen. Ends with copier_on_reviewed,
// unless the copier leaves the step before. The outcomes are those of an end; after an error,
// *failed_out is that end.
int link_review(struct link_end *source, struct link_end *target, struct copier *copier,
                struct weir_subscribe_options start, const struct link_end **failed_out) MUST_CHECK;
