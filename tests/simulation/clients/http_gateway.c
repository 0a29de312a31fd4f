// The parser knows the two ways in which the front end delimits a body, and shares no code with it.
#include <stdio.h>
#include <stdlib.h>

#include "proto/base/limits.h"
#include "proto/wire/frame.h"
#include "proto/wire/message.h"
#include "tests/simulation/clients/http_exchange.h"
#include "tests/simulation/harness/memory.h"

enum { RANDOM_SALT = 0x477b, SHOWN_BYTES_MAX = 300 };

struct http_gateway *http_gateway_new(struct world *world, struct endpoint *endpoint,
                                      unsigned index)
{
    if (!world->options.http || (world->options.seed + index) % 2 != 0) {
        return NULL;
    }
    struct http_gateway *gateway = memory_new(1, sizeof *gateway);
    gateway->world = world;
    gateway->endpoint = endpoint;
    random_init(&gateway->random, random_u64(&world->random) ^ RANDOM_SALT);
    return gateway;
}

static void end_request(struct http_gateway *gateway)
{
    buffer_clear(&gateway->asked);
    gateway_read_deinit(&gateway->read);
}

void http_gateway_free(struct http_gateway *gateway)
{
    if (!gateway) {
        return;
    }
    struct buffer *buffers[] = {
        &gateway->waiting, &gateway->asked, &gateway->replies, &gateway->target, &gateway->headers,
        &gateway->content, &gateway->out,   &gateway->in,      &gateway->head,   &gateway->body};
    for (size_t i = 0; i < sizeof buffers / sizeof buffers[0]; i++) {
        buffer_deinit(buffers[i]);
    }
    gateway_read_deinit(&gateway->read);
    free(gateway);
}

// --- Requests ----------------------------------------------------------------------------------

static void flush(struct http_gateway *gateway)
{
    size_t room = network_room(gateway->endpoint);
    size_t length = gateway->out.length < room ? gateway->out.length : room;
    if (length > 0) {
        network_write(gateway->endpoint, bytes_of(gateway->out.data, length));
        buffer_consume(&gateway->out, length);
    }
}

void gateway_ask(struct http_gateway *gateway, const char *verb)
{
    struct buffer *out = &gateway->out;
    size_t length = gateway->content.length;
    bool is_chunked = length > 0 && gateway_below(gateway, 4) == 0;
    text_add(out, "%s %.*s HTTP/1.1\r\nHost: weir\r\n", verb, (int)gateway->target.length,
             (const char *)gateway->target.data);
    if (gateway->token[0] != '\0') {
        text_add(out, "Authorization: Bearer %s\r\n", gateway->token);
    }
    memory_must(buffer_append(out, buffer_bytes(&gateway->headers)));
    if (is_chunked) {
        text_add(out, "Transfer-Encoding: chunked\r\n\r\n%zx\r\n", length);
    } else {
        text_add(out, "Content-Length: %zu\r\n\r\n", length);
    }
    memory_must(buffer_append(out, buffer_bytes(&gateway->content)));
    text_add(out, "%s", is_chunked ? "\r\n0\r\n\r\n" : "");
    if (gateway->world->is_traced) {
        printf("    %s %.*s\n", verb, (int)gateway->target.length,
               (const char *)gateway->target.data);
    }
    buffer_clear(&gateway->target);
    buffer_clear(&gateway->headers);
    buffer_clear(&gateway->content);
}

static void ask_next(struct http_gateway *gateway)
{
    struct bytes rest = buffer_bytes(&gateway->waiting);
    struct bytes message;
    struct reason reason;
    size_t needed;
    if (gateway->asked.length > 0 || frame_next(&rest, FRAME_BYTES_MAX, &message, &needed) != 0) {
        return;
    }
    memory_must(buffer_append(&gateway->asked, message));
    buffer_consume(&gateway->waiting, gateway->waiting.length - rest.length);
    memory_must(request_decode(buffer_bytes(&gateway->asked), &gateway->request, &reason));
    gateway->has_barrier |= gateway->request.kind == REQUEST_BARRIER;
    if (gateway->request.kind == REQUEST_SUBSCRIBE) {
        gateway_read_ask(gateway);
    } else {
        call_ask(gateway);
    }
}

static void begin_connection(struct http_gateway *gateway, const struct request_hello *hello)
{
    end_request(gateway);
    buffer_clear(&gateway->waiting);
    buffer_clear(&gateway->out);
    buffer_clear(&gateway->in);
    buffer_clear(&gateway->head);
    buffer_clear(&gateway->body);
    gateway->features = hello->features;
    gateway->has_barrier = false;
    gateway->token[0] = '\0';
    if (hello->token.length > 0) {
        token_format(hello->token.data, gateway->token);
    }
}

void http_gateway_send(struct http_gateway *gateway, struct bytes frames)
{
    while (frames.length > 0) {
        const uint8_t *frame = frames.data;
        struct bytes message;
        struct request request;
        struct reason reason;
        size_t needed;
        memory_must(frame_next(&frames, FRAME_BYTES_MAX, &message, &needed));
        memory_must(request_decode(message, &request, &reason));
        if (request.kind == REQUEST_HELLO) {
            begin_connection(gateway, &request.hello);
        }
        if (request.kind != REQUEST_CREDIT && request.kind != REQUEST_PING) {
            size_t length = FRAME_HEADER_LENGTH + message.length;
            memory_must(buffer_append(&gateway->waiting, bytes_of(frame, length)));
        }
    }
    ask_next(gateway);
    flush(gateway);
}

// --- Answers -----------------------------------------------------------------------------------

void gateway_reply(struct http_gateway *gateway, struct reply reply)
{
    reply.id = gateway->request.id;
    memory_must(reply_encode(&reply, &gateway->replies));
}

void gateway_complain(struct http_gateway *gateway, const char *what)
{
    size_t length = gateway->body.length < SHOWN_BYTES_MAX ? gateway->body.length : SHOWN_BYTES_MAX;
    world_violation(gateway->world, "http", "the answer %u of m%u to a request of kind %u %s: %.*s",
                    gateway->status, network_other_host(gateway->endpoint, 0),
                    gateway->request.kind, what, (int)length,
                    length > 0 ? (const char *)gateway->body.data : "");
}

bool gateway_header(const struct http_gateway *gateway, const char *name, uint64_t *number_out)
{
    const char *found = strstr((const char *)gateway->head.data, name);
    if (found) {
        *number_out = strtoull(found + strlen(name) + strlen(": "), NULL, 10);
    }
    return found;
}

// Returns the length up to and including `end`, or 0 if that has not come.
static size_t length_through(struct bytes bytes, const char *end)
{
    const uint8_t *found =
        bytes.length > 0 ? memmem(bytes.data, bytes.length, end, strlen(end)) : NULL;
    return found ? (size_t)(found - bytes.data) + strlen(end) : 0;
}

// Returns whether the head is complete.
static bool take_head(struct http_gateway *gateway)
{
    if (gateway->head.length > 0) {
        return true;
    }
    size_t length = length_through(buffer_bytes(&gateway->in), "\r\n\r\n");
    if (length == 0) {
        return false;
    }
    text_add(&gateway->head, "%.*s%c", (int)length, (const char *)gateway->in.data, '\0');
    buffer_consume(&gateway->in, length);
    gateway->status = (unsigned)strtoul((char *)gateway->head.data + strlen("HTTP/1.1"), NULL, 10);
    const char *node = strstr((const char *)gateway->head.data, "Weir-Node: ");
    char text[UUID_TEXT_LENGTH + 1] = "";
    snprintf(text, sizeof text, "%s", node ? node + strlen("Weir-Node: ") : "");
    if (uuid_parse(text, &gateway->node) != 0) {
        gateway_complain(gateway, "names no node");
    }
    return true;
}

// Returns whether the body is complete.
static bool take_body(struct http_gateway *gateway)
{
    struct bytes rest = buffer_bytes(&gateway->in);
    uint64_t length = 0;
    if (gateway_header(gateway, "Content-Length", &length)) {
        if (rest.length < length) {
            return false;
        }
        memory_must(buffer_append(&gateway->body, bytes_of(rest.data, length)));
        buffer_consume(&gateway->in, length);
        return true;
    }
    bool is_last = false;
    size_t line;
    while (!is_last && (line = length_through(rest, "\r\n")) > 0) {
        length = strtoull((const char *)rest.data, NULL, 16);
        size_t whole = line + length + strlen("\r\n");
        if (rest.length < whole) {
            break;
        }
        memory_must(buffer_append(&gateway->body, bytes_of(rest.data + line, length)));
        rest = bytes_of(rest.data + whole, rest.length - whole);
        is_last = length == 0;
    }
    buffer_consume(&gateway->in, gateway->in.length - rest.length);
    return is_last;
}

static void take_answer(struct http_gateway *gateway)
{
    bool is_done = true;
    if (gateway->request.kind == REQUEST_SUBSCRIBE) {
        is_done = gateway_read_take_answer(gateway);
    } else {
        call_take_answer(gateway);
    }
    if (gateway->in.length > 0) {
        gateway_complain(gateway, "is followed by bytes that nobody asked for");
    }
    buffer_clear(&gateway->head);
    buffer_clear(&gateway->body);
    if (is_done) {
        end_request(gateway);
        ask_next(gateway);
    }
    flush(gateway);
}

struct bytes http_gateway_receive(struct http_gateway *gateway, struct bytes bytes)
{
    if (!gateway) {
        return bytes;
    }
    buffer_clear(&gateway->replies);
    gateway->delayed_count = 0;
    memory_must(buffer_append(&gateway->in, bytes));
    // Without a request, the answer is the 408 or 503 with which a node ends a connection.
    if (gateway->asked.length > 0 && take_head(gateway)) {
        bool is_complete = take_body(gateway);
        if (gateway->request.kind == REQUEST_SUBSCRIBE && gateway->status == 200) {
            gateway_read_take_lines(gateway);
        }
        if (is_complete) {
            take_answer(gateway);
        }
    }
    return buffer_bytes(&gateway->replies);
}

enum dot_rule http_gateway_dots(const struct http_gateway *gateway, enum dot_rule asked)
{
    return gateway ? gateway->started_dots : asked;
}

int64_t http_gateway_waited_ns(const struct http_gateway *gateway, struct event_id id)
{
    for (uint32_t i = 0; gateway && i < gateway->delayed_count; i++) {
        if (event_id_compare(gateway->delayed[i].id, id) == 0) {
            return gateway->delayed[i].waited_ns;
        }
    }
    return 0;
}
