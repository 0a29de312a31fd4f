// Which thread runs the next commit. Usually the commit thread does, while loops collect the next
// appends. But a client that sends one event and waits gains nothing from that, and pays for two
// wake-ups. So the owner of a port may claim the turn for a single small append, if the last commit
// was alone and quick too. After a slow or shared commit, the commit thread has the next one.
#include <assert.h>
#include <time.h>

#include "proto/base/limits.h"
#include "storage/commit/commit.h"
#include "storage/store_state.h"

enum { CLAIM_BYTES_MAX = 16 * KIB, QUICK_US_MAX = 1000 };

static int64_t clock_us(clockid_t clock)
{
    struct timespec now;
    clock_gettime(clock, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

void store_wait_commit(struct store *store)
{
    pthread_mutex_lock(&store->commit->queue.lock);
    while (store->commit->queue.is_turn_taken ||
           (store->commit->queue.appends.first == NULL && !store->commit->queue.interrupted)) {
        pthread_cond_wait(&store->commit->queue.changed, &store->commit->queue.lock);
    }
    store->commit->queue.is_turn_taken = true;
    pthread_mutex_unlock(&store->commit->queue.lock);
}

bool store_port_claim_commit(struct store_port *port)
{
    struct store *store = port->store;
    const struct append *append = port->submitted.first;
    if (append == NULL || append->next != NULL || port->submitted_bytes > CLAIM_BYTES_MAX) {
        return false;
    }
    pthread_mutex_lock(&store->commit->queue.lock);
    bool is_claimed = store->commit->queue.may_be_claimed && !store->commit->queue.is_turn_taken &&
                      store->commit->queue.appends.first == NULL;
    if (is_claimed) {
        store->commit->queue.is_turn_taken = true;
        commit_take_port_locked(port);
    }
    pthread_mutex_unlock(&store->commit->queue.lock);
    return is_claimed;
}

enum {
    SLOW_SYNC_US = 500 * 1000,
    SLOW_SYNCS_US = 2000 * 1000,       // one short hiccup does not make a disk slow
    SLOW_REMEMBERED_US = 15000 * 1000, // an idle node has no quick sync that would clear the state
};

static int64_t monotonic_us(const struct store *store)
{
    const struct instant *now = store->commit->virtual_now;
    return now ? now->ns / 1000 : clock_us(CLOCK_MONOTONIC);
}

static int64_t recent_slow_syncs_us(struct store *store, int64_t now_us)
{
    bool is_recent = now_us - atomic_load(&store->commit->slow_synced_us) < SLOW_REMEMBERED_US;
    return is_recent ? atomic_load(&store->commit->slow_syncs_us) : 0;
}

void commit_note_begin(struct store *store)
{
    atomic_store(&store->commit->commit_since_us, monotonic_us(store));
}

void commit_note_end(struct store *store, struct duration sync)
{
    int64_t begun_us = atomic_load(&store->commit->commit_since_us);
    int64_t sync_us = sync.ns / 1000;
    if (sync_us >= SLOW_SYNC_US) {
        atomic_store(&store->commit->slow_syncs_us,
                     recent_slow_syncs_us(store, begun_us) + sync_us);
        atomic_store(&store->commit->slow_synced_us, monotonic_us(store));
    } else if (sync.ns > 0) {
        atomic_store(&store->commit->slow_syncs_us, 0);
    }
    atomic_store(&store->commit->commit_since_us, 0);
}

bool store_run_commit(struct store *store)
{
    commit_note_begin(store);
    int64_t begun_us = atomic_load(&store->commit->commit_since_us);
    store->commit->last_sync = (struct duration){0};
    bool has_worked = store_step_commit(store, (uint64_t)clock_us(CLOCK_REALTIME) / 1000);
    commit_note_end(store, store->commit->last_sync);
    bool was_quick = monotonic_us(store) - begun_us <= QUICK_US_MAX;

    pthread_mutex_lock(&store->commit->queue.lock);
    assert(store->commit->queue.is_turn_taken);
    bool has_more = store->commit->queue.appends.first != NULL || store->commit->queue.interrupted;
    store->commit->queue.is_turn_taken = false;
    store->commit->queue.may_be_claimed =
        was_quick && store->commit->appends_count == 1 && !has_more;
    pthread_mutex_unlock(&store->commit->queue.lock);
    if (has_more) {
        pthread_cond_signal(&store->commit->queue.changed);
    }
    return has_worked;
}

uint64_t store_commit_ms(struct store *store)
{
    int64_t since_us = atomic_load(&store->commit->commit_since_us);
    int64_t now_us = monotonic_us(store);
    return since_us == 0 || since_us > now_us ? 0 : (uint64_t)(now_us - since_us) / 1000;
}

bool store_is_disk_slow(struct store *store)
{
    int64_t earlier_us = recent_slow_syncs_us(store, monotonic_us(store));
    int64_t running_us = (int64_t)store_commit_ms(store) * 1000;
    return earlier_us + (running_us >= SLOW_SYNC_US ? running_us : 0) >= SLOW_SYNCS_US;
}
