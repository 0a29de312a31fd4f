// What the main thread does while a node runs: it waits for signals and for the net, tells systemd
// that everything is alive, and returns freed memory to the system.
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

struct certificate_watch;
struct logger;
struct net;
struct node;
struct store;
struct store_threads;

struct supervisor {
    struct net *net;
    struct certificate_watch *certificate_watch; // NULL: no certificate
    struct node *node;
    struct store *store;
    struct store_threads *threads;
    struct logger *logger;
    uint64_t memory_budget_bytes;
    int64_t stop_delay_ms; // how long the node goes on serving after the signal to stop
    int signal_fd;
    int started_fd; // tells the thread `start` that the start is over
    bool is_starting;
    pthread_t start;
};

// Blocks the signals that the supervisor takes, in this thread and those that it will start. From
// here until supervisor_end_start, SIGTERM and SIGINT end the process at once, with 0, whatever the
// start is waiting for. ERR_IO.
int supervisor_init(struct supervisor *supervisor);
// Before the first client is served: from here on signals wait for supervisor_run.
void supervisor_end_start(struct supervisor *supervisor);
void supervisor_deinit(struct supervisor *supervisor);

// Why supervisor_run has returned.
enum supervisor_end {
    SUPERVISOR_STOPPED, // a signal asked for it, and every loop has ended
    SUPERVISOR_FATAL,   // the store cannot commit any more; it is logged
};
enum supervisor_end supervisor_run(struct supervisor *supervisor);
