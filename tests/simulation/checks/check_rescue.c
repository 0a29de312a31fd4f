// What a branch holds beyond the last common chunk is issued again under the new actor of its node:
// every event of a client, once, in order, with its old id.
#include <assert.h>
#include <inttypes.h>

#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/harness/machine.h"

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

// --- Two members with the same events after a seal -----------------------------------------------

enum { APART_MS = 4900 }; // the five seconds of docs/alarms.md, less the time between two turns

// The alarm stored_again names such a member.
static bool is_left_out(const struct replica *replica, uint16_t actor)
{
    const struct round *round = &replica->leftovers.round;
    for (uint32_t i = 0; replica->leftovers.actor != 0 && i < round->count; i++) {
        if (round->members[i].actor == actor) {
            return round->members[i].is_left_out;
        }
    }
    return false;
}

void check_rescue_watch_links(struct machine *machine)
{
    struct world *world = machine->world;
    const struct replica *replica = machine->service->cluster->replica;
    assert(world->machines_count <= REISSUERS_MAX);
    for (unsigned i = 0; i < world->machines_count; i++) {
        uint16_t other = world->machines[i]->identity.actor;
        struct instant apart_at = instant_add(machine->linked_at[i], duration_ms(APART_MS));
        if (is_left_out(replica, other) && instant_reached(apart_at, world->schedule.now)) {
            history_strand(&world->history, replica->actor)->unreached |= (uint64_t)1 << i;
        }
        if (link_of_actor(replica, other)) {
            machine->linked_at[i] = world->schedule.now;
        }
    }
}

static bool has_left_out(struct world *world, uint16_t actor, uint16_t other)
{
    uint64_t unreached = history_strand(&world->history, actor)->unreached;
    for (unsigned i = 0; unreached != 0 && i < world->machines_count; i++) {
        if (world->machines[i]->identity.actor == other) {
            return unreached >> i & 1;
        }
    }
    return false;
}

bool check_rescue_were_apart(struct world *world, uint16_t actor, uint16_t other)
{
    return has_left_out(world, actor, other) || has_left_out(world, other, actor);
}
