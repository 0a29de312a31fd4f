// Crowds of live subscriptions: commits cost nothing for those that they do not concern, memory is
// bounded, and nobody misses an event.

#include <stdio.h>

#include "server/session/node.h"
#include "server/session/session.h"
#include "server/session/subscription/subscription.h"
#include "server/turn.h"
#include "storage/read/readers.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/node_fixture.h"

enum { STREAMS = 60 };

static struct node_fixture fixture;
static struct client client;
static char patterns[STREAMS][32];

static void begin_with(size_t reader_bytes_max)
{
    node_fixture_begin(&fixture, 1);
    fixture.reader_bytes_max = reader_bytes_max;
    node_fixture_open(&fixture);
    client_open(&client, &fixture);
}

static void begin(void)
{
    begin_with(0);
}

static void end(void)
{
    client_close(&client);
    node_fixture_deinit(&fixture);
}

// The number of the subscription is inserted between the two texts.
static void subscribe_in_order(const char *before, const char *after, bool is_stable)
{
    for (unsigned i = 0; i < STREAMS; i++) {
        snprintf(patterns[i], sizeof patterns[i], "%s%u%s", before, i, after);
        struct request request = subscribe_request(i + 1, patterns[i]);
        request.subscribe.is_stable_order = is_stable;
        (void)client_subscribe(&client, &request);
    }
    client_run(&client);
}

static void subscribe_all(const char *before, const char *after)
{
    subscribe_in_order(before, after, false);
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

static const struct subscription *subscription_at(unsigned i)
{
    return session_subscription(client.session, i + 1);
}

// Counts the subscriptions that nothing has woken since they were at this ordinal.
static unsigned count_waiting_at(uint64_t ordinal)
{
    unsigned count = 0;
    for (unsigned i = 0; i < STREAMS; i++) {
        const struct feed_reader *reader = &subscription_at(i)->live.reader;
        count += feed_reader_is_waiting(reader) && reader->ordinal == ordinal;
    }
    return count;
}

// Counts the live subscriptions that have had to read from the store.
static unsigned count_own_reads(void)
{
    unsigned count = 0;
    for (unsigned i = 0; i < STREAMS; i++) {
        count += subscription_at(i)->live.ordinal_after_read > 0;
    }
    return count;
}

// Returns the index of a pattern that is the name of an early event.
static unsigned first_with_events(void)
{
    for (size_t at = 0; at < fixture.log.events_count; at++) {
        for (unsigned i = 0; i < STREAMS; i++) {
            if (strcmp(fixture.log.events[at].name, patterns[i]) == 0) {
                return i;
            }
        }
    }
    ck_abort_msg("no event has the name of a pattern");
}

static size_t check_all_streams(void)
{
    size_t events = 0;
    for (unsigned at = 0; at < STREAMS; at++) {
        stream_check(client_stream(&client, at + 1), &fixture.log, patterns[at], NULL, 0);
        stream_check_cursor(client_stream(&client, at + 1), &fixture.log, patterns[at]);
        events += client_stream(&client, at + 1)->count;
    }
    return events;
}

static const char *const SHAPES[][2] = {
    {"/other/", ""}, {"/other/", "/**"}, {"/other/", "?"}, {"/*/other", "/x"}, {"/**/other", ""},
};

START_TEST(commits_do_not_visit_subscriptions_of_other_names)
{
    for (size_t i = 0; i < sizeof SHAPES / sizeof *SHAPES; i++) {
        begin();
        subscribe_all(SHAPES[i][0], SHAPES[i][1]);
        commit_singly(100);
        ck_assert_uint_eq(count_waiting_at(1), STREAMS);
        ck_assert_uint_eq(fixture.service->feed.chunks.bytes, 0);

        client_stop(&client, 1);
        client_run(&client);
        ck_assert(version_vector_equal(&client_stream(&client, 1)->cursor,
                                       store_port_vector(fixture.log.port)));
        end();
    }
}
END_TEST

START_TEST(each_chunk_is_decoded_once_and_freed_when_it_is_taken)
{
    begin();
    fixture.log.names_count = 300;
    subscribe_all("/*/name", "*");
    commit_singly(200);
    ck_assert_uint_gt(check_all_streams(), 100);
    ck_assert_uint_eq(fixture.service->feed.chunks.decodes_count, fixture.service->ordinal);
    ck_assert_uint_eq(fixture.service->feed.chunks.bytes, 0);
    ck_assert_uint_eq(atomic_load(&fixture.node->step_budget.bytes), 0);
    end();
}
END_TEST

START_TEST(chunks_are_not_decoded_for_a_reader_of_everything)
{
    begin();
    session_set_features(client.session, FEATURE_CHUNKS | FEATURE_LZ4);
    struct request request = subscribe_request(1, NULL);
    const struct stream *stream = client_subscribe(&client, &request);
    client_run(&client);
    for (unsigned i = 0; i < 10; i++) {
        (void)fixture_produce(&fixture.log, 100);
        (void)fixture_produce_system(&fixture.log, 1);
    }
    client_run(&client);
    stream_check(stream, &fixture.log, "**", NULL, 0);
    ck_assert_uint_eq(fixture.service->feed.chunks.decodes_count, 0);
    end();
}
END_TEST

START_TEST(a_large_event_is_shared_by_different_filters)
{
    static const uint8_t data[NODE_DATA_BYTES_MAX];
    struct buffer events = {0};
    begin();
    for (unsigned i = 0; i < STREAMS; i++) {
        snprintf(patterns[i], sizeof patterns[i], "/user/%u", i);
        struct request request = subscribe_request(i + 1, patterns[i]);
        request.subscribe.entries[request.subscribe.entries_count++].text = bytes_of_text("/all");
        (void)client_subscribe(&client, &request);
        ck_assert_int_eq(event_append_plain(&events, bytes_of_text(patterns[i]), bytes_of(data, 1)),
                         0);
    }
    client_run(&client);
    ck_assert_int_eq(
        event_append_plain(&events, bytes_of_text("/all"), bytes_of(data, sizeof data)), 0);
    const struct request produce = {
        .kind = REQUEST_PRODUCE,
        .id = STREAMS + 1,
        .produce = {.events = buffer_bytes(&events), .events_count = STREAMS + 1},
    };
    client_submit(&client, &produce);
    node_settle(&fixture);

    struct block *shared = NULL;
    unsigned count = 0;
    for (struct session_item item; session_take(client.session, &item); block_unref(item.block)) {
        if (item.length > sizeof data) {
            shared = shared ? shared : block_ref(item.block);
            count += item.block == shared;
        }
    }
    ck_assert_uint_eq(count, STREAMS);
    block_unref(shared);
    buffer_deinit(&events);
    end();
}
END_TEST

START_TEST(matches_that_nobody_takes_are_bounded_and_read_later)
{
    begin_with(64 * KIB);
    const struct feed *feed = &fixture.service->feed;
    subscribe_all("/*/name", "*");
    for (unsigned i = 0; i < 100; i++) {
        (void)fixture_produce(&fixture.log, 20);
        node_settle(&fixture);
        ck_assert_uint_le(feed->chunks.bytes, feed->bytes_max + 8 * KIB);
    }
    ck_assert_uint_gt(subscription_at(1)->live.reader.queue->complete_from, 1);
    client_run(&client);
    ck_assert_uint_gt(check_all_streams(), 1000);
    end();
}
END_TEST

// No key helps with these patterns, so each is tried on each event.
static void subscribe_without_literals(struct client *others, unsigned count)
{
    for (unsigned i = 0; i < count * STREAMS; i++) {
        char pattern[32];
        snprintf(pattern, sizeof pattern, "/*/*[x][%u]*", i);
        struct request request = subscribe_request(i % STREAMS + 1, pattern);
        if (i % STREAMS == 0) {
            client_open(&others[i / STREAMS], &fixture);
        }
        (void)client_subscribe(&others[i / STREAMS], &request);
        client_run(&others[i / STREAMS]);
    }
}

START_TEST(a_turn_matches_only_so_much_and_a_cursor_ahead_waits_for_the_rest)
{
    static struct client others[40];
    begin();
    subscribe_without_literals(others, 40);
    struct version_vector ahead = {0};
    struct buffer cursor = {0};
    ck_assert_int_eq(version_vector_set(&ahead, 1, 150), 0);
    ck_assert_int_eq(version_vector_encode(&ahead, &cursor), 0);
    struct request request = subscribe_request(1, "/kind*/**");
    request.subscribe.start = START_AT_CURSOR;
    request.subscribe.start_cursor = buffer_bytes(&cursor);
    const struct stream *stream = client_subscribe(&client, &request);
    client_run(&client);

    (void)fixture_produce(&fixture.log, 200);
    unsigned turns = 0;
    do {
        fixture.is_woken = false;
        node_turn(&fixture);
        client_credit(&client, 1, 1);
        (void)client_receive(&client, SIZE_MAX);
        turns++;
    } while (fixture.is_woken);
    ck_assert_uint_gt(turns, 5);
    ck_assert_uint_eq(stream->count, 50);
    stream_check(stream, &fixture.log, "/kind*/**", NULL, 0);
    for (unsigned i = 0; i < 40; i++) {
        client_close(&others[i]);
    }
    version_vector_deinit(&ahead);
    buffer_deinit(&cursor);
    end();
}
END_TEST

// Commits more than the store's cache holds, without a turn.
static void overflow_the_cache(void)
{
    for (bool is_cached = true; is_cached;) {
        (void)fixture_produce(&fixture.log, 50);
        struct block *block = store_news(fixture.log.port, fixture.service->ordinal + 1);
        is_cached = block != NULL;
        block_unref(block);
    }
}

START_TEST(subscriptions_get_events_of_blocks_that_have_left_the_memory)
{
    begin();
    subscribe_all("/kind1/name", "");
    commit_singly(10);
    overflow_the_cache();
    client_run(&client);
    ck_assert_uint_eq(fixture.service->feed.head.first, 1);
    commit_singly(50);
    ck_assert_uint_gt(check_all_streams(), 10);
    ck_assert_uint_eq(count_own_reads(), 0);
    end();
}
END_TEST

// Commits much more than the feed and the store's cache hold, without a turn.
static void commit_burst_with(bool has_peers)
{
    for (unsigned i = 0; i < 200; i++) {
        (void)fixture_produce(&fixture.log, 30);
        if (has_peers && i % 4 == 0) {
            fixture_replicate(&fixture.log, i % FIXTURE_PEERS, 1);
        }
    }
    ck_assert_ptr_null(store_news(fixture.log.port, fixture.service->ordinal + 1));
}

static void commit_burst(void)
{
    commit_burst_with(true);
}

// As a loop does that sends only so many items in a turn. Returns the number of reads in the store
// that subscriptions have made.
static unsigned serve_slowly(size_t items)
{
    const struct feed *feed = &fixture.service->feed;
    unsigned reads = 0;
    for (bool has_moved = true; has_moved;) {
        node_turn(&fixture);
        ck_assert_uint_le(feed->chunks.bytes, feed->bytes_max + 16 * KIB);
        (void)service_take_ready(fixture.service, false);
        size_t taken = client_receive(&client, items);
        if (taken == items) {
            service_note_unsent(fixture.service);
        }
        has_moved = taken > 0 || fixture.is_woken;
        for (struct read *read; (read = readers_first(fixture.log.store->readers)) != NULL;) {
            reads += read->owner == READ_OF_SUBSCRIPTION;
            has_moved |= store_step_read(fixture.log.store);
        }
    }
    return reads;
}

START_TEST(a_burst_is_decoded_once_for_readers_that_the_loop_serves_slowly)
{
    for (int is_stable = 0; is_stable < 2; is_stable++) {
        begin_with(256 * KIB);
        fixture.log.names_count = STREAMS;
        subscribe_in_order("/*/name", "", is_stable);
        commit_burst_with(!is_stable);
        ck_assert_uint_eq(serve_slowly(24), 0);
        ck_assert_uint_eq(fixture.service->feed.chunks.decodes_count, fixture.service->ordinal);
        ck_assert_uint_gt(check_all_streams(), 5000);
        end();
    }
}
END_TEST

// The peers' events come late, so the feed meets low ids until the end of the burst.
START_TEST(stable_order_does_not_pass_events_that_the_feed_has_not_matched)
{
    begin_with(4 * MIB);
    subscribe_in_order("/*/name", "*", true);
    commit_burst();
    (void)serve_slowly(24);
    ck_assert_uint_gt(check_all_streams(), 5000);
    for (unsigned id = 1; id <= STREAMS; id++) {
        const struct stream *stream = client_stream(&client, id);
        for (size_t i = 1; i < stream->count; i++) {
            ck_assert_int_lt(event_id_compare(stream->events[i - 1].id, stream->events[i].id), 0);
        }
    }
    end();
}
END_TEST

START_TEST(tails_by_attribute_share_one_scan)
{
    begin_with(256 * KIB);
    fixture.log.has_attributes = true;
    for (unsigned i = 0; i < STREAMS; i++) {
        const char type = (char)('a' + i % 4);
        struct request request = subscribe_request(i + 1, NULL);
        fixture.log.wanted_type = type;
        (void)fixture_conditions(&fixture.log, &request.subscribe.attributes[0]);
        request.subscribe.attributes_count = 1;
        (void)client_subscribe(&client, &request);
    }
    client_run(&client);
    commit_burst();
    ck_assert_uint_eq(serve_slowly(24), 0);
    ck_assert_uint_eq(fixture.service->feed.chunks.decodes_count, fixture.service->ordinal);
    for (unsigned i = 0; i < STREAMS; i++) {
        fixture.log.wanted_type = (char)('a' + i % 4);
        ck_assert_uint_gt(client_stream(&client, i + 1)->count, 500);
        stream_check(client_stream(&client, i + 1), &fixture.log, NULL, NULL, 0);
    }
    end();
}
END_TEST

// Returns the most turns in a row in which the full feed has not moved. No client takes anything.
static unsigned count_yields(bool has_other_work)
{
    const struct feed *feed = &fixture.service->feed;
    unsigned longest = 0;
    for (unsigned yields = 0; feed->head.ordinal <= store_port_ordinal(fixture.log.port);) {
        uint64_t ordinal = feed->head.ordinal;
        node_turn(&fixture);
        yields = feed->is_full && feed->head.ordinal == ordinal ? yields + 1 : 0;
        longest = yields > longest ? yields : longest;
        ck_assert(fixture.is_woken || !feed->is_full);
        (void)service_take_ready(fixture.service, false);
        if (has_other_work) {
            service_note_unsent(fixture.service);
        }
        (void)store_step_read(fixture.log.store);
    }
    return longest;
}

START_TEST(the_feed_never_waits_for_a_full_socket_and_only_briefly_for_a_busy_loop)
{
    for (int is_busy = 0; is_busy < 2; is_busy++) {
        begin_with(256 * KIB);
        subscribe_all("/*/name", "*");
        commit_burst();
        unsigned yields = count_yields(is_busy);
        ck_assert_uint_ge(yields, is_busy ? 16 : 0);
        ck_assert_uint_le(yields, is_busy ? 25 : 1); // until the loop has tried the socket
        client_run(&client);
        ck_assert_uint_gt(check_all_streams(), 5000);
        end();
    }
}
END_TEST

// The removal comes before the load, between the load and the matching, or after the matching.
START_TEST(only_readers_of_removed_events_leave_the_feed_after_a_load)
{
    for (unsigned phase = 0; phase < 3; phase++) {
        begin();
        session_set_features(client.session, FEATURE_GONE);
        subscribe_all("/kind1/name", "");
        commit_burst();
        if (phase == 1) {
            node_turn(&fixture);
            ck_assert(store_step_read(fixture.log.store));
        } else if (phase == 2) {
            node_settle(&fixture);
        }
        const unsigned removed = first_with_events();
        (void)fixture_remove_held(&fixture.log, patterns[removed]);
        client_run(&client);
        ck_assert_uint_eq(client_stream(&client, removed + 1)->count, 0);
        ck_assert_uint_eq(client_stream(&client, removed + 1)->gone_count, 1);
        ck_assert_uint_eq(count_own_reads(), 1);
        ck_assert_uint_gt(check_all_streams(), 100);
        end();
    }
}
END_TEST

// Returns the number of events that have been swept so far.
static uint64_t sweep_all(void)
{
    struct store_status status;
    fixture_index(&fixture.log);
    while (store_step_sweep(fixture.log.store, fixture.log.now_ms)) {
    }
    store_status(fixture.log.store, &status);
    return status.swept_events;
}

START_TEST(the_sweep_waits_for_a_feed_that_is_behind_but_not_for_ever)
{
    for (int is_stuck = 0; is_stuck < 2; is_stuck++) {
        begin_with(256 * KIB);
        session_set_features(client.session, FEATURE_GONE);
        subscribe_all("/kind1/name", "");
        commit_burst();
        node_turn(&fixture);
        (void)fixture_remove_held(&fixture.log, "/kind2/**");
        ck_assert_uint_eq(sweep_all(), 0);
        if (is_stuck) {
            fixture.log.now_ms += 8000;
        } else {
            ck_assert_uint_eq(serve_slowly(24), 0);
        }
        ck_assert_uint_gt(sweep_all(), 0);
        client_run(&client);
        ck_assert_uint_gt(check_all_streams(), 100);
        end();
    }
}
END_TEST

START_TEST(readers_cross_holes_by_themselves_and_are_told_of_them)
{
    begin();
    session_set_features(client.session, FEATURE_GONE);
    subscribe_all("/kind1/name", "");
    commit_burst();
    const unsigned removed = first_with_events();
    (void)fixture_remove_held(&fixture.log, patterns[removed]);
    ck_assert_uint_gt(sweep_all(), 0);
    client_run(&client);
    ck_assert_uint_gt(fixture.service->feed.head.first, 1);
    ck_assert_uint_eq(client_stream(&client, removed + 1)->gone_count, 1);
    ck_assert_uint_gt(check_all_streams(), 100);
    end();
}
END_TEST

START_TEST(a_single_reader_does_not_wait_for_the_load_of_a_long_backlog)
{
    begin();
    struct request request = subscribe_request(1, "/kind1/**");
    const struct stream *stream = client_subscribe(&client, &request);
    client_run(&client);
    while (store_port_ordinal(fixture.log.port) <= 1024) {
        (void)fixture_produce(&fixture.log, 2);
    }
    client_run(&client);
    ck_assert_uint_eq(fixture.service->feed.chunks.decodes_count, 0);
    stream_check(stream, &fixture.log, "/kind1/**", NULL, 0);
    end();
}
END_TEST

START_TEST(waiting_subscription_is_told_of_an_event_that_is_removed_before_its_turn)
{
    for (int is_stable = 0; is_stable < 2; is_stable++) {
        begin();
        session_set_features(client.session, FEATURE_GONE);
        fixture.log.names_count = 1;
        subscribe_in_order("/kind1/name", "", is_stable);
        (void)fixture_produce(&fixture.log, 50);
        (void)fixture_remove_held(&fixture.log, patterns[0]);
        client_run(&client);
        ck_assert_uint_eq(client_stream(&client, 1)->count, 0);
        ck_assert_uint_eq(client_stream(&client, 1)->gone_count, 1);
        ck_assert_uint_eq(client_stream(&client, 2)->gone_count, 0);
        end();
    }
}
END_TEST

START_TEST(subscriptions_keep_waiting_when_a_new_event_of_another_name_is_removed)
{
    begin();
    subscribe_all("/other/", "");
    (void)fixture_produce(&fixture.log, 50);
    (void)fixture_remove_held(&fixture.log, "/kind1/**");
    node_settle(&fixture);
    ck_assert_uint_eq(count_own_reads(), 0);
    ck_assert_uint_eq(count_waiting_at(1), STREAMS);
    end();
}
END_TEST

START_TEST(stable_order_asks_the_store_once_for_all_subscriptions)
{
    begin();
    subscribe_in_order("/*/name", "*", true);
    for (unsigned i = 0; i < 20; i++) {
        (void)fixture_produce(&fixture.log, 10);
        node_turn(&fixture);
        ck_assert(store_step_read(fixture.log.store));
        node_turn(&fixture);
        (void)client_receive(&client, SIZE_MAX);
        ck_assert_uint_eq(fixture.service->in_flight, 0);
    }
    ck_assert_uint_ge(check_all_streams(), 200);
    end();
}
END_TEST

START_TEST(stable_order_without_matches_waits_and_keeps_its_cursor_fresh)
{
    begin();
    subscribe_in_order("/other/", "", true);
    for (unsigned i = 0; i < 20; i++) {
        (void)fixture_produce(&fixture.log, 10);
        client_run(&client);
    }
    ck_assert_uint_eq(count_waiting_at(1), STREAMS);
    struct subscription *asked = session_subscription(client.session, STREAMS);
    subscription_update_cursor(asked);
    ck_assert(version_vector_equal(&asked->cursor, store_port_vector(fixture.log.port)));
    node_pass_ms(&fixture, 1000);
    ck_assert(
        version_vector_equal(&subscription_at(0)->cursor, store_port_vector(fixture.log.port)));
    end();
}
END_TEST

START_TEST(stable_order_shares_a_round_among_equal_filters)
{
    begin();
    for (unsigned i = 0; i < STREAMS; i++) {
        struct request request = subscribe_request(i + 1, "/kind*/**");
        request.subscribe.is_stable_order = true;
        (void)client_subscribe(&client, &request);
    }
    client_run(&client);
    (void)fixture_produce(&fixture.log, 100);
    node_settle(&fixture);
    ck_assert_ptr_nonnull(subscription_at(0)->step.block);
    ck_assert_ptr_eq(subscription_at(0)->step.block, subscription_at(STREAMS - 1)->step.block);
    client_run(&client);
    stream_check(client_stream(&client, STREAMS), &fixture.log, "/kind*/**", NULL, 0);
    end();
}
END_TEST

START_TEST(tails_end_if_the_node_gets_stuck_in_the_turn_of_a_commit)
{
    begin();
    subscribe_all("/other/", "");
    (void)fixture_produce(&fixture.log, 1);
    atomic_store(&fixture.node->view.is_stuck, true);
    client_run(&client);
    ck_assert_uint_eq(client_stream(&client, 1)->error, WIRE_BUSY);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/service_live");
    suite_add(suite, commits_do_not_visit_subscriptions_of_other_names);
    suite_add(suite, each_chunk_is_decoded_once_and_freed_when_it_is_taken);
    suite_add(suite, chunks_are_not_decoded_for_a_reader_of_everything);
    suite_add(suite, a_large_event_is_shared_by_different_filters);
    suite_add(suite, matches_that_nobody_takes_are_bounded_and_read_later);
    suite_add(suite, a_turn_matches_only_so_much_and_a_cursor_ahead_waits_for_the_rest);
    suite_add(suite, subscriptions_get_events_of_blocks_that_have_left_the_memory);
    suite_add(suite, a_burst_is_decoded_once_for_readers_that_the_loop_serves_slowly);
    suite_add(suite, stable_order_does_not_pass_events_that_the_feed_has_not_matched);
    suite_add(suite, tails_by_attribute_share_one_scan);
    suite_add(suite, the_feed_never_waits_for_a_full_socket_and_only_briefly_for_a_busy_loop);
    suite_add(suite, only_readers_of_removed_events_leave_the_feed_after_a_load);
    suite_add(suite, the_sweep_waits_for_a_feed_that_is_behind_but_not_for_ever);
    suite_add(suite, readers_cross_holes_by_themselves_and_are_told_of_them);
    suite_add(suite, a_single_reader_does_not_wait_for_the_load_of_a_long_backlog);
    suite_add(suite, waiting_subscription_is_told_of_an_event_that_is_removed_before_its_turn);
    suite_add(suite, subscriptions_keep_waiting_when_a_new_event_of_another_name_is_removed);
    suite_add(suite, stable_order_asks_the_store_once_for_all_subscriptions);
    suite_add(suite, stable_order_without_matches_waits_and_keeps_its_cursor_fresh);
    suite_add(suite, stable_order_shares_a_round_among_equal_filters);
    suite_add(suite, tails_end_if_the_node_gets_stuck_in_the_turn_of_a_commit);
    return check_main(suite);
}
