// What is wanted is chosen once for each name: whoever creates it anew wants the same.
#include "tests/simulation/checks/ledger.h"

#include <stdio.h>
#include <stdlib.h>

#include "server/cluster/cluster_state.h"
#include "server/durable/attachments_state.h"
#include "tests/simulation/clients/group_consumer.h"
#include "tests/simulation/clients/group_operator.h"
#include "tests/simulation/clients/lease_worker.h"
#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

enum { RANDOM_SALT = 0x6120775, KEY_UNKNOWN = UINT8_MAX };

static bool chance(struct ledger *ledger, unsigned percent)
{
    return random_below(&ledger->random, 100) < percent;
}

static uint32_t between(struct ledger *ledger, uint32_t low, uint32_t high)
{
    return low + (uint32_t)random_below(&ledger->random, high - low);
}

static void choose_start(struct ledger *ledger)
{
    static const enum start_kind STARTS[] = {START_BEGINNING,   START_BEGINNING, START_BEGINNING,
                                             START_BEGINNING,   START_END,       START_AT_ID,
                                             START_AT_AFTER_ID, START_AT_TIME,   START_AT_TIME};
    ledger->start = (struct request_start){
        .kind = STARTS[between(ledger, 0, sizeof STARTS / sizeof STARTS[0])],
        .id = {.counter = between(ledger, 1, 3000), .actor = (uint16_t)between(ledger, 1, 4)},
        .time_ms = ledger->world->wall_ms + between(ledger, 1000, 12000),
    };
}

static void choose_definition(struct ledger *ledger)
{
    struct subscription_definition *definition = &ledger->definition;
    subscription_definition_init(definition);
    wanted_choose(&ledger->wanted, &ledger->random, true, ledger->world->wall_ms + WANTED_FROM_MS);
    memcpy(definition->entries, ledger->wanted.entries, sizeof ledger->wanted.entries);
    definition->entries_count = ledger->wanted.entries_count;
    memcpy(definition->attributes, ledger->wanted.attributes, sizeof ledger->wanted.attributes);
    definition->attributes_count = ledger->wanted.attributes_count;
    definition->timestamp_min_ms = ledger->wanted.timestamp_min_ms;
    definition->is_stable_order = chance(ledger, 30);
    definition->key = (enum group_key_kind)random_below(&ledger->random, 4);
    if (definition->key == GROUP_KEY_COMPONENTS) {
        definition->key_components = between(ledger, 1, 4);
    } else if (definition->key == GROUP_KEY_ATTRIBUTE) {
        definition->key_attribute = bytes_of_text(EVENT_ATTRIBUTE);
    }
    definition->concurrency = chance(ledger, 20) ? between(ledger, 1, 3) : 16;
    definition->attempts = chance(ledger, 30)   ? 0
                           : chance(ledger, 70) ? between(ledger, 1, 4)
                                                : between(ledger, 4, 8);
    definition->ack_wait_ms = between(ledger, 2000, 6000);
    definition->checkpoint_every = chance(ledger, 50) ? between(ledger, 1, 60) : 1000;
    definition->checkpoint_after_ms = between(ledger, 100, 1500);
    definition->queue = chance(ledger, 50) ? between(ledger, 1, 40) : 1000;
    definition->is_transient = chance(ledger, 15);
    // One in four has the default retry delay, with a maximum that lets the run end.
    definition->backoff.max_ms = 2000;
    definition->backoff.is_none = definition->ack_wait_ms % 4 != 0;
    choose_start(ledger);
}

struct ledger *ledger_new(struct world *world, unsigned index)
{
    struct ledger *ledger = memory_new(1, sizeof *ledger);
    ledger->world = world;
    ledger->index = index;
    random_init(&ledger->random, world->options.seed ^ ((uint64_t)RANDOM_SALT << (index + 8)));
    snprintf(ledger->name, sizeof ledger->name, "group-%u", index);
    choose_definition(ledger);
    bool has_only_leases = chance(ledger, 50);
    ledger->consumers_count = has_only_leases ? 0 : between(ledger, 1, LEDGER_CONSUMERS_MAX + 1);
    for (unsigned i = 0; i < ledger->consumers_count; i++) {
        ledger->consumers[i] = group_consumer_new(ledger, i);
    }
    ledger->operator= group_operator_new(ledger);
    bool has_workers = has_only_leases || chance(ledger, 40);
    ledger->workers_count = has_workers ? between(ledger, 1, LEDGER_WORKERS_MAX + 1) : 0;
    for (unsigned i = 0; i < ledger->workers_count; i++) {
        ledger->workers[i] = lease_worker_new(ledger, i);
    }
    return ledger;
}

static void records_free(struct ledger_records *records)
{
    for (uint32_t i = 0; i < records->count; i++) {
        position_deinit(&records->items[i].position);
    }
    free(records->items);
}

void ledger_free(struct ledger *ledger)
{
    for (unsigned i = 0; i < ledger->consumers_count; i++) {
        group_consumer_free(ledger->consumers[i]);
    }
    for (unsigned i = 0; i < ledger->workers_count; i++) {
        lease_worker_free(ledger->workers[i]);
    }
    group_operator_free(ledger->operator);
    for (uint32_t i = 0; i < ledger->actors; i++) {
        free(ledger->items[i]);
    }
    for (unsigned i = 0; i < HOSTS_WITH_PATHS_MAX; i++) {
        for (unsigned key = 0; key < LEDGER_KEYS_MAX; key++) {
            passed_causes_deinit(&ledger->views[i].first_causes[key]);
        }
    }
    free(ledger->items);
    free(ledger->items_capacity);
    free(ledger->open);
    free(ledger->clean);
    records_free(&ledger->changes);
    records_free(&ledger->checkpoints);
    free(ledger);
}

void ledger_start(struct ledger *ledger)
{
    for (unsigned i = 0; i < ledger->consumers_count; i++) {
        group_consumer_start(ledger->consumers[i]);
    }
    for (unsigned i = 0; i < ledger->workers_count; i++) {
        lease_worker_start(ledger->workers[i]);
    }
    group_operator_start(ledger->operator);
}

void ledger_settle(struct ledger *ledger)
{
    group_operator_stop(ledger->operator);
    for (unsigned i = 0; i < ledger->workers_count; i++) {
        lease_worker_settle(ledger->workers[i]);
    }
    for (unsigned i = 0; i < ledger->consumers_count; i++) {
        group_consumer_settle(ledger->consumers[i]);
    }
}

void ledger_leave(struct ledger *ledger, unsigned machine)
{
    for (unsigned i = 0; i < ledger->workers_count; i++) {
        lease_worker_leave(ledger->workers[i], machine);
    }
    for (unsigned i = 0; i < ledger->consumers_count; i++) {
        group_consumer_leave(ledger->consumers[i], machine);
    }
}

// --- Events ------------------------------------------------------------------------------------

bool ledger_matches(const struct ledger *ledger, const struct history_event *event)
{
    return wanted_has(&ledger->wanted, event);
}

// How long the first components of a name are.
static size_t front_length(const char *name, unsigned components)
{
    size_t at = name[0] == '/';
    while (name[at] != '\0' && !(name[at] == '/' && --components == 0)) {
        at++;
    }
    return at;
}

static bool has_same_front(const char *a, const char *b, unsigned components)
{
    size_t length = front_length(a, components);
    return length == front_length(b, components) && memcmp(a, b, length) == 0;
}

// A small number that is the same for events of one key.
static uint8_t key_of(const struct ledger *ledger, const struct history_event *event)
{
    const struct subscription_definition *definition = &ledger->definition;
    char value = event_attribute(event->produce, event->place);
    uint8_t name = 0;
    if (event->name == NAME_SYSTEM) {
        return 0;
    }
    switch (definition->key) {
    case GROUP_KEY_NONE:
        return 0;
    case GROUP_KEY_NAMESPACE:
        return event->name;
    case GROUP_KEY_COMPONENTS:
        while (!has_same_front(HISTORY_NAMES[name], HISTORY_NAMES[event->name],
                               definition->key_components)) {
            name++;
        }
        return name;
    case GROUP_KEY_ATTRIBUTE:
        return value != '\0' ? (uint8_t)(1 + value - 'a') : 0;
    }
    return 0;
}

static void make_items(struct ledger *ledger, struct ledger_place place)
{
    const struct history_strand *strand = history_strand(&ledger->world->history, place.actor);
    uint32_t actors = ledger->actors;
    ledger->items = memory_grow(ledger->items, &actors, place.actor + 1U, sizeof *ledger->items);
    ledger->items_capacity = memory_grow(ledger->items_capacity, &ledger->actors, place.actor + 1U,
                                         sizeof *ledger->items_capacity);
    uint32_t *capacity = &ledger->items_capacity[place.actor];
    uint32_t had = *capacity;
    ledger->items[place.actor] = memory_grow(ledger->items[place.actor], capacity,
                                             strand->events_count, sizeof **ledger->items);
    for (uint32_t i = had; i < *capacity; i++) {
        ledger->items[place.actor][i].key = KEY_UNKNOWN;
    }
}

struct ledger_item *ledger_item(struct ledger *ledger, struct ledger_place place)
{
    if (place.actor >= ledger->actors || place.index >= ledger->items_capacity[place.actor]) {
        make_items(ledger, place);
    }
    struct ledger_item *item = &ledger->items[place.actor][place.index];
    if (item->key == KEY_UNKNOWN) {
        const struct history_strand *strand = history_strand(&ledger->world->history, place.actor);
        item->key = key_of(ledger, &strand->events[place.index]);
    }
    return item;
}

bool ledger_find(const struct ledger *ledger, struct event_id id, struct ledger_place *place_out)
{
    const struct history_strand *strand = history_strand(&ledger->world->history, id.actor);
    uint32_t index = history_event_above(strand, id.counter - 1);
    *place_out = (struct ledger_place){.actor = id.actor, .index = index};
    return id.counter > 0 && index < strand->events_count &&
           strand->events[index].counter == id.counter;
}

struct event_id ledger_id(const struct ledger *ledger, struct ledger_place place)
{
    const struct history_strand *strand = history_strand(&ledger->world->history, place.actor);
    return (struct event_id){.counter = strand->events[place.index].counter, .actor = place.actor};
}

bool ledger_is_disturbed(const struct world *world, unsigned machine, int64_t since_ns)
{
    return world->machines[machine]->frozen_until.ns > since_ns;
}

bool ledger_was_held_up(struct world *world, unsigned coordinator, unsigned machine,
                        int64_t since_ns)
{
    const struct path *path = network_path(&world->network, coordinator, machine);
    return ledger_is_disturbed(world, coordinator, since_ns) ||
           ledger_is_disturbed(world, machine, since_ns) || path->blocked_until.ns > since_ns;
}

struct ledger_route ledger_route(const struct ledger *ledger, unsigned machine)
{
    const struct machine *asked = ledger->world->machines[machine];
    if (!asked->is_up) {
        return (struct ledger_route){0};
    }
    const struct peer_forwards *peer =
        attachments_coordinator(asked->service->cluster->attachments, bytes_of_text(ledger->name));
    return peer ? (struct ledger_route){peer->actor, peer->id}
                : (struct ledger_route){asked->identity.actor, 0};
}

bool ledger_keeps_route(const struct ledger *ledger, unsigned machine, struct ledger_route route)
{
    const struct ledger_route now = ledger_route(ledger, machine);
    return now.actor == route.actor && now.link == route.link;
}
