// Finds events that both clusters of a link have, although this link has not copied them. Such
// twins prove that other links connect the two clusters, so this link would store events twice.
#pragma once

#include "client-cli/follow/link_end.h"
#include "client-cli/link/copier.h"

// How far the clocks of two clusters may be apart. A search reads one namespace from that long
// before the original on, so a running link allows less than a review.
enum { LINK_TWIN_NEAR_MS = 5 * 60 * 1000, LINK_TWIN_FAR_MS = 24 * 3600 * 1000 };

// Looks at the end for the twin of an event from the other end: its first original, or another copy
// of that. An event without a route gets that of its twin. *id_out is zeros if the end has no twin,
// or if the token may not read it. All functions have the outcomes of an end.
int link_twin_find(struct link_end *end, const struct link_copy_rules *rules,
                   uint64_t clocks_apart_ms, struct link_lineage *copy,
                   struct weir_id *id_out) MUST_CHECK;

// Takes some of the newest events of the source, and of the newest copies at the target, and
// reports their twins at the other end to copier_on_twins. After an error, *failed_out is the end
// that has failed.
int link_twin_compare_ends(struct link_end *source, struct link_end *target, struct copier *copier,
                           const struct link_end **failed_out) MUST_CHECK;
