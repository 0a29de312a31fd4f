// Live subscriptions without events sleep: commits pass them by, and they still miss nothing.

#include <stdio.h>

#include "server/session/session.h"
#include "server/session/subscription.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/node_fixture.h"

enum { STREAMS = 60 };

static struct node_fixture fixture;
static struct client client;
static char patterns[STREAMS][32];

static void begin(void)
{
    node_fixture_init(&fixture, 1);
    client_open(&client, &fixture);
}

static void end(void)
{
    client_close(&client);
    node_fixture_deinit(&fixture);
}

// The number of the subscription is inserted between the two texts.
static void subscribe_all(const char *before, const char *after)
{
    for (unsigned i = 0; i < STREAMS; i++) {
        snprintf(patterns[i], sizeof patterns[i], "%s%u%s", before, i, after);
        struct request request = subscribe_request(i + 1, patterns[i]);
        (void)client_subscribe(&client, &request);
    }
    client_run(&client);
}

static void commit_singly(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        if (i % 5 == 4) {
            fixture_replicate(&fixture.log, i % FIXTURE_PEERS, 1);
        } else {
            (void)fixture_produce(&fixture.log, 1);
        }
        client_run(&client);
    }
}

static unsigned count_sleeping(void)
{
    unsigned count = 0;
    for (unsigned i = 0; i < STREAMS; i++) {
        count += session_subscription(client.session, i + 1)->sleeper.is_asleep;
    }
    return count;
}

static const char *const ENDINGS[] = {"", "/**", "?"};

START_TEST(commits_do_not_visit_subscriptions_of_other_names)
{
    for (size_t i = 0; i < sizeof ENDINGS / sizeof *ENDINGS; i++) {
        begin();
        subscribe_all("/other/", ENDINGS[i]);
        commit_singly(10);
        uint64_t ordinal = session_subscription(client.session, 1)->ordinal_next;
        commit_singly(100);
        ck_assert(list_is_empty(&fixture.service->live));
        ck_assert_uint_eq(session_subscription(client.session, 1)->ordinal_next, ordinal);

        client_stop(&client, 1);
        client_run(&client);
        ck_assert(version_vector_equal(&client_stream(&client, 1)->cursor,
                                       store_port_vector(fixture.log.port)));
        end();
    }
}
END_TEST

START_TEST(sleepers_keep_no_results_of_their_filters)
{
    begin();
    subscribe_all("/other/", "");
    commit_singly(10);
    ck_assert_uint_eq(count_sleeping(), STREAMS);
    for (unsigned i = 0; i < STREAMS; i++) {
        const struct shared_filter *filter = session_subscription(client.session, i + 1)->filter;
        for (size_t page = 0; page < RESULT_PAGES; page++) {
            ck_assert_ptr_null(filter->pages[page]);
        }
    }
    end();
}
END_TEST

START_TEST(sleepers_get_every_event_of_their_names_and_patterns)
{
    for (size_t i = 0; i < 2; i++) {
        begin();
        fixture.log.names_count = 300;
        subscribe_all("/kind1/name", i == 0 ? "" : "*");
        commit_singly(200);
        ck_assert_uint_gt(count_sleeping(), STREAMS / 2);
        size_t events = 0;
        for (unsigned at = 0; at < STREAMS; at++) {
            stream_check(client_stream(&client, at + 1), &fixture.log, patterns[at], NULL, 0);
            stream_check_cursor(client_stream(&client, at + 1), &fixture.log, patterns[at]);
            events += client_stream(&client, at + 1)->count;
        }
        ck_assert_uint_gt(events, 5);
        end();
    }
}
END_TEST

START_TEST(sleepers_get_events_of_blocks_that_have_left_the_loop)
{
    begin();
    fixture.log.names_count = 1;
    subscribe_all("/kind1/name", "");
    for (unsigned i = 0; i < 10; i++) {
        (void)fixture_produce_system(&fixture.log, 1);
        client_run(&client);
    }
    ck_assert_uint_eq(count_sleeping(), STREAMS);
    (void)fixture_produce(&fixture.log, 50);
    for (unsigned i = 0; i < LIVE_BLOCKS_MAX; i++) {
        (void)fixture_produce_system(&fixture.log, 1);
    }
    client_run(&client);
    ck_assert_uint_gt(client_stream(&client, 1)->count, 0);
    stream_check(client_stream(&client, 1), &fixture.log, patterns[0], NULL, 0);
    end();
}
END_TEST

START_TEST(sleeper_is_told_of_an_event_that_is_removed_before_its_turn)
{
    begin();
    session_set_features(client.session, FEATURE_GONE);
    fixture.log.names_count = 1;
    subscribe_all("/kind1/name", "");
    for (unsigned i = 0; i < 10; i++) {
        (void)fixture_produce_system(&fixture.log, 1);
        client_run(&client);
    }
    ck_assert_uint_eq(count_sleeping(), STREAMS);
    (void)fixture_produce(&fixture.log, 50);
    (void)fixture_remove_held(&fixture.log, patterns[0]);
    client_run(&client);
    ck_assert_uint_eq(client_stream(&client, 1)->count, 0);
    ck_assert_uint_eq(client_stream(&client, 1)->gone_count, 1);
    ck_assert_uint_eq(client_stream(&client, 2)->gone_count, 0);
    end();
}
END_TEST

START_TEST(sleepers_stay_asleep_when_a_new_event_of_another_name_is_removed)
{
    begin();
    subscribe_all("/other/", "");
    commit_singly(10);
    uint64_t ordinal = session_subscription(client.session, 1)->ordinal_next;
    (void)fixture_produce(&fixture.log, 50);
    (void)fixture_remove_held(&fixture.log, "/kind1/**");
    node_turn(&fixture);
    ck_assert_uint_eq(fixture.service->in_flight, 0);
    ck_assert_uint_eq(count_sleeping(), STREAMS);
    ck_assert_uint_eq(session_subscription(client.session, 1)->ordinal_next, ordinal);
    end();
}
END_TEST

// Each client has a session of its own, as each durable subscription has.
START_TEST(sleepers_that_fall_behind_read_a_few_at_a_time)
{
    static struct client others[STREAMS];
    begin();
    for (unsigned i = 0; i < STREAMS; i++) {
        snprintf(patterns[i], sizeof patterns[i], "/other/%u", i);
        struct request request = subscribe_request(1, patterns[i]);
        client_open(&others[i], &fixture);
        (void)client_subscribe(&others[i], &request);
        client_run(&others[i]);
    }
    commit_singly(10);
    for (unsigned i = 0; i < LIVE_BLOCKS_MAX + 1; i++) {
        (void)fixture_produce(&fixture.log, 1);
    }
    node_turn(&fixture);
    unsigned reading = 0;
    for (unsigned i = 0; i < STREAMS; i++) {
        reading += session_subscription(others[i].session, 1)->is_reading;
    }
    ck_assert_uint_eq(reading, 4);
    node_settle(&fixture);
    for (unsigned i = 0; i < STREAMS; i++) {
        const struct subscription *subscription = session_subscription(others[i].session, 1);
        ck_assert(subscription->sleeper.is_asleep);
        ck_assert(version_vector_equal(&subscription->cursor, store_port_vector(fixture.log.port)));
        client_close(&others[i]);
    }
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/service_sleepers");
    suite_add(suite, commits_do_not_visit_subscriptions_of_other_names);
    suite_add(suite, sleepers_keep_no_results_of_their_filters);
    suite_add(suite, sleepers_get_every_event_of_their_names_and_patterns);
    suite_add(suite, sleepers_get_events_of_blocks_that_have_left_the_loop);
    suite_add(suite, sleeper_is_told_of_an_event_that_is_removed_before_its_turn);
    suite_add(suite, sleepers_stay_asleep_when_a_new_event_of_another_name_is_removed);
    suite_add(suite, sleepers_that_fall_behind_read_a_few_at_a_time);
    return check_main(suite);
}
