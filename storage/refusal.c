// Says why the store takes no new events now.

#include "proto/base/limits.h"
#include "storage/identity.h"
#include "storage/store_state.h"

// No disk writes that many bytes in that time.
enum { AMPLE_BYTES = 1024 * MIB, TRUSTED_MS = 10 };

static int find_refusal(struct store *store, bool *is_ample_out, struct reason *reason)
{
    if (store->config.is_read_only) {
        return reason_set(reason, ERR_DENIED,
                          "this node was started with --read-only: it serves the events in its "
                          "directory and accepts no new ones");
    }
    if (store->config.dir != NULL && !data_dir_is_there(store->config.dir)) {
        return reason_set(reason, ERR_NOT_FOUND,
                          "the data directory was removed while this node is running: new events "
                          "would be lost when it stops. Copy the events you need (weir consume), "
                          "then start it with an existing directory");
    }
    uint64_t free = disk_free_bytes(store->log);
    if (free < store->config.reserve_bytes) {
        return reason_set(reason, ERR_FULL,
                          "the disk is full (%llu MB free, %llu MB reserved): no new events are "
                          "accepted until there is more space",
                          (unsigned long long)(free / MIB),
                          (unsigned long long)(store->config.reserve_bytes / MIB));
    }
    *is_ample_out = free - store->config.reserve_bytes >= AMPLE_BYTES;
    return 0;
}

int store_refusal(struct store *store, struct reason *reason)
{
    bool is_ample = false;
    int refusal = find_refusal(store, &is_ample, reason);
    atomic_store(&store->has_ample_space, is_ample);
    uint_fast64_t changes = atomic_load(&store->space_changes);
    if (changes % 2 != (refusal == ERR_FULL)) {
        (void)atomic_compare_exchange_strong(&store->space_changes, &changes, changes + 1);
    }
    return refusal;
}

uint64_t store_free_bytes(struct store *store)
{
    return disk_free_bytes(store->log);
}

uint64_t store_space_changes(const struct store *store)
{
    return atomic_load(&store->space_changes);
}

bool store_may_skip_refusal(const struct store *store, struct instant now, struct instant *due)
{
    if (!instant_reached(*due, now) && atomic_load(&store->has_ample_space)) {
        return true;
    }
    *due = instant_add(now, duration_ms(TRUSTED_MS));
    return false;
}
