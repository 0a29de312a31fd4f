// Connections that this node opens: to peers, in the first loop. Each dial that env.c notes ends in
// a connection or in peer_dial_failed. Internal to server/net.
#pragma once

#include <ev.h>

#include "proto/base/limits.h"
#include "server/net/loop.h"
#include "server/net/resolver.h"

enum {
    DIALS_MAX = 96, // at once
    DIAL_MS = 1000,
};
static_assert(DIALS_MAX > CONFIGURED_MAX + LINKS_MAX, "whoever a node may want");

struct dialer;

struct dial {
    struct dialer *dialer;
    uint64_t number; // node_env's; 0: this one is free
    ev_io connected;
    ev_timer over; // the time is, or it has failed
    int fd;        // -1: none
    uint16_t port;
    bool is_new; // asked for, not begun
    bool is_resolving;
    struct resolved addresses;
    unsigned next; // of the addresses, to be tried
    char address[PEER_ADDRESS_BYTES_MAX + 1];
    char host[PEER_ADDRESS_BYTES_MAX + 1];
    struct reason why; // it has not succeeded yet
};

struct dialer {
    struct loop *loop; // NULL: closed
    struct resolver *resolver;
    ev_async called;    // a dial is new, or a name is resolved
    struct dial *dials; // DIALS_MAX; node_env's connect takes one
};

int dialer_init(struct dialer *dialer, struct loop *loop) MUST_CHECK; // ERR_MEMORY
// Gives up what is under way, and says nothing about it. Twice is fine.
void dialer_close(struct dialer *dialer);

// In env.c: lets the loop look at the dials of the dialer that `context` is. Any thread.
void env_wake_dialer(void *context);
