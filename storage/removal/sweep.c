// Opens and closes the sweep, and runs its steps.
//
// A compaction comes first, because the sweep takes space until its changes are compacted. The
// other tasks take turns. After an error a task stays where it is, and a later step tries again.

#include <stdlib.h>

#include "storage/identity.h"
#include "storage/removal/gone.h"
#include "storage/removal/sweep_state.h"
#include "storage/removal/ttl_list.h"

int sweep_open(struct store *store)
{
    struct sweep *sweep = calloc(1, sizeof *sweep);
    if (!sweep) {
        return ERR_MEMORY;
    }
    pthread_mutex_init(&sweep->lock, NULL);
    store_condition_init(&sweep->woken);
    store->sweep = sweep;
    uint64_t ignored_ms;
    int err = ttl_list_refresh(store->ttl, store->log, &ignored_ms);
    if (err == 0) {
        err = sweep_timers_open(store);
    }
    if (err == 0) {
        err = sweep_mqtt_open(store);
    }
    return err ? err : sweep_ledger_load(store->log, &sweep->ledger);
}

void sweep_close(struct store *store)
{
    struct sweep *sweep = store->sweep;
    if (!sweep) {
        return;
    }
    sweep_edit_deinit(&sweep->edit);
    sweep_round_deinit(&sweep->round);
    sweep_checkpoints_deinit(&sweep->checkpoints);
    version_vector_deinit(&sweep->timers.erased);
    version_vector_deinit(&sweep->held_by_all);
    pthread_cond_destroy(&sweep->woken);
    pthread_mutex_destroy(&sweep->lock);
    free(sweep);
}

static bool may_sweep(struct store *store)
{
    if (!store_has_removals(store) || store->config.is_read_only) {
        return false;
    }
    pthread_mutex_lock(&store->published.lock);
    bool has_failed = store->published.fatal != 0;
    pthread_mutex_unlock(&store->published.lock);
    return !has_failed && (!store->config.dir || data_dir_is_there(store->config.dir));
}

// Somebody waits for the outcome of a request, so earlier failures are tried again at once.
static void take_request(struct sweep *sweep)
{
    pthread_mutex_lock(&sweep->lock);
    if (sweep->has_new_request) {
        sweep->has_new_request = false;
        sweep->round.is_retry_wanted = true;
        sweep->job.is_resting = false;
        if (!sweep->timers.is_passing) {
            sweep->timers.damage = TIMERS_SOUND;
        }
    }
    pthread_mutex_unlock(&sweep->lock);
}

static bool run_task(struct store *store, int (*task)(struct store *store))
{
    struct sweep *sweep = store->sweep;
    int result = task(store);
    if (task == sweep_step_round) {
        sweep->has_round_failed = result < 0;
    }
    atomic_store(&sweep->is_failing, sweep->has_round_failed || sweep->round.blocked_first != 0 ||
                                         sweep->job.is_resting);
    if (result < 0) {
        struct reason reason;
        reason_set(&reason, result, "cannot sweep the log: %s", err_text(result));
        sweep_report_failure(store, result, &reason);
    }
    return result == 0 || result == SWEEP_AGAIN;
}

bool store_step_sweep(struct store *store, uint64_t now_ms)
{
    static int (*const TASKS[])(struct store *) = {sweep_step_round, sweep_step_revisits,
                                                   sweep_step_checkpoints, sweep_step_timers,
                                                   sweep_step_mqtt};
    const unsigned count = sizeof TASKS / sizeof TASKS[0];
    struct sweep *sweep = store->sweep;
    if (!may_sweep(store)) {
        return false;
    }
    sweep->now_ms = now_ms;
    take_request(sweep);
    if (run_task(store, sweep_step_compaction)) {
        return true;
    }
    for (unsigned i = 0; i < count && !sweep->job.is_running; i++) {
        sweep->turn = (sweep->turn + 1) % count;
        if (run_task(store, TASKS[sweep->turn])) {
            return true;
        }
    }
    return false;
}
