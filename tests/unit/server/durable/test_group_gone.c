// Removed events of a durable subscription count as done, wherever they are, and never come again.

#include "proto/model/events/thin_chunk.h"
#include "proto/model/removal/removal.h"
#include "server/durable/groups_state.h"
#include "server/durable/progress.h"
#include "storage/store_state.h"
#include "tests/unit/server/durable/groups_fixture.h"

static struct cluster_fixture fixture;
static struct taker taker;
static uint64_t base; // event n has the counter base + n

static void no_wake(void *context)
{
}

// The subscription has ten events, in one chunk.
static void begin(uint32_t attempts, enum group_key_kind key)
{
    struct subscription_definition definition;
    definition_begin(&definition);
    definition.attempts = attempts;
    definition.key = key;
    groups_open(&fixture);
    create(&fixture, &definition);
    produce(&fixture, 10);
    base = version_vector_get(store_port_vector(fixture.nodes[0].service->port), 1) - 10;
}

static void commit_append(struct append *append)
{
    struct store_port *port;
    ck_assert_int_eq(store_port_open(fixture.nodes[0].store, no_wake, NULL, &port), 0);
    store_append(port, append);
    store_port_flush(port);
    cluster_settle(&fixture);
    store_port_refresh(port);
    ck_assert_ptr_eq(store_port_take_append(port), append);
    store_port_close(port);
    ck_assert_int_eq(append->result, 0);
}

// If `due_ms` is not 0, the removal takes none of the events, because they have no time to live.
static void store_removal(uint64_t first, uint64_t last, uint64_t due_ms)
{
    struct removal removal = {.names = {bytes_of_text(EVENTS_SPACE), true}, .due_ms = due_ms};
    struct buffer data = {0};
    struct buffer event = {0};
    ck_assert_int_eq(position_add(&removal.position, 1, base + first, base + last), 0);
    ck_assert_int_eq(removal_encode(&removal, &data), 0);
    ck_assert_int_eq(event_append(&event, bytes_of_text(REMOVALS_NAMESPACE), buffer_bytes(&data),
                                  (struct bytes){0}),
                     0);
    const struct append_run run = {.length = (uint32_t)event.length, .count = 1};
    struct append append = {.kind = APPEND_SYSTEM, .bytes = buffer_bytes(&event), .runs = &run};
    append.runs_count = append.events = 1;
    commit_append(&append);
    buffer_deinit(&data);
    buffer_deinit(&event);
    removal_deinit(&removal);
}

static void remove_events(uint64_t first, uint64_t last)
{
    store_removal(first, last, 0);
}

// Acknowledges all that comes after the first `skipped` deliveries, and compares their numbers.
static void expect_rest_and_end(uint32_t skipped, const char *expected)
{
    char numbers[64] = "";
    cluster_pass_ms(&fixture, 10);
    for (uint32_t i = skipped; i < taker.count; i++) {
        size_t length = strlen(numbers);
        snprintf(numbers + length, sizeof numbers - length, "%u ",
                 (unsigned)(taker.events[i].id.counter - base));
        ck_assert_uint_eq(taker_ack(&taker, i, 1), 1);
        cluster_pass_ms(&fixture, 10);
    }
    ck_assert_str_eq(numbers, expected);
    ck_assert_uint_eq(count_lag(&fixture), 0);
    ck_assert_uint_eq(taker.notices, 1);
    const struct gone_notice *notice =
        groups_last_notice(groups_of(&fixture), bytes_of_text(GROUP_NAME));
    ck_assert(bytes_equal(notice->names, bytes_of_text(EVENTS_SPACE)));
    struct group_row row = look(&fixture);
    ck_assert_uint_ge(version_vector_get(&row.cursor, 1), base + 10);
    ck_assert_uint_eq(row.counts.parked, 0);
    version_vector_deinit(&row.cursor);
    taker_deinit(&taker);
    groups_close(&fixture);
}

START_TEST(events_that_were_not_read_yet_are_passed)
{
    begin(0, GROUP_KEY_NONE);
    remove_events(1, 7);
    ck_assert_uint_eq(count_lag(&fixture), 3);
    ck_assert_uint_gt(
        groups_last_notice(groups_of(&fixture), bytes_of_text(GROUP_NAME))->names.length, 0);
    taker_attach(&fixture, &taker, 100);
    expect_rest_and_end(0, "8 9 10 ");
}
END_TEST

START_TEST(events_that_wait_do_not_go_out)
{
    for (unsigned has_key = 0; has_key < 2; has_key++) {
        begin(0, has_key ? GROUP_KEY_NAMESPACE : GROUP_KEY_NONE);
        taker_attach(&fixture, &taker, 2);
        remove_events(4, 8);
        expect_rest_and_end(0, "1 2 3 9 10 ");
    }
}
END_TEST

START_TEST(events_in_flight_do_not_come_again)
{
    begin(0, GROUP_KEY_NONE);
    taker_attach(&fixture, &taker, 100);
    remove_events(3, 8);
    taker_detach(&taker);
    taker_deinit(&taker);
    taker_attach(&fixture, &taker, 100);
    expect_rest_and_end(0, "1 2 9 10 ");
}
END_TEST

// One expires in flight, and the others while they wait or before they were read.
START_TEST(expired_transient_events_count_as_done_without_a_notice)
{
    const struct attribute marker = {bytes_of_text(ATTRIBUTE_TRANSIENT), bytes_of_text("1"), true};
    struct buffer attributes = {0};
    ck_assert_int_eq(attributes_append_ttl(&attributes, &marker, 1, (struct event_id){0}, 1000), 0);
    begin(0, GROUP_KEY_NONE);
    fixture.sweeps = _i / 2;
    produce_to(&fixture, EVENTS_SPACE, buffer_bytes(&attributes), 5);
    buffer_deinit(&attributes);
    if (_i % 2 == 1) {
        taker_attach(&fixture, &taker, 11);
        cluster_pass_ms(&fixture, 13000);
        ck_assert_uint_eq(taker.count, 11);
        ck_assert_uint_eq(taker.notices, 0);
        taker_deinit(&taker);
    }
    cluster_pass_ms(&fixture, 13000);
    ck_assert_uint_eq(count_lag(&fixture), 10);
    taker_attach(&fixture, &taker, 100);
    cluster_pass_ms(&fixture, 10);
    ck_assert_uint_eq(taker.count, 10);
    ck_assert_uint_eq(taker_ack(&taker, 0, 10), 10);
    cluster_pass_ms(&fixture, 10);
    ck_assert_uint_eq(count_lag(&fixture), 0);
    struct group_row row = look(&fixture);
    ck_assert_uint_ge(version_vector_get(&row.cursor, 1), base + 15);
    version_vector_deinit(&row.cursor);
    ck_assert_uint_eq(taker.notices, 0);
    ck_assert_uint_eq(
        groups_last_notice(groups_of(&fixture), bytes_of_text(GROUP_NAME))->names.length, 0);
    taker_deinit(&taker);
    groups_close(&fixture);
}
END_TEST

START_TEST(a_removed_event_is_not_parked)
{
    begin(1, GROUP_KEY_NONE);
    taker_attach(&fixture, &taker, 100);
    remove_events(1, 2);
    ck_assert_uint_eq(taker_ack(&taker, 1, 9), 9);
    taker_nack(&taker, 0, 0, "no");
    expect_rest_and_end(10, "");
}
END_TEST

START_TEST(the_removal_of_finished_events_causes_no_notice)
{
    begin(0, GROUP_KEY_NONE);
    taker_attach(&fixture, &taker, 100);
    ck_assert_uint_eq(taker_ack(&taker, 1, 8), 8);
    remove_events(3, 8);
    cluster_pass_ms(&fixture, 10);
    ck_assert_uint_eq(taker.notices, 0);
    ck_assert_uint_eq(taker_ack(&taker, 0, 1), 1);
    remove_events(10, 10);
    expect_rest_and_end(9, "10 ");
}
END_TEST

// The first check finds its event, so no checkpoint gives the group another turn.
START_TEST(a_removal_during_a_round_of_checks_gets_the_next_round)
{
    struct cluster_node *node = &fixture.nodes[0];
    begin(0, GROUP_KEY_NONE);
    taker_attach(&fixture, &taker, 100);
    taker_nack(&taker, 0, 600000, "later");
    taker_nack(&taker, 9, 600000, "later");
    ck_assert_uint_eq(taker_ack(&taker, 1, 8), 8);
    cluster_pass_ms(&fixture, 10000);
    node->next_read = instant_add(fixture.now, duration_ms(50));
    store_removal(1, 1, 1);
    remove_events(10, 10);
    cluster_pass_ms(&fixture, 10000);
    struct group_row row = look(&fixture);
    ck_assert_uint_eq(row.counts.again, 1);
    version_vector_deinit(&row.cursor);
    taker_deinit(&taker);
    groups_close(&fixture);
}
END_TEST

// Replaces the chunk by a copy without the events 4 to 8, whose removal has not arrived.
static void repair_with_holes(void)
{
    struct cluster_node *node = &fixture.nodes[0];
    struct disk_iterator *chunks;
    struct chunk_header header;
    struct thin_scratch scratch = {0};
    struct buffer thin = {0};
    uint8_t encoded[EVENT_ID_KEY_LENGTH] = {0};
    const struct bytes key = bytes_of(encoded, sizeof encoded);
    event_id_encode_key((struct event_id){.counter = base + 1, .actor = 1}, encoded);
    ck_assert_int_eq(disk_iterator_open(node->store->log, LOG_CHUNKS, DISK_READ_SCAN, &chunks), 0);
    disk_iterator_seek(chunks, key);
    struct bytes chunk = disk_iterator_value(chunks);
    ck_assert_int_eq(chunk_header_parse(chunk, &header), 0);
    ck_assert_int_eq(thin_chunk_append(&thin, &header, chunk, 0xf8, 0, &scratch), 0);
    disk_iterator_close(chunks);
    ck_assert_int_eq(disk_medium_remove(node->log_medium, LOG_CHUNKS, key), 0);
    struct version_entry removal = {.actor = 2, .counter = 1000};
    const struct version_vector removals = {.entries = &removal, .count = 1};
    commit_append(&(struct append){.kind = APPEND_REPAIR,
                                   .bytes = buffer_bytes(&thin),
                                   .actor = 1,
                                   .first = base + 1,
                                   .removals = &removals});
    buffer_deinit(&thin);
    thin_scratch_deinit(&scratch);
}

// `_i` counts the read after the repair that fails; 0: none does.
START_TEST(open_events_that_a_repair_leaves_out_cause_a_notice)
{
    struct cluster_node *node = &fixture.nodes[0];
    begin(0, GROUP_KEY_NONE);
    taker_attach(&fixture, &taker, 2);
    node->read_ms = 1;
    node->next_read = instant_add(fixture.now, duration_ms(1));
    repair_with_holes();
    disk_medium_fail(node->log_medium, DISK_FAULT_READ, (uint64_t)_i, false);
    cluster_pass_ms(&fixture, 100);
    node->read_ms = 0;
    cluster_pass_ms(&fixture, 2 * HOST_RETRY_MS);
    disk_medium_fail(node->log_medium, DISK_FAULT_READ, 0, false);
    ck_assert_uint_eq(taker.notices, 1);
    ck_assert(groups_last_notice(groups_of(&fixture), bytes_of_text(GROUP_NAME))->flags &
              GONE_MAYBE);
    ck_assert_uint_eq(taker_ack(&taker, 0, 2), 2);
    cluster_pass_ms(&fixture, 10);
    ck_assert_uint_eq(taker.count, 4);
    ck_assert_uint_eq(taker.events[3].id.counter, base + 9);
    taker_deinit(&taker);
    groups_close(&fixture);
}
END_TEST

// The search for the removal comes after the sweep, so it needs the disk. `_i` counts the read that
// fails; 0: none does.
START_TEST(one_failed_read_does_not_change_the_notice)
{
    struct cluster_node *node = &fixture.nodes[0];
    begin(0, GROUP_KEY_NONE);
    taker_attach(&fixture, &taker, 2);
    fixture.sweeps = true;
    node->read_ms = 1;
    node->next_read = instant_add(fixture.now, duration_ms(100));
    remove_events(4, 8);
    cluster_pass_ms(&fixture, 99);
    disk_medium_fail(node->log_medium, DISK_FAULT_READ, (uint64_t)_i, false);
    cluster_pass_ms(&fixture, 100);
    node->read_ms = 0;
    cluster_pass_ms(&fixture, 2 * HOST_RETRY_MS);
    disk_medium_fail(node->log_medium, DISK_FAULT_READ, 0, false);
    ck_assert_uint_eq(
        groups_last_notice(groups_of(&fixture), bytes_of_text(GROUP_NAME))->flags & GONE_MAYBE, 0);
    expect_rest_and_end(0, "1 2 3 9 10 ");
}
END_TEST

START_TEST(a_new_subscription_gets_no_notice_of_earlier_removals)
{
    struct subscription_definition definition;
    begin(0, GROUP_KEY_NONE);
    remove_events(1, 7);
    definition_begin(&definition);
    create_named(&fixture, "later", &definition);
    taker_attach_named(&fixture, "later", &taker, 100);
    ck_assert_uint_eq(taker.count, 3);
    ck_assert_uint_eq(taker.notices, 0);
    taker_deinit(&taker);
    groups_close(&fixture);
}
END_TEST

// The seal comes before the group reads the events, or while they wait for their turn.
START_TEST(events_after_a_seal_do_not_go_out)
{
    for (unsigned is_read = 0; is_read < 2; is_read++) {
        begin(0, GROUP_KEY_NONE);
        if (is_read) {
            taker_attach(&fixture, &taker, 2);
        }
        ck_assert_int_eq(store_hide_tail(fixture.nodes[0].store, 1, base + 4), 0);
        cluster_pass_ms(&fixture, 10);
        if (!is_read) {
            taker_attach(&fixture, &taker, 2);
        }
        for (uint32_t i = 0; i < taker.count; i++) {
            ck_assert_uint_eq(taker_ack(&taker, i, 1), 1);
            cluster_pass_ms(&fixture, 10);
        }
        ck_assert_uint_eq(taker.count, 4);
        ck_assert_uint_eq(taker.notices, 0);
        ck_assert_uint_eq(count_lag(&fixture), 0);
        taker_deinit(&taker);
        groups_close(&fixture);
    }
}
END_TEST

static void open_three_nodes(void)
{
    cluster_fixture_init(&fixture, 3, test_seed());
    for (unsigned i = 0; i < 3; i++) {
        cluster_node_open(&fixture, i, 0, "a secret that all members know");
    }
    for (unsigned i = 0, waited = 0; i < 3; waited++) {
        ck_assert_uint_lt(waited, 600);
        cluster_pass_ms(&fixture, 100);
        i += atomic_load(&fixture.nodes[i].node->view.may_produce);
    }
}

static void retire_by_force(unsigned index, uint16_t actor)
{
    struct cluster_node *node = &fixture.nodes[index];
    const struct request request = {.kind = REQUEST_CLUSTER,
                                    .id = ++node->request_id,
                                    .cluster = {CLUSTER_RETIRE, actor, .is_forced = true}};
    session_set_administrator(node->session);
    ck_assert_int_eq(session_submit(node->session, &request, fixture.now), 0);
    node->is_woken = true;
    cluster_pass_ms(&fixture, 5000);
}

// Only node 1 gets the checkpoint of node 0, and it is away when node 2 retires node 0.
START_TEST(a_checkpoint_after_a_seal_reaches_all_members)
{
    struct subscription_definition definition;
    definition_begin(&definition);
    open_three_nodes();
    create(&fixture, &definition);
    produce(&fixture, 10);
    cluster_part(&fixture, 2, 0, true);
    cluster_part(&fixture, 2, 1, true);
    taker_attach(&fixture, &taker, 100);
    ck_assert_uint_eq(taker_ack(&taker, 0, 10), 10);
    const struct event_id last = taker.events[9].id;
    taker_deinit(&taker);
    cluster_pass_ms(&fixture, 3000);
    cluster_node_close(&fixture, 0);
    retire_by_force(2, last.actor);

    cluster_part(&fixture, 2, 1, false);
    cluster_pass_ms(&fixture, 5000);
    ck_assert_uint_lt(cluster_held(&fixture, 2, last.actor), cluster_held(&fixture, 1, last.actor));
    for (unsigned i = 1; i < 3; i++) {
        struct groups *groups = fixture.nodes[i].service->cluster->groups;
        struct progress progress;
        ck_assert_int_eq(groups_live_progress(groups, bytes_of_text(GROUP_NAME), &progress), 0);
        ck_assert(position_is_done(&progress.done, last));
        position_deinit(&progress.done);
    }
    groups_close(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("group_gone");
    suite_add(suite, events_that_were_not_read_yet_are_passed);
    suite_add(suite, events_that_wait_do_not_go_out);
    suite_add(suite, events_in_flight_do_not_come_again);
    suite_add_loop(suite, expired_transient_events_count_as_done_without_a_notice, 0, 4);
    suite_add(suite, a_removed_event_is_not_parked);
    suite_add(suite, the_removal_of_finished_events_causes_no_notice);
    suite_add(suite, a_removal_during_a_round_of_checks_gets_the_next_round);
    suite_add_loop(suite, open_events_that_a_repair_leaves_out_cause_a_notice, 0, 5);
    suite_add_loop(suite, one_failed_read_does_not_change_the_notice, 0, 8);
    suite_add(suite, a_new_subscription_gets_no_notice_of_earlier_removals);
    suite_add(suite, events_after_a_seal_do_not_go_out);
    suite_add(suite, a_checkpoint_after_a_seal_reaches_all_members);
    return check_main(suite);
}
