// Logs in to one of the PostgreSQL servers that a URL names, and waits for it.
#pragma once

#include <libpq-fe.h>

#include "client-cli/connect/run.h"

// Loads libpq, and logs in to the first writable server of run->options->url that answers. The
// caller ends the connection, which does not block, with PQfinish.
enum run_outcome postgres_login(struct connect_run *run, PGconn **connection_out) MUST_CHECK;

// Waits until the socket is ready for the events of poll, or closed. There is no time limit, since
// a statement may take long. RUN_OUTAGE: a signal has come, the server's machine is dead, or the
// server is frozen and another server of the URL accepts a login.
// `begins_transaction`: the answer should be prompt, so a long wait is reported as being stuck.
enum run_outcome postgres_await(struct connect_run *run, PGconn *connection, short events,
                                bool begins_transaction) MUST_CHECK;

// Whether the URL or the environment names the application.
bool postgres_has_application_name(PGconn *connection);

// Appends libpq's message, which has a line for each address that it tried, to run->failure.
void postgres_append_error(struct connect_run *run, const PGconn *connection);
