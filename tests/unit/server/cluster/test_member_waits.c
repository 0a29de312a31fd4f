// Waits for the events that linked members have announced. The replica is scripted.

#include "server/cluster/cluster_state.h"
#include "server/session/service_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/cluster_fixture.h"
#include "tests/unit/server/scripted_replica.h"

static struct cluster_fixture fixture;
static struct version_vector announced;

// The members announce only an event of that actor, which never comes. Returns whether the first
// node waits for it.
static bool waits_for_event_of(uint16_t actor)
{
    struct cluster_node *node = &fixture.nodes[0];
    version_vector_clear(&announced);
    ck_assert_int_eq(version_vector_set(&announced, actor, 5), 0);
    ck_assert_int_eq(session_await_members(node->session, ++node->request_id, WE_HOLD_THEIRS), 0);
    cluster_pass_ms(&fixture, 100);
    bool waits = node->service->cluster->member_waits.count > 0;
    cluster_pass_ms(&fixture, 2100);
    ck_assert_uint_eq(node->service->cluster->member_waits.count, 0);
    return waits;
}

START_TEST(overdue_events_excuse_a_wait_only_while_they_are_announced)
{
    scripted = (struct scripted){.held = &announced};
    cluster_fixture_init(&fixture, 2, 1);
    for (unsigned i = 0; i < 2; i++) {
        cluster_node_open(&fixture, i, (uint16_t)(i + 1), "a secret that all members know");
    }
    cluster_pass_ms(&fixture, 10);
    ck_assert(waits_for_event_of(8));
    ck_assert(!waits_for_event_of(8));
    ck_assert(waits_for_event_of(9));
    cluster_fixture_deinit(&fixture);
    version_vector_deinit(&announced);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("member_waits");
    suite_add(suite, overdue_events_excuse_a_wait_only_while_they_are_announced);
    return check_main(suite);
}
