// RocksDB's global variables are destroyed at exit, so no node may run by then. The handler that
// stops the nodes is registered when this library is loaded, which is right after RocksDB. It
// therefore runs as late as possible: after the handlers and destructors of a linked application,
// or after the handlers that were registered since dlopen.
#include "server/embed/running_nodes.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "server/embed/exit_handlers.h"

enum { EXIT_WAIT_MS = 30000 }; // after the stop delay; only a stalled disk or on_log takes so long

static struct {
    _Atomic pid_t owner; // the process that started the first node; 0: none has

    pthread_mutex_t lock; // for the rest. A child must not take it: it may have been copied locked
    pthread_cond_t removed;
    struct list_node nodes;
    int err; // why no node can start
    struct reason reason;
} running = {.lock = PTHREAD_MUTEX_INITIALIZER, .removed = PTHREAD_COND_INITIALIZER};

bool running_nodes_are_inherited(void)
{
    pid_t owner = atomic_load(&running.owner);
    return owner != 0 && owner != getpid();
}

static void stop_all_nodes(void)
{
    if (running_nodes_are_inherited()) {
        return;
    }
    pthread_mutex_lock(&running.lock);
    running.err =
        reason_set(&running.reason, ERR_CLOSED, "this process is exiting: open the node earlier");
    uint64_t delay_ms = 0;
    LIST_FOR_EACH(&running.nodes, link)
    {
        struct running_node *node = container_of(link, struct running_node, link);
        delay_ms = node->stop_delay_ms > delay_ms ? node->stop_delay_ms : delay_ms;
        node->stop(node);
    }
    struct timespec deadline;
    clock_gettime(CLOCK_MONOTONIC, &deadline);
    deadline.tv_sec += (time_t)((delay_ms + EXIT_WAIT_MS) / 1000);
    int error = 0;
    while (!list_is_empty(&running.nodes) && error == 0) {
        error = pthread_cond_clockwait(&running.removed, &running.lock, CLOCK_MONOTONIC, &deadline);
    }
    pthread_mutex_unlock(&running.lock);
}

// At load time, because the application may use RocksDB or OpenSSL itself before it opens a node.
__attribute__((constructor)) static void prepare_exit(void)
{
    list_init(&running.nodes);
    running.err = atexit(stop_all_nodes) == 0
                      ? exit_handlers_discard(&running.reason)
                      : reason_set(&running.reason, ERR_MEMORY, "out of memory");
}

int running_nodes_add(struct running_node *node, struct reason *reason)
{
    assert(node != NULL && node->stop != NULL);
    list_init(&node->link);
    if (running_nodes_are_inherited()) {
        return reason_set(reason, ERR_UNSUPPORTED,
                          "this process was forked from one that had opened a node: fork before "
                          "the first open, or call exec");
    }
    atomic_store(&running.owner, getpid());
    pthread_mutex_lock(&running.lock);
    int err = running.err;
    if (err == 0) {
        list_append(&running.nodes, &node->link);
    } else {
        reason_set(reason, err, "%s", running.reason.text);
    }
    pthread_mutex_unlock(&running.lock);
    return err;
}

void running_nodes_remove(struct running_node *node)
{
    assert(node != NULL && !running_nodes_are_inherited());
    pthread_mutex_lock(&running.lock);
    list_remove(&node->link);
    pthread_cond_broadcast(&running.removed);
    pthread_mutex_unlock(&running.lock);
}
