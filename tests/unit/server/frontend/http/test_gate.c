// Who may come in over HTTP: what a request says, where it is from, who may do what, and what the
// configuration says, and then the answer. There is nothing at the path: 404 is for who came in.

#include "proto/base/hmac.h"
#include "proto/base/list.h"
#include "proto/model/access/token.h"
#include "server/frontend/frontend.h"
#include "server/frontend/http/settings.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/given_access.h"
#include "tests/unit/server/node_fixture.h"

enum access_state { OFF, ON, CLOSED };

static const struct http_settings OPEN = {.openness = HTTP_OPEN};
static const struct http_settings NONE = {.openness = HTTP_OFF};
static const struct http_settings NAMED = {
    .origins = {"https://shop.example", "http://localhost:8080"},
    .origins_count = 2,
    .names = {"weir.example"},
    .names_count = 1,
    .advertised = "db1.example:3000",
};

// The tokens whose bytes are all 7, or 9 for one for URLs, which the node knows, and another one.
#define KNOWN "weir_BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc"
#define FOR_URL "weir_CQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQk"
#define UNKNOWN "weir_CAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAg"
#define BEARER "Authorization: Bearer "

#define LOCAL "Host: localhost:3000\r\n"
#define STRANGE "Host: evil.example:3000\r\n"

struct visit {
    const char *headers;
    const char *expected; // the status
    const char *part;     // of the answer; NULL: any
    enum access_state access;
    const struct http_settings *settings;
    const char *request; // NULL: GET /nowhere
    const char *peer;    // NULL: by TCP
    const char *refusal;
    bool is_remote;
    bool is_administrator;
};

static const char IN[] = "404";
static const char OUT[] = "403";

static const struct visit MACHINES[] = {
    {LOCAL, IN},
    {LOCAL, OUT, "http: open", .is_remote = true},
    {LOCAL, OUT, "weir access on", .is_remote = true},
    {LOCAL BEARER KNOWN "\r\n", OUT, "http: open", .is_remote = true},
    {LOCAL, IN, .is_remote = true, .settings = &OPEN},
    {LOCAL "X-Forwarded-For: 192.0.2.1\r\n", OUT, "http: open"},
    {LOCAL "x-real-ip: 192.0.2.1\r\n", OUT, "http: open"},
    {LOCAL "Forwarded: for=192.0.2.1\r\n", OUT, "http: open"},
    {LOCAL "Via: 1.1 proxy\r\n", OUT, "http: open"},
    {LOCAL "Via: 1.1 proxy\r\n", IN, .settings = &OPEN},
    {LOCAL, OUT, "http: open", .request = "GET /nowhere HTTP/1.0\r\nX:"},
    {LOCAL, IN, .request = "GET /nowhere HTTP/1.0\r\nX:", .settings = &OPEN},
    {LOCAL BEARER KNOWN "\r\n", IN, .is_remote = true, .access = ON},
    {LOCAL BEARER KNOWN "\r\nVia: 1.1 proxy\r\n", IN, .access = ON},
    {LOCAL, OUT, "https://", .refusal = "use --tls"},
    {LOCAL, OUT, "http: off", .settings = &NONE},
    {LOCAL, OUT, "http: off", .settings = &NONE, .request = "GET /livez"},
    {LOCAL, "200", .is_remote = true, .refusal = "use --tls", .request = "GET /readyz",
     .access = ON},
    {LOCAL "Content-Length: 9\r\n", OUT, .is_remote = true, .request = "POST /livez"},
    {LOCAL "Transfer-Encoding: chunked\r\n", OUT, .is_remote = true, .request = "GET /readyz"},
    {LOCAL, IN, .peer = "unix:pid 1", .is_administrator = true, .access = ON},
    {LOCAL "Via: 1.1 proxy\r\n", OUT, "TCP port", .peer = "unix:pid 1", .is_administrator = true,
     .access = ON},
    {"", "400", "Host"},
};

static const struct visit PAGES[] = {
    {LOCAL "Origin: http://localhost:3000\r\n", IN, "Cross-Origin-Resource-Policy: same-origin"},
    {LOCAL "Origin: http://LOCALHOST:3000\r\n", IN},
    {LOCAL "Origin: http://localhost\r\n", OUT, "http_origins"},
    {LOCAL "Origin: http://evil-localhost:3000\r\n", OUT, "http_origins"},
    {LOCAL "Origin: https://evil.example\r\n", OUT, "pages from https://evil.example may not"},
    {LOCAL "Origin: https://evil.example\r\n" BEARER KNOWN "\r\n", OUT, "http_origins"},
    {LOCAL "Origin: https://evil.example\r\n", OUT, "http_origins", .settings = &OPEN},
    {LOCAL "Origin: https://evil.example\r\n", OUT, .request = "OPTIONS /nowhere"},
    {LOCAL "Origin: https://shop.example\r\nSec-Fetch-Site: same-origin\r\n", IN},
    {LOCAL "Origin: https://shop.example\r\nSec-Fetch-Site: same-site\r\n", OUT},
    {LOCAL "Origin: null\r\n", OUT, "http_origins", .settings = &NAMED},
    {LOCAL "Origin: https://shop.example\r\n", IN,
     "Access-Control-Allow-Origin: https://shop.example\r\n", .settings = &NAMED},
    {LOCAL "Origin: https://shop.example\r\n", IN, "Vary: Origin\r\n", .settings = &NAMED},
    {LOCAL "Origin: https://shop.example.evil.example\r\n", OUT, .settings = &NAMED},
    {LOCAL "Origin: https://shop.example\r\n", "401",
     "Access-Control-Allow-Origin: https://shop.example\r\n", .settings = &NAMED, .access = ON},
    {LOCAL "Origin: https://shop.example\r\n", "204",
     "Access-Control-Allow-Headers: Authorization, *\r\n", .settings = &NAMED, .access = ON,
     .request = "OPTIONS /nowhere"},
    {LOCAL "Sec-Fetch-Site: same-origin\r\nSec-Fetch-Mode: no-cors\r\n", IN},
    {LOCAL "Sec-Fetch-Site: none\r\nSec-Fetch-Mode: navigate\r\n", IN},
    {LOCAL "Sec-Fetch-Site: cross-site\r\nSec-Fetch-Mode: navigate\r\n", IN},
    {LOCAL "Sec-Fetch-Site: cross-site\r\nSec-Fetch-Mode: navigate\r\nContent-Length: 0\r\n", OUT,
     .request = "POST /nowhere"},
    {LOCAL "Sec-Fetch-Site: cross-site\r\nSec-Fetch-Mode: no-cors\r\n", OUT, "fetch"},
    {LOCAL "Sec-Fetch-Site: same-site\r\nSec-Fetch-Mode: no-cors\r\n", OUT, "fetch"},
    {LOCAL "Origin: http://localhost:3000\r\n", IN, .request = "GET http://localhost:3000/nowhere"},
    {LOCAL "Origin: http://localhost:3000\r\n", OUT, "http_origins",
     .request = "GET http://db1:3000/nowhere"},
};

static const struct visit TOKENS[] = {
    {LOCAL BEARER KNOWN "\r\n", IN, .access = ON},
    {LOCAL "authorization: bearer  " KNOWN "\r\n", IN, .access = ON},
    {LOCAL BEARER KNOWN "\r\n", IN},
    {LOCAL, "401", "Authorization: Bearer", .access = ON},
    {LOCAL, "401", "WWW-Authenticate: Bearer", .access = ON},
    {LOCAL BEARER "\r\n", "401", "Authorization: Bearer", .access = ON},
    {LOCAL BEARER UNKNOWN "\r\n", "401", "not valid here", .access = ON},
    {LOCAL BEARER UNKNOWN "\r\n", "401", "not valid here"},
    {LOCAL BEARER "hunter2\r\n", "401", "must begin with weir_"},
    {LOCAL BEARER KNOWN "x\r\n", "401", "must begin with weir_"},
    {LOCAL "Authorization: Basic YTpi\r\n", IN},
    {LOCAL "Authorization: Basic YTpi\r\n", "401", .access = ON},
    {LOCAL BEARER KNOWN "\r\n", "503", "Retry-After", .access = CLOSED},
};

#define STREAM "Accept: text/event-stream\r\n"

static const struct visit URLS[] = {
    {LOCAL STREAM, "200", .request = "GET /events?token=" FOR_URL, .access = ON},
    {LOCAL, "200", .request = "GET /events/a?follow&token=" FOR_URL, .access = ON},
    {STRANGE, "200", .request = "GET /events/a?follow&token=" FOR_URL},
    {LOCAL, "400", "only streams", .request = "GET /events?token=" FOR_URL, .access = ON},
    {LOCAL STREAM, "400", "only streams", .request = "GET /eventsx?token=" FOR_URL, .access = ON},
    {LOCAL STREAM "Content-Length: 0\r\n", "400", "only streams",
     .request = "POST /events/a?token=" FOR_URL, .access = ON},
    {LOCAL STREAM BEARER KNOWN "\r\n", "400", .request = "GET /events?token=" FOR_URL},
    {LOCAL STREAM, OUT, "--url", .request = "GET /events?token=" KNOWN, .access = ON},
    {LOCAL STREAM, OUT, "--url", .request = "GET /events?token=" KNOWN},
    {LOCAL STREAM, "401", "not valid here", .request = "GET /events?token=" UNKNOWN, .access = ON},
    {LOCAL STREAM, "401", "Bearer", .request = "GET /events?token=", .access = ON},
    {LOCAL BEARER FOR_URL "\r\n", IN, .access = ON},
};

static const struct visit NAMES[] = {
    {"Host: 127.0.0.1:3000\r\n", IN},
    {"Host: 192.0.2.1\r\n", IN},
    {"Host: [::1]:3000\r\n", IN},
    {"Host: db1:3000\r\n", IN},
    {"Host: localhost.\r\n", IN},
    {STRANGE, OUT, "does not know the name evil.example: "},
    {STRANGE, OUT, "http_names", .settings = &OPEN},
    {STRANGE, OUT, "http_names", .settings = &NAMED},
    {STRANGE "Origin: http://evil.example:3000\r\n", OUT, "http_names"},
    {"Host: evil.example.:3000\r\n", OUT, "http_names"},
    {"Host: evil.example..:3000\r\n", OUT, "http_names"},
    {"Host: 127.0.0.1.evil\r\n", OUT, "http_names"},
    {STRANGE BEARER KNOWN "\r\n", IN},
    {STRANGE BEARER UNKNOWN "\r\n", "401"},
    {STRANGE, "401", .access = ON},
    {STRANGE, IN, .peer = "unix:pid 1"},
    {"Host: WEIR.example\r\n", IN, .settings = &NAMED},
    {"Host: db1.example:80\r\n", IN, .settings = &NAMED},
    {"Host: xdb1.example:80\r\n", OUT, .settings = &NAMED},
    // The host in an absolute target counts, and not the header.
    {LOCAL, IN, .request = "GET http://localhost:3000/nowhere"},
    {STRANGE, IN, .request = "GET HTTPS://localhost"},
    {LOCAL, OUT, "name evil.example: ", .request = "GET http://evil.example:3000/nowhere"},
    {LOCAL, OUT, "name evil.example: ", .request = "GET http://evil.example?a"},
    {"", OUT, "name evil.example: ", .request = "GET http://evil.example/ HTTP/1.0\r\nX:",
     .settings = &OPEN},
    {"", "400", "Host", .request = "GET http://localhost/nowhere"},
    {LOCAL, "400", .request = "GET http://localhost:3000@evil.example/nowhere"},
};

static void set_access(struct node_fixture *fixture, enum access_state state)
{
    static const char *const texts[] = {KNOWN, FOR_URL};
    uint8_t bytes[TOKEN_LENGTH];
    struct given_token tokens[2] = {0};
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(token_parse(texts[i], bytes, NULL), 0);
        ck_assert_int_eq(sha256(bytes_of(bytes, sizeof bytes), tokens[i].hash), 0);
    }
    tokens[1].rights = (struct rights){
        .is_for_url = true,
        .consume = {.entries = {rights_entry(bytes_of_text("**"))}, .count = 1},
    };
    give_access(fixture->node, state == ON, state == CLOSED, tokens, 2);
}

static void receive_answer(struct frontend *frontend, struct buffer *out)
{
    struct iovec piece;
    while (frontend->ops->peek(frontend, &piece, 1) > 0) {
        ck_assert_int_eq(buffer_append(out, bytes_of(piece.iov_base, piece.iov_len)), 0);
        frontend->ops->sent(frontend, piece.iov_len);
    }
    ck_assert_int_eq(buffer_append(out, bytes_of("", 1)), 0);
}

static void visit_once(struct node_fixture *fixture, const struct visit *visit)
{
    char request[1024];
    size_t taken = 0;
    size_t wanted = 0;
    struct buffer answer = {0};
    struct frontend *frontend;
    const struct frontend_config config = {
        .service = fixture->service,
        .peer_name = visit->peer != NULL ? visit->peer : "192.0.2.7:50000",
        .owner = fixture,
        .is_local = !visit->is_remote,
        .is_administrator = visit->is_administrator,
        .refusal = visit->refusal,
        .settings = visit->settings,
    };
    set_access(fixture, visit->access);
    int length = snprintf(request, sizeof request, "%s HTTP/1.1\r\n%s\r\n",
                          visit->request != NULL ? visit->request : "GET /nowhere", visit->headers);
    ck_assert_int_eq(FRONTEND_HTTP.open(&config, &frontend), 0);
    ck_assert_int_eq(FRONTEND_HTTP.feed(frontend, bytes_of(request, (size_t)length), fixture->now,
                                        &taken, &wanted),
                     0);
    receive_answer(frontend, &answer);
    const char *text = (const char *)answer.data;
    ck_assert_msg(strlen(text) > 12 && strncmp(text + 9, visit->expected, 3) == 0 &&
                      (visit->part == NULL || strstr(text, visit->part) != NULL),
                  "expected %s %s\n%s%s", visit->expected, visit->part != NULL ? visit->part : "",
                  request, text);
    buffer_deinit(&answer);
    FRONTEND_HTTP.close(frontend);
}

static void visit_all(const struct visit *visits, size_t count)
{
    struct node_fixture fixture;
    node_fixture_init(&fixture, 1);
    for (size_t i = 0; i < count; i++) {
        visit_once(&fixture, &visits[i]);
    }
    node_fixture_deinit(&fixture);
}

#define VISIT_ALL(visits) visit_all(visits, sizeof(visits) / sizeof *(visits))

START_TEST(other_machines_come_in_when_they_may)
{
    VISIT_ALL(MACHINES);
}
END_TEST

START_TEST(pages_from_elsewhere_stay_out)
{
    VISIT_ALL(PAGES);
}
END_TEST

START_TEST(tokens_are_looked_at)
{
    VISIT_ALL(TOKENS);
}
END_TEST

START_TEST(tokens_in_urls_are_for_streams)
{
    VISIT_ALL(URLS);
}
END_TEST

START_TEST(names_that_strangers_can_make_are_refused)
{
    VISIT_ALL(NAMES);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("gate");
    suite_add(suite, other_machines_come_in_when_they_may);
    suite_add(suite, pages_from_elsewhere_stay_out);
    suite_add(suite, tokens_are_looked_at);
    suite_add(suite, tokens_in_urls_are_for_streams);
    suite_add(suite, names_that_strangers_can_make_are_refused);
    return check_main(suite);
}
