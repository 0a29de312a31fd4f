// Superseded resets, deletions and checkpoints leave the log, also if nobody removes any event.

#include "server/cluster/cluster_state.h"
#include "server/durable/groups.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/retention/keeper_fixture.h"

enum {
    MANY = 1100,    // events of subscriptions, enough to start the sweep
    PER_PASS = 100, // enough for another pass
};

static void note_done(void *context, int err, const char *text)
{
    ck_assert_int_eq(err, 0);
    *(bool *)context = true;
}

static struct groups *groups_at(unsigned index)
{
    return cluster.nodes[index].service->cluster->groups;
}

static void change(unsigned index, enum subscription_event_kind kind, const char *name,
                   unsigned times)
{
    struct subscription_definition definition;
    subscription_definition_init(&definition);
    for (unsigned i = 0; i < times; i++) {
        bool is_done = false;
        groups_change(groups_at(index), kind, bytes_of_text(name), &definition,
                      &(struct request_start){.kind = START_BEGINNING}, note_done, &is_done);
        cluster_settle(&cluster);
        ck_assert(is_done);
    }
}

static struct event_id generation_at(unsigned index, const char *name)
{
    struct group_row row = {0};
    int err = groups_look(groups_at(index), bytes_of_text(name), false, &row);
    ck_assert(err == 0 || err == ERR_NOT_FOUND);
    version_vector_deinit(&row.cursor);
    return row.generation;
}

static int count_event(void *context, struct bytes space, struct event_id id, struct bytes data)
{
    ++*(unsigned *)context;
    return 0;
}

static unsigned stored_at(unsigned index, const char *space)
{
    unsigned count = 0;
    ck_assert_int_eq(store_system_events(cluster.nodes[index].store, space, count_event, &count),
                     0);
    return count;
}

// The passes of the sweep begin when enough new events of the system have come.
static void cause_pass(unsigned count)
{
    for (unsigned i = 0; i < 8; i++) {
        cluster_pass_ms(&cluster, 1000);
        produce_to(0, "/a", 1, 1);
    }
    change(0, SUBSCRIPTION_RESET, "busy", count);
    cluster_pass_ms(&cluster, 1000);
}

static void begin(unsigned nodes)
{
    keeper_cluster_open(nodes);
    cluster.sweeps = true;
    change(0, SUBSCRIPTION_CREATED, "busy", 1);
    change(0, SUBSCRIPTION_CREATED, "mail", 1);
}

START_TEST(only_the_last_reset_or_deletion_stays_and_a_restart_finds_it)
{
    begin(1);
    change(0, SUBSCRIPTION_CREATED, "gone", 1);
    change(0, SUBSCRIPTION_RESET, "gone", 2);
    change(0, SUBSCRIPTION_DELETED, "gone", 1);
    change(0, SUBSCRIPTION_CREATED, "again", 1);
    change(0, SUBSCRIPTION_DELETED, "again", 1);
    change(0, SUBSCRIPTION_CREATED, "again", 1);
    cause_pass(PER_PASS);
    ck_assert_uint_eq(removals_of(0), 0); // a small log stays as it is
    change(0, SUBSCRIPTION_RESET, "mail", MANY);
    cause_pass(PER_PASS);
    ck_assert_uint_eq(removals_of(0), 1);
    ck_assert_uint_eq(stored_at(0, SUBSCRIPTIONS_NAMESPACE "mail"), 1);
    ck_assert_uint_eq(stored_at(0, SUBSCRIPTIONS_NAMESPACE "gone"), 1);
    ck_assert_uint_eq(stored_at(0, SUBSCRIPTIONS_NAMESPACE "again"), 2);
    ck_assert_uint_eq(count_of(0, "/a"), 16);

    struct event_id mail = generation_at(0, "mail");
    struct event_id again = generation_at(0, "again");
    cluster_node_close(&cluster, 0);
    keeper_node_open(0);
    ck_assert_int_eq(event_id_compare(generation_at(0, "mail"), mail), 0);
    ck_assert_int_eq(event_id_compare(generation_at(0, "again"), again), 0);
    ck_assert(event_id_is_none(generation_at(0, "gone")));
    keeper_cluster_close();
}
END_TEST

START_TEST(a_reset_supersedes_nothing_until_every_member_holds_it)
{
    begin(3);
    produce_to(0, "/b", 1, 1);
    remove_namespace(0, "/b");
    cluster_node_close(&cluster, 2);
    change(1, SUBSCRIPTION_RESET, "mail", 3);
    cause_pass(PER_PASS);
    ck_assert_uint_eq(stored_at(0, SUBSCRIPTIONS_NAMESPACE "mail"), 4);
    keeper_node_open(2);
    cause_pass(3 * PER_PASS);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_uint_eq(stored_at(i, SUBSCRIPTIONS_NAMESPACE "mail"), 1);
        ck_assert_int_eq(event_id_compare(generation_at(i, "mail"), generation_at(1, "mail")), 0);
    }
    keeper_cluster_close();
}
END_TEST

START_TEST(changes_stay_during_a_backup)
{
    begin(1);
    produce_to(0, "/b", 1, 1);
    remove_namespace(0, "/b");
    store_hold_stubs(cluster.nodes[0].store);
    change(0, SUBSCRIPTION_RESET, "mail", 3);
    cause_pass(PER_PASS);
    ck_assert_uint_eq(stored_at(0, SUBSCRIPTIONS_NAMESPACE "mail"), 4);
    store_release_stubs(cluster.nodes[0].store);
    cause_pass(3 * PER_PASS);
    ck_assert_uint_eq(stored_at(0, SUBSCRIPTIONS_NAMESPACE "mail"), 1);
    keeper_cluster_close();
}
END_TEST

static void tune(const char *name, enum tuning_option option, uint32_t value)
{
    struct tuning tuning = {0};
    bool is_done = false;
    tuning_set(&tuning, option, value);
    const struct change_order order = {
        .kind = SUBSCRIPTION_TUNED, .name = bytes_of_text(name), .tuning = &tuning};
    groups_order_change(groups_at(0), &order, note_done, &is_done);
    cluster_settle(&cluster);
    ck_assert(is_done);
}

START_TEST(a_tuning_stays_until_the_next_one_or_a_deletion)
{
    begin(1);
    change(0, SUBSCRIPTION_CREATED, "gone", 1);
    tune("gone", TUNING_ATTEMPTS, 1);
    change(0, SUBSCRIPTION_DELETED, "gone", 1);
    tune("mail", TUNING_CONCURRENCY, 2);
    change(0, SUBSCRIPTION_RESET, "mail", 1);
    for (uint32_t i = 1; i <= MANY; i++) {
        tune("mail", TUNING_ATTEMPTS, i);
    }
    cause_pass(PER_PASS);
    ck_assert_uint_eq(stored_at(0, SUBSCRIPTIONS_NAMESPACE "mail"), 3);
    ck_assert_uint_eq(stored_at(0, SUBSCRIPTIONS_NAMESPACE "gone"), 1);

    struct group_row row = {0};
    cluster_node_close(&cluster, 0);
    keeper_node_open(0);
    ck_assert_int_eq(groups_look(groups_at(0), bytes_of_text("mail"), false, &row), 0);
    ck_assert_uint_eq(row.definition.concurrency, 2);
    ck_assert_uint_eq(row.definition.attempts, MANY);
    version_vector_deinit(&row.cursor);
    keeper_cluster_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/retention/superseded");
    suite_add(suite, only_the_last_reset_or_deletion_stays_and_a_restart_finds_it);
    suite_add(suite, a_reset_supersedes_nothing_until_every_member_holds_it);
    suite_add(suite, changes_stay_during_a_backup);
    suite_add(suite, a_tuning_stays_until_the_next_one_or_a_deletion);
    return check_main(suite);
}
