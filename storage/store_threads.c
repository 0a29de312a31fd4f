// Threads around the steps: each waits for work, does steps until there is none, and waits again.
// The committing thread is stopped first and finishes what was handed to it.
#include "storage/store_threads.h"

#include <malloc.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "storage/indexer/indexer.h"
#include "storage/removal/sweep_state.h"
#include "storage/store_state.h"

enum { READERS_MAX = 64, SCRUB_CHUNKS_PER_STEP = 64, MEND_EVERY_MS = 5000, SWEEP_EVERY_MS = 500 };

struct store_threads {
    struct store *store;
    atomic_bool stopping;
    pthread_t commit;
    pthread_t index;
    pthread_t readers[READERS_MAX];
    unsigned readers_count;
    pthread_t mend;
    pthread_t scrub;
    uint64_t scrub_interval_ms;
    pthread_mutex_t scrub_lock;
    pthread_cond_t scrub_changed;
    bool has_commit;
    bool has_index;
    bool has_mend;
    bool has_scrub;
};

static void *commit_run(void *context)
{
    struct store_threads *threads = context;
    while (true) {
        store_wait_commit(threads->store);
        bool is_stopping = atomic_load(&threads->stopping);
        if (!store_run_commit(threads->store) && is_stopping) {
            return NULL;
        }
    }
}

uint64_t store_threads_commit_step_ms(struct store_threads *threads)
{
    return store_commit_ms(threads->store);
}

static void *read_run(void *context)
{
    struct store_threads *threads = context;
    while (true) {
        store_wait_read(threads->store);
        bool is_stopping = atomic_load(&threads->stopping);
        if (!store_step_read(threads->store) && is_stopping) {
            return NULL;
        }
    }
}

static void *index_run(void *context)
{
    struct store_threads *threads = context;
    while (!atomic_load(&threads->stopping)) {
        if (!store_step_index(threads->store)) {
            store_wait_index(threads->store);
        }
    }
    return NULL;
}

// How long to rest after a step, so that the round takes the interval.
static uint64_t scrub_rest_ms(struct store_threads *threads)
{
    struct store_status status;
    store_status(threads->store, &status);
    return threads->scrub_interval_ms / (status.scrub_total / SCRUB_CHUNKS_PER_STEP + 1);
}

// Rests until then, or until it is to end.
static void scrub_rest(struct store_threads *threads, uint64_t rest_ms)
{
    struct timespec until = store_deadline(CLOCK_MONOTONIC, rest_ms);
    int result = 0;
    pthread_mutex_lock(&threads->scrub_lock);
    while (!atomic_load(&threads->stopping) && result == 0) {
        result = pthread_cond_timedwait(&threads->scrub_changed, &threads->scrub_lock, &until);
    }
    pthread_mutex_unlock(&threads->scrub_lock);
}

static void *scrub_run(void *context)
{
    struct store_threads *threads = context;
    struct sched_param priority = {0};
    (void)pthread_setschedparam(pthread_self(), SCHED_IDLE, &priority); // at best
    while (!atomic_load(&threads->stopping)) {
        scrub_rest(threads, scrub_rest_ms(threads));
        if (!atomic_load(&threads->stopping)) {
            (void)store_step_scrub(threads->store);
        }
    }
    return NULL;
}

static uint64_t monotonic_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

// Commits wait while the sweep syncs changed chunks. On a slow disk it therefore leaves them half
// of the time.
static void step_sweep(struct store *store)
{
    enum { SLOW_WRITE_MS = 50 };
    if (!store_step_sweep(store, monotonic_ms())) {
        indexer_note_swept(store, store->sweep->ledger.swept.events);
        store_wait_sweep(store, SWEEP_EVERY_MS);
        return;
    }
    uint64_t write_ms = store->sweep->write_ms;
    store->sweep->write_ms = 0;
    if (write_ms >= SLOW_WRITE_MS) {
        store_wait_sweep(store, write_ms);
    }
}

// Counts of swept events.
struct swept_marks {
    uint64_t at_look;
    uint64_t at_release;
    uint32_t busy_looks; // since the release
};

// The allocator keeps the memory of a burst of removals. Giving it back locks the allocator for a
// moment, so that waits until the sweep has come to rest, or has been busy for half a minute.
static void release_memory(struct store *store, struct swept_marks *marks)
{
    enum { BURST_EVENTS = 100000, BUSY_LOOKS = 30000 / MEND_EVERY_MS };
    uint64_t swept = store->sweep->ledger.swept.events;
    bool is_busy = swept - marks->at_look >= BURST_EVENTS / 100;
    marks->busy_looks += is_busy;
    if (is_busy ? marks->busy_looks >= BUSY_LOOKS : swept - marks->at_release >= BURST_EVENTS) {
        marks->busy_looks = 0;
        marks->at_release = swept;
#ifdef __GLIBC__
        (void)malloc_trim(0);
#endif
    }
    marks->at_look = swept;
}

// Sweeps, mends damaged files, and looks for missing names. Mending relies on chunks that do not
// change, so it shares the sweep's thread. Commits wait for these writes, so this is not idle work.
static void *mend_run(void *context)
{
    struct store_threads *threads = context;
    uint64_t mended_ms = monotonic_ms();
    struct swept_marks marks = {0};
    while (!atomic_load(&threads->stopping)) {
        if (monotonic_ms() - mended_ms >= MEND_EVERY_MS) {
            (void)store_step_mend(threads->store);
            store_step_census(threads->store);
            release_memory(threads->store, &marks);
            mended_ms = monotonic_ms();
        }
        step_sweep(threads->store);
    }
    return NULL;
}

static int thread_start(pthread_t *thread, const char *name, void *(*run)(void *), void *context)
{
    if (pthread_create(thread, NULL, run, context) != 0) {
        return ERR_MEMORY;
    }
    pthread_setname_np(*thread, name);
    return 0;
}

// Signals are for the main thread: these inherit a mask that blocks them all.
static int threads_start(struct store_threads *threads, unsigned readers_count)
{
    int result = thread_start(&threads->commit, "weir-commit", commit_run, threads);
    threads->has_commit = result == 0;
    if (result == 0) {
        result = thread_start(&threads->index, "weir-index", index_run, threads);
        threads->has_index = result == 0;
    }
    while (result == 0 && threads->readers_count < readers_count) {
        result =
            thread_start(&threads->readers[threads->readers_count], "weir-read", read_run, threads);
        threads->readers_count += result == 0;
    }
    if (result == 0) {
        result = thread_start(&threads->mend, "weir-mend", mend_run, threads);
        threads->has_mend = result == 0;
    }
    if (result == 0 && threads->scrub_interval_ms > 0) {
        result = thread_start(&threads->scrub, "weir-scrub", scrub_run, threads);
        threads->has_scrub = result == 0;
    }
    return result;
}

int store_threads_start(struct store *store, unsigned readers_count, uint64_t scrub_interval_s,
                        struct store_threads **threads_out)
{
    struct store_threads *threads = calloc(1, sizeof *threads);
    sigset_t all;
    sigset_t before;
    if (threads == NULL) {
        return ERR_MEMORY;
    }
    threads->store = store;
    threads->scrub_interval_ms = scrub_interval_s * 1000;
    store_condition_init(&threads->scrub_changed);
    pthread_mutex_init(&threads->scrub_lock, NULL);
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int result = threads_start(threads, readers_count < READERS_MAX ? readers_count : READERS_MAX);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (result != 0) {
        store_threads_stop(threads);
        return result;
    }
    *threads_out = threads;
    return 0;
}

void store_threads_stop(struct store_threads *threads)
{
    if (threads == NULL) {
        return;
    }
    pthread_mutex_lock(&threads->scrub_lock);
    atomic_store(&threads->stopping, true);
    pthread_mutex_unlock(&threads->scrub_lock);
    pthread_cond_broadcast(&threads->scrub_changed);
    store_interrupt(threads->store);
    if (threads->has_commit) {
        pthread_join(threads->commit, NULL);
    }
    for (unsigned i = 0; i < threads->readers_count; i++) {
        pthread_join(threads->readers[i], NULL);
    }
    if (threads->has_index) {
        pthread_join(threads->index, NULL);
    }
    if (threads->has_mend) {
        pthread_join(threads->mend, NULL);
    }
    if (threads->has_scrub) {
        pthread_join(threads->scrub, NULL);
    }
    pthread_cond_destroy(&threads->scrub_changed);
    pthread_mutex_destroy(&threads->scrub_lock);
    free(threads);
}
