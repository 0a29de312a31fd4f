// A replay over HTTP, at a node with a real first loop.

#include <stdio.h>

#include "tests/unit/check_main.h"
#include "tests/unit/server/cluster_fixture.h"

static struct cluster_fixture fixture;
static struct frontend *frontend;
static char received[4096];

// Lets a fifth of a second pass, and returns what the client has received meanwhile.
static const char *receive(void)
{
    size_t length = 0;
    for (unsigned round = 0; round < 40; round++) {
        struct iovec piece;
        fixture.nodes[0].is_woken = true;
        cluster_pass_ms(&fixture, 5);
        while (FRONTEND_HTTP.peek(frontend, &piece, 1) == 1) {
            ck_assert_uint_lt(length + piece.iov_len, sizeof received);
            memcpy(received + length, piece.iov_base, piece.iov_len);
            length += piece.iov_len;
            FRONTEND_HTTP.sent(frontend, piece.iov_len);
        }
    }
    received[length] = '\0';
    return received;
}

static const char *ask(const char *line)
{
    char text[512];
    size_t taken = 0;
    size_t wanted = 0;
    snprintf(text, sizeof text, "%s HTTP/1.1\r\nHost: localhost\r\n\r\n", line);
    ck_assert_int_eq(
        FRONTEND_HTTP.feed(frontend, bytes_of_text(text), fixture.now, &taken, &wanted), 0);
    ck_assert_uint_eq(taken, strlen(text));
    return receive();
}

static void park_one_event(void)
{
    char line[256];
    ck_assert_ptr_nonnull(strstr(ask("PUT /subscriptions/s?attempts=1"), " 201 "));
    cluster_produce(&fixture, 0, 1, 10);
    const char *lease = strstr(ask("POST /subscriptions/s/next?wait=1s"), "\"lease\":\"");
    ck_assert_ptr_nonnull(lease);
    snprintf(line, sizeof line, "POST /subscriptions/s/nack?lease=%.*s", LEASE_TEXT_LENGTH,
             lease + strlen("\"lease\":\""));
    ck_assert_ptr_nonnull(strstr(ask(line), " 200 "));
}

START_TEST(a_replay_waits_while_produces_have_no_room)
{
    cluster_fixture_init(&fixture, 1, 1);
    cluster_node_open(&fixture, 0, 0, NULL);
    cluster_pass_ms(&fixture, 100);
    struct cluster_node *node = &fixture.nodes[0];
    const struct frontend_config config = {
        .service = node->service, .peer_name = "127.0.0.1:1", .owner = &frontend, .is_local = true};
    ck_assert_int_eq(FRONTEND_HTTP.open(&config, &frontend), 0);
    park_one_event();

    node->node->append_bytes_max = MIB;
    atomic_store(&node->node->append_bytes[false], MIB);
    ck_assert_str_eq(ask("POST /subscriptions/s/replay"), "");
    atomic_store(&node->node->append_bytes[false], 0);
    ck_assert_ptr_nonnull(strstr(receive(), "{\"replayed\":1,\"skipped\":0}"));

    FRONTEND_HTTP.close(frontend);
    node->is_woken = true;
    cluster_settle(&fixture);
    cluster_fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("replay");
    suite_add(suite, a_replay_waits_while_produces_have_no_room);
    return check_main(suite);
}
