// Tells the user what a change of a connector's patterns means for the earlier events.
#pragma once

#include "client-cli/common/option_values.h"

// Call it once the changes are accepted. Without old patterns, they are taken to be unknown.
void pattern_changes_say(const char *name, const char *const *old, size_t old_count,
                         const struct patterns *new);
