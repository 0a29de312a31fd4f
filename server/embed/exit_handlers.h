// Keeps the libraries that a node uses from tearing themselves down in exit().
#pragma once

#include "proto/base/err.h"

// Discards the exit handlers that the shared libraries of RocksDB and OpenSSL register from now on.
// No handler of the application is affected. ERR_DENIED: the system forbids it. ERR_CLOSED: OpenSSL
// cannot be initialised.
int exit_handlers_discard(struct reason *reason) MUST_CHECK;
