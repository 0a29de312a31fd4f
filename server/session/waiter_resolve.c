// The functions that call a waiter's owner. Only the loop's turn and its timers run them, while the
// owners call waiter.c, so calls between these files go in one direction.

#include "server/session/service_state.h"
#include "server/session/waiter.h"

void waiter_expired(struct timer *timer)
{
    struct waiter *waiter = container_of(timer, struct waiter, timer);
    waiter_stop(waiter);
    waiter->resolve(waiter, ERR_TIMEOUT);
}

void waiters_check(struct service *service)
{
    LIST_FOR_EACH(&service->waiters, link)
    {
        struct waiter *waiter = container_of(link, struct waiter, link);
        if (waiter_is_covered(waiter)) {
            waiter_stop(waiter);
            waiter->resolve(waiter, 0);
        }
    }
}

void waiters_close(struct service *service)
{
    struct list_node *link;
    while ((link = list_first(&service->waiters)) != NULL) {
        struct waiter *waiter = container_of(link, struct waiter, link);
        waiter_stop(waiter);
        waiter->resolve(waiter, ERR_CLOSED);
    }
}
