// Tells the store which removals a subscription has accounted for, so that reads report the others.
// Also keeps the seals that a cursor in stable order names.
//
// A node that missed a retirement may hold events after the seal, below those that the reader has
// had elsewhere. So the cursor names the seals that its last node knew, and a node that may lack
// them delivers nothing.

#include "server/session/node.h"
#include "server/session/session.h"
#include "server/session/subscription/subscription.h"

enum { NOTICE_WAITS_MAX = 8 }; // removals may come faster than the node catches up

static bool accounts_for_marks(const struct subscription *subscription)
{
    const uint32_t needed = FEATURE_GONE | FEATURE_ACCOUNTED;
    return (subscription->session->features & needed) == needed &&
           subscription->options.number_min == 0;
}

static bool has_passed_finished(const struct subscription *subscription)
{
    for (uint32_t i = position_spans_count(&subscription->removals.finished); i-- > 0;) {
        const struct done_range span = position_span(&subscription->removals.finished, i);
        if (span.last > version_vector_get(&subscription->cursor, span.actor)) {
            return false;
        }
    }
    return true;
}

// Groups and Redis reads have their own ways past trims. A step of the latest events may bring no
// vector, and a read that skips numbers needs further reads to check each notice.
static bool reads_past_reports(const struct subscription *subscription)
{
    const struct session *session = subscription->session;
    return (session->features & FEATURE_GONE) && !session->is_inside && !session->ignores_gaps &&
           subscription->read.kind != READ_LATEST &&
           !(subscription->options.number_min > 0 && subscription->options.skips_numbers);
}

int subscription_watch_gone(struct subscription *subscription)
{
    struct gone_view *view = &subscription->read.view;
    if (!gone_view_reports(view)) {
        view->mode = reads_past_reports(subscription) ? VIEW_REPORTS_AND_READS : VIEW_REPORTS;
        view->holes = subscription->session->ignores_gaps ? HOLES_IGNORED : HOLES_AWAITED;
        view->notice_waits = accounts_for_marks(subscription) ? NOTICE_WAITS_MAX : 0;
    }
    if (has_passed_finished(subscription)) {
        position_clear(&subscription->removals.finished);
    }
    return gone_view_resume(view, &subscription->removals);
}

int subscription_take_remarks(struct subscription *subscription, struct bytes accounted)
{
    const struct accounted_remarks remarks =
        accounted_remarks_of(accounted, filter_names_hash(subscription->filter));
    if (subscription->options.is_stable) {
        subscription->frontier.seals = remarks.seals;
        subscription->frontier.lacks_seals = remarks.seals.newest > 0;
    }
    return subscription_resume_tail(subscription, &remarks.tail);
}

// --- Seals -------------------------------------------------------------------------------------

// The frontier reaches an event only after the node has read it. A retired node serves its own
// events after the seal, so it is of no use that it knows that seal.
void subscription_adopt_seals(struct subscription *subscription, const struct known_seals *seals,
                              uint64_t frontier)
{
    const struct cluster_view *view = &subscription->session->service->node->view;
    const struct known_seals *named = &subscription->frontier.seals;
    bool are_known = named->digest == seals->digest && !atomic_load(&view->is_retired);
    if (are_known || named->newest <= frontier || !atomic_load(&view->has_cluster)) {
        subscription->frontier.lacks_seals = false;
    }
    if (!subscription->frontier.lacks_seals) {
        subscription->frontier.seals = *seals;
    }
}

// A retirement can be lost with a disk. If no other member knows more, waiting has no end.
bool subscription_give_up_seals(struct subscription *subscription)
{
    if (!subscription->frontier.lacks_seals || !subscription->session->service->is_in_touch) {
        return false;
    }
    subscription->frontier.lacks_seals = false;
    return true;
}

bool subscription_must_tell_seals(const struct subscription *subscription)
{
    return (subscription->session->features & FEATURE_ACCOUNTED) &&
           subscription->frontier.seals.digest != subscription->frontier.seals_told;
}
