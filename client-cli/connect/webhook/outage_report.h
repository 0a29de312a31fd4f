// Shows the outage of a webhook's receiver in `weir followers`, as the row process.NAME.outage.
//
// Its requests share the worker's connection, and never fail the work. Only the first and the last
// ones are waited for.
#pragma once

#include "client-cli/common/link_name.h"
#include "client-cli/connect/options.h"
#include "client-cli/connect/webhook/webhook_pace.h"
#include "proto/base/bookmark_name.h"
#include "proto/base/instant.h"

struct outage_report {
    struct weir *weir;
    const struct connect_options *options;
    char bookmark[sizeof PROCESSOR_BOOKMARK_PREFIX OUTAGE_SUFFIX + LINK_NAME_BYTES_MAX];
    enum { OUTAGE_ROW_ABSENT, OUTAGE_ROW_POSSIBLE } row;
    enum { OUTAGE_CREATE, OUTAGE_REPORT, OUTAGE_DELETE } request; // the last one
    uint64_t ticket;                                              // 0: it is answered
    struct instant due;                                           // of the next request
};

// Keeps `weir` and `options`. With --once, `pace` inherits the 502 and 504 of the previous run.
void outage_report_init(struct outage_report *report, struct weir *weir,
                        const struct connect_options *options, struct webhook_pace *pace);

// Call it at least once a second. `reason` is NULL while there is no outage.
void outage_report_update(struct outage_report *report, const char *reason);

// Takes every notice of the connection.
void outage_report_notice(struct outage_report *report, const struct weir_notice *notice);

// Deletes the row. If a run with --once has given up because of `failure`, the row instead keeps
// that until the next run; otherwise `failure` is "". Waits at most 2 s for each request.
void outage_report_close(struct outage_report *report, const char *failure,
                         const struct webhook_pace *pace);
