// Tells a right that is missing for some namespaces from a right that is missing for a pattern.
#pragma once

#include "client-cli/follow/link_end.h"
#include "client-cli/link/copier.h"

// Zero-initialise all but the first three members.
struct link_rights {
    struct link_end *source;
    struct link_end *target;
    const struct copier *copier;
    char accepted[NAMESPACE_BYTES_MAX + 1]; // the source's namespace that last passed a probe
    const struct link_end *failed;          // after an error
};

// The target has denied the copy. Finds a pattern that matches its original, and of which the
// target would accept no such copy in any namespace; or NULL. The outcomes are those of an end. It
// fails if the target would now accept the copy.
int link_rights_find_denied(struct link_rights *rights, const struct link_copy *copy,
                            const char **pattern_out) MUST_CHECK;
