#include "tests/unit/storage/timers_fixture.h"

#include <check.h>
#include <stdio.h>

#include "storage/store_state.h"

struct world world;
struct model_timer timers[TIMERS_MAX];
size_t timers_count;
struct timer_place fired_position;
uint64_t sweep_ms;

void setup(uint64_t seed)
{
    world_init(&world, seed, DISK_KIND_MEMORY);
    timers_count = 0;
    fired_position = (struct timer_place){0};
    sweep_ms = 1;
}

// --- Writing -------------------------------------------------------------------------------------

struct event_id next_id(void)
{
    return (struct event_id){world.clock + 2 + world.events_count, world.head.actor};
}

void commit_records(uint32_t chunk_events)
{
    world.head.flags = CHUNK_HAS_SYSTEM;
    commit_slot(&world, chunk_events);
    world.head.flags = 0;
}

struct model_timer *add_set_with(const char *target, uint64_t due_ms, struct bytes data,
                                 const struct event_origin *origin)
{
    ck_assert_uint_lt(timers_count, TIMERS_MAX);
    struct model_timer *timer = &timers[timers_count++];
    *timer = (struct model_timer){.place = {due_ms, next_id()}};
    snprintf(timer->target, sizeof timer->target, "%s", target);
    const struct event event = {.name = bytes_of_text(target), .data = data};
    ck_assert_int_eq(timer_set_append(&world.events, &event, due_ms, false, origin), 0);
    world.events_count++;
    return timer;
}

struct model_timer *add_set(const char *target, uint64_t due_ms)
{
    const uint64_t counter = next_id().counter;
    return add_set_with(target, due_ms, bytes_of(&counter, sizeof counter), NULL);
}

void add_note(struct timer_note note)
{
    ck_assert_int_eq(timer_note_append(&world.events, &note), 0);
    world.events_count++;
}

void add_cancel(struct model_timer *timer)
{
    timer->is_cancelled = true;
    add_note((struct timer_note){TIMER_CANCEL, timer->place, bytes_of_text(timer->target)});
}

void commit_position(struct timer_place place)
{
    fired_position = place;
    add_note((struct timer_note){.kind = TIMER_FIRED, .place = place});
    commit_records(1);
}

void erase_name(const char *name)
{
    struct removal removal = {.names = {.text = bytes_of_text(name), .is_exact = true},
                              .is_erasure = true};
    ck_assert_int_eq(position_cover(&removal.position, store_port_vector(world.log.port)), 0);
    fixture_remove(&world.log, &removal);
    removal_deinit(&removal);
}

void erase_timers(const char *target)
{
    char name[64];
    snprintf(name, sizeof name, TIMER_PREFIX "%s", target);
    erase_name(name);
    for (size_t i = 0; i < timers_count; i++) {
        timers[i].is_erased |= strcmp(timers[i].target, target) == 0;
    }
}

void sweep_all(void)
{
    sweep_ms += MINUTE_MS;
    fixture_index(&world.log);
    for (unsigned steps = 0; store_step_sweep(world.log.store, sweep_ms); steps++) {
        ck_assert_uint_lt(steps, 100000);
    }
}

void let_all_hold_the_log(void)
{
    ck_assert_int_eq(store_set_held_by_all(world.log.store, store_port_vector(world.log.port)), 0);
}

void restart(bool loses_index)
{
    fixture_abandon(&world.log);
    struct disk_medium *log = world.log.log_medium;
    disk_medium_crash(log, draw(&world, disk_medium_unsynced(log) + 1));
    if (loses_index) {
        disk_medium_free(world.log.index_medium);
        world.log.index_medium = disk_medium_new();
        disk_medium_set_free(world.log.index_medium, UINT64_MAX);
    } else {
        struct disk_medium *index = world.log.index_medium;
        disk_medium_crash(index, draw(&world, disk_medium_unsynced(index) + 1));
    }
    world_open(&world);
    store_port_refresh(world.log.port);
}

// --- The log -------------------------------------------------------------------------------------

struct store_status status_now(void)
{
    struct store_status status;
    store_status(world.log.store, &status);
    return status;
}

bool has_event(struct event_id id)
{
    struct chunk_place place;
    ck_assert_int_eq(strand_place_of(world.log.store, id.actor, id.counter, &place), 0);
    return !place.record.is_empty && !(place.record.gone >> (id.counter - place.first) & 1);
}

void damage_chunk(struct event_id first, struct buffer *copy)
{
    uint8_t bytes[EVENT_ID_KEY_LENGTH] = {0};
    const struct bytes key = bytes_of(bytes, sizeof bytes);
    event_id_encode_key(first, bytes);
    ck_assert_int_eq(disk_get(world.log.log, LOG_CHUNKS, key, copy), 0);
    ck_assert_int_eq(
        disk_medium_flip(world.log.log_medium, LOG_CHUNKS, key, 8 * CHUNK_HEADER_LENGTH), 0);
}
