#include "client-cli/connect/pattern_changes.h"

#include <string.h>

#include "client-cli/common/command.h"

static bool has_pattern(const char *const *patterns, size_t count, const char *wanted)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(patterns[i], wanted) == 0) {
            return true;
        }
    }
    return false;
}

void pattern_changes_say(const char *name, const char *const *old, size_t old_count,
                         const struct patterns *new)
{
    for (size_t i = 0; i < new->count; i++) {
        if (!has_pattern(old, old_count, new->texts[i])) {
            cli_say("%s: earlier events of %s are left out, unless the old patterns matched them",
                    name, new->texts[i]);
        }
    }
    for (size_t i = 0; i < old_count; i++) {
        if (!has_pattern(new->texts, new->count, old[i])) {
            cli_say("%s: the pattern %s is gone, but nothing that it has brought is taken back",
                    name, old[i]);
        }
    }
    cli_say("%s: the changes are accepted, and apply from the stored position on", name);
}
