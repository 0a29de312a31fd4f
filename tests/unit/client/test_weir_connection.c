// The public API: which node, when, and what the program is told of it.

#include "tests/unit/client/scripted_cluster.h"

enum { MS = 1000000 };

START_TEST(it_connects_greets_and_says_so)
{
    struct scripted_cluster cluster;
    cluster_init(&cluster, NULL);
    const struct weir_connection *made = cluster_greet(&cluster, "a:1");
    ck_assert_str_eq(made->address, "a:1");
    ck_assert_str_eq(made->cluster, "63636363-6363-6363-6363-636363636363");
    ck_assert_str_eq(made->node, "61616161-6161-6161-6161-616161616161");
    ck_assert_uint_eq(made->actor, 7);
    ck_assert(!made->is_switch);
    ck_assert_uint_eq(weir_data_bytes_max(cluster.weir), 12345);
    cluster_expect_nothing(&cluster);
    ck_assert_int_eq(weir_deadline(cluster.weir), WEIR_NEVER);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(it_names_the_clusters_that_a_restored_one_descends_from)
{
    struct scripted_cluster cluster;
    cluster_init(&cluster, NULL);
    cluster.may_lack_formers = true;
    const struct weir_connection *made = cluster_greet(&cluster, "a:1");
    ck_assert(made->may_lack_former);
    ck_assert_str_eq(made->former_cluster, "");
    ck_assert_uint_eq(made->former_clusters_count, 0);
    cluster.now += 2000 * (int64_t)MS;
    cluster_lose(&cluster);
    ck_assert_str_eq(cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED)->connection->former_cluster,
                     "");
    cluster.may_lack_formers = false;
    cluster.formers = bytes_of_text("2222222222222222"
                                    "1111111111111111");
    made = cluster_greet(&cluster, "b:2");
    ck_assert(!made->may_lack_former);
    ck_assert_str_eq(made->former_cluster, "32323232-3232-3232-3232-323232323232");
    ck_assert_uint_eq(made->former_clusters_count, 2);
    ck_assert_str_eq(made->former_clusters[0], made->former_cluster);
    ck_assert_str_eq(made->former_clusters[1], "31313131-3131-3131-3131-313131313131");
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_cursor_of_a_former_cluster_is_cut_to_its_seals)
{
    static const char FORMER[] = "31313131-3131-3131-3131-313131313131";
    static const char SEALS[] = "\x81\x01\x14\x81\x01\x0a"; // @20.1 and @10.1
    static const struct {
        const char *seals;   // NULL: the client has no access
        const char *cluster; // NULL: its own
        const char *cursor;
        int outcome;
        const char *carried;
    } cases[] = {
        {SEALS, NULL, "@99.1", 0, "@99.1"},
        {SEALS, FORMER, "@10.1", 0, "@10.1"},
        {SEALS, FORMER, "@11.1,3.2", WEIR_ERR_FOREIGN, "@10.1"},
        {SEALS, FORMER, "10.1", WEIR_ERR_INVALID, NULL},
        {SEALS, "39393939-3131-3131-3131-313131313131", "@1.1", WEIR_ERR_FOREIGN, NULL},
        {"", FORMER, "@1.1", WEIR_ERR_BUSY, NULL},
        {NULL, FORMER, "@1.1", WEIR_ERR_FOREIGN, NULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct scripted_cluster cluster;
        cluster_init(&cluster, NULL);
        cluster.formers = bytes_of_text("22222222222222221111111111111111");
        cluster.tells_seals = cases[i].seals != NULL;
        cluster.seals = bytes_of_text(cases[i].seals ? cases[i].seals : "");
        const char *own = cluster_greet(&cluster, "a:1")->cluster;
        const char *carried;
        int outcome = weir_cursor_carry(cluster.weir, cases[i].cluster ? cases[i].cluster : own,
                                        cases[i].cursor, &carried);
        ck_assert_int_eq(outcome, cases[i].outcome);
        ck_assert_pstr_eq(carried, cases[i].carried);
        cluster_deinit(&cluster);
    }
}
END_TEST

START_TEST(a_lost_node_is_followed_by_the_next_at_once)
{
    struct scripted_cluster cluster;
    cluster_init(&cluster, NULL);
    cluster_greet(&cluster, "a:1");
    cluster.now += 2000 * (int64_t)MS;
    cluster_lose(&cluster);
    ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_CONNECT);
    const struct weir_connection *lost =
        cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED)->connection;
    ck_assert_str_eq(lost->address, "a:1");
    ck_assert_int_eq(lost->err, WEIR_ERR_CLOSED);
    ck_assert_str_eq(lost->text, "lost");
    cluster.node = 'b';
    const struct weir_connection *made = cluster_greet(&cluster, "b:2");
    ck_assert(made->is_switch);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(after_a_round_in_vain_it_pauses_longer_and_longer)
{
    struct scripted_cluster cluster;
    cluster_init(&cluster, NULL);
    int64_t pause = 0;
    weir_tick(cluster.weir, cluster.now);
    for (int round = 0; round < 12; round++) {
        ck_assert_str_eq(weir_address(cluster.weir), "a:1");
        weir_disconnected(cluster.weir, WEIR_ERR_CONNECT, "refused", cluster.now);
        ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_CONNECT);
        ck_assert_str_eq(weir_address(cluster.weir), "b:2");
        weir_disconnected(cluster.weir, WEIR_ERR_CONNECT, "refused", cluster.now);
        ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_TIME);
        int64_t until = weir_deadline(cluster.weir);
        ck_assert_int_gt(until, cluster.now);
        pause = until - cluster.now;
        ck_assert_int_le(pause, 5000 * (int64_t)MS);
        weir_tick(cluster.weir, until - 1);
        ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_TIME);
        cluster.now = until;
        weir_tick(cluster.weir, cluster.now);
        ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_CONNECT);
    }
    ck_assert_int_ge(pause, 2500 * (int64_t)MS);
    cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED); // the last of them
    cluster_expect_nothing(&cluster);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(connecting_and_hello_take_no_longer_than_allowed)
{
    struct weir_options options = {.size = sizeof options, .connect_timeout_ms = 100};
    struct scripted_cluster cluster;
    cluster_init(&cluster, &options);
    weir_tick(cluster.weir, cluster.now);
    ck_assert_int_eq(weir_deadline(cluster.weir), cluster.now + 100 * MS);
    weir_tick(cluster.weir, cluster.now += 100 * MS);
    ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_CLOSE);
    weir_disconnected(cluster.weir, 0, NULL, cluster.now);
    ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED)->connection->err,
                     WEIR_ERR_CONNECT);
    cluster_connect(&cluster, "b:2");
    weir_tick(cluster.weir, cluster.now += 100 * MS);
    ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_CLOSE);
    weir_disconnected(cluster.weir, 0, NULL, cluster.now);
    ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED)->connection->err,
                     WEIR_ERR_TIMEOUT);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_silent_node_is_left_when_something_is_awaited)
{
    struct weir_options options = {.size = sizeof options, .silence_ms = 1000};
    struct scripted_cluster cluster;
    cluster_init(&cluster, &options);
    cluster_greet(&cluster, "a:1");
    cluster_produce(&cluster, "/a");
    cluster_take(&cluster, REQUEST_PRODUCE);
    weir_tick(cluster.weir, cluster.now = weir_deadline(cluster.weir));
    cluster_take(&cluster, REQUEST_PING);
    weir_tick(cluster.weir, cluster.now = weir_deadline(cluster.weir));
    ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_CLOSE);
    ck_assert_uint_eq(weir_output(cluster.weir).length, 0);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_node_of_another_cluster_is_not_used)
{
    struct scripted_cluster cluster;
    cluster_init(&cluster, NULL);
    cluster_greet(&cluster, "a:1");
    cluster_lose(&cluster);
    cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED);
    cluster.cluster = 'x';
    cluster_connect(&cluster, "b:2");
    cluster_say_hello(&cluster);
    ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_CLOSE);
    weir_disconnected(cluster.weir, 0, NULL, cluster.now);
    ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED)->connection->err,
                     WEIR_ERR_FOREIGN);
    // Only the first is left; when that is of another cluster too, it is over.
    cluster_connect(&cluster, "a:1");
    cluster_say_hello(&cluster);
    ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_CLOSE);
    weir_disconnected(cluster.weir, 0, NULL, cluster.now);
    ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_NOTHING);
    cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED);
    const struct weir_notice *notice;
    ck_assert_int_eq(weir_next(cluster.weir, &notice), WEIR_ERR_FOREIGN);
    ck_assert_ptr_nonnull(strstr(weir_reason_text(cluster.weir), "another cluster"));
    struct weir_draft draft = {.size = sizeof draft, .name = "/a"};
    ck_assert_int_eq(weir_produce(cluster.weir, &draft, 1, NULL, NULL), WEIR_ERR_FOREIGN);
    cluster_deinit(&cluster);
}
END_TEST

static void greet_old_node(struct scripted_cluster *cluster, const char *address)
{
    cluster->features = NODE_FEATURES_REQUIRED & ~(uint32_t)FEATURE_QUEUES;
    cluster_connect(cluster, address);
    cluster_say_hello(cluster);
    ck_assert_uint_eq(weir_output(cluster->weir).length, 0);
    ck_assert_int_eq(weir_want(cluster->weir), WEIR_WANT_CLOSE);
    weir_disconnected(cluster->weir, 0, NULL, cluster->now);
    const struct weir_connection *lost =
        cluster_expect(cluster, WEIR_NOTICE_DISCONNECTED)->connection;
    ck_assert_int_eq(lost->err, WEIR_ERR_VERSION);
    ck_assert_ptr_nonnull(strstr(lost->text, "runs weir test, which is too old"));
    cluster->features = NODE_FEATURES_REQUIRED;
}

START_TEST(a_node_that_lacks_a_required_feature_gets_no_request)
{
    struct scripted_cluster cluster;
    cluster_init(&cluster, NULL);
    cluster_produce(&cluster, "/a");
    weir_flush(cluster.weir);
    greet_old_node(&cluster, "a:1");
    cluster_greet(&cluster, "b:2");
    cluster_take(&cluster, REQUEST_PRODUCE);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_client_ends_if_all_nodes_are_too_old)
{
    struct scripted_cluster cluster;
    const struct weir_notice *notice;
    cluster_init(&cluster, NULL);
    greet_old_node(&cluster, "a:1");
    greet_old_node(&cluster, "b:2");
    ck_assert_int_eq(weir_next(cluster.weir, &notice), WEIR_ERR_VERSION);
    ck_assert_ptr_nonnull(strstr(weir_reason_text(cluster.weir), "upgrade the node"));
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_node_without_a_cluster_is_not_used_by_who_has_one)
{
    struct scripted_cluster cluster;
    cluster_init(&cluster, NULL);
    cluster_greet(&cluster, "a:1");
    cluster_lose(&cluster);
    cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED);
    char own = cluster.cluster;
    cluster.cluster = 0;
    cluster_connect(&cluster, "b:2");
    cluster_say_hello(&cluster);
    ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_CLOSE);
    weir_disconnected(cluster.weir, 0, NULL, cluster.now);
    ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED)->connection->err,
                     WEIR_ERR_CLOSED);
    cluster.cluster = own; // it has joined
    cluster.now = weir_deadline(cluster.weir);
    weir_tick(cluster.weir, cluster.now);
    cluster_greet(&cluster, "a:1");
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(bytes_that_are_no_protocol_end_the_connection_and_no_more)
{
    struct scripted_cluster cluster;
    cluster_init(&cluster, NULL);
    cluster_greet(&cluster, "a:1");
    ck_assert_int_eq(weir_feed(cluster.weir, "\0\0\0\1\xc1", 5, cluster.now), 0);
    cluster_expect_nothing(&cluster);
    ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_CLOSE);
    weir_disconnected(cluster.weir, 0, NULL, cluster.now);
    ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED)->connection->err,
                     WEIR_ERR_INVALID);
    cluster_greet(&cluster, "b:2");
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(leaving_waits_for_answers)
{
    struct scripted_cluster cluster;
    cluster_init(&cluster, NULL);
    cluster_greet(&cluster, "a:1");
    cluster_produce(&cluster, "/a");
    uint64_t id = cluster_take(&cluster, REQUEST_PRODUCE).id;
    weir_leave(cluster.weir, cluster.now);
    ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_BYTES);
    cluster_produced(&cluster, id, 5, 1);
    cluster_expect(&cluster, WEIR_NOTICE_PRODUCED);
    ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_CLOSE);
    weir_disconnected(cluster.weir, 0, NULL, cluster.now);
    cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED);
    cluster_greet(&cluster, "b:2");
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(options_of_another_size_are_understood_or_refused)
{
    struct {
        struct weir_options options;
        uint64_t later[4];
    } longer = {.options.size = sizeof longer};
    struct weir *weir;
    struct weir_reason reason;
    ck_assert_int_eq(weir_new(&longer.options, 0, &weir, &reason), 0);
    weir_free(weir);
    longer.later[3] = 1;
    ck_assert_int_eq(weir_new(&longer.options, 0, &weir, &reason), WEIR_ERR_UNSUPPORTED);
    ck_assert_int_ne(reason.text[0], 0);
    struct weir_options shorter = {.size = offsetof(struct weir_options, repeats)}; // of 0.1.0
    ck_assert_int_eq(weir_new(&shorter, 0, &weir, &reason), 0);
    weir_free(weir);
    struct weir_options secure = {.size = sizeof secure, .tls_ca_file = "ca.pem"};
    ck_assert_int_eq(weir_new(&secure, 0, &weir, &reason), WEIR_ERR_UNSUPPORTED);
    ck_assert_ptr_nonnull(strstr(reason.text, "TLS"));
    struct weir_options none = {0};
    ck_assert_int_eq(weir_new(&none, 0, &weir, &reason), WEIR_ERR_INVALID);
    const char *wrong[] = {"a:b"};
    struct weir_options addresses = {
        .size = sizeof addresses, .addresses = wrong, .addresses_count = 1};
    ck_assert_int_eq(weir_new(&addresses, 0, &weir, &reason), WEIR_ERR_INVALID);
    ck_assert_ptr_nonnull(strstr(reason.text, "a:b"));
    ck_assert_int_eq(weir_new(NULL, 0, &weir, NULL), 0);
    weir_tick(weir, 0);
    ck_assert_str_eq(weir_address(weir), "localhost");
    weir_free(weir);
}
END_TEST

static void expect_ended(struct scripted_cluster *cluster, int err, const char *text)
{
    const struct weir_notice *notice;
    ck_assert_int_eq(weir_want(cluster->weir), WEIR_WANT_NOTHING);
    ck_assert_int_eq(weir_next(cluster->weir, &notice), err);
    ck_assert_str_eq(weir_reason_text(cluster->weir), text);
}

START_TEST(one_that_does_not_reconnect_ends_when_every_address_was_tried)
{
    for (int reconnect = WEIR_RECONNECT_LATER; reconnect <= WEIR_RECONNECT_NEVER; reconnect++) {
        struct scripted_cluster cluster;
        struct weir_options options = {.size = sizeof options, .reconnect = reconnect};
        cluster_init(&cluster, &options);
        weir_tick(cluster.weir, cluster.now);
        weir_disconnected(cluster.weir, WEIR_ERR_CONNECT, "refused", cluster.now);
        ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_CONNECT);
        weir_disconnected(cluster.weir, WEIR_ERR_CONNECT, "refused too", cluster.now);
        cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED);
        expect_ended(&cluster, WEIR_ERR_CONNECT, "refused too");
        cluster_deinit(&cluster);
    }
}
END_TEST

START_TEST(one_that_never_reconnects_ends_with_its_connection)
{
    struct scripted_cluster cluster;
    struct weir_options options = {.size = sizeof options, .reconnect = WEIR_RECONNECT_LATER};
    uint64_t id;
    cluster_init(&cluster, &options);
    cluster_greet(&cluster, "a:1");
    cluster_lose(&cluster);
    ck_assert_int_ne(weir_want(cluster.weir), WEIR_WANT_NOTHING);
    cluster_deinit(&cluster);

    options.reconnect = WEIR_RECONNECT_NEVER;
    cluster_init(&cluster, &options);
    cluster_greet(&cluster, "a:1");
    cluster_subscribe(&cluster, NULL, &id);
    cluster_position(&cluster, REPLY_SUBSCRIBED, id, "@", 0);
    cluster_slice(&cluster, id, 1, 1, 1);
    cluster_lose(&cluster);
    cluster_expect(&cluster, WEIR_NOTICE_SUBSCRIBED);
    cluster_expect_event(&cluster, 1, 1); // what was received is not lost
    cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED);
    expect_ended(&cluster, WEIR_ERR_CLOSED, "lost");
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(names_patterns_and_cursors_can_be_checked)
{
    struct weir_reason reason = {0};
    ck_assert_int_eq(weir_name_check("/a/b", &reason), 0);
    ck_assert_int_eq(weir_name_check("a\n", &reason), WEIR_ERR_INVALID);
    ck_assert_int_ne(reason.text[0], 0);
    ck_assert_int_eq(weir_pattern_check("/a/**", NULL), 0);
    ck_assert_int_eq(weir_pattern_check("", NULL), WEIR_ERR_INVALID);
    ck_assert_int_eq(weir_cursor_check("@1.1,5.2", &reason), 0);
    ck_assert_int_eq(weir_cursor_check("1.1", &reason), WEIR_ERR_INVALID);
    ck_assert_int_eq(weir_cursor_check("caq8QRnACAQEA", &reason), 0);
    ck_assert_int_eq(weir_cursor_check("caq8QRnACAQEB", &reason), WEIR_ERR_INVALID);
}
END_TEST

START_TEST(addresses_are_split)
{
    static const struct {
        const char *address;
        const char *host;
        const char *port;
    } cases[] = {
        {"localhost", "localhost", "3000"},
        {"a.example:3001", "a.example", "3001"},
        {"[::1]:3002", "::1", "3002"},
        {"[::1]", "::1", "3000"},
        {"::1", "::1", "3000"},
        {"/run/weir/socket", "/run/weir/socket", ""},
        {"./socket", "./socket", ""},
        {"", NULL, NULL},
        {":3000", NULL, NULL},
        {"a:", NULL, NULL},
        {"a:0", NULL, NULL},
        {"a:65536", NULL, NULL},
        {"a:123456789012", NULL, NULL},
        {"[::1]x", NULL, NULL},
        {"[::1", NULL, NULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct weir_address_parts parts;
        struct weir_reason reason;
        int err = weir_address_split(cases[i].address, &parts, &reason);
        ck_assert_msg((err == 0) == (cases[i].host != NULL), "%s", cases[i].address);
        if (err == 0) {
            ck_assert_str_eq(parts.host, cases[i].host);
            ck_assert_str_eq(parts.port, cases[i].port);
        }
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("client/weir_connection");
    suite_add(suite, it_connects_greets_and_says_so);
    suite_add(suite, it_names_the_clusters_that_a_restored_one_descends_from);
    suite_add(suite, a_cursor_of_a_former_cluster_is_cut_to_its_seals);
    suite_add(suite, a_lost_node_is_followed_by_the_next_at_once);
    suite_add(suite, after_a_round_in_vain_it_pauses_longer_and_longer);
    suite_add(suite, connecting_and_hello_take_no_longer_than_allowed);
    suite_add(suite, a_silent_node_is_left_when_something_is_awaited);
    suite_add(suite, a_node_of_another_cluster_is_not_used);
    suite_add(suite, a_node_that_lacks_a_required_feature_gets_no_request);
    suite_add(suite, a_client_ends_if_all_nodes_are_too_old);
    suite_add(suite, a_node_without_a_cluster_is_not_used_by_who_has_one);
    suite_add(suite, bytes_that_are_no_protocol_end_the_connection_and_no_more);
    suite_add(suite, leaving_waits_for_answers);
    suite_add(suite, options_of_another_size_are_understood_or_refused);
    suite_add(suite, one_that_does_not_reconnect_ends_when_every_address_was_tried);
    suite_add(suite, one_that_never_reconnects_ends_with_its_connection);
    suite_add(suite, names_patterns_and_cursors_can_be_checked);
    suite_add(suite, addresses_are_split);
    return check_main(suite);
}
