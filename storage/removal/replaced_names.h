// Remembers the newest removal of each name whose events may have been replaced by newer ones: a
// trim, or a removal of the policy `last`. Its size is fixed, so names may share an entry.
#pragma once

#include "proto/model/events/version_vector.h"

struct pending_removal;

enum { REPLACED_NAMES_MAX = 2048 };

struct replacing_removal {
    struct event_id id;
    uint64_t reach; // the highest counter that this removal or an earlier one has taken
};

// Trims have their own member, because a series is held back independently of the other strands.
struct replaced_name {
    struct replacing_removal trim;
    struct replacing_removal other;
};

// A zeroed struct is valid. The lock of `struct gone` protects it.
struct replaced_names {
    struct replaced_name entries[REPLACED_NAMES_MAX];
};

// Ignores the removals of other kinds.
void replaced_names_add(struct replaced_names *names, const struct pending_removal *pending);

// After a start, the names of settled removals are unknown. So the newest trim among `removals`
// counts for all names.
void replaced_names_restore(struct replaced_names *names, const struct version_vector *removals);
