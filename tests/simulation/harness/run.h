// One run: a seed, its options, and what came of it.
#pragma once

#include "tests/simulation/checks/check_gaps.h"
#include "tests/simulation/harness/code_probes.h"
#include "tests/simulation/harness/options.h"
#include "tests/simulation/harness/rare.h"

struct run_result {
    bool is_violated;
    char check[24];
    double at_s; // virtual
    char text[600];
    uint64_t trace;
    struct rare_set seen;
    struct code_probe_set probes;
    uint64_t exceptions; // a bit for each `enum exception`
    double virtual_s;
    double converged_s; // after healing
    uint64_t happenings;
    uint64_t events;
    uint64_t acked;
    uint64_t bytes;         // between machines
    double copies;          // per event and machine, in steady state
    struct gaps gaps;       // beside a sick member
    struct story story;     // that the same seed can tell
    char actors[256];       // which machine is which
    struct account account; // of a run with sites
};

void run_seed(const struct options *options, bool is_traced, struct run_result *result_out);

// In a process of its own, so that nothing of it stays, and a failed assertion is a result.
void run_seed_apart(const struct options *options, struct run_result *result_out);
