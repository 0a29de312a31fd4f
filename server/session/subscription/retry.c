// Decides whether a subscription may begin again after a removal has got in the way of its start.

#include "server/session/session.h"
#include "server/session/subscription/subscription.h"

enum { SEARCHES_REPEATED_MAX = 8 }; // removals may come faster than a long search ends

// A fresh start ignores earlier removals. Until it has delivered an event, it can therefore begin
// again, unless the removal takes events that were stored after the client was told SUBSCRIBED. A
// subscription that ends at the present was not going to get those.
bool subscription_may_begin_again(const struct subscription *subscription)
{
    bool is_fresh =
        subscription->start.kind == START_AT_TIME ||
        (subscription->start.kind == START_BEGINNING && subscription->options.number_min == 0);
    return is_fresh && subscription->state == SUBSCRIPTION_REPLAY &&
           !subscription->options.is_stable && !subscription->replay.has_caught_up &&
           subscription->output.delivered == 0 && !(subscription->read.gone.flags & GONE_LOST) &&
           (version_vector_includes(&subscription->upper, &subscription->read.gone.up_to) ||
            (subscription->end.kind == END_NOW &&
             subscription->start.searches_repeated < SEARCHES_REPEATED_MAX));
}

// A removal came during the search for a time or the last events. The client has not got a position
// yet, so the start can move to after the removal.
bool subscription_may_search_again(const struct subscription *subscription)
{
    return (subscription->start.kind == START_LAST || subscription->start.kind == START_AT_TIME) &&
           subscription->state == SUBSCRIPTION_STARTING && subscription->options.number_min == 0 &&
           subscription->start.searches_repeated < SEARCHES_REPEATED_MAX;
}
