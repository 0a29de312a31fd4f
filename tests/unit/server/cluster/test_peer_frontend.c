// The end of a link, as the network sees it through the front end.

#include "proto/base/limits.h"
#include "server/turn.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/cluster_fixture.h"
#include "tests/unit/server/scripted_replica.h"

static struct cluster_fixture fixture;

// Opens a node, and a connection to it a while after the node's last turn.
static struct frontend *connect_to_node(void)
{
    scripted = (struct scripted){0};
    cluster_fixture_init(&fixture, 1, 1);
    cluster_node_open(&fixture, 0, 1, "a secret that all members know");
    cluster_pass_ms(&fixture, 10);
    fixture.now = instant_add(fixture.now, duration_ms(900));
    const struct frontend_config config = {.service = fixture.nodes[0].service,
                                           .peer_name = "other:1"};
    struct frontend *frontend;
    ck_assert_int_eq(FRONTEND_PEER.open(&config, &frontend), 0);
    return frontend;
}

static int tick_after_ms(struct frontend *frontend, int64_t ms)
{
    fixture.now = instant_add(fixture.now, duration_ms(ms));
    service_tick(fixture.nodes[0].service, fixture.now);
    return FRONTEND_PEER.tick(frontend, fixture.now);
}

START_TEST(the_time_for_a_hello_counts_from_the_connection)
{
    struct frontend *frontend = connect_to_node();
    ck_assert_int_eq(tick_after_ms(frontend, 4999), 0);
    ck_assert_int_eq(tick_after_ms(frontend, 1), ERR_CLOSED);
    FRONTEND_PEER.close(frontend);
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_large_frame_after_the_end_of_a_link_is_not_called_oversized)
{
    struct frontend *frontend = connect_to_node();
    ck_assert_int_eq(tick_after_ms(frontend, 5000), ERR_CLOSED);
    uint8_t header[4];
    store_be32(header, MIB);
    size_t taken;
    size_t wanted;
    int err =
        FRONTEND_PEER.feed(frontend, bytes_of(header, sizeof header), fixture.now, &taken, &wanted);
    ck_assert_int_eq(err, ERR_CLOSED);
    ck_assert_ptr_null(strstr(fixture.nodes[0].log_text, "oversized"));
    FRONTEND_PEER.close(frontend);
    cluster_fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("peer front end");
    suite_add(suite, the_time_for_a_hello_counts_from_the_connection);
    suite_add(suite, a_large_frame_after_the_end_of_a_link_is_not_called_oversized);
    return check_main(suite);
}
