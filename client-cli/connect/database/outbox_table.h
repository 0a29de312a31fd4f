// Creates the tables of an outbox, and brings existing ones up to date.
#pragma once

#include "client-cli/connect/database/database.h"

enum { OUTBOX_ROW_BYTES_MAX = 14 * 1024 * 1024 }; // of a transaction; a larger row is not fetched

// Runs one statement, in which @ stands for the outbox's name, # for that name in quotes, and @@
// for @. The result is never RUN_MISFIT, since skipping a row would not help.
enum run_outcome outbox_table_query(struct connect_run *run, struct database *database,
                                    const char *statement, struct database_row parameters,
                                    database_row_found *found, void *context) MUST_CHECK;

// Creates the missing tables, and checks that the role can read all rows of the outbox.
enum run_outcome outbox_table_create(struct connect_run *run, struct database *database) MUST_CHECK;

// Removes an obsolete trigger as far as the rights and locks allow. Prints how to remove a
// trigger that still sends notifications.
enum run_outcome outbox_table_drop_trigger(struct connect_run *run,
                                           struct database *database) MUST_CHECK;
