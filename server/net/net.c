// The loops together. The thread that owns a net watches it through one event descriptor: fatal
// errors, answers to pings and the end all ring it, and the state itself is asked for.
#include <assert.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "server/net/connection.h"
#include "server/net/net_state.h"

// libev aborts if it cannot open a loop's wake-up descriptor. A loop needs two descriptors; the
// rest is a margin for files that other threads open meanwhile.
static bool has_descriptors_for_loop(void)
{
    enum { WANTED = 8 };
    int fds[WANTED];
    unsigned count = 0;
    while (count < WANTED && (fds[count] = eventfd(0, EFD_CLOEXEC)) >= 0) {
        count++;
    }
    for (unsigned i = 0; i < count; i++) {
        close(fds[i]);
    }
    return count == WANTED;
}

int net_new(const struct net_config *config, struct net **net_out, struct reason *reason)
{
    assert(config->loops_count >= 1 && config->loops_count <= NET_LOOPS_MAX);
    struct net *net = calloc(1, sizeof *net);
    if (net == NULL) {
        return reason_set(reason, ERR_MEMORY, "out of memory");
    }
    net->config = *config;
    reason_set(&net->no_place, ERR_BUSY,
               "this node has its maximum of %llu client connections: try later, use another node, "
               "or raise connections_max, which the limit of open files must allow",
               (unsigned long long)config->connections_max);
    pthread_mutex_init(&net->fatal_lock, NULL);
    net->greeter.epoll_fd = -1;
    net->event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    int err = net->event_fd < 0 ? ERR_IO : 0;
    for (unsigned i = 0; i < config->loops_count && err == 0; i++) {
        err = has_descriptors_for_loop() ? loop_init(&net->loops[i], net, i) : ERR_IO;
    }
    if (err == 0) {
        err = greeter_init(&net->greeter, net->loops[0].ev);
    }
    if (err == 0) {
        err = dialer_init(&net->dialer, &net->loops[0]);
    }
    if (err != 0) {
        reason_set(reason, err, "cannot set up the I/O loops: %s",
                   err == ERR_IO ? "raise the limit for open files" : err_text(err));
        net_free(net);
        return err;
    }
    listeners_init(&net->listeners, &net->loops[0]);
    *net_out = net;
    return 0;
}

void net_free(struct net *net)
{
    if (net == NULL) {
        return;
    }
    if (net->listeners.loop != NULL) {
        listeners_close(&net->listeners);
    }
    dialer_close(&net->dialer);
    for (unsigned i = 0; i < net->config.loops_count; i++) {
        if (net->loops[i].net != NULL) {
            loop_deinit(&net->loops[i]);
        }
    }
    greeter_deinit(&net->greeter);
    if (net->event_fd >= 0) {
        close(net->event_fd);
    }
    pthread_mutex_destroy(&net->fatal_lock);
    free(net);
}

const struct node_env *net_env(struct net *net, unsigned loop)
{
    assert(loop < net->config.loops_count);
    return &net->loops[loop].env;
}

void net_set_service(struct net *net, unsigned loop, struct service *service)
{
    assert(loop < net->config.loops_count);
    net->loops[loop].service = service;
}

int net_listen_tcp(struct net *net, const char *host, uint16_t port, enum net_accepts accepts,
                   struct reason *reason)
{
    return listeners_add_tcp(&net->listeners, host, port, accepts, reason);
}

int net_listen_unix(struct net *net, const char *path, struct reason *reason)
{
    return listeners_add_unix(&net->listeners, path, reason);
}

unsigned net_listeners_count(const struct net *net)
{
    return net->listeners.count;
}

const char *net_listener_name(const struct net *net, unsigned listener)
{
    assert(listener < net->listeners.count);
    return net->listeners.items[listener].name;
}

enum net_accepts net_listener_accepts(const struct net *net, unsigned listener)
{
    assert(listener < net->listeners.count);
    return net->listeners.items[listener].accepts;
}

int net_start(struct net *net, struct reason *reason)
{
    atomic_store(&net->running_count, net->config.loops_count);
    listeners_start(&net->listeners);
    for (unsigned i = 0; i < net->config.loops_count; i++) {
        assert(net->loops[i].service != NULL);
        int err = loop_start(&net->loops[i]);
        if (err != 0) {
            atomic_fetch_sub(&net->running_count, net->config.loops_count - i);
            net_shut_down(net);
            net_join(net);
            return reason_set(reason, err,
                              "cannot start a thread for an I/O loop: raise the limits for threads "
                              "and open files");
        }
    }
    return 0;
}

int net_event_fd(const struct net *net)
{
    return net->event_fd;
}

void net_notify(struct net *net)
{
    eventfd_write(net->event_fd, 1); // fails only when it is full, and then it is readable
}

void net_report_fatal(struct net *net, const struct reason *reason)
{
    pthread_mutex_lock(&net->fatal_lock);
    if (!atomic_load(&net->is_fatal)) {
        net->fatal = *reason;
        atomic_store(&net->is_fatal, true);
    }
    pthread_mutex_unlock(&net->fatal_lock);
    net_notify(net);
}

bool net_is_fatal(struct net *net, struct reason *fatal_out)
{
    pthread_mutex_lock(&net->fatal_lock);
    bool is_fatal = atomic_load(&net->is_fatal);
    if (is_fatal) {
        *fatal_out = net->fatal;
    }
    pthread_mutex_unlock(&net->fatal_lock);
    return is_fatal;
}

void net_ping(struct net *net)
{
    for (unsigned i = 0; i < net->config.loops_count; i++) {
        atomic_fetch_add(&net->loops[i].ping, 1);
        loop_call(&net->loops[i]);
    }
}

bool net_has_answered(const struct net *net)
{
    for (unsigned i = 0; i < net->config.loops_count; i++) {
        if (atomic_load(&net->loops[i].pong) != atomic_load(&net->loops[i].ping)) {
            return false;
        }
    }
    return true;
}

uint64_t net_connections_count(const struct net *net)
{
    uint64_t count = 0;
    for (enum connection_place place = 0; place < PLACES; place++) {
        count += atomic_load_explicit(&net->places_taken[place], memory_order_relaxed);
    }
    return count;
}

struct loop *net_choose_loop(struct net *net, bool is_busy)
{
    unsigned first = is_busy && net->config.loops_count > 1 ? 1 : 0;
    // Among equals the last: the first one also accepts.
    struct loop *best = &net->loops[0];
    unsigned best_count = UINT32_MAX;
    for (unsigned i = net->config.loops_count; i-- > first;) {
        unsigned count =
            atomic_load_explicit(&net->loops[i].connections_count, memory_order_relaxed);
        if (count < best_count) {
            best = &net->loops[i];
            best_count = count;
        }
    }
    return best;
}

void net_refuse_client(struct net *net)
{
    struct loop *loop = &net->loops[0];
    if (complaint_is_due(&net->too_many_clients, loop->now)) {
        loop_log(loop, LOG_WARNING,
                 "new clients are refused: %llu connections are open, the maximum; raise "
                 "connections_max, which the limit of open files must allow",
                 (unsigned long long)net->config.connections_max);
    }
}

void net_refuse_peer(struct net *net)
{
    struct loop *loop = &net->loops[0];
    if (complaint_is_due(&net->too_many_peers, loop->now)) {
        loop_log(loop, LOG_WARNING,
                 "peer connection refused: the maximum is %d incoming ones, and %d in all",
                 PEERS_COME_IN_MAX, PEER_CONNECTIONS_MAX);
    }
}

void net_refuse_plain_peer(const struct connection *connection)
{
    struct loop *loop = connection->loop;
    if (complaint_is_due(&loop->net->plain_peers, loop->now)) {
        loop_log(loop, LOG_WARNING,
                 "%s: connection ended: a member of the cluster connects to an address that "
                 "accepts only TLS: name another one in listen, and in advertise",
                 connection->peer_name);
    }
}

void net_shut_down_loops(struct net *net)
{
    atomic_store(&net->is_shutting_down, true);
    for (unsigned i = 0; i < net->config.loops_count; i++) {
        loop_call(&net->loops[i]);
    }
}

void net_shut_down(struct net *net)
{
    atomic_store(&net->is_told_to_stop, true);
    if (net->loops[0].has_thread) {
        loop_call(&net->loops[0]);
    } else {
        net_shut_down_loops(net);
    }
}

bool net_is_finished(const struct net *net)
{
    return atomic_load(&net->running_count) == 0;
}

bool net_join(struct net *net)
{
    bool is_idle = true;
    for (unsigned i = 0; i < net->config.loops_count; i++) {
        struct loop *loop = &net->loops[i];
        if (loop->has_thread) {
            is_idle = loop_join(loop) && is_idle;
        }
    }
    return is_idle;
}
