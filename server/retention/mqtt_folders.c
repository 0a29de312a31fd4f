// Each folder has a built-in policy with `last` 1 (keeper.c). It is not an event, so nobody lists
// or changes it. Its removals have exact names, which no reader of ordinary names is told of.
//
// Only the writer of a namespace's newest event removes the older ones. The removal then follows
// that event in its strand: no node gets the removal first, and no seal can cut off the event
// alone.

#include "server/retention/mqtt_folders.h"

#include "server/retention/behind_seals.h"
#include "server/retention/retention_state.h"

bool mqtt_folders_is_other_node(const struct replica_member *member)
{
    return !member->is_self && !member->is_series && member->state != MEMBER_GONE;
}

bool mqtt_folders_may_trim(const struct retention *retention, struct event_id newest)
{
    if (newest.actor == node_actor(retention->service->node)) {
        return true;
    }
    for (uint32_t i = 0; i < replica_members_count(retention->replica); i++) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        if (member.actor == newest.actor) {
            return !mqtt_folders_is_other_node(&member);
        }
    }
    return true;
}

int mqtt_folders_add_older(struct version_vector *vector, const struct version_vector *held,
                           struct event_id id)
{
    int err = 0;
    for (uint32_t i = 0; err == 0 && i < held->count; i++) {
        const struct version_entry *entry = &held->entries[i];
        uint64_t last = id.counter - (entry->actor > id.actor);
        err = version_vector_raise(vector, entry->actor,
                                   last < entry->counter ? last : entry->counter);
    }
    return err;
}

// Whether every member holds the event, and no event with a lower id can still arrive from them.
static bool has_met_members(const struct retention *retention, struct event_id id)
{
    for (uint32_t i = 0; i < replica_members_count(retention->replica); i++) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        if (!mqtt_folders_is_other_node(&member)) {
            continue;
        }
        if (!member.holds || !version_vector_covers(member.holds, id)) {
            return false;
        }
        uint64_t heard = version_vector_get(retention->heard, member.actor);
        if (heard < id.counter && heard < version_vector_get(member.holds, member.actor)) {
            return false;
        }
    }
    return true;
}

// A member may hold older values of a retired writer, and has yet to store them again.
static int expire_after_seals(const struct retention *retention, struct filter_entry names,
                              struct event_id newest, struct event_writer *writer)
{
    struct removal removal = {.names = names, .is_behind_seals = true};
    int err = behind_seals_add(&removal, retention, 0, 1, newest.counter);
    if (err == 0 && position_spans_count(&removal.position) > 0) {
        err = event_writer_add_removal(writer, &removal);
    }
    removal_deinit(&removal);
    return err;
}

// The event that clears a retained value waits for the members, because one that is away may bring
// an older value. The records of one namespace have one writer, so they need not wait.
int mqtt_folders_expire(const struct retention *retention, const struct removal *expired,
                        struct event_writer *writer)
{
    struct removal removal = {.names = expired->names, .details = details_incomplete()};
    struct version_vector *position = &removal.position.vector;
    struct version_vector held = {0};
    struct event_id newest = {0};
    int err = removal_raise_bound(expired, position);
    for (uint32_t i = 0; i < position->count; i++) {
        const struct event_id id = {position->entries[i].counter, position->entries[i].actor};
        newest = event_id_compare(id, newest) > 0 ? id : newest;
    }
    if (err == 0 &&
        (namespace_is_session(removal.names.text) || has_met_members(retention, newest))) {
        bool has_failed = version_vector_copy(&held, retention->heard) ||
                          retention_cut_at_seals(retention, &held) ||
                          mqtt_folders_add_older(position, &held, newest);
        err = has_failed ? ERR_MEMORY : event_writer_add_removal(writer, &removal);
        if (err == 0 && namespace_is_retained(removal.names.text)) {
            err = expire_after_seals(retention, removal.names, newest, writer);
        }
    }
    version_vector_deinit(&held);
    removal_deinit(&removal);
    return err;
}
