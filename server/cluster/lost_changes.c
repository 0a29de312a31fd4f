// The store has a second copy of each change, and folds go on using it after `cluster lost`. But
// backups and members that never had the chunk lack the copy. So a node stores a lost change again
// if that change still decides. The new event supersedes it, which also ends the search. Several
// nodes may do this at once, and then store the same state.

#include "server/cluster/lost_changes.h"

#include "proto/model/events/event.h"
#include "server/cluster/cluster_state.h"
#include "server/durable/progress.h"
#include "server/retention/retention.h"

enum { RETRY_MS = 5000, EVENTS_BYTES_ENOUGH = 16 * KIB };

// Retention stores a policy again by itself, because members also learn policies without the log.
static int fold_lost_change(void *context, struct bytes space, struct event_id id,
                            struct bytes data)
{
    struct cluster *cluster = context;
    struct policy policy;
    cluster->lost_changes.count++;
    if (bytes_equal(space, bytes_of_text(ACCESS_NAMESPACE))) {
        return cluster_access_take_event(&cluster->access, space, id, data);
    }
    if (namespace_is_subscription(space)) {
        return cluster_fold_event(cluster, space, id, data);
    }
    int err = policy_next(&data, &policy);
    if (err == 0) {
        err = cluster_fold_unlogged_policy(cluster, id, &policy);
    }
    return err == ERR_MEMORY ? err : 0;
}

static int add_change(struct lost_changes *lost, struct bytes space, struct bytes data)
{
    if (lost->count == CHUNK_EVENTS_MAX || lost->events.length >= EVENTS_BYTES_ENOUGH) {
        return 0; // the next search finds it again
    }
    int err = event_append_plain(&lost->events, space, data);
    lost->count += err == 0;
    return err;
}

// A subscription that exists is reset to the cursor up to which it has finished all events.
static int add_subscription(struct cluster *cluster, struct bytes space, struct bytes name)
{
    struct subscription_event event = {.kind = SUBSCRIPTION_DELETED};
    struct progress progress;
    struct buffer start = {0};
    struct buffer data = {0};
    int err = groups_live_progress(cluster->groups, name, &progress);
    if (err == 0) {
        err = version_vector_encode(&progress.done.vector, &start);
        position_deinit(&progress.done);
        event.kind = SUBSCRIPTION_RESET;
        event.definition = progress.definition;
        event.origin = progress.origin;
        event.start = buffer_bytes(&start);
    }
    if (err == 0 || err == ERR_NOT_FOUND) {
        err = subscription_event_encode(&event, &data);
    }
    if (err == 0) {
        err = add_change(&cluster->lost_changes, space, buffer_bytes(&data));
    }
    buffer_deinit(&start);
    buffer_deinit(&data);
    return err;
}

static int add_tuning(struct cluster *cluster, struct bytes space, struct tuning tuning)
{
    if (tuning.given == 0) {
        return 0;
    }
    const struct subscription_event event = {.kind = SUBSCRIPTION_TUNED, .tuning = tuning};
    struct buffer data = {0};
    int err = subscription_event_encode(&event, &data);
    if (err == 0) {
        err = add_change(&cluster->lost_changes, space, buffer_bytes(&data));
    }
    buffer_deinit(&data);
    return err;
}

static int add_if_deciding(void *context, struct bytes space, struct event_id id, struct bytes data)
{
    struct cluster *cluster = context;
    struct access_event event;
    if (namespace_is_subscription(space)) {
        const size_t prefix = sizeof SUBSCRIPTIONS_NAMESPACE - 1;
        const struct bytes name = bytes_of(space.data + prefix, space.length - prefix);
        return groups_is_decided_by(cluster->groups, name, id)
                   ? add_subscription(cluster, space, name)
                   : add_tuning(cluster, space, groups_tuned_by(cluster->groups, name, id));
    }
    bool is_deciding =
        bytes_equal(space, bytes_of_text(ACCESS_NAMESPACE)) &&
        access_event_decode(data, &event) == 0 &&
        event_id_compare(access_fold_latest(&cluster->access.fold, &event.about), id) == 0;
    return is_deciding ? add_change(&cluster->lost_changes, space, data) : 0;
}

// The new events would supersede later changes too, so the node must know those of its members.
static bool may_store(const struct cluster *cluster)
{
    const struct cluster_view *view = &cluster->node->view;
    return atomic_load(&view->may_produce) && !atomic_load(&view->may_lack_tokens) &&
           !cluster->access.is_closed && groups_are_folded(cluster->groups) &&
           retention_has_heard_members(cluster->retention) &&
           version_vector_covers(&cluster->scan.seen, cluster->lost_changes.last);
}

static void try_later(struct cluster *cluster, int err)
{
    cluster->lost_changes.retry_at = instant_add(cluster->service->now, duration_ms(RETRY_MS));
    service_log(cluster->service, LOG_WARNING,
                "cannot restore the changes of tokens, policies and subscriptions in a lost range "
                "(%s): trying again",
                err_text(err < 0 ? err : ERR_UNKNOWN));
}

static void store_changes(struct cluster *cluster)
{
    struct lost_changes *lost = &cluster->lost_changes;
    buffer_clear(&lost->events);
    lost->count = 0;
    int err = store_lost_changes(cluster->node->store, add_if_deciding, cluster);
    if (err) {
        try_later(cluster, err);
    } else if (lost->count == 0) {
        lost->stage = LOST_CHANGES_DONE;
    } else {
        lost->is_writing = true;
        service_append_events(cluster->service, &lost->append, &lost->run,
                              buffer_bytes(&lost->events), lost->count, APPEND_OF_LOST_CHANGES);
    }
}

void lost_changes_turn(struct cluster *cluster, bool has_all_news)
{
    struct lost_changes *lost = &cluster->lost_changes;
    if (lost->stage == LOST_CHANGES_DONE || lost->is_writing || cluster->is_over ||
        !instant_reached(lost->retry_at, cluster->service->now)) {
        return;
    }
    if (lost->stage == LOST_CHANGES_TO_FOLD) { // the chunk may have been damaged before the scan
        lost->count = 0;
        int err = store_lost_changes(cluster->node->store, fold_lost_change, cluster);
        if (err) {
            try_later(cluster, err);
            return;
        }
        lost->stage = lost->count > 0 ? LOST_CHANGES_TO_STORE : LOST_CHANGES_DONE;
    }
    if (lost->stage == LOST_CHANGES_TO_STORE && has_all_news && may_store(cluster)) {
        store_changes(cluster);
    }
}

void lost_changes_appended(struct cluster *cluster)
{
    struct lost_changes *lost = &cluster->lost_changes;
    lost->is_writing = false;
    if (lost->append.result != 0) {
        try_later(cluster, lost->append.result);
        return;
    }
    lost->last = (struct event_id){.counter = lost->append.first + lost->count - 1,
                                   .actor = lost->append.actor};
    service_log(cluster->service, LOG_INFO,
                "stored %u changes of tokens or subscriptions again, because their events were "
                "given up",
                lost->count);
}
