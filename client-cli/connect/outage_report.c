// A cluster calls a connected worker `ok` until it is 15 minutes behind, and takes reports only for
// bookmarks. So a bookmark exists for as long as the outage, and carries the reason. Each process
// first deletes the bookmark that a killed one may have left; a living owner creates it again.

#include "client-cli/connect/outage_report.h"

#include <stdio.h>

#include "client-cli/common/clock.h"
#include "client-cli/follow/bookmark.h"

enum { INTERVAL_MS = 2000, CLOSE_TIMEOUT_MS = 2000 };

void outage_report_init(struct outage_report *report, struct weir *weir,
                        const struct connect_options *options)
{
    *report = (struct outage_report){
        .weir = weir, .patterns = &options->patterns, .row = OUTAGE_ROW_POSSIBLE};
    snprintf(report->bookmark, sizeof report->bookmark,
             PROCESSOR_BOOKMARK_PREFIX "%s" OUTAGE_SUFFIX, options->name);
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
    return bookmark_send_marker(report->bookmark, report->weir, report->patterns, &report->ticket);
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

void outage_report_close(struct outage_report *report)
{
    const struct weir_result *result;
    if (report->row == OUTAGE_ROW_POSSIBLE && send_request(report, NULL) == 0) {
        (void)!weir_wait_result(report->weir, report->ticket, CLOSE_TIMEOUT_MS, &result);
    }
}
