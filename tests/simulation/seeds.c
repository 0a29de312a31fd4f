// A seed counts only if it passes without the bug: else it would find everything.
#include "tests/simulation/seeds.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/simulation/memory.h"
#include "tests/simulation/plants.h"
#include "tests/simulation/run.h"

enum { RUNS_MAX = 2400 };

// Where the ordinary runs (0) find nothing, small clusters may: more happens to each node there.
static const unsigned SIZES[] = {0, 3, 2, 1};

static enum run_kind kind_for(enum planted plant)
{
    if (plant == PLANTED_NACK_ACKNOWLEDGES) {
        return RUN_PLAIN; // few short runs have workers
    }
    if (plant == PLANTED_HANDOVER_UNAWAITED) {
        return RUN_DIALOGUE;
    }
    if (plant > PLANTED_FENCED_VOTES || plant == PLANTED_LEFTOVERS_STAY) {
        return RUN_FORGETTING;
    }
    bool is_of_series = plant >= PLANTED_VOTE_BEFORE_SYNC && plant <= PLANTED_FENCED_VOTES;
    return is_of_series || plant == PLANTED_ANSWER_BEFORE_RECORD ? RUN_NUMBERED : RUN_PLAIN;
}

static struct run_result run(enum planted plant, uint64_t seed, unsigned nodes, enum run_kind kind)
{
    struct options options;
    struct run_result result;
    options_from_seed(&options, seed, nodes, kind);
    planted = plant;
    run_seed_apart(&options, &result);
    planted = PLANTED_NONE;
    return result;
}

static bool print_if_found(enum planted plant, uint64_t seed, unsigned nodes)
{
    struct run_result with = run(plant, seed, nodes, kind_for(plant));
    if (!with.is_violated || run(PLANTED_NONE, seed, nodes, kind_for(plant)).is_violated) {
        return false;
    }
    printf("found by the check \"%s\": --plant %s%s --seed %" PRIu64, with.check, plant_name(plant),
           run_kind_option(kind_for(plant)), seed);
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

enum control { CONTROL_UNKNOWN, CONTROL_PASSES, CONTROL_FAILS };

// `controls` remembers for each seed how it ends without a bug.
static uint64_t count_finds(enum planted plant, uint64_t first, uint64_t last, unsigned nodes,
                            enum control *controls)
{
    uint64_t finds = 0;
    uint64_t earliest = 0;
    for (uint64_t seed = first; seed <= last; seed++) {
        enum control *control = &controls[seed - first];
        if (!run(plant, seed, nodes, kind_for(plant)).is_violated) {
            continue;
        }
        if (*control == CONTROL_UNKNOWN) {
            bool fails = run(PLANTED_NONE, seed, nodes, kind_for(plant)).is_violated;
            *control = fails ? CONTROL_FAILS : CONTROL_PASSES;
        }
        if (*control == CONTROL_PASSES && finds++ == 0) {
            earliest = seed;
        }
    }
    printf("%-26s %4" PRIu64 " of %" PRIu64 " seeds", plant_name(plant), finds, last - first + 1);
    if (finds > 0) {
        printf(", first %" PRIu64, earliest);
    }
    printf("\n");
    return finds;
}

int seeds_print_rates(uint64_t first, uint64_t last, unsigned nodes, enum run_kind kind)
{
    enum planted from =
        kind == RUN_FORGETTING ? PLANTED_FENCED_VOTES + 1 : PLANTED_VOTE_BEFORE_SYNC;
    enum planted to = kind == RUN_FORGETTING ? PLANTED_COUNT - 1 : PLANTED_FENCED_VOTES;
    if (planted != PLANTED_NONE) {
        from = to = planted;
    }
    enum control *controls = memory_new(last - first + 1, sizeof *controls);
    bool are_found = true;
    for (enum planted plant = from; plant <= to; plant++) {
        are_found &= count_finds(plant, first, last, nodes, controls) > 0;
    }
    free(controls);
    return are_found ? 0 : 1;
}
