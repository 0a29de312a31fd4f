// The parser knows the types of RESP2 and RESP3 that the front end sends, and shares no code with
// it. Clients have few and short commands under way, so the network always has room for them.
#include "tests/simulation/clients/redis_connection.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/simulation/harness/machine.h"
#include "tests/simulation/harness/memory.h"

static void drop_front(struct bytes *rest, size_t length)
{
    *rest = bytes_of(rest->data + length, rest->length - length);
}

// Takes one reply off the front. Returns false if it is not complete.
static bool parse_reply(struct redis_connection *connection, struct bytes *rest,
                        struct redis_reply *reply_out)
{
    struct redis_reply reply = {.whole = *rest};
    for (int64_t left = 1; left > 0; left--) {
        const uint8_t *end = rest->length > 0 ? memchr(rest->data, '\n', rest->length) : NULL;
        if (!end) {
            return false;
        }
        char type = (char)rest->data[0];
        assert(strchr("+-:$*%_", type) && end - rest->data >= 2 && end[-1] == '\r');
        struct bytes text = bytes_of(rest->data + 1, (size_t)(end - rest->data) - 2);
        int64_t number = strchr(":$*%", type) ? strtoll((const char *)text.data, NULL, 10) : 0;
        drop_front(rest, text.length + 3);
        if (type == '$' && number >= 0) {
            if (rest->length < (size_t)number + 2) {
                return false;
            }
            text = bytes_of(rest->data, (size_t)number);
            drop_front(rest, text.length + 2);
            connection->words = memory_grow(connection->words, &connection->words_capacity,
                                            reply.words_count + 1, sizeof text);
            connection->words[reply.words_count++] = text;
        } else if ((type == '*' || type == '%') && number > 0) {
            left += type == '%' ? 2 * number : number;
        }
        if (reply.type == '\0') {
            reply.type = type;
            reply.text = text;
            reply.integer = number;
        }
    }
    reply.words = connection->words;
    reply.whole.length -= rest->length;
    *reply_out = reply;
    return true;
}

static void on_readable(struct endpoint *endpoint)
{
    struct redis_connection *connection = container_of(endpoint, struct redis_connection, endpoint);
    struct bytes bytes = network_readable(endpoint);
    if (bytes.length > 0) {
        memory_must(buffer_append(&connection->in, bytes));
        network_consume(endpoint, bytes.length);
    }
    struct redis_reply reply;
    struct bytes rest = buffer_bytes(&connection->in);
    while (redis_connection_is_open(connection) && !connection->world->violation.check &&
           parse_reply(connection, &rest, &reply)) {
        connection->take(connection, &reply);
        buffer_consume(&connection->in, connection->in.length - rest.length);
        rest = buffer_bytes(&connection->in);
    }
    if (redis_connection_is_open(connection) && network_has_ended(endpoint)) {
        redis_connection_close(connection);
        connection->closed(connection);
    }
}

static void on_writable(struct endpoint *endpoint)
{
}

static const struct endpoint_ops OPS = {.readable = on_readable, .writable = on_writable};

bool redis_connection_open(struct redis_connection *connection, unsigned machine)
{
    assert(!redis_connection_is_open(connection));
    connection->endpoint.ops = &OPS;
    connection->machine = machine;
    connection->life = connection->world->machines[machine]->life;
    buffer_clear(&connection->in);
    return machine_accept(connection->world->machines[machine], &connection->endpoint);
}

void redis_connection_close(struct redis_connection *connection)
{
    network_close(&connection->endpoint);
}

void redis_connection_deinit(struct redis_connection *connection)
{
    redis_connection_close(connection);
    buffer_deinit(&connection->in);
    free(connection->words);
}

static void append_header(struct buffer *out, char type, size_t number)
{
    char text[32];
    snprintf(text, sizeof text, "%c%zu\r\n", type, number);
    memory_must(buffer_append(out, bytes_of_text(text)));
}

static void append_word(struct buffer *out, struct bytes word)
{
    append_header(out, '$', word.length);
    memory_must(buffer_append(out, word));
    memory_must(buffer_append(out, bytes_of_text("\r\n")));
}

void redis_connection_send(struct redis_connection *connection, const char *line, struct bytes last)
{
    assert(redis_connection_is_open(connection));
    struct buffer out = {0};
    size_t count = 1 + (last.length > 0);
    for (const char *at = line; *at != '\0'; at++) {
        count += *at == ' ';
    }
    append_header(&out, '*', count);
    for (const char *at = line; *at != '\0';) {
        size_t length = strcspn(at, " ");
        append_word(&out, bytes_of(at, length));
        at += length + (at[length] == ' ');
    }
    if (last.length > 0) {
        append_word(&out, last);
    }
    if (network_room(&connection->endpoint) > 0) { // a connection that was cut has none
        network_write(&connection->endpoint, buffer_bytes(&out));
    }
    buffer_deinit(&out);
}

bool redis_reply_is_error(const struct redis_reply *reply, const char *prefix)
{
    return reply->type == '-' && reply->text.length >= strlen(prefix) &&
           memcmp(reply->text.data, prefix, strlen(prefix)) == 0;
}
