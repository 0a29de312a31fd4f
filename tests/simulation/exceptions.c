// Counts the seeds that need each exception.
#include "tests/simulation/exceptions.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "tests/simulation/world.h"

static_assert(EXCEPTIONS_COUNT <= 64, "a run has one bit for each exception");

static const char *const NAMES[EXCEPTIONS_COUNT] = {
    [EXCEPTION_ALL_COPIES_LOST] = "ALL_COPIES_LOST",
    [EXCEPTION_MAJORITY_LOST] = "MAJORITY_LOST",
    [EXCEPTION_READ_CUT_OFF] = "READ_CUT_OFF",
    [EXCEPTION_VOTER_REVERTED] = "VOTER_REVERTED",
    [EXCEPTION_STORED_APART] = "STORED_APART",
    [EXCEPTION_PRODUCE_CUT] = "PRODUCE_CUT",
    [EXCEPTION_REMOVAL_LOST] = "REMOVAL_LOST",
    [EXCEPTION_REMOVAL_SEALED_OFF] = "REMOVAL_SEALED_OFF",
    [EXCEPTION_REMOVAL_POSTPONED] = "REMOVAL_POSTPONED",
    [EXCEPTION_SEAL_UNKNOWN] = "SEAL_UNKNOWN",
    [EXCEPTION_CLOCK_AHEAD] = "CLOCK_AHEAD",
    [EXCEPTION_ALL_COPIES_DAMAGED] = "ALL_COPIES_DAMAGED",
};

void exception_note(struct world *world, enum exception exception)
{
    assert(exception < EXCEPTIONS_COUNT);
    world->exceptions |= (uint64_t)1 << exception;
}

void exception_counts_add(struct exception_counts *counts, uint64_t used)
{
    counts->seeds++;
    for (unsigned i = 0; i < EXCEPTIONS_COUNT; i++) {
        counts->seeds_with[i] += used >> i & 1;
    }
}

void exception_counts_print(const struct exception_counts *counts)
{
    for (unsigned i = 0; i < EXCEPTIONS_COUNT; i++) {
        if (counts->seeds_with[i] > 0) {
            printf("exception %s: %" PRIu64 " of %" PRIu64 " seeds\n", NAMES[i],
                   counts->seeds_with[i], counts->seeds);
        }
    }
}
