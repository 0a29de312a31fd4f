// The look-up of a host's name. It may take as long as name servers please, so it has a thread of
// its own, and nobody has to wait for it.
#pragma once

#include "client/weir.h"
#include "proto/base/err.h"

struct addrinfo;

// One of a list, which is NULL when it is empty.
struct look_up;

// Begins to look up a host, or goes on with what the list has of it already. ERR_MEMORY: no thread
// or descriptor is left for it.
int look_up_begin(struct look_up **list, const struct weir_address_parts *parts,
                  struct look_up **look_up_out) MUST_CHECK;

// Readable when there is an answer.
int look_up_fd(const struct look_up *look_up);

// The answer, once there is one, which ends the look-up: 0, or an error of getaddrinfo. The caller
// closes its descriptor.
int look_up_finish(struct look_up **list, struct look_up *look_up,
                   struct addrinfo **found_out) MUST_CHECK;

// Ends all at once, answered or not.
void look_ups_end(struct look_up **list);

// Looks up here and now; `flags` of getaddrinfo. The same outcomes.
int look_up_now(const struct weir_address_parts *parts, int flags,
                struct addrinfo **found_out) MUST_CHECK;
