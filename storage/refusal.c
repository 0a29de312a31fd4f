// Says why the store takes no new events now.

#include "proto/base/limits.h"
#include "storage/identity.h"
#include "storage/store_state.h"

int store_refusal(struct store *store, struct reason *reason)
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
    return 0;
}
