// Takes back the changes of policies and subscriptions that lie after a seal. The other members
// never get these events, so this node would otherwise disagree with them until its next start.
//
// Such an event may have replaced an earlier one. So the policies and subscriptions are folded
// again from the log, without the changes after the seals. New events keep coming meanwhile, which
// is fine because the order of events does not matter to a fold.
//
// The same read gives the groups the deletions that they have forgotten, or the events for which
// they had no room, when they ask for them.

#include "proto/model/events/slice.h"
#include "server/cluster/cluster_state.h"
#include "server/durable/groups.h"
#include "server/retention/retention.h"

enum { REFOLD_READ_BYTES = 256 * KIB, RETRY_MS = 1000 };

static bool is_after_seal(const struct refold *refold, struct event_id id)
{
    uint64_t end = version_vector_get(&refold->ends, id.actor);
    return end != 0 && id.counter >= end;
}

// A checkpoint stays true after a seal, and the sweep may have dropped the earlier ones for it.
static bool is_change(struct bytes name, struct bytes data)
{
    const size_t prefix = sizeof SUBSCRIPTIONS_NAMESPACE - 1;
    struct subscription_event event;
    if (name.length <= prefix || memcmp(name.data, SUBSCRIPTIONS_NAMESPACE, prefix) != 0) {
        return bytes_equal(name, bytes_of_text(RETENTION_NAMESPACE));
    }
    return subscription_event_decode(data, &event) == 0 && event.kind != SUBSCRIPTION_CHECKPOINT;
}

static int fold_event(struct cluster *cluster, struct bytes name, struct event_id id,
                      struct bytes data, bool is_replayed)
{
    if (is_change(name, data)) {
        if (version_vector_raise(&cluster->refold.newest, id.actor, id.counter)) {
            return ERR_MEMORY;
        }
        if (is_after_seal(&cluster->refold, id)) {
            return 0;
        }
    }
    if (namespace_is_retry(name)) {
        groups_note_retry(cluster->groups, name);
    }
    int err = retention_take_event(cluster->retention, name, id, data);
    return err ? err : groups_fold_event(cluster->groups, name, id, data, is_replayed);
}

int cluster_fold_event(struct cluster *cluster, struct bytes name, struct event_id id,
                       struct bytes data)
{
    return fold_event(cluster, name, id, data, false);
}

int cluster_fold_unlogged_policy(struct cluster *cluster, struct event_id id,
                                 const struct policy *policy)
{
    if (is_after_seal(&cluster->refold, id)) {
        return ERR_LIMIT;
    }
    if (version_vector_raise(&cluster->refold.newest, id.actor, id.counter)) {
        return ERR_MEMORY;
    }
    return retention_take_unlogged_policy(cluster->retention, id, policy);
}

// A seal can rise, if two members retired the actor. Then the skipped events count after all.
void cluster_refold_note_seal(struct cluster *cluster, uint16_t actor, uint64_t seal)
{
    struct refold *refold = &cluster->refold;
    const struct event_id newest = {version_vector_get(&refold->newest, actor), actor};
    bool was_skipped = is_after_seal(refold, newest);
    if (version_vector_get(&refold->ends, actor) == seal + 1 ||
        version_vector_set(&refold->ends, actor, seal + 1)) {
        return;
    }
    if (was_skipped || newest.counter > seal) {
        retention_forget_policies_after(cluster->retention, actor, seal);
        refold->is_wanted = true;
        refold->next_at = cluster->service->now;
        service_wake(cluster->service);
    }
}

static int fold_block(struct cluster *cluster, const struct block *block)
{
    struct bytes rest = block_bytes(block);
    while (rest.length > 0) {
        struct slice slice;
        int err = slice_next(&rest, &slice);
        for (uint16_t i = 0; err == 0 && i < slice.count; i++) {
            struct event event;
            event_next_trusted(&slice.events, &event);
            const struct event_id id = {.counter = slice.first + i, .actor = slice.actor};
            if (!cluster->refold.reads_deletions ||
                groups_is_deletion(cluster->groups, event.name, event.data)) {
                err = fold_event(cluster, event.name, id, event.data,
                                 !cluster->refold.reads_deletions);
            }
        }
        if (err) {
            return err;
        }
    }
    return 0;
}

static void try_later(struct cluster *cluster)
{
    if (cluster->refold.reads_deletions) {
        groups_want_deletions(cluster->groups, true);
    } else {
        cluster->refold.is_wanted = true;
    }
    cluster->refold.next_at = instant_add(cluster->service->now, duration_ms(RETRY_MS));
}

void cluster_refold_read(struct cluster *cluster)
{
    struct refold *refold = &cluster->refold;
    struct read *read = &refold->read;
    int err = read->result;
    if (err == 0 && read->block) {
        err = fold_block(cluster, read->block);
    }
    block_unref(read->block);
    read->block = NULL;
    bool is_current = !refold->is_wanted && !cluster->is_over;
    if (err == 0 && is_current && !read->done) {
        service_read(cluster->service, read, READ_OF_REFOLD);
        return;
    }
    read_deinit(read);
    refold->is_reading = false;
    if (err) {
        try_later(cluster);
    } else if (is_current && refold->reads_deletions) {
        refold->next_at = instant_add(cluster->service->now, duration_ms(RETRY_MS));
    } else if (is_current) {
        retention_end_refold(cluster->retention);
        groups_end_refold(cluster->groups);
        refold->next_at = instant_add(cluster->service->now, duration_ms(RETRY_MS));
    }
}

struct instant cluster_refold_deadline(const struct cluster *cluster)
{
    const struct refold *refold = &cluster->refold;
    bool is_wanted = refold->is_wanted || groups_wants_refold(cluster->groups) ||
                     groups_wants_deletions(cluster->groups);
    bool can_begin = is_wanted && !refold->is_reading && !cluster->is_over;
    return can_begin ? refold->next_at : INSTANT_NEVER;
}

void cluster_refold_turn(struct cluster *cluster)
{
    struct refold *refold = &cluster->refold;
    if (!instant_reached(cluster_refold_deadline(cluster), cluster->service->now)) {
        return;
    }
    const struct filter_entry entries[] = {
        {.text = bytes_of_text(RETENTION_NAMESPACE), .is_exact = true},
        {.text = bytes_of_text(SUBSCRIPTIONS_NAMESPACE "*")},
    };
    struct read *read = &refold->read;
    struct reason reason;
    read_init(read, READ_CANONICAL);
    read->bytes_max = REFOLD_READ_BYTES;
    read->canonical.slices_only = true;
    refold->is_wanted |= groups_wants_refold(cluster->groups);
    refold->reads_deletions = !refold->is_wanted;
    if (filter_new(entries, sizeof entries / sizeof *entries, &read->filter, &reason) ||
        version_vector_copy(&read->upper, store_port_vector(cluster->service->port)) ||
        (refold->is_wanted && groups_begin_refold(cluster->groups))) {
        read_deinit(read);
        try_later(cluster);
        return;
    }
    refold->is_wanted = false;
    groups_want_deletions(cluster->groups, false);
    refold->is_reading = true;
    service_read(cluster->service, read, READ_OF_REFOLD);
}

void cluster_refold_deinit(struct cluster *cluster)
{
    if (cluster->refold.is_reading) {
        read_deinit(&cluster->refold.read);
    }
    version_vector_deinit(&cluster->refold.newest);
    version_vector_deinit(&cluster->refold.ends);
}
