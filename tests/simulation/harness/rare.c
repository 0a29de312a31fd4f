// The names of the situations, and the limits of their shares.
#include "tests/simulation/harness/rare.h"

#include <stdio.h>

enum { PERCENT_MIN = 1, EXCUSED_PERCENT_MAX = 15 };

static const char *const NAMES[RARE_COUNT] = {
    [RARE_LEADER_CHANGED] = "another node becomes the leader",
    [RARE_SLOT_PROPOSED_AGAIN] = "a slot is proposed again",
    [RARE_RIVAL_SLOTS] = "two different slots are proposed for one head",
    [RARE_OLD_BALLOT_REFUSED] = "a voter refuses the round of a former leader",
    [RARE_VOTER_ADDED] = "a voter is added",
    [RARE_VOTER_DROPPED] = "a voter is dropped",
    [RARE_VOTER_REPLACED] = "a voter is replaced by a new incarnation",
    [RARE_CRASH_AFTER_VOTE] = "a node crashes right after its vote",
    [RARE_CRASH_AFTER_ANSWER] = "a node crashes right after its answer to a client",
    [RARE_UNKNOWN_STORED] = "the answer is \"unknown\", and the events are stored",
    [RARE_UNKNOWN_NOT_STORED] = "the answer is \"unknown\", and nothing is stored",
    [RARE_RETRY_REPEATED] = "a retry finds the events of an attempt without an answer",
    [RARE_TRANSACTION_UNANSWERED] = "a transaction is stored, and its client does not know that",
    [RARE_TRANSACTION_REPEATED] = "a retry finds such a transaction by its key",
    [RARE_TRANSACTION_LARGE] = "a transaction of three or more chunks is stored",
    [RARE_SERIES_SEALED] = "a series is sealed",
    [RARE_SERIES_CONTINUED] = "a new series continues a sealed one",
    [RARE_TAIL_CUT] = "a seal cuts off slots that no majority held",
    [RARE_REDIS_UNKNOWN] = "an XADD is answered with UNKNOWN",
    [RARE_REDIS_REFUSED] = "an XADD is refused",
    [RARE_REDIS_WOKEN] = "a blocking XREAD gets a new entry",
    [RARE_REDIS_CLAIMED] = "a Redis worker gets a pending entry",
    [RARE_REDIS_DELIVERED_AGAIN] = "another coordinator repeats an entry for a Redis worker",
    [RARE_REDIS_ACK_SAVED] = "all nodes get the checkpoint after an XACK",
    [RARE_READ_AT_FORMER_LEADER] = "a former leader gets a read after its successor has answered",
    [RARE_READ_AT_LAGGING_NODE] = "a node that lacks an acknowledged event gets a read",
    [RARE_READ_AFTER_RESTART] = "a node gets a read right after its start",
    [RARE_CRASH_AFTER_PROMISE] = "a voter restarts right after its promise to a candidate",
    [RARE_TORN_LOG] = "a voter drops the torn end of its log",
    [RARE_SERIES_DAMAGED] = "a chunk of a series is damaged",
    [RARE_LEADER_CLOCK_WRONG] = "the leader's clock is wrong by years",
    [RARE_ONE_DISK_SLOW] = "the syncs of one node take seconds",
    [RARE_ALL_DISKS_SLOW] = "the syncs of all nodes take seconds",
    [RARE_FULL_FOR_MINUTES] = "a disk is full for minutes",
    [RARE_SERIES_FORKED] = "a reverted voter forks the series",
    [RARE_LAST_MEMBER] = "a cluster goes on with --last-member",
    [RARE_HTTP_UNKNOWN] = "a numbered POST is answered with 520",
    [RARE_HTTP_REFUSED] = "a numbered POST is answered with 503",
    [RARE_LOSS_EXCUSED] = "excused: a majority of the voters lost their disks, and events",
    [RARE_THIN_RECEIVED] = "a node receives a thin chunk",
    [RARE_RANGE_RECEIVED] = "a node receives an empty range of several chunks",
    [RARE_RANGE_CUT] = "an empty range is cut at the head of its receiver",
    [RARE_THIN_REPAIR] = "a damaged chunk is repaired from a copy with holes",
    [RARE_HOLE_BEFORE_REMOVAL] = "a hole arrives before its removal",
    [RARE_START_WITH_PENDING] = "a node starts with pending removals",
    [RARE_STUB_DROPPED] = "a numbered or keyed event leaves no stub",
    [RARE_INDEX_SWAPPED] = "a second index replaces the first",
    [RARE_REMOVAL_SWEPT] = "a superseded removal is swept",
    [RARE_GAP_STORED] = "a gap gets a removal of its own",
    [RARE_STORED_GAP_SWEPT] = "a stored gap is covered and swept",
    [RARE_CHECKPOINT_SWEPT] = "a superseded checkpoint is swept",
    [RARE_CHANGE_SWEPT] = "a superseded creation or reset is swept",
    [RARE_PARKED_COPY_ERASED] = "a parked copy is erased",
    [RARE_GONE_PASSED] = "a consumer passes a removed event after a notice",
    [RARE_TOLD_CERTAINLY] = "a reader is told that events are gone",
    [RARE_TOLD_MAYBE] = "a removal tells a reader that events may be gone",
    [RARE_GROUP_TOLD] = "a durable subscription tells a consumer of removed events",
    [RARE_LISTS_SUMMARISED] = "a summary replaces lists of expired namespaces",
    [RARE_NAME_EMPTIED] = "the index marks an emptied namespace",
    [RARE_ERASED_NOW] = "an erasure is awaited and checked",
    [RARE_TREE_REMOVED] = "a tree is removed",
    [RARE_TTL_ENDED] = "a time to live ends",
    [RARE_FINISHED_REMOVED] = "a policy removes a finished job",
    [RARE_TRIMMED] = "the leader trims or deletes an event",
    [RARE_TRANSACTION_TRIMMED] = "a transaction trims an event",
    [RARE_REDIS_TRIMMED] = "XDEL or XTRIM removes an entry",
    [RARE_REDIS_GAP_READ] = "a Redis client reads across a gap",
    [RARE_HTTP_RESUMED] = "an event stream resumes with Last-Event-ID",
    [RARE_HTTP_GONE] = "an HTTP reader gets a notice of removed events",
    [RARE_HTTP_GAP_BACKWARDS] = "an HTTP reader pages backwards across a gap",
    [RARE_HTTP_LEASED] = "an HTTP worker gets an event",
    [RARE_LATEST_CHANGED] = "a view continues from its cursor, and gets a new value",
    [RARE_KEEPER_CLOCK_AHEAD] = "a keeper whose clock is ahead removes events",
    [RARE_BACKUP_WITH_HOLES] = "a backup has holes",
    [RARE_FULL_DISK_FREED] = "a full node frees itself",
    [RARE_CHUNK_VANISHED] = "a chunk vanishes from a disk",
    [RARE_RANGE_GIVEN_UP] = "every copy of a chunk is damaged, and given up",
    [RARE_LOST_RANGE_RECEIVED] = "a node lacks such a chunk, and must pass its range",
    [RARE_FORCED_LEFTOVERS] = "a forced retirement leaves events after a seal",
    [RARE_BACKUP_AHEAD] = "a backup is ahead of its cluster",
    [RARE_LEFTOVER_REMOVED] = "an event after a seal is removed, and not stored again",
    [RARE_TIMER_FIRED] = "a timer fires",
    [RARE_TIMER_CANCELLED] = "a cancel comes in time",
    [RARE_CANCEL_TOO_LATE] = "a cancel comes after the firing",
    [RARE_TIMER_REPEATED] = "a retry finds a timer by its key",
    [RARE_TIMER_KEY_TAKEN] = "the key of a timer is a conflict",
    [RARE_TIMER_ERASED] = "a waiting timer is erased",
    [RARE_TIMER_SWEPT] = "a fired or cancelled timer is swept",
    [RARE_TIMER_NOTE_SWEPT] = "a CANCEL or FIRED is swept",
};

void rare_counts_add(struct rare_counts *counts, const struct rare_set *seen)
{
    counts->seeds++;
    for (unsigned i = 0; i < RARE_COUNT; i++) {
        counts->seeds_with[i] += seen->has[i];
    }
}

bool rare_counts_report(const struct rare_counts *counts, enum run_kind kind)
{
    bool is_well = true;
    const unsigned firsts[] = {0, RARE_LOSS_EXCUSED + 1, RARE_TIMER_FIRED, RARE_COUNT};
    unsigned group = kind == RUN_TIMERS ? 2 : kind == RUN_FORGETTING ? 1 : 0;
    for (unsigned i = firsts[group]; i < firsts[group + 1]; i++) {
        double percent = 100.0 * (double)counts->seeds_with[i] / (double)counts->seeds;
        const char *fault = "";
        if (i != RARE_LOSS_EXCUSED && percent < PERCENT_MIN) {
            fault = ": TOO RARE";
        } else if (i == RARE_LOSS_EXCUSED && percent > EXCUSED_PERCENT_MAX) {
            fault = ": TOO FREQUENT";
        }
        printf("%5.1f %% of the seeds: %s%s\n", percent, NAMES[i], fault);
        is_well &= fault[0] == '\0';
    }
    return is_well;
}
