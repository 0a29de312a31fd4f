// Finds and replaces names in SQL for PostgreSQL, without parsing it. Names are given unquoted.
#pragma once

#include "client-cli/connect/projection/projection_state.h"

// The parts of some SQL, as lines.
struct sql_names {
    struct buffer code;    // everything but the comments
    struct buffer strings; // the literals
    struct buffer bare;    // the words without a dot beside them, unquoted
};

enum run_outcome sql_names_add(struct connect_run *run, struct sql_names *names, const char *sql);
void sql_names_deinit(struct sql_names *names);

// Replaces SCHEMA.TABLE with pg_temp.TABLE, except in literals. *sql is allocated, and may move.
enum run_outcome sql_names_redirect(struct connect_run *run, const char *schema, const char *table,
                                    char **sql);
