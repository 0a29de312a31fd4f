// The text format of PostgreSQL's COPY.
#pragma once

#include "client-cli/connect/database/database.h"

// Appends a row with at least one value as a line. ERR_MEMORY.
int postgres_copy_append(struct buffer *out, struct database_row row) MUST_CHECK;
