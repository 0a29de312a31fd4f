// Publishes events to an exchange of RabbitMQ, and waits for the broker's confirmations.
//
// A broker that refuses a message still takes the following ones, which must then be sent again.
// So a batch goes out in rounds, which begin with one message and double while all are confirmed.
// After a refusal the loop comes back with a shorter batch, whose confirmed events are not sent
// twice. Otherwise a queue with a length limit would fill with the same events again and again.

#include <assert.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/time.h>

#if __has_include(<rabbitmq-c/amqp.h>)
#include <rabbitmq-c/ssl_socket.h>
#include <rabbitmq-c/tcp_socket.h>
#else
#include <amqp_ssl_socket.h>
#include <amqp_tcp_socket.h>
#endif

#include "client-cli/common/clock.h"
#include "client-cli/connect/broker/routing_key.h"
#include "client-cli/connect/sink.h"
#include "client-cli/connect/url.h"
#include "proto/base/hash.h"
#include "proto/base/limits.h"
#include "proto/os/library.h"
#include "proto/text/calendar.h"

#define LIBRARY "librabbitmq.so.4"

#define FUNCTIONS(X)                                                                               \
    X(amqp_confirm_select)                                                                         \
    X(amqp_channel_open)                                                                           \
    X(amqp_connection_close)                                                                       \
    X(amqp_destroy_connection)                                                                     \
    X(amqp_error_string2)                                                                          \
    X(amqp_exchange_declare)                                                                       \
    X(amqp_get_frame_max)                                                                          \
    X(amqp_get_rpc_reply)                                                                          \
    X(amqp_get_sockfd)                                                                             \
    X(amqp_login_with_properties)                                                                  \
    X(amqp_maybe_release_buffers)                                                                  \
    X(amqp_new_connection)                                                                         \
    X(amqp_parse_url)                                                                              \
    X(amqp_send_frame)                                                                             \
    X(amqp_send_method)                                                                            \
    X(amqp_set_handshake_timeout)                                                                  \
    X(amqp_set_rpc_timeout)                                                                        \
    X(amqp_simple_wait_frame_noblock)                                                              \
    X(amqp_socket_open_noblock)                                                                    \
    X(amqp_ssl_socket_get_context)                                                                 \
    X(amqp_ssl_socket_new)                                                                         \
    X(amqp_ssl_socket_set_key)                                                                     \
    X(amqp_ssl_socket_set_verify_hostname)                                                         \
    X(amqp_tcp_socket_new)

static struct {
    FUNCTIONS(LIBRARY_POINTER)
} api;

#define SYMBOL(name) {#name, &api.name},
static const struct library_symbol symbols[] = {FUNCTIONS(SYMBOL){0}};

enum {
    CHANNEL = 1,
    EVENTS_MAX = 4096,
    SHORT_TEXT_MAX = 255, // of an exchange, a virtual host and a routing key
    OWN_HEADERS_MAX = 6,
    HEADER_OVERHEAD = 6,      // two lengths and a type
    PROPERTIES_OVERHEAD = 64, // the frame, and the properties other than headers
    PIECE_BYTES = 4096 - 8,   // fits the smallest frame, and a socket that is writable
    HANDSHAKE_MS = 12000,     // at first; a signal does not end these waits
    HANDSHAKE_MS_MAX = 48000,
    POLL_MS = 500,
};

// The parts of the URL, which point into `text`.
struct address {
    char text[CONNECT_URL_SIZE];
    struct amqp_connection_info server;
    const char *exchange;
    const char *certificate_file;
    const char *key_file;
};

// The messages that are in flight together.
struct round {
    const struct weir_event *events;
    size_t first; // their index in the batch
    size_t count;
    uint64_t first_tag;
    size_t answered; // all before this index have an answer
    bool has_answer[EVENTS_MAX];
    size_t refused;           // the first that was returned or rejected; otherwise `count`
    enum run_outcome refusal; // of that message
};

struct amqp_sink {
    struct sink sink;
    struct connect_run *run;
    struct address address;
    amqp_connection_state_t connection;
    bool is_healthy;         // so it can be closed with a handshake
    bool has_channel;        // the broker closes it to refuse a message that is too large
    uint64_t next_tag;       // of the channel
    struct instant deadline; // for the broker's next answer
    uint32_t silence_ms;     // for that answer, and for two heartbeats
    struct instant left_at;  // when the last call ended; no heartbeats are sent between calls
    size_t round_size;
    struct round round;
    char message_ids[EVENTS_MAX][MESSAGE_ID_SIZE]; // of the batch
    struct {
        struct weir_id ids[EVENTS_MAX];
        size_t next;
        size_t count;
    } confirmed; // the beginning of a batch that failed
};

struct message {
    char parent[WEIR_ID_TEXT_SIZE];
    char time[TIMESTAMP_TEXT_LENGTH + 1];
    char number[sizeof "18446744073709551615"];
    amqp_table_entry_t headers[OWN_HEADERS_MAX + ATTRIBUTES_MAX];
    amqp_basic_properties_t properties;
    size_t frame_bytes; // of the properties
};

// The library's type is not const, but it only reads these bytes.
static amqp_bytes_t view(struct weir_bytes bytes)
{
    const union {
        const void *given;
        void *wanted;
    } data = {.given = bytes.data};
    return (amqp_bytes_t){.len = bytes.length, .bytes = data.wanted};
}

static amqp_bytes_t view_text(const char *text)
{
    return view(weir_text(text));
}

static struct routing_key key_of(const struct amqp_sink *self, struct weir_bytes name)
{
    return routing_key_of(bytes_of(name.data, name.length), self->run->options->has_dotted_keys);
}

// --- Failures ---

static enum run_outcome check_status(struct amqp_sink *self, int status)
{
    const char *url = self->run->options->shown_url;
    switch (status) {
    case AMQP_STATUS_OK:
        return RUN_OK;
    case AMQP_STATUS_NO_MEMORY:
        return run_fail(self->run, RUN_NO_MEMORY, "out of memory");
    case AMQP_STATUS_SSL_PEER_VERIFY_FAILED:
    case AMQP_STATUS_SSL_HOSTNAME_VERIFY_FAILED:
        return run_fail(self->run, RUN_STOP,
                        "cannot verify the certificate of %s. Use a host name that it lists, and "
                        "name its authority with --remote-ca",
                        url);
    case AMQP_STATUS_BROKER_UNSUPPORTED_SASL_METHOD:
        return run_fail(self->run, RUN_STOP,
                        "%s takes no passwords. Add PLAIN to its auth_mechanisms", url);
    default:
        if (status == AMQP_STATUS_TIMEOUT || status == AMQP_STATUS_HEARTBEAT_TIMEOUT) {
            run_note_timeout(self->run);
        }
        return run_fail(self->run, RUN_OUTAGE, "no connection to RabbitMQ at %s: %s", url,
                        api.amqp_error_string2(status));
    }
}

static enum run_outcome explain_close(struct amqp_sink *self, uint16_t code, amqp_bytes_t reason)
{
    char text[SHORT_TEXT_MAX + 1];
    (void)snprintf(text, sizeof text, "%.*s", (int)reason.len,
                   reason.len ? (char *)reason.bytes : "");
    if (code == AMQP_NOT_FOUND) {
        return run_fail(self->run, RUN_OUTAGE, "RabbitMQ says: %s. Declare the exchange", text);
    }
    // Only the text tells too many connections from a forbidden virtual host.
    if (code == AMQP_ACCESS_REFUSED || (code == AMQP_NOT_ALLOWED && !strstr(text, " limit "))) {
        return run_fail(self->run, RUN_STOP,
                        "RabbitMQ says: %s (check the user's permissions and the URL; "
                        "--to @FILE reads a URL with a password)",
                        text);
    }
    return run_fail(self->run, code == AMQP_PRECONDITION_FAILED ? RUN_MISFIT : RUN_OUTAGE,
                    "RabbitMQ says: %s", text);
}

static enum run_outcome take_close(struct amqp_sink *self, amqp_method_t method)
{
    self->has_channel = false;
    if (method.id == AMQP_CONNECTION_CLOSE_METHOD) {
        const amqp_connection_close_t *close = method.decoded;
        const enum run_outcome outcome = explain_close(self, close->reply_code, close->reply_text);
        return outcome == RUN_MISFIT ? RUN_OUTAGE : outcome;
    }
    assert(method.id == AMQP_CHANNEL_CLOSE_METHOD);
    const amqp_channel_close_t *close = method.decoded;
    return explain_close(self, close->reply_code, close->reply_text);
}

static enum run_outcome check_reply(struct amqp_sink *self, amqp_rpc_reply_t reply)
{
    if (reply.reply_type != AMQP_RESPONSE_SERVER_EXCEPTION) {
        return check_status(self, reply.library_error);
    }
    const enum run_outcome outcome = take_close(self, reply.reply);
    return outcome == RUN_MISFIT ? RUN_STOP : outcome; // no event was involved
}

// --- Connecting ---

// Decodes %XX in place, as the library does in a URL's path.
static bool decode_value(char *value)
{
    char url[CONNECT_URL_SIZE + sizeof "amqp:///"];
    for (char *rest = value, *part; (part = strsep(&rest, "/")) != NULL;) {
        struct amqp_connection_info parsed;
        (void)snprintf(url, sizeof url, "amqp:///%s", part);
        if (api.amqp_parse_url(url, &parsed) != AMQP_STATUS_OK) {
            return false;
        }
        value = mempcpy(value, parsed.vhost, strlen(parsed.vhost));
        *value++ = rest ? '/' : '\0';
    }
    return true;
}

static bool parse_address(const char *url, struct address *address, const char **vhost_out)
{
    (void)snprintf(address->text, sizeof address->text, "%s", url);
    char *query = address->text;
    if (api.amqp_parse_url(strsep(&query, "?"), &address->server) != AMQP_STATUS_OK) {
        return false;
    }
    address->exchange = address->server.vhost; // the path, or "/" without one
    const char *vhost = "/";
    for (char *value; (value = strsep(&query, "&")) != NULL;) {
        const char *key = strsep(&value, "=");
        if (!value || !decode_value(value)) {
            return false;
        }
        if (strcmp(key, "vhost") == 0) {
            vhost = value;
        } else if (address->server.ssl && strcmp(key, "certfile") == 0) {
            address->certificate_file = value;
        } else if (address->server.ssl && strcmp(key, "keyfile") == 0) {
            address->key_file = value;
        } else {
            return false;
        }
    }
    *vhost_out = vhost;
    return address->exchange[0] != '\0' && strcmp(address->exchange, "/") != 0 &&
           strlen(address->exchange) <= SHORT_TEXT_MAX && strlen(vhost) <= SHORT_TEXT_MAX &&
           !address->certificate_file == !address->key_file;
}

static enum run_outcome set_up_tls(struct amqp_sink *self, amqp_socket_t *socket)
{
    const struct address *address = &self->address;
    const char *authorities = self->run->options->remote_ca;
    SSL_CTX *context = api.amqp_ssl_socket_get_context(socket);
    if (authorities ? !SSL_CTX_load_verify_file(context, authorities)
                    : !SSL_CTX_set_default_verify_paths(context)) {
        return run_fail(self->run, RUN_STOP,
                        "cannot read the authorities of %s. Give --remote-ca a PEM file",
                        authorities ? authorities : "this system");
    }
    // The library compares only names, so OpenSSL checks an IP address.
    if (X509_VERIFY_PARAM_set1_ip_asc(SSL_CTX_get0_param(context), address->server.host)) {
        api.amqp_ssl_socket_set_verify_hostname(socket, false);
    }
    if (address->key_file && api.amqp_ssl_socket_set_key(socket, address->certificate_file,
                                                         address->key_file) != AMQP_STATUS_OK) {
        return run_fail(self->run, RUN_STOP,
                        "%s and %s must be readable PEM files with a certificate and its key",
                        address->certificate_file, address->key_file);
    }
    return RUN_OK;
}

static enum run_outcome open_socket(struct amqp_sink *self)
{
    const struct amqp_connection_info *server = &self->address.server;
    const uint32_t timeout_ms = run_timeout_ms(self->run, HANDSHAKE_MS);
    struct timeval timeout = {.tv_sec = MIN(timeout_ms, (uint32_t)HANDSHAKE_MS_MAX) / 1000};
    self->connection = api.amqp_new_connection();
    if (!self->connection ||
        api.amqp_set_handshake_timeout(self->connection, &timeout) != AMQP_STATUS_OK ||
        api.amqp_set_rpc_timeout(self->connection, &timeout) != AMQP_STATUS_OK) {
        return check_status(self, AMQP_STATUS_NO_MEMORY);
    }
    amqp_socket_t *socket = server->ssl ? api.amqp_ssl_socket_new(self->connection)
                                        : api.amqp_tcp_socket_new(self->connection);
    if (!socket) {
        return check_status(self, AMQP_STATUS_NO_MEMORY);
    }
    const enum run_outcome outcome = server->ssl ? set_up_tls(self, socket) : RUN_OK;
    if (outcome != RUN_OK) {
        return outcome;
    }
    return check_status(self,
                        api.amqp_socket_open_noblock(socket, server->host, server->port, &timeout));
}

static enum run_outcome log_in(struct amqp_sink *self, const char *vhost)
{
    amqp_table_entry_t capability = {view_text("connection.blocked"),
                                     {AMQP_FIELD_KIND_BOOLEAN, {.boolean = true}}};
    amqp_table_entry_t entries[] = {
        {view_text("capabilities"), {AMQP_FIELD_KIND_TABLE, {.table = {1, &capability}}}},
        {view_text("connection_name"),
         {AMQP_FIELD_KIND_UTF8, {.bytes = view_text(self->run->options->name)}}},
    };
    const amqp_table_t properties = {sizeof entries / sizeof *entries, entries};
    const int heartbeat_s = (int)self->silence_ms / 2000;
    const amqp_rpc_reply_t reply = api.amqp_login_with_properties(
        self->connection, vhost, CHANNEL, AMQP_DEFAULT_FRAME_SIZE, heartbeat_s, &properties,
        AMQP_SASL_METHOD_PLAIN, self->address.server.user, self->address.server.password);
    return check_reply(self, reply);
}

// Also checks that the exchange exists.
static enum run_outcome open_channel(struct amqp_sink *self)
{
    const bool is_passive = true;
    self->next_tag = 1;
    self->has_channel = api.amqp_channel_open(self->connection, CHANNEL) &&
                        api.amqp_confirm_select(self->connection, CHANNEL) &&
                        api.amqp_exchange_declare(
                            self->connection, CHANNEL, view_text(self->address.exchange),
                            view_text("topic"), is_passive, false, false, false, (amqp_table_t){0});
    return check_reply(self, api.amqp_get_rpc_reply(self->connection));
}

static enum run_outcome reopen_channel(struct amqp_sink *self)
{
    amqp_channel_close_ok_t answer = {0};
    const int status =
        api.amqp_send_method(self->connection, CHANNEL, AMQP_CHANNEL_CLOSE_OK_METHOD, &answer);
    return status == AMQP_STATUS_OK ? open_channel(self) : check_status(self, status);
}

// --- The broker's answers ---

// Several queues may answer out of order. `is_multiple` includes all earlier unanswered messages.
static void take_answer(struct amqp_sink *self, uint64_t tag, bool is_multiple, bool is_rejected)
{
    struct round *round = &self->round;
    if (tag < round->first_tag || tag - round->first_tag >= round->count) {
        return;
    }
    const size_t last = tag - round->first_tag;
    for (size_t i = is_multiple ? round->answered : last; i <= last; i++) {
        if (is_rejected && !round->has_answer[i] && i < round->refused) {
            round->refused = i;
            round->refusal =
                run_fail(self->run, RUN_OUTAGE,
                         "RabbitMQ rejects messages: a queue of %s is full or has failed",
                         self->run->options->shown_url);
        }
        round->has_answer[i] = true;
    }
    while (round->answered < round->count && round->has_answer[round->answered]) {
        round->answered++;
    }
}

// An unroutable message comes back before it is confirmed.
static void take_returned(struct amqp_sink *self, const amqp_basic_properties_t *properties)
{
    struct round *round = &self->round;
    const bool has_id = properties->_flags & AMQP_BASIC_MESSAGE_ID_FLAG;
    for (size_t i = 0; i < round->refused; i++) {
        const char *id = self->message_ids[round->first + i];
        if (!has_id || bytes_equal(bytes_of_text(id), bytes_of(properties->message_id.bytes,
                                                               properties->message_id.len))) {
            const struct routing_key key = key_of(self, round->events[i].name);
            round->refused = i;
            round->refusal = run_fail(
                self->run, has_id ? RUN_MISFIT : RUN_OUTAGE,
                "RabbitMQ cannot route it: bind a queue to the exchange %s, with a key that "
                "matches %.*s%s",
                self->address.exchange, (int)key.length, key.text,
                self->run->options->has_dotted_keys ? "" : ", or use --routing-key dotted");
        }
    }
}

static enum run_outcome take_method(struct amqp_sink *self, amqp_method_t method)
{
    const amqp_basic_ack_t *ack = method.decoded;
    const amqp_basic_nack_t *nack = method.decoded;
    switch (method.id) {
    case AMQP_BASIC_ACK_METHOD:
        take_answer(self, ack->delivery_tag, ack->multiple, false);
        return RUN_OK;
    case AMQP_BASIC_NACK_METHOD:
        take_answer(self, nack->delivery_tag, nack->multiple, true);
        return RUN_OK;
    case AMQP_CONNECTION_BLOCKED_METHOD:
        return run_fail(self->run, RUN_OUTAGE,
                        "RabbitMQ blocks publishers until it has more memory or disk space");
    case AMQP_CHANNEL_CLOSE_METHOD:
    case AMQP_CONNECTION_CLOSE_METHOD:
        return take_close(self, method);
    default:
        return RUN_OK;
    }
}

static void note_progress(struct amqp_sink *self)
{
    self->deadline = clock_after_ms(self->silence_ms);
}

// Takes the frames that have arrived. The library exchanges heartbeats meanwhile.
static enum run_outcome take_frames(struct amqp_sink *self)
{
    for (;;) {
        amqp_frame_t frame;
        api.amqp_maybe_release_buffers(self->connection);
        const int status =
            api.amqp_simple_wait_frame_noblock(self->connection, &frame, &(struct timeval){0});
        if (status != AMQP_STATUS_OK) {
            return status == AMQP_STATUS_TIMEOUT ? RUN_OK : check_status(self, status);
        }
        if (frame.frame_type == AMQP_FRAME_HEADER &&
            frame.payload.properties.class_id == AMQP_BASIC_CLASS) {
            note_progress(self);
            take_returned(self, frame.payload.properties.decoded);
        } else if (frame.frame_type == AMQP_FRAME_METHOD) {
            note_progress(self);
            // A misfit ends the round later, so that no message is left half sent.
            const enum run_outcome outcome = take_method(self, frame.payload.method);
            if (outcome != RUN_OK && outcome != RUN_MISFIT) {
                return outcome;
            }
        }
    }
}

// Takes frames until the socket has been ready for POLLIN or POLLOUT. The library's own wait for
// room would notice neither a signal nor that the broker has blocked the connection.
static enum run_outcome await_socket(struct amqp_sink *self, short wanted)
{
    while (!*self->run->cli->signal) {
        struct pollfd fds[] = {
            {.fd = api.amqp_get_sockfd(self->connection), .events = (short)(wanted | POLLIN)},
            {.fd = self->run->cli->wake_fd, .events = POLLIN},
        };
        (void)poll(fds, 2, POLL_MS);
        const enum run_outcome outcome = fds[0].revents == POLLOUT ? RUN_OK : take_frames(self);
        if (outcome != RUN_OK || fds[0].revents & POLLOUT) {
            return outcome;
        }
        if (instant_reached(self->deadline, clock_now())) {
            run_note_timeout(self->run);
            return run_fail(self->run, RUN_OUTAGE,
                            "RabbitMQ at %s has confirmed nothing for %" PRIu32 " s",
                            self->run->options->shown_url, self->silence_ms / 1000);
        }
        if (wanted == POLLIN) {
            return RUN_OK;
        }
    }
    return run_fail(self->run, RUN_OUTAGE, "interrupted");
}

// --- Publishing ---

static void add_header(struct message *message, struct weir_attribute header)
{
    amqp_table_t *table = &message->properties.headers;
    assert(table->num_entries < OWN_HEADERS_MAX + ATTRIBUTES_MAX);
    table->entries[table->num_entries++] = (amqp_table_entry_t){
        .key = view(header.key),
        .value = {header.is_text ? AMQP_FIELD_KIND_UTF8 : AMQP_FIELD_KIND_BYTES,
                  {.bytes = view(header.value)}},
    };
    message->frame_bytes += HEADER_OVERHEAD + header.key.length + header.value.length;
}

static void add_text(struct message *message, const char *key, struct weir_bytes value)
{
    add_header(message, (struct weir_attribute){weir_text(key), value, .is_text = true});
}

// RabbitMQ takes CC and BCC as further routing keys.
static bool is_reserved(struct weir_bytes name)
{
    const struct bytes key = bytes_of(name.data, name.length);
    return bytes_equal(key, bytes_of_text("CC")) || bytes_equal(key, bytes_of_text("BCC")) ||
           bytes_equal(key, bytes_of_text("p")) ||
           (key.length >= strlen("weir-") && memcmp(key.data, "weir-", strlen("weir-")) == 0);
}

static void message_init(struct message *message, const struct weir_event *event, const char *id,
                         const char *cluster)
{
    timestamp_format(event->timestamp_ms, message->time);
    message->frame_bytes = PROPERTIES_OVERHEAD;
    message->properties = (amqp_basic_properties_t){
        ._flags = AMQP_BASIC_HEADERS_FLAG | AMQP_BASIC_DELIVERY_MODE_FLAG |
                  AMQP_BASIC_MESSAGE_ID_FLAG | AMQP_BASIC_TIMESTAMP_FLAG,
        .headers = {.entries = message->headers},
        .delivery_mode = AMQP_DELIVERY_PERSISTENT,
        .message_id = view_text(id),
        .timestamp = event->timestamp_ms / 1000,
    };
    add_text(message, "weir-id", weir_text(id));
    add_text(message, "weir-cluster", weir_text(cluster));
    add_text(message, "weir-namespace", event->name);
    add_text(message, "weir-time", weir_text(message->time));
    if (event->number > 0) {
        (void)snprintf(message->number, sizeof message->number, "%" PRIu64, event->number);
        add_text(message, "weir-number", weir_text(message->number));
    }
    if (event->parent.counter > 0) {
        weir_id_format(event->parent, message->parent);
        add_text(message, "weir-parent", weir_text(message->parent));
    }
    struct weir_attribute attribute;
    for (size_t position = 0; weir_event_attribute(event, &position, &attribute) == 0;) {
        if (!is_reserved(attribute.key)) {
            add_header(message, attribute);
        }
    }
}

static enum run_outcome check_limits(struct amqp_sink *self, const struct weir_event *event,
                                     const char *id)
{
    const size_t key_length = key_of(self, event->name).length;
    if (key_length > SHORT_TEXT_MAX) {
        return run_fail(self->run, RUN_MISFIT,
                        "its namespace gives a routing key of %zu bytes, and RabbitMQ takes %d",
                        key_length, SHORT_TEXT_MAX);
    }
    struct message message;
    message_init(&message, event, id, self->run->node.cluster.id);
    if (message.frame_bytes > (size_t)api.amqp_get_frame_max(self->connection)) {
        return run_fail(self->run, RUN_MISFIT,
                        "its attributes are too large: raise RabbitMQ's frame_max to %zu",
                        message.frame_bytes);
    }
    return RUN_OK;
}

static enum run_outcome send_frame(struct amqp_sink *self, const amqp_frame_t *frame)
{
    note_progress(self);
    const enum run_outcome outcome = await_socket(self, POLLOUT);
    if (outcome != RUN_OK) {
        return outcome;
    }
    return check_status(self, api.amqp_send_frame(self->connection, frame));
}

static enum run_outcome publish(struct amqp_sink *self, const struct weir_event *event,
                                const char *id)
{
    struct routing_key key = key_of(self, event->name);
    assert(key.length <= sizeof key.text);
    amqp_basic_publish_t method = {
        .exchange = view_text(self->address.exchange),
        .routing_key = {.len = key.length, .bytes = key.text},
        .mandatory = true,
    };
    amqp_frame_t frame = {
        AMQP_FRAME_METHOD, CHANNEL, {.method = {AMQP_BASIC_PUBLISH_METHOD, &method}}};
    enum run_outcome outcome = send_frame(self, &frame);
    if (outcome != RUN_OK) {
        return outcome;
    }

    struct message message;
    message_init(&message, event, id, self->run->node.cluster.id);
    frame.frame_type = AMQP_FRAME_HEADER;
    frame.payload.properties.class_id = AMQP_BASIC_CLASS;
    frame.payload.properties.body_size = event->data.length;
    frame.payload.properties.decoded = &message.properties;
    outcome = send_frame(self, &frame);

    const amqp_bytes_t body = view(event->data);
    frame.frame_type = AMQP_FRAME_BODY;
    for (size_t sent = 0; outcome == RUN_OK && sent < body.len; sent += PIECE_BYTES) {
        frame.payload.body_fragment.bytes = (char *)body.bytes + sent;
        frame.payload.body_fragment.len = MIN(body.len - sent, (size_t)PIECE_BYTES);
        outcome = send_frame(self, &frame);
    }
    return outcome;
}

// While the socket is corked, small frames share their packets.
static void set_cork(struct amqp_sink *self, int is_on)
{
    (void)setsockopt(api.amqp_get_sockfd(self->connection), IPPROTO_TCP, TCP_CORK, &is_on,
                     sizeof is_on);
}

// RUN_OK: each message has its answer in self->round, or the broker has closed the channel.
static enum run_outcome send_round(struct amqp_sink *self, const struct weir_event *events,
                                   size_t first, size_t count)
{
    assert(count > 0 && count <= EVENTS_MAX);
    enum run_outcome outcome = self->has_channel ? RUN_OK : reopen_channel(self);
    self->round = (struct round){.events = events + first,
                                 .first = first,
                                 .count = count,
                                 .first_tag = self->next_tag,
                                 .refused = count};
    self->next_tag += count;
    set_cork(self, true);
    for (size_t i = 0; outcome == RUN_OK && self->has_channel && i < count; i++) {
        outcome = publish(self, &events[first + i], self->message_ids[first + i]);
    }
    set_cork(self, false);
    while (outcome == RUN_OK && self->has_channel && self->round.answered < count) {
        outcome = await_socket(self, POLLIN);
    }
    return outcome;
}

// Sends the events from *done on, and moves it past those that are confirmed.
static enum run_outcome send_batch(struct amqp_sink *self, struct sink_batch *batch, size_t *done)
{
    const struct round *round = &self->round;
    while (*done < batch->count) {
        const size_t count = MIN(self->round_size, batch->count - *done);
        const enum run_outcome outcome = send_round(self, batch->events, *done, count);
        if (outcome != RUN_OK) {
            return outcome;
        }
        *done += MIN(round->answered, round->refused);
        if (!self->has_channel) {
            return RUN_MISFIT; // the broker does not say for which message
        }
        if (round->refusal != RUN_OK) {
            // A full queue is an outage only after the position has passed the confirmed events.
            batch->refused = *done;
            return *done > 0 ? RUN_MISFIT : round->refusal;
        }
        self->round_size = MIN(self->round_size + count, (size_t)EVENTS_MAX);
    }
    return RUN_OK;
}

// Returns how many of the batch's first events were confirmed in a batch that failed.
static size_t take_confirmed(struct amqp_sink *self, const struct sink_batch *batch)
{
    size_t count = 0;
    while (count < batch->count && self->confirmed.next < self->confirmed.count &&
           weir_id_compare(batch->events[count].id, self->confirmed.ids[self->confirmed.next]) ==
               0) {
        self->confirmed.next++;
        count++;
    }
    return count;
}

static enum run_outcome sink_write(struct sink *sink, struct sink_batch *batch)
{
    struct amqp_sink *self = (struct amqp_sink *)sink;
    assert(batch->count <= EVENTS_MAX);
    for (size_t i = 0; i < batch->count; i++) {
        message_id_format(batch->ids, &batch->events[i], self->message_ids[i]);
        if (check_limits(self, &batch->events[i], self->message_ids[i]) != RUN_OK) {
            batch->refused = i;
            return RUN_MISFIT;
        }
    }
    if (instant_reached(instant_add(self->left_at, duration_ms(self->silence_ms)), clock_now())) {
        run_note_timeout(self->run); // weir was slow, so the broker may have closed the connection
    }
    size_t done = take_confirmed(self, batch);
    const enum run_outcome outcome =
        batch->count > 0 ? send_batch(self, batch, &done) : take_frames(self);
    self->left_at = clock_now();
    self->round = (struct round){0};
    self->is_healthy = outcome == RUN_OK || outcome == RUN_MISFIT;
    if (outcome == RUN_MISFIT) {
        for (size_t i = 0; i < done; i++) {
            self->confirmed.ids[i] = batch->events[i].id;
        }
        self->confirmed.next = 0;
        self->confirmed.count = done;
        self->round_size = 1;
    }
    return outcome;
}

static enum run_outcome sink_idle(struct sink *sink)
{
    return sink_write(sink, &(struct sink_batch){0});
}

static void sink_close(struct sink *sink)
{
    struct amqp_sink *self = (struct amqp_sink *)sink;
    if (self->is_healthy) {
        (void)api.amqp_set_rpc_timeout(self->connection, &(struct timeval){.tv_sec = 1});
        (void)api.amqp_connection_close(self->connection, AMQP_REPLY_SUCCESS);
    }
    if (self->connection) {
        (void)api.amqp_destroy_connection(self->connection);
    }
    free(self);
}

static enum run_outcome connect_sink(struct amqp_sink *self)
{
    const char *vhost;
    if (!parse_address(self->run->options->url, &self->address, &vhost)) {
        return run_fail(self->run, RUN_STOP,
                        "the URL must be amqp[s]://[USER@]HOST[:PORT]/EXCHANGE[?vhost=NAME]; "
                        "amqps also takes certfile=FILE&keyfile=FILE");
    }
    // set_up_tls changes a context that the library has made.
    if (self->address.server.ssl && !library_shares(LIBRARY, "SSL_CTX_new")) {
        return run_fail(
            self->run, RUN_STOP,
            LIBRARY
            " uses another OpenSSL than weir, so amqps cannot work. Install one for OpenSSL %d",
            OPENSSL_VERSION_MAJOR);
    }
    self->sink.definition =
        hash64_keyed(bytes_of_text(self->address.exchange), hash64(bytes_of_text(vhost)));
    self->sink.owner = (uint32_t)self->sink.definition;
    enum run_outcome outcome = open_socket(self);
    if (outcome != RUN_OK) {
        return outcome;
    }
    outcome = log_in(self, vhost);
    return outcome == RUN_OK ? open_channel(self) : outcome;
}

enum run_outcome amqp_sink_open(struct connect_run *run, struct sink **sink_out)
{
    struct reason reason;
    if (library_load(LIBRARY, "librabbitmq4", symbols, &reason) < 0) {
        return run_fail(run, RUN_STOP, "%s", reason.text);
    }
    struct amqp_sink *self = calloc(1, sizeof *self);
    if (!self) {
        return run_fail(run, RUN_NO_MEMORY, "out of memory");
    }
    self->sink = (struct sink){
        .patterns = &run->options->patterns,
        .events_max = EVENTS_MAX,
        .write = sink_write,
        .idle = sink_idle,
        .disconnect = sink_close,
    };
    self->run = run;
    self->silence_ms = run_timeout_ms(run, RUN_SILENCE_MS);
    self->round_size = 1;
    const enum run_outcome outcome = connect_sink(self);
    if (outcome != RUN_OK) {
        sink_close(&self->sink);
        return outcome;
    }
    self->is_healthy = true;
    self->left_at = clock_now();
    *sink_out = &self->sink;
    return RUN_OK;
}
