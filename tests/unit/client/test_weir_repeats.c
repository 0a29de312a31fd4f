// The public API: a plain produce without an answer is repeated under its tag.

#include "tests/unit/client/scripted_cluster.h"

static void open_at_a(struct scripted_cluster *cluster, bool repeats)
{
    const struct weir_options options = {.size = sizeof options, .repeats = repeats};
    cluster_init(cluster, &options);
    cluster->features |= FEATURE_ONCE;
    cluster_greet(cluster, "a:1");
}

static void close_as_wanted(struct scripted_cluster *cluster)
{
    ck_assert_int_eq(weir_want(cluster->weir), WEIR_WANT_CLOSE);
    cluster_lose(cluster);
}

static void refuse_and_close(struct scripted_cluster *cluster, enum wire_error code)
{
    cluster_error(cluster, cluster_take(cluster, REQUEST_PRODUCE).id, code);
    cluster_expect_nothing(cluster);
    close_as_wanted(cluster);
}

static void move_to(struct scripted_cluster *cluster, const char *address)
{
    cluster_expect(cluster, WEIR_NOTICE_DISCONNECTED);
    cluster->node = address[0];
    cluster_greet(cluster, address);
}

static void kill_a(struct scripted_cluster *cluster)
{
    cluster_lose(cluster);
    ck_assert_str_eq(weir_address(cluster->weir), "a:1");
    weir_disconnected(cluster->weir, WEIR_ERR_CLOSED, "refused", cluster->now);
}

static struct request send_one(struct scripted_cluster *cluster)
{
    cluster_produce(cluster, "/a");
    return cluster_take(cluster, REQUEST_PRODUCE);
}

static const struct weir_produced *expect_result(struct scripted_cluster *cluster, int err)
{
    const struct weir_produced *produced = cluster_expect(cluster, WEIR_NOTICE_PRODUCED)->produced;
    ck_assert_int_eq(produced->err, err);
    return produced;
}

static bool share_lane(const struct request *one, const struct request *other)
{
    return memcmp(&one->produce.tag.attempt.lane, &other->produce.tag.attempt.lane,
                  sizeof(struct hash128)) == 0;
}

static void expect_repeat(const struct request *repeat, const struct request *original)
{
    const struct produce_tag *tag = &repeat->produce.tag;
    ck_assert(share_lane(repeat, original));
    ck_assert_uint_eq(tag->attempt.first, original->produce.tag.attempt.first);
    ck_assert(lane_attempt_is_repeat(&tag->attempt));
    ck_assert_uint_eq(tag->nodes_count, 1);
    ck_assert_uint_eq(tag->nodes[0].bytes[0], 'a');
}

START_TEST(a_lane_serves_one_produce_at_a_time_and_one_connection)
{
    struct scripted_cluster cluster;
    open_at_a(&cluster, false);
    struct request first = send_one(&cluster);
    struct request second = send_one(&cluster);
    ck_assert(!share_lane(&first, &second));
    cluster_produced(&cluster, first.id, 10, 1);
    cluster_error(&cluster, second.id, WIRE_DISK_FULL);
    expect_result(&cluster, 0);
    expect_result(&cluster, WEIR_ERR_FULL);
    struct request third = send_one(&cluster);
    struct request fourth = send_one(&cluster);
    ck_assert(share_lane(&third, &first));
    ck_assert_uint_gt(third.produce.tag.attempt.first, first.produce.tag.attempt.number);
    ck_assert(!share_lane(&fourth, &first) && !share_lane(&fourth, &second));
    cluster_produced(&cluster, third.id, 11, 1);
    cluster_produced(&cluster, fourth.id, 12, 1);
    expect_result(&cluster, 0);
    expect_result(&cluster, 0);
    cluster_lose(&cluster);
    move_to(&cluster, "b:2");
    cluster_take(&cluster, REQUEST_PING); // with the last id
    struct request fifth = send_one(&cluster);
    ck_assert(!share_lane(&fifth, &third) && !share_lane(&fifth, &fourth));
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(after_a_refusal_a_new_pipeline_begins_when_the_old_one_is_answered)
{
    struct scripted_cluster cluster;
    open_at_a(&cluster, false);
    struct request first = send_one(&cluster);
    struct request second = send_one(&cluster);
    struct request third = send_one(&cluster);
    ck_assert_uint_eq(third.produce.tag.attempt.number, first.produce.tag.attempt.number + 2);
    cluster_error(&cluster, first.id, WIRE_DISK_FULL);
    cluster_error(&cluster, second.id, WIRE_NOT_MEMBER);
    expect_result(&cluster, WEIR_ERR_FULL);
    cluster_expect(&cluster, WEIR_NOTICE_PRODUCED);
    cluster_produce(&cluster, "/a");
    cluster_expect_nothing(&cluster);
    ck_assert_uint_eq(weir_output(cluster.weir).length, 0);
    cluster_error(&cluster, third.id, WIRE_NOT_MEMBER);
    cluster_expect(&cluster, WEIR_NOTICE_PRODUCED);
    struct request fourth = cluster_take(&cluster, REQUEST_PRODUCE);
    ck_assert_uint_gt(fourth.produce.tag.attempt.number, third.produce.tag.attempt.number + 1);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_pipeline_is_repeated_in_order_before_new_produces)
{
    struct scripted_cluster cluster;
    open_at_a(&cluster, false);
    const struct request sent[] = {send_one(&cluster), send_one(&cluster)};
    cluster.now += duration_ms(700).ns;
    kill_a(&cluster);
    cluster_produce(&cluster, "/later");
    move_to(&cluster, "b:2");
    struct request repeats[2];
    for (size_t i = 0; i < 2; i++) {
        repeats[i] = cluster_take(&cluster, REQUEST_PRODUCE);
        expect_repeat(&repeats[i], &sent[i]);
        ck_assert_uint_ge(repeats[i].produce.tag.age_ms, 700);
    }
    ck_assert(!cluster_has_request(&cluster));
    cluster_reply(&cluster, &(struct reply){.kind = REPLY_PRODUCED,
                                            .id = repeats[0].id,
                                            .cursor = bytes_of("\x80", 1),
                                            .produced = {.first = {10, 1},
                                                         .count = 1,
                                                         .nodes_durable = 1,
                                                         .remarks = REMARK_REPEATED}});
    cluster_produced(&cluster, repeats[1].id, 20, 1);
    ck_assert(expect_result(&cluster, 0)->is_repeat);
    const struct weir_produced *second = expect_result(&cluster, 0);
    ck_assert(!second->is_repeat && !second->may_be_doubled);
    struct request later = cluster_take(&cluster, REQUEST_PRODUCE);
    ck_assert(!lane_attempt_is_repeat(&later.produce.tag.attempt));
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(the_first_repeat_goes_to_the_same_node_unless_that_was_silent)
{
    for (size_t is_silent = 0; is_silent < 2; is_silent++) {
        struct scripted_cluster cluster;
        open_at_a(&cluster, false);
        struct request original = send_one(&cluster);
        weir_disconnected(cluster.weir, is_silent ? WEIR_ERR_TIMEOUT : WEIR_ERR_CLOSED, "lost",
                          cluster.now);
        move_to(&cluster, is_silent ? "b:2" : "a:1");
        struct request repeat = cluster_take(&cluster, REQUEST_PRODUCE);
        expect_repeat(&repeat, &original);
        cluster_lose(&cluster);
        move_to(&cluster, is_silent ? "a:1" : "b:2");
        cluster_deinit(&cluster);
    }
}
END_TEST

START_TEST(silent_addresses_leave_time_to_ask_a_node_that_restarts)
{
    static const char *const addresses[] = {"a:1", "b:2", "c:3", "d:4", "e:5"};
    const struct weir_options options = {
        .size = sizeof options, .addresses = addresses, .addresses_count = 5};
    struct scripted_cluster cluster;
    cluster_init(&cluster, &options);
    cluster.features |= FEATURE_ONCE;
    cluster_greet(&cluster, "a:1");
    struct request original = send_one(&cluster);
    kill_a(&cluster);
    for (size_t i = 1; i < 5; i++) {
        ck_assert_str_eq(weir_address(cluster.weir), addresses[i]);
        if (i % 2 == 0) {
            cluster_connect(&cluster, addresses[i]); // a frozen node still accepts
        }
        weir_tick(cluster.weir, cluster.now = weir_deadline(cluster.weir));
        close_as_wanted(&cluster);
    }
    move_to(&cluster, "a:1");
    struct request repeat = cluster_take(&cluster, REQUEST_PRODUCE);
    expect_repeat(&repeat, &original);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_refused_repeat_ends_as_unknown)
{
    for (size_t i = 0; i < 2; i++) {
        struct scripted_cluster cluster;
        open_at_a(&cluster, false);
        send_one(&cluster);
        kill_a(&cluster);
        move_to(&cluster, "b:2");
        if (i == 0) {
            refuse_and_close(&cluster, WIRE_UNSETTLED);
        } else {
            cluster_error(&cluster, cluster_take(&cluster, REQUEST_PRODUCE).id, WIRE_TOO_LARGE);
        }
        expect_result(&cluster, WEIR_ERR_UNKNOWN);
        cluster_deinit(&cluster);
    }
}
END_TEST

START_TEST(a_repeat_without_an_answer_ends_as_unknown_after_ten_seconds)
{
    struct scripted_cluster cluster;
    open_at_a(&cluster, false);
    send_one(&cluster);
    kill_a(&cluster);
    int64_t limit = cluster.now + duration_ms(REPEAT_PATIENCE_MS).ns;
    move_to(&cluster, "b:2");
    cluster_take(&cluster, REQUEST_PRODUCE);
    cluster_expect_nothing(&cluster);
    ck_assert_int_le(weir_deadline(cluster.weir), limit);
    weir_tick(cluster.weir, cluster.now = limit);
    close_as_wanted(&cluster);
    expect_result(&cluster, WEIR_ERR_UNKNOWN);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_node_without_tags_gets_no_repeat)
{
    struct scripted_cluster cluster;
    open_at_a(&cluster, false);
    send_one(&cluster);
    kill_a(&cluster);
    cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED);
    cluster.features &= ~(uint32_t)FEATURE_ONCE;
    cluster_connect(&cluster, "b:2");
    cluster_say_hello(&cluster);
    ck_assert(!cluster_has_request(&cluster));
    expect_result(&cluster, WEIR_ERR_UNKNOWN);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(with_repeats_an_unsettled_produce_is_sent_as_a_new_one)
{
    struct scripted_cluster cluster;
    open_at_a(&cluster, true);
    struct request original = send_one(&cluster);
    kill_a(&cluster);
    move_to(&cluster, "b:2");
    refuse_and_close(&cluster, WIRE_UNSETTLED);
    move_to(&cluster, "a:1");
    struct request anew = cluster_take(&cluster, REQUEST_PRODUCE);
    ck_assert(!share_lane(&anew, &original));
    ck_assert(!lane_attempt_is_repeat(&anew.produce.tag.attempt));
    cluster_produced(&cluster, anew.id, 20, 1);
    ck_assert(expect_result(&cluster, 0)->may_be_doubled);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_timeout_shortens_the_repeats)
{
    struct scripted_cluster cluster;
    open_at_a(&cluster, false);
    const struct weir_draft draft = {.size = sizeof draft, .name = "/a"};
    const struct weir_produce_options options = {.size = sizeof options, .timeout_ms = 1000};
    ck_assert_int_eq(weir_produce(cluster.weir, &draft, 1, &options, NULL), 0);
    cluster_take(&cluster, REQUEST_PRODUCE);
    kill_a(&cluster);
    move_to(&cluster, "b:2");
    cluster_take(&cluster, REQUEST_PRODUCE);
    weir_tick(cluster.weir, cluster.now += duration_ms(1000).ns);
    close_as_wanted(&cluster);
    expect_result(&cluster, WEIR_ERR_UNKNOWN);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(after_a_long_outage_a_stream_still_asks_the_first_node)
{
    const enum wire_error codes[] = {WIRE_OUT_OF_REACH, WIRE_DISK_FULL};
    for (size_t i = 0; i < 2; i++) {
        struct scripted_cluster cluster;
        open_at_a(&cluster, true);
        struct request original = send_one(&cluster);
        kill_a(&cluster);
        cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED);
        cluster.now += duration_ms(3 * REPEAT_PATIENCE_MS).ns;
        cluster.node = 'b';
        cluster_greet(&cluster, "b:2");
        refuse_and_close(&cluster, codes[i]);
        weir_tick(cluster.weir, cluster.now);
        move_to(&cluster, "a:1");
        struct request repeat = cluster_take(&cluster, REQUEST_PRODUCE);
        expect_repeat(&repeat, &original);
        cluster_deinit(&cluster);
    }
}
END_TEST

START_TEST(copies_of_a_process_get_different_lanes_from_new_seeds)
{
    struct request next[2];
    for (uint8_t copy = 0; copy < 2; copy++) {
        struct scripted_cluster cluster;
        open_at_a(&cluster, false);
        cluster_produced(&cluster, send_one(&cluster).id, 10, 1);
        expect_result(&cluster, 0);
        weir_seed_keys(cluster.weir, (const uint8_t[WEIR_KEY_SEED_SIZE]){copy});
        next[copy] = send_one(&cluster);
        cluster_deinit(&cluster);
    }
    ck_assert(!share_lane(&next[0], &next[1]));
}
END_TEST

START_TEST(a_worker_attaches_only_when_the_repeats_are_over)
{
    struct scripted_cluster cluster;
    open_at_a(&cluster, false);
    const struct weir_attach_options options = {.size = sizeof options, .name = "jobs"};
    uint64_t subscription;
    ck_assert_int_eq(weir_attach(cluster.weir, &options, &subscription), 0);
    cluster_take(&cluster, REQUEST_ATTACH);
    send_one(&cluster);
    kill_a(&cluster);
    move_to(&cluster, "b:2");
    struct request repeat = cluster_take(&cluster, REQUEST_PRODUCE);
    ck_assert(!cluster_has_request(&cluster));
    cluster_produced(&cluster, repeat.id, 10, 1);
    expect_result(&cluster, 0);
    ck_assert_int_le(weir_deadline(cluster.weir), cluster.now);
    weir_tick(cluster.weir, cluster.now);
    cluster_take(&cluster, REQUEST_ATTACH);
    cluster_deinit(&cluster);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client/weir_repeats");
    suite_add(suite, a_lane_serves_one_produce_at_a_time_and_one_connection);
    suite_add(suite, after_a_refusal_a_new_pipeline_begins_when_the_old_one_is_answered);
    suite_add(suite, a_pipeline_is_repeated_in_order_before_new_produces);
    suite_add(suite, the_first_repeat_goes_to_the_same_node_unless_that_was_silent);
    suite_add(suite, silent_addresses_leave_time_to_ask_a_node_that_restarts);
    suite_add(suite, a_refused_repeat_ends_as_unknown);
    suite_add(suite, a_repeat_without_an_answer_ends_as_unknown_after_ten_seconds);
    suite_add(suite, a_node_without_tags_gets_no_repeat);
    suite_add(suite, with_repeats_an_unsettled_produce_is_sent_as_a_new_one);
    suite_add(suite, a_timeout_shortens_the_repeats);
    suite_add(suite, after_a_long_outage_a_stream_still_asks_the_first_node);
    suite_add(suite, copies_of_a_process_get_different_lanes_from_new_seeds);
    suite_add(suite, a_worker_attaches_only_when_the_repeats_are_over);
    return check_main(suite);
}
