// A bound is the target, unless the healthy members must first give up on the sick one. It then
// follows from the timeout in docs/internals/replication.md.
#include "tests/simulation/checks/check_gaps.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/param.h>

enum {
    TARGET_MS = 1000,
    ELECTION_MS = 1000, // a voter stands within 330 ms, and lets a rival go first for 500 ms
    LEADER_TARGET_MS = 2000 + ELECTION_MS,
    // A leader's disk counts as slow after 2 s of slow syncs, and the leader then has 1 s to
    // finish.
    SLOW_DISK_MS = 3000,
    // A leader on a slow line stays, so each write pays again. A timer waits for its own write, for
    // the cycle of firing that is under way, and for its own cycle (leader_firing.c).
    TIMER_WRITES = 3,
    // A worker's subscription may have the sick member as its coordinator.
    SILENT_LINK_MS = 2000, // the others give up on a silent coordinator
    BACKLOG_MS = 2000,     // a coordinator that has a backlog for so long gives way
    BEHIND_MS = 5000,      // so does one with a slow disk, at the latest after this time
    HAND_OVER_MS = 3000,   // its successor waits for its last checkpoint
};

static const double CROSSINGS_AIM = 1.5;

int64_t gap_bound_ms(enum probe_kind kind, struct hardship hardship)
{
    if (kind == PROBE_WORKER && hardship.has_outsiders) {
        return BACKLOG_MS + 2 * MAX(TARGET_MS, hardship.frame_ms) +
               (hardship.has_cut_outsider ? SILENT_LINK_MS : 0);
    }
    if (!probe_kind_needs_leader(kind) || !hardship.has_lost_leader) {
        return TARGET_MS + MAX(hardship.is_drawn ? hardship.frame_ms : 0,
                               hardship.has_lost_job ? SILENT_LINK_MS : 0);
    }
    // A far leader hears of its backlog behind one frame, and its resignation waits behind another.
    return LEADER_TARGET_MS * (hardship.has_cut_leader ? 2 : 1) + 2 * hardship.frame_ms;
}

static int64_t worker_bound_ms(enum condition condition)
{
    switch (condition) {
    case CONDITION_STOPPED:
    case CONDITION_FROZEN:
    case CONDITION_CUT_OFF:
        return SILENT_LINK_MS + TARGET_MS;
    case CONDITION_SLOW_SYNC:
        return BEHIND_MS + HAND_OVER_MS + 2 * TARGET_MS;
    case CONDITION_FETCH:
    case CONDITION_FETCH_LARGE:
    case CONDITION_SEND:
    case CONDITION_SEND_UNEVEN:
    case CONDITION_SEND_AFTER_CUT:
        return BACKLOG_MS + 2 * TARGET_MS; // its note and the first job each wait behind a frame
    case CONDITION_FULL:
    case CONDITION_FETCH_AFTER_STOP:
        return HAND_OVER_MS;
    case CONDITION_SLOW_LINE:
    case CONDITION_NEIGHBOUR: // see gap_bound_ms for these
    case CONDITION_HEAL:
    case CONDITION_UNEVEN:
    case CONDITION_RESTART:
    case CONDITION_DRAWN:
        break;
    }
    return TARGET_MS;
}

static int64_t bound_ms(struct sickness sickness, enum probe_kind kind)
{
    if (kind == PROBE_WORKER) {
        return worker_bound_ms(sickness.condition);
    }
    if (!probe_kind_needs_leader(kind) || sickness.role != ROLE_LEADER) {
        return TARGET_MS;
    }
    if (kind == PROBE_TIMER && sickness.condition == CONDITION_SLOW_LINE) {
        return (int64_t)TIMER_WRITES * LEADER_TARGET_MS;
    }
    return LEADER_TARGET_MS + (sickness.condition == CONDITION_SLOW_SYNC ? SLOW_DISK_MS : 0);
}

void findings_add(struct reason *findings, const char *format, ...)
{
    size_t length = strlen(findings->text);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(findings->text + length, sizeof findings->text - length, format, arguments);
    va_end(arguments);
}

void account_add(struct account *account, const char *format, ...)
{
    size_t length = strlen(account->text);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(account->text + length, sizeof account->text - length, format, arguments);
    va_end(arguments);
}

void gaps_check(struct gaps *gaps, struct sickness sickness, struct reason *findings)
{
    for (enum probe_kind kind = 0; kind < PROBES_MEASURED; kind++) {
        gaps->is_exceeded[kind] = gaps->ms[kind] > bound_ms(sickness, kind);
        if (gaps->is_exceeded[kind]) {
            findings_add(findings, " A %s takes %" PRId64 " ms.", probe_kind_name(kind),
                         gaps->ms[kind]);
        }
    }
}

void gap_table_add(struct gap_table *table, struct sickness sickness, const struct gaps *gaps)
{
    struct gaps *longest = &table->gaps[sickness.condition][sickness.role];
    table->seeds[sickness.condition][sickness.role]++;
    for (unsigned i = 0; i < PROBES_MEASURED; i++) {
        longest->ms[i] = MAX(longest->ms[i], gaps->ms[i]);
        longest->is_exceeded[i] |= gaps->is_exceeded[i];
    }
    longest->crossings = MAX(longest->crossings, gaps->crossings);
    table->crossing_seeds += gaps->crossings > 0;
    table->seeds_above_aim += gaps->crossings > CROSSINGS_AIM;
    table->crossings_sum += gaps->crossings;
}

static void print_row(const struct gap_table *table, struct sickness sickness)
{
    const struct gaps *gaps = &table->gaps[sickness.condition][sickness.role];
    printf("| %-16s | %-8s | %3" PRIu64 " |", condition_name(sickness.condition),
           role_name(sickness.role), table->seeds[sickness.condition][sickness.role]);
    for (enum probe_kind kind = 0; kind < PROBES_MEASURED; kind++) {
        printf(" %5.2f%c|", (double)gaps->ms[kind] / 1000, gaps->is_exceeded[kind] ? '!' : ' ');
    }
    if (gaps->crossings > 0) {
        printf(" %4.2f |\n", gaps->crossings);
    } else {
        printf("      |\n");
    }
}

void gap_table_print(const struct gap_table *table)
{
    printf("The longest gaps at the healthy members, in seconds. ! exceeds its bound.\n\n"
           "| condition | role | seeds |");
    for (unsigned i = 0; i < PROBES_MEASURED; i++) {
        printf(" %s |", probe_kind_name(i));
    }
    printf(" crossings |\n|---|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|\n");
    for (unsigned condition = 0; condition < CONDITIONS_COUNT; condition++) {
        for (unsigned role = 0; role < ROLES_COUNT; role++) {
            if (table->seeds[condition][role] > 0) {
                print_row(table, (struct sickness){condition, role});
            }
        }
    }
    if (table->crossing_seeds > 0) {
        printf("\nA backlog crosses a shared line %.2f times on average, and more than %.1f times "
               "in %" PRIu64 " of %" PRIu64 " seeds.\n",
               table->crossings_sum / (double)table->crossing_seeds, CROSSINGS_AIM,
               table->seeds_above_aim, table->crossing_seeds);
    }
    printf("\n");
}
