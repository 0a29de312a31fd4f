// Requests about followers. A repeated report does no harm, so none is tied to one connection.

#include "client/size.h"
#include "client/weir_state.h"
#include "proto/model/subscriptions/follower.h"

static int keep_reason(struct asked *asked, const char *text, struct bytes *kept_out)
{
    uint8_t room[FOLLOWER_REASON_BYTES_MAX];
    return asked_keep(asked, follower_clean_reason(bytes_of_text(text ? text : ""), room),
                      kept_out);
}

static int fill_request(struct asked *asked, const char *name, const struct weir_report *given,
                        struct reason *reason)
{
    struct request_subscriptions *request = &asked->request.subscriptions;
    const struct bytes name_bytes = bytes_of_text(name ? name : "");
    struct weir_report report;
    if (!subscription_name_is_valid(name_bytes, reason)) {
        return ERR_INVALID;
    }
    if (!given) {
        return reason_set(reason, ERR_INVALID, "the report is NULL");
    }
    int err = size_read(given, &report, sizeof report, reason);
    if (err) {
        return err;
    }
    request->has_ended = report.has_ended;
    if (report.behind_ms > FOLLOWER_BEHIND_MS) {
        request->definition.ack_wait_ms = report.behind_ms;
    }
    request->skips = (struct request_skips){.is_given = report.has_skips,
                                            .total = report.skipped,
                                            .in_row = report.skipped_in_row,
                                            .age_ms = report.skipping_ms};
    err = asked_keep(asked, name_bytes, &request->name);
    err = err ? err : keep_reason(asked, report.reason, &request->reason);
    return err ? err : keep_reason(asked, report.skip_reason, &request->skips.reason);
}

static int ask(struct weir *weir, enum subscriptions_request_kind which, const char *name,
               const struct weir_report *report, const struct weir_request_options *options,
               uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = asked_new(REQUEST_SUBSCRIPTIONS, options, &asked, &reason);
    if (err == 0) {
        asked->request.subscriptions.which = which;
        err = fill_request(asked, name, report, &reason);
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

int weir_followers_list(struct weir *weir, struct weir_bytes after_name,
                        const struct weir_request_options *options, uint64_t *ticket_out)
{
    struct reason reason = {0};
    struct asked *asked = NULL;
    if (weir->err != 0) {
        return weir->err;
    }
    int err = asked_new(REQUEST_SUBSCRIPTIONS, options, &asked, &reason);
    if (err == 0) {
        struct request_subscriptions *request = &asked->request.subscriptions;
        request->which = SUBSCRIPTIONS_FOLLOWER;
        err = asked_keep(asked, bytes_of(after_name.data, after_name.length), &request->after_name);
    }
    return weir_ask(weir, err, asked, ticket_out, &reason);
}

int weir_followers_show(struct weir *weir, const char *name,
                        const struct weir_request_options *options, uint64_t *ticket_out)
{
    const struct weir_report nothing = {.size = sizeof nothing};
    return ask(weir, SUBSCRIPTIONS_FOLLOWER, name, &nothing, options, ticket_out);
}

int weir_followers_report(struct weir *weir, const char *name, const char *reason, bool has_ended,
                          uint32_t behind_ms, const struct weir_request_options *options,
                          uint64_t *ticket_out)
{
    const struct weir_report report = {
        .size = sizeof report, .reason = reason, .has_ended = has_ended, .behind_ms = behind_ms};
    return weir_followers_report_with(weir, name, &report, options, ticket_out);
}

int weir_followers_report_with(struct weir *weir, const char *name,
                               const struct weir_report *report,
                               const struct weir_request_options *options, uint64_t *ticket_out)
{
    return ask(weir, SUBSCRIPTIONS_REPORT, name, report, options, ticket_out);
}
