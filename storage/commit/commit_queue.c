// The calls through which other threads hand appends to the commit, and stop it.
//
// Patient appends wait in a list of their own, and any other append moves that list ahead of
// itself. So they keep their order, and the commit knows nothing of them. The ports' owners have
// the timers.

#include "storage/commit/commit.h"
#include "storage/commit/lifetime.h"

enum { DEFERRED_BYTES_MAX = 4 * KIB, BUDGET_COMMITS = 100, REFILL_MS = 200 };

static void release_deferred_locked(struct commit *commit)
{
    append_list_move(&commit->queue.appends, &commit->queue.deferred);
    commit->queue.deferred_bytes = 0;
}

void commit_interrupt(struct store *store)
{
    pthread_mutex_lock(&store->commit->queue.lock);
    store->commit->queue.interrupted = true;
    release_deferred_locked(store->commit);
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

static void move_submitted(struct store_port *port, struct append_list *to)
{
    atomic_fetch_add(&port->store->appended_bytes, port->submitted_bytes);
    port->submitted_bytes = 0;
    append_list_move(to, &port->submitted);
}

void commit_take_port_locked(struct store_port *port)
{
    struct commit *commit = port->store->commit;
    release_deferred_locked(commit);
    move_submitted(port, &commit->queue.appends);
    port->deferred_until = INSTANT_NEVER;
}

static bool is_idle(const struct store_port *port)
{
    return port->submitted.first == NULL && port->deferred_until.ns == INSTANT_NEVER.ns;
}

void store_port_flush(struct store_port *port)
{
    struct commit *commit = port->store->commit;
    if (is_idle(port)) {
        return;
    }
    pthread_mutex_lock(&commit->queue.lock);
    commit_take_port_locked(port);
    pthread_mutex_unlock(&commit->queue.lock);
    pthread_cond_signal(&commit->queue.changed);
}

// Returns the time until which the port's patient appends must wait, or INSTANT_NEVER.
static struct instant find_wait_locked(const struct store_port *port, struct instant now)
{
    struct commit *commit = port->store->commit;
    struct instant *refilled_at = &commit->queue.refilled_at;
    if (commit->queue.appends.first != NULL || commit->queue.interrupted ||
        commit->queue.deferred_bytes + port->submitted_bytes >= DEFERRED_BYTES_MAX ||
        (port->submitted.first == NULL && commit->queue.deferred.first == NULL)) {
        return INSTANT_NEVER;
    }
    struct instant due = {refilled_at->ns - duration_ms((BUDGET_COMMITS - 1) * REFILL_MS).ns};
    if (!instant_reached(due, now)) {
        return due;
    }
    *refilled_at = instant_add(instant_reached(*refilled_at, now) ? now : *refilled_at,
                               duration_ms(REFILL_MS));
    return INSTANT_NEVER;
}

bool store_port_defer(struct store_port *port, struct instant now)
{
    struct commit *commit = port->store->commit;
    const struct append *append = port->submitted.first;
    while (append != NULL && append->is_patient) {
        append = append->next;
    }
    if (append != NULL || is_idle(port)) {
        return false;
    }
    pthread_mutex_lock(&commit->queue.lock);
    struct instant until = find_wait_locked(port, now);
    bool waits = until.ns != INSTANT_NEVER.ns;
    if (waits) {
        port->deferred_until = until;
        commit->queue.deferred_bytes += port->submitted_bytes;
        move_submitted(port, &commit->queue.deferred);
    }
    pthread_mutex_unlock(&commit->queue.lock);
    return waits;
}

struct instant store_port_deadline(const struct store_port *port)
{
    return port->deferred_until;
}
