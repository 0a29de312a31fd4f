// The PostgreSQL connection of projections and outboxes. Its users need nothing of libpq.
#pragma once

#include "client-cli/connect/database/database.h"

// Connects to run->options->url, and keeps `run`. The connection uses UTF-8, and prints no notices.
// A signal ends every wait for the server.
//
// A pooler may give each transaction another session, so callers must leave nothing in it: no SET
// without LOCAL, no LISTEN, and only advisory locks of the transaction. `settings` is "", or
// further calls of set_config for the start of each transaction, each after a comma.
//
// Transactions are READ COMMITTED and durable. The server ends a transaction that idles for
// RUN_SILENCE_MS, so call `flush` while waiting for something else. A process that freezes while it
// sends a batch keeps its locks, which its standby reports.
enum run_outcome postgres_open(struct connect_run *run, const char *settings,
                               struct database **database_out) MUST_CHECK;
