// Between beginning and end the loop goes on as always. Unlike in a crash, what is closed last
// still writes, and is observed.
#include "tests/simulation/harness/clean_stop.h"

#include <assert.h>

#include "server/cluster/cluster.h"
#include "server/session/node.h"
#include "server/session/resident.h"
#include "server/turn.h"
#include "storage/indexer/indexer_state.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum { DRAIN_MAX = 100000 };

bool clean_stop_resign(struct machine *machine)
{
    struct cluster_view *view = &machine->node->view;
    if (!atomic_exchange(&view->must_resign, true)) {
        world_trace(machine->world, "resigns", machine->index, 0, 0);
    }
    machine->turn_wanted = true;
    machine_want_turn(machine);
    if (machine->world->options.devices) {
        node_stop_residents(machine->node);
        if (node_requests_under_way(machine->node) > 0) {
            return false;
        }
    }
    return !atomic_load(&view->is_leader) && !atomic_load(&view->is_coordinator);
}

void clean_stop_begin(struct machine *machine)
{
    world_trace(machine->world, "stops", machine->index, 0, 0);
    service_shut_down(machine->service);
    machine->turn_wanted = true;
    machine_want_turn(machine);
}

static uint64_t wall_ms(const struct machine *machine)
{
    const struct node_env *env = &machine->env;
    return env->wall_ms(env->context);
}

static void finish(struct machine *machine)
{
    struct store *store = machine->store;
    for (unsigned i = 0;; i++) {
        bool has_moved = store_step_commit(store, wall_ms(machine));
        observe_commit(machine);
        has_moved |= store_step_read(store);
        has_moved |= store->indexer->is_wanted && store_step_index(store);
        service_turn(machine->service, machine->world->schedule.now);
        if (!has_moved && service_is_idle(machine->service)) {
            return;
        }
        assert(i < DRAIN_MAX);
    }
}

static void clear_steps(struct machine *machine)
{
    struct happening *steps[] = {&machine->loop,     &machine->commit, &machine->read,
                                 &machine->indexing, &machine->scrub,  &machine->crash};
    for (unsigned i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        schedule_clear(&machine->world->schedule, steps[i]);
    }
}

bool clean_stop_end(struct machine *machine)
{
    struct world *world = machine->world;
    if (machine_is_frozen(machine) || !service_is_idle(machine->service)) {
        return false;
    }
    if (machine->store->published.fatal != 0) {
        return false; // a write has failed, so the process ends as in a crash
    }
    dials_drop(machine);
    sockets_close(machine, true);
    for (enum disk_fault fault = 0; fault < DISK_FAULTS; fault++) {
        disk_medium_fail(machine->log_medium, fault, 0, false);
    }
    finish(machine);
    machine->is_up = false;
    clear_steps(machine);
    dials_drop(machine);
    cluster_free(machine->service);
    service_free(machine->service);
    node_free(machine->node);
    if (store_close(machine->store) != 0) {
        world_violation(world, "restart", "m%u cannot close its log", machine->index);
    }
    disk_close(machine->log);
    disk_close(machine->index_disk);
    machine->service = NULL;
    machine->store = NULL;
    machine->node = NULL;
    world_trace(world, "stopped", machine->index, 0, 0);
    return true;
}
