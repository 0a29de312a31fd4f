// Lets a front end start a read before its earlier reads are answered, and still keep their order.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct session;

// Whether the earlier reads wait for the store. Answers from the cache come at once.
bool read_ahead_is_useful(const struct session *session);

// Returns a number above 0 that changes with anything that a read could show. If it is the same
// when a read begins and when all earlier reads are answered, none of them has shown a later state.
uint64_t read_ahead_log_version(const struct session *session);
