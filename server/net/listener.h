// Sockets that are listened on, all of them in the first loop. Internal to server/net.
#pragma once

#include <ev.h>
#include <sys/types.h>

#include "server/net/loop.h"

enum { LISTENERS_MAX = 64, LISTENER_NAME_MAX = 127 };

struct listeners;

struct listener {
    struct listeners *all;
    ev_io acceptable;
    int fd;
    char name[LISTENER_NAME_MAX + 1];
    enum net_accepts accepts;
    bool is_unix;
    dev_t device; // of the socket file that is ours to remove
    ino_t inode;
};

struct listeners {
    struct loop *loop;
    struct listener items[LISTENERS_MAX];
    unsigned count;
    ev_timer pause; // the system has no more files or memory: accept again then
    struct complaint no_files;
    struct loop *asked_loop;    // the last one that was asked to close a silent connection, or NULL
    struct instant asked_until; // new connections wait so long for that
    uint32_t round_trip_us;     // about the longest of the recent handshakes
    ev_timer closing;           // the handshakes that had begun before the stop are complete
    bool is_stopping;
};

void listeners_init(struct listeners *listeners, struct loop *loop);
// Not yet accepting; see net_listen_tcp and net_listen_unix.
int listeners_add_tcp(struct listeners *listeners, const char *host, uint16_t port,
                      enum net_accepts accepts, struct reason *reason) MUST_CHECK;
int listeners_add_unix(struct listeners *listeners, const char *path,
                       struct reason *reason) MUST_CHECK;
void listeners_start(struct listeners *listeners);
// Takes no new connections, accepts all that have begun, closes the listeners, and then calls
// net_shut_down_loops. Twice is fine.
void listeners_stop(struct listeners *listeners);
void listeners_close(struct listeners *listeners); // twice is fine
