// Keeps the subscribers of PostgreSQL's publications in step with a rebuild. In SQLite, and in a
// database without a logical replication slot, these functions do nothing.
#pragma once

#include "client-cli/connect/projection/projection_state.h"

// Lines that describe what subscribers get.
struct replicas {
    struct buffer columns;
    struct buffer places;  // each table in each publication
    struct buffer emptied; // those places that a TRUNCATE reaches
};

void replicas_deinit(struct replicas *replicas);

enum run_outcome replicas_describe(struct projection *projection, struct replicas *replicas);

// Appends a harm for each publication whose subscribers would keep the old rows. `removal` is
// "DELETE" or "TRUNCATE".
enum run_outcome replicas_check_removal(struct projection *projection, const char *removal,
                                        struct buffer *harms);

// Appends a harm for each table that has left or joined a publication, and for each new column.
enum run_outcome replicas_check_changes(struct projection *projection, const struct replicas *old,
                                        struct buffer *harms);

// Empties the subscribers' tables. Call it before published tables are dropped.
enum run_outcome replicas_truncate(struct projection *projection);
