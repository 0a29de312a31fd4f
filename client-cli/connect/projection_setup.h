// Decides how a rebuild may use the statements of `setup`. In doubt, the answer is false.
#pragma once

#include "client-cli/connect/projection_file.h"

// Whether the statement only writes rows.
bool setup_step_is_seed(const struct projection_step *step);

// Whether the statement only creates a table or an index.
bool setup_step_is_table(const struct projection_step *step);

// Whether emptied tables are as the setup left them, once its seeds have run again.
bool setup_is_repeatable(const struct projection_steps *setup);

// Whether the statements that create tables and indexes alone decide which rows the events leave.
bool setup_is_plain(const struct projection_steps *setup);
