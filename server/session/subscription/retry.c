// Decides whether and how a subscription tries again after a removal has got in its way.
//
// Normally a report ends its step, and a stale step is read again. Constant trims would then let no
// step through. So after a few such setbacks, the read brings its events together with the report,
// and later trims are cut out of the waiting step (subscription_update_step).

#include "proto/base/planted.h"
#include "server/session/session.h"
#include "server/session/subscription/subscription.h"

enum { SEARCHES_REPEATED_MAX = 8 }; // removals may come faster than a long search ends
enum { SETBACKS_MAX = 2 };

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

// Groups and Redis reads have their own ways past trims. A step of the latest events cannot be cut,
// and a read that skips numbers needs further reads to check each notice.
void subscription_avoid_starving(struct subscription *subscription)
{
    const struct session *session = subscription->session;
    struct read *read = &subscription->read;
    if (!(session->features & FEATURE_GONE) || session->is_inside || session->ignores_gaps ||
        read->kind == READ_LATEST ||
        (subscription->options.number_min > 0 && subscription->options.skips_numbers)) {
        return;
    }
    if (read->view.mode == VIEW_REPORTS_AND_READS && subscription->reading.setbacks == 0 &&
        !subscription->reading.had_setbacks) {
        read->view.mode = VIEW_REPORTS; // whole chunks are much cheaper than slices
        read->slices_only = subscription->options.slices_only;
    } else if (read->view.mode == VIEW_REPORTS_AND_READS ||
               subscription->reading.setbacks >= SETBACKS_MAX) {
        read->view.mode = VIEW_REPORTS_AND_READS;
        read->slices_only = true;
        read->events_max = 0; // the store would count events that are cut out later
    }
}

bool subscription_step_is_stale(struct subscription *subscription)
{
    struct store_port *port = subscription->session->service->port;
    struct subscription_step *step = &subscription->step;
    return step->gone_serial < store_port_gone_serial(port) &&
           !IS_PLANTED(PLANTED_CACHE_KEEPS_GONE) &&
           store_port_may_be_gone(port, subscription->filter, &subscription->cursor, &step->passed,
                                  &step->gone_serial);
}
