// Sorts PostgreSQL's errors into the outcomes that database.h describes.
#pragma once

#include "client-cli/connect/run.h"

// Takes the SQLSTATE of a failed statement, and the server's function that reported it.
enum run_outcome postgres_classify_error(const char *state, const char *function);

// Whether the SQLSTATE is that of a lock timeout or a deadlock.
bool postgres_is_lock_error(const char *state);

// Takes libpq's verbose message about a failed connection. Returns RUN_OUTAGE or RUN_STOP.
enum run_outcome postgres_classify_refusal(const char *message);
