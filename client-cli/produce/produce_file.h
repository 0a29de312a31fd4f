// The bytes of one event, from a file or standard input.
#pragma once

#include <signal.h>

#include "client-cli/common/command.h"
#include "proto/base/bytes.h"

// Reads all of it; "-" is standard input. ERR_IO and ERR_MEMORY with a reason; ERR_LIMIT with one
// when no node takes so much in one event; ERR_CLOSED: a signal came.
int produce_file_read(const char *path, const volatile sig_atomic_t *signal, struct buffer *out,
                      struct reason *reason) MUST_CHECK;

// For a command line that names no data. Returns 0 if standard input has none either. Otherwise
// suggests the options `readers`, and returns the exit status. Consumes nothing, and waits up to
// a second for a pipe to end.
int produce_file_refuse_unread(const struct cli *cli, const char *readers) MUST_CHECK;
