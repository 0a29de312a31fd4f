// Each kind is one at a time and has its own turn; several kinds go on at once, beside the faults.
//
// Who leaves is asked until it says that it is done. Then others must hold all that it issued: so
// its disk may be thrown away, and nothing is excused by that.
#include "tests/simulation/faults/upkeep.h"

#include <inttypes.h>
#include <stdlib.h>

#include "replication/replica_state.h"
#include "server/cluster/cluster_state.h"
#include "tests/simulation/clients/plain_client.h"
#include "tests/simulation/faults/admin.h"
#include "tests/simulation/harness/clean_stop.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum {
    RANDOM_SALT = 0x09ee9,
    POLL_MS = 5,
    STOP_MS_MAX = 400, // then it ends as it is
    FULL_MS_MAX = 2500,
    SLOW_MS_MAX = 4000,
    LATENCY_MS_MAX = 250,
    LEAVE_PATIENCE_MS = 4000,
    LEAVE_ID = 2,
};

struct upkeep {
    struct world *world;
    struct random random; // its own
    struct happening next;
    struct machine *stopping; // NULL: none
    uint32_t stopping_life;
    bool is_resigning;
    struct instant stops_by;
    struct happening stop;
    struct machine *full;
    struct happening empty;
    unsigned slow; // machine; UINT32_MAX: none
    struct happening hasten;
    struct machine *leaving;
    bool has_left; // one is enough
    struct happening ask;
    struct plain_client client;
};

static int64_t between(struct upkeep *upkeep, int64_t low, int64_t high)
{
    return low + (int64_t)random_below(&upkeep->random, (uint64_t)(high - low));
}

static void set(struct upkeep *upkeep, struct happening *happening, int64_t ms)
{
    schedule_set(&upkeep->world->schedule, happening, world_after_ms(upkeep->world, ms));
}

static struct machine *any_machine(struct upkeep *upkeep)
{
    struct world *world = upkeep->world;
    return world->machines[random_below(&upkeep->random, world->machines_count)];
}

static bool is_well(const struct machine *machine)
{
    return machine->is_up && !happening_is_set(&machine->crash) && !machine_is_frozen(machine);
}

// --- Clean stops -------------------------------------------------------------------------------

static void resign_or_stop(struct upkeep *upkeep)
{
    struct machine *machine = upkeep->stopping;
    if (!machine_is_frozen(machine) &&
        (clean_stop_resign(machine) ||
         instant_reached(upkeep->stops_by, upkeep->world->schedule.now))) {
        upkeep->is_resigning = false;
        upkeep->stops_by = world_after_ms(upkeep->world, STOP_MS_MAX);
        clean_stop_begin(machine);
    }
    set(upkeep, &upkeep->stop, POLL_MS);
}

static void on_stop(struct happening *happening)
{
    struct upkeep *upkeep = container_of(happening, struct upkeep, stop);
    struct machine *machine = upkeep->stopping;
    struct world *world = upkeep->world;
    if (machine->is_up && machine->life == upkeep->stopping_life) {
        if (upkeep->is_resigning) {
            resign_or_stop(upkeep);
            return;
        }
        if (!clean_stop_end(machine)) {
            if (!instant_reached(upkeep->stops_by, world->schedule.now)) {
                set(upkeep, happening, POLL_MS);
                return;
            }
            machine_crash(machine, true);
        }
        schedule_set(&world->schedule, &machine->start,
                     world_after_ms(world, between(upkeep, 1, 1500)));
    }
    upkeep->stopping = NULL;
}

static void stop_one(struct upkeep *upkeep)
{
    struct machine *machine = any_machine(upkeep);
    if (!upkeep->stopping && is_well(machine) && machine != upkeep->leaving) {
        upkeep->stopping = machine;
        upkeep->stopping_life = machine->life;
        upkeep->is_resigning = true;
        upkeep->stops_by = world_after_ms(upkeep->world, CLEAN_STOP_RESIGN_MS);
        resign_or_stop(upkeep);
    }
}

// --- Full disks --------------------------------------------------------------------------------

static void on_empty(struct happening *happening)
{
    struct upkeep *upkeep = container_of(happening, struct upkeep, empty);
    if (upkeep->full) {
        world_trace(upkeep->world, "disk has room", upkeep->full->index, 0, 0);
        machine_free_disk(upkeep->full);
        upkeep->full = NULL;
    }
}

static void fill_one(struct upkeep *upkeep)
{
    if (!upkeep->full) {
        upkeep->full = any_machine(upkeep);
        machine_fill_disk(upkeep->full, 0);
        set(upkeep, &upkeep->empty, between(upkeep, 50, FULL_MS_MAX));
    }
}

// --- Slow clients ------------------------------------------------------------------------------

static void on_hasten(struct happening *happening)
{
    struct upkeep *upkeep = container_of(happening, struct upkeep, hasten);
    struct network *network = &upkeep->world->network;
    if (upkeep->slow != UINT32_MAX) {
        struct path *path = network_path(network, upkeep->slow, upkeep->slow);
        network_mend_path(network, upkeep->slow, upkeep->slow);
        path->blocked_until = upkeep->world->schedule.now; // what it carries may still be late
        network_paths_changed(network);
        upkeep->slow = UINT32_MAX;
    }
}

static void slow_one(struct upkeep *upkeep)
{
    struct network *network = &upkeep->world->network;
    if (upkeep->slow == UINT32_MAX) {
        upkeep->slow = any_machine(upkeep)->index;
        struct path *path = network_path(network, upkeep->slow, upkeep->slow);
        path->latency_ns = between(upkeep, 1, LATENCY_MS_MAX) * 1000000;
        if (between(upkeep, 0, 3) == 0) {
            path->latency_ns = between(upkeep, 500, 800) * 1000000;
        }
        path->jitter_ns = path->latency_ns / 2;
        path->ns_per_kib = between(upkeep, 0, 2) * between(upkeep, 100000, 5000000);
        world_trace(upkeep->world, "slow clients", upkeep->slow, (uint64_t)path->latency_ns, 0);
        network_paths_changed(network);
        set(upkeep, &upkeep->hasten, between(upkeep, 100, SLOW_MS_MAX));
    }
}

// --- Leaving -----------------------------------------------------------------------------------

static bool is_member(const struct machine *machine)
{
    return machine->is_up && joining_is_member(machine->service->cluster->replica);
}

static bool are_all_members(const struct world *world)
{
    bool are_members = admin_is_idle(world->admin);
    for (unsigned i = 0; i < world->machines_count; i++) {
        are_members &= is_member(world->machines[i]);
    }
    return are_members;
}

// All that it issued is on another disk.
static void judge_left(const struct machine *machine)
{
    struct world *world = machine->world;
    uint16_t actor = machine->identity.actor;
    uint32_t chunks = history_strand(&world->history, actor)->chunks_count;
    uint32_t held = 0;
    for (unsigned i = 0; i < world->machines_count; i++) {
        const struct machine *other = world->machines[i];
        bool is_other = other != machine && actor < other->held_capacity;
        held = is_other && other->held[actor] > held ? other->held[actor] : held;
    }
    if (held < chunks) {
        world_violation(world, "leave",
                        "m%u says that it has left, and %u of its %u chunks are on no other disk",
                        machine->index, chunks - held, chunks);
    }
}

void upkeep_replace_left(struct machine *machine)
{
    judge_left(machine);
    struct world *world = machine->world;
    struct history_strand *strand = history_strand(&world->history, machine->identity.actor);
    uint32_t disk_life = machine->disk_life;
    machine_crash(machine, true);
    machine_wipe(machine);
    machine->disk_life = disk_life;
    strand->is_lossy = false;
    schedule_set(&world->schedule, &machine->start, world_after_ms(world, 100));
}

static void on_leave_reply(struct plain_client *client, const struct reply *reply)
{
    struct upkeep *upkeep = container_of(client, struct upkeep, client);
    struct machine *machine = upkeep->leaving;
    if (reply->id != LEAVE_ID) {
        return;
    }
    bool has_left = reply->kind == REPLY_CLUSTER;
    world_trace(upkeep->world, has_left ? "left" : "not left", machine->index,
                machine->identity.actor, has_left ? 0 : reply->error.code);
    plain_client_close(client);
    if (has_left) {
        schedule_clear(&upkeep->world->schedule, &upkeep->ask);
        upkeep->leaving = NULL;
        upkeep_replace_left(machine);
    }
}

static void on_leave_closed(struct plain_client *client)
{
}

static const struct plain_client_ops LEAVE_OPS = {.take = on_leave_reply,
                                                  .closed = on_leave_closed};

static void on_ask(struct happening *happening)
{
    struct upkeep *upkeep = container_of(happening, struct upkeep, ask);
    struct request request = {.kind = REQUEST_CLUSTER, .id = LEAVE_ID};
    request.cluster.which = CLUSTER_LEAVE;
    plain_client_close(&upkeep->client);
    if (plain_client_connect(&upkeep->client, upkeep->leaving->index)) {
        plain_client_send(&upkeep->client, &request);
    }
    set(upkeep, happening, LEAVE_PATIENCE_MS);
}

static void leave_one(struct upkeep *upkeep)
{
    struct machine *machine = any_machine(upkeep);
    if (!upkeep->has_left && machine->index != 0 && are_all_members(upkeep->world) &&
        upkeep->stopping != machine) {
        world_trace(upkeep->world, "leaves", machine->index, machine->identity.actor, 0);
        upkeep->has_left = true;
        upkeep->leaving = machine;
        set(upkeep, &upkeep->ask, 0);
    }
}

bool upkeep_is_idle(const struct upkeep *upkeep)
{
    return !upkeep->leaving;
}

// --- Life --------------------------------------------------------------------------------------

static void on_next(struct happening *happening)
{
    struct upkeep *upkeep = container_of(happening, struct upkeep, next);
    const struct options *options = &upkeep->world->options;
    uint64_t kind = random_below(&upkeep->random, 4);
    if (kind == 0 && options->clean_stops) {
        stop_one(upkeep);
    } else if (kind == 1 && options->full_disks) {
        fill_one(upkeep);
    } else if (kind == 2 && options->slow_clients) {
        slow_one(upkeep);
    } else if (kind == 3 && options->leaves) {
        leave_one(upkeep);
    }
    set(upkeep, happening, between(upkeep, 100, 1500));
}

struct upkeep *upkeep_new(struct world *world)
{
    struct upkeep *upkeep = memory_new(1, sizeof *upkeep);
    upkeep->world = world;
    upkeep->slow = UINT32_MAX;
    upkeep->next.happen = on_next;
    upkeep->stop.happen = on_stop;
    upkeep->empty.happen = on_empty;
    upkeep->hasten.happen = on_hasten;
    upkeep->ask.happen = on_ask;
    random_init(&upkeep->random, world->options.seed ^ RANDOM_SALT);
    plain_client_init(&upkeep->client, world, &LEAVE_OPS, "upkeep");
    return upkeep;
}

void upkeep_free(struct upkeep *upkeep)
{
    struct schedule *schedule = &upkeep->world->schedule;
    schedule_clear(schedule, &upkeep->next);
    schedule_clear(schedule, &upkeep->stop);
    schedule_clear(schedule, &upkeep->empty);
    schedule_clear(schedule, &upkeep->hasten);
    schedule_clear(schedule, &upkeep->ask);
    plain_client_deinit(&upkeep->client);
    free(upkeep);
}

void upkeep_start(struct upkeep *upkeep)
{
    set(upkeep, &upkeep->next, between(upkeep, 500, 3000));
}

void upkeep_end(struct upkeep *upkeep)
{
    struct schedule *schedule = &upkeep->world->schedule;
    schedule_clear(schedule, &upkeep->next);
    schedule_clear(schedule, &upkeep->empty);
    schedule_clear(schedule, &upkeep->hasten);
    schedule_clear(schedule, &upkeep->stop);
    if (upkeep->stopping) {
        upkeep->stops_by = schedule->now;
        on_stop(&upkeep->stop);
    }
    on_empty(&upkeep->empty);
    on_hasten(&upkeep->hasten);
}
