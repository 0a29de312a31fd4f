// One member may be down from before the chunks were issued, so that it learns of the range from a
// peer. Nodes serve recent chunks from their caches, so that member starts only when no cache has
// them any more. The operator repeats the command at each node that still reports the damage.
#include "tests/simulation/faults/lost_range.h"

#include <inttypes.h>
#include <stdlib.h>

#include "storage/disk/disk.h"
#include "tests/simulation/checks/exceptions.h"
#include "tests/simulation/faults/admin.h"
#include "tests/simulation/faults/faults.h"
#include "tests/simulation/faults/scenario.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum { CHUNKS_MAX = 3, POLL_MS = 50, BEGINS_MS = 5000, TRIES_MAX = 20 };

struct lost_range {
    struct world *world;
    struct happening next;
    void (*step)(struct lost_range *range);
    struct machine *absent; // is kept down, or NULL
    uint16_t actor;
    uint32_t chunk; // the index of the first one
    uint32_t chunks_count;
    uint64_t first; // follows the previous chunk, as in the alarm
    uint64_t last;
    struct instant patient_until; // the operator does nothing before
};

static void next_step(struct lost_range *range, void (*step)(struct lost_range *), int64_t ms)
{
    range->step = step;
    schedule_set(&range->world->schedule, &range->next, world_after_ms(range->world, ms));
}

static void on_next(struct happening *happening)
{
    struct lost_range *range = container_of(happening, struct lost_range, next);
    range->step(range);
}

static uint32_t chunks_held(const struct machine *machine, uint16_t actor)
{
    return actor < machine->held_capacity ? machine->held[actor] : 0;
}

static bool find_place(struct machine *machine, uint16_t actor, uint64_t counter,
                       struct chunk_place *place_out)
{
    int result = strand_place_of(machine->store, actor, counter, place_out);
    if (result == ERR_IO) { // a fault that was meant for the machine
        result = strand_place_of(machine->store, actor, counter, place_out);
    }
    return result == 0;
}

static void release_absent(struct lost_range *range)
{
    if (range->absent && !range->absent->is_up) {
        schedule_set(&range->world->schedule, &range->absent->start, range->world->schedule.now);
    }
    range->absent = NULL;
}

// --- The operator --------------------------------------------------------------------------------

static bool has_given_up(const struct lost_range *range, struct machine *machine)
{
    struct chunk_place place;
    if (!find_place(machine, range->actor, range->last, &place) || !place.record.is_hollow) {
        return false;
    }
    if (place.first != range->first || place.record.last != range->last) {
        world_violation(range->world, "kept",
                        "m%u has given up the events from %" PRIu64 ".%u to %" PRIu64
                        ", and the operator named %" PRIu64 " to %" PRIu64,
                        machine->index, place.first, range->actor, place.record.last, range->first,
                        range->last);
    }
    return true;
}

static bool reports_damage(const struct lost_range *range, const struct machine *machine)
{
    struct damaged_chunk found = {.actor = range->actor, .first = range->first - 1};
    return store_next_damage(machine->store, found, &found) && found.actor == range->actor &&
           found.first <= range->last;
}

static bool cuts_produce(const struct lost_range *range)
{
    const struct history_chunk *chunks =
        history_strand(&range->world->history, range->actor)->chunks;
    return (range->chunk > 0 && !chunks[range->chunk - 1].is_complete) ||
           !chunks[range->chunk + range->chunks_count - 1].is_complete;
}

static void give_up(struct lost_range *range)
{
    struct world *world = range->world;
    unsigned start = (unsigned)random_below(&world->random, world->machines_count);
    unsigned done = 0;
    for (unsigned i = 0; i < world->machines_count; i++) {
        struct machine *machine = world->machines[(start + i) % world->machines_count];
        if (!machine->is_up) {
            continue;
        }
        if (has_given_up(range, machine)) {
            removal_book_hold_lost(&world->removals, machine, range->actor, range->last);
            done++;
        } else if (reports_damage(range, machine) && admin_is_idle(world->admin) &&
                   instant_reached(range->patient_until, world->schedule.now)) {
            world_trace(world, "lost", range->actor, range->first, range->last);
            admin_order_lost(world->admin, range->actor, range->first, range->last, machine->index);
        }
    }
    if (done == world->machines_count) {
        world_note(world, RARE_RANGE_GIVEN_UP);
        if (cuts_produce(range)) {
            exception_note(world, EXCEPTION_PRODUCE_CUT);
        }
        world->is_recovering = false;
        return;
    }
    if (done + 1 == world->machines_count) {
        release_absent(range);
    }
    next_step(range, give_up, POLL_MS);
}

// --- The damage ----------------------------------------------------------------------------------

// The loss of any other system event would need other remedies.
static bool has_only_clients_and_removals(const struct history_strand *strand, uint32_t index)
{
    const struct history_chunk *chunk = &strand->chunks[index];
    for (uint32_t i = 0; i <= chunk->last - chunk->first; i++) {
        const struct history_event *event = &strand->events[chunk->event_first + i];
        if (event->name == NAME_SYSTEM && event->kind != KIND_REMOVAL) {
            return false;
        }
    }
    return true;
}

// Whether all machines but the absent one hold the chunk, with some of its events.
static bool may_lose(const struct lost_range *range, uint32_t index)
{
    struct world *world = range->world;
    const struct history_strand *strand = history_strand(&world->history, range->actor);
    for (unsigned i = 0; i < world->machines_count; i++) {
        struct machine *machine = world->machines[i];
        uint32_t held = chunks_held(machine, range->actor);
        struct chunk_place place;
        if (machine == range->absent) {
            if (held > index) {
                return false;
            }
        } else if (!machine->is_up || held <= index ||
                   !find_place(machine, range->actor, strand->chunks[index].first, &place) ||
                   place.record.is_empty) {
            return false;
        }
    }
    return has_only_clients_and_removals(strand, index);
}

static bool choose_chunks(struct lost_range *range)
{
    struct world *world = range->world;
    range->actor =
        world->machines[random_below(&world->random, world->machines_count)]->identity.actor;
    const struct history_strand *strand = history_strand(&world->history, range->actor);
    uint32_t low = range->absent ? chunks_held(range->absent, range->actor) : 0;
    if (low >= strand->chunks_count) {
        return false;
    }
    uint32_t wanted = (uint32_t)world_between(world, 1, CHUNKS_MAX + 1);
    range->chunk = (uint32_t)world_between(world, low, strand->chunks_count);
    range->chunks_count = 0;
    while (range->chunks_count < wanted && may_lose(range, range->chunk + range->chunks_count)) {
        range->last = strand->chunks[range->chunk + range->chunks_count++].last;
    }
    range->first = range->chunk > 0 ? strand->chunks[range->chunk - 1].last + 1 : 1;
    return range->chunks_count > 0;
}

static void damage_copies(struct lost_range *range)
{
    struct world *world = range->world;
    const struct history_strand *strand = history_strand(&world->history, range->actor);
    bool do_restart = options_have_crashes(&world->options) && world_chance(world, 40);
    for (unsigned i = 0; i < world->machines_count; i++) {
        struct machine *machine = world->machines[i];
        for (uint32_t k = 0; k < range->chunks_count && machine != range->absent; k++) {
            disk_medium_write_back(machine->log_medium); // or a crash restores an intact version
            faults_damage_chunk(
                machine, (struct event_id){strand->chunks[range->chunk + k].first, range->actor});
        }
        if (do_restart && machine != range->absent) {
            machine_crash(machine, true);
            schedule_set(&world->schedule, &machine->start,
                         world_after_ms(world, world_between(world, 1, 200)));
        }
    }
    if (range->absent) {
        world_note(world, RARE_LOST_RANGE_RECEIVED);
    }
    if (do_restart) {
        release_absent(range);
    }
}

static void damage(struct lost_range *range)
{
    struct world *world = range->world;
    if (world->is_calm || (range->absent && range->absent->is_up)) {
        return;
    }
    for (unsigned i = 0; i < TRIES_MAX; i++) {
        if (choose_chunks(range)) {
            damage_copies(range);
            world->is_recovering = true;
            range->patient_until = world_after_ms(world, world_between(world, 0, 3000));
            next_step(range, give_up, POLL_MS);
            return;
        }
    }
    next_step(range, damage, POLL_MS);
}

static void begin(struct lost_range *range)
{
    struct world *world = range->world;
    if (world->is_calm) {
        return;
    }
    if (!scenario_are_all_well(world)) {
        next_step(range, begin, POLL_MS);
        return;
    }
    if (world->machines_count > 1 && world_chance(world, 50)) {
        range->absent = world->machines[random_below(&world->random, world->machines_count)];
        machine_crash(range->absent, true);
        schedule_clear(&world->schedule, &range->absent->start);
    }
    next_step(range, damage, world_between(world, 500, 2000));
}

// --- Life ----------------------------------------------------------------------------------------

struct lost_range *lost_range_new(struct world *world)
{
    struct lost_range *range = memory_new(1, sizeof *range);
    range->world = world;
    range->next.happen = on_next;
    return range;
}

void lost_range_free(struct lost_range *range)
{
    schedule_clear(&range->world->schedule, &range->next);
    free(range);
}

void lost_range_start(struct lost_range *range)
{
    if (range->world->options.scenario == SCENARIO_LOST) {
        next_step(range, begin, world_between(range->world, 1, BEGINS_MS));
    }
}
