// One thread opens, supervises and closes each node. It blocks all signals, and the node's other
// threads inherit that. The caller only waits for this thread, so it can give up on a stalled disk.
#include "server/embed/weir_server.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "server/config/config.h"
#include "server/embed/embedded_config.h"
#include "server/embed/running_nodes.h"
#include "server/log/logger.h"
#include "server/process.h"
#include "server/server.h"
#include "server/supervisor.h"

static_assert(WEIR_SERVER_LOG_ERROR == (int)LOG_ERROR && WEIR_SERVER_LOG_TRACE == (int)LOG_TRACE,
              "the levels are the same");

enum embedded_state {
    EMBEDDED_OPENING,
    EMBEDDED_RUNNING,
    EMBEDDED_ENDED,
    EMBEDDED_ABANDONED, // the caller has given up, so the thread frees the struct
};

struct weir_server {
    struct config config;
    struct machine machine;
    struct logger *logger;
    struct server *node; // NULL once it is freed
    // Copies, because exit() may stop the node before the application closes it.
    char *socket;
    char **addresses; // ends with NULL
    struct running_node running;
    pthread_t thread;
    int stop_fd;
    int err; // of the opening or the closing, once the state is EMBEDDED_ENDED
    struct reason reason;

    pthread_mutex_t lock; // for `state` and `has_started`
    pthread_cond_t changed;
    enum embedded_state state;
    bool has_started;

    pthread_mutex_t log_lock; // held during on_log, which may stall, so the caller never takes it
    _Atomic(weir_server_log_fn *) on_log;
    void *log_context;
};

static int public_result(int err, const struct reason *why, struct weir_reason *reason)
{
    if (err != 0 && reason != NULL) {
        snprintf(reason->text, sizeof reason->text, "%s", why->text);
    }
    return err == ERR_LOCKED ? WEIR_ERR_BUSY : err;
}

static struct weir_server *embedded_new(const struct weir_server_options *options)
{
    struct weir_server *server = calloc(1, sizeof *server);
    if (server == NULL) {
        return NULL;
    }
    struct rlimit files = {.rlim_cur = 1024};
    (void)getrlimit(RLIMIT_NOFILE, &files);
    server->machine.files_max = files.rlim_cur / 2; // the application needs descriptors too
    server->machine.cores = process_count_cores();
    server->stop_fd = -1;
    atomic_init(&server->on_log, options->on_log);
    server->log_context = options->log_context;
    pthread_mutex_init(&server->lock, NULL);
    pthread_mutex_init(&server->log_lock, NULL);
    pthread_condattr_t monotonic;
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&server->changed, &monotonic);
    pthread_condattr_destroy(&monotonic);
    return server;
}

static void embedded_free(struct weir_server *server)
{
    if (server->node != NULL) {
        return; // its stalled threads still use the configuration and the log
    }
    if (server->stop_fd >= 0) {
        close(server->stop_fd);
    }
    free(server->socket);
    for (size_t i = 0; server->addresses != NULL && server->addresses[i] != NULL; i++) {
        free(server->addresses[i]);
    }
    free(server->addresses);
    logger_close(server->logger);
    pthread_cond_destroy(&server->changed);
    pthread_mutex_destroy(&server->lock);
    pthread_mutex_destroy(&server->log_lock);
    free(server);
}

static void forward_log(void *context, enum log_level level, const char *part, const char *text)
{
    struct weir_server *server = context;
    pthread_mutex_lock(&server->log_lock);
    weir_server_log_fn *on_log = atomic_load(&server->on_log);
    if (on_log != NULL) {
        on_log(server->log_context, (enum weir_server_log_level)level, part, text);
    }
    pthread_mutex_unlock(&server->log_lock);
}

// Returns the previous state.
static enum embedded_state change_state(struct weir_server *server, enum embedded_state state)
{
    pthread_mutex_lock(&server->lock);
    enum embedded_state previous = server->state;
    server->state = state;
    server->has_started |= state == EMBEDDED_RUNNING;
    pthread_cond_signal(&server->changed);
    pthread_mutex_unlock(&server->lock);
    return previous;
}

static int copy_addresses(struct weir_server *server)
{
    size_t count = 0;
    const char *name; // a Unix socket comes last
    while ((name = server_listener(server->node, count)) && strncmp(name, "unix:", 5) != 0) {
        count++;
    }
    server->socket = strdup(server_own_socket(server->node));
    server->addresses = calloc(count + 1, sizeof *server->addresses);
    bool is_copied = server->socket != NULL && server->addresses != NULL;
    for (size_t i = 0; i < count && is_copied; i++) {
        server->addresses[i] = strdup(server_listener(server->node, i));
        is_copied = server->addresses[i] != NULL;
    }
    return is_copied ? 0 : reason_set(&server->reason, ERR_MEMORY, "out of memory");
}

static int start_node(struct weir_server *server)
{
    struct logger_sink sink = {.write = forward_log, .context = server};
    int err = server_open_log(&server->config, &sink, &server->logger, &server->reason);
    if (err != 0) {
        return err;
    }
    struct server_options options = {
        .config = &server->config,
        .machine = &server->machine,
        .logger = server->logger,
        .needs_own_socket = true,
    };
    err = server_open(&options, &server->node, &server->reason);
    if (err != 0) {
        return err;
    }
    err = copy_addresses(server);
    if (err == 0) {
        err = server_start(server->node, &server->reason);
    }
    if (err != 0) {
        (void)server_close(server->node, NULL);
        server->node = NULL;
    }
    return err;
}

static int serve_until_closed(struct weir_server *server)
{
    struct supervisor *supervisor = server_supervisor(server->node);
    while (supervisor_wait(supervisor, server->stop_fd) != SUPERVISOR_READABLE) {
    }
    eventfd_t count;
    eventfd_read(server->stop_fd, &count);
    supervisor_stop(supervisor, "closed by the application");
    while (supervisor_wait(supervisor, -1) != SUPERVISOR_STOPPED) {
    }
    int err = server_close(server->node, &server->reason);
    if (err != ERR_TIMEOUT) {
        server->node = NULL;
    }
    return err;
}

static void *run_node(void *context)
{
    struct weir_server *server = context;
    pthread_setname_np(pthread_self(), "weir-node");
    server->err = start_node(server);
    if (server->err == 0) {
        change_state(server, EMBEDDED_RUNNING);
        server->err = serve_until_closed(server);
    }
    running_nodes_remove(&server->running);
    if (change_state(server, EMBEDDED_ENDED) == EMBEDDED_ABANDONED) {
        embedded_free(server);
    }
    return NULL;
}

// The application may have destroyed the context of on_log already.
static void stop_at_exit(struct running_node *running)
{
    struct weir_server *server = container_of(running, struct weir_server, running);
    atomic_store(&server->on_log, NULL);
    eventfd_write(server->stop_fd, 1);
}

static int start_thread(struct weir_server *server, struct reason *reason)
{
    server->stop_fd = eventfd(0, EFD_CLOEXEC);
    if (server->stop_fd < 0) {
        return reason_set(reason, ERR_IO,
                          "cannot open a descriptor (%s): raise the limit for open files",
                          strerror(errno));
    }
    server->running.stop = stop_at_exit;
    server->running.stop_delay_ms = server->config.stop_delay_ms;
    int err = running_nodes_add(&server->running, reason);
    if (err != 0) {
        return err;
    }
    sigset_t all;
    sigset_t before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int error = pthread_create(&server->thread, NULL, run_node, server);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error != 0) {
        running_nodes_remove(&server->running);
        return reason_set(reason, ERR_MEMORY,
                          "cannot start a thread (%s): raise the limit for threads",
                          strerror(error));
    }
    return 0;
}

static int join_thread(struct weir_server *server, struct reason *reason)
{
    pthread_join(server->thread, NULL);
    *reason = server->reason;
    return server->err;
}

static int wait_for_start(struct weir_server *server, struct reason *reason)
{
    pthread_mutex_lock(&server->lock);
    while (server->state == EMBEDDED_OPENING) {
        pthread_cond_wait(&server->changed, &server->lock);
    }
    bool has_started = server->has_started;
    pthread_mutex_unlock(&server->lock);
    return has_started ? 0 : join_thread(server, reason);
}

// A program that was built with a newer header works, unless it uses the newer options.
static int check_size(const struct weir_server_options *options, struct reason *reason)
{
    if (options->size < sizeof *options) {
        return reason_set(reason, ERR_INVALID, "set options.size to sizeof options");
    }
    for (size_t i = sizeof *options; i < options->size; i++) {
        if (((const uint8_t *)options)[i] != 0) {
            return reason_set(reason, ERR_UNSUPPORTED, "these options need a newer libweir-server");
        }
    }
    return 0;
}

int weir_server_open(const struct weir_server_options *options, struct weir_server **server_out,
                     struct weir_reason *reason)
{
    assert(options != NULL && server_out != NULL);
    struct reason why = {0};
    int err = check_size(options, &why);
    if (err != 0) {
        return public_result(err, &why, reason);
    }
    assert(options->settings != NULL || options->settings_count == 0);
    struct weir_server *server = embedded_new(options);
    if (server == NULL) {
        return public_result(reason_set(&why, ERR_MEMORY, "out of memory"), &why, reason);
    }
    process_fill_standard_files();
    err = embedded_config_load(&server->config, options, &why);
    if (err == 0) {
        err = start_thread(server, &why);
    }
    if (err == 0) {
        err = wait_for_start(server, &why);
    }
    if (err != 0) {
        embedded_free(server);
        return public_result(err, &why, reason);
    }
    *server_out = server;
    return 0;
}

const char *weir_server_socket(const struct weir_server *server)
{
    assert(server != NULL);
    return server->socket;
}

const char *weir_server_address(const struct weir_server *server, size_t index)
{
    assert(server != NULL);
    size_t at = 0;
    while (at < index && server->addresses[at] != NULL) {
        at++;
    }
    return server->addresses[at];
}

static struct timespec deadline_after(int64_t timeout_ms)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    int64_t ns = now.tv_nsec + timeout_ms % 1000 * 1000000;
    return (struct timespec){.tv_sec = now.tv_sec + timeout_ms / 1000 + ns / 1000000000,
                             .tv_nsec = ns % 1000000000};
}

// Disconnects the log in any case. False: the time is up, and `server` now belongs to its thread.
static bool wait_for_end(struct weir_server *server, int64_t timeout_ms)
{
    struct timespec deadline = deadline_after(timeout_ms);
    pthread_mutex_lock(&server->lock);
    int error = 0;
    while (server->state != EMBEDDED_ENDED && error == 0) {
        error = timeout_ms < 0 ? pthread_cond_wait(&server->changed, &server->lock)
                               : pthread_cond_timedwait(&server->changed, &server->lock, &deadline);
    }
    bool has_ended = server->state == EMBEDDED_ENDED;
    if (!has_ended) {
        server->state = EMBEDDED_ABANDONED;
        pthread_detach(server->thread);
    }
    atomic_store(&server->on_log, NULL);
    pthread_mutex_unlock(&server->lock);
    return has_ended;
}

int weir_server_close(struct weir_server *server, int64_t timeout_ms, struct weir_reason *reason)
{
    if (server == NULL || running_nodes_are_inherited()) {
        return 0;
    }
    struct reason why = {0};
    int err = ERR_TIMEOUT;
    eventfd_write(server->stop_fd, 1);
    if (wait_for_end(server, timeout_ms)) {
        err = join_thread(server, &why);
        embedded_free(server);
    }
    if (err == ERR_TIMEOUT) {
        reason_set(
            &why, err,
            "the node did not close in time: check its disk. Its threads, memory and the lock on "
            "its directory may remain until this process ends. Acknowledged events are stored");
    }
    return public_result(err, &why, reason);
}
