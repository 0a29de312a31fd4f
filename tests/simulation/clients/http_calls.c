// A request that HTTP does not have, such as HELLO, becomes a probe, so that each reply has an
// answer from the network as its cause. The barrier takes effect as `linearizable` of the reads
// after it.
#include <assert.h>
#include <inttypes.h>

#include "proto/model/numbered/step.h"
#include "proto/model/removal/ttl.h"
#include "tests/simulation/checks/wanted.h"
#include "tests/simulation/clients/http_exchange.h"
#include "tests/simulation/harness/memory.h"

// --- Produces ----------------------------------------------------------------------------------

static void add_line(struct buffer *out, const struct event *event)
{
    text_add_event(out, event);
    text_add(out, "\n");
}

static void add_events(struct http_gateway *gateway, struct bytes events, uint32_t count)
{
    struct event event;
    memory_must(event_next(&events, &event));
    text_add(&gateway->target, "/events?namespace=");
    text_add_escaped(&gateway->target, event.name);
    if (count > 1 || gateway_below(gateway, 4) == 0) {
        text_add(&gateway->headers, "Content-Type: application/x-ndjson\r\n");
        add_line(&gateway->content, &event);
        while (events.length > 0) {
            memory_must(event_next(&events, &event));
            add_line(&gateway->content, &event);
        }
        return;
    }
    if (text_attribute_of(&event) != '\0') {
        text_add(&gateway->target, "&attr=" EVENT_ATTRIBUTE "=%c", text_attribute_of(&event));
    }
    if (event.attributes.length > 0 && event_ttl_ms(&event) > 0) {
        text_add(&gateway->target, "&ttl=%" PRIu64 "ms", event_ttl_ms(&event));
    }
    memory_must(buffer_append(&gateway->content, event.data));
}

static void add_tag(struct http_gateway *gateway, const struct produce_tag *tag)
{
    char node[UUID_TEXT_LENGTH + 1];
    const uint8_t *lane = tag->attempt.lane.bytes;
    text_add(&gateway->headers,
             "Weir-Tag: %016" PRIx64 "%016" PRIx64 ".%" PRIu64 ".%" PRIu64 "\r\n", load_be64(lane),
             load_be64(lane + 8), tag->attempt.first, tag->attempt.number);
    if (gateway_below(gateway, 2) == 0) {
        uuid_format(&gateway->node, node);
        text_add(&gateway->headers, "If-Weir-Node: %s\r\n", node);
    }
    if (lane_attempt_is_repeat(&tag->attempt)) {
        text_add(&gateway->target, "&repeat=%u", tag->age_ms);
    }
    for (uint32_t i = 0; i < tag->nodes_count; i++) {
        uuid_format(&tag->nodes[i], node);
        text_add(&gateway->target, ".%s", node);
    }
}

static void ask_produce(struct http_gateway *gateway, const struct request_produce *produce)
{
    struct version_vector after = {0};
    struct bytes encoded = produce->after.cursor;
    add_events(gateway, produce->events, produce->events_count);
    memory_must(encoded.length > 0 ? version_vector_decode(&encoded, &after) : 0);
    for (uint32_t i = 0; i < after.count; i++) {
        text_add(&gateway->target, "%s%" PRIu64 ".%u", i == 0 ? "&wait-for=@" : ",",
                 after.entries[i].counter, after.entries[i].actor);
    }
    if (produce->replicas > 0) {
        text_add(&gateway->target, "&replicas=%u&timeout=%ums", produce->replicas,
                 produce->replicas_timeout_ms);
    } else if (after.count > 0) {
        text_add(&gateway->target, "&timeout=%ums", produce->after.timeout_ms);
    }
    if (produce->tag.attempt.first != 0) {
        add_tag(gateway, &produce->tag);
    }
    if (produce->local_key.length > 0) {
        text_add(&gateway->target, "&local");
        text_add(&gateway->headers, "Idempotency-Key: %.*s\r\n", (int)produce->local_key.length,
                 (const char *)produce->local_key.data);
    }
    version_vector_deinit(&after);
    gateway_ask(gateway, "POST");
}

static void ask_numbered(struct http_gateway *gateway, const struct request_numbered *numbered)
{
    const struct produce_conditions *conditions = &numbered->conditions;
    int length = (int)conditions->producer.length;
    const char *producer = (const char *)conditions->producer.data;
    assert(numbered->steps.length == 0);
    add_events(gateway, numbered->events, numbered->events_count);
    if (conditions->expect == EXPECT_VERSION) {
        text_add(&gateway->target, "&expect=%" PRIu64, conditions->version);
    } else if (conditions->expect != EXPECT_NO_NUMBER) {
        text_add(&gateway->target, "&expect=%s",
                 conditions->expect == EXPECT_ANY ? "any" : "exists");
    }
    if (conditions->producer_kind == PRODUCER_KEY) {
        const char *quote = gateway_below(gateway, 2) ? "\"" : "";
        text_add(&gateway->headers, "Idempotency-Key: %s%.*s%s\r\n", quote, length, producer,
                 quote);
    } else if (conditions->producer_kind == PRODUCER_NAMED) {
        text_add(&gateway->headers,
                 "Producer-Id: %.*s\r\nProducer-Epoch: %" PRIu64 "\r\nProducer-Seq: %" PRIu64
                 "\r\n",
                 length, producer, conditions->epoch, conditions->sequence);
    }
    gateway_ask(gateway, "POST");
}

// The answer to a body that is one event has no count.
static uint32_t count_of(const json_t *answer)
{
    return json_object_get(answer, "count") ? (uint32_t)member_number(answer, "count") : 1;
}

static struct reply produced_of(struct http_gateway *gateway, const json_t *answer)
{
    struct reply reply = {.kind = REPLY_PRODUCED};
    uint32_t replicas = gateway->request.produce.replicas;
    uint32_t nodes = (uint32_t)member_number(answer, "nodes");
    uint32_t remarks = json_is_true(json_object_get(answer, "repeated")) ? REMARK_REPEATED : 0;
    reply.produced = (struct reply_produced){member_id(answer), count_of(answer), nodes, remarks};
    if (nodes == 0 || gateway->status != (nodes < replicas ? 202 : 201)) {
        gateway_complain(gateway, "does not fit the number of replicas");
    }
    return reply;
}

// Returns false if the answer is an error without a verdict. A refusal tells only a part of the
// producer's state.
static bool read_verdict(const struct http_gateway *gateway, const json_t *answer,
                         struct produce_verdict *verdict)
{
    uint64_t epoch = gateway->request.numbered.conditions.epoch;
    uint64_t next = 0;
    verdict->has_sequence = gateway_header(gateway, "Producer-Epoch", &verdict->epoch);
    if (gateway->status == 201) {
        bool is_repeated = json_is_true(json_object_get(answer, "repeated"));
        verdict->outcome = is_repeated ? OUTCOME_REPEATED : OUTCOME_STORED;
        verdict->first = member_id(answer);
        verdict->count = event_id_is_none(verdict->first) ? 0 : count_of(answer);
        verdict->number = member_number(answer, "number");
        verdict->time_ms = member_time_ms(answer);
        (void)gateway_header(gateway, "Producer-Seq", &verdict->sequence);
    } else if (gateway->status == 412) {
        verdict->outcome = OUTCOME_CONFLICT;
        verdict->version = member_number(answer, "version");
    } else if (gateway->status == 403 && verdict->has_sequence) {
        verdict->outcome = OUTCOME_STALE_EPOCH;
    } else if (gateway_header(gateway, "Producer-Expected-Seq", &next)) {
        bool is_new_epoch = gateway->status == 400;
        verdict->outcome = OUTCOME_SEQUENCE_GAP;
        verdict->has_sequence = is_new_epoch || next > 0;
        verdict->epoch = verdict->has_sequence ? epoch - is_new_epoch : 0;
        verdict->sequence = next > 0 ? next - 1 : 0;
    } else {
        return false;
    }
    return true;
}

// --- Versions ----------------------------------------------------------------------------------

// The version is the number of the last event, or the end of a gap after it.
static void ask_version(struct http_gateway *gateway, const struct request_version *version)
{
    assert(version->producer.length == 0);
    text_add(&gateway->target,
             "/events?backwards&limit=1&linearizable&on-gone=continue&namespace=");
    text_add_escaped(&gateway->target, version->name);
    text_add(&gateway->headers, "Accept: application/json\r\n");
    gateway_ask(gateway, "GET");
}

static struct reply version_of(const json_t *answer)
{
    uint64_t last = member_number(json_array_get(json_object_get(answer, "events"), 0), "number");
    uint64_t gone = member_number(json_object_get(answer, "gone"), "last_number");
    return (struct reply){.kind = REPLY_VERSION, .version.version = last > gone ? last : gone};
}

// --- Workers -----------------------------------------------------------------------------------

static void ask_take(struct http_gateway *gateway, const struct request_take *take)
{
    text_add(&gateway->target,
             "/subscriptions/%.*s/next?limit=%u&wait=%ums&request=", (int)take->name.length,
             (const char *)take->name.data, take->events_max, take->wait_ms);
    text_add_escaped(&gateway->target, take->holder);
    if (take->per_key_max > 0) {
        text_add(&gateway->target, "&per-key=%u", take->per_key_max);
    }
    gateway_ask(gateway, "POST");
}

static void reply_taken(struct http_gateway *gateway, const json_t *answer)
{
    const json_t *events = json_object_get(answer, "events");
    struct reply reply = {.kind = REPLY_TAKEN};
    struct buffer slices = {0};
    struct buffer attempts = {0};
    for (size_t i = 0; i < json_array_size(events); i++) {
        const json_t *event = json_array_get(events, i);
        struct lease lease = {0};
        uint8_t attempt[4];
        if (lease_parse(member_text(event, "lease"), &lease) != 0 ||
            event_id_compare(lease.event, member_id(event)) != 0 ||
            (i > 0 && lease.holder != reply.taken.holder)) {
            gateway_complain(gateway, "has an event with a wrong lease");
        }
        reply.taken.generation = lease.generation;
        reply.taken.holder = lease.holder;
        store_be32(attempt, (uint32_t)member_number(event, "attempt"));
        memory_must(buffer_append(&attempts, bytes_of(attempt, sizeof attempt)));
        gateway_take_event(gateway, event, &slices);
        world_note(gateway->world, RARE_HTTP_LEASED);
    }
    const json_t *notice = json_object_get(answer, "gone");
    if (notice) {
        reply.taken.gone.names = member_text(notice, "names");
        reply.taken.gone.flags = gateway_notice_flags(notice);
    }
    reply.taken.ack_wait_ms = (uint32_t)member_number(answer, "ack_wait_ms");
    reply.taken.attempts = buffer_bytes(&attempts);
    reply.taken.slices = buffer_bytes(&slices);
    gateway_reply(gateway, reply);
    buffer_deinit(&slices);
    buffer_deinit(&attempts);
}

static void format_lease_at(struct bytes leases, size_t at, char text[LEASE_TEXT_LENGTH + 1])
{
    const struct lease lease = lease_decode(leases.data + at);
    lease_format(&lease, text);
}

static void ask_settle(struct http_gateway *gateway, const struct request_settle *settle)
{
    static const char *const VERBS[] = {"ack", "nack", "extend"};
    assert(settle->which <= SETTLE_EXTEND);
    text_add(&gateway->target, "/subscriptions/%.*s/%s", (int)settle->name.length,
             (const char *)settle->name.data, VERBS[settle->which]);
    if (settle->which == SETTLE_NACK) {
        text_add(&gateway->target, "?delay=%ums", settle->delay_ms);
    }
    for (size_t at = 0; at < settle->leases.length; at += LEASE_LENGTH) {
        char text[LEASE_TEXT_LENGTH + 1];
        format_lease_at(settle->leases, at, text);
        text_add(&gateway->content, "%s\"%s\"", at == 0 ? "{\"leases\":[" : ",", text);
    }
    text_add(&gateway->content, "]}");
    gateway_ask(gateway, "POST");
}

static uint8_t outcome_of(const json_t *failure)
{
    uint8_t outcome = LEASE_FINISHED;
    while (outcome > LEASE_SETTLED &&
           !bytes_are(member_text(failure, "type"), lease_outcome_name(outcome))) {
        outcome--;
    }
    return outcome;
}

static void reply_settled(struct http_gateway *gateway, const json_t *answer)
{
    const json_t *failures = json_object_get(answer, "failed");
    struct bytes leases = gateway->request.settle.leases;
    struct buffer outcomes = {0};
    size_t failed = 0;
    for (size_t at = 0; at < leases.length; at += LEASE_LENGTH) {
        const json_t *failure = json_array_get(failures, failed);
        char text[LEASE_TEXT_LENGTH + 1];
        format_lease_at(leases, at, text);
        uint8_t outcome =
            bytes_are(member_text(failure, "lease"), text) ? outcome_of(failure) : LEASE_SETTLED;
        failed += outcome != LEASE_SETTLED;
        memory_must(buffer_append(&outcomes, bytes_of(&outcome, 1)));
    }
    if (failed != json_array_size(failures) || (failed > 0) != (gateway->status == 409) ||
        member_number(answer, "settled") != outcomes.length - failed) {
        gateway_complain(gateway, "does not fit its leases");
    }
    gateway_reply(gateway, (struct reply){.kind = REPLY_SETTLED,
                                          .settled.outcomes = buffer_bytes(&outcomes)});
    buffer_deinit(&outcomes);
}

// --- All requests ------------------------------------------------------------------------------

static bool is_probe(const struct request *request)
{
    return request->kind == REQUEST_HELLO || request->kind == REQUEST_BARRIER ||
           (request->kind == REQUEST_SETTLE && request->settle.leases.length == 0);
}

static bool is_transaction(const struct request *request)
{
    return request->kind == REQUEST_NUMBERED && steps_are_transaction(request->numbered.steps);
}

void call_ask(struct http_gateway *gateway)
{
    const struct request *request = &gateway->request;
    if (is_probe(request)) {
        text_add(&gateway->target, "/livez");
        gateway_ask(gateway, "GET");
    } else if (request->kind == REQUEST_PRODUCE) {
        ask_produce(gateway, &request->produce);
    } else if (is_transaction(request)) {
        transaction_ask(gateway);
    } else if (request->kind == REQUEST_NUMBERED) {
        ask_numbered(gateway, &request->numbered);
    } else if (request->kind == REQUEST_VERSION) {
        ask_version(gateway, &request->version);
    } else if (request->kind == REQUEST_TAKE) {
        ask_take(gateway, &request->take);
    } else {
        assert(request->kind == REQUEST_SETTLE);
        ask_settle(gateway, &request->settle);
    }
}

static struct reply reply_to_probe(const struct http_gateway *gateway)
{
    static const uint8_t UUID[16] = {1};
    if (gateway->request.kind != REQUEST_HELLO) {
        bool is_barrier = gateway->request.kind == REQUEST_BARRIER;
        return (struct reply){.kind = is_barrier ? REPLY_BARRIER : REPLY_SETTLED};
    }
    return (struct reply){
        .kind = REPLY_HELLO,
        .hello = {.version = 1,
                  .features = gateway->features,
                  .cluster = bytes_of(UUID, sizeof UUID),
                  .node = bytes_of(gateway->node.bytes, sizeof gateway->node.bytes),
                  .data_bytes_max = MIB}};
}

void call_take_answer(struct http_gateway *gateway)
{
    enum request_kind kind = gateway->request.kind;
    if (is_probe(&gateway->request)) {
        gateway_reply(gateway, reply_to_probe(gateway));
        return;
    }
    json_t *answer = gateway_parse(gateway, buffer_bytes(&gateway->body));
    struct reply numbered = {.kind = REPLY_NUMBERED};
    if (is_transaction(&gateway->request) && transaction_take_verdict(gateway, answer)) {
        json_decref(answer);
        return;
    }
    if (kind == REQUEST_NUMBERED && read_verdict(gateway, answer, &numbered.numbered.verdict)) {
        gateway_reply(gateway, numbered);
    } else if (kind == REQUEST_SETTLE && json_object_get(answer, "failed")) {
        reply_settled(gateway, answer);
    } else if (gateway->status >= 300) {
        if (kind == REQUEST_NUMBERED && (gateway->status == 520 || gateway->status == 503)) {
            world_note(gateway->world,
                       gateway->status == 520 ? RARE_HTTP_UNKNOWN : RARE_HTTP_REFUSED);
        }
        gateway_reply(gateway, gateway_error_of(gateway, answer));
    } else if (kind == REQUEST_TAKE) {
        reply_taken(gateway, answer);
    } else {
        gateway_reply(gateway,
                      kind == REQUEST_VERSION ? version_of(answer) : produced_of(gateway, answer));
    }
    json_decref(answer);
}
