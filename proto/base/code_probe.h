// Marks a rare branch, so that a long run of the simulator fails if no seed reaches it
// (docs/internals/simulation.md, "Code probes").
#pragma once

#include <stdbool.h>

struct code_probe {
    const char *file;
    const char *text;
    bool is_reached;
};

// The probe is reached when the condition holds. Only the simulator's build evaluates it, so it
// must have no side effects. The linker collects the probes in one section.
#ifdef WEIR_PLANTED
#define CODE_PROBE(condition, text)                                                                \
    do {                                                                                           \
        static struct code_probe code_probe = {__FILE__, (text), false};                           \
        __attribute__((used, section("code_probes"))) static struct code_probe *code_probe_entry = \
            &code_probe;                                                                           \
        code_probe.is_reached |= (bool)(condition);                                                \
    } while (0)
#else
#define CODE_PROBE(condition, text) ((void)sizeof(!(condition)))
#endif
