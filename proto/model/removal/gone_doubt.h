// Explains a notice that events may be gone.
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/err.h"

// Returns ". Likely cause: ...", to follow the text of a notice with these names and flags
// (enum gone_flag). Returns "" if the notice is certain.
const char *gone_doubt_text(struct bytes names, uint32_t flags);

// Appends that text to an error if all of it fits.
void gone_doubt_append(struct reason *error, struct bytes names, uint32_t flags);
