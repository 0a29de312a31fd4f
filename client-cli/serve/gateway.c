// One thread drives libmicrohttpd and the relay. A connection is suspended while it waits for its
// reply. Each connection has a deadline, because the library's own timeout restarts with every
// byte. All connections of a list get the same time, so the lists are sorted by deadline.
//
// The library accepts nobody at its limit of connections. The gateway then watches the listening
// socket itself, and closes the connection that has been idle longest for each new visitor.

#include "client-cli/serve/gateway.h"

#include <microhttpd.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "client-cli/common/clock.h"
#include "client-cli/serve/listener.h"
#include "client-cli/serve/relay.h"
#include "proto/os/library.h"

// clang-format off
#define FUNCTIONS(X) \
    X(MHD_add_response_header) X(MHD_create_response_from_buffer) X(MHD_destroy_response) \
    X(MHD_get_connection_info) X(MHD_get_connection_values) X(MHD_get_daemon_info) \
    X(MHD_get_timeout) X(MHD_queue_response) X(MHD_quiesce_daemon) X(MHD_resume_connection) \
    X(MHD_run) X(MHD_start_daemon) X(MHD_stop_daemon) X(MHD_suspend_connection)
static struct { FUNCTIONS(LIBRARY_POINTER) } api;
#define SYMBOL(name) {#name, &api.name},
static const struct library_symbol symbols[] = {FUNCTIONS(SYMBOL){0}};
// clang-format on

enum {
    SPARE_CONNECTIONS = 512,
    CONNECTION_BYTES = 128 * 1024,
    PARAMETERS_MAX = 512,
    POLL_MS_MAX = 60000,
    IDLE_MS_MIN = 100, // so that the visitors of a burst do not displace each other
};

static const struct refusal TOO_LARGE = {413, "the body is larger than an event may be\n"};
static const struct refusal BAD_REPLY = {502, "the worker failed: see the log of weir serve\n"};
static const struct refusal NO_ROOM = {502, "the request has run, but its reply found no room\n"};
static const struct refusal BUSY = {503, "too many requests are waiting: try again later\n"};
static const struct refusal STOPPING = {503, "the server is stopping: try again later\n"};

struct gateway {
    const struct cli *cli;
    const struct gateway_options *options;
    struct relay relay;
    struct MHD_Daemon *daemon;
    int listen_fd;
    size_t places_left;       // for further connections
    struct list_node idle;    // connections that wait for the head of a request
    struct list_node talking; // connections that receive a body or send a response
    struct list_node waiting; // connections that wait for a reply
    size_t waiting_count;
    size_t exchanges_count; // that are not idle
    size_t body_bytes;      // of all exchanges
    int status;             // not 0: the relay has failed
    bool is_stopping;
    bool needs_run; // the daemon has work that its descriptor does not show
};

enum exchange_state { EXCHANGE_IDLE, EXCHANGE_READING, EXCHANGE_WAITING, EXCHANGE_ANSWERING };

// A request and its response.
struct exchange {
    enum exchange_state state;
    char *target;
    struct request_head head;
    struct buffer body; // of the request, and later of the response
    struct relay_call call;
    const struct refusal *refusal;
    struct MHD_Response *response;
    unsigned status;
};

struct connection {
    struct gateway *gateway;
    struct MHD_Connection *handle;
    struct list_node node;
    struct instant deadline;
    bool is_dropped; // it has given up its place, and the library is about to close it
    struct exchange exchange;
};

static void renew_deadline(struct connection *connection)
{
    struct gateway *gateway = connection->gateway;
    bool is_waiting = connection->exchange.state == EXCHANGE_WAITING;
    uint64_t ms = is_waiting ? gateway->options->timeout_ms : gateway->options->client_timeout_ms;
    connection->deadline = instant_add(clock_now(), duration_ms((int64_t)ms));
    list_remove(&connection->node);
    if (connection->exchange.state != EXCHANGE_IDLE) {
        list_append(is_waiting ? &gateway->waiting : &gateway->talking, &connection->node);
    } else if (!connection->is_dropped) {
        list_append(&gateway->idle, &connection->node);
    }
}

static void set_state(struct connection *connection, enum exchange_state state)
{
    struct gateway *gateway = connection->gateway;
    gateway->exchanges_count -= connection->exchange.state != EXCHANGE_IDLE;
    gateway->waiting_count -= connection->exchange.state == EXCHANGE_WAITING;
    connection->exchange.state = state;
    gateway->exchanges_count += state != EXCHANGE_IDLE;
    gateway->waiting_count += state == EXCHANGE_WAITING;
    renew_deadline(connection);
}

static bool append_body(struct connection *connection, struct bytes bytes)
{
    struct gateway *gateway = connection->gateway;
    if (gateway->body_bytes + bytes.length > (size_t)gateway->options->buffer_mb_max * MIB ||
        buffer_append(&connection->exchange.body, bytes) != 0) {
        return false;
    }
    gateway->body_bytes += bytes.length;
    return true;
}

static void drop_body(struct connection *connection)
{
    connection->gateway->body_bytes -= connection->exchange.body.length;
    buffer_deinit(&connection->exchange.body);
}

static void reset_exchange(struct connection *connection)
{
    struct exchange *exchange = &connection->exchange;
    assert(exchange->state != EXCHANGE_WAITING);
    set_state(connection, EXCHANGE_IDLE);
    if (exchange->response) {
        api.MHD_destroy_response(exchange->response);
    }
    drop_body(connection);
    free(exchange->target);
    *exchange = (struct exchange){0};
}

// --- Responses ---------------------------------------------------------------------------------

// The body must last until the exchange is reset. Returns NULL without memory.
static struct MHD_Response *new_response(struct bytes body, const struct header *headers,
                                         size_t count)
{
    union {
        const void *view;
        void *argument; // the library does not write to it
    } data = {body.data};
    struct MHD_Response *response =
        api.MHD_create_response_from_buffer(body.length, data.argument, MHD_RESPMEM_PERSISTENT);
    for (size_t i = 0; response && i < count; i++) {
        if (api.MHD_add_response_header(response, headers[i].name, headers[i].value) != MHD_YES) {
            api.MHD_destroy_response(response);
            return NULL;
        }
    }
    return response;
}

static const struct refusal *take_reply(struct connection *connection,
                                        const struct weir_event *reply)
{
    struct exchange *exchange = &connection->exchange;
    struct response response;
    struct reason reason;
    char id[WEIR_ID_TEXT_SIZE];
    weir_id_format(reply->parent, id);
    if (response_parse(&response, reply, &reason) != 0) {
        cli_say("the reply to request %s gives 502: %s", id, reason.text);
        return &BAD_REPLY;
    }
    if (!append_body(connection, response.body)) {
        cli_say("no room for the reply to request %s: raise --max-buffer-mb", id);
        return &NO_ROOM;
    }
    exchange->status = response.status;
    exchange->response =
        new_response(buffer_bytes(&exchange->body), response.headers, response.headers_count);
    return exchange->response ? NULL : &NO_ROOM;
}

static void on_call_end(struct relay_call *call, const struct weir_event *reply,
                        const struct refusal *refusal)
{
    struct connection *connection = container_of(call, struct connection, exchange.call);
    assert(connection->exchange.state == EXCHANGE_WAITING);
    drop_body(connection);
    connection->exchange.refusal = reply ? take_reply(connection, reply) : refusal;
    set_state(connection, EXCHANGE_ANSWERING);
    api.MHD_resume_connection(connection->handle);
    connection->gateway->needs_run = true;
}

static bool has_input(int fd)
{
    struct pollfd polled = {.fd = fd, .events = POLLIN};
    return poll(&polled, 1, 0) == 1;
}

// Whether a new connection waits to be accepted.
static bool has_visitor(const struct gateway *gateway)
{
    return !gateway->is_stopping && has_input(gateway->listen_fd);
}

static enum MHD_Result queue_answer(struct connection *connection)
{
    static const struct header plain = {"Content-Type", "text/plain; charset=utf-8"};
    struct exchange *exchange = &connection->exchange;
    set_state(connection, EXCHANGE_ANSWERING);
    if (!exchange->response) {
        assert(exchange->refusal);
        exchange->status = exchange->refusal->status;
        exchange->response = new_response(bytes_of_text(exchange->refusal->text), &plain, 1);
    }
    bool is_last = connection->gateway->is_stopping ||
                   (connection->gateway->places_left == 0 && has_visitor(connection->gateway));
    if (!exchange->response ||
        (is_last &&
         api.MHD_add_response_header(exchange->response, "Connection", "close") != MHD_YES)) {
        return MHD_NO;
    }
    cli_say_verbose(connection->gateway->cli, "%u %s %.*s", exchange->status, exchange->head.method,
                    (int)strcspn(exchange->target, "?"), exchange->target);
    return api.MHD_queue_response(connection->handle, exchange->status, exchange->response);
}

// --- Requests ----------------------------------------------------------------------------------

static enum MHD_Result on_header(void *head, enum MHD_ValueKind kind, const char *name,
                                 const char *value)
{
    request_head_add(head, name, value ? value : "");
    return MHD_YES;
}

static enum MHD_Result take_head(struct connection *connection, const char *method)
{
    struct gateway *gateway = connection->gateway;
    struct exchange *exchange = &connection->exchange;
    struct request_head *head = &exchange->head;
    set_state(connection, EXCHANGE_READING);
    head->method = method;
    head->target = exchange->target;
    api.MHD_get_connection_values(connection->handle, MHD_HEADER_KIND, on_header, head);
    uint64_t length = strtoull(request_head_find(head, "Content-Length"), NULL, 10);
    if (gateway->is_stopping) {
        exchange->refusal = &STOPPING;
    } else if (length > weir_data_bytes_max(gateway->relay.weir)) {
        exchange->refusal = &TOO_LARGE;
    } else {
        exchange->refusal = request_head_check(head, gateway->options);
    }
    // An early answer closes the connection, so a client that is still sending would miss it.
    bool skips_body = head->is_ambiguous || request_head_find(head, "Expect")[0] ||
                      length > EVENT_DATA_BYTES_CEILING;
    return exchange->refusal && skips_body ? queue_answer(connection) : MHD_YES;
}

static void take_piece(struct connection *connection, struct bytes piece)
{
    struct exchange *exchange = &connection->exchange;
    if (exchange->refusal) {
        return;
    }
    uint64_t bytes_max = weir_data_bytes_max(connection->gateway->relay.weir);
    bool is_too_large = exchange->body.length + piece.length > bytes_max;
    if (is_too_large || !append_body(connection, piece)) {
        exchange->refusal = is_too_large ? &TOO_LARGE : &BUSY;
        drop_body(connection);
    }
}

static enum MHD_Result take_end(struct connection *connection)
{
    const struct gateway *gateway = connection->gateway;
    struct exchange *exchange = &connection->exchange;
    if (!exchange->refusal && gateway->waiting_count >= gateway->options->waiting_max) {
        exchange->refusal = &BUSY;
    }
    if (exchange->refusal) {
        return queue_answer(connection);
    }
    set_state(connection, EXCHANGE_WAITING);
    api.MHD_suspend_connection(connection->handle);
    return MHD_YES;
}

static enum MHD_Result on_request(void *gateway, struct MHD_Connection *handle, const char *url,
                                  const char *method, const char *version, const char *piece,
                                  size_t *length, void **context)
{
    struct connection *connection = *context;
    if (!connection || connection->is_dropped) {
        return MHD_NO;
    }
    switch (connection->exchange.state) {
    case EXCHANGE_IDLE:
        return take_head(connection, method);
    case EXCHANGE_READING:
        if (*length == 0) {
            return take_end(connection);
        }
        take_piece(connection, bytes_of(piece, *length));
        *length = 0;
        break;
    case EXCHANGE_WAITING:
        break;
    case EXCHANGE_ANSWERING:
        return queue_answer(connection);
    }
    return MHD_YES;
}

static int socket_of(struct MHD_Connection *handle)
{
    return api.MHD_get_connection_info(handle, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
}

static void cut_off(struct MHD_Connection *handle)
{
    (void)shutdown(socket_of(handle), SHUT_RDWR);
}

// libmicrohttpd 0.9.75 never answers if the parameters fill the connection's memory, and it takes
// no response before it has parsed them. Returns whether the request was refused.
static bool refuse_many_parameters(struct MHD_Connection *handle, const char *target)
{
    static const char text[] =
        "HTTP/1.1 414 URI Too Long\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
    size_t count = 0;
    for (const char *at = strchr(target, '?'); at; at = strchr(at + 1, '&')) {
        count++;
    }
    if (count <= PARAMETERS_MAX) {
        return false;
    }
    (void)send(socket_of(handle), text, strlen(text), MSG_NOSIGNAL);
    cut_off(handle);
    return true;
}

// Only this callback sees the target before it is decoded. It returns the request's context.
static void *on_target(void *gateway, const char *target, struct MHD_Connection *handle)
{
    struct connection *connection =
        api.MHD_get_connection_info(handle, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
    if (!connection || (target && refuse_many_parameters(handle, target))) {
        return NULL;
    }
    reset_exchange(connection);
    connection->exchange.target = strdup(target ? target : "");
    return connection->exchange.target ? connection : NULL;
}

static void on_completed(void *gateway, struct MHD_Connection *handle, void **context,
                         enum MHD_RequestTerminationCode code)
{
    if (*context) {
        reset_exchange(*context);
    }
}

static void on_connection(void *gateway, struct MHD_Connection *handle, void **context,
                          enum MHD_ConnectionNotificationCode code)
{
    struct connection *connection = *context;
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        *context = connection = malloc(sizeof *connection);
        if (!connection) {
            cut_off(handle);
            return;
        }
        *connection = (struct connection){.gateway = gateway, .handle = handle};
        list_init(&connection->node);
        assert(connection->gateway->places_left > 0);
        connection->gateway->places_left--;
        renew_deadline(connection);
    } else if (connection) {
        connection->gateway->needs_run = true; // a full daemon can accept again
        connection->gateway->places_left += !connection->is_dropped;
        reset_exchange(connection);
        list_remove(&connection->node);
        free(connection);
    }
}

// --- The loop ----------------------------------------------------------------------------------

static struct connection *connection_at(struct list_node *node)
{
    return container_of(node, struct connection, node);
}

static struct instant first_deadline(const struct list_node *list)
{
    return list_is_empty(list) ? INSTANT_NEVER : connection_at(list->next)->deadline;
}

static void drop_first(struct list_node *list)
{
    struct connection *connection = connection_at(list->next);
    assert(connection->exchange.state != EXCHANGE_WAITING);
    cut_off(connection->handle);
    list_remove(&connection->node);
    connection->gateway->places_left += !connection->is_dropped;
    connection->is_dropped = true;
}

// Returns the time from which a new visitor may displace an idle connection.
static struct instant displacement_at(const struct gateway *gateway)
{
    if (gateway->places_left > 0 || gateway->is_stopping || list_is_empty(&gateway->idle)) {
        return INSTANT_NEVER;
    }
    int64_t early_ms = (int64_t)gateway->options->client_timeout_ms - IDLE_MS_MIN;
    return instant_add(first_deadline(&gateway->idle), duration_ms(early_ms > 0 ? -early_ms : 0));
}

static void enforce_deadlines(struct gateway *gateway)
{
    struct instant now = clock_now();
    while (!list_is_empty(&gateway->waiting) &&
           (gateway->status != 0 || instant_reached(first_deadline(&gateway->waiting), now))) {
        relay_give_up(&gateway->relay, &connection_at(gateway->waiting.next)->exchange.call);
    }
    while (instant_reached(first_deadline(&gateway->talking), now)) {
        drop_first(&gateway->talking);
    }
    while (instant_reached(first_deadline(&gateway->idle), now)) {
        drop_first(&gateway->idle);
    }
    // A request may have arrived since the library has looked. The next turn reads it.
    if (instant_reached(displacement_at(gateway), now) && has_visitor(gateway) &&
        !has_input(socket_of(connection_at(gateway->idle.next)->handle))) {
        drop_first(&gateway->idle);
    }
}

// The unsent requests are the last of the list. They stay there during an outage, because libweir
// would still send them after their clients have got an error.
static void send_requests(struct gateway *gateway)
{
    struct list_node *end = &gateway->waiting;
    struct list_node *node = end;
    while (gateway->relay.is_connected && node->previous != end &&
           connection_at(node->previous)->exchange.call.state == CALL_UNSENT) {
        node = node->previous;
    }
    while (node != end) {
        struct connection *connection = connection_at(node);
        struct exchange *exchange = &connection->exchange;
        node = node->next;
        relay_send(&gateway->relay, &exchange->call, &exchange->head,
                   buffer_bytes(&exchange->body));
    }
    weir_push(gateway->relay.weir);
}

static void await_work(struct gateway *gateway)
{
    const union MHD_DaemonInfo *info =
        api.MHD_get_daemon_info(gateway->daemon, MHD_DAEMON_INFO_EPOLL_FD);
    bool may_displace = instant_reached(displacement_at(gateway), clock_now());
    struct pollfd fds[] = {
        {.fd = -1},
        {.fd = info->epoll_fd, .events = POLLIN},
        {.fd = gateway->is_stopping ? -1 : gateway->cli->wake_fd, .events = POLLIN},
        {.fd = may_displace ? gateway->listen_fd : -1, .events = POLLIN},
    };
    MHD_UNSIGNED_LONG_LONG ms;
    if (api.MHD_get_timeout(gateway->daemon, &ms) != MHD_YES || ms > POLL_MS_MAX) {
        ms = POLL_MS_MAX;
    }
    struct instant until = instant_add(clock_now(), duration_ms((int64_t)ms));
    until = instant_earlier(until, first_deadline(&gateway->waiting));
    until = instant_earlier(until, first_deadline(&gateway->talking));
    until = instant_earlier(until, first_deadline(&gateway->idle));
    until = may_displace ? until : instant_earlier(until, displacement_at(gateway));
    if (gateway->status == 0) {
        bool wants_output = false;
        fds[0].fd = weir_descriptor(gateway->relay.weir, &wants_output);
        fds[0].events = wants_output ? POLLIN | POLLOUT : POLLIN;
        until = instant_earlier(until, (struct instant){.ns = weir_deadline(gateway->relay.weir)});
    }
    (void)poll(fds, sizeof fds / sizeof *fds,
               gateway->needs_run ? 0 : (int)clock_timeout_ms(until));
}

static void take_turn(struct gateway *gateway)
{
    if (gateway->status == 0) {
        gateway->status = relay_turn(&gateway->relay);
    }
    gateway->needs_run = false;
    api.MHD_run(gateway->daemon);
    enforce_deadlines(gateway);
    if (gateway->status == 0) {
        send_requests(gateway);
    }
    if (!gateway->is_stopping && (*gateway->cli->signal || gateway->status != 0)) {
        gateway->is_stopping = true;
        close(api.MHD_quiesce_daemon(gateway->daemon));
        cli_remark(gateway->cli, "stopping; requests to finish: %zu", gateway->exchanges_count);
    }
}

static int listen_and_serve(struct gateway *gateway)
{
    const struct parse_address *address = &gateway->options->listen;
    unsigned connections_max = gateway->options->waiting_max + SPARE_CONNECTIONS;
    struct reason reason;
    int fd;
    if (listener_open(address, connections_max, &fd, &reason) != 0) {
        cli_say("%s", reason.text);
        return STATUS_FAILURE;
    }
    gateway->listen_fd = fd;
    gateway->places_left = connections_max;
    // clang-format off
    gateway->daemon = api.MHD_start_daemon(
        MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME, 0, NULL, NULL, on_request, gateway,
        MHD_OPTION_LISTEN_SOCKET, fd,
        MHD_OPTION_CONNECTION_LIMIT, connections_max,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)CONNECTION_BYTES,
        MHD_OPTION_NOTIFY_CONNECTION, on_connection, gateway,
        MHD_OPTION_URI_LOG_CALLBACK, on_target, gateway,
        MHD_OPTION_NOTIFY_COMPLETED, on_completed, gateway,
        MHD_OPTION_END);
    // clang-format on
    if (!gateway->daemon) {
        cli_say("libmicrohttpd cannot start: check the limits on memory and open files");
        return STATUS_FAILURE;
    }
    bool is_ipv6 = strchr(address->host, ':') != NULL;
    cli_remark(gateway->cli, "serving %s at http://%s%s%s:%s", gateway->options->name,
               is_ipv6 ? "[" : "", address->host, is_ipv6 ? "]" : "", address->port);
    while (!gateway->is_stopping || gateway->exchanges_count > 0) {
        await_work(gateway);
        take_turn(gateway);
    }
    api.MHD_stop_daemon(gateway->daemon);
    return gateway->status;
}

int gateway_run(const struct cli *cli, const struct gateway_options *options)
{
    struct reason reason;
    if (library_load("libmicrohttpd.so.12", "libmicrohttpd12", symbols, &reason) != 0) {
        cli_say("%s", reason.text);
        return STATUS_FAILURE;
    }
    struct gateway gateway = {.cli = cli, .options = options, .needs_run = true};
    list_init(&gateway.idle);
    list_init(&gateway.talking);
    list_init(&gateway.waiting);
    int status = relay_open(&gateway.relay, cli, options, on_call_end);
    if (status == 0) {
        status = listen_and_serve(&gateway);
    }
    relay_close(&gateway.relay);
    return status;
}
