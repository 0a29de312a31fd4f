// A thread of its own appends the events through a port of the store, as a loop does for a client.
// So neither the start nor the stop has to wait for the cluster or for the disk.
//
// The first event in a log binds the node to its cluster. An unused node must stay free to join
// if it has peers, or a secret with which other machines can dial it. There, `started` waits until
// the log has some other event.
#include "server/lifecycle.h"

#include <assert.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "proto/model/events/event.h"
#include "proto/model/events/namespace.h"
#include "server/config/config.h"
#include "server/log/logger.h"
#include "server/node_storage.h"
#include "server/session/node.h"
#include "storage/store.h"

enum { RETRY_MS_MIN = 2, RETRY_MS_MAX = 256 };
enum { NODE_UNUSED = 1 };

enum phase {
    PHASE_RUNNING,
    PHASE_STOPPING,
    PHASE_DONE,
};

struct lifecycle {
    struct node *node;
    struct logger *logger;
    const char *name;
    const char *last_stop;
    bool expects_cluster;
    pthread_t thread;
    sem_t ending; // posted by lifecycle_stop and lifecycle_close
    sem_t news;   // posted by the store
    _Atomic enum phase phase;
    uint64_t counter; // of the last stored event, or 0; the thread owns it until PHASE_DONE
};

int lifecycle_check(const struct config *config, struct reason *reason)
{
    struct bytes name = bytes_of_text(config->lifecycle_events);
    struct reason why = {0};
    if (name.length == 0) {
        return 0;
    }
    if (namespace_validate(name, &why) != 0) {
        return reason_set(reason, ERR_INVALID, "lifecycle_events: %s", why.text);
    }
    if (strchr(config->lifecycle_events, '*')) {
        return reason_set(reason, ERR_INVALID,
                          "lifecycle_events: this is a pattern; name one namespace, without *");
    }
    // Without the slash, "false" would turn the events on.
    if (name.data[0] != '/' || namespace_is_system(name)) {
        return reason_set(reason, ERR_INVALID,
                          "lifecycle_events: the namespace must begin with / but not with /$, for "
                          "example /nodes");
    }
    return 0;
}

static struct attribute text_attribute(const char *key, const char *value)
{
    return (struct attribute){bytes_of_text(key), bytes_of_text(value), .value_is_text = true};
}

static int encode_event(const struct lifecycle *lifecycle, const char *type, struct buffer *out)
{
    const struct identity *identity = node_identity(lifecycle->node);
    char node[UUID_TEXT_LENGTH + 1];
    char actor[sizeof "65535"];
    uuid_format(&identity->node, node);
    snprintf(actor, sizeof actor, "%u", identity->actor);
    const struct attribute attributes[] = {
        text_attribute("type", type),
        text_attribute("node", node),
        text_attribute("actor", actor),
        text_attribute("version", WEIR_VERSION),
        text_attribute("last_stop", lifecycle->last_stop), // only in the first event of a run
    };
    size_t count = sizeof attributes / sizeof attributes[0] - (lifecycle->counter == 0 ? 0 : 1);
    struct buffer encoded = {0};
    int err = attributes_append(&encoded, attributes, count, (struct event_id){0});
    if (err == 0) {
        err = event_append(out, bytes_of_text(lifecycle->name), bytes_of_text(type),
                           buffer_bytes(&encoded));
    }
    buffer_deinit(&encoded);
    return err;
}

static void store_has_news(void *context)
{
    struct lifecycle *lifecycle = context;
    sem_post(&lifecycle->news);
}

// The port is open only for the append, because every commit wakes every port.
static int append_event(struct lifecycle *lifecycle, struct bytes event)
{
    struct store_port *port;
    int err = store_port_open(lifecycle->node->store, store_has_news, lifecycle, &port);
    if (err != 0) {
        return err;
    }
    struct append_run run = {.length = (uint32_t)event.length, .count = 1};
    struct append append = {
        .kind = APPEND_PRODUCE, .bytes = event, .runs = &run, .runs_count = 1, .events = 1};
    store_append(port, &append);
    store_port_flush(port);
    while (store_port_take_append(port) == NULL) {
        (void)sem_wait(&lifecycle->news);
        store_port_refresh(port);
    }
    store_port_close(port);
    if (append.result == 0) {
        lifecycle->counter = append.first;
    }
    return append.result;
}

// Returns NODE_UNUSED if the log has never had an event. ERR_MEMORY.
static int check_used(struct lifecycle *lifecycle)
{
    struct store_port *port;
    int err = store_port_open(lifecycle->node->store, store_has_news, lifecycle, &port);
    if (err != 0) {
        return err;
    }
    bool is_used = store_port_vector(port)->count > 0;
    store_port_close(port);
    return is_used ? 0 : NODE_UNUSED;
}

static bool store_event(struct lifecycle *lifecycle, const char *type, struct reason *why_not)
{
    if (!atomic_load(&lifecycle->node->view.may_produce)) {
        cluster_why_not(lifecycle->node, why_not);
        return false;
    }
    if (store_refusal(lifecycle->node->store, why_not) != 0) {
        return false;
    }
    int result = lifecycle->expects_cluster ? check_used(lifecycle) : 0;
    if (result == NODE_UNUSED) {
        reason_set(why_not, 0, "this node stays free to join a cluster until it has another event");
        return false;
    }
    struct buffer event = {0};
    if (result == 0) {
        result = encode_event(lifecycle, type, &event);
    }
    if (result == 0) {
        result = append_event(lifecycle, buffer_bytes(&event));
    }
    buffer_deinit(&event);
    if (result != 0) {
        reason_set(why_not, result, "%s", err_text(result));
    }
    return result == 0;
}

static bool ends_within(struct lifecycle *lifecycle, long wait_ms)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_nsec += wait_ms * 1000000;
    until.tv_sec += until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    return sem_clockwait(&lifecycle->ending, CLOCK_MONOTONIC, &until) == 0;
}

// Returns when the node ends, with whether `started` was stored.
static bool store_started_and_wait(struct lifecycle *lifecycle)
{
    struct reason why = {0};
    long wait_ms = RETRY_MS_MIN;
    while (!store_event(lifecycle, "started", &why)) {
        if (ends_within(lifecycle, wait_ms)) {
            return false;
        }
        if (wait_ms * 2 == RETRY_MS_MAX) {
            logger_write(lifecycle->logger, LOG_INFO, "server",
                         "lifecycle_events: the start will be stored later: %s", why.text);
        }
        wait_ms = wait_ms < RETRY_MS_MAX ? wait_ms * 2 : wait_ms;
    }
    while (sem_wait(&lifecycle->ending) != 0) {
    }
    return true;
}

static void *store_events(void *context)
{
    struct lifecycle *lifecycle = context;
    struct reason why = {0};
    bool has_started = store_started_and_wait(lifecycle);
    if (atomic_load(&lifecycle->phase) != PHASE_STOPPING) {
        return NULL;
    }
    has_started = has_started || store_event(lifecycle, "started", &why);
    if (!has_started || !store_event(lifecycle, "stopping", &why)) {
        logger_write(lifecycle->logger, LOG_WARNING, "server",
                     "lifecycle_events: %s not stored: %s",
                     has_started ? "the stop was" : "the start and the stop were", why.text);
    }
    atomic_store(&lifecycle->phase, PHASE_DONE);
    return NULL;
}

static void lifecycle_free(struct lifecycle *lifecycle)
{
    sem_destroy(&lifecycle->ending);
    sem_destroy(&lifecycle->news);
    free(lifecycle);
}

int lifecycle_open(const struct config *config, const struct node_storage *storage,
                   struct node *node, struct lifecycle **lifecycle_out, struct reason *reason)
{
    assert(lifecycle_check(config, NULL) == 0);
    *lifecycle_out = NULL;
    if (config->lifecycle_events[0] == '\0' || config->read_only) {
        return 0;
    }
    struct lifecycle *lifecycle = calloc(1, sizeof *lifecycle);
    if (lifecycle == NULL) {
        return reason_set(reason, ERR_MEMORY, "lifecycle_events: out of memory");
    }
    lifecycle->node = node;
    lifecycle->logger = storage->logger;
    lifecycle->name = config->lifecycle_events;
    lifecycle->expects_cluster = storage->has_peers || config->cluster_secret_file[0] != '\0';
    sem_init(&lifecycle->ending, 0, 0);
    sem_init(&lifecycle->news, 0, 0);
    // An empty log counts as clean, even after a crash.
    bool is_new = storage->is_first_run || check_used(lifecycle) == NODE_UNUSED;
    lifecycle->last_stop = is_new ? "none" : storage->was_clean ? "clean" : "unclean";
    int cause = pthread_create(&lifecycle->thread, NULL, store_events, lifecycle);
    if (cause != 0) {
        lifecycle_free(lifecycle);
        return reason_set(reason, ERR_IO, "lifecycle_events: cannot start a thread: %s",
                          strerror(cause));
    }
    *lifecycle_out = lifecycle;
    return 0;
}

void lifecycle_stop(struct lifecycle *lifecycle)
{
    if (lifecycle != NULL) {
        assert(atomic_load(&lifecycle->phase) == PHASE_RUNNING);
        atomic_store(&lifecycle->phase, PHASE_STOPPING);
        sem_post(&lifecycle->ending);
    }
}

bool lifecycle_is_busy(const struct lifecycle *lifecycle)
{
    if (lifecycle == NULL) {
        return false;
    }
    const struct cluster_view *view = &lifecycle->node->view;
    return atomic_load(&lifecycle->phase) != PHASE_DONE ||
           (atomic_load(&view->members) > 1 && atomic_load(&view->held_by[2]) < lifecycle->counter);
}

void lifecycle_close(struct lifecycle *lifecycle)
{
    if (lifecycle != NULL) {
        sem_post(&lifecycle->ending);
        pthread_join(lifecycle->thread, NULL);
        lifecycle_free(lifecycle);
    }
}
