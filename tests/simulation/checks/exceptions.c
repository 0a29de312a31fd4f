// Counts the seeds that need each exception.
#include "tests/simulation/checks/exceptions.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "tests/simulation/harness/world.h"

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
    [EXCEPTION_CAUSE_GIVEN_UP] = "CAUSE_GIVEN_UP",
    [EXCEPTION_CAUSE_ONLY_RELAYED] = "CAUSE_ONLY_RELAYED",
    [EXCEPTION_CAUSE_CUT_OFF] = "CAUSE_CUT_OFF",
    [EXCEPTION_CAUSE_SET_ASIDE] = "CAUSE_SET_ASIDE",
    [EXCEPTION_EFFECT_STORED_AGAIN] = "EFFECT_STORED_AGAIN",
    [EXCEPTION_TIMER_ENDED_IN_LOSS] = "TIMER_ENDED_IN_LOSS",
    [EXCEPTION_TAG_LOST] = "TAG_LOST",
    [EXCEPTION_TAG_AT_NEWCOMER] = "TAG_AT_NEWCOMER",
    [EXCEPTION_RECEIPT_UNKNOWN] = "RECEIPT_UNKNOWN",
    [EXCEPTION_NOTICE_POLICY] = "NOTICE_POLICY",
    [EXCEPTION_NOTICE_RM_BOUND] = "NOTICE_RM_BOUND",
    [EXCEPTION_NOTICE_TRIM_END] = "NOTICE_TRIM_END",
    [EXCEPTION_NOTICE_TTL_SUMMARY] = "NOTICE_TTL_SUMMARY",
    [EXCEPTION_NOTICE_RM_UNCOUNTED] = "NOTICE_RM_UNCOUNTED",
    [EXCEPTION_NOTICE_RM_AT_HOLES] = "NOTICE_RM_AT_HOLES",
    [EXCEPTION_NOTICE_RANGE_SKIPPED] = "NOTICE_RANGE_SKIPPED",
    [EXCEPTION_NOTICE_HOLES_AWAITED] = "NOTICE_HOLES_AWAITED",
    [EXCEPTION_NOTICE_TWO_WRITERS] = "NOTICE_TWO_WRITERS",
    [EXCEPTION_NOTICE_POSITION_REPEATED] = "NOTICE_POSITION_REPEATED",
    [EXCEPTION_NOTICE_SOME_SOURCES] = "NOTICE_SOME_SOURCES",
    [EXCEPTION_NOTICE_AFTER_WAIT] = "NOTICE_AFTER_WAIT",
    [EXCEPTION_NOTICE_POSTPONED] = "NOTICE_POSTPONED",
    [EXCEPTION_GROUP_CHECKPOINT_LATE] = "GROUP_CHECKPOINT_LATE",
    [EXCEPTION_GROUP_AT_HOLES] = "GROUP_AT_HOLES",
};

void exception_note(struct world *world, enum exception exception)
{
    assert(exception < EXCEPTIONS_COUNT);
    world->exceptions |= (uint64_t)1 << exception;
}

void exception_end_run(struct world *world, enum exception exception)
{
    if (!world->violation.check) {
        exception_note(world, exception);
        world->violation = (struct violation){.check = NAMES[exception], .is_excused = true};
    }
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
