// The copier's decisions, in the model of copier_world.h.

#include "client-cli/link/copier.h"

#include <stdio.h>

#include "proto/model/events/version_vector.h"
#include "tests/unit/check_main.h"
#include "tests/unit/client-cli/link/copier_world.h"

START_TEST(each_event_is_copied_once_despite_rivals_and_late_requests)
{
    world_run_schedules(false, false);
}
END_TEST

START_TEST(only_a_produce_with_a_skipped_misfit_is_stored_in_pieces)
{
    world_run_schedules(true, false);
}
END_TEST

START_TEST(a_link_names_a_misfit_without_storing_a_part_of_its_produce)
{
    world_run_schedules(true, true);
}
END_TEST

// Returns the limit of a batch after a transaction with copies has failed with this error.
static size_t bytes_max_after(int err)
{
    struct world world = {.produced = {1, 1}};
    struct process *process = &world.processes[0];
    struct copier *copier = &process->copier;
    random_init(&world.random, 1);
    world_start(&world, process);
    while (copier->step != COPIER_SEND || copier->batch.chosen == 0) {
        const struct weir_produced stored = {0};
        ck_assert_int_eq(copier->step == COPIER_SEND
                             ? copier_on_answer(copier, &stored, false, world.now)
                             : world_step(&world, process),
                         0);
    }
    const struct weir_produced answer = {.err = err, .text = "refused"};
    ck_assert_int_eq(copier_on_answer(copier, &answer, false, world.now), 0);
    size_t bytes_max = copier->pace.bytes_max;
    copier_deinit(copier);
    return bytes_max;
}

START_TEST(only_a_failure_that_its_size_may_have_caused_shrinks_the_batch)
{
    const int unrelated[] = {WEIR_ERR_CONFLICT, WEIR_ERR_DENIED, WEIR_ERR_INVALID, WEIR_ERR_BUSY,
                             WEIR_ERR_FULL};
    const int related[] = {WEIR_ERR_UNKNOWN, WEIR_ERR_TIMEOUT, WEIR_ERR_CLOSED, WEIR_ERR_LIMIT};
    struct link_pace first;
    link_pace_init(&first, 1);
    for (size_t i = 0; i < sizeof unrelated / sizeof *unrelated; i++) {
        ck_assert_uint_eq(bytes_max_after(unrelated[i]), first.bytes_max);
    }
    for (size_t i = 0; i < sizeof related / sizeof *related; i++) {
        ck_assert_uint_eq(bytes_max_after(related[i]), first.bytes_max / 2);
    }
}
END_TEST

// Lets a minute pass without faults, and then reports a wait of stable order.
static void wait_for_actor(struct world *world, uint16_t actor)
{
    struct process *process = &world->processes[0];
    struct copier *copier = &process->copier;
    world->now = instant_add(world->now, duration_ms(60000));
    for (int i = 0; i < 40; i++) {
        if (i >= 20 && copier->step == COPIER_COLLECT) {
            copier_on_waiting(copier, (struct weir_id){1, actor}, world->now);
        }
        ck_assert_int_eq(world_step(world, process), 0);
        for (struct request *at = world->requests; at < world->requests + REQUESTS_MAX; at++) {
            if (at->serial != 0) {
                world_deliver(world, at);
            }
        }
    }
}

START_TEST(a_position_names_the_member_for_which_stable_order_has_long_waited)
{
    struct world world = {0};
    random_init(&world.random, 1);
    world_start(&world, &world.processes[0]);
    wait_for_actor(&world, 3);
    ck_assert_ptr_null(strstr(world.position, "stuck"));
    wait_for_actor(&world, 3);
    ck_assert_ptr_nonnull(strstr(world.position, "waits for actor 3"));
    wait_for_actor(&world, 2);
    ck_assert_ptr_nonnull(strstr(world.position, "waits for actor 2"));
    copier_deinit(&world.processes[0].copier);
}
END_TEST

// Runs the first process until it sends a transaction.
static void run_until_send(struct world *world)
{
    struct process *process = &world->processes[0];
    for (int i = 0; process->copier.step != COPIER_SEND; i++) {
        ck_assert_int_lt(i, TURNS);
        world->now = instant_add(world->now, duration_ms(1000));
        ck_assert_int_eq(world_step(world, process), 0);
    }
}

static void store_transaction(struct world *world)
{
    while (world->processes[0].awaited == 0) {
        world_send_request(world, &world->processes[0]);
    }
    for (struct request *at = world->requests; at < world->requests + REQUESTS_MAX; at++) {
        if (at->serial != 0) {
            world_deliver(world, at);
        }
    }
}

// Stores the positions that come without copies, and fails the next transaction that has some.
static void fail_copies(struct world *world)
{
    struct copier *copier = &world->processes[0].copier;
    for (run_until_send(world); copier->batch.chosen == 0; run_until_send(world)) {
        store_transaction(world);
    }
    const struct weir_produced answer = {.err = WEIR_ERR_UNKNOWN, .text = "the line is cut"};
    ck_assert_int_eq(copier_on_answer(copier, &answer, false, world->now), 0);
}

START_TEST(a_position_tells_that_copies_keep_failing)
{
    struct world world = {.produced = {1, 0}};
    random_init(&world.random, 1);
    world_start(&world, &world.processes[0]);
    fail_copies(&world);
    fail_copies(&world);
    ck_assert_ptr_null(strstr(world.position, "stuck"));
    fail_copies(&world);
    fail_copies(&world);
    ck_assert_ptr_nonnull(strstr(world.position, "the line is cut. Check the network"));
    run_until_send(&world);
    store_transaction(&world);
    ck_assert_uint_eq(world.copied[0], 1);
    ck_assert_ptr_null(strstr(world.position, "stuck"));
    world.produced[0]++;
    fail_copies(&world);
    fail_copies(&world);
    ck_assert_ptr_null(strstr(world.position, "stuck"));
    copier_deinit(&world.processes[0].copier);
}
END_TEST

START_TEST(a_run_of_misfits_is_skipped_without_sending_the_batch_again_for_each)
{
    enum { MISFITS = 500 };
    struct world world = {0};
    struct copier *copier = &world.processes[0].copier;
    random_init(&world.random, 1);
    world_start(&world, &world.processes[0]);
    copier->safety.dense_copies = 2 * (size_t)MISFITS; // as after the first refusal
    run_until_send(&world);
    store_transaction(&world);
    ck_assert_int_eq(world_move_bookmark(&world, copier), 0);
    for (uint64_t i = 1; i <= MISFITS; i++) {
        const struct weir_event event = {.id = {i, 1}, .name = weir_text("/a")};
        ck_assert_int_eq(copier_on_event(copier, &event, NULL, 0), 0);
        copier_on_safe_point(copier);
    }
    ck_assert_int_eq(copier_on_collected(copier, "@500.1", false, world.now), 0);
    const struct weir_produced refusal = {
        .err = WEIR_ERR_DENIED, .text = "refused", .has_failed_part = true, .failed_part = 1};
    size_t sent = 0;
    while (copier->batch.count > 0) {
        sent += copier->step == COPIER_SEND ? copier->batch.chosen : 0;
        ck_assert_int_eq(copier->step == COPIER_SEND
                             ? copier_on_answer(copier, &refusal, false, world.now)
                             : copier_on_rights_checked(copier, NULL, world.now),
                         0);
    }
    ck_assert_uint_eq(copier->next.report.skipped, MISFITS);
    ck_assert_str_eq(copier->next.cursor, "@500.1");
    ck_assert_uint_lt(sent, 4 * (size_t)MISFITS);
    copier_deinit(copier);
}
END_TEST

// Runs the first process until it collects.
static void run_until_collect(struct world *world)
{
    struct process *process = &world->processes[0];
    for (int i = 0; process->copier.step != COPIER_COLLECT; i++) {
        ck_assert_int_lt(i, TURNS);
        world->now = instant_add(world->now, duration_ms(100));
        if (process->copier.step == COPIER_SEND) {
            store_transaction(world);
        } else {
            ck_assert_int_eq(world_step(world, process), 0);
        }
    }
}

// Delivers plain events of actor 1 to the first process, and then perhaps a safe point.
static void collect_events(struct world *world, size_t count, bool is_safe)
{
    struct process *process = &world->processes[0];
    for (size_t i = 0; i < count; i++) {
        const struct weir_event event = {.id = {++process->read[0], 1}, .name = weir_text("/a")};
        world_require(world, copier_on_event(&process->copier, &event, NULL, 0) == 0, "no memory");
    }
    if (is_safe) {
        copier_on_safe_point(&process->copier);
    }
    char cursor[TEXT_SIZE];
    world_format_cursor(process->read, cursor);
    ck_assert_int_eq(copier_on_collected(&process->copier, cursor, false, world->now), 0);
}

static void expect_stored(struct world *world, size_t copies, const char *cursor)
{
    struct copier *copier = &world->processes[0].copier;
    ck_assert_int_eq(copier->step, COPIER_SEND);
    ck_assert_uint_eq(copier->batch.chosen, copies);
    ck_assert_int_eq(copier_on_answer(copier, &(struct weir_produced){0}, false, world->now), 0);
    ck_assert_str_eq(copier->stored.cursor, cursor);
}

START_TEST(a_heartbeat_inside_a_produce_neither_passes_nor_drops_its_copies)
{
    struct world world = {.has_long_produces = true};
    struct copier *copier = &world.processes[0].copier;
    random_init(&world.random, 1);
    world_start(&world, &world.processes[0]);
    run_until_collect(&world);
    collect_events(&world, 1, false);
    run_until_collect(&world); // a position tells that an event has matched
    collect_events(&world, 1, false);
    ck_assert_int_eq(copier->step, COPIER_COLLECT);
    world.now = instant_add(world.now, copier->config.heartbeat);
    collect_events(&world, 1, false);
    expect_stored(&world, 0, "@");
    run_until_collect(&world);
    collect_events(&world, 1, true);
    expect_stored(&world, 4, "@4.1");
    copier_deinit(copier);
}
END_TEST

START_TEST(a_produce_is_split_only_with_dense_safe_points_and_these_end_again)
{
    struct world world = {.has_long_produces = true};
    struct process *process = &world.processes[0];
    struct copier *copier = &process->copier;
    random_init(&world.random, 1);
    world_start(&world, process);
    run_until_collect(&world);
    collect_events(&world, LINK_BATCH_COPIES_MAX + 1, false);
    ck_assert_int_eq(copier->step, COPIER_CONNECT);
    run_until_collect(&world);
    ck_assert(process->is_dense);
    collect_events(&world, LINK_BATCH_COPIES_MAX + 1, false);
    expect_stored(&world, LINK_BATCH_COPIES_MAX, "@65000.1");
    collect_events(&world, 9, true);
    expect_stored(&world, 10, "@65010.1");
    collect_events(&world, LINK_BATCH_COPIES_MAX, true);
    expect_stored(&world, LINK_BATCH_COPIES_MAX, "@130010.1");
    ck_assert_uint_eq(copier->stored.report.splits, 1);
    ck_assert_int_eq(copier->step, COPIER_CONNECT);
    ck_assert_uint_gt(copier_safe_point_events(copier), 1);
    copier_deinit(copier);
}
END_TEST

// With sparse points, the copier would take several produces for one that it must split.
START_TEST(safe_points_stay_dense_after_a_cut_while_copies_are_kept)
{
    struct world world = {.has_long_produces = true, .produced = {PRODUCE_EVENTS, 0}};
    struct process *process = &world.processes[0];
    struct copier *copier = &process->copier;
    random_init(&world.random, 1);
    world_start(&world, process);
    run_until_collect(&world);
    collect_events(&world, 1, false);
    run_until_collect(&world); // a position tells that an event has matched
    copier->safety = (struct copier_safety){.are_dense = true}; // the last dense copy is stored
    ck_assert_int_eq(copier_on_source_lost(copier, "@1.1"), 0);
    copier_fail(copier, 1, "the line is cut", world.now);
    run_until_collect(&world);
    ck_assert_uint_eq(copier->batch.count, 1);
    ck_assert(process->is_dense);
    collect_events(&world, PRODUCE_EVENTS - 1, true);
    expect_stored(&world, PRODUCE_EVENTS, "@4.1");
    ck_assert_int_eq(copier->step, COPIER_CONNECT);
    ck_assert_uint_gt(copier_safe_point_events(copier), 1);
    copier_deinit(copier);
}
END_TEST

START_TEST(a_line_that_keeps_failing_gets_dense_safe_points)
{
    struct world world = {.has_long_produces = true, .produced = {PRODUCE_EVENTS, 0}};
    struct copier *copier = &world.processes[0].copier;
    random_init(&world.random, 1);
    world_start(&world, &world.processes[0]);
    fail_copies(&world);
    ck_assert_uint_gt(copier_safe_point_events(copier), 1);
    fail_copies(&world);
    ck_assert_uint_eq(copier_safe_point_events(copier), 1);
    copier_deinit(copier);
}
END_TEST

// Lets the first process catch up and probe its source, and stores the positions that follow.
static void answer_probe(struct world *world, const char *refusal)
{
    struct process *process = &world->processes[0];
    struct copier *copier = &process->copier;
    bool is_answered = false;
    world->now = instant_add(world->now, duration_ms(60000));
    for (int i = 0; i < 40; i++) {
        if (i >= 20 && !is_answered && copier->step == COPIER_COLLECT) {
            copier_on_caught_up(copier, world->now);
            ck_assert(copier_begin_probe(copier, world->now));
            copier_on_probe(copier, refusal, world->now);
            is_answered = true;
        }
        if (copier->step == COPIER_SEND) {
            store_transaction(world);
        } else {
            ck_assert_int_eq(world_step(world, process), 0);
        }
    }
    ck_assert(is_answered);
}

START_TEST(only_a_second_refused_probe_in_a_row_makes_a_link_partial)
{
    struct world world = {0};
    random_init(&world.random, 1);
    world_start(&world, &world.processes[0]);
    for (int i = 0; i < 2; i++) {
        answer_probe(&world, NULL);
        answer_probe(&world, "no leader");
        ck_assert_ptr_null(strstr(world.position, "no leader"));
    }
    answer_probe(&world, "no leader");
    ck_assert_ptr_nonnull(strstr(world.position, "\"partial\":"));
    ck_assert_ptr_null(strstr(world.position, "stuck"));
    answer_probe(&world, NULL);
    ck_assert_ptr_null(strstr(world.position, "partial"));
    copier_deinit(&world.processes[0].copier);
}
END_TEST

static void count_message(void *context, enum copier_tone tone, const char *text)
{
    ++*(int *)context;
}

START_TEST(tries_that_fail_in_the_same_ways_say_each_message_once)
{
    static const char *const FAILURES[] = {"node 1 refuses", "node 2 refuses", "node 3 refuses"};
    struct world world = {0};
    struct process *process = &world.processes[0];
    int messages = 0;
    random_init(&world.random, 1);
    world_start(&world, process);
    process->copier.config.say = count_message;
    process->copier.config.context = &messages;
    for (int i = 0; i < 30; i++) {
        world.now = instant_add(world.now, duration_ms(60000));
        while (process->copier.step != COPIER_SUBSCRIBE) {
            ck_assert_int_eq(world_step(&world, process), 0);
        }
        copier_fail(&process->copier, 1, FAILURES[i % 3], world.now);
    }
    ck_assert_int_eq(messages, 4); // the start, and the failures
    world.produced[0] = 1;
    while (world.copied[0] == 0) {
        run_until_send(&world);
        store_transaction(&world);
    }
    messages = 0;
    copier_fail(&process->copier, 1, FAILURES[0], world.now);
    ck_assert_int_eq(messages, 1);
    copier_deinit(&process->copier);
}
END_TEST

START_TEST(a_slow_reset_writes_only_one_position)
{
    struct world world = {0};
    struct copier *copier = &world.processes[0].copier;
    random_init(&world.random, 1);
    world_start(&world, &world.processes[0]);
    copier->config.is_reset = copier->config.has_start = true;
    run_until_send(&world);
    store_transaction(&world);
    world.now = instant_add(world.now, copier->config.heartbeat);
    ck_assert_int_eq(world_move_bookmark(&world, copier), 0);
    ck_assert_int_eq(copier->step, COPIER_STOP);
    ck_assert_int_eq(copier->status, 0);
    copier_deinit(copier);
}
END_TEST

START_TEST(a_checked_route_expires_after_a_heartbeat)
{
    struct world world = {0};
    struct copier *copier = &world.processes[0].copier;
    random_init(&world.random, 1);
    world_start(&world, &world.processes[0]);
    run_until_send(&world);
    store_transaction(&world);
    ck_assert_int_eq(world_move_bookmark(&world, copier), 0);
    const struct weir_event event = {.id = {1, 1}, .name = weir_text("/a")};
    struct link_lineage lineage;
    ck_assert(copier_needs_twin_check(copier, &event, &lineage));
    copier_on_twin_checked(copier, &event, &lineage, false, world.now);
    ck_assert_int_eq(copier_on_collected(copier, "@", false, world.now), 0);
    ck_assert(!copier_needs_twin_check(copier, &event, &lineage));
    world.now = instant_add(world.now, copier->config.heartbeat);
    ck_assert_int_eq(copier_on_collected(copier, "@", false, world.now), 0);
    ck_assert(copier_needs_twin_check(copier, &event, &lineage));
    copier_deinit(copier);
}
END_TEST

enum fate { LEFT_OUT, COPIED, WAITS };

// What a link with both directions and --on-lost return does with a copy at its source.
static enum fate fate_of(const char *via, const char *from, const struct link_cluster *target,
                         const struct weir_event *original)
{
    struct world world = {0};
    struct copier *copier = &world.processes[0].copier;
    random_init(&world.random, 1);
    world_start(&world, &world.processes[0]);
    copier->config.rules.has_both_directions = true;
    copier->config.on_lost = COPIER_LOST_RETURN;
    copier->config.skips_misfits = false;
    copier_on_connected(copier, &(struct link_cluster){.id = "site"}, target, world.now);
    run_until_send(&world);
    store_transaction(&world);
    ck_assert_int_eq(world_move_bookmark(&world, copier), 0);
    char encoded[TEXT_SIZE];
    int length =
        snprintf(encoded, sizeof encoded, "\x94\xaa%s\xd9%c%s\xab%s\xd9%c%s", ATTRIBUTE_COPIED_VIA,
                 (int)strlen(via), via, ATTRIBUTE_COPIED_FROM, (int)strlen(from), from);
    const struct weir_event event = {
        .id = {1, 1}, .name = weir_text("/a"), .attributes = {encoded, (size_t)length}};
    struct weir_id id;
    bool is_needed = copier_needs_original(copier, &event, &id);
    ck_assert(!original || (is_needed && id.counter == 7 && id.actor == 1));
    ck_assert_int_eq(copier_on_event(copier, &event, original, 0), 0);
    enum fate fate = copier->obstacle.text[0] ? WAITS : copier->batch.count > 0 ? COPIED : LEFT_OUT;
    copier_deinit(copier);
    return fate;
}

START_TEST(an_original_that_the_backup_had_reached_is_not_lost)
{
    struct version_vector held = {0};
    ck_assert_int_eq(version_vector_parse(bytes_of_text("@7.1,900.2"), &held, NULL), 0);
    const struct link_cluster restored = {.id = "bbbbbbbb",
                                          .former = {"aaaaaaaa"},
                                          .former_count = 1,
                                          .restore_counter = 900,
                                          .held = &held};
    ck_assert_int_eq(fate_of("test", "aaaaaaaa:7.1:1000", &restored, NULL), LEFT_OUT);
    ck_assert_int_eq(fate_of("test", "aaaaaaaa:8.1:1000", &restored, NULL), COPIED);
    ck_assert_int_eq(fate_of("test", "aaaaaaaa:7.2:1000", &restored, NULL), COPIED); // actor reused
    ck_assert_int_eq(fate_of("test", "cccccccc:7.1:1000", &restored, NULL), COPIED);
    version_vector_deinit(&held);
}
END_TEST

START_TEST(a_copy_goes_back_only_if_the_target_lacks_its_original)
{
    const struct link_cluster same = {.id = "aaaaaaaa"};
    const struct link_cluster wiped = {.id = "bbbbbbbb"};
    const struct link_cluster restored = {.id = "bbbbbbbb", .former_count = 1};
    const struct link_cluster behind = {.id = "bbbbbbbb", .may_lack_former = true};
    const struct weir_event original = {.timestamp_ms = 1000};
    const struct weir_event with_same_id = {.timestamp_ms = 2000};
    const char *from = "aaaaaaaa:7.1:1000";
    ck_assert_int_eq(fate_of("test", from, &same, NULL), LEFT_OUT);
    ck_assert_int_eq(fate_of("test", from, &wiped, NULL), COPIED);
    ck_assert_int_eq(fate_of("test", from, &restored, &original), LEFT_OUT);
    ck_assert_int_eq(fate_of("test", from, &restored, &with_same_id), COPIED);
    ck_assert_int_eq(fate_of("test", from, &behind, NULL), WAITS);
    ck_assert_int_eq(fate_of("other,test", from, &wiped, NULL), LEFT_OUT);
    ck_assert_int_eq(fate_of("other", from, &same, &original), WAITS);
    ck_assert_int_eq(fate_of("other", from, &same, &with_same_id), COPIED); // a cloned disk
    const char *const malformed[] = {"aaaaaaaa",      "aaaaaaaa:",      "aaaaaaaa:7.1",
                                     "aaaaaaaa:7.1:", "aaaaaaaa:0.0:1", "aaaaaaaa:7.1:1x"};
    for (size_t i = 0; i < sizeof malformed / sizeof *malformed; i++) {
        ck_assert_int_eq(fate_of("test", malformed[i], &wiped, NULL), LEFT_OUT);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client-cli/copier");
    suite_add(suite, each_event_is_copied_once_despite_rivals_and_late_requests);
    suite_add(suite, only_a_produce_with_a_skipped_misfit_is_stored_in_pieces);
    suite_add(suite, a_link_names_a_misfit_without_storing_a_part_of_its_produce);
    suite_add(suite, a_heartbeat_inside_a_produce_neither_passes_nor_drops_its_copies);
    suite_add(suite, a_produce_is_split_only_with_dense_safe_points_and_these_end_again);
    suite_add(suite, safe_points_stay_dense_after_a_cut_while_copies_are_kept);
    suite_add(suite, a_line_that_keeps_failing_gets_dense_safe_points);
    suite_add(suite, only_a_failure_that_its_size_may_have_caused_shrinks_the_batch);
    suite_add(suite, a_position_names_the_member_for_which_stable_order_has_long_waited);
    suite_add(suite, a_position_tells_that_copies_keep_failing);
    suite_add(suite, a_run_of_misfits_is_skipped_without_sending_the_batch_again_for_each);
    suite_add(suite, only_a_second_refused_probe_in_a_row_makes_a_link_partial);
    suite_add(suite, tries_that_fail_in_the_same_ways_say_each_message_once);
    suite_add(suite, a_slow_reset_writes_only_one_position);
    suite_add(suite, a_copy_goes_back_only_if_the_target_lacks_its_original);
    suite_add(suite, an_original_that_the_backup_had_reached_is_not_lost);
    suite_add(suite, a_checked_route_expires_after_a_heartbeat);
    return check_main(suite);
}
