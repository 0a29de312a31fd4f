// A worker whose jobs are HTTP requests. One thread waits for the node, the receiver and signals.
//
// Each job has its own place in the group, with one event in flight. So the group delivers the
// events of a key one at a time, and repeats a failed event before the next. During an outage the
// events stay here and in flight, because a nack would use an attempt. The worker takes a spare
// place for each event that the receiver has put off, so that other keys go on.

#include "client-cli/connect/webhook/webhook.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "client-cli/common/clock.h"
#include "client-cli/common/gone_notices.h"
#include "client-cli/common/http.h"
#include "client-cli/common/progress.h"
#include "client-cli/common/unit_status.h"
#include "client-cli/connect/webhook/loss_marker.h"
#include "client-cli/connect/webhook/outage_report.h"
#include "client-cli/connect/webhook/webhook_erasure.h"
#include "client-cli/connect/webhook/webhook_ids.h"
#include "client-cli/connect/webhook/webhook_patterns.h"
#include "client-cli/connect/webhook/webhook_queue.h"
#include "client-cli/follow/attempts.h"
#include "client-cli/follow/bookmark.h"
#include "client-cli/subscriptions/backlog.h"
#include "client-cli/subscriptions/definition_found.h"
#include "client-cli/subscriptions/group_member.h"
#include "proto/base/list.h"
#include "proto/model/subscriptions/retry_backoff.h"

enum {
    ACK_WAIT_DEFAULT_MS = 30000,
    FIRST_EXTENSION_MS = 100, // an extended event stays ours if a node restarts
    EXTENSIONS_PER_ACK_WAIT = 3,
    PLACE_RETRY_MS = 5000, // after the group has refused a place
    ONCE_OUTAGES_MAX = 5,
    STUCK_AFTER_MS = 5000,  // shorter outages are not reported to the cluster
    STOP_TIMEOUT_MS = 5000, // for the requests that run when the connector ends
    BUSY_CHECK_MS = 2000,
    IDLE_AFTER_MS = 10,
    POLL_MS_MAX = 1000,
    ONLY_NODE_TIMEOUT_MS = 60000, // for its greeting; there is no other node to try
};

struct webhook {
    const struct cli *cli;
    const struct connect_options *options;
    struct buffer key;
    struct webhook_headers headers;
    struct message_ids ids;
    bool knows_subscription; // its kind of ids, and its group key
    struct http_client *http;

    struct group_member member;
    struct weir_definition definition; // for a new subscription
    struct weir_attach_options attach;
    uint32_t ack_wait_ms;
    struct retry_backoff backoff;
    bool has_all_places;
    struct instant grow_at; // no spare place is taken earlier
    uint32_t node_outages;  // in a row
    struct instant extend_at;
    struct backlog backlog;
    struct instant check_at; // of the backlog, even if there are deliveries
    struct instant idle_at;  // shortly after the end of the last delivery

    struct webhook_queue queue;
    struct webhook_pace pace;
    uint32_t places_when_asked; // when the node last counted the consumers
    uint64_t gone_count;        // notices of removed events

    char outage[WEBHOOK_FAILURE_SIZE];  // as printed last; "": none
    char failure[WEBHOOK_FAILURE_SIZE]; // because of which --once has given up; likewise
    struct outage_report report;
    struct unit_status unit;
    struct progress progress;
    uint64_t delivered;
    uint64_t failed;

    struct instant stop_at; // INSTANT_NEVER until it is ending
    int status;
};

enum { UNIT_PART_RECEIVER, UNIT_PART_NODE };

static bool is_ending(const struct webhook *webhook)
{
    return webhook->stop_at.ns != INSTANT_NEVER.ns;
}

// Takes no more events, and starts no more requests. The first status counts.
static void begin_ending(struct webhook *webhook, int status)
{
    if (!is_ending(webhook)) {
        webhook->status = status;
        webhook->stop_at = clock_after_ms(STOP_TIMEOUT_MS);
        wakes_clear(&webhook->member.wakes);
        group_member_finish(&webhook->member);
    }
}

static void end_with_error(struct webhook *webhook, int err, const char *text)
{
    if (!is_ending(webhook)) {
        progress_clear(&webhook->progress);
        cli_say("%s", text);
        begin_ending(webhook, err == ERR_MEMORY ? STATUS_NO_RESOURCES : cli_status(err));
    }
}

static void tell_group(struct webhook *webhook, struct acknowledgement what)
{
    struct group_member *member = &webhook->member;
    int outcome = member->has_ended ? 0 : group_member_acknowledge(member, &what);
    if (outcome < 0 && outcome != WEIR_ERR_NOT_FOUND) {
        end_with_error(webhook, outcome, weir_reason_text(member->weir));
    }
}

// --- Deliveries --------------------------------------------------------------------------------

static void remove_delivery(struct webhook *webhook, struct delivery *delivery)
{
    delivery_end_request(delivery);
    list_remove(&delivery->node);
    webhook->idle_at = clock_after_ms(IDLE_AFTER_MS);
    webhook_message_deinit(&delivery->message);
    free(delivery);
}

static void remove_deliveries(struct webhook *webhook)
{
    LIST_FOR_EACH(&webhook->queue.deliveries, link)
    {
        remove_delivery(webhook, delivery_of(link));
    }
}

// A place gets a further event when the group has taken the previous one back. After a reconnection
// it may have both in flight, so only the deliveries before these two are forgotten.
static void make_room(struct webhook *webhook, uint64_t place)
{
    struct delivery *previous = NULL;
    LIST_FOR_EACH(&webhook->queue.deliveries, link)
    {
        if (delivery_of(link)->place != place) {
            continue;
        }
        if (previous && !previous->is_running) {
            remove_delivery(webhook, previous);
        }
        previous = delivery_of(link);
    }
}

static void on_event(struct webhook *webhook, uint64_t place, const struct weir_event *event)
{
    if (!group_member_accepts(&webhook->member, place, event)) {
        begin_ending(webhook, STATUS_FAILURE);
        return;
    }
    if (link_folder_has(event->name.data, event->name.length)) {
        tell_group(webhook, (struct acknowledgement){ACK_ONE, place, event->id});
        return;
    }
    webhook->extend_at = instant_earlier(webhook->extend_at, clock_after_ms(FIRST_EXTENSION_MS));
    struct delivery *delivery = webhook_queue_find(&webhook->queue, event->id);
    if (delivery) {
        delivery->place = place;
        delivery->attempt = event->attempt;
        delivery->arrived_at = clock_now();
        delivery->generation = (struct weir_id){0};
        return;
    }
    make_room(webhook, place);
    delivery = malloc(sizeof *delivery);
    if (!delivery) {
        end_with_error(webhook, ERR_MEMORY, err_text(ERR_MEMORY));
        return;
    }
    *delivery = (struct delivery){.place = place,
                                  .id = event->id,
                                  .attempt = event->attempt,
                                  .arrived_at = clock_now(),
                                  .key = webhook_queue_key(&webhook->queue, event),
                                  .may_be_retry = webhook_erasure_may_be_retry(event),
                                  .gone_count = webhook->gone_count};
    list_init(&delivery->node);
    list_append(&webhook->queue.deliveries, &delivery->node);
    int err = webhook_message_init(&delivery->message, event, &webhook->ids,
                                   webhook->options->webhook.has_raw_body);
    if (err) {
        end_with_error(webhook, err, err_text(err));
    }
}

static void start_request(struct webhook *webhook, struct delivery *delivery)
{
    const struct webhook_message *message = &delivery->message;
    struct reason reason;
    if (webhook_headers_refresh(&webhook->headers, &reason) != 0) {
        progress_clear(&webhook->progress);
        cli_say("%s. Going on with the previous headers", reason.text);
    }
    struct buffer headers = {0};
    if (webhook_message_sign(message, &webhook->headers, buffer_bytes(&webhook->key), time(NULL),
                             &headers) != 0 ||
        http_exchange_start(&delivery->exchange, webhook->http, "POST", webhook->options->url,
                            buffer_bytes(&headers), buffer_bytes(&message->body)) != 0) {
        end_with_error(webhook, ERR_MEMORY, err_text(ERR_MEMORY));
    } else {
        delivery->is_running = true;
        webhook_pace_start(&webhook->pace, &delivery->tries, clock_now());
    }
    buffer_deinit(&headers);
}

// The group cannot hold back the events that are here. Other workers may be repeating events too,
// so during an outage each takes only its share of the rate.
static void follow_pacing(struct webhook *webhook)
{
    struct generation *known = &webhook->member.generation;
    const struct webhook_counts counts = webhook_queue_count(&webhook->queue);
    generation_watch_pause(known, webhook->member.weir, webhook->options->name,
                           counts.held > 0 || (known->rate_events > 0 && counts.waiting > 0));
    const struct webhook_rate rate = {known->rate_events, known->rate_period_ms,
                                      webhook->places_when_asked,
                                      counts.held > 0 ? known->consumers : 0};
    webhook_pace_set_rate(&webhook->pace, rate);
}

// Returns when the next request is due.
static struct instant start_requests(struct webhook *webhook)
{
    const struct instant now = clock_now();
    while (!is_ending(webhook) && !webhook->member.generation.is_paused) {
        struct instant due = webhook_pace_next_at(&webhook->pace);
        struct delivery *delivery =
            instant_reached(due, now) ? webhook_queue_choose(&webhook->queue, now, &due) : NULL;
        if (!delivery) {
            return due;
        }
        start_request(webhook, delivery);
    }
    return INSTANT_NEVER;
}

// Returns whether it has asked for a place.
static bool take_spare_place(struct webhook *webhook)
{
    const size_t spare_count = webhook_queue_count(&webhook->queue).spare_places;
    if (spare_count == 0 || webhook->member.places_count >= webhook->queue.jobs + spare_count ||
        !webhook->has_all_places || is_ending(webhook) ||
        !instant_reached(webhook->grow_at, clock_now())) {
        return false;
    }
    int status = group_member_attach(&webhook->member, &webhook->attach);
    if (status != 0) {
        begin_ending(webhook, status);
    }
    return true;
}

// Also gives up its place if that is one too many, so that other workers can have it.
static void finish_delivery(struct webhook *webhook, struct delivery *delivery)
{
    const uint64_t place = delivery->place;
    remove_delivery(webhook, delivery);
    if (!is_ending(webhook) && !webhook_queue_uses_place(&webhook->queue, place) &&
        webhook->member.places_count >
            webhook->queue.jobs + webhook_queue_count(&webhook->queue).spare_places) {
        group_member_release(&webhook->member, place);
    }
}

// After a reset, an event from before it would overtake those that come again, or be sent although
// the reset has skipped it. A new delivery gets its generation once no question about that is open.
static void forget_void_deliveries(struct webhook *webhook)
{
    const struct generation *current = &webhook->member.generation;
    LIST_FOR_EACH(&webhook->queue.deliveries, link)
    {
        struct delivery *delivery = delivery_of(link);
        if (delivery->is_erased && !delivery->is_running) {
            tell_group(webhook, (struct acknowledgement){ACK_ONE, delivery->place, delivery->id});
            finish_delivery(webhook, delivery);
        } else if (delivery->generation.counter == 0) {
            delivery->generation = current->ticket == 0 ? current->id : delivery->generation;
        } else if (weir_id_compare(delivery->generation, current->id) && !delivery->is_running) {
            finish_delivery(webhook, delivery);
        }
    }
}

static void keep_in_flight(struct webhook *webhook)
{
    const struct instant now = clock_now();
    if (!instant_reached(webhook->extend_at, now)) {
        return;
    }
    webhook->extend_at = clock_after_ms(webhook->ack_wait_ms / EXTENSIONS_PER_ACK_WAIT + 1);
    LIST_FOR_EACH(&webhook->queue.deliveries, link)
    {
        const struct delivery *delivery = delivery_of(link);
        const struct instant from = delivery_extends_from(delivery, webhook->ack_wait_ms);
        if (!instant_reached(from, now)) {
            webhook->extend_at = instant_earlier(webhook->extend_at, from);
            continue;
        }
        tell_group(webhook, (struct acknowledgement){ACK_WORKING, delivery->place, delivery->id});
    }
}

// --- Answers -----------------------------------------------------------------------------------

static void on_success(struct webhook *webhook, struct delivery *delivery)
{
    webhook_queue_note_progress(&webhook->queue);
    tell_group(webhook, (struct acknowledgement){ACK_ONE, delivery->place, delivery->id});
    finish_delivery(webhook, delivery);
    progress_update(&webhook->progress, ++webhook->delivered, clock_now());
}

static void on_refusal(struct webhook *webhook, struct delivery *delivery)
{
    char id[WEIR_ID_TEXT_SIZE];
    char reason[WEBHOOK_FAILURE_SIZE];
    weir_id_format(delivery->id, id);
    delivery_describe_failure(delivery, reason);
    progress_clear(&webhook->progress);
    const long status = delivery_status(delivery);
    bool parks = status / 100 == 4 && webhook->options->webhook.parks_at[status - 400];
    cli_say("event %s, attempt %" PRIu32 ": %s%s", id, delivery->attempt, reason,
            parks ? "; parking it" : "");
    uint32_t delay_ms = retry_backoff_nack_ms(webhook->backoff, delivery->attempt - 1);
    tell_group(webhook, (struct acknowledgement){parks ? ACK_PARK : ACK_NOT, delivery->place,
                                                 delivery->id, delay_ms, reason});
    finish_delivery(webhook, delivery);
    webhook->failed++;
}

static void on_outage(struct webhook *webhook, struct delivery *delivery)
{
    if (delivery->tries.outages == 1) {
        delivery->outage.stuck_at = clock_after_ms(STUCK_AFTER_MS);
        webhook_queue_note_progress(&webhook->queue);
    }
    delivery_hold(delivery);
    // An event that is sent for the first time may still succeed.
    const struct webhook_counts counts = webhook_queue_count(&webhook->queue);
    bool is_hopeless = (delivery->outage.count_in_row >= ONCE_OUTAGES_MAX &&
                        counts.running == counts.running_retries) ||
                       webhook->pace.pauses_in_row >= ONCE_OUTAGES_MAX;
    if (is_hopeless && webhook->options->is_once && !is_ending(webhook)) {
        memcpy(webhook->failure, delivery->outage.reason, sizeof webhook->failure);
        end_with_error(webhook, ERR_CONNECT,
                       "the receiver is still unavailable; run this again later");
    }
}

static void on_answer(struct webhook *webhook, struct delivery *delivery)
{
    const struct webhook_answer answer = delivery_answer(delivery);
    const size_t held_count = webhook_queue_count(&webhook->queue).held;
    switch (webhook_pace_judge(&webhook->pace, &delivery->tries, answer, held_count, clock_now())) {
    case WEBHOOK_DONE:
        on_success(webhook, delivery);
        break;
    case WEBHOOK_HELD:
        on_outage(webhook, delivery);
        break;
    case WEBHOOK_REFUSED:
        on_refusal(webhook, delivery);
        break;
    }
}

static void take_answers(struct webhook *webhook)
{
    LIST_FOR_EACH(&webhook->queue.deliveries, link)
    {
        struct delivery *delivery = delivery_of(link);
        const struct http_exchange *exchange = &delivery->exchange;
        if (!delivery->is_running || exchange->result == HTTP_RUNNING) {
            continue;
        }
        if (exchange->has_invalid_url) {
            delivery_end_request(delivery);
            end_with_error(webhook, ERR_INVALID,
                           "--to is not a valid URL: check its host, port and escapes");
        } else {
            on_answer(webhook, delivery);
        }
    }
}

// Tells the log, systemd and the cluster why the oldest held delivery waits.
static void show_outage(struct webhook *webhook)
{
    const struct delivery *held = webhook_queue_oldest_held(&webhook->queue);
    const char *reason = held ? held->outage.reason : "";
    const struct generation *generation = &webhook->member.generation;
    bool is_stuck = held && instant_reached(held->outage.stuck_at, clock_now());
    outage_report_update(&webhook->report, is_stuck && !generation->is_paused ? reason : NULL);
    if (strcmp(reason, webhook->outage) == 0) {
        return;
    }
    snprintf(webhook->outage, sizeof webhook->outage, "%s", reason);
    unit_status_set(&webhook->unit, UNIT_PART_RECEIVER, reason);
    progress_clear(&webhook->progress);
    if (held) {
        cli_say("waiting for %s: %s", webhook->options->shown_url, reason);
    } else {
        cli_remark(webhook->cli, "no longer waiting for %s", webhook->options->shown_url);
    }
}

// --- The subscription --------------------------------------------------------------------------

static void on_tuning(struct webhook *webhook, const struct weir_definition *actual)
{
    webhook->ack_wait_ms = actual->ack_wait_ms > 0 ? actual->ack_wait_ms : ACK_WAIT_DEFAULT_MS;
    // The subscription's own retry delay comes before the option.
    webhook->backoff = definition_backoff(actual);
    if (actual->retry_delay_ms == 0 && webhook->definition.retry_delay_ms == WEIR_NO_RETRY_DELAY) {
        webhook->backoff.is_none = true;
    }
    webhook->extend_at = clock_now();
}

static void adopt_subscription(struct webhook *webhook, const struct weir_definition *actual)
{
    webhook->knows_subscription = true;
    webhook_queue_set_key(&webhook->queue, actual);
    if (!webhook_ids_are_unique(webhook->options, actual)) {
        message_ids_deinit(&webhook->ids);
        webhook->ids.follows_retries = true;
    }
}

// For a subscription that the node did not know before the attach. Returns 0 or the exit status.
static int adopt_attached(struct webhook *webhook)
{
    const struct weir_definition *actual = &webhook->definition;
    if (!webhook->member.has_created) {
        const struct weir_subscription_row *row;
        struct reason reason = {.text = "it was deleted"};
        int outcome = bookmark_read(webhook->options->name, webhook->member.weir, &row, &reason);
        if (outcome == WEIR_WOKEN) {
            return cli_status_of_signal(webhook->cli);
        }
        if (!row) {
            cli_say("cannot read subscription \"%s\": %s", webhook->options->name, reason.text);
            return outcome != 0 ? STATUS_CANNOT_CONNECT : STATUS_FAILURE;
        }
        actual = row->definition;
    }
    adopt_subscription(webhook, actual);
    return 0;
}

// Returns 0 or the exit status.
static int prepare_ids(struct webhook *webhook)
{
    if (!webhook->ids.follows_retries) {
        return webhook_ids_prepare(webhook->cli, webhook->options, webhook->member.weir,
                                   ONCE_OUTAGES_MAX, &webhook->ids);
    }
    if (webhook->options->message_ids == CONNECT_IDS_AS_CREATED) {
        cli_remark(webhook->cli, "this subscription was created by hand or for plain ids, so "
                                 "other clusters may send the same ids; see --message-ids");
    }
    return 0;
}

// An existing subscription with other patterns would send events that the receiver must not see.
// Returns 0 or the exit status.
static int check_definition(struct webhook *webhook)
{
    const char *name = webhook->options->name;
    const struct weir_definition *actual = NULL;
    int status = webhook_patterns_recover(webhook->cli, webhook->member.weir, name);
    if (status == 0) {
        status = definition_find(webhook->cli, webhook->member.weir, name, &actual);
    }
    if (!actual) {
        return status;
    }
    on_tuning(webhook, actual);
    adopt_subscription(webhook, actual);
    return webhook_patterns_check(webhook->cli, webhook->member.weir, webhook->options, actual);
}

static void on_attached(struct webhook *webhook)
{
    webhook->extend_at = clock_now();
    webhook->node_outages = 0;
    unit_status_set(&webhook->unit, UNIT_PART_NODE, "");
    if (webhook->has_all_places || is_ending(webhook)) {
        return;
    }
    webhook->has_all_places = true;
    webhook->attach.definition = NULL;
    bool accepts_loss = webhook->options->continues_after_gone || webhook->member.has_created;
    int status = webhook->knows_subscription ? 0 : adopt_attached(webhook);
    if (status == 0) {
        status =
            loss_marker_check(webhook->cli, webhook->member.weir, webhook->options, accepts_loss);
    }
    while (status == 0 && webhook->member.places_count < webhook->options->webhook.jobs) {
        status = group_member_attach(&webhook->member, &webhook->attach);
    }
    if (status != 0) {
        begin_ending(webhook, status);
    }
}

// Returns whether to try again.
static bool note_node_outage(struct webhook *webhook)
{
    unit_status_set(&webhook->unit, UNIT_PART_NODE, "no connection to weir");
    return ++webhook->node_outages < ONCE_OUTAGES_MAX || !webhook->options->is_once;
}

static void on_gone(struct webhook *webhook, uint64_t place, const struct weir_gone *gone)
{
    if (!gone->has_others && link_folder_has(gone->names.data, gone->names.length)) {
        return;
    }
    webhook->gone_count++;
    gone_say(gone, &webhook->member.gone_said);
    if (!webhook->options->continues_after_gone && webhook->gone_count == 1) {
        end_with_error(webhook, WEIR_ERR_GONE, LOSS_MARKER_TEXT);
        loss_marker_set(webhook->member.weir, webhook->options);
    } else if (gone->is_erased && !is_ending(webhook)) {
        webhook_erasure_check(&webhook->queue, webhook->member.weir, place);
    }
}

static void on_notice(struct webhook *webhook, const struct weir_notice *notice)
{
    backlog_notice(&webhook->backlog, notice);
    outage_report_notice(&webhook->report, notice);
    const enum weir_notice_kind kind = notice->kind; // the notice ends with the next request
    if (kind == WEIR_NOTICE_EVENT) {
        on_event(webhook, notice->subscription, notice->event);
        return;
    }
    progress_clear(&webhook->progress);
    if (kind == WEIR_NOTICE_MARK && notice->mark->kind == WEIR_MARK_GONE) {
        on_gone(webhook, notice->subscription, notice->mark->gone);
        return;
    }
    if (kind == WEIR_NOTICE_MARK && notice->mark->kind == WEIR_MARK_MOVED) {
        webhook->extend_at = clock_now(); // the new coordinator does not know our deliveries
    }
    const size_t places_count = webhook->member.places_count;
    int status;
    if (group_member_notice(&webhook->member, notice, &status)) {
        if (status == STATUS_NOT_FOUND && !is_ending(webhook)) {
            webhook_patterns_explain_end(webhook->member.weir, webhook->options->name);
        }
        // The unit must not restart the connector, which would create a deleted subscription again.
        begin_ending(webhook, status == STATUS_NOT_FOUND ? STATUS_FAILURE : status);
    } else if (webhook->member.generation.has_tuning) {
        on_tuning(webhook, &webhook->member.generation.tuning);
        webhook->places_when_asked = (uint32_t)places_count;
    } else if (kind == WEIR_NOTICE_ATTACHED) {
        on_attached(webhook);
    } else if (kind == WEIR_NOTICE_DISCONNECTED && !note_node_outage(webhook)) {
        end_with_error(webhook, ERR_CONNECT, "weir is still unavailable; run this again later");
    } else if (webhook->member.is_standing_by) {
        remove_deliveries(webhook);
        webhook->has_all_places = false;
    } else if (webhook->member.places_count < places_count) {
        webhook->grow_at = clock_after_ms(PLACE_RETRY_MS);
    }
}

// Also sends the acknowledgements. Returns whether more notices may wait.
static bool take_notices(struct webhook *webhook)
{
    struct group_member *member = &webhook->member;
    for (size_t i = 0; i <= HTTP_EXCHANGES_MAX && !member->has_ended; i++) {
        const struct weir_notice *notice;
        int outcome = weir_wait_next(member->weir, 0, &notice);
        if (outcome < 0) {
            end_with_error(webhook, outcome, weir_reason_text(member->weir));
            member->has_ended = true;
        }
        if (outcome != 0) {
            return false;
        }
        on_notice(webhook, notice);
    }
    return !member->has_ended;
}

// --- The loop ----------------------------------------------------------------------------------

// Ends a run with --once that has caught up. Returns when to check again.
static struct instant check_backlog(struct webhook *webhook)
{
    if (webhook->backlog.is_done) {
        begin_ending(webhook, STATUS_OK);
    }
    if (is_ending(webhook)) {
        return INSTANT_NEVER;
    }
    // The node counts the lag for each question, so a busy connector seldom asks. It must ask,
    // because a steady producer may leave no idle moment.
    struct instant due = !list_is_empty(&webhook->queue.deliveries)
                             ? webhook->check_at
                             : instant_earlier(webhook->check_at, webhook->idle_at);
    if (!instant_reached(due, clock_now())) {
        return due;
    }
    webhook->check_at = clock_after_ms(BUSY_CHECK_MS);
    int err = 0;
    struct instant next = backlog_ask(&webhook->backlog, webhook->member.weir, &err);
    if (err) {
        end_with_error(webhook, err, weir_reason_text(webhook->member.weir));
    }
    return next;
}

static void wait_for_work(struct webhook *webhook, struct instant until)
{
    struct group_member *member = &webhook->member;
    struct pollfd polled[HTTP_POLLED_MAX] = {{.fd = member->wakes.fd, .events = POLLIN},
                                             {.fd = -1}};
    if (!member->has_ended) {
        bool wants_output;
        polled[1].fd = weir_descriptor(member->weir, &wants_output);
        polled[1].events = wants_output ? POLLIN | POLLOUT : POLLIN;
        until = instant_earlier(until, (struct instant){.ns = weir_deadline(member->weir)});
    }
    int timeout_ms = (int)clock_timeout_ms(instant_earlier(until, clock_after_ms(POLL_MS_MAX)));
    int err = http_client_poll(webhook->http, polled, HTTP_POLLED_MAX, timeout_ms);
    if (err) {
        end_with_error(webhook, err, err_text(err));
    }
}

static void deliver_events(struct webhook *webhook)
{
    while (!instant_reached(webhook->stop_at, clock_now())) {
        keep_in_flight(webhook);
        struct instant until = take_notices(webhook) ? clock_now() : webhook->extend_at;
        if (*webhook->cli->signal) {
            begin_ending(webhook, cli_status_of_signal(webhook->cli));
        }
        forget_void_deliveries(webhook);
        follow_pacing(webhook);
        show_outage(webhook);
        until = instant_earlier(until, check_backlog(webhook));
        until = instant_earlier(until, start_requests(webhook));
        until = take_spare_place(webhook) ? clock_now() : until;
        if (is_ending(webhook) && webhook_queue_count(&webhook->queue).running == 0) {
            return;
        }
        wait_for_work(webhook, until);
        take_answers(webhook);
    }
}

// Gives the unfinished events back, without using their attempts.
static void leave_group(struct webhook *webhook)
{
    struct group_member *member = &webhook->member;
    progress_clear(&webhook->progress);
    remove_deliveries(webhook);
    for (size_t i = 0; i < member->places_count; i++) {
        group_member_unread(member, member->places[i], (struct weir_id){0});
    }
    group_member_leave(member);
    backlog_report_end(&webhook->backlog, member->weir);
    outage_report_close(&webhook->report, webhook->failure, &webhook->pace);
    if (webhook->failed > 0) {
        cli_remark(webhook->cli, "`weir subscriptions show %s' says whether events were parked",
                   member->name);
    }
    cli_remark(webhook->cli, "%" PRIu64 " delivered, %" PRIu64 " failed attempt%s",
               webhook->delivered, webhook->failed, webhook->failed == 1 ? "" : "s");
}

// Waits for a node. Returns 0 or the exit status; close the member in any case.
static int open_member(struct webhook *webhook)
{
    const struct cli *cli = webhook->cli;
    struct attempts attempts = {.wake_fd = cli->wake_fd};
    while (attempts_next(&attempts)) {
        if (attempts.failures > 0) {
            group_member_close(&webhook->member);
        }
        int status = group_member_open(&webhook->member, cli, cli->wake_fd, true, &webhook->attach);
        if (status != STATUS_CANNOT_CONNECT || !note_node_outage(webhook)) {
            return status;
        }
        attempts_fail(&attempts, NULL);
    }
    return cli_status_of_signal(cli);
}

// Returns the exit status.
static int attach_and_follow(struct webhook *webhook)
{
    const struct connect_options *options = webhook->options;
    struct group_member *member = &webhook->member;
    int status;
    if ((status = open_member(webhook)) || (status = check_definition(webhook)) ||
        (status = prepare_ids(webhook))) {
        return status;
    }
    outage_report_init(&webhook->report, member->weir, options, &webhook->pace);
    if ((status = group_member_attach(member, &webhook->attach))) {
        return status;
    }
    member->follows_tuning = true;
    member->is_standby = true;
    member->asked = &options->webhook.definition.definition;
    progress_init(&webhook->progress, webhook->cli->connection.is_quiet, clock_now());
    backlog_init(&webhook->backlog, options->is_once ? options->name : NULL);
    deliver_events(webhook);
    leave_group(webhook);
    backlog_deinit(&webhook->backlog);
    return webhook->status;
}

static int open_http(struct webhook *webhook, struct reason *reason)
{
    const struct connect_options *options = webhook->options;
    if (options->remote_ca && access(options->remote_ca, R_OK) != 0) {
        return reason_set(reason, ERR_IO, "cannot read --remote-ca %s: %s", options->remote_ca,
                          strerror(errno));
    }
    const struct http_settings settings = {
        .ca_file = options->remote_ca,
        .timeout_ms = (uint32_t)options->webhook.timeout_ms,
        .discards_bodies = true,
    };
    int err = webhook_secret_read(options->webhook.secret_file, &webhook->key, reason);
    if (!err && options->webhook.headers_file) {
        err = webhook_headers_read(&webhook->headers, options->webhook.headers_file, reason);
    }
    return err ? err : http_client_open(&settings, &webhook->http, reason);
}

int webhook_main(const struct cli *cli, const struct connect_options *options)
{
    assert(options->webhook.jobs > 0 && options->webhook.jobs <= HTTP_EXCHANGES_MAX);
    struct cli tolerant = *cli;
    tolerant.connection.fails_on_gone = false; // on_gone decides
    struct connection_addresses addresses;
    connection_options_addresses(&cli->connection, &addresses);
    if (addresses.count == 1) {
        tolerant.connection.connect_timeout_ms = ONLY_NODE_TIMEOUT_MS;
    }
    struct webhook webhook = {
        .cli = &tolerant,
        .options = options,
        .definition = options->webhook.definition.definition,
        .attach = {.size = sizeof webhook.attach,
                   .name = options->name,
                   .definition = &webhook.definition,
                   .in_flight = 1},
        .queue.jobs = options->webhook.jobs,
        .unit = UNIT_STATUS_INIT,
        .stop_at = INSTANT_NEVER,
        .member.wakes.fd = -1,
    };
    webhook.definition.queue = WEBHOOK_QUEUE;
    if (webhook.definition.retry_delay_ms == 0) { // so that the coordinator chooses the pauses
        webhook.definition.retry_delay_ms = RETRY_DELAY_DEFAULT_MS;
    }
    list_init(&webhook.queue.deliveries);
    on_tuning(&webhook, &webhook.definition);

    struct reason reason = {0};
    int status;
    int err = open_http(&webhook, &reason);
    if (err) {
        cli_say("%s", reason.text[0] ? reason.text : err_text(err));
        status = err == ERR_MEMORY ? STATUS_NO_RESOURCES : STATUS_FAILURE;
    } else {
        status = attach_and_follow(&webhook);
        group_member_close(&webhook.member);
    }
    http_client_close(webhook.http);
    message_ids_deinit(&webhook.ids);
    webhook_headers_deinit(&webhook.headers);
    buffer_deinit(&webhook.key);
    return status;
}
