// The PostgreSQL connection of projections and outboxes. Its users need nothing of libpq.
#pragma once

#include "client-cli/connect/database.h"

// Connects to run->options->url, and keeps `run`. The session uses UTF-8, TCP keepalives and
// durable commits, and prints no notices. The server ends it if it idles in a transaction for
// RUN_SILENCE_MS, or if this machine is dead for so long. A process that freezes while it sends a
// batch keeps its locks, which its standby reports. A signal ends every wait for the server.
enum run_outcome postgres_open(struct connect_run *run, struct database **database_out) MUST_CHECK;

// After LISTEN, returns RUN_OK when the time is over or there are notifications, and discards them.
// Those that arrived during earlier statements count too.
enum run_outcome postgres_await_notification(struct database *database,
                                             uint32_t wait_ms) MUST_CHECK;
