// A seed counts only if it passes without the bug: else it would find everything.
#include "tests/simulation/seeds.h"

#include <inttypes.h>
#include <stdio.h>

#include "tests/simulation/plants.h"
#include "tests/simulation/run.h"

enum { RUNS_MAX = 2400 };

// Where the ordinary runs (0) find nothing, small clusters may: more happens to each node there.
static const unsigned SIZES[] = {0, 3, 2, 1};

static struct run_result run(enum planted plant, uint64_t seed, unsigned nodes)
{
    struct options options;
    struct run_result result;
    options_from_seed(&options, seed, nodes);
    planted = plant;
    run_seed_apart(&options, &result);
    planted = PLANTED_NONE;
    return result;
}

static bool print_if_found(enum planted plant, uint64_t seed, unsigned nodes)
{
    struct run_result with = run(plant, seed, nodes);
    if (!with.is_violated || run(PLANTED_NONE, seed, nodes).is_violated) {
        return false;
    }
    printf("found by the check \"%s\": --plant %s --seed %" PRIu64, with.check, plant_name(plant),
           seed);
    if (nodes > 0) {
        printf(" --nodes %u", nodes);
    }
    printf("\n");
    return true;
}

int seeds_find(const char *name, uint64_t first, unsigned nodes)
{
    enum planted plant = plant_of_name(name);
    unsigned sizes_count = nodes > 0 ? 1 : sizeof SIZES / sizeof SIZES[0];
    uint64_t last = first + RUNS_MAX / sizes_count - 1;
    for (unsigned i = 0; i < sizes_count; i++) {
        for (uint64_t seed = first; seed <= last; seed++) {
            if (print_if_found(plant, seed, nodes > 0 ? nodes : SIZES[i])) {
                return 0;
            }
        }
    }
    fprintf(stderr, "%s is not found by seeds %" PRIu64 "..%" PRIu64 "\n", name, first, last);
    return 1;
}
