// Live delivery, in the order in which events become visible. The loop's feed
// (server/delivery/feed.h) matches new chunks and wakes the subscription, which takes its items
// from there. A subscription that has fallen behind the feed reads from its cursor in canonical
// order, like a replay, and then returns to the feed. Both orders have each cause before its
// effects.

#include <assert.h>

#include "proto/base/planted.h"
#include "server/session/block_run.h"
#include "server/session/session.h"
#include "server/session/subscription/subscription.h"

enum {
    EMPTY_ITEMS_MAX = 256,      // passed in one call
    SCANNED_COUNTERS_MAX = 512, // a scan of so few costs less than asking the index
};

static struct feed *feed_of(const struct subscription *subscription)
{
    return &subscription->session->service->feed;
}

void subscription_begin_live(struct subscription *subscription)
{
    subscription->state = SUBSCRIPTION_LIVE;
    subscription->live.state = LIVE_IDLE;
}

static bool takes_chunks(const struct subscription *subscription)
{
    return subscription->options.is_everything && !subscription->options.slices_only &&
           !subscription_must_cut(subscription, 0);
}

static void pass_events(struct subscription *subscription, const struct version_vector *passed)
{
    subscription_pass(subscription, passed);
    if (subscription->state == SUBSCRIPTION_LIVE && subscription_has_end(subscription)) {
        subscription_finish(subscription, END_REACHED);
    }
}

void subscription_skip(struct subscription *subscription)
{
    const struct version_vector *passed = NULL;
    if (subscription->state == SUBSCRIPTION_LIVE && subscription->live.state == LIVE_IDLE) {
        (void)feed_skip(feed_of(subscription), &subscription->live.reader, &passed);
    }
    if (passed) {
        subscription_pass(subscription, passed);
    }
}

// Skips to the next match, and says where its events must come from. May end the subscription.
static enum feed_outlook look_ahead(struct subscription *subscription)
{
    const struct version_vector nothing = {0};
    const struct version_vector *passed;
    enum feed_outlook outlook =
        feed_skip(feed_of(subscription), &subscription->live.reader, &passed);
    pass_events(subscription, passed ? passed : &nothing);
    if (subscription->state != SUBSCRIPTION_LIVE) {
        return FEED_NOTHING;
    }
    bool must_check = subscription_numbers_are_in_doubt(&subscription->numbers);
    return outlook == FEED_MATCH && must_check ? FEED_LOST : outlook;
}

// --- Taking ------------------------------------------------------------------------------------

// Whether the item comes late: below what the subscription has passed. Only a planted bug asks.
static bool is_low(const struct subscription *subscription, const struct feed_item *item)
{
    struct block_run run;
    struct bytes rest = bytes_of(item->part.block->data + item->part.offset, item->part.length);
    block_run_next(item->part.block->kind, &rest, &run);
    return run.first + run.count <= version_vector_highest(&subscription->cursor);
}

// Takes over the item's reference. Returns false if none of its events goes out.
static bool deliver_item(struct subscription *subscription, struct feed_item *item,
                         struct session_item *item_out)
{
    struct block_part *part = &item->part;
    if (IS_PLANTED(PLANTED_DROP_LATE_LOW) && part->block && is_low(subscription, item)) {
        block_unref(part->block);
        part->block = NULL;
    }
    bool is_cut = part->block && subscription_must_cut(subscription, part->events);
    if (is_cut && !subscription_cut(subscription, part)) {
        return false;
    }
    if (part->block) {
        subscription_deliver(subscription, part, item_out);
        item_out->ends_slot = item->ends_slot && !is_cut;
    }
    bool is_limited = subscription_has_limit(subscription);
    feed_move(&subscription->live.reader, item->ordinal_next);
    if (is_limited && is_cut) {
        subscription_pass_slices(subscription, part->block);
    } else {
        pass_events(subscription, item->passed);
    }
    if (is_limited) {
        subscription_finish(subscription, END_REACHED);
    } else if (item->ends_produce) {
        subscription_reach_safe_point(subscription);
    }
    return part->block != NULL;
}

// Returns false if the next item is not in memory, or if the subscription has failed.
static bool make_item(struct subscription *subscription, struct feed_item *item_out)
{
    struct feed *feed = feed_of(subscription);
    struct feed_reader *reader = &subscription->live.reader;
    reader->seeks_produce_end = subscription_awaits_safe_point(subscription);
    enum feed_outlook outlook = look_ahead(subscription);
    if (outlook == FEED_NOTHING || (outlook != FEED_MATCH && !takes_chunks(subscription))) {
        return false;
    }
    int result = takes_chunks(subscription) ? feed_take_chunks(feed, reader, item_out)
                                            : feed_take_slices(feed, reader, item_out);
    if (result < 0) {
        subscription_fail(subscription, wire_error_of(result), err_text(result));
    }
    return result == 0;
}

bool subscription_take_live(struct subscription *subscription, struct session_item *item_out)
{
    assert(subscription->live.state == LIVE_READY);
    struct feed_item item;
    for (unsigned i = 0; i < EMPTY_ITEMS_MAX && subscription->state == SUBSCRIPTION_LIVE; i++) {
        if (subscription_is_due(subscription, DUE_SAFE) || !make_item(subscription, &item)) {
            return false;
        }
        if (deliver_item(subscription, &item, item_out)) {
            return true;
        }
    }
    return false;
}

// --- Advancing ---------------------------------------------------------------------------------

static void begin_reading(struct subscription *subscription)
{
    const struct service *service = subscription->session->service;
    struct read *read = &subscription->read;
    read_deinit(read);
    read_init(read, READ_CANONICAL);
    read->filter = subscription->options.is_everything ? NULL : filter_ref(subscription->filter);
    read->canonical.slices_only = subscription->options.slices_only;
    read->canonical.safe.events_min = subscription->options.safe_point_events;
    subscription->live.ordinal_after_read = service->ordinal + 1;
    if (version_vector_copy(&subscription->upper, store_port_served(service->port)) ||
        subscription_bound_upper(subscription) ||
        version_vector_copy(&read->lower, IS_PLANTED(PLANTED_LIVE_GAP) ? &subscription->upper
                                                                       : &subscription->cursor) ||
        version_vector_copy(&read->upper, &subscription->upper)) {
        subscription_fail(subscription, WIRE_BUSY, "out of memory");
        return;
    }
    read->canonical.skips_index =
        version_vector_distance(&read->lower, &read->upper) <= SCANNED_COUNTERS_MAX;
    subscription->live.state = LIVE_READING;
    subscription->reading.state = READING_PAUSED;
    place_ticket_renew(&subscription->reading.ticket);
    subscription_read_next(subscription);
}

// Returns true once all steps are read and taken, unless that ends the subscription.
static bool continue_reading(struct subscription *subscription)
{
    if (subscription->reading.state != READING_DONE) {
        subscription_read_next(subscription);
        return false;
    }
    if (subscription->step.block) {
        return false;
    }
    subscription->live.state = LIVE_IDLE;
    feed_move(&subscription->live.reader, subscription->live.ordinal_after_read);
    subscription_stop_reading(subscription);
    pass_events(subscription, &subscription->upper);
    subscription_reach_safe_point(subscription);
    return subscription->state == SUBSCRIPTION_LIVE;
}

static void wait_for_match(struct subscription *subscription)
{
    struct service *service = subscription->session->service;
    if (service->is_stuck) {
        feed_stop_waiting(&subscription->live.reader); // it must end when the feed has caught up
    }
    bool needs_every_chunk = service->is_stuck || subscription->end.kind != END_NEVER ||
                             subscription->options.wants_marks;
    if (!IS_PLANTED(PLANTED_LIVE_FORGOTTEN)) {
        feed_wait(&service->feed, &subscription->live.reader,
                  needs_every_chunk ? FEED_WAIT_CHUNKS : FEED_WAIT_MATCH);
    }
    if (subscription->live.reader.ordinal <= service->ordinal) {
        return; // the feed has not matched all chunks yet
    }
    if (subscription->ahead.count > 0 &&
        version_vector_includes(store_port_shown(service->port), &subscription->ahead)) {
        version_vector_deinit(&subscription->ahead); // all that it covers has passed by
    }
    subscription_reach_safe_point(subscription);
    subscription_note_frontier(subscription);
}

void subscription_live(struct subscription *subscription)
{
    if (subscription->live.state == LIVE_READING && !continue_reading(subscription)) {
        return;
    }
    enum feed_outlook outlook = look_ahead(subscription);
    if (subscription->state != SUBSCRIPTION_LIVE) {
        return;
    }
    subscription->live.state = LIVE_IDLE;
    if (outlook == FEED_NOTHING) {
        wait_for_match(subscription);
        return;
    }
    feed_stop_waiting(&subscription->live.reader);
    if (outlook == FEED_MATCH ||
        (takes_chunks(subscription) &&
         feed_is_cached(feed_of(subscription), &subscription->live.reader))) {
        subscription->live.state = LIVE_READY;
    } else if (subscription->output.credit > 0) {
        begin_reading(subscription);
    }
}
