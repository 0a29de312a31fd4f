// Timers: events that appear later.
//
// weir_produce sets them, with `due_ms` or `delay_ms` in its options, and so does a part of a
// transaction. When a timer is due, its event appears exactly once, with the timer's id as the
// attribute "timer". Timers need a cluster of format 4: otherwise the result is
// WEIR_ERR_UNSUPPORTED.
#pragma once

#include "client.h"
#include "outcomes.h"
#include "produce.h"
#include "request.h"
#include "values.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct weir_timer {
    const struct weir_event *event; // to come; with the timer's id, and the due time as timestamp
    uint64_t due_ms;                // UTC
    uint64_t ttl_ms;                // of the event, from the firing; 0: none
    bool is_numbered;               // the event gets a number
    bool is_cancelled;              // only from weir_timers_show
    // The data is not complete. A list has at most 1 KiB of it, and a token that may only produce
    // gets neither data nor attributes.
    bool is_cut;
};

// Lists a page of the waiting timers whose namespaces match `pattern` (NULL: all), in the order
// in which they fire. `from` is empty at first, and then the result of
// weir_result_timers_next. Outcomes as for all requests (weir/request.h).
WEIR_API int weir_timers_list(struct weir *weir, const char *pattern, struct weir_bytes from,
                              const struct weir_request_options *options,
                              uint64_t *ticket_out) WEIR_MUST_CHECK;

// Shows one timer. The result is WEIR_ERR_NOT_FOUND unless it waits, or was cancelled recently.
WEIR_API int weir_timers_show(struct weir *weir, struct weir_id id,
                              const struct weir_request_options *options,
                              uint64_t *ticket_out) WEIR_MUST_CHECK;

// Cancels a timer of the namespace `name`. This is a transaction of one WEIR_PART_CANCEL, with the
// outcomes of weir_transact. `parts[0].removed` is 1 if the timer never fires, and 0 if it is not
// waiting: it has fired, was erased, or is unknown. The repeat of a transaction with a key has no
// `parts`; call this function to learn the outcome of its cancel.
WEIR_API int weir_timers_cancel(struct weir *weir, const char *name, struct weir_id id,
                                const struct weir_produce_options *options,
                                uint64_t *ticket_out) WEIR_MUST_CHECK;

// TIMERS: takes the next timer, like weir_result_event.
WEIR_API int weir_result_timer(const struct weir_result *result,
                               const struct weir_timer **timer_out) WEIR_MUST_CHECK;

// TIMERS: gives `from` for the next page, valid as long as the result. WEIR_NOTHING after the last.
WEIR_API int weir_result_timers_next(const struct weir_result *result,
                                     struct weir_bytes *from_out) WEIR_MUST_CHECK;

#ifdef __cplusplus
}
#endif
