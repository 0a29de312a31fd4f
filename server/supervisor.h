// Watches a running node for stalls and fatal errors, and stops it in good order.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct certificate_watch;
struct lifecycle;
struct logger;
struct net;
struct node;
struct store;
struct store_threads;

enum { SUPERVISOR_PERIOD_MS_DEFAULT = 10000 };

struct supervisor {
    struct net *net;
    struct certificate_watch *certificate_watch; // NULL: no certificate
    struct lifecycle *lifecycle;                 // NULL: no lifecycle events
    struct node *node;
    struct store *store;
    struct store_threads *threads;
    struct logger *logger;
    int64_t stop_delay_ms; // how long the node goes on serving after supervisor_stop
    int64_t period_ms;     // between two checks
    bool is_watched;       // by systemd, which restarts a node that hangs

    int64_t next_ms; // of the next check
    bool is_stopping;
    bool has_refused;
    bool has_complained_of_loop;
    bool has_complained_of_disk;
    int refusal; // of the store, as last logged
};

enum supervisor_event {
    SUPERVISOR_READABLE, // the caller's descriptor
    SUPERVISOR_ALIVE,    // every loop has answered in the last period
    SUPERVISOR_STOPPED,  // every loop has ended
    SUPERVISOR_REFUSED,  // once: a peer has shown that a setting is wrong, see cluster_why_not
};

// Watches the node and `fd` (-1: none) until the next event. If the store cannot commit any more,
// it logs why and ends the process with status 1.
enum supervisor_event supervisor_wait(struct supervisor *supervisor, int fd);

// Logs `cause`, waits for the stop delay and for requests under way, and tells the loops to end.
// Call it at most once.
void supervisor_stop(struct supervisor *supervisor, const char *cause);
