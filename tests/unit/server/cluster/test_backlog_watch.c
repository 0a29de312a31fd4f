// Events that cannot move are not a backlog.

#include "proto/model/events/event.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/cluster_fixture.h"

enum { NODES = 3, ATTEMPTS_MAX = 10 };

static const char SECRET[] = "a secret that all members know";

static struct cluster_fixture fixture;

// Returns the code of the error, or 0 if the event is stored.
static uint32_t produce_numbered(struct cluster_node *node)
{
    struct buffer events = {0};
    struct session *session;
    struct session_item item;
    ck_assert_int_eq(event_append_plain(&events, bytes_of_text("/n"), bytes_of_text("x")), 0);
    const struct request request = {
        .kind = REQUEST_NUMBERED,
        .id = 1,
        .numbered = {.events = buffer_bytes(&events),
                     .events_count = 1,
                     .conditions.expect = EXPECT_ANY},
    };
    ck_assert_int_eq(session_open(node->service, node, &session), 0);
    ck_assert_int_eq(session_submit(session, &request, fixture.now), 0);
    node->is_woken = true;
    for (unsigned waited = 0; !session_take(session, &item); waited++) {
        ck_assert_uint_lt(waited, 1000);
        cluster_pass_ms(&fixture, 10);
    }
    uint32_t code = item.head.kind == REPLY_ERROR ? item.head.error.code : 0;
    session_close(session);
    buffer_deinit(&events);
    return code;
}

static void expect_numbered_is_stored(struct cluster_node *node)
{
    for (unsigned attempts = 1; produce_numbered(node) != 0; attempts++) {
        ck_assert_uint_lt(attempts, ATTEMPTS_MAX);
        cluster_pass_ms(&fixture, 1000);
    }
}

static void part_first_node(bool is_parted)
{
    for (unsigned i = 1; i < NODES; i++) {
        cluster_part(&fixture, 0, i, is_parted);
    }
}

START_TEST(a_damaged_unsent_chunk_does_not_stop_numbered_produces_for_ever)
{
    struct cluster_node *node = &fixture.nodes[0];
    cluster_fixture_init(&fixture, NODES, test_seed());
    for (unsigned i = 0; i < NODES; i++) {
        cluster_node_open(&fixture, i, 0, SECRET);
    }
    cluster_pass_ms(&fixture, 10000);
    expect_numbered_is_stored(node);

    struct event_id lost = {.actor = node_actor(node->node)};
    part_first_node(true);
    cluster_produce(&fixture, 0, 1, 100);
    cluster_pass_ms(&fixture, 100);
    lost.counter = cluster_held(&fixture, 0, lost.actor);
    cluster_produce(&fixture, 0, 1, 100);
    cluster_pass_ms(&fixture, 100);
    cluster_node_close(&fixture, 0); // empties the cache of recent blocks
    cluster_node_open(&fixture, 0, 0, SECRET);
    cluster_lose_chunk(&fixture, 0, lost);
    part_first_node(false);

    expect_numbered_is_stored(node);
    for (unsigned i = 1; i < NODES; i++) {
        ck_assert_uint_lt(cluster_held(&fixture, i, lost.actor), lost.counter);
    }
    cluster_fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/cluster/backlog_watch");
    suite_add(suite, a_damaged_unsent_chunk_does_not_stop_numbered_produces_for_ever);
    return check_main(suite);
}
