// Reports the state of one direction of a link to its source and to systemd.
#pragma once

#include "client-cli/follow/reporter.h"
#include "client-cli/link/direction.h"

struct direction_report {
    const struct direction_config *config;
    const char *bookmark;
    struct reporter *reporter; // NULL: a reset, which does not report

    bool is_inline; // reports go over the link's own connection to a remote source
    struct instant sent_at;
    struct instant due; // INSTANT_NEVER: not before the next move or connection
    struct duration interval;
    uint64_t skipped; // as at the last step
    struct skip_series skipping;
};

// `config` and `bookmark` must outlive the report.
void direction_report_open(struct direction_report *report, const struct direction_config *config,
                           const char *bookmark);

// Call it after each step of the copier.
void direction_report_step(struct direction_report *report, const struct copier *copier,
                           enum copier_step done);

// Sends a report without waiting, if it is due. The caller passes the source's results on.
void direction_report_send(struct direction_report *report, struct weir *source);
void direction_report_take(struct direction_report *report, const struct weir_result *result);

// An exit status other than 0 reports the last error of this thread.
void direction_report_close(struct direction_report *report, int status);
