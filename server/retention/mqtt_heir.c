// The heir is the member with the lowest actor. It acts only while no member is missing, because
// the clients have probably moved to other nodes, and their records there cancel the wills. Each
// heir looks at all retired actors, so nothing is handed over when the heir is retired itself.

#include "server/retention/mqtt_heir.h"

#include <sys/param.h>

#include "server/retention/retention_state.h"
#include "server/session/resident.h"
#include "storage/mqtt_use.h"

enum { LOOK_MS = 500 }; // the looks use turns that happen anyway

static bool may_inherit(const struct retention *retention)
{
    const struct node *node = retention->service->node;
    for (uint32_t i = 0; i < replica_members_count(retention->replica); i++) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        if (!member.is_self && !member.is_series && member.state == MEMBER_ACTIVE &&
            (member.actor < node_actor(node) || member.is_missing)) {
            return false;
        }
    }
    return atomic_load(&node->view.may_produce) && !atomic_load(&node->view.may_lack_events);
}

// A restored log also has the strands of nodes that were never members of its new cluster.
static bool has_left(const struct retention *retention, uint16_t actor)
{
    for (uint32_t i = 0; i < replica_members_count(retention->replica); i++) {
        struct replica_member member;
        replica_member_at(retention->replica, i, &member);
        if (member.actor == actor) {
            return member.state == MEMBER_GONE;
        }
    }
    return true;
}

// ERR_MEMORY.
static int find_inherited(const struct retention *retention, struct version_vector *out)
{
    const struct service *service = retention->service;
    const struct version_vector *served = store_port_served(service->port);
    for (uint32_t i = 0; i < served->count; i++) {
        const uint16_t actor = served->entries[i].actor;
        const uint64_t heard = version_vector_get(retention->heard, actor);
        if (actor < SERIES_ACTOR_MIN && actor != node_actor(service->node) &&
            has_left(retention, actor) &&
            version_vector_raise(out, actor, MIN(served->entries[i].counter, heard))) {
            return ERR_MEMORY;
        }
    }
    return 0;
}

void mqtt_heir_turn(struct retention *retention)
{
    struct service *service = retention->service;
    if (!service->resident || retention->is_over || !store_has_mqtt(service->node->store) ||
        !instant_reached(retention->next_heir_look, service->now)) {
        return;
    }
    retention->next_heir_look = instant_add(service->now, duration_ms(LOOK_MS));
    __attribute__((cleanup(version_vector_deinit))) struct version_vector inherited = {0};
    struct resident *resident = service->resident;
    if (may_inherit(retention) && find_inherited(retention, &inherited)) {
        return; // the next look tries again
    }
    const bool has_more = !version_vector_includes(&resident->inherited, &inherited);
    if (version_vector_copy(&resident->inherited, &inherited) == 0 && has_more) {
        resident->has_inherited_more = true;
        service_wake(service);
    }
}
