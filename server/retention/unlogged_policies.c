// Looks after the changes of policies that this node follows although its log lacks their events:
// a member has told them, or their events were given up. A record keeps them for the next start.
// If the log passes such an id, the event will never come, so the node stores the change again.

#include "server/retention/enforcement.h"
#include "server/retention/retention_state.h"

enum { RETRY_MS = 1000 };

static void write_ended(struct event_writer *writer, int err)
{
    struct retention *retention = container_of(writer, struct retention, unlogged.writer);
    struct unlogged_policies *unlogged = &retention->unlogged;
    if (err) {
        unlogged->retry_at = instant_add(retention->service->now, duration_ms(RETRY_MS));
    } else {
        unlogged->saved_serial = unlogged->saving_serial;
    }
    service_wake(retention->service);
}

void unlogged_policies_init(struct retention *retention)
{
    retention->unlogged =
        (struct unlogged_policies){.writer.done = write_ended, .retry_at = retention->service->now};
}

void unlogged_policies_deinit(struct retention *retention)
{
    event_writer_deinit(&retention->unlogged.writer);
    buffer_deinit(&retention->unlogged.data);
}

bool retention_has_saved_policies(const struct retention *retention)
{
    return retention->unlogged.saved_serial == retention->unlogged.serial;
}

// Without memory, the next turn tries again.
static void save_record(struct retention *retention)
{
    struct unlogged_policies *unlogged = &retention->unlogged;
    struct policy_change change = {0};
    buffer_clear(&unlogged->data);
    while (policies_next_change(retention, &change)) {
        if (!change.is_logged && policy_encode_change(change.id, &change.policy, &unlogged->data)) {
            return;
        }
    }
    unlogged->saving_serial = unlogged->serial;
    const struct append_record record = {bytes_of_text(UNLOGGED_POLICIES_RECORD),
                                         buffer_bytes(&unlogged->data)};
    event_writer_submit_record(&unlogged->writer, retention->service, record);
}

bool retention_has_heard_members(const struct retention *retention)
{
    const struct replica *replica = retention->replica;
    for (uint32_t i = 0; i < replica_members_count(replica); i++) {
        struct replica_member member;
        replica_member_at(replica, i, &member);
        if (member.is_self || member.is_series || member.state == MEMBER_GONE) {
            continue;
        }
        if (!member.holds) {
            return false;
        }
        for (uint32_t j = 0; j < member.holds->count; j++) {
            const struct version_entry *held = &member.holds->entries[j];
            uint64_t counter = version_vector_get(retention->heard, held->actor);
            if (counter < held->counter && counter < replica_takes_up_to(replica, held->actor)) {
                return false;
            }
        }
    }
    return true;
}

// The new event would supersede later changes too, so the node must know those of its members.
static bool may_store_again(const struct retention *retention)
{
    struct reason ignored;
    return policies_are_known(retention) && retention_check_removal(retention, &ignored) == 0 &&
           !atomic_load(&retention->service->node->view.may_lack_tokens) &&
           retention_has_heard_members(retention) &&
           version_vector_covers(retention->heard, retention->unlogged.writer.last);
}

static void store_passed_change(struct retention *retention)
{
    struct unlogged_policies *unlogged = &retention->unlogged;
    struct policy_change change = {0};
    bool has_unlogged = false;
    while (policies_next_change(retention, &change)) {
        has_unlogged |= !change.is_logged;
        if (change.is_logged || !version_vector_covers(retention->heard, change.id)) {
            continue;
        }
        buffer_clear(&unlogged->data);
        if (policy_encode(&change.policy, &unlogged->data) == 0 &&
            event_writer_add(&unlogged->writer, RETENTION_NAMESPACE,
                             buffer_bytes(&unlogged->data)) == 0) {
            event_writer_submit(&unlogged->writer, retention->service);
        }
        return;
    }
    if (!has_unlogged) {
        unlogged->settled_serial = unlogged->serial;
    }
}

void unlogged_policies_turn(struct retention *retention)
{
    struct unlogged_policies *unlogged = &retention->unlogged;
    if (unlogged->settled_serial == unlogged->serial || unlogged->writer.is_writing ||
        retention->is_over || !instant_reached(unlogged->retry_at, retention->service->now)) {
        return;
    }
    if (!retention_has_saved_policies(retention)) {
        save_record(retention);
    } else if (may_store_again(retention)) {
        store_passed_change(retention);
    }
}
