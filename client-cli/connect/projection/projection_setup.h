// Decides how a rebuild may use the statements of `setup`. In doubt, the answer is false.
#pragma once

#include "client-cli/connect/projection/projection_file.h"

enum { SETUP_NAME_SIZE = 272 }; // two quoted identifiers

// A sequence, type or domain of PostgreSQL.
struct setup_object {
    const char *kind; // the word after CREATE, and a space
    char name[SETUP_NAME_SIZE];
    bool is_sequence;
    bool may_exist; // IF NOT EXISTS
};

// False if the statement creates no such object.
bool setup_step_find_object(const struct projection_step *step, struct setup_object *object_out);

// Returns the words without which the statement cannot run twice, or NULL.
const char *setup_step_missing_clause(const struct projection_step *step);

// Whether the statement only writes rows.
bool setup_step_is_seed(const struct projection_step *step);

// Whether the statement only creates a table or an index.
bool setup_step_is_table(const struct projection_step *step);

// Whether a statement drops objects of this kind, or a whole schema.
bool setup_drops(const struct projection_steps *setup, const char *kind);

// Whether emptied tables are as the setup left them, once its seeds have run again.
bool setup_is_repeatable(const struct projection_steps *setup);

// Whether the statements that create tables and indexes alone decide which rows the events leave.
bool setup_is_plain(const struct projection_steps *setup);
