// The gate between the last release's format and the next.

#include "server/cluster/cluster_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/cluster_fixture.h"

enum { NODES = 3, LAST = NODES - 1, SETTLE_MS = 10000 };

static struct cluster_fixture fixture;

static void restart(unsigned index, bool reads_next)
{
    if (fixture.nodes[index].is_open) {
        cluster_node_close(&fixture, index);
    }
    fixture.nodes[index].tests_upgrade = true;
    fixture.nodes[index].format_max = reads_next ? FORMAT_NEXT : FORMAT_RELEASED;
    cluster_node_open(&fixture, index, 0, NULL);
}

static void open_with_last_behind(void)
{
    cluster_fixture_init(&fixture, NODES, test_seed());
    for (unsigned i = 0; i < NODES; i++) {
        restart(i, i != LAST);
    }
    cluster_pass_ms(&fixture, SETTLE_MS);
    for (unsigned i = 0; i < NODES; i++) {
        ck_assert_uint_ne(fixture.nodes[i].identity.actor, 0);
    }
}

static void order_upgrade(void)
{
    struct cluster_node *node = &fixture.nodes[0];
    const struct request request = {
        .kind = REQUEST_CLUSTER, .id = ++node->request_id, .cluster = {.which = CLUSTER_UPGRADE}};
    ck_assert_int_eq(session_submit(node->session, &request, fixture.now), 0);
    node->is_woken = true;
    cluster_pass_ms(&fixture, SETTLE_MS);
}

static void expect_format(uint32_t format)
{
    for (unsigned i = 0; i < NODES; i++) {
        ck_assert_uint_eq(identity_format(&fixture.nodes[i].identity), format);
    }
}

START_TEST(the_format_rises_only_by_the_command_and_when_all_members_read_it)
{
    open_with_last_behind();
    order_upgrade();
    expect_format(FORMAT_RELEASED);
    restart(LAST, true);
    cluster_pass_ms(&fixture, SETTLE_MS);
    expect_format(FORMAT_RELEASED);
    cluster_node_close(&fixture, LAST);
    cluster_pass_ms(&fixture, SETTLE_MS);
    order_upgrade();
    expect_format(FORMAT_RELEASED);
    restart(LAST, true);
    cluster_pass_ms(&fixture, SETTLE_MS);
    order_upgrade();
    expect_format(FORMAT_NEXT);
    cluster_produce(&fixture, LAST, 1, 10);
    cluster_pass_ms(&fixture, SETTLE_MS);
    ck_assert_uint_eq(fixture.nodes[LAST].produced, 1);
    ck_assert(cluster_is_equal(&fixture));
    cluster_fixture_deinit(&fixture);
}
END_TEST

START_TEST(a_node_that_does_not_read_the_format_cannot_join)
{
    cluster_fixture_init(&fixture, NODES, test_seed());
    fixture.nodes_count = LAST;
    for (unsigned i = 0; i < LAST; i++) {
        restart(i, true);
    }
    cluster_pass_ms(&fixture, SETTLE_MS);
    order_upgrade();
    fixture.nodes_count = NODES;
    restart(LAST, false);
    cluster_pass_ms(&fixture, SETTLE_MS);
    ck_assert_uint_eq(fixture.nodes[LAST].identity.actor, 0);
    ck_assert_ptr_nonnull(strstr(fixture.nodes[0].log_text, "cannot read: upgrade that node"));
    restart(LAST, true);
    cluster_pass_ms(&fixture, SETTLE_MS);
    ck_assert_uint_ne(fixture.nodes[LAST].identity.actor, 0);
    expect_format(FORMAT_NEXT);
    cluster_fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("format_gate");
    suite_add(suite, the_format_rises_only_by_the_command_and_when_all_members_read_it);
    suite_add(suite, a_node_that_does_not_read_the_format_cannot_join);
    return check_main(suite);
}
