#include "tests/simulation/checks/branch.h"

#include <stdlib.h>

#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "storage/store_state.h"
#include "tests/simulation/harness/memory.h"

struct history_strand *branch_strand(const struct machine *machine, uint16_t actor)
{
    bool is_branch = machine->branch && machine->branch_actor == actor;
    return is_branch ? machine->branch : history_strand(&machine->world->history, actor);
}

static struct history_strand *copy(const struct history_strand *from, uint32_t chunks)
{
    struct history_strand *branch = memory_new(1, sizeof *branch);
    uint32_t events =
        chunks < from->chunks_count ? from->chunks[chunks].event_first : from->events_count;
    branch->is_branch = true;
    branch->chunks =
        memory_grow(NULL, &branch->chunks_capacity, chunks + 1, sizeof *branch->chunks);
    branch->events =
        memory_grow(NULL, &branch->events_capacity, events + 1, sizeof *branch->events);
    memcpy(branch->chunks, from->chunks, chunks * sizeof *branch->chunks);
    memcpy(branch->events, from->events, events * sizeof *branch->events);
    branch->chunks_count = chunks;
    branch->events_count = events;
    return branch;
}

void branch_look(struct machine *machine, const struct chunk_header *header,
                 const struct hash128 *hash)
{
    const struct history_strand *strand = branch_strand(machine, header->actor);
    uint32_t held = machine->held[header->actor];
    bool is_own = header->actor == machine->store->config.actor;
    if (!machine->may_fork || machine->branch || !is_own || held >= strand->chunks_count ||
        hash128_equal(&strand->chunks[held].hash, hash)) {
        return;
    }
    world_trace(machine->world, "forked", machine->index, header->actor, header->first);
    machine->branch = copy(strand, held);
    machine->branch_common = held;
}

static bool has_only_removed(const struct history_strand *strand, uint64_t above, uint64_t last)
{
    for (uint32_t i = history_event_above(strand, above);
         i < strand->events_count && strand->events[i].counter <= last; i++) {
        if (strand->events[i].name != NAME_SYSTEM && strand->events[i].removed_ns == 0) {
            return false;
        }
    }
    return true;
}

// Whether another machine has this end of a chunk inside a longer range, and so has no hash for it.
static bool is_merged_elsewhere(const struct machine *machine, uint16_t actor, uint64_t last)
{
    for (unsigned i = 0; i < machine->world->machines_count; i++) {
        const struct machine *other = machine->world->machines[i];
        struct chunk_place place;
        if (other != machine && other->is_up &&
            strand_place_of(other->store, actor, last, &place) == 0 && place.record.last > last) {
            return true;
        }
    }
    return false;
}

// A backup may end with unconfirmed events that the others have removed since. The restored node
// cannot compare them, and must treat them as a branch.
static void follow_restored_fork(struct machine *machine, const struct replica *replica)
{
    uint16_t actor = replica->actor;
    if (machine->may_fork || machine->branch || actor != machine->branch_actor ||
        !strand_limit_of(replica, actor, LIMIT_FORKED) || machine->held[actor] == 0) {
        return;
    }
    const struct history_strand *strand = history_strand(&machine->world->history, actor);
    uint32_t held = machine->held[actor];
    uint64_t above = held > 1 ? strand->chunks[held - 2].last : 0;
    uint64_t last = strand->chunks[held - 1].last;
    if (unconfirmed_includes(replica, last) && has_only_removed(strand, above, last) &&
        is_merged_elsewhere(machine, actor, last)) {
        machine->may_fork = true;
        machine->branch = copy(strand, held);
        machine->branch_common = held;
    }
}

void branch_follow_rescue(struct machine *machine)
{
    uint16_t actor = machine->branch_actor;
    const struct replica *replica = machine->service->cluster->replica;
    follow_restored_fork(machine, replica);
    const struct strand_limit *limit =
        machine->may_fork ? strand_limit_of(replica, actor, LIMIT_GIVEN_UP) : NULL;
    if (!limit) {
        return;
    }
    const struct history_strand *strand = history_strand(&machine->world->history, actor);
    uint32_t shared = machine->branch ? machine->branch_common : machine->held[actor];
    uint32_t common = shared;
    while (common > 0 && strand->chunks[common - 1].last > limit->counter) {
        common--;
    }
    if (common == shared ||
        !has_only_removed(strand, limit->counter, strand->chunks[shared - 1].last)) {
        return;
    }
    if (!machine->branch) {
        machine->branch = copy(strand, shared);
    }
    machine->branch_common = common;
}

bool branch_lacks(const struct machine *machine, struct event_id id)
{
    if (!machine->branch || machine->branch_actor != id.actor) {
        return false;
    }
    uint32_t common = machine->branch_common;
    return common == 0 || id.counter > machine->branch->chunks[common - 1].last;
}

bool branch_is_saved(const struct machine *machine)
{
    const struct replica *replica = machine->service->cluster->replica;
    enum rescue_phase phase = replica->forking.rescue.phase;
    return replica->actor != machine->branch_actor &&
           (phase == RESCUE_NOT || phase == RESCUE_RETIRING);
}

bool branch_is_over(const struct machine *machine)
{
    if (!machine->branch || machine->store->config.actor == machine->branch_actor) {
        return false;
    }
    uint32_t common = machine->branch_common;
    uint64_t last = common > 0 ? machine->branch->chunks[common - 1].last : 0;
    uint64_t held = version_vector_get(&machine->store->published.vector, machine->branch_actor);
    // If the fork lies inside an empty range, the node cuts off all of it, and pulls it again.
    return held <= last && has_only_removed(machine->branch, held, last);
}

void branch_drop(struct machine *machine)
{
    if (machine->branch) {
        free(machine->branch->chunks);
        free(machine->branch->events);
        free(machine->branch);
        machine->branch = NULL;
    }
}
