// Connects the leader's service (server/numbered/leader.h) to the series and the store of this
// node.

#include "proto/base/planted.h"
#include "replication/series_status.h"
#include "server/cluster/cluster_state.h"
#include "server/numbered/leader.h"
#include "server/retention/retention.h"

// The simulator's limits are tiny, so that its short runs evict rows and wait for the index.
enum {
    CACHE_BYTES_MAX = IS_CHECKED ? 2 * KIB : 32 * MIB,
    LAG_EVENTS_MAX = IS_CHECKED ? 256 : INDEX_BEHIND_EVENTS_MAX,
    REQUEST_BYTES_MAX = 256 * MIB, // sessions and links have lower limits of their own
};

// So many lookups take about as long as the wake-ups of a reader and of the loop.
enum { SMALL_READ_LOOKUPS_MAX = 64 };

static void series_of(void *context, struct series_status *status_out)
{
    const struct cluster *cluster = context;
    replica_series(cluster->replica, status_out);
    status_out->may_propose &= !cluster->series.has_proposal;
}

// The driver tells the replica after the leader's turn, so the leader never runs inside a step.
static void propose_slot(void *context, struct block *slot)
{
    struct cluster *cluster = context;
    assert(!cluster->series.has_proposal);
    cluster->series.has_proposal = true;
    cluster->series.proposal = slot ? block_ref(slot) : NULL;
}

static void read_rows(void *context, struct read *read)
{
    assert(read->kind == READ_ROWS);
    struct cluster *cluster = context;
    if (read->rows.lookups_count > 0 && read->rows.lookups_count <= SMALL_READ_LOOKUPS_MAX) {
        service_read_rows(cluster->service, read, READ_OF_ROWS);
    } else {
        service_read(cluster->service, read, READ_OF_ROWS);
    }
}

static void probe_keys(void *context, uint64_t ordinal, struct key_probe *probes, uint32_t count)
{
    const struct cluster *cluster = context;
    store_probe_keys(cluster->node->store, ordinal, probes, count);
}

static uint64_t newest_ordinal(void *context)
{
    const struct cluster *cluster = context;
    return store_port_ordinal(cluster->service->port);
}

static const struct version_vector *log_vector(void *context)
{
    const struct cluster *cluster = context;
    return store_port_vector(cluster->service->port);
}

// A series begins above the seals of the earlier ones.
static uint64_t series_start(void *context, uint16_t series)
{
    const struct cluster *cluster = context;
    uint32_t count = replica_members_count(cluster->replica);
    struct replica_member member;
    uint64_t end = 0;
    for (uint32_t i = 0; i < count; i++) {
        replica_member_at(cluster->replica, i, &member);
        if (member.actor == series && !member.is_series) {
            return COUNTER_MAX;
        }
        if (member.actor == series) {
            end = member.state == MEMBER_GONE ? member.seal : COUNTER_MAX;
        }
    }
    uint64_t start = 0;
    for (uint32_t i = 0; i < count; i++) {
        replica_member_at(cluster->replica, i, &member);
        if (member.is_series && member.seal < end && member.seal > start) {
            start = member.seal;
        }
    }
    return start;
}

static size_t removals_pending(void *context)
{
    const struct cluster *cluster = context;
    return store_removals_pending(cluster->node->store);
}

static uint64_t holes_serial(void *context, struct bytes name)
{
    const struct cluster *cluster = context;
    return store_holes_serial(cluster->node->store, name);
}

static bool has_timers(void *context)
{
    const struct cluster *cluster = context;
    return store_has_timers(cluster->node->store);
}

static uint64_t timer_removals_serial(void *context, struct bytes target)
{
    const struct cluster *cluster = context;
    return store_timer_removals_serial(cluster->node->store, target);
}

static uint64_t timer_time_ms(void *context)
{
    const struct cluster *cluster = context;
    return retention_timer_time(cluster->retention);
}

static uint64_t delay_start_ms(void *context)
{
    const struct cluster *cluster = context;
    return retention_delay_start(cluster->retention);
}

static bool doubts_clock(void *context)
{
    const struct cluster *cluster = context;
    return retention_doubts_timer_time(cluster->retention);
}

// Counters only grow, so their sum changes whenever one of these strands does.
static uint64_t foreign_ordinal(void *context, uint16_t series)
{
    struct cluster *cluster = context;
    const struct version_vector *vector = store_port_vector(cluster->service->port);
    uint64_t sum = 0;
    for (uint32_t i = 0; i < vector->count; i++) {
        sum += vector->entries[i].actor != series ? vector->entries[i].counter : 0;
    }
    if (sum != cluster->foreign.counters_sum) {
        cluster->foreign.counters_sum = sum;
        cluster->foreign.ordinal = store_port_ordinal(cluster->service->port);
    }
    return cluster->foreign.ordinal;
}

static uint64_t own_clock(void *context)
{
    const struct cluster *cluster = context;
    return store_clock(cluster->node->store);
}

// A slot that too few voters can store would block all later rounds, and be chosen long after its
// clients have given up.
static int find_refusal(void *context, struct reason *reason)
{
    struct cluster *cluster = context;
    struct store *store = cluster->node->store;
    struct series_status series;
    replica_series(cluster->replica, &series);
    bool skips = series.is_blocked ||
                 store_may_skip_refusal(store, cluster->service->now, &cluster->series.refusal_due);
    int refusal = skips ? 0 : store_refusal(store, reason);
    if (refusal != 0 || !series.lacks_space) {
        return refusal;
    }
    replica_series_why_not(cluster->replica, reason);
    return ERR_BUSY;
}

static uint64_t wall_clock_ms(void *context)
{
    const struct cluster *cluster = context;
    return retention_majority_time(cluster->retention);
}

static void *allowed_compress_state(void *context)
{
    const struct cluster *cluster = context;
    return cluster->node->compress ? cluster->service->compress_state : NULL;
}

static void wake_first_loop(void *context)
{
    const struct cluster *cluster = context;
    service_wake(cluster->service);
}

int cluster_make_leader(struct cluster *cluster)
{
    uint64_t cache_share = cluster->node->append_bytes_max / 2; // 1/32 of max_memory_mb
    struct leader_config config = {
        .env =
            {
                .context = cluster,
                .series = series_of,
                .propose = propose_slot,
                .read = read_rows,
                .ordinal = newest_ordinal,
                .clock = own_clock,
                .refusal = find_refusal,
                .slot_time_ms = wall_clock_ms,
                .compress_state = allowed_compress_state,
                .ask_for_turn = wake_first_loop,
                .foreign_ordinal = foreign_ordinal,
                .vector = log_vector,
                .removals_pending = removals_pending,
                .series_start = series_start,
                .probe_keys = probe_keys,
                .holes_serial = holes_serial,
                .timer_time_ms = timer_time_ms,
                .timer_removals_serial = timer_removals_serial,
                .has_timers = has_timers,
                .delay_start_ms = delay_start_ms,
                .doubts_clock = doubts_clock,
            },
        .seed = cluster->node->seed,
        .cache_bytes_max = cache_share < CACHE_BYTES_MAX ? cache_share : CACHE_BYTES_MAX,
        .lag_events_max = LAG_EVENTS_MAX,
        .request_bytes_max = REQUEST_BYTES_MAX,
    };
    return leader_new(&config, &cluster->leader);
}

void cluster_rows_read(struct cluster *cluster, struct read *read)
{
    leader_read(cluster->leader, read);
}
