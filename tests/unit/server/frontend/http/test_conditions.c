// Numbered produces and linearizable reads over HTTP. The test plays the leader: it takes requests
// from the service before a turn would send them away.

#include "proto/model/cluster/format.h"
#include "server/session/call.h"
#include "server/session/node.h"
#include "server/session/produce/numbered.h"
#include "server/session/produce/numbered_request.h"
#include "server/session/service_state.h"
#include "tests/unit/check_main.h"
#include "tests/unit/server/native_fixture.h"

#define KEY "Idempotency-Key: k\r\n"
#define FOREIGN_CURSOR "casZCbBHChD0CAcGEPRgA"
#define PRODUCER "Producer-Id: web\r\nProducer-Epoch: 4\r\nProducer-Seq: 7\r\n"

static struct node_fixture fixture;
static struct native_client client;

static void open_node(void)
{
    node_fixture_init(&fixture, 1);
    atomic_store(&fixture.node->view.has_cluster, true);
    const struct frontend_config config = {
        .service = fixture.service, .owner = &client, .is_local = true};
    client = (struct native_client){.fixture = &fixture};
    ck_assert_int_eq(FRONTEND_HTTP.open(&config, &client.frontend), 0);
}

static void close_node(void)
{
    native_client_close(&client);
    node_fixture_deinit(&fixture);
}

static void send_request(const char *line, const char *headers)
{
    char text[1024];
    snprintf(text, sizeof text, "%s HTTP/1.1\r\nHost: localhost\r\n%sContent-Length: 0\r\n\r\n",
             line, headers);
    native_feed(&client, bytes_of_text(text));
}

static struct numbered_request *leader_request(void)
{
    struct list_node *link = list_first(&fixture.service->numbered_outbox);
    ck_assert_ptr_nonnull(link);
    return numbered_request_of(link);
}

// Returns the leader's requests, and checks the status of the answer and a part of its text.
static void expect_answer(const char *status, const char *part)
{
    buffer_clear(&client.received);
    numbered_answer_all(&fixture.service->numbered_outbox);
    native_run(&client);
    ck_assert_int_eq(buffer_append(&client.received, bytes_of("", 1)), 0);
    const char *text = (const char *)client.received.data;
    ck_assert_msg(strncmp(text + 9, status, 3) == 0 && strstr(text, part) != NULL,
                  "not %s with %s: %s", status, part, text);
}

START_TEST(passes_conditions_to_the_leader)
{
    static const struct {
        const char *line;
        const char *headers;
        const char *producer;
        struct produce_conditions wanted;
    } cases[] = {
        {"POST /events/a?expect=any", "", "", {EXPECT_ANY}},
        {"POST /events/a?expect=exists&once=no", KEY PRODUCER, "", {EXPECT_EXISTS}},
        {"POST /events/a?expect=none", KEY, "k", {EXPECT_VERSION, 0, PRODUCER_KEY}},
        {"POST /events/a", "idempotency-key: \"a \\\"b\" \r\n", "a \"b", {0, 0, PRODUCER_KEY}},
        {"POST /events/a", "Idempotency-Key: a\"b\"\r\n", "a\"b\"", {0, 0, PRODUCER_KEY}},
        {"POST /events/a?expect=9",
         PRODUCER,
         "web",
         {EXPECT_VERSION, 9, PRODUCER_NAMED, {0}, 4, 7}},
    };
    open_node();
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        send_request(cases[i].line, cases[i].headers);
        const struct produce_conditions *got = &leader_request()->conditions;
        const struct produce_conditions *wanted = &cases[i].wanted;
        ck_assert_msg(got->expect == wanted->expect && got->version == wanted->version &&
                          got->producer_kind == wanted->producer_kind &&
                          got->epoch == wanted->epoch && got->sequence == wanted->sequence &&
                          bytes_equal(got->producer, bytes_of_text(cases[i].producer)),
                      "case %zu", i);
        leader_request()->verdict = (struct produce_verdict){
            .first = {.counter = 5, .actor = SERIES_ACTOR_MIN}, .number = 10, .time_ms = 1001};
        expect_answer(
            "201", "\"number\":10,\"timestamp\":\"1970-01-01T00:00:01.001Z\",\"repeated\":false,");
    }
    close_node();
}
END_TEST

START_TEST(answers_each_verdict)
{
    static const struct {
        struct produce_verdict verdict;
        const char *status;
        const char *part;
    } cases[] = {
        {{OUTCOME_REPEATED}, "201", "{\"id\":null,\"repeated\":true,\"cursor\""},
        {{OUTCOME_REPEATED, .has_sequence = true, .epoch = 4, .sequence = 9},
         "201",
         "Producer-Epoch: 4\r\nProducer-Seq: 9\r\n"},
        {{OUTCOME_REPEATED, .first = {5, SERIES_ACTOR_MIN}, .count = 3}, "201", "\"count\":3,"},
        {{OUTCOME_CONFLICT, .version = 4}, "412", "\"version\":4,\"expectation\":\"too_low\"}"},
        {{OUTCOME_CONFLICT, .version = 2}, "412", "\"version\":2,\"expectation\":\"too_high\"}"},
        {{OUTCOME_STALE_EPOCH, .has_sequence = true, .epoch = 6}, "403", "Producer-Epoch: 6\r\n"},
        {{OUTCOME_SEQUENCE_GAP, .has_sequence = true, .epoch = 4, .sequence = 2},
         "409",
         "Producer-Expected-Seq: 3\r\nProducer-Received-Seq: 7\r\n"},
        {{OUTCOME_SEQUENCE_GAP, .has_sequence = true, .epoch = 3, .sequence = 2},
         "400",
         "Producer-Expected-Seq: 0\r\n"},
        {{OUTCOME_SEQUENCE_GAP}, "409", "Producer-Expected-Seq: 0\r\n"},
    };
    open_node();
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        send_request("POST /events/a?expect=3", PRODUCER);
        leader_request()->verdict = cases[i].verdict;
        expect_answer(cases[i].status, cases[i].part);
    }
    close_node();
}
END_TEST

START_TEST(tells_not_stored_from_unknown)
{
    open_node();
    send_request("POST /events/a", KEY);
    leader_request()->error = WIRE_NO_LEADER;
    expect_answer("503", "urn:weir:no_leader");
    send_request("POST /events/a", KEY);
    leader_request()->error = WIRE_UNKNOWN_OUTCOME;
    expect_answer("520", "urn:weir:unknown_outcome");
    send_request("POST /events/a", "");
    expect_answer("201", "\"cursor\"");
    close_node();
}
END_TEST

START_TEST(refuses_wrong_requests)
{
    static const char *const cases[][3] = {
        {"POST /events/a?expect", "", "expect: "},
        {"POST /events/a?expect=9007199254740992", "", "expect: "},
        {"POST /events/a?expect=1&expect=2", "", "given twice"},
        {"POST /events/a?expect=1&replicas=1", "", "omit replicas"},
        {"POST /events/a?replicas=1", KEY, "?once=no"},
        {"POST /events/a?once=maybe", KEY, "once: "},
        {"POST /events/a?once=yes", "", "once: "},
        {"POST /events/a", "Idempotency-Key: \"\"\r\n", "?once=no"},
        {"POST /events/a", "Idempotency-Key:\r\n", "?once=no"},
        {"POST /events/a", KEY KEY, "either"},
        {"POST /events/a", KEY PRODUCER, "either"},
        {"POST /events/a", "Producer-Id: web\r\nProducer-Epoch: 1\r\n", "exactly once"},
        {"POST /events/a", PRODUCER "Producer-Seq: 8\r\n", "exactly once"},
        {"POST /events/a", "Producer-Id: w\r\nProducer-Epoch: -1\r\nProducer-Seq: 0\r\n", "number"},
        {"GET /events/a?from-number=0", "", "from-number: "},
        {"GET /events?from-number=1", "", "one namespace"},
        {"GET /events?backwards&namespace=/*", "", "exactly one"},
        {"GET /events/a?backwards&follow", "", "with follow"},
        {"GET /events/a?backwards", "Accept: text/event-stream\r\n", "only go forwards"},
        {"GET /events/a?linearizable=maybe", "", "linearizable: "},
        {"GET /status?linearizable", "", "unknown parameter"},
    };
    open_node();
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        send_request(cases[i][0], cases[i][1]);
        expect_answer("400", cases[i][2]);
    }
    close_node();
}
END_TEST

// Plays the first loop: answers the next letter.
static void answer_letter(enum wire_error error)
{
    native_run(&client);
    mailbox_latch(fixture.node);
    struct letter *letter = mailbox_take(fixture.node, true);
    ck_assert_ptr_nonnull(letter);
    if (error) {
        call_set_error(letter_call(letter), error, TEXT_AFTER_LATE);
    }
    call_answer(fixture.node, letter_call(letter));
    mailbox_flush(fixture.service);
}

START_TEST(a_stored_reset_is_not_reported_as_refused)
{
    open_node();
    fixture.service->cluster = (struct cluster *)&fixture; // marks the first loop; never used
    ck_assert_int_eq(mailbox_new(fixture.node), 0);
    fixture.service->cluster = NULL;
    send_request("POST /subscriptions/mail/reset?from=beginning", "");
    answer_letter(0);
    answer_letter(WIRE_TIMEOUT); // the SHOW that makes the answer's body
    expect_answer("520", "the change is stored");
    native_client_close(&client);
    mailbox_close(fixture.node);
    mailbox_free(fixture.node);
    node_fixture_deinit(&fixture);
}
END_TEST

START_TEST(reads_only_after_the_barrier)
{
    open_node();
    send_request("GET /namespaces?linearizable", "Accept: application/json\r\n");
    ck_assert(leader_request()->is_barrier);
    native_pull(&client);
    ck_assert_uint_eq(client.received.length, 0);
    expect_answer("200", "{\"namespaces\":[]}");
    send_request("GET /event/1.1?linearizable", "");
    leader_request()->error = WIRE_NO_LEADER;
    expect_answer("503", "urn:weir:no_leader");
    send_request("GET /events/a?linearizable&wrong", "");
    expect_answer("400", "unknown parameter");
    send_request("GET /events/a?linearizable", ""); // the client leaves while it waits
    native_client_close(&client);
    numbered_answer_all(&fixture.service->numbered_outbox);
    node_fixture_deinit(&fixture);
}
END_TEST

START_TEST(calls_no_cursor_foreign_before_it_has_joined)
{
    open_node();
    send_request("GET /events?from=" FOREIGN_CURSOR, "");
    expect_answer("400", "urn:weir:other_cluster");
    atomic_store(&fixture.node->view.is_catching_up, true);
    send_request("GET /events?from=" FOREIGN_CURSOR, "");
    expect_answer("503", "urn:weir:busy");
    send_request("GET /events",
                 "Accept: text/event-stream\r\nLast-Event-ID: " FOREIGN_CURSOR "\r\n");
    expect_answer("200", "\r\n\r\nretry: ");
    close_node();
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("conditions");
    suite_add(suite, passes_conditions_to_the_leader);
    suite_add(suite, answers_each_verdict);
    suite_add(suite, tells_not_stored_from_unknown);
    suite_add(suite, refuses_wrong_requests);
    suite_add(suite, a_stored_reset_is_not_reported_as_refused);
    suite_add(suite, reads_only_after_the_barrier);
    suite_add(suite, calls_no_cursor_foreign_before_it_has_joined);
    return check_main(suite);
}
