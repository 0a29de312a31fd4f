// What a node lets the holder of a derived token do over HTTP, and for how long.

#include "proto/model/access/derived_token.h"
#include "proto/model/access/token.h"
#include "server/session/access/access.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/native_fixture.h"

#define ONE(text)                                                                                  \
    {                                                                                              \
        .entries = {rights_entry(bytes_of_text(text))}, .count = 1                                 \
    }

enum { LIFE_MS = 25000 };

static const uint8_t MAKER[TOKEN_LENGTH] = {7};

static struct node_fixture fixture;
static struct native_client client;
static bool is_at_socket; // as an administrator
static char token[DERIVED_TOKEN_TEXT_LENGTH_MAX + 1];
static unsigned verified_count;

// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)
int __real_ed25519_verify(const uint8_t *key, struct bytes message, const uint8_t *signature);
int __wrap_ed25519_verify(const uint8_t *key, struct bytes message, const uint8_t *signature);
int __wrap_ed25519_verify(const uint8_t *key, struct bytes message, const uint8_t *signature)
{
    verified_count++;
    return __real_ed25519_verify(key, message, signature);
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

static struct rights maker_rights(void)
{
    return (struct rights){.may_delegate = true, .produce = ONE("/s/**"), .consume = ONE("/s/**")};
}

// Makes it the node's only token. `expires_ms` 0: never.
static void set_maker(struct rights rights, uint64_t expires_ms, bool is_closed)
{
    struct access_fold fold = {0};
    struct buffer encoded = {0};
    uint8_t key[ED25519_KEY_LENGTH];
    uint64_t until_ms = UINT64_MAX;
    ck_assert(derived_token_key(MAKER, key) == 0 && rights_encode(&rights, &encoded) == 0 &&
              access_key_append(&encoded, key) == 0);
    struct access_event event = {
        .kind = ACCESS_GRANTED,
        .id = {.counter = 1, .actor = 1},
        .about = {{1}},
        .name = bytes_of_text("maker"),
        .expires_ms = expires_ms,
        .rights = buffer_bytes(&encoded),
    };
    ck_assert_int_eq(sha256(bytes_of(MAKER, sizeof MAKER), event.hash), 0);
    ck_assert_int_eq(access_fold_add(&fold, &event), 0);
    ck_assert_int_eq(
        node_set_access(fixture.node, &fold, true, is_closed, fixture.log.now_ms, &until_ms), 0);
    access_fold_deinit(&fold);
    buffer_deinit(&encoded);
}

static void derive_at(uint64_t made_ms, const char *produce, const char *consume)
{
    const struct derived_token wanted = {
        .made_ms = made_ms,
        .expires_ms = made_ms + LIFE_MS,
        .rights = {.produce = ONE(produce), .consume = ONE(consume)},
    };
    ck_assert_int_eq(derived_token_make(MAKER, &wanted, token, NULL), 0);
}

static void reconnect(void)
{
    if (client.frontend) {
        native_client_close(&client);
    }
    client = (struct native_client){.fixture = &fixture};
    const struct frontend_config config = {
        .service = fixture.service,
        .peer_name = "test",
        .owner = &client,
        .is_administrator = is_at_socket,
    };
    ck_assert_int_eq(FRONTEND_HTTP.open(&config, &client.frontend), 0);
}

static void set_up(void)
{
    node_fixture_init(&fixture, 1);
    client = (struct native_client){0};
    is_at_socket = false;
    verified_count = 0;
    set_maker(maker_rights(), 0, false);
    derive_at(fixture.log.now_ms, "/s/1", "/s/1");
    reconnect();
}

static void tear_down(void)
{
    native_client_close(&client);
    node_fixture_deinit(&fixture);
}

static const char *received_text(void)
{
    native_run(&client);
    ck_assert_int_eq(buffer_append(&client.received, bytes_of("", 1)), 0);
    client.received.length--;
    return (const char *)client.received.data;
}

// The token goes into the URL if `line` ends with "token=". `part` is expected in the answer. A
// connection that the answer ends is replaced.
static void expect_answer(const char *line, const char *status, const char *part)
{
    static char request[3 * DERIVED_TOKEN_TEXT_LENGTH_MAX];
    bool is_in_url = strstr(line, "token=") != NULL;
    snprintf(request, sizeof request,
             "%s%s HTTP/1.1\r\nHost: localhost\r\n%s: Bearer %s\r\nContent-Length: 0\r\n\r\n", line,
             is_in_url ? token : "", is_in_url ? "Unused" : "Authorization", token);
    buffer_clear(&client.received);
    native_feed(&client, bytes_of_text(request));
    const char *answer = received_text();
    ck_assert_msg(strlen(answer) > 12 && strncmp(answer + 9, status, 3) == 0 &&
                      strstr(answer, part) != NULL,
                  "%s: expected %s %s\n%s", line, status, part, answer);
    if (strstr(answer, "Connection: close") != NULL && FRONTEND_HTTP.is_idle(client.frontend)) {
        reconnect();
    }
}

static bool has_tail_ended(void)
{
    bool has_error = strstr(received_text(), "\"mark\":\"error\"") != NULL;
    ck_assert(has_error == FRONTEND_HTTP.is_idle(client.frontend));
    return has_error;
}

START_TEST(it_has_its_own_rights_and_not_its_makers)
{
    set_up();
    expect_answer("POST /events/s/1", "201", "");
    expect_answer("POST /events/s/2", "403", "");
    expect_answer("GET /events/s/2", "403", "only /s/1");
    expect_answer("GET /events", "200", "\"/s/1\"");
    token_format(MAKER, token);
    expect_answer("POST /events/s/2", "201", "");
    derive_at(fixture.log.now_ms, "/s/1", "/s/1");
    expect_answer("POST /events/s/2", "403", "");
    expect_answer("GET /events", "200", "");
    ck_assert_ptr_null(strstr(received_text(), "/s/2"));
    token[0] = '\0';
    expect_answer("GET /events", "401", "needs a token");
    tear_down();
}
END_TEST

START_TEST(it_works_in_the_urls_of_streams_and_deliveries)
{
    set_up();
    expect_answer("POST /events/s/1?token=", "201", "");
    expect_answer("POST /events/s/2?token=", "403", "");
    expect_answer("GET /status?token=", "400", "only streams");
    expect_answer("GET /events/s/1?follow&access_token=", "200", "\"/s/1\"");
    tear_down();
}
END_TEST

START_TEST(it_is_no_administrator_even_of_one_or_at_the_socket)
{
    static const char *const refused[] = {
        "DELETE /events/s/1",
        "GET /metrics",
        "GET /cluster",
        "GET /subscriptions",
        "PUT /subscriptions/mine?namespace=/s/1",
        "POST /subscriptions/jobs/next",
        "GET /events?namespace=/$weir/parked/jobs",
        "GET /events?namespace=/$weir/imports&attr=writer=*",
    };
    set_up();
    set_maker((struct rights){.is_admin = true, .may_delegate = true}, 0, false);
    derive_at(fixture.log.now_ms, "**", "**");
    for (int round = 0; round < 2; round++) {
        is_at_socket = round == 1;
        reconnect();
        expect_answer("POST /events/any", "201", "");
        for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
            expect_answer(refused[i], "403", "");
        }
    }
    tear_down();
}
END_TEST

START_TEST(it_is_refused_whole_if_its_maker_lacks_a_right)
{
    set_up();
    derive_at(fixture.log.now_ms, "/s/1", "/**");
    expect_answer("POST /events/s/1", "401", "its maker does not have");
    derive_at(fixture.log.now_ms, "/t", "/s/1");
    expect_answer("GET /events/s/1", "401", "its maker does not have");
    tear_down();
}
END_TEST

START_TEST(a_forged_token_learns_nothing_and_loses_its_connection)
{
    set_up();
    derive_at(fixture.log.now_ms, "/s/1", "/**");
    char *digit = token + strlen(token) - 20;
    *digit = *digit == 'A' ? 'B' : 'A';
    expect_answer("GET /events", "401", "wrong signature");
    expect_answer("GET /events", "401", "Connection: close");
    token[60] = '\0';
    expect_answer("GET /events", "401", "cut off");
    token[strlen(DERIVED_TOKEN_PREFIX)] = '\0';
    expect_answer("GET /events", "401", "cut off");
    token[0] = '\0';
    expect_answer("GET /events", "401", "needs a token");
    tear_down();
}
END_TEST

START_TEST(a_tail_ends_when_the_token_expires)
{
    set_up();
    expect_answer("GET /events/s/1?follow", "200", "");
    node_pass_ms(&fixture, LIFE_MS - 1);
    ck_assert(!has_tail_ended());
    node_pass_ms(&fixture, 1);
    ck_assert(has_tail_ended() && strstr(received_text(), "has expired"));
    reconnect();
    expect_answer("GET /events/s/1", "401", "has expired");
    tear_down();
}
END_TEST

START_TEST(a_clock_that_is_set_counts_for_open_connections)
{
    set_up();
    expect_answer("GET /events/s/1", "200", "");
    fixture.log.now_ms += LIFE_MS;
    expect_answer("GET /events/s/1", "401", "has expired");
    derive_at(fixture.log.now_ms, "/s/1", "/s/1");
    expect_answer("GET /events/s/1?follow", "200", "");
    fixture.log.now_ms += LIFE_MS;
    node_pass_ms(&fixture, 10000);
    ck_assert(has_tail_ended());
    tear_down();
}
END_TEST

START_TEST(a_maker_whose_clock_is_far_ahead_is_refused)
{
    set_up();
    derive_at(fixture.log.now_ms + DERIVED_TOKEN_CLOCK_LEAD_MS_MAX + 1, "/s/1", "/s/1");
    expect_answer("GET /events/s/1", "401", "in the future");
    node_pass_ms(&fixture, 1);
    expect_answer("GET /events/s/1", "200", "");
    tear_down();
}
END_TEST

START_TEST(a_tail_ends_with_its_maker_or_its_makers_rights)
{
    struct rights changed[] = {maker_rights(), maker_rights(), maker_rights()};
    changed[0].may_delegate = false;
    changed[1].consume = (struct rights_list)ONE("/s/2");
    set_up();
    for (size_t i = 0; i < 3; i++) {
        set_maker(maker_rights(), 0, false);
        expect_answer("GET /events/s/1?follow", "200", "");
        set_maker((struct rights){.is_admin = true, .may_delegate = true}, 0, false);
        ck_assert(!has_tail_ended());
        set_maker(changed[i], i == 2 ? fixture.log.now_ms : 0, false);
        ck_assert(has_tail_ended());
        reconnect();
        expect_answer("GET /events/s/1", "401", "maker");
    }
    tear_down();
}
END_TEST

START_TEST(a_node_that_lacks_tokens_sends_it_elsewhere)
{
    set_up();
    set_maker(maker_rights(), 0, true);
    expect_answer("GET /events/s/1", "503", "Retry-After");
    tear_down();
}
END_TEST

START_TEST(a_signature_is_verified_once)
{
    set_up();
    for (int i = 0; i < 3; i++) {
        expect_answer("GET /events/s/1", "200", "");
        set_maker(maker_rights(), 0, false);
        expect_answer("GET /events/s/1", "200", "");
        reconnect();
    }
    ck_assert_uint_eq(verified_count, 1);
    tear_down();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("derived_tokens");
    suite_add(suite, it_has_its_own_rights_and_not_its_makers);
    suite_add(suite, it_works_in_the_urls_of_streams_and_deliveries);
    suite_add(suite, it_is_no_administrator_even_of_one_or_at_the_socket);
    suite_add(suite, it_is_refused_whole_if_its_maker_lacks_a_right);
    suite_add(suite, a_forged_token_learns_nothing_and_loses_its_connection);
    suite_add(suite, a_tail_ends_when_the_token_expires);
    suite_add(suite, a_clock_that_is_set_counts_for_open_connections);
    suite_add(suite, a_maker_whose_clock_is_far_ahead_is_refused);
    suite_add(suite, a_tail_ends_with_its_maker_or_its_makers_rights);
    suite_add(suite, a_node_that_lacks_tokens_sends_it_elsewhere);
    suite_add(suite, a_signature_is_verified_once);
    return check_main(suite);
}
