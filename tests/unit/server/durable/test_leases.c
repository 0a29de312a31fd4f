// TAKE and SETTLE through sessions. Most tests run twice: with the workers at the coordinator, and
// at the node that forwards to it.

#include "server/durable/holders.h"
#include "tests/unit/server/durable/workers_fixture.h"

START_TEST(a_lease_is_valid_at_any_node_and_an_ack_can_be_repeated)
{
    begin_with_events(_i, 5);
    EXPECT(take(&first, "", 3), "1 2 3 ");
    ck_assert_uint_eq(first.ack_wait_ms, ACK_WAIT_MS);
    EXPECT(settle(&second, SETTLE_ACK, first.leases, 3), "000");
    EXPECT(settle_all(&first, SETTLE_ACK), "000");
    EXPECT(settle_all(&first, SETTLE_EXTEND), "444");
    ck_assert_uint_eq(coordinated().consumers, 0);
    EXPECT(take(&first, "", 3), "4 5 ");
    EXPECT(settle_all(&first, SETTLE_ACK), "00");
    cluster_pass_ms(&fixture, 2 * ACK_WAIT_MS);
    EXPECT(take(&second, "", 3), "");
    ck_assert_uint_eq(coordinated().counts.acked, 5); // so the group has stayed open
}
END_TEST

START_TEST(a_lost_event_fails_alone)
{
    begin_with_events(_i, 3);
    EXPECT(take(&first, "", 3), "1 2 3 ");
    cluster_pass_ms(&fixture, ACK_WAIT_MS / 2);
    EXPECT(settle(&first, SETTLE_EXTEND, &first.leases[2], 1), "0");
    cluster_pass_ms(&fixture, ACK_WAIT_MS / 2 + 100);
    EXPECT(take(&second, "", 3), "1#2 "); // a suspect comes alone
    EXPECT(settle(&first, SETTLE_NACK, first.leases, 2), "13");
    EXPECT(settle(&first, SETTLE_EXTEND, first.leases, 1), "1");
    EXPECT(settle_all(&first, SETTLE_ACK), "100");
    ck_assert_uint_eq(coordinated().counts.in_flight, 1);
    EXPECT(settle_all(&second, SETTLE_ACK), "0");
}
END_TEST

START_TEST(a_repeated_take_has_the_same_events_and_renews_nothing)
{
    begin_with_events(_i, 5);
    EXPECT(take(&first, "a", 3), "1 2 3 ");
    cluster_pass_ms(&fixture, 1000);
    EXPECT(take(&second, "a", 5), "1 2 3 ");
    ck_assert_uint_eq(second.ack_wait_ms, ACK_WAIT_MS - 1000);
    ck_assert_uint_eq(coordinated().counts.delivered, 3);
    EXPECT(settle(&first, SETTLE_RETURN, first.leases, 1), "0");
    EXPECT(settle(&first, SETTLE_ACK, &first.leases[1], 1), "0");
    EXPECT(take(&first, "a", 5), "1 3 ");
    EXPECT(settle_all(&first, SETTLE_ACK), "00");
    EXPECT(take(&first, "a", 5), "4 5 ");
}
END_TEST

START_TEST(a_repeated_take_keeps_its_limit)
{
    begin_with_events(_i, 5);
    EXPECT(take(&first, "a", 3), "1 2 3 ");
    EXPECT(take(&first, "a", 2), "1 2 ");
    EXPECT(settle_all(&first, SETTLE_ACK), "00");
    EXPECT(take(&first, "a", 2), "3 ");
}
END_TEST

START_TEST(a_take_that_replaces_a_waiting_one_has_its_own_limit)
{
    begin(_i);
    ask(&first, "a", 3, 5000);
    EXPECT(answer(&first), "open");
    ask(&second, "a", 1, 5000);
    EXPECT(answer(&first), "busy");
    produce(&fixture, 3);
    answer(&second);
    ck_assert_uint_eq(second.count, 1);
    ck_assert_uint_eq(coordinated().counts.in_flight, 1);
}
END_TEST

// Makes the coordinator's reads wait, until the next 100 ms have passed.
static void delay_reads(void)
{
    fixture.nodes[coordinator].next_read = instant_add(fixture.now, duration_ms(50));
}

START_TEST(a_take_that_replaces_a_reading_one_has_its_own_limit)
{
    begin_with_events(_i, 3);
    EXPECT(take(&first, "a", 3), "1 2 3 ");
    delay_reads();
    EXPECT(take(&first, "a", 3), "open");
    EXPECT(take(&second, "a", 2), "open");
    EXPECT(answer(&first), "busy");
    cluster_pass_ms(&fixture, 100);
    EXPECT(answer(&second), "1 2 ");
    EXPECT(settle_all(&first, SETTLE_NACK), "000");
    delay_reads();
    EXPECT(take(&first, "b", 3), "open");
    EXPECT(take(&second, "b", 1), "open");
    EXPECT(answer(&first), "busy");
    cluster_pass_ms(&fixture, 100);
    EXPECT(answer(&second), "1#2 ");
    EXPECT(take(&first, "c", 3), "2#2 3#2 ");
}
END_TEST

START_TEST(a_repeated_take_keeps_its_leases_if_a_read_fails)
{
    begin_with_events(_i, 5);
    EXPECT(take(&first, "a", 3), "1 2 3 ");
    for (unsigned i = 0; i < fixture.nodes_count; i++) {
        disk_medium_fail(fixture.nodes[i].log_medium, DISK_FAULT_READ, 1, false);
    }
    ask(&second, "a", 3, 0);
    cluster_pass_ms(&fixture, 200);
    EXPECT(answer(&second), "1 2 3 ");
    EXPECT(settle_all(&first, SETTLE_EXTEND), "000");
}
END_TEST

START_TEST(a_waiting_take_gets_a_new_event_at_once)
{
    begin(_i);
    ask(&first, "a", 10, 500);
    cluster_pass_ms(&fixture, 400);
    EXPECT(answer(&first), "open");
    cluster_pass_ms(&fixture, 200);
    EXPECT(answer(&first), "");
    ask(&first, "a", 10, 5000);
    EXPECT(answer(&first), "open");
    ask(&second, "a", 10, 5000);
    EXPECT(answer(&first), "busy");
    base = held(&fixture);
    produce(&fixture, 1);
    EXPECT(answer(&second), "1 ");
}
END_TEST

// Produces an event that the coordinator cannot store, and asks for it.
static void take_at_stalled_coordinator(void)
{
    begin(true);
    fixture.nodes[coordinator].is_store_frozen = true;
    cluster_produce(&fixture, first.node, 1, 10);
    cluster_settle(&fixture);
    base = cluster_held(&fixture, first.node, node_actor(fixture.nodes[first.node].node)) - 1;
    EXPECT(take(&first, "", 1), "open");
}

START_TEST(nothing_is_answered_only_after_the_cursor_of_the_asking_node)
{
    take_at_stalled_coordinator();
    fixture.nodes[coordinator].is_store_frozen = false;
    EXPECT(answer(&first), "1 ");
}
END_TEST

START_TEST(a_take_at_a_stalled_coordinator_moves_to_the_next_one)
{
    take_at_stalled_coordinator();
    cluster_pass_ms(&fixture, 7000);
    EXPECT(answer(&first), "1 ");
    fixture.nodes[coordinator].is_store_frozen = false;
}
END_TEST

START_TEST(a_full_coordinator_does_not_make_a_new_subscription_look_missing)
{
    const struct bytes name = bytes_of_text(GROUP_NAME);
    begin(true);
    change(&first, SUBSCRIPTIONS_DELETE);
    for (unsigned i = 0; i < NODES; i++) {
        disk_medium_set_free(fixture.nodes[i].log_medium, 0);
    }
    cluster_pass_ms(&fixture, 5000);
    submit(&first,
           &(struct request){REQUEST_SUBSCRIPTIONS, .subscriptions = {.which = SUBSCRIPTIONS_CREATE,
                                                                      .name = name,
                                                                      .definition = definition}});
    cluster_pass_ms(&fixture, 5000);
    EXPECT(answer(&first), "");
    ask(&first, "", 1, 0);
    cluster_pass_ms(&fixture, 3 * ATTACHMENT_RETRIES_MS);
    EXPECT(answer(&first), "busy");
    submit(&first,
           &(struct request){REQUEST_ATTACH, .attach = {.name = name, .definition = definition}});
    cluster_pass_ms(&fixture, 2 * ATTACHMENT_RETRIES_MS);
    EXPECT(answer(&first), "busy");
}
END_TEST

// The node that ranks highest here may have died, and the asking node may have noticed that first.
START_TEST(a_node_that_is_asked_before_its_ranking_changes_keeps_the_rate)
{
    begin_with_events(false, 4);
    struct request tune = {
        REQUEST_SUBSCRIPTIONS,
        .subscriptions = {.which = SUBSCRIPTIONS_TUNE, .name = bytes_of_text(GROUP_NAME)}};
    tuning_set(&tune.subscriptions.tuning, TUNING_RATE_EVENTS, 1);
    tuning_set(&tune.subscriptions.tuning, TUNING_RATE_PERIOD, 20000);
    submit(&first, &tune);
    EXPECT(answer(&first), "");
    cluster_pass_ms(&fixture, 1000);
    struct coordinators *ranking = &attachments_at(coordinator)->coordinators;
    while (coordinators_choose(ranking, bytes_of_text(GROUP_NAME)) == 0) {
        ranking->others[0].seed++;
    }
    EXPECT(take(&first, "", 1), "");
    cluster_pass_ms(&fixture, 22000); // the idle group closes, which must not prolong the pause
    EXPECT(take(&first, "", 1), "1 ");
}
END_TEST

// The asking node's event is like the branch of an actor that a rescue has retired.
START_TEST(a_take_does_not_wait_for_events_after_a_seal)
{
    begin(true);
    uint16_t actor = node_actor(fixture.nodes[first.node].node);
    uint64_t seal = cluster_held(&fixture, coordinator, actor);
    ck_assert_int_eq(store_note_seal(fixture.nodes[coordinator].store, actor, seal), 0);
    fixture.nodes[coordinator].is_store_frozen = true;
    cluster_produce(&fixture, first.node, 1, 10);
    cluster_settle(&fixture);
    ask(&first, "", 1, 0);
    cluster_pass_ms(&fixture, 100);
    EXPECT(answer(&first), "");
    fixture.nodes[coordinator].is_store_frozen = false;
}
END_TEST

START_TEST(a_cancelled_take_counts_no_attempt)
{
    begin(_i);
    ask(&first, "", 10, 5000);
    cluster_settle(&fixture);
    worker_close(&first);
    cluster_settle(&fixture);
    ck_assert_uint_eq(coordinated().consumers, 0);
    produce(&fixture, 2);
    base = held(&fixture) - 2;
    for (int is_answered = 0; is_answered < 2; is_answered++) {
        worker_open(&first, first.node);
        ask(&first, "", 10, 5000);
        if (is_answered) {
            cluster_settle(&fixture);
            ck_assert_uint_eq(coordinated().counts.in_flight, 2);
        }
        worker_close(&first);
        cluster_settle(&fixture);
    }
    EXPECT(take(&second, "", 10), "1 2 ");
}
END_TEST

START_TEST(an_answer_that_crosses_the_cancellation_goes_back)
{
    begin(true);
    ask(&first, "", 10, 5000);
    cluster_settle(&fixture);
    fixture.nodes[first.node].is_frozen = true;
    cluster_produce(&fixture, coordinator, 2, 10);
    cluster_settle(&fixture);
    base = cluster_held(&fixture, coordinator, node_actor(fixture.nodes[coordinator].node)) -
           3; // with the active checkpoint
    ck_assert_uint_eq(coordinated().counts.in_flight, 2);
    worker_close(&first);
    fixture.nodes[first.node].is_frozen = false;
    cluster_settle(&fixture);
    EXPECT(take(&second, "", 10), "1 2 ");
}
END_TEST

START_TEST(a_key_stays_with_one_holder)
{
    definition.key = GROUP_KEY_NAMESPACE;
    definition.queue = 2;
    begin_with_events(_i, 5);
    EXPECT(take(&first, "", 1), "1 ");
    EXPECT(take(&second, "", 1), ""); // although the full queue stops the reader
    ask(&second, "", 2, 1000);
    EXPECT(settle_all(&first, SETTLE_NACK), "0");
    EXPECT(answer(&second), "1#2 ");
}
END_TEST

START_TEST(refusals_and_silence_park_an_event)
{
    definition.attempts = 2;
    begin_with_events(_i, 1);
    EXPECT(take(&first, "", 1), "1 ");
    EXPECT(settle_all(&first, SETTLE_NACK), "0");
    EXPECT(settle_all(&first, SETTLE_NACK), "3");
    EXPECT(settle_all(&first, SETTLE_EXTEND), "3");
    EXPECT(take(&first, "", 1), "1#2 ");
    cluster_pass_ms(&fixture, ACK_WAIT_MS + 100);
    EXPECT(take(&first, "", 1), "1#3 ");
    cluster_pass_ms(&fixture, ACK_WAIT_MS + 3000);
    ck_assert_uint_eq(coordinated().counts.parked, 1);
    EXPECT(settle_all(&first, SETTLE_EXTEND), "4");
}
END_TEST

START_TEST(holders_share_events_and_places_with_native_consumers)
{
    struct taker taker = {.recipient = {.ops = &TAKER_OPS, .in_flight_max = 1},
                          .events = calloc(TAKEN_MAX, sizeof(struct taken))};
    definition.concurrency = 2;
    begin_with_events(_i, 4);
    groups_credit(&taker.recipient, 1000);
    ck_assert_int_eq(groups_attach(attachments_at(coordinator)->groups, bytes_of_text(GROUP_NAME),
                                   &taker.recipient, NULL),
                     0);
    cluster_settle(&fixture);
    EXPECT(take(&first, "", 1), "2 ");
    EXPECT(take(&second, "", 1), "busy");
    ask(&second, "", 1, 1000);
    EXPECT(answer(&second), "open");
    first.leases[1] = first.leases[0];
    first.leases[1].event = taker.events[0].id;
    EXPECT(settle(&first, SETTLE_ACK, first.leases, 2), "01");
    EXPECT(answer(&second), "3 ");
    taker_deinit(&taker);
}
END_TEST

START_TEST(a_reset_ends_leases_and_a_deletion_ends_takes)
{
    begin_with_events(_i, 1);
    EXPECT(take(&first, "", 1), "1 ");
    ask(&second, "", 1, 5000);
    change(&first, SUBSCRIPTIONS_RESET);
    cluster_pass_ms(&fixture, 100);
    EXPECT(answer(&second), "1 ");
    EXPECT(settle_all(&first, SETTLE_ACK), "2");
    ask(&second, "", 1, 5000);
    change(&first, SUBSCRIPTIONS_DELETE);
    cluster_pass_ms(&fixture, 100);
    EXPECT(answer(&second), "not_found");
}
END_TEST

START_TEST(a_removal_ends_leases)
{
    begin_with_events(_i, 3);
    EXPECT(take(&first, "a", 3), "1 2 3 ");
    cluster_remove(&fixture, 0, node_actor(fixture.nodes[0].node), base + 2, base + 2);
    cluster_pass_ms(&fixture, 100);
    EXPECT(settle_all(&first, SETTLE_EXTEND), "040");
    EXPECT(take(&first, "a", 3), "1 3 ");
    ck_assert(first.has_notice);
}
END_TEST

// The holder's answer has the notice that this event was removed.
static void take_after_removal(const char *holder, uint64_t event)
{
    cluster_remove(&fixture, 0, node_actor(fixture.nodes[0].node), base + event, base + event);
    cluster_pass_ms(&fixture, 100);
    take(&second, holder, 1);
    ck_assert(second.has_notice);
}

START_TEST(a_repeated_take_gets_its_notice_although_others_got_newer_ones)
{
    begin_with_events(_i, 5);
    EXPECT(take(&first, "a", 4), "1 2 3 4 ");
    take_after_removal("working", 1);
    take_after_removal("empty", 2);
    take_after_removal("last", 3);
    EXPECT(take(&first, "working", 1), "5 ");
    ck_assert(first.has_notice);
    EXPECT(take(&first, "empty", 1), "");
    ck_assert(first.has_notice);
    EXPECT(take(&first, "other", 1), "");
    ck_assert(!first.has_notice);
}
END_TEST

START_TEST(told_notices_are_bounded_but_stay_while_their_holder_has_events)
{
    begin_with_events(false, 3);
    EXPECT(take(&first, "a", 2), "1 2 ");
    take_after_removal("working", 1);
    struct durable *durable =
        durable_find(attachments_at(coordinator)->groups, bytes_of_text(GROUP_NAME));
    for (unsigned i = 0; i < 300; i++) {
        char name[16];
        snprintf(name, sizeof name, "%u", i);
        ck_assert_int_eq(kept_notice_set(&durable->hosting->take_notice, &durable->gone.notice), 0);
        EXPECT(take(&first, name, 1), "");
    }
    EXPECT(take(&first, "working", 1), "3 ");
    ck_assert(first.has_notice);
    EXPECT(take(&first, "0", 1), "");
    ck_assert(!first.has_notice);
}
END_TEST

static void remove_name(const char *name)
{
    struct worker administrator;
    worker_open(&administrator, coordinator);
    session_set_administrator(administrator.session);
    submit(&administrator, &(struct request){REQUEST_REMOVE, .remove.name = bytes_of_text(name)});
    cluster_pass_ms(&fixture, 1000);
    EXPECT(answer(&administrator), "");
    worker_close(&administrator);
}

START_TEST(only_removals_of_its_namespace_give_a_group_a_turn)
{
    begin_with_events(false, 3);
    produce_to(&fixture, "/other", bytes_of(NULL, 0), 1);
    EXPECT(take(&first, "a", 3), "1 2 3 ");
    cluster_pass_ms(&fixture, 1500); // the leases are recorded
    const struct hosting *hosting =
        durable_find(attachments_at(coordinator)->groups, bytes_of_text(GROUP_NAME))->hosting;
    remove_name("/other");
    ck_assert_uint_eq(store_port_gone_serial(fixture.nodes[coordinator].service->port), 1);
    ck_assert_uint_eq(hosting->leases_serial, 0);
    ck_assert_uint_eq(coordinated().counts.in_flight, 3);
    remove_name(EVENTS_SPACE);
    ck_assert_uint_eq(coordinated().counts.in_flight, 0);
}
END_TEST

static void keep_one_event(const char *pattern)
{
    struct worker administrator;
    const struct policy policy = {.glob = bytes_of_text(pattern), .events = 1};
    worker_open(&administrator, coordinator);
    session_set_administrator(administrator.session);
    submit(&administrator,
           &(struct request){REQUEST_RETENTION, .retention = {RETENTION_SET, policy}});
    cluster_pass_ms(&fixture, 5000);
    EXPECT(answer(&administrator), "");
    worker_close(&administrator);
}

START_TEST(only_policies_that_may_match_its_namespace_give_a_group_a_turn)
{
    definition.ack_wait_ms = 600000;
    begin_with_events(false, 3);
    produce_to(&fixture, "/other/a", bytes_of(NULL, 0), 5);
    EXPECT(take(&first, "a", 3), "1 2 3 ");
    const struct hosting *hosting =
        durable_find(attachments_at(coordinator)->groups, bytes_of_text(GROUP_NAME))->hosting;
    keep_one_event("/other/*");
    ck_assert_uint_gt(store_port_gone_serial(fixture.nodes[coordinator].service->port), 0);
    ck_assert_uint_eq(hosting->concerned_serial, 0);
    keep_one_event(EVENTS_SPACE "*");
    ck_assert_uint_eq(coordinated().counts.in_flight, 1);
}
END_TEST

// The group's turn comes after the sweep has settled the removal, which then is on the disk only.
static void settle_removal_before_turn(struct hosting *hosting, const char *name)
{
    uint64_t serial = hosting->leases_serial;
    remove_name(name);
    struct store *store = fixture.nodes[coordinator].node->store;
    for (uint64_t ms = 0; ms < 20000; ms += 100) {
        (void)store_step_sweep(store, ms);
    }
    cluster_settle(&fixture);
    hosting->leases_serial = serial;
    hosting->concerned_serial = UINT64_MAX;
    host_mark(hosting);
}

START_TEST(an_old_removal_of_another_name_causes_no_read_of_leased_events)
{
    definition.ack_wait_ms = 600000;
    begin_with_events(false, 5);
    produce_to(&fixture, "/other", bytes_of(NULL, 0), 1);
    EXPECT(take(&first, "a", 5), "1 2 3 4 5 ");
    struct groups *groups = attachments_at(coordinator)->groups;
    struct hosting *hosting = durable_find(groups, bytes_of_text(GROUP_NAME))->hosting;
    settle_removal_before_turn(hosting, "/other");
    groups_turn(groups, true, (struct event_id){0});
    ck_assert(hosting->is_searching_removals);
    cluster_settle(&fixture);
    ck_assert(!hosting->are_leases_doubted && hosting->checks_count == 0);
    ck_assert_uint_eq(hosting->leases_checked, 1);
}
END_TEST

START_TEST(the_next_coordinator_accepts_leases)
{
    begin_with_events(true, 4);
    EXPECT(take(&first, "", 4), "1 2 3 4 ");
    struct worker waiting;
    worker_open(&waiting, first.node);
    cluster_part(&fixture, 0, 1, true);
    cluster_cut(&fixture, 0, 1);
    cluster_pass_ms(&fixture, 100);
    EXPECT(settle(&first, SETTLE_ACK, &first.leases[0], 1), "0");
    EXPECT(settle(&first, SETTLE_EXTEND, &first.leases[1], 2), "00");
    EXPECT(take(&waiting, "", 4), "4 ");
    EXPECT(settle(&first, SETTLE_ACK, &first.leases[1], 1), "0");
    ask(&waiting, "", 4, 60000);
    cluster_part(&fixture, 0, 1, false);
    for (unsigned waited = 0;
         !attachments_coordinator(attachments_at(first.node), bytes_of_text(GROUP_NAME));
         waited++) {
        ck_assert_uint_lt(waited, 100);
        cluster_pass_ms(&fixture, 20);
    }
    cluster_pass_ms(&fixture, 100);
    EXPECT(answer(&waiting), "open");
    EXPECT(settle(&first, SETTLE_ACK, &first.leases[2], 1), "0");
    cluster_pass_ms(&fixture, ACK_WAIT_MS + 100);
    ck_assert_uint_eq(attachments_at(first.node)->groups->holders_count, 0);
    EXPECT(answer(&waiting), "4#2 ");
    worker_close(&waiting);
}
END_TEST

START_TEST(an_extension_waits_for_the_next_reader_although_its_last_event_is_finished)
{
    begin_with_events(true, 3);
    EXPECT(take(&first, "", 3), "1 2 3 ");
    EXPECT(settle(&first, SETTLE_ACK, &first.leases[2], 1), "0");
    cluster_pass_ms(&fixture, definition.checkpoint_after_ms + 100);
    cluster_part(&fixture, 0, 1, true);
    cluster_cut(&fixture, 0, 1);
    cluster_pass_ms(&fixture, 100);
    EXPECT(settle_all(&first, SETTLE_EXTEND), "004");
}
END_TEST

// Such a lease comes from an earlier coordinator, whose log was ahead of this one's.
START_TEST(an_ack_or_extension_waits_for_an_event_that_is_not_in_the_log_yet)
{
    begin_with_events(_i, 1);
    EXPECT(take(&first, "", 1), "1 ");
    struct lease ahead = first.leases[0];
    const enum settle_kind kinds[] = {SETTLE_ACK, SETTLE_EXTEND};
    for (size_t i = 0; i < 2; i++) {
        ahead.event.counter = held(&fixture) + 1;
        EXPECT(settle(&first, kinds[i], &ahead, 1), "open");
        produce(&fixture, 1);
        cluster_pass_ms(&fixture, 100);
        EXPECT(answer(&first), "0");
        EXPECT(take(&second, "", 2), "");
    }
    ahead.event.counter += 1000;
    EXPECT(settle(&first, SETTLE_ACK, &ahead, 1), "open");
    cluster_pass_ms(&fixture, 2 * READER_PATIENCE_MS);
    EXPECT(answer(&first), "3");
}
END_TEST

START_TEST(a_waiting_take_survives_its_coordinator)
{
    begin(true);
    ask(&first, "", 1, 60000);
    worker_close(&second);
    cluster_settle(&fixture);
    cluster_node_close(&fixture, coordinator);
    cluster_pass_ms(&fixture, 100);
    cluster_produce(&fixture, first.node, 1, 10);
    cluster_settle(&fixture);
    base = cluster_held(&fixture, first.node, node_actor(fixture.nodes[first.node].node)) -
           2; // with the active checkpoint
    EXPECT(answer(&first), "1 ");
}
END_TEST

START_TEST(every_request_needs_the_right_to_read)
{
    begin_with_events(_i, 1);
    grant("/some/**");
    EXPECT(take(&first, "a", 1), "1 ");
    ask(&first, "", 1, 5000);
    EXPECT(answer(&first), "open");
    grant("/other");
    EXPECT(answer(&first), "busy");
    EXPECT(take(&first, "a", 1), "denied");
    EXPECT(settle_all(&first, SETTLE_ACK), "denied");
    EXPECT(take(&second, "", 1), "denied");
}
END_TEST

START_TEST(requests_and_answers_are_bounded)
{
    begin(_i);
    EXPECT(take(&first, "", 0), "invalid_argument");
    EXPECT(take(&first, "", TAKE_EVENTS_MAX + 1), "invalid_argument");
    EXPECT(settle(&first, SETTLE_ACK, &(struct lease){0}, 1), "invalid_argument");
    for (int i = 0; i < SESSION_TAKES_MAX; i++) {
        ask(&second, "", 1, 1000);
    }
    EXPECT(take(&second, "", 1), "busy");
    worker_close(&second);
    for (int i = 0; i < 20; i++) {
        cluster_produce(&fixture, 0, 1, 30000);
    }
    cluster_settle(&fixture);
    take(&first, "", 100);
    ck_assert_uint_gt(first.count, 0);
    ck_assert_uint_le(first.count, BLOCK_BYTES_MAX / 30000 + 1);
}
END_TEST

int main(void)
{
    const TTest *at_both_nodes[] = {
        a_lease_is_valid_at_any_node_and_an_ack_can_be_repeated,
        a_lost_event_fails_alone,
        a_repeated_take_has_the_same_events_and_renews_nothing,
        a_repeated_take_keeps_its_limit,
        a_take_that_replaces_a_waiting_one_has_its_own_limit,
        a_take_that_replaces_a_reading_one_has_its_own_limit,
        a_repeated_take_keeps_its_leases_if_a_read_fails,
        a_waiting_take_gets_a_new_event_at_once,
        a_cancelled_take_counts_no_attempt,
        a_key_stays_with_one_holder,
        refusals_and_silence_park_an_event,
        holders_share_events_and_places_with_native_consumers,
        a_reset_ends_leases_and_a_deletion_ends_takes,
        a_removal_ends_leases,
        a_repeated_take_gets_its_notice_although_others_got_newer_ones,
        an_ack_or_extension_waits_for_an_event_that_is_not_in_the_log_yet,
        every_request_needs_the_right_to_read,
        requests_and_answers_are_bounded,
    };
    const TTest *once[] = {
        nothing_is_answered_only_after_the_cursor_of_the_asking_node,
        a_take_at_a_stalled_coordinator_moves_to_the_next_one,
        a_take_does_not_wait_for_events_after_a_seal,
        an_answer_that_crosses_the_cancellation_goes_back,
        told_notices_are_bounded_but_stay_while_their_holder_has_events,
        only_removals_of_its_namespace_give_a_group_a_turn,
        only_policies_that_may_match_its_namespace_give_a_group_a_turn,
        an_old_removal_of_another_name_causes_no_read_of_leased_events,
        the_next_coordinator_accepts_leases,
        an_extension_waits_for_the_next_reader_although_its_last_event_is_finished,
        a_waiting_take_survives_its_coordinator,
        a_full_coordinator_does_not_make_a_new_subscription_look_missing,
        a_node_that_is_asked_before_its_ranking_changes_keeps_the_rate,
    };
    return run_worker_tests("leases", prepare, at_both_nodes,
                            sizeof at_both_nodes / sizeof(const TTest *), once,
                            sizeof once / sizeof(const TTest *));
}
