// Situations that few runs would reach by chance. Each run notes which of them occurred, and a
// series of runs fails if one of them is too rare.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "tests/simulation/harness/options.h"

enum rare {
    RARE_LEADER_CHANGED,
    RARE_SLOT_PROPOSED_AGAIN,
    RARE_RIVAL_SLOTS,
    RARE_OLD_BALLOT_REFUSED,
    RARE_VOTER_ADDED,
    RARE_VOTER_DROPPED,
    RARE_VOTER_REPLACED,
    RARE_CRASH_AFTER_VOTE,
    RARE_CRASH_AFTER_ANSWER,
    RARE_UNKNOWN_STORED,
    RARE_UNKNOWN_NOT_STORED,
    RARE_RETRY_REPEATED,
    RARE_TRANSACTION_UNANSWERED,
    RARE_TRANSACTION_REPEATED,
    RARE_TRANSACTION_LARGE,
    RARE_SERIES_SEALED,
    RARE_SERIES_CONTINUED,
    RARE_TAIL_CUT,
    RARE_REDIS_UNKNOWN,
    RARE_REDIS_REFUSED,
    RARE_REDIS_WOKEN,
    RARE_REDIS_CLAIMED,
    RARE_REDIS_DELIVERED_AGAIN,
    RARE_REDIS_ACK_SAVED,
    RARE_HTTP_UNKNOWN,
    RARE_HTTP_REFUSED,
    RARE_READ_AT_FORMER_LEADER,
    RARE_READ_AT_LAGGING_NODE,
    RARE_READ_AFTER_RESTART,
    RARE_CRASH_AFTER_PROMISE,
    RARE_TORN_LOG,
    RARE_SERIES_DAMAGED,
    RARE_LEADER_CLOCK_WRONG,
    RARE_ONE_DISK_SLOW,
    RARE_ALL_DISKS_SLOW,
    RARE_FULL_FOR_MINUTES,
    RARE_SERIES_FORKED,
    RARE_LAST_MEMBER,
    // The checks are weaker in runs with this situation, so it must not be frequent.
    RARE_LOSS_EXCUSED,
    // These occur only in runs that forget.
    RARE_THIN_RECEIVED,
    RARE_RANGE_RECEIVED,
    RARE_RANGE_CUT,
    RARE_THIN_REPAIR,
    RARE_HOLE_BEFORE_REMOVAL,
    RARE_START_WITH_PENDING,
    RARE_STUB_DROPPED,
    RARE_INDEX_SWAPPED,
    RARE_REMOVAL_SWEPT,
    RARE_GAP_STORED,
    RARE_STORED_GAP_SWEPT,
    RARE_CHECKPOINT_SWEPT,
    RARE_CHANGE_SWEPT,
    RARE_PARKED_COPY_ERASED,
    RARE_GONE_PASSED,
    RARE_TOLD_CERTAINLY,
    RARE_TOLD_MAYBE,
    RARE_GROUP_TOLD,
    RARE_LISTS_SUMMARISED,
    RARE_NAME_EMPTIED,
    RARE_ERASED_NOW,
    RARE_TREE_REMOVED,
    RARE_TTL_ENDED,
    RARE_FINISHED_REMOVED,
    RARE_TRIMMED,
    RARE_TRANSACTION_TRIMMED,
    RARE_REDIS_TRIMMED,
    RARE_REDIS_GAP_READ,
    RARE_HTTP_RESUMED,
    RARE_HTTP_GONE,
    RARE_HTTP_GAP_BACKWARDS,
    RARE_HTTP_LEASED,
    RARE_LATEST_CHANGED,
    RARE_KEEPER_CLOCK_AHEAD,
    RARE_BACKUP_WITH_HOLES,
    RARE_FULL_DISK_FREED,
    RARE_CHUNK_VANISHED,
    RARE_RANGE_GIVEN_UP,
    RARE_LOST_RANGE_RECEIVED,
    RARE_FORCED_LEFTOVERS,
    RARE_BACKUP_AHEAD,
    RARE_LEFTOVER_REMOVED,
    // The rest occurs only in runs with timers.
    RARE_TIMER_FIRED,
    RARE_TIMER_CANCELLED,
    RARE_CANCEL_TOO_LATE,
    RARE_TIMER_REPEATED,
    RARE_TIMER_KEY_TAKEN,
    RARE_TIMER_ERASED,
    RARE_TIMER_SWEPT,
    RARE_TIMER_NOTE_SWEPT,
    RARE_COUNT,
};

// The situations that have occurred in one run.
struct rare_set {
    bool has[RARE_COUNT];
};

// Zero-initialised is empty.
struct rare_counts {
    uint64_t seeds;
    uint64_t seeds_with[RARE_COUNT];
};

void rare_counts_add(struct rare_counts *counts, const struct rare_set *seen);

// Prints the share of each situation of this kind of run. Returns false if one is too rare, or an
// excuse too frequent.
bool rare_counts_report(const struct rare_counts *counts, enum run_kind kind);
