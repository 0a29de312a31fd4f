// Numbered produces in their session: refusals, rights, and their order with plain produces.

#include "proto/model/cluster/format.h"
#include "server/numbered/router.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/given_access.h"
#include "tests/unit/server/router_fixture.h"

static void assert_refused(struct request request, enum wire_error error, const char *words)
{
    uint64_t id = routed_submit(1, request);
    assert_error(id, error);
    ck_assert_msg(strstr(routed.answers[id].text, words), "%s", routed.answers[id].text);
    ck_assert_uint_eq(routed.submitted_count, 0);
}

// The events are the caller's.
static struct request request_with(struct buffer *events, const char *name, size_t attributes_count,
                                   struct event_id parent)
{
    struct attribute attributes[ATTRIBUTES_MAX];
    for (size_t i = 0; i < attributes_count; i++) {
        attributes[i] = (struct attribute){.key = bytes_of_text("k")};
    }
    struct buffer encoded = {0};
    ck_assert_int_eq(attributes_append(&encoded, attributes, attributes_count, parent), 0);
    ck_assert_int_eq(
        event_append(events, bytes_of_text(name), bytes_of_text("x"), buffer_bytes(&encoded)), 0);
    buffer_deinit(&encoded);
    struct request request = routed_request(1);
    request.numbered.events = buffer_bytes(events);
    return request;
}

START_TEST(requests_beyond_the_limits_are_refused_and_stop_nothing)
{
    const struct event_id none = {0};
    struct buffer events = {0};
    routed_lead(1);
    assert_refused(routed_request(NUMBERED_BYTES_MAX), WIRE_TOO_LARGE, "send at most");
    struct request request = routed_request(1);
    request.numbered.conditions.expect = EXPECT_NO_NUMBER;
    assert_refused(request, WIRE_INVALID_ARGUMENT, "key");
    (void)request_with(&events, "/a", 1, none);
    request = request_with(&events, "/b", 1, none);
    request.numbered.events_count = 2;
    assert_refused(request, WIRE_INVALID_ARGUMENT, "single namespace");
    buffer_clear(&events);
    assert_refused(request_with(&events, "/a", 63, none), WIRE_TOO_LARGE, "62");
    buffer_clear(&events);
    assert_refused(request_with(&events, "/$weir/terms", 1, none), WIRE_INVALID_NAMESPACE, "");
    buffer_clear(&events);
    routed_submit(1, request_with(&events, "/a", 62, none));
    ck_assert_uint_eq(routed.submitted_count, 1);
    buffer_deinit(&events);
}
END_TEST

START_TEST(read_only_nodes_refuse)
{
    struct cluster_view *view = &hand.fixture.nodes[0].node->view;
    const struct request barrier = {.kind = REQUEST_BARRIER};
    routed_lead(1);
    atomic_store(&view->has_cluster, false);
    assert_refused(routed_request(1), WIRE_REFUSED, "--read-only");
    assert_refused(barrier, WIRE_REFUSED, "--read-only");
}
END_TEST

START_TEST(token_needs_the_right_to_the_namespace)
{
    struct given_token token = {.rights.produce = {{{bytes_of_text("/b"), true}}, 1}};
    ck_assert_int_eq(sha256(bytes_of_text("secret"), token.hash), 0);
    give_access(hand.fixture.nodes[0].node, true, false, &token, 1);
    routed_lead(1);
    ck_assert_int_eq(session_set_token(routed.clients[1], bytes_of_text("secret")), 0);
    assert_refused(routed_request(1), WIRE_DENIED, "no right to produce to /a");
    routed_barrier(1);
    ck_assert_uint_eq(routed.submitted_count, 1);
}
END_TEST

START_TEST(plain_and_numbered_produces_wait_for_each_other)
{
    unsigned client = (unsigned)_i;
    routed_lead(1);
    hand.fixture.nodes[0].is_store_frozen = true;
    uint64_t before = routed_produce_plain(client);
    routed_produce(client);
    routed_produce(client);
    uint64_t after = routed_produce_plain(client);
    ck_assert_uint_eq(routed.submitted_count, 0);
    hand.fixture.nodes[0].is_store_frozen = false;
    routed_pass_ms(0);
    ck_assert_uint_eq(routed.submitted_count, 2);
    ck_assert_uint_eq(routed.submitted[0]->clock, routed.answers[before].own_head);
    routed_finish(0, 0, 0);
    assert_unanswered(after);
    ck_assert(session_waits_for_cluster(routed.clients[client]));
    routed_finish(1, 0, 0);
    assert_answer(after, REPLY_PRODUCED);
}
END_TEST

START_TEST(plain_produce_does_not_overtake_a_failed_numbered_produce)
{
    routed_lead(1);
    routed_produce(1);
    uint64_t plain = routed_produce_plain(1);
    routed_finish(0, WIRE_UNKNOWN_OUTCOME, 0);
    assert_answer(plain, REPLY_ERROR);
    assert_answer(routed_produce_plain(0), REPLY_PRODUCED);
}
END_TEST

START_TEST(produce_waits_for_its_parent_and_holds_up_the_next)
{
    bool does_come = _i == 0;
    struct buffer events = {0};
    routed_lead(1);
    uint64_t parent = routed.answers[routed_produce_plain(0)].own_head + 1;
    uint64_t id =
        routed_submit(1, request_with(&events, "/a", 0, (struct event_id){parent, .actor = 1}));
    routed_produce(1);
    ck_assert_uint_eq(routed.submitted_count, 0);
    if (does_come) {
        routed_produce_plain(0);
    } else {
        routed_pass_ms(hand.fixture.nodes[0].node->after_timeout_ms);
    }
    ck_assert_uint_eq(routed.submitted_count, 2);
    ck_assert(bytes_equal(routed.submitted[0]->events, buffer_bytes(&events)));
    ck_assert_uint_eq(routed.submitted[0]->clock, does_come ? parent : parent - 1);
    routed_finish(0, 0, 0);
    ck_assert_uint_eq(routed.answers[id].remarks, does_come ? 0 : REMARK_NOT_AFTER_PARENT);
    buffer_deinit(&events);
}
END_TEST

START_TEST(deep_pipeline_of_small_events_leaves_memory_for_other_connections)
{
    hand.fixture.nodes[0].node->append_bytes_max = 64 * KIB;
    routed_lead(1);
    struct request request = routed_request(1);
    int result = 0;
    for (int i = 0; i < 64 && result == 0; i++) {
        request.id = ++routed.id_last;
        result = session_submit(routed.clients[0], &request, hand.fixture.now);
    }
    ck_assert_int_eq(result, SESSION_SATURATED);
    uint64_t accepted = routed.id_last - 1;
    routed_produce(1);
    routed_pass_ms(1);
    ck_assert_uint_eq(routed.submitted_count, accepted + 1);
}
END_TEST

START_TEST(produce_that_times_out_on_after_stops_the_later_ones)
{
    static const uint8_t FAR_CURSOR[] = {0x81, 0x09, 0x64}; // @100.9
    unsigned client = (unsigned)_i;
    routed_lead(1);
    struct request request = routed_request(1);
    request.numbered.after.cursor = bytes_of(FAR_CURSOR, sizeof FAR_CURSOR);
    uint64_t first = routed_submit(client, request);
    uint64_t queued = routed_produce(client);
    request.numbered.after.timeout_ms = 60000;
    uint64_t patient = routed_submit(client, request);
    routed_pass_ms(hand.fixture.nodes[0].node->after_timeout_ms);
    assert_error(first, WIRE_TIMEOUT);
    if (client == 2) { // its requests are independent
        ck_assert_uint_eq(routed.submitted_count, 1);
        return;
    }
    assert_error(queued, WIRE_NO_LEADER);
    assert_error(patient, WIRE_NO_LEADER);
    routed_pass_ms(2000);
    assert_error(routed_produce(client), WIRE_NO_LEADER);
    ck_assert_uint_eq(routed.submitted_count, 0);
}
END_TEST

// The numbered produce would wait for its parent until the second of refusals is over.
START_TEST(numbered_produce_cannot_outwait_the_refusal_of_a_plain_repeat)
{
    routed_lead(1);
    struct request request = {.kind = REQUEST_PRODUCE};
    request.produce.events = routed_request(1).numbered.events;
    request.produce.events_count = 1;
    request.produce.tag.attempt = (struct lane_attempt){.first = 1, .number = 2};
    request.produce.after.cursor = bytes_of("\x81\x09\x05", 3);
    request.produce.after.timeout_ms = 50;
    uint64_t repeat = routed_submit(0, request);
    struct buffer events = {0};
    request = request_with(&events, "/b", 0, (struct event_id){.counter = 1000, .actor = 1});
    request.numbered.after.timeout_ms = 3000;
    uint64_t numbered = routed_submit(0, request);
    for (int ms = 0; ms < 4000; ms += 100) {
        routed_pass_ms(100);
    }
    assert_error(repeat, WIRE_TIMEOUT);
    assert_error(numbered, WIRE_NOT_MEMBER);
    ck_assert_uint_eq(routed.submitted_count, 0);
    buffer_deinit(&events);
}
END_TEST

START_TEST(write_that_is_answered_without_its_head_precedes_later_produces)
{
    const struct peer_message verdict = {.kind = PEER_JUDGED,
                                         .judged.head = {5000, SERIES_ACTOR_MIN}};
    session_set_failing_alone(routed.clients[0]);
    routed_follow(1);
    uint64_t answered = routed_produce(0);
    ck_assert_int_eq(hand_say(&verdict), 0);
    routed_pass_ms(ROUTER_TIMEOUT_MS + 300);
    assert_answer(answered, REPLY_NUMBERED);
    uint64_t plain = routed_produce_plain(2);
    routed_produce(1);
    routed_pass_ms(CLUSTER_TIMEOUT_MS_DEFAULT - 100);
    assert_unanswered(plain);
    ck_assert_uint_eq(routed.forwarded_count, 1);
    routed_pass_ms(100);
    routed_pass_ms(0);
    ck_assert_uint_gt(routed.answers[plain].own_head, 5000);
    ck_assert_uint_ge(routed.forwarded[1].clock, 5000);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/routing/numbered");
    TCase *test_case = tcase_create("numbered");
    tcase_add_checked_fixture(test_case, routed_setup, routed_teardown);
    tcase_set_timeout(test_case, 120);
    tcase_add_test(test_case, requests_beyond_the_limits_are_refused_and_stop_nothing);
    tcase_add_test(test_case, read_only_nodes_refuse);
    tcase_add_test(test_case, token_needs_the_right_to_the_namespace);
    tcase_add_loop_test(test_case, plain_and_numbered_produces_wait_for_each_other, 0, 2);
    tcase_add_test(test_case, plain_produce_does_not_overtake_a_failed_numbered_produce);
    tcase_add_loop_test(test_case, produce_waits_for_its_parent_and_holds_up_the_next, 0, 2);
    tcase_add_test(test_case, deep_pipeline_of_small_events_leaves_memory_for_other_connections);
    tcase_add_loop_test(test_case, produce_that_times_out_on_after_stops_the_later_ones, 0, 3);
    tcase_add_test(test_case, numbered_produce_cannot_outwait_the_refusal_of_a_plain_repeat);
    tcase_add_test(test_case, write_that_is_answered_without_its_head_precedes_later_produces);
    suite_add_tcase(suite, test_case);
    return check_main(suite);
}
