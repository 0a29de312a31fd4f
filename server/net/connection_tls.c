// Connections that begin with TLS. The first loop, which has the cluster to serve, only sees that
// they do and gives them away unread; the loop that gets them does the handshake within the time
// of a greeting, and from then on the connection is like any other.
#include <errno.h>
#include <sys/socket.h>

#include "server/frontend/frontend.h"
#include "server/net/address.h"
#include "server/net/connection.h"
#include "server/net/net_state.h"
#include "server/turn.h"

enum {
    HANDSHAKES_MAX = PEERS_COME_IN_MAX, // with peers that come in, at once;
    HANDSHAKE_EVERY_MS = 50,            // in the long run, one in this time
};

void connection_log_tls(const struct connection *connection)
{
    const char *why = tls_why(connection->tls);
    if (why != NULL) {
        loop_log(connection->loop, connection->is_peer ? LOG_DEBUG : LOG_INFO,
                 "%s: connection ended: TLS: %s", connection->peer_name, why);
    }
}

bool connection_begins_tls(const struct connection *connection)
{
    uint8_t first = 0;
    return connection->loop->net->config.tls != NULL && connection->inbox.length == 0 &&
           recv(connection->fd, &first, 1, MSG_PEEK | MSG_DONTWAIT) == 1 && first == TLS_FIRST_BYTE;
}

void connection_give_tls(struct connection *connection)
{
    struct loop *first = connection->loop;
    struct net *net = first->net;
    if (connection->place == PLACE_SPARE) {
        net_refuse_client(net);
    }
    connection_detach(connection);
    if (loop_give(net_choose_loop(net, true), connection)) {
        return;
    }
    if (atomic_load(&net->is_shutting_down)) {
        connection_secure(connection, first); // the other loops may have ended
    } else {
        connection_kill(connection);
    }
}

void connection_secure(struct connection *connection, struct loop *loop)
{
    connection->loop = loop;
    connection->state = CONNECTION_SECURING;
    list_append(&loop->connections, &connection->node);
    service_adopt_access(loop->service);
    connection->tls = tls_context_accept(loop->net->config.tls, connection->fd,
                                         service_authority_names(loop->service));
    if (connection->tls == NULL) {
        connection_kill(connection);
        return;
    }
    ev_io_start(loop->ev, &connection->readable);
    connection_touch(connection); // sets the timer
}

// The first plain bytes say what the connection speaks.
static void greet_secured(struct connection *connection, struct bytes fresh)
{
    connection->ops = connection_choose(connection, fresh);
    if (connection->ops == connection->loop->net->config.peer) {
        loop_log(connection->loop, LOG_WARNING,
                 "%s: connection ended: a member of a cluster begins with TLS, instead of going "
                 "over to it after its hello",
                 connection->peer_name);
        connection_kill(connection);
    } else if (connection->ops == NULL) {
        if (inbox_append(&connection->inbox, fresh) != 0) {
            connection_kill(connection);
        }
    } else if (tls_steal_certificates(connection->tls, &connection->certificates) != 0) {
        connection_kill(connection);
    } else {
        connection_attach(connection, connection->loop, fresh);
    }
}

void connection_shake_hands(struct connection *connection)
{
    uint8_t *out = connection->loop->receive;
    ssize_t got = tls_receive(connection->tls, out, TLS_RECEIVE_MIN);
    if (got > 0) {
        connection_end_silence(connection);
        greet_secured(connection, bytes_of(out, (size_t)got));
    } else if (got == 0) {
        connection_kill(connection);
    } else if (errno == EPROTO) {
        connection_log_tls(connection);
        connection_end_silence(connection);
        connection_linger(connection); // so that the alert arrives
    } else if (errno != EAGAIN && errno != EINTR) {
        connection_kill(connection);
    } else {
        if (tls_is_established(connection->tls) && connection->inbox.length == 0) {
            connection_begin_silence(connection);
        }
        connection_touch(connection);
    }
}

static bool wants_tls(const struct connection *connection)
{
    const struct frontend *frontend = connection->frontend;
    return connection->state == CONNECTION_OPEN && frontend->ops->wants_tls != NULL &&
           frontend->ops->wants_tls(frontend);
}

// A handshake takes this loop a millisecond, or five if OpenSSL is told to use large curves, and
// whoever can connect may ask for one.
static bool may_shake_hands(struct net *net, struct instant now)
{
    struct instant due = now.ns > net->handshakes_at.ns ? now : net->handshakes_at;
    if (!instant_reached(due, instant_add(now, duration_ms(HANDSHAKES_MAX * HANDSHAKE_EVERY_MS)))) {
        return false;
    }
    net->handshakes_at = instant_add(due, duration_ms(HANDSHAKE_EVERY_MS));
    return true;
}

void connection_upgrade(struct connection *connection)
{
    struct loop *loop = connection->loop;
    if (connection->tls != NULL || !wants_tls(connection)) {
        return;
    }
    // What came in plain text must not seem to have come encrypted.
    if (connection->inbox.length == 0 &&
        (connection->dial != 0 || may_shake_hands(loop->net, loop->now))) {
        connection->tls =
            tls_context_connect(loop->net->config.tls_links, connection->fd, connection->dial != 0);
    }
    if (connection->tls == NULL) {
        connection_kill(connection);
    } else if (connection->dial != 0) {
        (void)tls_greet(connection->tls); // a failure is kept
    }
}

void connection_tell_upgraded(struct connection *connection, bool has_ended)
{
    struct frontend *frontend = connection->frontend;
    uint8_t binding[TLS_BINDING_BYTES];
    if (!wants_tls(connection)) {
        return;
    }
    if (tls_binding(connection->tls, binding)) {
        frontend->ops->upgraded(frontend, bytes_of(binding, sizeof binding), NULL);
    } else if (has_ended) {
        const char *why = tls_why(connection->tls);
        frontend->ops->upgraded(frontend, bytes_of(NULL, 0),
                                why == NULL ? "the other side has closed the connection" : why);
    }
}

bool connection_unblock(struct connection *connection)
{
    if (connection->tls == NULL || tls_flush(connection->tls) == 0) {
        return true;
    }
    if (errno == EAGAIN || errno == EINTR) {
        ev_io_start(connection->loop->ev, &connection->writable);
    } else {
        connection_kill(connection);
    }
    return false;
}

const char *connection_refusal(const struct connection *connection)
{
    const struct net_config *config = &connection->loop->net->config;
    if (connection->is_peer || connection->tls != NULL ||
        connection->accepts == NET_ACCEPTS_PLAIN) {
        return NULL;
    }
    if (connection->accepts == NET_ACCEPTS_TLS) {
        return "this address accepts only TLS: use --tls";
    }
    return config->tls == NULL ||
                   net_address_is_local(connection->fd, config->is_own_address_remote)
               ? NULL
               : "this node accepts only TLS from other machines: use --tls";
}
