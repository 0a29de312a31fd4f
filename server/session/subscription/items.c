// The messages that a subscription sends. Their views point into the session, and are valid until
// its next item.

#include <assert.h>
#include <inttypes.h>

#include "proto/base/planted.h"
#include "proto/base/utf8.h"
#include "proto/model/removal/gone_doubt.h"
#include "server/session/access/access.h"
#include "server/session/session.h"
#include "server/session/subscription/subscription.h"

enum { NAMES_SHOWN_MAX = 64, CURSOR_SHOWN_MAX = 48 }; // so that the remedy fits into the text

// Something is sent: marks that were due say nothing more.
static void note_sent(struct subscription *subscription)
{
    subscription->output.last_sent = subscription->session->service->now;
    subscription->output.passed_told = subscription->output.passed;
    subscription_set_due(subscription, DUE_HEARTBEAT | DUE_PROGRESS, false);
}

void subscription_deliver(struct subscription *subscription, const struct block_part *part,
                          struct session_item *item_out)
{
    struct block *block = part->block;
    *item_out = (struct session_item){
        .head = {.id = subscription->id},
        .block = block,
        .offset = part->offset,
        .length = part->length,
    };
    item_out->head.kind = block->kind == BLOCK_CHUNKS ? DELIVERY_CHUNKS : DELIVERY_SLICES;
    subscription->output.credit -= (int64_t)item_out->length;
    subscription->output.delivered += part->events;
    assert(!subscription_is_due(subscription, DUE_SAFE));
    subscription->output.is_safe = false;
    if (subscription->options.number_min > 0) {
        subscription_note_numbers(subscription, block);
    }
    note_sent(subscription);
}

void subscription_reach_safe_point(struct subscription *subscription)
{
    if (subscription_awaits_safe_point(subscription)) {
        subscription->output.is_safe = true;
        subscription->output.due |= DUE_SAFE;
    }
}

static struct bytes encode_cursor(struct subscription *subscription)
{
    struct buffer *encoded = &subscription->session->item_cursor;
    buffer_clear(encoded);
    if (version_vector_encode(&subscription->cursor, encoded)) {
        return (struct bytes){0}; // no memory: the receiver keeps the cursor it has
    }
    return buffer_bytes(encoded);
}

// A node that lacks some of the removals cannot know whether the cursor is past their events.
static bool needs_accounted(const struct subscription *subscription)
{
    struct store_port *port = subscription->session->service->port;
    return !version_vector_includes(store_port_vector(port),
                                    &subscription->removals.accounted.removals) ||
           !store_port_is_past_gone(port, &subscription->cursor);
}

// A read by number needs none: it is told by its numbers, and may have passed over a removal that
// lies beyond its limit.
static bool must_tell_removals(const struct subscription *subscription)
{
    return subscription->options.number_min == 0 &&
           !accounted_is_empty(&subscription->removals.accounted) && needs_accounted(subscription);
}

// The bytes must not get ahead of a notice.
static struct bytes encode_accounted(struct subscription *subscription)
{
    struct session *session = subscription->session;
    struct buffer *encoded = &session->item_accounted;
    buffer_clear(encoded);
    if (!(session->features & FEATURE_ACCOUNTED) || subscription_is_due(subscription, DUE_GONE)) {
        return (struct bytes){0};
    }
    const struct accounted nothing = {0};
    const struct accounted *accounted =
        subscription->options.number_min > 0 ? &nothing : &subscription->removals.accounted;
    const struct accounted_remarks remarks = {.seals = subscription->frontier.seals,
                                              .tail = subscription_open_tail(subscription)};
    if (!(accounted_has_remarks(&remarks) || must_tell_removals(subscription)) ||
        accounted_encode(accounted, filter_names_hash(subscription->filter), encoded) ||
        accounted_append_remarks(&remarks, encoded)) {
        return (struct bytes){0};
    }
    subscription->frontier.seals_told = remarks.seals.digest;
    return buffer_bytes(encoded);
}

// A client raises its cursor only by the events that it gets. If it changed nodes in the middle of
// a round, a node that lacks a removal would then deliver the removed events, and out of order.
bool subscription_must_tell_round(const struct subscription *subscription)
{
    const struct session *session = subscription->session;
    bool knows_removals = store_port_gone_serial(session->service->port) > 0 ||
                          !accounted_is_empty(&subscription->removals.accounted);
    return subscription->options.is_stable && subscription->state == SUBSCRIPTION_REPLAY &&
           (session->features & FEATURE_ACCOUNTED) && subscription->upper.count > 1 &&
           knows_removals && needs_accounted(subscription);
}

// Without memory the client's cursor stays lower, which is still true.
static struct bytes encode_round(struct subscription *subscription)
{
    struct buffer *encoded = &subscription->session->item_replayed;
    buffer_clear(encoded);
    if (!subscription_must_tell_round(subscription) ||
        version_vector_encode(&subscription->upper, encoded)) {
        return (struct bytes){0};
    }
    return buffer_bytes(encoded);
}

void subscription_fill_mark(struct subscription *subscription, enum mark_kind kind,
                            struct session_item *item_out)
{
    *item_out = (struct session_item){
        .head = {.kind = DELIVERY_MARK, .id = subscription->id},
    };
    item_out->head.cursor = encode_cursor(subscription);
    item_out->head.accounted = encode_accounted(subscription);
    item_out->head.mark.kind = kind;
    item_out->head.mark.passed = subscription->output.passed;
    if (subscription_is_due(subscription, DUE_ROUND) || kind == MARK_GONE) {
        item_out->head.mark.round = encode_round(subscription);
        subscription_set_due(subscription, DUE_ROUND, false);
    }
    if (kind == MARK_FRONTIER) {
        item_out->head.mark.at =
            (struct event_id){.counter = subscription->frontier.told, .actor = ACTORS_MAX};
        subscription_set_due(subscription, DUE_FRONTIER, false);
    } else if (kind == MARK_WAITING) {
        item_out->head.mark.at = (struct event_id){.counter = subscription->frontier.round_counter,
                                                   .actor = subscription->frontier.waits_told};
        subscription_set_due(subscription, DUE_WAITING, false);
    } else if (kind == MARK_SAFE) {
        subscription_set_due(subscription, DUE_SAFE, false);
    }
    note_sent(subscription);
}

// The cursor of one actor is complete without it. Stable order has rounds instead of one replay.
static struct bytes encode_replayed(struct subscription *subscription)
{
    struct buffer *encoded = &subscription->session->item_replayed;
    buffer_clear(encoded);
    if (!(subscription->session->features & FEATURE_ACCOUNTED) || subscription->options.is_stable ||
        subscription->upper.count < 2 || version_vector_encode(&subscription->upper, encoded)) {
        return (struct bytes){0};
    }
    return buffer_bytes(encoded);
}

void subscription_fill_subscribed(struct subscription *subscription, struct session_item *item_out)
{
    struct session *session = subscription->session;
    *item_out = (struct session_item){
        .head = {.kind = REPLY_SUBSCRIBED, .id = subscription->id},
    };
    item_out->head.cursor = encode_cursor(subscription);
    item_out->head.accounted = encode_accounted(subscription);
    item_out->head.subscribed.replayed = encode_replayed(subscription);
    buffer_clear(&session->item_text);
    if (session->rights && subscription->options.names_nothing &&
        access_append_entries(session, "\n", &session->item_text) == 0) {
        item_out->head.subscribed.entries = buffer_bytes(&session->item_text);
    }
    subscription_set_due(subscription, DUE_SUBSCRIBED, false);
    note_sent(subscription);
}

// Says where a client that got WIRE_GONE can go on without being told again, if there is a way.
static void fill_way_on(struct subscription *subscription, struct reply *head)
{
    const struct gone_report *report = &subscription->read.gone;
    struct bytes cursor = encode_cursor(subscription);
    head->accounted = encode_accounted(subscription);
    bool is_accounted =
        head->accounted.length > 0 && must_tell_removals(subscription) &&
        version_vector_includes(&subscription->removals.accounted.removals, &report->sources);
    head->error.detail = report->flags & GONE_MAYBE ? DETAIL_MAYBE_GONE : DETAIL_NONE;
    head->cursor = report->covers_filter ? cursor : (struct bytes){0};
    head->error.resume_cursor = report->covers_filter || is_accounted ? cursor : (struct bytes){0};
}

void subscription_fill_last(struct subscription *subscription, struct session_item *item_out)
{
    struct session *session = subscription->session;
    *item_out = (struct session_item){.head = {.id = subscription->id}};
    struct reply *head = &item_out->head;
    if (subscription->outcome.reason != 0) {
        head->kind = DELIVERY_END;
        head->cursor = encode_cursor(subscription);
        if (IS_PLANTED(PLANTED_SHUTDOWN_SKIPS) && subscription->outcome.reason == END_SHUTDOWN) {
            head->cursor = service_cursor(session->service);
        }
        head->accounted = encode_accounted(subscription);
        head->end.reason = subscription->outcome.reason;
        head->end.delivered = subscription->output.delivered;
        head->end.remarks = subscription->output.has_skipped_plain ? REMARK_MIXED : 0;
        return;
    }
    head->kind = REPLY_ERROR;
    if (subscription->outcome.error != WIRE_GONE) {
        head->cursor = session_cursor(session);
        head->error.detail = session_denial_detail(session, subscription->outcome.error);
    } else {
        fill_way_on(subscription, head);
    }
    head->error.code = subscription->outcome.error;
    head->error.numbers = subscription->numbers.missing;
    buffer_clear(&session->item_text);
    const char *text = subscription->outcome.text ? subscription->outcome.text : TEXT_NO_MEMORY;
    if (buffer_append(&session->item_text, bytes_of_text(text)) == 0) {
        head->error.text = buffer_bytes(&session->item_text);
    }
}

// --- Removed events ----------------------------------------------------------------------------

int subscription_fill_gone(struct subscription *subscription, struct session_item *item_out)
{
    const struct gone_report *report = &subscription->read.gone;
    int err = kept_notice_make(&subscription->output.notice, buffer_bytes(&report->names),
                               &report->up_to, report->flags);
    if (err) {
        return err;
    }
    subscription_set_due(subscription, DUE_GONE, false);
    subscription_fill_mark(subscription, MARK_GONE, item_out);
    item_out->head.mark.gone = subscription->output.notice.notice;
    item_out->head.mark.gone.numbers = subscription->numbers.missing;
    return 0;
}

static const char MAY_BE_GONE[] = "may be gone (the node has no exact record)";

// Says which events are gone, as in "events of /a up to @9.1 are gone".
static void describe_report(const struct gone_report *report, struct reason *text_out)
{
    struct buffer cursor = {0};
    bool is_uncertain = report->flags & GONE_MAYBE;
    bool needs_cursor = !is_uncertain || report->covers_filter; // the text has little room
    bool has_cursor = needs_cursor && version_vector_format(&report->up_to, &cursor) == 0 &&
                      cursor.length <= CURSOR_SHOWN_MAX;
    const char *certain = report->flags & GONE_LOST ? "are lost" : "are gone";
    bool is_cut = report->names.length > NAMES_SHOWN_MAX;
    reason_set(
        text_out, 0, "%sevents of %.*s%s%s%s%.*s %s", report->flags & GONE_PARTLY ? "some " : "",
        is_cut ? NAMES_SHOWN_MAX : (int)report->names.length, (const char *)report->names.data,
        is_cut ? "..." : "", report->flags & GONE_SEVERAL ? " and other namespaces" : "",
        has_cursor ? " up to " : "", has_cursor ? (int)cursor.length : 0,
        has_cursor ? (const char *)cursor.data : "", is_uncertain ? MAY_BE_GONE : certain);
    utf8_clean(text_out->text);
    buffer_deinit(&cursor);
}

static void describe_gap(const struct subscription *subscription, struct reason *text_out)
{
    const struct gone_report *report = &subscription->read.gone;
    const struct number_range missing = subscription->numbers.missing;
    bool is_cut = report->names.length > NAMES_SHOWN_MAX;
    char numbers[NUMBER_RANGE_TEXT_SIZE];
    number_range_describe(missing, numbers);
    bool is_single = missing.first == missing.last;
    const char *certain = is_single ? "is gone" : "are gone";
    // A start after the gap would skip the events before it that are not delivered yet.
    const char *remedy =
        missing.first > subscription->numbers.passed + 1
            ? ", but earlier numbers remain: use on-gone=continue. The first number after the gap "
              "is"
            : ": to read the remaining events, use on-gone=continue or start at number";
    reason_set(text_out, 0, "%s of %.*s%s %s %s%s %" PRIu64, is_single ? "the event" : "events",
               is_cut ? NAMES_SHOWN_MAX : (int)report->names.length,
               (const char *)report->names.data, is_cut ? "..." : "", numbers,
               report->flags & GONE_MAYBE ? MAY_BE_GONE : certain, remedy, missing.last + 1);
    utf8_clean(text_out->text);
    gone_doubt_append(text_out, buffer_bytes(&report->names), report->flags);
}

void subscription_describe_gone(const struct subscription *subscription, struct reason *text_out)
{
    const struct gone_report *report = &subscription->read.gone;
    struct reason events;
    if (subscription->numbers.missing.last > 0) {
        describe_gap(subscription, text_out);
        return;
    }
    describe_report(report, &events);
    reason_set(text_out, 0, "%s: to read the remaining events, use on-gone=continue%s", events.text,
               report->covers_filter ? " or start after them" : "");
    gone_doubt_append(text_out, buffer_bytes(&report->names), report->flags);
}
