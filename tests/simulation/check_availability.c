// Where no disk went back or was copied, every member takes events in the end, nobody is taken for
// a copy, and no strand has forked. Where the only member went back, nobody takes events.
#include <string.h>

#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "server/session/node.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/machine.h"

bool check_is_only_member(const struct world *world, const struct machine *machine)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *other = world->machines[i];
        if (other != machine && other->is_up &&
            joining_is_member(other->service->cluster->replica)) {
            return false;
        }
    }
    return true;
}

bool check_is_without_member(struct world *world)
{
    if (!world->lone || !check_is_only_member(world, world->lone)) {
        return false;
    }
    for (unsigned i = 0; i < world->machines_count; i++) {
        struct node *node = world->machines[i]->node;
        if (node && atomic_load(&node->view.may_produce)) {
            world_violation(world, "identity", "m%u takes events, and no member knows it", i);
        }
    }
    return true;
}

static void check_is_available(const struct machine *machine)
{
    static const char *const ALARMS[] = {"a copy of actor", "diverged", "forked_strand"};
    struct world *world = machine->world;
    size_t alarms_count = world->options.scenario == SCENARIO_FORK ? 2 : 3;
    struct node *node = machine->node;
    struct reason why = {0};
    if (node && !atomic_load(&node->view.may_produce)) {
        cluster_why_not(node, &why);
        world_violation(world, "availability", "m%u takes no events: %.300s", machine->index,
                        why.text);
    }
    if (node && atomic_load(&node->view.is_catching_up)) {
        world_violation(world, "availability", "m%u serves no reads: it has not caught up",
                        machine->index);
    }
    struct bytes alarms = node ? buffer_bytes(&node->cluster_alarms) : bytes_of(NULL, 0);
    for (size_t i = 0; i < alarms_count && alarms.length > 0; i++) {
        if (memmem(alarms.data, alarms.length, ALARMS[i], strlen(ALARMS[i]))) {
            world_violation(world, "availability", "m%u, where all is well, has an alarm: %s",
                            machine->index, ALARMS[i]);
        }
    }
}

void check_availability(struct world *world)
{
    const struct options *options = &world->options;
    bool is_excused = options->cloned_disks || options->old_disks || options->poison ||
                      options->scenario == SCENARIO_LIE;
    for (unsigned i = 0; i < world->machines_count && !is_excused; i++) {
        check_is_available(world->machines[i]);
    }
    if (world->trial) {
        check_is_available(world->trial);
    }
}
