// After healing everybody holds the same: equal vectors, and equal hashes of the chains' ends.
#include <inttypes.h>

#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "server/session/cluster_view.h"
#include "storage/commit/commit.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/faults/admin.h"
#include "tests/simulation/harness/machine.h"

static struct hash128 end_of(const struct machine *machine, uint16_t actor)
{
    const struct heads *heads = &machine->store->commit->heads;
    for (size_t i = 0; i < heads->count; i++) {
        if (heads->entries[i].actor == actor) {
            return heads->entries[i].hash;
        }
    }
    return (struct hash128){0};
}

// Whether it keeps a branch of that strand, which nobody else holds.
static bool has_branch(const struct machine *machine, uint16_t actor)
{
    return machine->branch && machine->branch_actor == actor;
}

// Whether both hold the same of a strand, or need not.
static bool is_equal_up_to_end(const struct machine *machine, const struct machine *other,
                               uint16_t actor)
{
    struct hash128 own = end_of(machine, actor);
    struct hash128 others = end_of(other, actor);
    uint64_t held = version_vector_get(&machine->store->published.vector, actor);
    uint64_t others_held = version_vector_get(&other->store->published.vector, actor);
    return has_branch(machine, actor) || has_branch(other, actor) ||
           admin_is_retiring(machine->world->admin, actor) ||
           (held == others_held ? hash128_equal(&own, &others)
                                : history_lives_on(machine->world->history.strands[actor],
                                                   held < others_held ? held : others_held,
                                                   held < others_held ? others_held : held));
}

static bool holds_all(const struct machine *machine, const struct machine *other)
{
    const struct version_vector *vector = &machine->store->published.vector;
    bool is_equal = true;
    for (uint32_t i = 0; is_equal && i < vector->count; i++) {
        is_equal = is_equal_up_to_end(machine, other, vector->entries[i].actor);
    }
    return is_equal;
}

static bool is_same(const struct machine *machine, const struct machine *other)
{
    return holds_all(machine, other) && holds_all(other, machine);
}

// A member whose disk is lost blocks admissions until the operator has retired it. A newcomer that
// has its actor by then waits too, because it pulls no strand from the member that issues it.
static bool waits_for_operator(const struct machine *machine)
{
    if (!machine->store || admin_is_idle(machine->world->admin)) {
        return false;
    }
    return machine->store->config.actor == 0 ||
           (machine->is_up && admin_is_retiring_any(machine->world->admin) &&
            machine->service->cluster->replica->joining.phase == JOINING_TELLING);
}

bool check_is_converged(struct world *world)
{
    const struct machine *first = NULL;
    bool is_converged = true;
    for (unsigned i = 0; i < world->machines_count && is_converged; i++) {
        struct machine *machine = world->machines[i];
        if (waits_for_operator(machine)) {
            continue;
        }
        first = first ? first : machine;
        is_converged =
            machine->is_up && machine->store->config.actor != 0 && is_same(machine, first);
    }
    return is_converged;
}

// What it does not hold as the other one does; false: nothing.
static bool say_lack(const struct machine *machine, const struct machine *other,
                     struct reason *what_out)
{
    const struct version_vector *vector = &other->store->published.vector;
    for (uint32_t i = 0; i < vector->count; i++) {
        uint16_t actor = vector->entries[i].actor;
        uint64_t counter = vector->entries[i].counter;
        uint64_t held = version_vector_get(&machine->store->published.vector, actor);
        if (held > counter || is_equal_up_to_end(machine, other, actor)) {
            continue;
        }
        (void)reason_set(what_out, 0, "event %" PRIu64 ".%u is on the disk of m%u, %s m%u", counter,
                         actor, other->index,
                         held < counter ? "and not on that of" : "and is another one on that of",
                         machine->index);
        return true;
    }
    return false;
}

static bool say_trouble(struct machine *machine, struct reason *what_out)
{
    const struct world *world = machine->world;
    if (!machine->is_up) {
        (void)reason_set(what_out, 0, "m%u is down", machine->index);
        return true;
    }
    if (machine->store->config.actor == 0) {
        struct reason why = {0};
        cluster_why_not(machine->node, &why);
        (void)reason_set(what_out, 0, "m%u is no member: %.300s", machine->index, why.text);
        return true;
    }
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *other = world->machines[i];
        if (other->is_up && say_lack(machine, other, what_out)) {
            return true;
        }
    }
    return false;
}

void check_convergence_failed(struct world *world, int64_t waited_ms)
{
    struct reason what = {0};
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (say_trouble(world->machines[i], &what)) {
            break;
        }
    }
    world_violation(world, "convergence", "%" PRId64 " ms after all faults ended %s", waited_ms,
                    what.text);
}
