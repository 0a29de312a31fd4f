// The events that a link or connector has skipped since it last stored one.
#pragma once

#include "client/weir.h"
#include "proto/base/instant.h"
#include "proto/base/message.h"
#include "proto/base/utf8.h"

enum { SKIP_REASON_SIZE = 480 };

// Zero-initialised, it is empty.
struct skip_series {
    uint64_t count;
    struct instant since;          // the first skip
    char reason[SKIP_REASON_SIZE]; // of the last one
};

static inline void skip_series_add(struct skip_series *series, const char *reason,
                                   struct instant now)
{
    series->since = series->count++ == 0 ? now : series->since;
    message_format(series->reason, sizeof series->reason, "%s", reason);
    utf8_clean(series->reason);
}

static inline uint64_t skip_series_age_ms(const struct skip_series *series, struct instant now)
{
    bool has_age = series->count > 0 && now.ns > series->since.ns;
    return has_age ? (uint64_t)(now.ns - series->since.ns) / 1000000 : 0;
}

// Sets the skips of a report, which then points into the series.
static inline void skip_series_fill(const struct skip_series *series, uint64_t total,
                                    struct instant now, struct weir_report *report)
{
    report->has_skips = true;
    report->skipped = total;
    report->skipped_in_row = series->count;
    report->skipping_ms = skip_series_age_ms(series, now);
    report->skip_reason = series->count > 0 ? series->reason : NULL;
}
