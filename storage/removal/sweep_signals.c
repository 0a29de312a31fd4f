// The calls through which the sweep and the other threads reach each other.

#include "storage/removal/gone.h"
#include "storage/removal/sweep_state.h"

static uint64_t subtract_or_0(uint64_t total, uint64_t part)
{
    return total > part ? total - part : 0;
}

void sweep_status(struct store *store, struct store_status *status)
{
    struct sweep *sweep = store->sweep;
    pthread_mutex_lock(&sweep->lock);
    status->events = subtract_or_0(status->events, sweep->ledger.swept.events);
    status->user_events = subtract_or_0(status->user_events, sweep->ledger.swept.events -
                                                                 sweep->ledger.swept.system_events);
    status->bytes = subtract_or_0(status->bytes, sweep->ledger.swept.bytes);
    status->chunks = subtract_or_0(status->chunks, sweep->ledger.swept.chunks);
    status->swept_events = sweep->ledger.swept.events;
    status->swept_bytes = sweep->ledger.swept.bytes;
    status->uncompacted_bytes = sweep->ledger.garbage_bytes;
    pthread_mutex_unlock(&sweep->lock);
    status->removals_waiting =
        subtract_or_0(atomic_load(&store->gone->pending_count), atomic_load(&sweep->removals_idle));
}

size_t store_removals_pending(struct store *store)
{
    return atomic_load(&store->gone->pending_trims);
}

void store_sweep_progress(struct store *store, struct sweep_progress *progress_out)
{
    enum { CHUNK_OVERHEAD_BYTES = CHUNK_HEADER_LENGTH + SWEEP_KEYS_BYTES };
    struct sweep *sweep = store->sweep;
    bool is_idle = atomic_load(&store->gone->pending_count) == 0;
    *progress_out = (struct sweep_progress){
        .swept_serial = is_idle ? UINT64_MAX : atomic_load(&sweep->passed_serial),
        .compactions = atomic_load(&sweep->compactions),
        .reserve_bytes = store->config.reserve_bytes,
        .is_failing = atomic_load(&sweep->is_failing),
    };
    pthread_mutex_lock(&store->published.lock);
    progress_out->written_bytes =
        store->published.totals.bytes + store->published.totals.chunks * CHUNK_OVERHEAD_BYTES;
    pthread_mutex_unlock(&store->published.lock);
    pthread_mutex_lock(&sweep->lock);
    progress_out->stored_bytes = subtract_or_0(
        progress_out->written_bytes,
        sweep->ledger.swept.bytes + sweep->ledger.swept.chunks * CHUNK_OVERHEAD_BYTES);
    progress_out->garbage_bytes = sweep->ledger.garbage_bytes;
    pthread_mutex_unlock(&sweep->lock);
}

uint64_t store_table_bytes(struct store *store)
{
    return disk_table_bytes(store->log);
}

void store_hurry_compaction(struct store *store, uint64_t garbage_bytes)
{
    if (atomic_exchange(&store->sweep->hurry_bytes, garbage_bytes) == 0 && garbage_bytes != 0) {
        sweep_wake(store);
    }
}

// --- The commit ----------------------------------------------------------------------------------

// A sender keeps a stub of every event that may need one, and cuts empty ranges at its blocks.
void sweep_note_chunk(struct store *store, struct disk_batch *batch,
                      const struct chunk_header *header, bool is_unlisted)
{
    if (header->stubs != 0 || chunk_is_empty(header)) {
        struct due_entry entry = {.chunk = {.counter = header->first, .actor = header->actor}};
        due_list_put(batch, DUE_REVISIT, entry);
    }
    if ((header->flags & CHUNK_HAS_SYSTEM) && !is_unlisted) {
        atomic_fetch_add(&store->sweep->system_chunks, 1);
    }
}

void sweep_note_write(struct store *store, const struct append *appends)
{
    for (const struct append *append = appends; append; append = append->next) {
        if ((append->kind == APPEND_REPAIR || append->kind == APPEND_HOLLOW) &&
            append->result == 0) {
            atomic_fetch_add(&store->sweep->repairs, 1);
        }
    }
}

static bool has_batch_entries(const struct sweep_timers *timers)
{
    return timers->batch.of[TIMER_LIST_SETS] != UINT64_MAX ||
           timers->batch.of[TIMER_LIST_NOTES] != UINT64_MAX;
}

int sweep_list_timers(struct store *store, struct disk_batch *batch,
                      const struct chunk_header *header, struct bytes chunk, bool *is_unlisted_out)
{
    struct sweep_timers *timers = &store->sweep->timers;
    int err = timer_lists_add(batch, header, chunk, &timers->batch, is_unlisted_out);
    if (has_batch_entries(timers)) {
        atomic_store(&timers->has_any, true); // before a client can know the timer
    }
    return err;
}

static void publish_timer_entries(struct sweep *sweep)
{
    struct sweep_timers *timers = &sweep->timers;
    if (!has_batch_entries(timers)) {
        return;
    }
    pthread_mutex_lock(&sweep->lock);
    for (enum timer_list list = 0; list < TIMER_LISTS_COUNT; list++) {
        timer_times_lower(&timers->added, list, timers->batch.of[list]);
    }
    pthread_mutex_unlock(&sweep->lock);
    timers->batch = TIMER_TIMES_NONE;
    atomic_store(&timers->is_at_rest, false);
}

void sweep_note_publish(struct store *store, bool has_thin_chunk, bool is_urgent)
{
    publish_timer_entries(store->sweep);
    if (has_thin_chunk) {
        atomic_store(&store->sweep->has_new_revisits, true);
    }
    if (is_urgent) {
        sweep_wake(store);
    }
}

// --- Readers -------------------------------------------------------------------------------------

void store_hold_sweep(struct store *store)
{
    atomic_fetch_add(&store->sweep->round_holds, 1);
}

void store_release_sweep(struct store *store)
{
    unsigned before = atomic_fetch_sub(&store->sweep->round_holds, 1);
    assert(before > 0);
}

// --- Stubs ---------------------------------------------------------------------------------------

void store_set_keeper_time(struct store *store, uint64_t now_ms)
{
    atomic_store(&store->sweep->keeper_ms, now_ms);
}

void store_set_first_recent(struct store *store, uint64_t ordinal)
{
    assert(ordinal > 0);
    atomic_store(&store->sweep->first_recent, ordinal);
}

void store_hold_stubs(struct store *store)
{
    atomic_fetch_add(&store->sweep->stub_holds, 1);
}

void store_release_stubs(struct store *store)
{
    unsigned before = atomic_fetch_sub(&store->sweep->stub_holds, 1);
    assert(before > 0);
}

// --- Events of subscriptions ---------------------------------------------------------------------

bool store_has_removals(struct store *store)
{
    pthread_rwlock_rdlock(&store->gone->lock);
    bool has_removals = store->gone->state.ids.count > 0;
    pthread_rwlock_unlock(&store->gone->lock);
    return has_removals;
}

int store_set_held_by_all(struct store *store, const struct version_vector *held)
{
    struct sweep *sweep = store->sweep;
    pthread_mutex_lock(&sweep->lock);
    int err = version_vector_copy(&sweep->held_by_all, held);
    pthread_mutex_unlock(&sweep->lock);
    return err;
}

// --- Erasure -------------------------------------------------------------------------------------

uint64_t store_request_erasure(struct store *store, uint64_t serial)
{
    struct sweep *sweep = store->sweep;
    pthread_mutex_lock(&sweep->lock);
    sweep->wanted_serial = serial > sweep->wanted_serial ? serial : sweep->wanted_serial;
    uint64_t ticket = ++sweep->last_ticket;
    sweep->has_new_request = true;
    sweep->erasure_error = 0;
    pthread_mutex_unlock(&sweep->lock);
    sweep_wake(store);
    return ticket;
}

int store_erasure_result(struct store *store, uint64_t ticket, struct reason *reason)
{
    struct sweep *sweep = store->sweep;
    int result = STORE_ERASING;
    if (store->config.is_read_only) {
        return store_refusal(store, reason);
    }
    pthread_mutex_lock(&sweep->lock);
    if (sweep->erased_ticket >= ticket) {
        result = 0;
    } else if (sweep->erasure_error) {
        result = reason_set(reason, sweep->erasure_error, "%s", sweep->erasure_reason.text);
    }
    pthread_mutex_unlock(&sweep->lock);
    return result;
}

static void wake_ports(struct store *store)
{
    pthread_mutex_lock(&store->published.lock);
    store_wake_ports(store);
    pthread_mutex_unlock(&store->published.lock);
}

void sweep_report_erased(struct store *store)
{
    struct sweep *sweep = store->sweep;
    pthread_mutex_lock(&sweep->lock);
    sweep->erased_ticket = sweep->job.ticket;
    if (sweep->erased_ticket == sweep->last_ticket) {
        sweep->erasure_error = 0;
    }
    pthread_mutex_unlock(&sweep->lock);
    wake_ports(store);
}

void sweep_report_failure(struct store *store, int error, const struct reason *reason)
{
    struct sweep *sweep = store->sweep;
    pthread_mutex_lock(&sweep->lock);
    sweep->erasure_error = error;
    sweep->erasure_reason = *reason;
    pthread_mutex_unlock(&sweep->lock);
    wake_ports(store);
}

void sweep_report_damage(struct store *store)
{
    struct reason reason;
    reason_set(&reason, ERR_CORRUPT,
               "a damaged chunk may still hold removed events (see weir status). They are erased "
               "once it is repaired from another member, or given up with weir cluster lost");
    sweep_report_failure(store, ERR_CORRUPT, &reason);
}

// --- Failing and waking --------------------------------------------------------------------------

void sweep_fail_store(struct store *store, int error)
{
    pthread_mutex_lock(&store->published.lock);
    if (store->published.fatal == 0) {
        store->published.fatal = error;
    }
    store_wake_ports(store);
    pthread_mutex_unlock(&store->published.lock);
}

int store_sync_sweep(struct store *store)
{
    struct sweep *sweep = store->sweep;
    uint64_t writes = atomic_load(&sweep->chunk_writes);
    if (writes == atomic_load(&sweep->synced_writes)) {
        return 0;
    }
    int err = disk_sync(store->log);
    if (err) {
        sweep_fail_store(store, err);
        return err;
    }
    // A write that was under way may have come after the sync.
    atomic_store(&sweep->synced_writes, writes - writes % 2);
    return 0;
}

void sweep_wake(struct store *store)
{
    struct sweep *sweep = store->sweep;
    pthread_mutex_lock(&sweep->lock);
    sweep->is_woken = true;
    pthread_cond_signal(&sweep->woken);
    pthread_mutex_unlock(&sweep->lock);
}

void store_wait_sweep(struct store *store, uint64_t timeout_ms)
{
    struct sweep *sweep = store->sweep;
    struct timespec until = store_deadline(CLOCK_MONOTONIC, timeout_ms);
    int result = 0;
    pthread_mutex_lock(&sweep->lock);
    while (!sweep->is_woken && result == 0) {
        result = pthread_cond_timedwait(&sweep->woken, &sweep->lock, &until);
    }
    sweep->is_woken = false;
    pthread_mutex_unlock(&sweep->lock);
}
