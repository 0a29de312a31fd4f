// Setting, listing and deleting policies, and dry runs.

#include <stdio.h>

#include "proto/model/cluster/member_event.h"
#include "proto/model/removal/removal.h"
#include "server/cluster/cluster.h"
#include "server/session/service_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/retention/keeper_fixture.h"

static const struct policy NO_LIMIT;

static struct retention_answer list(unsigned index)
{
    return ask_retention(index, RETENTION_LIST, "", NO_LIMIT, false);
}

static uint32_t delete_policy(unsigned index, const char *glob)
{
    return ask_retention(index, RETENTION_DELETE, glob, NO_LIMIT, false).error;
}

START_TEST(policies_reach_every_member_and_survive_a_restart)
{
    keeper_cluster_open(2);
    set_policy(0, "/b/**", (struct policy){.events = 5});
    set_policy(1, "/a/*", (struct policy){.last = 1});
    set_policy(1, "/c", (struct policy){.bytes = 1});
    ck_assert_str_eq(list(0).globs, "/a/* /b/** /c ");
    ck_assert_uint_eq(delete_policy(0, "/c"), 0);
    ck_assert_str_eq(list(1).globs, "/a/* /b/** ");
    ck_assert_uint_eq(delete_policy(1, "/c"), WIRE_NOT_FOUND);
    cluster_node_close(&cluster, 1);
    keeper_node_open(1);
    ck_assert_str_eq(list(1).globs, "/a/* /b/** ");
    keeper_cluster_close();
}
END_TEST

START_TEST(an_older_policy_that_arrives_late_does_not_undo_a_deletion)
{
    keeper_cluster_open(2);
    set_policy(0, "/a", (struct policy){.events = 5});
    cluster_part(&cluster, 0, 1, true);
    struct retention_answer answer =
        ask_retention(1, RETENTION_SET, "/a", (struct policy){.events = 6}, false);
    ck_assert_ptr_nonnull(strstr(answer.text, "has not reached actor"));
    produce_to(0, "/b", 1, 100); // raises its counter
    ck_assert_uint_eq(delete_policy(0, "/a"), 0);
    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 10000);
    ck_assert(cluster_is_equal(&cluster));
    ck_assert_str_eq(list(0).globs, "");
    ck_assert_str_eq(list(1).globs, "");
    keeper_cluster_close();
}
END_TEST

START_TEST(rm_repeats_a_forced_seal_once_if_a_member_may_lack_it)
{
    keeper_cluster_open(5);
    const struct request retire = {
        .kind = REQUEST_CLUSTER,
        .cluster = {CLUSTER_RETIRE, cluster.nodes[4].identity.actor, .is_forced = true}};
    cluster_node_close(&cluster, 3);
    cluster_node_close(&cluster, 4);
    ck_assert_uint_eq(ask(0, retire).error, 0);
    cluster_pass_ms(&cluster, 1000);
    uint64_t before = count_of(1, MEMBERS_NAMESPACE);
    remove_namespace(1, "/a");
    const struct event_id seal = remains_of(1, MEMBERS_NAMESPACE).newest;
    ck_assert_uint_eq(seal.actor, cluster.nodes[1].identity.actor);
    ck_assert_uint_lt(seal.counter, remains_of(1, REMOVALS_NAMESPACE).oldest.counter);

    remove_namespace(0, "/b");
    cluster_node_close(&cluster, 1);
    keeper_node_open(1);
    cluster_pass_ms(&cluster, 10000);
    remove_namespace(1, "/c");
    keeper_node_open(3);
    cluster_pass_ms(&cluster, 10000);
    remove_namespace(2, "/d");
    ck_assert_uint_eq(count_of(2, MEMBERS_NAMESPACE), before + 1);
    keeper_cluster_close();
}
END_TEST

START_TEST(wrong_and_surplus_policies_are_refused)
{
    const struct policy one = {.events = 1};
    keeper_cluster_open(1);
    ck_assert_uint_eq(ask_retention(0, RETENTION_SET, "/a", NO_LIMIT, false).error,
                      WIRE_INVALID_ARGUMENT);
    ck_assert_uint_eq(ask_retention(0, RETENTION_SET, "/$weir/**", one, false).error,
                      WIRE_INVALID_ARGUMENT);
    for (unsigned i = 0; i <= 64; i++) {
        char glob[16];
        snprintf(glob, sizeof glob, "/%u", i);
        ck_assert_uint_eq(ask_retention(0, RETENTION_SET, glob, one, false).error,
                          i < 64 ? 0 : WIRE_INVALID_ARGUMENT);
    }
    set_policy(0, "/7", (struct policy){.events = 2});
    keeper_cluster_close();
}
END_TEST

START_TEST(a_dry_run_counts_the_events_that_the_policy_then_takes)
{
    static const struct {
        struct policy limits;
        uint64_t going;
    } cases[] = {
        {{.events = 130}, 170},
        {{.bytes = 50 * KEPT_EVENT_BYTES}, 250},
        {{.age_ms = 5000}, 200},
        {{.last = 10}, 280},
        {{.age_ms = 5000, .events = 150}, 200},
        {{.events = 150, .last = 80}, 170},
    };
    keeper_cluster_open(1);
    produce_to(0, "/a", 1, 200);
    produce_to(0, "/z", 1, 30);
    cluster_pass_ms(&cluster, 10000);
    produce_to(0, "/b", 1, 100);
    struct removal_count count =
        ask_retention(0, RETENTION_SET, "/[ab]", cases[_i].limits, true).count;
    ck_assert_uint_eq(count.events, cases[_i].going);
    ck_assert_uint_eq(count.bytes, cases[_i].going * KEPT_EVENT_BYTES);
    ck_assert(!count.is_at_least);
    ck_assert_str_eq(list(0).globs, "");
    ck_assert_uint_eq(removals_of(0), 0);
    set_policy(0, "/[ab]", cases[_i].limits);
    ck_assert_uint_eq(count_of(0, "**"), 330 - cases[_i].going);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_member_that_was_away_does_not_enforce_a_deleted_policy)
{
    keeper_cluster_open(2);
    set_policy(0, "/a", (struct policy){.age_ms = 20000});
    produce_to(0, "/a", 1, 10);
    cluster_node_close(&cluster, 1);
    produce_to(0, "/b", 1, 20000);
    ck_assert_uint_eq(delete_policy(0, "/a"), 0);
    cluster_pass_ms(&cluster, 30000);
    cluster.nodes[0].next_read = instant_add(cluster.now, duration_ms(4000)); // delays the catch-up
    keeper_node_open(1);
    cluster_pass_ms(&cluster, 10000);
    ck_assert(cluster_is_equal(&cluster));
    ck_assert_uint_eq(count_of(0, "/a"), 10);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_damaged_deletion_does_not_bring_its_policy_back)
{
    keeper_cluster_open(2);
    set_policy(0, "/a", (struct policy){.age_ms = 20000});
    produce_to(0, "/a", 1, 50);
    cluster_pass_ms(&cluster, 15000);
    for (unsigned i = 0; i < 50; i++) {
        produce_to(0, "/a", 1, 1000); // the scan for expired events ends among these
    }
    ck_assert_uint_eq(delete_policy(0, "/a"), 0);
    const struct event_id deletion = remains_of(1, RETENTION_NAMESPACE).newest;
    set_policy(0, "/b", (struct policy){.age_ms = 10000});
    cluster_part(&cluster, 0, 1, true);
    cluster_lose_chunk(&cluster, 1, deletion);
    cluster_node_close(&cluster, 1);
    keeper_node_open(1);
    cluster_pass_ms(&cluster, 10000);
    ck_assert_uint_eq(removals_of(1), 0);

    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 10000);
    ck_assert_str_eq(list(1).globs, "/b ");
    cluster_part(&cluster, 0, 1, true);
    produce_to(1, "/b", 1, 100);
    cluster_pass_ms(&cluster, 15000);
    ck_assert_uint_eq(count_of(1, "/a"), 50050);
    ck_assert_uint_eq(count_of(1, "/b"), 0);
    keeper_cluster_close();
}
END_TEST

// A read finds out only at the end of a step that a chunk is missing, and then drops that step.
START_TEST(a_missing_chunk_does_not_hide_events_from_a_removal)
{
    keeper_cluster_open(2);
    produce_to(0, "/a", 1, 3);
    produce_to(1, "/b", 1, 1);
    cluster_pass_ms(&cluster, 1000);
    const struct event_id missing = remains_of(0, "/b").newest;
    remove_namespace(0, "/c"); // the search for parked copies passes the chunk while it is there
    cluster_part(&cluster, 0, 1, true);
    cluster_lose_chunk(&cluster, 0, missing);
    const struct request request = {.kind = REQUEST_REMOVE, .remove.name = bytes_of_text("/a")};
    const struct retention_answer answer = ask(0, request);
    ck_assert_msg(answer.error == 0, "%s", answer.text);
    ck_assert(answer.count.is_at_least);

    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 10000);
    ck_assert_uint_eq(count_of(0, "/a"), 0);
    ck_assert_uint_eq(count_of(1, "/a"), 0);
    keeper_cluster_close();
}
END_TEST

static uint32_t ask_about(unsigned index, enum subscriptions_request_kind which, const char *name)
{
    struct request request = {.kind = REQUEST_SUBSCRIPTIONS};
    request.subscriptions.which = which;
    request.subscriptions.name = bytes_of_text(name);
    request.subscriptions.start.kind = START_END;
    subscription_definition_init(&request.subscriptions.definition);
    return ask(index, request).error;
}

// Node 1 gets the last events of node 2, and is away when node 0 retires that one.
START_TEST(changes_after_a_seal_are_taken_back)
{
    keeper_cluster_open(3);
    set_policy(0, "/deleted", (struct policy){.events = 1});
    set_policy(0, "/deleted", (struct policy){.events = 1000});
    ck_assert_uint_eq(ask_about(0, SUBSCRIPTIONS_CREATE, "deleted"), 0);
    produce_to(0, "/deleted", 1, 100);
    cluster_pass_ms(&cluster, 1000);
    cluster_part(&cluster, 0, 1, true);
    cluster_part(&cluster, 0, 2, true);
    cluster_pass_ms(&cluster, 3000);
    ck_assert_uint_eq(delete_policy(2, "/deleted"), 0);
    set_policy(2, "/new", (struct policy){.events = 1});
    ck_assert_uint_eq(ask_about(2, SUBSCRIPTIONS_DELETE, "deleted"), 0);
    ck_assert_uint_eq(ask_about(2, SUBSCRIPTIONS_CREATE, "new"), 0);
    cluster_pass_ms(&cluster, 1000);
    ck_assert_str_eq(list(1).globs, "/new ");
    const struct request retire = {
        .kind = REQUEST_CLUSTER,
        .cluster = {CLUSTER_RETIRE, cluster.nodes[2].identity.actor, .is_forced = true}};
    cluster_node_close(&cluster, 2);
    ck_assert_uint_eq(ask(0, retire).error, 0);

    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 5000);
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_str_eq(list(i).globs, "/deleted ");
        ck_assert_uint_eq(ask_about(i, SUBSCRIPTIONS_SHOW, "deleted"), 0);
        ck_assert_uint_eq(ask_about(i, SUBSCRIPTIONS_SHOW, "new"), WIRE_NOT_FOUND);
    }
    ck_assert_uint_eq(count_of(1, "/deleted"), 100);
    cluster_part(&cluster, 0, 1, true);
    produce_to(1, "/deleted", 1, 2000);
    cluster_pass_ms(&cluster, 5000);
    ck_assert_uint_lt(count_of(1, "/deleted"), 1100);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_full_node_frees_itself_at_once)
{
    keeper_cluster_open(2);
    produce_to(1, "/a", 1, 100);
    disk_medium_set_free(cluster.nodes[1].log_medium, 1 << 19);
    cluster_pass_ms(&cluster, 2000);
    produce_to(0, "/a", 1, 100);
    ck_assert_uint_eq(count_of(1, "/a"), 100);
    set_policy(1, "**", (struct policy){.events = 10});
    ck_assert_uint_le(count_of(1, "/a"), 10);
    keeper_cluster_close();
}
END_TEST

// A node that started alone spares its new events until another member has stored one of them.
START_TEST(a_removal_names_a_member_that_still_spares_its_events)
{
    const struct request removal = {.kind = REQUEST_REMOVE, .remove.name = bytes_of_text("/a")};
    keeper_cluster_open(2);
    disk_medium_set_free(cluster.nodes[1].log_medium, 1 << 19);
    cluster_node_close(&cluster, 0);
    cluster_part(&cluster, 0, 1, true);
    keeper_node_open(0);
    cluster_pass_ms(&cluster, 20000);
    produce_to(0, "/a", 1, 10);
    cluster_part(&cluster, 0, 1, false);
    cluster_pass_ms(&cluster, 10000);

    struct retention_answer answer = ask(1, removal);
    ck_assert_uint_eq(answer.error, 0);
    ck_assert_uint_eq(count_of(0, "/a"), 10);
    ck_assert_uint_eq(answer.unreached, 1);

    disk_medium_set_free(cluster.nodes[1].log_medium, 1 << 30);
    cluster_pass_ms(&cluster, 10000);
    ck_assert_uint_eq(count_of(0, "/a"), 0);
    ck_assert_uint_eq(ask(1, removal).unreached, 0);
    keeper_cluster_close();
}
END_TEST

static struct session *begin_removal(const char *name)
{
    struct cluster_node *node = &cluster.nodes[0];
    const struct request request = {
        .kind = REQUEST_REMOVE, .id = 1, .remove.name = bytes_of_text(name)};
    struct session *session;
    ck_assert_int_eq(session_open(node->service, node, &session), 0);
    session_set_administrator(session);
    ck_assert_int_eq(session_submit(session, &request, cluster.now), 0);
    node->is_woken = true;
    cluster_pass_ms(&cluster, 300);
    return session;
}

// Returns how many members the answer names.
static size_t end_removal(struct session *session)
{
    struct session_item item;
    ck_assert(session_take(session, &item) && item.head.kind == REPLY_REMOVED);
    size_t count = item.head.removed.unreached.length / sizeof(uint16_t);
    block_unref(item.block);
    session_close(session);
    return count;
}

static void wake_nobody(void *context)
{
}

// Lets the full node 1 store the strand of node 0 up to this event.
static void copy_up_to(struct event_id last)
{
    struct cluster_node *to = &cluster.nodes[1];
    struct store_port *ports[2];
    struct read read;
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_int_eq(store_port_open(cluster.nodes[i].store, wake_nobody, NULL, &ports[i]), 0);
    }
    read_init(&read, READ_STRAND);
    read.strand.position.actor = last.actor;
    read.strand.position.counter = cluster_held(&cluster, 1, last.actor);
    ck_assert_int_eq(version_vector_set(&read.upper, last.actor, last.counter), 0);
    store_read(ports[0], &read);
    cluster_pass_ms(&cluster, 10);
    store_port_refresh(ports[0]);
    ck_assert(store_port_take_read(ports[0]) == &read && read.block);
    struct append append = {
        .kind = APPEND_CHUNKS, .bytes = block_bytes(read.block), .removals = &read.strand.removals};
    store_append(ports[1], &append);
    store_port_flush(ports[1]);
    disk_medium_set_free(to->log_medium, 1 << 30);
    ck_assert(store_step_commit(to->store, cluster.wall_ms));
    disk_medium_set_free(to->log_medium, 1 << 19);
    store_port_refresh(ports[1]);
    ck_assert(store_port_take_append(ports[1]) == &append && append.result == 0);
    read_deinit(&read);
    store_port_close(ports[0]);
    store_port_close(ports[1]);
}

// Node 1 gets the first removal after the second has replaced it, or before if the index is 1.
// Node 2 gets neither, so both requests wait.
START_TEST(a_removal_names_a_member_that_has_only_its_hole)
{
    bool is_early = _i == 1;
    keeper_cluster_open(3);
    produce_to(0, "/a", 1, 10);
    uint16_t actor = remains_of(0, "/a").newest.actor;
    disk_medium_set_free(cluster.nodes[1].log_medium, 1 << 19);
    disk_medium_set_free(cluster.nodes[2].log_medium, 1 << 19);
    cluster_pass_ms(&cluster, 2000);
    struct session *first = begin_removal("/a");
    const struct event_id id = {.counter = cluster_held(&cluster, 0, actor), .actor = actor};
    if (is_early) {
        copy_up_to(id);
        cluster_pass_ms(&cluster, 300);
    }
    struct session *second = begin_removal("/a");
    if (!is_early) {
        copy_up_to(id);
    }
    cluster_pass_ms(&cluster, 3000);
    ck_assert_uint_eq(cluster_held(&cluster, 1, actor), id.counter);
    ck_assert_uint_eq(count_of(1, "/a"), is_early ? 0 : 10);
    ck_assert_uint_eq(end_removal(first), is_early ? 1 : 2);
    ck_assert_uint_eq(end_removal(second), 2);
    keeper_cluster_close();
}
END_TEST

// Subscriptions and elections wait until the driver has seen all system events.
START_TEST(removals_do_not_make_the_driver_wait_for_the_readers)
{
    keeper_cluster_open(1);
    produce_to(0, "/a", 1, 1);
    struct event_id last = remains_of(0, "/a").newest;
    cluster.sweeps = false;
    cluster.nodes[0].next_read = INSTANT_NEVER;
    cluster_remove(&cluster, 0, last.actor, last.counter, last.counter + 100);
    produce_to(0, "/a", 1, 1);
    ck_assert(cluster_has_all_news(cluster.nodes[0].service->cluster));
    cluster.nodes[0].next_read = cluster.now;
    keeper_cluster_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("policies");
    suite_add(suite, policies_reach_every_member_and_survive_a_restart);
    suite_add(suite, an_older_policy_that_arrives_late_does_not_undo_a_deletion);
    suite_add(suite, rm_repeats_a_forced_seal_once_if_a_member_may_lack_it);
    suite_add(suite, wrong_and_surplus_policies_are_refused);
    suite_add_loop(suite, a_dry_run_counts_the_events_that_the_policy_then_takes, 0, 6);
    suite_add(suite, a_member_that_was_away_does_not_enforce_a_deleted_policy);
    suite_add(suite, a_damaged_deletion_does_not_bring_its_policy_back);
    suite_add(suite, a_missing_chunk_does_not_hide_events_from_a_removal);
    suite_add(suite, changes_after_a_seal_are_taken_back);
    suite_add(suite, a_full_node_frees_itself_at_once);
    suite_add(suite, a_removal_names_a_member_that_still_spares_its_events);
    suite_add_loop(suite, a_removal_names_a_member_that_has_only_its_hole, 0, 2);
    suite_add(suite, removals_do_not_make_the_driver_wait_for_the_readers);
    return check_main(suite);
}
