// In steady state each event comes to each machine once.
#include <inttypes.h>
#include <sys/param.h>

#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "tests/simulation/checks/checks.h"
#include "tests/simulation/clients/producer.h"
#include "tests/simulation/harness/machine.h"

enum { EVENTS_MIN = 200 }; // fewer say nothing

static uint64_t count_detours(const struct replica *replica)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < replica->sources.count; i++) {
        const struct source *source = &replica->sources.entries[i];
        const struct link *direct = link_of_actor(replica, source->actor);
        count += direct && source->link != 0 && source->link != direct->id;
    }
    return count;
}

struct copies check_copies(const struct world *world)
{
    struct copies copies = {0};
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        if (machine->is_up) {
            struct replica_counts counts = replica_counts(machine->service->cluster->replica);
            copies.applied += counts.events_applied;
            copies.duplicate += counts.events_duplicate;
            copies.detours += count_detours(machine->service->cluster->replica);
        }
    }
    return copies;
}

void check_redundancy(struct world *world, struct copies before)
{
    struct copies now = check_copies(world);
    uint64_t applied = now.applied - before.applied;
    uint64_t duplicate = now.duplicate - before.duplicate;
    uint64_t ended_detours = before.detours - MIN(now.detours, before.detours);
    // All chunks of one produce may be on their way while a better source is chosen.
    const uint64_t allowed = PRODUCER_EVENTS_MAX * MAX(ended_detours, 1);
    if (applied >= EVENTS_MIN && duplicate > allowed && duplicate * 100 > applied) {
        world_violation(world, "redundancy",
                        "%" PRIu64 " events came once, %" PRIu64 " more came for nothing", applied,
                        duplicate);
    }
}
