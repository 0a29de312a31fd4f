// A scan may end before its subscription does. The credit is small, so that few events cross the
// line in vain, and link_end_next_notice drops them.

#include "client-cli/link/link_scan.h"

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

static int visit_events(struct link_end *end, link_scan_visit *visit, void *context)
{
    for (;;) {
        const struct weir_notice *notice;
        struct instant until = instant_add(clock_now(), duration_ms(NOTICE_TIMEOUT_MS));
        int outcome = link_end_next_notice(end, until, &notice);
        if (outcome == WEIR_LATE) {
            return link_end_fail(end, ERR_TIMEOUT, "the node has not answered in time");
        }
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
