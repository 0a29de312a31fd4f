// A cluster calls a connected worker `ok` until it is 15 minutes behind, and takes reports only for
// bookmarks. So a bookmark exists for as long as the outage, and carries the reason. Each process
// first deletes the bookmark that a killed one may have left; a living owner creates it again.
//
// A run with --once that gives up leaves the bookmark. Its earliest timestamp tells the next run
// when the 502 and 504 answers began, because a worker's token may store nothing else.

#include "client-cli/connect/webhook/outage_report.h"

#include <stdio.h>

#include "client-cli/common/answer.h"
#include "client-cli/common/clock.h"
#include "client-cli/common/option_values.h"
#include "client-cli/follow/bookmark.h"
#include "client-cli/subscriptions/definition_found.h"

enum {
    INTERVAL_MS = 2000,
    TIMEOUT_MS = 2000,
    ONCE_DELAY_MS = 10000, // the previous run's row stays while this run may still fail too
    REASON_SIZE = 481,
};

static void inherit_outage(const struct outage_report *report, struct webhook_pace *pace)
{
    const struct weir_definition *marker = definition_peek(report->weir, report->bookmark);
    const uint64_t began_ms = marker ? marker->time_min_ms : 0;
    if (began_ms == 0) {
        return;
    }
    const struct weir_result *result;
    const struct weir_follower *row;
    uint64_t ticket = 0;
    int err = weir_followers_show(report->weir, report->bookmark, NULL, &ticket);
    if (answer_await_success(report->weir, err, ticket, ANSWER_TIMEOUT_MS, &result, NULL) != 0 ||
        weir_result_follower(result, &row) != 0 || row->heard_ago_ms == WEIR_FOLLOWER_UNKNOWN) {
        return;
    }
    const uint64_t ended_ms = moment_now_ms() - row->heard_ago_ms;
    const uint64_t lasted_ms = ended_ms > began_ms ? ended_ms - began_ms : 0;
    webhook_pace_inherit(pace, (uint32_t)(lasted_ms / 1000), row->heard_ago_ms, clock_now());
}

void outage_report_init(struct outage_report *report, struct weir *weir,
                        const struct connect_options *options, struct webhook_pace *pace)
{
    *report = (struct outage_report){.weir = weir, .options = options, .row = OUTAGE_ROW_POSSIBLE};
    snprintf(report->bookmark, sizeof report->bookmark,
             PROCESSOR_BOOKMARK_PREFIX "%s" OUTAGE_SUFFIX, options->name);
    if (options->is_once) {
        inherit_outage(report, pace);
        report->due = clock_after_ms(ONCE_DELAY_MS);
    }
}

static int send_request(struct outage_report *report, const char *reason)
{
    if (!reason) {
        report->request = OUTAGE_DELETE;
        return bookmark_send_delete(report->bookmark, report->weir, &report->ticket);
    }
    if (report->row == OUTAGE_ROW_POSSIBLE) {
        report->request = OUTAGE_REPORT;
        return weir_followers_report(report->weir, report->bookmark, reason, false, 0, NULL,
                                     &report->ticket);
    }
    report->request = OUTAGE_CREATE;
    report->row = OUTAGE_ROW_POSSIBLE;
    return bookmark_send_marker(report->bookmark, report->weir, &report->options->patterns, 0,
                                &report->ticket);
}

void outage_report_update(struct outage_report *report, const char *reason)
{
    bool has_work = reason || report->row == OUTAGE_ROW_POSSIBLE;
    if (has_work && report->ticket == 0 && instant_reached(report->due, clock_now())) {
        report->due = instant_add(clock_now(), duration_ms(INTERVAL_MS));
        (void)send_request(report, reason);
    }
}

void outage_report_notice(struct outage_report *report, const struct weir_notice *notice)
{
    if (notice->kind != WEIR_NOTICE_RESULT || notice->result->ticket != report->ticket) {
        return;
    }
    int err = notice->result->err;
    report->ticket = 0;
    if (err == WEIR_ERR_NOT_FOUND || (err == 0 && report->request == OUTAGE_DELETE)) {
        report->row = OUTAGE_ROW_ABSENT;
    } else if (err == 0 && report->request == OUTAGE_CREATE) {
        report->due = clock_now();
    }
}

// `err` and `*ticket` come from a request.
static void await_answer(struct weir *weir, int err, const uint64_t *ticket)
{
    const struct weir_result *result;
    (void)!answer_await(weir, err, *ticket, TIMEOUT_MS, &result, NULL);
}

static void leave_failure(const struct outage_report *report, const char *failure,
                          uint32_t gateway_s)
{
    struct weir *weir = report->weir;
    char reason[REASON_SIZE];
    uint64_t began_ms = 0;
    if (gateway_s > 0) {
        snprintf(reason, sizeof reason, "%s; 502 and 504 have lasted for %u s", failure, gateway_s);
        failure = reason;
        began_ms = moment_now_ms() - 1000 * (uint64_t)gateway_s;
    }
    uint64_t ticket = 0;
    await_answer(weir, bookmark_send_delete(report->bookmark, weir, &ticket), &ticket);
    await_answer(
        weir,
        bookmark_send_marker(report->bookmark, weir, &report->options->patterns, began_ms, &ticket),
        &ticket);
    await_answer(weir,
                 weir_followers_report(weir, report->bookmark, failure, true, 0, NULL, &ticket),
                 &ticket);
    // The worker is expected back at its next run, so it is away and not silent.
    await_answer(weir,
                 weir_followers_report(weir, report->options->name, NULL, true, 0, NULL, &ticket),
                 &ticket);
}

void outage_report_close(struct outage_report *report, const char *failure,
                         const struct webhook_pace *pace)
{
    if (failure[0] != '\0') {
        leave_failure(report, failure, webhook_pace_gateway_s(pace));
    } else if (report->row == OUTAGE_ROW_POSSIBLE) {
        await_answer(report->weir, send_request(report, NULL), &report->ticket);
    }
}
