#include "client-cli/consume/globs.h"

#include <assert.h>
#include <string.h>

void globs_deinit(struct globs *globs)
{
    for (size_t i = 0; i < globs->count; i++) {
        glob_free(globs->list[i]);
    }
    globs->count = 0;
}

int globs_add(struct globs *globs, const char *text, struct reason *reason)
{
    size_t i = globs->count;
    if (i == PATTERNS_MAX) {
        return reason_set(reason, ERR_LIMIT, "more than %d patterns", PATTERNS_MAX);
    }
    int err = glob_compile_with(bytes_of_text(text), globs->dots, &globs->list[i], reason);
    if (err == 0) {
        assert(strlen(text) < sizeof globs->texts[i]);
        globs->pointers[i] = memcpy(globs->texts[i], text, strlen(text) + 1);
        globs->count++;
    }
    return err;
}

bool globs_select(const struct globs *globs, struct bytes name)
{
    for (size_t i = 0; i < globs->count; i++) {
        if (glob_matches(globs->list[i], name)) {
            return true;
        }
    }
    return globs->count == 0;
}

bool globs_may_select(const struct globs *globs, const char *names)
{
    struct glob *glob = NULL;
    struct reason reason;
    bool may = globs_select(globs, bytes_of_text(names)) ||
               glob_compile_with(bytes_of_text(names), globs->dots, &glob, &reason) != 0;
    for (size_t i = 0; !may && i < globs->count; i++) {
        may = glob_may_overlap(globs->list[i], glob);
    }
    glob_free(glob);
    return may;
}
