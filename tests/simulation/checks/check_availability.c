// Once the operator has dealt with copied and reverted disks, every member takes events, nobody is
// taken for a copy, and no strand has forked. Where the only member went back, nobody takes events.
#include <string.h>

#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "server/session/node.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/faults/admin.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/world_run.h"

enum { VOTERS_MS = 20000, POLL_MS = 20 };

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

// Returns false, with the reason, if the machine does not serve or has an alarm without a cause.
static bool is_available(const struct machine *machine, struct reason *why_not)
{
    static const char *const ALARMS[] = {"a copy of actor", "diverged", "forked_strand"};
    size_t alarms_count = machine->world->options.scenario == SCENARIO_FORK ? 2 : 3;
    struct node *node = machine->node;
    if (!node) {
        return true;
    }
    if (!atomic_load(&node->view.may_produce)) {
        struct reason why = {0};
        cluster_why_not(node, &why);
        reason_set(why_not, 0, "takes no events: %.300s", why.text);
        return false;
    }
    if (atomic_load(&node->view.is_catching_up)) {
        reason_set(why_not, 0, "serves no reads: it has not caught up");
        return false;
    }
    struct bytes alarms = buffer_bytes(&node->cluster_alarms);
    for (size_t i = 0; i < alarms_count && alarms.length > 0; i++) {
        if (memmem(alarms.data, alarms.length, ALARMS[i], strlen(ALARMS[i]))) {
            reason_set(why_not, 0, "has an alarm although all is well: %s", ALARMS[i]);
            return false;
        }
    }
    return true;
}

static void check_is_available(const struct machine *machine)
{
    struct reason why_not;
    if (!is_available(machine, &why_not)) {
        world_violation(machine->world, "availability", "m%u %s", machine->index, why_not.text);
    }
}

void check_availability(struct world *world)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        check_is_available(world->machines[i]);
    }
    if (world->trial) {
        check_is_available(world->trial);
    }
}

// NULL: there is none.
static const struct machine *find_without_voters(const struct world *world)
{
    const struct machine *found = NULL;
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        if (!machine->is_up || !atomic_load(&machine->node->view.may_produce)) {
            return NULL; // it cannot consent; check_availability judges that
        }
        const struct replica *replica = machine->service->cluster->replica;
        if (replica_active_count(replica) >= 3 && replica->series.open == 0) {
            found = machine;
        }
    }
    return found;
}

static bool have_voters(struct world *world)
{
    return admin_is_retiring_any(world->admin) || !find_without_voters(world);
}

void check_voters_are_chosen(struct world *world)
{
    if (world_pass_until(world, have_voters, VOTERS_MS, POLL_MS) < 0 && !world->violation.check) {
        const struct machine *machine = find_without_voters(world);
        struct reason why = {0};
        replica_series_why_not(machine->service->cluster->replica, &why);
        world_violation(world, "availability", "m%u knows no voters %d ms after all was healed: %s",
                        machine->index, VOTERS_MS, why.text);
    }
}
