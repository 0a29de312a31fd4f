// The plan of a run with sites: where the members stand, their lines, who imports, and what fails
// meanwhile. It depends only on the options, so a seed keeps its layout when the server changes.
// Members are named by seats, which the run gives to machines. Sets of seats have a bit for each.
#pragma once

#include "tests/simulation/checks/check_gaps.h"

enum {
    SEATS_MAX = 8,
    CUTS_MAX = 2,
    RESTARTS_MAX = 2,
    KBIT_UNLIMITED = 10000000,
};

// Between two seats, the same in both directions.
struct layout_line {
    uint32_t kbit; // a second; 0: the seats never reach each other
    uint32_t delay_ms;
    bool is_shared; // with all other seats of the two sites
};

// Packets are dropped between one side and the others. Times count from the start of the imports.
struct layout_cut {
    unsigned side;
    int64_t from_ms;
    int64_t until_ms[SEATS_MAX][SEATS_MAX]; // 0: this line stays up
    int64_t healed_ms;                      // the latest of them
};

enum stop_kind { STOP_CLEAN, STOP_CRASH, STOP_POWER_LOSS };

struct layout_restart {
    unsigned seat;
    enum stop_kind kind;
    int64_t at_ms;
    int64_t down_ms;
};

struct layout {
    unsigned seats_count;
    unsigned sites[SEATS_MAX]; // by seat, ascending
    struct layout_line lines[SEATS_MAX][SEATS_MAX];
    unsigned importers;
    uint32_t import_bytes[SEATS_MAX];
    uint32_t produce_bytes;
    unsigned near;      // the well-connected majority; 0: there is none
    unsigned leader;    // its seat at the start
    unsigned far_kinds; // of the probes at the other seats, a bit for each
    struct layout_cut cuts[CUTS_MAX];
    unsigned cuts_count;
    struct layout_restart restarts[RESTARTS_MAX]; // of different seats
    unsigned restarts_count;
};

static inline bool seats_have(unsigned seats, unsigned seat)
{
    return seats >> seat & 1;
}

static inline unsigned seats_count(unsigned seats)
{
    return (unsigned)__builtin_popcount(seats);
}

static inline unsigned layout_all(const struct layout *layout)
{
    return (1u << layout->seats_count) - 1;
}

static inline bool layout_is_majority(const struct layout *layout, unsigned seats)
{
    return 2 * seats_count(seats) > layout->seats_count;
}

void layout_draw(const struct options *options, struct layout *layout_out);

// Returns the seats of this seat's site.
unsigned layout_site_of(const struct layout *layout, unsigned seat);

// Returns the lowest rate that a connection between these seats gets while all members fetch.
uint32_t layout_slowest_kbit(const struct layout *layout, unsigned seats);

// --- layout_account.c

// `machines` has the machine of each seat, and `start_ms` is the virtual time of the imports.
void layout_describe(const struct layout *layout, const unsigned machines[SEATS_MAX],
                     int64_t start_ms, struct account *account);
