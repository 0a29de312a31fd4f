// What the loops share. Internal to server/net.
#pragma once

#include "server/net/connection.h"
#include "server/net/dialer.h"
#include "server/net/greeter.h"
#include "server/net/listener.h"
#include "server/net/loop.h"

struct net {
    struct net_config config;
    struct loop loops[NET_LOOPS_MAX];
    struct greeter greeter;       // the first loop's
    struct listeners listeners;   // the first loop's
    struct dialer dialer;         // the first loop's
    unsigned peers_count;         // only the first loop looks
    unsigned peers_come_in_count; // of those, not dialled
    struct instant handshakes_at; // of those again: when the next one would be due, evenly spread
    struct complaint too_many_clients;
    struct complaint too_many_peers;
    struct complaint plain_peers;
    int event_fd;
    atomic_bool is_told_to_stop;  // so the first loop closes the listeners,
    atomic_bool is_shutting_down; // and then sets this for all loops
    atomic_bool is_fatal;
    atomic_uint running_count;
    atomic_ullong places_taken[PLACES];
    atomic_bool is_crowded; // new connections wait for a spare place
    struct reason no_place; // what clients in spare places are told
    pthread_mutex_t fatal_lock;
    struct reason fatal;
};

// Any loop's thread.
void net_report_fatal(struct net *net, const struct reason *reason);
void net_notify(struct net *net);
// The listeners are closed: tells all loops to shut down.
void net_shut_down_loops(struct net *net);
// The loop with the fewest connections; `is_busy`: not the first, if there are others.
struct loop *net_choose_loop(struct net *net, bool is_busy);
// Say in the log that there are too many; the first loop's thread.
void net_refuse_client(struct net *net);
void net_refuse_peer(struct net *net);
void net_refuse_plain_peer(const struct connection *connection);
