// The faults are read from the machines and paths, not from the code that causes them. Only
// ambush.c reports the chunks that it drops. A fault that matters to a node causes a turn there.
#include "tests/simulation/checks/health_watch.h"

#include <sys/param.h>

#include "server/cluster/cluster_state.h"
#include "server/session/node.h"
#include "tests/simulation/checks/access_book.h"
#include "tests/simulation/harness/machine.h"

// A link that died in silence is replaced by then, and a member that was slow has a new chance.
enum { AFTERMATH_MS = 3000 };

static bool is_watched(const struct world *world)
{
    return world->machines_count <= HOSTS_WITH_PATHS_MAX && !world->options.is_dialogue;
}

// Returns the last time at which the path was not sound.
static int64_t unsound_ns(struct world *world, unsigned from, unsigned to)
{
    const struct path *path = network_path(&world->network, from, to);
    if (path->is_blocked || path->line || path->ns_per_kib > 0 ||
        path->latency_ns != world->network.sound.latency_ns) {
        return world->schedule.now.ns;
    }
    return MAX(path->blocked_until.ns, path->slow_until.ns);
}

static bool is_sick(const struct machine *machine)
{
    const struct cluster_view *view = &machine->node->view;
    return machine->commit_ns > QUICK_COMMIT_NS || machine->is_rotten || machine->is_poisoned ||
           machine->loses_chunks || machine->branch || machine->is_leaving ||
           machine->is_given_up || store_refusal(machine->store, NULL) != 0 ||
           !atomic_load(&view->may_produce) ||
           atomic_load(&view->members) != machine->world->machines_count;
}

static void observe_links(const struct machine *machine, struct machine_health *health)
{
    struct world *world = machine->world;
    struct replica_link links[LINKS_MAX];
    uint32_t count = replica_links(machine->service->cluster->replica, links);
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *other = world->machines[i];
        if (other == machine) {
            continue;
        }
        bool is_linked = false;
        for (uint32_t k = 0; k < count && other->is_up && !is_linked; k++) {
            is_linked = links[k].actor == other->identity.actor;
        }
        int64_t apart_ns =
            is_linked ? unsound_ns(world, machine->index, i) : world->schedule.now.ns;
        health->apart_ns[i] = MAX(health->apart_ns[i], apart_ns);
        const struct path *path = network_path(&world->network, i, machine->index);
        health->heard_ns =
            MAX(health->heard_ns, path->is_blocked ? path->cut_at.ns : world->schedule.now.ns);
    }
}

void health_observe(const struct machine *machine)
{
    struct world *world = machine->world;
    if (!is_watched(world) || machine->is_trial) {
        return;
    }
    const int64_t now_ns = world->schedule.now.ns;
    struct machine_health *health = &world->health.machines[machine->index];
    health->may_forget |= machine->disk_life > 0 || machine->may_have_lost || machine->is_rotten ||
                          machine->has_found_loss || machine->has_failed_read ||
                          (health->actor != 0 && health->actor != machine->identity.actor);
    health->actor = machine->identity.actor;
    health->stalled_ns = MAX(MAX(health->stalled_ns, machine->frozen_until.ns),
                             unsound_ns(world, machine->index, machine->index));
    if (!machine->node) {
        health->sick_ns = health->alone_ns = health->miscounted_ns = health->heard_ns = now_ns;
        health->lied_ns =
            machine->may_have_lost && !machine->is_restored ? now_ns : health->lied_ns;
        return;
    }
    health->sick_ns = is_sick(machine) ? now_ns : health->sick_ns;
    if (machine->service->cluster->access.is_closed &&
        access_book_is_behind(world->access, machine)) {
        health->closed_ns = now_ns;
    }
    if (health->joined_ns == 0 && atomic_load(&machine->node->view.may_produce)) {
        health->joined_ns = now_ns;
    }
    uint32_t members = atomic_load(&machine->node->view.members);
    health->alone_ns = members <= 1 || health->was_alone ? now_ns : health->alone_ns;
    health->was_alone = members <= 1;
    health->miscounted_ns = members != world->machines_count ? now_ns : health->miscounted_ns;
    observe_links(machine, health);
}

const struct machine_health *health_of(struct world *world, unsigned machine)
{
    health_observe(world->machines[machine]);
    return is_watched(world) ? &world->health.machines[machine] : NULL;
}

static bool is_sound_towards(struct world *world, unsigned from, unsigned to, int64_t since_ns)
{
    const struct machine_health *health = health_of(world, from);
    return health && MAX(MAX(health->sick_ns, health->stalled_ns), health->apart_ns[to]) <
                         since_ns - duration_ms(AFTERMATH_MS).ns;
}

bool health_is_pair_sound(struct world *world, unsigned a, unsigned b, int64_t since_ns)
{
    return is_sound_towards(world, a, b, since_ns) && is_sound_towards(world, b, a, since_ns);
}

bool health_are_all_sound(struct world *world, unsigned machine, int64_t since_ns)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        if (!health_is_pair_sound(world, machine, i, since_ns)) {
            return false;
        }
    }
    return true;
}
