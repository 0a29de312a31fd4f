// The cases in which a checker accepts a broken promise, because no system could keep it. Each has
// a row in docs/internals/simulation.md, and docs/consistency.md or docs/recovery.md names it.
// Those of notices are in docs/retention.md instead.
#pragma once

#include <stdint.h>

struct world;

enum exception {
    EXCEPTION_ALL_COPIES_LOST,
    EXCEPTION_MAJORITY_LOST,
    EXCEPTION_READ_CUT_OFF,
    EXCEPTION_VOTER_REVERTED,
    EXCEPTION_STORED_APART,
    EXCEPTION_PRODUCE_CUT,
    EXCEPTION_REMOVAL_LOST,
    EXCEPTION_REMOVAL_SEALED_OFF,
    EXCEPTION_REMOVAL_POSTPONED,
    EXCEPTION_SEAL_UNKNOWN,
    EXCEPTION_CLOCK_AHEAD,
    EXCEPTION_ALL_COPIES_DAMAGED,
    EXCEPTION_CAUSE_GIVEN_UP,
    EXCEPTION_CAUSE_ONLY_RELAYED,
    EXCEPTION_CAUSE_CUT_OFF,
    EXCEPTION_CAUSE_SET_ASIDE,
    EXCEPTION_EFFECT_STORED_AGAIN,
    EXCEPTION_TIMER_ENDED_IN_LOSS,
    EXCEPTION_TAG_LOST,
    EXCEPTION_TAG_AT_NEWCOMER,
    EXCEPTION_RECEIPT_UNKNOWN,
    // Needless notices to readers. If several explain a notice, the earlier ones are counted.
    EXCEPTION_NOTICE_POLICY,
    EXCEPTION_NOTICE_RM_BOUND,
    EXCEPTION_NOTICE_TRIM_END,
    EXCEPTION_NOTICE_TTL_SUMMARY,
    EXCEPTION_NOTICE_RM_UNCOUNTED,
    EXCEPTION_NOTICE_RM_AT_HOLES,
    EXCEPTION_NOTICE_RANGE_SKIPPED,
    EXCEPTION_NOTICE_HOLES_AWAITED,
    EXCEPTION_NOTICE_TWO_WRITERS,
    EXCEPTION_NOTICE_POSITION_REPEATED,
    EXCEPTION_NOTICE_SOME_SOURCES,
    EXCEPTION_NOTICE_AFTER_WAIT,
    EXCEPTION_NOTICE_POSTPONED,
    // Needless notices to the consumers of durable subscriptions.
    EXCEPTION_GROUP_CHECKPOINT_LATE,
    EXCEPTION_GROUP_AT_HOLES,
    EXCEPTIONS_COUNT,
};

// A checker calls this where it would report a violation but for the exception.
void exception_note(struct world *world, enum exception exception);

// The same if the history cannot describe the rest of the run, which therefore ends.
void exception_end_run(struct world *world, enum exception exception);

// Zero-initialised is empty.
struct exception_counts {
    uint64_t seeds;
    uint64_t seeds_with[EXCEPTIONS_COUNT];
};

// `used` has a bit for each exception of one run.
void exception_counts_add(struct exception_counts *counts, uint64_t used);

// Prints the number of seeds for each exception that was used.
void exception_counts_print(const struct exception_counts *counts);
