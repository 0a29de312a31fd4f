// Counts the seeds that reach each CODE_PROBE (proto/base/code_probe.h).
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { CODE_PROBES_MAX = 256 };

struct code_probe_set {
    bool has[CODE_PROBES_MAX];
};

// Zero-initialised is empty.
struct code_probe_counts {
    uint64_t seeds;
    uint64_t seeds_with[CODE_PROBES_MAX];
};

// Returns the probes that this process has reached since the last call.
struct code_probe_set code_probes_collect(void);

// Prints the name of every probe, one per line.
void code_probes_list(void);

void code_probe_counts_add(struct code_probe_counts *counts, const struct code_probe_set *reached);

// Prints the number of seeds and the name of each probe that was reached.
void code_probe_counts_print(const struct code_probe_counts *counts);
