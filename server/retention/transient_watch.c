// Keeps transient events from filling the disk, and tells the loops which names have a policy.
//
// While a node is low on space, the new transient events of all its linked members live a minute.
// That does not stop a flood on a small disk, and the older events would still keep other data out
// for a day. So below three reserves the keeper also evicts those that are due next. It removes
// eight bytes for each new one, so a node that is only short of space rarely searches for them.

#include "server/retention/retention_state.h"
#include "server/session/node.h"

enum {
    LOOK_MS = 100, // the looks use turns that happen anyway, and each commit brings one
    EVICTING_RESERVES = 3,
    LOW_RESERVES = 4,
    AMPLE_RESERVES = 5, // a low node waits for this, because merges move its free space up and down
    EVICTED_PER_BYTE = 8,
};

// Members that were cut off may have set more policies than a filter takes. All events stay then.
static int publish_policies(struct retention *retention)
{
    struct filter_entry patterns[PATTERNS_MAX];
    struct policy_change change = {0};
    struct filter *kept = NULL;
    struct reason ignored;
    size_t count = 0;
    while (policies_next_change(retention, &change)) {
        if (policy_has_limit(&change.policy) && count++ < PATTERNS_MAX) {
            patterns[count - 1] = policy_names(&change.policy);
        }
    }
    int err =
        count > 0 ? filter_new(patterns, count <= PATTERNS_MAX ? count : 0, &kept, &ignored) : 0;
    if (err == 0) {
        transient_take_policies(retention->service->node, kept);
    }
    return err;
}

static void look_at_space(struct transient_watch *watch, struct store *store)
{
    struct sweep_progress progress;
    store_sweep_progress(store, &progress);
    uint64_t reserve = progress.reserve_bytes;
    uint64_t reserves = reserve > 0 ? store_free_bytes(store) / reserve : UINT64_MAX;
    watch->is_low = reserves < (watch->is_low ? AMPLE_RESERVES : LOW_RESERVES);
    watch->is_evicting &= watch->is_low;
    // A full node stores only its own removals, so it goes on until an eviction finds nothing.
    uint64_t new_bytes = progress.written_bytes - watch->evicted_at;
    if (reserves >= EVICTING_RESERVES) {
        watch->evicted_at = progress.written_bytes;
        watch->bytes_to_evict = 0;
    } else if (new_bytes > (reserves == 0 ? 0 : reserve / EVICTED_PER_BYTE)) {
        watch->evicted_at = progress.written_bytes;
        watch->bytes_to_evict += reserve;
    }
}

void transient_watch_turn(struct retention *retention)
{
    struct transient_watch *watch = &retention->transient;
    const struct policies *policies = &retention->policies;
    struct service *service = retention->service;
    if ((watch->policies_serial != policies->serial || watch->policies_count != policies->count) &&
        publish_policies(retention) == 0) {
        watch->policies_serial = policies->serial;
        watch->policies_count = policies->count;
    }
    if (instant_reached(watch->next_look, service->now) && node_has_transient(service->node)) {
        watch->next_look = instant_add(service->now, duration_ms(LOOK_MS));
        look_at_space(watch, service->node->store);
    }
}

bool retention_is_low_on_space(const struct retention *retention)
{
    return retention->transient.is_low;
}
