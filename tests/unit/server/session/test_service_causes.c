// Reads of /a while its newest value waits for a cause, although its older values are removed: by a
// trim in the same slot, or by the policy `last`.

#include "proto/model/numbered/trimmed.h"
#include "server/cluster/cluster.h"
#include "server/frontend/frontend.h"
#include "server/frontend/resp/settings.h"
#include "server/session/query/read_age.h"
#include "server/session/query/read_guard.h"
#include "server/session/service_state.h"
#include "server/turn.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/node_fixture.h"

enum { CAUSE_ACTOR = 2, PLAIN_ACTOR = 3, ID = 1 };
enum writer { BY_TRIM, BY_POLICY, WRITERS_COUNT };

static struct node_fixture fixture;
static struct client client;
static struct fixture_peer causes;
static struct fixture_peer values;
static uint16_t values_actor;
static uint64_t kept_count; // of the values; 0: new values remove nothing

// Value N has the counter 10 * N + 5, its removal the next one, and its cause 10 * N.
static uint64_t counter_of(uint64_t value)
{
    return 10 * value + 5;
}

static void add_chunk(struct buffer *chunks, struct fixture_peer *strand,
                      struct chunk_header header, struct buffer *body)
{
    size_t offset = chunks->length;
    header.count = 1;
    header.prev = strand->last;
    header.prev_hash = strand->hash;
    header.timestamp_ms = fixture.log.now_ms;
    ck_assert_int_eq(chunk_append(chunks, &header, buffer_bytes(body), NULL), 0);
    *strand = (struct fixture_peer){header.first, chunk_hash(chunks->data + offset)};
    buffer_deinit(body);
}

static void store_chunks(struct buffer *chunks, const struct version_vector *awaited)
{
    struct append append = {
        .kind = APPEND_CHUNKS, .bytes = buffer_bytes(chunks), .causes = awaited};
    ck_assert_int_eq(fixture_submit(&fixture.log, &append), 0);
    buffer_deinit(chunks);
}

static void supply_cause(uint64_t value)
{
    struct buffer chunks = {0}, body = {0};
    ck_assert_int_eq(event_append_plain(&body, bytes_of_text("/cause"), bytes_of_text("data")), 0);
    add_chunk(&chunks, &causes, (struct chunk_header){.actor = CAUSE_ACTOR, .first = 10 * value},
              &body);
    store_chunks(&chunks, NULL);
}

static void encode_removal(uint64_t value, struct buffer *body)
{
    uint64_t floor = value > kept_count ? value - kept_count : 1;
    const struct trimmed trimmed = {
        .version = value, .time_ms = 1, .floor = floor, .floor_counter = counter_of(floor)};
    struct removal removal = {.names = {bytes_of_text("/a"), true}};
    struct buffer numbers = {0}, data = {0};
    ck_assert_int_eq(position_add(&removal.position, values_actor, 1, trimmed.floor_counter), 0);
    ck_assert(values_actor == PLAIN_ACTOR || trimmed_encode(&trimmed, &numbers) == 0);
    removal.trimmed = buffer_bytes(&numbers);
    ck_assert_int_eq(removal_encode(&removal, &data), 0);
    ck_assert_int_eq(
        event_append_plain(body, bytes_of_text(REMOVALS_NAMESPACE), buffer_bytes(&data)), 0);
    removal_deinit(&removal);
    buffer_deinit(&numbers);
    buffer_deinit(&data);
}

static void store_value(uint64_t value)
{
    const struct event event = {.name = bytes_of_text("/a"), .data = bytes_of_text("data")};
    const struct event_number number = {.number = value, .time_ms = 1};
    const bool removes = value > 1 && kept_count > 0;
    struct chunk_header header = {
        .actor = values_actor, .first = counter_of(value), .open = removes};
    struct buffer chunks = {0}, body = {0};
    ck_assert_int_eq(values_actor == PLAIN_ACTOR
                         ? event_append_plain(&body, event.name, event.data)
                         : event_append_numbered(&body, &event, &number, NULL),
                     0);
    add_chunk(&chunks, &values, header, &body);
    if (removes) {
        encode_removal(value, &body);
        header = (struct chunk_header){
            .actor = values_actor, .first = header.first + 1, .flags = CHUNK_HAS_SYSTEM};
        add_chunk(&chunks, &values, header, &body);
    }
    struct version_entry cause = {.counter = 10 * value, .actor = CAUSE_ACTOR};
    store_chunks(&chunks, &(struct version_vector){.entries = &cause, .count = 1});
}

// Value 1 was visible, and value 2 has replaced it, but is held back.
static void begin(enum writer writer)
{
    causes = values = (struct fixture_peer){0};
    values_actor = writer == BY_TRIM ? SERIES_ACTOR_MIN : PLAIN_ACTOR;
    kept_count = 1;
    node_fixture_init(&fixture, 1);
    client_open(&client, &fixture);
    supply_cause(1);
    store_value(1);
    store_value(2);
    client_run(&client);
}

static void end(void)
{
    client_close(&client);
    if (fixture.service->cluster) {
        service_shut_down(fixture.service);
    }
    node_fixture_deinit(&fixture);
}

static void ask_last(const char *name)
{
    struct request request = {.kind = REQUEST_LAST, .id = ID};
    request.last.entries[0] = (struct filter_entry){bytes_of_text(name), true};
    request.last.entries_count = 1;
    request.last.events_max = 5;
    client_submit(&client, &request);
}

static void ask_neighbor(enum neighbor_kind which, const char *pattern)
{
    struct request request = {.kind = REQUEST_NEIGHBOR, .id = ID};
    request.neighbor = (struct request_neighbor){
        .which = which, .event = {counter_of(1), values_actor}, .entries_count = 1};
    request.neighbor.entries[0].text = bytes_of_text(pattern);
    client_submit(&client, &request);
}

// Asks for the newest value of /a, and checks that the query waits.
static void await_value(enum request_kind kind)
{
    struct request request = {.kind = kind, .id = ID};
    if (kind == REQUEST_NEIGHBOR) {
        ask_neighbor(NEIGHBOR_FIRST, "/a");
    } else if (kind == REQUEST_PAGE) {
        request.page = (struct request_page){
            .name = bytes_of_text("/a"), .first = 2, .events_max = 1, .is_forward = true};
        client_submit(&client, &request);
    } else {
        request.last = (struct request_last){.entries_count = 1, .events_max = 1};
        request.last.entries[0] = (struct filter_entry){bytes_of_text("/a"), true};
        client_submit(&client, &request);
    }
    client_run(&client);
    ck_assert_ptr_null(client_answer(&client, ID));
}

static void erase_values(void)
{
    struct removal removal = {.names = {bytes_of_text("/a"), true}, .is_erasure = true};
    ck_assert_int_eq(position_add(&removal.position, values_actor, 1, values.last), 0);
    (void)fixture_remove(&fixture.log, &removal);
    removal_deinit(&removal);
}

static struct stream *replay(enum end_kind end_kind)
{
    struct request request = subscribe_request(ID + 1, "/a");
    request.subscribe.end = end_kind;
    struct stream *stream = client_subscribe(&client, &request);
    client_run(&client);
    return stream;
}

static void expect_only(const struct stream *stream, uint64_t counter)
{
    ck_assert_uint_eq(stream->error + stream->gone_count, 0);
    ck_assert_uint_eq(stream->count, 1);
    ck_assert_uint_eq(stream->events[0].id.counter, counter);
}

static const struct answer_copy *answer(void)
{
    client_run(&client);
    const struct answer_copy *found = client_answer(&client, ID);
    ck_assert_ptr_nonnull(found);
    return found;
}

START_TEST(reads_wait_for_the_value_that_has_replaced_the_removed_one)
{
    begin(_i);
    ask_last("/a");
    const struct stream *stream = replay(END_NOW);
    ck_assert(!client_answer(&client, ID) && !stream->is_over);
    supply_cause(2);
    expect_only(&answer()->events, counter_of(2));
    expect_only(stream, counter_of(2));
    end();
}
END_TEST

START_TEST(reads_of_other_namespaces_do_not_wait)
{
    begin(_i);
    ask_last("/cause");
    expect_only(&answer()->events, 10);
    end();
}
END_TEST

START_TEST(a_value_that_becomes_visible_during_a_query_is_found)
{
    begin(_i);
    ask_last("/a");
    supply_cause(2);
    expect_only(&answer()->events, counter_of(2));
    end();
}
END_TEST

START_TEST(a_neighbor_that_is_found_does_not_wait)
{
    begin(BY_TRIM);
    ask_neighbor(_i == 0 ? NEIGHBOR_FIRST : NEIGHBOR_PREVIOUS, "/**");
    expect_only(&answer()->events, 10);
    end();
}
END_TEST

static const enum request_kind WAITING_KINDS[] = {REQUEST_LAST, REQUEST_NEIGHBOR, REQUEST_PAGE};

START_TEST(a_query_omits_a_value_that_was_erased_while_it_waited)
{
    begin(BY_TRIM);
    await_value(WAITING_KINDS[_i]);
    erase_values();
    supply_cause(2);
    ck_assert_uint_eq(answer()->code, WAITING_KINDS[_i] == REQUEST_NEIGHBOR ? WIRE_NOT_FOUND : 0);
    ck_assert_uint_eq(answer()->events.count, 0);
    end();
}
END_TEST

START_TEST(a_query_omits_a_value_that_a_policy_removed_while_it_waited)
{
    begin(BY_POLICY);
    await_value(WAITING_KINDS[_i]);
    (void)fixture_remove_held(&fixture.log, "/a*");
    supply_cause(2);
    ck_assert_uint_eq(answer()->code, WAITING_KINDS[_i] == REQUEST_NEIGHBOR ? WIRE_NOT_FOUND : 0);
    ck_assert_uint_eq(answer()->events.count, 0);
    end();
}
END_TEST

START_TEST(an_erasure_counts_although_the_next_value_is_held_back)
{
    begin(BY_TRIM);
    await_value(WAITING_KINDS[_i]);
    erase_values();
    store_value(3);
    supply_cause(2);
    client_run(&client);
    supply_cause(3);
    expect_only(&answer()->events, counter_of(3));
    end();
}
END_TEST

// The next value is stored while the query waits for the previous one.
static void replace_value_slowly(uint64_t value)
{
    store_value(value + 1);
    node_pass_ms(&fixture, 1000);
    supply_cause(value);
    client_run(&client);
}

START_TEST(a_query_omits_a_value_that_was_trimmed_a_second_ago)
{
    begin(BY_TRIM);
    await_value(WAITING_KINDS[_i]);
    replace_value_slowly(2);
    supply_cause(3);
    expect_only(&answer()->events, counter_of(3));
    end();
}
END_TEST

START_TEST(a_query_fails_if_its_values_are_trimmed_during_each_long_wait)
{
    begin(BY_TRIM);
    await_value(WAITING_KINDS[_i]);
    for (uint64_t value = 2; value <= 2 + READ_SLOW_REPEATS_MAX; value++) {
        ck_assert_ptr_null(client_answer(&client, ID));
        replace_value_slowly(value);
    }
    ck_assert_uint_eq(answer()->code, WIRE_BUSY);
    end();
}
END_TEST

// Runs the node until nothing moves, and adds the front end's output to the text.
static void receive_text(struct frontend *frontend, char *text, size_t size)
{
    for (unsigned round = 0; round < 20; round++) {
        struct iovec piece;
        node_settle(&fixture);
        if (FRONTEND_RESP.peek(frontend, &piece, 1) > 0) {
            size_t length = strlen(text);
            snprintf(text + length, size - length, "%.*s", (int)piece.iov_len,
                     (const char *)piece.iov_base);
            FRONTEND_RESP.sent(frontend, piece.iov_len);
        }
    }
}

static const char *const REDIS_READS[] = {
    "*4\r\n$6\r\nXRANGE\r\n$2\r\n/a\r\n$1\r\n-\r\n$1\r\n+\r\n",
    "*4\r\n$9\r\nXREVRANGE\r\n$2\r\n/a\r\n$1\r\n+\r\n$1\r\n-\r\n",
    "*4\r\n$5\r\nXREAD\r\n$7\r\nSTREAMS\r\n$2\r\n/a\r\n$1\r\n0\r\n",
    "*6\r\n$5\r\nXREAD\r\n$7\r\nSTREAMS\r\n$2\r\n/b\r\n$2\r\n/a\r\n$1\r\n0\r\n$1\r\n0\r\n",
    "*6\r\n$5\r\nXREAD\r\n$7\r\nSTREAMS\r\n$2\r\n/a\r\n$2\r\n/b\r\n$1\r\n0\r\n$1\r\n0\r\n",
    "*3\r\n$5\r\nXINFO\r\n$6\r\nSTREAM\r\n$2\r\n/a\r\n",
};
enum { XREAD_OF_TWO_KEYS = 3 };
enum { REDIS_READS_COUNT = sizeof REDIS_READS / sizeof *REDIS_READS };

// XINFO counts the stream's groups, which only a member of a cluster knows.
static void become_member(void)
{
    struct cluster_config config = {.identity = fixture.identity, .was_clean = true};
    struct reason reason = {0};
    ck_assert_msg(cluster_new(fixture.service, &config, &reason) == 0, "%s", reason.text);
    node_settle(&fixture);
}

// Sends the command on a new connection.
static struct frontend *send_redis_read(const char *command)
{
    static struct resp_shared shared = {.budget_bytes = SIZE_MAX};
    static struct resp_settings settings = {.shared = &shared};
    const struct frontend_config config = {
        .service = fixture.service, .peer_name = "test", .is_local = true, .settings = &settings};
    struct frontend *frontend;
    size_t taken, wanted;
    if (strstr(command, "XINFO")) {
        become_member();
    }
    ck_assert_int_eq(FRONTEND_RESP.open(&config, &frontend), 0);
    ck_assert_int_ge(
        FRONTEND_RESP.feed(frontend, bytes_of_text(command), fixture.now, &taken, &wanted), 0);
    return frontend;
}

// Also checks that it waits.
static struct frontend *await_redis_read(const char *command)
{
    char text[8] = "";
    struct frontend *frontend = send_redis_read(command);
    receive_text(frontend, text, sizeof text);
    ck_assert_str_eq(text, "");
    return frontend;
}

// The pass leaves out the entries that come after its beginning, and the trim takes the others.
START_TEST(an_xread_of_several_keys_finds_the_entry_that_replaces_another_during_its_pass)
{
    char text[1024] = "";
    begin(BY_TRIM);
    supply_cause(2);
    client_run(&client);
    struct frontend *frontend = send_redis_read(REDIS_READS[XREAD_OF_TWO_KEYS]);
    supply_cause(3);
    store_value(3);
    receive_text(frontend, text, sizeof text);
    ck_assert_msg(strstr(text, "\n1-3\r\n*"), "reply: %s", text);
    FRONTEND_RESP.close(frontend);
    end();
}
END_TEST

START_TEST(a_redis_read_omits_an_entry_that_was_trimmed_a_second_ago)
{
    char text[1024] = "";
    begin(BY_TRIM);
    struct frontend *frontend = await_redis_read(REDIS_READS[_i]);
    store_value(3);
    node_pass_ms(&fixture, 1000);
    supply_cause(2);
    supply_cause(3);
    receive_text(frontend, text, sizeof text);
    ck_assert_msg(strstr(text, "\n1-3\r\n*") && !strstr(text, "\n1-2\r\n*"), "reply: %s", text);
    FRONTEND_RESP.close(frontend);
    end();
}
END_TEST

START_TEST(a_redis_read_fails_if_its_entries_are_trimmed_during_each_long_wait)
{
    char text[1024] = "";
    begin(BY_TRIM);
    struct frontend *frontend = await_redis_read(REDIS_READS[_i]);
    for (uint64_t value = 2; value < 50 && text[0] == '\0'; value++) {
        store_value(value + 1);
        node_pass_ms(&fixture, 1000);
        supply_cause(value);
        receive_text(frontend, text, sizeof text);
    }
    ck_assert_str_eq(text, "-TRYAGAIN " TEXT_HELD_BACK "\r\n");
    FRONTEND_RESP.close(frontend);
    end();
}
END_TEST

static void sweep_everything(void)
{
    static uint64_t now_ms;
    for (unsigned i = 0; i < 100; i++) {
        now_ms += 1000;
        (void)store_step_sweep(fixture.log.store, now_ms);
    }
}

// The node stays one value behind for a second, while events of another namespace are removed.
static void lag_beside_removal(uint64_t value, bool is_swept)
{
    kept_count = 0;
    store_value(value + 1);
    (void)fixture_remove_held(&fixture.log, "/cause");
    if (is_swept) {
        sweep_everything();
        ck_assert_uint_eq(store_removals_pending(fixture.log.store), 0);
    }
    node_pass_ms(&fixture, 1000);
    supply_cause(value);
}

#define LONG_NAME "/a-name-that-is-longer-than-the-part-which-is-kept"
static const struct {
    const char *removed;
    const char *read;
    bool is_met;
} SWEPT_REMOVALS[] = {
    {"/cause", "/cause", true},
    {"/cause", "/c*", true},
    {"/cause", "/a*", false},
    {"/cause", "/*x", false},
    {"/c*", "/cause", true},
    {"/c*", "/**", true},
    {"/c*", "/a", false},
    {"/c*", "/a/**", false},
    {LONG_NAME, LONG_NAME, true},
    {LONG_NAME, LONG_NAME "*", true},
    {LONG_NAME, LONG_NAME "2", false},
    {LONG_NAME, "/b*", false},
};

START_TEST(a_swept_removal_concerns_only_the_reads_of_its_names)
{
    const struct filter_entry entry = {.text = bytes_of_text(SWEPT_REMOVALS[_i].read)};
    struct filter *filter;
    struct reason reason;
    struct read_age age;
    begin(BY_TRIM);
    ck_assert_int_eq(filter_new(&entry, 1, &filter, &reason), 0);
    read_age_begin(&age, client.session);
    (void)fixture_remove_held(&fixture.log, SWEPT_REMOVALS[_i].removed);
    sweep_everything();
    client_run(&client);
    ck_assert_int_eq(read_age_has_met_removal(&age, client.session, filter),
                     SWEPT_REMOVALS[_i].is_met);
    filter_unref(filter);
    end();
}
END_TEST

START_TEST(a_page_is_not_repeated_for_a_removal_of_another_namespace)
{
    begin(BY_TRIM);
    await_value(REQUEST_PAGE);
    lag_beside_removal(2, _i);
    expect_only(&answer()->events, counter_of(2));
    end();
}
END_TEST

START_TEST(a_redis_read_is_not_repeated_for_a_removal_of_another_key)
{
    char text[1024] = "";
    begin(BY_TRIM);
    struct frontend *frontend = await_redis_read(REDIS_READS[_i / 2]);
    for (uint64_t value = 2; value < 50 && text[0] == '\0'; value++) {
        lag_beside_removal(value, _i % 2);
        receive_text(frontend, text, sizeof text);
    }
    ck_assert_msg(strstr(text, "\n1-2\r\n*"), "reply: %s", text);
    FRONTEND_RESP.close(frontend);
    end();
}
END_TEST

// The page finds its newest number erased, and keeps its view while it looks for an older one.
START_TEST(a_backward_page_counts_all_waits_of_its_view)
{
    begin(BY_TRIM);
    kept_count = 0;
    store_value(3);
    supply_cause(2);
    supply_cause(3);
    struct removal removal = {.names = {bytes_of_text("/a"), true}};
    ck_assert_int_eq(position_add(&removal.position, values_actor, counter_of(3), counter_of(3)),
                     0);
    (void)fixture_remove(&fixture.log, &removal);
    removal_deinit(&removal);
    store_value(4);
    client_run(&client);
    struct request request = {.kind = REQUEST_PAGE, .id = ID};
    request.page =
        (struct request_page){.name = bytes_of_text("/a"), .first = 1, .last = 3, .events_max = 1};
    client_submit(&client, &request);
    client_run(&client);
    kept_count = 1;
    store_value(5);
    for (uint64_t value = 4; value <= 5; value++) {
        ck_assert_ptr_null(client_answer(&client, ID));
        node_pass_ms(&fixture, 600);
        supply_cause(value);
        client_run(&client);
    }
    ck_assert_uint_eq(answer()->code + answer()->events.count, 0);
    end();
}
END_TEST

// The page looks up the version and then its window. Each lookup waits 600 ms, and has a new view.
START_TEST(a_backward_page_does_not_count_the_waits_of_an_earlier_view)
{
    begin(BY_TRIM);
    kept_count = 2;
    store_value(3);
    supply_cause(2);
    struct request request = {.kind = REQUEST_PAGE, .id = ID};
    request.page = (struct request_page){.name = bytes_of_text("/a"), .events_max = 1};
    client_run(&client);
    client_submit(&client, &request);
    client_run(&client);
    for (uint64_t value = 3; value <= 4; value++) {
        ck_assert_ptr_null(client_answer(&client, ID));
        store_value(value + 1);
        node_pass_ms(&fixture, 600);
        supply_cause(value);
        client_run(&client);
    }
    expect_only(&answer()->events, counter_of(3));
    end();
}
END_TEST

START_TEST(a_fresh_replay_is_not_told_of_a_removal_that_came_while_it_waited)
{
    begin(_i);
    const struct stream *stream = replay(END_NOW);
    store_value(3);
    supply_cause(2);
    client_run(&client);
    supply_cause(3);
    client_run(&client);
    expect_only(stream, counter_of(3));
    end();
}
END_TEST

START_TEST(a_query_does_not_chase_values_that_are_always_held_back)
{
    begin(_i);
    ask_last("/a");
    for (uint64_t value = 2; value <= 6; value++) {
        client_run(&client);
        store_value(value + 1);
        supply_cause(value);
    }
    ck_assert_uint_eq(answer()->events.count, 1);
    end();
}
END_TEST

START_TEST(a_replay_does_not_wait_for_later_removals_that_leave_it_a_value)
{
    begin(_i);
    const struct stream *stream = replay(END_NOW);
    kept_count = 2;
    store_value(3);
    supply_cause(2);
    client_run(&client);
    expect_only(stream, counter_of(2));
    end();
}
END_TEST

START_TEST(only_the_right_reads_wait_after_many_removals_were_swept)
{
    enum { NEWEST = 600 };
    begin(_i);
    for (uint64_t value = 3; value <= NEWEST; value++) {
        store_value(value);
    }
    for (uint64_t now_ms = 1000; now_ms <= 5000000; now_ms += 1000) {
        (void)store_step_sweep(fixture.log.store, now_ms);
    }
    ask_last("/cause");
    const struct stream *stream = replay(END_NOW);
    expect_only(&answer()->events, 10);
    supply_cause(NEWEST);
    client_run(&client);
    expect_only(stream, counter_of(NEWEST));
    end();
}
END_TEST

START_TEST(a_long_wait_ends_with_an_error)
{
    begin(_i);
    ask_last("/a");
    const struct stream *stream = replay(END_NOW);
    node_pass_ms(&fixture, 10000);
    ck_assert_uint_eq(answer()->code, WIRE_BUSY);
    ck_assert_uint_eq(stream->error, WIRE_BUSY);
    end();
}
END_TEST

START_TEST(a_tail_begins_after_a_long_wait_and_gets_the_value_later)
{
    begin(_i);
    const struct stream *stream = replay(END_NEVER);
    node_pass_ms(&fixture, 10000);
    client_run(&client);
    ck_assert(stream->is_subscribed);
    supply_cause(2);
    client_run(&client);
    expect_only(stream, counter_of(2));
    end();
}
END_TEST

START_TEST(a_client_may_leave_while_its_reads_wait)
{
    begin(_i);
    ask_last("/a");
    (void)replay(END_NOW);
    client_drop(&client);
    supply_cause(2);
    node_settle(&fixture);
    ck_assert(list_is_empty(&fixture.service->waiters));
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("server/service_causes");
    suite_add_loop(suite, reads_wait_for_the_value_that_has_replaced_the_removed_one, 0,
                   WRITERS_COUNT);
    suite_add_loop(suite, reads_of_other_namespaces_do_not_wait, 0, WRITERS_COUNT);
    suite_add_loop(suite, a_value_that_becomes_visible_during_a_query_is_found, 0, WRITERS_COUNT);
    suite_add_loop(suite, a_neighbor_that_is_found_does_not_wait, 0, 2);
    suite_add_loop(suite, a_query_omits_a_value_that_was_erased_while_it_waited, 0, 3);
    suite_add_loop(suite, a_query_omits_a_value_that_a_policy_removed_while_it_waited, 0, 2);
    suite_add_loop(suite, an_erasure_counts_although_the_next_value_is_held_back, 0, 2);
    suite_add_loop(suite, a_query_omits_a_value_that_was_trimmed_a_second_ago, 0, 3);
    suite_add_loop(suite, a_query_fails_if_its_values_are_trimmed_during_each_long_wait, 0, 3);
    suite_add_loop(suite, a_redis_read_omits_an_entry_that_was_trimmed_a_second_ago, 0,
                   REDIS_READS_COUNT);
    suite_add_loop(suite, a_redis_read_fails_if_its_entries_are_trimmed_during_each_long_wait, 0,
                   REDIS_READS_COUNT);
    suite_add(suite,
              an_xread_of_several_keys_finds_the_entry_that_replaces_another_during_its_pass);
    suite_add_loop(suite, a_swept_removal_concerns_only_the_reads_of_its_names, 0,
                   sizeof SWEPT_REMOVALS / sizeof *SWEPT_REMOVALS);
    suite_add_loop(suite, a_page_is_not_repeated_for_a_removal_of_another_namespace, 0, 2);
    suite_add_loop(suite, a_redis_read_is_not_repeated_for_a_removal_of_another_key, 0,
                   REDIS_READS_COUNT * 2);
    suite_add(suite, a_backward_page_counts_all_waits_of_its_view);
    suite_add(suite, a_backward_page_does_not_count_the_waits_of_an_earlier_view);
    suite_add_loop(suite, a_fresh_replay_is_not_told_of_a_removal_that_came_while_it_waited, 0,
                   WRITERS_COUNT);
    suite_add_loop(suite, a_query_does_not_chase_values_that_are_always_held_back, 0,
                   WRITERS_COUNT);
    suite_add_loop(suite, a_replay_does_not_wait_for_later_removals_that_leave_it_a_value, 0,
                   WRITERS_COUNT);
    suite_add_loop(suite, only_the_right_reads_wait_after_many_removals_were_swept, 0,
                   WRITERS_COUNT);
    suite_add_loop(suite, a_long_wait_ends_with_an_error, 0, WRITERS_COUNT);
    suite_add_loop(suite, a_tail_begins_after_a_long_wait_and_gets_the_value_later, 0,
                   WRITERS_COUNT);
    suite_add_loop(suite, a_client_may_leave_while_its_reads_wait, 0, WRITERS_COUNT);
    return check_main(suite);
}
