// A layout in words, for the report of a run.
#include "tests/simulation/faults/layout.h"

struct naming {
    const struct layout *layout;
    const unsigned *machines;
    int64_t start_ms;
    struct account *account;
};

static double seconds_of(const struct naming *naming, int64_t ms)
{
    return (double)(naming->start_ms + ms) / 1000;
}

static void add_seats(const struct naming *naming, const char *before, unsigned seats)
{
    account_add(naming->account, "%s%s", before, seats == 0 ? "none" : "");
    for (unsigned seat = 0; seat < naming->layout->seats_count; seat++) {
        if (seats_have(seats, seat)) {
            account_add(naming->account, "%sm%u", seats & ((1u << seat) - 1) ? "+" : "",
                        naming->machines[seat]);
        }
    }
}

static void add_lines(const struct naming *naming)
{
    const struct layout *layout = naming->layout;
    account_add(naming->account, "  Lines in Mbit/s/ms (*: one for both sites; -: none):\n      ");
    for (unsigned b = 1; b < layout->seats_count; b++) {
        account_add(naming->account, "       m%u ", naming->machines[b]);
    }
    for (unsigned a = 0; a + 1 < layout->seats_count; a++) {
        account_add(naming->account, "\n    m%u%*s", naming->machines[a], (int)a * 10, "");
        for (unsigned b = a + 1; b < layout->seats_count; b++) {
            const struct layout_line *line = &layout->lines[a][b];
            if (line->kbit == 0 || line->kbit == KBIT_UNLIMITED) {
                account_add(naming->account, "%9s ", line->kbit == 0 ? "-" : "fast");
            } else {
                account_add(naming->account, "%6g/%-2u%c", (double)line->kbit / 1000,
                            line->delay_ms, line->is_shared ? '*' : ' ');
            }
        }
    }
    account_add(naming->account, "\n");
}

static void add_cut(const struct naming *naming, const struct layout_cut *cut)
{
    account_add(naming->account,
                "  At %.2f s, these lines are cut until:", seconds_of(naming, cut->from_ms));
    for (unsigned a = 0; a < naming->layout->seats_count; a++) {
        for (unsigned b = 0; seats_have(cut->side, a) && b < naming->layout->seats_count; b++) {
            if (cut->until_ms[a][b] > 0) {
                account_add(naming->account, " m%u-m%u %.2f", naming->machines[a],
                            naming->machines[b], seconds_of(naming, cut->until_ms[a][b]));
            }
        }
    }
    account_add(naming->account, ".\n");
}

void layout_describe(const struct layout *layout, const unsigned machines[SEATS_MAX],
                     int64_t start_ms, struct account *account)
{
    const struct naming naming = {layout, machines, start_ms, account};
    for (unsigned seat = 0; seat < layout->seats_count; seat++) {
        if (seat == 0 || layout->sites[seat] != layout->sites[seat - 1]) {
            add_seats(&naming, seat == 0 ? "  Sites: " : ", ", layout_site_of(layout, seat));
        }
    }
    add_seats(&naming, ". Well-connected majority: ", layout->near);
    account_add(account, ". Probes at the others:%s%s%s%s.\n", layout->far_kinds ? "" : " none",
                layout->far_kinds >> PROBE_PLAIN & 1 ? " plain" : "",
                layout->far_kinds >> PROBE_NUMBERED & 1 ? " numbered" : "",
                layout->far_kinds >> PROBE_WORKER & 1 ? " workers" : "");
    add_lines(&naming);
    for (unsigned seat = 0; seat < layout->seats_count; seat++) {
        if (seats_have(layout->importers, seat)) {
            account_add(account, "  At %.2f s, m%u imports %.1f MB in produces of %u KiB.\n",
                        seconds_of(&naming, 0), machines[seat],
                        (double)layout->import_bytes[seat] / 1e6, layout->produce_bytes / 1024);
        }
    }
    for (unsigned i = 0; i < layout->cuts_count; i++) {
        add_cut(&naming, &layout->cuts[i]);
    }
}
