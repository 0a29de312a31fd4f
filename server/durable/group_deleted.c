// A deletion voids the earlier creations of its name, also those that arrive after it. The log
// keeps the last deletion of every name, but the table keeps only the recent ones. If an event
// arrives that is older than a forgotten deletion, the deletions are read from the log again.

#include <stdlib.h>

#include "server/durable/groups_state.h"

bool groups_has_room(const struct groups *groups, const struct durable *durable)
{
    bool is_counted = durable && durable->deletion_serial == 0 && !durable->is_only_replayed;
    uint32_t count = groups->durables_count - groups->deleted.count - groups->only_replayed_count;
    return is_counted || count < SUBSCRIPTIONS_MAX;
}

// The table then holds today's subscriptions, and those of the replayed moment.
bool groups_has_room_to_replay(const struct groups *groups)
{
    return groups->durables_count - groups->deleted.count < 2 * SUBSCRIPTIONS_MAX;
}

void durable_note_deletion(struct durable *durable)
{
    struct deleted_names *deleted = &durable->groups->deleted;
    bool is_deleted = !event_id_is_none(subscription_fold_only_deletion(durable->fold));
    durable->groups->only_replayed_count -= durable->is_only_replayed;
    durable->is_only_replayed = false;
    if (is_deleted && durable->deletion_serial == 0) {
        durable->deletion_serial = ++deleted->serial;
        deleted->count++;
    } else if (!is_deleted && durable->deletion_serial != 0) {
        durable->deletion_serial = 0;
        deleted->count--;
    }
}

void durable_note_event(struct durable *durable, const struct subscription_event *event)
{
    struct deleted_names *deleted = &durable->groups->deleted;
    durable_note_deletion(durable);
    bool is_checkpoint = event->kind == SUBSCRIPTION_CHECKPOINT;
    bool exists = !event_id_is_none(subscription_fold_generation(durable->fold));
    if (event->kind == SUBSCRIPTION_DELETED || durable->deletion_serial != 0 ||
        (is_checkpoint && exists)) {
        return;
    }
    struct event_id generation = is_checkpoint ? event->generation : event->id;
    deleted->are_wanted |= event_id_compare(generation, deleted->newest_forgotten) < 0;
}

// --- Forgetting --------------------------------------------------------------------------------

void durable_free(struct durable *durable)
{
    assert(!durable->hosting);
    durable_drop_prefix(durable);
    reply_guard_withdraw(&durable->guarded);
    list_remove(&durable->metrics.link);
    subscription_fold_free(durable->fold);
    subscription_fold_free(durable->next_fold);
    kept_notice_deinit(&durable->gone);
    lag_segments_deinit(&durable->lag_segments);
    follower_deinit(&durable->follower);
    free(durable);
}

// A refold may still take the deletion back, or replay a creation that it voids.
static bool is_needed_by_refold(const struct durable *durable)
{
    if (!durable->next_fold) {
        return false;
    }
    struct event_id deletion = subscription_fold_only_deletion(durable->fold);
    return event_id_compare(deletion, subscription_fold_only_deletion(durable->next_fold)) != 0 ||
           event_id_compare(deletion, durable->groups->refold.replayed) > 0;
}

static bool may_forget(const struct durable *durable)
{
    const struct groups *groups = durable->groups;
    return durable->deletion_serial != 0 &&
           groups->deleted.serial - durable->deletion_serial >= DELETED_NAMES_KEPT &&
           !is_needed_by_refold(durable) && durable != groups->survey.current &&
           !durable->follower.is_writing;
}

static void forget_durable(struct durable *durable)
{
    struct deleted_names *deleted = &durable->groups->deleted;
    struct event_id deletion = subscription_fold_only_deletion(durable->fold);
    if (event_id_compare(deletion, deleted->newest_forgotten) > 0) {
        deleted->newest_forgotten = deletion;
    }
    deleted->count--;
    durable_free(durable);
}

void groups_forget_deleted(struct groups *groups)
{
    struct deleted_names *deleted = &groups->deleted;
    if (deleted->serial - deleted->pass_serial < DELETED_NAMES_KEPT) {
        return;
    }
    deleted->pass_serial = deleted->serial;
    uint32_t kept_by_key = 0;
    for (uint32_t i = 0; i < groups->durables_count; i++) {
        if (!may_forget(groups->by_key[i])) {
            groups->by_key[kept_by_key++] = groups->by_key[i];
        }
    }
    uint32_t kept = 0;
    for (uint32_t i = 0; i < groups->durables_count; i++) {
        if (may_forget(groups->durables[i])) {
            forget_durable(groups->durables[i]);
        } else {
            groups->durables[kept++] = groups->durables[i];
        }
    }
    assert(kept == kept_by_key);
    groups->durables_count = kept;
}

// --- Reading them again ------------------------------------------------------------------------

bool groups_wants_deletions(const struct groups *groups)
{
    return groups->deleted.are_wanted;
}

void groups_want_deletions(struct groups *groups, bool are_wanted)
{
    groups->deleted.are_wanted = are_wanted;
}
