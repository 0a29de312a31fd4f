// The headers of producers, and the statuses of their errors, are those of the protocol of Durable
// Streams. Success is 201 with a body, as for any POST, where that protocol has 200 and 204.

#include "server/frontend/http/conditions.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base/message.h"
#include "server/frontend/http/answer.h"
#include "server/frontend/http/media.h"
#include "server/frontend/http/parameter.h"

#define HEADER_KEY "Idempotency-Key"
#define HEADER_ID "Producer-Id"
#define HEADER_EPOCH "Producer-Epoch"
#define HEADER_SEQUENCE "Producer-Seq"
#define TEXT_ONCE_NO "; with ?once=no, the node ignores the key or producer, and stores every retry"

enum { NAME_SHOWN_MAX = 200, ERROR_TEXT_BYTES = 512 };

bool http_is_condition_header(struct bytes name)
{
    return http_name_is(name, HEADER_KEY) || http_name_is(name, HEADER_ID) ||
           http_name_is(name, HEADER_EPOCH) || http_name_is(name, HEADER_SEQUENCE);
}

// --- The request -------------------------------------------------------------------------------

static int read_expect(struct http *http, struct http_target *target,
                       struct produce_conditions *asked)
{
    const struct http_parameter *expect = http_parameter_find(target, "expect");
    if (expect == NULL) {
        return 0;
    }
    if (bytes_are(expect->value, "any")) {
        asked->expect = EXPECT_ANY;
    } else if (bytes_are(expect->value, "exists")) {
        asked->expect = EXPECT_EXISTS;
    } else if (bytes_are(expect->value, "none") ||
               http_is_number(expect->value, 0, SEQUENCE_MAX, &asked->version)) {
        asked->expect = EXPECT_VERSION;
    } else {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "expect: it is any, none, exists or a version such as 3");
    }
    return 0;
}

// Blanks at the end are not part of a value, and a proxy may remove them from one of two tries.
static struct bytes header_value(const struct http_head *head, const char *name)
{
    struct bytes value = http_header_find(head, name);
    while (value.length > 0 && isblank(value.data[value.length - 1])) {
        value.length--;
    }
    return value;
}

static int read_producer_number(struct http *http, const struct http_head *head, const char *name,
                                uint64_t *number_out)
{
    if (http_header_count(head, HEADER_ID) != 1 || http_header_count(head, name) != 1) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST,
                                   "send each of " HEADER_ID ", " HEADER_EPOCH
                                   " and " HEADER_SEQUENCE " exactly once" TEXT_ONCE_NO);
    }
    if (!http_is_number(header_value(head, name), 0, SEQUENCE_MAX, number_out)) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST,
                                   "%s must be a number from 0 to %" PRIu64, name, SEQUENCE_MAX);
    }
    return 0;
}

// The service checks the length of the key or name.
static int read_producer(struct http *http, const struct http_head *head,
                         struct produce_conditions *asked)
{
    unsigned count = 0;
    for (unsigned i = 0; i < head->headers_count; i++) {
        count += http_is_condition_header(head->headers[i].name);
    }
    if (count == 0) {
        return 0;
    }
    if (http_header_count(head, HEADER_KEY) > 0) {
        asked->producer_kind = PRODUCER_KEY;
        asked->producer = header_value(head, HEADER_KEY);
        return count == 1 ? 0
                          : http_answer_problem(http, &HTTP_BAD_REQUEST,
                                                "send either a single " HEADER_KEY
                                                " or the headers of a producer" TEXT_ONCE_NO);
    }
    asked->producer_kind = PRODUCER_NAMED;
    asked->producer = header_value(head, HEADER_ID);
    int err = read_producer_number(http, head, HEADER_EPOCH, &asked->epoch);
    if (err != 0) {
        return err;
    }
    return read_producer_number(http, head, HEADER_SEQUENCE, &asked->sequence);
}

// ?key-header=NAME makes that header the key, in place of Idempotency-Key.
static int read_key_header(struct http *http, const struct http_head *head, struct bytes name,
                           struct produce_conditions *asked)
{
    char text[NAME_SHOWN_MAX + 1];
    message_format(text, sizeof text, "%.*s", (int)name.length, (const char *)name.data);
    if (http_header_count(head, HEADER_ID) > 0 || http_header_count(head, HEADER_EPOCH) > 0 ||
        http_header_count(head, HEADER_SEQUENCE) > 0) {
        return http_answer_problem(http, &HTTP_BAD_REQUEST,
                                   "use either key-header or the headers of a producer");
    }
    if (http_header_count(head, text) != 1) {
        return http_answer_problem(
            http, &HTTP_BAD_REQUEST,
            "nothing was stored: send the header %s exactly once, or remove key-header", text);
    }
    asked->producer_kind = PRODUCER_KEY;
    asked->producer = header_value(head, text);
    return 0;
}

// The draft that defines Idempotency-Key puts the key in quotes, and most senders do not.
static int copy_producer(struct http_conditions *conditions)
{
    struct produce_conditions *asked = &conditions->asked;
    struct bytes text = asked->producer;
    int err = buffer_append(&conditions->producer, text);
    if (err != 0) {
        return err;
    }
    if (asked->producer_kind == PRODUCER_KEY && text.length >= 2 && text.data[0] == '"' &&
        text.data[text.length - 1] == '"') {
        conditions->producer.length = 0;
        http_append_unquoted(text, &conditions->producer);
    }
    asked->producer = buffer_bytes(&conditions->producer);
    return 0;
}

static int new_conditions(const struct produce_conditions *asked,
                          struct http_conditions **conditions_out)
{
    struct http_conditions *conditions = calloc(1, sizeof *conditions);
    if (conditions == NULL) {
        return ERR_MEMORY;
    }
    conditions->asked = *asked;
    int err = copy_producer(conditions);
    if (err != 0) {
        http_conditions_free(conditions);
        return err;
    }
    *conditions_out = conditions;
    return 0;
}

int http_conditions_read(struct http *http, struct http_request *request,
                         struct http_conditions **conditions_out)
{
    struct produce_conditions asked = {0};
    const struct http_parameter *once = http_parameter_find(&request->target, "once");
    bool ignores_headers = once != NULL && bytes_are(once->value, "no");
    if (once != NULL && !ignores_headers && !bytes_are(once->value, "yes")) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER, "once: it is yes or no");
    }
    const struct http_parameter *key = http_parameter_find(&request->target, "key-header");
    if (key != NULL && http_kept_header_check(http, key) != 0) {
        return HTTP_ANSWERED;
    }
    int err = read_expect(http, &request->target, &asked);
    if (err == 0 && !ignores_headers) {
        err = key != NULL ? read_key_header(http, &request->head, key->value, &asked)
                          : read_producer(http, &request->head, &asked);
    }
    if (err != 0) {
        return err;
    }
    if (once != NULL && !ignores_headers && asked.producer_kind == PRODUCER_NONE) {
        return http_answer_problem(http, &HTTP_BAD_PARAMETER,
                                   "once: yes needs the header " HEADER_KEY " or " HEADER_ID);
    }
    if (asked.expect == EXPECT_NO_NUMBER && asked.producer_kind == PRODUCER_NONE) {
        *conditions_out = NULL;
        return 0;
    }
    return new_conditions(&asked, conditions_out);
}

int http_conditions_read_key(struct http *http, const struct http_head *head,
                             struct http_conditions **conditions_out)
{
    struct produce_conditions asked = {.expect = EXPECT_ANY};
    for (unsigned i = 0; i < head->headers_count; i++) {
        struct bytes name = head->headers[i].name;
        if (!http_is_condition_header(name)) {
            continue;
        }
        if (!http_name_is(name, HEADER_KEY) || asked.producer_kind == PRODUCER_KEY) {
            return http_answer_problem(
                http, &HTTP_BAD_REQUEST,
                "nothing was stored: a transaction takes a single " HEADER_KEY
                ", and not the headers of a producer");
        }
        asked.producer_kind = PRODUCER_KEY;
        asked.producer = header_value(head, HEADER_KEY);
    }
    return new_conditions(&asked, conditions_out);
}

void http_conditions_free(struct http_conditions *conditions)
{
    if (conditions != NULL) {
        buffer_deinit(&conditions->producer);
        buffer_deinit(&conditions->name);
        free(conditions);
    }
}

// --- Answers -----------------------------------------------------------------------------------

void http_conditions_answer_error(struct http *http, const struct http_conditions *conditions,
                                  enum wire_error code, struct bytes text)
{
    char detail[ERROR_TEXT_BYTES];
    bool can_be_plain = conditions->asked.expect == EXPECT_NO_NUMBER &&
                        (code == WIRE_INVALID_ARGUMENT || code == WIRE_TOO_LARGE);
    message_format(detail, sizeof detail, "%.*s%s", (int)text.length, (const char *)text.data,
                   can_be_plain ? TEXT_ONCE_NO : "");
    if (code == WIRE_REFUSED) { // by a read-only node, or a namespace of plain events
        http_answer_problem(http, &HTTP_REFUSED, "%s", detail);
    } else {
        http_answer_error(http, code, bytes_of_text(detail));
    }
}

void http_conflict_format(enum expect_kind expect, uint64_t expected, uint64_t version,
                          char out[HTTP_CONFLICT_MEMBERS_SIZE])
{
    bool is_too_low = expect == EXPECT_VERSION && expected < version;
    snprintf(out, HTTP_CONFLICT_MEMBERS_SIZE, ",\"version\":%" PRIu64 ",\"expectation\":\"%s\"",
             version, is_too_low ? "too_low" : "too_high");
}

static int answer_conflict(struct http *http, const struct http_conditions *conditions,
                           uint64_t version)
{
    const struct produce_conditions *asked = &conditions->asked;
    const struct buffer *name = &conditions->name;
    char members[HTTP_CONFLICT_MEMBERS_SIZE];
    char expected[24] = "1 or higher";
    struct http_problem problem = HTTP_VERSION_CONFLICT;
    problem.members = members;
    http_conflict_format(asked->expect, asked->version, version, members);
    if (asked->expect == EXPECT_VERSION) {
        snprintf(expected, sizeof expected, "%" PRIu64, asked->version);
    }
    return http_answer_problem(http, &problem,
                               "%.*s is at version %" PRIu64 ", not %s: nothing was stored",
                               name->length < NAME_SHOWN_MAX ? (int)name->length : NAME_SHOWN_MAX,
                               (const char *)name->data, version, expected);
}

static int answer_stale_epoch(struct http *http, const struct produce_conditions *asked,
                              uint64_t epoch)
{
    static const struct http_problem problem = {403, "stale_epoch"};
    http_add_number_header(http, HEADER_EPOCH, epoch);
    return http_answer_problem(http, &problem,
                               "nothing was stored: another instance of this producer has replaced "
                               "epoch %" PRIu64 " with %" PRIu64 "; stop, or use a higher epoch",
                               asked->epoch, epoch);
}

static int answer_gap(struct http *http, const struct produce_conditions *asked,
                      const struct produce_verdict *verdict)
{
    bool is_new_epoch = verdict->has_sequence && verdict->epoch != asked->epoch;
    uint64_t next = verdict->has_sequence && !is_new_epoch ? verdict->sequence + 1 : 0;
    const struct http_problem problem = {is_new_epoch ? 400 : 409, "sequence_gap"};
    http_add_number_header(http, "Producer-Expected-Seq", next);
    http_add_number_header(http, "Producer-Received-Seq", asked->sequence);
    return http_answer_problem(http, &problem,
                               "nothing was stored: the next " HEADER_SEQUENCE " of epoch %" PRIu64
                               " is %" PRIu64 ", not %" PRIu64 "; send that request first",
                               asked->epoch, next, asked->sequence);
}

int http_conditions_take_verdict(struct http *http, const struct http_conditions *conditions,
                                 const struct produce_verdict *verdict)
{
    switch (verdict->outcome) {
    case OUTCOME_CONFLICT:
        return answer_conflict(http, conditions, verdict->version);
    case OUTCOME_STALE_EPOCH:
        return answer_stale_epoch(http, &conditions->asked, verdict->epoch);
    case OUTCOME_SEQUENCE_GAP:
        return answer_gap(http, &conditions->asked, verdict);
    case OUTCOME_STORED:
    case OUTCOME_REPEATED:
        break;
    }
    if (verdict->has_sequence) {
        http_add_number_header(http, HEADER_EPOCH, verdict->epoch);
        http_add_number_header(http, HEADER_SEQUENCE, verdict->sequence);
    }
    return 0;
}
