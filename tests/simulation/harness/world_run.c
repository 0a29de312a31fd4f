// Machines and clients are made in one order and freed in another: clients first, so that no
// machine has anybody to tell.
#include "tests/simulation/harness/world_run.h"

#include <stdlib.h>

#include "tests/simulation/checks/access_book.h"
#include "tests/simulation/checks/check_causes.h"
#include "tests/simulation/checks/device_book.h"
#include "tests/simulation/checks/ledger.h"
#include "tests/simulation/clients/consumer.h"
#include "tests/simulation/clients/devices.h"
#include "tests/simulation/clients/latest_reader.h"
#include "tests/simulation/clients/number_reader.h"
#include "tests/simulation/clients/numbered_client.h"
#include "tests/simulation/clients/producer.h"
#include "tests/simulation/clients/reader.h"
#include "tests/simulation/clients/redis_clients.h"
#include "tests/simulation/clients/remover.h"
#include "tests/simulation/clients/timer_client.h"
#include "tests/simulation/clients/tokens.h"
#include "tests/simulation/faults/admin.h"
#include "tests/simulation/faults/ambush.h"
#include "tests/simulation/faults/upkeep.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum { HAPPENINGS_PER_SECOND_MAX = 3000000 };

// A third of the clusters is new. The others are up to a year old, or up to 30 years.
static uint64_t choose_age_ms(uint64_t seed)
{
    const uint64_t year_ms = UINT64_C(365) * 24 * 3600 * 1000;
    const uint64_t limits_ms[] = {1, year_ms, 30 * year_ms};
    struct random random;
    random_init(&random, ~seed);
    uint64_t limit_ms = limits_ms[random_below(&random, 3)];
    return random_below(&random, limit_ms);
}

struct world *world_new(const struct options *options, bool is_traced)
{
    struct world *world = memory_new(1, sizeof *world);
    // So late that the ids of a restored cluster exceed COUNTER_JUMP_MAX.
    *world = (struct world){.options = *options, .is_traced = is_traced, .wall_ms = 1817000000000};
    world->age_ms = choose_age_ms(options->seed);
    world->wall_ms += world->age_ms;
    random_init(&world->random, options->seed);
    network_init(&world->network, &world->schedule, &world->random);
    history_init(&world->history, world);
    world->machines = memory_new(options->nodes, sizeof *world->machines);
    world->producers = memory_new(options->producers, sizeof *world->producers);
    world->consumers = memory_new(options->consumers, sizeof *world->consumers);
    world->machines_count = options->nodes;
    world->producers_count = options->producers;
    world->consumers_count = options->consumers;
    world->admin = admin_new(world);
    world->access = access_book_new(world);
    world->causes = cause_book_new(world);
    world->tokens = tokens_new(world);
    for (unsigned i = 0; i < options->nodes; i++) {
        world->machines[i] = machine_new(world, i);
    }
    for (unsigned i = 0; i < options->producers; i++) {
        world->producers[i] = producer_new(world, i);
    }
    for (unsigned i = 0; i < options->consumers; i++) {
        world->consumers[i] = consumer_new(world, i);
    }
    world->series.world = world->voting.world = world->removals.world = world->timers.world = world;
    world->timer_client = timer_client_new(world);
    world->remover = remover_new(world);
    world->ambush = ambush_new(world);
    world->numbered = memory_new(options->numbered + 1, sizeof *world->numbered);
    world->numbered_count = options->numbered;
    for (unsigned i = 0; i < options->numbered; i++) {
        world->numbered[i] = numbered_client_new(world, i);
    }
    world->number_reader = number_reader_new(world);
    world->latest_reader = latest_reader_new(world);
    world->redis = redis_clients_new(world);
    world->device_book = device_book_new(world);
    world->devices = devices_new(world);
    world->reader = reader_new(world);
    world->upkeep = upkeep_new(world);
    world->ledgers = memory_new(options->ledgers, sizeof *world->ledgers);
    for (unsigned i = 0; i < options->ledgers; i++) {
        world->ledgers[i] = ledger_new(world, i);
    }
    world->ledgers_count = options->ledgers;
    return world;
}

void world_free(struct world *world)
{
    for (unsigned i = 0; i < world->producers_count; i++) {
        producer_free(world->producers[i]);
    }
    for (unsigned i = 0; i < world->consumers_count; i++) {
        consumer_free(world->consumers[i]);
    }
    for (unsigned i = 0; i < world->numbered_count; i++) {
        numbered_client_free(world->numbered[i]);
    }
    number_reader_free(world->number_reader);
    latest_reader_free(world->latest_reader);
    redis_clients_free(world->redis);
    devices_free(world->devices);
    reader_free(world->reader);
    timer_client_free(world->timer_client);
    remover_free(world->remover);
    tokens_free(world->tokens);
    upkeep_free(world->upkeep);
    for (unsigned i = 0; i < world->ledgers_count; i++) {
        ledger_free(world->ledgers[i]);
    }
    world->ledgers_count = 0;
    schedule_clear(&world->schedule, &world->look);
    schedule_clear(&world->schedule, &world->upgrade);
    for (unsigned i = 0; i < world->machines_count; i++) {
        machine_free(world->machines[i]);
    }
    if (world->trial) {
        machine_free(world->trial);
    }
    ambush_free(world->ambush);
    series_book_deinit(&world->series);
    removal_book_deinit(&world->removals);
    timer_book_deinit(&world->timers);
    operations_deinit(&world->operations);
    free(world->numbered);
    admin_free(world->admin);
    access_book_free(world->access);
    device_book_free(world->device_book);
    cause_book_free(world->causes);
    free(world->machines);
    free(world->producers);
    free(world->consumers);
    free(world->ledgers);
    network_deinit(&world->network);
    history_deinit(&world->history);
    schedule_deinit(&world->schedule);
    free(world);
}

bool world_pass(struct world *world, int64_t ms)
{
    struct instant until = world_after_ms(world, ms);
    uint64_t happened_max = world->schedule.happened + (uint64_t)(ms + 1000) *
                                                           HAPPENINGS_PER_SECOND_MAX / 1000 *
                                                           (world->machines_count / 50 + 1);
    while (!world->violation.check && schedule_step(&world->schedule, until)) {
        if (world->schedule.happened > happened_max) {
            world_violation(world, "liveness", "more happens than can: somebody spins");
        }
    }
    return !world->violation.check;
}

int64_t world_pass_until(struct world *world, bool (*holds)(struct world *world), int64_t ms_max,
                         int64_t poll_ms)
{
    int64_t begun = world->schedule.now.ns;
    while (!holds(world)) {
        int64_t passed = (world->schedule.now.ns - begun) / 1000000;
        if (passed >= ms_max || !world_pass(world, poll_ms)) {
            return -1;
        }
    }
    return (world->schedule.now.ns - begun) / 1000000;
}
