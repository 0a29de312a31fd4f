#include "tests/simulation/faults/upgrade.h"

#include <inttypes.h>

#include "tests/simulation/faults/admin.h"
#include "tests/simulation/harness/machine.h"

static void order_upgrade(struct happening *happening)
{
    struct world *world = container_of(happening, struct world, upgrade);
    admin_order(world->admin, CLUSTER_UPGRADE, 0, UINT32_MAX);
}

uint32_t upgrade_first_format(const struct world *world)
{
    return world->options.upgrades ? FORMAT_RELEASED : FORMAT_NEWEST;
}

void upgrade_start(struct world *world)
{
    if (!world->options.upgrades) {
        return;
    }
    world->upgrade.happen = order_upgrade;
    int64_t ms = world_between(world, 0, world->options.faults_ms * 2 / 3);
    schedule_set(&world->schedule, &world->upgrade, world_after_ms(world, ms));
}

void upgrade_end(struct world *world)
{
    const struct options *options = &world->options;
    if (options->upgrades && (options->old_disks || options->wiped_disks)) {
        order_upgrade(&world->upgrade);
    }
}

uint32_t upgrade_format_of_new(const struct machine *machine, const struct history_strand *strand)
{
    const struct history_chunk *chunk = &strand->chunks[strand->chunks_count - 1];
    if (strand->is_series && strand->chunks_count > 1 && !chunk[-1].is_complete) {
        return chunk[-1].format; // the same slot
    }
    uint32_t own = identity_format(&machine->identity);
    uint32_t proposed = voting_watch_format(&machine->world->voting, &chunk->hash);
    return proposed < own ? proposed : own;
}

void upgrade_check_chunk(const struct machine *machine, const struct history_chunk *chunk,
                         uint16_t actor)
{
    struct world *world = machine->world;
    uint32_t format = identity_format(&machine->identity);
    if (format < chunk->format) {
        world_violation(world, "format",
                        "m%u has format %u, and holds event %" PRIu64 ".%u of format %u",
                        machine->index, format, chunk->first, actor, chunk->format);
    }
    bool is_ordered = world->upgrade.happen && !happening_is_set(&world->upgrade);
    if (!is_ordered && format > upgrade_first_format(world)) {
        world_violation(world, "format", "m%u has format %u before the upgrade", machine->index,
                        format);
    }
}

void upgrade_check_done(struct world *world)
{
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *machine = world->machines[i];
        uint32_t format = identity_format(&machine->identity);
        if (machine->is_up && machine->identity.actor != 0 && format != FORMAT_NEWEST) {
            world_violation(world, "format", "m%u still has format %u", i, format);
        }
    }
}
