// The record that spares unconfirmed events from removals, on a slow disk. The replica is scripted.

#include "proto/model/cluster/spare_record.h"
#include "server/cluster/cluster_state.h"
#include "storage/commit/commit.h"
#include "storage/removal/gone.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/cluster_fixture.h"
#include "tests/unit/server/scripted_replica.h"

static struct cluster_fixture fixture;

static struct replica_action spare_action(bool is_spared)
{
    static uint8_t value[EVENT_ID_KEY_LENGTH];
    event_id_encode_key((struct event_id){.counter = 0, .actor = 1}, value);
    return (struct replica_action){
        .kind = REPLICA_RECORD,
        .record = {bytes_of_text(SPARE_RECORD_KEY), bytes_of(value, is_spared ? sizeof value : 0)},
    };
}

static void do_at_first_node(struct replica_action action)
{
    scripted_do(1, &action, 1);
    cluster_cut(&fixture, 0, 2); // makes the node step
    cluster_pass_ms(&fixture, 300);
}

// The first node has events, and its disk is busy with another record.
static void begin(bool is_spared)
{
    scripted = (struct scripted){0};
    cluster_fixture_init(&fixture, 3, 1);
    for (unsigned i = 0; i < 3; i++) {
        cluster_node_open(&fixture, i, (uint16_t)(i + 1), "a secret that all members know");
    }
    cluster_pass_ms(&fixture, 10);
    do_at_first_node(spare_action(is_spared));
    cluster_produce(&fixture, 0, 10, 10);
    cluster_settle(&fixture);
    fixture.nodes[0].is_store_frozen = true;
    do_at_first_node((struct replica_action){
        .kind = REPLICA_RECORD, .record = {bytes_of_text("key"), bytes_of_text("value")}});
}

static void commit_once(void)
{
    ck_assert(store_step_commit(fixture.nodes[0].store, fixture.wall_ms));
    cluster_settle(&fixture);
}

static void end(void)
{
    fixture.nodes[0].is_store_frozen = false;
    cluster_settle(&fixture);
    cluster_fixture_deinit(&fixture);
}

START_TEST(a_removal_does_not_overtake_a_change_of_the_record)
{
    for (int is_spared = 0; is_spared < 2; is_spared++) {
        begin(!is_spared);
        do_at_first_node(spare_action(is_spared));
        uint64_t last = cluster_held(&fixture, 0, 1);
        cluster_remove(&fixture, 1, 1, last, last);
        cluster_settle(&fixture);
        commit_once();
        ck_assert_uint_eq(cluster_held(&fixture, 0, 2), cluster_held(&fixture, 1, 2));
        ck_assert_uint_eq(atomic_load(&fixture.nodes[0].store->gone->pending_count), !is_spared);
        end();
    }
}
END_TEST

START_TEST(a_change_that_has_waited_does_not_undo_a_later_one)
{
    begin(true);
    do_at_first_node(spare_action(false));
    do_at_first_node((struct replica_action){.kind = REPLICA_PROMISE}); // parts the two records
    do_at_first_node(spare_action(true));
    unsigned saved = scripted.saved;
    while (scripted.saved < saved + 3) {
        commit_once();
        ck_assert_uint_eq(fixture.nodes[0].store->commit->branches.spared.actor, 1);
    }
    end();
}
END_TEST

// The replica holds unconfirmed events back while it looks up where a member's copy ends.
START_TEST(a_pull_continues_when_a_look_up_lifts_its_limit)
{
    scripted = (struct scripted){0};
    cluster_fixture_init(&fixture, 2, 1);
    cluster_node_open(&fixture, 0, 1, "a secret");
    cluster_node_open(&fixture, 1, 2, "a secret");
    cluster_pass_ms(&fixture, 10);
    cluster_produce(&fixture, 0, 10, 10);
    cluster_settle(&fixture);
    const struct event_id limit = {.counter = cluster_held(&fixture, 0, 1), .actor = 1};
    scripted.send_limit = limit.counter;
    cluster_produce(&fixture, 0, 10, 10);
    cluster_settle(&fixture);
    ck_assert(!cluster_is_equal(&fixture));
    scripted.send_limit = 0;
    cluster_look_up(fixture.nodes[0].service->cluster, 1, limit);
    fixture.nodes[0].is_woken = true;
    cluster_pass_ms(&fixture, 3000);
    ck_assert_uint_eq(scripted.found.token, 1);
    ck_assert(cluster_is_equal(&fixture));
    cluster_fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("spare");
    suite_add(suite, a_removal_does_not_overtake_a_change_of_the_record);
    suite_add(suite, a_change_that_has_waited_does_not_undo_a_later_one);
    suite_add(suite, a_pull_continues_when_a_look_up_lifts_its_limit);
    return check_main(suite);
}
