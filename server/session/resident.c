#include "server/session/resident.h"

#include <assert.h>

#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

void service_set_resident(struct service *service, struct resident *resident)
{
    assert(!service->resident);
    service->resident = resident;
}

struct resident *service_resident(const struct service *service)
{
    return service->resident;
}

void session_set_resident(struct session *session, void *owner)
{
    assert(session->service->resident);
    session->is_resident = true;
    session->owner = owner;
    session->place = NULL;
    list_remove(&session->ready_link);
    session_mark_ready(session);
}

int session_open_resident(struct service *service, void *owner, struct session **session_out)
{
    int err = session_open(service, owner, session_out);
    if (err == 0) {
        session_set_inside(*session_out);
        session_set_resident(*session_out, owner);
    }
    return err;
}

void *service_take_resident_ready(struct service *service)
{
    struct list_node *link = list_first(&service->ready_resident);
    if (!link) {
        return NULL;
    }
    list_remove(link);
    return container_of(link, struct session, ready_link)->owner;
}

static void wake_loops(struct node *node)
{
    for (uint32_t i = 0; i < node->services_max; i++) {
        if (node->services[i]) {
            service_wake(node->services[i]);
        }
    }
}

void node_stop_residents(struct node *node)
{
    atomic_store(&node->stops_residents, true);
    wake_loops(node);
}

void service_alert_residents(struct service *service)
{
    atomic_fetch_add(&service->node->resident_alerts, 1);
    wake_loops(service->node);
}

void service_turn_resident(struct service *service)
{
    struct resident *resident = service->resident;
    const unsigned alerts_count = atomic_load(&service->node->resident_alerts);
    if (resident && resident->alerts_count != alerts_count) {
        resident->alerts_count = alerts_count;
        resident->take_alert(resident);
    }
    if (resident && !resident->has_stopped && atomic_load(&service->node->stops_residents)) {
        resident->has_stopped = true;
        resident->wind_down(resident);
    }
    if (resident && resident->has_inherited_more) {
        resident->has_inherited_more = false;
        resident->inherit(resident);
    }
    if (list_is_empty(&service->ready_resident)) {
        return;
    }
    resident->turn(resident);
    if (!list_is_empty(&service->ready_resident)) {
        service_wake(service);
    }
}
