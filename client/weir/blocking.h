// Blocking calls, for simple programs.
//
// Timeouts are in milliseconds; -1: wait for ever; 0: do not wait. With such a client, do not call
// the functions of weir/connection.h, except weir_deadline.
#pragma once

#include "client.h"
#include "notice.h"
#include "outcomes.h"
#include "produce.h"
#include "request.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

// Makes a client with a socket of its own, and waits until it is connected. WEIR_ERR_TIMEOUT: no
// node answered in time; the reason (may be NULL) says why the last one did not. WEIR_WOKEN; the
// errors of weir_new and weir_next (with WEIR_RECONNECT_LATER and NEVER: those of the last
// attempt). (The options decide how long a batch lingers, but every wait sends what there is.)
WEIR_API int weir_open(const struct weir_options *options, int64_t timeout_ms,
                       struct weir **weir_out, struct weir_reason *reason) WEIR_MUST_CHECK;

// The same function under another name, for the same reason as weir_new_v2.
WEIR_API int weir_open_v2(const struct weir_options *options, int64_t timeout_ms,
                          struct weir **weir_out, struct weir_reason *reason) WEIR_MUST_CHECK;
#define weir_open weir_open_v2

// Sends, receives and connects as needed until there is a notice. WEIR_LATE, WEIR_WOKEN, or the
// errors of weir_next.
WEIR_API int weir_wait_next(struct weir *weir, int64_t timeout_ms,
                            const struct weir_notice **notice_out) WEIR_MUST_CHECK;

// Sends the batch and waits for one result, which then appears neither as a notice nor in a
// callback. Notices that arrive meanwhile are kept for weir_wait_next. WEIR_NOTHING: the result was
// handed out before, or there is no such ticket; WEIR_LATE, WEIR_WOKEN; the errors of weir_next.
// produced_out->err says what became of the events; the views in it are valid until the next call.
WEIR_API int weir_wait_produced(struct weir *weir, uint64_t ticket, int64_t timeout_ms,
                                struct weir_produced *produced_out) WEIR_MUST_CHECK;

// The struct can grow, so the macro tells the library its size. The function above
// writes only the members up to `context`; this function writes `size` bytes.
WEIR_API int weir_wait_produced_sized(struct weir *weir, uint64_t ticket, int64_t timeout_ms,
                                      struct weir_produced *produced_out,
                                      size_t size) WEIR_MUST_CHECK;
#define weir_wait_produced(weir, ticket, timeout_ms, produced_out)                                 \
    weir_wait_produced_sized(weir, ticket, timeout_ms, produced_out, sizeof(struct weir_produced))

// Sends the batch and waits until at most `events_max` produced events have no result yet (0: all
// have one). Calls callbacks; results without a callback are consumed here. If one of those says
// that its events are not stored, this function returns its err at once, and weir_reason_text says
// why. Notices that arrive meanwhile are kept for weir_wait_next. WEIR_LATE, WEIR_WOKEN, or the
// errors of weir_next.
WEIR_API int weir_wait_settled(struct weir *weir, uint64_t events_max,
                               int64_t timeout_ms) WEIR_MUST_CHECK;

// Sends the request and waits for its result, which then does not appear as a notice. Notices that
// arrive meanwhile are kept for weir_wait_next. WEIR_NOTHING: the result was handed out before, or
// there is no such ticket; WEIR_LATE, WEIR_WOKEN; the errors of weir_next. Whether the request
// succeeded is in the result, which is valid until the next call of weir_wait_result.
WEIR_API int weir_wait_result(struct weir *weir, uint64_t ticket, int64_t timeout_ms,
                              const struct weir_result **result_out) WEIR_MUST_CHECK;

// Sends the pending acknowledgements and waits until all are answered; refusals appear as notices.
// Notices that arrive meanwhile are kept for weir_wait_next. WEIR_NOTHING: no such attachment, or
// it has ended; WEIR_LATE, WEIR_WOKEN; the errors of weir_next.
WEIR_API int weir_wait_acked(struct weir *weir, uint64_t attachment,
                             int64_t timeout_ms) WEIR_MUST_CHECK;

// A node is cut off if it reaches no majority of the members, and then lacks their new events.
// While a client with several addresses only follows (it has attachments, or subscriptions without
// an end), it asks its node about that every 3 s. If the node is cut off, the client tries the
// other addresses, and moves to a node that reaches more members. Otherwise it keeps its
// connection.
//
// This function does the same at once, for programs that do not follow. Call it after weir_open.
// With WEIR_RECONNECT_NEVER a client moves only during this call; if it follows afterwards, it ends
// with WEIR_ERR_CLOSED when there is a better node. WEIR_LATE, WEIR_WOKEN; the errors of weir_next.
WEIR_API int weir_wait_best_node(struct weir *weir, int64_t timeout_ms) WEIR_MUST_CHECK;

// Whether the node was cut off when the client last asked it. If so, `reason` (may be NULL) says
// how many members it reaches.
WEIR_API bool weir_is_cut_off(const struct weir *weir, struct weir_reason *reason);

// To use a client of weir_open in your own loop, with other clients or descriptors, call in turn:
//
//   weir_turn                connects, sends and receives without waiting; call it when the
//                            descriptor is ready or weir_deadline has passed
//   weir_next                until WEIR_NOTHING
//   weir_push                sends what you produced meanwhile
//   weir_descriptor          then wait for it, or until weir_deadline
//
// (Host names are looked up in a thread of the library, which takes no signals.) weir_turn returns
// 0 if something has arrived (call weir_next), otherwise WEIR_NOTHING.
WEIR_API int weir_turn(struct weir *weir);
WEIR_API void weir_push(struct weir *weir);

// The socket. Wait until it is readable or, if *wants_output_out is set, writable; -1: not
// connected now. It changes with every connection, and while connecting. This call also queues the
// batch for sending, unless it lingers.
WEIR_API int weir_descriptor(struct weir *weir, bool *wants_output_out);

// The clock of the blocking layer: CLOCK_MONOTONIC in nanoseconds.
WEIR_API int64_t weir_clock(void);

#ifdef __cplusplus
}
#endif
