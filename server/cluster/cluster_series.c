// The driver's part of the series: it writes the votes of the replica, checks slots that other
// nodes send, and tells the replica about the state of the log.

#include "server/cluster/cluster_series.h"

#include <assert.h>

#include "server/cluster/cluster_state.h"
#include "server/cluster/timer_watch.h"
#include "server/numbered/leader.h"

enum {
    LOG_CHECK_MS = 250,
    WANT_MS = 100,
    ROUNDS_PER_TURN_MAX = 4, // a sole voter ends a round without a slot at once
    // A link with so many bytes of slots waiting gets no further slot. Voting tolerates lost
    // messages, and the voter catches up by pulling.
    SLOTS_QUEUED_BYTES_MAX = 2 * 1024 * 1024,
};

void cluster_series(const struct cluster *cluster, struct series_status *status_out)
{
    if (cluster->is_over) {
        *status_out = (struct series_status){.phase = SERIES_LEADERLESS};
        return;
    }
    replica_series(cluster->replica, status_out);
}

void cluster_series_why_not(const struct cluster *cluster, struct reason *why_out)
{
    if (cluster->is_over) {
        const char *failure = cluster->failure.text;
        reason_set(why_out, 0, "%s", failure[0] != '\0' ? failure : TEXT_NODE_STOPPING);
        return;
    }
    replica_series_why_not(cluster->replica, why_out);
}

void cluster_want_series(struct cluster *cluster)
{
    struct instant now = cluster->service->now;
    if (instant_reached(cluster->series.want_at, now)) {
        cluster->series.want_at = instant_add(now, duration_ms(WANT_MS));
        cluster_tell_surely(cluster, &(struct replica_event){.kind = REPLICA_WANT_SERIES});
    }
}

void cluster_run_leader(struct cluster *cluster)
{
    struct series_driver *series = &cluster->series;
    if (timer_watch_turn(cluster->timer_watch) && !log_has_backlog(&series->log)) {
        cluster_want_series(cluster);
    }
    for (int i = 0; i < ROUNDS_PER_TURN_MAX; i++) {
        leader_turn(cluster->leader);
        if (!series->has_proposal) {
            return;
        }
        struct replica_event event = {.kind = REPLICA_PROPOSE, .slot = series->proposal};
        series->has_proposal = false;
        cluster_tell_surely(cluster, &event);
        block_unref(event.slot);
    }
    service_wake(cluster->service);
}

// --- Votes -------------------------------------------------------------------------------------

void cluster_write_vote(struct cluster *cluster, const struct replica_vote *vote)
{
    struct series_driver *series = &cluster->series;
    assert(!series->is_written);
    if (cluster_update_series_causes(cluster) ||
        version_vector_copy(&series->vote_causes, &series->causes)) {
        series->append = (struct append){.result = ERR_MEMORY};
        series->is_written = true;
        service_wake(cluster->service);
        return;
    }
    series->record = (struct append_record){
        .key = bytes_of_text(VOTE_RECORD_KEY),
        .value = vote->record,
    };
    series->append = (struct append){
        .kind = APPEND_VOTE,
        .bytes = vote->chunks,
        .causes = &series->vote_causes,
        .records = &series->record,
        .records_count = vote->record.length > 0 ? 1 : 0,
        .needs_space = vote->needs_space,
        .has_ttl = !vote->lacks_ttl,
    };
    service_append(cluster->service, &series->append, APPEND_OF_VOTE);
}

void cluster_vote_appended(struct cluster *cluster)
{
    cluster->series.is_written = true;
}

void cluster_send_voting(struct peer *peer, const struct peer_message *message)
{
    if (message->voting.slot.length == 0 || peer->slots_bytes < SLOTS_QUEUED_BYTES_MAX) {
        peer_send(peer, message);
    }
}

// --- The log -----------------------------------------------------------------------------------

// Whether this actor has a damaged chunk, or with `or_higher` any higher one.
static bool has_damage(struct store *store, uint16_t actor, bool or_higher)
{
    struct damaged_chunk damage;
    return store_next_damage(store, (struct damaged_chunk){.actor = actor}, &damage) &&
           (or_higher || damage.actor == actor);
}

struct replica_log_state cluster_log_state(struct cluster *cluster, uint16_t actor)
{
    struct store *store = cluster->node->store;
    struct replica_log_state log = {
        .is_full = store_refusal(store, NULL) != 0,
        // Rows may be missing while any series is damaged, also a sealed one.
        .lacks_rows = store_lacks_index(store) || has_damage(store, SERIES_ACTOR_MIN, true),
        .is_slow = store_is_disk_slow(store),
        .is_series_damaged = has_damage(store, actor, false),
        .is_stopping = cluster->series.log.is_stopping,
    };
    backlog_watch_fill_log_state(&cluster->backlog_watch, &log);
    return log;
}

void cluster_tell_log_state(struct cluster *cluster, struct replica_log_state log)
{
    cluster->series.log = log;
    cluster_tell_surely(cluster, &(struct replica_event){.kind = REPLICA_LOG_STATE, .log = log});
}

void cluster_check_series(struct cluster *cluster)
{
    struct series_driver *series = &cluster->series;
    struct replica_log_state log = series->log;
    backlog_watch_fill_log_state(&cluster->backlog_watch, &log);
    if (log.to_send != series->log.to_send || log.to_fetch != series->log.to_fetch ||
        log.is_far_behind != series->log.is_far_behind) {
        cluster_tell_log_state(cluster, log);
    }
    if (!instant_reached(series->check_at, cluster->service->now)) {
        return;
    }
    struct series_status status;
    cluster_series(cluster, &status);
    series->check_at = instant_add(cluster->service->now, duration_ms(LOG_CHECK_MS));
    log = cluster_log_state(cluster, status.actor);
    if (status.actor == 0 && log.is_full == series->log.is_full &&
        log.is_slow == series->log.is_slow && log.lacks_rows == series->log.lacks_rows) {
        return; // without a series only changes matter, for the node's fitness
    }
    series->is_log_worse =
        leader_has_judged(cluster->leader) &&
        ((log.is_full && !series->log.is_full) || (log.is_slow && !series->log.is_slow) ||
         (log.lacks_rows && !series->log.lacks_rows));
    if (!series->is_log_worse) {
        cluster_tell_log_state(cluster, log);
    }
}

void cluster_tell_vote(struct cluster *cluster)
{
    struct series_driver *series = &cluster->series;
    if (series->is_written && !cluster->are_ends_stale) {
        series->is_written = false;
        struct replica_event event = {.kind = REPLICA_VOTED, .result = series->append.result};
        cluster_tell_surely(cluster, &event);
    }
}
