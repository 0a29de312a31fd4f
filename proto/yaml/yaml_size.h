// The limits of a YAML file, in which each alias counts as a copy of its anchor's value.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/err.h"

enum {
    YAML_VALUES_MAX = 32768, // keys, texts, lists and mappings
    YAML_TEXT_BYTES_MAX = 4 << 20,
    YAML_DEPTH_MAX = 64,
};

// Call it before libfyaml builds a document from the text. Returns 0 also for a syntax error, which
// building the document then reports. ERR_INVALID with a reason and a line, counted from 1: a limit
// is exceeded, or an alias does not name a complete, earlier value. ERR_MEMORY.
int yaml_size_check(struct bytes text, int *line_out, struct reason *reason) MUST_CHECK;
