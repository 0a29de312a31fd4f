// A question about timers, and its answer. READ_ROWS (read.h) takes one beside its lookups.
#pragma once

#include "proto/model/events/version_vector.h"
#include "proto/model/numbered/timer.h"

#define TIMER_NONE_DUE UINT64_MAX

enum timers_query_kind {
    // The waiting timers above `after` that are due up to `until_ms`, in the order of their places.
    // With `rows_max` 0 it finds only `position` and `next_due_ms`.
    TIMERS_DUE,
    // A page of the waiting timers whose targets match the read's filter, in the order of their
    // places. Steps advance `from`.
    TIMERS_PAGE,
    TIMERS_ONE, // the timer `id`, if it waits or is cancelled
};

// The submitter owns the buffers.
struct timers_query {
    enum timers_query_kind kind;
    struct timer_place after;
    uint64_t until_ms;
    struct event_id id;
    struct buffer from;                  // empty: the first page
    const struct version_vector *inside; // only a FIRED inside it counts; NULL: all do
    uint32_t rows_max;
    size_t bytes_max;      // about; the first row may be larger
    bool passes_cancelled; // also after `rows_max` is reached, up to `until_ms`
    bool lists_cancelled;  // PAGE: also the cancelled timers whose SETs the log still has

    // Results.
    struct buffer rows;          // timer_row_next
    struct timer_place position; // of the newest FIRED, or zeros
    struct timer_place passed;   // DUE: the last place that it looked at, also if it was cancelled
    uint64_t next_due_ms; // of the first place after those that it looked at, or TIMER_NONE_DUE
    bool has_more;        // a limit has ended the step
    uint64_t hides_by;    // the rows lack the timers of all removals up to this serial
};
