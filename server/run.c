// Everything that only a node with a process of its own may do: signals, umask, stderr and systemd.
//
// Signals come by a descriptor, so they are handled by ordinary code. During the start a thread
// waits for those that ask for the end: nothing has been accepted yet, so the process just ends, as
// after a crash. From the first signal to stop on, a second one ends the process at once, whatever
// it is doing, and so does an alarm when closing takes longer than a supervisor of services would
// wait.
#include "server/run.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <unistd.h>

#include "proto/os/service_manager.h"
#include "server/certificate_watch.h"
#include "server/config/config.h"
#include "server/config/memory_budget.h"
#include "server/log/logger.h"
#include "server/net/net.h"
#include "server/parent_watch.h"
#include "server/process_memory.h"
#include "server/repair.h"
#include "server/server.h"
#include "server/session/cluster_view.h"
#include "server/session/node.h"
#include "server/supervisor.h"
#include "storage/store.h"

enum {
    PERIOD_MS_MIN = 200,
    STOP_MS_MAX = 4800, // after the configured delay
};

struct signals {
    int fd;
    int started_fd; // tells the thread `start` that the start is over
    bool is_starting;
    pthread_t start;
};

// It reads no signal: what comes while the start ends is left to take_signals.
static void *wait_for_end(void *context)
{
    static const char TEXT[] = "weir-server: stopped during startup\n";
    struct signals *signals = context;
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    struct pollfd events[] = {
        {.fd = signalfd(-1, &set, SFD_CLOEXEC), .events = POLLIN},
        {.fd = signals->started_fd, .events = POLLIN},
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

static void signals_end_start(struct signals *signals)
{
    if (signals->is_starting) {
        eventfd_write(signals->started_fd, 1);
        pthread_join(signals->start, NULL);
        close(signals->started_fd);
        signals->is_starting = false;
    }
}

// From here until signals_end_start, SIGTERM and SIGINT end the process at once, with 0.
static int signals_init(struct signals *signals)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    sigaddset(&set, SIGHUP);
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN); // the write fails instead, and that is reported
    pthread_sigmask(SIG_BLOCK, &set, NULL);
    signals->fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    signals->started_fd = eventfd(0, EFD_CLOEXEC);
    if (signals->fd < 0 || signals->started_fd < 0) {
        return ERR_IO;
    }
    signals->is_starting = pthread_create(&signals->start, NULL, wait_for_end, signals) == 0;
    return signals->is_starting ? 0 : ERR_IO;
}

static void signals_deinit(struct signals *signals)
{
    signals_end_start(signals);
    close(signals->fd);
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

static void stop_in_time(struct supervisor *supervisor, const struct config *config,
                         const char *signal_name)
{
    struct sigaction second = {.sa_handler = on_second_signal};
    struct sigaction over = {.sa_handler = on_alarm};
    int64_t left_ms = supervisor->stop_delay_ms + STOP_MS_MAX;
    struct itimerval time_left = {
        .it_value = {.tv_sec = left_ms / 1000, .tv_usec = left_ms % 1000 * 1000},
    };
    sigset_t signals;
    service_manager_notify("STOPPING=1\nSTATUS=finishing accepted requests");
    sigaction(SIGTERM, &second, NULL);
    sigaction(SIGINT, &second, NULL);
    sigaction(SIGALRM, &over, NULL);
    setitimer(ITIMER_REAL, &time_left, NULL);
    sigemptyset(&signals);
    if (config->parent == 0) { // a child may get SIGTERM from its parent, and from the watch
        sigaddset(&signals, SIGTERM);
    }
    sigaddset(&signals, SIGINT);
    pthread_sigmask(SIG_UNBLOCK, &signals, NULL);
    supervisor_stop(supervisor, signal_name);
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

static void take_signals(struct supervisor *supervisor, const struct config *config, int signal_fd)
{
    struct signalfd_siginfo info;
    while (read(signal_fd, &info, sizeof info) == (ssize_t)sizeof info) {
        if (info.ssi_signo == SIGHUP) {
            reopen_log(supervisor);
            certificate_watch_reload(supervisor->certificate_watch);
        } else if (!supervisor->is_stopping) {
            stop_in_time(supervisor, config, info.ssi_signo == SIGTERM ? "SIGTERM" : "SIGINT");
        }
    }
}

// Said on stderr, and where the log goes elsewhere, there as well.
static void complain(const struct config *config, struct logger *logger, char *const *arguments,
                     const char *failure)
{
    char *advice = NULL;
    size_t length;
    FILE *stream = open_memstream(&advice, &length);
    if (stream != NULL) {
        repair_print_command(config, arguments, failure, stream);
        (void)fclose(stream);
    }
    fprintf(stderr, "weir-server: %s%s\n", failure, advice ? advice : "");
    service_manager_notify("STATUS=%s%s", failure, advice ? advice : "");
    if (logger != NULL && strcmp(config->log_dest, "stderr") != 0) {
        logger_write(logger, LOG_ERROR, "server", "%s%s", failure, advice ? advice : "");
    }
    free(advice);
}

static void say_phase(const struct supervisor *supervisor)
{
    struct reason why = {0};
    if (atomic_load(&supervisor->node->view.may_produce)) {
        service_manager_notify("READY=1\nSTATUS=ready");
        return;
    }
    cluster_why_not(supervisor->node, &why);
    const char *state = atomic_load(&supervisor->node->view.is_catching_up)
                            ? "not serving reads or accepting new events yet"
                            : "ready to read; not accepting new events yet";
    logger_write(supervisor->logger, LOG_INFO, "server", "%s: %s", state, why.text);
    service_manager_notify("READY=1\nSTATUS=%s: %s", state, why.text);
}

static void say_ready(struct server *server, const struct config *config)
{
    const struct supervisor *supervisor = server_supervisor(server);
    const char *name;
    for (size_t i = 0; (name = server_listener(server, i)) != NULL; i++) {
        fprintf(stderr, "ready: native %s\n", name);
        if (strcmp(config->log_dest, "stderr") != 0) {
            logger_write(supervisor->logger, LOG_INFO, "server", "ready: native %s", name);
        }
    }
    say_phase(supervisor);
}

static void tell_systemd(const struct supervisor *supervisor)
{
    struct store_status status;
    struct reason why = {0};
    store_status(supervisor->store, &status);
    if (store_refusal(supervisor->store, &why) == 0) {
        cluster_why_not(supervisor->node, &why);
    }
    service_manager_notify("%sSTATUS=%" PRIu64 " connections, %" PRIu64 " events%s%s",
                           supervisor->is_watched ? "WATCHDOG=1\n" : "",
                           net_connections_count(supervisor->net), status.events,
                           why.text[0] == '\0' ? "" : "; not accepting new events: ", why.text);
}

// ERR_INVALID: the node has stopped by itself, because a peer has shown a setting to be wrong.
static int serve_until_stopped(struct supervisor *supervisor, const struct config *config,
                               int signal_fd, struct reason *reason)
{
    int err = 0;
    uint64_t watchdog_us = service_manager_watchdog_us();
    supervisor->is_watched = watchdog_us > 0;
    int64_t quarter_ms = (int64_t)(watchdog_us / 4000);
    if (supervisor->is_watched && quarter_ms < supervisor->period_ms) {
        supervisor->period_ms = quarter_ms < PERIOD_MS_MIN ? PERIOD_MS_MIN : quarter_ms;
    }
    for (;;) {
        switch (supervisor_wait(supervisor, signal_fd)) {
        case SUPERVISOR_READABLE:
            take_signals(supervisor, config, signal_fd);
            break;
        case SUPERVISOR_ALIVE:
            tell_systemd(supervisor);
            process_release_memory(config->max_memory_mb * MIB);
            break;
        case SUPERVISOR_REFUSED:
            err = ERR_INVALID;
            cluster_why_not(supervisor->node, reason);
            stop_in_time(supervisor, config, "a setting is wrong");
            break;
        case SUPERVISOR_STOPPED:
            return err;
        }
    }
}

int run(const struct config *config, const struct machine *machine, char *const *arguments)
{
    struct signals signals = {.fd = -1};
    struct server_options options = {.config = config, .machine = machine};
    struct server *server = NULL;
    struct reason reason = {0};
    (void)umask(umask(077) | 027); // nothing for others; a group may read log files
    int err = signals_init(&signals) != 0
                  ? reason_set(&reason, ERR_IO, "cannot set up signal handling")
                  : server_open_log(config, NULL, &options.logger, &reason);
    if (err == 0) {
        err = parent_watch_start(config, &reason);
    }
    if (err == 0) {
        err = server_open(&options, &server, &reason);
    }
    if (err == 0) {
        signals_end_start(&signals);
        err = server_start(server, &reason);
    }
    if (err == 0) {
        say_ready(server, config);
        err = serve_until_stopped(server_supervisor(server), config, signals.fd, &reason);
    }
    if (err != 0) {
        complain(config, options.logger, arguments, reason.text);
    }
    if (server_close(server, NULL) == ERR_TIMEOUT) {
        _exit(0); // exit handlers would wait for the store's threads
    }
    signals_deinit(&signals);
    logger_close(options.logger);
    return err == 0 ? 0 : 1;
}
