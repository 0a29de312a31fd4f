// A transaction as POST /transactions. The JSON answer has more fields than the native results, so
// the gateway checks that the others follow from those, and the clients' checkers judge the rest.
#include <inttypes.h>

#include "proto/model/numbered/transaction.h"
#include "tests/simulation/clients/http_exchange.h"
#include "tests/simulation/harness/memory.h"

// --- The request -------------------------------------------------------------------------------

static void add_expectation(struct buffer *out, const struct step *part)
{
    if (part->expect == EXPECT_VERSION && part->number > 0) {
        text_add(out, ",\"expect\":%" PRIu64, part->number);
    } else if (part->expect != EXPECT_NO_NUMBER) {
        text_add(out, ",\"expect\":\"%s\"",
                 part->expect == EXPECT_ANY      ? "any"
                 : part->expect == EXPECT_EXISTS ? "exists"
                                                 : "none");
    }
}

// Takes the part's events off the front of `events`.
static void add_part(struct buffer *out, const struct step *part, struct bytes *events)
{
    text_add(out, "{");
    if (part->kind != PART_PLAIN) {
        text_add(out, "\"namespace\":\"%.*s\"", (int)part->name.length,
                 (const char *)part->name.data);
        add_expectation(out, part);
    }
    if (part_kind_is_trim(part->kind)) {
        text_add(out, ",\"trim\":{\"%s\":%" PRIu64 "}",
                 part->kind == PART_TRIM_KEEP ? "keep" : "before", part->number);
    }
    if (part->count > 0) {
        text_add(out, "%s\"events\":[", part->kind == PART_PLAIN ? "" : ",");
    }
    for (uint64_t i = 0; i < part->count; i++) {
        struct event event;
        memory_must(event_next(events, &event));
        text_add_event(out, &event);
        text_add(out, "%s", i + 1 < part->count ? "," : "]");
    }
    text_add(out, "}");
}

void transaction_ask(struct http_gateway *gateway)
{
    const struct request_numbered *numbered = &gateway->request.numbered;
    struct bytes key = numbered->conditions.producer;
    struct bytes steps = numbered->steps;
    struct bytes events = numbered->events;
    bool is_array = gateway_below(gateway, 2);
    text_add(&gateway->content, "%s", is_array ? "[" : "");
    while (steps.length > 0) {
        struct step part;
        memory_must(step_next(&steps, &part));
        add_part(&gateway->content, &part, &events);
        text_add(&gateway->content, "%s", !is_array ? "\n" : steps.length > 0 ? "," : "]");
    }
    if (key.length > 0) {
        text_add(&gateway->headers, "Idempotency-Key: %.*s\r\n", (int)key.length,
                 (const char *)key.data);
    }
    text_add(&gateway->target, "/transactions");
    gateway_ask(gateway, "POST");
}

// --- The answer --------------------------------------------------------------------------------

static void add_result(struct buffer *results, struct step_result result)
{
    uint8_t encoded[STEP_RESULT_LENGTH];
    step_result_encode(&result, encoded);
    memory_must(buffer_append(results, bytes_of(encoded, sizeof encoded)));
}

// Returns false if the answer names another namespace than that of its part.
static bool read_conflict(struct bytes steps, const json_t *answer, struct produce_verdict *verdict,
                          struct buffer *results)
{
    uint32_t count = transaction_count_parts(steps);
    uint64_t failed = member_number(answer, "part");
    verdict->outcome = OUTCOME_CONFLICT;
    verdict->version = member_number(answer, "version");
    for (uint32_t i = 0; i < count; i++) {
        add_result(results, i == failed ? (struct step_result){STEP_CONFLICT, verdict->version}
                                        : (struct step_result){STEP_DONE});
    }
    return failed < count && bytes_equal(member_text(answer, "namespace"),
                                         transaction_part_at(steps, (uint32_t)failed).name);
}

// Returns false if the results contradict each other.
static bool read_results(struct bytes steps, const json_t *answer, struct produce_verdict *verdict,
                         struct buffer *results)
{
    const json_t *parts = json_object_get(answer, "parts");
    if (json_array_size(parts) != transaction_count_parts(steps)) {
        return false;
    }
    struct bytes rest = steps;
    for (size_t i = 0; rest.length > 0; i++) {
        struct step part;
        memory_must(step_next(&rest, &part));
        const char *key = part.kind == PART_APPEND  ? "number"
                          : part.kind == PART_CHECK ? "version"
                                                    : "removed";
        add_result(results,
                   (struct step_result){STEP_DONE, member_number(json_array_get(parts, i), key)});
    }
    struct part_walk walk = part_walk_begin(steps, buffer_bytes(results), verdict->first);
    struct part_result result;
    for (size_t i = 0; part_walk_next(&walk, &result); i++) {
        const json_t *told = json_array_get(parts, i);
        if (event_id_compare(member_id(told), result.first) != 0 ||
            member_number(told, "count") != result.count ||
            member_number(told, "number") != result.number ||
            member_number(told, "version") != result.version) {
            return false;
        }
        verdict->count += result.count;
    }
    return true;
}

static bool read_success(const struct http_gateway *gateway, const json_t *answer,
                         struct produce_verdict *verdict, struct buffer *results)
{
    const struct request_numbered *numbered = &gateway->request.numbered;
    bool is_repeated = json_is_true(json_object_get(answer, "repeated"));
    verdict->outcome = is_repeated ? OUTCOME_REPEATED : OUTCOME_STORED;
    verdict->first = member_id(answer);
    verdict->number = member_number(answer, "number");
    return gateway->status == (numbered->events_count > 0 ? 201 : 200) &&
           (is_repeated ? json_is_null(json_object_get(answer, "parts"))
                        : read_results(numbered->steps, answer, verdict, results));
}

bool transaction_take_verdict(struct http_gateway *gateway, const json_t *answer)
{
    if (gateway->status >= 300 && gateway->status != 412) {
        return false;
    }
    struct reply reply = {.kind = REPLY_NUMBERED};
    struct produce_verdict *verdict = &reply.numbered.verdict;
    struct buffer results = {0};
    bool fits = gateway->status == 412
                    ? read_conflict(gateway->request.numbered.steps, answer, verdict, &results)
                    : read_success(gateway, answer, verdict, &results);
    if (!fits) {
        gateway_complain(gateway, "does not fit the parts of its transaction");
    }
    reply.numbered.results = buffer_bytes(&results);
    gateway_reply(gateway, reply);
    buffer_deinit(&results);
    return true;
}
