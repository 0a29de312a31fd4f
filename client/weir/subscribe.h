// Subscribing to events.
//
// A subscription hands out every matching event once. It remembers its position as a cursor, so it
// survives lost connections and changes of node. The library grants the node credit as the program
// takes notices: a program that takes none receives no more than credit_bytes, and the node keeps
// nothing for it except its position.
//
// At a new node, a subscription first waits briefly for this client's last write (weir/request.h).
#pragma once

#include "client.h"
#include "outcomes.h"
#include "values.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

enum weir_start {
    WEIR_START_BEGINNING = 0,
    WEIR_START_END = 1,      // after the events that the node has; a tail first waits a little for
                             // those that members have reported, unless it asks for the latest
    WEIR_START_AFTER_ID = 2, // after start_id, in canonical order
    WEIR_START_AT_ID = 3,
    WEIR_START_CURSOR = 4,
    WEIR_START_TIME = 5,
    WEIR_START_LAST = 6,   // the last start_last matching events
    WEIR_START_NUMBER = 7, // only for durable subscriptions; for others see number_min
};

enum weir_stop {
    WEIR_STOP_NEVER = 0,  // continues with new events as they arrive
    WEIR_STOP_NOW = 1,    // after the events that the node has when the subscription starts; a node
                          // that takes over delivers the same ones, once it has them
    WEIR_STOP_CURSOR = 2, // at the last event in stop_cursor
};

enum weir_order {
    WEIR_ORDER_ARRIVAL = 0, // existing events in canonical order, then new ones as they arrive
    WEIR_ORDER_STABLE = 1,  // always canonical order, the same on every node: an event waits until
                            // none can be added before it
};

struct weir_subscribe_options {
    size_t size;
    const char *const *patterns; // events that match any of these, or have one of the names;
    size_t patterns_count;       // both together at most 64; none: all events but those of weir
    const char *const *names;    // exact names
    size_t names_count;
    const struct weir_attribute *attributes; // only events with all of these (key and value)
    size_t attributes_count;                 // at most 16
    uint64_t time_min_ms;                    // only events from this time on; UTC
    enum weir_start start;
    struct weir_id start_id;
    const char *start_cursor;
    uint64_t start_time_ms; // UTC; each actor's first event from this time on, and all after it
    uint64_t start_last;    // 1 to 65,536
    enum weir_stop stop;
    const char *stop_cursor;
    enum weir_order order;
    bool has_marks;            // WEIR_MARK_FRONTIER in arrival order as well
    uint64_t limit;            // end after this many events; 0: no limit
    uint64_t credit_bytes;     // 0: 4 MiB; at most 1 GiB
    uint32_t heartbeat_ms;     // send a mark whenever nothing was sent for this long; 0: no marks
    const char *after;         // cursor that the first node must have reached; NULL: none
    uint32_t after_timeout_ms; // if it takes longer, the subscription ends with WEIR_ERR_TIMEOUT;
                               // 0: the default of the node (1 s)
    void *context;             // passed back with its notices
    // Only the numbered events from this number on, in the order of their numbers. Needs exactly
    // one name, or one pattern without wildcards. The number need not exist yet. Begins there at
    // once if `start` is BEGINNING; set it again when you resume from a cursor. 0: all events.
    uint64_t number_min;
    // Only events with a lower id; zeros: no bound. Needs a `stop`. With WEIR_START_LAST, the last
    // events are those before this id.
    struct weir_id before_id;
    // Only the matching event with the highest id of each namespace, in canonical order, and then
    // each new event whose id is higher still. Set it again when you resume from a cursor; the node
    // then waits until it has that cursor. Not with WEIR_START_LAST or WEIR_ORDER_STABLE.
    bool is_latest;
    // Asks for WEIR_MARK_SAFE after about so many events, and whenever no more are waiting; 0: no
    // such marks. Not with `is_latest`. A node that takes over between two safe points must get the
    // events that were handed out within 20 s, or the subscription ends with WEIR_ERR_TIMEOUT.
    uint64_t safe_point_events;
    // For each key among these, an event must have one of its values. They count towards the 16
    // `attributes`.
    const struct weir_attribute *any_attributes;
    size_t any_attributes_count;
    // UTC; ends with each actor's last event before this time. 0: no bound. Needs a `stop`.
    uint64_t before_time_ms;
};

// Events of these names, up to this cursor, were removed or lost.
struct weir_gone {
    struct weir_bytes names; // a namespace or a pattern
    const char *up_to;       // a cursor
    bool is_partial;         // only some of these events: single ids, or those with a time to live
    bool is_lost;            // they were given up with `weir cluster lost`
    bool has_others;         // other names or patterns lost events too
    bool is_uncertain;       // the node does not know whether the subscription has lost any of them
    bool is_erased;          // `weir rm` removed all of them
    // With `number_min`: the numbers that are gone, or with `is_partial` some of them. The first is
    // 0 if the node does not know it. Both are 0 for other subscriptions.
    uint64_t first_number;
    uint64_t last_number;
};

// Begins a subscription. `options` may be NULL: all events from the beginning, without end. No
// connection is needed yet. *subscription_out is never 0. WEIR_ERR_INVALID (a pattern, name,
// attribute or cursor is not valid: see weir_reason_text), WEIR_ERR_LIMIT (more than 1,024
// subscriptions), WEIR_ERR_UNSUPPORTED, WEIR_ERR_MEMORY; or the error with which this client ended.
WEIR_API int weir_subscribe(struct weir *weir, const struct weir_subscribe_options *options,
                            uint64_t *subscription_out) WEIR_MUST_CHECK;

// Ends a subscription. Events on their way may still arrive, then WEIR_NOTICE_END. Ending one that
// does not exist (any more) is not an error. WEIR_ERR_MEMORY.
WEIR_API int weir_unsubscribe(struct weir *weir, uint64_t subscription) WEIR_MUST_CHECK;

// The position of the subscription as text ("@1042.1,998.2"): after everything that was handed out,
// including the event of the last notice. A subscription started there, on any node of the cluster,
// continues with the next event. Save it once you have processed what was handed out. Valid until
// the next call. WEIR_NOTHING: not known yet, or no such subscription (one that has ended remains
// until the first call of weir_next after its end); WEIR_ERR_MEMORY.
WEIR_API int weir_cursor(struct weir *weir, uint64_t subscription,
                         const char **cursor_out) WEIR_MUST_CHECK;

// The same position, perhaps followed by '~' and the removals that the subscription has accounted
// for. Save this text if events may be removed: a subscription with the same patterns that starts
// there is not told of removals from before the first start, nor of any for a second time. It also
// keeps stable order after a retirement, and the rule for leading dots (enum weir_dots).
// The outcomes are those of weir_cursor.
WEIR_API int weir_resume_cursor(struct weir *weir, uint64_t subscription,
                                const char **cursor_out) WEIR_MUST_CHECK;

// Checks a cursor that was saved in the cluster with this uuid, and gives the cursor to subscribe
// with, valid until the next call. Open the client without `cluster` in its options. A cursor from
// HTTP or the command names its cluster itself, so `cluster` may be NULL.
// 0: the client is in that cluster, or in one restored from it with all events up to the cursor.
// WEIR_ERR_FOREIGN with a cursor: the reader may have seen events that the restore has lost; that
// cursor goes on regardless. WEIR_ERR_FOREIGN with NULL: the clusters are unrelated, or the node
// tells no seals. WEIR_ERR_BUSY: the node cannot tell yet, so connect again. WEIR_ERR_INVALID,
// WEIR_ERR_MEMORY.
WEIR_API int weir_cursor_carry(struct weir *weir, const char *cluster, const char *cursor,
                               const char **cursor_out) WEIR_MUST_CHECK;

#ifdef __cplusplus
}
#endif
