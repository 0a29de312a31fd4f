// The commit: everything that is pending becomes chunks, one batch, one sync; then it is published.
//
// It is built first (commit_build.c); then it is known which counters it comes to, and the lease is
// renewed before anything of it is written. Nothing is visible before the sync has returned:
// readers are bounded by the published vector, which moves last. A failed write or sync is fatal,
// because its outcome is unknown; a failed allocation before the write undoes the commit.
#include <assert.h>
#include <stdlib.h>

#include "proto/base/compress.h"
#include "proto/base/limits.h"
#include "proto/base/planted.h"
#include "storage/commit/commit.h"
#include "storage/commit/lifetime.h"
#include "storage/indexer/indexer.h"
#include "storage/removal/sweep.h"
#include "storage/removal/ttl_list.h"

// --- Collect -----------------------------------------------------------------------------------

static bool commit_collect(struct store *store)
{
    struct append_list *appends = &store->commit->appends;
    uint64_t bytes = 0;
    append_list_init(appends);
    store->commit->appends_count = 0;
    pthread_mutex_lock(&store->commit->queue.lock);
    uint64_t bytes_max = store->config.reserve_bytes / 8; // a small disk takes small commits
    bytes_max = bytes_max == 0 || bytes_max > COMMIT_BYTES_MAX ? COMMIT_BYTES_MAX : bytes_max;
    while (store->commit->queue.appends.first != NULL &&
           (bytes == 0 || bytes + store->commit->queue.appends.first->bytes.length <= bytes_max)) {
        struct append *append = append_list_take(&store->commit->queue.appends);
        bytes += append->bytes.length;
        append->result = 0;
        append_list_add(appends, append);
        store->commit->appends_count++;
    }
    pthread_mutex_unlock(&store->commit->queue.lock);
    return appends->first != NULL;
}

// --- Lease -------------------------------------------------------------------------------------

static int lease_write(struct store *store, uint64_t lease)
{
    struct disk_batch *batch = store->commit->lease_batch;
    uint8_t value[8];
    store_be64(value, lease);
    disk_batch_put(batch, LOG_META, bytes_of_text(META_LEASE), bytes_of(value, sizeof value));
    int result = IS_PLANTED(PLANTED_SKIP_SYNC) ? disk_write(store->log, batch)
                                               : disk_write_synced(store->log, batch);
    disk_batch_clear(batch);
    return result;
}

// Counters are only taken, and promised, below a lease that is on the disk already. It is renewed
// in passing, by the batch of a commit, when half of it is used; a commit that needs more pays for
// a sync. *renewed_out: what the lease is once the batch is written, 0: as it was.
static int commit_renew_lease(struct store *store, uint64_t *renewed_out)
{
    uint64_t clock = store->commit->clock;
    uint64_t lease =
        clock > COUNTER_MAX - COUNTER_LEASE_STEP ? COUNTER_MAX : clock + COUNTER_LEASE_STEP;
    bool is_needed = clock > store->commit->lease;
    bool is_low = clock + COUNTER_LEASE_STEP / 2 > store->commit->lease;
    *renewed_out = 0;
    if (is_needed && !IS_PLANTED(PLANTED_NO_LEASE) &&
        !(IS_PLANTED(PLANTED_PROMISE_ABOVE_LEASE) && !commit_has_moved(store))) {
        int result = lease_write(store, lease);
        if (result == 0) {
            store->commit->lease = lease;
        }
        return result;
    }
    if (is_low && store->commit->must_write) {
        uint8_t value[8];
        store_be64(value, lease);
        disk_batch_put(store->commit->batch, LOG_META, bytes_of_text(META_LEASE),
                       bytes_of(value, sizeof value));
        *renewed_out = lease;
    }
    return 0;
}

// --- Build -------------------------------------------------------------------------------------

static int commit_put_heads(struct store *store)
{
    const struct commit_undo *undo = store->commit->undo;
    int result = version_vector_copy(&store->commit->vector, &store->published.vector);
    for (size_t i = 0; i < undo->heads_count && result == 0; i++) {
        uint8_t key[HEAD_KEY_LENGTH];
        uint8_t value[HEAD_VALUE_LENGTH];
        const struct head *head = heads_get(&store->commit->heads, undo->heads[i].actor);
        head_key_encode(head->actor, key);
        head_encode(head, value);
        disk_batch_put(store->commit->batch, LOG_META, bytes_of(key, sizeof key),
                       bytes_of(value, sizeof value));
        result = version_vector_set(&store->commit->vector, head->actor, head->last);
    }
    uint8_t totals[TOTALS_LENGTH];
    totals_encode(&store->commit->totals, totals);
    disk_batch_put(store->commit->batch, LOG_META, bytes_of_text(META_TOTALS),
                   bytes_of(totals, sizeof totals));
    if (result == 0) {
        pthread_mutex_lock(&store->published.lock);
        result = strand_ends_reserve(&store->published.ends, store->commit->heads.count);
        pthread_mutex_unlock(&store->published.lock);
    }
    return result;
}

static size_t commit_bytes(const struct store *store)
{
    size_t bytes = 0;
    for (const struct append *append = store->commit->appends.first; append != NULL;
         append = append->next) {
        bytes += append->bytes.length + append->runs_count * (size_t)CHUNK_HEADER_LENGTH;
    }
    return bytes;
}

static int builder_add(struct builder *builder, struct append *append)
{
    switch (append->kind) {
    case APPEND_PRODUCE:
    case APPEND_SYSTEM:
        return builder_add_produce(builder, append);
    case APPEND_CHUNKS:
        return builder_add_chunks(builder, append);
    case APPEND_RECORDS:
        return builder_add_records(builder, append);
    case APPEND_VOTE:
        return builder_add_vote(builder, append);
    case APPEND_PROMISE:
        return builder_add_promise(builder, append);
    case APPEND_ACTOR:
        return builder_add_actor(builder, append);
    case APPEND_YIELD:
        return builder_add_yield(builder, append);
    case APPEND_REPAIR:
        return builder_add_repair(builder, append);
    case APPEND_HOLLOW:
        return builder_add_hollow(builder, append);
    case APPEND_SKIP_CAUSE:
        return builder_skip_cause(builder, append);
    case APPEND_SHOW:
        return builder_show(builder, append);
    case APPEND_FIND_TAG:
    case APPEND_SHUT_OUT:
    case APPEND_FOUND:
        return 0;
    }
    append->result = ERR_INVALID;
    return 0;
}

// Whether it fills the disk: the rest is small and keeps the cluster going.
static bool append_needs_space(const struct append *append)
{
    return append->kind == APPEND_PRODUCE || append->kind == APPEND_CHUNKS || append->needs_space;
}

// Looking costs some microseconds, as much as the rest of a small commit: it is done every few
// milliseconds, and after so many bytes that they matter to the reserve. A refusal is never reused:
// store_refusal may have told a client since then that there is space again.
static void commit_look(struct store *store, uint64_t now_ms)
{
    enum { LOOK_MS = 10, LOOK_BYTES = 1 << 20 };
    uint64_t looked_ms = store->commit->looked_ms;
    uint64_t bytes = commit_bytes(store);
    for (const struct append *append = store->commit->appends.first; append;
         append = append->next) {
        bytes +=
            append->needs_space && append->records_count > 0 ? append->records[0].value.length : 0;
    }
    store->commit->unlooked_bytes += bytes;
    if (store->commit->is_refused || now_ms < looked_ms || now_ms - looked_ms >= LOOK_MS ||
        store->commit->unlooked_bytes >= LOOK_BYTES) {
        // It is written twice: into the write-ahead log, then into a table.
        store->commit->is_refused =
            store_refusal(store, NULL) != 0 ||
            (bytes >= LOOK_BYTES &&
             disk_free_bytes(store->log) < store->config.reserve_bytes + 2 * bytes);
        store->commit->looked_ms = now_ms;
        store->commit->unlooked_bytes = 0;
    }
}

static void stop_pipeline_if_failed(const struct append *append)
{
    if (append->pipeline_error && append->result != 0 && append->result != STORE_REPEATED) {
        *append->pipeline_error = append->result < 0 ? append->result : ERR_FULL;
    }
}

// A repeat is looked up first, because a node with a full disk can still answer it. Like any other
// produce, it gets no result ahead of a refused one.
static int commit_add(struct builder *builder, struct append *append)
{
    struct store *store = builder->store;
    if (append->pipeline_error && *append->pipeline_error != 0) {
        append->result = *append->pipeline_error;
        return 0;
    }
    bool has_tag = append->tag.attempt.first != 0;
    int err = has_tag ? commit_find_tag(store, append) : 0;
    if (err || append->result != 0) {
        return err;
    }
    if (store->config.is_read_only || (store->commit->is_refused && append_needs_space(append))) {
        err = IS_PLANTED(PLANTED_FULL_DISK_STORES) ? builder_add(builder, append) : 0;
        append->result = ERR_FULL;
        return err;
    }
    err = builder_add(builder, append);
    if (err == 0 && has_tag && append->result == 0 && append->kind != APPEND_FIND_TAG) {
        commit_note_tag(store, append);
    }
    if (append->kind == APPEND_FOUND) {
        append->result = STORE_REPEATED;
    }
    return err;
}

static int commit_build(struct store *store, uint64_t now_ms)
{
    struct builder builder = {.store = store, .now_ms = now_ms, .bytes_left = commit_bytes(store)};
    if (holdback_begin(&store->commit->holdback)) {
        return ERR_MEMORY;
    }
    int result = commit_update_spared(store);
    uint64_t seen = atomic_load(&store->clock_seen);
    if (seen > store->commit->clock) {
        assert(seen - store->commit->clock <= COUNTER_JUMP_MAX && seen <= COUNTER_MAX);
        store->commit->clock = seen;
    }
    for (struct append *append = store->commit->appends.first; append != NULL && result == 0;
         append = append->next) {
        result = commit_add(&builder, append);
        stop_pipeline_if_failed(append);
    }
    commit_put_tags(store);
    if (result == 0) {
        result = builder_close_chunk(&builder, 0);
    }
    if (result == 0 && commit_has_moved(store)) {
        result = commit_put_heads(store);
    }
    if (result == 0) {
        result = commit_put_holdback(store);
    }
    return result == 0 ? commit_put_gone(store) : result;
}

// --- Undo, write, publish ------------------------------------------------------------------------

static void commit_begin(struct store *store)
{
    struct commit_undo *undo = store->commit->undo;
    undo->clock = store->commit->clock;
    undo->ordinal = store->commit->ordinal;
    undo->actor = store->config.actor;
    undo->totals = store->commit->totals;
    undo->branches = store->commit->branches;
    undo->heads_count = 0;
    store->commit->must_write = false;
    store->commit->has_thin_chunk = false;
    store->commit->undo->tags = store->commit->tags;
    disk_batch_clear(store->commit->batch);
    assert(store->commit->blocks_count == 0);
}

static void commit_undo(struct store *store)
{
    const struct commit_undo *undo = store->commit->undo;
    for (size_t i = 0; i < undo->heads_count; i++) {
        struct head *head = heads_get(&store->commit->heads, undo->heads[i].actor);
        assert(head != NULL);
        *head = undo->heads[i];
    }
    store->commit->clock = undo->clock;
    store->commit->ordinal = undo->ordinal;
    store->commit->totals = undo->totals;
    store->commit->branches = undo->branches;
    actor_set(store, undo->actor);
    commit_undo_gone(store);
    commit_undo_tags(store);
    holdback_undo(&store->commit->holdback);
    for (size_t i = 0; i < store->commit->blocks_count; i++) {
        block_unref(store->commit->blocks[i]);
    }
    store->commit->blocks_count = 0;
}

// Hands every append of the commit back to its port; `result` 0 leaves their own results.
static void commit_complete(struct store *store, int result)
{
    struct append *append;
    uint64_t bytes = 0;
    while ((append = append_list_take(&store->commit->appends)) != NULL) {
        bytes += append->bytes.length;
        if (result != 0) {
            append->result = result;
            stop_pipeline_if_failed(append);
        }
        append_list_add(&append->port->appends_done, append);
    }
    atomic_fetch_sub(&store->appended_bytes, bytes);
}

// Under published.lock.
static void commit_publish_heads(struct store *store)
{
    const struct commit_undo *undo = store->commit->undo;
    struct version_vector vector = store->published.vector;
    store->published.vector = store->commit->vector;
    store->commit->vector = vector;
    for (size_t i = 0; i < undo->heads_count; i++) {
        const struct head *head = heads_get(&store->commit->heads, undo->heads[i].actor);
        strand_ends_set(&store->published.ends, head);
    }
    store->published.ordinal = store->commit->ordinal;
    store->published.totals = store->commit->totals;
    store->published.commits++;
}

static void commit_publish(struct store *store)
{
    bool has_moved = commit_has_moved(store);
    uint64_t events = store->commit->totals.events - store->commit->undo->totals.events;
    bool has_urgent_removals = commit_has_urgent_removals(store);
    bool has_removals = store->commit->has_changed_gone;
    if (has_removals) {
        pthread_mutex_lock(&store->publishing);
    }
    commit_publish_gone(store);
    for (size_t i = 0; i < store->commit->blocks_count; i++) {
        if (commit_may_cache(store, store->commit->blocks[i])) {
            recent_add(&store->recent, store->commit->blocks[i]);
        }
        if (!store->commit->has_thin_chunk) {
            recent_add(&store->news, store->commit->blocks[i]);
        }
        block_unref(store->commit->blocks[i]);
    }
    store->commit->blocks_count = 0;
    atomic_fetch_add(&store->index_behind, events);
    atomic_store(&store->clock, store->commit->clock);
    bool has_repaired = commit_note_repairs(store);
    commit_apply_holdback(store);
    pthread_mutex_lock(&store->published.lock);
    if (has_moved) {
        commit_publish_heads(store);
    }
    const struct causal_view previous = store->published.causal;
    store->published.causal = store->commit->causal;
    store->commit->causal = previous;
    store->published.gone_serial = store->gone->state.serial;
    commit_complete(store, 0);
    store_wake_ports(store);
    pthread_mutex_unlock(&store->published.lock);
    if (has_removals) {
        pthread_mutex_unlock(&store->publishing);
    }
    sweep_note_publish(store, store->commit->has_thin_chunk, has_urgent_removals);
    if (has_repaired) {
        store_signal_index(store);
    } else if (has_moved) {
        store_note_commit(store, disk_batch_bytes(store->commit->batch));
    }
}

static void commit_fail(struct store *store, int result, bool is_fatal)
{
    commit_undo(store);
    pthread_mutex_lock(&store->published.lock);
    if (is_fatal && store->published.fatal == 0) {
        store->published.fatal = result;
    }
    commit_complete(store, is_fatal ? ERR_UNKNOWN : result);
    store_wake_ports(store);
    pthread_mutex_unlock(&store->published.lock);
}

// Whether a planted bug leaves the sync of this commit to a later one.
static bool sync_is_put_off(const struct store *store)
{
    bool has_own = false;
    bool has_chunks = false;
    for (const struct append *append = store->commit->appends.first; append != NULL;
         append = append->next) {
        has_own |= append->kind == APPEND_PRODUCE;
        has_chunks |= append->kind == APPEND_CHUNKS;
    }
    return IS_PLANTED(PLANTED_SKIP_SYNC) ||
           (IS_PLANTED(PLANTED_VECTOR_EARLY) && has_chunks && !has_own) ||
           (IS_PLANTED(PLANTED_ACK_BEFORE_SYNC) && has_own);
}

// Only monitoring uses this clock, so it does not make a simulation differ from run to run.
static struct instant monotonic_now(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (struct instant){(int64_t)now.tv_sec * 1000000000 + now.tv_nsec};
}

static int commit_write(struct store *store)
{
    if (sync_is_put_off(store)) {
        return disk_write(store->log, store->commit->batch);
    }
    struct instant begun = monotonic_now();
    int err = disk_write_synced(store->log, store->commit->batch);
    store->commit->last_sync = (struct duration){monotonic_now().ns - begun.ns};
    latency_record(&store->syncs, store->commit->last_sync);
    return err;
}

static void commit_run(struct store *store, uint64_t now_ms)
{
    uint64_t renewed = 0;
    commit_begin(store);
    if (store->published.fatal != 0) {
        commit_fail(store, ERR_CLOSED, false);
        return;
    }
    commit_look(store, now_ms);
    int result = commit_build(store, now_ms);
    if (result != 0) {
        commit_fail(store, result, false);
        return;
    }
    result = commit_renew_lease(store, &renewed);
    if (result == 0 && store->commit->must_write) {
        if (atomic_exchange(&store->scrub.is_save_due, false)) {
            scrub_save(store, store->commit->batch);
        }
        result = commit_write(store);
        sweep_note_write(store, store->commit->appends.first);
        ttl_list_note_write(store->ttl);
    }
    if (result != 0) {
        commit_fail(store, result, true);
        return;
    }
    store->commit->lease = renewed > 0 ? renewed : store->commit->lease;
    commit_publish(store);
}

bool store_step_commit(struct store *store, uint64_t now_ms)
{
    if (!commit_collect(store)) {
        return false;
    }
    commit_run(store, now_ms);
    if (store->commit->is_repairing) {
        store->commit->is_repairing = false;
        pthread_rwlock_unlock(&store->repair_lock);
    }
    if (store->commit->is_reading) {
        store->commit->is_reading = false;
        store_end_reading(store);
    }
    return true;
}

void commit_deinit(struct store *store)
{
    if (store->commit == NULL) {
        return;
    }
    heads_deinit(&store->commit->heads);
    lane_table_free(store->commit->tags.lanes);
    disk_batch_free(store->commit->batch);
    disk_batch_free(store->commit->lease_batch);
    buffer_deinit(&store->commit->body);
    version_vector_deinit(&store->commit->vector);
    causal_view_deinit(&store->commit->causal);
    holdback_deinit(&store->commit->holdback);
    version_vector_deinit(&store->commit->relayed.awaited);
    version_vector_deinit(&store->commit->relayed.overtaken);
    gone_state_deinit(&store->commit->gone);
    free(store->commit->compress_state);
    free(store->commit->blocks);
    if (store->commit->undo != NULL) {
        free(store->commit->undo->heads);
        free(store->commit->undo);
    }
    pthread_mutex_destroy(&store->commit->queue.lock);
    pthread_cond_destroy(&store->commit->queue.changed);
    free(store->commit);
}

int commit_init(struct store *store)
{
    store->commit = calloc(1, sizeof *store->commit);
    if (store->commit == NULL) {
        return ERR_MEMORY;
    }
    pthread_mutex_init(&store->commit->queue.lock, NULL);
    store_condition_init(&store->commit->queue.changed);
    append_list_init(&store->commit->queue.appends);
    append_list_init(&store->commit->queue.deferred);
    append_list_init(&store->commit->appends);
    list_init(&store->commit->removals);
    store->commit->batch = disk_batch_new(store->log);
    store->commit->lease_batch = disk_batch_new(store->log);
    store->commit->undo = calloc(1, sizeof *store->commit->undo);
    if (store->config.compress) {
        store->commit->compress_state = malloc(compress_state_bytes());
    }
    return store->commit->batch == NULL || store->commit->lease_batch == NULL ||
                   store->commit->undo == NULL ||
                   (store->config.compress && store->commit->compress_state == NULL)
               ? ERR_MEMORY
               : 0;
}
