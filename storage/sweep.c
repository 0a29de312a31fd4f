// The sweep's state, and the calls through which other threads reach it.

#include "storage/sweep.h"

#include <stdlib.h>

#include "storage/store_state.h"

struct sweep {
    atomic_uint_fast64_t keeper_ms;
    atomic_uint stub_holds;
};

int sweep_open(struct store *store)
{
    store->sweep = calloc(1, sizeof *store->sweep);
    return store->sweep ? 0 : ERR_MEMORY;
}

void sweep_close(struct store *store)
{
    free(store->sweep);
}

void sweep_status(struct store *store, struct store_status *status)
{
    status->log_disk_bytes = disk_used_bytes(store->log);
    status->removals_waiting = atomic_load(&store->gone.pending_count);
}

void store_set_keeper_time(struct store *store, uint64_t now_ms)
{
    atomic_store(&store->sweep->keeper_ms, now_ms);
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

void store_request_erasure(struct store *store, uint64_t serial)
{
    (void)store;
    (void)serial;
}

int store_erasure_result(struct store *store, uint64_t serial, struct reason *reason)
{
    (void)store;
    (void)serial;
    (void)reason;
    return STORE_ERASING;
}

bool store_step_sweep(struct store *store, uint64_t now_ms)
{
    (void)store;
    (void)now_ms;
    return false;
}
