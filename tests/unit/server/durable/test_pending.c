// Named holders and PENDING through sessions. Most tests run twice: with the first worker at the
// coordinator, and at the node that forwards to it.

#include "server/session/subscription/subscription.h"
#include "tests/unit/server/durable/named_fixture.h"

START_TEST(a_named_holder_takes_further_events_and_skips_plain_ones)
{
    begin_named(_i, 3);
    produce(&fixture, 2);
    add_events(2);
    add_events(1);
    EXPECT(take_named("a", 2), "1 2 ");
    EXPECT(take_named("", 2), "3 4 ");
    EXPECT(take_named("a", 9), "5 6 ");
    EXPECT(take_named("a", 9), "");
    EXPECT(LIST(), "1a#1 2a#1 3#1 4#1 5a#1 6a#1 ");
    ck_assert_uint_eq(ack_digits("2442"), 2);
    times[3]++;
    ck_assert_uint_eq(ack_digits("3"), 0);
    times[3]--;
    EXPECT(LIST(), "1a#1 3#1 5a#1 6a#1 ");
    ck_assert_uint_eq(count_lag(&fixture), coordinator == 0 ? 4 : 6);
}
END_TEST

START_TEST(a_listing_obeys_range_count_holder_and_idle_time)
{
    begin_named(_i, 4);
    add_events(2);
    EXPECT(take_named("a", 3), "1 2 3 ");
    cluster_pass_ms(&fixture, 1000);
    EXPECT(take_named("b", 2), "4 5 ");
    EXPECT(PENDING(PENDING_LIST, "", .first = id_of(2), .last = id_of(2)), "2a#1 ");
    ck_assert_uint_eq(got_idle_ms, 1000);
    ck_assert_uint_eq(got.next.number, 0);
    EXPECT(PENDING(PENDING_LIST, "", .first = {0, times[5]}), "5b#1 ");
    EXPECT(PENDING(PENDING_LIST, "", .last = {UINT64_MAX, times[1]}), "1a#1 2a#1 3a#1 4b#1 ");
    EXPECT(PENDING(PENDING_LIST, "", .events_max = 2), "1a#1 2a#1 ");
    ck_assert_uint_eq(got.next.number, 3);
    EXPECT(PENDING(PENDING_LIST, "", .idle_min_ms = 1000), "1a#1 2a#1 3a#1 ");
    EXPECT(PENDING(PENDING_LIST_HOLDER, "b", .events_max = 1), "4b#1 ");
    EXPECT(PENDING(PENDING_LIST_HOLDER, "nobody", .events_max = 1), "");
    const char *holders = SUMMARY();
    ck_assert_msg(!strcmp(holders, "0a#3 0b#2 ") || !strcmp(holders, "0b#2 0a#3 "), "%s", holders);
    ck_assert(got.count == 5 && got.first.number == 1 && got.last.number == 5);
    ck_assert(got.delivered.number == 5 && event_number_compare(got.next, id_of(6)) == 0);
}
END_TEST

START_TEST(resending_and_claiming_count_deliveries)
{
    begin_named(_i, 5);
    EXPECT(take_named("a", 4), "1 2 3 4 ");
    cluster_pass_ms(&fixture, 1000);
    EXPECT(PENDING(PENDING_RESEND, "a", .first = id_of(2), .events_max = 1), "2 ");
    EXPECT(PENDING(PENDING_RESEND, "b", .events_max = 9), "");
    EXPECT(PENDING(PENDING_CLAIM, "b", .ids = ids_of("5321"), .idle_min_ms = 500), "3 1 ");
    EXPECT(PENDING(PENDING_CLAIM, "c", .ids = ids_of("4"), .is_rows_only = true), "4#1 ");
    EXPECT(LIST(), "1b#2 2a#2 3b#2 4c#1 ");
    ck_assert_uint_eq(got_idle_ms, 0);
    EXPECT(PENDING(PENDING_CLAIM_RANGE, "c", .events_max = 2), "1 2 ");
    ck_assert_uint_eq(got.next.number, 3);
    EXPECT(PENDING(PENDING_CLAIM_RANGE, "c", .first = got.next), "3 4 ");
    ck_assert_uint_eq(got.next.number, 0);
    EXPECT(LIST(), "1c#3 2c#3 3c#3 4c#2 ");
    add_events(20);
    take_named("a", 100);
    EXPECT(PENDING(PENDING_CLAIM_RANGE, "c", .events_max = 1, .idle_min_ms = 5000), "");
    ck_assert_uint_eq(got.next.number, 11);
}
END_TEST

START_TEST(takes_of_one_name_wait_together_and_unsent_events_go_back)
{
    definition.concurrency = 2;
    begin_named(_i, 1);
    EXPECT(take_named("a", 1), "1 ");
    ask_named(&second, "a", 1, 5000);
    EXPECT(named_answer(&second), "open");
    ask_named(&first, "a", 9, 5000);
    EXPECT(PENDING(PENDING_RESEND, "a", .events_max = 9), "1 ");
    add_events(1);
    EXPECT(named_answer(&second), "2 ");
    add_events(2);
    add_events(1);
    worker_close(&first);
    worker_open(&first, first.node);
    session_set_features(first.session, FEATURE_NUMBERS);
    cluster_settle(&fixture);
    EXPECT(take_named("b", 9), "3 4 5 ");
    EXPECT(LIST(), "1a#2 2a#1 3b#1 4b#1 5b#1 ");
}
END_TEST

START_TEST(holders_are_added_deleted_and_forgotten)
{
    begin_named(_i, 3);
    EXPECT(PENDING(PENDING_ADD_HOLDER, "idle", .events_max = 1), "");
    ck_assert_uint_eq(got.count, 1);
    EXPECT(PENDING(PENDING_ADD_HOLDER, "idle", .events_max = 1), "");
    ck_assert_uint_eq(got.count, 0);
    EXPECT(SUMMARY(), "0idle#0 ");
    EXPECT(take_named("a", 2), "1 2 ");
    EXPECT(take_named("b", 1), "3 ");
    EXPECT(PENDING(PENDING_DELETE_HOLDER, "a", .events_max = 1), "");
    ck_assert_uint_eq(got.count, 2);
    cluster_pass_ms(&fixture, NAMED_HOLDER_IDLE_MS + 1000);
    EXPECT(SUMMARY(), "0b#1 ");
    EXPECT(take_named("b", 9), "");
    change(&second, SUBSCRIPTIONS_RESET);
    cluster_pass_ms(&fixture, 100);
    EXPECT(SUMMARY(), "");
    ck_assert_uint_eq(got.next.number, 1);
}
END_TEST

START_TEST(deleted_events_leave_the_list_and_are_not_delivered)
{
    begin_named(_i, 7);
    EXPECT(take_named("a", 3), "1 2 3 ");
    delete_event(2);
    delete_event(5);
    EXPECT(LIST(), "1a#1 3a#1 ");
    EXPECT(PENDING(PENDING_RESEND, "a", .events_max = 9), "1 3 ");
    EXPECT(take_named("a", 3), "4 6 7 ");
}
END_TEST

START_TEST(the_next_coordinator_accepts_acknowledgements)
{
    begin_named(true, 4);
    EXPECT(take_named("a", 3), "1 2 3 ");
    cluster_part(&fixture, 0, 1, true);
    cluster_cut(&fixture, 0, 1);
    cluster_pass_ms(&fixture, 100);
    ck_assert_uint_eq(ack_digits("13"), 2);
    EXPECT(take_named("a", 1), "2 ");
    ck_assert_uint_eq(ack_digits("2"), 1);
    cluster_pass_ms(&fixture, 2000);
    cluster_part(&fixture, 0, 1, false);
    cluster_pass_ms(&fixture, 10000);
    EXPECT(LIST(), "");
    EXPECT(take_named("a", 9), "4 ");
}
END_TEST

START_TEST(pending_events_and_holders_are_limited)
{
    char name[16];
    begin_named(false, 0);
    for (int i = 0; i < 8; i++) {
        add_events(GROUP_OPEN_MAX / 8 + 1);
    }
    for (int i = 0; i < NAMED_HOLDERS_MAX; i++) {
        snprintf(name, sizeof name, "%d", i);
        take_named(name, i == 0 ? 1 : 2);
    }
    EXPECT(take_named("new", 1), "busy");
    ck_assert_uint_eq(ack_digits("1"), 1);
    for (uint32_t left = GROUP_OPEN_MAX - 2 * NAMED_HOLDERS_MAX + 2; left > 0; left -= got_events) {
        take_named("new", TAKE_EVENTS_MAX);
        ck_assert_uint_eq(got_events, left < TAKE_EVENTS_MAX ? left : TAKE_EVENTS_MAX);
    }
    EXPECT(take_named("new", 1), "busy");
    ck_assert_uint_eq(ack_digits("2"), 1);
    EXPECT(take_named("new", 9), "65538 ");
}
END_TEST

START_TEST(answers_are_bounded_and_lose_nothing)
{
    uint32_t total = 0;
    begin_named(_i, 0);
    for (int i = 0; i < 10; i++) {
        add_sized(10, 60000);
    }
    for (int i = 0; i < 2; i++) {
        take_named("a", 100);
        ck_assert_uint_le(got_events, TAKEN_BYTES_MAX / 60000);
        total += got_events;
    }
    ck_assert_uint_eq(total, 100);
    PENDING(PENDING_CLAIM_RANGE, "b", .events_max = 100);
    ck_assert(got_events > 0 && got_events <= TAKEN_BYTES_MAX / 60000);
    ck_assert_uint_eq(got.next.number, got_events + 1);
}
END_TEST

START_TEST(a_resend_that_cannot_be_read_fails)
{
    begin_named(false, 2);
    ask_named(&first, "a", 2, 0);
    answer(&first);
    cluster_part(&fixture, 0, 1, true);
    cluster_cut(&fixture, 0, 1);
    cluster_lose_chunk(&fixture, coordinator, first.leases[0].event);
    EXPECT(PENDING(PENDING_RESEND, "a", .events_max = 9), "open");
    cluster_pass_ms(&fixture, 2 * READER_PATIENCE_MS);
    EXPECT(named_answer(&first), "timeout");
    EXPECT(LIST(), "1a#2 2a#2 ");
}
END_TEST

// Two voters store a slot at the same time, so the forwarding node only pretends to be ahead.
static void ask_from_ahead(bool is_take)
{
    const struct version_vector *held = store_port_shown(fixture.nodes[first.node].service->port);
    struct version_entry *series = &held->entries[held->count - 1];
    struct request claim = {REQUEST_PENDING, .pending = {.name = bytes_of_text(GROUP_NAME),
                                                         .which = PENDING_CLAIM_RANGE,
                                                         .holder = bytes_of_text("b"),
                                                         .last = HIGHEST,
                                                         .events_max = 1}};
    ck_assert_uint_ge(series->actor, SERIES_ACTOR_MIN);
    series->counter++;
    if (is_take) {
        ask_named(&first, "b", 1, 0);
    } else {
        submit(&first, &claim);
    }
    cluster_settle(&fixture);
    series->counter--;
    EXPECT(named_answer(&first), "open");
}

START_TEST(a_coordinator_waits_for_the_deletes_that_the_forwarding_node_has)
{
    begin_named(true, 4);
    EXPECT(take_named("a", 2), "1 2 ");
    ask_from_ahead(false);
    delete_event(1);
    cluster_pass_ms(&fixture, 100);
    EXPECT(named_answer(&first), "2 ");
    ask_from_ahead(true);
    delete_event(3);
    cluster_pass_ms(&fixture, 100);
    EXPECT(named_answer(&first), "4 ");
    ask_from_ahead(false);
    cluster_pass_ms(&fixture, 2 * READER_PATIENCE_MS);
    EXPECT(named_answer(&first), "timeout");
}
END_TEST

static void begin_collecting_take(void)
{
    begin_named(true, 2);
    // The take waits for more, because its node seems to have events that the coordinator lacks.
    const struct version_vector *held = store_port_shown(fixture.nodes[first.node].service->port);
    ck_assert_uint_lt(held->entries[0].actor, SERIES_ACTOR_MIN);
    held->entries[0].counter += 1000;
    ask_named(&first, "a", 3, 0);
    cluster_settle(&fixture);
    held->entries[0].counter -= 1000;
    EXPECT(named_answer(&first), "open");
}

// `failing_read` counts the coordinator's reads from the deletion on; 0: none fails.
static void delete_while_a_take_collects(uint64_t failing_read)
{
    begin_collecting_take();
    disk_medium_fail(fixture.nodes[coordinator].log_medium, DISK_FAULT_READ, failing_read, false);
    delete_event(1);
    cluster_pass_ms(&fixture, 100);
    add_events(3);
    cluster_pass_ms(&fixture, 100);
    EXPECT(named_answer(&first), "2 3 4 ");
    EXPECT(take_named("a", 3), "5 ");
}

START_TEST(an_event_that_is_deleted_while_a_take_collects_is_left_out)
{
    delete_while_a_take_collects(0);
}
END_TEST

START_TEST(it_is_also_left_out_if_the_check_of_its_lease_fails)
{
    delete_while_a_take_collects(4);
}
END_TEST

START_TEST(it_is_also_left_out_if_that_check_is_slow)
{
    begin_collecting_take();
    fixture.nodes[coordinator].read_ms = 40;
    delete_event(1);
    add_events(3);
    cluster_pass_ms(&fixture, 2000);
    EXPECT(named_answer(&first), "2 3 4 ");
}
END_TEST

START_TEST(a_failed_check_of_a_lease_is_repeated)
{
    begin_named(false, 8);
    struct disk_medium *log = fixture.nodes[coordinator].log_medium;
    take_named("a", 8);
    for (uint64_t number = 1; number <= 8; number++) { // another read fails each time
        disk_medium_fail(log, DISK_FAULT_READ, number, false);
        delete_event(number);
        cluster_pass_ms(&fixture, 2 * HOST_RETRY_MS);
        disk_medium_fail(log, DISK_FAULT_READ, 0, false);
        SUMMARY();
        ck_assert_uint_eq(got.count, 8 - number);
    }
}
END_TEST

// The coordinator must be so slow that it makes at most one read in 50 ms.
static void fail_reads_for(unsigned total_ms)
{
    for (unsigned passed_ms = 0; passed_ms < total_ms; passed_ms += 50) {
        disk_medium_fail(fixture.nodes[coordinator].log_medium, DISK_FAULT_READ, 1, false);
        cluster_pass_ms(&fixture, 50);
    }
}

// A take starts again after each failed check, so it needs a pause between them.
START_TEST(slow_checks_that_keep_failing_leave_pauses)
{
    begin_named(false, 8);
    for (char name[] = "a"; name[0] < 'a' + 8; name[0]++) {
        take_named(name, 1);
    }
    struct cluster_node *node = &fixture.nodes[coordinator];
    struct hosting *hosting =
        durable_find(attachments_at(coordinator)->groups, bytes_of_text(GROUP_NAME))->hosting;
    node->read_ms = _i == 0 ? HOST_RETRY_MS / 4 : 2 * HOST_RETRY_MS;
    disk_medium_fail(node->log_medium, DISK_FAULT_READ, 1, false);
    const struct version_vector *read = group_read(hosting->group);
    for (uint32_t i = 0; i < read->count; i++) {
        recheck_leases_in(hosting,
                          (struct done_range){read->entries[i].actor, 1, read->entries[i].counter});
    }
    ck_assert_uint_eq(hosting->checks_count, 8);
    for (unsigned waited_ms = 0, idle_ms = 0; idle_ms < HOST_RETRY_MS / 2; waited_ms += 50) {
        ck_assert_uint_lt(waited_ms, 60000);
        fail_reads_for(50);
        idle_ms = hosting->checks_count == 0 ? idle_ms + 50 : 0;
    }
    uint32_t failed = hosting->failed_checks;
    ck_assert_uint_ge(failed, 8);
    fail_reads_for(8 * HOST_RETRY_MS);
    ck_assert_uint_gt(hosting->failed_checks, failed);
    node->read_ms = 0;
    disk_medium_fail(node->log_medium, DISK_FAULT_READ, 0, false);
    cluster_pass_ms(&fixture, 4 * HOST_RETRY_MS);
}
END_TEST

START_TEST(no_event_overtakes_one_whose_read_has_failed)
{
    definition.concurrency = 2;
    begin_named(_i, 3);
    add_events(3);
    EXPECT(take_named("a", 1), "1 ");
    delete_event(2); // so that the waiting events are read from the log again
    cluster_pass_ms(&fixture, 100);
    disk_medium_fail(fixture.nodes[coordinator].log_medium, DISK_FAULT_READ, 1, false);
    EXPECT(take_named("a", 2), "open");
    ask_named(&second, "b", 1, 0);
    EXPECT(named_answer(&second), "open");
    worker_close(&second);
    worker_open(&second, second.node);
    cluster_pass_ms(&fixture, HOST_RETRY_MS + 100);
    EXPECT(named_answer(&first), "3 4 ");
    EXPECT(take_named("a", 9), "5 6 ");
    EXPECT(LIST(), "1a#1 3a#1 4a#1 5a#1 6a#1 ");
}
END_TEST

static void delay_reads(int64_t delay_ms)
{
    fixture.nodes[coordinator].next_read = instant_add(fixture.now, duration_ms(delay_ms));
}

enum { INTERCEPTED_MAX = 64 };

// Runs the delayed reads, and returns their number. The group does not see them yet.
static size_t intercept_reads(struct read *reads[INTERCEPTED_MAX])
{
    struct cluster_node *node = &fixture.nodes[coordinator];
    size_t count = 0;
    while (store_step_read(node->store)) {
        store_port_refresh(node->service->port);
        ck_assert_uint_lt(count, INTERCEPTED_MAX);
        reads[count] = store_port_take_read(node->service->port);
        count += reads[count] != NULL;
    }
    return count;
}

// Asks for the events 3 to 5, and returns their finished read before the group has seen it.
static struct read *intercept_read_of_take(void)
{
    begin_named(false, 9);
    EXPECT(take_named("a", 1), "1 ");
    delete_event(2); // so that the waiting events are read from the log again
    cluster_pass_ms(&fixture, 200);
    delay_reads(5);
    EXPECT(take_named("a", 3), "open");
    struct read *reads[INTERCEPTED_MAX];
    ck_assert_uint_eq(intercept_reads(reads), 1);
    ck_assert(reads[0]->owner == READ_OF_REDELIVERY && reads[0]->block->events == 3);
    return reads[0];
}

static void finish_intercepted_read(struct read *read)
{
    fixture.nodes[coordinator].service->in_flight--;
    fixture.nodes[coordinator].is_woken = true;
    if (read->owner == READ_OF_GONE_CHECK) {
        groups_gone_check_read(read);
    } else if (read->owner == READ_OF_SUBSCRIPTION) {
        subscription_read_completed(read);
    } else {
        ck_assert_int_eq(read->owner, READ_OF_REDELIVERY);
        groups_redelivery_read(read);
    }
}

// The take must not wait for another read, because a trim could overtake that one too.
START_TEST(a_removal_just_after_a_read_neither_reorders_nor_delays_its_take)
{
    struct read *read = intercept_read_of_take();
    delete_event(4);
    finish_intercepted_read(read);
    delay_reads(50);
    EXPECT(named_answer(&first), "3 4 5 ");
    cluster_pass_ms(&fixture, 100);
    EXPECT(LIST(), "1a#1 3a#1 5a#1 ");
    EXPECT(take_named("a", 2), "6 7 ");
}
END_TEST

START_TEST(a_slow_read_that_a_removal_has_overtaken_is_repeated_in_order)
{
    struct read *read = intercept_read_of_take();
    delete_event(4);
    cluster_pass_ms(&fixture, 200);
    finish_intercepted_read(read);
    cluster_pass_ms(&fixture, 100);
    EXPECT(named_answer(&first), "3 5 6 ");
    EXPECT(LIST(), "1a#1 3a#1 5a#1 6a#1 ");
}
END_TEST

START_TEST(a_take_whose_whole_batch_is_trimmed_gets_later_events)
{
    struct read *reads[INTERCEPTED_MAX];
    begin_named(false, 9);
    EXPECT(take_named("a", 1), "1 ");
    ack_digits("1");
    delete_event(2);
    delete_event(4); // so that 3 and 5 need two reads
    cluster_pass_ms(&fixture, 200);
    delay_reads(500);
    delete_event(3); // a trim would finish them without a read
    delete_event(5);
    cluster_pass_ms(&fixture, 50);
    EXPECT(take_named("a", 2), "open"); // its reads follow the checks of the same events
    size_t count = intercept_reads(reads);
    remove_events(STEP_TRIM_BEFORE, 7);
    for (size_t i = 0; i + 1 < count; i++) {
        finish_intercepted_read(reads[i]);
    }
    EXPECT(named_answer(&first), "open");
    finish_intercepted_read(reads[count - 1]);
    cluster_pass_ms(&fixture, 600);
    EXPECT(named_answer(&first), "7 8 ");
}
END_TEST

START_TEST(a_take_with_slow_reads_ends_although_a_trim_hits_each_attempt)
{
    struct read *reads[INTERCEPTED_MAX];
    begin_named(false, 60);
    EXPECT(take_named("a", 1), "1 ");
    delete_event(2);
    cluster_pass_ms(&fixture, 200);
    delay_reads(10000);
    const char *text = take_named("a", 9);
    uint64_t lowest = 3;
    while (strcmp(text, "open") == 0) {
        ck_assert_uint_lt(lowest, 20);
        size_t count = intercept_reads(reads);
        remove_events(STEP_TRIM_BEFORE, ++lowest);
        cluster_pass_ms(&fixture, 200);
        for (size_t i = 0; i < count; i++) {
            finish_intercepted_read(reads[i]);
        }
        text = named_answer(&first);
    }
    char expected[16]; // only the last trim is newer than the check of the batch
    snprintf(expected, sizeof expected, "%u %u ", (unsigned)lowest - 1, (unsigned)lowest);
    ck_assert_msg(strstr(text, expected) == text, "%s", text);
    uint32_t count = got_events;
    delay_reads(0);
    cluster_pass_ms(&fixture, 2000);
    SUMMARY();
    ck_assert_uint_eq(got.count, count - 1);
    snprintf(expected, sizeof expected, "%u ", (unsigned)lowest - 1 + count);
    EXPECT(take_named("a", 1), expected);
}
END_TEST

// One delete hits the batch. The others hit waiting events, and each causes a check.
START_TEST(slow_checks_of_waiting_events_do_not_stall_a_take)
{
    struct read *reads[INTERCEPTED_MAX];
    begin_named(false, 200);
    EXPECT(take_named("a", 1), "1 ");
    delete_event(2);
    cluster_pass_ms(&fixture, 200);
    delay_reads(100000);
    const char *text = take_named("a", 9);
    for (unsigned round = 0; strcmp(text, "open") == 0; round++) {
        ck_assert_uint_lt(round, 20);
        size_t count = intercept_reads(reads);
        delete_event(100 + round);
        if (round == 0) {
            delete_event(3);
        }
        cluster_pass_ms(&fixture, 200);
        for (size_t i = 0; i < count; i++) {
            finish_intercepted_read(reads[i]);
        }
        text = named_answer(&first);
    }
    ck_assert_msg(strstr(text, "4 5 6 7 8 9 10 11 ") == text, "%s", text);
    delay_reads(0);
    cluster_pass_ms(&fixture, 2000);
}
END_TEST

START_TEST(a_take_times_out_if_trims_remove_each_whole_batch)
{
    enum { READ_MS = 200, ROUNDS_MAX = READER_PATIENCE_MS / READ_MS + 10 };
    struct read *reads[INTERCEPTED_MAX];
    begin_named(false, 200);
    EXPECT(take_named("a", 1), "1 ");
    delete_event(2);
    cluster_pass_ms(&fixture, 200);
    delay_reads(100000);
    const char *text = take_named("a", 2);
    unsigned lowest = 3;
    for (unsigned round = 0; strcmp(text, "open") == 0; round++) {
        ck_assert_uint_lt(round, ROUNDS_MAX);
        size_t count = intercept_reads(reads);
        remove_events(STEP_TRIM_BEFORE, lowest += 4);
        cluster_pass_ms(&fixture, READ_MS);
        for (size_t i = 0; i < count; i++) {
            finish_intercepted_read(reads[i]);
        }
        text = named_answer(&first);
    }
    ck_assert_str_eq(text, wire_error_name(WIRE_TIMEOUT));
    delay_reads(0);
    cluster_pass_ms(&fixture, 2000);
    EXPECT(LIST(), "");
    char expected[16];
    snprintf(expected, sizeof expected, "%u ", lowest);
    EXPECT(take_named("a", 1), expected);
}
END_TEST

START_TEST(a_take_needs_no_read_to_pass_trimmed_events)
{
    definition.queue = _i ? 4 : 100; // the short queue leaves a part of the block unoffered
    begin_named(false, 40);
    EXPECT(take_named("a", 1), "1 ");
    ack_digits("1");
    remove_events(STEP_TRIM_BEFORE, 2); // the leader reads for its first trim
    cluster_pass_ms(&fixture, 200);
    delay_reads(100000);
    remove_events(STEP_TRIM_BEFORE, 20);
    EXPECT(take_named("a", 2), "20 21 ");
    ck_assert_uint_gt(got_notice_length, 0);
    EXPECT(take_named("a", 1), "22 ");
    ck_assert_uint_eq(got_notice_length, 0);
    remove_events(STEP_TRIM_BEFORE, 21);
    remove_events(STEP_TRIM_BEFORE, 22);
    EXPECT(take_named("a", 1), "23 ");
    delay_reads(0);
    cluster_pass_ms(&fixture, 2000);
    EXPECT(LIST(), "22a#1 23a#1 ");
}
END_TEST

// In the second run a delete comes too, so the block must be read again.
START_TEST(a_group_keeps_a_block_whose_first_events_were_trimmed_during_its_read)
{
    struct read *reads[INTERCEPTED_MAX];
    begin_named(false, 9);
    remove_events(STEP_TRIM_BEFORE, 2); // the leader reads for its first trim
    cluster_pass_ms(&fixture, 200);
    delay_reads(100000);
    EXPECT(take_named("a", 3), "open");
    ck_assert_uint_eq(intercept_reads(reads), 1);
    finish_intercepted_read(reads[0]); // it brings only the notice of that trim
    EXPECT(named_answer(&first), "open");
    ck_assert_uint_eq(intercept_reads(reads), 1);
    ck_assert(reads[0]->owner == READ_OF_SUBSCRIPTION && reads[0]->block->events == 8);
    remove_events(STEP_TRIM_BEFORE, 4);
    if (_i) {
        delete_event(5);
        delay_reads(0);
    }
    finish_intercepted_read(reads[0]);
    EXPECT(named_answer(&first), _i ? "4 6 7 " : "4 5 6 ");
    delay_reads(0);
    cluster_pass_ms(&fixture, 2000);
}
END_TEST

START_TEST(a_late_take_gets_the_rest_of_its_batch)
{
    struct read *read = intercept_read_of_take();
    delete_event(4);
    cluster_pass_ms(&fixture, 1000);
    finish_intercepted_read(read);
    EXPECT(named_answer(&first), "3 5 ");
    EXPECT(LIST(), "1a#1 3a#1 5a#1 ");
}
END_TEST

START_TEST(bad_requests_are_refused)
{
    char name[LEASE_HOLDER_NAME_BYTES_MAX + 2] = {0};
    memset(name, 'n', sizeof name - 1);
    begin_named(_i, 1);
    EXPECT(PENDING(PENDING_ACK, "", .ids = bytes_of_text("short")), "invalid_argument");
    EXPECT(PENDING(PENDING_LIST, "", .events_max = TAKE_EVENTS_MAX + 1), "invalid_argument");
    EXPECT(PENDING(PENDING_ADD_HOLDER, name, .events_max = 1), "invalid_argument");
    EXPECT(take_named(name + 1, 1), "1 ");
    change(&first, SUBSCRIPTIONS_DELETE);
    EXPECT(LIST(), "open"); // another node may just have created it
    cluster_pass_ms(&fixture, 1000);
    EXPECT(named_answer(&first), "not_found");
    definition.is_numbered = false;
    create(&fixture, &definition);
    cluster_pass_ms(&fixture, 100);
    EXPECT(LIST(), "not_found");
    EXPECT(take_named("a", 1), "not_found");
    grant("/other");
    EXPECT(LIST(), "denied");
}
END_TEST

START_TEST(a_numbered_subscription_needs_one_name_and_no_key)
{
    struct request request = {REQUEST_SUBSCRIPTIONS,
                              .subscriptions = {.which = SUBSCRIPTIONS_CREATE,
                                                .name = bytes_of_text("other"),
                                                .definition = definition}};
    struct subscription_definition *wanted = &request.subscriptions.definition;
    begin_named(false, 0);
    for (int wrong = 0; wrong < 2; wrong++) {
        wanted->entries[0].is_exact = wrong == 1;
        wanted->key = wrong == 1 ? GROUP_KEY_NAMESPACE : GROUP_KEY_NONE;
        submit(&first, &request);
        EXPECT(answer(&first), "invalid_argument");
    }
}
END_TEST

int main(void)
{
    const TTest *at_both_nodes[] = {
        a_named_holder_takes_further_events_and_skips_plain_ones,
        a_listing_obeys_range_count_holder_and_idle_time,
        resending_and_claiming_count_deliveries,
        takes_of_one_name_wait_together_and_unsent_events_go_back,
        holders_are_added_deleted_and_forgotten,
        deleted_events_leave_the_list_and_are_not_delivered,
        answers_are_bounded_and_lose_nothing,
        no_event_overtakes_one_whose_read_has_failed,
        slow_checks_that_keep_failing_leave_pauses,
        a_take_needs_no_read_to_pass_trimmed_events,
        a_group_keeps_a_block_whose_first_events_were_trimmed_during_its_read,
        bad_requests_are_refused,
    };
    const TTest *once[] = {
        the_next_coordinator_accepts_acknowledgements,
        pending_events_and_holders_are_limited,
        a_resend_that_cannot_be_read_fails,
        a_coordinator_waits_for_the_deletes_that_the_forwarding_node_has,
        an_event_that_is_deleted_while_a_take_collects_is_left_out,
        it_is_also_left_out_if_the_check_of_its_lease_fails,
        it_is_also_left_out_if_that_check_is_slow,
        a_failed_check_of_a_lease_is_repeated,
        a_removal_just_after_a_read_neither_reorders_nor_delays_its_take,
        a_slow_read_that_a_removal_has_overtaken_is_repeated_in_order,
        a_take_whose_whole_batch_is_trimmed_gets_later_events,
        a_take_with_slow_reads_ends_although_a_trim_hits_each_attempt,
        slow_checks_of_waiting_events_do_not_stall_a_take,
        a_take_times_out_if_trims_remove_each_whole_batch,
        a_late_take_gets_the_rest_of_its_batch,
        a_numbered_subscription_needs_one_name_and_no_key,
    };
    return run_worker_tests("pending", prepare_numbered, at_both_nodes,
                            sizeof at_both_nodes / sizeof(const TTest *), once,
                            sizeof once / sizeof(const TTest *));
}
