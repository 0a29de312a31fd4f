// Two threads that take turns at one event loop, so that the active one may make a blocking call:
// if that takes more than a few milliseconds, the other thread takes over the loop.
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "proto/base/err.h"

// Runs the loop until it has ended (true), or until standby_call has returned false (false).
typedef bool standby_run(void *context);

struct standby {
    standby_run *run;
    void *context;
    pthread_t threads[2];
    unsigned threads_count;
    int timer_fd;

    pthread_mutex_t lock; // for everything below
    pthread_cond_t changed;
    uint64_t calls;        // begun so far
    unsigned calls_open;   // not returned yet
    bool is_left;          // the active thread is in a call, so the loop may be taken
    int64_t left_ns;       // when that call began
    int64_t timer_ns;      // when the timer wakes the waiting thread
    bool has_first_thread; // one of the two has begun to run the loop
    bool has_ended;
};

// Starts both threads, under this name. ERR_MEMORY, ERR_IO: neither runs, and there is nothing to
// join.
int standby_start(struct standby *standby, const char *name, standby_run *run,
                  void *context) MUST_CHECK;

// For the active thread: whether the other thread could take over, or is still in a call itself.
bool standby_is_ready(struct standby *standby);

// For the active thread: calls `function`, which must not touch the loop. False: the other thread
// has taken over meanwhile, and the caller must return from `run` without touching the loop.
bool standby_call(struct standby *standby, void (*function)(void *), void *argument) MUST_CHECK;

// Waits for the end of the loop. Returns whether a thread is still in a call.
bool standby_wait_for_end(struct standby *standby);

// After the end, if a call may never return: the threads are left behind, and the process must
// exit.
void standby_abandon(struct standby *standby);

// After the end: waits for both threads, and releases what standby_start made.
void standby_join(struct standby *standby);
