// Removals, policies and notices about gone events, against scripted nodes.

#include "proto/model/reading/namespace_row.h"
#include "tests/unit/check_main.h"
#include "tests/unit/client/scripted_cluster.h"

#define CURSOR_900_1 bytes_of("\x81\x01\xcd\x03\x84", 5)

static struct scripted_cluster cluster;

static void connect_with(enum weir_on_gone on_gone)
{
    cluster_init(&cluster,
                 &(struct weir_options){.size = sizeof(struct weir_options), .on_gone = on_gone});
    cluster_greet(&cluster, "a:1");
}

static const struct weir_result *answer_with(struct reply reply)
{
    cluster_reply(&cluster, &reply);
    const struct weir_result *result = cluster_expect(&cluster, WEIR_NOTICE_RESULT)->result;
    ck_assert_int_eq(result->err, 0);
    return result;
}

START_TEST(only_a_client_that_continues_announces_the_feature)
{
    struct weir_options options = {.size = sizeof options, .on_gone = (uint64_t)_i};
    cluster_init(&cluster, &options);
    cluster_connect(&cluster, "a:1");
    uint32_t features = cluster_take(&cluster, REQUEST_HELLO).hello.features;
    ck_assert_int_eq((features & FEATURE_GONE) != 0, _i == WEIR_ON_GONE_CONTINUE);
    cluster_deinit(&cluster);
    ck_assert_uint_eq(offsetof(struct weir_options, on_gone) % sizeof(uint64_t), 0);
}
END_TEST

START_TEST(a_mark_names_the_gone_events)
{
    uint64_t id;
    connect_with(WEIR_ON_GONE_CONTINUE);
    cluster_subscribe(&cluster, NULL, &id);
    cluster_position(&cluster, REPLY_SUBSCRIBED, id, "@5.1", 0);
    cluster_expect(&cluster, WEIR_NOTICE_SUBSCRIBED);
    struct gone_notice sent = {bytes_of_text("/a/**"), CURSOR_900_1, GONE_PARTLY | GONE_SEVERAL};
    cluster_reply(&cluster, &(struct reply){DELIVERY_MARK, id, .mark = {MARK_GONE, .gone = sent}});
    const struct weir_mark *mark = cluster_expect(&cluster, WEIR_NOTICE_MARK)->mark;
    ck_assert_int_eq(mark->kind, WEIR_MARK_GONE);
    ck_assert_mem_eq(mark->gone->names.data, "/a/**", 5);
    ck_assert_str_eq(mark->gone->up_to, "@900.1");
    ck_assert(mark->gone->is_partial && mark->gone->has_others && !mark->gone->is_lost);
    cluster_position(&cluster, DELIVERY_MARK, id, "@6.1", MARK_HEARTBEAT);
    ck_assert_ptr_null(cluster_expect(&cluster, WEIR_NOTICE_MARK)->mark->gone);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(the_error_leaves_the_cursor_before_the_gone_events)
{
    uint64_t id;
    connect_with(WEIR_ON_GONE_FAIL);
    uint64_t subscription = cluster_subscribe(&cluster, NULL, &id);
    cluster_position(&cluster, REPLY_SUBSCRIBED, id, "@5.1", 0);
    cluster_expect(&cluster, WEIR_NOTICE_SUBSCRIBED);
    struct bytes cursor = _i == 0 ? CURSOR_900_1 : (struct bytes){0};
    cluster_reply(&cluster, &(struct reply){REPLY_ERROR, id, cursor, .error = {WIRE_GONE}});
    const struct weir_end *end = cluster_expect(&cluster, WEIR_NOTICE_END)->end;
    ck_assert_int_eq(end->err, WEIR_ERR_GONE);
    ck_assert_ptr_nonnull(strstr(end->text, "gone"));
    ck_assert_pstr_eq(end->resume_cursor, _i == 0 ? "@900.1" : NULL);
    cluster_expect_cursor(&cluster, subscription, "@5.1");
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_removal_tells_its_count_and_the_unreached_members)
{
    const struct weir_removal removal = {sizeof removal, .name = "/a", .before_id = {9, 2},
                                         .before_time_ms = 77, .is_now = true};
    uint16_t actor;
    connect_with(WEIR_ON_GONE_FAIL);
    ck_assert_int_eq(weir_remove(cluster.weir, &removal, NULL, NULL), 0);
    struct request request = cluster_take(&cluster, REQUEST_REMOVE);
    ck_assert(bytes_equal(request.remove.name, bytes_of_text("/a")));
    ck_assert(request.remove.before_id.counter == 9 && request.remove.before_id.actor == 2);
    ck_assert(request.remove.before_time_ms == 77 && request.remove.is_now);
    const struct weir_result *result = answer_with((struct reply){
        REPLY_REMOVED, request.id, .removed = {{3, 21, true}, .unreached = bytes_of("\1\2", 2)}});
    ck_assert(result->removed->events == 3 && result->removed->bytes == 21);
    ck_assert(result->removed->is_at_least);
    ck_assert_int_eq(weir_result_unreached(result, &actor), 0);
    ck_assert_uint_eq(actor, 258);
    ck_assert_int_eq(weir_result_unreached(result, &actor), WEIR_NOTHING);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(only_a_dry_run_is_sent_again)
{
    struct weir_removal removal = {sizeof removal, .name = "/a"};
    connect_with(WEIR_ON_GONE_FAIL);
    for (int i = 0; i < 2; i++) {
        removal.is_dry_run = i == 1;
        ck_assert_int_eq(weir_remove(cluster.weir, &removal, NULL, NULL), 0);
        cluster_take(&cluster, REQUEST_REMOVE);
    }
    cluster_lose(&cluster);
    ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_RESULT)->result->err, WEIR_ERR_UNKNOWN);
    cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED);
    cluster_greet(&cluster, "b:2");
    ck_assert(cluster_take(&cluster, REQUEST_REMOVE).remove.is_dry_run);
    ck_assert(!cluster_has_request(&cluster));
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(unclear_removals_and_policies_are_refused)
{
    const size_t size = sizeof(struct weir_removal);
    const struct weir_removal removals[] = {
        {size},
        {size, .id = {1, 1}, .name = "/a"},
        {size, .id = {1, 0}},
        {size, .id = {1, 1}, .before_time_ms = 5},
        {size, .name = "/a", .before_id = {0, 1}},
        {size, .name = "/$weir/members"},
    };
    const struct weir_retention_action actions[] = {
        {sizeof *actions, WEIR_RETENTION_SET, "/a/**"},
        {sizeof *actions, WEIR_RETENTION_SET, NULL, .last = 1},
        {sizeof *actions, WEIR_RETENTION_SET, "/a/[", .last = 1},
        {sizeof *actions, WEIR_RETENTION_SET, "/$weir/**", .last = 1},
        {sizeof *actions, WEIR_RETENTION_DELETE, "/a/**", .is_dry_run = true},
        {sizeof *actions, WEIR_RETENTION_SET, "/a/**", .last = 1, .keep_ms = 1},
        {sizeof *actions, WEIR_RETENTION_SET, "/a/**", .done_by_count = 1},
        {sizeof *actions, WEIR_RETENTION_SET, "/a/**", .done_by = (const char *[]){"a/b"}, 1},
    };
    const struct weir_retention_action large = {sizeof large, WEIR_RETENTION_SET, "/a",
                                                .last = POLICY_LAST_MAX + 1};
    connect_with(WEIR_ON_GONE_FAIL);
    for (size_t i = 0; i < sizeof removals / sizeof *removals; i++) {
        ck_assert_int_eq(weir_remove(cluster.weir, &removals[i], NULL, NULL), WEIR_ERR_INVALID);
    }
    for (size_t i = 0; i < sizeof actions / sizeof *actions; i++) {
        ck_assert_int_eq(weir_retention(cluster.weir, &actions[i], NULL, NULL), WEIR_ERR_INVALID);
    }
    ck_assert_int_eq(weir_retention(cluster.weir, &large, NULL, NULL), WEIR_ERR_LIMIT);
    ck_assert(!cluster_has_request(&cluster));
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(policies_are_listed_until_a_row_is_cut)
{
    const struct weir_retention_action list = {sizeof list, WEIR_RETENTION_LIST};
    const struct policy sent = {
        bytes_of_text("/a/**"), DOTS_SKIPPED, 1, 2, 3, 4, bytes_of_text("a/bc"), 5, 6,
        bytes_of_text("why")};
    const struct weir_policy *policy;
    struct buffer rows = {0};
    ck_assert(policy_encode(&sent, &rows) == 0 && policy_encode(&sent, &rows) == 0);
    rows.length--;
    connect_with(WEIR_ON_GONE_FAIL);
    ck_assert_int_eq(weir_retention(cluster.weir, &list, NULL, NULL), 0);
    uint64_t id = cluster_take(&cluster, REQUEST_RETENTION).id;
    const struct weir_result *result =
        answer_with((struct reply){REPLY_RETENTION, id, .retention.rows = buffer_bytes(&rows)});
    ck_assert_int_eq(weir_result_policy(result, &policy), 0);
    ck_assert(bytes_equal(bytes_of(policy->pattern.data, policy->pattern.length), sent.glob));
    ck_assert(policy->age_ms == 1 && policy->events == 2 && policy->bytes == 3);
    ck_assert_uint_eq(policy->last, 4);
    ck_assert(policy->done_by_count == 2 && policy->done_by[1].length == 2);
    ck_assert(policy->keep_ms == 5 && policy->keep_after_done_ms == 6 &&
              policy->obstacle.length == 3);
    ck_assert_int_eq(weir_result_policy(result, &policy), WEIR_ERR_CORRUPT);
    buffer_deinit(&rows);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(rows_of_namespaces_have_their_own_flags)
{
    const struct namespace_row sent = {.name = bytes_of_text("/a")};
    const struct weir_namespace *row;
    struct buffer rows = {0};
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(namespace_row_append(&rows, &sent), 0);
    }
    connect_with(WEIR_ON_GONE_FAIL);
    ck_assert_int_eq(weir_namespaces(cluster.weir, NULL, weir_text(""), 0, NULL, NULL), 0);
    uint64_t id = cluster_take(&cluster, REQUEST_NAMESPACES).id;
    const struct weir_result *result = answer_with((struct reply){
        REPLY_NAMESPACES, id, .namespaces = {buffer_bytes(&rows), .flags = bytes_of("\0\1", 2)}});
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(weir_result_namespace(result, &row), 0);
        ck_assert_int_eq(row->is_at_most, i == 1);
    }
    buffer_deinit(&rows);
    cluster_deinit(&cluster);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("weir retention");
    suite_add_loop(suite, only_a_client_that_continues_announces_the_feature, 0, 2);
    suite_add(suite, a_mark_names_the_gone_events);
    suite_add_loop(suite, the_error_leaves_the_cursor_before_the_gone_events, 0, 2);
    suite_add(suite, a_removal_tells_its_count_and_the_unreached_members);
    suite_add(suite, only_a_dry_run_is_sent_again);
    suite_add(suite, unclear_removals_and_policies_are_refused);
    suite_add(suite, policies_are_listed_until_a_row_is_cut);
    suite_add(suite, rows_of_namespaces_have_their_own_flags);
    return check_main(suite);
}
