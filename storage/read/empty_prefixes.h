// Caches, per namespace, the prefix of the log that has none of its events. An event that has left
// the log never returns while the store is open, so an entry stays true. Thread-safe.
#pragma once

#include "proto/model/events/version_vector.h"

struct empty_prefixes;

struct empty_prefixes *empty_prefixes_new(uint64_t seed); // NULL: no memory
void empty_prefixes_free(struct empty_prefixes *prefixes);

// Notes that the log has no event of this name inside `held` up to `counter`. The log must hold all
// of that vector. The note may be dropped at any time.
void empty_prefixes_add(struct empty_prefixes *prefixes, struct bytes name,
                        const struct version_vector *held, uint64_t counter);

// Raises `prefix` by what is noted for the name, and returns whether it rose. Without memory it may
// rise less.
bool empty_prefixes_raise(struct empty_prefixes *prefixes, struct bytes name,
                          struct version_vector *prefix);
