// The listening socket of `weir serve`.
#pragma once

#include "client-cli/common/parse_address.h"
#include "proto/base/err.h"

// Listens on the first usable address of the host, and raises the limit of open files so that
// `connections_max` clients fit. The caller closes the socket. ERR_IO or ERR_LIMIT with a reason.
int listener_open(const struct parse_address *address, unsigned connections_max, int *fd_out,
                  struct reason *reason) MUST_CHECK;
