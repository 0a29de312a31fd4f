// The life of a connection. Every way out leads to the list of the dead: watchers stop at once, but
// the memory stays until the end of the turn, because callbacks further up may still look at it.
//
// A connection that ends is closed in two steps where the peer may still be sending: after the
// last byte the write side is shut, and what comes is thrown away until the peer closes or a
// moment has passed. Closed at once, unread bytes would make the kernel send a reset, and the peer
// would lose the error message that explains why.
//
// A client that did nothing wrong may pause before the last bytes of its answer for as long as it
// may pause before any others: the connection stays until they have left the socket.
//
// When the node stops, an HTTP client cannot tell whether a request that crossed the close was
// executed. So idle HTTP connections stay for a short grace, in which requests are refused. After
// it they get the refusal unasked, and a request that is still on its way reads that as its answer.
#include "server/net/connection.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include "server/cluster/peer.h"
#include "server/frontend/frontend.h"
#include "server/net/address.h"
#include "server/net/net_state.h"
#include "server/net/places.h"
#include "server/net/vanished.h"
#include "server/session/service.h"

enum {
    GREETING_MS = 10000,
    SPARE_MS = 3000,        // a connection keeps a spare place for so long at most,
    SPARE_CROWDED_MS = 200, // and for so long while others wait for one
    SCRAPE_MS = 10000,      // in PLACE_SCRAPE
    ENDING_MS = 3000,
    LINGERING_MS = 1000,
    LINGERING_AT_STOP_MS = LINGERING_MS - SHUTDOWN_GRACE_MS, // counted from the end of the grace
    LOOK_MS = 30000,      // so often it is looked whether the other machine is there,
    VANISHED_MS = 100000, // which is given up then: after as long as by keep-alive (listener.c)
};

static void on_readable(struct ev_loop *ev, ev_io *watcher, int events)
{
    connection_on_readable(container_of(watcher, struct connection, readable));
}

static void on_writable(struct ev_loop *ev, ev_io *watcher, int events)
{
    connection_on_writable(container_of(watcher, struct connection, writable));
}

static void on_timer(struct ev_loop *ev, ev_timer *watcher, int events)
{
    connection_on_timer(container_of(watcher, struct connection, timer));
}

static struct connection *connection_alloc(struct loop *loop, int fd, const char *peer_name,
                                           enum connection_place place)
{
    struct connection *connection = calloc(1, sizeof *connection);
    if (connection == NULL) {
        close(fd);
        return NULL;
    }
    list_init(&connection->node);
    list_init(&connection->work);
    list_init(&connection->silent.link);
    upload_init(&connection->upload);
    connection->loop = loop;
    connection->fd = fd;
    connection->armed = INSTANT_NEVER;
    connection->look_at = instant_add(loop->now, duration_ms(LOOK_MS));
    snprintf(connection->peer_name, sizeof connection->peer_name, "%s", peer_name);
    ev_io_init(&connection->readable, on_readable, fd, EV_READ);
    ev_io_init(&connection->writable, on_writable, fd, EV_WRITE);
    ev_init(&connection->timer, on_timer);
    list_append(&loop->connections, &connection->node);
    connection->place = place;
    atomic_fetch_add_explicit(&loop->net->places_taken[place], 1, memory_order_relaxed);
    return connection;
}

struct connection *connection_new(struct loop *loop, int fd, const char *peer_name,
                                  enum net_accepts accepts, enum connection_place place)
{
    struct connection *connection = connection_alloc(loop, fd, peer_name, place);
    if (connection == NULL) {
        return NULL;
    }
    connection->accepts = accepts;
    connection->spare_since = loop->now;
    connection->end_by = instant_add(loop->now, duration_ms(GREETING_MS));
    connection->is_greeting = greeter_add(&loop->net->greeter, connection) == 0;
    if (connection->is_greeting) {
        connection_begin_silence(connection);
        connection_touch(connection); // sets the timer
    } else {
        connection_kill(connection);
    }
    return connection;
}

struct connection *connection_new_dialed(struct loop *loop, int fd, const char *peer_name,
                                         uint64_t dial)
{
    struct connection *connection = connection_alloc(loop, fd, peer_name, PLACE_CLIENT);
    if (connection == NULL) {
        return NULL;
    }
    connection->ops = loop->net->config.peer;
    connection->dial = dial;
    if (connection_become_peer(connection)) {
        connection_attach(connection, loop, bytes_of(NULL, 0));
    } else {
        peer_dial_failed(loop->service, dial, "too many peer connections");
        connection_kill(connection);
    }
    return connection;
}

void connection_begin_silence(struct connection *connection)
{
    struct loop *loop = connection->loop;
    if (connection->place == PLACE_CLIENT && list_is_empty(&connection->silent.link)) {
        silent_list_add(&loop->silent, &connection->silent, loop->now);
        connection->end_by = INSTANT_NEVER;
    }
}

void connection_end_silence(struct connection *connection)
{
    struct loop *loop = connection->loop;
    if (silent_list_remove(&loop->silent, &connection->silent)) {
        connection->end_by = instant_add(loop->now, duration_ms(GREETING_MS));
        connection_touch(connection); // sets the timer
    }
}

void connection_close_silent(struct loop *loop)
{
    while (silent_list_closable_since(&loop->silent, loop->now).ns != INSTANT_NEVER.ns) {
        struct connection *oldest =
            container_of(loop->silent.entries.next, struct connection, silent.link);
        uint8_t byte;
        if (recv(oldest->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 1) {
            connection_end_silence(oldest); // the loop has not looked at its socket yet
            continue;
        }
        if (complaint_is_due(&loop->silent_closed, loop->now)) {
            loop_log(loop, LOG_WARNING,
                     "closing connections that have sent nothing, such as %s, to make room for new "
                     "clients: raise connections_max",
                     oldest->peer_name);
        }
        oldest->gives_way = true;
        connection_kill(oldest);
        return;
    }
    atomic_store(&loop->silent.is_place_wanted, false);
}

bool connection_become_peer(struct connection *connection)
{
    struct net *net = connection->loop->net;
    bool comes_in = connection->dial == 0;
    if (net->peers_count == PEER_CONNECTIONS_MAX ||
        (comes_in && net->peers_come_in_count == PEERS_COME_IN_MAX)) {
        return false;
    }
    net->peers_count++;
    net->peers_come_in_count += comes_in;
    atomic_fetch_sub_explicit(&net->places_taken[connection->place], 1, memory_order_relaxed);
    connection->place = PLACE_CLIENT;
    connection->is_peer = true;
    return true;
}

static void stop_greeting(struct connection *connection)
{
    silent_list_remove(&connection->loop->silent, &connection->silent);
    if (connection->is_greeting) {
        greeter_remove(&connection->loop->net->greeter, connection);
        connection->is_greeting = false;
    }
}

static void stop_watchers(struct connection *connection)
{
    stop_greeting(connection);
    ev_io_stop(connection->loop->ev, &connection->readable);
    ev_io_stop(connection->loop->ev, &connection->writable);
    ev_timer_stop(connection->loop->ev, &connection->timer);
    connection->armed = INSTANT_NEVER;
}

void connection_detach(struct connection *connection)
{
    assert(connection->frontend == NULL && connection->upload.charged_bytes == 0);
    stop_watchers(connection);
    list_remove(&connection->node);
    list_remove(&connection->work);
}

static void open_failed(struct connection *connection, int err)
{
    struct loop *loop = connection->loop;
    if (complaint_is_due(&loop->not_opened, loop->now)) {
        loop_log(loop, LOG_WARNING, "closing the connection with %s: %s", connection->peer_name,
                 err_text(err));
    }
    if (connection->dial != 0) {
        peer_dial_failed(loop->service, connection->dial, err_text(err));
    }
    connection_kill(connection);
}

static const void *settings_of(const struct net_config *config, const struct frontend_ops *ops)
{
    for (size_t i = 0; i < config->frontends_count; i++) {
        if (config->frontends[i].ops == ops) {
            return config->frontends[i].settings;
        }
    }
    return NULL;
}

static bool speaks_http(const struct connection *connection)
{
    return connection->ops != NULL && connection->ops->protocol == PROTOCOL_HTTP;
}

void connection_attach(struct connection *connection, struct loop *loop, struct bytes fresh)
{
    struct frontend_config config = {
        .service = loop->service,
        .peer_name = connection->peer_name,
        .owner = connection,
        .dial = connection->dial,
        .is_local = net_address_is_local(connection->fd, loop->net->config.is_own_address_remote),
        .is_administrator =
            loop->net->config.has_administrators && net_address_is_owner(connection->fd),
        .has_tls = connection->is_peer && loop->net->config.tls_links != NULL,
        .no_place = connection->place == PLACE_SPARE ? loop->net->no_place.text : NULL,
        .certificates = buffer_bytes(&connection->certificates),
        .take_reserved_place = places_take_reserved,
        .refusal = connection_refusal(connection),
        .settings = settings_of(&loop->net->config, connection->ops),
    };
    stop_greeting(connection);
    connection->loop = loop;
    if (!connection->is_counted) {
        connection->is_counted = true;
        atomic_fetch_add_explicit(&loop->connections_count, 1, memory_order_relaxed);
    }
    if (list_is_empty(&connection->node)) {
        list_append(&loop->connections, &connection->node);
    }
    if (loop->is_shutting_down && !speaks_http(connection)) {
        connection_kill(connection); // without a welcome, its client sends no request
        return;
    }
    int err = connection->ops->open(&config, &connection->frontend);
    if (err != 0) {
        open_failed(connection, err);
        return;
    }
    connection->state = CONNECTION_OPEN;
    service_count_connection(loop->service, connection->ops->protocol, 1);
    ev_io_start(loop->ev, &connection->readable);
    loop_log(loop, LOG_DEBUG, "%s connected, loop %u", connection->peer_name, loop->index);
    connection_touch(connection);
    connection_feed(connection, fresh);
}

void connection_touch(struct connection *connection)
{
    if (list_is_empty(&connection->work)) {
        list_append(&connection->loop->flush, &connection->work);
    }
}

void connection_kill(struct connection *connection)
{
    if (connection->state != CONNECTION_DEAD) {
        stop_watchers(connection);
        upload_end(connection);
        connection->state = CONNECTION_DEAD;
        list_remove(&connection->work);
        list_append(&connection->loop->dead, &connection->work);
    }
}

void connection_end(struct connection *connection, bool is_refused)
{
    connection->is_refused |= is_refused;
    if (connection->state == CONNECTION_OPEN) {
        ev_io_stop(connection->loop->ev, &connection->readable);
        upload_end(connection);
        connection->state = CONNECTION_ENDING;
        connection->end_by = instant_add(connection->loop->now, duration_ms(ENDING_MS));
        connection_touch(connection);
    }
}

// Whether a connection that ends still owes its client bytes that the client has no room for.
static bool waits_for_reader(const struct connection *connection)
{
    bool is_ending =
        connection->state == CONNECTION_ENDING || connection->state == CONNECTION_LINGERING;
    if (!is_ending || connection->is_refused || connection->is_peer ||
        connection->loop->is_shutting_down) {
        return false;
    }
    return ev_is_active(&connection->writable) || socket_has_unsent(connection->fd);
}

static struct instant lingering_end(const struct loop *loop)
{
    if (!loop->is_shutting_down) {
        return instant_add(loop->now, duration_ms(LINGERING_MS));
    }
    bool is_grace_over = instant_reached(loop->grace_until, loop->now);
    return instant_add(is_grace_over ? loop->now : loop->grace_until,
                       duration_ms(LINGERING_AT_STOP_MS));
}

void connection_note_discarded(struct connection *connection)
{
    assert(connection->state == CONNECTION_LINGERING);
    if (connection->loop->is_shutting_down && speaks_http(connection)) {
        connection->end_by = lingering_end(connection->loop); // it may read only after its body
    }
}

void connection_linger(struct connection *connection)
{
    struct loop *loop = connection->loop;
    if ((connection->has_ended && !waits_for_reader(connection)) ||
        shutdown(connection->fd, SHUT_WR) != 0) {
        connection_kill(connection);
        return;
    }
    connection->state = CONNECTION_LINGERING;
    connection->end_by = lingering_end(loop);
    ev_io_stop(loop->ev, &connection->writable);
    if (!connection->has_ended) {
        ev_io_start(loop->ev, &connection->readable);
    }
}

// When something is due. INSTANT_NEVER: not by time.
static struct instant deadline(const struct connection *connection)
{
    switch (connection->state) {
    case CONNECTION_GREETING:
    case CONNECTION_SECURING:
    case CONNECTION_ENDING:
    case CONNECTION_LINGERING:
        return connection->end_by;
    case CONNECTION_OPEN:
        return instant_earlier(connection->look_at,
                               connection->frontend->ops->deadline(connection->frontend));
    case CONNECTION_DEAD:
        return INSTANT_NEVER;
    }
    return INSTANT_NEVER;
}

// Timers move forward lazily: one that fires too early finds out and is set again, so that the
// many that are postponed with every message cost nothing.
static void arm(struct connection *connection)
{
    struct loop *loop = connection->loop;
    struct instant due = deadline(connection);
    bool is_brief = connection->place == PLACE_SPARE || connection->place == PLACE_SCRAPE;
    if (is_brief && connection->state != CONNECTION_DEAD) {
        due = instant_earlier(due, instant_add(loop->now, duration_ms(SPARE_CROWDED_MS)));
    }
    if (loop->is_shutting_down && connection->state != CONNECTION_DEAD &&
        !instant_reached(loop->grace_until, loop->now)) {
        due = instant_earlier(due, loop->grace_until);
    }
    if (due.ns >= connection->armed.ns) {
        return;
    }
    double after = due.ns <= loop->now.ns ? 0.0 : (double)(due.ns - loop->now.ns) / 1e9;
    ev_timer_stop(loop->ev, &connection->timer);
    ev_timer_set(&connection->timer, after, 0.0);
    ev_timer_start(loop->ev, &connection->timer);
    connection->armed = due;
}

static bool must_leave_place(const struct connection *connection)
{
    const struct loop *loop = connection->loop;
    if (connection->place == PLACE_SCRAPE) {
        return instant_reached(instant_add(connection->spare_since, duration_ms(SCRAPE_MS)),
                               loop->now);
    }
    bool is_crowded = atomic_load_explicit(&loop->net->is_crowded, memory_order_relaxed);
    struct duration allowed = duration_ms(is_crowded ? SPARE_CROWDED_MS : SPARE_MS);
    return connection->place == PLACE_SPARE &&
           instant_reached(instant_add(connection->spare_since, allowed), loop->now);
}

static void tick_frontend(struct connection *connection)
{
    struct frontend *frontend = connection->frontend;
    int err = frontend->ops->tick(frontend, connection->loop->now);
    if (err < 0) {
        bool is_done =
            err == ERR_CLOSED && !connection->is_peer && frontend->ops->is_idle(frontend);
        connection_end(connection, !is_done);
    }
}

void connection_on_timer(struct connection *connection)
{
    connection->armed = INSTANT_NEVER;
    connection_touch(connection);
    if (must_leave_place(connection)) {
        connection_kill(connection);
        return;
    }
    if (instant_reached(connection->look_at, connection->loop->now)) {
        connection->look_at = instant_add(connection->loop->now, duration_ms(LOOK_MS));
        if (socket_is_vanished(connection->fd, VANISHED_MS)) {
            connection_kill(connection);
            return;
        }
    }
    if (!instant_reached(deadline(connection), connection->loop->now)) {
        return;
    }
    if (connection->state == CONNECTION_OPEN) {
        tick_frontend(connection);
    } else if (waits_for_reader(connection)) {
        connection->end_by = instant_add(connection->loop->now, duration_ms(ENDING_MS));
    } else {
        connection_kill(connection);
    }
}

void connection_on_ready(struct connection *connection)
{
    if (connection->is_saturated && connection->state == CONNECTION_OPEN) {
        connection_feed(connection, bytes_of(NULL, 0));
    }
    if (connection->state != CONNECTION_DEAD) {
        connection_touch(connection);
    }
}

void connection_on_writable(struct connection *connection)
{
    if (waits_for_reader(connection)) {
        connection->end_by = instant_add(connection->loop->now, duration_ms(ENDING_MS));
    }
    ev_io_stop(connection->loop->ev, &connection->writable);
    connection_touch(connection);
}

// Faster than writev, which goes through the file layer first.
static ssize_t send_pieces(int fd, struct iovec *pieces, size_t count)
{
    if (count == 1) {
        return send(fd, pieces[0].iov_base, pieces[0].iov_len, MSG_NOSIGNAL);
    }
    return sendmsg(fd, &(struct msghdr){.msg_iov = pieces, .msg_iovlen = count}, MSG_NOSIGNAL);
}

// Sends up to a turn's share. Returns whether the front end has nothing more to send.
static bool send_some(struct connection *connection, size_t *sent_out)
{
    struct loop *loop = connection->loop;
    struct frontend *frontend = connection->frontend;
    while (!ev_is_active(&connection->writable)) {
        struct iovec pieces[SEND_PIECES];
        size_t count = frontend->ops->peek(frontend, pieces, SEND_PIECES);
        size_t total = 0;
        for (size_t i = 0; i < count; i++) {
            total += pieces[i].iov_len;
        }
        if (total == 0) {
            return true;
        }
        if (*sent_out >= TURN_BYTES) {
            list_remove(&connection->work);
            list_append(&loop->later, &connection->work);
            return false;
        }
        struct tls *tls = connection->tls;
        ssize_t sent =
            tls != NULL ? tls_send(tls, pieces, count) : send_pieces(connection->fd, pieces, count);
        if (sent < 0 && errno != EAGAIN && errno != EINTR) {
            if (frontend->ops->hears_last_words && connection->state == CONNECTION_OPEN) {
                connection_on_readable(connection);
            }
            connection_kill(connection);
            return false;
        }
        if (sent > 0) {
            frontend->ops->sent(frontend, (size_t)sent);
            service_count_sent(loop->service, frontend->ops->protocol, (size_t)sent);
            token_place_count(&frontend->place, 0, (size_t)sent);
            *sent_out += (size_t)sent;
        }
        if (tls != NULL ? tls_is_blocked(tls) : sent < 0 ? errno == EAGAIN : (size_t)sent < total) {
            ev_io_start(loop->ev, &connection->writable);
        }
    }
    return false;
}

static bool may_wait(const struct connection *connection)
{
    const struct frontend *frontend = connection->frontend;
    return connection->state == CONNECTION_OPEN && !connection->loop->is_shutting_down &&
           frontend->ops->is_patient != NULL && frontend->ops->is_patient(frontend);
}

// Says that everything is sent.
static void finish_sending(struct connection *connection)
{
    if (connection->tls != NULL) {
        (void)tls_end(connection->tls); // what that could not send, unblock does
        if (!connection_unblock(connection)) {
            return;
        }
    }
    connection_linger(connection);
}

static void drop_inbox(struct connection *connection)
{
    inbox_deinit(&connection->inbox);
    upload_charge(connection);
}

// A TLS handshake may finish after the grace, because a request can come with its last message.
static bool is_late_for_greeting(const struct connection *connection)
{
    const struct loop *loop = connection->loop;
    return loop->is_shutting_down && instant_reached(loop->grace_until, loop->now) &&
           (connection->state == CONNECTION_GREETING ||
            (connection->state == CONNECTION_SECURING && tls_is_established(connection->tls)));
}

// The grace is over, and the connection has not said what it speaks. If it has sent nothing and may
// still send an HTTP request, it is opened as HTTP, so that it gets the refusal.
static void end_greeting(struct connection *connection)
{
    const struct net_config *config = &connection->loop->net->config;
    if (connection_refusal(connection) == NULL && connection->inbox.length == 0) {
        for (size_t i = 0; i < config->frontends_count; i++) {
            connection->ops = config->frontends[i].ops;
            if (speaks_http(connection)) {
                connection_attach(connection, connection->loop, bytes_of(NULL, 0));
                return;
            }
        }
    }
    connection_kill(connection);
}

// The node stops, and the connection has answered and sent everything.
static void end_idle(struct connection *connection)
{
    struct loop *loop = connection->loop;
    struct frontend *frontend = connection->frontend;
    if (!speaks_http(connection)) {
        finish_sending(connection);
    } else if (instant_reached(loop->grace_until, loop->now)) {
        int err = frontend->ops->refuse(frontend, inbox_bytes(&connection->inbox),
                                        TEXT_NODE_STOPPING, loop->now);
        connection_end(connection, err != 0);
    }
}

bool connection_flush(struct connection *connection)
{
    struct loop *loop = connection->loop;
    size_t sent = 0;
    if (is_late_for_greeting(connection)) {
        end_greeting(connection);
        return false;
    }
    if (connection->state == CONNECTION_ENDING) {
        drop_inbox(connection); // it may be long before the last bytes are sent
    }
    if (!connection_unblock(connection)) {
        arm(connection);
        return false;
    }
    if ((connection->state == CONNECTION_OPEN && !may_wait(connection)) ||
        connection->state == CONNECTION_ENDING) {
        bool is_all = send_some(connection, &sent);
        if (sent > 0 && connection->state == CONNECTION_ENDING && !loop->is_shutting_down) {
            connection->end_by = instant_add(loop->now, duration_ms(ENDING_MS)); // it still reads
        }
        if (sent > 0 && connection->is_saturated && connection->state == CONNECTION_OPEN) {
            connection_feed(connection, bytes_of(NULL, 0));
            is_all = false; // the feed may have answered; it touched the connection
        }
        if (is_all) {
            connection_upgrade(connection);
        }
        bool ends = connection->state == CONNECTION_ENDING ||
                    (connection->state == CONNECTION_OPEN && loop->is_shutting_down);
        if (is_all && ends &&
            (connection->is_refused || connection->frontend->ops->is_idle(connection->frontend))) {
            if (connection->state == CONNECTION_OPEN) {
                end_idle(connection);
            } else {
                finish_sending(connection);
            }
        }
    }
    arm(connection);
    return sent > 0;
}

void connection_free(struct connection *connection)
{
    struct loop *loop = connection->loop;
    list_remove(&connection->node);
    list_remove(&connection->work);
    if (connection->frontend != NULL) {
        connection->frontend->ops->close(connection->frontend);
        service_count_connection(loop->service, connection->ops->protocol, -1);
        loop_log(loop, LOG_DEBUG, "%s disconnected", connection->peer_name);
    }
    if (connection->is_counted) {
        atomic_fetch_sub_explicit(&loop->connections_count, 1, memory_order_relaxed);
    }
    if (connection->is_peer) {
        loop->net->peers_count--;
        loop->net->peers_come_in_count -= connection->dial == 0;
    } else {
        atomic_fetch_sub_explicit(&loop->net->places_taken[connection->place], 1,
                                  memory_order_relaxed);
    }
    if (connection->gives_way) {
        atomic_store(&loop->silent.is_place_wanted, false);
    }
    drop_inbox(connection);
    tls_free(connection->tls);
    buffer_deinit(&connection->certificates);
    (void)shutdown(connection->fd, SHUT_RDWR); // a forked child must not keep it open
    close(connection->fd);
    free(connection);
}
