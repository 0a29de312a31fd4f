// What a branch holds beyond the last common chunk is issued again under the new actor of its node:
// every event of a client, once, in order, with its old id.
#include <inttypes.h>

#include "tests/simulation/checks.h"
#include "tests/simulation/machine.h"

// The next event of a client at or behind `index`; the count of events: there is none.
static uint32_t next_of(const struct history_strand *branch, uint32_t index)
{
    while (index < branch->events_count && branch->events[index].name == NAME_SYSTEM) {
        index++;
    }
    return index;
}

// Passes the removed events below this counter.
static uint32_t pass_removed(const struct history_strand *branch, uint32_t index, uint64_t below)
{
    while (index < branch->events_count && branch->events[index].removed_ns > 0 &&
           branch->events[index].counter < below) {
        index = next_of(branch, index + 1);
    }
    return index;
}

static bool is_again(const struct history_strand *branch, uint32_t index,
                     const struct history_event *event)
{
    const struct history_event *old = &branch->events[index];
    return index < branch->events_count && old->counter == event->was.counter &&
           old->produce == event->produce && old->place == event->place && old->name == event->name;
}

void check_rescue_of(struct machine *machine)
{
    struct world *world = machine->world;
    const struct history_strand *branch = machine->branch;
    const struct history_strand *again =
        history_strand(&world->history, machine->store->config.actor);
    uint32_t common = machine->branch_common;
    uint32_t next = next_of(branch, branch->chunks[common].event_first);
    for (uint32_t i = 0; i < again->events_count; i++) {
        const struct history_event *event = &again->events[i];
        if (event->was.actor != machine->branch_actor) {
            continue;
        }
        next = pass_removed(branch, next, event->was.counter);
        if (!is_again(branch, next, event)) {
            world_violation(world, "durability",
                            "m%u issues %" PRIu64 ".%u again as %" PRIu64
                            ".%u, which is not what comes next in its branch",
                            machine->index, event->was.counter, event->was.actor, event->counter,
                            machine->store->config.actor);
            return;
        }
        next = next_of(branch, next + 1);
    }
    next = pass_removed(branch, next, UINT64_MAX);
    if (next < branch->events_count) {
        world_violation(world, "durability",
                        "event %" PRIu64
                        ".%u of the branch that only m%u holds is not issued again",
                        branch->events[next].counter, machine->branch_actor, machine->index);
    }
}

void check_rescue(struct world *world)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (world->machines[i]->branch) {
            check_rescue_of(world->machines[i]);
        }
    }
}
