// The space and the speed of a machine's disk, and the memory of its leader.
#include "server/cluster/cluster_state.h"
#include "server/numbered/leader_state.h"
#include "storage/commit/commit.h"
#include "storage/disk/disk.h"
#include "tests/simulation/harness/machine.h"

enum { LARGE_CACHE_BYTES = 256 * KIB };

void machine_fill_disk(struct machine *machine, uint64_t free_bytes)
{
    world_trace(machine->world, "disk full", machine->index, 0, 0);
    machine->was_full = true;
    machine->full_until.ns = INT64_MAX;
    disk_medium_set_free(machine->log_medium, free_bytes);
}

void machine_free_disk(struct machine *machine)
{
    machine->full_until = instant_earlier(machine->full_until, machine->world->schedule.now);
    disk_medium_set_free(machine->log_medium, UINT64_MAX);
}

void machine_slow_syncs(struct machine *machine, int64_t ms_max)
{
    world_trace(machine->world, "slow syncs", machine->index, (uint64_t)ms_max, 0);
    machine->world->has_slow_syncs = true;
    machine->commit_ns = ms_max * 1000000;
}

void machine_begin_sync(struct machine *machine)
{
    if (!happening_is_set(&machine->commit)) {
        machine->store->commit->virtual_now = &machine->world->schedule.now;
        commit_note_begin(machine->store);
    }
}

void machine_end_sync(struct machine *machine)
{
    int64_t begun_ns = atomic_load(&machine->store->commit->commit_since_us) * 1000;
    if (begun_ns != 0) {
        commit_note_end(machine->store,
                        (struct duration){machine->world->schedule.now.ns - begun_ns});
    }
}

void machine_size_leader_cache(struct machine *machine)
{
    if (machine->is_up && machine->world->has_large_caches) {
        machine->service->cluster->leader->cache.bytes_max = LARGE_CACHE_BYTES;
    }
}
