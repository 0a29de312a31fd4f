// Decides how a rebuild may use the statements of `setup`. In doubt, the answer is cautious.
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

// Whether a statement drops objects of this kind, or a whole schema.
bool setup_drops(const struct projection_steps *setup, const char *kind);

// Returns the first statement whose effect is lost if the tables are emptied and the seeds run
// again, or NULL.
const struct projection_step *setup_find_unrepeatable(const struct projection_steps *setup);
