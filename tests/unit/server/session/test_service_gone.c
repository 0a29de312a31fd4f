// A subscription never passes removed events in silence, and never delivers them.

#include "proto/model/cluster/spare_record.h"
#include "server/session/service_state.h"
#include "server/session/session.h"
#include "storage/removal/gone.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/node_fixture.h"

static struct node_fixture fixture;
static struct client client;

static const char *const PATTERNS[] = {"**", "/kind0/*", "/kind1/*"};
enum { PATTERNS_COUNT = 3, UNTOUCHED = 2 }; // the tests remove "/kind0/**"

static void begin(uint32_t features)
{
    node_fixture_init(&fixture, test_seed());
    client_open(&client, &fixture);
    session_set_features(client.session, FEATURE_CHUNKS | FEATURE_LZ4 | features);
    fixture_produce(&fixture.log, 100);
    node_settle(&fixture);
}

static void end(void)
{
    client_close(&client);
    node_fixture_deinit(&fixture);
}

static void remove_kind0(void)
{
    fixture_remove_held(&fixture.log, "/kind0/**");
    node_settle(&fixture);
}

static struct stream *subscribe_at_empty_cursor(uint64_t id, const char *pattern)
{
    struct request request = subscribe_request(id, pattern);
    request.subscribe.start = START_AT_CURSOR;
    request.subscribe.start_cursor = bytes_of_text("\x80");
    return client_subscribe(&client, &request);
}

static void subscribe_all(void)
{
    for (unsigned i = 0; i < PATTERNS_COUNT; i++) {
        struct request request = subscribe_request(1 + i, PATTERNS[i]);
        client_subscribe(&client, &request);
    }
}

// Each has had a mark if the removal concerns it, and no removed event from `seen` on.
static void check_all(const size_t *seen)
{
    for (unsigned i = 0; i < PATTERNS_COUNT; i++) {
        const struct stream *stream = client_stream(&client, 1 + i);
        ck_assert_uint_eq(stream->error, 0);
        ck_assert_uint_eq(stream->gone_count, i != UNTOUCHED);
        ck_assert_uint_eq(stream->gone_at, i != UNTOUCHED ? seen[i] : 0);
        for (size_t k = seen[i]; k < stream->count; k++) {
            ck_assert_ptr_null(strstr(stream->events[k].name, "/kind0/"));
        }
    }
    stream_check(client_stream(&client, 1 + UNTOUCHED), &fixture.log, PATTERNS[UNTOUCHED], NULL, 0);
}

START_TEST(a_cursor_gets_a_mark_and_a_fresh_start_does_not)
{
    begin(FEATURE_GONE);
    remove_kind0();
    struct request request = subscribe_request(9, NULL);
    const struct stream *fresh = client_subscribe(&client, &request);
    for (unsigned i = 0; i < PATTERNS_COUNT; i++) {
        subscribe_at_empty_cursor(1 + i, PATTERNS[i]);
    }
    client_run(&client);
    check_all((size_t[PATTERNS_COUNT]){0});
    ck_assert_str_eq(client_stream(&client, 1)->gone_names, "/kind0/**");
    stream_check(client_stream(&client, 1), &fixture.log, "**", NULL, 0);
    ck_assert_uint_eq(fresh->gone_count, 0);
    stream_check(fresh, &fixture.log, "**", NULL, 0);
    end();
}
END_TEST

START_TEST(a_step_that_waits_is_read_again)
{
    begin(FEATURE_GONE);
    subscribe_all();
    client_receive(&client, PATTERNS_COUNT); // SUBSCRIBED
    node_settle(&fixture);
    remove_kind0();
    client_run(&client);
    check_all((size_t[PATTERNS_COUNT]){0});
    stream_check(client_stream(&client, 1), &fixture.log, "**", NULL, 0);
    end();
}
END_TEST

START_TEST(a_fresh_start_without_marks_begins_again_until_it_has_delivered)
{
    struct request request = subscribe_request(1, NULL);
    begin(0);
    const struct stream *stream = client_subscribe(&client, &request);
    client_receive(&client, 1); // SUBSCRIBED
    node_settle(&fixture);
    remove_kind0();
    fixture_produce(&fixture.log, 20);
    node_settle(&fixture);
    client_run(&client);
    ck_assert_uint_eq(stream->error, 0);
    stream_check(stream, &fixture.log, "**", NULL, 0);
    end();
}
END_TEST

START_TEST(a_removal_during_the_search_for_the_last_event_does_not_fail_the_read)
{
    struct request request = subscribe_request(1, "/kind0/*");
    request.subscribe.start = START_LAST;
    request.subscribe.start_last = 1;
    begin(0);
    const struct stream *stream = client_subscribe(&client, &request);
    remove_kind0();
    client_run(&client);
    ck_assert_uint_eq(stream->error, 0);
    ck_assert_uint_eq(stream->count, 0);
    end();
}
END_TEST

START_TEST(a_fresh_start_fails_if_events_that_came_after_it_are_removed)
{
    struct request request = subscribe_request(1, NULL);
    begin(0);
    const struct stream *stream = client_subscribe(&client, &request);
    client_receive(&client, 1); // SUBSCRIBED
    fixture_produce(&fixture.log, 20);
    remove_kind0();
    client_run(&client);
    ck_assert_uint_eq(stream->error, WIRE_GONE);
    end();
}
END_TEST

START_TEST(live_blocks_that_wait_are_dropped)
{
    size_t seen[PATTERNS_COUNT];
    begin(FEATURE_GONE);
    subscribe_all();
    client_run(&client);
    for (unsigned i = 0; i < PATTERNS_COUNT; i++) {
        seen[i] = client_stream(&client, 1 + i)->count;
    }
    for (unsigned i = 0; i < 5; i++) {
        fixture_produce(&fixture.log, 20);
        node_settle(&fixture);
    }
    remove_kind0();
    client_run(&client);
    check_all(seen);
    end();
}
END_TEST

START_TEST(a_subscription_that_has_caught_up_is_not_disturbed)
{
    begin(0);
    struct request request = subscribe_request(1, NULL);
    const struct stream *stream = client_subscribe(&client, &request);
    client_run(&client);
    remove_kind0();
    fixture_produce(&fixture.log, 20);
    client_run(&client);
    ck_assert(!stream->is_over);
    ck_assert_uint_eq(stream->count, 120);
    end();
}
END_TEST

START_TEST(an_older_client_gets_an_error_whose_cursor_skips_no_survivor)
{
    begin(0);
    remove_kind0();
    for (unsigned i = 0; i < PATTERNS_COUNT; i++) {
        const struct stream *stream = subscribe_at_empty_cursor(1 + i, PATTERNS[i]);
        client_run(&client);
        ck_assert_uint_eq(stream->error, i == UNTOUCHED ? 0 : WIRE_GONE);
        ck_assert_int_eq(stream->is_subscribed, i == UNTOUCHED);
    }
    ck_assert_uint_eq(client_stream(&client, 1)->cursor.count, 0);
    ck_assert_uint_eq(version_vector_get(&client_stream(&client, 2)->cursor, 1), 100);
    end();
}
END_TEST

START_TEST(last_is_complete_although_a_removal_comes_between_its_steps)
{
    for (unsigned steps = 0; steps < 12; steps++) {
        struct request request = {.kind = REQUEST_LAST, .id = 1, .last.events_max = 20};
        begin(0);
        client_submit(&client, &request);
        for (unsigned i = 0; i < steps; i++) {
            node_settle_step(&fixture);
        }
        remove_kind0();
        client_run(&client);
        ck_assert_uint_eq(client_answer(&client, 1)->events.count, 20);
        end();
    }
}
END_TEST

// The node gets holes up to event 40, whose removal is event 7 of that actor.
static void get_holes(uint16_t actor)
{
    struct gone_state *state = &fixture.log.store->gone->state;
    state->serial = state->unexplained_serial = 1;
    ck_assert_int_eq(version_vector_set(&state->unexplained, 1, 40), 0);
    ck_assert_int_eq(version_vector_set(&state->bound, 1, 40), 0);
    ck_assert_int_eq(version_vector_set(&state->needed, actor, 7), 0);
    remove_kind0();
}

static const struct stream *wait_at_holes(uint16_t actor, const char *pattern)
{
    get_holes(actor);
    const struct stream *stream = subscribe_at_empty_cursor(1, pattern);
    client_run(&client);
    node_pass_ms(&fixture, 1000);
    client_run(&client);
    ck_assert(stream->count == 0 && stream->gone_count == 0 && stream->error == 0);
    return stream;
}

START_TEST(a_reader_that_ignores_gaps_does_not_wait_for_a_removal)
{
    begin(FEATURE_GONE);
    session_ignore_gaps(client.session);
    get_holes(9);
    const struct stream *stream = subscribe_at_empty_cursor(1, PATTERNS[UNTOUCHED]);
    client_run(&client);
    ck_assert_uint_gt(stream->count, 0);
    end();
}
END_TEST

START_TEST(the_wait_for_a_removal_ends_when_a_seal_cuts_it_off)
{
    begin(FEATURE_GONE);
    const struct stream *stream = wait_at_holes(9, PATTERNS[UNTOUCHED]);
    ck_assert_int_eq(store_note_seal(fixture.log.store, 9, 6), 0);
    node_pass_ms(&fixture, 1000);
    client_run(&client);
    ck_assert_uint_eq(stream->gone_count, 1);
    ck_assert_uint_gt(stream->count, 0);
    end();
}
END_TEST

START_TEST(the_wait_for_a_removal_ends_after_five_seconds_without_progress)
{
    begin(0);
    const struct stream *stream = wait_at_holes(9, PATTERNS[UNTOUCHED]);
    node_pass_ms(&fixture, 3500);
    client_run(&client);
    ck_assert_uint_eq(stream->error, 0);
    node_pass_ms(&fixture, 1000);
    client_run(&client);
    ck_assert_uint_eq(stream->error, WIRE_BUSY);
    end();
}
END_TEST

static void replicate_removal(unsigned peer)
{
    fixture_replicate(&fixture.log, peer, 7);
    client_run(&client);
}

// A hole may be a removal, so a cursor cannot account for the removals of that actor meanwhile.
START_TEST(a_notice_waits_until_the_reader_can_account_for_it)
{
    for (int is_explained = 0; is_explained < 2; is_explained++) {
        begin(FEATURE_GONE | FEATURE_ACCOUNTED);
        const struct stream *stream = wait_at_holes(2, PATTERNS[0]);
        struct gone_state *state = &fixture.log.store->gone->state;
        ck_assert_int_eq(version_vector_set(&state->needed, 3, 7), 0); // more holes have come
        replicate_removal(0);
        ck_assert_uint_eq(stream->gone_count, 0);
        if (is_explained) {
            replicate_removal(1);
        } else {
            node_pass_ms(&fixture, 5500);
            client_run(&client);
        }
        ck_assert_uint_eq(stream->gone_count, 1);
        ck_assert_uint_gt(stream->count, 0);
        end();
    }
}
END_TEST

// Actor 2 sends the awaited removal as a hole, and names a later one.
static void replace_awaited_removal(uint64_t lag)
{
    struct gone_state *state = &fixture.log.store->gone->state;
    uint64_t awaited = version_vector_get(&state->needed, 2);
    ck_assert_int_eq(version_vector_set(&state->unexplained, 2, awaited), 0);
    ck_assert_int_eq(version_vector_set(&state->needed, 2, COUNTER_MAX), 0);
    fixture_replicate(&fixture.log, 0, 7);
    uint64_t held = version_vector_get(&fixture.log.store->published.vector, 2);
    ck_assert_int_eq(version_vector_set(&state->needed, 2, held + lag), 0);
    client_run(&client);
}

START_TEST(a_reader_awaits_the_successors_of_replaced_removals_for_five_seconds)
{
    begin(0);
    const struct stream *stream = wait_at_holes(2, PATTERNS[UNTOUCHED]);
    for (int i = 0; i < 6; i++) {
        ck_assert_uint_eq(stream->error, 0);
        node_pass_ms(&fixture, 2000);
        replace_awaited_removal(i == 0 ? 7 : 1); // the time begins anew when the lag halves
        ck_assert_uint_eq(stream->count, 0);
    }
    ck_assert_uint_eq(stream->error, WIRE_BUSY);
    end();
}
END_TEST

static void spare_own_events(bool is_spared)
{
    uint8_t value[EVENT_ID_KEY_LENGTH];
    event_id_encode_key((struct event_id){.counter = 5, .actor = 1}, value);
    const struct append_record record = {bytes_of_text(SPARE_RECORD_KEY),
                                         bytes_of(value, is_spared ? sizeof value : 0)};
    struct append append = {.kind = APPEND_RECORDS, .records = &record, .records_count = 1};
    ck_assert_int_eq(fixture_submit(&fixture.log, &append), 0);
}

// The node's own event 7 may be on a branch, and the removal in the other history.
START_TEST(an_unconfirmed_event_does_not_count_as_the_awaited_removal)
{
    for (int is_confirmed = 0; is_confirmed < 2; is_confirmed++) {
        begin(FEATURE_GONE);
        spare_own_events(true);
        const struct stream *stream = wait_at_holes(1, PATTERNS[UNTOUCHED]);
        spare_own_events(!is_confirmed);
        node_pass_ms(&fixture, is_confirmed ? 500 : 5000);
        client_run(&client);
        ck_assert_uint_eq(stream->gone_count, !is_confirmed);
        ck_assert_uint_gt(stream->count, 0);
        end();
    }
}
END_TEST

// Another member's expiry ends at the event 50.1 of the other history. This log spares its own.
START_TEST(an_expiry_that_is_cut_at_a_fork_gives_no_certain_notice)
{
    begin(FEATURE_GONE);
    spare_own_events(true);
    struct removal removal = {.names = {bytes_of_text("/other"), true}, .due_ms = 1};
    struct chunk_header header = {.actor = 2, .first = 200, .count = 1, .flags = CHUNK_HAS_SYSTEM};
    struct buffer data = {0}, body = {0}, chunk = {0};
    ck_assert_int_eq(position_add(&removal.position, 1, 1, 50), 0);
    ck_assert_int_eq(removal_encode(&removal, &data), 0);
    ck_assert_int_eq(
        event_append_plain(&body, bytes_of_text(REMOVALS_NAMESPACE), buffer_bytes(&data)), 0);
    ck_assert_int_eq(chunk_append(&chunk, &header, buffer_bytes(&body), NULL), 0);
    struct append append = {.kind = APPEND_CHUNKS, .bytes = buffer_bytes(&chunk)};
    ck_assert_int_eq(fixture_submit(&fixture.log, &append), 0);
    node_settle(&fixture);
    const struct stream *stream = subscribe_at_empty_cursor(1, "/other");
    client_run(&client);
    ck_assert_uint_eq(stream->gone_count, 1);
    ck_assert(stream->gone_flags & GONE_MAYBE);
    removal_deinit(&removal);
    buffer_deinit(&data);
    buffer_deinit(&body);
    buffer_deinit(&chunk);
    end();
}
END_TEST

// With a fresh start, and with a notice. A subscription that is past the removal needs no mark.
START_TEST(stable_order_tells_the_end_of_a_round_before_it_leaves_out_events)
{
    begin(FEATURE_GONE | FEATURE_ACCOUNTED);
    fixture_replicate(&fixture.log, 0, 3);
    remove_kind0();
    fixture_produce(&fixture.log, 3);
    node_settle(&fixture);
    for (unsigned id = 1; id <= 2; id++) {
        struct request request = subscribe_request(id, NULL);
        request.subscribe.is_stable_order = true;
        if (id == 2) {
            request.subscribe.start = START_AT_CURSOR;
            request.subscribe.start_cursor = bytes_of_text("\x80");
        }
        const struct stream *stream = client_subscribe(&client, &request);
        client_run(&client);
        ck_assert_uint_gt(stream->count, 0);
        ck_assert(version_vector_equal(&stream->round, store_port_vector(fixture.service->port)));
    }
    size_t count = client_stream(&client, 1)->count;
    fixture_produce(&fixture.log, 3);
    client_run(&client);
    ck_assert_uint_eq(client_stream(&client, 1)->count, count + 3);
    ck_assert_uint_eq(client_stream(&client, 1)->round_at, 0);
    ck_assert_uint_eq(client_stream(&client, 2)->round_at, 0);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("service_gone");
    suite_add(suite, a_cursor_gets_a_mark_and_a_fresh_start_does_not);
    suite_add(suite, a_step_that_waits_is_read_again);
    suite_add(suite, a_fresh_start_without_marks_begins_again_until_it_has_delivered);
    suite_add(suite, a_removal_during_the_search_for_the_last_event_does_not_fail_the_read);
    suite_add(suite, a_fresh_start_fails_if_events_that_came_after_it_are_removed);
    suite_add(suite, live_blocks_that_wait_are_dropped);
    suite_add(suite, a_subscription_that_has_caught_up_is_not_disturbed);
    suite_add(suite, an_older_client_gets_an_error_whose_cursor_skips_no_survivor);
    suite_add(suite, last_is_complete_although_a_removal_comes_between_its_steps);
    suite_add(suite, a_reader_that_ignores_gaps_does_not_wait_for_a_removal);
    suite_add(suite, the_wait_for_a_removal_ends_when_a_seal_cuts_it_off);
    suite_add(suite, the_wait_for_a_removal_ends_after_five_seconds_without_progress);
    suite_add(suite, a_notice_waits_until_the_reader_can_account_for_it);
    suite_add(suite, a_reader_awaits_the_successors_of_replaced_removals_for_five_seconds);
    suite_add(suite, an_unconfirmed_event_does_not_count_as_the_awaited_removal);
    suite_add(suite, an_expiry_that_is_cut_at_a_fork_gives_no_certain_notice);
    suite_add(suite, stable_order_tells_the_end_of_a_round_before_it_leaves_out_events);
    return check_main(suite);
}
