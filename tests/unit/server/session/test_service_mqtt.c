// Only sessions of MQTT write its two folders, and their events reach only those who name them.

#include "proto/model/cluster/format.h"
#include "proto/model/events/namespace.h"
#include "proto/model/mqtt/session_record.h"
#include "server/session/session.h"
#include "storage/store_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/given_access.h"
#include "tests/unit/server/node_fixture.h"

#define COPY RETAINED_PREFIX "a/b"
#define RECORD SESSIONS_PREFIX "k/1"

static struct node_fixture fixture;
static struct client device; // has TOKEN once there is one
static struct client native;
static uint64_t next_id;
static struct buffer events;
static uint32_t events_count;

static const uint8_t TOKEN[TOKEN_LENGTH] = {1, 2, 3};

static void begin_with(uint32_t format)
{
    node_fixture_begin(&fixture, 1);
    fixture.identity.format = format;
    node_fixture_open(&fixture);
    client_open(&device, &fixture);
    client_open(&native, &fixture);
    session_set_protocol(device.session, PROTOCOL_MQTT);
}

static void end(void)
{
    client_close(&device);
    client_close(&native);
    node_fixture_deinit(&fixture);
    buffer_deinit(&events);
}

// Both clients get a token with these rights. NULL: the token is unknown.
static void grant(const char *produce, const char *read)
{
    struct given_token token = {0};
    ck_assert_int_eq(sha256(bytes_of(TOKEN, sizeof TOKEN), token.hash), 0);
    if (produce) {
        token.rights.produce = (struct rights_list){{rights_entry(bytes_of_text(produce))}, 1};
        token.rights.read = (struct rights_list){{rights_entry(bytes_of_text(read))}, 1};
    }
    give_access(fixture.node, true, false, &token, produce != NULL);
    client_run(&device);
    ck_assert_int_eq(session_set_token(device.session, bytes_of(TOKEN, sizeof TOKEN)), 0);
    ck_assert_int_eq(session_set_token(native.session, bytes_of(TOKEN, sizeof TOKEN)), 0);
}

static const struct answer_copy *ask(struct client *by, struct request request)
{
    request.id = ++next_id;
    client_submit(by, &request);
    client_run(by);
    const struct answer_copy *answer = client_answer(by, request.id);
    ck_assert_ptr_nonnull(answer);
    return answer;
}

static void add_with(const char *name, size_t length, uint64_t ttl_ms)
{
    struct buffer attributes = {0};
    uint8_t *data = calloc(1, length + 1);
    if (ttl_ms != 0) {
        ck_assert_int_eq(attributes_append_ttl(&attributes, NULL, 0, (struct event_id){0}, ttl_ms),
                         0);
    }
    ck_assert_int_eq(event_append(&events, bytes_of_text(name), bytes_of(data, length),
                                  buffer_bytes(&attributes)),
                     0);
    events_count++;
    free(data);
    buffer_deinit(&attributes);
}

static void add(const char *name)
{
    add_with(name, 20, 0);
}

// Produces the added events, and returns the error or 0.
static uint32_t produce(struct client *by)
{
    const struct answer_copy *answer =
        ask(by, (struct request){
                    .kind = REQUEST_PRODUCE,
                    .produce = {.events = buffer_bytes(&events), .events_count = events_count}});
    buffer_clear(&events);
    events_count = 0;
    return answer->kind == REPLY_ERROR ? answer->code : 0;
}

static struct stream *subscribe(struct client *by, const char *pattern, bool is_latest)
{
    struct request request = subscribe_request(++next_id, pattern);
    request.subscribe.entries[0].dots = DOTS_MATCHED;
    request.subscribe.is_latest = is_latest;
    request.subscribe.end = is_latest ? END_NOW : request.subscribe.end;
    struct stream *stream = client_subscribe(by, &request);
    client_run(by);
    return stream;
}

static bool can_get(struct client *by, uint64_t counter)
{
    const struct request request = {.kind = REQUEST_GET, .get.event = {counter, 1}};
    return ask(by, request)->events.count == 1;
}

START_TEST(only_mqtt_writes_the_folders_and_no_other_name_of_the_system)
{
    begin_with(FORMAT_MQTT);
    const char *const refused[] = {"/$weir/access", "/$weir/retained", RETAINED_PREFIX "$SYS/a",
                                   SESSIONS_PREFIX "\n"};
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
        add("/a/b");
        add(refused[i]);
        ck_assert_uint_eq(produce(&device), WIRE_INVALID_NAMESPACE);
    }
    add(COPY);
    ck_assert_uint_eq(produce(&native), WIRE_INVALID_NAMESPACE);
    add(RECORD);
    ck_assert_uint_eq(produce(&native), WIRE_INVALID_NAMESPACE);
    ck_assert_uint_eq(subscribe(&native, NULL, false)->count, 0);
    end();
}
END_TEST

START_TEST(the_folders_need_the_format)
{
    begin_with(FORMAT_MQTT - 1);
    add(RECORD);
    ck_assert_uint_eq(produce(&device), WIRE_NEEDS_UPGRADE);
    end();
}
END_TEST

START_TEST(a_copy_needs_the_right_to_its_topic_and_a_record_none)
{
    begin_with(FORMAT_MQTT);
    grant("/a/**", "/none");
    add_with("/a/b", 1, 60000);
    add_with(COPY, 0, 60000);
    add_with(RECORD, 1, 60000);
    ck_assert_uint_eq(produce(&device), 0);
    add(RETAINED_PREFIX "b/b");
    ck_assert_uint_eq(produce(&device), WIRE_DENIED);
    add_with("/a/b", 1, 60000);
    ck_assert_uint_eq(produce(&native), WIRE_DENIED);
    grant(NULL, NULL);
    add(RECORD);
    ck_assert_uint_eq(produce(&device), WIRE_DENIED);
    end();
}
END_TEST

START_TEST(only_a_record_may_exceed_the_limit_of_data)
{
    begin_with(FORMAT_MQTT);
    add_with(RECORD, SESSION_RECORD_BYTES_MAX + NODE_DATA_BYTES_MAX, 0);
    ck_assert_uint_eq(produce(&device), 0);
    add_with(RECORD, SESSION_RECORD_BYTES_MAX + NODE_DATA_BYTES_MAX + 1, 0);
    ck_assert_uint_eq(produce(&device), WIRE_TOO_LARGE);
    add_with(COPY, NODE_DATA_BYTES_MAX + 1, 0);
    ck_assert_uint_eq(produce(&device), WIRE_TOO_LARGE);
    end();
}
END_TEST

static void check_ordinary(const struct stream *stream, size_t count)
{
    ck_assert_uint_eq(stream->count, count);
    for (size_t i = 0; i < count; i++) {
        ck_assert_str_eq(stream->events[i].name, "/a/b");
    }
}

static int count_row(void *context, struct bytes key, struct bytes value)
{
    ++*(unsigned *)context;
    return 0;
}

START_TEST(readers_of_everything_and_a_start_pass_the_folders)
{
    enum { PAIRS = 5000, RUN = 200 };
    begin_with(FORMAT_MQTT);
    struct stream *tail = subscribe(&native, NULL, false);
    struct stream *copies = subscribe(&native, COPY, false);
    for (unsigned i = 0; i < PAIRS; i++) {
        add("/a/b");
        add(COPY);
    }
    for (unsigned i = 0; i < 2 * RUN; i++) {
        add(i < RUN ? RECORD : "/a/b");
    }
    add(RECORD);
    ck_assert_uint_eq(produce(&device), 0);
    add("/a/b");
    ck_assert_uint_eq(produce(&native), 0);
    check_ordinary(tail, PAIRS + RUN + 1);
    check_ordinary(subscribe(&native, NULL, false), PAIRS + RUN + 1);
    check_ordinary(subscribe(&native, "/*/**", true), 1);
    ck_assert_uint_eq(copies->count, PAIRS);
    for (unsigned i = 0; i < PAIRS; i++) {
        ck_assert_uint_eq(copies->events[i].id.counter, tail->events[i].id.counter + 1);
    }
    fixture_index(&fixture.log);
    struct store_status status;
    store_status(fixture.log.store, &status);
    ck_assert_uint_eq(status.user_events, PAIRS + RUN + 1);
    ck_assert_uint_eq(status.user_namespaces, 1);
    unsigned rows = 0;
    ck_assert_int_eq(
        store_visit_meta(fixture.log.store, bytes_of_text(META_SYSTEM), count_row, &rows), 0);
    ck_assert_uint_eq(rows, 0);
    end();
}
END_TEST

START_TEST(a_copy_is_read_with_the_right_to_its_topic)
{
    begin_with(FORMAT_MQTT);
    add(COPY);
    add(RETAINED_PREFIX "b/b");
    add(RETAINED_PREFIX "a/.hidden");
    add(COPY);
    ck_assert_uint_eq(produce(&device), 0);
    grant("/none", "/a/**");
    for (int i = 0; i < 2; i++) {
        struct client *by = i == 0 ? &device : &native;
        ck_assert_uint_eq(subscribe(by, RETAINED_PREFIX "a/*", true)->count, 2);
        ck_assert_uint_eq(subscribe(by, RETAINED_PREFIX "**", true)->error, WIRE_DENIED);
        ck_assert_uint_eq(subscribe(by, RETAINED_PREFIX "b/b", true)->error, WIRE_DENIED);
        ck_assert_uint_eq(subscribe(by, NULL, false)->count, 0);
        ck_assert(can_get(by, 1) && !can_get(by, 2));
    }
    end();
}
END_TEST

START_TEST(records_are_hidden_from_all_but_mqtt_and_the_node)
{
    begin_with(FORMAT_MQTT);
    add(RECORD);
    ck_assert_uint_eq(produce(&device), 0);
    session_set_administrator(native.session);
    const char *const denied[] = {RECORD, SESSIONS_PREFIX "**", "/$weir/sess\\ions/k/*"};
    const char *const passing[] = {"/$weir/**", "/$weir/session?/k/1", "/$weir/sessions*/**"};
    for (size_t i = 0; i < 3; i++) {
        ck_assert_uint_eq(subscribe(&native, denied[i], false)->error, WIRE_DENIED);
        ck_assert_uint_eq(subscribe(&native, passing[i], false)->count, 0);
    }
    ck_assert(!can_get(&native, 1));
    const struct request list = {.kind = REQUEST_NAMESPACES,
                                 .namespaces.pattern = bytes_of_text("/$weir/**")};
    fixture_index(&fixture.log);
    ck_assert_uint_eq(ask(&native, list)->rows.length, 0);
    session_set_inside(native.session);
    ck_assert_uint_eq(subscribe(&native, SESSIONS_PREFIX "**", true)->count, 1);

    grant("/none", "/none");
    ck_assert_uint_eq(subscribe(&device, SESSIONS_PREFIX "k/*", true)->count, 1);
    struct stream *tail = subscribe(&device, SESSIONS_PREFIX "**", false);
    add(RECORD);
    ck_assert_uint_eq(produce(&device), 0);
    ck_assert_uint_eq(tail->count, 2);
    grant(NULL, NULL);
    client_run(&device);
    ck_assert_uint_eq(tail->error, WIRE_DENIED);
    end();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("service_mqtt");
    suite_add(suite, only_mqtt_writes_the_folders_and_no_other_name_of_the_system);
    suite_add(suite, the_folders_need_the_format);
    suite_add(suite, a_copy_needs_the_right_to_its_topic_and_a_record_none);
    suite_add(suite, only_a_record_may_exceed_the_limit_of_data);
    suite_add(suite, readers_of_everything_and_a_start_pass_the_folders);
    suite_add(suite, a_copy_is_read_with_the_right_to_its_topic);
    suite_add(suite, records_are_hidden_from_all_but_mqtt_and_the_node);
    return check_main(suite);
}
