// The longest times that clients of the healthy members wait while one member is sick, and their
// bounds. No bound depends on the size of a backlog, or on how long the condition lasts.
#pragma once

#include "tests/simulation/clients/probe.h"

struct gaps {
    int64_t ms[PROBES_MEASURED];
    bool is_exceeded[PROBES_MEASURED];
    double crossings; // of a shared line by the backlogs; 0: they cross none
};

// What a well-connected majority had to bear during one gap.
struct hardship {
    bool has_lost_leader;  // the leader was not one of them at some time
    bool has_cut_leader;   // it was also cut off or stopped, which is a second fault
    bool has_outsiders;    // so a coordinator may be far or absent
    bool has_cut_outsider; // one of them was also cut off or stopped, which is a second fault
    bool has_lost_job;     // a member had relayed a job whose writer was then cut off
    bool is_drawn;         // the target holds for the recipes; slower lines may cost a frame more
    int64_t frame_ms;      // for which a message of a far member may wait behind a backlog's frame
};

int64_t gap_bound_ms(enum probe_kind kind, struct hardship hardship);

// Beside one sick member: marks each gap that exceeds its bound, and appends a sentence about it.
void gaps_check(struct gaps *gaps, struct sickness sickness, struct reason *findings);

// The longest gaps of many seeds. Zero-initialised is empty.
struct gap_table {
    struct gaps gaps[CONDITIONS_COUNT][ROLES_COUNT];
    uint64_t seeds[CONDITIONS_COUNT][ROLES_COUNT];
    uint64_t crossing_seeds;
    uint64_t seeds_above_aim; // of these
    double crossings_sum;
};

void gap_table_add(struct gap_table *table, struct sickness sickness, const struct gaps *gaps);
void gap_table_print(const struct gap_table *table);

// Lines of text that describe a layout, and what happened in it. Zero-initialised is empty.
struct account {
    char text[3000];
};

// Appends to the account, as far as it fits.
void account_add(struct account *account, const char *format, ...) PRINTF_LIKE(2, 3);

// Appends a sentence to the findings, as far as it fits.
void findings_add(struct reason *findings, const char *format, ...) PRINTF_LIKE(2, 3);
