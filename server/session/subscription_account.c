// Tells the store which removals a subscription has accounted for, so that reads report the others.
// Also keeps the seals that a cursor in stable order names.
//
// A node that missed a retirement may hold events after the seal, below those that the reader has
// had elsewhere. So the cursor names the seals that its last node knew, and a node that may lack
// them delivers nothing.

#include "server/session/node.h"
#include "server/session/session.h"
#include "server/session/subscription.h"

enum { NOTICE_WAITS_MAX = 8 }; // removals may come faster than the node catches up

static bool accounts_for_marks(const struct subscription *subscription)
{
    const uint32_t needed = FEATURE_GONE | FEATURE_ACCOUNTED;
    return (subscription->session->features & needed) == needed && subscription->number_min == 0;
}

int subscription_account_start(struct subscription *subscription, bool is_fresh)
{
    struct store_port *port = subscription->session->service->port;
    subscription->began_serial = store_port_gone_serial(port);
    if (subscription->began_serial == 0) {
        return 0;
    }
    if (is_fresh) {
        return store_port_account_all(port, &subscription->accounted, &subscription->gone_serial);
    }
    subscription->gone_serial = store_port_accounted_serial(port, &subscription->accounted);
    return 0;
}

static bool has_passed_finished(const struct subscription *subscription)
{
    for (uint32_t i = position_spans_count(&subscription->finished); i-- > 0;) {
        const struct done_range span = position_span(&subscription->finished, i);
        if (span.last > version_vector_get(&subscription->cursor, span.actor)) {
            return false;
        }
    }
    return true;
}

int subscription_watch_gone(struct subscription *subscription)
{
    struct read *read = &subscription->read;
    if (!read->tells_gone) {
        // Clients of the Redis protocol are never told of removals, so they need not wait for them.
        bool is_told = subscription->session->protocol != PROTOCOL_RESP;
        read->holes = is_told ? HOLES_AWAITED : HOLES_IGNORED;
        read->notice_waits = accounts_for_marks(subscription) ? NOTICE_WAITS_MAX : 0;
    }
    read->tells_gone = true;
    read->gone_serial = subscription->gone_serial;
    read->began_serial = subscription->began_serial;
    if (has_passed_finished(subscription)) {
        position_clear(&subscription->finished);
    }
    position_clear(&read->finished);
    if (position_merge(&read->finished, &subscription->finished)) {
        return ERR_MEMORY;
    }
    return accounted_copy(&read->accounted, &subscription->accounted);
}

int subscription_take_remarks(struct subscription *subscription, struct bytes accounted)
{
    const struct accounted_remarks remarks =
        accounted_remarks_of(accounted, filter_names_hash(subscription->filter->filter));
    if (subscription->is_stable) {
        subscription->seals = remarks.seals;
        subscription->lacks_seals = remarks.seals.newest > 0;
    }
    return subscription_resume_tail(subscription, &remarks.tail);
}

// --- Seals -------------------------------------------------------------------------------------

// The frontier reaches an event only after the node has read it. A retired node serves its own
// events after the seal, so it is of no use that it knows that seal.
void subscription_adopt_seals(struct subscription *subscription)
{
    const struct service *service = subscription->session->service;
    const struct cluster_view *view = &service->node->view;
    bool are_known =
        subscription->seals.digest == service->seals.digest && !atomic_load(&view->is_retired);
    if (are_known || subscription->seals.newest <= service->frontier ||
        !atomic_load(&view->has_cluster)) {
        subscription->lacks_seals = false;
    }
    if (!subscription->lacks_seals) {
        subscription->seals = service->seals;
    }
}

// A retirement can be lost with a disk. If no other member knows more, waiting has no end.
bool subscription_give_up_seals(struct subscription *subscription)
{
    if (!subscription->lacks_seals || !subscription->session->service->is_in_touch) {
        return false;
    }
    subscription->lacks_seals = false;
    subscription->has_round = false;
    return true;
}

bool subscription_must_tell_seals(const struct subscription *subscription)
{
    return (subscription->session->features & FEATURE_ACCOUNTED) &&
           subscription->seals.digest != subscription->seals_told;
}
