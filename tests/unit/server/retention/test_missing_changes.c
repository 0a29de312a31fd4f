// Changes of policies, tokens and subscriptions hold although a log lacks their events.

#include "proto/model/access/rights.h"
#include "server/cluster/cluster_state.h"
#include "server/durable/progress.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/retention/keeper_fixture.h"
#include "tests/unit/storage/old_chunk.h"

static const struct policy NO_LIMIT;

static struct cluster *driver_of(unsigned index)
{
    return cluster.nodes[index].service->cluster;
}

static struct retention_answer list_policies(unsigned index)
{
    return ask_retention(index, RETENTION_LIST, "", NO_LIMIT, false);
}

static struct retention_answer delete_policy(unsigned index, const char *glob)
{
    return ask_retention(index, RETENTION_DELETE, glob, NO_LIMIT, false);
}

static void restart_node(unsigned index)
{
    cluster_node_close(&cluster, index);
    keeper_node_open(index);
    cluster_pass_ms(&cluster, 10000);
}

static void set_full(unsigned index, bool is_full)
{
    disk_medium_set_free(cluster.nodes[index].log_medium, is_full ? 1 << 19 : 1 << 30);
    cluster_pass_ms(&cluster, 2000);
}

// --- Lost ranges ---------------------------------------------------------------------------------

// Damages the chunk with only this event at node 0, restarts the node, and gives the chunk up.
static void give_up_event(struct event_id id)
{
    const struct request lost = {.kind = REQUEST_CLUSTER,
                                 .cluster = {CLUSTER_LOST, id.actor, id.counter, id.counter}};
    cluster_lose_chunk(&cluster, 0, id);
    restart_node(0);
    ck_assert_uint_eq(ask(0, lost).error, 0);
    cluster_pass_ms(&cluster, 5000);
}

// The member must be linked for `cluster lost`, and cannot get the damaged chunk.
static void lose_newest_event(const char *space)
{
    const struct event_id id = remains_of(0, space).newest;
    produce_to(0, "/a", 1, 100);
    cluster_lose_chunk(&cluster, 0, id);
    restart_node(0);
    keeper_node_open(1);
    cluster_pass_ms(&cluster, 10000);
    const struct request lost = {.kind = REQUEST_CLUSTER,
                                 .cluster = {CLUSTER_LOST, id.actor, id.counter, id.counter}};
    ck_assert_uint_eq(ask(0, lost).error, 0);
    cluster_pass_ms(&cluster, 10000);
    ck_assert(cluster_is_equal(&cluster));
    cluster_part(&cluster, 0, 1, true);
    restart_node(0);
    restart_node(1);
}

// For all that the node knows, the damaged chunk has a policy of /c/** that skips leading dots.
START_TEST(a_node_that_may_lack_a_policy_does_not_choose_its_rule_for_dots)
{
    const struct policy limits = {.events = 2};
    keeper_cluster_open(1);
    set_policy(0, "/a/**", limits);
    const struct event_id id = remains_of(0, RETENTION_NAMESPACE).newest;
    produce_to(0, "/b", 1, 100);
    cluster_lose_chunk(&cluster, 0, id);
    restart_node(0);
    ck_assert_uint_eq(ask_retention(0, RETENTION_SET, "/c/**", limits, false).error, WIRE_BUSY);
    set_policy(0, "/a/**", limits); // the node remembers this one
    set_policy(0, "/b", limits);    // the rule makes no difference to it
    keeper_cluster_close();
}
END_TEST

START_TEST(a_lost_deletion_of_a_policy_holds_on_all_members)
{
    keeper_cluster_open(2);
    set_policy(0, "/a", (struct policy){.events = 2});
    cluster_pass_ms(&cluster, 1000);
    cluster_node_close(&cluster, 1);
    ck_assert_uint_eq(delete_policy(0, "/a").error, 0);
    lose_newest_event(RETENTION_NAMESPACE);
    uint64_t changes = count_of(0, RETENTION_NAMESPACE);
    ck_assert_uint_ge(changes, 2);
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_str_eq(list_policies(i).globs, "");
        ck_assert_uint_eq(count_of(i, "/a"), 100);
    }
    restart_node(0);
    ck_assert_uint_eq(count_of(0, RETENTION_NAMESPACE), changes);
    keeper_cluster_close();
}
END_TEST

static bool is_policy_paused(void)
{
    const struct bytes alarms = buffer_bytes(&cluster.nodes[0].service->node->cluster_alarms);
    return alarms.length > 0 && memmem(alarms.data, alarms.length, "policy_paused", 13);
}

START_TEST(a_change_that_is_lost_without_a_copy_pauses_older_policies)
{
    keeper_cluster_open(1);
    set_policy(0, "/a", (struct policy){.events = 2});
    ck_assert_uint_eq(delete_policy(0, "/a").error, 0);
    const struct event_id deletion = remains_of(0, RETENTION_NAMESPACE).newest;
    set_policy(0, "/b", (struct policy){.events = 1});
    produce_to(0, "/a", 1, 100);
    old_chunk_make(cluster.nodes[0].store, deletion);
    give_up_event(deletion);
    for (unsigned run = 0; run < 2; run++) {
        produce_to(0, "/b", 1, 10);
        cluster_pass_ms(&cluster, 2000);
        ck_assert_uint_eq(count_of(0, "/a"), 100);
        ck_assert_uint_eq(count_of(0, "/b"), 1);
        ck_assert(is_policy_paused());
        restart_node(0);
    }
    set_policy(0, "/a", (struct policy){.events = 2});
    cluster_pass_ms(&cluster, 2000);
    ck_assert_uint_eq(count_of(0, "/a"), 2);
    ck_assert(!is_policy_paused());
    keeper_cluster_close();
}
END_TEST

static void change_token(enum access_request_kind which)
{
    struct buffer rights = {0};
    struct request request = {.kind = REQUEST_ACCESS,
                              .access = {.which = which, .name = bytes_of_text("shop")}};
    if (which == ACCESS_ADD) {
        ck_assert_int_eq(rights_encode(&(struct rights){.is_admin = true}, &rights), 0);
        request.access.rights = buffer_bytes(&rights);
    }
    ck_assert_uint_eq(ask(0, request).error, 0);
    buffer_deinit(&rights);
}

START_TEST(a_lost_removal_of_a_token_holds_on_all_members)
{
    keeper_cluster_open(2);
    change_token(ACCESS_ADD);
    ck_assert_uint_eq(driver_of(1)->access.fold.count, 1);
    cluster_node_close(&cluster, 1);
    change_token(ACCESS_REMOVE);
    lose_newest_event(ACCESS_NAMESPACE);
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_uint_eq(driver_of(i)->access.fold.count, 0);
        ck_assert_uint_eq(count_of(i, ACCESS_NAMESPACE), 2);
    }
    keeper_cluster_close();
}
END_TEST

// Version 1.0.0 had copies of access events, but ignored them in a lost range.
START_TEST(an_upgrade_revives_no_token_that_was_given_up)
{
    keeper_cluster_open(1);
    change_token(ACCESS_ADD);
    if (_i == 1) {
        change_token(ACCESS_REMOVE);
    }
    const struct event_id id = remains_of(0, ACCESS_NAMESPACE).newest;
    produce_to(0, "/a", 1, 100);
    uint8_t key[SYSTEM_PREFIX_LENGTH + EVENT_ID_KEY_LENGTH];
    struct disk *log = cluster.nodes[0].store->log;
    struct disk_batch *batch = disk_batch_new(log);
    disk_batch_put(batch, LOG_META, old_chunk_key(META_SYSTEM, id, key), bytes_of_text("1"));
    ck_assert_int_eq(disk_write(log, batch), 0);
    disk_batch_free(batch);
    give_up_event(id);
    restart_node(0);
    ck_assert_uint_eq(driver_of(0)->access.fold.count, 0);
    keeper_cluster_close();
}
END_TEST

static void change_subscription_at(unsigned index, enum subscriptions_request_kind which,
                                   enum start_kind start)
{
    struct request request = {.kind = REQUEST_SUBSCRIPTIONS};
    request.subscriptions.which = which;
    request.subscriptions.name = bytes_of_text("s");
    request.subscriptions.start.kind = start;
    subscription_definition_init(&request.subscriptions.definition);
    ck_assert_uint_eq(ask(index, request).error, 0);
}

static void change_subscription(enum subscriptions_request_kind which, enum start_kind start)
{
    change_subscription_at(0, which, start);
}

START_TEST(a_lost_tuning_holds_on_all_members)
{
    struct request request = {
        .kind = REQUEST_SUBSCRIPTIONS,
        .subscriptions = {.which = SUBSCRIPTIONS_TUNE, .name = bytes_of_text("s")}};
    tuning_set(&request.subscriptions.tuning, TUNING_ATTEMPTS, 3);
    keeper_cluster_open(2);
    change_subscription(SUBSCRIPTIONS_CREATE, START_END);
    cluster_pass_ms(&cluster, 1000);
    cluster_node_close(&cluster, 1);
    cluster_pass_ms(&cluster, 10000);
    ck_assert_uint_eq(ask(0, request).error, 0);
    lose_newest_event(SUBSCRIPTIONS_NAMESPACE "s");
    for (unsigned i = 0; i < 2; i++) {
        struct progress progress;
        ck_assert_int_eq(
            groups_stored_progress(driver_of(i)->groups, bytes_of_text("s"), &progress), 0);
        ck_assert_uint_eq(progress.definition.attempts, 3);
        position_deinit(&progress.done);
    }
    keeper_cluster_close();
}
END_TEST

// The index chooses a deletion, a reset to the beginning, or a creation after a deletion.
START_TEST(a_lost_change_of_a_subscription_holds_on_all_members)
{
    keeper_cluster_open(2);
    produce_to(0, "/b", 1, 10);
    change_subscription(SUBSCRIPTIONS_CREATE, START_END);
    cluster_pass_ms(&cluster, 1000);
    cluster_node_close(&cluster, 1);
    cluster_pass_ms(&cluster, 10000);
    change_subscription(_i == 1 ? SUBSCRIPTIONS_RESET : SUBSCRIPTIONS_DELETE, START_BEGINNING);
    if (_i == 2) {
        change_subscription(SUBSCRIPTIONS_CREATE, START_BEGINNING);
    }
    lose_newest_event(SUBSCRIPTIONS_NAMESPACE "s");
    for (unsigned i = 0; i < 2; i++) {
        struct progress progress;
        int err = groups_stored_progress(driver_of(i)->groups, bytes_of_text("s"), &progress);
        ck_assert_int_eq(err, _i == 0 ? ERR_NOT_FOUND : 0);
        if (err == 0) {
            ck_assert(!version_vector_covers(&progress.done.vector, remains_of(i, "/b").oldest));
            position_deinit(&progress.done);
        }
    }
    keeper_cluster_close();
}
END_TEST

// The index chooses whether the policy or the subscription is lost.
START_TEST(a_lost_change_does_not_replace_the_later_one_of_an_absent_member)
{
    keeper_cluster_open(2);
    set_policy(0, "/a", (struct policy){.events = 2});
    change_subscription(SUBSCRIPTIONS_CREATE, START_END);
    const struct event_id id =
        remains_of(0, _i == 0 ? RETENTION_NAMESPACE : SUBSCRIPTIONS_NAMESPACE "s").newest;
    produce_to(0, "/b", 1, 10);
    cluster_pass_ms(&cluster, 1000);
    cluster_part(&cluster, 0, 1, true);
    cluster_pass_ms(&cluster, 10000);
    set_policy(1, "/a", (struct policy){.age_ms = YEAR_MS});
    change_subscription_at(1, SUBSCRIPTIONS_DELETE, START_END);
    produce_to(1, "/a", 1, 100);
    produce_to(0, "/b", 1, 1000); // so the next event of node 0 has the highest id
    give_up_event(id);
    cluster_pass_ms(&cluster, 60000);
    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 20000);
    for (unsigned i = 0; i < 2; i++) {
        struct progress progress;
        ck_assert_uint_eq(count_of(i, "/a"), 100);
        ck_assert_int_eq(
            groups_stored_progress(driver_of(i)->groups, bytes_of_text("s"), &progress),
            ERR_NOT_FOUND);
    }
    keeper_cluster_close();
}
END_TEST

START_TEST(a_lost_change_is_stored_again_also_after_a_restart)
{
    keeper_cluster_open(2);
    change_token(ACCESS_ADD);
    cluster_part(&cluster, 0, 1, true);
    change_token(ACCESS_REMOVE);
    const struct event_id id = remains_of(0, ACCESS_NAMESPACE).newest;
    produce_to(0, "/a", 1, 100);
    give_up_event(id);
    restart_node(0);
    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 20000);
    ck_assert_uint_eq(driver_of(1)->access.fold.count, 0);
    keeper_cluster_close();
}
END_TEST

// --- Full members --------------------------------------------------------------------------------

START_TEST(a_full_member_follows_a_raised_age_also_after_a_restart)
{
    keeper_cluster_open(2);
    set_policy(0, "/a", (struct policy){.age_ms = 20000});
    produce_to(0, "/a", 1, 100);
    cluster_pass_ms(&cluster, 1000);
    set_full(1, true);
    const struct policy year = {.age_ms = YEAR_MS};
    ck_assert_str_eq(ask_retention(0, RETENTION_SET, "/a", year, false).text, "");
    ck_assert_uint_eq(count_of(1, RETENTION_NAMESPACE), 1);
    cluster_pass_ms(&cluster, 30000);
    cluster_part(&cluster, 0, 1, true);
    restart_node(1);
    ck_assert_uint_eq(count_of(1, "/a"), 100);
    cluster_part(&cluster, 0, 1, false);
    set_full(1, false);
    cluster_pass_ms(&cluster, 10000);
    ck_assert(cluster_is_equal(&cluster));
    ck_assert_uint_eq(count_of(0, "/a"), 100);
    ck_assert_uint_eq(count_of(0, RETENTION_NAMESPACE), 2);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_full_member_learns_a_deletion_when_it_is_back)
{
    keeper_cluster_open(2);
    set_policy(0, "/a", (struct policy){.age_ms = 20000});
    produce_to(0, "/a", 1, 100);
    cluster_pass_ms(&cluster, 1000);
    set_full(1, true);
    cluster_node_close(&cluster, 1);
    ck_assert_ptr_nonnull(strstr(delete_policy(0, "/a").text, "has not reached actor"));
    cluster_pass_ms(&cluster, 30000);
    keeper_node_open(1);
    cluster_pass_ms(&cluster, 10000);
    ck_assert_uint_eq(count_of(1, "/a"), 100);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_full_member_removes_no_jobs_by_an_outdated_position)
{
    keeper_cluster_open(2);
    produce_to(0, "/a", 1, 100);
    change_subscription(SUBSCRIPTIONS_CREATE, START_END);
    cluster_pass_ms(&cluster, 1000);
    set_full(1, true);
    change_subscription(SUBSCRIPTIONS_RESET, START_BEGINNING);
    set_policy(0, "/a", (struct policy){.done_by = bytes_of_text("s")});
    cluster_pass_ms(&cluster, 10000);
    ck_assert_uint_eq(count_of(1, "/a"), 100);
    set_full(1, false);
    cluster_pass_ms(&cluster, 10000);
    ck_assert_uint_eq(count_of(0, "/a"), 100);
    change_subscription(SUBSCRIPTIONS_RESET, START_END);
    cluster_pass_ms(&cluster, 10000);
    ck_assert_uint_eq(count_of(1, "/a"), 0);
    keeper_cluster_close();
}
END_TEST

START_TEST(one_policy_frees_all_full_members)
{
    keeper_cluster_open(3);
    produce_to(0, "/a", 1, 100);
    cluster_pass_ms(&cluster, 1000);
    set_full(1, true);
    set_full(2, true);
    produce_to(0, "/b", 1, 1000); // the counters of the others stay behind
    set_full(0, true);
    set_policy(0, "/a", (struct policy){.events = 50});
    cluster_pass_ms(&cluster, 2000);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_uint_eq(count_of(i, "/a"), 50);
    }
    set_policy(1, "/a", (struct policy){.events = 10});
    cluster_pass_ms(&cluster, 2000);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_uint_eq(count_of(i, "/a"), 10);
    }
    keeper_cluster_close();
}
END_TEST

START_TEST(a_told_policy_after_a_seal_is_taken_back)
{
    keeper_cluster_open(3);
    set_full(0, true);
    set_full(1, true);
    set_policy(2, "/a", (struct policy){.events = 1});
    ck_assert_str_eq(list_policies(1).globs, "/a ");
    const struct request retire = {
        .kind = REQUEST_CLUSTER,
        .cluster = {CLUSTER_RETIRE, cluster.nodes[2].identity.actor, .is_forced = true}};
    cluster_node_close(&cluster, 2);
    set_full(0, false);
    set_full(1, false);
    ck_assert_uint_eq(ask(0, retire).error, 0);
    cluster_pass_ms(&cluster, 5000);
    restart_node(1);
    ck_assert_str_eq(list_policies(0).globs, "");
    ck_assert_str_eq(list_policies(1).globs, "");
    keeper_cluster_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("missing changes");
    suite_add(suite, a_node_that_may_lack_a_policy_does_not_choose_its_rule_for_dots);
    suite_add(suite, a_lost_deletion_of_a_policy_holds_on_all_members);
    suite_add(suite, a_change_that_is_lost_without_a_copy_pauses_older_policies);
    suite_add(suite, a_lost_removal_of_a_token_holds_on_all_members);
    suite_add_loop(suite, a_lost_change_of_a_subscription_holds_on_all_members, 0, 3);
    suite_add_loop(suite, an_upgrade_revives_no_token_that_was_given_up, 0, 2);
    suite_add_loop(suite, a_lost_change_does_not_replace_the_later_one_of_an_absent_member, 0, 2);
    suite_add(suite, a_lost_change_is_stored_again_also_after_a_restart);
    suite_add(suite, a_full_member_follows_a_raised_age_also_after_a_restart);
    suite_add(suite, a_full_member_learns_a_deletion_when_it_is_back);
    suite_add(suite, a_full_member_removes_no_jobs_by_an_outdated_position);
    suite_add(suite, one_policy_frees_all_full_members);
    suite_add(suite, a_told_policy_after_a_seal_is_taken_back);
    suite_add(suite, a_lost_tuning_holds_on_all_members);
    return check_main(suite);
}
