// Applies trims to a numbered group without reading the log. A trim takes every numbered event of
// its namespace inside the vector of its position, which is called the floor here.
//
// In a group that lags behind a capped stream, each trim takes the events that would go out next. A
// read that checks them is outdated by the next trim before it is back. So the group finishes the
// events up to the floor itself, and keeps its blocks for the events above the floor.

#include "proto/model/numbered/numbered.h"
#include "server/durable/groups_state.h"
#include "server/session/subscription/subscription.h"

// Events in flight stay open, as after any removal. They are checked by group_recheck.c.
static void finish_waiting(struct hosting *hosting, struct done_range range)
{
    struct group_action found;
    while (range.first <= range.last && group_find_open(hosting->group, range, &found)) {
        uint64_t last = found.run.first + found.run.count - 1;
        const struct done_range part = {range.actor, found.run.first,
                                        last < range.last ? last : range.last};
        if (found.consumer == 0) {
            group_pass_removed(hosting->group, &part, hosting->groups->service->now);
        } else {
            (void)!position_add(&hosting->recheck.doubted, part.actor, part.first, part.last);
        }
        hosting->is_trim_untold = true;
        range.first = last + 1;
    }
}

void trims_raise_floor(struct hosting *hosting, uint64_t serial)
{
    struct version_vector floor = {0};
    if (hosting->definition.is_numbered) {
        store_port_find_trims(hosting->groups->service->port, hosting->filter, serial, &floor);
    }
    for (uint32_t i = 0; i < floor.count; i++) {
        const struct version_entry entry = floor.entries[i];
        uint64_t before = version_vector_get(&hosting->trim_floor, entry.actor);
        // Retry copies are in another namespace, and never in a series.
        if (entry.actor >= SERIES_ACTOR_MIN && entry.counter > before &&
            version_vector_set(&hosting->trim_floor, entry.actor, entry.counter) == 0) {
            finish_waiting(hosting, (struct done_range){entry.actor, before + 1, entry.counter});
        }
    }
    version_vector_deinit(&floor);
}

struct done_range trims_above_floor(const struct hosting *hosting, struct done_range range)
{
    uint64_t floor = version_vector_get(&hosting->trim_floor, range.actor);
    range.first = range.first > floor ? range.first : floor + 1;
    return range;
}

// This also ends an inherited lease, which no check of the trim has seen.
void trims_finish_offered(struct hosting *hosting, const struct group_run *run)
{
    uint64_t floor = version_vector_get(&hosting->trim_floor, run->actor);
    uint64_t last = run->first + run->count - 1;
    const struct done_range range = {run->actor, run->first, last < floor ? last : floor};
    struct group_action found;
    if (range.first <= range.last && group_find_open(hosting->group, range, &found)) {
        group_pass_removed(hosting->group, &range, hosting->groups->service->now);
        hosting->is_trim_untold = true;
    }
}

void trims_keep_step(struct hosting *hosting, struct subscription *reader)
{
    struct store_port *port = hosting->groups->service->port;
    if (!hosting->definition.is_numbered || !reader || !reader->step.block ||
        reader->step.gone_serial >= store_port_gone_serial(port)) {
        return;
    }
    struct subscription_step *step = &reader->step;
    struct position removed = {0};
    bool is_kept =
        store_port_list_removed(port, hosting->filter, &step->passed, step->gone_serial, &removed);
    trims_raise_floor(hosting, step->gone_serial); // after the list, so it has all of its trims
    for (uint32_t i = 0; is_kept && i < position_spans_count(&removed); i++) {
        const struct done_range rest = trims_above_floor(hosting, position_span(&removed, i));
        is_kept = rest.first > rest.last ||
                  rest.first > version_vector_get(&step->passed, rest.actor) ||
                  rest.last <= version_vector_get(&reader->cursor, rest.actor);
    }
    if (is_kept) {
        step->gone_serial = store_port_gone_serial(port);
    }
    position_deinit(&removed);
}

bool trims_take_notice(struct hosting *hosting, struct kept_notice *notice_out)
{
    struct bytes name;
    if (!hosting->is_trim_untold || !filter_only_name(hosting->filter, &name) ||
        kept_notice_make(notice_out, name, &hosting->trim_floor, 0)) {
        return false;
    }
    hosting->is_trim_untold = false;
    return true;
}
