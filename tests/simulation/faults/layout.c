// The recipes and the drawn layouts differ only in their lines, importers and faults. The
// well-connected majority and the size of each backlog follow from the lines.
#include "tests/simulation/faults/layout.h"

#include <assert.h>
#include <sys/param.h>

#include "proto/base/limits.h"

enum {
    RECIPE_KBIT = 8000,
    LAN_KBIT = 100000,
    IMPORT_KBIT = 80000, // see PROBE_IMPORT
    NEAR_DELAY_MS_MAX = 10,
    NEAR_RATE_FACTOR = 3, // a well-connected member gets backlogs so much faster than they arrive
    BACKLOG_MS_MIN = 9000,
    BACKLOG_MS_MAX = 13000,
    IMPORT_BYTES_MAX = 12 * MIB,
    UNHINDERED_IMPORT_BYTES = 4 * MIB,
    FAULTS_FROM_MS = 1000,
    FAULTS_UNTIL_MS = 4000, // so that much of the backlog is left afterwards
    KINDS_PLAIN = 1 << PROBE_PLAIN,
    KINDS_NUMBERED =
        1 << PROBE_NUMBERED | 1 << PROBE_BARRIER | 1 << PROBE_VERSION | 1 << PROBE_TIMER,
    KINDS_WORKER = 1 << PROBE_WORKER,
};

static unsigned between(struct random *random, unsigned low, unsigned high)
{
    return low + (unsigned)random_below(random, high - low + 1);
}

static bool chance(struct random *random, unsigned percent)
{
    return random_below(random, 100) < percent;
}

static unsigned any_seat(struct random *random, unsigned seats)
{
    assert(seats != 0);
    for (uint64_t skipped = random_below(random, seats_count(seats)); skipped > 0; skipped--) {
        seats &= seats - 1;
    }
    return (unsigned)__builtin_ctz(seats);
}

static unsigned seats_of_site(const struct layout *layout, unsigned site)
{
    unsigned seats = 0;
    for (unsigned seat = 0; seat < layout->seats_count; seat++) {
        seats |= (unsigned)(layout->sites[seat] == site) << seat;
    }
    return seats;
}

unsigned layout_site_of(const struct layout *layout, unsigned seat)
{
    return seats_of_site(layout, layout->sites[seat]);
}

// --- What follows from the lines -----------------------------------------------------------------

uint32_t layout_slowest_kbit(const struct layout *layout, unsigned seats)
{
    uint32_t kbit = KBIT_UNLIMITED;
    for (unsigned a = 0; a < layout->seats_count; a++) {
        for (unsigned b = 0; seats_have(seats, a) && b < layout->seats_count; b++) {
            const struct layout_line *line = &layout->lines[a][b];
            if (a != b && seats_have(seats, b) && line->kbit > 0) {
                unsigned sharers = line->is_shared ? seats_count(layout_site_of(layout, b)) : 1;
                kbit = MIN(kbit, line->kbit / sharers);
            }
        }
    }
    return kbit;
}

static bool is_well_connected(const struct layout *layout, unsigned seats)
{
    uint32_t inflow_kbit = 0;
    for (unsigned a = 0; a < layout->seats_count; a++) {
        for (unsigned b = 0; seats_have(seats, a) && b < layout->seats_count; b++) {
            const struct layout_line *line = &layout->lines[a][b];
            if (!seats_have(seats, b)) {
                inflow_kbit = MAX(inflow_kbit, MIN(line->kbit, IMPORT_KBIT));
            } else if (a != b && (line->kbit == 0 || line->delay_ms > NEAR_DELAY_MS_MAX)) {
                return false;
            }
        }
    }
    uint32_t arrival_kbit = seats_count(layout->importers & seats) * IMPORT_KBIT +
                            seats_count(layout->importers & ~seats) * inflow_kbit;
    return layout_slowest_kbit(layout, seats) >= NEAR_RATE_FACTOR * arrival_kbit;
}

static unsigned find_near(const struct layout *layout)
{
    unsigned near = 0;
    for (unsigned seats = 1; seats <= layout_all(layout); seats++) {
        if (layout_is_majority(layout, seats) && seats_count(seats) > seats_count(near) &&
            is_well_connected(layout, seats)) {
            near = seats;
        }
    }
    return near;
}

// Returns the rate at which this seat's events reach the last member, over the best routes.
static uint32_t spread_kbit(const struct layout *layout, unsigned from)
{
    uint32_t reached_kbit[SEATS_MAX] = {0};
    uint32_t kbit = KBIT_UNLIMITED;
    reached_kbit[from] = KBIT_UNLIMITED;
    for (unsigned hop = 1; hop < layout->seats_count; hop++) {
        for (unsigned a = 0; a < layout->seats_count; a++) {
            for (unsigned b = 0; b < layout->seats_count; b++) {
                uint32_t over_kbit = MIN(reached_kbit[a], layout->lines[a][b].kbit);
                reached_kbit[b] = MAX(reached_kbit[b], over_kbit);
            }
        }
    }
    for (unsigned seat = 0; seat < layout->seats_count; seat++) {
        kbit = MIN(kbit, reached_kbit[seat]);
    }
    assert(kbit > 0);
    return kbit;
}

// The importers of one site share its backlog.
static void size_imports(struct layout *layout, struct random *random)
{
    uint64_t backlog_ms = between(random, BACKLOG_MS_MIN, BACKLOG_MS_MAX);
    for (unsigned seat = 0; seat < layout->seats_count; seat++) {
        if (!seats_have(layout->importers, seat)) {
            continue;
        }
        uint32_t kbit = spread_kbit(layout, seat);
        uint64_t bytes = kbit >= IMPORT_KBIT ? UNHINDERED_IMPORT_BYTES
                                             : MIN(backlog_ms * kbit / 8, IMPORT_BYTES_MAX);
        bytes /= seats_count(layout->importers & layout_site_of(layout, seat));
        layout->import_bytes[seat] = (uint32_t)roundup(bytes, layout->produce_bytes);
    }
}

// --- Lines ---------------------------------------------------------------------------------------

static void connect_seats(struct layout *layout, unsigned some, unsigned others,
                          struct layout_line line)
{
    for (unsigned a = 0; a < layout->seats_count; a++) {
        for (unsigned b = 0; seats_have(some, a) && b < layout->seats_count; b++) {
            if (a != b && seats_have(others, b)) {
                layout->lines[a][b] = layout->lines[b][a] = line;
            }
        }
    }
}

static struct layout_line draw_slow_line(struct random *random)
{
    static const uint32_t KBIT[] = {2400, 4000, 4000, 8000, 8000, 8000};
    struct layout_line line = {.kbit = KBIT[random_below(random, sizeof KBIT / sizeof *KBIT)]};
    line.delay_ms = chance(random, 30) ? 0 : between(random, 1, 40);
    return line;
}

// Each line gets half, once or twice the rate.
static void vary_lines(struct layout *layout, struct random *random, unsigned some, unsigned others)
{
    for (unsigned a = 0; a < layout->seats_count; a++) {
        for (unsigned b = 0; seats_have(some, a) && b < layout->seats_count; b++) {
            if (a != b && seats_have(others, b)) {
                struct layout_line line = layout->lines[a][b];
                line.kbit = line.kbit / 2 << between(random, 0, 2);
                connect_seats(layout, 1u << a, 1u << b, line);
            }
        }
    }
}

// In a chain, only some members of one site reach the other site, or only some of its members.
static void connect_sites(struct layout *layout, struct random *random, unsigned some,
                          unsigned others, struct layout_line line)
{
    line.is_shared = chance(random, 50);
    if (chance(random, 20)) {
        some = 1u << any_seat(random, some) | (chance(random, 30) ? some & (some - 1) : 0);
    }
    if (chance(random, 10)) {
        others = 1u << any_seat(random, others);
    }
    connect_seats(layout, some, others, line);
    if (!line.is_shared && chance(random, 50)) {
        vary_lines(layout, random, some, others);
    }
}

// The first site is the largest, and mostly a majority. Returns the number of sites.
static unsigned draw_sites(struct layout *layout, struct random *random)
{
    unsigned count = layout->seats_count;
    unsigned sites_count = chance(random, 12) ? 1 : count >= 3 && chance(random, 40) ? 3 : 2;
    unsigned first = chance(random, 70) ? count / 2 + 1 + chance(random, 20)
                                        : (count + sites_count - 1) / sites_count;
    first = sites_count == 1 ? count : MIN(first, count - (sites_count - 1));
    unsigned second = sites_count == 3 ? (count - first + 1) / 2 : count - first;
    for (unsigned seat = first; seat < count; seat++) {
        layout->sites[seat] = seat < first + second ? 1 : 2;
    }
    return sites_count;
}

// Of three sites, the last may be close to the first, or reach it only through the second. In a
// single site, some members have slow lines. Returns the seats that are meant to be far.
static unsigned draw_lines(struct layout *layout, struct random *random, uint32_t inner_kbit)
{
    unsigned sites_count = draw_sites(layout, random);
    const unsigned sites[] = {seats_of_site(layout, 0), seats_of_site(layout, 1),
                              seats_of_site(layout, 2)};
    for (unsigned site = 0; site < sites_count; site++) {
        connect_seats(layout, sites[site], sites[site], (struct layout_line){.kbit = inner_kbit});
    }
    if (sites_count == 1) {
        unsigned slow =
            layout_all(layout) >> between(random, layout->seats_count / 2 + 1, layout->seats_count);
        connect_seats(layout, slow, sites[0], draw_slow_line(random));
        vary_lines(layout, random, slow, sites[0] & ~slow);
        return slow != 0 ? slow : sites[0];
    }
    connect_sites(layout, random, sites[0], sites[1], draw_slow_line(random));
    if (sites_count == 2) {
        return sites[1];
    }
    connect_sites(layout, random, sites[1], sites[2], draw_slow_line(random));
    if (chance(random, layout_is_majority(layout, sites[0]) ? 15 : 70)) {
        struct layout_line line = {.kbit = 48000, .delay_ms = between(random, 1, 5)};
        line.is_shared = chance(random, 50);
        connect_seats(layout, sites[0], sites[2], line);
        return sites[1];
    }
    if (chance(random, 80)) {
        connect_sites(layout, random, sites[0], sites[2], draw_slow_line(random));
    }
    return sites[1] | sites[2];
}

// --- Faults --------------------------------------------------------------------------------------

// Cuts `side` off from `others`. The lines return at once, or one by one.
static void add_cut(struct layout *layout, struct random *random, unsigned side, unsigned others,
                    int64_t from_ms, unsigned spread_ms)
{
    assert(layout->cuts_count < CUTS_MAX && (side & others) == 0);
    struct layout_cut *cut = &layout->cuts[layout->cuts_count];
    int64_t until_ms = from_ms + between(random, from_ms == 0 ? 3000 : 500, 4500);
    *cut = (struct layout_cut){.side = side, .from_ms = from_ms};
    for (unsigned a = 0; a < layout->seats_count; a++) {
        for (unsigned b = 0; seats_have(side, a) && b < layout->seats_count; b++) {
            if (seats_have(others, b) && layout->lines[a][b].kbit > 0) {
                cut->until_ms[a][b] = cut->until_ms[b][a] =
                    until_ms + between(random, 0, spread_ms);
                cut->healed_ms = MAX(cut->healed_ms, cut->until_ms[a][b]);
            }
        }
    }
    layout->cuts_count += cut->healed_ms > 0;
}

static int64_t draw_fault_ms(const struct layout *layout, struct random *random)
{
    bool begins_cut = layout->cuts_count > 0 && layout->cuts[0].from_ms == 0;
    return (begins_cut ? layout->cuts[0].healed_ms : 0) +
           between(random, FAULTS_FROM_MS, FAULTS_UNTIL_MS);
}

static void add_restart(struct layout *layout, struct random *random, unsigned seats)
{
    assert(layout->restarts_count < RESTARTS_MAX);
    struct layout_restart *restart = &layout->restarts[layout->restarts_count++];
    restart->seat = any_seat(random, seats);
    restart->kind = between(random, STOP_CLEAN, STOP_POWER_LOSS);
    restart->at_ms = draw_fault_ms(layout, random);
    restart->down_ms = between(random, 20, 1500);
}

// A site loses its lines, or one member loses all or some of its own.
static void add_later_cut(struct layout *layout, struct random *random, unsigned far)
{
    unsigned all = layout_all(layout);
    unsigned side = layout_site_of(layout, any_seat(random, far)) & far;
    unsigned others = all & ~side;
    if (others == 0 || chance(random, 50)) {
        side = 1u << any_seat(random, all);
        others = ~side & (chance(random, 50) ? all : between(random, 1, all));
    }
    int64_t from_ms = draw_fault_ms(layout, random);
    add_cut(layout, random, side, others, from_ms, chance(random, 50) ? 3000 : 0);
}

// --- Layouts -------------------------------------------------------------------------------------

static void draw_any(struct layout *layout, struct random *random)
{
    unsigned all = layout_all(layout);
    bool has_near_import = chance(random, 40);
    bool has_far_import = !has_near_import || chance(random, 60);
    unsigned far = draw_lines(layout, random,
                              !has_near_import && chance(random, 40) ? LAN_KBIT : KBIT_UNLIMITED);
    unsigned others = far == all ? all : all & ~far;
    layout->importers =
        has_near_import ? 1u << any_seat(random, others & layout_site_of(layout, 0)) : 0;
    for (unsigned i = has_far_import ? 1 + chance(random, 30) : 0; i > 0; i--) {
        layout->importers |= 1u << any_seat(random, far);
    }
    layout->produce_bytes = chance(random, 10) ? 1 * MIB : 64 * KIB;
    layout->far_kinds = chance(random, 75) ? KINDS_PLAIN : 0;
    layout->far_kinds |= chance(random, 70) ? KINDS_NUMBERED : 0;
    layout->far_kinds |= chance(random, 50) ? KINDS_WORKER : 0;
    if (far != all && chance(random, 30)) {
        add_cut(layout, random, far, others, 0, chance(random, 80) ? 4000 : 0);
    }
    if (chance(random, 25)) {
        add_later_cut(layout, random, far);
    }
    if (chance(random, 25)) {
        add_restart(layout, random, others);
    }
    if (far != all && chance(random, 20)) {
        add_restart(layout, random, far);
    }
}

static void draw_recipe(struct layout *layout, struct random *random, enum condition condition)
{
    unsigned first_far = layout->seats_count / 2 + 1;
    unsigned near = (1u << first_far) - 1;
    unsigned far = layout_all(layout) & ~near;
    struct layout_line inner = {.kbit = chance(random, 50) ? LAN_KBIT : KBIT_UNLIMITED};
    struct layout_line slow = {.kbit = RECIPE_KBIT, .delay_ms = between(random, 0, 10)};
    slow.is_shared = condition != CONDITION_UNEVEN && chance(random, 30);
    for (unsigned seat = first_far; seat < layout->seats_count; seat++) {
        layout->sites[seat] = 1;
    }
    connect_seats(layout, near, near, inner);
    connect_seats(layout, far, far, inner);
    connect_seats(layout, near, far, slow);
    layout->importers = 1u << first_far;
    layout->produce_bytes = 64 * KIB;
    layout->far_kinds = KINDS_PLAIN | (condition == CONDITION_NEIGHBOUR ? KINDS_NUMBERED : 0);
    if (condition == CONDITION_HEAL) {
        add_cut(layout, random, far, near, 0, 4000);
    } else if (condition == CONDITION_UNEVEN) {
        slow.kbit *= 2;
        connect_seats(layout, 1u << any_seat(random, near), far, slow);
    } else if (condition == CONDITION_RESTART) {
        add_restart(layout, random, near);
    }
}

void layout_draw(const struct options *options, struct layout *layout_out)
{
    assert(options->nodes >= 2 && options->nodes <= SEATS_MAX);
    assert(condition_has_sites(options->sickness.condition));
    struct layout layout = {.seats_count = options->nodes};
    struct random random;
    random_init(&random, options->seed ^ 0x1a7007ULL);
    if (options->sickness.condition == CONDITION_DRAWN) {
        draw_any(&layout, &random);
    } else {
        draw_recipe(&layout, &random, options->sickness.condition);
    }
    size_imports(&layout, &random);
    layout.near = find_near(&layout);
    unsigned leaders =
        options->sickness.role == ROLE_LEADER ? layout_all(&layout) & ~layout.near : layout.near;
    layout.leader = any_seat(&random, leaders != 0 ? leaders : layout_all(&layout));
    *layout_out = layout;
}
