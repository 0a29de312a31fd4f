// Returns the space of swept events, and erases their bytes. Both are the same job: it flushes
// every family, compacts the ledger's regions one table at a time, and waits until the old files
// have left. An erasure also compacts `meta`, because a voter's record holds events. A small one
// leaves out the lists of due chunks, which hold no data of users and can be most of `meta`.
//
// Nothing is swept while the job compacts. Each step shrinks the regions on the disk, so a job that
// a crash has cut short does not repeat its work.

#include "storage/removal/sweep_state.h"

#define GARBAGE_BYTES_MIN (4 * MIB) // less is compacted only at rest

enum {
    GARBAGE_PARTS = 5, // a job pays if it frees a fifth of the tables
    GARBAGE_PARTS_BUSY = 2,
    BUSY_MS = 30 * 1000, // after a job, unless the sweep is at rest
    REST_MS = 5000,
    TOMBSTONES_MAX = 256 * 1024, // a seek in a strand may have to pass them all
    LEAVING_MS_MAX = 60 * 1000,
};

static bool is_erasure_due(struct sweep *sweep)
{
    pthread_mutex_lock(&sweep->lock);
    uint64_t wanted = sweep->wanted_serial;
    bool is_wanted = sweep->erased_ticket < sweep->last_ticket &&
                     (!sweep->job.is_leaving || sweep->job.serial < wanted) &&
                     sweep->round.swept_serial >= wanted;
    pthread_mutex_unlock(&sweep->lock);
    return is_wanted || (sweep->ledger.needs_erasure && sweep->now_ms >= sweep->erase_ms);
}

// A thin chunk takes space until its original is compacted away. On a nearly full disk the sweep
// therefore stops for a job long before it could use up the reserve.
//
// A job also rewrites the newest events, because they share tables with the sweep's changes. Under
// steady expiry, frequent jobs would do so again and again, and leave the sweep no time. A job in
// the middle of a round would even rewrite events that are about to be swept.
static bool is_worthwhile(struct store *store)
{
    const struct sweep *sweep = store->sweep;
    uint64_t garbage = sweep->ledger.garbage_bytes;
    uint64_t reserve = store->config.reserve_bytes;
    bool is_at_rest = sweep->now_ms - sweep->changed_ms >= REST_MS;
    if (garbage == 0) {
        return false;
    }
    uint64_t free = disk_free_bytes(store->log);
    if ((free < reserve && !sweep->round.members && garbage >= reserve / 64) ||
        (free < reserve && is_at_rest) || (free < reserve + garbage && garbage >= reserve / 8)) {
        return true;
    }
    uint64_t hurry_bytes = atomic_load(&sweep->hurry_bytes);
    if (hurry_bytes != 0 && garbage >= (sweep->round.members ? 2 : 1) * hurry_bytes) {
        return true;
    }
    if (garbage < GARBAGE_BYTES_MIN && !is_at_rest) {
        return false;
    }
    if (!is_at_rest && sweep->now_ms < sweep->job.busy_until_ms) {
        return !sweep->round.members && garbage >= reserve / 8 &&
               garbage >= disk_table_bytes(store->log) / GARBAGE_PARTS_BUSY;
    }
    return garbage >= disk_table_bytes(store->log) / GARBAGE_PARTS;
}

static void job_fail(struct store *store, int error, const struct reason *reason)
{
    struct sweep_job *job = &store->sweep->job;
    job->has_failed = true;
    sweep_report_failure(store, error, reason);
}

static int job_begin(struct store *store, enum sweep_purpose purpose)
{
    struct sweep *sweep = store->sweep;
    sweep->job = (struct sweep_job){.is_running = true, .purpose = purpose};
    sweep->job.serial = purpose == SWEEP_FOR_ERASURE ? sweep->round.swept_serial : 0;
    sweep->job.is_small_erasure =
        purpose == SWEEP_FOR_ERASURE &&
        sweep->ledger.garbage_bytes < disk_table_bytes(store->log) / GARBAGE_PARTS;
    pthread_mutex_lock(&sweep->lock);
    sweep->job.ticket =
        sweep->job.serial >= sweep->wanted_serial ? sweep->last_ticket : sweep->erased_ticket;
    pthread_mutex_unlock(&sweep->lock);
    int err = disk_compact_begin(store->log, &sweep->job.compaction);
    if (err) {
        sweep->job.is_running = false;
        sweep_fail_store(store, err);
    }
    return err;
}

static int write_ledger(struct store *store, const struct sweep_ledger *ledger)
{
    struct sweep_edit *edit = &store->sweep->edit;
    int err = sweep_edit_begin(store);
    if (err == 0) {
        edit->ledger = *ledger;
        edit->is_empty = false;
        err = sweep_edit_write(store);
    }
    sweep_edit_end(store);
    return err;
}

// Returns the lowest region that the job has not passed, or NULL if none is left. Regions that
// share a table then go together.
static const struct sweep_region *next_region(const struct sweep *sweep)
{
    const struct sweep_region *lowest = NULL;
    for (uint32_t i = 0; i < sweep->ledger.regions_count; i++) {
        const struct sweep_region *region = &sweep->ledger.regions[i];
        if ((region->family != LOG_CHUNKS || sweep->job.purpose != SWEEP_FOR_SEEKS) &&
            memcmp(region, &sweep->job.failed, sizeof *region) > 0 &&
            (!lowest || memcmp(region, lowest, sizeof *region) < 0)) {
            lowest = region;
        }
    }
    return lowest;
}

// A failure leaves the region for the next job. The other regions still free their space.
static int compact_region(struct store *store, const struct sweep_region *region)
{
    struct sweep *sweep = store->sweep;
    struct buffer end = {0};
    struct reason reason;
    uint64_t before = disk_table_bytes(store->log);
    int err = disk_compact(store->log, &sweep->job.compaction, region->family,
                           sweep_region_key(region, region->first),
                           sweep_region_key(region, region->last), &end, &reason);
    if (err) {
        sweep->job.failed = *region;
        job_fail(store, err, &reason);
        err = 0;
    } else {
        struct sweep_ledger ledger = sweep->ledger;
        uint64_t after = disk_table_bytes(store->log);
        if (after < before && ledger.garbage_bytes > 0) { // only the job's end makes it 0
            uint64_t freed = before - after;
            ledger.garbage_bytes = freed < ledger.garbage_bytes ? ledger.garbage_bytes - freed : 1;
        }
        sweep_ledger_unmark(&ledger, *region, buffer_bytes(&end));
        err = write_ledger(store, &ledger);
    }
    buffer_deinit(&end);
    return err;
}

static void compact_meta_between(struct store *store, const char *from, const char *to)
{
    const struct bytes last = bytes_of_text(to);
    struct buffer first = {0};
    struct buffer end = {0};
    struct reason reason = {"out of memory"};
    int err = buffer_append(&first, bytes_of_text(from));
    while (err == 0 && bytes_compare(buffer_bytes(&first), last) <= 0) {
        err = disk_compact(store->log, &store->sweep->job.compaction, LOG_META,
                           buffer_bytes(&first), last, &end, &reason);
        buffer_clear(&first);
        if (err == 0 &&
            (buffer_append(&first, buffer_bytes(&end)) || buffer_append(&first, bytes_of("", 1)))) {
            err = reason_set(&reason, ERR_MEMORY, "out of memory");
        }
    }
    if (err) {
        job_fail(store, err, &reason);
    }
    buffer_deinit(&first);
    buffer_deinit(&end);
}

// All keys of `meta` begin with a letter.
static void compact_meta(struct store *store)
{
    const struct sweep *sweep = store->sweep;
    if (sweep->job.is_small_erasure) {
        compact_meta_between(store, "!", META_DUE);
        compact_meta_between(store, META_DUE_END, "~");
    } else if (sweep->job.purpose == SWEEP_FOR_ERASURE ||
               sweep->now_ms - sweep->changed_ms >= REST_MS) {
        compact_meta_between(store, "!", "~");
    }
}

// A start deletes the files that were only kept open, so the ledger need not wait for them.
static int job_end(struct store *store)
{
    struct sweep *sweep = store->sweep;
    struct sweep_job *job = &sweep->job;
    struct sweep_ledger ledger = sweep->ledger;
    compact_meta(store);
    job->is_running = false;
    job->ended_ms = sweep->now_ms;
    job->busy_until_ms = sweep->now_ms + BUSY_MS;
    ledger.tombstones = 0;
    if (!job->has_failed && job->purpose != SWEEP_FOR_SEEKS) {
        ledger.garbage_bytes = 0;
        ledger.needs_erasure &= job->purpose != SWEEP_FOR_ERASURE;
    }
    int err = write_ledger(store, &ledger);
    atomic_fetch_add(&sweep->compactions, err == 0 && ledger.garbage_bytes == 0);
    job->is_resting = job->has_failed || err != 0;
    job->is_leaving = !job->is_resting && job->purpose == SWEEP_FOR_ERASURE;
    return err;
}

// An iterator keeps the tables that it may read, until its reader takes its next step or is parked.
static int look_at_old_files(struct store *store)
{
    struct sweep_job *job = &store->sweep->job;
    struct reason file;
    struct reason reason;
    if (!disk_has_old_files(store->log, &job->compaction, &file)) {
        job->is_leaving = false;
        sweep_report_erased(store);
        return 0;
    }
    if (store->sweep->now_ms - job->ended_ms >= LEAVING_MS_MAX) {
        reason_set(&reason, ERR_IO,
                   "%s may still hold removed events, and is kept open by a slow reader. It is "
                   "deleted when that reader goes on or disconnects",
                   file.text);
        sweep_report_failure(store, ERR_IO, &reason);
    }
    return SWEEP_IDLE;
}

// While a damaged chunk of timers delays the erasure, a job for space takes the bytes of the sound
// chunks. That job fulfils no request, and the ledger still needs the erasure after it.
static int step_erasure(struct store *store)
{
    struct sweep_timers *timers = &store->sweep->timers;
    if (!sweep_timers_delay_erasure(store)) {
        return job_begin(store, SWEEP_FOR_ERASURE);
    }
    if (timers->damage == TIMERS_DAMAGE_REPORTED && !store->sweep->job.is_leaving &&
        timers->compacted_erasures != timers->passing_erasures) {
        timers->compacted_erasures = timers->passing_erasures;
        return job_begin(store, SWEEP_FOR_SPACE);
    }
    return sweep_timers_step_for_erasure(store);
}

int sweep_step_compaction(struct store *store)
{
    struct sweep *sweep = store->sweep;
    struct sweep_job *job = &sweep->job;
    if (job->is_running) {
        const struct sweep_region *region = next_region(sweep);
        return region ? compact_region(store, region) : job_end(store);
    }
    if (job->is_leaving && look_at_old_files(store) == 0) {
        return 0;
    }
    if (job->is_resting && sweep->now_ms - job->ended_ms < SWEEP_RETRY_MS) {
        return SWEEP_IDLE;
    }
    if (is_erasure_due(sweep)) {
        int result = step_erasure(store);
        if (result != SWEEP_IDLE) {
            return result;
        }
    }
    if (job->is_leaving && sweep->now_ms - job->ended_ms < LEAVING_MS_MAX) {
        return SWEEP_IDLE; // another job would restart the wait, and the reader keeps its space
    }
    if (is_worthwhile(store)) {
        return job_begin(store, SWEEP_FOR_SPACE);
    }
    return sweep->ledger.tombstones >= TOMBSTONES_MAX ? job_begin(store, SWEEP_FOR_SEEKS)
                                                      : SWEEP_IDLE;
}
