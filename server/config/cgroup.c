// /proc/self/cgroup has a line "NUMBER:CONTROLLERS:PATH" for each hierarchy; that of version 2
// names no controllers. In a container the path may be the host's, while the container's own group
// is mounted as the root of the hierarchy. Reading every directory from the path up to the root
// finds that limit too.
#include "server/config/cgroup.h"

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// Version 1 has no word for "no limit", but a number just below 2^63.
#define UNLIMITED_BYTES (UINT64_C(1) << 62)

static uint64_t read_limit(const char *path)
{
    char text[32] = "";
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return UNLIMITED_BYTES;
    }
    bool is_number = fgets(text, sizeof text, file) != NULL && text[0] >= '1' && text[0] <= '9';
    (void)fclose(file);
    return is_number ? strtoull(text, NULL, 10) : UNLIMITED_BYTES;
}

static void lower_to_limits(const char *root, const char *hierarchy, const char *group,
                            const char *name, uint64_t *limit)
{
    for (size_t length = strlen(group) + 1; length-- > 0;) {
        char path[PATH_MAX];
        if ((group[length] == '/' || group[length] == '\0') &&
            snprintf(path, sizeof path, "%s/sys/fs/cgroup%s%.*s/%s", root, hierarchy, (int)length,
                     group, name) < (int)sizeof path) {
            uint64_t found = read_limit(path);
            *limit = found < *limit ? found : *limit;
        }
    }
}

static void read_hierarchy(const char *root, char *line, uint64_t *limit)
{
    char *rest = line;
    (void)strsep(&rest, ":");
    char *controllers = strsep(&rest, ":");
    const char *group = strsep(&rest, "\n");
    if (group == NULL) {
        return;
    }
    if (controllers[0] == '\0') {
        lower_to_limits(root, "", group, "memory.max", limit);
        lower_to_limits(root, "", group, "memory.high", limit);
    }
    while (controllers != NULL) {
        if (strcmp(strsep(&controllers, ","), "memory") == 0) {
            lower_to_limits(root, "/memory", group, "memory.limit_in_bytes", limit);
        }
    }
}

uint64_t cgroup_memory_limit_bytes(const char *root)
{
    char line[PATH_MAX];
    (void)snprintf(line, sizeof line, "%s/proc/self/cgroup", root);
    FILE *file = fopen(line, "re");
    if (file == NULL) {
        return 0;
    }
    uint64_t limit = UNLIMITED_BYTES;
    while (fgets(line, sizeof line, file) != NULL) {
        read_hierarchy(root, line, &limit);
    }
    (void)fclose(file);
    return limit < UNLIMITED_BYTES ? limit : 0;
}
