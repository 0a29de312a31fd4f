// A probe's index is its place in the section, which a forked process shares with its parent.
#include "tests/simulation/harness/code_probes.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "proto/base/code_probe.h"

// The linker defines these bounds of the section.
extern struct code_probe *PROBES[] __asm__("__start_code_probes");
extern struct code_probe *PROBES_END[] __asm__("__stop_code_probes");

static size_t count_probes(void)
{
    size_t count = ((uintptr_t)PROBES_END - (uintptr_t)PROBES) / sizeof(struct code_probe *);
    assert(count <= CODE_PROBES_MAX);
    return count;
}

static void print_name(const struct code_probe *probe)
{
    const char *slash = strrchr(probe->file, '/');
    printf("%s: %s\n", slash ? slash + 1 : probe->file, probe->text);
}

struct code_probe_set code_probes_collect(void)
{
    struct code_probe_set reached = {0};
    for (size_t i = 0; i < count_probes(); i++) {
        reached.has[i] = PROBES[i]->is_reached;
        PROBES[i]->is_reached = false;
    }
    return reached;
}

void code_probes_list(void)
{
    for (size_t i = 0; i < count_probes(); i++) {
        print_name(PROBES[i]);
    }
}

void code_probe_counts_add(struct code_probe_counts *counts, const struct code_probe_set *reached)
{
    counts->seeds++;
    for (size_t i = 0; i < count_probes(); i++) {
        counts->seeds_with[i] += reached->has[i];
    }
}

void code_probe_counts_print(const struct code_probe_counts *counts)
{
    for (size_t i = 0; i < count_probes(); i++) {
        if (counts->seeds_with[i] > 0) {
            printf("probe in %" PRIu64 " of %" PRIu64 " seeds: ", counts->seeds_with[i],
                   counts->seeds);
            print_name(PROBES[i]);
        }
    }
}
