// MQTT's folders keep the last event of each name, and no older one comes back.

#include <stdio.h>

#include "proto/model/events/namespace.h"
#include "proto/model/removal/removal.h"
#include "server/cluster/cluster_state.h"
#include "storage/mqtt_use.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/retention/keeper_fixture.h"

#define COPY RETAINED_PREFIX "a/b"
#define COPIES RETAINED_PREFIX "**"
#define RECORDS SESSIONS_PREFIX "**"

enum { TTL_MS = 60000, SETTLE_MS = 3000 };

static struct buffer events;
static uint32_t events_count;

static void add(const char *name, const char *data, uint64_t ttl_ms)
{
    const struct attribute retain = {bytes_of_text("mqtt-retain"), bytes_of_text("1"), true};
    struct buffer attributes = {0};
    ck_assert_int_eq(attributes_append_ttl(&attributes, &retain, 1, (struct event_id){0}, ttl_ms),
                     0);
    ck_assert_int_eq(
        event_append(&events, bytes_of_text(name), bytes_of_text(data), buffer_bytes(&attributes)),
        0);
    events_count++;
    buffer_deinit(&attributes);
}

// Produces the added events as MQTT does, and returns the first id. No keeper has a round
// meanwhile.
static struct event_id submit(unsigned index)
{
    struct cluster_node *node = &cluster.nodes[index];
    const struct request request = {
        .kind = REQUEST_PRODUCE,
        .id = 1,
        .produce = {.events = buffer_bytes(&events), .events_count = events_count, .replicas = 1}};
    struct session *session;
    struct session_item item;
    ck_assert_int_eq(session_open(node->service, node, &session), 0);
    session_set_protocol(session, PROTOCOL_MQTT);
    ck_assert_int_eq(session_submit(session, &request, cluster.now), 0);
    node->is_woken = true;
    cluster_settle(&cluster);
    ck_assert(session_take(session, &item));
    ck_assert_uint_eq(item.head.kind, REPLY_PRODUCED);
    session_close(session);
    buffer_deinit(&events);
    events_count = 0;
    return item.head.produced.first;
}

// Returns the id of the original.
static struct event_id retain(unsigned index, const char *topic, const char *data, uint64_t ttl_ms)
{
    char name[100];
    snprintf(name, sizeof name, RETAINED_PREFIX "%s", topic);
    add(name + strlen(RETAINED_PREFIX) - 1, data, 0);
    add(name, data, ttl_ms);
    return submit(index);
}

static void check_value(unsigned index, const char *name, struct event_id original)
{
    const struct remains remains = remains_of(index, name);
    ck_assert_uint_eq(remains.count, 1);
    ck_assert_uint_eq(remains.newest.counter, original.counter + 1);
    ck_assert_uint_eq(remains.newest.actor, original.actor);
}

static void restart(unsigned index)
{
    cluster_node_close(&cluster, index);
    keeper_node_open(index);
}

// --- Keeping -------------------------------------------------------------------------------------

START_TEST(a_node_without_mqtt_writes_nothing_for_it)
{
    keeper_cluster_open(1);
    produce_to(0, "/a/b", 1, 3);
    cluster_pass_ms(&cluster, SETTLE_MS);
    ck_assert_uint_eq(removals_of(0), 0);
    remove_namespace(0, "/a/b");
    ck_assert_uint_eq(removals_of(0), 1);
    ck_assert(!store_has_mqtt(cluster.nodes[0].store));
    keeper_cluster_close();
}
END_TEST

START_TEST(each_name_keeps_its_last_event_also_after_a_restart)
{
    enum { NAMES = 300 };
    keeper_cluster_open(1);
    for (int restarts = 0; restarts < 2; restarts++) {
        for (unsigned i = 0; i < 3 * NAMES; i++) {
            char name[64];
            snprintf(name, sizeof name, "%s%u/1", i % 2 ? RETAINED_PREFIX : SESSIONS_PREFIX,
                     i % NAMES);
            add(name, "x", 0);
        }
        submit(0);
        retain(0, "a/b", "old", 0);
        const struct event_id last = retain(0, "a/b", "new", 0);
        if (restarts > 0) {
            restart(0);
        }
        cluster_pass_ms(&cluster, SETTLE_MS);
        check_value(0, COPY, last);
        ck_assert_uint_eq(count_of(0, RETAINED_PREFIX "*/1"), NAMES / 2);
        ck_assert_uint_eq(count_of(0, RECORDS), NAMES / 2);
    }
    struct store_status status;
    store_status(cluster.nodes[0].store, &status);
    ck_assert_uint_eq(status.user_events, 4);
    ck_assert_uint_le(count_of(0, REMOVALS_NAMESPACE), NAMES + 1);
    ck_assert_str_eq(ask_retention(0, RETENTION_LIST, "", (struct policy){0}, false).globs, "");
    keeper_cluster_close();
}
END_TEST

START_TEST(no_policy_and_no_client_removes_from_the_folders)
{
    keeper_cluster_open(1);
    const struct event_id value = retain(0, "a/b", "x", 0);
    add(SESSIONS_PREFIX "k/1", "x", 0);
    const struct event_id record = submit(0);
    produce_to(0, "/a/b", 1, 3);
    set_policy(0, "**", (struct policy){.age_ms = 1000, .events = 1, .last = 1});
    ck_assert_uint_ne(
        ask_retention(0, RETENTION_SET, COPIES, (struct policy){.events = 1}, false).error, 0);
    ck_assert_uint_ne(
        ask(0, (struct request){.kind = REQUEST_REMOVE, .remove.event = record}).error, 0);
    ck_assert_uint_ne(
        ask(0, (struct request){.kind = REQUEST_REMOVE, .remove.name = bytes_of_text(COPY)}).error,
        0);
    skip_ms(TTL_MS);
    cluster_pass_ms(&cluster, SETTLE_MS);
    ck_assert_uint_eq(count_of(0, "/a/b"), 0);
    check_value(0, COPY, value);
    ck_assert_uint_eq(count_of(0, RECORDS), 1);
    keeper_cluster_close();
}
END_TEST

START_TEST(both_sides_of_a_cut_trim_and_then_agree_on_the_newest)
{
    keeper_cluster_open(2);
    cluster_part(&cluster, 0, 1, true);
    struct event_id last[2];
    for (unsigned i = 0; i < 4; i++) {
        last[i % 2] = retain(i % 2, "a/b", "x", 0);
    }
    cluster_pass_ms(&cluster, 4 * SETTLE_MS);
    check_value(0, COPY, last[0]);
    check_value(1, COPY, last[1]);
    cluster_part(&cluster, 0, 1, false);
    for (unsigned i = 0; i < 150; i++) {
        cluster_pass_ms(&cluster, 100);
        ck_assert(count_of(0, COPY) > 0 && count_of(1, COPY) > 0);
    }
    const struct event_id newest = last[event_id_compare(last[0], last[1]) < 0];
    check_value(0, COPY, newest);
    check_value(1, COPY, newest);
    keeper_cluster_close();
}
END_TEST

// Another node's removal could reach a third before the value does.
START_TEST(only_the_writer_of_the_newest_value_trims)
{
    keeper_cluster_open(2);
    retain(0, "a/b", "old", 0);
    const struct event_id newest = retain(1, "a/b", "new", 0);
    cluster_node_close(&cluster, 1);
    cluster_pass_ms(&cluster, 4 * SETTLE_MS);
    ck_assert_uint_eq(count_of(0, COPY), 2);
    keeper_node_open(1);
    cluster_pass_ms(&cluster, 4 * SETTLE_MS);
    check_value(0, COPY, newest);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_cleared_value_waits_for_a_member_that_has_an_older_one)
{
    keeper_cluster_open(3);
    cluster_part(&cluster, 0, 2, true);
    cluster_part(&cluster, 1, 2, true);
    retain(2, "a/b", "old", 0);
    cluster_pass_ms(&cluster, SETTLE_MS);
    retain(0, "a/c", "x", 0);
    const struct event_id cleared = retain(0, "a/b", "", 1000);
    cluster_pass_ms(&cluster, 10 * SETTLE_MS);
    check_value(0, COPY, cleared);
    cluster_part(&cluster, 0, 2, false);
    cluster_part(&cluster, 1, 2, false);
    cluster_pass_ms(&cluster, 10 * SETTLE_MS);
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_uint_eq(count_of(i, COPY), 0);
    }
    keeper_cluster_close();
}
END_TEST

// Node 1 gets the last values of node 2, and is away when node 0 retires that one.
START_TEST(a_value_that_is_stored_again_replaces_only_an_older_one)
{
    keeper_cluster_open(3);
    retain(0, "a/c", "old", 0);
    cluster_part(&cluster, 0, 1, true);
    cluster_part(&cluster, 0, 2, true);
    retain(2, "a/.b", "old", 0);
    const struct event_id rescued = retain(2, "a/c", "new", 0);
    cluster_pass_ms(&cluster, SETTLE_MS);
    const struct request retire = {
        .kind = REQUEST_CLUSTER,
        .cluster = {CLUSTER_RETIRE, cluster.nodes[2].identity.actor, .is_forced = true}};
    cluster_node_close(&cluster, 2);
    cluster_node_close(&cluster, 1);
    cluster_pass_ms(&cluster, 60000);
    ck_assert_uint_eq(ask(0, retire).error, 0);
    produce_to(0, "/x", 1, 100);
    const struct event_id newer = retain(0, "a/.b", "new", 0);
    ck_assert_int_gt(event_id_compare(newer, rescued), 0);
    cluster_part(&cluster, 0, 1, false);
    keeper_node_open(1);
    cluster_pass_ms(&cluster, 60000);
    restart(1); // drops the originals
    cluster_pass_ms(&cluster, SETTLE_MS);
    for (unsigned i = 0; i < 2; i++) {
        ck_assert_uint_eq(count_of(i, "/a/.b"), 2);
        check_value(i, RETAINED_PREFIX "a/.b", newer);
        const struct event_id again = remains_of(i, "/a/c").newest;
        ck_assert_uint_eq(again.actor, cluster.nodes[1].identity.actor);
        check_value(i, RETAINED_PREFIX "a/c", again);
    }
    keeper_cluster_close();
}
END_TEST

// Only node 1 has the value "old" of "a/b". It is away when node 0 retires the writer.
static void hide_value_at_node_1(void)
{
    keeper_cluster_open(3);
    cluster_part(&cluster, 0, 1, true);
    cluster_part(&cluster, 0, 2, true);
    retain(2, "a/b", "old", 0);
    cluster_pass_ms(&cluster, SETTLE_MS);
    const struct request retire = {
        .kind = REQUEST_CLUSTER,
        .cluster = {CLUSTER_RETIRE, cluster.nodes[2].identity.actor, .is_forced = true}};
    cluster_node_close(&cluster, 2);
    cluster_node_close(&cluster, 1);
    cluster_pass_ms(&cluster, 60000);
    ck_assert_uint_eq(ask(0, retire).error, 0);
    cluster_part(&cluster, 0, 1, false);
}

// The clearing expires as soon as node 1 has it, which is before that node stores the value again.
START_TEST(a_value_after_a_seal_stays_cleared_when_the_clearing_expires)
{
    hide_value_at_node_1();
    retain(0, "a/b", "", 1000);
    cluster_pass_ms(&cluster, SETTLE_MS);
    keeper_node_open(1);
    cluster_pass_ms(&cluster, 60000);
    ck_assert_uint_eq(count_of(0, "/a/b"), 2);
    ck_assert_uint_eq(count_of(0, COPY) + count_of(0, REMOVALS_NAMESPACE), 0);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_value_that_is_set_during_the_search_for_newer_ones_stays)
{
    hide_value_at_node_1();
    keeper_node_open(1);
    struct cluster_node *holder = &cluster.nodes[1];
    holder->read_ms = 100;
    for (unsigned i = 0; !holder->service->cluster->reissue.is_looking; i++) {
        ck_assert_uint_lt(i, 6000);
        cluster_pass_ms(&cluster, 10);
    }
    const struct event_id newer = retain(1, "a/b", "new", 0);
    ck_assert(holder->service->cluster->reissue.is_looking);
    holder->read_ms = 0;
    cluster_pass_ms(&cluster, 60000);
    ck_assert_uint_eq(count_of(0, "/a/b"), 2);
    check_value(0, COPY, newer);
    keeper_cluster_close();
}
END_TEST

START_TEST(an_expiry_takes_older_events_that_nobody_has_trimmed)
{
    keeper_cluster_open(3);
    add(SESSIONS_PREFIX "k/1", "old", 0);
    add(SESSIONS_PREFIX "k/1", "new", 5000);
    submit(2);
    cluster_node_close(&cluster, 2);
    cluster_pass_ms(&cluster, 10 * SETTLE_MS);
    ck_assert_uint_eq(count_of(0, RECORDS), 0);
    keeper_cluster_close();
}
END_TEST

START_TEST(the_removals_of_ended_names_go_too)
{
    enum { NAMES = 700 };
    keeper_cluster_open(2);
    for (unsigned i = 0; i < 2 * NAMES; i++) {
        char name[64];
        snprintf(name, sizeof name, "%s%u/1", i % 2 ? RETAINED_PREFIX : SESSIONS_PREFIX, i % NAMES);
        add(name, "", 2 * SETTLE_MS);
    }
    submit(0);
    retain(0, "a/b", "old", 0);
    const struct event_id value = retain(0, "a/b", "new", 0);
    cluster_pass_ms(&cluster, SETTLE_MS);
    ck_assert_uint_eq(count_of(1, REMOVALS_NAMESPACE), NAMES + 1);
    cluster_pass_ms(&cluster, 40000);
    restart(1);
    for (unsigned i = 0; i < 2; i++) {
        struct store_status status;
        store_status(cluster.nodes[i].store, &status);
        ck_assert_uint_eq(status.user_events, 2);
        ck_assert_uint_eq(count_of(i, RECORDS), 0);
        check_value(i, COPIES, value);
        ck_assert_uint_eq(count_of(i, REMOVALS_NAMESPACE), 1);
    }
    keeper_cluster_close();
}
END_TEST

// --- Erasing -------------------------------------------------------------------------------------

START_TEST(an_event_takes_its_copy_and_older_values_but_no_newer_one)
{
    keeper_cluster_open(2);
    const struct event_id other = retain(0, "a/c", "x", 0);
    retain(1, "a/b", "old", 0);
    remove_event(0, retain(0, "a/b", "new", 0));
    ck_assert_uint_eq(count_of(0, COPY) + count_of(1, COPY), 0);
    const struct event_id older = retain(0, "a/b", "older", 0);
    const struct event_id newer = retain(0, "a/b", "newer", 0);
    remove_event(1, older);
    check_value(0, COPY, newer);
    check_value(0, RETAINED_PREFIX "a/c", other);
    keeper_cluster_close();
}
END_TEST

// The event is followed by nothing, by an ordinary event, or by a message with a copy.
START_TEST(an_event_that_only_claims_to_be_retained_takes_no_value)
{
    keeper_cluster_open(2);
    for (unsigned follower = 0; follower < 3; follower++) {
        const struct event_id value = retain(1, "a/b", "real", 0);
        add("/a/b", "claimed", 0);
        if (follower > 0) {
            add("/a/c", "next", 0);
        }
        if (follower > 1) {
            add(RETAINED_PREFIX "a/c", "next", 0);
        }
        remove_event(follower % 2, submit(0));
        cluster_pass_ms(&cluster, 3 * SETTLE_MS);
        check_value(0, COPY, value);
        check_value(1, COPY, value);
    }
    keeper_cluster_close();
}
END_TEST

START_TEST(an_event_whose_copy_was_trimmed_leaves_the_newer_value)
{
    keeper_cluster_open(2);
    const struct event_id older = retain(0, "a/b", "older", 0);
    const struct event_id newer = retain(1, "a/b", "newer", 0);
    cluster_pass_ms(&cluster, 3 * SETTLE_MS);
    check_value(0, COPY, newer);
    remove_event(0, older);
    ck_assert_uint_eq(count_of(1, "/a/b"), 1);
    check_value(1, COPY, newer);
    remove_event(0, newer);
    ck_assert_uint_eq(count_of(0, COPY) + count_of(1, COPY), 0);
    keeper_cluster_close();
}
END_TEST

static void remove_with(struct request_remove remove)
{
    ck_assert_uint_eq(ask(0, (struct request){.kind = REQUEST_REMOVE, .remove = remove}).error, 0);
}

START_TEST(a_namespace_or_tree_takes_copies_whose_originals_are_gone)
{
    keeper_cluster_open(1);
    const char *const topics[] = {"a/b", "t", "t/u", "t/.v/w"};
    for (size_t i = 0; i < sizeof topics / sizeof *topics; i++) {
        char name[64];
        snprintf(name, sizeof name, RETAINED_PREFIX "%s", topics[i]);
        add(name, "x", 0);
    }
    submit(0);
    const struct event_id other = retain(0, "tt", "x", 0);
    restart(0);
    cluster_pass_ms(&cluster, SETTLE_MS);
    remove_namespace(0, "/a/b");
    remove_with((struct request_remove){.name = bytes_of_text("/t"), .is_tree = true});
    ck_assert_uint_eq(count_of(0, RETAINED_PREFIX "t/.v/w"), 0);
    check_value(0, COPIES, other);
    keeper_cluster_close();
}
END_TEST

START_TEST(a_bound_takes_a_copy_only_with_its_original)
{
    keeper_cluster_open(1);
    struct event_id value = retain(0, "a/b", "x", 0);
    const struct bytes name = bytes_of_text("/a/b");
    const uint64_t time_ms = cluster.wall_ms + (uint64_t)cluster.nodes[0].clock_ahead_ms;
    remove_with((struct request_remove){.name = name, .before_id = value});
    remove_with((struct request_remove){.name = name, .before_time_ms = time_ms});
    check_value(0, COPY, value);
    cluster_pass_ms(&cluster, 10);
    remove_with((struct request_remove){.name = name, .before_time_ms = time_ms + 1});
    ck_assert_uint_eq(count_of(0, COPY), 0);
    value = retain(0, "a/b", "x", 0);
    value.counter++;
    remove_with((struct request_remove){.name = name, .before_id = value});
    ck_assert_uint_eq(count_of(0, COPY), 0);
    keeper_cluster_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("mqtt_folders");
    suite_add(suite, a_node_without_mqtt_writes_nothing_for_it);
    suite_add(suite, each_name_keeps_its_last_event_also_after_a_restart);
    suite_add(suite, no_policy_and_no_client_removes_from_the_folders);
    suite_add(suite, both_sides_of_a_cut_trim_and_then_agree_on_the_newest);
    suite_add(suite, only_the_writer_of_the_newest_value_trims);
    suite_add(suite, a_cleared_value_waits_for_a_member_that_has_an_older_one);
    suite_add(suite, a_value_that_is_stored_again_replaces_only_an_older_one);
    suite_add(suite, a_value_after_a_seal_stays_cleared_when_the_clearing_expires);
    suite_add(suite, a_value_that_is_set_during_the_search_for_newer_ones_stays);
    suite_add(suite, an_expiry_takes_older_events_that_nobody_has_trimmed);
    suite_add(suite, the_removals_of_ended_names_go_too);
    suite_add(suite, an_event_takes_its_copy_and_older_values_but_no_newer_one);
    suite_add(suite, an_event_that_only_claims_to_be_retained_takes_no_value);
    suite_add(suite, an_event_whose_copy_was_trimmed_leaves_the_newer_value);
    suite_add(suite, a_namespace_or_tree_takes_copies_whose_originals_are_gone);
    suite_add(suite, a_bound_takes_a_copy_only_with_its_original);
    return check_main(suite);
}
