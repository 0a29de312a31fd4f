// Zeroed memory for a table that may grow large. Beyond 32 MiB it lives in an unlinked file in
// $TMPDIR or /var/tmp, so that the kernel can page it out.
#pragma once

#include <stddef.h>

#include "proto/base/err.h"

// ERR_MEMORY and ERR_IO with a reason.
int scratch_map_open(size_t bytes, void **map_out, struct reason *reason) MUST_CHECK;

// Accepts NULL.
void scratch_map_close(void *map, size_t bytes);
