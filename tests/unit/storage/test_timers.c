// The calendar and the sweep of timers, beside a model. The test plays the leader.
#include "proto/base/limits.h"
#include "storage/index/index.h"
#include "storage/store_state.h"
#include "storage/timers_query.h"
#include "tests/unit/check_main.h"
#include "tests/unit/storage/timers_fixture.h"

// --- Reading -------------------------------------------------------------------------------------

static int ask(struct timers_query *query, const char *pattern)
{
    struct read read;
    read_init(&read, READ_ROWS);
    read.filter = pattern ? fixture_filter(pattern) : NULL;
    read.rows.timers = query;
    read.rows.ordinal_min = store_port_ordinal(world.log.port);
    fixture_read(&world.log, &read);
    int result = read.result;
    read_deinit(&read);
    return result;
}

static void query_deinit(struct timers_query *query)
{
    buffer_deinit(&query->from);
    buffer_deinit(&query->rows);
}

static bool is_waiting(const struct model_timer *timer)
{
    return !timer->is_cancelled && !timer->is_erased &&
           timer_place_compare(timer->place, fired_position) > 0;
}

// The first waiting timer above `after` whose target matches, or NULL.
static const struct model_timer *model_next(struct timer_place after, const struct filter *filter)
{
    const struct model_timer *next = NULL;
    for (const struct model_timer *timer = timers; timer < timers + timers_count; timer++) {
        if (is_waiting(timer) && timer_place_compare(timer->place, after) > 0 &&
            (!next || timer_place_compare(timer->place, next->place) < 0) &&
            (!filter || filter_matches(filter, bytes_of_text(timer->target)))) {
            next = timer;
        }
    }
    return next;
}

// Checks that the rows are the model's next timers, and moves *last.
static void expect_rows(const struct timers_query *query, const struct filter *filter,
                        struct timer_place *last)
{
    uint32_t count = 0;
    for (struct bytes rest = buffer_bytes(&query->rows); rest.length > 0; count++) {
        const struct model_timer *timer = model_next(*last, filter);
        struct timer_row row;
        ck_assert(timer_row_next(&rest, &row) == 0 && timer &&
                  timer_place_compare(row.place, timer->place) == 0 &&
                  bytes_equal(row.event.name, bytes_of_text(timer->target)) &&
                  bytes_equal(row.event.data, bytes_of(&timer->place.id.counter, 8)));
        *last = row.place;
    }
    ck_assert_uint_le(count, query->rows_max);
}

static void expect_list(const char *pattern)
{
    struct timers_query query = {.kind = TIMERS_PAGE,
                                 .rows_max = 1 + draw(&world, 100),
                                 .bytes_max = 1 + draw(&world, 4000)};
    struct filter *filter = pattern ? fixture_filter(pattern) : NULL;
    struct timer_place last = {0};
    do {
        ck_assert_int_eq(ask(&query, pattern), 0);
        expect_rows(&query, filter, &last);
        ck_assert(query.has_more == (query.from.length > 0));
    } while (query.has_more);
    ck_assert_ptr_null(model_next(last, filter));
    ck_assert_int_eq(timer_place_compare(query.position, fired_position), 0);
    filter_unref(filter);
    query_deinit(&query);
}

static struct row_lookup look_up_timer(struct event_id id, const char *target)
{
    uint8_t key[EVENT_ID_KEY_LENGTH];
    event_id_encode_key(id, key);
    struct row_lookup lookup = {
        .kind = ROW_TIMER, .name = bytes_of_text(target), .producer = bytes_of(key, sizeof key)};
    ck_assert_int_ge(look_up(&world, &lookup, 1, true), 0);
    lookup.producer = (struct bytes){0};
    return lookup;
}

// The CANCEL of a timer that the position has passed may be swept.
static void expect_timer(const struct model_timer *timer)
{
    const struct row_lookup lookup = look_up_timer(timer->place.id, timer->target);
    struct timers_query query = {.kind = TIMERS_ONE, .id = timer->place.id};
    ck_assert_int_eq(ask(&query, NULL), 0);
    ck_assert(lookup.is_found == (query.rows.length > 0));
    ck_assert(is_waiting(timer) == (lookup.is_found && !lookup.is_cancelled));
    ck_assert(!lookup.is_found || lookup.row.time_ms == timer->place.due_ms);
    if (timer_place_compare(timer->place, fired_position) > 0) {
        ck_assert(timer->is_cancelled == lookup.is_cancelled);
    }
    ck_assert(!look_up_timer(timer->place.id, "/other").is_found);
    query_deinit(&query);
}

static void fire_until(uint64_t until_ms)
{
    struct timers_query query = {.kind = TIMERS_DUE,
                                 .until_ms = until_ms,
                                 .rows_max = 1 + draw(&world, 100),
                                 .bytes_max = 1 + draw(&world, 4000)};
    do {
        struct timer_place last = fired_position;
        ck_assert_int_eq(ask(&query, NULL), 0);
        expect_rows(&query, NULL, &last);
        ck_assert_uint_le(query.passed.due_ms, until_ms);
        const struct model_timer *next = model_next(last, NULL);
        ck_assert(!next || (timer_place_compare(next->place, query.passed) > 0 &&
                            query.next_due_ms <= next->place.due_ms));
        if (timer_place_compare(query.passed, fired_position) > 0) {
            commit_position(query.passed);
        }
    } while (query.has_more);
    ck_assert_uint_gt(query.next_due_ms, until_ms);
    query_deinit(&query);
}

static int count_key(void *count, struct bytes key, struct bytes value)
{
    (*(uint64_t *)count)++;
    return 0;
}

static uint64_t count_keys(const char *prefix)
{
    uint64_t count = 0;
    ck_assert_int_eq(store_visit_meta(world.log.store, bytes_of_text(prefix), count_key, &count),
                     0);
    return count;
}

// --- Tests ---------------------------------------------------------------------------------------

static void commit_random_records(uint64_t now_ms)
{
    for (unsigned left = 1 + draw(&world, 30); left > 0; left--) {
        struct model_timer *old = &timers[draw(&world, timers_count + 1)];
        if (draw(&world, 2) == 0 && old < timers + timers_count && is_waiting(old)) {
            add_cancel(old);
        } else {
            add_set(SPACE_NAMES[draw(&world, SPACES)], now_ms + draw(&world, 40) * MINUTE_MS);
        }
    }
    commit_records(1 + draw(&world, CHUNK_EVENTS_MAX));
}

START_TEST(timers_follow_the_model_through_sweeps_crashes_and_rebuilds)
{
    static const char *const PATTERNS[] = {NULL, "/a", "/a*", "/a/**", "/none"};
    uint64_t now_ms = MINUTE_MS;
    setup((uint64_t)_i + 1);
    erase_timers("/none"); // starts the sweep
    for (unsigned round = 0; round < 120; round++) {
        commit_random_records(now_ms);
        switch (draw(&world, 10)) {
        case 0:
            erase_timers(SPACE_NAMES[draw(&world, SPACES)]);
            break;
        case 1:
            restart(draw(&world, 2));
            break;
        case 2:
            let_all_hold_the_log();
            break;
        case 3:
        case 4:
            sweep_all();
            break;
        default:
            now_ms += draw(&world, 3) * MINUTE_MS;
            fire_until(now_ms);
        }
        expect_list(PATTERNS[draw(&world, 5)]);
        expect_timer(&timers[draw(&world, timers_count)]);
    }
    let_all_hold_the_log();
    sweep_all();
    for (size_t i = 0; i < timers_count; i++) {
        ck_assert(has_event(timers[i].place.id) == is_waiting(&timers[i]));
    }
    add_set("/a", now_ms + 60 * MINUTE_MS);
    commit_records(1);
    fire_until(now_ms + 60 * MINUTE_MS);
    let_all_hold_the_log();
    sweep_all();
    ck_assert_uint_eq(count_keys("due/v") + count_keys("due/w"), 0);
    ck_assert_uint_eq(count_keys("due/x"), 1); // the newest FIRED
    restart(true);
    expect_list(NULL);
    ck_assert_uint_eq(status_now().user_events, 0);
    world_deinit(&world);
}
END_TEST

START_TEST(a_start_and_the_index_do_not_grow_with_the_targets)
{
    setup(1);
    ck_assert(!store_has_timers(world.log.store));
    for (unsigned i = 0; i < TIMERS_MAX; i++) {
        char target[16];
        snprintf(target, sizeof target, "/t/%u", i);
        add_set(target, 1 + i % 2);
    }
    commit_records(8);
    ck_assert_uint_eq(count_keys(META_SYSTEM), 0);
    erase_timers("/t/77");
    commit_position((struct timer_place){1, next_id()});
    sweep_all();
    ck_assert(!has_event(timers[0].place.id) && has_event(timers[1].place.id));
    ck_assert(!has_event(timers[77].place.id));
    ck_assert_uint_eq(count_keys(META_SYSTEM), 0); // not even the removal
    ck_assert_int_eq(index_flush(world.log.store->index, false), 0);
    ck_assert_uint_le(index_namespaces_count(world.log.store->index), 4096 + 2);
    const struct store_status before = status_now();
    fixture_close(&world.log);
    world_open(&world);
    ck_assert(store_has_timers(world.log.store));
    ck_assert_uint_eq(status_now().events, before.events);
    ck_assert_uint_eq(status_now().user_events, 0);
    world_deinit(&world);
}
END_TEST

START_TEST(a_start_indexes_only_the_newest_timers_again)
{
    enum { SLOTS = 40, SLOT_TIMERS = 1000 };
    setup(1);
    fixture_close(&world.log);
    world.log.config.index_bytes_max = 64 * MIB;
    world_open(&world);
    for (unsigned slot = 0; slot < SLOTS; slot++) {
        for (timers_count = 0; timers_count < SLOT_TIMERS;) {
            add_set("/a", 1);
        }
        commit_records(50);
        fixture_index(&world.log);
    }
    fixture_close(&world.log);
    world_open(&world);
    ck_assert_uint_ge(index_events(world.log.store->index), SLOTS * SLOT_TIMERS - 16384);
    world_deinit(&world);
}
END_TEST

START_TEST(waiting_timers_give_the_sweep_no_work)
{
    setup(1);
    erase_timers("/none");
    add_set("/a", 5);
    add_set("/a", 9);
    commit_records(1);
    fire_until(5);
    let_all_hold_the_log();
    sweep_all();
    sweep_all();
    ck_assert(!store_step_sweep(world.log.store, sweep_ms + MINUTE_MS));
    world_deinit(&world);
}
END_TEST

START_TEST(notes_stay_until_all_members_hold_a_later_position)
{
    setup(1);
    erase_timers("/none");
    struct model_timer *cancelled = add_set("/a", 1);
    const struct event_id cancel = next_id();
    add_cancel(cancelled);
    add_set("/a", 20 * MINUTE_MS);
    commit_records(1);
    const struct event_id fired = next_id();
    fire_until(1);
    let_all_hold_the_log();
    fire_until(20 * MINUTE_MS);
    sweep_all();
    ck_assert(!has_event(timers[0].place.id) && !has_event(timers[1].place.id));
    ck_assert(has_event(cancel) && has_event(fired));
    let_all_hold_the_log();
    sweep_all();
    ck_assert(!has_event(cancel) && !has_event(fired));
    restart(true);
    expect_list(NULL);
    world_deinit(&world);
}
END_TEST

START_TEST(a_cancelled_timer_stays_until_all_members_hold_its_cancel)
{
    setup(1);
    erase_timers("/none");
    add_set("/a", MINUTE_MS);
    commit_records(1);
    let_all_hold_the_log();
    add_cancel(&timers[0]);
    commit_records(1);
    sweep_all();
    sweep_all();
    ck_assert(has_event(timers[0].place.id));
    let_all_hold_the_log();
    sweep_all();
    ck_assert(!has_event(timers[0].place.id));
    ck_assert(!store_step_sweep(world.log.store, sweep_ms + MINUTE_MS));
    world_deinit(&world);
}
END_TEST

START_TEST(a_cancelled_timer_in_a_damaged_chunk_goes_after_the_repair)
{
    struct buffer copy = {0};
    setup(1);
    erase_timers("/none");
    add_cancel(add_set("/a", MINUTE_MS));
    add_cancel(add_set("/a", MINUTE_MS));
    commit_records(1);
    sweep_all();
    damage_chunk(timers[0].place.id, &copy);
    let_all_hold_the_log();
    sweep_all();
    sweep_all();
    ck_assert(has_event(timers[0].place.id) && !has_event(timers[1].place.id));
    struct append repair = {.kind = APPEND_REPAIR, .bytes = buffer_bytes(&copy)};
    ck_assert_int_eq(fixture_submit(&world.log, &repair), 0);
    sweep_all();
    ck_assert(!has_event(timers[0].place.id));
    ck_assert_uint_eq(count_keys("due/v"), 0);
    ck_assert(!store_step_sweep(world.log.store, sweep_ms + MINUTE_MS));
    buffer_deinit(&copy);
    world_deinit(&world);
}
END_TEST

START_TEST(a_cancelled_timer_goes_if_it_arrives_after_its_cancel)
{
    setup(1);
    erase_timers("/none");
    const struct timer_place place = {MINUTE_MS, {world.clock + 100, SERIES_ACTOR_MIN + 1}};
    add_note((struct timer_note){TIMER_CANCEL, place, bytes_of_text("/a")});
    commit_records(1);
    let_all_hold_the_log();
    sweep_all();
    world.head = (struct chunk_header){.actor = place.id.actor};
    world.clock = place.id.counter - 2;
    ck_assert_int_eq(timer_place_compare(add_set("/a", MINUTE_MS)->place, place), 0);
    commit_records(1);
    sweep_all();
    ck_assert(!has_event(place.id));
    ck_assert_uint_eq(count_keys("due/v"), 0);
    world_deinit(&world);
}
END_TEST

START_TEST(a_sealed_cancel_does_not_wait_for_its_timer)
{
    setup(1);
    erase_timers("/none");
    add_set("/a", MINUTE_MS);
    commit_records(1);
    const uint64_t seal = world.clock;
    const struct timer_place place = {MINUTE_MS, {seal, SERIES_ACTOR_MIN + 1}};
    add_note((struct timer_note){TIMER_CANCEL, place, bytes_of_text("/a")});
    commit_records(1);
    ck_assert_int_eq(store_hide_tail(world.log.store, SERIES_ACTOR_MIN, seal), 0);
    let_all_hold_the_log();
    sweep_all();
    ck_assert_uint_eq(count_keys("due/v"), 0);
    world_deinit(&world);
}
END_TEST

START_TEST(records_after_a_seal_count_neither_for_readers_nor_for_the_sweep)
{
    setup(1);
    erase_timers("/none");
    add_set("/a", 1);
    add_set("/a", 2);
    commit_records(2);
    const uint64_t seal = world.clock;
    add_cancel(&timers[1]);
    const struct event_id hidden = add_set("/a", 3)->place.id;
    commit_position(timers[0].place);
    ck_assert_int_eq(store_hide_tail(world.log.store, SERIES_ACTOR_MIN, seal), 0);
    timers[1].is_cancelled = false;
    timers_count = 2;
    fired_position = (struct timer_place){0};
    sweep_all();
    expect_list(NULL);
    ck_assert(!look_up_timer(hidden, "/a").is_found);
    world.head = (struct chunk_header){.actor = SERIES_ACTOR_MIN + 1};
    add_cancel(&timers[1]);
    commit_records(1);
    expect_timer(&timers[1]);
    expect_list("/a");
    world_deinit(&world);
}
END_TEST

START_TEST(a_damaged_timer_fails_the_read_until_it_is_repaired)
{
    struct buffer copy = {0};
    setup(1);
    for (uint64_t due_ms = 1; due_ms <= 3; due_ms++) {
        add_set("/a", due_ms);
        commit_records(1);
    }
    expect_list(NULL);
    damage_chunk(timers[1].place.id, &copy);
    struct timers_query query = {.until_ms = 3, .rows_max = 10, .bytes_max = MIB};
    ck_assert_int_eq(ask(&query, NULL), ERR_CORRUPT);
    ck_assert_uint_eq(world.rebuilds, 0);
    struct append repair = {.kind = APPEND_REPAIR, .bytes = buffer_bytes(&copy)};
    ck_assert_int_eq(fixture_submit(&world.log, &repair), 0);
    expect_list(NULL);
    query_deinit(&query);
    buffer_deinit(&copy);
    world_deinit(&world);
}
END_TEST

START_TEST(a_list_cuts_large_data_and_refuses_a_foreign_start)
{
    static const uint8_t DATA[TIMER_LIST_DATA_BYTES_MAX + 1];
    setup(1);
    add_set_with("/a", 1, bytes_of(DATA, sizeof DATA), NULL);
    commit_records(1);
    struct timers_query query = {.until_ms = 1, .rows_max = 1, .id = timers[0].place.id};
    for (query.kind = TIMERS_DUE; query.kind <= TIMERS_ONE; query.kind++) {
        struct timer_row row;
        ck_assert_int_eq(ask(&query, NULL), 0);
        struct bytes rest = buffer_bytes(&query.rows);
        ck_assert_int_eq(timer_row_next(&rest, &row), 0);
        ck_assert(row.is_cut == (query.kind == TIMERS_PAGE));
        ck_assert_uint_eq(row.event.data.length, sizeof DATA - row.is_cut);
    }
    query.kind = TIMERS_PAGE;
    ck_assert_int_eq(buffer_append(&query.from, bytes_of_text("x")), 0);
    ck_assert_int_eq(ask(&query, NULL), ERR_INVALID);
    ck_assert_uint_eq(world.rebuilds, 0);
    query_deinit(&query);
    world_deinit(&world);
}
END_TEST

START_TEST(a_key_counts_in_the_target_and_outlasts_a_cancel_as_a_stub)
{
    uint8_t hash[KEY_HASH_LENGTH] = {7};
    const struct event_origin origin = {PRODUCER_KEY, bytes_of(hash, sizeof hash), .count = 1};
    struct row_lookup lookup = {.kind = ROW_PRODUCER,
                                .name = bytes_of_text("/a"),
                                .producer_kind = PRODUCER_KEY,
                                .producer = origin.producer};
    setup(1);
    erase_timers("/none");
    add_cancel(add_set_with("/a", 1, bytes_of_text("data"), &origin));
    commit_records(1);
    store_set_keeper_time(world.log.store, 1);
    let_all_hold_the_log();
    sweep_all();
    ck_assert(!has_event(timers[0].place.id));
    restart(true);
    ck_assert_int_ge(look_up(&world, &lookup, 1, true), 0);
    ck_assert(lookup.is_found && event_id_compare(lookup.row.id, timers[0].place.id) == 0);
    store_set_keeper_time(world.log.store, 100 * MINUTE_MS);
    let_all_hold_the_log(); // the crash may have undone the sweep
    sweep_all();
    ck_assert_int_ge(look_up(&world, &lookup, 1, true), 0);
    ck_assert(!lookup.is_found);
    world_deinit(&world);
}
END_TEST

START_TEST(only_the_removal_of_their_exact_name_takes_timers)
{
    const struct bytes target = bytes_of_text("/a");
    struct reason reason;
    setup(1);
    add_set("/a", 1);
    commit_records(1);
    fixture_remove_held(&world.log, "**");
    fixture_remove_held(&world.log, "/a");
    sweep_all();
    expect_list(NULL);
    ck_assert_uint_eq(store_timer_removals_serial(world.log.store, target), 0);
    erase_timers("/a");
    ck_assert_uint_eq(store_timer_removals_serial(world.log.store, target), 3);
    expect_list(NULL);
    const struct filter_entry name = {.text = bytes_of_text(TIMER_PREFIX "/a"), .is_exact = true};
    ck_assert_int_eq(removal_names_check(&name, &reason), ERR_INVALID);
    world_deinit(&world);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("storage/timers");
    suite_add_loop(suite, timers_follow_the_model_through_sweeps_crashes_and_rebuilds, 0, 6);
    suite_add(suite, a_start_and_the_index_do_not_grow_with_the_targets);
    suite_add(suite, a_start_indexes_only_the_newest_timers_again);
    suite_add(suite, waiting_timers_give_the_sweep_no_work);
    suite_add(suite, notes_stay_until_all_members_hold_a_later_position);
    suite_add(suite, a_cancelled_timer_stays_until_all_members_hold_its_cancel);
    suite_add(suite, a_cancelled_timer_in_a_damaged_chunk_goes_after_the_repair);
    suite_add(suite, a_cancelled_timer_goes_if_it_arrives_after_its_cancel);
    suite_add(suite, a_sealed_cancel_does_not_wait_for_its_timer);
    suite_add(suite, records_after_a_seal_count_neither_for_readers_nor_for_the_sweep);
    suite_add(suite, a_damaged_timer_fails_the_read_until_it_is_repaired);
    suite_add(suite, a_list_cuts_large_data_and_refuses_a_foreign_start);
    suite_add(suite, a_key_counts_in_the_target_and_outlasts_a_cancel_as_a_stub);
    suite_add(suite, only_the_removal_of_their_exact_name_takes_timers);
    return check_main(suite);
}
