// Starts the reads of subscriptions when the loop has places for them (read_places.h). For the rest
// of a subscription, a read that waits for a place is like a read that is in the store.

#include <assert.h>

#include "server/session/node.h"
#include "server/session/session.h"
#include "server/session/subscription/subscription.h"

static void start_step(struct subscription *subscription)
{
    struct session *session = subscription->session;
    struct read *read = &subscription->read;
    if (!subscription->numbers.check) {
        read->bytes_max = step_budget_bytes(&session->service->node->step_budget);
    }
    session_launched(session);
    service_read(session->service, read, READ_OF_SUBSCRIPTION);
}

void subscriptions_start_reads(struct service *service)
{
    struct place_ticket *ticket;
    while ((ticket = read_places_grant(&service->places)) != NULL) {
        start_step(container_of(ticket, struct subscription, reading.ticket));
    }
    if (read_places_need_turn(&service->places)) {
        service_wake(service);
    }
}

void subscription_launch(struct subscription *subscription)
{
    struct service *service = subscription->session->service;
    struct place_ticket *ticket = &subscription->reading.ticket;
    assert(!subscription_is_reading(subscription));
    subscription->reading.state = READING_PENDING;
    if (subscription->read.kind == READ_ROWS) { // it holds nothing, and may wait for the index
        read_places_leave(ticket);
        start_step(subscription);
    } else if (read_places_request(&service->places, ticket)) {
        start_step(subscription);
    }
    subscriptions_start_reads(service);
}

void subscription_leave_place(struct subscription *subscription)
{
    struct place_ticket *ticket = &subscription->reading.ticket;
    if (ticket->state == TICKET_WAITING) {
        subscription->reading.state = READING_PAUSED;
    }
    if (!subscription_is_reading(subscription)) {
        read_park(&subscription->read);
        read_places_leave(ticket);
        subscriptions_start_reads(subscription->session->service);
    }
}
