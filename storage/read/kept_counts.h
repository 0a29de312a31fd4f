// Counts the numbers between a namespace's floor and a given number that no delete has taken. It
// remembers recent results, so that the next count need not read the same gaps again. Thread-safe.
#pragma once

#include <stdint.h>

#include "proto/base/err.h"

struct kept_counts;
struct trim_reader;

struct kept_counts *kept_counts_new(uint64_t seed); // NULL: no memory
void kept_counts_free(struct kept_counts *counts);

// Counts the numbers above the floor, up to `number`, that lie in no gap. `number` must lie above
// the floor, and not above the version. Errors of the log.
int kept_counts_get(struct kept_counts *counts, struct trim_reader *trims, uint64_t number,
                    uint64_t *count_out) MUST_CHECK;
