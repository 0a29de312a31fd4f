// An erasure is complete only when the timers that hold its data are gone too.
#include "storage/indexer/indexer.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/timers_fixture.h"

START_TEST(a_backup_delays_the_sweep_but_not_an_erasure)
{
    struct reason reason;
    setup(1);
    erase_timers("/none");
    sweep_all();
    add_set("/a", 1);
    commit_records(1);
    store_hold_stubs(world.log.store);
    commit_position(timers[0].place);
    sweep_all();
    ck_assert(has_event(timers[0].place.id));
    add_set("/a", 2);
    commit_position(timers[1].place);
    erase_name("/a"); // stands for the fired events
    uint64_t ticket =
        store_request_erasure(world.log.store, store_port_gone_serial(world.log.port));
    while (store_step_sweep(world.log.store, sweep_ms)) {
    }
    ck_assert_int_eq(store_erasure_result(world.log.store, ticket, &reason), STORE_ERASING);
    sweep_all();
    ck_assert_int_eq(store_erasure_result(world.log.store, ticket, &reason), 0);
    ck_assert(!has_event(timers[0].place.id) && !has_event(timers[1].place.id));
    store_release_stubs(world.log.store);
    world_deinit(&world);
}
END_TEST

static uint64_t request_erasure(void)
{
    return store_request_erasure(world.log.store, store_port_gone_serial(world.log.port));
}

// The clock stands still, so no periodic retry helps.
static int erasure_result_at_rest(uint64_t ticket)
{
    struct reason reason;
    indexer_ask_for_flush(world.log.store); // a running indexer flushes within a second
    fixture_index(&world.log);
    for (unsigned steps = 0; store_step_sweep(world.log.store, sweep_ms); steps++) {
        ck_assert_uint_lt(steps, 1000);
    }
    return store_erasure_result(world.log.store, ticket, &reason);
}

// The search for a single id does not pass the older chunks.
static void erase_newest_id(const char *name)
{
    struct removal removal = {.names = {.text = bytes_of_text(name), .is_exact = true},
                              .is_erasure = true};
    const uint16_t actor = world.head.actor;
    const uint64_t last = version_vector_get(store_port_vector(world.log.port), actor);
    ck_assert_int_eq(position_add(&removal.position, actor, last, last), 0);
    fixture_remove(&world.log, &removal);
    removal_deinit(&removal);
}

// Lets an erasure without a request become due.
static void sweep_after_erasure_delay(void)
{
    sweep_all();
    sweep_ms += 10 * MINUTE_MS;
    sweep_all();
}

enum timer_fate { FATE_FIRED, FATE_CANCELLED, FATE_WAITING, FATES_COUNT };

// Erases two timers. The first is in a damaged chunk.
static void erase_damaged_timer(enum timer_fate fate, struct buffer *copy)
{
    setup(1);
    add_set("/a", 1);
    add_set("/a", 2);
    commit_records(1);
    if (fate == FATE_FIRED) {
        commit_position(timers[1].place);
    } else if (fate == FATE_CANCELLED) {
        add_cancel(&timers[0]);
        commit_records(1);
        let_all_hold_the_log();
    }
    fixture_index(&world.log);
    damage_chunk(timers[0].place.id, copy);
    if (fate == FATE_FIRED) {
        erase_newest_id("/a"); // stands for the fired event
    } else {
        erase_timers("/a");
    }
}

START_TEST(an_erasure_reports_a_damaged_timer_until_it_is_repaired_or_lost)
{
    struct buffer copy = {0};
    erase_damaged_timer(_i % FATES_COUNT, &copy);
    ck_assert_int_eq(erasure_result_at_rest(request_erasure()), ERR_CORRUPT);
    const uint64_t ticket = request_erasure();
    ck_assert_int_eq(erasure_result_at_rest(ticket), ERR_CORRUPT);
    sweep_after_erasure_delay();
    ck_assert(has_event(timers[0].place.id) && !has_event(timers[1].place.id));
    ck_assert_uint_eq(status_now().uncompacted_bytes, 0);
    ck_assert_int_eq(erasure_result_at_rest(ticket), ERR_CORRUPT);
    const struct event_id id = timers[0].place.id;
    struct append repair = {.kind = APPEND_REPAIR, .bytes = buffer_bytes(&copy)};
    struct append loss = {
        .kind = APPEND_HOLLOW, .actor = id.actor, .first = id.counter, .last = id.counter};
    ck_assert_int_eq(fixture_submit(&world.log, _i < FATES_COUNT ? &repair : &loss), 0);
    ck_assert_int_eq(erasure_result_at_rest(ticket), 0);
    ck_assert(_i >= FATES_COUNT || !has_event(id));
    ck_assert_uint_eq(status_now().uncompacted_bytes, 0);
    buffer_deinit(&copy);
    world_deinit(&world);
}
END_TEST

START_TEST(an_erasure_that_met_a_damaged_timer_goes_on_after_a_restart)
{
    struct buffer copy = {0};
    erase_damaged_timer(FATE_FIRED, &copy);
    sweep_after_erasure_delay();
    ck_assert_uint_eq(status_now().uncompacted_bytes, 0);
    fixture_close(&world.log);
    world_open(&world);
    sweep_all();
    struct append repair = {.kind = APPEND_REPAIR, .bytes = buffer_bytes(&copy)};
    ck_assert_int_eq(fixture_submit(&world.log, &repair), 0);
    sweep_all();
    ck_assert(!has_event(timers[0].place.id));
    ck_assert_uint_eq(status_now().uncompacted_bytes, 0);
    buffer_deinit(&copy);
    world_deinit(&world);
}
END_TEST

START_TEST(an_erasure_reports_a_damaged_position_that_the_index_lacks)
{
    struct buffer copy = {0};
    setup(1);
    add_set("/a", 1);
    commit_records(1);
    const struct event_id fired = next_id();
    commit_position(timers[0].place);
    add_set("/a", MINUTE_MS);
    commit_records(1);
    damage_chunk(fired, &copy);
    fixture_close(&world.log);
    disk_medium_free(world.log.index_medium);
    world.log.index_medium = disk_medium_new();
    disk_medium_set_free(world.log.index_medium, UINT64_MAX);
    world_open(&world);
    store_port_refresh(world.log.port);
    erase_newest_id("/a");
    const uint64_t ticket = request_erasure();
    ck_assert_int_eq(erasure_result_at_rest(ticket), ERR_CORRUPT);
    struct append repair = {.kind = APPEND_REPAIR, .bytes = buffer_bytes(&copy)};
    ck_assert_int_eq(fixture_submit(&world.log, &repair), 0);
    ck_assert(!store_step_sweep(world.log.store, sweep_ms)); // it waits for the index
    ck_assert_int_eq(erasure_result_at_rest(ticket), 0);
    ck_assert(!has_event(timers[0].place.id));
    buffer_deinit(&copy);
    world_deinit(&world);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("storage/timers_erasure");
    suite_add(suite, a_backup_delays_the_sweep_but_not_an_erasure);
    suite_add_loop(suite, an_erasure_reports_a_damaged_timer_until_it_is_repaired_or_lost, 0,
                   2 * FATES_COUNT);
    suite_add(suite, an_erasure_that_met_a_damaged_timer_goes_on_after_a_restart);
    suite_add(suite, an_erasure_reports_a_damaged_position_that_the_index_lacks);
    return check_main(suite);
}
