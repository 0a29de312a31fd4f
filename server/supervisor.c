// Signals come by a descriptor, so everything here is ordinary code. During the start a thread
// waits for those that ask for the end: nothing has been accepted yet, so the process just ends, as
// after a crash. From the first signal to stop on, a second one ends the process at once, whatever
// it is doing, and so does an alarm when closing takes longer than a supervisor of services would
// wait.
//
// Signs of life: every period each loop is asked to answer. Only if all do is systemd told; it then
// ends a process that hangs, and a restart recovers. A committing thread that is in one and the
// same step for longer than two periods waits for the disk: that is said, but no restart makes a
// disk faster.
#include "server/supervisor.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <sys/time.h>
#include <systemd/sd-daemon.h>
#include <time.h>
#include <unistd.h>

#include "server/certificate_watch.h"
#include "server/log/logger.h"
#include "server/net/net.h"
#include "server/process_memory.h"
#include "server/session/cluster_view.h"
#include "server/session/letter.h"
#include "server/session/node.h"
#include "storage/store.h"
#include "storage/store_threads.h"

enum {
    PERIOD_MS_DEFAULT = 10000,
    PERIOD_MS_MIN = 200,
    FATAL_ANSWER_MS = 200, // for producers to be told that the outcome is unknown
    STOP_MS_MAX = 4800,    // after the configured delay
    DRAIN_MS_MAX = 1000,   // of that, for HTTP requests under way
    RESIGN_MS_MAX = 1500,  // for those requests and for the election of another leader
    DRAIN_STEP_MS = 5,
};

struct watch {
    int64_t period_ms;
    int64_t next_ms;
    bool is_watched; // by systemd
    bool is_stopping;
    bool has_complained_of_loop;
    bool has_complained_of_disk;
    int refusal; // of the store, as last said
};

static int64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

// It reads no signal: what comes while the start ends is left to supervisor_run.
static void *wait_for_end(void *context)
{
    static const char TEXT[] = "weir-server: stopped during startup\n";
    struct supervisor *supervisor = context;
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    struct pollfd events[] = {
        {.fd = signalfd(-1, &signals, SFD_CLOEXEC), .events = POLLIN},
        {.fd = supervisor->started_fd, .events = POLLIN},
    };
    while (poll(events, 2, -1) < 0 && errno == EINTR) {
    }
    if (events[1].revents == 0 && events[0].revents & POLLIN) {
        ssize_t done = write(STDERR_FILENO, TEXT, sizeof TEXT - 1);
        (void)done;
        _exit(0);
    }
    close(events[0].fd);
    return NULL;
}

void supervisor_end_start(struct supervisor *supervisor)
{
    if (supervisor->is_starting) {
        eventfd_write(supervisor->started_fd, 1);
        pthread_join(supervisor->start, NULL);
        close(supervisor->started_fd);
        supervisor->is_starting = false;
    }
}

int supervisor_init(struct supervisor *supervisor)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGHUP);
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN); // the write fails instead, and that is reported
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    supervisor->signal_fd = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
    supervisor->started_fd = eventfd(0, EFD_CLOEXEC);
    if (supervisor->signal_fd < 0 || supervisor->started_fd < 0) {
        return ERR_IO;
    }
    supervisor->is_starting =
        pthread_create(&supervisor->start, NULL, wait_for_end, supervisor) == 0;
    return supervisor->is_starting ? 0 : ERR_IO;
}

void supervisor_deinit(struct supervisor *supervisor)
{
    supervisor_end_start(supervisor);
    close(supervisor->signal_fd);
}

static void on_second_signal(int number)
{
    static const char TEXT[] = "weir-server: second signal: stopped at once\n";
    ssize_t done = write(STDERR_FILENO, TEXT, sizeof TEXT - 1);
    (void)done;
    _exit(1);
}

static void on_alarm(int number)
{
    static const char TEXT[] = "weir-server: stopped without closing the store: the disk does not "
                               "respond; the next start recovers it\n";
    ssize_t done = write(STDERR_FILENO, TEXT, sizeof TEXT - 1);
    (void)done;
    _exit(0);
}

static void hand_over_lead(struct node *node, int64_t latest_ms)
{
    atomic_store(&node->view.must_resign, true);
    while ((atomic_load(&node->view.is_leader) || atomic_load(&node->view.is_coordinator)) &&
           now_ms() < latest_ms) {
        mailbox_wake(node);
        (void)poll(NULL, 0, DRAIN_STEP_MS);
    }
}

// /readyz fails from here on, while the node still serves: for the configured delay, so that load
// balancers notice, and then until the requests that had begun are answered.
static void drain_requests(struct supervisor *supervisor)
{
    int64_t earliest_ms = now_ms() + supervisor->stop_delay_ms;
    struct reason fatal;
    while (now_ms() < earliest_ms + DRAIN_MS_MAX && !net_is_fatal(supervisor->net, &fatal) &&
           (now_ms() < earliest_ms || node_requests_under_way(supervisor->node) > 0)) {
        (void)poll(NULL, 0, DRAIN_STEP_MS);
    }
    hand_over_lead(supervisor->node, earliest_ms + RESIGN_MS_MAX);
}

static void stop(struct supervisor *supervisor, struct watch *watch, const char *signal_name)
{
    struct sigaction second = {.sa_handler = on_second_signal};
    struct sigaction over = {.sa_handler = on_alarm};
    int64_t left_ms = supervisor->stop_delay_ms + STOP_MS_MAX;
    struct itimerval time_left = {
        .it_value = {.tv_sec = left_ms / 1000, .tv_usec = left_ms % 1000 * 1000},
    };
    sigset_t signals;
    watch->is_stopping = true;
    atomic_store(&supervisor->node->is_draining, true);
    logger_write(supervisor->logger, LOG_INFO, "server", "%s: stopping", signal_name);
    sd_notify(0, "STOPPING=1\nSTATUS=finishing accepted requests");
    sigaction(SIGTERM, &second, NULL);
    sigaction(SIGINT, &second, NULL);
    sigaction(SIGALRM, &over, NULL);
    setitimer(ITIMER_REAL, &time_left, NULL);
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    pthread_sigmask(SIG_UNBLOCK, &signals, NULL);
    drain_requests(supervisor);
    net_shut_down(supervisor->net);
}

static void reopen_log(struct supervisor *supervisor)
{
    struct reason reason = {0};
    if (logger_reopen(supervisor->logger, &reason) != 0) {
        logger_write(supervisor->logger, LOG_ERROR, "server", "SIGHUP: %s", reason.text);
    } else {
        logger_write(supervisor->logger, LOG_INFO, "server", "SIGHUP: reopened the log file");
    }
}

static void take_signals(struct supervisor *supervisor, struct watch *watch)
{
    struct signalfd_siginfo info;
    while (read(supervisor->signal_fd, &info, sizeof info) == (ssize_t)sizeof info) {
        if (info.ssi_signo == SIGHUP) {
            reopen_log(supervisor);
            certificate_watch_reload(supervisor->certificate_watch);
        } else if (!watch->is_stopping) {
            stop(supervisor, watch, info.ssi_signo == SIGTERM ? "SIGTERM" : "SIGINT");
        }
    }
}

// Says in the log when the store begins and ends to refuse events, and why it does. That it is only
// read has been said at the start.
static void look_at_store(struct supervisor *supervisor, struct watch *watch, struct reason *why)
{
    int refusal = store_refusal(supervisor->store, why);
    if (refusal != 0 && refusal != watch->refusal && refusal != ERR_DENIED) {
        logger_write(supervisor->logger, LOG_ERROR, "server", "%s", why->text);
    } else if (refusal == 0 && watch->refusal != 0) {
        logger_write(supervisor->logger, LOG_INFO, "server",
                     "the disk has space again: accepting new events");
    }
    watch->refusal = refusal;
}

static void tell_systemd(struct supervisor *supervisor, struct watch *watch)
{
    struct store_status status;
    struct reason why = {0};
    store_status(supervisor->store, &status);
    look_at_store(supervisor, watch, &why);
    if (watch->refusal == 0) {
        cluster_why_not(supervisor->node, &why);
    }
    sd_notifyf(0, "%sSTATUS=%" PRIu64 " connections, %" PRIu64 " events%s%s",
               watch->is_watched ? "WATCHDOG=1\n" : "", net_connections_count(supervisor->net),
               status.events, why.text[0] == '\0' ? "" : "; not accepting new events: ", why.text);
}

// Logs `text` when `is_slow` begins to be true.
static void complain(struct supervisor *supervisor, bool is_slow, bool *has_complained,
                     const char *text, uint64_t ms)
{
    if (is_slow && !*has_complained) {
        logger_write(supervisor->logger, LOG_ERROR, "server", "%s for %" PRIu64 " ms", text, ms);
    }
    *has_complained = is_slow;
}

static void look_for_life(struct supervisor *supervisor, struct watch *watch)
{
    uint64_t period_ms = (uint64_t)watch->period_ms;
    uint64_t step_ms = store_threads_commit_step_ms(supervisor->threads);
    bool has_answered = net_has_answered(supervisor->net);
    complain(supervisor, step_ms > period_ms * 2, &watch->has_complained_of_disk,
             "the disk is slow or stuck: a commit has been waiting", step_ms);
    complain(supervisor, !has_answered, &watch->has_complained_of_loop,
             watch->is_watched ? "systemd will restart the server: an I/O loop has not responded"
                               : "an I/O loop has not responded",
             period_ms);
    if (has_answered) {
        tell_systemd(supervisor, watch);
        net_ping(supervisor->net);
    }
}

// The outcome of the last commit is unknown; other loops get a moment to tell their producers.
static void end_fatally(struct supervisor *supervisor, const struct reason *fatal)
{
    int64_t end_ms = now_ms() + FATAL_ANSWER_MS;
    logger_write(supervisor->logger, LOG_ERROR, "server",
                 "the outcome of the last commit is unknown: %s", fatal->text);
    net_ping(supervisor->net);
    while (!net_has_answered(supervisor->net) && now_ms() < end_ms) {
        struct pollfd event = {.fd = net_event_fd(supervisor->net), .events = POLLIN};
        eventfd_t count;
        if (poll(&event, 1, (int)(end_ms - now_ms() > 0 ? end_ms - now_ms() : 0)) > 0) {
            eventfd_read(event.fd, &count);
        }
    }
}

enum supervisor_end supervisor_run(struct supervisor *supervisor)
{
    uint64_t watchdog_us = 0;
    struct watch watch = {.period_ms = PERIOD_MS_DEFAULT};
    watch.is_watched = sd_watchdog_enabled(0, &watchdog_us) > 0;
    if (watch.is_watched && (int64_t)(watchdog_us / 4000) < watch.period_ms) {
        watch.period_ms = (int64_t)(watchdog_us / 4000);
    }
    watch.period_ms = watch.period_ms < PERIOD_MS_MIN ? PERIOD_MS_MIN : watch.period_ms;
    while (!net_is_finished(supervisor->net)) {
        struct reason fatal = {0};
        struct pollfd events[] = {
            {.fd = supervisor->signal_fd, .events = POLLIN},
            {.fd = net_event_fd(supervisor->net), .events = POLLIN},
        };
        int64_t left_ms = watch.next_ms - now_ms();
        int ready = poll(events, 2, left_ms < 0 ? 0 : (int)left_ms);
        if (ready > 0 && events[0].revents != 0) {
            take_signals(supervisor, &watch);
        }
        if (ready > 0 && events[1].revents != 0) {
            eventfd_t count;
            eventfd_read(events[1].fd, &count);
        }
        if (net_is_fatal(supervisor->net, &fatal)) {
            end_fatally(supervisor, &fatal);
            return SUPERVISOR_FATAL;
        }
        if (now_ms() >= watch.next_ms && !watch.is_stopping) {
            look_for_life(supervisor, &watch);
            process_release_memory(supervisor->memory_budget_bytes);
        }
        if (now_ms() >= watch.next_ms) {
            watch.next_ms = now_ms() + watch.period_ms;
        }
    }
    return SUPERVISOR_STOPPED;
}
