// A link learns that the bookmark is its own only when it has reached both clusters. Until then it
// tells a remote source nothing, because another site may have the same name there. A local source
// is told of failures from the start, since "cannot reach the hub" is the commonest of them.
//
// The line to a remote source may be metered, and a hub may have thousands of sites. So a link that
// works reports there as seldom as it may, and over the connection that it has already.

#include "client-cli/link/direction_report.h"

#include "client-cli/common/clock.h"
#include "proto/base/message.h"

enum { RETRY_MS = 15000 }; // until a node names its interval

void direction_report_open(struct direction_report *report, const struct direction_config *config,
                           const char *bookmark)
{
    const struct reporter_config reporter = {
        .connection = config->source,
        .bookmark = bookmark,
        .unit = config->unit,
        .unit_part = config->source->is_remote ? 1 : 0,
        .pace_ms = (uint64_t)config->copier.heartbeat.ns / 1000000,
    };
    *report = (struct direction_report){
        .config = config,
        .bookmark = bookmark,
        .reporter = config->copier.is_reset ? NULL : reporter_open(&reporter),
        .due = INSTANT_NEVER,
        .interval = duration_ms(RETRY_MS),
    };
}

// Returns "" if the link works. A copier forgets a failure only when it has copied or caught up,
// which it cannot do while it stands by, or while stable order waits.
static const char *find_failure(const struct copier *copier, bool stands_by, enum copier_step done)
{
    if (stands_by && done == COPIER_READ_POSITION && copier->step == COPIER_READ_POSITION) {
        return "";
    }
    bool is_held = copier->stall.overdue[0] && copier->subscribed_at.ns != INSTANT_NEVER.ns;
    return copier->has_failed && !is_held ? copier->failure : copier->stall.overdue;
}

void direction_report_step(struct direction_report *report, const struct copier *copier,
                           enum copier_step done)
{
    const struct direction_config *config = report->config;
    bool stands_by = copier->still_since.ns != INSTANT_NEVER.ns;
    const char *failure = find_failure(copier, stands_by, done);
    char text[LAST_ERROR_SIZE] = "";
    if (failure[0]) {
        message_format(text, sizeof text, "link %s, %s: %s", config->copier.rules.name,
                       config->word, failure);
    }
    bool has_failed = failure[0] || copier->step == COPIER_STOP;
    bool is_remote = config->source->is_remote;
    bool needs_reporter =
        is_remote ? copier->owns_bookmark && has_failed : copier->owns_bookmark || has_failed;
    if (needs_reporter && !stands_by) {
        reporter_attach(report->reporter, copier->source.id, "");
    } else {
        reporter_detach(report->reporter);
    }
    reporter_set_failure(report->reporter, text);
    if (copier->owns_bookmark) {
        report->skipped = copier->next.report.skipped;
        report->skipping = copier->skipping;
        reporter_set_skips(report->reporter, report->skipped, &report->skipping);
    }
    if (done == COPIER_MOVE_BOOKMARK) {
        reporter_report_now(report->reporter);
    }
    bool was_inline = report->is_inline;
    report->is_inline = is_remote && copier->owns_bookmark && !has_failed && report->reporter;
    if (!report->is_inline) {
        report->due = INSTANT_NEVER;
    } else if (!was_inline || done == COPIER_MOVE_BOOKMARK || done == COPIER_CONNECT) {
        report->due = clock_now();
    }
}

void direction_report_send(struct direction_report *report, struct weir *source)
{
    const struct weir_request_options options = {
        .size = sizeof options, .context = report, .never_moves = true};
    if (instant_reached(report->due, clock_now())) {
        report->sent_at = clock_now();
        report->due = instant_add(report->sent_at, report->interval); // unless it is answered
        struct weir_report sent = {.size = sizeof sent};
        skip_series_fill(&report->skipping, report->skipped, report->sent_at, &sent);
        (void)!weir_followers_report_with(source, report->bookmark, &sent, &options, NULL);
    }
}

void direction_report_take(struct direction_report *report, const struct weir_result *result)
{
    const struct weir_follower *row;
    if (result->context != report || !report->is_inline) {
        return;
    }
    if (result->err == 0 && weir_result_follower(result, &row) == 0 && row->report_every_ms > 0) {
        report->interval = duration_ms(row->report_every_ms);
        const struct duration pause = {REPORTER_REMOTE_INTERVALS * report->interval.ns};
        report->due = instant_add(report->sent_at, pause);
    } else if (result->err == WEIR_ERR_UNSUPPORTED || result->err == WEIR_ERR_DENIED) {
        report->due = INSTANT_NEVER;
    }
}

void direction_report_close(struct direction_report *report, int status)
{
    reporter_close(report->reporter, status != 0 ? REPORTER_FAILED : REPORTER_STOPPED);
}
