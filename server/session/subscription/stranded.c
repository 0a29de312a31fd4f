#include "server/session/subscription/stranded.h"

#include "server/session/service_state.h"
#include "server/session/session.h"
#include "server/session/subscription/subscription.h"

bool subscription_would_only_wait(const struct subscription *subscription)
{
    const struct service *service = subscription->session->service;
    if (!service->is_stuck || subscription->session->is_inside ||
        subscription->end.kind != END_NEVER) {
        return false;
    }
    return subscription->start.kind == START_END ||
           (subscription->start.kind == START_LAST && subscription->start.last == 0) ||
           (subscription->start.kind == START_AT_CURSOR &&
            version_vector_includes(&subscription->cursor, store_port_served(service->port)));
}

bool subscription_waits_in_vain(const struct subscription *subscription)
{
    const struct session *session = subscription->session;
    if (!session->service->is_stuck || session->is_inside) {
        return false;
    }
    if (subscription->state == SUBSCRIPTION_AWAITING) {
        return subscription->end.kind == END_NEVER && !subscription->step.block;
    }
    const struct feed_reader *reader = &subscription->live.reader;
    return subscription->state == SUBSCRIPTION_LIVE && feed_reader_is_waiting(reader) &&
           reader->ordinal > session->service->ordinal;
}

bool subscription_is_stranded(const struct subscription *subscription)
{
    const struct service *service = subscription->session->service;
    if (!service->is_retired || subscription->session->is_inside) {
        return false;
    }
    bool has_replayed =
        subscription->state == SUBSCRIPTION_LIVE || subscription->state == SUBSCRIPTION_AWAITING;
    return subscription->end.kind == END_NEVER ||
           (subscription->frontier.lacks_seals && has_replayed) ||
           (subscription->end.kind == END_CURSOR && has_replayed &&
            !version_vector_includes(store_port_served(service->port), &subscription->end.cursor));
}

// Every later arrival is delivered, so a tail that began now would get events before its start. A
// native client prevents that with `after`. An HTTP client cannot make a cursor of an id.
bool subscription_starts_ahead(const struct subscription *subscription)
{
    const struct session *session = subscription->session;
    return session->protocol == PROTOCOL_HTTP && subscription->start.kind == START_AT_ID &&
           subscription->end.kind == END_NEVER &&
           subscription->start.id.counter - 1 >
               version_vector_highest(store_port_shown(session->service->port));
}
