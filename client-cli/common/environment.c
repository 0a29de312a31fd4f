#include "client-cli/common/environment.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

const char *environment_get(const char *name, const char *fallback)
{
    const char *value = getenv(name);
    return value && value[0] ? value : fallback;
}

static bool has_prefix(const char *variable, const char *const *prefixes)
{
    for (; *prefixes; prefixes++) {
        if (strncmp(variable, *prefixes, strlen(*prefixes)) == 0) {
            return true;
        }
    }
    return false;
}

char **environment_without(const char *const *prefixes)
{
    size_t count = 0;
    while (environ[count]) {
        count++;
    }
    char **kept = calloc(count + 1, sizeof *kept);
    for (size_t i = 0, next = 0; kept && i < count; i++) {
        if (!has_prefix(environ[i], prefixes)) {
            kept[next++] = environ[i];
        }
    }
    return kept;
}
