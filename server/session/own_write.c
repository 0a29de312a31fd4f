// The session takes no request while it waits, so its requests keep their order.

#include "server/session/own_write.h"

#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

static void wait_ended(struct waiter *waiter, int result)
{
    struct own_write *write = container_of(waiter, struct own_write, waiter);
    write->missed = result != 0 ? write->awaited : write->missed;
    write->awaited = (struct event_id){0};
}

void own_write_set(struct session *session, const struct last_id *last_id)
{
    struct own_write *write = &session->own_write;
    if (!waiter_is_waiting(&write->waiter) &&
        missing_causes_lack_last_id(session->service, last_id) &&
        event_id_compare(last_id->id, write->missed) != 0) {
        write->awaited = last_id->id;
    }
}

static bool begin_wait(struct session *session)
{
    struct service *service = session->service;
    struct own_write *write = &session->own_write;
    const struct event_id id = write->awaited;
    if (service->is_shutting_down || version_vector_covers(store_port_shown(service->port), id)) {
        return false;
    }
    write->waiter.resolve = wait_ended;
    write->waiter.deadline = missing_causes_await_read(service, id);
    version_vector_clear(&write->waiter.need);
    return !instant_reached(write->waiter.deadline, service->now) &&
           version_vector_set(&write->waiter.need, id.actor, id.counter) == 0 &&
           waiter_begin(&write->waiter) == 0;
}

bool own_write_is_awaited(struct session *session)
{
    struct own_write *write = &session->own_write;
    if (event_id_is_none(write->awaited)) {
        return false;
    }
    if (!waiter_is_waiting(&write->waiter) && !begin_wait(session)) {
        write->awaited = (struct event_id){0};
        return false;
    }
    session->is_saturated = true;
    return true;
}
