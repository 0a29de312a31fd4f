// A client does what its token allows and nothing else, from the moment on at which that is known.

#include "proto/model/events/chunk.h"
#include "proto/model/events/event.h"
#include "proto/model/reading/namespace_row.h"
#include "proto/model/requests/request_type.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/given_access.h"
#include "tests/unit/server/node_fixture.h"

static struct node_fixture fixture;
static struct client client; // whose token is the one that grant() changes
static uint64_t next_id;

static const uint8_t TOKEN[TOKEN_LENGTH] = {1, 2, 3};
static const uint8_t OTHER[TOKEN_LENGTH] = {1, 2, 4};

// --- What there is -----------------------------------------------------------------------------

// Commits an event. `from`: of a parked one.
static struct event_id store(const char *name, const char *from)
{
    struct buffer event = {0};
    struct buffer attributes = {0};
    const struct attribute attribute = {
        .key = bytes_of_text(PARKED_FROM), .value = bytes_of_text(from), .value_is_text = true};
    ck_assert_int_eq(attributes_append(&attributes, &attribute, 1, (struct event_id){0}), 0);
    ck_assert_int_eq(event_append(&event, bytes_of_text(name), bytes_of("\0\0\0\1", 4),
                                  from[0] ? buffer_bytes(&attributes) : (struct bytes){0}),
                     0);
    const struct append_run run = {.length = (uint32_t)event.length, .count = 1};
    struct append append = {
        .kind = name[1] == '$' ? APPEND_SYSTEM : APPEND_PRODUCE,
        .bytes = buffer_bytes(&event),
        .runs = &run,
        .runs_count = 1,
        .events = 1,
    };
    ck_assert_int_eq(fixture_submit(&fixture.log, &append), 0);
    buffer_deinit(&event);
    buffer_deinit(&attributes);
    return (struct event_id){.counter = append.first, .actor = 1};
}

static struct rights_list list_of(const char *const *names)
{
    struct rights_list list = {0};
    for (; *names; names++) {
        list.entries[list.count++] = rights_entry(bytes_of_text(*names));
    }
    return list;
}

#define LIST(...) list_of((const char *const[]){__VA_ARGS__, NULL})

static void publish(bool is_on, bool is_closed, const struct rights *rights)
{
    struct given_token token = {0};
    ck_assert_int_eq(sha256(bytes_of(TOKEN, sizeof TOKEN), token.hash), 0);
    if (rights) {
        token.rights = *rights;
    }
    give_access(fixture.node, is_on, is_closed, &token, rights != NULL);
    client_run(&client);
}

static void grant(struct rights_list produce, struct rights_list consume)
{
    publish(true, false, &(struct rights){.produce = produce, .consume = consume});
}

static void begin(void)
{
    node_fixture_init(&fixture, 1);
    client_open(&client, &fixture);
    ck_assert_int_eq(session_set_token(client.session, bytes_of(TOKEN, sizeof TOKEN)), 0);
}

static void end(void)
{
    client_close(&client);
    node_fixture_deinit(&fixture);
}

static const struct answer_copy *ask_by(struct client *by, struct request request)
{
    request.id = ++next_id;
    client_submit(by, &request);
    client_run(by);
    const struct answer_copy *answer = client_answer(by, request.id);
    ck_assert_ptr_nonnull(answer);
    return answer;
}

static const struct answer_copy *ask(struct request request)
{
    return ask_by(&client, request);
}

static void check_code(const struct answer_copy *answer, uint32_t code, const char *text)
{
    ck_assert_uint_eq(answer->kind, REPLY_ERROR);
    ck_assert_uint_eq(answer->code, code);
    ck_assert_msg(strstr(answer->text, text) != NULL, "no \"%s\" in: %s", text, answer->text);
}

static const struct answer_copy *get(struct event_id id)
{
    return ask((struct request){.kind = REQUEST_GET, .get = {.event = id}});
}

static struct stream *subscribe(const char *pattern)
{
    struct request request = subscribe_request(++next_id, pattern);
    struct stream *stream = client_subscribe(&client, &request);
    client_run(&client);
    return stream;
}

static void check_names(const struct stream *stream, const char *const *names)
{
    size_t count = 0;
    for (; *names; names++, count++) {
        ck_assert_msg(count < stream->count, "%s is missing", *names);
        ck_assert_str_eq(stream->events[count].name, *names);
    }
    ck_assert_uint_eq(stream->count, count);
}

#define NAMES(stream, ...) check_names(stream, (const char *const[]){__VA_ARGS__, NULL})

// --- Tokens ------------------------------------------------------------------------------------

START_TEST(a_token_is_needed_when_access_is_on)
{
    struct client stranger;
    begin();
    client_open(&stranger, &fixture);
    const struct request status = {.kind = REQUEST_STATUS};
    ck_assert_uint_eq(ask_by(&stranger, status)->kind, REPLY_STATUS);
    check_code(ask(status), WIRE_DENIED, "not valid"); // off, but the token is unknown
    publish(false, false, &(struct rights){0});
    ck_assert_uint_eq(ask_by(&stranger, status)->kind, REPLY_STATUS);
    ck_assert_uint_eq(ask(status)->kind, REPLY_STATUS);
    publish(true, false, &(struct rights){0});
    check_code(ask_by(&stranger, status), WIRE_DENIED, "WEIR_TOKEN");
    ck_assert_uint_eq(ask_by(&stranger, (struct request){.kind = REQUEST_PING})->kind, REPLY_PONG);
    ck_assert_ptr_nonnull(session_denial(stranger.session));
    ck_assert_ptr_null(session_denial(client.session));
    ck_assert_int_eq(session_set_token(stranger.session, bytes_of(OTHER, sizeof OTHER)), 0);
    check_code(ask_by(&stranger, status), WIRE_DENIED, "not valid");
    publish(true, true, &(struct rights){.is_admin = true});
    check_code(ask(status), WIRE_BUSY, "caught up");
    session_set_administrator(stranger.session);
    ck_assert_uint_eq(ask_by(&stranger, status)->kind, REPLY_STATUS);
    client_close(&stranger);
    end();
}
END_TEST

START_TEST(only_administrators_command_the_cluster)
{
    struct client stranger;
    begin();
    client_open(&stranger, &fixture);
    const struct request cluster = {.kind = REQUEST_CLUSTER};
    const struct request list = {.kind = REQUEST_ACCESS};
    const struct request socket = {.kind = REQUEST_ACCESS, .access = {.which = ACCESS_SOCKET}};
    grant(LIST("**"), LIST("**"));
    check_code(ask(cluster), WIRE_DENIED, "administrators");
    check_code(ask(list), WIRE_DENIED, "administrators");
    check_code(ask_by(&stranger, socket), WIRE_DENIED, "WEIR_TOKEN");
    check_code(ask(socket), WIRE_DENIED, "on the node's own machine");
    session_set_local(stranger.session);
    // This node has no cluster: so far does a request come that is allowed.
    check_code(ask_by(&stranger, socket), WIRE_UNSUPPORTED, "without a cluster");
    publish(true, false, &(struct rights){.is_admin = true});
    check_code(ask(cluster), WIRE_UNSUPPORTED, "without a cluster");
    check_code(ask(list), WIRE_UNSUPPORTED, "without a cluster");
    publish(false, false, NULL);
    check_code(ask_by(&stranger, cluster), WIRE_UNSUPPORTED, "without a cluster");
    check_code(ask_by(&stranger, list), WIRE_DENIED, "administrators");
    client_close(&stranger);
    end();
}
END_TEST

START_TEST(a_row_without_a_permission_is_for_administrators)
{
    struct client stranger;
    begin();
    client_open(&stranger, &fixture);
    const struct request request = {.kind = (enum request_kind)REQUEST_KIND_MAX};
    ck_assert_ptr_null(request_type_of(request.kind)->name); // the row names nothing at all
    grant(LIST("**"), LIST("**"));
    check_code(ask(request), WIRE_DENIED, "administrators");
    check_code(ask_by(&stranger, request), WIRE_DENIED, "WEIR_TOKEN");
    publish(false, false, &(struct rights){.is_admin = true});
    check_code(ask_by(&stranger, request), WIRE_DENIED, "administrators");
    // The administrator passes the check, and learns that the row has no handler either.
    check_code(ask(request), WIRE_UNSUPPORTED, "not allowed here");
    client_close(&stranger);
    end();
}
END_TEST

static const struct answer_copy *strand(uint16_t actor, uint64_t after)
{
    return ask((struct request){.kind = REQUEST_STRAND, .strand = {actor, after}});
}

START_TEST(only_administrators_read_chunks_and_those_have_everything)
{
    begin();
    store("/a", "");
    store("/$weir/access", "");
    uint64_t last = store("/b", "").counter;
    grant(LIST("**"), LIST("**"));
    check_code(strand(1, 0), WIRE_DENIED, "administrators");
    publish(false, false, NULL);
    check_code(strand(1, 0), WIRE_DENIED, "not valid");
    publish(true, false, &(struct rights){.is_admin = true});
    const struct answer_copy *answer = strand(1, 0);
    ck_assert_uint_eq(answer->kind, REPLY_STRAND);
    struct bytes rest = buffer_bytes(&answer->rows);
    struct chunk_header header = {0};
    uint64_t before = 0;
    for (size_t i = 0; i < 3; i++, before = chunk_last(&header)) {
        struct bytes chunk;
        ck_assert_int_eq(chunk_next(&rest, &header, &chunk), 0);
        ck_assert_int_eq(chunk_verify(&header, chunk), 0);
        ck_assert_uint_eq(header.prev, before);
    }
    ck_assert_uint_eq(rest.length, 0);
    ck_assert_uint_eq(before, last);
    answer = strand(1, last);
    ck_assert_uint_eq(answer->kind, REPLY_STRAND);
    ck_assert_uint_eq(answer->rows.length, 0);
    ck_assert_uint_eq(strand(9, 0)->rows.length, 0);
    check_code(strand(1, last + 1), WIRE_NOT_FOUND, "no chunk that ends with");
    check_code(strand(0, 0), WIRE_INVALID_ID, "actor");
    check_code(strand(1, UINT64_MAX), WIRE_INVALID_ID, "counter");
    end();
}
END_TEST

// --- Produce -----------------------------------------------------------------------------------

static const struct answer_copy *produce(const char *first, const char *second)
{
    struct buffer events = {0};
    struct request request = {.kind = REQUEST_PRODUCE, .produce = {.events_count = 3}};
    ck_assert_int_eq(event_append_plain(&events, bytes_of_text(first), (struct bytes){0}), 0);
    ck_assert_int_eq(event_append_plain(&events, bytes_of_text(first), (struct bytes){0}), 0);
    ck_assert_int_eq(event_append_plain(&events, bytes_of_text(second), (struct bytes){0}), 0);
    request.produce.events = buffer_bytes(&events);
    const struct answer_copy *answer = ask(request);
    buffer_deinit(&events);
    return answer;
}

START_TEST(produces_to_names_that_it_has_a_right_to)
{
    begin();
    grant(LIST("/a", "/orders/**"), LIST("/b"));
    ck_assert_uint_eq(produce("/a", "/orders/7")->kind, REPLY_PRODUCED);
    check_code(produce("/a", "/b"), WIRE_DENIED, "event 3 of 3: this token has no right to");
    check_code(produce("/b", "/a"), WIRE_DENIED, "event 1 of 3");
    grant(LIST("/b"), LIST("/b"));
    ck_assert_uint_eq(produce("/b", "/b")->kind, REPLY_PRODUCED);
    check_code(produce("/a", "/a"), WIRE_DENIED, "produce to /a");
    end();
}
END_TEST

START_TEST(a_produce_that_waits_is_refused_when_rights_change)
{
    begin();
    grant(LIST("/a"), LIST("/a"));
    struct buffer events = {0};
    struct buffer cursor = {0};
    struct version_vector later = {0};
    ck_assert_int_eq(version_vector_set(&later, 9, 1), 0);
    ck_assert_int_eq(version_vector_encode(&later, &cursor), 0);
    ck_assert_int_eq(event_append_plain(&events, bytes_of_text("/a"), (struct bytes){0}), 0);
    struct request request = {.kind = REQUEST_PRODUCE, .id = ++next_id};
    request.produce.events = buffer_bytes(&events);
    request.produce.events_count = 1;
    request.produce.after.cursor = buffer_bytes(&cursor);
    client_submit(&client, &request);
    client_run(&client);
    ck_assert_ptr_null(client_answer(&client, request.id));
    grant(LIST("/b"), LIST("/a"));
    check_code(client_answer(&client, request.id), WIRE_BUSY, "nothing was stored");
    version_vector_deinit(&later);
    buffer_deinit(&cursor);
    buffer_deinit(&events);
    end();
}
END_TEST

// --- Reading -----------------------------------------------------------------------------------

START_TEST(subscribes_to_what_it_may_read)
{
    begin();
    store("/a", "");
    store("/orders/7", "");
    store("/secret", "");
    grant((struct rights_list){0}, LIST("/a", "/orders/**"));
    NAMES(subscribe("/orders/*"), "/orders/7");
    NAMES(subscribe(NULL), "/a", "/orders/7"); // all that it may
    static const char *const wrong[] = {"/secret", "/**", "**", "/a*", "/$weir/members"};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        const struct stream *stream = subscribe(wrong[i]);
        ck_assert_msg(stream->error == WIRE_DENIED, "%s: %u", wrong[i], stream->error);
    }
    ck_assert_uint_eq(subscribe("/a[")->error, WIRE_INVALID_GLOB);
    grant(LIST("/a"), (struct rights_list){0});
    ck_assert_uint_eq(subscribe(NULL)->error, WIRE_DENIED);
    end();
}
END_TEST

START_TEST(who_names_nothing_is_told_what_he_gets)
{
    struct session_item item;
    begin();
    grant((struct rights_list){0}, LIST("/a", "/orders/**"));
    struct request request = subscribe_request(++next_id, NULL);
    client_submit(&client, &request);
    ck_assert(session_take(client.session, &item));
    ck_assert_uint_eq(item.head.kind, REPLY_SUBSCRIBED);
    ck_assert(bytes_equal(item.head.subscribed.entries, bytes_of_text("/a\n/orders/**")));
    request = subscribe_request(++next_id, "/a");
    client_submit(&client, &request);
    ck_assert(session_take(client.session, &item));
    ck_assert_uint_eq(item.head.subscribed.entries.length, 0);
    end();
}
END_TEST

START_TEST(a_read_on_its_way_is_refused_when_its_right_ends)
{
    begin();
    store("/a", "");
    grant((struct rights_list){0}, LIST("/a"));
    const struct request last = {.kind = REQUEST_LAST, .id = ++next_id, .last = {.events_max = 5}};
    client_submit(&client, &last);
    ck_assert_ptr_null(client_answer(&client, last.id));
    grant((struct rights_list){0}, LIST("/b"));
    check_code(client_answer(&client, last.id), WIRE_DENIED, "any more");
    end();
}
END_TEST

START_TEST(an_open_subscription_ends_when_its_right_does)
{
    begin();
    grant((struct rights_list){0}, LIST("/a/**", "/b"));
    const struct stream *a = subscribe("/a/*");
    const struct stream *b = subscribe("/b");
    store("/a/1", "");
    store("/b", "");
    client_run(&client);
    NAMES(a, "/a/1");
    grant((struct rights_list){0}, LIST("/b"));
    store("/a/2", "");
    store("/b", "");
    client_run(&client);
    ck_assert(a->is_over && a->error == WIRE_DENIED);
    NAMES(a, "/a/1");
    ck_assert(!b->is_over);
    NAMES(b, "/b", "/b");
    publish(true, false, NULL); // the token was removed
    ck_assert(b->is_over && b->error == WIRE_DENIED);
    ck_assert_ptr_nonnull(session_denial(client.session));
    end();
}
END_TEST

START_TEST(what_it_may_not_read_is_not_found)
{
    begin();
    struct event_id seen = store("/a", "");
    struct event_id hidden = store("/b", "");
    struct event_id members = store("/$weir/members", "");
    grant((struct rights_list){0}, LIST("/a", "/c"));
    ck_assert_uint_eq(get(seen)->kind, REPLY_EVENTS);
    check_code(get(hidden), WIRE_NOT_FOUND, "no event");
    check_code(get(members), WIRE_NOT_FOUND, "no event");
    struct request last = {.kind = REQUEST_LAST, .last = {.events_max = 5}};
    NAMES(&ask(last)->events, "/a");
    last.last.entries[0] = rights_entry(bytes_of_text("/b"));
    last.last.entries_count = 1;
    check_code(ask(last), WIRE_DENIED, "only /a, /c");
    struct request next = {.kind = REQUEST_NEIGHBOR, .neighbor = {.which = NEIGHBOR_NEXT}};
    next.neighbor.event = seen;
    check_code(ask(next), WIRE_NOT_FOUND, "no matching event");
    next.neighbor.entries[0] = rights_entry(bytes_of_text("**"));
    next.neighbor.entries_count = 1;
    check_code(ask(next), WIRE_DENIED, "only /a, /c");
    end();
}
END_TEST

static unsigned count_namespaces(const char *pattern)
{
    struct request request = {.kind = REQUEST_NAMESPACES};
    request.namespaces.pattern = bytes_of_text(pattern);
    const struct answer_copy *answer = ask(request);
    ck_assert_uint_eq(answer->kind, REPLY_NAMESPACES);
    struct bytes rest = buffer_bytes(&answer->rows);
    unsigned count = 0;
    for (struct namespace_row row; rest.length > 0; count++) {
        ck_assert_int_eq(namespace_row_next(&rest, &row), 0);
    }
    return count;
}

START_TEST(lists_namespaces_that_it_may_read)
{
    begin();
    store("/a", "");
    store("/b", "");
    store("/orders/7", "");
    store("/$weir/parked/x", "/a");
    grant((struct rights_list){0}, LIST("/a", "/orders/**"));
    ck_assert_uint_eq(count_namespaces(""), 2);
    ck_assert_uint_eq(count_namespaces("/orders/*"), 1);
    struct request request = {.kind = REQUEST_NAMESPACES};
    request.namespaces.pattern = bytes_of_text("/$weir/parked/*");
    check_code(ask(request), WIRE_DENIED, "only");
    end();
}
END_TEST

START_TEST(status_says_nothing_about_others)
{
    begin();
    store("/a", "");
    grant(LIST("**"), LIST("**"));
    const struct request status = {.kind = REQUEST_STATUS};
    const struct answer_copy *answer = ask(status);
    ck_assert_uint_eq(answer->kind, REPLY_STATUS);
    ck_assert_uint_eq(answer->status.events, 0);
    ck_assert_uint_eq(answer->status.disk_free_bytes, 0);
    ck_assert_uint_eq(answer->status.actor, 1);
    publish(true, false, &(struct rights){.is_admin = true});
    ck_assert_uint_eq(ask(status)->status.events, 1);
    end();
}
END_TEST

// --- The system's names ------------------------------------------------------------------------

START_TEST(events_of_access_are_hidden_from_everybody)
{
    begin();
    struct event_id id = store(ACCESS_NAMESPACE, "");
    store("/$weir/members", "");
    publish(true, false, &(struct rights){.is_admin = true});
    check_code(get(id), WIRE_NOT_FOUND, "no event");
    NAMES(subscribe("/$weir/**"), "/$weir/members");
    NAMES(subscribe("/$weir/acces?"), NULL);
    ck_assert_uint_eq(subscribe("/$weir/access")->error, WIRE_DENIED);
    ck_assert_uint_eq(count_namespaces("/$weir/*"), 1);
    struct request exact = subscribe_request(++next_id, ACCESS_NAMESPACE);
    exact.subscribe.entries[0].is_exact = true;
    struct stream *stream = client_subscribe(&client, &exact);
    client_run(&client);
    ck_assert_uint_eq(stream->error, WIRE_DENIED);
    end();
}
END_TEST

START_TEST(a_parked_event_needs_the_right_to_where_it_was)
{
    begin();
    struct event_id seen = store("/$weir/parked/mail", "/a");
    struct event_id hidden = store("/$weir/parked/mail", "/b");
    struct event_id silent = store("/$weir/parked/mail", "");
    grant((struct rights_list){0}, LIST("/a"));
    ck_assert_uint_eq(get(seen)->kind, REPLY_EVENTS);
    check_code(get(hidden), WIRE_NOT_FOUND, "no event");
    check_code(get(silent), WIRE_NOT_FOUND, "no event");
    const struct stream *stream = subscribe("/$weir/parked/mail");
    ck_assert_uint_eq(stream->error, 0);
    ck_assert_uint_eq(stream->count, 1);
    ck_assert_int_eq(event_id_compare(stream->events[0].id, seen), 0);
    store("/$weir/parked/mail", "/b"); // as they come, too
    store("/$weir/parked/mail", "/a");
    client_run(&client);
    ck_assert_uint_eq(stream->count, 2);
    struct request last = {.kind = REQUEST_LAST, .last = {.events_max = 9, .entries_count = 1}};
    last.last.entries[0] = rights_entry(bytes_of_text("/$weir/parked/**"));
    ck_assert_uint_eq(ask(last)->events.count, 2);
    grant((struct rights_list){0}, LIST("/b"));
    ck_assert_uint_eq(stream->error, WIRE_DENIED);
    end();
}
END_TEST

START_TEST(a_version_needs_either_right_and_a_page_the_right_to_consume)
{
    begin();
    grant(LIST("/written"), LIST("/read"));
    struct request version = {.kind = REQUEST_VERSION, .version.name = bytes_of_text("/read")};
    ck_assert_uint_eq(ask(version)->kind, REPLY_VERSION);
    version.version.name = bytes_of_text("/written");
    ck_assert_uint_eq(ask(version)->kind, REPLY_VERSION);
    version.version.name = bytes_of_text("/other");
    check_code(ask(version), WIRE_DENIED, "no right");
    struct request page = {REQUEST_PAGE, .page = {.name = bytes_of_text("/read"), .events_max = 1}};
    ck_assert_uint_eq(ask(page)->kind, REPLY_EVENTS);
    page.page.name = bytes_of_text("/written");
    check_code(ask(page), WIRE_DENIED, "no right");
    end();
}
END_TEST

START_TEST(a_change_decodes_no_other_token_again)
{
    enum { COUNT = 100 };
    static struct given_token tokens[COUNT];
    node_fixture_init(&fixture, 1);
    client_open(&client, &fixture);
    for (unsigned i = 0; i < COUNT; i++) {
        tokens[i] = (struct given_token){.hash = {0, (uint8_t)i}, .rights.consume = LIST("/a")};
    }
    ck_assert_int_eq(sha256(bytes_of(TOKEN, sizeof TOKEN), tokens[50].hash), 0);
    give_access(fixture.node, true, false, tokens, COUNT);
    client_run(&client);
    ck_assert_int_eq(session_set_token(client.session, bytes_of(TOKEN, sizeof TOKEN)), 0);
    const struct rights *rights = session_rights(client.session);
    ck_assert(rights_cover_name(&rights->consume, bytes_of_text("/a")));

    tokens[49].rights.consume = LIST("/b");
    give_access(fixture.node, true, false, tokens, COUNT - 1);
    client_run(&client);
    ck_assert_ptr_eq(session_rights(client.session), rights);

    tokens[50].rights.consume = LIST("/b");
    give_access(fixture.node, true, false, tokens, COUNT);
    client_run(&client);
    ck_assert(!rights_cover_name(&session_rights(client.session)->consume, bytes_of_text("/a")));
    client_close(&client);
    node_fixture_deinit(&fixture);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("service_access");
    suite_add(suite, a_token_is_needed_when_access_is_on);
    suite_add(suite, only_administrators_command_the_cluster);
    suite_add(suite, a_row_without_a_permission_is_for_administrators);
    suite_add(suite, only_administrators_read_chunks_and_those_have_everything);
    suite_add(suite, produces_to_names_that_it_has_a_right_to);
    suite_add(suite, a_produce_that_waits_is_refused_when_rights_change);
    suite_add(suite, subscribes_to_what_it_may_read);
    suite_add(suite, who_names_nothing_is_told_what_he_gets);
    suite_add(suite, a_read_on_its_way_is_refused_when_its_right_ends);
    suite_add(suite, an_open_subscription_ends_when_its_right_does);
    suite_add(suite, what_it_may_not_read_is_not_found);
    suite_add(suite, lists_namespaces_that_it_may_read);
    suite_add(suite, status_says_nothing_about_others);
    suite_add(suite, events_of_access_are_hidden_from_everybody);
    suite_add(suite, a_parked_event_needs_the_right_to_where_it_was);
    suite_add(suite, a_version_needs_either_right_and_a_page_the_right_to_consume);
    suite_add(suite, a_change_decodes_no_other_token_again);
    return check_main(suite);
}
