// A list of compiled patterns with their texts. An empty list selects every namespace.
#pragma once

#include "proto/base/limits.h"
#include "proto/model/reading/glob.h"

// Zero-initialised is empty.
struct globs {
    struct glob *list[PATTERNS_MAX];
    char texts[PATTERNS_MAX][PATTERN_BYTES_MAX + 1];
    const char *pointers[PATTERNS_MAX]; // to the texts
    size_t count;
    enum dot_rule dots; // of the patterns that are added
};

// Leaves the list empty.
void globs_deinit(struct globs *globs);

// ERR_LIMIT if the list is full, or an error of glob_compile.
int globs_add(struct globs *globs, const char *text, struct reason *reason) MUST_CHECK;

bool globs_select(const struct globs *globs, struct bytes name);

// False if it is certain that the list selects none of `names`. That is a namespace or a pattern,
// or empty for several.
bool globs_may_select(const struct globs *globs, const char *names);
