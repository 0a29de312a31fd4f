// Queries the kernel for the state of a TCP connection's remote end.
#pragma once

#include <stdbool.h>
#include <stdint.h>

// Data is on its way to it, is sent again and again, and nothing has come back for so long. One
// that lives answers, also when its program takes nothing. Always false without TCP.
bool socket_is_vanished(int fd, uint32_t after_ms);

// Whether a TCP connection is alive and holds bytes for which the other side has no room yet.
bool socket_has_unsent(int fd);

// Whether received bytes wait to be read.
bool socket_has_unread(int fd);

// Whether the other side sends no more, even if earlier bytes wait to be read.
bool socket_has_input_ended(int fd);

// The kernel's estimate; 0 without TCP.
int64_t socket_round_trip_ns(int fd);
