// The calls through which other threads hand appends to the commit, and stop it.

#include "storage/commit/commit.h"
#include "storage/commit/lifetime.h"

void commit_interrupt(struct store *store)
{
    pthread_mutex_lock(&store->commit->queue.lock);
    store->commit->queue.interrupted = true;
    pthread_mutex_unlock(&store->commit->queue.lock);
    pthread_cond_broadcast(&store->commit->queue.changed);
}

bool store_is_interrupted(struct store *store)
{
    pthread_mutex_lock(&store->commit->queue.lock);
    bool is_interrupted = store->commit->queue.interrupted;
    pthread_mutex_unlock(&store->commit->queue.lock);
    return is_interrupted;
}

void store_port_flush(struct store_port *port)
{
    struct store *store = port->store;
    if (port->submitted.first == NULL) {
        return;
    }
    atomic_fetch_add(&store->appended_bytes, port->submitted_bytes);
    port->submitted_bytes = 0;
    pthread_mutex_lock(&store->commit->queue.lock);
    append_list_move(&store->commit->queue.appends, &port->submitted);
    pthread_mutex_unlock(&store->commit->queue.lock);
    pthread_cond_signal(&store->commit->queue.changed);
}
