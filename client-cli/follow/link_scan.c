// A scan may end before its subscription does. The credit is small, so that few events cross the
// line in vain, and link_end_next_notice drops them.

#include "client-cli/follow/link_scan.h"

#include "client-cli/common/clock.h"

enum {
    CREDIT_BYTES = 256 * 1024,
    HEARTBEAT_MS = 10000,
    NOTICE_TIMEOUT_MS = 120000, // an event of 1 MiB on a line of 128 kbit/s takes half of this
};

static int begin_scan(struct link_end *end, struct weir_subscribe_options options)
{
    options.credit_bytes = CREDIT_BYTES;
    options.heartbeat_ms = HEARTBEAT_MS;
    return link_end_subscribe(end, options);
}

static int end_scan(struct link_end *end, int outcome)
{
    int err = weir_unsubscribe(end->weir, end->subscription);
    end->subscription = 0;
    return outcome != 0 || err == 0 ? outcome : link_end_fail(end, err, weir_err_text(err));
}

static int next_notice(struct link_end *end, const struct weir_notice **notice_out)
{
    struct instant until = instant_add(clock_now(), duration_ms(NOTICE_TIMEOUT_MS));
    int outcome = link_end_next_notice(end, until, notice_out);
    return outcome == WEIR_LATE
               ? link_end_fail(end, ERR_TIMEOUT, "the node has not answered in time")
               : outcome;
}

static int visit_events(struct link_end *end, link_scan_visit *visit, void *context)
{
    for (;;) {
        const struct weir_notice *notice;
        int outcome = next_notice(end, &notice);
        if (outcome != 0 || notice->kind == WEIR_NOTICE_END ||
            (notice->kind == WEIR_NOTICE_EVENT && !visit(context, notice->event))) {
            return outcome;
        }
    }
}

int link_scan_events(struct link_end *end, struct weir_subscribe_options options,
                     link_scan_visit *visit, void *context)
{
    options.stop = WEIR_STOP_NOW;
    int outcome = begin_scan(end, options);
    return end_scan(end, outcome != 0 ? outcome : visit_events(end, visit, context));
}

int link_scan_find_start(struct link_end *end, struct weir_subscribe_options options,
                         char **cursor_out)
{
    const char *cursor = NULL;
    int outcome = begin_scan(end, options);
    if (outcome == 0) {
        outcome = link_end_read_cursor(end, &cursor);
    }
    if (outcome == 0) {
        *cursor_out = strdup(cursor);
        outcome = *cursor_out ? 0 : ERR_MEMORY;
    }
    return end_scan(end, outcome);
}

// The node ignores attributes when it judges removals.
int link_scan_find_gone(struct link_end *end, struct weir_subscribe_options options,
                        bool *has_gone_out)
{
    const struct weir_attribute unlikely = {weir_text("weir-link-scan"), weir_text("none"),
                                            .is_text = true};
    options.attributes = &unlikely;
    options.attributes_count = 1;
    options.stop = WEIR_STOP_NOW;
    *has_gone_out = false;
    const struct weir_notice *notice;
    int outcome = begin_scan(end, options);
    while (outcome == 0 && !*has_gone_out && (outcome = next_notice(end, &notice)) == 0 &&
           notice->kind != WEIR_NOTICE_END) {
        *has_gone_out = notice->kind == WEIR_NOTICE_MARK && notice->mark->kind == WEIR_MARK_GONE;
    }
    return end_scan(end, outcome);
}
