// A client repeats XREAD BLOCK, and the session keeps its subscriptions between the calls.

#include <stdarg.h>

#include "proto/base/limits.h"
#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/subscription/kept.h"
#include "server/session/subscription/subscription.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/frontend/resp/resp_fixture.h"

enum { ID_BYTES = 48, COMMAND_BYTES = 256, KEYS_COUNT = 3 };

static const char NIL[] = "*-1\r\n";

static struct resp_fixture fixture;
static struct cluster_node *const node = &fixture.cluster.nodes[0];
static struct resp_client reader;
static struct resp_client writer;

static void begin(void)
{
    resp_fixture_init(&fixture);
    resp_client_open(&reader, &fixture);
    resp_client_open(&writer, &fixture);
    resp_client_say(&writer, "XADD elected * f v"); // the first write waits for a leader
    resp_client_pass_ms(&writer, 1000);
    ck_assert_int_eq(resp_client_take(&writer)[0], '$');
}

static void end(void)
{
    resp_client_close(&reader);
    resp_client_close(&writer);
    ck_assert_uint_eq(node_subscriptions(node->node), 0);
    resp_fixture_deinit(&fixture);
}

PRINTF_LIKE(2, 3) static void say(struct resp_client *client, const char *format, ...)
{
    char text[COMMAND_BYTES];
    va_list arguments;
    va_start(arguments, format);
    ck_assert_int_lt(vsnprintf(text, sizeof text, format, arguments), sizeof text);
    va_end(arguments);
    resp_client_say(client, text);
    subscriptions_check(node->service);
}

static void add(const char *key, char id_out[ID_BYTES])
{
    say(&writer, "XADD %s * f v", key);
    resp_client_pass_ms(&writer, 1);
    ck_assert_int_eq(sscanf(resp_client_take(&writer), "$%*d %47s", id_out), 1);
}

static const char *reply_after(unsigned ms)
{
    resp_client_pass_ms(&reader, ms);
    return resp_client_take(&reader);
}

static void expect_entry(const char *key, const char *id)
{
    char text[COMMAND_BYTES];
    snprintf(text, sizeof text,
             "*1\r\n*2\r\n$1\r\n%s\r\n*1\r\n*2\r\n$%zu\r\n%s\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n", key,
             strlen(id), id);
    ck_assert_str_eq(reply_after(0), text);
}

// Returns with a kept subscription to the key `a`, whose newest id it sets.
static void begin_kept(char id_out[ID_BYTES])
{
    begin();
    say(&reader, "XREAD BLOCK 0 STREAMS a 0");
    add("a", id_out);
    expect_entry("a", id_out);
    ck_assert_uint_eq(node->service->feed.readers_count, 1);
}

// --- Costs -------------------------------------------------------------------------------------

START_TEST(a_client_that_keeps_up_causes_no_reads)
{
    char a[ID_BYTES];
    char b[ID_BYTES];
    begin_kept(a);
    add("b", b);
    say(&reader, "XREAD BLOCK 1 STREAMS a b %s %s", a, b);
    ck_assert_str_eq(reply_after(2), NIL);
    const uint64_t steps = node->read_steps;
    const uint64_t filters = node->service->feed.queues_serial;
    for (unsigned i = 0; i < 30; i++) {
        say(&reader, "XREAD BLOCK 0 STREAMS a b %s %s", a, b);
        add("a", a);
        expect_entry("a", a);
        say(&reader, "PING;XREAD COUNT 1 BLOCK 5 STREAMS b a $ %s", a);
        ck_assert_str_eq(reply_after(6), "+PONG\r\n*-1\r\n");
        say(&reader, "XREAD BLOCK 0 STREAMS a b $ $");
        add("b", b);
        expect_entry("b", b);
    }
    for (unsigned i = 0; i < 30; i++) {
        say(&reader, "XREAD BLOCK 0 STREAMS a %s", a);
        add("a", a);
        expect_entry("a", a);
    }
    ck_assert_uint_eq(node->read_steps - steps, 0);
    ck_assert_uint_eq(node->service->feed.queues_serial, filters);
    ck_assert_uint_eq(node->service->feed.readers_count, 1);
    end();
}
END_TEST

START_TEST(a_silent_client_holds_no_entries)
{
    char id[ID_BYTES];
    begin_kept(id);
    ck_assert_uint_eq(node_subscriptions(node->node), 0);
    resp_client_say_long(&writer, "XADD a * f", 10000, 20); // the reader's connection does not run
    ck_assert_uint_eq(node->service->feed.readers_count, 0);
    ck_assert_uint_eq(node->service->feed.chunks.bytes, 0);
    ck_assert_str_eq(reply_after(0), "");
    say(&reader, "XREAD BLOCK 0 STREAMS a %s", id);
    ck_assert_uint_gt(strlen(reply_after(0)), 20 * 10000);
    end();
}
END_TEST

START_TEST(a_kept_subscription_ends_in_time_and_counts_only_while_it_blocks)
{
    char id[ID_BYTES];
    begin_kept(id);
    say(&reader, "XREAD BLOCK 0 STREAMS a %s", id);
    ck_assert_str_eq(reply_after(2 * SUBSCRIPTION_KEPT_MS), "");
    ck_assert_uint_eq(node_subscriptions(node->node), 1);
    add("a", id);
    expect_entry("a", id);
    ck_assert_uint_eq(node_subscriptions(node->node), 0);
    ck_assert_str_eq(reply_after(SUBSCRIPTION_KEPT_MS + 100), "");
    ck_assert_uint_eq(node->service->feed.readers_count, 0);
    end();
}
END_TEST

START_TEST(a_kept_subscription_takes_no_place_from_others)
{
    char id[ID_BYTES];
    begin_kept(id);
    for (unsigned i = 0; i < SESSION_SUBSCRIPTIONS_MAX; i++) {
        say(&reader, "SUBSCRIBE s%u", i);
    }
    ck_assert_ptr_null(strstr(reply_after(0), "maximum"));
    ck_assert_uint_eq(node_subscriptions(node->node), SESSION_SUBSCRIPTIONS_MAX);
    end();
}
END_TEST

START_TEST(idle_clients_do_not_fill_a_node_with_kept_subscriptions)
{
    enum { OTHERS = MEMORY_BYTES_MIN / 4096 - 1 }; // leave one place
    char id[ID_BYTES];
    begin();
    add("a", id);
    node->node->step_budget.bytes_max = MEMORY_BYTES_MIN / 8;
    atomic_fetch_add(&node->node->client_subscriptions, OTHERS);
    say(&reader, "XREAD BLOCK 1 STREAMS a %s", id);
    ck_assert_str_eq(reply_after(2), NIL);
    say(&writer, "XREAD BLOCK 100 STREAMS b $");
    ck_assert_str_eq(resp_client_take(&writer), "");
    say(&reader, "XREAD BLOCK 1 STREAMS a %s", id);
    ck_assert_ptr_nonnull(strstr(reply_after(0), "-TRYAGAIN"));
    atomic_fetch_sub(&node->node->client_subscriptions, OTHERS);
    end();
}
END_TEST

// --- Replies -----------------------------------------------------------------------------------

START_TEST(a_removed_token_ends_the_loop)
{
    char id[ID_BYTES];
    begin();
    add("a", id);
    resp_fixture_need_token(&fixture, true);
    say(&reader, "AUTH " RESP_TOKEN ";XREAD BLOCK 1 STREAMS a %s", id);
    ck_assert_str_eq(reply_after(2), "+OK\r\n*-1\r\n");
    ck_assert_uint_eq(node->service->feed.readers_count, 1);
    resp_fixture_need_token(&fixture, false);
    say(&reader, "XREAD BLOCK 0 STREAMS a %s", id);
    ck_assert_ptr_nonnull(strstr(reply_after(0), "-NOAUTH"));
    ck_assert_uint_eq(node->service->feed.readers_count, 0);
    end();
}
END_TEST

// The entries are committed, and the command arrives before the loop's next turn.
START_TEST(a_loop_that_is_behind_the_log_answers_with_all_keys)
{
    char a[ID_BYTES];
    char b[ID_BYTES];
    begin_kept(a);
    add("b", b);
    say(&reader, "XREAD BLOCK 1 STREAMS a b %s %s", a, b);
    ck_assert_str_eq(reply_after(2), NIL);
    node->is_store_frozen = true;
    say(&writer, "MULTI;XADD a * f v;XADD b * f v;EXEC");
    ck_assert(store_step_commit(node->store, fixture.cluster.wall_ms));
    node->is_store_frozen = false;
    say(&reader, "XREAD BLOCK 0 STREAMS a b %s %s", a, b);
    ck_assert_mem_eq(reply_after(1), "*2\r\n", 4);
    end();
}
END_TEST

static const char *const KEYS[KEYS_COUNT] = {"a", "b", "c"};

struct script {
    struct random random;
    char ids[KEYS_COUNT][2][ID_BYTES]; // the newest of each key, and the one before
};

static unsigned draw(struct script *script, unsigned count)
{
    return (unsigned)random_below(&script->random, count);
}

static void change_streams(struct script *script)
{
    unsigned index = draw(script, KEYS_COUNT);
    const char *key = KEYS[index];
    char(*ids)[ID_BYTES] = script->ids[index];
    unsigned kind = draw(script, 10);
    if (kind < 6) {
        memcpy(ids[1], ids[0], ID_BYTES);
        add(key, ids[0]);
    } else if (kind == 6) {
        say(&writer, "XDEL %s %s", key, ids[draw(script, 2)]);
    } else if (kind == 7) {
        say(&writer, draw(script, 2) ? "DEL %s" : "XTRIM %s MAXLEN 1", key);
    } else {
        say(&writer, "MULTI;XADD %s * f 1;XADD %s MAXLEN 3 * f 2;XADD %s * f 3;EXEC", key, key,
            KEYS[draw(script, KEYS_COUNT)]);
    }
    resp_client_pass_ms(&writer, 1);
    ck_assert_ptr_null(strstr(resp_client_take(&writer), "-ERR"));
}

static void draw_xread(struct script *script, char text_out[COMMAND_BYTES])
{
    static const char *const OTHER_IDS[] = {"0", "+", "$", "$", "99999999999999-0"};
    const unsigned count = 1 + draw(script, KEYS_COUNT);
    int length =
        snprintf(text_out, COMMAND_BYTES, "XREAD COUNT %u BLOCK 50 STREAMS", draw(script, 3));
    for (unsigned i = 0; i < count; i++) {
        length += snprintf(text_out + length, COMMAND_BYTES - (size_t)length, " %s", KEYS[i]);
    }
    for (unsigned i = 0; i < count; i++) {
        unsigned kind = draw(script, 16);
        length += snprintf(text_out + length, COMMAND_BYTES - (size_t)length, " %s",
                           kind < 5 ? OTHER_IDS[kind] : script->ids[i][kind == 5]);
    }
}

START_TEST(the_replies_are_those_of_a_new_connection)
{
    static const char *const BETWEEN[] = {
        "RESET",
        "SELECT 0",
        "XREAD STREAMS a 0",
        "MULTI;XREAD BLOCK 0 STREAMS a $;EXEC",
        "XADD a * f own",
        "XREAD BLOCK 1 STREAMS c a a $ $ 0",
        "XREAD BLOCK 0 STREAMS a x",
    };
    struct script script = {.ids = {{"0", "0"}, {"0", "0"}, {"0", "0"}}};
    random_init(&script.random, 90);
    begin();
    for (unsigned round = 0; round < 600; round++) {
        struct resp_client fresh;
        char command[COMMAND_BYTES];
        while (draw(&script, 3) == 0) {
            change_streams(&script);
        }
        if (draw(&script, 5) == 0) {
            say(&reader, "%s", BETWEEN[draw(&script, sizeof BETWEEN / sizeof *BETWEEN)]);
            ck_assert_str_ne(reply_after(2), "");
        }
        draw_xread(&script, command);
        resp_client_open(&fresh, &fixture);
        say(&fresh, "%s", command);
        say(&reader, "%s", command);
        change_streams(&script);
        resp_client_pass_ms(&fresh, 60);
        const char *expected = resp_client_take(&fresh);
        const char *reply = reply_after(0);
        ck_assert_msg(reply[0] == '*' && strcmp(reply, expected) == 0, "round %u, %s: %s, not %s",
                      round, command, reply, expected);
        resp_client_close(&fresh);
    }
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/resp_xread_loop");
    suite_add(suite, a_client_that_keeps_up_causes_no_reads);
    suite_add(suite, a_silent_client_holds_no_entries);
    suite_add(suite, a_kept_subscription_ends_in_time_and_counts_only_while_it_blocks);
    suite_add(suite, a_kept_subscription_takes_no_place_from_others);
    suite_add(suite, idle_clients_do_not_fill_a_node_with_kept_subscriptions);
    suite_add(suite, a_removed_token_ends_the_loop);
    suite_add(suite, a_loop_that_is_behind_the_log_answers_with_all_keys);
    suite_add(suite, the_replies_are_those_of_a_new_connection);
    return check_main(suite);
}
