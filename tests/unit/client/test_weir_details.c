// The details of errors.

#include "proto/model/requests/error_text.h"
#include "tests/unit/check_main.h"
#include "tests/unit/client/scripted_cluster.h"

static const struct {
    enum wire_error code;
    uint32_t sent;
    const char *text;
    enum weir_detail found;
} CASES[] = {
    // The detail decides, whatever the text says.
    {WIRE_DENIED, DETAIL_NEEDS_TOKEN, "this token is not valid here", WEIR_DETAIL_NEEDS_TOKEN},
    {WIRE_DENIED, DETAIL_UNKNOWN_TOKEN, "", WEIR_DETAIL_UNKNOWN_TOKEN},
    {WIRE_GONE, DETAIL_MAYBE_GONE, "other words", WEIR_DETAIL_MAYBE_GONE},
    {WIRE_DENIED, 4000000000, "this node needs a token", WEIR_DETAIL_NONE},
    {WIRE_DENIED, 0, "this node needs a token", WEIR_DETAIL_NONE},
};

enum { CASES_COUNT = sizeof CASES / sizeof *CASES };

static struct scripted_cluster cluster;

static void connect_once(void)
{
    cluster_init(&cluster, &(struct weir_options){.size = sizeof(struct weir_options),
                                                  .reconnect = WEIR_RECONNECT_NEVER});
    cluster_greet(&cluster, "a:1");
}

static void refuse(uint64_t id, int index)
{
    struct reply reply = {.kind = REPLY_ERROR, .id = id};
    reply.error.code = CASES[index].code;
    reply.error.detail = CASES[index].sent;
    reply.error.text = bytes_of_text(CASES[index].text);
    cluster_reply(&cluster, &reply);
}

START_TEST(the_end_of_a_subscription_has_the_detail)
{
    uint64_t id;
    connect_once();
    cluster_subscribe(&cluster, NULL, &id);
    refuse(id, _i);
    ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_END)->end->detail, CASES[_i].found);
    ck_assert_int_eq(weir_last_detail(cluster.weir), CASES[_i].found);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_result_has_the_detail)
{
    connect_once();
    ck_assert_int_eq(weir_status(cluster.weir, NULL, NULL), 0);
    refuse(cluster_take(&cluster, REQUEST_STATUS).id, _i);
    ck_assert_int_eq(cluster_expect(&cluster, WEIR_NOTICE_RESULT)->result->detail, CASES[_i].found);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(a_denied_produce_has_the_detail)
{
    connect_once();
    cluster_produce(&cluster, "/a");
    weir_flush(cluster.weir);
    refuse(cluster_take(&cluster, REQUEST_PRODUCE).id, _i);
    const struct weir_notice *notice = cluster_expect(&cluster, WEIR_NOTICE_PRODUCED);
    bool is_denied = CASES[_i].code == WIRE_DENIED;
    ck_assert_int_eq(notice->produced->detail, is_denied ? CASES[_i].found : WEIR_DETAIL_NONE);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(an_error_that_ends_the_connection_has_the_detail)
{
    const struct weir_notice *notice;
    connect_once();
    refuse(0, _i);
    ck_assert_int_eq(weir_next(cluster.weir, &notice), WEIR_NOTHING);
    ck_assert_int_eq(weir_want(cluster.weir), WEIR_WANT_CLOSE);
    weir_disconnected(cluster.weir, 0, NULL, 0);
    notice = cluster_expect(&cluster, WEIR_NOTICE_DISCONNECTED);
    ck_assert_int_eq(notice->connection->detail, CASES[_i].found);
    ck_assert_int_eq(weir_last_detail(cluster.weir), CASES[_i].found);
    cluster_deinit(&cluster);
}
END_TEST

START_TEST(rewording_leaves_unexpected_texts_alone)
{
    char text[ERROR_TEXT_SIZE];
    ck_assert_str_eq(error_text_without_numbers("part 2 of 3 (/a): event 1 of 1: a: b"), "a: b");
    ck_assert_str_eq(error_text_without_numbers("event 3 is malformed"), "event 3 is malformed");
    ck_assert_str_eq(error_text_without_outcome("nothing was stored: no leader"), "no leader");
    ck_assert_str_eq(error_text_without_outcome("no leader"), "no leader");
    error_text_for_command("gone: use on-gone=continue or start", text);
    ck_assert_str_eq(text, "gone: use --on-gone continue or start");
    error_text_for_command("gone", text);
    ck_assert_str_eq(text, "gone");
}
END_TEST
int main(void)
{
    Suite *suite = suite_create("weir details");
    suite_add_loop(suite, the_end_of_a_subscription_has_the_detail, 0, CASES_COUNT);
    suite_add_loop(suite, a_result_has_the_detail, 0, CASES_COUNT);
    suite_add_loop(suite, a_denied_produce_has_the_detail, 0, CASES_COUNT);
    suite_add_loop(suite, an_error_that_ends_the_connection_has_the_detail, 0, CASES_COUNT);
    suite_add(suite, rewording_leaves_unexpected_texts_alone);
    return check_main(suite);
}
