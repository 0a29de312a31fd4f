// A worker whose jobs are HTTP requests. One thread waits for the node, the receiver and signals.
//
// Each job has its own place in the group, with one event in flight. So the group delivers the
// events of a key one at a time, and repeats a failed event before the next. During an outage the
// events stay here and in flight, because a nack would use an attempt.

#include "client-cli/connect/webhook.h"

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
#include "client-cli/connect/loss_marker.h"
#include "client-cli/connect/outage_report.h"
#include "client-cli/connect/webhook_message.h"
#include "client-cli/connect/webhook_patterns.h"
#include "client-cli/follow/attempts.h"
#include "client-cli/subscriptions/backlog.h"
#include "client-cli/subscriptions/definition_found.h"
#include "client-cli/subscriptions/group_member.h"
#include "proto/base/list.h"
#include "proto/model/retry_backoff.h"

enum {
    ACK_WAIT_DEFAULT_MS = 30000,
    FIRST_EXTENSION_MS = 100, // an extended event stays ours if a node restarts
    EXTENSIONS_PER_ACK_WAIT = 3,
    RETRY_AFTER_S_MAX = 3600,
    ONCE_OUTAGES_MAX = 5,
    STUCK_AFTER_MS = 5000,  // shorter outages are not reported to the cluster
    STOP_TIMEOUT_MS = 5000, // for the requests that run when the connector ends
    BUSY_CHECK_MS = 2000,
    IDLE_AFTER_MS = 10,
    POLL_MS_MAX = 1000,
    FAILURE_SIZE = 200,
};

// For a subscription that was created without a retry delay.
static const struct retry_backoff DEFAULT_BACKOFF = {.delay_ms = 1000};

// An event, from its arrival until it is acknowledged or refused.
struct delivery {
    struct list_node node;
    uint64_t place;
    struct weir_id id;
    uint32_t attempt;
    uint64_t gone_count; // of the webhook, at its arrival
    struct webhook_message message;
    bool is_running;
    struct http_exchange exchange;
    struct {
        uint32_t count;        // of requests; 0: it has met no outage
        uint32_t count_in_row; // since the last success of any delivery
        struct instant retry_at;
        struct instant stuck_at;
        char reason[FAILURE_SIZE];
    } outage;
};

struct webhook {
    const struct cli *cli;
    const struct connect_options *options;
    struct buffer key;
    struct http_client *http;

    struct group_member member;
    struct weir_definition definition; // for a new subscription
    struct weir_attach_options attach;
    uint32_t ack_wait_ms;
    bool has_backoff;
    bool has_all_places;
    uint32_t node_outages; // in a row
    struct instant extend_at;
    struct backlog backlog;
    struct instant check_at; // of the backlog, even if there are deliveries
    struct instant idle_at;  // shortly after the end of the last delivery

    struct list_node deliveries; // in the order of arrival
    size_t running_count;
    uint64_t gone_count;      // notices of removed events
    struct instant resume_at; // from Retry-After: no request starts earlier

    char outage[FAILURE_SIZE]; // as printed last; "": none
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

static struct delivery *delivery_of(struct list_node *link)
{
    return container_of(link, struct delivery, node);
}

static void end_request(struct webhook *webhook, struct delivery *delivery)
{
    http_exchange_end(&delivery->exchange);
    webhook->running_count -= delivery->is_running;
    delivery->is_running = false;
}

static void remove_delivery(struct webhook *webhook, struct delivery *delivery)
{
    end_request(webhook, delivery);
    list_remove(&delivery->node);
    webhook->idle_at = clock_after_ms(IDLE_AFTER_MS);
    webhook_message_deinit(&delivery->message);
    free(delivery);
}

static void remove_deliveries(struct webhook *webhook)
{
    LIST_FOR_EACH(&webhook->deliveries, link)
    {
        remove_delivery(webhook, delivery_of(link));
    }
}

// A place gets a further event when the group has taken the previous one back. After a reconnection
// it may have both in flight, so only the deliveries before these two are forgotten.
static void make_room(struct webhook *webhook, uint64_t place)
{
    struct delivery *previous = NULL;
    LIST_FOR_EACH(&webhook->deliveries, link)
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
    if (event->attempt > 1) {
        webhook->extend_at = clock_now(); // or the node assumes that we wait for more events
    }
    webhook->extend_at = instant_earlier(webhook->extend_at, clock_after_ms(FIRST_EXTENSION_MS));
    LIST_FOR_EACH(&webhook->deliveries, link)
    {
        if (weir_id_compare(delivery_of(link)->id, event->id) == 0) {
            delivery_of(link)->place = place;
            return;
        }
    }
    make_room(webhook, place);
    struct delivery *delivery = malloc(sizeof *delivery);
    if (!delivery) {
        end_with_error(webhook, ERR_MEMORY, err_text(ERR_MEMORY));
        return;
    }
    *delivery = (struct delivery){.place = place,
                                  .id = event->id,
                                  .attempt = event->attempt,
                                  .gone_count = webhook->gone_count};
    list_init(&delivery->node);
    list_append(&webhook->deliveries, &delivery->node);
    int err = webhook_message_init(&delivery->message, event);
    if (err) {
        end_with_error(webhook, err, err_text(err));
    }
}

static void start_request(struct webhook *webhook, struct delivery *delivery)
{
    const struct webhook_message *message = &delivery->message;
    struct buffer headers = {0};
    if (webhook_message_sign(message, buffer_bytes(&webhook->key), time(NULL), &headers) != 0 ||
        http_exchange_start(&delivery->exchange, webhook->http, "POST", webhook->options->url,
                            buffer_bytes(&headers), buffer_bytes(&message->body)) != 0) {
        end_with_error(webhook, ERR_MEMORY, err_text(ERR_MEMORY));
    } else {
        delivery->is_running = true;
        webhook->running_count++;
    }
    buffer_deinit(&headers);
}

// Returns when the next request is due.
static struct instant start_requests(struct webhook *webhook)
{
    const struct instant now = clock_now();
    if (!instant_reached(webhook->resume_at, now)) {
        return webhook->resume_at;
    }
    struct instant next = INSTANT_NEVER;
    LIST_FOR_EACH(&webhook->deliveries, link)
    {
        struct delivery *delivery = delivery_of(link);
        if (is_ending(webhook) || webhook->running_count == webhook->options->webhook.jobs) {
            break;
        }
        // A removed event no longer holds back its key, but its successor must not overtake it.
        if (delivery->gone_count != delivery_of(webhook->deliveries.next)->gone_count) {
            break;
        }
        if (!instant_reached(delivery->outage.retry_at, now)) {
            next = instant_earlier(next, delivery->outage.retry_at);
        } else if (!delivery->is_running) {
            start_request(webhook, delivery);
        }
    }
    return next;
}

static void keep_in_flight(struct webhook *webhook)
{
    if (!instant_reached(webhook->extend_at, clock_now())) {
        return;
    }
    LIST_FOR_EACH(&webhook->deliveries, link)
    {
        const struct delivery *delivery = delivery_of(link);
        tell_group(webhook, (struct acknowledgement){ACK_WORKING, delivery->place, delivery->id});
    }
    webhook->extend_at = clock_after_ms(webhook->ack_wait_ms / EXTENSIONS_PER_ACK_WAIT + 1);
}

// --- Answers -----------------------------------------------------------------------------------

// A final status counts, even if the rest of the answer is missing.
static bool has_status(const struct http_exchange *exchange)
{
    return exchange->status >= 200;
}

static void describe_failure(const struct http_exchange *exchange, char out[FAILURE_SIZE])
{
    if (has_status(exchange)) {
        snprintf(out, FAILURE_SIZE, "HTTP status %ld%s", exchange->status,
                 exchange->status / 100 == 3 ? "; redirects are not followed, so correct --to"
                                             : "");
    } else {
        snprintf(out, FAILURE_SIZE, "%s: %s%s",
                 exchange->has_sent_body ? "no answer" : "no connection", exchange->failure,
                 exchange->result == HTTP_UNTRUSTED ? "; check the certificate and --remote-ca"
                                                    : "");
    }
}

static void on_success(struct webhook *webhook, struct delivery *delivery)
{
    LIST_FOR_EACH(&webhook->deliveries, link)
    {
        delivery_of(link)->outage.count_in_row = 0;
    }
    tell_group(webhook, (struct acknowledgement){ACK_ONE, delivery->place, delivery->id});
    remove_delivery(webhook, delivery);
    progress_update(&webhook->progress, ++webhook->delivered, clock_now());
}

static void on_refusal(struct webhook *webhook, struct delivery *delivery)
{
    char id[WEIR_ID_TEXT_SIZE];
    char reason[FAILURE_SIZE];
    weir_id_format(delivery->id, id);
    describe_failure(&delivery->exchange, reason);
    progress_clear(&webhook->progress);
    cli_say("event %s, attempt %" PRIu32 ": %s", id, delivery->attempt, reason);
    uint32_t delay_ms =
        webhook->has_backoff ? 0 : retry_backoff_ms(DEFAULT_BACKOFF, delivery->attempt - 1);
    tell_group(webhook,
               (struct acknowledgement){ACK_NOT, delivery->place, delivery->id, delay_ms, reason});
    remove_delivery(webhook, delivery);
    webhook->failed++;
}

static void on_outage(struct webhook *webhook, struct delivery *delivery)
{
    int64_t pause_s = delivery->exchange.retry_after_s;
    if (pause_s > 0) {
        struct instant at =
            clock_after_ms(1000 * (pause_s < RETRY_AFTER_S_MAX ? pause_s : RETRY_AFTER_S_MAX));
        webhook->resume_at = instant_reached(at, webhook->resume_at) ? webhook->resume_at : at;
    }
    if (delivery->outage.count == 0) {
        delivery->outage.stuck_at = clock_after_ms(STUCK_AFTER_MS);
    }
    delivery->outage.retry_at = clock_after_ms(attempts_pause_ms(delivery->outage.count++));
    describe_failure(&delivery->exchange, delivery->outage.reason);
    end_request(webhook, delivery);
    if (++delivery->outage.count_in_row == ONCE_OUTAGES_MAX && webhook->options->is_once) {
        end_with_error(webhook, ERR_CONNECT,
                       "the receiver is still unavailable; run this again later");
    }
}

static void take_answers(struct webhook *webhook)
{
    LIST_FOR_EACH(&webhook->deliveries, link)
    {
        struct delivery *delivery = delivery_of(link);
        const struct http_exchange *exchange = &delivery->exchange;
        if (!delivery->is_running || exchange->result == HTTP_RUNNING) {
            continue;
        }
        if (exchange->has_invalid_url) {
            end_request(webhook, delivery);
            end_with_error(webhook, ERR_INVALID,
                           "--to is not a valid URL: check its host, port and escapes");
        } else if (exchange->status / 100 == 2) {
            on_success(webhook, delivery);
        } else if (exchange->status == 429 || exchange->status == 503 ||
                   (!has_status(exchange) && !exchange->has_sent_body)) {
            on_outage(webhook, delivery);
        } else {
            on_refusal(webhook, delivery);
        }
    }
}

// Tells the log, systemd and the cluster why the oldest held delivery waits.
static void show_outage(struct webhook *webhook)
{
    const struct delivery *held = NULL;
    LIST_FOR_EACH(&webhook->deliveries, link)
    {
        if (!held && delivery_of(link)->outage.count > 0) {
            held = delivery_of(link);
        }
    }
    const char *reason = held ? held->outage.reason : "";
    bool is_stuck = held && instant_reached(held->outage.stuck_at, clock_now());
    outage_report_update(&webhook->report, is_stuck ? reason : NULL);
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
    webhook->has_backoff =
        actual->retry_delay_ms > 0 || webhook->definition.retry_delay_ms == WEIR_NO_RETRY_DELAY;
    webhook->extend_at = clock_now();
}

// An existing subscription with other patterns would send events that the receiver must not see.
// Returns 0 or the exit status.
static int check_definition(struct webhook *webhook)
{
    const char *name = webhook->options->name;
    const struct weir_definition *actual;
    int status = definition_find(webhook->cli, webhook->member.weir, name, &actual);
    if (!actual) {
        return status;
    }
    on_tuning(webhook, actual);
    const struct weir_definition selection = {
        .patterns = webhook->definition.patterns,
        .patterns_count = webhook->definition.patterns_count,
        .order = webhook->definition.order,
    };
    const char *changed_option = definition_difference(&selection, actual);
    if (changed_option && webhook->options->accepts_changes) {
        return webhook_patterns_change(webhook->cli, webhook->member.weir, webhook->options);
    }
    if (changed_option) {
        cli_say("subscription \"%s\" already exists with a different %s: choose another name, go "
                "on with --accept-changes, or start over with `weir subscriptions delete %s'",
                name, changed_option, name);
        return STATUS_FAILURE;
    }
    return status;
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
    int status =
        loss_marker_check(webhook->cli, webhook->member.weir, webhook->options, accepts_loss);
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

static void on_gone(struct webhook *webhook, const struct weir_gone *gone)
{
    if (!gone->has_others && link_folder_has(gone->names.data, gone->names.length)) {
        return;
    }
    webhook->gone_count++;
    gone_say(gone, &webhook->member.gone_said);
    if (!webhook->options->continues_after_gone && webhook->gone_count == 1) {
        end_with_error(webhook, WEIR_ERR_GONE, LOSS_MARKER_TEXT);
        loss_marker_set(webhook->member.weir, webhook->options);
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
        on_gone(webhook, notice->mark->gone);
        return;
    }
    if (kind == WEIR_NOTICE_MARK && notice->mark->kind == WEIR_MARK_MOVED) {
        webhook->extend_at = clock_now(); // the new coordinator does not know our deliveries
    }
    int status;
    if (group_member_notice(&webhook->member, notice, &status)) {
        // The unit must not restart the connector, which would create a deleted subscription again.
        begin_ending(webhook, status == STATUS_NOT_FOUND ? STATUS_FAILURE : status);
    } else if (webhook->member.generation.has_tuning) {
        on_tuning(webhook, &webhook->member.generation.tuning);
    } else if (kind == WEIR_NOTICE_ATTACHED) {
        on_attached(webhook);
    } else if (kind == WEIR_NOTICE_DISCONNECTED && !note_node_outage(webhook)) {
        end_with_error(webhook, ERR_CONNECT, "weir is still unavailable; run this again later");
    } else if (webhook->member.is_standing_by) {
        remove_deliveries(webhook);
        webhook->has_all_places = false;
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
    struct instant due = !list_is_empty(&webhook->deliveries)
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
        show_outage(webhook);
        until = instant_earlier(until, check_backlog(webhook));
        until = instant_earlier(until, start_requests(webhook));
        if (is_ending(webhook) && webhook->running_count == 0) {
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
    outage_report_close(&webhook->report);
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
        (status = group_member_attach(member, &webhook->attach))) {
        return status;
    }
    member->follows_tuning = true;
    member->is_standby = true;
    member->asked = &options->webhook.definition.definition;
    outage_report_init(&webhook->report, member->weir, options);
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
    return err ? err : http_client_open(&settings, &webhook->http, reason);
}

int webhook_main(const struct cli *cli, const struct connect_options *options)
{
    assert(options->webhook.jobs > 0 && options->webhook.jobs <= HTTP_EXCHANGES_MAX);
    struct cli tolerant = *cli;
    tolerant.connection.fails_on_gone = false; // on_gone decides
    struct webhook webhook = {
        .cli = &tolerant,
        .options = options,
        .definition = options->webhook.definition.definition,
        .attach = {.size = sizeof webhook.attach,
                   .name = options->name,
                   .definition = &webhook.definition,
                   .in_flight = 1},
        .unit = UNIT_STATUS_INIT,
        .stop_at = INSTANT_NEVER,
        .member.wakes.fd = -1,
    };
    list_init(&webhook.deliveries);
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
    buffer_deinit(&webhook.key);
    return status;
}
