// When nodes fetch an issuer's keys, which set they use, and when they store it.

#include "server/cluster/access_change.h"
#include "server/turn.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/cluster/login_fixture.h"

static struct login_request request_for(enum access_request_kind which, const char *name,
                                        const char *issuer)
{
    static struct login_terms terms;
    terms =
        (struct login_terms){.issuer = bytes_of_text(issuer), .audience = bytes_of_text("weir")};
    return (struct login_request){which, name, .terms = &terms};
}

static const struct cluster_access *access_of(unsigned index)
{
    const struct service *service = cluster.nodes[index].service;
    return service->cluster ? &service->cluster->access : service->access_reader;
}

static struct access_event company(unsigned index)
{
    struct access_event source;
    uint32_t next = 0;
    ck_assert(
        access_fold_next_named(&access_of(index)->fold, bytes_of_text("company"), &next, &source));
    return source;
}

static bool is_stored(unsigned index, const char *key_id)
{
    const struct access_event source = company(index);
    struct login_terms terms;
    struct event_id id;
    ck_assert_int_eq(access_terms_of(source.rights, &terms), 0);
    const struct uuid keys_id = access_keys_id(&source.about, &terms);
    return bytes_equal(access_stored_keys(&access_of(index)->fold, &keys_id, &id),
                       keys_named(key_id));
}

static bool is_in_use(unsigned index, const char *key_id)
{
    const struct access_event source = company(index);
    struct login_terms terms;
    ck_assert_int_eq(access_terms_of(source.rights, &terms), 0);
    return bytes_equal(fetched_keys_in_use(cluster.nodes[index].node, &access_of(index)->fold,
                                           &source.about, &terms),
                       keys_named(key_id));
}

// As for a JWT with an unknown key.
static bool want(unsigned index)
{
    const struct uuid source = company(index).about;
    service_adopt_access(cluster.nodes[index].service);
    bool is_soon = fetched_keys_want(cluster.nodes[index].service, &source);
    cluster_pass_ms(&cluster, 100);
    return is_soon;
}

static void open_with_company(unsigned nodes_count)
{
    logins_open(nodes_count);
    logins_trust(0, "company", ISSUER);
    cluster_pass_ms(&cluster, 100);
    for (unsigned i = 0; i < nodes_count; i++) {
        fetchers[i].begun = 0;
    }
}

static void part(bool is_parted)
{
    cluster_part(&cluster, 0, 1, is_parted);
    cluster_pass_ms(&cluster, 20000);
}

START_TEST(trust_and_a_change_fail_if_the_fetch_does)
{
    open_with_company(1);
    fetchers[0].key_id = NULL;
    const uint64_t events = access_of(0)->events_taken;
    struct access_answer answer = logins_ask(0, request_for(ACCESS_TRUST, "other", ISSUER));
    ck_assert_uint_eq(answer.error, WIRE_REFUSED);
    ck_assert_str_eq(answer.text, "the provider is down");
    answer = logins_ask(0, request_for(ACCESS_CHANGE, "company", ISSUER "/new"));
    ck_assert_uint_eq(answer.error, WIRE_REFUSED);
    ck_assert_uint_eq(access_of(0)->events_taken, events);
    logins_close();
}
END_TEST

START_TEST(a_slow_issuer_holds_up_no_other_request)
{
    struct access_answer answer;
    open_with_company(1);
    struct session *first = logins_submit(0, request_for(ACCESS_TRUST, "slow", SLOW_ISSUER));
    struct session *second = logins_submit(0, request_for(ACCESS_TRUST, "taken", SLOW_ISSUER));
    struct session *third = logins_submit(0, request_for(ACCESS_CHANGE, "company", SLOW_ISSUER));
    logins_trust(0, "taken", ISSUER);
    logins_do(0, (struct login_request){.which = ACCESS_REMOVE, .name = "company"}, "removed");
    ck_assert(!logins_try_answer(first, &answer));
    provider_answer_slow();
    ck_assert_str_eq(logins_await(first).text, "trusted slow");
    ck_assert_uint_eq(logins_await(second).error, WIRE_EXISTS);
    ck_assert_uint_eq(logins_await(third).error, WIRE_NOT_FOUND);

    struct session *last = logins_submit(0, request_for(ACCESS_TRUST, "last", SLOW_ISSUER));
    cluster_pass_ms(&cluster, 100);
    ck_assert_uint_eq(fetchers[0].open, 1);
    service_shut_down(cluster.nodes[0].service);
    ck_assert_uint_eq(logins_await(last).error, WIRE_SHUTTING_DOWN);
    logins_close();
}
END_TEST

START_TEST(keys_are_fetched_hourly_and_stored_only_when_they_change)
{
    open_with_company(1);
    const uint64_t events = access_of(0)->events_taken;
    logins_leap_minutes(59);
    ck_assert_uint_eq(fetchers[0].begun, 0);
    logins_leap_minutes(1);
    ck_assert_uint_eq(fetchers[0].begun, 1);
    const uint64_t version = access_of(0)->fold.logins_version;
    logins_leap_minutes(61);
    ck_assert_uint_eq(fetchers[0].begun, 2);
    ck_assert_uint_eq(access_of(0)->events_taken, events);
    ck_assert_uint_eq(access_of(0)->fold.logins_version, version);
    provider_publish("k2");
    logins_leap_minutes(120);
    ck_assert_uint_eq(fetchers[0].begun, 4);
    ck_assert_uint_eq(access_of(0)->events_taken, events + 1);
    ck_assert(is_stored(0, "k2"));
    logins_close();
}
END_TEST

START_TEST(unknown_keys_begin_one_fetch_a_minute)
{
    open_with_company(1);
    ck_assert(want(0));
    provider_publish("k2");
    for (unsigned i = 0; i < 50; i++) {
        ck_assert(!want(0));
        cluster_pass_ms(&cluster, 1000);
    }
    ck_assert_uint_eq(fetchers[0].begun, 1);
    cluster_pass_ms(&cluster, 6000);
    ck_assert(logins_use_key(0, "company", "k2") && is_stored(0, "k2"));
    logins_leap_minutes(5);
    ck_assert_uint_eq(fetchers[0].begun, 2);
    logins_close();
}
END_TEST

START_TEST(a_client_is_told_to_wait_until_the_fetched_keys_are_published)
{
    logins_open(1);
    struct session *trust = logins_submit(0, request_for(ACCESS_TRUST, "company", SLOW_ISSUER));
    cluster_pass_ms(&cluster, 100);
    provider_answer_slow();
    ck_assert_uint_eq(logins_await(trust).error, 0);
    ck_assert(want(0) && want(0));
    provider_publish("k2");
    provider_answer_slow();
    const unsigned version = atomic_load(&cluster.nodes[0].node->access_version);
    cluster.nodes[0].is_store_frozen = true;
    ck_assert(want(0));
    ck_assert_uint_gt(atomic_load(&cluster.nodes[0].node->access_version), version);
    ck_assert(!want(0));
    ck_assert(logins_use_key(0, "company", "k2") && is_stored(0, "k1"));
    logins_close();
}
END_TEST

START_TEST(failures_keep_the_keys_and_raise_an_alarm_after_a_day)
{
    open_with_company(1);
    fetchers[0].key_id = NULL;
    ck_assert(want(0));
    cluster_pass_ms(&cluster, 36000);
    ck_assert_uint_eq(fetchers[0].begun, 4); // after 0, 5, 15 and 35 s
    logins_leap_minutes(23 * 60);
    ck_assert_uint_lt(fetchers[0].begun, 24 + 12);
    ck_assert(!logins_have_alarm(0, "issuer_keys"));
    logins_leap_minutes(60);
    ck_assert(logins_have_alarm(0, "issuer_keys: the keys of company"));
    ck_assert(logins_have_alarm(0, "the provider is down"));
    ck_assert(logins_use_key(0, "company", "k1"));
    fetchers[0].key_id = "k2";
    logins_leap_minutes(60);
    ck_assert(!logins_have_alarm(0, "issuer_keys") && is_stored(0, "k2"));
    logins_close();
}
END_TEST

START_TEST(a_site_without_internet_gets_the_keys_and_no_alarm)
{
    logins_open(2);
    fetchers[1].key_id = NULL;
    logins_trust(0, "company", ISSUER);
    provider_publish("k2");
    ck_assert(want(0));
    ck_assert(logins_use_key(1, "company", "k2"));

    fetchers[0].key_id = NULL;
    cluster_node_close(&cluster, 0);
    logins_open_node(0);
    logins_leap_minutes(24 * 60 + 1);
    ck_assert(logins_use_key(0, "company", "k2"));
    ck_assert(logins_have_alarm(0, "issuer_keys") && !logins_have_alarm(1, "issuer_keys"));
    logins_close();
}
END_TEST

// Node 0 has stored the keys.
static void retire_supplier(void)
{
    struct cluster_node *node = &cluster.nodes[1];
    const struct request request = {
        .kind = REQUEST_CLUSTER,
        .id = ++node->request_id,
        .cluster = {CLUSTER_RETIRE, node_actor(cluster.nodes[0].node), .is_forced = true}};
    cluster_node_close(&cluster, 0);
    cluster_pass_ms(&cluster, 20000);
    session_set_administrator(node->session);
    ck_assert_int_eq(session_submit(node->session, &request, cluster.now), 0);
    node->is_woken = true;
    cluster_pass_ms(&cluster, 5000);
}

START_TEST(the_keys_of_a_retired_node_raise_the_alarm_until_a_member_fetches_them)
{
    logins_open(3);
    fetchers[1].key_id = fetchers[2].key_id = NULL;
    logins_trust(0, "company", ISSUER);
    cluster_pass_ms(&cluster, 100);
    retire_supplier();
    logins_leap_minutes(24 * 60 + 1);
    ck_assert(logins_have_alarm(1, "issuer_keys") && logins_have_alarm(2, "issuer_keys"));
    fetchers[1].key_id = "k1";
    logins_leap_minutes(61);
    ck_assert(!logins_have_alarm(1, "issuer_keys") && !logins_have_alarm(2, "issuer_keys"));
    logins_close();
}
END_TEST

START_TEST(a_node_that_may_not_produce_uses_new_keys_and_stores_them_later)
{
    open_with_company(2);
    cluster_node_close(&cluster, 0);
    cluster_part(&cluster, 0, 1, true);
    provider_publish("k2");
    logins_open_node(0);
    cluster_pass_ms(&cluster, 100);
    ck_assert(!atomic_load(&cluster.nodes[0].node->view.may_produce));
    ck_assert(is_in_use(0, "k2"));
    ck_assert(is_stored(0, "k1"));
    part(false);
    ck_assert(is_stored(1, "k2"));
    ck_assert_uint_eq(fetchers[0].begun, 1);
    logins_close();
}
END_TEST

// Node 1 is cut off, stores k2, and then loses the provider. Node 0 goes on to k3. The counters of
// the busy node are the higher ones.
static void store_apart(unsigned busy_index)
{
    open_with_company(2);
    part(true);
    cluster_produce(&cluster, busy_index, 100, 10);
    cluster_pass_ms(&cluster, 100);
    provider_publish("k2");
    ck_assert(want(1));
    fetchers[1].key_id = NULL;
    provider_publish("k3");
    ck_assert(want(0));
    logins_leap_minutes(1);
}

START_TEST(an_older_set_that_arrives_late_never_replaces_the_fetched_one)
{
    store_apart(1);
    fetchers[0].is_slow = true;
    part(false);
    ck_assert(is_stored(0, "k2") && is_in_use(0, "k3"));
    provider_answer_slow();
    cluster_pass_ms(&cluster, 100);
    ck_assert(logins_use_key(0, "company", "k3"));
    ck_assert(is_stored(1, "k3") && logins_use_key(1, "company", "k3"));
    logins_close();
}
END_TEST

START_TEST(the_keys_that_trust_has_fetched_are_kept_until_the_issuer_answers)
{
    open_with_company(2);
    fetchers[0].is_slow = true;
    fetchers[1].key_id = "withdrawn";
    ck_assert(want(1));
    ck_assert(is_stored(0, "withdrawn") && is_in_use(0, "k1"));
    fetchers[1].key_id = NULL;
    provider_answer_slow();
    cluster_pass_ms(&cluster, 100);
    ck_assert(is_in_use(0, "k1") && is_in_use(1, "k1"));
    logins_close();
}
END_TEST

START_TEST(unknown_keys_do_not_delay_the_new_key_of_a_member)
{
    for (int is_down = 0; is_down < 2; is_down++) {
        open_with_company(2);
        ck_assert(want(0) && !want(0));
        provider_publish("k2");
        fetchers[0].key_id = is_down ? NULL : "k2";
        ck_assert(want(1));
        ck_assert(is_in_use(0, "k2"));
        logins_close();
    }
}
END_TEST

START_TEST(a_newer_stored_set_replaces_the_fetched_one)
{
    store_apart(0);
    part(false);
    ck_assert(logins_use_key(0, "company", "k3") && logins_use_key(1, "company", "k3"));
    logins_close();
}
END_TEST

START_TEST(a_newer_set_with_a_lower_id_makes_the_node_fetch)
{
    open_with_company(2);
    part(true);
    cluster_produce(&cluster, 0, 100, 10);
    cluster_pass_ms(&cluster, 100);
    ck_assert(want(0));
    provider_publish("k2");
    ck_assert(want(1));
    logins_leap_minutes(1);
    part(false);
    ck_assert(logins_use_key(0, "company", "k2"));
    logins_close();
}
END_TEST

START_TEST(members_that_get_different_keys_correct_each_other_once_an_hour)
{
    open_with_company(2);
    fetchers[1].key_id = "k2";
    const uint64_t events = access_of(0)->events_taken;
    for (unsigned i = 0; i < 10; i++) {
        (void)want(0);
        (void)want(1);
        cluster_pass_ms(&cluster, 61000);
    }
    ck_assert_uint_eq(access_of(0)->events_taken, events + 3);
    ck_assert(logins_use_key(0, "company", "k1") && logins_use_key(1, "company", "k2"));
    logins_close();
}
END_TEST

START_TEST(keys_of_an_earlier_issuer_never_count)
{
    open_with_company(2);
    part(true);
    cluster_produce(&cluster, 1, 100, 10);
    cluster_pass_ms(&cluster, 100);
    fetchers[1].key_id = "old";
    ck_assert(want(1));
    fetchers[1].key_id = NULL;
    fetchers[0].key_id = "new";
    logins_do(0, request_for(ACCESS_CHANGE, "company", ISSUER "/new"), "changed");
    part(false);
    ck_assert(logins_use_key(0, "company", "new") && logins_use_key(1, "company", "new"));

    fetchers[0].key_id = "back";
    logins_do(0, request_for(ACCESS_CHANGE, "company", ISSUER), "changed");
    ck_assert(logins_use_key(1, "company", "back"));
    logins_close();
}
END_TEST

START_TEST(a_node_that_only_reads_fetches_keys_too)
{
    open_with_company(1);
    cluster_node_close(&cluster, 0);
    cluster.nodes[0].only_reads = true;
    logins_open_node(0);
    const uint64_t clock = store_clock(cluster.nodes[0].store);
    provider_publish("k2");
    cluster_pass_ms(&cluster, 100);
    provider_publish("k3");
    logins_leap_minutes(60);
    ck_assert_uint_eq(fetchers[0].begun, 2);
    ck_assert(is_in_use(0, "k3"));
    ck_assert_uint_eq(store_clock(cluster.nodes[0].store), clock);
    logins_close();
}
END_TEST

START_TEST(a_removed_issuer_is_not_asked_again)
{
    open_with_company(1);
    logins_do(0, (struct login_request){.which = ACCESS_REMOVE, .name = "company"}, "removed");
    logins_leap_minutes(120);
    ck_assert_uint_eq(fetchers[0].begun, 0);
    ck_assert_uint_eq(access_of(0)->fold.count, 0);
    logins_close();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("issuer_keys");
    suite_add(suite, trust_and_a_change_fail_if_the_fetch_does);
    suite_add(suite, a_slow_issuer_holds_up_no_other_request);
    suite_add(suite, keys_are_fetched_hourly_and_stored_only_when_they_change);
    suite_add(suite, unknown_keys_begin_one_fetch_a_minute);
    suite_add(suite, a_client_is_told_to_wait_until_the_fetched_keys_are_published);
    suite_add(suite, failures_keep_the_keys_and_raise_an_alarm_after_a_day);
    suite_add(suite, a_site_without_internet_gets_the_keys_and_no_alarm);
    suite_add(suite, the_keys_of_a_retired_node_raise_the_alarm_until_a_member_fetches_them);
    suite_add(suite, a_node_that_may_not_produce_uses_new_keys_and_stores_them_later);
    suite_add(suite, an_older_set_that_arrives_late_never_replaces_the_fetched_one);
    suite_add(suite, the_keys_that_trust_has_fetched_are_kept_until_the_issuer_answers);
    suite_add(suite, unknown_keys_do_not_delay_the_new_key_of_a_member);
    suite_add(suite, a_newer_stored_set_replaces_the_fetched_one);
    suite_add(suite, a_newer_set_with_a_lower_id_makes_the_node_fetch);
    suite_add(suite, members_that_get_different_keys_correct_each_other_once_an_hour);
    suite_add(suite, keys_of_an_earlier_issuer_never_count);
    suite_add(suite, a_node_that_only_reads_fetches_keys_too);
    suite_add(suite, a_removed_issuer_is_not_asked_again);
    return check_main(suite);
}
