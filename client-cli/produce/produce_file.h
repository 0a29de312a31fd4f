// The bytes of one event, from a file or standard input.
#pragma once

#include <signal.h>

#include "proto/base/bytes.h"

// Reads all of it; "-" is standard input. ERR_IO and ERR_MEMORY with a reason; ERR_LIMIT with one
// when no node takes so much in one event; ERR_CLOSED: a signal came.
int produce_file_read(const char *path, const volatile sig_atomic_t *signal, struct buffer *out,
                      struct reason *reason) MUST_CHECK;

// Whether somebody has put something into standard input, which nobody has read. Reads nothing and
// never waits.
bool produce_file_is_waiting(void);
