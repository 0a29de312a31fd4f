// Lets the sweep drop the superseded events of durable subscriptions (sweep_checkpoints.c), the
// records of timers that have ended (sweep_timers.c), and MQTT's last removals (sweep_mqtt.c).
//
// A reset or deletion counts only if it lies before its actor's seal, and not on a forked branch.
// Both are certain once every member holds it and none has found a fork. So the store is told which
// events all members have held for some seconds.
//
// A log may have holes only after its first removal, and the rest of the node relies on that. If
// a log without removals gets a timer, or events of subscriptions pile up in it, the node therefore
// stores a removal that takes nothing.

#include "proto/model/cluster/format.h"
#include "proto/model/subscriptions/subscription_event.h"
#include "server/retention/retention_state.h"
#include "storage/mqtt_use.h"

enum {
    EVENTS_BEFORE_SWEEP = 1024,
    LOOK_MS = 250,
    CONFIRM_MS = 3000, // members notice a fork or hear of a seal sooner
    RETRY_MS = 10000,
};

static void removal_written(struct event_writer *writer, int err)
{
    struct retention *retention = container_of(writer, struct retention, superseded.writer);
    retention->superseded.next_write = instant_add(retention->service->now, duration_ms(RETRY_MS));
}

void superseded_init(struct retention *retention)
{
    retention->superseded = (struct superseded){.writer.done = removal_written};
}

void superseded_deinit(struct retention *retention)
{
    event_writer_deinit(&retention->superseded.writer);
    version_vector_deinit(&retention->superseded.candidate);
}

// Without memory, the next look tries again.
static void start_sweep_if_due(struct retention *retention)
{
    struct superseded *superseded = &retention->superseded;
    struct service *service = retention->service;
    bool is_wanted =
        superseded->events_count >= EVENTS_BEFORE_SWEEP || store_has_timers(service->node->store);
    if (!is_wanted || superseded->writer.is_writing ||
        !instant_reached(superseded->next_write, service->now) ||
        store_has_removals(service->node->store)) {
        return;
    }
    // No subscription can have this name.
    const struct removal nothing = {
        .names = {.text = bytes_of_text(PARKED_NAMESPACE "none/none"), .is_exact = true}};
    if (event_writer_add_removal(&superseded->writer, &nothing) == 0) {
        event_writer_submit(&superseded->writer, service);
    }
}

static void lower_to(struct version_vector *vector, const struct version_vector *bound)
{
    for (uint32_t i = vector->count; i-- > 0;) {
        struct version_entry entry = vector->entries[i];
        uint64_t most = version_vector_get(bound, entry.actor);
        if (most < entry.counter) {
            int err = version_vector_set(vector, entry.actor, most);
            assert(err == 0); // the entry exists
        }
    }
}

// Lowers `held` to the events that the other members hold too. Returns how many members those are,
// or -1 if one of them is not linked or has other events under the same ids.
static int lower_to_members(const struct retention *retention, struct version_vector *held)
{
    int others = 0;
    for (uint32_t i = 0; i < replica_members_count(retention->replica); i++) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        if (member.is_self || member.is_series || member.state == MEMBER_GONE) {
            continue;
        }
        if (!member.holds || member.verified == VERIFIED_DIVERGED) {
            return -1;
        }
        lower_to(held, member.holds);
        others++;
    }
    return others;
}

// Without memory, the store is told later.
static void tell_held_by_all(struct retention *retention, struct version_vector *held)
{
    struct superseded *superseded = &retention->superseded;
    struct service *service = retention->service;
    int others = version_vector_copy(held, store_port_served(service->port))
                     ? -1
                     : lower_to_members(retention, held);
    if (others < 0) {
        version_vector_clear(&superseded->candidate);
        return;
    }
    store_port_cut_at_seals(service->port, held);
    if (others == 0) {
        (void)!store_set_held_by_all(service->node->store, held);
        return;
    }
    lower_to(&superseded->candidate, held);
    if (!instant_reached(superseded->confirmed_at, service->now)) {
        return;
    }
    (void)!store_set_held_by_all(service->node->store, &superseded->candidate);
    (void)!version_vector_copy(&superseded->candidate, held);
    superseded->confirmed_at = service_timeout_at(service, CONFIRM_MS);
}

void superseded_turn(struct retention *retention)
{
    struct superseded *superseded = &retention->superseded;
    struct service *service = retention->service;
    struct version_vector held = {0};
    struct reason ignored;
    struct store *store = service->node->store;
    if ((superseded->events_count == 0 && !store_has_timers(store) && !store_has_mqtt(store)) ||
        !instant_reached(superseded->next_look, service->now)) {
        return;
    }
    superseded->next_look = instant_add(service->now, duration_ms(LOOK_MS));
    if (retention_check_removal(retention, &ignored)) {
        version_vector_clear(&superseded->candidate);
        return;
    }
    start_sweep_if_due(retention);
    tell_held_by_all(retention, &held);
    version_vector_deinit(&held);
}
