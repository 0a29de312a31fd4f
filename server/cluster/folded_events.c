// Each pass loads every system chunk, so all events but those of members share one.

#include "server/cluster/folded_events.h"

#include "proto/model/cluster/member_event.h"
#include "proto/model/events/namespace.h"
#include "proto/model/numbered/series_event.h"
#include "proto/model/removal/misdating.h"
#include "proto/model/removal/policy.h"
#include "proto/model/subscriptions/subscription_event.h"

struct visitor {
    store_event_found *found;
    void *context;
};

static int visit_if_folded(void *context, struct bytes space, struct event_id id, struct bytes data)
{
    const struct visitor *visitor = context;
    bool is_folded = namespace_is_subscription(space) || namespace_is_retry(space) ||
                     bytes_equal(space, bytes_of_text(TERMS_NAMESPACE)) ||
                     bytes_equal(space, bytes_of_text(ACCESS_NAMESPACE)) ||
                     bytes_equal(space, bytes_of_text(CLOCKS_NAMESPACE)) ||
                     bytes_equal(space, bytes_of_text(RETENTION_NAMESPACE));
    return is_folded ? visitor->found(visitor->context, space, id, data) : 0;
}

int folded_events_read(struct store *store, store_event_found *found, void *context)
{
    int err = store_system_events(store, MEMBERS_NAMESPACE, found, context);
    if (err) {
        return err;
    }
    return store_system_events(store, "/$weir/", visit_if_folded,
                               &(struct visitor){found, context});
}
