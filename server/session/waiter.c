// All that wait in a service are in one list, which is walked when the node's vector has grown. A
// session may have only few of them (it counts as saturated beyond), so the walk is short; the
// deadlines are timers.

#include "server/session/waiter.h"

#include <assert.h>

#include "proto/base/planted.h"
#include "server/session/node.h"
#include "server/session/service_state.h"
#include "server/session/session.h"

void waiter_init(struct waiter *waiter, struct session *session)
{
    *waiter = (struct waiter){.session = session};
    waiter->timer.expired = waiter_expired;
    list_init(&waiter->link);
}

void waiter_deinit(struct waiter *waiter)
{
    waiter_stop(waiter);
    version_vector_deinit(&waiter->need);
}

int waiter_take_after(struct waiter *waiter, const struct request_after *after)
{
    const struct service *service = waiter->session->service;
    uint32_t timeout_ms =
        after->timeout_ms != 0 ? after->timeout_ms : service->node->after_timeout_ms;
    waiter->deadline = instant_add(service->now, duration_ms(timeout_ms));
    if (after->cursor.length == 0) {
        return 0;
    }
    struct bytes rest = after->cursor;
    int err = version_vector_decode(&rest, &waiter->need);
    return err == 0 && rest.length > 0 ? ERR_INVALID : err;
}

bool waiter_is_covered(const struct waiter *waiter)
{
    const struct service *service = waiter->session->service;
    if (waiter->needs_report && service->awaits_report) {
        return false;
    }
    if (waiter->need.count == 0 || IS_PLANTED(PLANTED_AFTER_IGNORED)) {
        return true;
    }
    if (!waiter->needs_removals) {
        return version_vector_includes(store_port_shown(service->port), &waiter->need);
    }
    return version_vector_includes(store_port_vector(service->port), &waiter->need) &&
           !store_port_reaches_branch(service->port, &waiter->need);
}

int waiter_begin(struct waiter *waiter)
{
    assert(waiter->resolve);
    struct service *service = waiter->session->service;
    int err = timer_set(&service->timers, &waiter->timer, waiter->deadline);
    if (err) {
        return err;
    }
    list_append(&service->waiters, &waiter->link);
    waiter->session->waiters_count++;
    return 0;
}

int waiter_await_held_back(struct waiter *waiter, struct event_id id,
                           void (*resolve)(struct waiter *waiter, int result))
{
    const struct service *service = waiter->session->service;
    if (!version_vector_covers(store_port_vector(service->port), id) ||
        version_vector_covers(store_port_shown(service->port), id)) {
        return 0;
    }
    if (service->is_shutting_down) {
        return ERR_CLOSED;
    }
    assert(!waiter_is_waiting(waiter));
    waiter->resolve = resolve;
    waiter->needs_removals = false;
    waiter->deadline = service_timeout_at(service, HELD_BACK_WAIT_MS);
    version_vector_clear(&waiter->need);
    if (version_vector_set(&waiter->need, id.actor, id.counter) || waiter_begin(waiter)) {
        return ERR_MEMORY;
    }
    return WAITER_WAITS;
}

void waiter_stop(struct waiter *waiter)
{
    if (!waiter_is_waiting(waiter)) {
        return;
    }
    list_remove(&waiter->link);
    timer_clear(&waiter->session->service->timers, &waiter->timer);
    waiter->session->waiters_count--;
    session_relieve(waiter->session);
}
