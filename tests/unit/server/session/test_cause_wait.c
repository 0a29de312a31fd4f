// Produces wait for their client's last write, and for the events that this node has relayed.

#include "proto/model/cluster/tick.h"
#include "proto/model/events/event.h"
#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/turn.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/node_fixture.h"

enum { PEER = 2, FAR = 100000 };

static struct node_fixture fixture;
static struct client writer;
static struct client other;
static struct uuid cluster;
static uint64_t requests_count;

static void begin(void)
{
    node_fixture_init(&fixture, 1);
    client_open(&writer, &fixture);
    client_open(&other, &fixture);
    cluster = fixture.identity.cluster;
}

static void end(void)
{
    client_close(&writer);
    client_close(&other);
    ck_assert_uint_eq(atomic_load(&fixture.node->append_bytes[false]), 0);
    ck_assert_uint_eq(atomic_load(&fixture.node->append_bytes[true]), 0);
    node_fixture_deinit(&fixture);
}

// Submits one event with this last id, and returns the id of the request.
static uint64_t produce(struct client *client, uint64_t counter, uint16_t actor)
{
    struct buffer events = {0};
    ck_assert_int_eq(event_append_plain(&events, bytes_of_text("/a"), bytes_of_text("x")), 0);
    struct request request = {.kind = REQUEST_PRODUCE, .id = ++requests_count};
    request.produce = (struct request_produce){
        .events = buffer_bytes(&events), .events_count = 1, .last_id = {cluster, {counter, actor}}};
    client_submit(client, &request);
    buffer_deinit(&events);
    return request.id;
}

// Returns the counter of the stored event, or 0 while the request waits.
static uint64_t stored(struct client *client, uint64_t id)
{
    client_run(client);
    const struct answer_copy *answer = client_answer(client, id);
    ck_assert(!answer || (answer->kind == REPLY_PRODUCED &&
                          (answer->produced.remarks & ~REMARK_ONE_COPY) == 0));
    return answer ? answer->produced.first.counter : 0;
}

// Stores more events of the peer, and returns its last counter.
static uint64_t replicate(void)
{
    fixture_replicate(&fixture.log, 0, 1);
    node_settle(&fixture);
    return fixture.log.peers[0].last;
}

static void assert_skipped(uint64_t last_ids, uint64_t relayed)
{
    const struct loop_metrics *metrics = &fixture.service->counters->metrics;
    ck_assert_uint_eq(counter_read(&metrics->last_ids_skipped), last_ids);
    ck_assert_uint_eq(counter_read(&metrics->relayed_skipped), relayed);
}

START_TEST(last_id_that_is_here_needs_no_lock)
{
    uint64_t head = replicate();
    pthread_mutex_lock(&fixture.node->causes.lock);
    missing_causes_note_relayed(fixture.service, (struct event_id){head, PEER});
    ck_assert_uint_gt(stored(&writer, produce(&writer, head, PEER)), head);
    pthread_mutex_unlock(&fixture.node->causes.lock);
}
END_TEST

START_TEST(last_id_delays_only_its_own_connection_until_it_arrives)
{
    uint64_t first = produce(&writer, 1, PEER);
    uint64_t second = produce(&writer, 0, 0);
    ck_assert_uint_gt(stored(&other, produce(&other, 0, 0)), 0);
    ck_assert_uint_eq(atomic_load(&fixture.node->append_bytes[false]), 0);
    node_pass_ms(&fixture, LAST_ID_WAIT_MS - 1);
    ck_assert_uint_eq(stored(&writer, first) + stored(&writer, second), 0);
    uint64_t head = replicate();
    ck_assert_uint_gt(stored(&writer, first), head);
    ck_assert_uint_gt(stored(&writer, second), stored(&writer, first));
    assert_skipped(0, 0);
}
END_TEST

START_TEST(gap_is_awaited_once_and_the_next_gap_again)
{
    uint64_t first = produce(&writer, 200, PEER);
    node_pass_ms(&fixture, LAST_ID_WAIT_MS - 1);
    uint64_t second = produce(&other, 100, PEER);
    node_pass_ms(&fixture, 1);
    ck_assert_uint_gt(stored(&writer, first), 200);
    ck_assert_uint_gt(stored(&other, second), 100);
    ck_assert_uint_lt(replicate(), 200);
    ck_assert_uint_gt(stored(&writer, produce(&writer, FAR, PEER)), FAR);
    assert_skipped(3, 0);
    uint64_t head = 0;
    while (head < 200) {
        head = replicate();
    }
    ck_assert_uint_eq(stored(&writer, produce(&writer, head + 1, PEER)), 0);
}
END_TEST

START_TEST(invented_id_does_not_end_the_waits_of_others)
{
    produce(&other, FAR, PEER);
    uint64_t head = replicate();
    node_pass_ms(&fixture, LAST_ID_WAIT_MS);
    ck_assert_uint_eq(stored(&writer, produce(&writer, head + 1, PEER)), 0);
    node_pass_ms(&fixture, LAST_ID_WAIT_MS);
    missing_causes_note_relayed(fixture.service, (struct event_id){head + 1, PEER});
    ck_assert_uint_eq(stored(&writer, produce(&writer, 0, 0)), 0);
}
END_TEST

START_TEST(implausible_and_foreign_ids_are_ignored)
{
    const struct event_id ids[] = {{LAST_ID_ALLOWANCE_MAX + FAR, PEER},
                                   {COUNTER_MAX, PEER},
                                   {UINT64_MAX, PEER},
                                   {FAR, 0},
                                   {FAR, 1},
                                   {0, PEER}};
    uint64_t counter = stored(&writer, produce(&writer, 0, 0));
    node_pass_ms(&fixture, INT64_C(24) * 3600 * 1000);
    for (size_t i = 0; i < sizeof ids / sizeof ids[0]; i++) {
        ck_assert_uint_eq(stored(&writer, produce(&writer, ids[i].counter, ids[i].actor)),
                          ++counter);
    }
    cluster.bytes[0]++;
    ck_assert_uint_eq(stored(&writer, produce(&writer, FAR, PEER)), ++counter);
}
END_TEST

START_TEST(invented_ids_raise_the_clock_only_within_the_allowance)
{
    enum { ROUNDS = 3 * CAUSE_GAPS_MAX, MEMBERS = 4, STEP = 1 << 22 };
    atomic_store(&fixture.node->view.members, MEMBERS);
    uint64_t counter = 0;
    for (unsigned i = 0; i < ROUNDS; i++) {
        uint64_t id = produce(&writer, counter + STEP, (uint16_t)(PEER + i));
        node_pass_ms(&fixture, LAST_ID_WAIT_MS);
        counter = stored(&writer, id);
    }
    uint64_t allowed =
        LAST_ID_ALLOWANCE_AT_START + LAST_ID_ALLOWANCE_PER_MS * ROUNDS * LAST_ID_WAIT_MS / MEMBERS;
    ck_assert_uint_le(counter, allowed + ROUNDS);
    ck_assert_uint_gt(counter, allowed - STEP - STEP);
}
END_TEST

// Does what the replica does while it is cut off, at that time since the cut.
static void tick_alone(uint64_t ms)
{
    store_clock_raise(fixture.node->store, tick_first_counter(ms / TICK_PERIOD_MS));
    atomic_store(&fixture.node->causes.ticking, tick_first_counter(ms) / TICK_PERIOD_MS);
}

// The other side ticks a moment earlier, and the client comes over in that moment each time.
START_TEST(client_that_alternates_between_ticking_sides_keeps_its_order)
{
    enum { MEMBERS = 3, EARLY_MS = 200, TICKS = 100 };
    atomic_store(&fixture.node->view.members, MEMBERS);
    for (uint64_t tick = 1; tick <= TICKS; tick++) {
        const uint64_t last = tick_first_counter(tick) + 1;
        tick_alone(tick * TICK_PERIOD_MS - EARLY_MS);
        uint64_t id = produce(&writer, last, PEER);
        client_run(&writer);
        node_pass_ms(&fixture, TICK_PERIOD_MS);
        ck_assert_uint_gt(stored(&writer, id), last);
    }
    const uint64_t invented = tick_first_counter(2 * TICKS);
    uint64_t id = produce(&writer, invented, PEER);
    ck_assert_uint_eq(tick_of(stored(&writer, id)), TICKS);
}
END_TEST

START_TEST(further_gap_replaces_the_oldest)
{
    for (unsigned i = 0; i <= CAUSE_GAPS_MAX; i++) {
        ck_assert_uint_eq(stored(&writer, produce(&writer, 1, (uint16_t)(PEER + i))), 0);
        node_pass_ms(&fixture, LAST_ID_WAIT_MS);
    }
    ck_assert_uint_gt(stored(&writer, produce(&writer, 1, PEER + 1)), 0);
    ck_assert_uint_eq(stored(&writer, produce(&writer, 1, PEER)), 0);
}
END_TEST

START_TEST(last_id_is_skipped_if_waiting_produces_fill_their_memory)
{
    atomic_fetch_add(&fixture.node->append_bytes[true], NODE_APPEND_BYTES_MAX);
    ck_assert_uint_gt(stored(&writer, produce(&writer, FAR, PEER)), FAR);
    atomic_fetch_sub(&fixture.node->append_bytes[true], NODE_APPEND_BYTES_MAX);
    assert_skipped(1, 0);
}
END_TEST

START_TEST(produce_waits_only_for_events_that_were_relayed_before_it)
{
    missing_causes_note_relayed(fixture.service, (struct event_id){1, PEER});
    uint64_t first = produce(&writer, 0, 0);
    missing_causes_note_relayed(fixture.service, (struct event_id){FAR, PEER});
    node_pass_ms(&fixture, CLUSTER_TIMEOUT_MS_DEFAULT - 1);
    uint64_t second = produce(&other, 0, 0);
    ck_assert_uint_eq(stored(&writer, first), 0);
    uint64_t head = replicate();
    ck_assert_uint_gt(stored(&writer, first), head);
    node_pass_ms(&fixture, CLUSTER_TIMEOUT_MS_DEFAULT - 1);
    ck_assert_uint_eq(stored(&other, second), 0);
    assert_skipped(0, 0);
}
END_TEST

START_TEST(relayed_event_that_never_comes_delays_the_node_once)
{
    missing_causes_note_relayed(fixture.service, (struct event_id){100, PEER});
    uint64_t id = produce(&writer, 0, 0);
    node_pass_ms(&fixture, CLUSTER_TIMEOUT_MS_DEFAULT);
    ck_assert_uint_gt(stored(&writer, id), 100);
    missing_causes_note_relayed(fixture.service, (struct event_id){FAR, PEER});
    ck_assert_uint_gt(stored(&other, produce(&other, 0, 0)), FAR);
    ck_assert(!atomic_load(&fixture.node->causes.has_relayed));
    assert_skipped(0, 2);
}
END_TEST

static void set_disk_full(bool is_full)
{
    struct store *store = fixture.node->store;
    store->config.reserve_bytes = MIB;
    disk_medium_set_free(fixture.log.log_medium, is_full ? MIB / 2 : UINT64_MAX);
    ck_assert_int_eq(store_refusal(store, NULL), is_full ? ERR_FULL : 0); // as the cluster polls
}

static void assert_refused(struct client *client, uint64_t id, enum wire_error code)
{
    client_run(client);
    ck_assert_ptr_nonnull(client_answer(client, id));
    ck_assert_uint_eq(client_answer(client, id)->code, code);
}

START_TEST(wait_for_a_relayed_event_begins_anew_when_the_disk_has_room)
{
    set_disk_full(true);
    missing_causes_note_relayed(fixture.service, (struct event_id){1, PEER});
    uint64_t id = produce(&other, 0, 0);
    node_pass_ms(&fixture, 2 * CLUSTER_TIMEOUT_MS_DEFAULT);
    assert_refused(&other, id, WIRE_DISK_FULL);
    set_disk_full(false);
    id = produce(&writer, 0, 0);
    node_pass_ms(&fixture, CLUSTER_TIMEOUT_MS_DEFAULT - 1);
    ck_assert_uint_eq(stored(&writer, id), 0);
    uint64_t head = replicate();
    ck_assert_uint_gt(stored(&writer, id), head);
    assert_skipped(0, 0);
}
END_TEST

START_TEST(produce_is_refused_if_the_disk_was_full_during_its_wait)
{
    missing_causes_note_relayed(fixture.service, (struct event_id){100, PEER});
    uint64_t id = produce(&other, 0, 0);
    set_disk_full(true);
    node_pass_ms(&fixture, CLUSTER_TIMEOUT_MS_DEFAULT - 1);
    set_disk_full(false);
    node_pass_ms(&fixture, 1);
    assert_refused(&other, id, WIRE_BUSY);
    assert_skipped(0, 0);
    id = produce(&writer, 0, 0);
    node_pass_ms(&fixture, CLUSTER_TIMEOUT_MS_DEFAULT);
    ck_assert_uint_gt(stored(&writer, id), 100);
    assert_skipped(0, 1);
}
END_TEST

static void restart(void)
{
    client_close(&writer);
    client_close(&other);
    node_settle(&fixture);
    service_free(fixture.service);
    node_free(fixture.node);
    fixture_close(&fixture.log);
    node_fixture_open(&fixture);
    client_open(&writer, &fixture);
    client_open(&other, &fixture);
}

START_TEST(produce_waits_for_an_event_that_was_relayed_before_a_restart)
{
    missing_causes_note_relayed(fixture.service, (struct event_id){1, PEER});
    restart();
    restart();
    uint64_t id = produce(&writer, 0, 0);
    ck_assert_uint_eq(stored(&writer, id), 0);
    uint64_t head = replicate();
    ck_assert_uint_gt(stored(&writer, id), head);
    assert_skipped(0, 0);
}
END_TEST

START_TEST(skipped_event_stays_a_cause_after_a_restart_without_a_second_wait)
{
    missing_causes_note_relayed(fixture.service, (struct event_id){FAR, PEER});
    produce(&writer, 0, 0);
    node_pass_ms(&fixture, CLUSTER_TIMEOUT_MS_DEFAULT);
    restart();
    ck_assert_uint_gt(stored(&writer, produce(&writer, 0, 0)), FAR);
    struct version_vector named = {0};
    ck_assert_int_eq(missing_causes_add_overtaken(fixture.service, &named), 0);
    ck_assert_uint_eq(version_vector_get(&named, PEER), FAR);
    version_vector_deinit(&named);
}
END_TEST

// The produce that has waited may be a numbered one, which fails without a leader.
START_TEST(new_ids_follow_a_skipped_event_after_a_restart_although_nothing_was_stored)
{
    const struct event_id relayed = {FAR, PEER};
    const struct instant arrived = fixture.service->now;
    missing_causes_note_relayed(fixture.service, relayed);
    node_pass_ms(&fixture, CLUSTER_TIMEOUT_MS_DEFAULT);
    (void)missing_causes_await(fixture.service, CAUSE_RELAYED, relayed, arrived);
    assert_skipped(0, 1);
    restart();
    ck_assert_uint_gt(stored(&writer, produce(&writer, 0, 0)), FAR);
    ck_assert_uint_eq(atomic_load(&fixture.node->causes.skipped), FAR); // the leader is told this
}
END_TEST

START_TEST(stopping_node_refuses_a_waiting_produce_and_those_after_it)
{
    uint64_t first = produce(&writer, 1, PEER);
    uint64_t second = produce(&writer, 0, 0);
    service_shut_down(fixture.service);
    client_run(&writer);
    ck_assert_uint_eq(client_answer(&writer, first)->code, WIRE_SHUTTING_DOWN);
    ck_assert_uint_eq(client_answer(&writer, second)->kind, REPLY_ERROR);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/cause_wait");
    TCase *test_case = tcase_create("cause_wait");
    tcase_add_checked_fixture(test_case, begin, end);
    tcase_set_timeout(test_case, 60);
    tcase_add_test(test_case, last_id_that_is_here_needs_no_lock);
    tcase_add_test(test_case, last_id_delays_only_its_own_connection_until_it_arrives);
    tcase_add_test(test_case, gap_is_awaited_once_and_the_next_gap_again);
    tcase_add_test(test_case, invented_id_does_not_end_the_waits_of_others);
    tcase_add_test(test_case, implausible_and_foreign_ids_are_ignored);
    tcase_add_test(test_case, invented_ids_raise_the_clock_only_within_the_allowance);
    tcase_add_test(test_case, client_that_alternates_between_ticking_sides_keeps_its_order);
    tcase_add_test(test_case, further_gap_replaces_the_oldest);
    tcase_add_test(test_case, last_id_is_skipped_if_waiting_produces_fill_their_memory);
    tcase_add_test(test_case, produce_waits_only_for_events_that_were_relayed_before_it);
    tcase_add_test(test_case, relayed_event_that_never_comes_delays_the_node_once);
    tcase_add_test(test_case, wait_for_a_relayed_event_begins_anew_when_the_disk_has_room);
    tcase_add_test(test_case, produce_is_refused_if_the_disk_was_full_during_its_wait);
    tcase_add_test(test_case, produce_waits_for_an_event_that_was_relayed_before_a_restart);
    tcase_add_test(test_case, skipped_event_stays_a_cause_after_a_restart_without_a_second_wait);
    tcase_add_test(test_case,
                   new_ids_follow_a_skipped_event_after_a_restart_although_nothing_was_stored);
    tcase_add_test(test_case, stopping_node_refuses_a_waiting_produce_and_those_after_it);
    suite_add_tcase(suite, test_case);
    return check_main(suite);
}
