// A connection of a Redis client: the order of replies, deadlines, and bounds of memory.

#include "proto/base/limits.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/frontend/resp/resp_fixture.h"
#include "tests/unit/server/given_access.h"

static struct resp_fixture fixture;
static struct resp_client client;
static struct resp_client other;

static void begin(void)
{
    resp_fixture_init(&fixture);
    resp_client_open(&client, &fixture);
    resp_client_open(&other, &fixture);
}

static void end(void)
{
    resp_client_close(&client);
    resp_client_close(&other);
    resp_fixture_deinit(&fixture);
}

#define expect_start(client, start)                                                                \
    do {                                                                                           \
        const char *text = resp_client_take(client);                                               \
        ck_assert_msg(strncmp(text, start, strlen(start)) == 0, "received: %.200s", text);         \
    } while (0)

static void expect_end_after_ms(unsigned ms)
{
    resp_client_pass_ms(&client, ms - 1);
    ck_assert(!client.has_ended);
    resp_client_pass_ms(&client, 1);
    ck_assert(client.has_ended);
}

START_TEST(a_protocol_error_comes_after_the_earlier_replies)
{
    begin();
    resp_client_send(&client, "*1\r\n$4\r\nPING\r\n\r\n*0\r\n*1\r\n$4\r\nPI");
    resp_client_send(&client, "NG\r\n*x\r\n*1\r\n$4\r\nPING\r\n");
    ck_assert_str_eq(resp_client_take(&client),
                     "+PONG\r\n+PONG\r\n-ERR Protocol error: invalid multibulk length\r\n");
    ck_assert(client.has_ended);
    resp_client_say(&other, "QUIT;PING");
    ck_assert_str_eq(resp_client_take(&other), "+OK\r\n");
    ck_assert(other.has_ended);
    end();
}
END_TEST

START_TEST(an_idle_connection_stays_but_half_a_command_does_not)
{
    begin();
    resp_client_say(&client, "PING");
    ck_assert_int_eq(FRONTEND_RESP.deadline(client.frontend).ns, INSTANT_NEVER.ns);
    resp_client_send(&client, "*2\r\n$4\r\nECHO\r\n$100\r\n");
    resp_client_pass_ms(&client, 20000);
    resp_client_send(&client, "a trickle gains no time");
    expect_end_after_ms(10000);
    expect_start(&client, "+PONG\r\n-ERR Protocol error: the rest of a command did not come");
    end();
}
END_TEST

START_TEST(a_client_without_a_token_has_ten_seconds)
{
    begin();
    resp_fixture_need_token(&fixture, true);
    resp_client_say(&client, "AUTH " RESP_TOKEN);
    resp_client_pass_ms(&client, 20000);
    resp_fixture_need_token(&fixture, false);
    resp_client_run(&client);
    resp_client_pass_ms(&client, 5000);
    resp_client_say(&client, "RESET"); // a new session gains no time
    expect_end_after_ms(5000);
    expect_start(&client, "+OK\r\n+RESET\r\n-NOAUTH ");
    end();
}
END_TEST

START_TEST(a_node_that_does_not_know_its_tokens_is_loading)
{
    begin();
    give_access(fixture.cluster.nodes[0].node, true, true, NULL, 0);
    resp_client_say(&client, "AUTH " RESP_TOKEN);
    expect_start(&client, "-LOADING ");
    resp_client_say(&client, "PING");
    expect_start(&client, "-LOADING ");
    expect_end_after_ms(10000);
    expect_start(&client, "-LOADING ");
    end();
}
END_TEST

START_TEST(a_client_without_a_token_gets_little_memory)
{
    begin();
    resp_fixture_need_token(&fixture, true);
    resp_client_run(&client);
    resp_client_send(&client, "*2\r\n$4\r\nAUTH\r\n$16384\r\n");
    expect_start(&client, "-NOAUTH ");
    ck_assert(client.has_ended);
    other.is_deaf = true;
    resp_client_say_long(&other, "ECHO", 1, 20000);
    ck_assert_uint_gt(other.unfed.length, 0);
    ck_assert_uint_eq(fixture.shared.used_bytes, 0);
    end();
}
END_TEST

START_TEST(a_long_pipeline_may_be_written_before_it_is_read)
{
    begin();
    fixture.shared.budget_bytes = 1 * MIB; // a lone client may exceed it
    client.is_deaf = true;
    resp_client_say_long(&client, "ECHO", 10000, 2000);
    ck_assert_uint_eq(client.unfed.length, 0);
    client.is_deaf = false;
    resp_client_run(&client);
    ck_assert_uint_eq(client.received.length, 2000 * (10000 + strlen("$10000\r\n\r\n")));
    ck_assert_uint_eq(fixture.shared.used_bytes, 0);
    end();
}
END_TEST

START_TEST(a_client_that_waits_for_its_own_write_is_closed)
{
    begin();
    client.is_deaf = true;
    resp_client_say(&client, "PING");
    resp_client_say_long(&client, "ECHO", 1 * MIB, 40);
    ck_assert_uint_gt(client.unfed.length, 0);
    ck_assert_uint_lt(fixture.shared.used_bytes, 34 * MIB);
    resp_client_pass_ms(&client, 20000);
    FRONTEND_RESP.sent(client.frontend, 1); // reading gains time
    expect_end_after_ms(30000);
    end();
}
END_TEST

START_TEST(a_client_that_does_not_read_stays_until_the_budget_is_used_up)
{
    begin();
    client.is_deaf = true;
    resp_client_say_long(&client, "ECHO", 2 * MIB, 1);
    resp_client_pass_ms(&client, 30000);
    fixture.shared.budget_bytes = 1 * MIB;
    expect_end_after_ms(30000);
    end();
}
END_TEST

START_TEST(others_keep_to_their_allowance_while_the_budget_is_used_up)
{
    begin();
    fixture.shared.budget_bytes = 1 * MIB;
    other.is_deaf = true;
    resp_client_say_long(&other, "ECHO", 2 * MIB, 1);
    size_t used = fixture.shared.used_bytes;
    resp_client_say_long(&client, "ECHO", 300000, 1);
    expect_start(&client, "-OOM other Redis clients");
    client.is_deaf = true;
    resp_client_say_long(&client, "ECHO", 1000, 1000);
    ck_assert_uint_eq(fixture.shared.used_bytes, used);
    client.is_deaf = false;
    resp_client_run(&client);
    ck_assert_uint_eq(strlen(resp_client_take(&client)), 1000 * (1000 + strlen("$1000\r\n\r\n")));
    other.is_deaf = false;
    resp_client_run(&other);
    resp_client_say_long(&client, "ECHO", 300000, 1);
    expect_start(&client, "$300000\r\n");
    end();
}
END_TEST

START_TEST(a_stopping_node_finishes_running_writes_and_takes_no_others)
{
    begin();
    struct node *node = fixture.cluster.nodes[0].node;
    resp_client_say(&client, "XADD /a * k v"); // it waits for the first election
    ck_assert_uint_eq(node_requests_under_way(node), 1);
    atomic_store(&node->is_draining, true);
    resp_client_say(&client, "XADD /a * k w");
    resp_client_pass_ms(&client, 2000);
    const char *replies = resp_client_take(&client);
    ck_assert_msg(strstr(replies, "-1\r\n-TRYAGAIN nothing was stored") != NULL, "%s", replies);
    ck_assert(client.has_ended);
    ck_assert_uint_eq(node_requests_under_way(node), 0);
    fixture.settings.has_stop_delay = true;
    resp_client_say(&other, "XADD /a * k x");
    resp_client_pass_ms(&other, 500);
    ck_assert_ptr_nonnull(strstr(resp_client_take(&other), "-2\r\n"));
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/resp_connection");
    suite_add(suite, a_protocol_error_comes_after_the_earlier_replies);
    suite_add(suite, an_idle_connection_stays_but_half_a_command_does_not);
    suite_add(suite, a_client_without_a_token_has_ten_seconds);
    suite_add(suite, a_node_that_does_not_know_its_tokens_is_loading);
    suite_add(suite, a_client_without_a_token_gets_little_memory);
    suite_add(suite, a_long_pipeline_may_be_written_before_it_is_read);
    suite_add(suite, a_client_that_waits_for_its_own_write_is_closed);
    suite_add(suite, a_client_that_does_not_read_stays_until_the_budget_is_used_up);
    suite_add(suite, others_keep_to_their_allowance_while_the_budget_is_used_up);
    suite_add(suite, a_stopping_node_finishes_running_writes_and_takes_no_others);
    return check_main(suite);
}
